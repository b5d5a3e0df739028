//! What the hosts of the history are called, and which numbers they have.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_cluster::{CauseNode, HostName, Status};

use crate::command::read_timeout::read_config;
use crate::os::instance;

/// A host as a record gives it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Host {
    /// By its own address.
    Address(IpAddr),
    /// By its number, in a record that has nothing else.
    Number(u32),
}

/// The present names and numbers of hosts.
#[derive(Default)]
pub(super) struct Hosts {
    names: BTreeMap<IpAddr, HostName>,
    /// Empty without a daemon.
    members: BTreeMap<u32, IpAddr>,
}

impl Hosts {
    /// Without a daemon, the names come from the configuration, if this user may read it.
    pub(super) fn new(cluster: Option<&Status>) -> Self {
        let Some(cluster) = cluster else {
            let names = read_config(instance::config_file()).map_or_default(|file| file.names);
            return Self { names, members: BTreeMap::new() };
        };

        let mut hosts = Self::default();
        for node in &cluster.nodes {
            hosts.members.insert(node.number, node.address);
            hosts.names.extend(node.host_name.map(|name| (node.address, name)));
        }
        hosts
    }

    /// The one way in which a host is shown: by its name, or else by its address.
    pub(super) fn show(&self, host: Host) -> String {
        match (self.name(host), host) {
            (Some(name), _) => name.to_string(),
            (None, Host::Address(address)) => address.to_string(),
            (None, Host::Number(number)) => {
                self.members.get(&number).map_or_else(|| format!("node {number}"), IpAddr::to_string)
            }
        }
    }

    /// The same for a node that a cause names.
    pub(super) fn show_in_cause(&self, node: &CauseNode) -> String {
        match node {
            CauseNode::Host { address, .. } => self.show(Host::Address(*address)),
            CauseNode::Unlisted { .. } => node.to_string(),
        }
    }

    pub(super) fn name(&self, host: Host) -> Option<HostName> {
        let address = match &host {
            Host::Address(address) => address,
            Host::Number(number) => self.members.get(number)?,
        };
        self.names.get(address).copied()
    }

    /// None for a host that is no member now.
    pub(super) fn number(&self, host: Host) -> Option<u32> {
        match host {
            Host::Address(address) => {
                self.members.iter().find(|(_, member)| **member == address).map(|(number, _)| *number)
            }
            Host::Number(number) => Some(number),
        }
    }
}

impl Host {
    pub(super) const fn address(self) -> Option<IpAddr> {
        match self {
            Self::Address(address) => Some(address),
            Self::Number(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use standin_cluster::NodeStatus;

    use super::*;

    #[test]
    fn a_host_that_has_left_has_neither_a_name_nor_a_number() {
        let [left, stayed] = [1, 2].map(|host| IpAddr::from([10, 0, 0, host]));
        let mut cluster = Status::default();
        cluster.nodes.push(NodeStatus::new(0, stayed));
        cluster.nodes[0].host_name = HostName::new("web2").ok();

        let hosts = Hosts::new(Some(&cluster));

        let both = [left, stayed].map(Host::Address);
        assert_eq!(both.map(|host| hosts.show(host)), ["10.0.0.1", "web2"]);
        assert_eq!(both.map(|host| hosts.number(host)), [None, Some(0)]);
    }
}
