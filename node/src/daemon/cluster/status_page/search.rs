//! Finds the addresses and nodes that a search means, among those of the status and of the history.

use std::collections::BTreeSet;
use std::net::IpAddr;

use standin_cluster::{Account, NodeStatus, Status};

use super::pattern::{self, Pattern};
use super::rows;
use crate::config::words::joined;

/// What can be searched for in one copy of the status.
#[derive(Debug)]
pub(super) struct Index {
    addresses: Vec<Entry>,
    /// A node has an entry for each of its addresses.
    nodes: Vec<Entry>,
}

#[derive(Debug)]
struct Entry {
    /// What a match finds: the virtual IP, or the node's first address.
    found: IpAddr,
    address: IpAddr,
    /// That of the address's group, or of the node. Like `text`, it is in lower case.
    name: Option<String>,
    text: String,
}

/// The result of a search.
#[derive(Debug, Default)]
pub(super) struct Found {
    /// Without those that only a found node serves.
    pub(super) addresses: BTreeSet<IpAddr>,
    pub(super) nodes: BTreeSet<IpAddr>,
}

impl Found {
    /// Whether the search means the addresses of this node. A network that has both addresses and nodes means only the former.
    pub(super) fn means_addresses_of(&self, node: IpAddr) -> bool {
        self.addresses.is_empty() && self.nodes.contains(&node)
    }
}

impl Index {
    pub(super) fn new(status: &Status, account: &Account) -> Self {
        let mut addresses = Vec::new();
        for known in &status.addresses {
            // The description names only the holder's services, and there may be no holder.
            let services: BTreeSet<&String> = known.services.iter().map(|service| &service.name).collect();
            let text = format!("{}\n{}", rows::description(known), joined(services, "\n"));
            addresses.push(Entry::new(known.address, known.group.as_deref(), &text));
        }
        let configured: BTreeSet<IpAddr> = status.addresses.iter().map(|known| known.address).collect();
        let removed = account.addresses().filter(|address| !configured.contains(address));
        addresses.extend(removed.map(|address| Entry::new(address, None, "")));

        let mut nodes = Vec::new();
        let mut former: BTreeSet<IpAddr> =
            account.events().iter().flat_map(|event| [event.from, event.to]).flatten().collect();
        for node in &status.nodes {
            former.remove(&node.address);
            let name = node.host_name.map(String::from);
            for address in addresses_of(status, node) {
                nodes.push(Entry { found: node.address, ..Entry::new(address, name.as_deref(), "") });
            }
        }
        nodes.extend(former.into_iter().map(|address| Entry::new(address, None, "")));

        Self { addresses, nodes }
    }

    /// Takes the first meaning that finds something, so `web1` finds `web10` only if there is no `web1`.
    pub(super) fn find(&self, typed: &str) -> Found {
        for pattern in Pattern::all_of(typed) {
            let addresses = matching(&self.addresses, &pattern);
            let nodes = matching(&self.nodes, &pattern);
            if !addresses.is_empty() || !nodes.is_empty() {
                return Found { addresses, nodes };
            }
        }
        Found::default()
    }
}

/// A node's first address, and those of its other heartbeat paths.
fn addresses_of(status: &Status, node: &NodeStatus) -> BTreeSet<IpAddr> {
    let mut addresses = BTreeSet::from([node.address]);
    addresses.extend(node.paths.iter().map(|path| path.remote));
    if node.number == status.this_node {
        addresses.extend(status.nodes.iter().flat_map(|peer| &peer.paths).map(|path| path.local));
    }
    addresses
}

fn matching(entries: &[Entry], pattern: &Pattern) -> BTreeSet<IpAddr> {
    entries.iter().filter(|entry| entry.matches(pattern)).map(|entry| entry.found).collect()
}

impl Entry {
    fn new(address: IpAddr, name: Option<&str>, description: &str) -> Self {
        let text = format!("{}\n{}\n{description}", pattern::spellings(address), name.unwrap_or_default());
        Self { found: address, address, name: name.map(str::to_lowercase), text: text.to_lowercase() }
    }

    fn matches(&self, pattern: &Pattern) -> bool {
        match pattern {
            Pattern::Addresses(range) => range.contains(&self.address),
            Pattern::Name(name) => self.name.as_ref() == Some(name),
            Pattern::Part(part) => self.text.contains(part.as_str()),
        }
    }
}
