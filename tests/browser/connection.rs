//! A headless Chromium, and its debugging protocol over pipes.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::process::{Child, ChildStdout, Command, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;

/// Chromium reads requests from descriptor 3, and answers on 4.
const START: &str = "exec chromium --headless --disable-gpu --disable-quic --no-first-run --no-proxy-server \
    --disable-background-networking --disable-component-update --disable-sync --disable-smooth-scrolling \
    --hide-scrollbars --remote-debugging-pipe \"$@\" 3<&0 4>&1 >/dev/null 2>&1";

/// The connection to one tab. Chromium ends when this is dropped.
pub(super) struct Connection {
    process: Child,
    output: BufReader<ChildStdout>,
    session: Option<Value>,
    requests: u64,
    _profile: TempDir,
}

impl Connection {
    pub(super) fn start() -> Self {
        let profile = tempfile::tempdir().unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", START, "sh"]).arg(format!("--user-data-dir={}", profile.path().display()));
        // Chromium has no sandbox for root.
        if fs::metadata(profile.path()).unwrap().uid() == 0 {
            command.arg("--no-sandbox");
        }

        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let output = BufReader::new(process.stdout.take().unwrap());
        let mut connection = Self { process, output, session: None, requests: 0, _profile: profile };

        let tab = connection.call("Target.createTarget", json!({ "url": "about:blank" }));
        let target = json!({ "targetId": tab["targetId"], "flatten": true });
        connection.session = Some(connection.call("Target.attachToTarget", target)["sessionId"].take());
        for method in ["Runtime.enable", "Log.enable", "Page.enable"] {
            connection.call(method, json!({}));
        }
        connection
    }

    #[track_caller]
    pub(super) fn call(&mut self, method: &str, parameters: Value) -> Value {
        match self.try_call(method, parameters) {
            Ok(result) => result,
            Err(error) => panic!("{method}: {error}"),
        }
    }

    /// Panics if the page has thrown an exception or violated its security policy since the last call.
    #[track_caller]
    pub(super) fn try_call(&mut self, method: &str, parameters: Value) -> Result<Value, Value> {
        self.requests += 1;
        let mut request = json!({ "id": self.requests, "method": method });
        request["params"] = parameters;
        if let Some(session) = &self.session {
            request["sessionId"] = session.clone();
        }
        let input = self.process.stdin.as_mut().unwrap();
        input.write_all(format!("{request}\0").as_bytes()).expect("Chromium is installed, and runs");

        loop {
            let mut message = self.receive();
            if message["id"] == self.requests {
                let error = message["error"].take();
                return if error.is_null() { Ok(message["result"].take()) } else { Err(error) };
            }
            assert!(message["method"] != "Runtime.exceptionThrown", "the page has thrown: {message:#}");
            assert!(message["params"]["entry"]["source"] != "security", "the page is unsafe: {message:#}");
        }
    }

    fn receive(&mut self) -> Value {
        let mut bytes = Vec::new();
        self.output.read_until(0, &mut bytes).unwrap();
        let message = bytes.strip_suffix(b"\0").expect("Chromium is installed, and runs");
        serde_json::from_slice(message).unwrap()
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
