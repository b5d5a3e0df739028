//! Hosts that get their own address by DHCP, through the distribution's real programs.
//!
//! A manager may remove a host's address meanwhile, so the floating one may move. What counts is how each event ends.

use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use standin_testbed::{Network, test_has, usable};

use super::layouts::{Layout, PAIR};
use super::site::{HOLDER, STANDBY, Site};
use crate::common::bed::wait;
use crate::{shell, standin, wait_until_healthy};

/// A client's requests back off to about a minute.
const DHCP_TIMEOUT: Duration = Duration::from_secs(90);
/// NetworkManager ignores a shorter loss of the carrier.
const ROUTER_BOOT: Duration = Duration::from_secs(8);
const SERVER_DELAY: Duration = Duration::from_secs(10);
/// The server asks for a renewal after 10 s.
const RENEWAL: Duration = Duration::from_secs(15);

/// Managers write to `/etc` and `/var/lib`. With `/sys` read-only, none waits for udev.
const UNCONFIGURED: Layout = Layout {
    boot: "ip -4 address flush dev eth1; mount -o remount,bind,ro /sys
           mkdir -p /run/dbus /run/network; dbus-daemon --system
           touch /run/resolv.conf; mount --bind /run/resolv.conf /etc/resolv.conf
           for name in NetworkManager dhcp dhcpcd; do mkdir -p /var/lib/$name; mount -t tmpfs none /var/lib/$name; done",
    ..PAIR
};

#[test]
#[ignore = "slow: waits for DHCP"]
fn slow_dhcpcd() {
    live("dhcpcd", "dhcpcd --noarp -B -4 -f /dev/null -c /bin/true eth1", |_| ());
}

#[test]
#[ignore = "slow: waits for DHCP"]
fn slow_systemd_networkd() {
    let start = "mkdir -p /run/systemd/network
        printf '[Match]\nName=eth1\n[Network]\nDHCP=ipv4\n' >/run/systemd/network/lan.network
        /lib/systemd/systemd-networkd";
    live("dhcp-networkd", start, |_| ());
}

#[test]
#[ignore = "slow: waits for DHCP"]
fn slow_ifupdown() {
    live(
        "dhcp-ifupdown",
        "echo 'iface eth1 inet dhcp' >/run/interfaces; ifup --no-scripts -i /run/interfaces eth1",
        |_| (),
    );
}

#[test]
#[ignore = "slow: waits for DHCP"]
fn slow_network_manager() {
    let start = "mkdir -p /run/NetworkManager/system-connections; cd /run/NetworkManager; umask 077
        printf '%s\n' [connection] id=lan type=ethernet interface-name=eth1 [ipv4] method=auto dhcp-timeout=2 \
            [ipv6] method=ignore >system-connections/lan.nmconnection
        printf '%s\n' [main] plugins=keyfile dns=none hostname-mode=none auth-polkit=false 'no-auto-default=*' \
            [keyfile] unmanaged-devices=except:interface-name:eth1 \
            [device-standin] match-device=interface-name:eth1 keep-configuration=no >/run/manager.conf
        NetworkManager --no-daemon --config /run/manager.conf";
    live("dhcp-nm", start, |site| {
        let warns = || {
            shell(&site.bed, HOLDER, &format!("{} check /etc/ctdb/standin.toml 2>&1 || true", crate::STANDIN))
                .contains("dhcp-timeout")
        };
        assert!(warns());
        // As in the network guide, like `keep-configuration` above.
        site.on_all(
            "nmcli connection modify --temporary lan ipv4.dhcp-timeout infinity; nmcli connection up lan",
        );
        assert!(!warns());
    });
}

fn live(name: &str, manager: &str, configure: impl FnOnce(&Site)) {
    if !test_has(usable()) {
        return;
    }
    let mut site = Site::create(&UNCONFIGURED, name, &crate::common::bed::standind());
    let mut server = DhcpServer::start(&site);
    site.on_all(&format!("({manager}) </dev/null >/run/manager.log 2>&1 &"));
    wait_for_routes(&site, "the boot");
    configure(&site);
    site.nodes().for_each(|node| site.bed.start(node).unwrap());
    recovers(&mut site, "the start");

    for (event, delay) in [("a router's restart", Duration::ZERO), ("a late server", SERVER_DELAY)] {
        drop(server);
        site.nodes().for_each(|node| site.bed.cable(node, Network::Public, false).unwrap());
        sleep(ROUTER_BOOT);
        site.nodes().for_each(|node| site.bed.cable(node, Network::Public, true).unwrap());
        sleep(delay);
        server = DhcpServer::start(&site);
        recovers(&mut site, event);
    }

    site.on_router(
        "nft 'table ip dhcp { chain in { type filter hook input priority 0
        ip saddr 10.78.0.1 udp dport 67 counter; ip saddr 10.78.0.2 udp dport 67 counter; }; }'",
    );
    let counters = |site: &Site| {
        let listed = site.bed.inside_router(|| Command::new("nft").args(["list", "table", "dhcp"]).output());
        String::from_utf8(listed.unwrap().unwrap().stdout).unwrap()
    };
    site.use_connections_for(RENEWAL);
    wait(
        DHCP_TIMEOUT,
        || !counters(&site).contains("packets 0 "),
        || format!("no renewal: {}", counters(&site)),
    );
    assert!(!site.has_broken_connection(), "a renewal has broken a connection");
    recovers(&mut site, "a renewal");
}

/// Both hosts have their address and routes, the cluster is healthy, and the client behind the router is served.
fn recovers(site: &mut Site, event: &str) {
    wait_for_routes(site, event);
    wait_until_healthy(&site.bed, &[HOLDER, STANDBY]);
    let holder = site.nodes().find(|node| !site.held(*node).is_empty());
    site.connect_to(
        holder.unwrap_or_else(|| panic!("after {event}: {}", standin(&site.bed, HOLDER, "status"))),
    );
}

fn wait_for_routes(site: &Site, event: &str) {
    for node in site.nodes() {
        let routes =
            || shell(&site.bed, node, "ip route get 10.80.0.2 2>&1; ip route get 10.78.9.9 2>&1; true");
        let source = format!("dev eth1 src {} ", own_address(node));
        let expected = [format!("via 10.78.255.1 {source}"), format!("10.78.9.9 {source}")];
        let state = || shell(&site.bed, node, "ip -4 address; ip route; tail /run/manager.log");
        wait(
            DHCP_TIMEOUT,
            || expected.iter().all(|it| routes().contains(it)),
            || format!("node {node} after {event}: {}", state()),
        );
    }
}

fn own_address(node: usize) -> String {
    Network::Public.address(node).trim_end_matches("/16").into()
}

/// dnsmasq on the router. It gives each host its usual address.
struct DhcpServer(Child);

impl DhcpServer {
    fn start(site: &Site) -> Self {
        let mut command = Command::new("dnsmasq");
        command.args([
            "-d",
            "-C",
            "/dev/null",
            "-p",
            "0",
            "-i",
            "eth1",
            "--dhcp-authoritative",
            "--leasefile-ro",
        ]);
        command.args(["--dhcp-range=10.78.0.0,static,255.255.0.0,10m", "--dhcp-option=option:T1,10"]);
        for node in site.nodes() {
            let mac = shell(&site.bed, node, "ip -brief link show eth1 | awk '{ print $3 }'");
            command.arg(format!("--dhcp-host={},{}", mac.trim(), own_address(node)));
        }
        Self(site.bed.inside_router(|| command.stderr(Stdio::null()).spawn()).unwrap().unwrap())
    }
}

impl Drop for DhcpServer {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
