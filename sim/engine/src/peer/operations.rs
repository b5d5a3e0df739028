//! What peers record through their host, client operations and "sometimes" assertions, and the checker that reads it.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::{self, Debug, Display};
use std::rc::Rc;

use standin_base::machine::Machine;

use super::HostId;
use crate::check::{Checker, Violation};
use crate::history::{ClientOperation, KeyedHistory, Model};
use crate::world::time::Moment;
use crate::world::{News, World};

/// The checker's name. It counts the operations that were tried.
pub(crate) const CHECKER: &str = "client-operations";

/// Kinds of trace lines.
pub(super) const REQUEST: &str = "request";
pub(crate) const ANSWER: &str = "answer";
pub(super) const REFUSAL: &str = "refusal";
pub(super) const SOMETIMES: &str = "sometimes";

/// Histories are checked at this many operations, whenever that number has grown by a quarter, and at the end.
const FIRST_CHECK: u64 = 32;

/// A client operation that [`Host::invoke`](super::Host::invoke) has begun.
#[derive(Clone, Debug)]
pub struct Operation<M: Model>(Rc<Request<M>>);

#[derive(Debug)]
struct Request<M: Model> {
    /// Unique within one process.
    serial: u64,
    key: String,
    request: M::Request,
}

impl<M: Model + 'static> Operation<M> {
    pub(super) fn new(serial: u64, key: String, request: M::Request) -> Self {
        Self(Rc::new(Request { serial, key, request }))
    }

    pub(super) fn record(&self, stage: Stage<M>) -> Record {
        Record(Box::new((self.clone(), stage)))
    }
}

/// What happens to an operation.
#[derive(Debug)]
pub(super) enum Stage<M: Model> {
    Invoked,
    /// With the host that has answered.
    Answered(M::Answer, Option<HostId>),
    Refused,
}

/// An operation's [`Stage`], whatever its model.
#[derive(Debug)]
pub(super) struct Record(Box<dyn AnyRecord>);

impl Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.text())
    }
}

trait AnyRecord: Debug {
    fn text(&self) -> String;
    fn add_to(&self, checker: &mut Operations, at: Moment, client: HostId);
}

impl<M: Model + 'static> AnyRecord for (Operation<M>, Stage<M>) {
    fn text(&self) -> String {
        let Request { key, request, .. } = &*self.0.0;
        let answer = if let Stage::Answered(answer, _) = &self.1 { Some(answer) } else { None };
        format!("key {key}: {}", M::describe(request, answer))
    }

    fn add_to(&self, checker: &mut Operations, at: Moment, client: HostId) {
        let Request { serial, key, request } = &*self.0.0;
        // Only the first answer counts.
        let open = checker.open.remove(&(client, *serial));
        match (&self.1, open) {
            (Stage::Invoked, _) => {
                let number = checker.history::<M>().ask(at, client, key, request.clone());
                checker.open.insert((client, *serial), number);
                checker.count += 1;
            }
            (Stage::Answered(answer, server), Some(number)) => {
                checker.history::<M>().answer(number, at, *server, answer.clone());
            }
            (Stage::Refused, Some(number)) => checker.history::<M>().refuse(number, at),
            (Stage::Answered(..) | Stage::Refused, None) => {}
        }
    }
}

trait AnyHistory: Any {
    fn check(&self) -> Result<(), Violation>;
    fn operations(&self) -> Vec<ClientOperation>;
}

impl<M: Model + 'static> AnyHistory for KeyedHistory<M> {
    fn check(&self) -> Result<(), Violation> {
        Self::check(self)
    }

    fn operations(&self) -> Vec<ClientOperation> {
        Self::operations(self)
    }
}

/// Checks client operations, and keeps track of "sometimes" assertions.
pub(super) struct Operations {
    /// One for each model.
    histories: Vec<Box<dyn AnyHistory>>,
    /// The number of each unanswered operation in its history.
    open: BTreeMap<(HostId, u64), usize>,
    count: u64,
    next_check: u64,
    sometimes: Vec<(&'static str, bool)>,
    /// How many of the world's notes it has read.
    read: usize,
}

impl Operations {
    pub(super) fn new(sometimes: &[&'static str]) -> Self {
        let (histories, open) = Default::default();
        let sometimes = sometimes.iter().map(|name| (*name, false)).collect();
        Self { histories, open, count: 0, next_check: FIRST_CHECK, sometimes, read: 0 }
    }

    fn history<M: Model + 'static>(&mut self) -> &mut KeyedHistory<M> {
        if !self.histories.iter().any(|it| (&**it as &dyn Any).is::<KeyedHistory<M>>()) {
            self.histories.push(Box::new(KeyedHistory::<M>::default()));
        }
        let found = self.histories.iter_mut().find_map(|it| (&mut **it as &mut dyn Any).downcast_mut());
        found.expect("it has been added")
    }

    fn check(&self) -> Result<(), Violation> {
        self.histories.iter().try_for_each(|history| history.check())
    }
}

impl<M: Machine> Checker<M> for Operations {
    fn name(&self) -> &'static str {
        CHECKER
    }

    fn promise(&self) -> &'static str {
        "The operations on each key are linearizable."
    }

    fn news(&mut self, world: &World<M>, _: &News<M>) -> Result<(), Violation> {
        for note in world.notes.fresh.iter().skip(self.read.saturating_sub(world.notes.handled)) {
            let content: &dyn Any = &*note.content;
            if let Some(Record(record)) = content.downcast_ref() {
                record.add_to(self, world.now(), note.host);
            } else if note.kind == SOMETIMES {
                let name = content.downcast_ref::<&str>();
                self.sometimes.iter_mut().for_each(|(known, reached)| *reached |= name == Some(known));
            }
        }
        self.read = world.notes.handled + world.notes.fresh.len();
        if self.count < self.next_check {
            return Ok(());
        }
        self.next_check = self.count + self.count / 4;
        self.check()
    }

    fn end(&mut self, _: &World<M>, _: bool) -> Result<(), Violation> {
        self.check()
    }

    fn looked(&self) -> u64 {
        self.count
    }

    fn sometimes(&self) -> Vec<(&'static str, bool)> {
        self.sometimes.clone()
    }

    fn operations(&self) -> Vec<ClientOperation> {
        self.histories.iter().flat_map(|history| history.operations()).collect()
    }
}
