//! The options of services that follow an address: units, and checks on the holder.

use std::collections::BTreeSet;

use standin_base::time::Duration;
use standin_cluster::{AddressConfig, Config, FileProbe, HolderCheckConfig, Probe};

use super::{CHECKS_MAX, HOUR, SHORTEST, by_address, check, entry, items, set_lines, time};

/// The probe of a check in `checks-need-units`.
const NEEDS_UNITS: &str = "needs units";

/// Whether a probe tests a unit that starts only after the probe has passed, so that it never does.
pub fn needs_units(probe: &Probe) -> bool {
    matches!(
        probe,
        Probe::Command(text) | Probe::Process(text) | Probe::Tcp(text) | Probe::File(FileProbe { path: text, .. })
            if text == NEEDS_UNITS
    )
}

pub(super) fn set_checks_that_need_units(config: &mut Config, value: &str) -> Option<()> {
    let names: Vec<_> = items(value).collect();
    for check in &mut config.checks {
        let needed_them = needs_units(&check.probe);
        let (Probe::Command(text)
        | Probe::Process(text)
        | Probe::Tcp(text)
        | Probe::File(FileProbe { path: text, .. })) = &mut check.probe
        else {
            continue;
        };
        if names.contains(&check.name.as_str()) {
            NEEDS_UNITS.clone_into(text);
        } else if needed_them {
            text.clone_from(&check.name);
        }
    }
    names.iter().all(|name| config.checks.iter().any(|check| check.name == *name)).then_some(())
}

pub(super) fn set_units(config: &mut Config, value: &str) -> Option<()> {
    let units: BTreeSet<_> = items(value).filter_map(|item| Some(item.split_once(' ')?.1.trim())).collect();
    if units.len() > Config::UNITS_MAX {
        return None;
    }
    set_lines(config, value, |one| &mut one.units)
}

pub(super) fn set_start_timeouts(config: &mut Config, value: &str) -> Option<()> {
    if value == "none" {
        config.addresses.iter_mut().for_each(|one| one.start_timeout = None);
        return Some(());
    }
    set_limits(config, value, HOUR.times(24), |one, limit| one.start_timeout = Some(limit))
}

pub(super) fn set_stop_timeouts(config: &mut Config, value: &str) -> Option<()> {
    set_limits(config, value, Duration::from_secs(600), |one, limit| one.stop_timeout = limit)
}

/// Reads one time for all addresses, or a list of addresses with their times.
fn set_limits(
    config: &mut Config,
    value: &str,
    most: Duration,
    set: fn(&mut AddressConfig, Duration),
) -> Option<()> {
    let limit = |text: &str| time(text.trim(), Duration::from_secs(1)..=most);
    if let Some(limit) = limit(value) {
        config.addresses.iter_mut().for_each(|one| set(one, limit));
        return Some(());
    }
    for item in value.split(',') {
        let (address, text) = item.trim().split_once(' ')?;
        let limit = limit(text)?;
        if let Some(one) = entry(config, address)? {
            set(one, limit);
        }
    }
    Some(())
}

pub(super) fn set_holder_checks(config: &mut Config, value: &str) -> Option<()> {
    config.holder_checks = items(value).map(holder_check).collect::<Option<_>>()?;
    let names: Vec<_> = config.holder_checks.iter().map(|one| one.check.name.clone()).collect();
    if names.len() > CHECKS_MAX {
        return None;
    }
    config.addresses.iter_mut().for_each(|one| one.holder_checks.clone_from(&names));
    Some(())
}

fn holder_check(text: &str) -> Option<HolderCheckConfig> {
    const START_WITHIN: &str = "start-within=";
    let ordinary: Vec<_> = text.split_whitespace().filter(|word| !word.starts_with(START_WITHIN)).collect();
    let mut config = HolderCheckConfig::new(check(&ordinary.join(" "))?);
    for value in text.split_whitespace().filter_map(|word| word.strip_prefix(START_WITHIN)) {
        config.start_within = time(value, SHORTEST..=HOUR)?;
    }
    Some(config)
}

pub(super) fn assign_holder_checks(config: &mut Config, value: &str) -> Option<()> {
    let mut all = by_address(value, |name| {
        let index = config.holder_checks.iter().position(|one| one.check.name == name)?;
        Some((index, name.to_owned()))
    })?;
    for one in &mut config.addresses {
        one.holder_checks = all.remove(&one.address).unwrap_or_default().into_values().collect();
    }
    Some(())
}
