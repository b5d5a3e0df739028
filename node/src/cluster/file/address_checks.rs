//! The checks and scores of single addresses, as the file specifies them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_cluster::{Alarm, Config};
use standin_core::time::Duration;

use super::{Address, ClusterFile};

/// What one `[[address]]` asks of a node beyond its health.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct AddressChecks {
    /// The option `checks`.
    pub required: Vec<String>,
    /// The option `priority`.
    pub priority: BTreeMap<IpAddr, u8>,
    /// The option `weights`.
    pub weights: BTreeMap<String, i16>,
    /// The option `preempt`, if it is set.
    pub preempt: Option<bool>,
    /// The option `units`, each with its line.
    pub units: Vec<(String, usize)>,
    /// The option `stop-timeout`, if it is set.
    pub stop_timeout: Option<Duration>,
    /// The option `start-timeout`, if it is set.
    pub start_timeout: Option<Duration>,
}

/// How the results of one `[[check]]` count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CheckOptions {
    /// The option `invert`.
    pub invert: bool,
    /// The option `alarm`.
    pub alarm: Alarm,
    /// Whether the file sets `alarm`.
    pub alarm_is_explicit: bool,
    /// The option `role`.
    pub role: bool,
    /// Whether the file says `any-namespace = false`.
    pub host_namespace_only: bool,
    /// The option `only-on-holder`.
    pub only_on_holder: bool,
    /// The option `start-within`, if it is set.
    pub start_within: Option<Duration>,
}

impl ClusterFile {
    /// The options of each address of this one's group, or its own if it has no group.
    pub(super) fn checks_of_group(&self, of: &Address) -> impl Iterator<Item = (IpAddr, &AddressChecks)> {
        let members = self.addresses.iter().filter(move |one| {
            one.public.address == of.public.address || of.group.is_some() && one.group == of.group
        });
        members.filter_map(|one| Some((one.public.address, self.address_checks.get(&one.public.address)?)))
    }

    /// The first address of each section, for warnings that would otherwise repeat for a whole range.
    pub(in crate::cluster) fn first_addresses(&self) -> impl Iterator<Item = &Address> {
        self.addresses.chunk_by(|one, next| one.line == next.line).map(|all| &all[0])
    }

    pub(super) fn add_address_checks(&self, config: &mut Config) {
        for one in &mut config.addresses {
            if let Some(AddressChecks {
                required,
                priority,
                weights,
                preempt,
                units,
                stop_timeout,
                start_timeout,
            }) = self.address_checks.get(&one.address).cloned()
            {
                (one.checks, one.priority, one.weights) = (required, priority, weights);
                one.preempt = preempt.unwrap_or(true);
                one.units = units.into_iter().map(|(name, _)| name).collect();
                one.start_timeout = start_timeout;
                one.stop_timeout = stop_timeout.unwrap_or(one.stop_timeout);
            }
        }
        for check in &mut config.checks {
            let options = self.check_options.get(&check.name).copied().unwrap_or_default();
            (check.invert, check.alarm) = (options.invert, options.alarm);
            check.alarm_is_explicit = options.alarm_is_explicit;
            check.role = options.role;
        }
        for check in self.checks.iter().filter(|check| self.is_only_on_holder(&check.name)) {
            config.run_only_on_holder(&check.name, self.check_options[&check.name].start_within);
        }
    }

    pub(super) fn is_only_on_holder(&self, check: &str) -> bool {
        self.check_options.get(check).is_some_and(|options| options.only_on_holder)
    }

    /// The options that have no effect.
    pub(super) fn address_check_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for one in self.first_addresses() {
            let has_scores = |(_, it): (_, &AddressChecks)| !it.priority.is_empty() || !it.weights.is_empty();
            let own = self.address_checks.get(&one.public.address);
            if own.is_some_and(|own| own.preempt == Some(false)) && !self.checks_of_group(one).any(has_scores)
            {
                warnings.push(format!(
                    "`preempt` has no effect on {} (expected `priority` or `weights` beside it)",
                    one.public.address
                ));
            }
        }
        for (name, options) in &self.check_options {
            let names = |it: &AddressChecks| it.required.contains(name) || it.weights.contains_key(name);
            let set = [("alarm", options.alarm == Alarm::Never), ("role", options.role)];
            for (option, _) in
                set.iter().filter(|(_, is_set)| *is_set && !self.address_checks.values().any(names))
            {
                warnings.push(format!(
                    "`{option}` has no effect on check {name}, which counts for the whole node (expected its name in \
                     `checks` or `weights` of an address)"
                ));
            }
        }
        warnings
    }
}
