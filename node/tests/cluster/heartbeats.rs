//! Heartbeats get through: beside dead peers, behind a full queue, and over a second path. A pair that is split all the
//! same leaves its clients with the host that they had.

use std::net::{Ipv4Addr, UdpSocket};
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::json;
use standin_testbed::test_network::http_get;
use standin_testbed::{Client, Network, Observer, Testbed, assert_in_time};

use super::common::bed::{assert_unless_stalled, log, shows, status, wait};
use super::{
    LIMIT, LONG_LEASES, STANDIN, hosts, nodes_line, prefer, section, shell, status_shows, wait_until_healthy,
    write,
};

fn lost_leases(bed: &Testbed) -> usize {
    (0..bed.len()).map(|node| log(bed, node).matches("lease-lost").count()).sum()
}

#[test]
fn datagrams_for_dead_hosts_leave_room_for_the_living() {
    let Some(bed) = hosts("beats-dead", 3) else { return };
    // In many networks, so that the lists which every heartbeat to a silent node carries are long.
    let addresses: String = (0..200).map(|network| section(&Ipv4Addr::new(11, network, 0, 5))).collect();
    write(&bed, &(nodes_line(&[0, 1, 2, 3, 4]) + "new-cluster = true\n" + &addresses));
    for node in 0..3 {
        // TCP would make up for the datagrams. Those for the dead wait for as long as the test runs.
        shell(&bed, node, "ip rule add ipproto tcp dport 4379 prohibit");
        shell(
            &bed,
            node,
            "cd /proc/sys/net/ipv4/neigh/eth0; echo 100 >mcast_solicit; echo 4000000 >unres_qlen_bytes",
        );
    }
    bed.start_all().unwrap();
    let is_full = |node| shell(&bed, node, "awk '/^Udp: [0-9]/ { print $7 }' /proc/net/snmp").trim() != "0";
    wait(LIMIT, || (0..3).all(is_full), || "no send buffer has filled".into());
    sleep(Duration::from_secs(1));
    status_shows(&bed, 0, |status| status["unserved"] == json!([]) && status["majority"] == true);
}

#[test]
fn heartbeats_overtake_a_full_queue() {
    let Some(bed) = hosts("beats-queue", 3) else { return };
    write(&bed, &(nodes_line(&[0, 1, 2]) + &section(&bed.addresses()[0]) + &prefer(0)));
    let line = "tc qdisc add dev eth0 root handle 1: tbf rate 2mbit burst 16k limit 16k";
    shell(
        &bed,
        0,
        &format!("ip link set eth0 txqueuelen 1000 && {line} && tc qdisc add dev eth0 parent 1:1 pfifo_fast"),
    );
    bed.start_all().unwrap();
    status_shows(&bed, 0, |status| status["well"] == true);
    let before = lost_leases(&bed);
    // Three seconds' worth at once, from as many sockets as their buffers require.
    let flood = || {
        for _ in 0..12 {
            let socket = UdpSocket::bind("10.77.0.1:0").unwrap();
            (0..50).for_each(|_| drop(socket.send_to(&[0; 1250], "10.77.0.2:9")));
        }
    };
    bed.inside(0, flood).unwrap();
    sleep(Duration::from_millis(1_500));
    assert_unless_stalled(&bed, lost_leases(&bed) == before, &log(&bed, 0));
}

#[test]
fn a_pair_with_two_paths_survives_the_loss_of_its_private_link() {
    let Some(bed) = hosts("beats-paths", 2) else { return };
    let address = bed.addresses()[0];
    let rest = format!("{LONG_LEASES}metrics = \"127.0.0.1:4380\"\n{}{}", section(&address), prefer(0));
    write(&bed, &(nodes_line(&[0, 1]) + &rest));
    bed.start_all().unwrap();
    status_shows(&bed, 1, |status| status["well"] == true && status["addresses"][0]["node"] == 0);
    wait_until_healthy(&bed, &[0]);
    let releases = || log(&bed, 0).matches("releasing").count();
    let before = releases();
    let observer = Observer::start(&bed).unwrap();
    let paths_are = |first: bool| {
        let path = |network: &str, up| json!({ "local": format!("{network}.2"), "remote": format!("{network}.1"), "up": up });
        let paths = json!([path("10.77.0", first), path("10.78.0", true)]);
        status_shows(&bed, 1, |status| status["nodes"][0]["paths"] == paths && status["well"] == first);
    };

    let entries = [0, 1].map(|node| Network::ALL.map(|network| network.address(node)));
    write(&bed, &format!("nodes = {entries:?}\n{rest}"));
    for node in [0, 1] {
        shell(&bed, node, &format!("{STANDIN} reload"));
    }
    paths_are(true);

    bed.cable(1, Network::Private, false).unwrap();
    // Longer than a lease.
    sleep(Duration::from_secs(4));
    paths_are(false);
    let text = || shell(&bed, 0, &format!("{STANDIN} status || true"));
    shows(text, "the heartbeat path between 10.77.0.1 and 10.77.0.2 is down");
    wait(LIMIT, || log(&bed, 0).contains("path-down"), || log(&bed, 0));
    let page = || bed.inside(1, || http_get("127.0.0.1:4380", "/metrics")).unwrap();
    wait(LIMIT, || page().contains("standin_path_up{node=\"10.77.0.1\",remote=\"10.77.0.1\"} 0"), page);

    // A network manager removes the address of a link that is down. The daemon starts without it, and obeys a command.
    bed.stop(1).unwrap();
    shell(&bed, 1, "ip address flush dev eth0");
    bed.start(1).unwrap();
    paths_are(false);
    let drain = || bed.shell(0, &format!("{STANDIN} drain 1")).unwrap();
    wait(LIMIT, || drain().ok(), || format!("{:?}", drain()));
    shell(&bed, 0, &format!("{STANDIN} undrain 1"));

    shell(&bed, 1, &format!("ip address add {} dev eth0", Network::Private.address(1)));
    bed.cable(1, Network::Private, true).unwrap();
    paths_are(true);
    assert_eq!(observer.ever_twice(), [], "two hosts answered for one address");
    assert_eq!(releases(), before, "{}", log(&bed, 0));
}

#[test]
fn a_split_pair_leaves_clients_with_the_host_that_served_them() {
    let Some(bed) = hosts("beats-split", 2) else { return };
    let addresses = &bed.addresses()[..2];
    let sections: String = (0..2).map(|node| section(&addresses[node]) + &prefer(node)).collect();
    write(&bed, &(nodes_line(&[0, 1]) + "beacons = false\n" + &sections));
    let client = Client::asking(&bed, addresses).unwrap();
    bed.client_remembers().unwrap();
    bed.start_all().unwrap();
    let is_as_before = || (0..2).all(|node| client.answers(addresses[node]) == Some(node));
    wait(LIMIT, is_as_before, || format!("{:?}", client.all()));
    status_shows(&bed, 0, |status| status["well"] == true);
    // Cut before the first node list is committed, each side commits its own, and one of them gives up all addresses.
    let list = |node| bed.shell(node, "cat /var/lib/standin/nodes").unwrap().out;
    let is_committed =
        || list(0).starts_with("made ") && !list(0).starts_with("made 0 ") && list(0) == list(1);
    wait(LIMIT, is_committed, || list(0) + &list(1));
    let releases =
        || [0, 1].map(|node| log(&bed, node).matches(&format!("releasing {}", addresses[node])).count());
    let before = releases();

    bed.partition(Network::Private, &[&[0], &[1]]).unwrap();
    let has_noticed = |node| status(&bed, node)["troubles"].to_string().contains("another device");
    wait(LIMIT, || has_noticed(0) && has_noticed(1) && is_as_before(), || format!("{:?}", client.all()));
    let settled = Instant::now();
    sleep(Duration::from_secs(4));
    let turns: usize = addresses.iter().map(|address| client.moves(*address, settled)).sum();
    // A holder that answers its rival's announcement late lets the cache turn for that long.
    assert_in_time!(turns == 0, "announcements have turned the client's cache {turns} times");

    bed.heal(Network::Private).unwrap();
    let holds_one = |node| bed.addresses_on(node).unwrap().len() == 1;
    wait(LIMIT, || holds_one(0) && holds_one(1) && is_as_before(), || format!("{:?}", client.all()));
    assert_unless_stalled(&bed, releases() == before, "a host has released the address that it served");
}
