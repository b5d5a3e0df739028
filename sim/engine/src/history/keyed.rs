//! A history for each key. Keys are independent, so each is checked by itself.

use std::collections::BTreeMap;
use std::fmt::Display;

use super::{ClientOperation, Failure, History, Model};
use crate::check::Violation;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// The operations of all clients on a store, each key of which is a [`Model`].
#[derive(Clone, Debug, Default)]
pub struct KeyedHistory<M: Model> {
    histories: Vec<History<M>>,
    /// Each key's place in `histories`.
    keys: BTreeMap<String, usize>,
    /// Each operation's history, and its number there.
    numbers: Vec<(usize, usize)>,
}

impl<M: Model> KeyedHistory<M> {
    /// Records a client's request, and returns the operation's number.
    pub fn ask(&mut self, at: Moment, client: HostId, key: impl Display, request: M::Request) -> usize {
        let place = *self.keys.entry(key.to_string()).or_insert_with(|| {
            self.histories.push(History::default());
            self.histories.len() - 1
        });
        let history = &mut self.histories[place];
        let number = history.ask(at, request);
        history.operations[number].client = Some(client);
        self.numbers.push((place, number));
        self.numbers.len() - 1
    }

    /// Records the answer to an operation, and the host that sent it if that is known.
    ///
    /// # Panics
    /// If it was not requested by then.
    pub fn answer(&mut self, number: usize, at: Moment, server: Option<HostId>, answer: M::Answer) {
        let (place, number) = self.numbers[number];
        self.histories[place].answer(number, at, answer);
        self.histories[place].operations[number].server = server;
    }

    /// See [`History::refuse`].
    ///
    /// # Panics
    /// If it was not requested by then.
    pub fn refuse(&mut self, number: usize, at: Moment) {
        let (place, number) = self.numbers[number];
        self.histories[place].refuse(number, at);
    }

    /// Checks every key.
    ///
    /// # Errors
    /// The earliest failure of [`History::check`], with its key.
    pub fn check(&self) -> Result<(), Violation> {
        self.failure().map_or(Ok(()), |(_, failure)| Err(failure.violation))
    }

    /// All operations, for the page.
    #[must_use]
    pub fn operations(&self) -> Vec<ClientOperation> {
        let failed = self.failure();
        let failure = |place| failed.as_ref().filter(|(of, _)| *of == place).map(|(_, failure)| failure);
        self.keys.iter().flat_map(|(key, place)| self.histories[*place].drawn(key, failure(*place))).collect()
    }

    fn failure(&self) -> Option<(usize, Failure)> {
        let failures =
            self.keys.iter().filter_map(|(key, place)| Some((*place, self.histories[*place].failure(key)?)));
        // A key that is too hard must not hide one that is wrong.
        failures.min_by_key(|(_, failure)| (failure.listed.is_empty(), failure.violation.time()))
    }
}
