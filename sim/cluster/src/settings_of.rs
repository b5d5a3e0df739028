//! A real cluster's configuration as the settings of a scenario: the reverse of `options`.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_cluster::{AddressConfig, Config};

use super::options::{HOOKS, check_in_words};

/// The settings for these hosts, with no more than so many of the addresses.
pub fn settings(config: &Config, hosts: &[IpAddr], addresses_max: usize) -> Vec<(&'static str, String)> {
    let addresses = &config.addresses[..config.addresses.len().min(addresses_max)];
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
    let hooks = &config.hooks;
    let commands =
        [&hooks.address_up, &hooks.address_down, &hooks.start, &hooks.fit, &hooks.unfit, &hooks.node_lost];
    let claims = those(&|one| one.claim.is_some());
    let only_if = |is_wanted: bool, value: String| if is_wanted { value } else { String::new() };
    let has_claims = !claims.is_empty();
    let all = [
        ("node-addresses", joined(hosts, ",")),
        (
            "nodes",
            only_if(
                config.nodes != hosts,
                joined(config.nodes.iter().filter_map(number).map(|host| format!("n{host}")), " "),
            ),
        ),
        ("witnesses", numbers(&config.witnesses, ",")),
        ("timing", config.timing.to_string()),
        ("fence", config.fence.map(|fence| fence.name().to_owned()).unwrap_or_default()),
        ("vips", if addresses.is_empty() { "0".into() } else { each("/", &|one| one.prefix.to_string()) }),
        ("prefer", each("@", &|one| numbers(&one.prefer, "+"))),
        ("groups", joined(groups.values().map(|members| joined(members, "+")), ",")),
        ("return-home", config.return_home.to_string()),
        ("return-home-after", only_if(config.return_home, config.return_home_after.to_string())),
        ("checks", joined(config.checks.iter().map(check_in_words), ", ")),
        ("address-checks", each(" ", &|one| one.checks.join(" "))),
        (
            "priority",
            each(" ", &|one| {
                joined(
                    one.priority.iter().filter_map(|(node, base)| Some(format!("n{}={base}", number(node)?))),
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
                HOOKS.iter().zip(commands).filter(|(_, command)| command.is_some()).map(|(name, _)| name),
                ",",
            ),
        ),
        ("claims", claims),
        ("claim-timeout", only_if(has_claims, config.claims.timeout.to_string())),
        ("claim-verify-every", only_if(has_claims, config.claims.verify_every.to_string())),
        ("claims-at-once", only_if(has_claims, config.claims.at_once.to_string())),
    ];
    all.into_iter().filter(|(_, value)| !value.is_empty()).collect()
}

fn joined(all: impl IntoIterator<Item = impl ToString>, between: &str) -> String {
    all.into_iter().map(|one| one.to_string()).collect::<Vec<_>>().join(between)
}

#[cfg(test)]
mod tests {
    use standin_sim_engine::plan::Setup;

    use super::super::settings::Layout;
    use super::*;

    #[test]
    fn settings_give_the_configuration_that_they_were_made_of() {
        let layout = |settings: Vec<(&str, String)>| {
            let settings = settings.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
            Layout::new(&Setup { seed: 1, nodes: 4, settings, plant: None }).unwrap()
        };
        let given = [
            ("nodes", "n2 n0 n1"),
            ("witnesses", "n1"),
            ("timing", "100ms"),
            ("fence", "guard"),
            ("vips", "3+1"),
            ("prefer", "10.1.0.10@2+0"),
            ("groups", "10.1.0.11+10.1.0.12"),
            ("return-home", "true"),
            ("return-home-after", "90s"),
            ("checks", "web tcp every=2s, db invert"),
            ("address-checks", "10.1.0.10 db web"),
            ("priority", "10.1.0.10 n0=150 n2=90"),
            ("weights", "10.1.0.10 web=-20"),
            ("no-preempt", "10.1.0.10"),
            ("hooks", "fit,node-lost"),
            ("claims", "10.1.0.10"),
            ("claims-at-once", "3"),
        ];
        let original = layout(given.map(|(name, value)| (name, value.to_owned())).into());
        assert_eq!(layout(settings(&original.files[0], &original.hosts, 10)).files[0], original.files[0]);
    }
}
