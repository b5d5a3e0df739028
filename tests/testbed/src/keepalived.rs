//! keepalived as a node's daemon: each address is a virtual router of its own, and each node prefers its share.

use std::net::Ipv4Addr;
use std::path::Path;

use crate::switch::Network;
use crate::{Error, Result, Testbed, files};

/// keepalived's file in a node's `etc`, and as the node sees it.
pub(crate) const FILE: &str = "keepalived.conf";
pub(crate) const CONFIGURATION: &str = "/etc/ctdb/keepalived.conf";
/// Where a node has this file in its `etc`, keepalived goes by it.
pub(crate) const GIVEN: &str = "keepalived.given";
/// A node with [one virtual router](Testbed::one_virtual_router) is in the state FAULT while this file has a number
/// other than 0.
pub const FAULT_FILE: &str = "/etc/ctdb/fault";
/// keepalived numbers its virtual routers with one byte.
const ROUTERS_MAX: usize = 250;
/// The highest priority, and the largest step to the next. Backups with close priorities take over together, and
/// clients may then follow the loser until the winner repeats its gratuitous ARP, 5 s later.
const PRIORITY_MAX: usize = 250;
const PRIORITY_STEP: usize = 50;
const REALTIME: &str =
    "global_defs {\n  vrrp_rt_priority 1\n  vrrp_rlimit_rttime 5000000\n  vrrp_no_swap\n}\n";

impl Testbed {
    /// From its next start every keepalived has real-time scheduling and locked memory, as `standind` has by default.
    /// It sends its adverts over `network`.
    ///
    /// # Errors
    ///
    /// A file cannot be read or written.
    pub fn prioritise_keepalived(&self, network: Network, advert_ms: u32) -> Result<()> {
        (0..self.len()).try_for_each(|node| {
            let etc = self.folder(node).join("etc");
            let addresses = files::read(&etc.join("public_addresses"))?;
            let text = configuration(node, self.len(), &addresses, network, advert_ms);
            files::put(&etc.join(GIVEN), &(text + REALTIME))
        })
    }

    /// The same with all addresses in one virtual router, which prefers the nodes in order and tracks [`FAULT_FILE`].
    ///
    /// # Errors
    ///
    /// A file cannot be written.
    pub fn one_virtual_router(&self, advert_ms: u32) -> Result<()> {
        let public = Network::Public.interface();
        let lines: Vec<_> =
            self.addresses().iter().map(|one| format!("    {one}/16 dev {public}\n")).collect();
        // An advert has no room for thousands of addresses.
        let (first, others) = lines.split_at(lines.len().min(1));
        let mut body = format!(
            "  track_file {{\n    fault weight 0\n  }}\n  virtual_ipaddress {{\n{}  }}\n",
            first.concat()
        );
        if !others.is_empty() {
            body += &format!("  virtual_ipaddress_excluded {{\n{}  }}\n", others.concat());
        }
        let track = format!("track_file fault {{\n  file {FAULT_FILE}\n  init_file 0\n}}\n");
        (0..self.len()).try_for_each(|node| {
            let router = instance(0, node, self.len(), Network::Private, advert_ms, &body);
            let text = globals(node, advert_ms) + REALTIME + &track + &router;
            files::put(&self.folder(node).join("etc").join(GIVEN), &text)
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
    if addresses.lines().count() > ROUTERS_MAX {
        return Err(Error::new(format!("keepalived has at most {ROUTERS_MAX} virtual routers")));
    }
    files::put(&etc.join(FILE), &configuration(node, nodes, &addresses, Network::Private, advert_ms))
}

fn configuration(node: usize, nodes: usize, addresses: &str, network: Network, advert_ms: u32) -> String {
    let mut text = globals(node, advert_ms);
    for (at, line) in addresses.lines().enumerate() {
        let (address, public) =
            (line.split_whitespace().next().unwrap_or_default(), Network::Public.interface());
        let body = format!("  virtual_ipaddress {{\n    {address} dev {public}\n  }}\n");
        text += &instance(at, node, nodes, network, advert_ms, &body);
    }
    text
}

/// Whole seconds keep keepalived's defaults. Other intervals need version 3, and count as tuned: a master that yields
/// after a split brain then sends a last advert, so that the winner notices and sends gratuitous ARP.
fn globals(node: usize, advert_ms: u32) -> String {
    let options = if advert_ms.is_multiple_of(1_000) {
        "vrrp_version 2"
    } else {
        "vrrp_version 3\n  vrrp_higher_prio_send_advert true"
    };
    format!("global_defs {{\n  router_id n{node}\n  {options}\n}}\n")
}

fn instance(at: usize, node: usize, nodes: usize, network: Network, advert_ms: u32, body: &str) -> String {
    let rank = (node + nodes - preferred(at, nodes)) % nodes;
    format!(
        "vrrp_instance address{at} {{\n  interface {}\n  state BACKUP\n  virtual_router_id {}\n  \
         priority {}\n  advert_int {}\n{body}}}\n",
        network.interface(),
        at + 1,
        PRIORITY_MAX - rank * PRIORITY_STEP.min(200 / nodes),
        f64::from(advert_ms) / 1_000.0,
    )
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
        let text = configuration(1, 3, addresses, Network::Private, 100);
        assert!(text.contains("vrrp_version 3") && text.contains("advert_int 0.1\n"), "{text}");
        let priorities: Vec<&str> = text.lines().filter(|line| line.contains(" priority ")).collect();
        assert_eq!(priorities, ["  priority 200", "  priority 250"]);
        let all = [Ipv4Addr::new(10, 78, 1, 1), Ipv4Addr::new(10, 78, 1, 2)];
        assert_eq!(share(1, 3, &all), [all[1]]);
        let text = configuration(1, 3, addresses, Network::Public, 1_000);
        assert!(text.contains("advert_int 1\n") && text.contains("interface eth1\n"), "{text}");
    }
}
