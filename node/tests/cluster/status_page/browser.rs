//! One tab of a headless Chromium, driven by its debugging protocol over pipes.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{ChildStdout, Command, Stdio};

use base64::Engine as _;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::process::Process;

pub(super) struct Browser {
    process: Process,
    output: BufReader<ChildStdout>,
    session: Option<Value>,
    requests: u64,
    /// Uncaught exceptions, and violations of the page's security policy.
    pub(super) errors: Vec<Value>,
    _profile: TempDir,
}

impl Browser {
    /// To be called in a test's own network. The tests run as root, for whom Chromium has no sandbox.
    pub(super) fn open(url: &str) -> Self {
        const START: &str = "exec chromium --headless --no-sandbox --disable-gpu --disable-quic --no-first-run --no-proxy-server \
            --disable-background-networking --disable-component-update --disable-sync --remote-debugging-pipe \
            --user-data-dir=\"$0\" 3<&0 4>&1 >/dev/null 2>&1";
        let (profile, mut command) = (tempfile::tempdir().unwrap(), Command::new("sh"));
        let mut process = Process::start(
            command.args(["-c", START]).arg(profile.path()).stdin(Stdio::piped()).stdout(Stdio::piped()),
        );
        let output = BufReader::new(process.stdout.take().unwrap());
        let mut browser =
            Self { process, output, session: None, requests: 0, errors: Vec::new(), _profile: profile };
        let tab = browser.call("Target.createTarget", json!({ "url": "about:blank" }));
        let attached =
            browser.call("Target.attachToTarget", json!({ "targetId": tab["targetId"], "flatten": true }));
        browser.session = Some(attached["sessionId"].clone());
        browser.call("Runtime.enable", json!({}));
        browser.call("Log.enable", json!({}));
        browser.resize(1_200, false);
        browser.call("Page.navigate", json!({ "url": url }));
        browser
    }

    pub(super) fn call(&mut self, method: &str, parameters: Value) -> Value {
        self.requests += 1;
        let mut request = json!({ "id": self.requests, "method": method });
        request["params"] = parameters;
        if let Some(session) = &self.session {
            request["sessionId"] = session.clone();
        }
        self.process.stdin.as_mut().unwrap().write_all(format!("{request}\0").as_bytes()).unwrap();
        loop {
            let mut bytes = Vec::new();
            self.output.read_until(0, &mut bytes).unwrap();
            let message: Value =
                serde_json::from_slice(bytes.strip_suffix(b"\0").expect("Chromium runs")).unwrap();
            if message["id"] == self.requests {
                assert!(message["error"].is_null(), "{request}: {message}");
                return message["result"].clone();
            }
            if message["method"] == "Runtime.exceptionThrown"
                || message["params"]["entry"]["source"] == "security"
            {
                self.errors.push(message);
            }
        }
    }

    /// The value of a JavaScript expression; null if it throws, as it may while the page loads.
    pub(super) fn evaluate(&mut self, expression: &str) -> Value {
        let parameters = json!({ "expression": expression, "returnByValue": true, "awaitPromise": true });
        self.call("Runtime.evaluate", parameters)["result"]["value"].clone()
    }

    pub(super) fn resize(&mut self, width: u32, is_dark: bool) {
        let metrics = json!({ "width": width, "height": 600, "deviceScaleFactor": 1, "mobile": false });
        self.call("Emulation.setDeviceMetricsOverride", metrics);
        let scheme =
            json!({ "name": "prefers-color-scheme", "value": if is_dark { "dark" } else { "light" } });
        self.call("Emulation.setEmulatedMedia", json!({ "features": [scheme] }));
    }

    /// Stores a picture of the whole page.
    pub(super) fn screenshot(&mut self, file: &Path) {
        let clip = self
            .evaluate("({ x: 0, y: 0, scale: 1, width: innerWidth, height: document.body.scrollHeight })");
        let picture =
            self.call("Page.captureScreenshot", json!({ "clip": clip, "captureBeyondViewport": true }));
        let bytes = base64::engine::general_purpose::STANDARD.decode(picture["data"].as_str().unwrap());
        std::fs::write(file, bytes.unwrap()).unwrap();
    }
}
