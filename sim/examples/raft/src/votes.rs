//! An invariant with a memory. `Peer::always` sees only the present, and a server that restarts has forgotten its past.

use std::collections::BTreeMap;

use standin_sim::check::{Checker, Violation};
use standin_sim::peer::{HostId, PeerMachine, Reported};
use standin_sim::world::{News, World};

use crate::{Event, Store};

/// The first vote of each server in each term.
#[derive(Default)]
pub(crate) struct OneVotePerTerm(BTreeMap<(HostId, u64), HostId>);

impl Checker<PeerMachine<Store>> for OneVotePerTerm {
    fn name(&self) -> &'static str {
        "one-vote-per-term"
    }

    fn news(
        &mut self,
        _: &World<PeerMachine<Store>>,
        news: &News<PeerMachine<Store>>,
    ) -> Result<(), Violation> {
        let News::Notice(voter, Reported(Event::Voted { term, candidate })) = *news else { return Ok(()) };
        let first = *self.0.entry((voter, term)).or_insert(candidate);
        if first == candidate {
            return Ok(());
        }
        Err(Violation::safety(
            self.name(),
            format!("in term {term}, {voter} voted for {first} and for {candidate}"),
        ))
    }
}
