//! Health checks in a rehearsal: which services fail, and which changes to the checks are tried.

use standin_cluster::{AddressConfig, CheckConfig, Config, Probe};
use standin_core::time::Duration;
use standin_sim_cluster::bursts::stage::gateway_check;
use standin_sim_cluster::options::{
    awaits_an_answer, is_for_addresses, members_of_group, names, needs_units,
};

use crate::rehearsal::advice::{FASTER_CHECKS, SOON, Suggestion};
use crate::rehearsal::troubles::{DEAD_PORT, HANG, Kind, POWER, SERVICE, Service, Watcher, millis};

/// The most services that fail in each way.
const SERVICES_MAX: usize = 4;
/// A hang is not simulated if its check needs longer than this to notice.
const HANG_MAX: Duration = Duration::from_secs(300);
const SHORT_INTERVAL: Duration = Duration::from_millis(250);
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the daemon polls a running unit.
const UNIT_INTERVAL: Duration = Duration::from_millis(500);
/// Time for a repaired unit to be started again.
const UNIT_RETRY: Duration = Duration::from_secs(4);
/// The settings that a suggestion about checks replaces.
const CHECK_SETTINGS: [&str; 4] = ["checks", "address-checks", "holder-checks", "address-holder-checks"];

/// The services that stop, the slowest to be noticed first, and then those that hang.
pub(super) fn services(config: &Config) -> Vec<Service> {
    if is_unwatched(config) {
        return vec![Service {
            kind: Kind { name: SERVICE, single: false },
            check: None,
            watcher: Watcher::Check,
            every: 1,
            takes: 0,
        }];
    }
    let service = |name, check: &CheckConfig, notices: Duration| Service {
        // Most checks are not meant to notice a hang, so it does not count for `--at-most`.
        kind: Kind { name, single: name == SERVICE },
        check: Some(check.name.clone()),
        watcher: if config.checks.contains(check) { Watcher::Check } else { Watcher::HolderCheck },
        every: millis(check.every),
        takes: millis(notices.max(check.every.times(check.down_after.max(check.up_after).into()))),
    };
    let stopped = slowest(config, time_to_notice_a_stop).into_iter();
    let hung = slowest(config, time_to_notice_a_hang).into_iter();
    let hung = hung.map(|check| (check, time_to_notice_a_hang(check).unwrap_or_default()));
    let unit = |name, address: &AddressConfig| Service {
        kind: Kind { name, single: name == SERVICE },
        check: address.units.last().cloned(),
        watcher: Watcher::Systemd,
        every: millis(UNIT_INTERVAL),
        takes: millis(UNIT_RETRY),
    };
    let mut with_units: Vec<_> = config.addresses.iter().filter(|one| !one.units.is_empty()).collect();
    with_units.dedup_by(|one, other| one.units == other.units);
    stopped
        .map(|check| service(SERVICE, check, Duration::ZERO))
        .chain(with_units.into_iter().take(SERVICES_MAX).map(|address| unit(SERVICE, address)))
        .chain(hung.filter(|(_, time)| *time <= HANG_MAX).map(|(check, time)| service(HANG, check, time)))
        .chain(with_unchecked_units(config).map(|address| unit(HANG, address)))
        .collect()
}

fn is_unwatched(config: &Config) -> bool {
    config.all_checks().next().is_none() && config.addresses.iter().all(|one| one.units.is_empty())
}

/// An address whose units only systemd watches, which does not notice a hang.
fn with_unchecked_units(config: &Config) -> Option<&AddressConfig> {
    config.addresses.iter().find(|one| {
        !one.units.is_empty()
            && members_of_group(config, one.address).all(|member| member.holder_checks.is_empty())
    })
}

/// The check that watches the clients' network.
pub(super) fn gateway(config: &Config) -> Option<Service> {
    let check = config.checks.iter().find(|check| Some(&*check.name) == gateway_check(config))?;
    Some(Service {
        kind: Kind { name: DEAD_PORT, single: true },
        check: Some(check.name.clone()),
        watcher: Watcher::Check,
        every: millis(check.every),
        takes: millis(check.every.times(check.down_after.max(check.up_after).into())),
    })
}

/// Such a check, if there is none.
pub(super) fn missing_gateway(config: &Config) -> Option<Suggestion> {
    let mut checks: Vec<_> = config.checks.iter().map(CheckConfig::scenario_words).collect();
    checks.push("gateway if-down=serve-last".into());
    let what = "a `[[check]]` named `gateway` that pings the gateway";
    gateway(config).is_none().then(|| Suggestion::new(what, &[DEAD_PORT], &[("checks", &checks.join(", "))]))
}

/// For each address, the check with the longest `time` among those that count for it; the slowest first.
fn slowest<T: Ord>(config: &Config, time: fn(&CheckConfig) -> T) -> Vec<&CheckConfig> {
    let of_addresses = config.addresses.iter().filter_map(|address| {
        let counts =
            |check: &&CheckConfig| names(address, &check.name) || !is_for_addresses(config, &check.name);
        config.all_checks().filter(counts).max_by_key(|check| time(check))
    });
    let mut all: Vec<_> = of_addresses.collect();
    all.sort_by(|one, other| (time(other), &one.name).cmp(&(time(one), &other.name)));
    all.dedup_by(|one, other| one.name == other.name);
    all.truncate(SERVICES_MAX);
    all
}

/// The exit of a process is its check's first failure.
fn time_to_notice_a_stop(check: &CheckConfig) -> Duration {
    let at_once = u32::from(check.probe.watches_process());
    check.every.times((check.down_after - at_once).into())
}

/// A run begins only when the one before has timed out.
fn time_to_notice_a_hang(check: &CheckConfig) -> Option<Duration> {
    let later_runs = check.every.max(check.timeout).times((check.down_after - 1).into());
    (awaits_an_answer(check) && !check.invert).then(|| check.every + check.timeout + later_runs)
}

/// Changes to the checks that may shorten the downtime.
pub(super) fn suggestions(config: &Config) -> Vec<Suggestion> {
    if is_unwatched(config) {
        return vec![Suggestion::new("a `[[check]]` of the service", &[SERVICE], &[("checks", "service")])];
    }
    if config.checks.iter().any(|check| needs_units(&check.probe)) {
        return vec![only_on_holder(config)];
    }
    let is_slow = |check: &CheckConfig| time_to_notice_a_stop(check) > SOON;
    let defaults = |check: &mut CheckConfig| (check.every, check.down_after) = (Duration::from_secs(1), 2);
    let interval = changed(config, FASTER_CHECKS, &[SERVICE], is_slow, defaults).or_else(|| {
        let is_meant = |check: &CheckConfig| check.every > SHORT_INTERVAL;
        changed(config, "`every = \"250ms\"`", &[SERVICE], is_meant, |check| check.every = SHORT_INTERVAL)
    });
    let at_once = |check: &mut CheckConfig| check.down_after = 1;
    let failures = changed(config, "`down-after = 1`", &[SERVICE], |check| check.down_after > 1, at_once);
    let waits_long = |check: &CheckConfig| awaits_an_answer(check) && check.timeout > SHORT_TIMEOUT;
    let timeout =
        changed(config, "`timeout = \"1s\"`", &[HANG], waits_long, |check| check.timeout = SHORT_TIMEOUT);
    [interval, failures, timeout, missing_request(config)].into_iter().flatten().collect()
}

/// A change to each check that is meant; none if there is no such check.
fn changed(
    config: &Config,
    what: &'static str,
    against: &'static [&'static str],
    is_meant: impl Fn(&CheckConfig) -> bool,
    change: impl Fn(&mut CheckConfig),
) -> Option<Suggestion> {
    let meant: Vec<_> =
        config.all_checks().filter(|check| is_meant(check)).map(|check| &*check.name).collect();
    let place = match meant[..] {
        [] => return None,
        [one] => format!(" in check {one}"),
        [_, _] | [_, _, _] => format!(" in checks {}", meant.join(", ")),
        _ => format!(" in {} checks", meant.len()),
    };
    let mut new = config.clone();
    new.all_checks_mut().filter(|check| meant.contains(&&*check.name)).for_each(change);
    Some(Suggestion { place, ..with_checks_of(&new, what, against) })
}

/// The repair of the checks that wait for units.
fn only_on_holder(config: &Config) -> Suggestion {
    let waiting = config.checks.iter().filter(|check| needs_units(&check.probe));
    let names: Vec<_> = waiting.map(|check| check.name.as_str()).collect();
    let mut new = config.clone();
    for name in &names {
        new.run_only_on_holder(name, None);
    }
    let mut suggestion = with_checks_of(&new, "`only-on-holder = true`", &[POWER]);
    suggestion.place = format!(" in check {}", names.join(", "));
    suggestion.settings.push(("checks-need-units", "none".to_owned()));
    suggestion
}

/// A check that waits for an answer, if some address has none.
fn missing_request(config: &Config) -> Option<Suggestion> {
    let is_blind = |check: &&CheckConfig| time_to_notice_a_hang(check).is_none();
    if !slowest(config, time_to_notice_a_hang).iter().any(is_blind) && with_unchecked_units(config).is_none()
    {
        return None;
    }
    let mut name = "request".to_owned();
    while config.all_checks().any(|check| check.name == name) {
        name.push('_');
    }
    let mut new = config.clone();
    new.checks.push(CheckConfig::new(name.clone(), Probe::Command(String::new())));
    let mut what = "a `[[check]]` that sends a request: `http` or `command`";
    // An ordinary check of such a service would be down on every standby.
    if config.addresses.iter().any(|one| !one.units.is_empty() || !one.holder_checks.is_empty()) {
        new.run_only_on_holder(&name, None);
        what = "a `[[check]]` with `only-on-holder = true` that sends a request";
    }
    Some(with_checks_of(&new, what, &[HANG]))
}

fn with_checks_of(config: &Config, what: &'static str, against: &'static [&'static str]) -> Suggestion {
    let translated = config.scenario_settings(&config.nodes, usize::MAX);
    Suggestion::new(what, against, &CHECK_SETTINGS.map(|name| (name, translated.get(name).unwrap_or("none"))))
}
