//! One tab of a headless Chromium, in which a test uses a page as a person would.
//!
//! An action returns once the page has been drawn again. Any call panics if the page has thrown an exception or
//! violated its security policy.
#![allow(dead_code, unused_imports, reason = "each test program uses a part")]

mod connection;
mod input;

use std::env;
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use serde_json::{Value, json};

use self::connection::Connection;
pub(crate) use self::input::{Key, Modifier, Point};

/// Waiting ends after so many pauses, which add up to a minute.
const PAUSES_MAX: u32 = 2_400;
const PAUSE: Duration = Duration::from_millis(25);

const IS_DRAWN: &str = "document.readyState === 'complete' \
    && new Promise(done => requestAnimationFrame(() => requestAnimationFrame(() => done(true))))";

/// A viewport, in CSS pixels.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Screen {
    pub(crate) width: u32,
    pub(crate) height: u32,
    /// The page is then also laid out as on a phone.
    pub(crate) has_touch: bool,
}

impl Screen {
    pub(crate) const PHONE: Self = Self { width: 390, height: 844, has_touch: true };
    pub(crate) const LAPTOP: Self = Self { width: 1_024, height: 768, has_touch: false };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Theme {
    Light,
    Dark,
}

pub(crate) struct Browser {
    connection: Connection,
    screen: Screen,
    theme: Theme,
}

impl Browser {
    /// Chromium runs in the network namespace of the calling thread.
    #[track_caller]
    pub(crate) fn open(url: &str, screen: Screen) -> Self {
        let mut browser = Self { connection: Connection::start(), screen, theme: Theme::Light };
        browser.set_screen(screen);
        browser.load("Page.navigate", json!({ "url": url }));
        browser
    }

    /// Loads the document anew, even if only the fragment differs, as for someone who has been sent the link.
    #[track_caller]
    pub(crate) fn go_to(&mut self, url: &str) {
        self.load("Page.navigate", json!({ "url": "about:blank" }));
        self.load("Page.navigate", json!({ "url": url }));
    }

    #[track_caller]
    pub(crate) fn reload(&mut self) {
        self.load("Page.reload", json!({}));
    }

    #[track_caller]
    pub(crate) fn back(&mut self) {
        self.go_in_history(-1);
    }

    #[track_caller]
    pub(crate) fn forward(&mut self) {
        self.go_in_history(1);
    }

    #[track_caller]
    pub(crate) fn url(&mut self) -> String {
        self.evaluate("location.href").as_str().unwrap().into()
    }

    #[track_caller]
    pub(crate) fn set_screen(&mut self, screen: Screen) {
        self.screen = screen;
        let Screen { width, height, has_touch } = screen;
        let metrics =
            json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": has_touch });
        self.connection.call("Emulation.setDeviceMetricsOverride", metrics);
        self.connection.call("Emulation.setTouchEmulationEnabled", json!({ "enabled": has_touch }));
        self.settle();
    }

    #[track_caller]
    pub(crate) fn set_theme(&mut self, theme: Theme) {
        self.theme = theme;
        let value = if theme == Theme::Dark { "dark" } else { "light" };
        let features = json!([{ "name": "prefers-color-scheme", "value": value }]);
        self.connection.call("Emulation.setEmulatedMedia", json!({ "features": features }));
        self.settle();
    }

    /// The value of a JavaScript expression, or of its promise.
    #[track_caller]
    pub(crate) fn evaluate(&mut self, expression: &str) -> Value {
        match self.try_evaluate(expression) {
            Ok(value) => value,
            Err(error) => panic!("{expression}: {error:#}"),
        }
    }

    /// Whether an expression becomes true within a minute. It may throw until then.
    #[must_use]
    #[track_caller]
    pub(crate) fn comes_true(&mut self, condition: &str) -> bool {
        let expression = format!("(async () => Boolean(await ({condition})))()");
        for _ in 0..PAUSES_MAX {
            if self.try_evaluate(&expression) == Ok(Value::Bool(true)) {
                return true;
            }
            sleep(PAUSE);
        }
        false
    }

    #[track_caller]
    pub(crate) fn wait_until(&mut self, condition: &str) {
        assert!(self.comes_true(condition), "{condition} stays false on this page:\n{}", self.text("body"));
    }

    /// The text of the first visible match, if there is one.
    #[track_caller]
    pub(crate) fn text(&mut self, selector: &str) -> String {
        self.texts(selector).into_iter().next().unwrap_or_default()
    }

    /// The texts of all visible matches, with ordinary spaces for those that do not break.
    #[track_caller]
    pub(crate) fn texts(&mut self, selector: &str) -> Vec<String> {
        serde_json::from_value(self.evaluate(&query("texts", &[selector]))).unwrap()
    }

    /// Waits for a visible match, and scrolls to it if necessary. Panics if something else would get a click on it.
    #[track_caller]
    pub(crate) fn find(&mut self, selector: &str) -> Point {
        self.find_text(selector, "")
    }

    /// The same for the first match that contains a text.
    #[track_caller]
    pub(crate) fn find_text(&mut self, selector: &str, text: &str) -> Point {
        let aim_at = query("aimAt", &[selector, text]);
        assert!(
            self.comes_true(&aim_at),
            "no `{selector}` with {text:?} on this page:\n{}",
            self.text("body")
        );
        self.settle();

        let aim = self.evaluate(&aim_at);
        assert!(aim["obstacle"].is_null(), "`{selector}` is hidden by {}", aim["obstacle"]);
        Point { x: aim["x"].as_f64().unwrap(), y: aim["y"].as_f64().unwrap() }
    }

    /// The visible elements that stick out of one of these containers, at the left or the right.
    #[track_caller]
    pub(crate) fn overflowing(&mut self, containers: &str) -> Vec<String> {
        serde_json::from_value(self.evaluate(&query("overflowing", &[containers]))).unwrap()
    }

    /// If `STANDIN_SCREENSHOTS` names a directory, stores a picture of the whole page there.
    #[track_caller]
    pub(crate) fn screenshot(&mut self, name: &str) {
        let Some(directory) = env::var_os("STANDIN_SCREENSHOTS").map(PathBuf::from) else { return };

        let mut clip = self.connection.call("Page.getLayoutMetrics", json!({}))["cssContentSize"].take();
        clip["scale"] = 1.into();
        let area = json!({ "clip": clip, "captureBeyondViewport": true });
        let picture = self.connection.call("Page.captureScreenshot", area);
        self.settle();

        let theme = if self.theme == Theme::Dark { "-dark" } else { "" };
        let file = directory.join(format!("{name}-{}{theme}.png", self.screen.width));
        write_decoded(&file, picture["data"].as_str().unwrap());
    }

    /// Makes a call that replaces the document.
    #[track_caller]
    fn load(&mut self, method: &str, parameters: Value) {
        let old_document = self.evaluate("performance.timeOrigin");
        let result = self.connection.call(method, parameters);
        assert!(result["errorText"].is_null(), "the page does not load: {result}");

        self.wait_until(&format!("Math.abs(performance.timeOrigin - {old_document}) > 0.01"));
        self.settle();
    }

    #[track_caller]
    fn go_in_history(&mut self, steps: i64) {
        let history = self.connection.call("Page.getNavigationHistory", json!({}));
        let index = history["currentIndex"].as_i64().unwrap() + steps;
        let entry = usize::try_from(index).ok().and_then(|index| history["entries"].get(index));
        let entry = entry.expect("the history has such an entry");

        self.connection.call("Page.navigateToHistoryEntry", json!({ "entryId": entry["id"] }));
        self.wait_until(&format!("location.href === {}", entry["url"]));
        self.settle();
    }

    #[track_caller]
    fn settle(&mut self) {
        self.wait_until(IS_DRAWN);
    }

    /// Fails if the expression throws, or if the document is replaced meanwhile.
    #[track_caller]
    fn try_evaluate(&mut self, expression: &str) -> Result<Value, Value> {
        let parameters = json!({ "expression": expression, "returnByValue": true, "awaitPromise": true });
        let mut answer = self.connection.try_call("Runtime.evaluate", parameters)?;
        let exception = answer["exceptionDetails"].take();
        if exception.is_null() { Ok(answer["result"]["value"].take()) } else { Err(exception) }
    }
}

/// The expression that calls a function of `queries.js`.
fn query(function: &str, arguments: &[&str]) -> String {
    format!("{}.{function}(...{})", include_str!("queries.js"), json!(arguments))
}

/// Uses the program `base64`, since the simulator has no such library.
fn write_decoded(file: &Path, encoded: &str) {
    let output = File::create(file).unwrap();
    let mut decoder = Command::new("base64").arg("-d").stdin(Stdio::piped()).stdout(output).spawn().unwrap();
    decoder.stdin.take().unwrap().write_all(encoded.as_bytes()).unwrap();
    assert!(decoder.wait().unwrap().success());
}
