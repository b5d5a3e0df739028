//! What a scenario can expect of a cluster: the facts, their words, and whether they hold.

mod actual;

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use standin_base::machine::Noticed as _;
use standin_base::text::{Piece, Problem};
use standin_cluster::{
    ClaimAction, ClaimState, Cluster, Fence, Level, NodeStatus, Notice, Problem as NodeProblem, Response,
    Risk, Warning,
};
use standin_sim_engine::kit_helpers::ip_address;
use standin_sim_engine::scenario::words::{Words, unknown};
use standin_sim_engine::world::World;
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::ids::HostId;

use super::host;
use super::options::FENCES;
use super::settings::Layout;
use super::verbs::{check_name, hook_name};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host::verdicts;

/// The first words of facts.
pub(super) const FACTS: &[&str] = &[
    "address",
    "all-served",
    "balanced",
    "holds",
    "source",
    "routes",
    "serial",
    "resets",
    "provider",
    "calls",
    "claim",
    "clients-waiting",
    "clients-connected",
    "clients-known",
    "hooks",
    "messages",
    "message-sender",
    "message-outage",
    "stored-nodes",
    "running",
    "ready",
    "lease",
    "fence",
    "leader",
    "no-leader",
    "connected",
    "dead",
    "nodes",
    "voters",
    "number",
    "healthy",
    "unhealthy",
    "check",
    "holder",
    "problem",
    "warning",
    "risk",
    "no-risk",
    "follows-role",
    "last-move",
    "shut-down",
    "verdict",
    "status-ok",
    "protected",
    "quorum-lost",
    "node-lists",
    "log-dropped",
    "response",
    "noticed",
    "unit-runs",
];

/// A test of a value, with its word.
type Named<T> = (fn(&T) -> bool, &'static str);

const PROBLEMS: [Named<NodeProblem>; 11] = [
    (|it| matches!(it, NodeProblem::CannotVote { .. }), "cannot-vote"),
    (|it| matches!(it, NodeProblem::Lost), "lost"),
    (|it| matches!(it, NodeProblem::OtherNodeList), "other-node-list"),
    (|it| matches!(it, NodeProblem::Starting), "starting"),
    (|it| matches!(it, NodeProblem::ShuttingDown), "shutting-down"),
    (|it| matches!(it, NodeProblem::Unhealthy { .. }), "unhealthy"),
    (|it| matches!(it, NodeProblem::Drained { .. }), "drained"),
    (|it| matches!(it, NodeProblem::Stopped), "stopped"),
    (|it| matches!(it, NodeProblem::Banned), "banned"),
    (|it| matches!(it, NodeProblem::NoMajority), "no-majority"),
    (|it| matches!(it, NodeProblem::FewerAddresses), "fewer-addresses"),
];

const RISKS: [Named<Risk>; 11] = [
    (|it| matches!(it, Risk::NoSpareVote { .. }), "no-spare-vote"),
    (|it| matches!(it, Risk::QuorumDependsOn { .. }), "quorum-depends-on-node"),
    (|it| matches!(it, Risk::NoStandby { .. }), "no-standby"),
    (|it| matches!(it, Risk::Flapping { .. }), "flapping"),
    (|it| matches!(it, Risk::FailedStart { .. }), "failed-start"),
    (|it| matches!(it, Risk::FailedDrill { .. }), "failed-drill"),
    (|it| matches!(it, Risk::SlowLink { .. }), "slow-link"),
    (|it| matches!(it, Risk::CannotRestart { .. }), "cannot-restart"),
    (|it| matches!(it, Risk::NoRoute { .. }), "no-route"),
    (|it| matches!(it, Risk::RouterSilent { .. }), "router-silent"),
    (|it| matches!(it, Risk::FenceFallback { .. }), "fence-fallback"),
];

const WARNINGS: [Named<Warning>; 38] = [
    (|it| matches!(it, Warning::EndpointDown { .. }), "endpoint-down"),
    (|it| matches!(it, Warning::NoBeacons { .. }), "no-beacons"),
    (|it| matches!(it, Warning::UnitStopping { .. }), "unit-stopping"),
    (|it| matches!(it, Warning::AwaitsContact), "awaits-contact"),
    (|it| matches!(it, Warning::Unavailable { .. }), "unavailable"),
    (|it| matches!(it, Warning::PermitRefused { .. }), "permit-refused"),
    (|it| matches!(it, Warning::AddressReadded { .. }), "address-readded"),
    (|it| matches!(it, Warning::SplitBrain { .. }), "split-brain"),
    (|it| matches!(it, Warning::FormerPartner { .. }), "former-partner"),
    (|it| matches!(it, Warning::OtherHolder { .. }), "other-holder"),
    (|it| matches!(it, Warning::HookFailed { .. }), "hook-failed"),
    (|it| matches!(it, Warning::GuardMissing { .. }), "guard-missing"),
    (|it| matches!(it, Warning::UnitFailed { .. }), "unit-failed"),
    (|it| matches!(it, Warning::TcpBlocked { .. }), "tcp-blocked"),
    (|it| matches!(it, Warning::Disconnected { .. }), "disconnected"),
    (|it| matches!(it, Warning::NothingArrives { .. }), "nothing-arrives"),
    (|it| matches!(it, Warning::OtherNetwork { .. }), "other-network"),
    (|it| matches!(it, Warning::Unheard { .. }), "unheard"),
    (|it| matches!(it, Warning::OtherCluster { .. }), "other-cluster"),
    (|it| matches!(it, Warning::LinkSilent { .. }), "link-silent"),
    (|it| matches!(it, Warning::TimingTooShort { .. }), "timing-too-short"),
    (|it| matches!(it, Warning::TimingPending { .. }), "timing-pending"),
    (|it| matches!(it, Warning::Paused { .. }), "paused"),
    (|it| matches!(it, Warning::ClaimFailing { .. }), "claim-failing"),
    (|it| matches!(it, Warning::QuorumForced { .. }), "quorum-forced"),
    (|it| matches!(it, Warning::QuorumForced { split_brain_possible: true, .. }), "split-brain-possible"),
    (|it| matches!(it, Warning::RoutesFailed { .. }), "routes-failed"),
    (|it| matches!(it, Warning::InterfaceUnreachable { .. }), "interface-unreachable"),
    (|it| matches!(it, Warning::CheckDownEverywhere { .. }), "check-down-everywhere"),
    (|it| matches!(it, Warning::CheckDown { .. }), "check-down"),
    (|it| matches!(it, Warning::CheckCannotRun { .. }), "check-cannot-run"),
    (|it| matches!(it, Warning::RoleConflict { .. }), "role-conflict"),
    (|it| matches!(it, Warning::AnnouncementsDropped { .. }), "announcements-dropped"),
    (|it| matches!(it, Warning::PathDown { .. }), "path-down"),
    (|it| matches!(it, Warning::UdpBlocked { .. }), "udp-blocked"),
    (|it| matches!(it, Warning::NodesPending), "nodes-pending"),
    (|it| matches!(it, Warning::GroupSplit { .. }), "group-split"),
    (|it| matches!(it, Warning::ConfigDiffers { .. }), "config-differs"),
];

const LEVELS: [(Level, &str); 6] = [
    (Level::Healthy, "healthy"),
    (Level::Starting, "starting"),
    (Level::Maintenance, "maintenance"),
    (Level::Risk, "risk"),
    (Level::Unknown, "unknown"),
    (Level::Outage, "outage"),
];

const RESPONSES: [Named<Response>; 8] = [
    (|it| matches!(it, Response::Done), "done"),
    (|it| matches!(it, Response::Refused { .. }), "refused"),
    (|it| matches!(it, Response::Status { .. }), "status"),
    (|it| matches!(it, Response::Reloaded { errors, .. } if errors.is_empty()), "reloaded"),
    (|it| matches!(it, Response::Reloaded { errors, .. } if !errors.is_empty()), "reload-failed"),
    (
        |it| matches!(it, Response::Reloaded { needs_restart, .. } if !needs_restart.is_empty()),
        "restart-needed",
    ),
    (|it| matches!(it, Response::Connections { connections } if !connections.is_empty()), "connections"),
    (|it| matches!(it, Response::Connections { connections } if connections.is_empty()), "no-connections"),
];

/// Something that a scenario expects. It prints as its words, which `scenarios/README.md` explains.
#[derive(Clone, Debug)]
pub struct Fact {
    words: String,
    pub(crate) claim: Claim,
}

/// What a fact says. Of two hosts the first is the one whose status is asked.
#[derive(Clone, Debug)]
pub(crate) enum Claim {
    Address(IpAddr, Served),
    AllServed,
    Balanced,
    Holds(HostId, u32),
    Source(HostId, IpAddr, IpAddr),
    Routes(HostId, IpAddr),
    Serial(HostId, IpAddr, u32),
    Resets(HostId),
    /// It has processes, also while it starts or stops.
    UnitRuns(HostId, String),
    /// Where the provider routes an address.
    Provider(IpAddr, Option<HostId>),
    /// A host has made at least so many calls of a kind.
    Calls(HostId, ClaimAction, u32),
    State(HostId, IpAddr, ClaimState),
    ClientsWaiting(u32),
    ClientsConnected(u32),
    ClientsKnown(HostId, u32),
    /// The hooks that were started last.
    Hooks(HostId, Vec<String>),
    /// The levels of all messages that the hook `verdict` has delivered, on any host.
    Verdicts(Vec<Level>),
    /// The host that has delivered the last one.
    VerdictSender(HostId),
    /// The last one says that an outage has lasted for at least and at most so many seconds.
    VerdictOutage(u32, u32),
    StoredNodes(HostId, u32),
    Running(HostId),
    Ready(HostId),
    Lease(HostId),
    Fence(HostId, Fence),
    Leader(HostId),
    NoLeader,
    Connected(HostId, HostId),
    AllConnected,
    Dead(HostId),
    Nodes(HostId, u32),
    Voters(HostId, u32),
    Number(HostId, u32),
    Healthy(HostId, bool),
    Check(HostId, String, bool),
    Holder(HostId, IpAddr, Option<HostId>),
    Problem(HostId, HostId, fn(&NodeProblem) -> bool),
    Warning(HostId, fn(&Warning) -> bool),
    StatusOk(HostId),
    Protected(HostId),
    QuorumLost(HostId),
    NodeLists(HostId, u32),
    LogDropped(HostId),
    Risk(HostId, fn(&Risk) -> bool),
    NoRisk(HostId),
    FollowsRole(HostId, IpAddr),
    /// With whether it was unplanned.
    LastMove(HostId, IpAddr, bool),
    ShutDown(HostId, HostId),
    Verdict(HostId, Level),
    Response(HostId, fn(&Response) -> bool),
    Noticed(HostId, String),
}

/// How an address stands on the clients' network.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Served {
    On(HostId),
    Nowhere,
    Twice,
    Answers,
    AnswersRouted,
}

pub(super) fn parse(pieces: &[Piece<'_>], hosts: u32) -> Result<Fact, Problem> {
    let mut words = Words::new(pieces, hosts);
    let first = words.take("a fact")?;
    let claim = claim(first, &mut words)?;
    words.end()?;
    Ok(Fact { words: pieces.iter().map(|word| word.text).collect::<Vec<_>>().join(" "), claim })
}

fn count(words: &mut Words<'_, '_>) -> Result<u32, Problem> {
    words.number(0, u32::MAX.into()).map(|number| number as u32)
}

fn claim(first: Piece<'_>, words: &mut Words<'_, '_>) -> Result<Claim, Problem> {
    Ok(match first.text {
        "address" => {
            let address = ip_address(words)?;
            let others = [
                (Served::Nowhere, "nowhere"),
                (Served::Twice, "twice"),
                (Served::Answers, "answers"),
                (Served::AnswersRouted, "answers-routed"),
            ];
            match words.take_if("on") {
                true => Claim::Address(address, Served::On(words.host()?)),
                false => {
                    Claim::Address(address, words.one_of("`on` and a host, or how it is served", &others)?)
                }
            }
        }
        "all-served" => Claim::AllServed,
        "balanced" => Claim::Balanced,
        "holds" => Claim::Holds(words.host()?, count(words)?),
        "source" => Claim::Source(words.host()?, ip_address(words)?, ip_address(words)?),
        "routes" => Claim::Routes(words.host()?, ip_address(words)?),
        "serial" => Claim::Serial(words.host()?, ip_address(words)?, count(words)?),
        "unit-runs" => Claim::UnitRuns(words.host()?, words.take("the name of a unit")?.text.to_owned()),
        "resets" => Claim::Resets(words.host()?),
        "provider" => Claim::Provider(
            ip_address(words)?,
            if words.take_if("nobody") { None } else { Some(words.host()?) },
        ),
        "calls" => {
            let all =
                [ClaimAction::Take, ClaimAction::Verify, ClaimAction::Release].map(|it| (it, it.name()));
            Claim::Calls(words.host()?, words.one_of("an action of a claim", &all)?, count(words)?)
        }
        "claim" => {
            let all =
                [ClaimState::Unassigned, ClaimState::Claiming, ClaimState::Failing, ClaimState::Verified];
            let all = all.map(|it| (it, it.name()));
            Claim::State(words.host()?, ip_address(words)?, words.one_of("the state of a claim", &all)?)
        }
        "clients-waiting" => Claim::ClientsWaiting(count(words)?),
        "clients-connected" => Claim::ClientsConnected(count(words)?),
        "clients-known" => Claim::ClientsKnown(words.host()?, count(words)?),
        "hooks" => {
            let (host, mut names) = (words.host()?, vec![hook_name(words)?]);
            while words.peek().is_some() {
                names.push(hook_name(words)?);
            }
            Claim::Hooks(host, names)
        }
        "messages" => {
            let mut levels = Vec::new();
            while words.peek().is_some() {
                levels.push(words.one_of("a level", &verdicts::LEVELS)?);
            }
            Claim::Verdicts(levels)
        }
        "message-sender" => Claim::VerdictSender(words.host()?),
        "message-outage" => Claim::VerdictOutage(count(words)?, count(words)?),
        "stored-nodes" => Claim::StoredNodes(words.host()?, count(words)?),
        "running" => Claim::Running(words.host()?),
        "ready" => Claim::Ready(words.host()?),
        "lease" => Claim::Lease(words.host()?),
        "fence" => Claim::Fence(words.host()?, words.one_of("a fence", &FENCES)?),
        "leader" => Claim::Leader(words.host()?),
        "no-leader" => Claim::NoLeader,
        "connected" => match words.who()? {
            Target::All => Claim::AllConnected,
            Target::One(at) => Claim::Connected(at, words.host()?),
        },
        "dead" => Claim::Dead(words.host()?),
        "nodes" => Claim::Nodes(words.host()?, count(words)?),
        "voters" => Claim::Voters(words.host()?, count(words)?),
        "number" => Claim::Number(words.host()?, count(words)?),
        "healthy" | "unhealthy" => Claim::Healthy(words.host()?, first.text == "healthy"),
        "check" => {
            let (host, name) = (words.host()?, check_name(words)?);
            Claim::Check(host, name, words.one_of("the state of a check", &[(true, "up"), (false, "down")])?)
        }
        "holder" => {
            let (at, address) = (words.host()?, ip_address(words)?);
            Claim::Holder(at, address, if words.take_if("nobody") { None } else { Some(words.host()?) })
        }
        "problem" => Claim::Problem(words.host()?, words.host()?, words.one_of("a problem", &PROBLEMS)?),
        "warning" => Claim::Warning(words.host()?, words.one_of("a warning", &WARNINGS)?),
        "risk" => Claim::Risk(words.host()?, words.one_of("a risk", &RISKS)?),
        "no-risk" => Claim::NoRisk(words.host()?),
        "follows-role" => Claim::FollowsRole(words.host()?, ip_address(words)?),
        "last-move" => Claim::LastMove(
            words.host()?,
            ip_address(words)?,
            words.one_of("a kind of move", &[(false, "planned"), (true, "unplanned")])?,
        ),
        "verdict" => Claim::Verdict(words.host()?, words.one_of("a verdict", &LEVELS)?),
        "shut-down" => Claim::ShutDown(words.host()?, words.host()?),
        "log-dropped" => Claim::LogDropped(words.host()?),
        "quorum-lost" => Claim::QuorumLost(words.host()?),
        "node-lists" => Claim::NodeLists(words.host()?, count(words)?),
        "protected" => Claim::Protected(words.host()?),
        "status-ok" => Claim::StatusOk(words.host()?),
        "response" => Claim::Response(words.host()?, words.one_of("a response", &RESPONSES)?),
        "noticed" => Claim::Noticed(words.host()?, words.notice_kind(Notice::KINDS)?),
        _ => return Err(unknown(first, "a fact", FACTS)),
    })
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.words)
    }
}

impl Fact {
    pub(super) fn holds(
        &self,
        layout: &Layout,
        world: &World<impl Simulated>,
        seen: &dyn Fn(HostId, &str) -> bool,
    ) -> bool {
        View { layout, world, seen }.holds(&self.claim)
    }

    pub(super) fn actual(
        &self,
        layout: &Layout,
        world: &World<impl Simulated>,
        seen: &dyn Fn(HostId, &str) -> bool,
    ) -> String {
        View { layout, world, seen }.actual(&self.claim)
    }
}

/// The first floating address of any host's file that is not on exactly one host.
pub(super) fn first_unserved(layout: &Layout, world: &World<impl Simulated>) -> Option<IpAddr> {
    let mut last = None;
    for host in world.members() {
        let config = &host::files(world, host).config;
        let addresses = config.addresses_of(layout.address(host));
        if addresses.is_empty() || last.replace(config).is_some_and(|last| Arc::ptr_eq(last, config)) {
            continue;
        }
        if let Some(one) = addresses.iter().find(|one| world.public_holders(one.address).count() != 1) {
            return Some(one.address);
        }
    }
    None
}

struct View<'a, M: Simulated> {
    layout: &'a Layout,
    world: &'a World<M>,
    seen: &'a dyn Fn(HostId, &str) -> bool,
}

impl<M: Simulated> View<'_, M> {
    fn holds(&self, claim: &Claim) -> bool {
        let world = self.world;
        let machine = |host: &HostId| world.host(*host).cluster();
        let list = |host| machine(host).and_then(Cluster::node_list);
        let status = |host: &HostId| host::status(world, *host);
        let activity = |host: &HostId| host::activity(world, *host);
        let running = || world.members().filter(|host| world.host(*host).runs());
        match claim {
            Claim::Address(address, served) => self.is_served(*address, *served),
            Claim::AllServed => first_unserved(self.layout, world).is_none(),
            Claim::Balanced => {
                let is_eligible = |node: NodeStatus| !node.witness && node.problems.is_empty();
                let eligible = running().filter(|host| self.node(*host, *host).is_some_and(is_eligible));
                let counts: Vec<_> = eligible.map(|host| self.held(host)).collect();
                counts.iter().min().zip(counts.iter().max()).is_some_and(|(least, most)| most - least <= 1)
            }
            Claim::Holds(host, count) => self.held(*host) == *count as usize,
            Claim::Source(host, to, from) => world.host(*host).kernel.source(*to) == Some(*from),
            Claim::Routes(host, address) => host::has_routes(world, *host, *address),
            Claim::Serial(host, address, serial) => status(host).is_some_and(|it| {
                it.address(*address).is_some_and(|one| one.serial == Some((*serial).into()))
            }),
            Claim::UnitRuns(host, unit) => host::systemd::run_of(world, *host, unit).is_some(),
            Claim::Resets(host) => activity(host).is_some_and(|it| it.resets > 0),
            Claim::Provider(address, to) => host::provider(world).routes_to(*address) == *to,
            Claim::Calls(host, action, count) => {
                let calls = host::provider(world).calls.iter();
                calls.filter(|call| (call.host, call.action) == (*host, *action)).count() >= *count as usize
            }
            Claim::State(at, address, state) => status(at).is_some_and(|it| {
                it.address(*address).and_then(|one| Some(one.claim.as_ref()?.state)) == Some(*state)
            }),
            Claim::ClientsWaiting(count) => host::clients(world).waiting(world).count() == *count as usize,
            Claim::ClientsConnected(count) => host::clients(world).connected(world) == *count as usize,
            Claim::ClientsKnown(host, count) => machine(host)
                .map(Cluster::connection_counts)
                .is_some_and(|counts| counts.tracked + counts.standby == *count as usize),
            Claim::Hooks(host, names) => activity(host)
                .is_some_and(|it| it.hooks.iter().rev().take(names.len()).eq(names.iter().rev())),
            Claim::Verdicts(levels) => verdicts::delivered(world).map(|message| &message.level).eq(levels),
            Claim::VerdictSender(host) => {
                verdicts::delivered(world).next_back().is_some_and(|last| last.host == *host)
            }
            Claim::VerdictOutage(least, most) => verdicts::last_outage_seconds(world)
                .is_some_and(|seconds| (u64::from(*least)..=u64::from(*most)).contains(&seconds)),
            Claim::StoredNodes(host, count) => {
                host::stored_list(world, *host).is_some_and(|list| list.iter().count() == *count as usize)
            }
            Claim::Running(host) => world.host(*host).runs(),
            Claim::Ready(host) => machine(host).is_some_and(Cluster::is_ready),
            Claim::Lease(host) => {
                let now = world.host(*host).machine_time(world.now());
                machine(host).and_then(Cluster::lease_end).is_some_and(|end| now < Some(end))
            }
            Claim::Fence(host, fence) => machine(host).and_then(Cluster::fence) == Some(*fence),
            Claim::Leader(host) => {
                let follows = |at: HostId| {
                    let number = host::number_at(world, at, self.layout.address(*host));
                    status(&at).is_some_and(|status| status.leader == number)
                };
                machine(host).is_some_and(Cluster::is_leader)
                    && running().filter(|at| self.is_connected(*at, *host)).all(follows)
            }
            Claim::NoLeader => host::leaders(world).next().is_none(),
            Claim::Connected(at, of) => self.is_connected(*at, *of),
            Claim::AllConnected => {
                running().next().is_some()
                    && running().all(|at| running().all(|of| self.is_connected(at, of)))
            }
            Claim::Dead(host) => {
                let others = || running().filter(|other| other != host);
                others().next().is_some() && others().all(|at| !self.is_connected(at, *host))
            }
            Claim::Nodes(host, count) => {
                list(host).is_some_and(|list| list.iter().count() == *count as usize)
            }
            Claim::Voters(host, count) => {
                list(host).is_some_and(|list| list.voters().count() == *count as usize)
            }
            Claim::Number(host, number) => {
                host::number_at(world, *host, self.layout.address(*host)) == Some(*number)
            }
            Claim::Healthy(host, healthy) => {
                self.node(*host, *host).is_some_and(|node| (node.healthy == Some(true)) == *healthy)
            }
            Claim::Check(host, name, up) => machine(host)
                .is_some_and(|it| it.checks().any(|check| check.name == *name && check.up == Some(*up))),
            Claim::Holder(at, address, holder) => status(at).is_some_and(|status| {
                let named = |node: u32| status.node(node).and_then(|node| self.layout.host_at(node.address));
                status.address(*address).is_some_and(|one| one.node.and_then(named) == *holder)
            }),
            Claim::Problem(at, of, is) => {
                self.node(*at, *of).is_some_and(|node| node.problems.iter().any(is))
            }
            Claim::Warning(host, is) => status(host).is_some_and(|status| status.warnings.iter().any(is)),
            Claim::Risk(host, is) => status(host).is_some_and(|status| status.risks().iter().any(is)),
            Claim::NoRisk(host) => status(host).is_some_and(|status| status.risks().is_empty()),
            Claim::FollowsRole(host, address) => {
                status(host).is_some_and(|it| it.address(*address).is_some_and(|one| one.follows_role))
            }
            Claim::LastMove(host, address, unplanned) => {
                status(host).and_then(|it| Some(it.address(*address)?.last_move.as_ref()?.unplanned))
                    == Some(*unplanned)
            }
            Claim::ShutDown(at, of) => {
                self.node(*at, *of).is_some_and(|node| node.shut_down_unix_micros.is_some())
            }
            Claim::Verdict(host, level) => status(host).is_some_and(|status| status.level() == *level),
            Claim::QuorumLost(host) => status(host).is_some_and(|status| status.quorum_lost),
            Claim::NodeLists(host, count) => {
                status(host).is_some_and(|it| it.node_lists.len() == *count as usize)
            }
            Claim::Protected(host) => status(host).is_some_and(|status| status.protected == Some(true)),
            Claim::StatusOk(host) => status(host).is_some_and(|status| status.is_healthy()),
            Claim::LogDropped(host) => status(host).is_some_and(|status| status.log_lines_dropped > 0),
            Claim::Response(host, is) => activity(host).and_then(|it| it.response.as_ref()).is_some_and(is),
            Claim::Noticed(host, kind) => (self.seen)(*host, kind),
        }
    }

    fn is_served(&self, address: IpAddr, served: Served) -> bool {
        let world = self.world;
        let holders: Vec<_> = world.members().filter(|host| world.host(*host).answers_for(address)).collect();
        match served {
            Served::On(host) => holders == [host],
            Served::Nowhere => holders.is_empty(),
            Served::Twice => holders.len() > 1,
            Served::AnswersRouted => crate::reach::answers_routed_client(self.layout, world, address),
            Served::Answers => {
                let seen = world.client_view().into_iter().find(|(watched, _)| *watched == address);
                seen.map_or(holders.len() == 1, |(_, summary)| summary.served_by.is_some())
            }
        }
    }

    /// How many floating addresses a host answers for.
    fn held(&self, host: HostId) -> usize {
        let is_here = |address: &&IpAddr| self.world.public_holders(**address).any(|holder| holder == host);
        self.world.watched().iter().filter(is_here).count()
    }

    /// What the status on `at` says of a node.
    fn node(&self, at: HostId, of: HostId) -> Option<NodeStatus> {
        host::status(self.world, at)?.nodes.into_iter().find(|node| node.address == self.layout.address(of))
    }

    fn is_connected(&self, at: HostId, of: HostId) -> bool {
        self.node(at, of).is_some_and(|node| node.up)
    }
}
