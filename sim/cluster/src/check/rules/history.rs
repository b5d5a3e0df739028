//! Every move that a daemon records has happened: the address was in the kernel of the one node, and then in that of the
//! other. In a calm cluster that was only moments ago. The same goes for an outage without a move.
//!
//! A return to a preferred node is never called rebalancing, and after one fault no member of a group is said to have moved
//! without one if another is.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::sorted::{SortedMap, SortedSet};
use standin_base::time::Duration;
use standin_cluster::{AddressConfig, Cause, Cluster, Notice, Reader};
use standin_leases::Member;
use standin_leases::addresses::reason::Reason;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::observer::{Holders, Observer};
use crate::check::observe::timeline::before;
use crate::check::{Rule, Verdict};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host;
use crate::options::members_of_group;

/// The longest time between a move and its record.
const RECORDED_WITHIN: Duration = Duration::from_secs(3);

/// When an address was in a host's kernel.
#[derive(Clone, Copy, Debug)]
struct Stay {
    first: Moment,
    /// When it last arrived.
    arrived: Moment,
    /// When it last left; never while it is there.
    left: Moment,
    /// The kernel's changes when it was last seen there.
    seen_at: u64,
}

#[derive(Default)]
pub(super) struct History {
    /// For each host: its kernel's changes when it was last looked at, and its addresses.
    hosts: Vec<(u64, BTreeMap<IpAddr, Stay>)>,
    /// When each host last acquired a lease. It then records what has moved while it had none.
    leased: SortedMap<HostId, Moment>,
    /// Each host that has had a clone, with that clone.
    clones: SortedSet<(HostId, HostId)>,
    /// The last move of each group that each host has recorded.
    groups: BTreeMap<(HostId, String), GroupMove>,
    looked: u64,
}

#[derive(Debug)]
struct GroupMove {
    at: Moment,
    ends: (IpAddr, IpAddr),
    blames_holder: bool,
}

/// The node of which a cause says that it could not serve, or that it can.
fn subject(cause: &Cause) -> Option<IpAddr> {
    if let Some(Reason::Failback(node) | Reason::First(node)) = cause.reason() {
        return node.address();
    }
    cause.blamed_node()
}

impl History {
    /// The host that a record about a node may mean: a clone of it that has had the address, or else its own.
    fn holder_as(&self, node: HostId, address: IpAddr) -> HostId {
        let mut clones =
            self.clones.iter().filter(|(original, _)| *original == node).map(|(_, clone)| *clone);
        clones.find(|clone| self.hosts[clone.index()].1.contains_key(&address)).unwrap_or(node)
    }

    /// What is wrong with a record, if anything. `recent`: the move cannot have been earlier.
    fn doubt(
        &self,
        address: IpAddr,
        (from, to): (Option<HostId>, HostId),
        recent: Option<Moment>,
    ) -> Option<String> {
        let stay = |host: HostId| self.hosts[host.index()].1.get(&address);
        let Some(there) = stay(to) else { return Some(format!("{to} has never had it")) };
        match from {
            Some(from) if stay(from).is_none_or(|earlier| earlier.first > there.left) => {
                Some(format!("{from} did not have it before"))
            }
            _ if recent.is_some_and(|recent| there.left < recent) => {
                Some(format!("it left {to} at {}", there.left))
            }
            _ if recent.is_some_and(|recent| there.arrived < recent)
                && from != Some(to)
                && there.left == Moment::NEVER =>
            {
                Some(format!("it has been on {to} since {}", there.arrived))
            }
            _ => None,
        }
    }

    fn check_reason(&mut self, seen: &Observer, host: HostId, notice: &Notice) -> Verdict {
        let Notice::Moved { addresses, from_address: Some(from), to_address: Some(to), why, line, .. } =
            notice
        else {
            return Ok(());
        };
        let (it, now) = (seen.hosts.get(host), seen.hosts.now);
        let is_rebalanced = matches!(why.reason(), Some(Reason::Rebalanced));
        let is_blamed = subject(why) == Some(*from);
        for one in it.file.addresses.iter().filter(|one| addresses.contains(&one.address)) {
            let mut preferred = members_of_group(&it.file, one.address).flat_map(|member| &member.prefer);
            let is_failback = is_rebalanced && preferred.find(|node| [from, to].contains(node)) == Some(to);
            let record = GroupMove { at: now, ends: (*from, *to), blames_holder: is_blamed };
            let earlier = one.group.clone().and_then(|group| self.groups.insert((host, group), record));
            let is_contradicted = seen.steps == 1
                && earlier.is_some_and(|GroupMove { at, ends, blames_holder }| {
                    now.since(at) < RECORDED_WITHIN && ends == (*from, *to) && blames_holder != is_blamed
                });
            if is_failback && now.since(it.loaded) > RECORDED_WITHIN || is_contradicted {
                let fact = if is_failback {
                    "it prefers that node"
                } else {
                    "the rest of its group has another reason"
                };
                let text = line.describe(Reader::OPERATOR);
                let what = format!("{host} has recorded \"{text}\", but {fact}");
                return Err(Violation::safety("recorded-reason-is-true", what));
            }
        }
        Ok(())
    }
}

impl Rule for History {
    const NAME: &'static str = "history";
    const PROMISE: &'static str = "Every move that a node reports really happened.";

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let now = world.now();
        self.hosts.resize(seen.layout.hosts.len(), Default::default());
        for (host, (known, stays)) in world.members().zip(&mut self.hosts) {
            let kernel = &world.host(host).kernel;
            if std::mem::replace(known, kernel.changes()) == kernel.changes() {
                continue;
            }
            self.clones.extend(world.original_of(host).map(|original| (original, host)));
            for placed in kernel.addresses() {
                let stay = stays.entry(placed.address).or_insert(Stay {
                    first: now,
                    arrived: now,
                    left: now,
                    seen_at: 0,
                });
                if std::mem::replace(&mut stay.left, Moment::NEVER) != Moment::NEVER {
                    stay.arrived = now;
                }
                stay.seen_at = *known;
            }
            stays
                .values_mut()
                .filter(|stay| stay.seen_at != *known)
                .for_each(|stay| stay.left = stay.left.min(now));
        }
        Ok(())
    }

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        if matches!(notice, Notice::LeaseAcquired) {
            self.leased.insert(host, world.now());
        }
        self.check_reason(seen, host, notice)?;
        let (addresses, from, to, line) =
            if let Notice::Moved { addresses, from_address, to_address, line, .. } = notice {
                (addresses, *from_address, *to_address, line)
            } else if let Notice::Outage { addresses, at, line, .. } = notice {
                (addresses, None, Some(*at), line)
            } else {
                return Ok(());
            };
        let recent = before(world.now(), RECORDED_WITHIN).filter(|recent| {
            let calm = seen.horizon(*recent).and_then(|from| seen.calm(from));
            calm.is_some_and(|(nodes, _)| nodes.contains(host)) && self.leased.get(&host) < Some(recent)
        });
        if recent.is_none() && !seen.membership.counts(host) {
            return Ok(());
        }
        let named = |node: IpAddr| seen.layout.host_at(node);
        if let Notice::Moved { to: Some(number), .. } = notice
            && seen.membership.has_never_changed()
            && let Some(entry) = world
                .host(host)
                .cluster()
                .and_then(Cluster::node_list)
                .and_then(|list| list.get(Member(*number)))
            && recent.is_some()
            && Some(entry.address) != to
        {
            let text = line.describe(Reader::OPERATOR);
            let what = format!("{host} has recorded \"{text}\" with the number of {}", entry.address);
            return Err(Violation::safety("recorded-move-happened", what));
        }
        for &address in addresses {
            // With a claim, a move ends only when that is verified, and with a service when that works. A service can also be
            // down on a node that keeps the address.
            let has_service = |one: &AddressConfig| !one.units.is_empty() || !one.holder_checks.is_empty();
            let follows_service = members_of_group(&seen.hosts.get(host).file, address).any(has_service)
                || (matches!(line.why.innermost(), Cause::ServiceDown { .. })
                    && seen.may_be_paused(seen.hosts.running, Moment::START));
            let recent = recent.filter(|_| !host::provider(world).knows(address) && !follows_service);
            if recent.is_none() && !seen.membership.counts(host) {
                continue;
            }
            self.looked += 1;
            let doubt = match to {
                Some(to) => named(to).and_then(|to| {
                    let (from, cloned) = (from.and_then(named), |node| self.holder_as(node, address));
                    self.doubt(address, (from.map(cloned), cloned(to)), recent).and(self.doubt(
                        address,
                        (from, to),
                        recent,
                    ))
                }),
                None => recent.and_then(|recent| {
                    let (_, holders) = seen.addresses(world).find(|(one, _)| *one == address)?;
                    let Holders::One(holder) = holders.value else { return None };
                    let is_served = holders.since < recent && !world.is_added_by_hand(holder, address);
                    is_served.then(|| format!("{holder} has served it since {}", holders.since))
                }),
            };
            if let Some(doubt) = doubt {
                let text = line.describe(Reader::OPERATOR);
                let what = format!("{host} has recorded \"{text}\", but of {address}: {doubt}");
                return Err(Violation::safety("recorded-move-happened", what));
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
