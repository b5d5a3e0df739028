//! The page as one document, with a policy that lets the browser run nothing else.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::StatusCode;
use hyper::header::{CONTENT_SECURITY_POLICY, HeaderValue};
use ring::digest::{SHA256, digest};

use crate::runtime::http::{self, Response};

const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = concat!(
    include_str!("elements.js"),
    include_str!("view.js"),
    include_str!("timeline.js"),
    include_str!("lists.js"),
    include_str!("draw.js"),
    include_str!("input.js"),
    include_str!("poll.js")
);

/// Identifies the script that can draw this daemon's `/page.json`. An open page loads itself again if that has changed.
pub(super) fn version() -> &'static str {
    static VERSION: LazyLock<String> = LazyLock::new(|| hash(SCRIPT));
    &VERSION
}

fn hash(text: &str) -> String {
    STANDARD.encode(digest(&SHA256, text.as_bytes()))
}

pub(super) fn response() -> Response {
    static HTML: LazyLock<String> = LazyLock::new(|| {
        include_str!("page.html")
            .replacen("data-version=\"\"", &format!("data-version=\"{}\"", version()), 1)
            .replacen("<style></style>", &format!("<style>{STYLE}</style>"), 1)
            .replacen("<script></script>", &format!("<script>{SCRIPT}</script>"), 1)
    });
    static POLICY: LazyLock<String> = LazyLock::new(|| {
        let [style, script] = [STYLE, SCRIPT].map(hash);
        format!(
            "default-src 'none'; connect-src 'self'; img-src data:; frame-ancestors 'self'; \
             style-src 'sha256-{style}'; script-src 'sha256-{script}'"
        )
    });
    let mut response = http::response(StatusCode::OK, "text/html; charset=utf-8", HTML.as_bytes());
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(&POLICY));
    response
}
