//! Checks client operations for linearizability: could a single copy have given these answers, if each operation took
//! effect at some moment between its request and its answer?
//!
//! A [`History`] is that of one object, and a [`KeyedHistory`] has one for each key. Record every request. One that gets
//! no answer may take effect at any later time, or never. A [`Peer`](crate::peer::Peer) needs neither type: it calls
//! [`Host::invoke`](crate::peer::Host::invoke).

mod keyed;
mod search;

use std::fmt::Debug;
use std::hash::Hash;

pub use self::keyed::KeyedHistory;
use self::search::Stuck;
use crate::check::Violation;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// A failure lists at most this many operations that overlap the failed one, and as many that precede it.
const LISTED: usize = 5;

/// The service as a single copy would provide it. It begins as its `Default`.
///
/// Only [`apply`](Self::apply) is required. The other methods make failures easier to read and the search faster.
#[expect(unused_variables, reason = "defaults name what they are given")]
pub trait Model: Clone + Debug + Default + Eq + Hash {
    /// A client's request.
    type Request: Clone + Debug;
    /// The answer to a request.
    type Answer: Clone + Debug + PartialEq;

    /// Executes a request.
    fn apply(&mut self, request: &Self::Request) -> Self::Answer;

    /// How a request uses the state.
    fn access(request: &Self::Request) -> Access {
        Access::Update
    }

    /// Whether it can depend on `earlier` having taken effect that `later` got this answer. If in doubt, true.
    fn reveals(earlier: &Self::Request, later: &Self::Request, answer: &Self::Answer) -> bool {
        true
    }

    /// An operation in words, with its answer if it has one.
    fn describe(request: &Self::Request, answer: Option<&Self::Answer>) -> String {
        answer.map_or_else(|| format!("{request:?}"), |answer| format!("{request:?} -> {answer:?}"))
    }
}

/// How a request uses the state of a [`Model`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Access {
    /// It never changes the state.
    Read,
    /// It replaces the whole state, and neither the new state nor the answer depends on the old one.
    Overwrite,
    /// Anything else.
    Update,
}

/// One value. A request of `Some` writes and `None` reads; the answer is the value afterwards.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Register<T>(pub T);

impl<T: Clone + Debug + Default + Eq + Hash> Model for Register<T> {
    type Request = Option<T>;
    type Answer = T;

    fn apply(&mut self, request: &Option<T>) -> T {
        request.iter().for_each(|value| self.0.clone_from(value));
        self.0.clone()
    }

    fn access(request: &Option<T>) -> Access {
        if request.is_some() { Access::Overwrite } else { Access::Read }
    }

    fn reveals(earlier: &Option<T>, later: &Option<T>, answer: &T) -> bool {
        later.is_none() && earlier.as_ref() == Some(answer)
    }

    fn describe(request: &Option<T>, answer: Option<&T>) -> String {
        match (request, answer) {
            (Some(value), Some(answer)) if value != answer => format!("write {value:?} -> {answer:?}"),
            (Some(value), _) => format!("write {value:?}"),
            (None, Some(value)) => format!("read -> {value:?}"),
            (None, None) => "read".to_owned(),
        }
    }
}

/// Orders what happens at one moment by when it was recorded.
type Stamp = (Moment, usize);

#[derive(Clone, Debug)]
struct Operation<M: Model> {
    client: Option<HostId>,
    /// The host that sent the answer.
    server: Option<HostId>,
    asked: Stamp,
    request: M::Request,
    /// When it was answered or refused; [`Moment::NEVER`] until then.
    ended: Stamp,
    answer: Option<M::Answer>,
}

impl<M: Model> Operation<M> {
    fn end(&self) -> Option<Moment> {
        Some(self.ended.0).filter(|at| *at != Moment::NEVER)
    }

    fn is_refused(&self) -> bool {
        self.answer.is_none() && self.end().is_some()
    }

    fn reveals(&self, earlier: &Self) -> bool {
        let depends = |answer| M::reveals(&earlier.request, &self.request, answer);
        earlier.asked < self.ended && self.answer.as_ref().is_some_and(depends)
    }

    fn text(&self) -> String {
        let end = match (&self.answer, self.end()) {
            (Some(_), _) => "",
            (None, Some(_)) => ", refused",
            (None, None) => ", no answer",
        };
        M::describe(&self.request, self.answer.as_ref()) + end
    }

    /// A line of a failure's message.
    fn line(&self) -> String {
        let client = self.client.map(|host| format!("{host}: ")).unwrap_or_default();
        let server = self.server.map(|host| format!(" (answered by {host})")).unwrap_or_default();
        let end = self.end().map_or_else(|| "...".to_owned(), |at| at.to_string());
        format!("{} to {end}  {client}{}{server}", self.asked.0, self.text())
    }
}

/// An operation as the HTML page draws it; see [`Checker::operations`](crate::check::Checker::operations).
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct ClientOperation {
    /// The host that sent the request, if that was recorded.
    pub client: Option<HostId>,
    /// The host that answered, if that was recorded.
    pub server: Option<HostId>,
    /// Its key; empty in a [`History`] of its own.
    pub key: String,
    /// When it was requested.
    pub from: Moment,
    /// When it was answered or refused.
    pub to: Option<Moment>,
    /// The request and the answer in words.
    pub text: String,
    /// Whether it was answered.
    pub is_answered: bool,
    /// Whether the history's failure lists it.
    pub conflicts: bool,
    /// Whether its answer is the first that no order of the operations explains.
    pub is_wrong: bool,
}

/// Why a history fails.
struct Failure {
    violation: Violation,
    /// The operations that it lists; the wrong one is the last.
    listed: Vec<usize>,
}

/// The operations of all clients on one object.
#[derive(Clone, Debug, Default)]
pub struct History<M: Model> {
    operations: Vec<Operation<M>>,
    recorded: usize,
}

impl<M: Model> History<M> {
    /// Records a request, and returns the operation's number.
    pub fn ask(&mut self, at: Moment, request: M::Request) -> usize {
        self.recorded += 1;
        let (asked, ended) = ((at, self.recorded), (Moment::NEVER, 0));
        self.operations.push(Operation { client: None, server: None, asked, request, ended, answer: None });
        self.operations.len() - 1
    }

    /// Records the answer to an operation.
    ///
    /// # Panics
    /// If it was not requested by then.
    pub fn answer(&mut self, number: usize, at: Moment, answer: M::Answer) {
        self.end(number, at, Some(answer));
    }

    /// Records that an operation has not taken effect and never will. A timeout is no such refusal.
    ///
    /// # Panics
    /// If it was not requested by then.
    pub fn refuse(&mut self, number: usize, at: Moment) {
        self.end(number, at, None);
    }

    fn end(&mut self, number: usize, at: Moment, answer: Option<M::Answer>) {
        self.recorded += 1;
        let (operation, at) = (&mut self.operations[number], (at, self.recorded));
        assert!(operation.asked <= at, "operation {number} is answered before it was asked");
        (operation.ended, operation.answer) = (at, answer);
    }

    /// Checks the history so far.
    ///
    /// # Errors
    /// `linearizable`, [dated](Violation::at) at the first answer that no order of the operations explains; or
    /// `history-too-hard` if the search gave up.
    pub fn check(&self) -> Result<(), Violation> {
        self.failure("").map_or(Ok(()), |failure| Err(failure.violation))
    }

    /// All operations, for the page.
    #[must_use]
    pub fn operations(&self) -> Vec<ClientOperation> {
        self.drawn("", self.failure("").as_ref())
    }

    fn drawn(&self, key: &str, failure: Option<&Failure>) -> Vec<ClientOperation> {
        let listed = failure.map_or(&[][..], |failure| &failure.listed);
        let drawn = |(number, operation): (usize, &Operation<M>)| ClientOperation {
            client: operation.client,
            server: operation.server,
            key: key.to_owned(),
            from: operation.asked.0,
            to: operation.end(),
            text: operation.text(),
            is_answered: operation.answer.is_some(),
            conflicts: listed.contains(&number),
            is_wrong: listed.last() == Some(&number),
        };
        self.operations.iter().enumerate().map(drawn).collect()
    }

    fn failure(&self, key: &str) -> Option<Failure> {
        let Stuck { number, possible, gave_up } = search::linearize(&self.operations).err()?;
        let wrong = &self.operations[number];
        let mut what = if key.is_empty() { String::new() } else { format!("key {key}: ") };
        if gave_up {
            what += "too many operations overlap to check them; use more keys or fewer clients, or implement \
                     `Model::access` and `Model::reveals`";
            let violation = Violation::safety("history-too-hard", what).at(wrong.ended.0);
            return Some(Failure { violation, listed: Vec::new() });
        }
        what += "no order explains the answers up to the last one below";
        let listed = self.conflicting(number);
        for number in &listed {
            what += &format!("\n  {}", self.operations[*number].line());
        }
        let possible: Vec<_> = possible.iter().map(|answer| format!("{answer:?}")).collect();
        what += &format!(", expected {}", possible.join(" or "));
        Some(Failure { violation: Violation::safety("linearizable", what).at(wrong.ended.0), listed })
    }

    /// The operations that show why an answer is wrong, in the order of their requests, and then the wrong one.
    fn conflicting(&self, number: usize) -> Vec<usize> {
        let (all, wrong) = (&self.operations, &self.operations[number]);
        let mut others: Vec<_> = (0..all.len())
            .filter(|other| *other != number && all[*other].asked < wrong.ended && !all[*other].is_refused())
            .collect();
        others.sort_by_key(|other| all[*other].asked);
        let last = |count: usize, is_wanted: &dyn Fn(&Operation<M>) -> bool| -> Vec<usize> {
            others.iter().rev().copied().filter(|other| is_wanted(&all[*other])).take(count).collect()
        };
        let reads = |operation: &Operation<M>| M::access(&operation.request) == Access::Read;
        let precedes = |operation: &Operation<M>| operation.ended < wrong.asked;
        let writes = last(if reads(wrong) { 1 } else { LISTED }, &|it| precedes(it) && !reads(it));
        // A read may have seen a write that has no answer yet.
        let since = writes.first().map_or(Stamp::default(), |write| all[*write].asked);
        let seen = last(1, &|it| precedes(it) && reads(it) && it.ended > since);
        let sources = seen.iter().chain([&number]).flat_map(|read| last(1, &|it| all[*read].reveals(it)));
        let overlapping = last(LISTED, &|it| it.answer.is_some() && !precedes(it) && !reads(it));
        let mut listed: Vec<_> =
            sources.chain(writes).chain(seen.iter().copied()).chain(overlapping).collect();
        listed.sort_by_key(|other| all[*other].asked);
        listed.dedup();
        listed.push(number);
        listed
    }
}
