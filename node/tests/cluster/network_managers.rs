//! Other programs configure the host's network: its own addresses come and go, and so do whole networks.

use std::thread::sleep;
use std::time::Duration;

use standin_testbed::{Cluster, Network, Testbed};

use super::common::bed::shows;
use super::{
    LONG_LEASES, STANDIN, hosts, nodes_line, one_address, prefer, section, shell, standin,
    wait_until_healthy, write,
};

const GATEWAY: &str = "10.78.255.1";

/// A pair whose first node serves.
fn pair(name: &str, prepare: impl FnOnce(&Testbed)) -> Option<Cluster> {
    let it = one_address(name, 2)?;
    prepare(&it.bed);
    it.start(&(nodes_line(&[0, 1]) + LONG_LEASES + &section(&it.bed.addresses()[0]) + &prefer(0))).unwrap();
    wait_until_healthy(&it.bed, &[0, 1]);
    it.served_by(&[0]);
    Some(it)
}

/// Node 0's own address on the clients' link, with its prefix length.
fn own() -> String {
    Network::Public.address(0)
}

fn wait_for_own_source(bed: &Testbed) {
    let source = format!("via {GATEWAY} dev eth1 src {} ", own().trim_end_matches("/16"));
    shows(|| shell(bed, 0, "ip route get 198.51.100.1 2>&1 || true"), &source);
}

/// Runs the commands that configure node 0's interface anew, remove its addresses, and restore them.
fn survives(it: &Cluster, [reconfigure, down, up]: [&str; 3]) {
    let (bed, address) = (&it.bed, it.bed.addresses()[0]);
    shell(bed, 0, reconfigure);
    // A network manager works in the background.
    sleep(Duration::from_secs(1));
    wait_until_healthy(bed, &[0, 1]);
    // On a busy machine, it may have been slow enough for a failover.
    shell(bed, 0, &format!("{STANDIN} move {address} 10.77.0.1"));
    it.served_by(&[0]);
    wait_for_own_source(bed);

    shell(bed, 0, down);
    it.served_by(&[1]);
    shows(|| standin(bed, 1, "status --nagios"), "eth1 has lost the host's own address");
    shows(|| standin(bed, 1, "status"), "nmcli connection up");
    shell(bed, 0, up);
    wait_until_healthy(bed, &[0, 1]);
    wait_for_own_source(bed);
    it.assert_no_split_brain();
}

#[test]
fn the_hosts_own_address_ends_up_primary_and_its_loss_moves_the_floating_one() {
    let Some(it) = pair("own-address", |_| ()) else { return };
    // It reports a failure if the daemon keeps restoring the floating address.
    let down = "ip -4 address flush dev eth1 || true";
    let up = format!("ip address add {} dev eth1; ip route add default via {GATEWAY}", own());
    survives(&it, [&format!("{down}; sleep 0.1; {up}"), down, &up]);
}

#[test]
fn a_returning_own_address_becomes_the_source_again_beside_masqueraded_connections() {
    let Some(it) = pair("masqueraded", |bed| bed.add_router().unwrap()) else { return };
    let table =
        "table ip nat { chain out { type nat hook postrouting priority 100; oifname eth1 masquerade; }; }";
    shell(&it.bed, 0, &format!("nft '{table}'; ip address add 172.17.0.1/32 dev lo"));
    // Longer than the interval in which the daemon looks at the addresses.
    sleep(Duration::from_secs(3));
    let own = own();
    let ping = format!("ping -q -c 1 -W 1 -I 172.17.0.1 {GATEWAY} >/dev/null || true");
    shell(
        &it.bed,
        0,
        &format!(
            "sysctl -qw net.ipv4.conf.eth1.promote_secondaries=1; ip address del {own} dev eth1
             ({ping}) & sleep 0.1; ip address add {own} dev eth1; ip route replace default via {GATEWAY}"
        ),
    );
    wait_for_own_source(&it.bed);
}

#[test]
fn a_link_that_returns_without_the_default_route_is_the_last_resort() {
    let Some(it) = pair("lost-route", |bed| bed.add_router().unwrap()) else { return };
    // A router's advertisement restores only the route of IPv6.
    let bounce = "ip link set eth1 down; sleep 0.2; ip link set eth1 up";
    shell(&it.bed, 0, &format!("{bounce}; ip -6 route add default via fe80::1 dev eth1"));
    shows(|| standin(&it.bed, 1, "status --nagios"), "the host has no default route");
    it.served_by(&[1]);
    shell(&it.bed, 0, &format!("ip route add default via {GATEWAY}"));
    wait_until_healthy(&it.bed, &[0, 1]);
    it.assert_no_split_brain();
}

#[test]
fn addresses_get_their_metric_and_preference_with_each_fence() {
    let Some(bed) = hosts("metric", 1) else { return };
    shell(&bed, 0, "sysctl -qw net.ipv6.conf.all.disable_ipv6=0");
    for fence in ["packets", "kernel"] {
        let file = |deprecated: bool| {
            format!(
                "{}fence = '{fence}'\n[[address]]\naddress = '192.0.2.9/24'\ninterface = 'eth1'\nroutes = ['192.0.2.0/24 mtu 1400']\n\
                 [[address]]\naddress = 'fd78::1/64'\ninterface = 'eth1'\ndeprecated = {deprecated}\n",
                nodes_line(&[0])
            )
        };
        write(&bed, &file(false));
        // The daemon must adopt it, and give it a metric.
        shell(&bed, 0, "ip address add 192.0.2.9/24 dev eth1");
        bed.start(0).unwrap();
        shows(|| shell(&bed, 0, "ip route show proto kernel"), "src 192.0.2.9 metric 1");
        shows(|| shell(&bed, 0, "ip route get 192.0.2.77"), "mtu 1400");
        shows(|| shell(&bed, 0, "ip address show -deprecated"), "fd78::1/64");
        let findings = shell(&bed, 0, &format!("{STANDIN} check /etc/ctdb/standin.toml 2>&1 || true"));
        assert_eq!(findings.contains("`deprecated = false`"), fence == "kernel", "{findings}");
        for (deprecated, filter) in [(true, "deprecated"), (false, "-deprecated")] {
            write(&bed, &file(deprecated));
            shell(&bed, 0, &format!("{STANDIN} reload; ip address change 192.0.2.9/24 dev eth1 metric 0"));
            shows(|| shell(&bed, 0, &format!("ip address show {filter}")), "fd78::1/64");
            shows(|| shell(&bed, 0, "ip address"), "192.0.2.9/24 metric 1");
        }
        bed.stop(0).unwrap();
    }
}

/// Starts a system bus and a network manager on node 0. With `/sys` read-only, neither manager waits for udev.
fn start_manager(bed: &Testbed, (path, profile): (&str, &str), command: &str) {
    let script = format!(
        "set -e; mount -o remount,bind,ro /sys; ip -4 address flush dev eth1
         mkdir -p /run/dbus $(dirname {path}); printf '{profile}' >{path}; dbus-daemon --system
         ({command}) </dev/null >/run/manager.log 2>&1 &"
    );
    shell(bed, 0, &script);
    wait_for_own_source(bed);
}

#[test]
#[ignore = "slow: needs NetworkManager"]
fn slow_network_manager_reconfigures_a_holder() {
    let path = "/run/NetworkManager/system-connections/lan.nmconnection";
    let profile = format!(
        "[connection]\nid=lan\ntype=ethernet\ninterface-name=eth1\n[ipv4]\nmethod=manual\naddress1={},{GATEWAY}\n\
         [ipv6]\nmethod=ignore\n",
        own()
    );
    let settings = "[main]\nplugins=keyfile\ndns=none\nhostname-mode=none\nauth-polkit=false\nno-auto-default=*\n\
                    [keyfile]\nunmanaged-devices=except:interface-name:eth1\n[device]\nkeep-configuration=no\n";
    let command = format!(
        "chmod 600 {path}; printf '{settings}' >/run/manager.conf; mount -t tmpfs none /var/lib/NetworkManager
         exec NetworkManager --no-daemon --config /run/manager.conf"
    );
    let Some(it) = pair("nm", |bed| start_manager(bed, (path, &profile), &command)) else { return };
    survives(&it, ["nmcli connection up lan", "nmcli connection down lan", "nmcli connection up lan"]);
}

#[test]
#[ignore = "slow: needs a system bus"]
fn slow_systemd_networkd_reconfigures_a_holder() {
    let path = "/run/systemd/network/lan.network";
    let profile = format!("[Match]\nName=eth1\n[Network]\nAddress={}\nGateway={GATEWAY}\n", own());
    let start = |bed: &Testbed| start_manager(bed, (path, &profile), "exec /lib/systemd/systemd-networkd");
    let Some(it) = pair("networkd", start) else { return };
    let edit = |script| format!("sed -i '{script}' {path}; networkctl reload");
    survives(&it, ["networkctl reconfigure eth1", &edit("s/^[AG]/#&/"), &edit("s/^#//")]);
}

#[test]
fn a_missing_network_affects_only_its_addresses_until_it_comes_up() {
    let Some(bed) = hosts("late-network", 1) else { return };
    let late =
        "[[address]]\naddress = '10.79.0.9/24'\n[[address]]\naddress = '10.81.0.9/24'\ninterface = 'far'\n";
    write(&bed, &(nodes_line(&[0]) + LONG_LEASES + &section(&bed.addresses()[0]) + late));
    bed.start(0).unwrap();
    shows(|| shell(&bed, 0, "ip address"), &format!(" {}/", bed.addresses()[0]));
    shows(|| standin(&bed, 0, "status --nagios"), "has no interface for 10.79.0.9");
    shell(&bed, 0, &format!("{STANDIN} reload"));

    shell(&bed, 0, "ip link add near up type veth peer name far; ip link set far up");
    shell(&bed, 0, "ip address add 10.79.0.1/24 dev near");
    shows(|| shell(&bed, 0, "ip address show dev near"), " 10.79.0.9/");
    shows(|| shell(&bed, 0, "ip address show dev far"), " 10.81.0.9/");
    wait_until_healthy(&bed, &[0]);
}
