//! Which ordinary checks test a service in `units`. Such a check never passes, because the units wait for it.

use standin_cluster::{AddressConfig, CheckConfig, Config, Probe};

use super::ADDRESSES_MAX;

/// What the command line says about checks, by their names.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Declared<'a> {
    /// They pass while no unit runs.
    pub(super) independent: &'a [String],
    /// They test a unit.
    pub(super) dependent: &'a [String],
}

impl Declared<'_> {
    /// Whether an ordinary check tests a unit that waits for it. None if there is no reason to ask.
    pub(super) fn tests_units(self, config: &Config, check: &CheckConfig) -> Option<bool> {
        if self.dependent.contains(&check.name) {
            return waiting(config, check).next().map(|_| true);
        }
        let watches = |unit: &String| watches_unit(&check.probe, unit);
        let file_says_so =
            !is_for_host(config, check) || waiting(config, check).flat_map(|one| &one.units).any(watches);
        may_need_units(config, check).then(|| file_says_so && !self.independent.contains(&check.name))
    }
}

/// Whether some units start only after this check has passed, although it may well test them.
pub(in crate::command) fn may_need_units(config: &Config, check: &CheckConfig) -> bool {
    let tests_something_else = check.serve_last
        || check.invert
        || check.name.contains("gateway")
        || matches!(check.probe, Probe::File(_));
    !tests_something_else && waiting(config, check).next().is_some()
}

fn is_for_host(config: &Config, check: &CheckConfig) -> bool {
    !config
        .addresses
        .iter()
        .any(|one| one.checks.contains(&check.name) || one.weights.contains_key(&check.name))
}

/// The simulated addresses whose units start only after this check has passed.
fn waiting<'c>(config: &'c Config, check: &CheckConfig) -> impl Iterator<Item = &'c AddressConfig> {
    let requiring: Vec<_> = config.addresses.iter().filter(|one| one.checks.contains(&check.name)).collect();
    let is_for_host = is_for_host(config, check);
    config.addresses.iter().take(ADDRESSES_MAX).filter(|one| !one.units.is_empty()).filter(move |one| {
        is_for_host
            || requiring
                .iter()
                .any(|other| other.address == one.address || one.group.is_some() && other.group == one.group)
    })
}

/// Whether a probe names the unit: as its process, or in `systemctl is-active`. Anything less plain would be a guess.
fn watches_unit(probe: &Probe, unit: &str) -> bool {
    let is_unit = |name: &str| name.trim_end_matches(".service") == unit.trim_end_matches(".service");
    let command = match probe {
        Probe::Process(name) | Probe::ProcessAnywhere(name) => return is_unit(name),
        Probe::Command(text) => text.clone(),
        Probe::Program(program) => program.words.join(" "),
        Probe::Http(_) | Probe::Tcp(_) | Probe::File(_) => return false,
    };
    let words: Vec<_> = command.split_whitespace().filter(|word| !word.starts_with('-')).collect();
    matches!(words[..], [program, "is-active" | "status", name]
        if program.rsplit('/').next() == Some("systemctl") && is_unit(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config;

    #[test]
    fn a_check_of_the_whole_host_tests_units_only_if_the_file_or_a_flag_says_so() {
        let name = ["it".to_owned()];
        let none = Declared::default();
        let (independent, dependent) =
            (Declared { independent: &name, ..none }, Declared { dependent: &name, ..none });
        for (of_address, probe, declared, expected) in [
            ("", "http = 'http://127.0.0.1:8404/health'", none, Some(false)),
            ("", "tcp = '127.0.0.1:11211'", dependent, Some(true)),
            ("", "process = 'haproxy'", none, Some(false)),
            ("", "process = 'memcached'", none, Some(true)),
            ("", "process = 'memcached'", independent, Some(false)),
            ("", "command = '/bin/systemctl is-active --quiet memcached'", none, Some(true)),
            ("", "command = 'systemctl is-active haproxy.service'", none, Some(false)),
            ("", "command = 'systemctl is-active memcached || true'", none, Some(false)),
            ("checks = 'it'", "tcp = '127.0.0.1:11211'", none, Some(true)),
            ("checks = 'it'", "tcp = '127.0.0.1:11211'", independent, Some(false)),
            ("weights = { it = 5 }", "tcp = '127.0.0.1:11211'", dependent, None),
        ] {
            let file = format!(
                "nodes = ['10.0.0.1', '10.0.0.2']\n[[address]]\naddress = '10.0.0.10/24'\ninterface = 'eth0'\n\
                 units = ['memcached.service']\n{of_address}\n[[check]]\nname = 'it'\n{probe}\n"
            );
            let config = config::parse(&file).unwrap().to_config();
            assert_eq!(declared.tests_units(&config, &config.checks[0]), expected, "{file}{declared:?}");
        }
    }
}
