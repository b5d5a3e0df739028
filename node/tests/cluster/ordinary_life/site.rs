//! A layout in network namespaces: its hosts and router, and its clients' connections.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::Range;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_testbed::{Network, Observer, Options, Program, Testbed};

use super::advertiser::{Advertiser, PREFIX};
use super::flow::{Flow, listen};
use super::layouts::Layout;
use crate::common::bed::{standind, unique, wait};
use crate::{LIMIT, shell};

pub(super) const HOLDER: usize = 0;
pub(super) const STANDBY: usize = 1;
pub(super) const WITNESS: usize = 2;

pub(super) const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 78, 1, 1));
const ADDRESS_6: IpAddr = IpAddr::V6(Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 0x53));
const CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 80, 0, 2));

const REQUEST_INTERVAL: Duration = Duration::from_millis(200);

/// Each hook appends its name to this file, which outlasts a reboot.
const HOOK_LOG: &str = "/var/log/ctdb/hooks";

const ROUTER_IPV6: &str = "cd /proc/sys/net/ipv6/conf
    echo 1 >all/forwarding; echo 1 >all/keep_addr_on_down; echo 0 >eth1/accept_dad; echo 0 >all/disable_ipv6
    ip address add fd00::1/64 dev eth1 nodad; ip address add fd80::1/64 dev eth0 nodad";
const CLIENT_IPV6: &str = "sysctl -qw net.ipv6.conf.all.disable_ipv6=0
    ip address add fd80::2/64 dev eth1 nodad; ip route add default via fd80::1";

pub(super) struct Site {
    pub(super) layout: &'static Layout,
    /// The client's connections to the floating addresses.
    pub(super) inbound: Vec<Flow>,
    masqueraded: Option<Flow>,
    advertiser: Option<Advertiser>,
    /// Fails the test at a split brain.
    _observer: Observer,
    pub(super) bed: Testbed,
}

impl Site {
    /// Creates the hosts, and starts their daemons.
    pub(super) fn start(layout: &'static Layout) -> Self {
        Self::start_with(layout, layout.name, &standind())
    }

    /// The same with another daemon, and in namespaces of this name.
    pub(super) fn start_with(layout: &'static Layout, name: &str, daemon: &Program) -> Self {
        let site = Self::create(layout, name, daemon);
        site.nodes().for_each(|node| site.bed.start(node).unwrap());
        site
    }

    /// Creates the hosts, and starts no daemon.
    pub(super) fn create(layout: &'static Layout, name: &str, daemon: &Program) -> Self {
        let hosts = layout.nodes.len() + usize::from(layout.masquerades);
        let options = Options { public: 1, ..Options::new(hosts, daemon) };
        let bed = Testbed::without_ctdb(&unique(name), &options).unwrap();
        bed.add_router().unwrap();
        bed.write_files(&file(layout)).unwrap();
        let _observer = Observer::start(&bed).unwrap();
        let mut site =
            Self { layout, inbound: Vec::new(), masqueraded: None, advertiser: None, _observer, bed };
        site.on_router(ROUTER_IPV6);
        site.on_router(layout.router);
        site.nodes().for_each(|node| site.configure_network(node));
        if layout.is_dual_stack {
            site.bed.inside_client(|| run(CLIENT_IPV6)).unwrap();
            site.advertise_prefix();
        }
        if layout.masquerades {
            site.on(hosts - 1, "ip address flush dev eth1; ip route add default via 10.77.0.100");
        }
        site
    }

    pub(super) const fn nodes(&self) -> Range<usize> {
        0..self.layout.nodes.len()
    }

    pub(super) fn boot(&mut self, node: usize) {
        self.bed.power_on(node).unwrap();
        self.configure_network(node);
        self.bed.start(node).unwrap();
    }

    fn configure_network(&self, node: usize) {
        self.on(node, "ip route flush table default; sysctl -qw net.ipv6.conf.all.disable_ipv6=0");
        self.on(node, &format!("touch {HOOK_LOG}; NODE={node} GATEWAY=10.78.255.1\n{}", self.layout.boot));
    }

    pub(super) fn on(&self, node: usize, script: &str) {
        shell(&self.bed, node, &format!("set -e\n{script}"));
    }

    pub(super) fn on_all(&self, script: &str) {
        self.nodes().for_each(|node| self.on(node, script));
    }

    pub(super) fn on_router(&self, script: &str) {
        self.bed.inside_router(|| run(script)).unwrap();
    }

    /// A node's switch port on the clients' network stops forwarding, and keeps its carrier.
    pub(super) fn kill_port(&self, node: usize) {
        self.bed.partition(Network::Public, &[&[], &[node]]).unwrap();
    }

    pub(super) fn advertise_prefix(&mut self) {
        self.advertiser = Some(Advertiser::start(&self.bed, self.layout.is_dual_stack));
        self.wait_for_prefix(true);
    }

    pub(super) fn let_prefix_expire(&mut self) {
        self.advertiser = None;
        self.wait_for_prefix(false);
    }

    fn wait_for_prefix(&self, is_wanted: bool) {
        for node in [HOLDER, STANDBY] {
            let shown = || shell(&self.bed, node, &format!("ip address show to {PREFIX}/64 -tentative"));
            wait(LIMIT, || shown().is_empty() != is_wanted, || format!("node {node} has {:?}", shown()));
        }
    }

    /// Replaces all connections by new ones, as soon as this node serves.
    pub(super) fn connect_to(&mut self, node: usize) {
        let addresses: &[_] = if self.layout.is_dual_stack { &[ADDRESS, ADDRESS_6] } else { &[ADDRESS] };
        let listener = self.bed.inside(node, listen).unwrap();
        let open = || addresses.iter().map(|address| Flow::open(*address, &listener)).collect();
        self.inbound = self.bed.inside_client(open).unwrap();
        if self.layout.masquerades {
            let listener = self.bed.inside_client(listen).unwrap();
            self.masqueraded =
                Some(self.bed.inside(self.nodes().end, || Flow::open(CLIENT, &listener)).unwrap());
        }
    }

    pub(super) fn use_connections_for(&mut self, duration: Duration) {
        let end = Instant::now() + duration;
        while Instant::now() < end {
            sleep(REQUEST_INTERVAL);
            self.inbound.iter_mut().chain(&mut self.masqueraded).for_each(Flow::exchange);
        }
    }

    pub(super) fn has_broken_connection(&mut self) -> bool {
        self.use_connections_for(REQUEST_INTERVAL);
        self.inbound.iter().chain(&self.masqueraded).any(|flow| flow.is_broken)
    }

    /// The names of the hooks that a node has run, one on each line.
    pub(super) fn hooks(&self, node: usize) -> String {
        shell(&self.bed, node, &format!("cat {HOOK_LOG}"))
    }

    /// The floating addresses in a node's kernel.
    pub(super) fn held(&self, node: usize) -> Vec<&'static str> {
        let shown = shell(&self.bed, node, "ip -o address");
        floating(self.layout).map(|(address, _)| address).filter(|address| shown.contains(address)).collect()
    }
}

fn floating(layout: &Layout) -> impl Iterator<Item = (&'static str, &'static str)> {
    [("10.78.1.1/16", "eth1")].into_iter().chain(layout.group_member)
}

fn file(layout: &Layout) -> String {
    // Leases outlast most stalls of a busy machine, but not an event.
    let mut text = format!("nodes = {:?}\ntiming = '1s'\n", layout.nodes);
    if layout.has_witness {
        text += &format!("witnesses = '{}'\n", layout.nodes[WITNESS]);
    }
    for ((address, interface), options) in floating(layout).zip([layout.address_options, ""]) {
        text += &format!("[[address]]\naddress = '{address}'\ninterface = '{interface}'\n{options}\n");
        text += &format!("prefer = {:?}\n", &layout.nodes[..=STANDBY]);
        if layout.group_member.is_some() {
            text += "group = 'service'\n";
        }
    }
    if layout.fails_back {
        text += "[placement]\nreturn-home = true\nreturn-home-after = '1s'\n";
    }
    if !layout.check.is_empty() {
        text += &format!("[[check]]\n{}\n", layout.check);
    }
    text += "[commands]\n";
    // Not `node-lost`: it is meant to run when a standby fails.
    let [up, down] = layout.hooks;
    for (hook, command) in
        [("address-up", up), ("address-down", down), ("start", ""), ("fit", ""), ("unfit", "")]
    {
        text += &format!("{hook} = 'echo {hook} >>{HOOK_LOG}; {command}'\n");
    }
    text
}

/// Runs a script in the calling thread's namespace.
fn run(script: &str) {
    let output = Command::new("sh").args(["-ec", script]).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
}
