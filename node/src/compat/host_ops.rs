//! How earlier releases set up `CtdbHostOps` and the record of moves.
#![expect(deprecated, reason = "the adapters use each other")]

use std::io;
use std::path::PathBuf;

use standin_core::ctdb::Ctdb;
use standin_core::ctdb::notice::Notice;

use crate::clock::Clock;
use crate::ctdb::CtdbHostOps;
use crate::ctdb::moves::MoveRecord;
use crate::net::Net;
use crate::net::fence::Lifetimes;

#[doc(hidden)]
impl CtdbHostOps {
    #[deprecated(note = "`ctdb::start::begin_with` sets this up")]
    #[must_use]
    pub fn by_clock(mut self, clock: Clock) -> Self {
        self.clock = Some(clock);
        if let Some(lifetimes) = &mut self.kernel_fence {
            lifetimes.clock = clock;
        }
        self
    }

    #[deprecated(note = "`ctdb::start::begin_with` sets this up")]
    #[must_use]
    pub fn recording(mut self, moves: Option<MoveLog>) -> Self {
        self.moves = moves.map(|moves| moves.record);
        self
    }

    #[deprecated(note = "`ctdb::start::begin_with` sets this up")]
    #[must_use]
    pub fn with_kernel_fence(mut self, net: Option<Net>) -> Self {
        self.kernel_fence = net.map(|net| Lifetimes::new(net, self.clock.unwrap_or_else(Clock::start)));
        self
    }
}

/// Its clock starts when it is opened, so open it when the machine starts.
#[deprecated(note = "now `MoveRecord`")]
#[derive(Debug)]
pub struct MoveLog {
    record: MoveRecord,
    /// They wait for the next turn, which brings the machine that the record needs with them.
    notices: Vec<Notice>,
}

impl MoveLog {
    pub fn open(file: PathBuf) -> io::Result<Self> {
        Ok(Self { record: MoveRecord::open(file, Clock::start())?, notices: Vec::new() })
    }

    pub fn noticed(&mut self, notice: &Notice) {
        self.notices.push(notice.clone());
    }

    pub fn check_failed(&mut self, words: String) {
        self.record.check_failed(words);
    }

    pub fn turned(&mut self, machine: &Ctdb) {
        for notice in self.notices.drain(..) {
            self.record.noticed(machine, &notice);
        }
        self.record.turned(machine);
    }
}
