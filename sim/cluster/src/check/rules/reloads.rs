//! A mistyped check neither takes an address from its last node nor makes a host healthy, and a rolling reload ends as
//! `standin plan` has said.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;

use standin_cluster::{Cluster, Config, NodeFlags, Notice, Request, plan};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::faults;
use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::Observer;
use crate::check::{Rule, Verdict};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host;
use crate::options::{is_for_addresses, is_mistyped, members_of_group, permits};

/// A file that only adds addresses, from its first reload on.
struct Rollout {
    file: Rc<Config>,
    /// Since when nothing else may have happened.
    from: Moment,
    planned: BTreeMap<IpAddr, Option<IpAddr>>,
}

#[derive(Default)]
pub(super) struct Reloads {
    /// The hosts that could surely serve every address at the last tick, and have not been reloaded since.
    able: HostSet,
    /// Since when the whole cluster had been calm then, if that is long enough for its start-up to be over.
    calm_since: Option<Moment>,
    rollout: Option<Rollout>,
    looked: u64,
}

/// Whether a mistyped check keeps every host with this file from serving an address.
fn blocks(file: &Config, address: IpAddr) -> bool {
    file.checks.iter().filter(|check| is_mistyped(&check.probe) && !check.serve_last).any(|check| {
        !is_for_addresses(file, &check.name)
            || members_of_group(file, address).any(|one| one.checks.contains(&check.name))
    })
}

/// Whether nothing can have kept a host from serving any address since `from`, apart from reloads.
fn is_flawless(seen: &Observer, host: HostId, from: Moment) -> bool {
    let it = seen.hosts.get(host);
    let checks = it.file.checks_for(seen.layout.address(host));
    it.started <= from
        && it.eligibility.can_serve(from)
        && it.eligibility.is_flawless(from)
        && !seen.requests.may_be_drained(host, from)
        && checks.iter().all(|check| it.eligibility.is_up(&check.name, from) == Some(true))
}

impl Reloads {
    /// Whether a host is an undisturbed node that could serve every address until now.
    fn is_able(&self, seen: &Observer, world: &World<impl Simulated>, host: HostId) -> bool {
        let Some(from) = seen.horizon(world.now()) else {
            return false;
        };
        self.able.contains(host)
            && !faults::fails_a_check(world, host)
            && seen.is_undisturbed(from)
            && seen.hosts.steady(from).contains(host)
            && seen.membership.was_settled(from)
            && seen.membership.settled().is_some_and(|nodes| nodes.contains(host))
            && seen.hosts.get(host).eligibility.is_connected(from)
            && !seen.requests.may_be_drained(host, from)
            && world.host(host).cluster().and_then(Cluster::lease_end).is_some()
    }

    fn accepted(&mut self, seen: &Observer, world: &World<impl Simulated>, host: HostId) -> Verdict {
        let mut requests =
            world.members().filter_map(|one| host::activity(world, one)).flat_map(|it| &it.requests);
        if !self.is_able(seen, world, host) || requests.any(|(request, _)| *request == Request::ForceReload) {
            return Ok(());
        }
        self.looked += 1;
        let (it, nodes) =
            (seen.hosts.get(host), seen.membership.settled().unwrap_or_default() & seen.hosts.running);
        for address in it.file.addresses_for(seen.layout.address(host)).map(|one| one.address) {
            let is_out = |node| {
                let file = &seen.hosts.get(node).file;
                blocks(file, address)
                    || file.witnesses.contains(&seen.layout.address(node))
                    || !permits(file, address, seen.layout.address(node))
            };
            if nodes.iter().all(is_out)
                && it.previous_file.addresses_for(seen.layout.address(host)).any(|one| one.address == address)
            {
                let what = format!(
                    "{host} has accepted a mistyped check, although no other node can serve {address}"
                );
                return Err(Violation::safety("reload-leaves-a-server", what));
            }
        }
        Ok(())
    }

    fn refused(&mut self, seen: &Observer, world: &World<impl Simulated>, host: HostId) -> Verdict {
        self.looked += 1;
        let file = &seen.hosts.get(host).file;
        // No standby can vouch for a check that runs only on the holder.
        if host::files(world, host).config.holder_checks != file.holder_checks {
            return Ok(());
        }
        let is_standby = |other: &HostId| {
            self.is_able(seen, world, *other)
                && file.addresses_for(seen.layout.address(*other)).count() == file.addresses.len()
                && Rc::ptr_eq(&seen.hosts.get(*other).file, file)
                && *host::files(world, *other).config == **file
        };
        let standby =
            self.able.without(host).iter().find(is_standby).filter(|_| self.is_able(seen, world, host));
        standby.map_or(Ok(()), |other| {
            Err(Violation::safety(
                "refusal-is-needed",
                format!("{host} has refused a reload, although {other} can serve"),
            ))
        })
    }

    /// Asks for the plan at the first reload of a rollout, on a node that knows nothing of it yet.
    fn follow_rollout(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
    ) -> Option<Rollout> {
        let (file, before) = (&seen.hosts.get(host).file, &seen.hosts.get(host).previous_file);
        let calm_since = self.calm_since.take();
        if let Some(rollout) = self.rollout.take() {
            return Rc::ptr_eq(&rollout.file, file).then_some(rollout);
        }
        let only_adds = file.addresses.len() > before.addresses.len()
            && file.addresses.starts_with(&before.addresses)
            && (&file.checks, &file.nodes, &file.witnesses)
                == (&before.checks, &before.nodes, &before.witnesses);
        // Failback and scores move addresses at times of their own, and a claim may be refused.
        let is_static = !file.return_home
            && !before.return_home
            && file.addresses.iter().all(|one| one.priority.is_empty() && one.claim.is_none());
        let from = calm_since.filter(|_| only_adds && is_static)?;
        let status = host::status(world, seen.membership.settled()?.without(host).iter().next()?)?;
        Some(Rollout { file: Rc::clone(file), from, planned: plan(file, &status) })
    }

    fn check_rollout(&mut self, seen: &Observer, world: &World<impl Simulated>, nodes: HostSet) -> Verdict {
        let Some(Rollout { file, from, planned }) = self.rollout.take() else { return Ok(()) };
        let is_plain = |host| is_flawless(seen, host, from) && Rc::ptr_eq(&seen.hosts.get(host).file, &file);
        if !seen.is_undisturbed(from)
            || seen.may_be_paused(nodes, from)
            || !seen.requests.moves.is_empty()
            || !seen.drills.is_steady(from)
            || !nodes.iter().all(is_plain)
        {
            return Ok(());
        }
        self.looked += 1;
        for (address, node) in planned {
            let mut holders =
                world.public_holders(address).filter(|host| !world.is_added_by_hand(*host, address));
            if let Some((host, planned)) = holders.next().zip(node.and_then(|node| seen.layout.host_at(node)))
                && host != planned
            {
                let what = format!("{address} is on {host} after all reloads, but was planned for {planned}");
                return Err(Violation::liveness("reload-follows-plan", what));
            }
        }
        Ok(())
    }
}

impl Rule for Reloads {
    const NAME: &'static str = "reloads";
    const PROMISE: &'static str =
        "A mistyped check takes no address down, and new addresses go where they were planned.";

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        if let Notice::Reloaded { .. } = notice {
            self.accepted(seen, world, host)?;
            self.able = self.able.without(host);
            self.rollout = self.follow_rollout(seen, world, host);
        } else if let Notice::ReloadFailed { can_be_forced: true, .. } = notice {
            self.refused(seen, world, host)?;
        } else if let Notice::FlagsChanged { at, to, .. } = notice
            && *at == seen.layout.address(host)
            && !to.contains(NodeFlags::UNHEALTHY)
            && world.original_of(host).is_none()
            && seen.hosts.get(host).stopping.is_none()
        {
            let file = &seen.hosts.get(host).file;
            let checks = file.checks_for(*at);
            if let Some(check) =
                checks.iter().find(|check| is_mistyped(&check.probe) && !is_for_addresses(file, &check.name))
            {
                let what = format!("{host} counts as healthy, although its check {} cannot pass", check.name);
                return Err(Violation::safety("untested-check-is-not-up", what));
            }
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let Some(from) = seen.horizon(world.now()) else { return Ok(()) };
        self.able =
            seen.hosts.running.filter(|host| seen.can_serve(host, from) && is_flawless(seen, host, from));
        let whole = |from| {
            seen.calm(from).map(|(nodes, _)| nodes).filter(|nodes| Some(*nodes) == seen.membership.settled())
        };
        self.calm_since = seen.horizon(from).filter(|from| whole(*from).is_some());
        self.rollout
            .as_ref()
            .and_then(|_| whole(from))
            .map_or(Ok(()), |nodes| self.check_rollout(seen, world, nodes))
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
