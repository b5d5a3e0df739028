//! The fence in a network of its own: `left` is on this host, `right` on a neighbour.

use std::net::UdpSocket;
use std::process::Command;

use standin_testbed::Namespace;
use standin_testbed::test_network::{cable, in_namespace, ip, wait_until};

use super::*;
use crate::runtime::clock::Clock;

const OWN: [&str; 2] = ["10.0.0.1", "fd00::1"];
const PUBLIC: [&str; 2] = ["10.0.0.100", "fd00::100"];
const NEIGHBOUR: [&str; 2] = ["10.0.0.2", "fd00::2"];

/// How long before the deadline the last packet may pass, in nanoseconds.
const EARLY_MAX: u64 = 20_000_000;

fn put_on(interface: &str, addresses: &[&str]) {
    for address in addresses {
        let (bits, nodad) = if address.contains(':') { (64, "nodad") } else { (24, "") };
        ip(&format!("addr add {address}/{bits} dev {interface} {nodad}"));
    }
}

fn neighbour() -> Namespace {
    cable();
    let neighbour = Namespace::new();
    ip(&format!("link set right netns {}", neighbour.path()));
    neighbour.inside(|| {
        ip("link set right up");
        put_on("right", &NEIGHBOUR);
    });
    put_on("left", &[OWN, PUBLIC].concat());
    neighbour
}

fn fence() -> PacketFence {
    let mut fence = PacketFence::start(&BTreeSet::from(["left".to_owned()])).unwrap();
    fence.hold(PUBLIC.iter().map(|address| address.parse().unwrap()).collect()).unwrap();
    fence
}

fn now() -> u64 {
    let clock = Clock::start();
    clock.kernel_deadline(clock.now())
}

fn socket(address: &str) -> UdpSocket {
    let socket = UdpSocket::bind((address, 0)).unwrap();
    socket.set_nonblocking(true).unwrap();
    socket
}

/// When the last of what has come was sent.
fn read(socket: &UdpSocket, last: &mut u64) {
    let mut time = [0; 8];
    while socket.recv(&mut time).is_ok() {
        *last = u64::from_ne_bytes(time);
    }
}

#[test]
fn packets_of_public_addresses_stop_at_the_deadline_and_others_pass() {
    in_namespace(|| {
        let neighbour = neighbour();
        let mut fence = fence();
        for family in [0, 1] {
            let (own, public) = (socket(OWN[family]), socket(PUBLIC[family]));
            let remote = || socket(NEIGHBOUR[family]);
            let (to_own, to_public) = (neighbour.inside(remote), neighbour.inside(remote));
            let ways = [(&own, &to_own), (&to_own, &own), (&public, &to_public), (&to_public, &public)];
            // No round may leak. One in which this thread stood still cannot show the rest, so rounds repeat.
            wait_until("public packets pass until just before the deadline, and others after it", || {
                let mut last = [0; 4];
                let deadline = now() + 200_000_000;
                fence.open_until(deadline).unwrap();
                while now() < deadline + 100_000_000 {
                    for ((from, to), last) in ways.iter().zip(&mut last) {
                        // After the deadline there is an error.
                        let _ = from.send_to(&now().to_ne_bytes(), to.local_addr().unwrap());
                        read(to, last);
                    }
                    thread::sleep(Duration::from_micros(200));
                }
                let [own @ .., out, into] = last;
                let latest = out.max(into);
                assert!(latest < deadline, "a packet passed {} ns after the deadline", latest - deadline);
                let early = deadline - out.min(into);
                eprintln!("the last packets left {} us before the deadline", early / 1_000);
                early < EARLY_MAX && own.into_iter().all(|last| last > deadline + 50_000_000)
            });
        }
    });
}

#[test]
fn behind_a_shut_fence_no_neighbour_is_told_of_an_address() {
    in_namespace(|| {
        let neighbour = neighbour();
        let mut fence = fence();
        let resolved = || {
            neighbour.inside(|| {
                for address in [OWN, PUBLIC].concat() {
                    let socket = UdpSocket::bind(if address.contains(':') { "[::]:0" } else { "0.0.0.0:0" });
                    let _ = socket.unwrap().send_to(b"who?", (address, 9));
                }
                let known = ip("neigh show");
                let is_known = |address: &&str| {
                    known
                        .lines()
                        .any(|line| line.starts_with(&format!("{address} ")) && line.contains("lladdr"))
                };
                [OWN, PUBLIC].concat().into_iter().filter(is_known).collect::<Vec<_>>()
            })
        };
        wait_until("the host's own addresses are known", || resolved().len() >= 2);
        thread::sleep(Duration::from_millis(300));
        assert_eq!(resolved(), OWN);
        fence.mark(BTreeSet::from([PUBLIC[1].parse().unwrap()])).unwrap();
        fence.open_until(u64::MAX).unwrap();
        wait_until("one that is not marked is known", || resolved().contains(&PUBLIC[0]));
        thread::sleep(Duration::from_millis(300));
        assert!(!resolved().contains(&PUBLIC[1]), "a marked one is not");
        fence.mark(BTreeSet::new()).unwrap();
        wait_until("all addresses are known", || resolved().len() == 4);
    });
}

#[test]
fn a_deleted_qdisc_comes_back_new_interfaces_are_fenced_and_nothing_is_left() {
    in_namespace(|| {
        cable();
        let tc = |arguments: &str| {
            let said = Command::new("tc").args(arguments.split(' ')).output().unwrap();
            String::from_utf8(said.stdout).unwrap()
        };
        let filters = |interface| {
            let shown = |way| tc(&format!("filter show dev {interface} {way}"));
            ["ingress", "egress"].map(|way| shown(way).matches("standin-fence").count())
        };
        let fence = fence();
        assert_eq!((filters("left"), filters("right"), filters("lo")), ([1, 1], [1, 1], [0, 0]));
        tc("qdisc del dev left clsact");
        assert_eq!(filters("left"), [0, 0]);
        wait_until("it is there again", || filters("left") == [1, 1]);
        ip("link add name new type veth peer name newer");
        wait_until("new interfaces have it", || (filters("new"), filters("newer")) == ([1, 1], [1, 1]));
        put_on("left", &PUBLIC);
        drop(fence);
        for interface in ["left", "right", "new", "newer"] {
            assert_eq!(filters(interface), [0, 0]);
            assert!(!tc(&format!("qdisc show dev {interface}")).contains("clsact"));
        }
        assert!(!ip("addr show dev left").contains("10.0.0.100"), "an address would answer again");
    });
}

#[test]
fn a_tunnel_cannot_have_it() {
    in_namespace(|| {
        ip("tuntap add dev tun7 mode tun");
        let public = |name: &str| BTreeSet::from([name.to_owned()]);
        let why = PacketFence::start(&public("tun7")).unwrap_err().to_string();
        assert_eq!(
            (why.as_str(), why.clone()),
            ("tun7 is no Ethernet interface", try_it(&public("tun7")).unwrap_err().to_string())
        );
        try_it(&public("eth0")).unwrap();
    });
}
