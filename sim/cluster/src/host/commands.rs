//! When and how a simulated host's checks and hooks end.

use standin_base::time::Duration;
use standin_cluster::{CommandEnd, Done, Private, Probe};
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::scripts::ScriptFault;
use standin_sim_engine::world::{News, World};

use super::{COMMAND, HOOKS_KEPT, QUICK, active_config, activity_mut, faults};
use crate::daemon::Simulated;
use crate::options::{is_inverted, is_mistyped, needs_units};
use crate::oracle::Turn;
use crate::script_faults;

pub(super) fn run_check(
    world: &mut World<impl Simulated>,
    host: HostId,
    name: &str,
    probe: &Probe,
    timeout: Duration,
) -> (Duration, Done) {
    let is_process = probe.watches_process();
    let takes = world.draw_effort(if is_process { QUICK } else { COMMAND });
    if is_mistyped(probe) {
        return (
            takes,
            Done::Command(CommandEnd::NotStarted(Private::new("no such file")), Private::default()),
        );
    }
    let (faults, checks) = (faults(world, host), &active_config(world, host).checks);
    let (takes, done) = if faults.stopped.contains(name) || needs_units(probe) {
        let end = if is_process { CommandEnd::NoProcess } else { CommandEnd::Exited(1) };
        (takes, Done::Command(end, Private::default()))
    } else {
        let fault = faults.checks.get(name).copied();
        command(takes, fault.or_else(|| script_faults::of_checks(&world.host(host).scripts)), timeout)
    };
    // An inverted check looks for something that a healthy host does not have, such as a maintenance flag.
    if let Done::Command(end, _) = &done
        && is_inverted(checks, name, probe)
        && *end != CommandEnd::TimedOut
    {
        return (
            takes,
            Done::Command(CommandEnd::Exited((*end == CommandEnd::Exited(0)).into()), Private::default()),
        );
    }
    (takes, done)
}

/// Notes a run of a check that ends after `takes`, if its result differs from the previous one.
pub(super) fn record_run(
    world: &mut World<impl Simulated>,
    host: HostId,
    (check, probe): (String, &Probe),
    takes: Duration,
    done: &Done,
) {
    let inverts = is_inverted(&active_config(world, host).checks, &check, probe);
    let has_passed =
        matches!(done, Done::Command(CommandEnd::Exited(status), _) if (*status == 0) != inverts);
    let at = world.now() + takes;
    if matches!(done, Done::Command(CommandEnd::TimedOut, _)) {
        activity_mut(world, host).check_hangs_until = at;
    }

    let turns = &mut activity_mut(world, host).turns;
    if turns.iter().rfind(|turn| turn.check == check).is_none_or(|last| last.has_passed != has_passed) {
        turns.push(Turn { check, at, has_passed });
    }
}

pub(super) fn run_hook(
    world: &mut World<impl Simulated>,
    host: HostId,
    name: String,
    timeout: Duration,
) -> (Duration, Done) {
    let fault = faults(world, host).hooks.get(&name).copied();
    let fault = fault.or_else(|| script_faults::of_hook(&world.host(host).scripts, &name));
    if name == "address-up" {
        super::systemd::count_service_start(world, host);
    }
    let hooks = &mut activity_mut(world, host).hooks;
    hooks.drain(..(hooks.len() + 1).saturating_sub(HOOKS_KEPT));
    hooks.push_back(name);
    world.news.push(News::Changed);
    command(world.draw_effort(COMMAND), fault, timeout)
}

/// Runs `on-state`. Faults and facts name its calls by their state.
pub(super) fn run_state_hook(
    world: &mut World<impl Simulated>,
    host: HostId,
    environment: &[(String, String)],
    timeout: Duration,
) -> Option<(Duration, Done)> {
    let (address, state) = crate::hooks::state_of(environment)?;
    let (now, (takes, done)) = (world.now(), run_hook(world, host, state.into(), timeout));
    activity_mut(world, host).hook_log.calls(address).record(state, now..now + takes);
    Some((takes, done))
}

/// When and how a command ends. That is decided when it starts.
fn command(takes: Duration, fault: Option<ScriptFault>, timeout: Duration) -> (Duration, Done) {
    let (takes, status) = match fault {
        None => (takes, 0),
        Some(ScriptFault::Slow(longer)) => (takes + longer, 0),
        Some(ScriptFault::Fails(status) | ScriptFault::FailsLate(status)) => (takes, status),
        Some(ScriptFault::Hangs) => (timeout, 0),
    };
    let end = if takes < timeout { CommandEnd::Exited(status) } else { CommandEnd::TimedOut };
    (takes.min(timeout), Done::Command(end, Private::default()))
}
