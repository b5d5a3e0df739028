//! The decisions that need no state: which replica may have a vote, whether the cluster is served.

use super::notice::{ClusterState, NoVote};
use super::types::Epoch;

/// What a voter looks at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ballot {
    /// The epoch the vote is asked for in.
    pub asked_in: Epoch,
    /// The cluster's epoch as the voter knows it.
    pub current: Epoch,
    /// The epoch the voter last voted in.
    pub last_vote: Epoch,
    /// The candidate is a replica of a master the voter knows.
    pub is_replica: bool,
    /// That master failed, in the voter's eyes.
    pub master_failed: bool,
    /// This is a manual failover: the master need not have failed.
    pub forced: bool,
    /// Every slot asked for is free, or its owner's epoch is not later than the claim's.
    pub slots_fresh: bool,
}

/// Whether a voter gives its vote, by the rules in Redis' order. The caller has made sure that
/// it is a master with a slot.
///
/// Redis up to 8 also pauses between votes for the replicas of one master. One vote in each epoch is enough for safety, and the
/// pause only delays an election that has to be held again. Valkey makes none either.
///
/// # Errors
/// The first rule that says no.
pub fn vote(ballot: &Ballot) -> Result<(), NoVote> {
    if ballot.asked_in < ballot.current {
        return Err(NoVote::OldEpoch);
    }
    if ballot.last_vote == ballot.current {
        return Err(NoVote::Voted);
    }
    if !ballot.is_replica {
        return Err(NoVote::NoReplica);
    }
    if !ballot.master_failed && !ballot.forced {
        return Err(NoVote::MasterWell);
    }
    if !ballot.slots_fresh {
        return Err(NoVote::StaleSlots);
    }
    Ok(())
}

/// What the state of the cluster is judged by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Coverage {
    /// Every slot must have an owner that has not failed.
    pub full_coverage_required: bool,
    /// Every slot has.
    pub covered: bool,
    /// Masters with slots.
    pub size: u32,
    /// Masters with slots that neither failed nor are suspected, and have an address.
    pub reachable: u32,
}

/// Whether the cluster can be served.
#[must_use]
pub const fn judge(coverage: &Coverage) -> ClusterState {
    if coverage.reachable < coverage.size / 2 + 1 {
        ClusterState::Minority
    } else if coverage.full_coverage_required && !coverage.covered {
        ClusterState::Uncovered
    } else {
        ClusterState::Ok
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const YES: Ballot = Ballot {
        asked_in: Epoch(7),
        current: Epoch(7),
        last_vote: Epoch(6),
        is_replica: true,
        master_failed: true,
        forced: false,
        slots_fresh: true,
    };

    #[test]
    fn each_vote_rule_refuses_by_itself() {
        assert_eq!(vote(&YES), Ok(()));
        for (name, ballot, expected) in [
            ("an old epoch", Ballot { asked_in: Epoch(6), ..YES }, Err(NoVote::OldEpoch)),
            ("voted in it", Ballot { last_vote: Epoch(7), ..YES }, Err(NoVote::Voted)),
            // Rule 3 compares for equality: a later vote does not count.
            ("voted later", Ballot { last_vote: Epoch(9), ..YES }, Ok(())),
            ("a stranger", Ballot { is_replica: false, ..YES }, Err(NoVote::NoReplica)),
            ("its master is well", Ballot { master_failed: false, ..YES }, Err(NoVote::MasterWell)),
            ("by hand", Ballot { master_failed: false, forced: true, ..YES }, Ok(())),
            ("stale slots", Ballot { slots_fresh: false, ..YES }, Err(NoVote::StaleSlots)),
        ] {
            assert_eq!(vote(&ballot), expected, "{name}");
        }
    }

    #[test]
    fn a_cluster_needs_its_slots_and_a_majority_of_their_owners() {
        let all = Coverage { full_coverage_required: true, covered: true, size: 4, reachable: 4 };
        assert_eq!(judge(&all), ClusterState::Ok);
        assert_eq!(judge(&Coverage { reachable: 3, ..all }), ClusterState::Ok);
        assert_eq!(judge(&Coverage { reachable: 2, ..all }), ClusterState::Minority);
        assert_eq!(judge(&Coverage { covered: false, ..all }), ClusterState::Uncovered);
        let lax = Coverage { full_coverage_required: false, covered: false, ..all };
        assert_eq!(judge(&lax), ClusterState::Ok);
        let fresh = Coverage { size: 0, reachable: 0, covered: false, full_coverage_required: false };
        assert_eq!(judge(&fresh), ClusterState::Minority);
    }
}
