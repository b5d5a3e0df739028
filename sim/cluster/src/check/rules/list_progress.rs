//! A change of `nodes` proceeds whenever it can, and its lists reach every node and disk. So does the limit for long grants.

use standin_base::time::Duration;
use standin_cluster::TimingProfile;
use standin_leases::node_list::NodeList;
use standin_leases::timing::KERNEL_FENCE;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::masters::owed_demotion;
use crate::check::observe::founding::may_wait_for_founders;
use crate::check::observe::observer::{Holders, Observer};
use crate::check::observe::timeline::before;
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;
use crate::host;

/// How long a leader with the old file stays in office.
const RESIGNATION: Duration = Duration::from_secs(3);
/// The longest `timing` that the usual start-up silence covers.
const COVERED: Duration = Duration::from_millis(560);

#[derive(Default)]
pub(super) struct ListProgress {
    /// For each host, the last change before its disk was read.
    read: Vec<Moment>,
    looked: u64,
}

/// The step that the list of `host` has been ready for since `from`.
fn overdue_step(
    seen: &Observer,
    world: &World<impl Simulated>,
    host: HostId,
    from: Moment,
) -> Option<&'static str> {
    let (it, own, running) = (seen.hosts.get(host), seen.lists.of(host)?, seen.hosts.running);
    let nodes = it.nodes.value;
    let awaits_pair = own.voters == nodes && nodes.len() == 2 && !own.list.is_pair();
    (awaits_pair || !own.list.is_committed() || own.nodes != nodes || own.voters != nodes).then_some(())?;
    let readers = running.filter(|other| seen.hosts.get(other).nodes.value == nodes);
    let from = if (own.nodes & (running - readers)).is_empty() { from } else { before(from, RESIGNATION)? };
    let is_ready = |other: HostId| {
        let (there, state) = (seen.hosts.get(other), seen.lists.get(other));
        seen.hosts.steady(from).contains(other)
            && there.loaded <= from
            && there.disk_fails.was(false, from)
            && state.since <= from
            && (!own.nodes.contains(other)
                || !state.has_left && seen.lists.of(other).is_some_and(|its| its.list == own.list))
    };
    let can_change = seen.is_undisturbed(from)
        && own.leased_at == Some(seen.hosts.now)
        && running.iter().all(is_ready)
        && readers.is_majority_of(own.voters)
        && (nodes & (running - readers)).is_empty()
        && seen.lists.active(from).all(|(_, its)| its.continues(own));
    let is_drained = || {
        seen.holders.iter().all(|one| {
            one.since <= from && matches!(one.value, Holders::One(holder) if nodes.contains(holder))
        })
    };
    let has_demoted = |leaving: HostId| {
        !world.watched().iter().any(|address| owed_demotion(seen, world, leaving, *address, from))
    };
    match () {
        () if !can_change => None,
        () if !own.list.is_committed() => {
            let votes = |any: HostId| {
                seen.hosts.get(any).file.new_cluster != Some(false) && !may_wait_for_founders(seen, any, from)
            };
            running.iter().all(votes).then_some("been committed")
        }
        () if !own.list.has_staying_nodes(&it.file.nodes) => Some("begun to follow the files"),
        () if awaits_pair => Some("begun the pair"),
        () if !((nodes - own.voters) & running).is_empty() => Some("promoted a new node"),
        () if (nodes - own.voters).is_empty() && running.is_majority_of(nodes) && is_drained() => {
            ((own.nodes - nodes) & running).iter().all(has_demoted).then_some("removed a drained node")
        }
        () => None,
    }
}

/// Whether two lists are equal, apart from a version that a disk has promised.
fn is_copy(one: &NodeList, other: &NodeList) -> bool {
    let majority = |list: &NodeList| {
        (0..=list.iter().count()).find(|count| list.is_forced() && list.is_earlier_majority(*count))
    };
    (one.version, one.founded(), majority(one)) == (other.version, other.founded(), majority(other))
        && one.iter().eq(other.iter())
        && one.is_pair() == other.is_pair()
        && one.lost().eq(other.lost())
}

/// A node whose list `host` should have adopted.
fn better_informed(seen: &Observer, host: HostId, from: Moment) -> Option<HostId> {
    let own = seen.lists.of(host)?;
    (own.voters & seen.hosts.running).iter().find(|&other| {
        seen.lists.of(other).is_some_and(|its| {
            // Without an identity, only a daemon that has listed the host recognises it.
            let knows_host = || seen.lists.previous(other).unwrap_or(its).nodes.contains(host);
            !std::ptr::eq(its, own)
                && its.list.is_committed()
                && own.list.is_committed()
                && (its.list.is_of_same_cluster(&own.list) || own.is_upgraded_by(its) && knows_host())
                && its.list.version >= own.list.version
                && !is_copy(&its.list, &own.list)
        }) && seen.lists.get(other).since <= from
            && seen.lists.sends_to(&seen.hosts, host, other, from)
    })
}

/// What a working disk lacks.
fn unstored(seen: &Observer, world: &World<impl Simulated>, host: HostId) -> Option<Violation> {
    let (it, own) = (seen.hosts.get(host), &seen.lists.of(host)?.list);
    let [limit, allowance] = host::stored_grant_limit(&world.host(host).disk);
    let is_covered = !matches!(it.file.timing, TimingProfile::Failover(time) if time > COVERED.max(limit));
    let lacks = |what| format!("{host} has not stored {what}, although its disk works");
    if own.is_committed()
        && seen.lists.owns_stored_list(host, &world.host(host).disk)
        && !host::stored_list(world, host).is_some_and(|stored| is_copy(&stored, own))
    {
        Some(Violation::liveness("list-is-stored", lacks("its node list")))
    } else {
        (!is_covered || it.has_kernel_fence && allowance < KERNEL_FENCE)
            .then(|| Violation::liveness("grant-limit-is-stored", lacks("the length of its grants")))
    }
}

/// Whether a healed node would still wait out longer grants than its file calls for.
fn keeps_old_limit(seen: &Observer, world: &World<impl Simulated>, host: HostId) -> bool {
    let (it, [limit, allowance]) = (seen.hosts.get(host), host::stored_grant_limit(&world.host(host).disk));
    limit > Duration::ZERO && it.file.timing != TimingProfile::Failover(limit)
        || allowance >= KERNEL_FENCE && !it.has_kernel_fence
}

impl Rule for ListProgress {
    const NAME: &'static str = "list-progress";
    const PROMISE: &'static str =
        "A change of the nodes proceeds within seconds, and reaches every node and disk.";

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let Some(from) = seen.horizon(world.now()) else { return Ok(()) };
        self.read.resize(seen.layout.hosts.len(), Moment::NEVER);
        for host in seen.hosts.steady(from).iter().filter(|host| seen.lists.get(*host).since <= from) {
            if let Some(step) = overdue_step(seen, world, host, from) {
                let what = format!(
                    "the node list of {host} has not {step}, although nothing has prevented that since {from}"
                );
                return Err(Violation::liveness("list-change-proceeds", what));
            }
            if let Some(other) = better_informed(seen, host, from) {
                let what = format!("{host} has not adopted the list that {other} has used since {from}");
                return Err(Violation::liveness("list-change-proceeds", what));
            }
            let it = seen.hosts.get(host);
            let changed = it.loaded.max(seen.lists.get(host).since);
            if changed <= from
                && it.disk_fails.was(false, from)
                && std::mem::replace(&mut self.read[host.index()], changed) != changed
            {
                self.looked += 1;
                unstored(seen, world, host).map_or(Ok(()), Err)?;
            }
        }
        Ok(())
    }

    fn healed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let calm = seen.horizon(world.now()).and_then(|from| seen.calm(from));
        let host = calm.and_then(|(nodes, _)| nodes.iter().find(|host| keeps_old_limit(seen, world, *host)));
        host.map_or(Ok(()), |host| {
            Err(Violation::liveness(
                "grant-limit-is-stored",
                format!("{host} has not lowered its stored limit"),
            ))
        })
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
