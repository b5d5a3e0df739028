//! An attempt of this replica to be elected: when it asks for votes, and which masters gave one.

use alloc::vec::Vec;

use standin_base::rng::Rng;
use standin_base::time::{Duration, Instant};

use super::super::notice::NoElectionCause;
use super::super::table::Ix;
use super::super::types::Epoch;

/// Before a replica asks for votes, so that FAIL reaches the voters first …
const DELAY: Duration = Duration::from_millis(500);
/// … and so that two replicas do not ask at once.
const SPREAD_MILLIS: u64 = 500;
/// How much later a replica asks for each other one with more of the data.
const PER_RANK: Duration = Duration::from_secs(1);

/// An attempt to be elected.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Election {
    /// When votes are, or were, to be asked for. Kept after a success, as Redis keeps it.
    at: Option<Instant>,
    rank: u32,
    /// The epoch that votes were asked for in; none if they were not yet.
    epoch: Option<Epoch>,
    /// The owners of slots, and their quorum, when votes were requested.
    electorate: Vec<Ix>,
    quorum: u32,
    voters: Vec<Ix>,
    /// Why this replica does not stand, once that is in the log.
    barred: Option<NoElectionCause>,
    expired: bool,
}

/// How far an attempt is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Votes are not to be asked for yet.
    Planned,
    /// Votes are to be asked for now.
    Due,
    /// Votes were asked for.
    Asked,
    /// The attempt took too long.
    Late,
}

impl Election {
    /// How long a replica waits before it asks for votes, if so many others have more of the data.
    pub(super) fn delay(rng: &mut Rng, rank: u32) -> Duration {
        DELAY + Duration::from_millis(rng.below(SPREAD_MILLIS)) + PER_RANK.times(rank.into())
    }

    pub(super) fn planned(at: Instant, rank: u32) -> Self {
        Self { at: Some(at), rank, ..Self::default() }
    }

    /// Whether the last attempt, if there was one, was so long ago that another may begin.
    pub(super) fn is_over(&self, now: Instant, timeout: Duration) -> bool {
        self.at.is_none_or(|at| now.since(at) > timeout.times(2))
    }

    pub(super) fn stage(&self, now: Instant, timeout: Duration) -> Stage {
        let Some(at) = self.at.filter(|&at| now >= at) else { return Stage::Planned };
        if now.since(at) > timeout {
            Stage::Late
        } else if self.epoch.is_some() {
            Stage::Asked
        } else {
            Stage::Due
        }
    }

    /// Another replica turns out to have more of the data: it goes first.
    pub(super) fn give_way(&mut self, rank: u32) {
        if rank > self.rank && self.epoch.is_none() {
            let more = PER_RANK.times((rank - self.rank).into());
            self.at = self.at.map(|at| at + more);
            self.rank = rank;
        }
    }

    /// Votes are requested in this epoch, from these owners of slots.
    pub(super) fn ask(&mut self, epoch: Epoch, electorate: Vec<Ix>, quorum: u32) {
        self.epoch = Some(epoch);
        self.electorate = electorate;
        self.quorum = quorum;
        self.voters.clear();
    }

    /// The epoch that votes were asked for in.
    pub(super) const fn epoch(&self) -> Option<Epoch> {
        self.epoch
    }

    /// Records a vote. Returns whether it is new, and of this election.
    pub(super) fn vote(&mut self, by: Ix, said_in: Epoch) -> bool {
        let counts = self.epoch.is_some_and(|epoch| said_in >= epoch)
            && self.electorate.contains(&by)
            && !self.voters.contains(&by);
        if counts {
            self.voters.push(by);
        }
        counts
    }

    /// The nodes that have voted for us.
    pub(super) fn voters(&self) -> &[Ix] {
        &self.voters
    }

    /// The quorum when votes were requested.
    pub(super) const fn quorum(&self) -> u32 {
        self.quorum
    }

    /// Too few voted in time. Returns the epoch, once.
    pub(super) fn expire(&mut self) -> Option<Epoch> {
        let epoch = self.epoch?;
        let first = !core::mem::replace(&mut self.expired, true);
        first.then_some(epoch)
    }

    /// What keeps us from standing, if anything does. Returns it if it did not before.
    pub(super) fn bar(&mut self, why: Option<NoElectionCause>) -> Option<NoElectionCause> {
        let before = core::mem::replace(&mut self.barred, why);
        why.filter(|_| why != before)
    }

    /// A node is no longer known: its place may be another's soon.
    pub(super) fn forget(&mut self, at: Ix) {
        self.electorate.retain(|&owner| owner != at);
        self.voters.retain(|&voter| voter != at);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);

    #[test]
    fn replica_asks_a_second_later_for_each_one_with_more_data() {
        let start = Instant(5_000_000);
        let mut election = Election::planned(start, 0);
        assert_eq!(election.stage(start, TIMEOUT), Stage::Due);
        election.give_way(2);
        assert_eq!(election.stage(start + Duration::from_millis(1_999), TIMEOUT), Stage::Planned);
        assert_eq!(election.stage(start + Duration::from_secs(2), TIMEOUT), Stage::Due);
        election.ask(Epoch(3), Vec::new(), 1);
        election.give_way(5);
        assert_eq!(election.stage(start + Duration::from_secs(2), TIMEOUT), Stage::Asked);
    }

    #[test]
    fn vote_counts_once_and_in_its_epoch_only() {
        let mut election = Election::planned(Instant::START, 0);
        let [one, two, newcomer] = [1, 2, 3].map(Ix::at_number);
        assert!(!election.vote(one, Epoch(3)), "not asked for yet");
        election.ask(Epoch(3), [one, two].into(), 2);
        let votes = [(one, 2), (one, 3), (one, 3), (two, 4), (newcomer, 3)];
        let counted = votes.map(|(by, epoch)| election.vote(by, Epoch(epoch)));
        assert_eq!(counted, [false, true, false, true, false]);
        assert_eq!(election.voters(), [one, two]);
        assert_eq!((election.expire(), election.expire()), (Some(Epoch(3)), None), "told once");
    }
}
