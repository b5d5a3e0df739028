//! Everything that goes wrong with a network, each undone by its counterpart.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::process::Command;
use std::thread;
use std::time::Duration;

use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use nix::net::if_::InterfaceFlags;

use crate::shell::{ip, ip_batch, run};
use crate::switch::{Network, bridge, mac, port, private_address};
use crate::testbed::Testbed;
use crate::{Error, Result, netns};

/// How long a restarted network is down.
const RESTART: Duration = Duration::from_secs(1);

/// Every error below means: no such node, or it has no power, or `ip` refused.
impl Testbed {
    /// Pulls a node's cable at the switch, or plugs it in again: the node loses its carrier.
    ///
    /// # Errors
    ///
    /// As said above.
    pub fn cable(&self, node: usize, network: Network, plugged: bool) -> Result<()> {
        self.powered(node)?;
        let state = if plugged { "up" } else { "down" };
        ip(&format!("-n {} link set {} {state}", self.space("switch"), port(network, node))).map(drop)
    }

    /// Until its next boot, a node's `eth1` is a bridge whose uplink has the cable. A guest keeps its carrier up.
    ///
    /// # Errors
    ///
    /// As said above.
    pub fn add_bridge(&self, node: usize) -> Result<()> {
        let lines = [
            "address flush dev eth1",
            "link set eth1 down",
            // By its name the daemon tells this veth from a guest's.
            "link set eth1 name eth9",
            &format!("link add eth1 address {} up type bridge", mac(Network::Public, node)),
            "link set eth9 master eth1 up",
            "link add guest up master eth1 type veth peer name inside",
            "link set inside up",
            &format!("address add {} broadcast + dev eth1", Network::Public.address(node)),
        ];
        ip_batch(&self.powered(node)?, &lines.map(String::from))
    }

    /// From now on the switch runs spanning tree on a network: a port that gets its link listens for so long, then learns
    /// for as long, and only then forwards. Ports that forward go on.
    ///
    /// # Errors
    ///
    /// `ip` refused: it may be 2 to 30 seconds.
    pub fn spanning_tree(&self, network: Network, forward_delay: Duration) -> Result<()> {
        let (space, bridge, delay) =
            (self.space("switch"), bridge(network, 0), forward_delay.as_millis() / 10);
        ip(&format!("-n {space} link set {bridge} type bridge stp_state 1 forward_delay {delay}")).map(drop)
    }

    /// The client keeps what it knows of its neighbours for half an hour at least, as routers do, unless it hears
    /// otherwise.
    ///
    /// # Errors
    ///
    /// `ip` refused.
    pub fn client_remembers(&self) -> Result<()> {
        let change = "ntable change name arp_cache dev eth1 base_reachable 3600000";
        ip(&format!("-n {} {change}", self.space("client"))).map(drop)
    }

    /// Sets a node's interface up or down, as an operator at the node would.
    ///
    /// # Errors
    ///
    /// As said above.
    pub fn interface(&self, node: usize, network: Network, up: bool) -> Result<()> {
        let state = if up { "up" } else { "down" };
        ip(&format!("-n {} link set {} {state}", self.powered(node)?, network.interface()))?;
        if up && network == Network::Public { self.restore_gateway(node) } else { Ok(()) }
    }

    /// What a network service does when it restarts: addresses flushed, interface down for a
    /// second, up again with the node's own address and no other.
    ///
    /// # Errors
    ///
    /// As said above.
    pub fn restart_network(&self, node: usize, network: Network) -> Result<()> {
        self.restart_network_for(node, network, RESTART)
    }

    /// The same with the interface down for so long.
    ///
    /// # Errors
    ///
    /// As said above.
    pub fn restart_network_for(&self, node: usize, network: Network, down: Duration) -> Result<()> {
        let (space, interface) = (self.powered(node)?, network.interface());
        let flush =
            [format!("address flush dev {interface} scope global"), format!("link set {interface} down")];
        ip_batch(&space, &flush)?;
        thread::sleep(down);
        let own = network.address(node);
        let back =
            [format!("link set {interface} up"), format!("address add {own} broadcast + dev {interface}")];
        ip_batch(&space, &back)?;
        if network == Network::Public { self.restore_gateway(node) } else { Ok(()) }
    }

    /// Takes all addresses off an interface, and puts the node's own back at once.
    ///
    /// # Errors
    ///
    /// As said above.
    pub fn flush(&self, node: usize, network: Network) -> Result<()> {
        let (interface, own) = (network.interface(), network.address(node));
        let lines = [
            format!("address flush dev {interface} scope global"),
            format!("address add {own} broadcast + dev {interface}"),
        ];
        ip_batch(&self.powered(node)?, &lines)
    }

    /// Deletes a public address from a node behind its daemon's back.
    ///
    /// # Errors
    ///
    /// As said above, or the node does not have it.
    pub fn address_delete(&self, node: usize, address: Ipv4Addr) -> Result<()> {
        ip(&format!("-n {} address del {address}/16 dev eth1", self.powered(node)?)).map(drop)
    }

    /// Adds a public address to a node behind its daemon's back.
    ///
    /// # Errors
    ///
    /// As said above, or the node has it.
    pub fn address_add(&self, node: usize, address: Ipv4Addr) -> Result<()> {
        ip(&format!("-n {} address add {address}/16 dev eth1", self.powered(node)?)).map(drop)
    }

    /// The public addresses that a node's kernel has, in the order of [`Testbed::addresses`].
    ///
    /// # Errors
    ///
    /// As said above.
    pub fn addresses_on(&self, node: usize) -> Result<Vec<Ipv4Addr>> {
        let shown = ip(&format!("-n {} -o -4 address show dev eth1", self.powered(node)?))?;
        let has = |address: &Ipv4Addr| shown.contains(&format!(" {address}/"));
        Ok(self.addresses().iter().copied().filter(has).collect())
    }

    /// Those of them that other hosts can reach: on the interface while it is up and has carrier;
    /// none without power. Asks the kernel itself and starts no program.
    ///
    /// # Errors
    ///
    /// No such node, or its namespace cannot be entered.
    pub fn reachable_on(&self, node: usize) -> Result<Vec<Ipv4Addr>> {
        let node = self.node(node)?;
        if !node.has_power() {
            return Ok(Vec::new());
        }
        let found = netns::inside(&node.space(), || {
            let up = InterfaceFlags::IFF_UP | InterfaceFlags::IFF_RUNNING;
            let public = |one: &InterfaceAddress| one.interface_name == "eth1" && one.flags.contains(up);
            let address = |one: InterfaceAddress| Some(one.address?.as_sockaddr_in()?.ip());
            getifaddrs().map(|all| all.filter(public).filter_map(address).collect::<BTreeSet<_>>())
        })?;
        let found =
            found.map_err(|why| Error::new(format!("the addresses of node {}: {why}", node.number)))?;
        Ok(self.addresses().iter().copied().filter(|address| found.contains(address)).collect())
    }

    /// Parts a network: `groups[0]` stays with all hosts that are not named (the clients, on the public
    /// one), each further group is alone. Carrier stays up everywhere. At most 4 groups.
    ///
    /// # Errors
    ///
    /// As said above, or there are more than 4 groups.
    pub fn partition(&self, network: Network, groups: &[&[usize]]) -> Result<()> {
        if groups.len() > 4 {
            return Err(Error::new("a network falls into 4 parts at most"));
        }
        let mut lines = Vec::new();
        for (part, group) in groups.iter().enumerate() {
            for &node in *group {
                self.powered(node)?;
                lines.push(format!("link set {} master {}", port(network, node), bridge(network, part)));
            }
        }
        ip_batch(&self.space("switch"), &lines)
    }

    /// One network again.
    ///
    /// # Errors
    ///
    /// As said above.
    pub fn heal(&self, network: Network) -> Result<()> {
        let powered = self.nodes.iter().filter(|node| node.has_power());
        let whole = bridge(network, 0);
        let lines: Vec<String> =
            powered.map(|node| format!("link set {} master {whole}", port(network, node.number))).collect();
        ip_batch(&self.space("switch"), &lines)
    }

    /// One-way loss: nothing that `from` sends to `to` on the private network arrives, or all
    /// does again. The other direction is left alone.
    ///
    /// # Errors
    ///
    /// As said above, or the loss was there (or gone) already.
    pub fn one_way_loss(&self, from: usize, to: usize, lost: bool) -> Result<()> {
        self.node(to)?;
        let (space, verb) = (self.powered(from)?, if lost { "add" } else { "del" });
        ip(&format!("-n {space} route {verb} blackhole {}/32", private_address(to))).map(drop)
    }

    /// Loses so much, in per cent, of what comes to any node on the private network, packet by packet at random;
    /// 0 loses nothing. A node that boots later is left out.
    ///
    /// # Errors
    ///
    /// As said above, or the package `nftables` is missing.
    pub fn lose(&self, per_cent: u8) -> Result<()> {
        self.drop_on_arrival((per_cent > 0).then(|| format!("numgen random mod 100 < {per_cent}")))
    }

    /// Drops all UDP that comes to any node on the private network, as firewalls do, or lets it pass again. A node
    /// that boots later is left out.
    ///
    /// # Errors
    ///
    /// As [`lose`](Self::lose).
    pub fn drop_udp(&self, drops: bool) -> Result<()> {
        self.drop_on_arrival(drops.then(|| "meta l4proto udp".to_owned()))
    }

    /// The switch drops everything that these nodes send, on both networks from the same instant, and nothing that
    /// others send. To the others that is a power loss, but it takes none of the kernel's locks that they wait for.
    ///
    /// # Errors
    ///
    /// As [`lose`](Self::lose).
    pub fn mute(&self, nodes: &[usize]) -> Result<()> {
        let mut rules =
            String::from("add table netdev mute\ndelete table netdev mute\nadd table netdev mute\n");
        for port in nodes.iter().flat_map(|&node| Network::ALL.map(|network| port(network, node))) {
            rules += &format!(
                "add chain netdev mute {port} {{ type filter hook ingress device \"{port}\" priority 0; }}\n\
                 add rule netdev mute {port} drop\n"
            );
        }
        let switch = format!("--net=/run/netns/{}", self.space("switch"));
        run(Command::new("nsenter").args([&switch, "nft", &rules])).map(drop)
    }

    fn drop_on_arrival(&self, what: Option<String>) -> Result<()> {
        // Added first, because what is not there cannot be deleted.
        let mut rules = String::from("add table inet loss\ndelete table inet loss\n");
        if let Some(what) = what {
            rules += &format!(
                "add table inet loss\nadd chain inet loss input {{ type filter hook input priority 0; }}\n\
                 add rule inet loss input iifname eth0 {what} drop\n"
            );
        }
        for node in self.nodes.iter().filter(|node| node.has_power()) {
            run(node.command("nft")?.arg(&rules))?;
        }
        Ok(())
    }

    pub(crate) fn powered(&self, node: usize) -> Result<String> {
        let node = self.node(node)?;
        node.running_pid1().map(|_| node.space())
    }
}
