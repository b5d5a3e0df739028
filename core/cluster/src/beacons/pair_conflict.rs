//! Decides which node of a pair yields an address that both hold.
//!
//! That is a *conflict*. It can arise only while heartbeats and beacons are both lost, and this file ends it once beacons
//! pass again. Both nodes apply the same order, so that one of them, the *junior*, yields and the other keeps serving.
//!
//! The [pair rule](super::pair_rule) calls [`Conflict::judge`] for each credible beacon in which the partner holds an address that
//! this node holds too. It releases the address at its next poll if the conflict is lost. It forgets the conflict when either node lets go.
//!
//! A *grant* is the longest time for which a node may serve without renewing its lease. A `Plant` is a bug that a test
//! switches on; in production `plants.has(..)` is false.

use standin_base::time::{Duration, Instant};
use standin_leases::{Plant, Plants};

use super::pair_times::Times;

/// Both nodes hold an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Conflict {
    /// When this node announces the address: just after the partner, which may have acquired it only now. `Instant::NEVER` if
    /// it has done so, or expects to yield.
    pub(super) announce_at: Instant,
    /// Since when both know of the conflict.
    pub(super) mutual_since: Option<Instant>,
    /// This node has to release the address.
    pub(super) is_lost: bool,
}

/// What is known of both holders when a beacon of the partner arrives.
pub(super) struct Contest {
    /// For how long this node has held the address.
    pub(super) own_age: Duration,
    /// For how long the partner has held it.
    pub(super) partner_age: Duration,
    /// Whether the link's gateway has decided for the partner or against it; `None` without a verdict.
    pub(super) partner_keeps: Option<bool>,
    /// This node has the lower node address, and wins ties.
    pub(super) is_lower: bool,
    /// Heartbeats have failed, so no leader chooses between the holders.
    pub(super) is_apart: bool,
    /// The partner receives this node's beacons.
    pub(super) is_mutual: bool,
    /// The longer of the two nodes' grants.
    pub(super) longer_grant: Duration,
    /// Of these, `notice` is how long a node waits for objections before it acquires an address, and `repeat` is the
    /// interval between its beacons meanwhile.
    pub(super) times: Times,
}

impl Contest {
    /// Whether this node is the one that should yield.
    fn is_junior(&self) -> bool {
        // The gateway decides who yields. Failing that, the younger holder does, or the higher node if the ages are close.
        match self.partner_keeps {
            Some(partner_keeps) => partner_keeps,
            None if self.ages_differ_clearly() => self.own_age < self.partner_age,
            None => !self.is_lower,
        }
    }

    /// A beacon's age is out of date when it arrives, so the two nodes could disagree about a small difference.
    const fn ages_differ_clearly(&self) -> bool {
        self.partner_age.0.abs_diff(self.own_age.0) > self.longer_grant.0
    }
}

impl Conflict {
    /// A conflict that is not decided yet.
    pub(super) fn begin(now: Instant, contest: &Contest) -> Self {
        let announce_at = if contest.is_junior() { Instant::NEVER } else { now + contest.times.repeat };
        Self { announce_at, mutual_since: None, is_lost: false }
    }

    /// Decides anew whether this node has lost.
    pub(super) fn judge(&mut self, now: Instant, contest: &Contest, plants: Plants) {
        // A node yields only while beacons pass in both directions. Otherwise it may be the only one that clients reach.
        if !contest.is_mutual {
            self.mutual_since = None;
            self.is_lost = false;
            return;
        }

        let mutual_since = *self.mutual_since.get_or_insert(now);
        let lasted = now.since(mutual_since);

        // A single beacon may be a late one. While heartbeats seem to pass, the leader gets the time of two notices, because
        // it may choose the other holder.
        let delay = if contest.is_apart { contest.times.repeat } else { contest.times.notice.times(2) };
        let loses_as_junior = contest.is_junior() && lasted >= delay;
        // If both count themselves as senior, the higher node gives up.
        let loses_stalemate = !contest.is_lower && lasted >= contest.longer_grant.times(2);
        self.is_lost = (loses_as_junior || loses_stalemate) && !plants.has(Plant::BothHoldersStay);
    }
}
