//! A configuration as the settings of a scenario, for rehearsals and for scenarios made from incidents.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::net::IpAddr;

use super::config::{AddressConfig, CheckConfig, Config, HookConfig, Probe};

impl Config {
    /// The settings for these hosts and the first `addresses_max` addresses. Empty settings are left out.
    #[doc(hidden, alias = "internal")]
    #[must_use]
    pub fn scenario_settings(&self, hosts: &[IpAddr], addresses_max: usize) -> Vec<(&'static str, String)> {
        let addresses = &self.addresses[..self.addresses.len().min(addresses_max)];
        let number = |node: &IpAddr| hosts.iter().position(|host| host == node);
        let numbers = |nodes: &[IpAddr], between| joined(nodes.iter().filter_map(number), between);
        // For each address that has any such words.
        let each = |between: &str, words: &dyn Fn(&AddressConfig) -> String| {
            let all =
                addresses.iter().map(|one| (one.address, words(one))).filter(|(_, words)| !words.is_empty());
            joined(all.map(|(address, words)| format!("{address}{between}{words}")), ",")
        };
        let those = |is_meant: &dyn Fn(&AddressConfig) -> bool| {
            joined(addresses.iter().filter(|one| is_meant(one)).map(|one| one.address), ",")
        };
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (group, address) in addresses.iter().filter_map(|one| Some((one.group.as_ref()?, one.address))) {
            groups.entry(group).or_default().push(address);
        }
        let hooks = &self.hooks;
        let commands = [
            &hooks.address_up,
            &hooks.address_down,
            &hooks.start,
            &hooks.fit,
            &hooks.unfit,
            &hooks.node_lost,
        ];
        let claims = those(&|one| one.claim.is_some());
        let only_if = |is_wanted: bool, value: String| if is_wanted { value } else { String::new() };
        let has_claims = !claims.is_empty();
        let all = [
            ("node-addresses", joined(hosts, ",")),
            (
                "nodes",
                only_if(
                    self.nodes != hosts,
                    joined(self.nodes.iter().filter_map(number).map(|host| format!("n{host}")), " "),
                ),
            ),
            ("witnesses", numbers(&self.witnesses, ",")),
            ("timing", self.timing.to_string()),
            ("fence", self.fence.map(|fence| fence.name().to_owned()).unwrap_or_default()),
            (
                "vips",
                if addresses.is_empty() { "0".into() } else { each("/", &|one| one.prefix.to_string()) },
            ),
            ("address-nodes", each("@", &|one| numbers(&one.nodes, "+"))),
            ("prefer", each("@", &|one| numbers(&one.prefer, "+"))),
            ("groups", joined(groups.values().map(|members| joined(members, "+")), ",")),
            ("return-home", self.return_home.to_string()),
            ("return-home-after", only_if(self.return_home, self.return_home_after.to_string())),
            ("checks", joined(self.checks.iter().map(CheckConfig::scenario_words), ", ")),
            ("address-checks", each(" ", &|one| one.checks.join(" "))),
            (
                "priority",
                each(" ", &|one| {
                    joined(
                        one.priority
                            .iter()
                            .filter_map(|(node, base)| Some(format!("n{}={base}", number(node)?))),
                        " ",
                    )
                }),
            ),
            (
                "weights",
                each(" ", &|one| {
                    joined(one.weights.iter().map(|(check, weight)| format!("{check}={weight}")), " ")
                }),
            ),
            ("no-preempt", those(&|one| !one.preempt)),
            (
                "hooks",
                joined(
                    HookConfig::NAMES
                        .iter()
                        .zip(commands)
                        .filter(|(_, command)| command.is_some())
                        .map(|(name, _)| name),
                    ",",
                ),
            ),
            ("beacons", only_if(!self.beacons, "false".into())),
            (
                "address-hooks",
                those(&|one| {
                    hooks.own_up.contains_key(&one.address) || hooks.own_down.contains_key(&one.address)
                }),
            ),
            (
                "hooks-at-once",
                only_if(hooks.at_once != HookConfig::default().at_once, hooks.at_once.to_string()),
            ),
            ("claims", claims),
            ("claim-timeout", only_if(has_claims, self.claims.timeout.to_string())),
            ("claim-verify-every", only_if(has_claims, self.claims.verify_every.to_string())),
            (
                "claim-verify-after-move",
                only_if(
                    has_claims && self.claims.spacing().is_some(),
                    self.claims.verify_after_move.to_string(),
                ),
            ),
            ("claims-at-once", only_if(has_claims, self.claims.at_once.to_string())),
        ];
        all.into_iter().filter(|(_, value)| !value.is_empty()).collect()
    }
}

impl CheckConfig {
    /// The check as the setting `checks` takes it.
    #[doc(hidden, alias = "internal")]
    #[must_use]
    pub fn scenario_words(&self) -> String {
        let Self { name, probe, serve_last, every, timeout, down_after, up_after, .. } = self;
        let kind = match () {
            () if probe.watches_process() => " process",
            () if matches!(probe, Probe::Tcp(_)) => " tcp",
            () if matches!(probe, Probe::File(_)) => " file",
            () => "",
        };
        let last = if *serve_last { " if-down=serve-last" } else { "" };
        let invert = if self.invert { " invert" } else { "" };
        format!(
            "{name}{kind}{last} every={every} timeout={timeout} down-after={down_after} up-after={up_after}{invert}"
        )
    }
}

impl HookConfig {
    /// The names of the hooks in a scenario.
    #[doc(hidden, alias = "internal")]
    pub const NAMES: [&'static str; 6] = ["address-up", "address-down", "start", "fit", "unfit", "node-lost"];
}

fn joined(all: impl IntoIterator<Item = impl ToString>, between: &str) -> String {
    all.into_iter().map(|one| one.to_string()).collect::<Vec<_>>().join(between)
}
