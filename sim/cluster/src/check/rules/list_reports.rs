//! What the status and the log say about the quorum, node lists and their storage is true, and nothing of that is omitted.

use standin_base::time::Duration;
use standin_cluster::{Notice, Status, Warning};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::founding::may_wait_for_founders;
use crate::check::observe::observer::{Daemon, Link, Observer};
use crate::check::observe::timeline::{Since, before};
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;
use crate::host;

/// When `disk-stalled` is due.
const DISK_TIMEOUT: Duration = Duration::from_secs(10);
/// Beyond the usual reaction: when `nodes-wait` is overdue.
const FILE_GRACE: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct ListReports {
    hosts: Vec<Host>,
    /// The last change before the statuses were compared.
    compared: Moment,
    looked: u64,
}

/// The state of a host's disk, and when the host last logged each warning.
#[derive(Clone, Default)]
struct Host {
    is_stalled: Since<bool>,
    disk_stalled: Option<Moment>,
    not_stored: Option<Moment>,
    nodes_wait: Option<Moment>,
}

/// The part of a status that is wrong, if nothing has changed since `from`.
fn wrong_status(
    seen: &Observer,
    world: &World<impl Simulated>,
    at: HostId,
    status: &Status,
    from: Moment,
) -> Option<&'static str> {
    let (it, own, has_left) = (seen.hosts.get(at), seen.lists.of(at)?, seen.lists.get(at).has_left);
    let (has_lease, others) = (status.majority == Some(true), seen.hosts.running.without(at));
    let heard = others.filter(|other| seen.lists.sends_to(&seen.hosts, other, at, from));
    let reachable = seen.hosts.everyone().without(at).filter(|other| {
        let (link, daemon) = (seen.hosts.link(at, other), seen.hosts.get(other).daemon);
        // The kernel of a dead daemon can still retransmit its heartbeats.
        let is_heard = world.host(at).received_from_dead.get(&other).is_some_and(|last| *last > from);
        !link.was(Link::Severed, from)
            && (daemon.value != Daemon::Down || link.value != Link::Clear || is_heard)
    });
    let is_idle = |other| {
        seen.lists.of(other).is_some_and(|its| its.leased_at.is_none_or(|at| at < from))
            && seen.hosts.link(at, other).value == Link::Clear
    };
    // A node cannot tell a clone from its original, so it may hear a voter that is out of reach.
    let may_hear_clone = others.iter().any(|other| world.original_of(other).is_some());
    let is_lost = !has_lease
        && !has_left
        && !may_hear_clone
        && !reachable.with(at).is_majority_of(own.voters)
        && reachable.iter().all(|other| heard.contains(other) && is_idle(other));
    let is_active = |other| {
        seen.hosts.are_well
            && seen.lists.active(seen.hosts.now).any(|(host, _)| host == other)
            && seen.lists.get(other).active_since <= from
    };
    let shown = |other| status.node_lists.iter().find(|list| list.address == seen.layout.address(other));
    let misstates = |other: HostId| {
        seen.lists.of(other).is_some_and(|its| match shown(other) {
            Some(list) => {
                !list.voters.iter().copied().eq(its.list.voter_addresses())
                    || list.committed != its.list.is_committed()
                    || if list.active { is_idle(other) } else { is_active(other) }
            }
            None => its.voters != own.voters,
        })
    };
    let warns = |test: &dyn Fn(&Warning) -> bool| status.warnings.iter().any(test);
    let is_pair = own.list.is_pair() && own.voters.contains(at);
    Some(match () {
        () if status.quorum_lost && (has_lease || (heard & own.nodes).iter().any(is_active)) => {
            "says that the quorum is lost"
        }
        () if !status.quorum_lost && is_lost => "omits that the quorum is lost",
        () if status.waits_to_join
            != (!own.list.is_committed() && it.file.new_cluster == Some(false) && !has_lease) =>
        {
            "misstates whether it waits to join"
        }
        () if !status.missing_founders.is_empty() && !may_wait_for_founders(seen, at, from) => {
            "says that it waits for the nodes of a new cluster"
        }
        () if has_left => return None,
        () if if status.pair == Some(true) { own.voters.len() != 2 } else { is_pair } => {
            "misstates whether it is in a pair"
        }
        () if (heard & it.nodes.value).iter().any(misstates) => "misstates another host's node list",
        () if warns(&|one| matches!(one, Warning::QuorumForced { .. }))
            != own.list.lost().next().is_some() =>
        {
            "misstates whether the quorum is forced"
        }
        () if !it.disk_fails.value
            && warns(
                &|one| matches!(one, Warning::NodeListNotStored { node } if node.number == status.this_node),
            ) =>
        {
            "says that its list cannot be stored"
        }
        () => return None,
    })
}

impl Host {
    /// A warning that has been due since `from`.
    fn missing_warning(&self, seen: &Observer, host: HostId, from: Moment) -> Option<&'static str> {
        let (it, own, state) = (seen.hosts.get(host), seen.lists.of(host)?, seen.lists.get(host));
        let is_unwritten = it.disk_fails.value
            && own.list.is_committed()
            && seen.lists.previous(host).is_some()
            && before(state.since, crate::check::TICK)
                .is_some_and(|began| it.disk_fails.since.max(self.is_stalled.since) < began);
        if is_unwritten && self.is_stalled.value {
            return (state.since + DISK_TIMEOUT <= from && self.disk_stalled < Some(it.started))
                .then_some("disk-stalled");
        } else if is_unwritten && state.since <= from && self.not_stored < Some(it.started) {
            return Some("nodes-not-kept");
        }
        let from = before(from, FILE_GRACE).filter(|from| it.loaded.max(state.since) <= *from)?;
        let objects = |other: HostId| {
            let nodes = seen.hosts.get(other).nodes;
            nodes.value != it.nodes.value
                && nodes.since <= from
                && seen.lists.sends_to(&seen.hosts, other, host, from)
        };
        let objectors = seen.hosts.running.filter(objects);
        let is_blocked = !(objectors & it.nodes.value).is_empty() || objectors.is_majority_of(own.voters);
        let waits = is_blocked && !own.list.has_staying_nodes(&it.file.nodes);
        (waits && self.nodes_wait < Some(it.nodes.since)).then_some("nodes-wait")
    }
}

impl Rule for ListReports {
    const NAME: &'static str = "list-reports";
    const PROMISE: &'static str =
        "Status and log are true about the quorum, the node lists and their storage.";

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        self.hosts.resize(seen.layout.hosts.len(), Host::default());
        let (now, it, logged) = (world.now(), seen.hosts.get(host), &mut self.hosts[host.index()]);
        let from = || seen.horizon(now).filter(|from| it.daemon.was(Daemon::Running, *from));
        let disk_works = || from().is_some_and(|from| it.disk_fails.was(false, from));
        let is_false = if let Notice::NodesWait { at } = notice {
            logged.nodes_wait = Some(now);
            from().zip(seen.layout.host_at(*at)).is_some_and(|(from, other)| {
                it.nodes.since <= from
                    && seen.hosts.get(other).nodes.was(it.nodes.value, from)
                    && seen.lists.sends_to(&seen.hosts, other, host, from)
            })
        } else if let Notice::DiskStalled { .. } = notice {
            logged.disk_stalled = Some(now);
            disk_works()
        } else if let Notice::NodesNotStored { .. } = notice {
            logged.not_stored = Some(now);
            disk_works()
        } else {
            matches!(notice, Notice::GrantLimitNotStored { .. }) && disk_works()
        };
        if is_false {
            return Err(Violation::safety(
                "list-warnings-are-true",
                format!("{host} has wrongly logged: {notice}"),
            ));
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        for (host, it) in world.members().zip(&mut self.hosts) {
            it.is_stalled.set(world.now(), world.host(host).disk.is_stalled());
        }
        let Some(from) = seen.horizon(world.now()) else { return Ok(()) };
        let steady = seen.hosts.steady(from);
        for (host, it) in world.members().zip(&self.hosts).filter(|(host, _)| steady.contains(*host)) {
            if let Some(event) = it.missing_warning(seen, host, from) {
                return Err(Violation::liveness(
                    "list-warnings-are-true",
                    format!("{host} has not logged `{event}`"),
                ));
            }
        }
        let last_change = |host| {
            let it = seen.hosts.get(host);
            it.loaded.max(it.daemon.since).max(it.disk_fails.since).max(seen.lists.get(host).since)
        };
        let changed =
            world.members().map(last_change).fold(seen.hosts.disturbed.max(seen.lists_changed), Moment::max);
        if changed > from || std::mem::replace(&mut self.compared, changed) == changed {
            return Ok(());
        }
        for at in steady.iter() {
            self.looked += 1;
            if let Some(what) =
                host::status(world, at).and_then(|status| wrong_status(seen, world, at, &status, from))
            {
                return Err(Violation::safety("quorum-status-is-true", format!("the status on {at} {what}")));
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
