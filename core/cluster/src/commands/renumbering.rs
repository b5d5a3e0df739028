//! What a reload does when the file has another node address for this host.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::reader::Reader;

use crate::api::config::Config;
use crate::settings::Settings;

/// A file names this host by another node address than the one that its daemon runs with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Renumbering {
    /// The address that the daemon runs with.
    pub from: IpAddr,
    to: IpAddr,
}

impl Renumbering {
    /// `in_file` is this host's address among the file's nodes. A host without one is being removed instead.
    #[must_use]
    pub fn of(running: IpAddr, in_file: Option<IpAddr>, file: &Config) -> Option<Self> {
        in_file.filter(|_| !file.nodes.contains(&running)).map(|to| Self { from: running, to })
    }

    /// Why a cluster of the `current` nodes must not load this file: the restarts would leave no majority that could
    /// give the new addresses their votes.
    #[must_use]
    pub fn refusal(self, current: &[IpAddr], file: &Config) -> Option<String> {
        let remedy = match current.len() {
            _ if !current.contains(&self.from) || current.iter().any(|node| file.nodes.contains(node)) => {
                return None;
            }
            1 => {
                "a single node cannot reload that (expected a restart instead, without `new-cluster = false`)"
            }
            2 => {
                "a pair cannot replace both nodes at once (expected one new address, a reload on both hosts and a \
                  restart, one host at a time)"
            }
            _ => return None,
        };
        Some(format!("this host's node address has changed from {} to {}, and {remedy}", self.from, self.to))
    }

    /// What has changed, and what the operator must do.
    #[must_use]
    pub fn describe(self, reader: Reader<'_>) -> String {
        let Self { from, to } = self;
        let status = reader.command("status");
        format!(
            "this host's node address has changed from {from} to {to}, which requires a restart: reload on all hosts \
             first, then restart one host at a time, and after this one wait until {status} shows a majority \
             and no longer lists {from}"
        )
    }
}

/// Adapts a reloaded file to the address that this node runs with, or rejects it.
pub(crate) fn adapt(mut config: Box<Config>, settings: &Settings) -> Result<Box<Config>, Vec<String>> {
    let own = settings.endpoint.ip();
    if let Some(change) = Renumbering::of(own, config.host.node, &config) {
        if let Some(why) = change.refusal(&settings.config.nodes, &config) {
            return Err([format!("{}: {why}", config.file)].into());
        }
        config.host.needs_restart.push(change.describe(settings.reader()));
    }
    // A renumbered host serves under its old address until it is restarted.
    if let Some(new) = config.host.node.filter(|new| *new != own) {
        for address in config.addresses.iter_mut().filter(|address| address.nodes.contains(&new)) {
            address.nodes.push(own);
        }
    }
    // A named instance has no fence, so it stays a witness while it is removed or renumbered.
    if config.host.instance.is_some() && !config.witnesses.contains(&own) {
        config.witnesses.push(own);
    }
    Ok(config)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::config::AddressConfig;
    use crate::api::startup::Startup;

    fn node(last: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, last])
    }

    fn file(nodes: &[u8], this_host: Option<u8>) -> Config {
        let mut config = Config { nodes: nodes.iter().copied().map(node).collect(), ..Config::default() };
        config.host.node = this_host.map(node);
        config
    }

    /// Node 1 of the `current` nodes reloads.
    fn reload(current: &[u8], new: Config) -> Result<Box<Config>, Vec<String>> {
        adapt(new.into(), &Settings::new(&Startup::new(node(1), file(current, None))))
    }

    #[test]
    fn renumbering_is_refused_only_if_no_majority_would_remain() {
        assert!(reload(&[1], file(&[11], Some(11))).unwrap_err()[0].contains("a single node"));
        assert!(reload(&[1, 2], file(&[11, 12], Some(11))).unwrap_err()[0].contains("a pair"));
        reload(&[1, 2], file(&[11, 2], Some(11))).unwrap();
        reload(&[11, 2], file(&[21, 22], Some(21))).unwrap();
        reload(&[1, 2, 3], file(&[11, 12, 13], Some(11))).unwrap();
    }

    #[test]
    fn a_renumbered_host_keeps_its_addresses_until_the_restart() {
        let mut new = file(&[11, 2], Some(11));
        for server in [11, 2] {
            let mut address = AddressConfig::new(node(100 + server), 24, Vec::new());
            address.nodes.push(node(server));
            new.addresses.push(address);
        }
        let adapted = reload(&[1, 2], new).unwrap();
        assert!(adapted.addresses_for(node(1)).map(|one| one.address).eq([node(111)]));
        assert!(adapted.host.needs_restart[0].contains("from 10.0.0.1 to 10.0.0.11"));
    }

    #[test]
    fn a_removed_host_keeps_its_file_unless_it_must_stay_a_witness() {
        let mut new = file(&[2, 3], None);
        assert_eq!(*reload(&[1, 2, 3], new.clone()).unwrap(), new);
        new.host.instance = Some("web".into());
        assert_eq!(reload(&[1, 2, 3], new).unwrap().witnesses, [node(1)]);
    }
}
