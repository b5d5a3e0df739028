//! A Linux router with proxy ARP and proxy NDP is a risk. A host that has the address beside it is an outage.

use serde_json::Value;
use standin_testbed::Testbed;

use super::common::bed::{has_words, status, wait};
use super::{ALL, LIMIT, LONG_LEASES, hosts, nodes_line, prefer, shell, standin, write};

/// The hosts that are no nodes.
const ROUTER: usize = 3;
const STRANGER: usize = 4;

const ADDRESSES: [&str; 2] = ["192.0.2.10/24", "fd00:78::10/112"];

/// It routes the IPv4 subnet through another interface. Linux has no proxy for a whole IPv6 subnet, so it lists addresses.
/// It delays its answers by up to 0.8 s.
const BECOME_PROXY: &str = "set -e; cd /proc/sys/net
    ip route add 192.0.2.0/24 dev eth0
    for name in all eth1; do echo 0 >ipv4/conf/$name/rp_filter; done
    for switch in ipv4/conf/eth1/forwarding ipv4/conf/eth1/proxy_arp ipv6/conf/all/forwarding ipv6/conf/all/proxy_ndp; do
        echo 1 >$switch
    done
    ip address add fe80::99/64 dev eth1 nodad
    for last in 10 8010 8012 ffed ffef; do ip neighbour add proxy fd00:78::$last dev eth1; done";

#[test]
#[ignore = "slow: waits for several announcements"]
fn slow_a_linux_proxy_is_a_risk_and_a_duplicate_beside_it_an_outage() {
    let Some(bed) = hosts("toml-proxy", STRANGER + 1) else { return };
    for host in 0..=STRANGER {
        shell(&bed, host, "echo 0 >/proc/sys/net/ipv6/conf/eth1/disable_ipv6");
    }
    shell(&bed, ROUTER, BECOME_PROXY);

    let mut file = nodes_line(&ALL) + LONG_LEASES;
    for address in ADDRESSES {
        file += &format!("[[address]]\naddress = \"{address}\"\ninterface = \"eth1\"\n{}", prefer(0));
    }
    write(&bed, &file);
    for node in ALL {
        bed.start(node).unwrap();
    }

    let router = mac(&bed, ROUTER);
    let shows_proxy = || {
        let report = status(&bed, 1);
        assert!(!report["trouble_kinds"].to_string().contains("other_holder"), "{report:#}");
        is_shown(&report, &format!("device {router} answers for"))
    };
    wait(LIMIT, shows_proxy, || standin(&bed, 1, "status"));

    let text = standin(&bed, 1, "status");
    for words in ["exclude the virtual IPs from its proxy ARP", "from its proxy NDP"] {
        assert!(has_words(&text, words), "{text}");
    }

    let line = standin(&bed, 1, "status --nagios");
    assert!(line.contains("WARNING"), "{line}");

    // The router usually answers after the stranger.
    shell(&bed, STRANGER, &format!("ip address add {} dev eth1", ADDRESSES[0]));
    shell(&bed, STRANGER, &format!("ip address add {} dev eth1 nodad", ADDRESSES[1]));
    let stranger = mac(&bed, STRANGER);
    let shows_stranger = || {
        let report = status(&bed, 1);
        assert!(!report["troubles"].to_string().contains(&format!("another device, {router}")), "{report:#}");
        is_shown(&report, &format!("another device, {stranger}, answers for"))
    };
    wait(LIMIT, shows_stranger, || standin(&bed, 1, "status"));

    let line = standin(&bed, 1, "status --nagios");
    assert!(line.contains("CRITICAL"), "{line}");
}

fn mac(bed: &Testbed, host: usize) -> String {
    let link: Value = serde_json::from_str(&shell(bed, host, "ip -json link show dev eth1")).unwrap();
    link[0]["address"].as_str().unwrap().to_owned()
}

/// Whether the report has these words before each of the addresses.
fn is_shown(report: &Value, words: &str) -> bool {
    let troubles = report["troubles"].to_string();
    ADDRESSES.iter().all(|cidr| {
        let (address, _) = cidr.split_once('/').unwrap();
        troubles.contains(&format!("{words} {address},"))
    })
}
