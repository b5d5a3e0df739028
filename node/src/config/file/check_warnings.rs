//! Finds checks that test a floating address whose placement depends on them.

use std::net::IpAddr;

use standin_cluster::Probe;

use super::servers::{Server, Url};
use super::{Check, ClusterFile, IfDown, check_commands};

impl ClusterFile {
    /// A line for each such check, as far as the file shows it: no name is resolved.
    pub(crate) fn floating_target_warnings(&self) -> Vec<String> {
        self.checks
            .iter()
            .filter_map(|check| self.floating_target_warning(check, &written_in(&check.test.to_probe())))
            .collect()
    }

    /// The line for a check that tests these addresses.
    pub(crate) fn floating_target_warning(&self, check: &Check, targets: &[IpAddr]) -> Option<String> {
        if check.only_on_holder {
            return None;
        }

        // One address may well depend on another.
        let name = &check.name;
        let own = self.addresses.iter().find(|address| {
            targets.contains(&address.public.address)
                && (self.counts_for_node(check) || self.group_of(address).any(|member| member.names(check)))
        })?;
        let recovers = check.if_down == IfDown::ServeLast
            || check.invert
            || self.group_of(own).any(|member| member.names(check) && !member.checks.contains(name));
        let effect = match recovers {
            true => "every node tests the holder's service instead of its own",
            false => "it cannot pass again once no node serves that address",
        };
        Some(format!(
            "check {name} tests the floating address {} itself, so {effect} (expected an address of this host, such as \
             127.0.0.1)",
            own.public.address
        ))
    }
}

pub(crate) fn server(probe: &Probe) -> Option<Server> {
    if let Probe::Http(http) = probe {
        return Some(Url::parse(&http.url).ok()?.server);
    }
    let Probe::Tcp(text) = probe else { return None };
    Server::parse(text, None).ok()
}

fn written_in(probe: &Probe) -> Vec<IpAddr> {
    let Some(program) = check_commands::of_probe(probe) else {
        return server(probe).and_then(|server| server.host.parse().ok()).into_iter().collect();
    };
    // Such a command asks whether this host has the address, or uses it only as a name.
    let words = check_commands::words(&program);
    if ["ip", "Host:", "--resolve", "--connect-to"].iter().any(|word| words.contains(word)) {
        return Vec::new();
    }
    let is_separator = |letter: char| !letter.is_ascii_alphanumeric() && !".:".contains(letter);
    let address =
        |word: &str| word.parse().ok().or_else(|| word.split(':').find_map(|part| part.parse().ok()));
    program.words.iter().flat_map(|text| text.split(is_separator)).filter_map(address).collect()
}
