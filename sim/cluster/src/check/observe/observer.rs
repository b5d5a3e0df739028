//! What can be seen of a cluster from outside, and since when: daemons, their files, links and the holders of addresses.

use std::net::IpAddr;
use std::rc::Rc;

use standin_base::time::Duration;
use standin_cluster::{Cluster, Config, Fence, Notice};
use standin_leases::timing::KERNEL_FENCE;
use standin_sim_engine::world::World;
use standin_sim_engine::world::datagrams::DatagramFault;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::assumptions::Assumptions;
use super::calm::Calms;
use super::client_link::{ClientLink, is_still_cut_off};
use super::drills::Drills;
use super::eligibility::Eligibility;
use super::host_set::{HostSet, Numbering};
use super::lists::Lists;
use super::membership::Membership;
use super::never_passed::NeverPassed;
use super::paths::{self, Paths};
use super::pauses::Pauses;
use super::requests::Requests;
use super::timeline::{Since, before};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host;
use crate::settings::{Layout, long_timing};

/// How wrong a clock may run, in parts per million.
pub(crate) const DRIFT_MAX: u32 = 10_000;
/// The time in which a cluster gets over a fault: a start-up silence, an election and the end of a lease.
const REACTION: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Daemon {
    #[default]
    Down,
    /// It hangs, is slow or asleep, or its clock runs wrong.
    Unreliable,
    Running,
}

/// The way between two hosts, or one of their heartbeat paths, from the best to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Link {
    #[default]
    Clear,
    /// TCP works, but all datagrams or the large ones are dropped.
    Narrow,
    /// It is slow or lossy, or works one way only.
    Impaired,
    Severed,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Host {
    life: u32,
    clock_jumps: u32,
    /// A restart and a jump of the clock count as changes.
    pub(crate) daemon: Since<Daemon>,
    pub(crate) started: Moment,
    /// When its daemon was told to stop.
    pub(crate) stopping: Option<Moment>,
    pub(crate) has_kernel_fence: bool,
    /// Its daemon may have to wait out grants for that fence, which an earlier one has given.
    had_kernel_fence: bool,
    /// The file that its last daemon has loaded, and when.
    pub(crate) file: Rc<Config>,
    pub(crate) loaded: Moment,
    /// The file before its last reload.
    pub(crate) previous_file: Rc<Config>,
    /// The grant that this file calls for at most, and the longest of all files of that daemon.
    pub(crate) grant: Duration,
    pub(crate) longest_grant: Duration,
    /// The nodes of that file.
    pub(crate) nodes: Since<HostSet>,
    /// The nodes of the mark with which its last daemon has started.
    pub(crate) founders: HostSet,
    pub(crate) disk_fails: Since<bool>,
    /// The best that each of its paths can be.
    ports: [Link; 2],
    pub(crate) eligibility: Eligibility,
}

/// The hosts that answer for an address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Holders {
    #[default]
    None,
    One(HostId),
    Several,
}

/// The hosts and the network.
#[derive(Debug, Default)]
pub(crate) struct Hosts {
    pub(crate) now: Moment,
    all: Vec<Host>,
    pub(crate) running: HostSet,
    /// A row for each host, with the links to the hosts before it.
    links: Vec<Vec<(Since<Link>, Paths)>>,
    /// Grows when a link or a daemon's state changes.
    pub(crate) revision: u64,
    /// When a daemon last ended or changed its pace, or a link between two daemons changed. A start is no disturbance.
    pub(crate) disturbed: Moment,
    /// All running daemons are reliable, and their links clear.
    pub(crate) are_well: bool,
    /// The longest [long timing](long_timing) that any daemon has loaded.
    pub(crate) long_timing: Duration,
    /// The longest time that slow units have been able to add to a move: a stop on one host, and a start on another.
    pub(crate) unit_delay: Duration,
}

impl Hosts {
    pub(crate) fn get(&self, host: HostId) -> &Host {
        &self.all[host.index()]
    }

    pub(crate) fn everyone(&self) -> HostSet {
        (0..self.all.len() as u32).map(HostId).collect()
    }

    pub(crate) fn link(&self, one: HostId, other: HostId) -> Since<Link> {
        let (low, high) = (one.index().min(other.index()), one.index().max(other.index()));
        self.links[high].get(low).map(|(link, _)| *link).unwrap_or_default()
    }

    pub(crate) fn path_on_client_link(&self, one: HostId, other: HostId) -> Link {
        let (low, high) = (one.index().min(other.index()), one.index().max(other.index()));
        self.links[high].get(low).map_or(Link::Severed, |(_, paths)| paths.on_client_link)
    }

    /// Whether two hosts have been able to talk ever since `from`.
    pub(crate) fn are_linked(&self, one: HostId, other: HostId, from: Moment) -> bool {
        let link = self.link(one, other);
        link.value <= Link::Narrow
            && link.since <= from
            && self.get(one).has_kernel_fence == self.get(other).has_kernel_fence
    }

    /// Whether heartbeats between two hosts have failed in some direction ever since `from`.
    pub(crate) fn are_apart(&self, one: HostId, other: HostId, from: Moment) -> bool {
        let (low, high) = (one.index().min(other.index()), one.index().max(other.index()));
        self.links[high].get(low).is_some_and(|(_, paths)| paths.are_broken(from))
    }

    /// Whether `host` has received all heartbeats of `other` since `from`, whatever happens in the other direction.
    pub(crate) fn hears(&self, host: HostId, other: HostId, from: Moment) -> bool {
        let (low, high) = (host.index().min(other.index()), host.index().max(other.index()));
        self.links[high]
            .get(low)
            .is_some_and(|(_, paths)| paths.is_clear[usize::from(other < host)].was(true, from))
    }

    pub(crate) fn longest_grant(&self, [one, other]: [HostId; 2]) -> Duration {
        self.get(one).longest_grant.max(self.get(other).longest_grant)
    }

    /// The daemons that have run reliably ever since `from`.
    pub(crate) fn steady(&self, from: Moment) -> HostSet {
        let is_steady = |it: &Host| it.daemon.was(Daemon::Running, from) && it.stopping.is_none();
        self.running.filter(|host| is_steady(self.get(host)))
    }

    /// `first`, and as many of `among` as a greedy search finds, that have all been linked ever since `from`.
    pub(crate) fn clique(&self, first: HostId, among: HostSet, from: Moment) -> HostSet {
        among.iter().fold(HostSet::default().with(first), |clique, host| {
            let fits = clique.iter().all(|member| self.are_linked(host, member, from));
            if fits { clique.with(host) } else { clique }
        })
    }

    /// The time in which the cluster gets over a fault.
    pub(crate) fn reaction(&self) -> Duration {
        REACTION + self.unit_delay + self.grant_extension().times(2)
    }

    /// What a long timing or the kernel fence adds to a grant, and so to a start-up silence.
    pub(crate) fn grant_extension(&self) -> Duration {
        let is_slow = self.all.iter().any(|host| host.has_kernel_fence || host.had_kernel_fence);
        self.long_timing + if is_slow { KERNEL_FENCE } else { Duration::ZERO }
    }
}

/// Everything that the rules share.
pub(crate) struct Observer {
    pub(crate) layout: Rc<Layout>,
    pub(crate) hosts: Hosts,
    pub(crate) client_link: ClientLink,
    pub(crate) membership: Membership,
    pub(crate) lists: Lists,
    pub(crate) assumptions: Assumptions,
    pub(crate) requests: Requests,
    pub(crate) pauses: Pauses,
    pub(crate) drills: Drills,
    pub(crate) never_passed: NeverPassed,
    pub(crate) calms: Calms,
    /// In the order of [`World::watched`].
    pub(crate) holders: Vec<Since<Holders>>,
    /// When anything last happened to a host, a kernel, a network or a node list.
    pub(crate) changed: Moment,
    /// When a daemon last logged a change of its node list.
    pub(crate) lists_changed: Moment,
    /// When the last fault was injected. Each change of a flapping link counts as one.
    pub(crate) stepped: Moment,
    /// How many have been.
    pub(crate) steps: u64,
    /// The rules that read messages, until they are connected to the world.
    pub(crate) readers: Vec<super::wire::Reader>,
    numbering: Numbering,
    network_revision: u64,
    /// The sum of the kernels' changes, the hosts that are awake and the number of addresses, when `holders` was updated.
    kernels: (u64, HostSet, usize),
}

impl Observer {
    pub(crate) fn new(layout: Rc<Layout>) -> Self {
        let count = layout.hosts.len();
        let links = (0..count).map(|row| vec![Default::default(); row]).collect();
        Self {
            hosts: Hosts { all: vec![Host::default(); count], links, ..Hosts::default() },
            client_link: ClientLink::new(count),
            membership: Membership::new(count),
            lists: Lists::new(count),
            assumptions: Assumptions::new(count),
            numbering: Numbering::new(layout.clone()),
            requests: Requests::new(count),
            pauses: Pauses::default(),
            drills: Drills::default(),
            never_passed: NeverPassed::default(),
            calms: Calms::default(),
            layout,
            holders: Vec::new(),
            changed: Moment::START,
            lists_changed: Moment::START,
            stepped: Moment::START,
            steps: 0,
            readers: Vec::new(),
            network_revision: 0,
            kernels: Default::default(),
        }
    }

    /// Follows a change of daemons, links or kernels.
    pub(crate) fn refresh(&mut self, world: &World<impl Simulated>) {
        (self.hosts.now, self.changed) = (world.now(), world.now());
        let revision = world.network().revision();
        let mut differs = std::mem::replace(&mut self.network_revision, revision) != revision;
        if differs {
            // A flapping link is cut and repaired without further steps of the plan.
            (self.stepped, self.steps) = (world.now(), self.steps + 1);
        }
        for host in world.members() {
            differs |= self.refresh_host(world, host);
        }
        if differs {
            self.refresh_links(world);
        }
        self.refresh_lists(world);
        self.refresh_assumptions(world);
        self.requests.refresh(&self.layout, world);
        self.drills.refresh(&self.layout, &self.hosts, world);
        let are_reliable = self.hosts.all.iter().all(|it| it.daemon.value != Daemon::Unreliable);
        if let Some(from) = self.pauses.refresh(world, are_reliable).and_then(|asked| self.horizon(asked)) {
            self.spread_pause(from);
        }
        self.refresh_holders(world);
    }

    /// The nodes that have been in contact since `from` know what any of them knows of a pause.
    fn spread_pause(&mut self, from: Moment) {
        if let Some((nodes, _)) = self.agreed(from) {
            self.pauses.spread(nodes & self.hosts.steady(from));
        }
    }

    /// Whether a pause may have been in effect since `from` among nodes that have been calm.
    pub(crate) fn may_be_paused(&self, nodes: HostSet, from: Moment) -> bool {
        self.pauses.may_apply(nodes, from, self.hosts.now)
    }

    /// Follows a fault or an operator's action, which may leave no other trace.
    pub(crate) fn stepped(&mut self, world: &World<impl Simulated>) {
        let steps = self.steps + 1;
        self.refresh(world);
        (self.stepped, self.steps) = (world.now(), steps);
        for (host, it) in world.members().zip(&mut self.hosts.all) {
            let delays = host::faults(world, host).units.values().flat_map(|fault| fault.delays());
            let delay = Duration(delays.map(|time| time.0).sum()) + host::systemd::restart_wait(world, host);
            self.hosts.unit_delay = self.hosts.unit_delay.max(delay);
            it.disk_fails.set(world.now(), !world.host(host).disk.works());
            it.eligibility.follow_faults(world, host, &it.file.checks_for(self.layout.address(host)));
        }
    }

    pub(crate) fn notice(&mut self, world: &World<impl Simulated>, host: HostId, notice: &Notice) {
        self.hosts.now = world.now();

        self.refresh_lists(world);
        self.lists.notice(host, notice);
        if matches!(notice, Notice::QuorumForced { .. } | Notice::ForcedQuorumJoined { .. }) {
            self.changed = world.now();
        } else if matches!(notice, Notice::Reloaded { .. }) {
            let before = Rc::clone(&self.hosts.get(host).file);
            self.hosts.all[host.index()].previous_file = Rc::clone(&before);
            self.load(world, host);
            if !before.additional_addresses.is_empty()
                || !self.hosts.get(host).file.additional_addresses.is_empty()
            {
                self.refresh_host(world, host);
                self.refresh_links(world);
            }
            self.refresh_assumptions(world);
        } else if matches!(notice, Notice::ClaimRefused { .. }) {
            self.hosts.all[host.index()].eligibility.claim_refused.update(world.now(), true, Duration::ZERO);
        } else if matches!(notice, Notice::UnitFailed { .. } | Notice::UnitNotStopped { .. })
            || matches!(notice, Notice::CheckDown { check, .. } if self.hosts.get(host).file.holder_checks.iter().any(|one| one.check.name == *check))
        {
            self.hosts.all[host.index()].eligibility.service_failed = true;
        } else if matches!(notice, Notice::NodesChanged { .. } | Notice::LeftCluster) {
            (self.changed, self.lists_changed) = (world.now(), world.now());
        } else if matches!(notice, Notice::FrameRefused { .. }) && world.now().since(self.stepped) < REACTION
        {
            // A stream that a fault has damaged is closed, and commands fail until it is open again.
            self.hosts.disturbed = world.now();
        } else if matches!(notice, Notice::Listening { .. })
            && self.hosts.get(host).daemon.value == Daemon::Unreliable
        {
            self.refresh(world);
        } else if matches!(notice, Notice::Stopping) && world.host(host).runs() {
            self.hosts.all[host.index()].stopping.get_or_insert(world.now());
        }
    }

    pub(crate) fn tick(&mut self, world: &World<impl Simulated>) {
        self.hosts.now = world.now();
        self.refresh_lists(world);
        self.membership.follow_lists(&self.layout, &self.hosts, &self.lists);
        self.membership.update(&self.hosts);
        self.refresh_assumptions(world);
        self.never_passed.refresh(world);
        let is_settled = |from: &Moment| self.pauses.answered().is_some_and(|answered| answered <= *from);
        if let Some(from) = self.horizon(world.now()).filter(is_settled) {
            self.spread_pause(from);
        }
        self.calms = self.calms.after_tick(self);
    }

    fn refresh_lists(&mut self, world: &World<impl Simulated>) {
        if self.lists.refresh(world, &self.hosts, &mut self.numbering) {
            self.membership.follow_lists(&self.layout, &self.hosts, &self.lists);
        }
    }

    fn refresh_assumptions(&mut self, world: &World<impl Simulated>) {
        if self.client_link.refresh(&self.layout, &self.hosts, world) {
            let from = self.horizon(world.now()).unwrap_or_default();
            for (host, it) in world.members().zip(&mut self.hosts.all) {
                let known = &mut it.eligibility.reach.may_be_cut_off;
                // It stays cut off until it reaches a host, and compares an interface with one that has a heartbeat path.
                let may_judge_alone = || {
                    !known.was(false, from)
                        || self.layout.interfaces.len() > 1 && self.layout.has_path_on_client_link(&it.file)
                        || !known.was(false, Moment::default()) && is_still_cut_off(world, host)
                };
                let has_paths = self.layout.has_path_on_client_link(&it.file);
                let may_be_cut_off = self.client_link.may_be_cut_off(host, may_judge_alone)
                    || self.client_link.may_be_outranked(host, has_paths, !known.was(false, from));
                known.set(world.now(), may_be_cut_off);
                it.eligibility
                    .reach
                    .lacks_own_address
                    .set(world.now(), self.client_link.lacks_own_address(host));
            }
        }
        let mut assumptions = std::mem::take(&mut self.assumptions);
        assumptions.refresh(self, world);
        self.assumptions = assumptions;
    }

    /// Returns whether its daemon's state or its port has changed.
    fn refresh_host(&mut self, world: &World<impl Simulated>, host: HostId) -> bool {
        let (now, there, it) = (world.now(), world.host(host), &mut self.hosts.all[host.index()]);
        let daemon = match there.runs() {
            false => Daemon::Down,
            // Peers ignore one of two daemons with the same node address.
            true if world.original_of(host).is_some()
                || world.clone_of(host).is_some() && self.assumptions.on(host).votes_twice.applies(now) =>
            {
                Daemon::Unreliable
            }
            // It cannot start without its stored node list, or its own address.
            true if (there.disk.is_stalled() || !there.kernel.usable(self.layout.address(host)))
                && there.cluster().and_then(Cluster::node_list).is_none() =>
            {
                Daemon::Unreliable
            }
            true if there.brisk() && there.clock.drift_ppm().unsigned_abs() <= DRIFT_MAX => Daemon::Running,
            true => Daemon::Unreliable,
        };
        let port = match there.datagram_fault() {
            Some(DatagramFault::Damaged) => Link::Impaired,
            _ if world.firewall(host).is_some() => Link::Impaired,
            Some(DatagramFault::Limit(_)) => Link::Narrow,
            _ if there.drops_datagrams() => Link::Narrow,
            Some(DatagramFault::Twice) | None => Link::Clear,
            Some(fault) => unreachable!("the checkers do not know the effect of {fault:?}"),
        };
        let has_started = std::mem::replace(&mut it.life, there.lives) != there.lives;
        let has_jumped = std::mem::replace(&mut it.clock_jumps, there.clock.jumps()) != there.clock.jumps();
        let differs = has_started || has_jumped || it.daemon.value != daemon;
        if differs {
            if it.daemon.value != Daemon::Down {
                self.hosts.disturbed = now;
            }
            if it.daemon.value == Daemon::Unreliable && !has_started {
                let checks = &it.file.checks_for(self.layout.address(host));
                it.eligibility.stall_ended(world, host, checks, it.daemon.since);
            }
            it.daemon = Since { value: daemon, since: now };
        }
        let ports = paths::ports(&self.layout, world, host, host::active_config(world, host), port);
        let port_differs = std::mem::replace(&mut it.ports, ports) != ports;
        let interfaces = host::interfaces(&self.layout, world, host);
        it.eligibility.follow_kernel(now, &there.kernel, interfaces);
        it.eligibility.awaits_network.set(now, host::awaits_network(world, host));
        it.eligibility.reach.follow(world, host, &it.file);
        if has_started {
            (it.started, it.stopping, it.longest_grant) = (now, None, Duration::ZERO);
            it.had_kernel_fence = host::stored_grant_limit(&there.disk)[1] >= KERNEL_FENCE;
            it.has_kernel_fence = host::active_config(world, host).fence == Some(Fence::Kernel);
            it.founders = self.numbering.set_of(crate::founders::read(&there.disk));
            self.requests.started(world, host);
            self.drills.started(world, host);
            let stored =
                host::stored_list(world, host).map(|list| self.numbering.set_of(list.voter_addresses()));
            self.membership.started(host, stored, host::files(world, host).list_replacements);
            self.load(world, host);
        }
        differs || port_differs
    }

    /// A daemon has loaded its file.
    fn load(&mut self, world: &World<impl Simulated>, host: HostId) {
        let (now, active) = (world.now(), host::as_written(&self.layout, host::active_config(world, host)));
        let nodes = self.numbering.set_of(active.nodes.iter().copied());
        self.hosts.long_timing = self.hosts.long_timing.max(long_timing(&active));
        self.drills.loaded(host, &active, self.layout.address(host));
        // Equal files are shared, so that they can be compared by their pointers.
        let known = self.hosts.all.iter().map(|it| &it.file).find(|file| ***file == active).cloned();
        let (file, it) = (known.unwrap_or_else(|| Rc::new(active)), &mut self.hosts.all[host.index()]);
        if !Rc::ptr_eq(&it.file, &file) || it.started == now {
            (it.file, it.loaded, self.changed) = (file, now, now);
            let fence = if it.has_kernel_fence { Fence::Kernel } else { Fence::Guard };
            it.grant = it.file.lease_timing(self.layout.address(host), fence).grant();
            it.longest_grant = it.longest_grant.max(it.grant);
            it.eligibility.reach.follow(world, host, &it.file);
            it.eligibility.loaded(world, host, &it.file, self.layout.address(host));
        }
        it.eligibility.claim_refused.update(now, false, Duration::ZERO);
        if !it.file.addresses.iter().any(|one| !one.units.is_empty() || !one.holder_checks.is_empty())
            && std::mem::take(&mut it.eligibility.service_failed)
        {
            it.eligibility.service_removed = now;
        }
        let has_list = world.host(host).disk.read(host::NODE_LIST).is_ok();
        self.membership.loaded(now, host, (it.nodes.value, nodes), has_list);
        it.nodes.set(now, nodes);
    }

    fn refresh_links(&mut self, world: &World<impl Simulated>) {
        let hosts = &mut self.hosts;
        let were_running = hosts.running;
        hosts.revision += 1;
        hosts.running = world.members().filter(|host| world.host(*host).runs()).collect();
        hosts.are_well = hosts.running.iter().all(|host| hosts.get(host).daemon.value == Daemon::Running);
        for (one, row) in world.members().zip(&mut hosts.links) {
            for (other, (link, paths)) in world.members().zip(row) {
                let [here, there] = [one, other].map(|host| &hosts.all[host.index()]);
                let ends = [(one, here.ports, &*here.file), (other, there.ports, &*there.file)];
                let differs = paths.update((&*self.layout, world), ends, link);
                if differs && were_running.contains(one) && were_running.contains(other) {
                    hosts.disturbed = hosts.now;
                }
                if hosts.running.contains(one) && hosts.running.contains(other) {
                    hosts.are_well &=
                        link.value == Link::Clear && here.has_kernel_fence == there.has_kernel_fence;
                }
            }
        }
    }

    fn refresh_holders(&mut self, world: &World<impl Simulated>) {
        let changes = world.members().map(|host| world.host(host).kernel.changes()).sum();
        let awake = world.members().filter(|host| world.host(*host).awake()).collect();
        let kernels = (changes, awake, world.watched().len());
        if std::mem::replace(&mut self.kernels, kernels) == kernels {
            return;
        }
        self.holders.resize(world.watched().len(), Since { value: Holders::None, since: world.now() });
        for (address, known) in world.watched().iter().zip(&mut self.holders) {
            let mut all = world.public_holders(*address);
            let holders = match (all.next(), all.next()) {
                (None, _) => Holders::None,
                (Some(host), None) => Holders::One(host),
                _ => Holders::Several,
            };
            known.set(world.now(), holders);
        }
    }

    /// Each floating address with its holders.
    pub(crate) fn addresses(
        &self,
        world: &World<impl Simulated>,
    ) -> impl Iterator<Item = (IpAddr, Since<Holders>)> {
        world.watched().iter().copied().zip(self.holders.iter().copied())
    }

    /// The latest moment whose events the cluster must have got over by `at`.
    pub(crate) fn horizon(&self, at: Moment) -> Option<Moment> {
        before(at, self.hosts.reaction())
    }

    /// Whether nothing has been wrong with the running daemons and their links since `from`. Others may have started.
    pub(crate) fn is_undisturbed(&self, from: Moment) -> bool {
        self.hosts.are_well && self.hosts.disturbed <= from && self.membership.is_one_cluster(from)
    }

    /// The running nodes and their file, if since `from` they have been an undisturbed majority with one file whose nodes
    /// are in force. Some may have started since.
    pub(crate) fn agreed(&self, from: Moment) -> Option<(HostSet, &Config)> {
        let voters = self.membership.settled().filter(|_| self.is_undisturbed(from))?;
        let nodes = voters & self.hosts.running;
        let first = self.hosts.get(nodes.iter().next()?);
        let agrees = |host: HostId| {
            let it = self.hosts.get(host);
            let is_reloaded = it.loaded > from.max(it.started);
            Rc::ptr_eq(&it.file, &first.file)
                && !is_reloaded
                && it.stopping.is_none()
                && self.membership.counts(host)
                && !super::founding::may_wait_for_founders(self, host, from)
        };
        let is_quorum = nodes.is_majority_of(voters) || voters.len() == 2;
        (is_quorum && first.nodes.value == voters && nodes.iter().all(agrees)).then_some((nodes, &first.file))
    }

    /// The same, if since `from` no node has started either, and the eligibility of none has changed.
    pub(crate) fn calm(&self, from: Moment) -> Option<(HostSet, &Config)> {
        let is_calm = |host: HostId| {
            let it = self.hosts.get(host);
            it.loaded <= from && it.eligibility.is_steady(from) && self.requests.is_steady(host, from)
        };
        self.agreed(from).filter(|(nodes, _)| nodes.iter().all(is_calm))
    }

    /// Whether a host has surely been able to serve its file's addresses since `from`, at least as a last resort.
    pub(crate) fn can_serve(&self, host: HostId, from: Moment) -> bool {
        let it = self.hosts.get(host);
        // A host that clients cannot reach ranks no higher than one whose kernel refuses the address.
        let is_tied = it.eligibility.may_withhold(from)
            && self.hosts.all.iter().any(|other| other.eligibility.may_refuse(from));
        it.loaded <= from
            && !is_tied
            && !it.file.witnesses.contains(&self.layout.address(host))
            && it.eligibility.can_serve(from)
            && !self.requests.may_be_drained(host, from)
    }

    /// The same, and not only as a last resort.
    pub(crate) fn is_eligible(&self, host: HostId, from: Moment) -> bool {
        self.can_serve(host, from) && self.hosts.get(host).eligibility.is_flawless(from)
    }

    /// Why a host has surely been unable to serve anything since `from`.
    pub(crate) fn obstacle(&self, host: HostId, from: Moment) -> Option<&'static str> {
        let it = self.hosts.get(host);
        match () {
            () if it.file.only_votes(self.layout.address(host)) => Some("is a witness"),
            () if self.requests.is_drained(host, from, self.hosts.now) => Some("is drained"),
            () => it.eligibility.obstacle(from),
        }
    }
}
