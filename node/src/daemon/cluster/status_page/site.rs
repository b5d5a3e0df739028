//! The routes of `status-page`, and how old their data may be.

use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use hyper::StatusCode;
use hyper::body::{Buf as _, Bytes};
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::past::{Past, PastCache};
use super::sight::Seen;
use super::{Snapshot, document, page_json, stable_json};
use crate::clock::steady_now;
use crate::daemon::cluster::history_store::HistoryView;
use crate::os::mutex::lock;
use crate::runtime::http::{self, Limits, Response, Site};

/// An older copy is replaced when a client asks.
const COPIED_EVERY: Duration = Duration::from_secs(1);
/// How long a client waits for that.
const COPY_WITHIN: Duration = Duration::from_secs(2);
/// An older copy is not served: the driver hangs.
const AGE_MAX: Duration = Duration::from_secs(3);

const JSON: &str = "application/json";

/// The server's side. Only its thread takes the locks.
#[derive(Debug)]
pub(super) struct Pages {
    driver: mpsc::Sender<oneshot::Sender<Snapshot>>,
    history: HistoryView,
    /// Held by the one client that asks the driver on behalf of all.
    asking: tokio::sync::Mutex<PastCache>,
    latest: Mutex<Option<Arc<Content>>>,
}

/// A copy of the status, and its bodies once a client has asked for them.
#[derive(Debug)]
struct Content {
    snapshot: Snapshot,
    past: Arc<Past>,
    page: OnceLock<Bytes>,
    stable: OnceLock<Bytes>,
}

impl Content {
    fn age(&self) -> Duration {
        Duration::from_micros(steady_now().saturating_sub(self.snapshot.taken))
    }
}

impl Pages {
    pub(super) fn new(driver: mpsc::Sender<oneshot::Sender<Snapshot>>, history: HistoryView) -> Self {
        Self { driver, history, asking: tokio::sync::Mutex::default(), latest: Mutex::default() }
    }

    fn younger_than(&self, limit: Duration) -> Option<Arc<Content>> {
        lock(&self.latest).clone().filter(|content| content.age() <= limit)
    }

    async fn refresh(&self) -> Option<()> {
        let mut cache = self.asking.lock().await;
        if self.younger_than(COPIED_EVERY).is_none() {
            // This may take a while, so the status is copied afterwards.
            let history = self.history.current();
            let past = cache.get(&history).await;

            let (reply, copy) = oneshot::channel();
            self.driver.send(reply).await.ok()?;
            let mut snapshot = copy.await.ok()?;
            if !past.is_of(&history) {
                snapshot.is_past_outdated = true;
                snapshot.seen = Seen::Never;
            }

            *lock(&self.latest) =
                Some(Arc::new(Content { snapshot, past, page: OnceLock::new(), stable: OnceLock::new() }));
        }
        Some(())
    }

    async fn json(
        &self,
        cache: fn(&Content) -> &OnceLock<Bytes>,
        build: fn(&Snapshot, &Past) -> Value,
    ) -> Response {
        let _ = timeout(COPY_WITHIN, self.refresh()).await;
        let Some(content) = self.younger_than(AGE_MAX) else {
            let body = r#"{"error":"the daemon has no current status: it is starting, or it hangs"}"#;
            return http::response(StatusCode::SERVICE_UNAVAILABLE, JSON, body.as_bytes());
        };
        let object =
            cache(&content).get_or_init(|| format!("{}\n", build(&content.snapshot, &content.past)).into());
        // Only the age differs between clients, so it takes the place of the shared object's opening brace.
        let age = Bytes::from(format!("{{\"age_ms\":{},", content.age().as_millis()));
        http::response(StatusCode::OK, JSON, age.chain(object.slice(1..)))
    }
}

impl Site for Pages {
    const NAME: &'static str = "status-page";
    const PATH: &'static str = "/";
    /// 200 viewers open 100 connections a second. A proxy's login may add large cookies.
    const LIMITS: Limits = Limits {
        connections: 512,
        request_bytes: 32 * 1024,
        request_within: Duration::from_secs(5),
        connection_time: Duration::from_secs(15),
        per_second: 1_000,
        burst: 1_000,
    };
    const IS_BACKGROUND: bool = true;
    const CHECKS_HOST: bool = true;

    async fn respond(&self, path: &str) -> Option<Response> {
        match path {
            "/" => Some(document::response()),
            "/page.json" => Some(self.json(|content| &content.page, page_json::build).await),
            "/status.json" => Some(self.json(|content| &content.stable, stable_json::build).await),
            _ => None,
        }
    }
}
