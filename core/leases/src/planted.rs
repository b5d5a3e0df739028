//! Deliberate bugs in the lease protocol and the cluster machine, which show that the tests would find real ones.
//!
//! Each [`Plant`] breaks one rule, wherever the code asks `plants.has(Plant::…)`. A run has at most one. Without the feature
//! `plants` of `standin-base` that call is a constant `false`, so a daemon contains none of them: when you read the protocol,
//! take each such condition as false.
//!
//! An entry of the table has the variant, and the name that the simulator's `--plant` takes. Its comment describes the
//! *wrong* behaviour, and the simulator prints it. A plain `//` comment adds what that text omits, and is not printed.
//!
//! Add a new entry at the end: `tests/simulation/leases/main.rs` expects its own seeds to find those before
//! `AnyTwoVotersAreAPair`.

use standin_base::plants::plants;

/// Which bug is planted, if any.
pub type Plants = standin_base::plants::Plants<Plant>;

plants! {
    /// A lease counts from when the grant arrived.
    CountsFromAnswer "lease-counts-from-answer",
    /// A grant does not cover the fence time.
    NoMargin "lease-without-margin",
    // Precisely: a lease needs no more grants than there are recently live peers, but at least one. Elections are unaffected.
    /// A majority of the live voters is a quorum.
    LivingMajority "majority-of-the-living",
    /// A node skips its start-up silence.
    NewcomerSpeaks "newcomer-speaks",
    /// A late grant revives an expired lease. Kept addresses answer again without a new assignment.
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
    /// The two-node rule applies to any two voters, and old votes go before new ones come.
    AnyTwoVotersAreAPair "any-two-voters-are-a-pair",
    /// A list is acknowledged although it could not be stored.
    FailedWriteIsAcknowledged "failed-write-is-acknowledged",
    /// A request for a short grant cuts a longer one short.
    GrantShrinks "grant-shrinks",
    /// The leader's configuration changes the list without a majority's.
    OneFileSuffices "one-file-suffices",
    /// The versions of different clusters' lists are compared.
    NoClusterIdentity "no-cluster-identity",
    /// A proposal is stored like a committed list, and is made although its voters are down.
    ProposalCountsAtAStart "proposal-counts-at-a-start",
    /// A lease holder, such as a node of a pair, ignores that a peer knows a later incarnation of it.
    PairKeepsItsIncarnation "pair-keeps-its-incarnation",
    /// A message that needs IP fragments is not sent by TCP too.
    LongMessagesByUdpOnly "long-messages-by-udp-only",
    /// A node of a pair that has started without hearing its partner keeps the addresses when they meet.
    BootingPartnerStays "booting-partner-stays",
    /// A node that stops releases all addresses first, even those that no other can take.
    StopReleasesAtOnce "stop-releases-at-once",
    /// A node gets its vote during its start-up silence.
    SilentNodeGetsAVote "silent-node-gets-a-vote",
    /// A manual move pins only the address that it names, so an earlier move of its group wins.
    FirstMoveOfAGroupWins "first-move-of-a-group-wins",
    /// The clocks of other nodes are not compared with the own.
    ClocksAreNotCompared "clocks-are-not-compared",
    /// A node goes on serving when a node of an older cluster tells it to stop.
    RivalIgnoresTheVerdict "rival-ignores-the-verdict",
    /// The leader of a pair excludes a silent partner until its lease expires, which it never does once that is back.
    PartnerStaysExcluded "partner-stays-excluded",
    /// A node uses a serial before a majority knows it.
    SerialIsUsedUnconfirmed "serial-is-used-unconfirmed",
    /// A node that starts continues at its stored serial, although it may have known later ones.
    SerialReserveIsReused "serial-reserve-is-reused",
    /// A node of a pair that starts alone skips none of the serials that its partner may have used.
    AbsentPartnerSkipsNoSerials "absent-partner-skips-no-serials",
    /// A node keeps the packet fence's short grants although that fence has failed.
    FailedFenceIsTrusted "failed-fence-is-trusted",
    /// A node keeps an address whose announcements its own kernel drops.
    UnannouncedAddressIsKept "unannounced-address-is-kept",
    /// Lease messages that arrive on an additional heartbeat path are ignored.
    FirstPathOnly "first-path-only",
    /// When a split pair meets again the leader keeps every address, whoever served it before.
    PairLeaderKeepsAll "pair-leader-keeps-all",
    /// The hook `node-lost` runs as soon as a peer is silent, without a majority's confirmation.
    SilenceCountsAsLoss "silence-counts-as-loss",
    /// The hook `node-lost` runs for a node that was stopped gracefully.
    StopCountsAsLoss "stop-counts-as-loss",
    /// A node keeps an address whose routes fail, or whose interface clients cannot reach.
    UnreachableAddressIsKept "unreachable-address-is-kept",
    /// A peer whose stream opens is not sent the client connections that exist already.
    LatePeerGetsNoConnections "late-peer-gets-no-connections",
    /// A node keeps offering an address that it holds, although a check that this requires is down.
    HolderIgnoresItsChecks "holder-ignores-its-checks",
    /// A node reports the checks of addresses as up, so that only priorities rank it.
    WeightsAreIgnored "weights-are-ignored",
    /// A node whose check fails gives its addresses up during a pause.
    PausedHolderObeysChecks "paused-holder-obeys-checks",
    /// A node that has missed a `resume` pauses the cluster again when it returns.
    ReturningNodeRevivesPause "returning-node-revives-pause",
    /// A persistent drain is stored, but the next daemon does not start drained.
    StoredDrainIsIgnored "stored-drain-is-ignored",
    /// A node without a list gives its vote to any list that names it, although no node is active under that.
    OutdatedListIsRevived "outdated-list-is-revived",
    /// A node with a committed list follows no other cluster.
    StuckListsWait "stuck-lists-wait",
    /// A node ignores the heartbeats of one that has another fence: in a pair too, and although it leads.
    OtherFenceIsIgnored "other-fence-is-ignored",
    // It also turns off the detection of a second daemon with the same address, which would hide it.
    /// A peer's outdated report that it holds an address is recorded as a move.
    OutdatedReportIsAMove "outdated-report-is-a-move",
    /// After a peer's quick reboot, a command is the first thing to be written to its old stream.
    HalfOpenStreamIsKept "half-open-stream-is-kept",
    /// A daemon exits if its own IPv6 address is still tentative.
    TentativeAddressIsFatal "tentative-address-is-fatal",
    /// After a start with an earlier time of day, a node continues right after the incarnation that a peer knows.
    IncarnationIsReused "incarnation-is-reused",
    /// An address counts as served once `take` has succeeded.
    TakeCountsAsVerified "take-counts-as-verified",
    /// A running `take` is not killed when its address is lost.
    TakeOutlivesLease "take-outlives-lease",
    /// A call that is throttled or times out counts as a "no".
    UnknownCountsAsRefusal "unknown-counts-as-refusal",
    /// A claim is not verified again, so a late call is never repaired.
    ClaimIsVerifiedOnce "claim-is-verified-once",
    /// A node keeps an address that the provider refuses to route to it.
    RefusedClaimIsKept "refused-claim-is-kept",
    /// Every call of a claim starts as soon as it is due.
    ClaimsAreUnbounded "claims-are-unbounded",
    /// A standby never calls `verify`, and offers claimed addresses although the provider does not answer it.
    StandbyIsTrusted "standby-is-trusted",
    /// A node keeps an address although none of its calls of `take` is answered.
    UnansweredClaimIsKept "unanswered-claim-is-kept",
    /// A node ignores the nodes whose quorum was forced without it.
    ForcedListIsIgnored "forced-list-is-ignored",
    /// A quorum is forced although another host answers for an address.
    ForceIgnoresHolders "force-ignores-holders",
    /// The guard sends the death notice before it has silenced the addresses.
    NoticeBeforeFence "notice-before-fence",
    /// A node that restarts with a shorter timing does not wait out the long grants that it has given.
    LongGrantsAreForgotten "long-grants-are-forgotten",
    /// The leader excludes a node although no majority is left to confirm the end of its lease.
    NeededNodeIsExcluded "needed-node-is-excluded",
    /// The candidate of the latest term counts as its leader, even while it still campaigns.
    CandidateCountsAsLeader "candidate-counts-as-leader",
    // It also turns off the detection of a second daemon with the same address, which would hide it.
    /// A leader that has missed a node's restart gives the new daemon the addresses that it planned for the old one.
    PlacementOutlivesRestart "placement-outlives-restart",
    /// An expiry query that has overtaken a death notice is repeated only after the usual interval.
    EarlyQueryWaits "early-query-waits",
    /// A node ignores `new-cluster = false`.
    JoiningNodeFounds "joining-node-founds",
    /// A node with a committed list waits for any cluster that serves, whatever its addresses.
    UnrelatedClusterSilences "unrelated-cluster-silences",
    /// A second daemon with a running node's address counts as that node's restart.
    CloneIsBelieved "clone-is-believed",
    /// A node of a pair releases its addresses to a partner that does not hear it.
    HolderYieldsToDeafPartner "holder-yields-to-deaf-partner",
    /// The nodes of a pair do not notice that only the grants of one of them arrive.
    GrantsReplaceHeartbeats "grants-replace-heartbeats",
    /// A node of a pair does not wait for its partner's beacons after a start, a lapse or a link's return.
    PairDoesNotListen "pair-does-not-listen",
    /// Only a beacon that holds an address blocks it.
    WantsBlockNothing "wants-block-nothing",
    /// Two nodes of a pair that hear each other's beacons both keep an address.
    BothHoldersStay "both-holders-stay",
    /// A lease is renewed although its beacon may have been sent after the last one ended.
    LateBeaconRenews "late-beacon-renews",
    /// The addresses in the partner's heartbeats block nothing.
    ConsentBindsNobody "consent-binds-nobody",
    /// The partner's consent counts however late it arrives.
    ConsentNeverExpires "consent-never-expires",
    /// A new cluster takes addresses that another cluster's beacons hold.
    OtherClusterIsIgnored "other-cluster-is-ignored",
    /// A node keeps its addresses although it is cut off from their link.
    DeadPortIsKept "dead-port-is-kept",
    /// One unanswered beacon counts as the loss of a node on a link.
    OneLostBeaconBlames "one-lost-beacon-blames",
    /// A node that others have lost on a link gives its addresses up, although it reaches the gateway.
    GatewayIsIgnored "gateway-is-ignored",
    /// A node accepts an assignment during its start-up silence, although its own vote is part of its quorum.
    RestartedVoterObeys "restarted-voter-obeys",
    /// The fence and the guard are not told of an address that a reload has added.
    AddedAddressIsNotFenced "added-address-is-not-fenced",
    /// The two-node rule begins with the list that removes the third voter.
    PairBeginsAtOnce "pair-begins-at-once",
    /// A majority ignores the beacons of a node that has missed the end of its pair.
    FormerPartnerIsIgnored "former-partner-is-ignored",
    /// A node that is a quorum alone keeps an address beside a holder of a higher rank.
    OutrankedHolderStays "outranked-holder-stays",
    /// A beacon blocks an address for no longer than the receiver's own grants last.
    BeaconGrantIsCut "beacon-grant-is-cut",
    /// A node of a pair only broadcasts its beacons while heartbeats fail.
    PairOnlyBroadcasts "pair-only-broadcasts",
    /// A leader assigns addresses at random, also to several nodes. Permits, or a pair's consent, must still prevent split brain.
    RecklessLeader "reckless-leader",
    /// The same, and nodes obey it without permits.
    RecklessLeaderIsObeyed "reckless-leader-is-obeyed",
    /// Every release destroys the sockets of its address.
    ReleaseDestroysSockets "release-destroys-sockets",
    /// A node that gets an address back does not ask whether another has had it.
    OldSocketsReturn "old-sockets-return",
    /// Sockets that would send are kept without a packet fence.
    UnfencedSocketsAreKept "unfenced-sockets-are-kept",
    /// After an outage of all nodes, the first one to recover gets the addresses.
    LastHolderIsNotPreferred "last-holder-is-not-preferred",
    /// An address counts as available while its units start.
    StartCountsAsAvailable "start-counts-as-available",
    /// The standby of a pair does not wait for its partner's beacons after a stall that is shorter than its lease.
    StallCountsAsSilence "stall-counts-as-silence",
    /// A failed start counts only during its back-off, and no node gets another turn before that has ended.
    FailedStartIsForgotten "failed-start-is-forgotten",
    /// A unit that has failed on its holder is never started again.
    ServiceIsNeverRetried "service-is-never-retried",
    /// An `unpin` ends only the pin of the address that it names, so the others of its group keep that in place.
    UnpinForgetsTheGroup "unpin-forgets-the-group",
    /// A `pin` is acknowledged, and has no effect.
    PinIsIgnored "pin-is-ignored",
    /// When a pair ends, the leader does not wait for the leases that its nodes have granted themselves.
    PairLeaseIsForgotten "pair-lease-is-forgotten",
    /// A node that learns late of the end of its pair keeps the lease that it has granted itself meanwhile.
    LatePartnerKeepsItsLease "late-partner-keeps-its-lease",
    /// Each node of a divided pair gives the third vote to a new node on its own side.
    BothHalvesGrow "both-halves-grow",
    /// A node that goes from a majority back to its pair does not wait for the leases of the other voters.
    RestoredPairIgnoresLeases "restored-pair-ignores-leases",
    /// The kernel's lifetimes of addresses are renewed only when the end of the lease moves.
    LifetimesFollowTheLease "lifetimes-follow-the-lease",
    /// A leader assigns addresses at random, and a permit that expires before its address is released does not end the lease.
    LeaseOutlastsPermit "lease-outlasts-permit",
    /// Hosts without a node list found a cluster with any majority, although `new-cluster` is unset.
    MajorityFounds "majority-founds",
    /// A new holder is told MASTER without waiting for the former holder's demotion.
    PromotionDoesNotWait "promotion-does-not-wait",
    /// A host of a pair that hears neither its partner nor its gateway is told MASTER.
    IsolatedHostIsPromoted "isolated-host-is-promoted",
    /// A host that has failed a drill reports that, but keeps its rank for the address.
    FailedDrillIsIgnored "failed-drill-is-ignored",
    /// A restart of the daemon forgets the drills that have failed on its host.
    FailedDrillIsForgotten "failed-drill-is-forgotten",
    /// A host that has failed a drill leaves the address to a holder whose `serve-last` or weighted check is down.
    FailedDrillBarsFailover "failed-drill-bars-failover",
    /// A node forgets a move to itself when it gets the leader's earlier order to release that address.
    CrossedMoveIsLost "crossed-move-is-lost",
}
