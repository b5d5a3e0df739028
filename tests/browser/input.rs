//! Mouse, touch and keyboard. The events take the same path through Chromium as a user's.

use std::thread::sleep;
use std::time::Duration;

use serde_json::json;

use super::Browser;

/// A drag or swipe has so many movements.
const STEPS: u32 = 8;
/// A finger that rests for so long before it is lifted does not fling the page.
const REST: Duration = Duration::from_millis(150);

/// A place in the viewport, in CSS pixels.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Point {
    pub(crate) x: f64,
    pub(crate) y: f64,
}

impl Point {
    pub(crate) fn offset(self, right: f64, down: f64) -> Self {
        Self { x: self.x + right, y: self.y + down }
    }

    fn way_to(self, end: Self) -> impl Iterator<Item = Self> {
        (1..=STEPS).map(move |step| {
            let part = f64::from(step) / f64::from(STEPS);
            self.offset((end.x - self.x) * part, (end.y - self.y) * part)
        })
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Key {
    Enter,
    Tab,
    Escape,
    Backspace,
    Home,
    End,
    Left,
    Right,
    Up,
    Down,
    Char(char),
}

impl Key {
    /// As in `KeyboardEvent.key`.
    fn name(self) -> String {
        match self {
            Self::Char(character) => character.into(),
            Self::Left | Self::Right | Self::Up | Self::Down => format!("Arrow{self:?}"),
            Self::Enter | Self::Tab | Self::Escape | Self::Backspace | Self::Home | Self::End => {
                format!("{self:?}")
            }
        }
    }

    /// The virtual key code of Windows, by which Chromium chooses its own action on every system.
    fn code(self) -> u32 {
        match self {
            Self::Backspace => 8,
            Self::Tab => 9,
            Self::Enter => 13,
            Self::Escape => 27,
            Self::End => 35,
            Self::Home => 36,
            Self::Left => 37,
            Self::Up => 38,
            Self::Right => 39,
            Self::Down => 40,
            Self::Char(character @ (' ' | '0'..='9' | 'a'..='z' | 'A'..='Z')) => {
                character.to_ascii_uppercase().into()
            }
            Self::Char(_) => 0,
        }
    }

    /// What it types.
    fn text(self) -> String {
        if let Self::Char(character) = self {
            character.into()
        } else if matches!(self, Self::Enter) {
            "\r".into()
        } else {
            String::new()
        }
    }
}

/// The values are the protocol's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Modifier {
    None = 0,
    Control = 2,
    Shift = 8,
}

#[derive(Clone, Copy)]
enum MouseAction {
    Move,
    Press,
    Drag,
    Release,
}

impl Browser {
    /// Taps an element on a screen with touch, and otherwise clicks it.
    #[track_caller]
    pub(crate) fn choose(&mut self, selector: &str) {
        let point = self.find(selector);
        self.choose_at(point);
    }

    #[track_caller]
    pub(crate) fn choose_at(&mut self, point: Point) {
        if self.screen.has_touch {
            self.tap_at(point);
        } else {
            self.click_at(point);
        }
    }

    #[track_caller]
    pub(crate) fn click(&mut self, selector: &str) {
        let point = self.find(selector);
        self.click_at(point);
    }

    #[track_caller]
    pub(crate) fn click_at(&mut self, point: Point) {
        for action in [MouseAction::Move, MouseAction::Press, MouseAction::Release] {
            self.mouse(action, point);
        }
        self.settle();
    }

    #[track_caller]
    pub(crate) fn hover(&mut self, point: Point) {
        self.mouse(MouseAction::Move, point);
        self.settle();
    }

    #[track_caller]
    pub(crate) fn drag(&mut self, from: Point, to: Point) {
        self.mouse(MouseAction::Move, from);
        self.mouse(MouseAction::Press, from);
        for point in from.way_to(to) {
            self.mouse(MouseAction::Drag, point);
        }
        self.mouse(MouseAction::Release, to);
        self.settle();
    }

    #[track_caller]
    pub(crate) fn wheel(&mut self, at: Point, down: f64) {
        self.wheel_with(Modifier::None, at, down);
    }

    #[track_caller]
    pub(crate) fn wheel_with(&mut self, modifier: Modifier, at: Point, down: f64) {
        self.mouse(MouseAction::Move, at);
        let event = json!({
            "type": "mouseWheel", "x": at.x, "y": at.y, "deltaX": 0, "deltaY": down, "modifiers": modifier as u8,
        });
        self.connection.call("Input.dispatchMouseEvent", event);
        self.settle();
    }

    #[track_caller]
    pub(crate) fn tap(&mut self, selector: &str) {
        let point = self.find(selector);
        self.tap_at(point);
    }

    #[track_caller]
    pub(crate) fn tap_at(&mut self, point: Point) {
        self.touch("touchStart", Some(point));
        self.touch("touchEnd", None);
        self.settle();
    }

    #[track_caller]
    pub(crate) fn swipe(&mut self, from: Point, to: Point) {
        self.touch("touchStart", Some(from));
        for point in from.way_to(to) {
            self.touch("touchMove", Some(point));
        }
        sleep(REST);
        self.touch("touchEnd", None);
        self.settle();
    }

    /// Replaces the text of a field.
    #[track_caller]
    pub(crate) fn fill(&mut self, selector: &str, text: &str) {
        self.choose(selector);
        self.stroke(Modifier::Control, Key::Char('a'));
        self.stroke(Modifier::None, Key::Backspace);
        self.type_text(text);
    }

    #[track_caller]
    pub(crate) fn type_text(&mut self, text: &str) {
        for character in text.chars() {
            self.stroke(Modifier::None, Key::Char(character));
        }
        self.settle();
    }

    #[track_caller]
    pub(crate) fn press(&mut self, key: Key) {
        self.press_with(Modifier::None, key);
    }

    #[track_caller]
    pub(crate) fn press_with(&mut self, modifier: Modifier, key: Key) {
        self.stroke(modifier, key);
        self.settle();
    }

    #[track_caller]
    fn mouse(&mut self, action: MouseAction, at: Point) {
        let mut event = match action {
            MouseAction::Move => json!({ "type": "mouseMoved" }),
            MouseAction::Press => {
                json!({ "type": "mousePressed", "button": "left", "buttons": 1, "clickCount": 1 })
            }
            MouseAction::Drag => json!({ "type": "mouseMoved", "button": "left", "buttons": 1 }),
            MouseAction::Release => json!({ "type": "mouseReleased", "button": "left", "clickCount": 1 }),
        };
        event["x"] = at.x.into();
        event["y"] = at.y.into();
        self.connection.call("Input.dispatchMouseEvent", event);
    }

    #[track_caller]
    fn touch(&mut self, kind: &str, finger: Option<Point>) {
        assert!(self.screen.has_touch, "this screen has no touch");
        let points = Vec::from_iter(finger.map(|point| json!({ "x": point.x, "y": point.y })));
        self.connection.call("Input.dispatchTouchEvent", json!({ "type": kind, "touchPoints": points }));
    }

    #[track_caller]
    fn stroke(&mut self, modifier: Modifier, key: Key) {
        let text = if modifier == Modifier::Control { String::new() } else { key.text() };
        for kind in ["keyDown", "keyUp"] {
            let event = json!({
                "type": kind, "key": key.name(), "windowsVirtualKeyCode": key.code(), "text": text,
                "modifiers": modifier as u8,
            });
            self.connection.call("Input.dispatchKeyEvent", event);
        }
    }
}
