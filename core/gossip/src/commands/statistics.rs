//! What clients have asked so far, for INFO and CLIENT LIST.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::time::Instant;

use super::{command_spec, shown};

/// The counters of one client.
#[derive(Clone, Debug, Default)]
pub(super) struct Activity {
    pub(super) since: Instant,
    pub(super) last: Instant,
    pub(super) last_command: Option<&'static str>,
    pub(super) commands: u64,
    pub(super) bytes_in: usize,
    pub(super) bytes_out: usize,
}

impl Activity {
    pub(super) const fn count(&mut self, now: Instant, command: &'static str) {
        (self.last, self.last_command) = (now, Some(command));
        self.commands += 1;
    }
}

/// The counters of one command.
#[derive(Clone, Debug, Default)]
pub(super) struct Calls {
    pub(super) run: u64,
    pub(super) rejected: u64,
    pub(super) failed: u64,
}

/// The counters of all clients together.
#[derive(Clone, Debug, Default)]
pub(super) struct Statistics {
    pub(super) commands: BTreeMap<&'static str, Calls>,
    /// By their first word, which is never a client's.
    pub(super) errors: BTreeMap<String, u64>,
    pub(super) bytes_in: usize,
    pub(super) bytes_out: usize,
    /// Clients that had connected before CONFIG RESETSTAT.
    pub(super) accepted_before: u64,
}

impl Statistics {
    pub(super) fn count_call(&mut self, command: &'static str, answer: &[u8]) {
        let calls = self.commands.entry(command).or_default();
        calls.run += 1;
        calls.failed += u64::from(answer.starts_with(b"-"));
        self.count_error(answer);
    }

    pub(super) fn count_refusal(&mut self, words: &[Vec<u8>], answer: &[u8]) {
        if let Ok(row) = command_spec::named(words) {
            self.commands.entry(row.name).or_default().rejected += 1;
        }
        self.count_error(answer);
    }

    fn count_error(&mut self, answer: &[u8]) {
        if let Some(code) = answer.strip_prefix(b"-").and_then(|it| it.split(u8::is_ascii_whitespace).next())
        {
            *self.errors.entry(shown(code).into_owned()).or_default() += 1;
        }
    }
}
