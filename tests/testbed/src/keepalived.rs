//! keepalived as a node's daemon: each address is a virtual router of its own, and each node prefers its share.

use std::net::Ipv4Addr;
use std::path::Path;

use crate::switch::Network;
use crate::{Result, Testbed, files};

/// keepalived's file in a node's `etc`, and as the node sees it.
pub(crate) const FILE: &str = "keepalived.conf";
pub(crate) const CONFIGURATION: &str = "/etc/ctdb/keepalived.conf";
/// Where a node has this file in its `etc`, keepalived goes by it.
pub(crate) const GIVEN: &str = "keepalived.given";
/// The highest priority, and the step to the next.
const PRIORITIES: (usize, usize) = (200, 1);

impl Testbed {
    /// From its next start every keepalived has real-time scheduling and locked memory, as `standind` has by default,
    /// and the priorities are far apart: with short intervals, two backups would otherwise take over together.
    ///
    /// # Errors
    ///
    /// A file cannot be read or written.
    pub fn prioritise_keepalived(&self, advert_ms: u32) -> Result<()> {
        (0..self.len()).try_for_each(|node| {
            let etc = self.folder(node).join("etc");
            let addresses = files::read(&etc.join("public_addresses"))?;
            let text = configuration(node, self.len(), &addresses, advert_ms, (250, 200 / self.len()));
            files::put(&etc.join(GIVEN), &(text + "global_defs {\n  vrrp_rt_priority 1\n  vrrp_no_swap\n}\n"))
        })
    }
}

/// Writes its file, from those that CTDB reads. Adverts go over the private network, as CTDB's packets do.
pub(crate) fn configure(etc: &Path, node: usize, advert_ms: u32) -> Result<()> {
    if let Ok(given) = files::read(&etc.join(GIVEN)) {
        return files::put(&etc.join(FILE), &given);
    }
    let nodes = files::read(&etc.join("nodes"))?.lines().count();
    let addresses = files::read(&etc.join("public_addresses"))?;
    files::put(&etc.join(FILE), &configuration(node, nodes, &addresses, advert_ms, PRIORITIES))
}

fn configuration(
    node: usize,
    nodes: usize,
    addresses: &str,
    advert_ms: u32,
    (highest, step): (usize, usize),
) -> String {
    let (private, public) = (Network::Private.interface(), Network::Public.interface());
    // Version 2, the default, counts in whole seconds.
    let version = if advert_ms.is_multiple_of(1_000) { 2 } else { 3 };
    let mut text = format!("global_defs {{\n  router_id n{node}\n  vrrp_version {version}\n}}\n");
    for (at, line) in addresses.lines().enumerate() {
        let address = line.split_whitespace().next().unwrap_or_default();
        let priority = highest - (node + nodes - preferred(at, nodes)) % nodes * step;
        text += &format!(
            "vrrp_instance address{at} {{\n  interface {private}\n  state BACKUP\n  virtual_router_id {}\n  \
             priority {priority}\n  advert_int {}\n  virtual_ipaddress {{\n    {address} dev {public}\n  }}\n}}\n",
            at + 1,
            f64::from(advert_ms) / 1_000.0,
        );
    }
    text
}

/// The addresses that a node has while all nodes are there.
pub(crate) fn share(node: usize, nodes: usize, addresses: &[Ipv4Addr]) -> Vec<Ipv4Addr> {
    let mine = |(at, _): &(usize, &Ipv4Addr)| preferred(*at, nodes) == node;
    addresses.iter().enumerate().filter(mine).map(|(_, address)| *address).collect()
}

fn preferred(address: usize, nodes: usize) -> usize {
    address % nodes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_prefers_its_share() {
        let addresses = "10.78.1.1/16 eth1\n10.78.1.2/16 eth1\n";
        let text = configuration(1, 3, addresses, 100, PRIORITIES);
        assert!(text.contains("vrrp_version 3") && text.contains("advert_int 0.1\n"), "{text}");
        let priorities: Vec<&str> = text.lines().filter(|line| line.contains("priority")).collect();
        assert_eq!(priorities, ["  priority 199", "  priority 200"]);
        let all = [Ipv4Addr::new(10, 78, 1, 1), Ipv4Addr::new(10, 78, 1, 2)];
        assert_eq!(share(1, 3, &all), [all[1]]);
        assert!(configuration(1, 3, addresses, 1_000, PRIORITIES).contains("advert_int 1\n"));
    }
}
