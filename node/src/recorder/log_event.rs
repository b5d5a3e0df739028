//! The recorder's own log events.

use serde::Serialize;
use standin_core::machine::Level;

use crate::os::log::{About, event, facts_of};

/// An event with its facts.
#[derive(Debug, Serialize)]
pub(crate) enum LogEvent {
    InMemory { problem: String },
    Stopped { problem: String },
    RestartNeeded { change: String },
    Saved { file: String },
    NotSaved { problem: String },
}

impl LogEvent {
    pub(crate) fn log(&self, level: Level, text: &str) {
        let kind = match self {
            Self::InMemory { .. } => "recorder-in-memory",
            Self::Stopped { .. } => "recorder-stopped",
            Self::RestartNeeded { .. } => "restart-needed",
            Self::Saved { .. } => "incident-saved",
            Self::NotSaved { .. } => "incident-not-saved",
        };
        event(level, kind, &facts_of(self), About::default(), &format!("{kind} {text}"));
    }
}
