//! What the client saw of each address from moment to moment, for a picture of the run. It is written
//! down only if it was asked for.

use std::net::IpAddr;

use standin_base::machine::Machine;

use super::{Client, Watched};
use crate::world::World;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// What is so of an address from a moment on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sighting {
    /// Since when.
    pub at: Moment,
    /// The host that serves it.
    pub by: Option<HostId>,
    /// The hosts that would answer: two or more serve it twice.
    pub answering: Vec<HostId>,
}

/// One address's sightings, each different from the one before.
pub(super) type History = Vec<Sighting>;

impl Client {
    /// Writes down from `now` on what it sees of each address.
    pub fn keep_history(&mut self, now: Moment) {
        self.keeps_history = true;
        for watched in self.watched.values_mut() {
            watched.history = Some(Vec::new());
            watched.remember(now);
        }
    }

    /// What was written down, and what fell due up to `now`, in order of address.
    #[must_use]
    pub fn history(&self, now: Moment) -> Vec<(IpAddr, Vec<Sighting>)> {
        let mut client = self.clone();
        client.wake(now);
        let all = client.watched.into_iter();
        all.filter_map(|(address, watched)| Some((address, watched.history?))).collect()
    }
}

impl Watched {
    /// Writes down what is so now, if that is wanted and new.
    pub(super) fn remember(&mut self, at: Moment) {
        let Some(history) = &mut self.history else { return };
        // Of several things at one moment only the last is seen.
        history.pop_if(|last| last.at == at);
        let (by, answering) = (self.seen.served_by, &self.answering);
        if history.last().is_none_or(|last| last.by != by || last.answering != *answering) {
            history.push(Sighting { at, by, answering: answering.clone() });
        }
    }
}

impl<M: Machine> World<M> {
    /// Has the client write down what it sees from now on. It changes nothing else.
    pub fn keep_client_history(&mut self) {
        self.prober.client.keep_history(self.now);
    }

    /// What the client wrote down, in order of address.
    #[must_use]
    pub fn client_history(&self) -> Vec<(IpAddr, Vec<Sighting>)> {
        self.prober.client.history(self.now)
    }
}
