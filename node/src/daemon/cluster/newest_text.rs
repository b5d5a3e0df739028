//! Orders the writes of one state file. The machine starts a write without waiting for the previous one.

use std::sync::Mutex;

use crate::os::mutex::lock;

/// What a file is to contain.
pub(super) struct NewestText {
    text: Mutex<String>,
    turn: tokio::sync::Mutex<()>,
}

impl NewestText {
    pub(super) const fn new() -> Self {
        Self { text: Mutex::new(String::new()), turn: tokio::sync::Mutex::const_new(()) }
    }

    /// Must be called in the order of the changes, and so before the write's task starts.
    pub(super) fn set(&self, text: String) {
        *lock(&self.text) = text;
    }

    /// Waits for the other writes, and then has `write` store the newest text.
    pub(super) async fn write<F: Future>(&self, write: impl FnOnce(String) -> F) -> F::Output {
        let _turn = self.turn.lock().await;
        let text = lock(&self.text).clone();
        write(text).await
    }
}
