//! Health checks in a rehearsal: which services fail, and which changes to the checks are tried.

use standin_core::cluster::{CheckConfig, Config};
use standin_core::time::Duration;
use standin_sim_cluster::compat::leases_only;
use standin_sim_cluster::options::{awaits_an_answer, is_for_addresses, names};

use crate::rehearsal::advice::{FASTER_CHECKS, SOON, Suggestion};
use crate::rehearsal::troubles::{DEAD_PORT, HANG, Kind, SERVICE, Service, millis};

/// The most services that fail in each way.
const SERVICES_MAX: usize = 4;
/// A hang is not simulated if its check needs longer than this to notice.
const HANG_MAX: Duration = Duration::from_secs(300);
const SHORT_INTERVAL: Duration = Duration::from_millis(250);
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The services that stop, the slowest to be noticed first, and then those that hang.
pub(super) fn services(config: &Config) -> Vec<Service> {
    if config.checks.is_empty() {
        return vec![Service {
            kind: Kind { name: SERVICE, single: false },
            check: None,
            every: 1,
            takes: 0,
        }];
    }
    let service = |name, check: &CheckConfig, notices: Duration| Service {
        // Most checks are not meant to notice a hang, so it does not count for `--at-most`.
        kind: Kind { name, single: name == SERVICE },
        check: Some(check.name.clone()),
        every: millis(check.every),
        takes: millis(notices.max(check.every.times(check.down_after.max(check.up_after).into()))),
    };
    let stopped = slowest(config, time_to_notice_a_stop).into_iter();
    let hung = slowest(config, time_to_notice_a_hang).into_iter();
    let hung = hung.map(|check| (check, time_to_notice_a_hang(check).unwrap_or_default()));
    stopped
        .map(|check| service(SERVICE, check, Duration::ZERO))
        .chain(hung.filter(|(_, time)| *time <= HANG_MAX).map(|(check, time)| service(HANG, check, time)))
        .collect()
}

/// The check that watches the clients' network. Only its name can tell.
pub(super) fn gateway(config: &Config) -> Option<Service> {
    let check = config.checks.iter().find(|check| check.name.contains("gateway"))?;
    Some(Service {
        kind: Kind { name: DEAD_PORT, single: true },
        check: Some(check.name.clone()),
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
        own_checks(config).filter(counts).max_by_key(|check| time(check))
    });
    let mut all: Vec<_> = of_addresses.collect();
    all.sort_by(|one, other| (time(other), &one.name).cmp(&(time(one), &other.name)));
    all.dedup_by(|one, other| one.name == other.name);
    all.truncate(SERVICES_MAX);
    all
}

/// Without the checks that stand for the event `monitor`.
fn own_checks(config: &Config) -> impl Iterator<Item = &CheckConfig> {
    config.checks.iter().filter(|check| !leases_only::is_monitor(&config.checks, &check.name))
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
    if config.checks.is_empty() {
        return vec![Suggestion::new("a `[[check]]` of the service", &[SERVICE], &[("checks", "service")])];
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
        own_checks(config).filter(|check| is_meant(check)).map(|check| &*check.name).collect();
    let place = match meant[..] {
        [] => return None,
        [one] => format!(" in check {one}"),
        [_, _] | [_, _, _] => format!(" in checks {}", meant.join(", ")),
        _ => format!(" in {} checks", meant.len()),
    };
    let mut checks = config.checks.clone();
    checks.iter_mut().filter(|check| meant.contains(&&*check.name)).for_each(change);
    Some(Suggestion { place, ..Suggestion::new(what, against, &[("checks", &in_words(&checks))]) })
}

/// A check that waits for an answer, if some address has none.
fn missing_request(config: &Config) -> Option<Suggestion> {
    let is_blind = |check: &&CheckConfig| time_to_notice_a_hang(check).is_none();
    slowest(config, time_to_notice_a_hang).iter().any(is_blind).then(|| {
        let mut name = "request".to_owned();
        while config.checks.iter().any(|check| check.name == name) {
            name.push('_');
        }
        let checks = format!("{}, {name}", in_words(&config.checks));
        Suggestion::new(
            "a `[[check]]` that sends a request: `http` or `command`",
            &[HANG],
            &[("checks", &checks)],
        )
    })
}

/// The value of the option `checks`.
fn in_words(checks: &[CheckConfig]) -> String {
    checks.iter().map(CheckConfig::scenario_words).collect::<Vec<_>>().join(", ")
}
