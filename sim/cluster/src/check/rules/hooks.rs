//! Hooks keep their order and their limit, an address's own hooks are covered by a cleanup, states are true, and failures are shown.

use std::collections::BTreeSet;

use standin_base::time::Duration;
use standin_cluster::{HookConfig, Notice, Warning};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;

use super::address_checks::may_be_down_on_standbys;
use super::masters::Masters;
use crate::check::observe::observer::{Daemon, Holders, Observer};
use crate::check::observe::timeline::before;
use crate::check::{Rule, TICK, Verdict};
use crate::daemon::Simulated;
use crate::hooks::HookRun;
use crate::host;
use crate::options::is_for_addresses;

const SHOWN_WITHIN: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Hooks {
    /// The checks that a reload has removed after their `check-down`. One of the same name is a new check, and owes no `check-up`.
    removed_checks: BTreeSet<(HostId, String)>,
    masters: Masters,
    looked: u64,
}

/// The promise that the start of an address's hook has broken.
fn broken_by(
    run: &HookRun,
    earlier: &[HookRun],
    config: &HookConfig,
    what: impl Fn() -> String,
) -> Option<Violation> {
    let running: Vec<_> = earlier.iter().filter(|one| one.time.end > run.time.start).collect();
    let is_up = |one: &HookRun| one.name.ends_with("address-up");
    if running.iter().any(|one| one.address == run.address) {
        Some(Violation::safety("hooks-run-in-order", what()))
    } else if is_up(run) && running.iter().filter(|one| is_up(one)).count() >= config.at_once as usize {
        Some(Violation::safety("hooks-keep-their-limit", what()))
    } else {
        let needs_cleanup = run.name.starts_with("address.") && config.own_down.contains_key(&run.address?);
        (needs_cleanup && !run.has_cleanup).then(|| Violation::safety("own-hook-has-cleanup", what()))
    }
}

/// Compares what `on-state` was last told on a host with what clients see, and with the host's faults.
fn check_states(seen: &Observer, world: &World<impl Simulated>, host: HostId, masters: &Masters) -> Verdict {
    let (it, from) = (seen.hosts.get(host), before(world.now(), seen.hosts.reaction()).unwrap_or_default());
    let Some(activity) = host::activity(world, host).filter(|_| !it.file.hooks.on_state.is_empty()) else {
        return Ok(());
    };
    let is_settled = seen.hosts.are_well
        && seen.changed.max(seen.stepped).max(it.loaded) < from
        && it.stopping.is_none()
        && !it.eligibility.had_slow_hooks;
    for (address, holders) in world.watched().iter().zip(&seen.holders) {
        let Some(calls) =
            activity.hook_log.states.get(address).filter(|_| it.file.hooks.on_state.contains_key(address))
        else {
            continue;
        };
        let told = || format!("{host} was last told {} for {address}", calls.last);
        if calls.is_out_of_order {
            return Err(Violation::safety("hooks-run-in-order", told()));
        } else if calls.has_cleanup != (calls.last == "MASTER") {
            return Err(Violation::safety("own-hook-has-cleanup", told()));
        } else if !is_settled
            || holders.since > from
            || it.file.addresses.iter().all(|one| one.address != *address)
        {
            continue;
        }
        let are_up =
            || it.file.checks.iter().all(|check| it.eligibility.is_up(&check.name, from) == Some(true));
        let expected: &[&str] = match holders.value {
            Holders::None | Holders::Several => continue,
            // A holder that waits keeps its state. Whether it was promoted too early is judged when that happens.
            Holders::One(holder)
                if holder == host
                    && calls.last != "MASTER"
                    && masters.had_to_wait(seen, world, host, *address, from) =>
            {
                &["BACKUP"]
            }
            Holders::One(holder) if holder == host => &["MASTER"],
            Holders::One(_) if it.eligibility.obstacle(from).is_some() => &["FAULT"],
            Holders::One(_)
                if seen.layout.interfaces.len() == 1 && it.eligibility.can_serve(from) && are_up() =>
            {
                &["BACKUP"]
            }
            Holders::One(_) => &["BACKUP", "FAULT"],
        };
        if !expected.contains(&calls.last.as_str()) {
            let what = format!("{}, instead of {}", told(), expected.join(" or "));
            return Err(Violation::liveness("reported-state-is-true", what));
        }
    }
    Ok(())
}

/// Compares the last `check-down` or `check-up` of each check with its service. Those that may be down on standbys need no `check-down`.
fn check_reports(
    seen: &Observer,
    world: &World<impl Simulated>,
    host: HostId,
    removed: &mut BTreeSet<(HostId, String)>,
) -> Verdict {
    let it = seen.hosts.get(host);
    let Some(activity) = host::activity(world, host).filter(|_| it.file.hooks.check_down.is_some()) else {
        return Ok(());
    };
    let down = &activity.hook_log.checks_down;
    removed.retain(|(at, name)| *at != host || down.contains(name));
    let missing = down.iter().filter(|name| it.file.checks.iter().all(|check| check.name != **name));
    removed.extend(missing.map(|name| (host, name.clone())));
    let Some(from) = before(world.now(), seen.hosts.reaction() + SHOWN_WITHIN) else { return Ok(()) };
    // The last reload may have changed what a check's name means.
    let is_settled = seen.hosts.steady(from).contains(host)
        && it.loaded < from
        && activity.hook_log.runs.iter().rev().take(2).all(|run| run.time.end < from);
    for check in it.file.checks.iter().filter(|_| is_settled) {
        let is_service = !is_for_addresses(&it.file, &check.name) || !may_be_down_on_standbys(check);
        let is_reported = down.contains(&check.name);
        let is_wrong = match it.eligibility.is_up(&check.name, from) {
            Some(true) => is_reported && !removed.contains(&(host, check.name.clone())),
            Some(false) => {
                removed.remove(&(host, check.name.clone()));
                is_service && !is_reported && it.file.checks_for(seen.layout.address(host)).contains(check)
            }
            None => false,
        };
        if is_wrong {
            let what = format!(
                "{host} has not run check-{} for {}",
                if is_reported { "up" } else { "down" },
                check.name
            );
            return Err(Violation::liveness("failing-check-is-reported", what));
        }
    }
    Ok(())
}

impl Rule for Hooks {
    const NAME: &'static str = "hooks";
    const PROMISE: &'static str =
        "Hooks run in order and within their limit, and the status shows one that has failed.";

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        self.masters.notice(seen, world.now(), host, notice);
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let now = world.now();
        self.masters.tick(seen, world)?;
        for host in seen.hosts.running.iter() {
            let (it, runs) =
                (seen.hosts.get(host), host::activity(world, host).map_or(&[][..], |it| &it.hook_log.runs));
            check_states(seen, world, host, &self.masters)?;
            check_reports(seen, world, host, &mut self.removed_checks)?;
            let new = runs
                .iter()
                .enumerate()
                .rev()
                .take_while(|(_, run)| run.time.start + TICK >= now && run.time.start > it.loaded);
            for (at, run) in new {
                let Some(address) = run.address else { continue };
                self.looked += 1;
                let what = || format!("{host} has started {} for {address} too early", run.name);
                broken_by(run, &runs[..at], &it.file.hooks, what).map_or(Ok(()), Err)?;
            }
            // The failure of an address's hook ends when the address moves.
            if let Some(run) =
                runs.last().filter(|run| run.fails && run.address.is_none() && run.time.start > it.loaded)
                && (SHOWN_WITHIN..SHOWN_WITHIN + TICK).contains(&now.since(run.time.end.min(now)))
                && seen.stepped < run.time.start
                && it.daemon.was(Daemon::Running, run.time.start)
                && host::status(world, host).is_some_and(|status| {
                    !status.warnings.iter().any(|one| matches!(one, Warning::HookFailed { .. }))
                })
            {
                return Err(Violation::liveness(
                    "failed-hook-is-shown",
                    format!("the status on {host} does not show that {} has failed", run.name),
                ));
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
