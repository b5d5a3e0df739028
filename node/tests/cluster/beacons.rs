//! Beacons on real interfaces: a pair without heartbeats, a flood and a second cluster.

use std::os::fd::AsRawFd as _;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::ifaddrs::getifaddrs;
use nix::sys::socket::{MsgFlags, sendto};
use socket2::{Domain, Socket, Type};
use standin_testbed::{Client, Network, Observer, Testbed};

use super::common::bed::{assert_unless_stalled, log, shows, status, wait};
use super::{
    LIMIT, LONG_LEASES, hosts, nodes_line, prefer, section, served_by, shell, wait_until_healthy, write,
};

/// Sends 20,000 malformed beacons a second from the client's port, each in the name of node 0.
fn flood(bed: &Testbed, span: Duration) {
    let send = || {
        let socket = Socket::new(Domain::PACKET, Type::RAW, None).unwrap();
        let mut addresses = getifaddrs().unwrap().filter(|one| one.interface_name == "eth1");
        let link = addresses.find_map(|one| one.address?.as_link_addr().copied()).unwrap();
        let start = Instant::now();
        while start.elapsed() < span {
            for last in 0..100 {
                let head = b"\x88\xb5SBCN\x01\x09\0\0\0\0\0\0\0\0\0\0\xff\xff\x0a\x4d\0\x01";
                let frame = [&[0xff; 6][..], &[2, 9, 9, 9, 9, last], head, &[0xff; 900]].concat();
                sendto(socket.as_raw_fd(), &frame, &link, MsgFlags::empty()).unwrap();
            }
            sleep(Duration::from_millis(5));
        }
    };
    bed.inside_client(send).unwrap();
}

#[test]
fn a_pair_without_heartbeats_has_one_holder_through_a_flood_and_a_hang() {
    let Some(bed) = hosts("beacon-pair", 2) else { return };
    let address = bed.addresses()[0];
    let six = "[[address]]\naddress = 'fd78::1/64'\ninterface = 'eth1'\n";
    let sections = [section(&address), six.into()].map(|one| one + "group = 'web'\n" + &prefer(0));
    write(&bed, &(nodes_line(&[0, 1]) + &sections.concat()));
    let (client, observer) = (Client::asking(&bed, &[address]).unwrap(), Observer::start(&bed).unwrap());
    bed.start_all().unwrap();
    wait_until_healthy(&bed, &[0, 1]);
    served_by(&client, &[0]);
    let has_six = |node| shell(&bed, node, "ip -6 address").contains("fd78::1/");

    bed.partition(Network::Private, &[&[0], &[1]]).unwrap();
    flood(&bed, Duration::from_secs(3));
    assert_unless_stalled(&bed, client.answers(address) == Some(0) && !has_six(1), &log(&bed, 1));

    bed.pause(0, true).unwrap();
    served_by(&client, &[1]);
    bed.pause(0, false).unwrap();
    wait(LIMIT, || has_six(1) && !has_six(0), || log(&bed, 0));
    bed.heal(Network::Private).unwrap();
    wait(LIMIT, || status(&bed, 0)["nodes"][1]["up"] == true, || status(&bed, 0).to_string());
    assert_eq!(observer.ever_twice(), [], "two hosts answered for one address");
}

#[test]
fn a_second_cluster_waits_for_a_served_address_even_on_a_renamed_interface() {
    let Some(bed) = hosts("beacon-two", 2) else { return };
    let address = bed.addresses()[0];
    let (client, observer) = (Client::asking(&bed, &[address]).unwrap(), Observer::start(&bed).unwrap());
    for node in [0, 1] {
        write(&bed, &(nodes_line(&[node]) + LONG_LEASES + &section(&address)));
        bed.start(node).unwrap();
        served_by(&client, &[0]);
    }
    shows(|| log(&bed, 1), "other-cluster");
    shell(&bed, 1, "ip link set eth1 down && ip link set eth1 name away");
    shows(|| log(&bed, 1), "eth1");
    shell(&bed, 1, "ip link set away name eth1 && ip link set eth1 up");
    // Longer than an answer counts.
    sleep(Duration::from_secs(6));
    assert_eq!(observer.ever_twice(), [], "two hosts answered for one address");
    bed.stop(0).unwrap();
    served_by(&client, &[1]);
}

#[test]
fn a_pair_is_protected_although_no_broadcast_beacon_passes() {
    let Some(bed) = hosts("beacon-storm", 2) else { return };
    let address = bed.addresses()[0];
    write(&bed, &(nodes_line(&[0, 1]) + LONG_LEASES + &section(&address)));
    let observer = Observer::start(&bed).unwrap();
    bed.start_all().unwrap();
    wait_until_healthy(&bed, &[0, 1]);
    let rules = "table netdev storm { chain out { type filter hook egress device eth1 priority 0; \
                 ether daddr ff:ff:ff:ff:ff:ff ether type 0x88b5 counter drop; }; }";
    for node in [0, 1] {
        shell(&bed, node, &format!("nft '{rules}'"));
    }
    bed.partition(Network::Private, &[&[0], &[1]]).unwrap();
    shows(|| log(&bed, 0) + &log(&bed, 1), "partner-serves");
    // Longer than a reply counts.
    sleep(Duration::from_millis(3_500));
    wait(LIMIT, || status(&bed, 0)["protected"] == true, || status(&bed, 0).to_string());
    assert!(!shell(&bed, 0, "nft list table netdev storm").contains("packets 0 "), "the rule drops nothing");
    assert_eq!(observer.ever_twice(), [], "two hosts answered for one address");
}

#[test]
fn a_pair_whose_beacons_have_never_passed_takes_over_only_after_a_reload_without_them() {
    let Some(bed) = hosts("beacon-never", 2) else { return };
    let address = bed.addresses()[0];
    let file = |option: &str| nodes_line(&[0, 1]) + LONG_LEASES + option + &section(&address) + &prefer(0);
    let rules = "table netdev cloud { chain in { type filter hook ingress device eth1 priority 0; \
                 ether type 0x88b5 drop; }; }";
    for node in [0, 1] {
        shell(&bed, node, &format!("nft '{rules}'"));
    }
    write(&bed, &file(""));
    let (client, observer) = (Client::asking(&bed, &[address]).unwrap(), Observer::start(&bed).unwrap());
    bed.start_all().unwrap();
    let record = bed.root(1).unwrap().join("var/lib/standin/beacons");
    shows(|| std::fs::read_to_string(&record).unwrap_or_default(), "none eth1");
    served_by(&client, &[0]);

    // The standby restarts behind a closed firewall.
    bed.partition(Network::Private, &[&[0], &[1]]).unwrap();
    bed.stop(1).unwrap();
    bed.start(1).unwrap();
    wait(LIMIT, || status(&bed, 1)["majority"] == true, || status(&bed, 1).to_string());
    sleep(Duration::from_secs(3));
    assert!(status(&bed, 1)["trouble_kinds"].as_array().unwrap().contains(&"no_beacons".into()));
    assert_eq!(observer.ever_twice(), [], "two hosts answered for one address");

    // The holder restarts too. Its partner cannot have seen that.
    bed.stop(0).unwrap();
    bed.start(0).unwrap();
    served_by(&client, &[0]);

    // Its partner does see a crash, and takes over.
    bed.heal(Network::Private).unwrap();
    for (node, other) in [(0, 1), (1, 0)] {
        wait(LIMIT, || status(&bed, node)["nodes"][other]["up"] == true, || status(&bed, node).to_string());
    }
    bed.kill(0).unwrap();
    served_by(&client, &[1]);
    bed.partition(Network::Private, &[&[0], &[1]]).unwrap();
    bed.start(0).unwrap();
    wait(LIMIT, || status(&bed, 0)["majority"] == true, || status(&bed, 0).to_string());
    sleep(Duration::from_secs(3));
    assert_eq!(observer.ever_twice(), [], "two hosts answered for one address");

    bed.stop(1).unwrap();
    write(&bed, &file("beacons = false\n"));
    super::standin(&bed, 0, "reload");
    served_by(&client, &[0]);
}

#[test]
fn the_younger_of_two_single_nodes_yields_when_their_link_is_joined() {
    let Some(bed) = hosts("beacon-yield", 2) else { return };
    let address = bed.addresses()[0];
    bed.partition(Network::Public, &[&[0], &[1]]).unwrap();
    for node in [1, 0] {
        write(&bed, &(nodes_line(&[node]) + LONG_LEASES + &section(&address)));
        bed.start(node).unwrap();
        shows(|| log(&bed, node), " taken ");
    }
    bed.heal(Network::Public).unwrap();
    shows(|| log(&bed, 0), "yielding");
    served_by(&Client::asking(&bed, &[address]).unwrap(), &[1]);
    assert!(!log(&bed, 1).contains("yielding"), "{}", log(&bed, 1));
}
