//! Notes: what a machine's wrapper tells the trace and the checkers, beside the machine's own notices.

use std::any::Any;
use std::fmt::{Debug, Display};
use std::rc::Rc;

use standin_base::machine::Machine;

use super::ids::HostId;
use super::{News, World};

/// What a note says. It prints as its line of the trace, and a checker may downcast it.
pub(crate) trait Content: Any + Debug + Display {}
impl<T: Any + Debug + Display> Content for T {}

#[derive(Clone, Debug)]
pub(crate) struct Note {
    pub(crate) host: HostId,
    /// The host that a fault aimed at this note should strike.
    pub(crate) target: HostId,
    pub(crate) kind: &'static str,
    pub(crate) content: Rc<dyn Content>,
}

type Invariant<M> = fn(&World<M>) -> Result<(), String>;

/// The notes that the run has not handled yet.
#[derive(Clone, Debug)]
pub(crate) struct Notes<M: Machine> {
    /// Reads the notes that a machine has made during its last input.
    pub(crate) source: Option<fn(&M) -> &[Note]>,
    /// Evaluated after every input. Only a violation is news, so a run that passes stays as it is.
    pub(crate) invariant: Option<Invariant<M>>,
    /// The first violation of it. A later input may repair the state before the checkers are asked.
    pub(crate) violation: Option<String>,
    pub(crate) fresh: Vec<Note>,
    /// How many came before them.
    pub(crate) handled: usize,
}

impl<M: Machine> Notes<M> {
    pub(super) const fn new() -> Self {
        Self { source: None, invariant: None, violation: None, fresh: Vec::new(), handled: 0 }
    }

    pub(crate) fn clear(&mut self) {
        self.handled += self.fresh.len();
        self.fresh.clear();
    }
}

impl<M: Machine> World<M> {
    /// Collects a daemon's notes after an input. Checkers find them at the next news.
    #[cold]
    pub(super) fn collect_notes(&mut self, host: HostId) {
        let Some((source, machine)) = self.notes.source.zip(self.hosts[host.index()].machine()) else {
            return;
        };
        let notes = source(machine);
        if !notes.is_empty() {
            self.notes.fresh.extend_from_slice(notes);
            self.news.push(News::Changed);
        }
        if let Some(Err(what)) = self.notes.invariant.map(|invariant| invariant(self)) {
            self.notes.violation.get_or_insert(what);
            self.news.push(News::Changed);
        }
    }
}
