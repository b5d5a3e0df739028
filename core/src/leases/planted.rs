//! Bugs planted on purpose: the tests have to find each.

use crate::plants::plants;

/// Which bug is planted, if any.
pub type Plants = crate::plants::Plants<Plant>;

plants! {
    /// The own lease counts from the answer.
    CountsFromAnswer "lease-counts-from-answer",
    /// A node that answers counts neither drift nor fence.
    NoMargin "lease-without-margin",
    /// A majority of the living is enough.
    LivingMajority "majority-of-the-living",
    /// A node that has just started answers heartbeats and says that leases have ended.
    NewcomerSpeaks "newcomer-speaks",
    /// An answer renews a lease that had ended.
    LeaseRevives "lease-revives",
    /// A node that has said that a lease ended goes on answering that node.
    VoucherAnswers "voucher-answers",
    /// A new leader gives addresses before all have reported.
    GivesUnheard "gives-unheard",
    /// An order that comes before the first lease is kept for later.
    EarlyOrderKept "early-order-kept",
    /// A late order is obeyed.
    LateOrderObeyed "late-order-obeyed",
    /// The guard lets addresses stay for the time that it has to take them off, too.
    GuardWaits "guard-waits",
    /// Two voters come or go at once.
    TwoVotersAtOnce "two-voters-at-once",
    /// A node counts for another that it hears, whether it is heard or not.
    OneWayCounts "one-way-counts",
    /// At a start the file says which nodes vote, not the list that was in force.
    FileCounts "file-counts-at-a-start",
    /// The leader waits for a node that it cannot deal with for as long as that has a lease.
    WaitsForEver "waits-for-ever",
}
