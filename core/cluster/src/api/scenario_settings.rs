//! A configuration as the settings of a scenario, for rehearsals and for scenarios made from incidents.
//!
//! Every struct is destructured without `..`, so a new option does not compile until it is translated, or listed as not
//! simulated. Commands are not translated, since a simulated host runs none.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt::Display;
use core::net::IpAddr;

use super::claim_types::ClaimOptions;
use super::config::{AddressConfig, Alarm, CheckConfig, Config, HookConfig, Probe};
use super::service_types::HolderCheckConfig;

/// What a scenario needs to simulate a configuration.
#[derive(Clone, Debug, Default)]
pub struct ScenarioSettings {
    /// The name and the value of each `set` line.
    pub settings: Vec<(&'static str, String)>,
    /// The options that the configuration uses and the settings lack, as a report names them.
    pub not_simulated: Vec<&'static str>,
}

impl Config {
    /// The settings for these hosts and the first `addresses_max` addresses.
    #[must_use]
    pub fn scenario_settings(&self, hosts: &[IpAddr], addresses_max: usize) -> ScenarioSettings {
        let Self {
            nodes,
            additional_addresses,
            names,
            witnesses,
            new_cluster,
            beacons,
            port,
            timing,
            fence,
            addresses,
            return_home,
            return_home_after,
            reset_clients,
            keep_connections,
            announcement_rate,
            checks,
            holder_checks,
            hooks,
            claims,
            // These are not options.
            file: _,
            sections: _,
            host: _,
        } = self;
        let addresses = &addresses[..addresses.len().min(addresses_max)];
        let mut out = ScenarioSettings::default();
        out.add("node-addresses", joined(hosts, ","));
        if !names.is_empty() {
            let name = |host: &IpAddr| names.get(host).map_or_else(|| host.to_string(), ToString::to_string);
            out.add("node-names", joined(hosts.iter().map(name), ","));
        }
        if nodes != hosts {
            out.add("nodes", joined(numbers(hosts, nodes).iter().map(|host| format!("n{host}")), " "));
        }
        out.add("witnesses", joined(numbers(hosts, witnesses), ","));
        out.add("second-path", joined(numbers(hosts, additional_addresses.keys()), ","));
        out.omit_if(additional_addresses.values().any(|all| all.len() > 1), "more than two heartbeat paths");
        // Simulated hosts begin with empty disks, so they have to found a cluster.
        out.omit_if(*new_cluster == Some(false), "`new-cluster`");
        if *new_cluster == Some(true) {
            out.add("new-cluster", true);
        }
        out.add_unless_default("beacons", beacons, &true);
        if let Some(port) = port {
            out.add("port", port);
        }
        out.add("timing", timing);
        if let Some(fence) = fence {
            out.add("fence", fence.name());
        }
        out.add("return-home", return_home);
        out.add_unless_default("return-home-after", return_home_after, &Self::default().return_home_after);
        out.add_unless_default("reset-clients", reset_clients, &true);
        out.add_unless_default("keep-connections", keep_connections, &Self::default().keep_connections);
        if let Some(rate) = announcement_rate {
            out.add("announcement-rate", rate);
        }
        out.add("checks", joined(checks.iter().map(CheckConfig::scenario_words), ", "));
        out.add("holder-checks", joined(holder_checks.iter().map(HolderCheckConfig::scenario_words), ", "));
        out.add_addresses(hosts, addresses);
        if !holder_checks.is_empty() && out.get("address-holder-checks").is_none() {
            out.add("address-holder-checks", "none");
        }
        out.add_hooks(hooks, addresses);
        out.add_claim_options(claims);
        out
    }
}

impl ScenarioSettings {
    /// The value of a setting.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.settings.iter().find(|(known, _)| *known == name).map(|(_, value)| value.as_str())
    }

    fn add_addresses(&mut self, hosts: &[IpAddr], addresses: &[AddressConfig]) {
        if addresses.is_empty() {
            return self.add("vips", 0);
        }
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        let mut interface_counts = Vec::new();
        for one in addresses {
            let AddressConfig {
                address,
                prefix,
                interfaces,
                prefer,
                nodes,
                interfaces_differ,
                group,
                routes,
                rules,
                links,
                checks,
                priority,
                weights,
                preempt,
                claim,
                units,
                stop_timeout,
                holder_checks,
                start_timeout,
                watch_router,
            } = one;
            self.add("vips", format!("{address}/{prefix}"));
            interface_counts.push(links.first().map_or(interfaces, |first| &first.interfaces).len());
            self.omit_if(*interfaces_differ, "differences between the hosts' interfaces");
            self.omit_if(!links.is_empty(), "an address on several links");
            if let Some(group) = group {
                groups.entry(group).or_default().push(address);
            }
            let priority = priority.iter().filter_map(|(node, base)| {
                Some(format!("n{}={base}", hosts.iter().position(|host| host == node)?))
            });
            let weights = weights.iter().map(|(check, weight)| format!("{check}={weight}"));
            for (name, separator, words) in [
                ("address-nodes", '@', joined(numbers(hosts, nodes), "+")),
                ("prefer", '@', joined(numbers(hosts, prefer), "+")),
                ("address-checks", ' ', checks.join(" ")),
                ("address-holder-checks", ' ', holder_checks.join(" ")),
                ("priority", ' ', joined(priority, " ")),
                ("weights", ' ', joined(weights, " ")),
            ] {
                if !words.is_empty() {
                    self.add(name, format!("{address}{separator}{words}"));
                }
            }
            if !preempt {
                self.add("no-preempt", address);
            }
            for (name, lines) in [("routes", routes), ("rules", rules), ("units", units)] {
                for line in lines {
                    // An interface's name may contain what separates the parts of a scenario.
                    let line = joined(line.split_whitespace(), " ").replace([',', ';', '#'], "_");
                    self.add(name, format!("{address} {line}"));
                }
            }
            if !units.is_empty() {
                self.add("stop-timeout", format!("{address} {stop_timeout}"));
            }
            if let Some(limit) = start_timeout {
                self.add("start-timeout", format!("{address} {limit}"));
            }
            if let Some(value) = watch_router {
                self.add("watch-router", format!("{address} {value}"));
            }
            if claim.is_some() {
                self.add("claims", address);
            }
        }
        for members in groups.values() {
            self.add("groups", joined(members, "+"));
        }
        // In a scenario all addresses have the same one or two interfaces.
        let simulated = if interface_counts.iter().all(|count| *count > 1) { 2 } else { 1 };
        self.add_unless_default("interfaces", &simulated, &1);
        self.omit_if(interface_counts.iter().any(|count| *count > simulated), "some spare interfaces");
    }

    fn add_hooks(&mut self, hooks: &HookConfig, addresses: &[AddressConfig]) {
        let HookConfig {
            address_up,
            address_down,
            start,
            fit,
            unfit,
            node_lost,
            timeout,
            at_once,
            own_up,
            own_down,
            on_state,
            check_down,
            check_up,
            verdict,
        } = hooks;
        let commands = [address_up, address_down, start, fit, unfit, node_lost];
        for (name, command) in HookConfig::NAMES.iter().zip(commands) {
            if command.is_some() {
                self.add("hooks", name);
            }
        }
        for one in addresses {
            if own_up.contains_key(&one.address) || own_down.contains_key(&one.address) {
                self.add("address-hooks", one.address);
            }
            if on_state.contains_key(&one.address) {
                self.add("state-hooks", one.address);
            }
        }
        self.add_unless_default("check-hooks", &(check_down.is_some() || check_up.is_some()), &false);
        self.add_unless_default("verdict-hook", &verdict.is_some(), &false);
        let default = HookConfig::default();
        self.add_unless_default("hook-timeout", timeout, &default.timeout);
        self.add_unless_default("hooks-at-once", at_once, &default.at_once);
    }

    fn add_claim_options(&mut self, options: &ClaimOptions) {
        let ClaimOptions { timeout, verify_every, verify_after_move, at_once } = options;
        let default = ClaimOptions::default();
        self.add_unless_default("claim-timeout", timeout, &default.timeout);
        self.add_unless_default("claim-verify-every", verify_every, &default.verify_every);
        self.add_unless_default("claim-verify-after-move", verify_after_move, &default.verify_after_move);
        self.add_unless_default("claims-at-once", at_once, &default.at_once);
    }

    fn add_unless_default<T: Display + PartialEq>(&mut self, name: &'static str, value: &T, default: &T) {
        if value != default {
            self.add(name, value);
        }
    }

    /// Adds a setting, or another item to its list. An empty value is ignored.
    pub fn add(&mut self, name: &'static str, value: impl Display) {
        let value = format!("{value}");
        if value.is_empty() {
            return;
        }
        match self.settings.iter_mut().find(|(known, _)| *known == name) {
            Some((_, list)) => list.extend([",", value.as_str()]),
            None => self.settings.push((name, value)),
        }
    }

    /// Lists an option as not simulated if the configuration uses it.
    pub fn omit_if(&mut self, is_used: bool, option: &'static str) {
        if is_used && !self.not_simulated.contains(&option) {
            self.not_simulated.push(option);
        }
    }
}

impl CheckConfig {
    /// The check as the setting `checks` takes it.
    #[must_use]
    pub fn scenario_words(&self) -> String {
        let Self {
            name,
            probe,
            serve_last,
            every,
            timeout,
            down_after,
            up_after,
            invert,
            alarm,
            alarm_is_explicit,
            role,
        } = self;
        let kind = match probe {
            Probe::Process(_) | Probe::ProcessAnywhere(_) => " process",
            Probe::Tcp(_) => " tcp",
            Probe::File(_) => " file",
            Probe::Command(_) | Probe::Program(_) | Probe::Http(_) => "",
        };
        let last = if *serve_last { " if-down=serve-last" } else { "" };
        let invert = if *invert { " invert" } else { "" };
        let alarm = Alarm::NAMES.iter().find(|(_, known)| *alarm_is_explicit && known == alarm);
        let alarm = alarm.map(|(name, _)| format!(" alarm={name}")).unwrap_or_default();
        let role = if *role { " role" } else { "" };
        format!(
            "{name}{kind}{last} every={every} timeout={timeout} down-after={down_after} up-after={up_after}{invert}{alarm}{role}"
        )
    }
}

impl HolderCheckConfig {
    /// The check as the setting `holder-checks` takes it.
    #[must_use]
    pub fn scenario_words(&self) -> String {
        let Self { check, start_within } = self;
        format!("{} start-within={start_within}", check.scenario_words())
    }
}

impl HookConfig {
    /// The names of the hooks in a scenario.
    pub const NAMES: [&'static str; 6] = ["address-up", "address-down", "start", "fit", "unfit", "node-lost"];
}

/// The positions of these nodes among the hosts.
fn numbers<'a>(hosts: &[IpAddr], nodes: impl IntoIterator<Item = &'a IpAddr>) -> Vec<usize> {
    nodes.into_iter().filter_map(|node| hosts.iter().position(|host| host == node)).collect()
}

fn joined(all: impl IntoIterator<Item = impl ToString>, between: &str) -> String {
    all.into_iter().map(|one| one.to_string()).collect::<Vec<_>>().join(between)
}
