//! A router between the client and the public network.

use std::fs;

use crate::shell::{io, ip, ip_batch};
use crate::{Network, Result, Testbed, netns};

/// The router takes over the client's switch port and address.
const GATEWAY: &str = "10.78.255.1";
const FORWARDING: &str = "/proc/sys/net/ipv4/ip_forward";

impl Testbed {
    /// Moves the client behind a router, which becomes the nodes' default gateway. The router trusts its neighbour
    /// cache, so the client follows an address only if its new holder announces it.
    ///
    /// # Errors
    ///
    /// A node has no power, or `ip` fails.
    pub fn add_router(&self) -> Result<()> {
        let client = self.space("client");
        let router = self.space("router");
        netns::add(&router)?;
        let on_client = [
            &format!("link set eth1 netns {router}"),
            &format!("link add eth1 up type veth peer name eth0 netns {router}"),
            "address add 10.80.0.2/24 dev eth1",
            "route add default via 10.80.0.1",
        ];
        ip_batch(&client, &on_client.map(String::from))?;
        let on_router = [
            &format!("address add {GATEWAY}/16 dev eth1"),
            "address add 10.80.0.1/24 dev eth0",
            "link set eth0 up",
            "link set eth1 up",
            "ntable change name arp_cache dev eth1 base_reachable 3600000 delay_probe 3600000",
        ];
        ip_batch(&router, &on_router.map(String::from))?;
        io(FORWARDING.as_ref(), netns::inside(&router, || fs::write(FORWARDING, "1"))?)?;
        (0..self.len()).try_for_each(|node| self.restore_gateway(node))
    }

    /// Runs `work` on a thread with the router's network; a socket or process created there stays there.
    ///
    /// # Errors
    ///
    /// There is no router.
    pub fn inside_router<T: Send>(&self, work: impl FnOnce() -> T + Send) -> Result<T> {
        netns::inside(&self.space("router"), work)
    }

    /// Deletes a node's own public address, or restores it. As with DHCP, that is the source of its default route, which the
    /// kernel therefore deletes too.
    ///
    /// # Errors
    ///
    /// The node has no power, or `ip` fails.
    pub fn own_address(&self, node: usize, is_there: bool) -> Result<()> {
        let space = self.powered(node)?;
        let own = Network::Public.address(node);
        if is_there {
            ip(&format!("-n {space} address replace {own} broadcast + dev eth1"))?;
            return self.restore_gateway(node);
        }
        let lines = [
            format!("route add default via {GATEWAY} src {}", own.trim_end_matches("/16")),
            "route flush table default".to_owned(),
            format!("address del {own} dev eth1"),
        ];
        ip_batch(&space, &lines)
    }

    /// Adds a node's default route, if there is a router. The kernel deletes it when the interface goes down.
    ///
    /// # Errors
    ///
    /// The node has no power or no link.
    pub fn restore_gateway(&self, node: usize) -> Result<()> {
        if netns::identity(&self.space("router")).is_some() {
            // Not in the main table: the daemon must find a gateway in any.
            ip(&format!("-n {} route replace default via {GATEWAY} table default", self.powered(node)?))?;
        }
        Ok(())
    }
}
