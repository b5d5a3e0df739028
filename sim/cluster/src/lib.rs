//! The kit of a cluster that `standin.toml` configures; its protocol is called `cluster`.
//!
//! `settings` builds the hosts and their files from a run's settings, and `options` edits one file. `host` is what a host
//! does for its daemon. `verbs` is what operators and hosts can do, and `act` does it; `facts` is what a scenario can
//! expect. `check` holds the invariants, and `oracle` judges what clients see in the short runs of `bursts`. `seeds` draws
//! random clusters and what is done to them. `downtime` tells reports why an address is down. `clients` has idle TCP
//! connections, `beacons` is the clients' link, and `provider` answers the calls of claims. `text` describes messages and inputs.
//! All of that is generic over `daemon`, so that `wrapped` can
//! run the same seeds on a wrapper of the machine.
//!
//! **This crate is internal, and promises no stability.**

mod act;
#[cfg(test)]
mod attribution_tests;
mod beacons;
pub mod bursts;
mod check;
mod clients;
pub mod daemon;
mod downtime;
pub(crate) mod facts;
mod firewall;
mod first_leader;
mod founders;
mod hooks;
mod host;
mod names;
pub mod options;
mod oracle;
#[cfg(test)]
mod placement_tests;
pub mod player;
pub mod provider;
mod reach;
#[cfg(test)]
mod record_tests;
mod remedy;
mod script_faults;
mod seeds;
pub(crate) mod settings;
#[cfg(test)]
mod tests;
pub mod text;
pub(crate) mod verbs;
pub mod wrapped;

use std::net::IpAddr;
use std::ops::Range;
use std::rc::Rc;

use standin_base::machine::Level;
use standin_base::manual;
use standin_base::rng::Rng;
use standin_base::text::{Piece, Problem};
use standin_base::time::Duration;
use standin_cluster::{CheckStatus, Cluster, Fence, Notice};
use standin_leases::Plant;
use standin_sim_engine::check::{Checker, Promise};
use standin_sim_engine::kit::{ColumnMeaning, Duty, HolderChange, Kit, WrongSetting};
use standin_sim_engine::plan::{Family, Setup, Step};
use standin_sim_engine::scenario::names::{Name, Statement};
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{Translator, World};

pub use self::facts::Fact;
use self::settings::Layout;
pub use self::verbs::Action;
use crate::daemon::{RunsCluster as _, Simulated};

/// The kit for [`Cluster`].
#[derive(Debug)]
pub struct ClusterKit {
    /// The simulated hosts and their configuration.
    pub layout: Rc<Layout>,
}

/// The kit for a command line. Programs that call this share one compiled copy of the engine's generic code.
#[cfg(feature = "cli")]
#[inline(never)]
#[must_use]
pub fn protocol() -> standin_sim_engine::cli::Protocol {
    standin_sim_engine::cli::Protocol::with_bursts::<ClusterKit>(bursts::BURSTS)
}

// `WrappedKit` must forward every item.
impl Kit for ClusterKit {
    type Machine = Cluster;
    type Action = Action;
    type Fact = Fact;

    const NAME: &'static str = "cluster";
    const VERBS: &'static [&'static str] = verbs::VERBS;
    const FACTS: &'static [&'static str] = facts::FACTS;
    const EVENTS: &'static [&'static str] = script_faults::EVENTS;
    const SPARED: &'static [&'static str] = &["scripts", "lock-lost", "lock-stall", "lock-reach"];
    const SIZES: [u32; 8] = seeds::HOSTS;
    const ALWAYS_DENSE: bool = true;
    const DENSE_LENGTH: (Duration, Duration) = (Duration::from_secs(12), Duration::from_secs(33));
    const SEQUENCES: &'static [&'static str] = &seeds::SEQUENCE_NAMES;
    const PROMISES: &'static [Promise] = check::PROMISES;
    const CHECKED_SETTINGS: &'static [(&'static str, &'static str)] = &[("oracle", "true")];
    const SPLIT_BRAIN: Option<&'static str> = Some(
        "Leases permit split brain only in the cases that docs/reference/guarantees.md lists, such as a partition \
         between the two nodes of a pair that stops their beacons too, a clock that is more than 1% off, \
         or an address added by hand.",
    );
    const ASSUMPTIONS: &'static [(&'static str, &'static str)] = check::ASSUMPTIONS;
    const LEGEND: &'static [ColumnMeaning] = &[
        ColumnMeaning { shown: '.', means: "has a lease", well: true },
        ColumnMeaning { shown: '!', means: "a health check fails", well: false },
        ColumnMeaning { shown: 'o', means: "has no lease", well: false },
        ColumnMeaning { shown: '?', means: "starting", well: false },
    ];
    const DESCRIBE_PLANT: fn(&str) -> Option<&'static str> = Plant::describe;
    const FAULT_DESCRIPTIONS: &'static str = include_str!("faults.txt");
    const PLANTS: &'static [(&'static str, u64)] = &[
        (Plant::NoMargin.name(), 200),
        (Plant::LivingMajority.name(), 200),
        (Plant::GivesUnheard.name(), 200),
        (Plant::AnyTwoVotersAreAPair.name(), 2_000),
        (Plant::FailedWriteIsAcknowledged.name(), 2_000),
        (Plant::GrantShrinks.name(), 2_000),
        (Plant::OneFileSuffices.name(), 2_000),
        (Plant::NoClusterIdentity.name(), 2_000),
        (Plant::ProposalCountsAtAStart.name(), 2_000),
        (Plant::PairKeepsItsIncarnation.name(), 2_000),
        (Plant::LongMessagesByUdpOnly.name(), 2_000),
        (Plant::BootingPartnerStays.name(), 2_000),
        (Plant::StopReleasesAtOnce.name(), 2_000),
        (Plant::SilentNodeGetsAVote.name(), 2_000),
        (Plant::FirstMoveOfAGroupWins.name(), 2_000),
        (Plant::PinIsIgnored.name(), 2_000),
        (Plant::ClocksAreNotCompared.name(), 2_000),
        (Plant::OutdatedListIsRevived.name(), 2_000),
        (Plant::StuckListsWait.name(), 2_000),
        (Plant::OtherFenceIsIgnored.name(), 2_000),
        (Plant::OutdatedReportIsAMove.name(), 2_000),
        (Plant::HalfOpenStreamIsKept.name(), 10_000),
        (Plant::TentativeAddressIsFatal.name(), 2_000),
        (Plant::IncarnationIsReused.name(), 2_000),
        (Plant::PartnerStaysExcluded.name(), 2_000),
        (Plant::FailedFenceIsTrusted.name(), 2_000),
        (Plant::UnannouncedAddressIsKept.name(), 2_000),
        (Plant::SilenceCountsAsLoss.name(), 2_000),
        (Plant::StopCountsAsLoss.name(), 2_000),
        (Plant::SerialIsUsedUnconfirmed.name(), 2_000),
        (Plant::AbsentPartnerSkipsNoSerials.name(), 2_000),
        (Plant::SerialReserveIsReused.name(), 2_000),
        (Plant::FirstPathOnly.name(), 2_000),
        (Plant::PairLeaderKeepsAll.name(), 2_000),
        (Plant::UnreachableAddressIsKept.name(), 2_000),
        (Plant::LatePeerGetsNoConnections.name(), 2_000),
        (Plant::PausedHolderObeysChecks.name(), 2_000),
        (Plant::ReturningNodeRevivesPause.name(), 2_000),
        (Plant::StoredDrainIsIgnored.name(), 2_000),
        (Plant::HolderIgnoresItsChecks.name(), 500),
        (Plant::WeightsAreIgnored.name(), 2_000),
        (Plant::TakeCountsAsVerified.name(), 500),
        (Plant::TakeOutlivesLease.name(), 500),
        (Plant::UnknownCountsAsRefusal.name(), 500),
        (Plant::ClaimIsVerifiedOnce.name(), 500),
        (Plant::RefusedClaimIsKept.name(), 2_000),
        (Plant::ClaimsAreUnbounded.name(), 500),
        (Plant::StandbyIsTrusted.name(), 2_000),
        (Plant::UnansweredClaimIsKept.name(), 2_000),
        (Plant::ForcedListIsIgnored.name(), 500),
        (Plant::ForceIgnoresHolders.name(), 2_000),
        (Plant::LeaseRevives.name(), 200),
        (Plant::NoticeBeforeFence.name(), 2_000),
        (Plant::LongGrantsAreForgotten.name(), 2_000),
        (Plant::CloneIsBelieved.name(), 2_000),
        (Plant::NeededNodeIsExcluded.name(), 2_000),
        (Plant::CandidateCountsAsLeader.name(), 2_000),
        (Plant::PlacementOutlivesRestart.name(), 2_000),
        (Plant::EarlyQueryWaits.name(), 2_000),
        (Plant::ConsentBindsNobody.name(), 2_000),
        (Plant::JoiningNodeFounds.name(), 2_000),
        (Plant::MajorityFounds.name(), 500),
        (Plant::UnrelatedClusterSilences.name(), 2_000),
        (Plant::HolderYieldsToDeafPartner.name(), 2_000),
        (Plant::GrantsReplaceHeartbeats.name(), 2_000),
        (Plant::PairDoesNotListen.name(), 2_000),
        (Plant::WantsBlockNothing.name(), 2_000),
        (Plant::BothHoldersStay.name(), 2_000),
        (Plant::OtherClusterIsIgnored.name(), 2_000),
        (Plant::DeadPortIsKept.name(), 2_000),
        (Plant::OneLostBeaconBlames.name(), 2_000),
        (Plant::GatewayIsIgnored.name(), 2_000),
        (Plant::AddedAddressIsNotFenced.name(), 2_000),
        (Plant::BeaconGrantIsCut.name(), 2_000),
        (Plant::PairOnlyBroadcasts.name(), 2_000),
        (Plant::RecklessLeaderIsObeyed.name(), 200),
        (Plant::ReleaseDestroysSockets.name(), 500),
        (Plant::UnfencedSocketsAreKept.name(), 2_000),
        (Plant::PromotionDoesNotWait.name(), 2_000),
        (Plant::IsolatedHostIsPromoted.name(), 2_000),
        (Plant::FailedDrillIsIgnored.name(), 2_000),
        (Plant::FailedDrillIsForgotten.name(), 2_000),
    ];
    const RARE_PLANTS: &'static [&'static str] = &[
        Plant::RestartedVoterObeys.name(),
        Plant::RivalIgnoresTheVerdict.name(),
        Plant::PairBeginsAtOnce.name(),
        Plant::FormerPartnerIsIgnored.name(),
        Plant::OutrankedHolderStays.name(),
        Plant::RecklessLeader.name(),
        Plant::OldSocketsReturn.name(),
        Plant::LastHolderIsNotPreferred.name(),
        Plant::StartCountsAsAvailable.name(),
        Plant::StallCountsAsSilence.name(),
        Plant::FailedStartIsForgotten.name(),
        Plant::FailedDrillBarsFailover.name(),
        Plant::CrossedMoveIsLost.name(),
        Plant::ServiceIsNeverRetried.name(),
        Plant::UnpinForgetsTheGroup.name(),
        Plant::PairLeaseIsForgotten.name(),
        Plant::LatePartnerKeepsItsLease.name(),
        Plant::BothHalvesGrow.name(),
        Plant::RestoredPairIgnoresLeases.name(),
        Plant::LifetimesFollowTheLease.name(),
        Plant::LeaseOutlastsPermit.name(),
    ];

    fn new(setup: &Setup) -> Result<Self, WrongSetting> {
        Ok(Self { layout: Rc::new(Layout::new(setup)?) })
    }

    fn build(&self, setup: &Setup) -> World<Cluster> {
        build(&self.layout, setup, self.layout.clone())
    }

    fn locate_pages(text: &str) -> String {
        manual::installed(text)
    }

    fn checkers(&self, _: &Setup) -> Vec<Box<dyn Checker<Cluster>>> {
        check::all(&self.layout)
    }

    fn act(&mut self, world: &mut World<Cluster>, action: &Action) {
        act::act(&self.layout, world, action);
    }

    fn heal(&mut self, world: &mut World<Cluster>) {
        act::heal(&self.layout, world);
    }

    fn remedy(&mut self, world: &mut World<Cluster>) -> Option<Action> {
        remedy::next(&self.layout, world)
    }

    fn undo(&self, action: &Action) -> Option<Action> {
        action.undo()
    }

    fn holds(&self, world: &World<Cluster>, fact: &Fact, seen: &dyn Fn(HostId, &str) -> bool) -> bool {
        fact.holds(&self.layout, world, seen)
    }

    fn actual(
        &self,
        world: &World<Cluster>,
        fact: &Fact,
        seen: &dyn Fn(HostId, &str) -> bool,
    ) -> Option<String> {
        Some(fact.actual(&self.layout, world, seen))
    }

    fn names_in(statement: Statement<'_, Action, Fact>) -> Vec<Name> {
        names::used(statement)
    }

    fn existing_names(&self, world: &World<Cluster>) -> Vec<Name> {
        names::existing(world)
    }

    fn parse_action(words: &[Piece<'_>], hosts: u32) -> Result<Action, Problem> {
        verbs::parse(words, hosts)
    }

    fn parse_fact(words: &[Piece<'_>], hosts: u32) -> Result<Fact, Problem> {
        facts::parse(words, hosts)
    }

    fn families() -> &'static [Family<Action>] {
        seeds::FAMILIES
    }

    fn omits_family(&self, family: &str) -> bool {
        self.layout.restraint.omits_fault(family)
    }

    fn draw_sequences(&self, rng: &mut Rng, wanted: &[&str], time: Range<Moment>) -> Vec<Step<Action>> {
        seeds::draw_sequences(&self.layout, rng, wanted, time)
    }

    fn cluster_size(&self, _: &Setup) -> u32 {
        self.layout.files[0].nodes.len() as u32
    }

    fn draw_dependent_settings(rng: &mut Rng, setup: &Setup) -> Vec<(String, String)> {
        seeds::draw_settings(rng, setup)
    }

    /// One after the other: streams reconnect and a leader is elected, nodes get their votes back one by one, the slowest
    /// check is up again, and addresses fail back.
    fn settles_within(&self) -> Duration {
        let config = &self.layout.files[0];
        let recoveries = config
            .checks
            .iter()
            .map(|check| check.timeout + check.every.times(u64::from(check.up_after) + 1));
        let base = Duration::from_secs(if config.fence == Some(Fence::Kernel) { 30 } else { 13 });
        let failback = if config.return_home { config.return_home_after } else { Duration::ZERO };
        let long = settings::long_timing(config);
        base + long.times(4)
            + (Duration::from_secs(2) + long.times(2)).times(self.layout.hosts.len() as u64)
            + recoveries.max().unwrap_or_default()
            + failback
            + provider::recovery_time(config)
    }

    fn holder_change(notice: &Notice) -> Option<HolderChange> {
        if let Notice::Acquired { address, .. } = notice {
            return Some(HolderChange::Took(*address));
        }
        if let Notice::Released { address } = notice { Some(HolderChange::Released(*address)) } else { None }
    }

    fn log_level(machine: &Cluster, notice: &Notice) -> Level {
        machine.log_level(notice)
    }

    fn column(&self, world: &World<Cluster>, host: HostId) -> char {
        column(world, host)
    }

    fn permits_split_brain(&self) -> Option<&'static str> {
        (self.layout.files[0].nodes.len() == 2).then_some(
            "A two-node cluster cannot tell a partition from a dead peer, so both nodes serve while neither \
             heartbeats nor beacons pass. A third node, even a witness, rules that out.",
        )
    }

    fn downtime_causes(&self, world: &World<Cluster>) -> Vec<(IpAddr, &'static str)> {
        downtime::causes(world)
    }

    fn duties(&self, world: &World<Cluster>) -> Vec<Duty> {
        duties(world)
    }
}

fn build<M: Simulated>(layout: &Rc<Layout>, setup: &Setup, translator: Rc<dyn Translator<M>>) -> World<M> {
    let world = host::world(setup.seed, layout, translator);
    match layout.first_leader {
        Some(leader) => first_leader::arrange(world, setup.seed, leader),
        None => world,
    }
}

fn column(world: &World<impl Simulated>, host: HostId) -> char {
    let Some(machine) = world.host(host).cluster() else { return '-' };
    match machine.lease_end() {
        _ if machine.node_list().is_none() || machine.checks().any(|check| check.up.is_none()) => '?',
        None => 'o',
        Some(_) if machine.checks().any(CheckStatus::makes_unhealthy) => '!',
        Some(_) => '.',
    }
}

fn duties(world: &World<impl Simulated>) -> Vec<Duty> {
    vec![Duty { name: "leader".to_owned(), for_clients: false, hosts: host::leaders(world).collect() }]
}
