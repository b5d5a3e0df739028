//! Deliberate bugs, each of which the tests must find.

use crate::plants::plants;

/// Which bug is planted, if any.
pub type Plants = crate::plants::Plants<Plant>;

plants! {
    /// A lease counts from when the grant arrived.
    CountsFromAnswer "lease-counts-from-answer",
    /// A grant covers neither clock drift nor the fence.
    NoMargin "lease-without-margin",
    /// A majority of the live voters is a quorum.
    LivingMajority "majority-of-the-living",
    /// A node skips its start-up silence.
    NewcomerSpeaks "newcomer-speaks",
    /// A late grant revives an expired lease.
    LeaseRevives "lease-revives",
    /// A node keeps granting to a node whose expiry it has confirmed.
    VoucherAnswers "voucher-answers",
    /// A new leader assigns addresses before all voters have reported.
    GivesUnheard "gives-unheard",
    /// An assignment that arrives before the lease is kept for later.
    EarlyOrderKept "early-order-kept",
    /// A stale assignment is accepted.
    LateOrderObeyed "late-order-obeyed",
    /// The fence's deadline includes the time that fencing itself takes.
    GuardWaits "guard-waits",
    /// Two voters are added or removed in one step.
    TwoVotersAtOnce "two-voters-at-once",
    /// A node grants to a peer that does not receive its messages.
    OneWayCounts "one-way-counts",
    /// A starting node takes its voters from the configuration instead of the stored list.
    FileCounts "file-counts-at-a-start",
    /// The leader never excludes a node that blocks it.
    WaitsForEver "waits-for-ever",
}
