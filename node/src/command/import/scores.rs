//! VRRP priorities and preemption → `priority`, `preempt` and `return-home-after`.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::net::IpAddr;

use standin_core::time::Duration;

use super::draft::{Section, duration};
use super::keepalived::host::{Instance, OWNER};
use super::keepalived::tracking::Track;
use super::notes::{Kind, Notes, Place};
use super::probe::Effects;
use super::units::{Member, Unit};

/// The priority of a node that `priority` does not name.
const DEFAULT: i64 = 100;
const PRIORITY_MAX: i64 = 254;
const DELAY_MAX: Duration = Duration::from_secs(3_600);

/// How the holder of a unit is chosen.
pub(super) struct Scores {
    /// Empty if all are equal.
    pub(super) priority: Vec<(IpAddr, i64)>,
    /// The hosts with `state MASTER`, if that decides a tie.
    pub(super) prefer: Vec<IpAddr>,
    pub(super) preempts: bool,
    /// A host has priority 255, and no weight changes the order of the others.
    pub(super) ignores_weights: bool,
    /// How long each host that can take the unit from another waits first.
    delays: Vec<(Place, Duration)>,
}

/// The scores of a unit. `owners` are the nodes whose files were given.
pub(super) fn scores(unit: &Unit<'_>, owners: &[IpAddr], nodes: &[IpAddr], notes: &mut Notes) -> Scores {
    report_members(unit, notes);
    let has_unknown_hosts = owners.len() < nodes.len();
    let mut priority = priorities(unit, owners, &unit.nodes);
    let prefer = masters_in_a_tie(unit, &priority);
    let weighted: Vec<&Track> = unit.hosts.iter().flat_map(|host| weights(host.first)).collect();
    // Equal priorities matter only where weights make scores reach the limits.
    let common = if owners.len() == 1 || !weighted.is_empty() { DEFAULT } else { priority[0].1 };
    if priority.iter().all(|(_, priority)| *priority == common) {
        priority.clear();
    }

    // Preemption is a setting of the host that would take over, so only hosts that can outrank another count.
    let can_outrank = |host: &&Member<'_>| {
        let mut others = unit.hosts.iter().filter(|other| other.node != host.node);
        let is_alone = has_unknown_hosts || unit.hosts.len() < unit.nodes.len();
        is_alone || others.any(|other| range(host.first).1 > range(other.first).0)
    };
    let challengers: Vec<&Member<'_>> = unit.hosts.iter().filter(can_outrank).collect();
    let waiting =
        |host: &Member<'_>| host.instances.iter().find(|one| !one.preempts).map(|one| one.preempt_place);
    let best = challengers.iter().max_by_key(|host| host.first.priority);
    // With weights, failover itself depends on preemption.
    let is_blocked = weighted.is_empty() && !priority.is_empty() && no_host_outranks(unit);
    let preempts = if is_blocked {
        let what = "keepalived moves a sync group only to a host with the higher priority in each of its instances, and \
                    there is none";
        notes.comment("preempt", unit.hosts[0].first.place, what);
        false
    } else if weighted.is_empty() {
        best.is_none_or(|host| waiting(host).is_none())
    } else {
        challengers.is_empty() || challengers.iter().any(|host| waiting(host).is_none())
    };
    if !is_blocked && challengers.iter().any(|host| waiting(host).is_none() != preempts) {
        let all = if preempts { "every host takes" } else { "no host takes" };
        let what = format!(
            "only some hosts have `nopreempt`, but `preempt` applies to all: {all} the addresses from one with a lower \
             priority. Decide whether that is safe for your MASTER scripts, and set `preempt`"
        );
        challengers
            .iter()
            .filter_map(|host| waiting(host))
            .for_each(|place| notes.add(Kind::Error, place, &what));
    }
    let is_fixed = |host: &Member<'_>| {
        let ((least, most), mut others) =
            (range(host.first), unit.hosts.iter().filter(|other| other.node != host.node));
        // In a tie the address stays with the higher priority, where it has begun.
        others.all(|other| match other.first.priority.cmp(&host.first.priority) {
            Ordering::Less => range(other.first).1 <= least,
            Ordering::Greater => range(other.first).0 >= most,
            Ordering::Equal => false,
        })
    };
    let owner = unit.hosts.iter().find(|host| host.first.priority == OWNER);
    let ignores_weights = owner.is_some() && !has_unknown_hosts && unit.hosts.iter().all(is_fixed);
    let can_tie = |host: &Member<'_>| {
        highest(host.first) - lowering(unit) >= PRIORITY_MAX || host.first.priority == OWNER
    };
    if let Some(owner) = owner.filter(|_| !ignores_weights)
        && unit.hosts.iter().any(|host| host.node != owner.node && can_tie(host))
    {
        let what = "priority 255 is imported as 254, which another host can reach: in a tie the address stays where it is";
        notes.add(Kind::Minor, owner.first.place, what);
    }
    let useless = if !preempts {
        Some("with `nopreempt` a weight never moves an address from its holder, in keepalived and in Standin")
    } else {
        (!has_unknown_hosts && unit.hosts.len() > 1 && unit.hosts.iter().all(is_fixed)).then_some(
            "the weights are no larger than the difference of the priorities: they never move an address in Standin, \
             and in keepalived at most through a tie",
        )
    };
    if let Some(useless) = useless.filter(|_| !ignores_weights) {
        let what = format!("{useless}; to fail over, require the check in `checks`");
        weighted
            .iter()
            .filter(|track| track.check.effects != Effects::Known)
            .for_each(|track| notes.mistake(track.place, &what));
    }

    let is_ranked = !priority.is_empty() || !weighted.is_empty();
    let delay = |host: &&Member<'_>| {
        // A backup ignores the adverts of a lower priority, and takes over when its timer has run out.
        let wait = |one: &Instance| one.protocol.master_down + one.preempt_delay;
        let slowest = host.instances.iter().max_by_key(|one| wait(one)).unwrap_or(&host.first);
        (slowest.preempt_place, wait(slowest))
    };
    let delays: Vec<_> = challengers.iter().filter(|_| preempts && is_ranked).map(delay).collect();
    for one in
        unit.instances().filter(|one| preempts && one.preempt_delay > Duration::ZERO && !weighted.is_empty())
    {
        let what = "`preempt_delay` applies to a host that has started or recovered; a change of a weighted check \
                    does not wait for it";
        notes.add(Kind::Minor, one.preempt_place, what);
    }
    Scores { priority, prefer, preempts: preempts || !is_ranked, ignores_weights, delays }
}

/// Whether the instances of a sync group disagree so that no host takes it from another.
fn no_host_outranks(unit: &Unit<'_>) -> bool {
    let outranks = |host: &Member<'_>, other: &Member<'_>| {
        host.instances
            .iter()
            .all(|one| counterpart(one, other).is_none_or(|same| one.priority > same.priority))
    };
    let is_known_group = unit.hosts.len() >= unit.nodes.len().max(2) && unit.hosts[0].instances.len() > 1;

    is_known_group && !unit.hosts.iter().any(|host| unit.hosts.iter().any(|other| outranks(host, other)))
}

/// The same instance on another host. Names may differ between hosts, so they count only where the addresses do not decide.
fn counterpart<'a>(instance: &Instance, host: &Member<'a>) -> Option<&'a Instance> {
    let addresses: BTreeSet<IpAddr> = instance.addresses.iter().map(|one| one.address).collect();
    let likeness = |other: &Instance| {
        let shared = other.addresses.iter().filter(|one| addresses.contains(&one.address)).count();
        (shared, other.name == instance.name)
    };

    let likeliest = host.instances.iter().copied().max_by_key(|other| likeness(other));
    likeliest.filter(|other| likeness(other) != (0, false))
}

/// Among hosts with one priority that start together, that with `state MASTER` is the first to take the addresses.
fn masters_in_a_tie(unit: &Unit<'_>, priorities: &[(IpAddr, i64)]) -> Vec<IpAddr> {
    let is_master = |node: IpAddr| unit.hosts.iter().any(|host| host.node == node && host.first.is_master);
    let has_backup = |own: i64| priorities.iter().any(|(node, other)| *other == own && !is_master(*node));
    priorities
        .iter()
        .filter(|(node, own)| is_master(*node) && has_backup(*own))
        .map(|(node, _)| *node)
        .collect()
}

/// A host whose file is missing gets the lowest known priority. A single file tells only whether its host is preferred.
fn priorities(unit: &Unit<'_>, owners: &[IpAddr], nodes: &[IpAddr]) -> Vec<(IpAddr, i64)> {
    if let [owner] = owners {
        let own = unit.hosts[0].first;
        return vec![(*owner, DEFAULT + i64::from(own.is_master || own.priority == OWNER))];
    }
    let lowest = unit.hosts.iter().map(|host| host.first.priority).min().unwrap_or(DEFAULT);
    let of = |node: &IpAddr| match unit.hosts.iter().find(|host| host.node == *node) {
        Some(host) => host.first.priority,
        None if owners.contains(node) => 1,
        None => lowest,
    };
    let lowering = lowering(unit);
    let lowered = |priority: i64| if priority == OWNER { PRIORITY_MAX } else { (priority - lowering).max(1) };
    nodes.iter().map(|node| (*node, lowered(of(node)))).collect()
}

/// Priority 255 becomes 254. The others fall by so much that none reaches that, as far as their differences can be kept.
fn lowering(unit: &Unit<'_>) -> i64 {
    let (owners, others): (Vec<_>, Vec<&Instance>) =
        unit.hosts.iter().map(|host| host.first).partition(|one| one.priority == OWNER);
    if owners.is_empty() {
        return 0;
    }
    let excess =
        |of: fn(&Instance) -> i64| others.iter().map(|one| of(one) + 1 - PRIORITY_MAX).fold(0, i64::max);
    let room = others.iter().map(|one| range(one).0 - 1).min().unwrap_or(0);
    excess(highest).min(room).max(excess(|one| one.priority))
}

/// The priority with all positive weights, before it is limited.
fn highest(instance: &Instance) -> i64 {
    instance.priority + weights(instance).map(|track| track.weight.max(0)).sum::<i64>()
}

fn weights(instance: &Instance) -> impl Iterator<Item = &Track> {
    instance.tracks.iter().filter(|track| track.weight != 0)
}

/// The lowest and the highest priority that an instance can have.
fn range(instance: &Instance) -> (i64, i64) {
    if instance.priority == OWNER {
        return (OWNER, OWNER);
    }
    let with = |part: fn(i64, i64) -> i64| {
        let sum: i64 = weights(instance).map(|track| part(track.weight, 0)).sum();
        (instance.priority + sum).clamp(1, PRIORITY_MAX)
    };
    (with(i64::min), with(i64::max))
}

/// The instances of a sync group each have their own priorities and weights; a group in Standin has one set.
fn report_members(unit: &Unit<'_>, notes: &mut Notes) {
    let has_weights = unit.instances().any(|one| weights(one).next().is_some());
    let listed = |instance| weights(instance).map(|track| (&track.check, track.weight)).collect::<Vec<_>>();
    for host in &unit.hosts {
        for instance in &host.instances {
            let ranks_differently = |other: &Member<'_>| {
                counterpart(instance, other).is_some_and(|same| {
                    let (own, first) =
                        (instance.priority - same.priority, host.first.priority - other.first.priority);
                    if has_weights { own != first } else { own.signum() != first.signum() }
                })
            };
            let used = listed(host.first);
            if listed(instance).iter().any(|(check, _)| used.iter().all(|(other, _)| other != check)) {
                let what = "a sync group gets only the weights of the instance with the first address, so this \
                            instance's weighted check is left out: add it to that address's `weights`";
                notes.add(Kind::Different, instance.place, what);
            } else if listed(instance) != used || unit.hosts.iter().any(ranks_differently) {
                let what = "the instances of this sync group have different priorities or weights: those of the \
                            instance with the first address are used";
                notes.add(Kind::Minor, instance.place, what);
            }
        }
    }
}

/// `[placement]`: how long a host waits before it takes addresses back.
pub(super) fn placement(all: &[Scores], notes: &mut Notes) -> Option<Section> {
    let delays = || all.iter().flat_map(|scores| &scores.delays);
    let (place, longest) = delays().max_by_key(|(_, delay)| *delay)?;
    let longest = DELAY_MAX.min(*longest);
    for (place, _) in delays().filter(|(_, delay)| *delay != longest) {
        let what = format!(
            "three adverts and `preempt_delay` become `return-home-after`, which applies to all hosts and addresses: it is {}",
            duration(longest)
        );
        notes.add(Kind::Minor, *place, what);
    }
    Some(Section::new("[placement]", *place).optional("return-home-after", Some(duration(longest))))
}
