//! Votes: an owner of slots gives one an epoch, and does not go back on it, whatever becomes of
//! its power: what an answer promises is on its disk before the answer leaves.

use standin_base::sorted::SortedMap;
use standin_gossip::types::{Epoch, NodeId};
use standin_gossip::{Gossip, Notice};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::{News, World};

use super::observation::{self, SharedNames};

/// The checker.
#[derive(Debug)]
pub(super) struct Votes {
    names: SharedNames,
    /// The epoch each candidate stands in.
    stands: SortedMap<HostId, Epoch>,
    /// By voter and epoch: the host that got the vote.
    given: SortedMap<(NodeId, Epoch), HostId>,
    looked: u64,
}

impl Votes {
    pub(super) const fn new(names: SharedNames) -> Self {
        Self { names, stands: SortedMap::new(), given: SortedMap::new(), looked: 0 }
    }

    fn received(&mut self, world: &World<Gossip>, candidate: HostId, of: NodeId) -> Result<(), Violation> {
        let Some(&epoch) = self.stands.get(&candidate) else { return Ok(()) };
        self.looked += 1;
        let former = *self.given.entry((of, epoch)).or_insert(candidate);
        if former != candidate {
            let what = format!("{of:.8} voted for {former} and for {candidate} in epoch {epoch}");
            return Err(Violation::safety("one-vote-per-epoch", what));
        }
        let Some(voter) = self.names.borrow().get(&of).copied() else { return Ok(()) };
        // A voter that has another name by now is not bound by its vote.
        let same = observation::saved_claim(world, voter).is_some_and(|(name, _)| name == of);
        let saved = observation::saved_vote(world, voter).unwrap_or_default();
        if same && saved < epoch {
            let what = format!(
                "{candidate} has the vote of {voter} in epoch {epoch}, but {voter}'s nodes.conf says lastVoteEpoch {saved}"
            );
            return Err(Violation::safety("vote-is-durable", what));
        }
        Ok(())
    }
}

impl Checker<Gossip> for Votes {
    name_and_promise!("votes", "A master votes once in an epoch, also across a loss of power.");

    fn news(&mut self, world: &World<Gossip>, news: &News<Gossip>) -> Result<(), Violation> {
        match news {
            News::Notice(host, Notice::ElectionStarted { epoch, .. }) => {
                self.stands.insert(*host, *epoch);
            }
            News::Notice(host, Notice::VoteReceived { of, .. }) => return self.received(world, *host, *of),
            News::Started(host) => drop(self.stands.remove(host)),
            _ => {}
        }
        Ok(())
    }
}
