//! The fence in a network of its own, by each hook: `left` is on this host, `right` on a neighbour.

use std::net::UdpSocket;
use std::process::Command;
use std::time::Duration;

use standin_testbed::test_network::{cable, in_namespace, ip, shown, wait_until, wait_until_safe};
use standin_testbed::{Error, Namespace, test_has};

use super::program::Direction;
use super::*;
use crate::clock::Clock;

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

/// Runs a test for each hook that this kernel has, side by side.
fn with_each_hook(test: fn(Hook)) {
    thread::scope(|scope| {
        scope.spawn(|| in_namespace(move || test(Hook::ClsBpf)));
        with_tcx(test);
    });
}

fn with_tcx(test: fn(Hook)) {
    in_namespace(move || {
        if test_has(match Hook::of_this_kernel() {
            Hook::Tcx => Ok(()),
            Hook::ClsBpf => Err(Error::new("tcx needs Linux 6.6")),
        }) {
            test(Hook::Tcx);
        }
    });
}

fn named(interface: &str) -> BTreeSet<String> {
    BTreeSet::from([interface.to_owned()])
}

fn start(hook: Hook, interface: &str) -> Started {
    let mut started = PacketFence::start_with(hook, &named(interface)).unwrap();
    started.fence.hold(PUBLIC.iter().map(|address| address.parse().unwrap()).collect()).unwrap();
    started
}

/// A closed fence that is effective.
fn fence(hook: Hook, interface: &str) -> PacketFence {
    let Started { fence, verdict, .. } = start(hook, interface);
    assert_eq!(verdict, Ok(()));
    fence
}

fn next_verdict(started: &mut Started) -> Verdict {
    wait_until("the verdict changes", || !started.verdicts.is_empty());
    started.verdicts.try_recv().unwrap()
}

fn shell(script: &str) -> String {
    let said = Command::new("sh").args(["-ec", script]).output().unwrap();
    assert!(said.status.success(), "{script}: {}", String::from_utf8_lossy(&said.stderr));
    String::from_utf8(said.stdout).unwrap()
}

fn index(interface: &str) -> u32 {
    nix::net::if_::if_nametoindex(interface).unwrap()
}

/// How many programs of any fence an interface has.
fn programs_on(interface: &str) -> usize {
    let (mut netlink, index) = (Netlink::open(NETLINK_ROUTE).unwrap(), index(interface));
    let mut count = |direction: Direction| {
        let by_tcx = bpf::tcx_programs(index, direction).unwrap_or_default().into_iter();
        let by_tcx = by_tcx
            .filter(|id| bpf::Program::by_id(*id).is_ok_and(|it| it.is_called(direction.program_name())));
        by_tcx.count()
            + cls_bpf::filters(&mut netlink, index, direction)
                .unwrap()
                .iter()
                .filter_map(|it| it.fence)
                .count()
    };
    count(Direction::In) + count(Direction::Out)
}

/// Another program that accepts every packet puts itself first on `left`.
fn displace(hook: Hook) {
    Direction::BOTH.into_iter().for_each(|direction| displace_one(hook, direction));
}

fn displace_one(hook: Hook, direction: Direction) {
    let way = if direction == Direction::In { "ingress" } else { "egress" };
    match hook {
        Hook::Tcx => {
            // Return 0.
            let code = [[0xb7, 0, 0, 0, 0, 0, 0, 0], [0x95, 0, 0, 0, 0, 0, 0, 0]].map(u64::from_ne_bytes);
            let program = bpf::load(&code, "other").unwrap();
            program.attach_first(index("left"), direction).unwrap();
        }
        Hook::ClsBpf => drop(shell(&format!(
            "tc qdisc replace dev left clsact; tc filter add dev left {way} prio 1 bpf da bytecode '1,6 0 0 0'"
        ))),
    }
}

/// Whether a datagram gets from one socket to the other within a third of a second.
fn arrives(from: &UdpSocket, to: &UdpSocket) -> bool {
    while to.recv(&mut [0]).is_ok() {}
    (0..30).any(|_| {
        // A dropped packet may be an error.
        let _ = from.send_to(&[0], to.local_addr().unwrap());
        thread::sleep(Duration::from_millis(10));
        to.recv(&mut [0]).is_ok()
    })
}

/// Asserts that the neighbour exchanges packets with this host's own addresses, and none with the public ones.
#[track_caller]
fn assert_fenced(neighbour: &Namespace) {
    for family in [0, 1] {
        let (own, public) = (socket(OWN[family]), socket(PUBLIC[family]));
        let remote = neighbour.inside(|| socket(NEIGHBOUR[family]));
        wait_until("own addresses work", || arrives(&own, &remote) && arrives(&remote, &own));
        neighbour
            .inside(|| ip(&format!("neigh replace {} lladdr 02:00:00:00:02:02 dev right", PUBLIC[family])));
        assert!(!arrives(&public, &remote) && !arrives(&remote, &public), "{} is not fenced", PUBLIC[family]);
    }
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
    with_each_hook(|hook| {
        let neighbour = neighbour();
        let mut fence = fence(hook, "left");
        for family in [0, 1] {
            let (own, public) = (socket(OWN[family]), socket(PUBLIC[family]));
            let remote = || socket(NEIGHBOUR[family]);
            let (to_own, to_public) = (neighbour.inside(remote), neighbour.inside(remote));
            let ways = [(&own, &to_own), (&to_own, &own), (&public, &to_public), (&to_public, &public)];
            // No round may leak. One in which this thread stood still cannot show the rest, so rounds repeat.
            wait_until("public packets pass until just before the deadline, and others after it", || {
                let mut last = [0; 4];
                let deadline = now() + 200_000_000;
                fence.open_until(Some(deadline)).unwrap();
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
    with_each_hook(|hook| {
        let neighbour = neighbour();
        let mut fence = fence(hook, "left");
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
        fence.mark(&BTreeSet::from([PUBLIC[1].parse().unwrap()])).unwrap();
        fence.open_until(Some(u64::MAX)).unwrap();
        wait_until("one that is not marked is known", || resolved().contains(&PUBLIC[0]));
        thread::sleep(Duration::from_millis(300));
        assert!(!resolved().contains(&PUBLIC[1]), "a marked one is not");
        fence.unmark(PUBLIC[1].parse().unwrap()).unwrap();
        wait_until("all addresses are known", || resolved().len() == 4);
    });
}

#[test]
fn a_fence_that_another_program_precedes_or_displaces_runs_first() {
    with_each_hook(|hook| {
        let neighbour = neighbour();
        displace(hook);
        let mut started = start(hook, "left");
        assert_eq!(started.verdict, Ok(()));
        assert_fenced(&neighbour);
        // One at a time: a repair could fall between the two, and would not be the last.
        for (repairs, direction) in (1..).zip(Direction::BOTH) {
            displace_one(hook, direction);
            wait_until_safe("it is repaired", || started.fence.repairs() == repairs);
        }
        assert_fenced(&neighbour);
        assert_eq!((programs_on("left"), started.verdicts.try_recv().ok()), (2, None));
    });
}

#[test]
fn a_fence_that_is_displaced_again_and_again_is_not_relied_on_until_that_stops() {
    with_each_hook(|hook| {
        cable();
        let mut started = start(hook, "left");
        for repairs in 1..=3 {
            displace(hook);
            wait_until_safe("it is repaired", || started.fence.repairs() >= repairs);
        }
        assert_eq!(
            next_verdict(&mut started),
            Err("left: another program keeps displacing the fence".into())
        );
        assert_eq!(next_verdict(&mut started), Ok(()));
    });
}

#[test]
fn tcx_works_beside_an_ingress_qdisc_and_a_u32_filter() {
    with_tcx(|hook| {
        let neighbour = neighbour();
        shell(
            "tc qdisc add dev left ingress; tc filter add dev left parent ffff: prio 1 u32 match u32 0 0 flowid :1",
        );
        assert_eq!(inspect_with(hook, &named("left")), Ok(()));
        let fence = fence(hook, "left");
        assert_fenced(&neighbour);
        drop(fence);
        assert!(shell("tc filter show dev left parent ffff:").contains("u32"));
    });
}

#[test]
fn what_leaves_no_room_for_a_filter_is_named_until_it_is_gone() {
    in_namespace(|| {
        cable();
        for (obstacle, why) in [
            ("ingress", "left: its `ingress` qdisc leaves no place for a filter on outgoing packets"),
            (
                "clsact; tc filter add dev left egress prio 1 u32 match u32 0 0",
                "left: a `u32` filter has priority 1",
            ),
            ("ingress_block 7 clsact", "left: it shares its filters with other interfaces"),
        ] {
            shell(&format!("tc qdisc add dev left {obstacle}"));
            assert_eq!(inspect_with(Hook::ClsBpf, &named("left")), Err(why.into()));
            let mut started = start(Hook::ClsBpf, "left");
            assert_eq!((&started.verdict, programs_on("left")), (&Err(why.into()), 0));
            shell("tc qdisc del dev left parent ffff:fff1");
            assert_eq!((next_verdict(&mut started), programs_on("left")), (Ok(()), 2));
        }
    });
}

#[test]
fn a_deleted_qdisc_comes_back_and_only_an_own_one_is_removed() {
    in_namespace(|| {
        cable();
        shell("tc qdisc add dev left clsact");
        drop(fence(Hook::ClsBpf, "left"));
        assert!(shell("tc qdisc show dev left").contains("clsact"));
        let fence = fence(Hook::ClsBpf, "left");
        shell("tc qdisc del dev left clsact");
        wait_until_safe("it is repaired", || fence.repairs() == 1 && programs_on("left") == 2);
        drop(fence);
        assert!(!shell("tc qdisc show").contains("clsact"));
    });
}

#[test]
fn other_interfaces_keep_their_qdiscs_and_nothing_is_left() {
    with_each_hook(|hook| {
        cable();
        let fence = fence(hook, "left");
        shell("ip link add new up type veth peer name newer; ip link add port up type veth peer name end");
        let expected = if hook == Hook::Tcx { 2 } else { 0 };
        wait_until("tcx covers new interfaces", || {
            (programs_on("new"), programs_on("port")) == (expected, expected)
        });
        shell("ip link add bridge type bridge; ip link set port master bridge");
        wait_until("a bridge's port has none", || programs_on("port") == 0);
        shell("for one in new right; do tc qdisc add dev $one ingress; done");
        assert_eq!((programs_on("left"), programs_on("newer"), programs_on("lo")), (2, 0, 0));
        put_on("left", &PUBLIC);
        drop(fence);
        assert_eq!(["left", "right", "new"].map(programs_on), [0; 3]);
        let qdiscs = shell("tc qdisc show");
        assert_eq!((qdiscs.matches("clsact").count(), qdiscs.matches("ingress").count()), (0, 2));
        assert!(!ip("addr show dev left").contains(PUBLIC[0]), "an address would answer again");
    });
}

#[test]
fn an_address_on_a_bridge_or_a_macvlan_or_another_interface_is_not_answered_for() {
    with_each_hook(|hook| {
        let neighbour = neighbour();
        for (setup, own) in [
            ("ip link add upper type bridge; ip link set left master upper", "upper"),
            ("ip link add upper link left type macvlan mode bridge", "left"),
            ("ip link add upper type veth peer name end; ip link set end up", "left"),
        ] {
            shell(&format!("ip addr flush dev left; {setup}; ip link set upper up"));
            put_on(own, &OWN[..1]);
            ip(&format!("addr add {}/32 dev upper", PUBLIC[0]));
            let is_answered = || {
                neighbour.inside(|| {
                    ip("neigh flush dev right");
                    socket(NEIGHBOUR[0]).send_to(b"who?", (PUBLIC[0], 9)).unwrap();
                    thread::sleep(Duration::from_millis(200));
                    ip(&format!("neigh show {}", PUBLIC[0])).contains("lladdr")
                })
            };
            let mut fence = fence(hook, "upper");
            fence.open_until(Some(u64::MAX)).unwrap();
            wait_until("the open fence lets an answer pass", is_answered);
            wait_until_safe("the interface that answers is fenced", || programs_on(own) == 2);
            fence.open_until(None).unwrap();
            assert!(!is_answered(), "{hook:?}: {setup}");
            drop(fence);
            ip("link del upper");
        }
    });
}

#[test]
fn a_closed_fence_passes_what_is_routed_to_another_holder() {
    with_each_hook(|hook| {
        const GUEST: [&str; 2] = ["10.0.7.2", "fd07::2"];
        let (holder, guest) = (neighbour(), Namespace::new());
        ip(&format!("link add pod up type veth peer name eth0 netns {}", guest.path()));
        put_on("pod", &["10.0.7.1", "fd07::1"]);
        shell("for family in ipv4 ipv6; do echo 1 >/proc/sys/net/$family/conf/all/forwarding; done");
        guest.inside(|| {
            ip("link set eth0 up");
            put_on("eth0", &GUEST);
            shell("ip route add default via 10.0.7.1; ip route add default via fd07::1");
        });
        holder.inside(|| shell("ip route add default via 10.0.0.1; ip route add default via fd00::1"));
        // By either hook the guest's interface has the programs too.
        let fence = PacketFence::start_with(hook, &["left", "pod"].map(str::to_owned).into());
        let mut fence = fence.unwrap().fence;
        fence.hold(PUBLIC.iter().map(|address| address.parse().unwrap()).collect()).unwrap();
        for (family, address) in PUBLIC.into_iter().enumerate() {
            let (client, stale) = (guest.inside(|| socket(GUEST[family])), socket(address));
            assert!(
                !arrives(&client, &stale) && !arrives(&stale, &client),
                "the guest reaches {address} here"
            );
            ip(&format!("addr del {address}/{} dev left", [24, 64][family]));
            let server = holder.inside(|| {
                put_on("right", &[address]);
                socket(address)
            });
            wait_until("the guest reaches the holder", || {
                arrives(&client, &server) && arrives(&server, &client)
            });
        }
    });
}

#[test]
fn what_a_killed_daemon_left_is_removed_with_its_addresses() {
    with_each_hook(|hook| {
        let _neighbour = neighbour();
        let (maps, programs, _) = load(hook).unwrap();
        for address in PUBLIC {
            maps.addresses.set(&key(address.parse().unwrap()), &[0]).unwrap();
        }
        let mut netlink = Netlink::open(NETLINK_ROUTE).unwrap();
        programs.put_first(&mut netlink, index("left"), &mut false).unwrap();
        // That release put one filter into another program's `ingress` qdisc.
        shell("ip link add shaped type veth peer name end; tc qdisc add dev shaped ingress");
        let code = program::fence(Direction::In, maps.state.descriptor(), maps.addresses.descriptor());
        let stray = bpf::load(&code, Direction::In.program_name()).unwrap();
        cls_bpf::attach(&mut netlink, (index("shaped"), Direction::In), cls_bpf::HANDLE, &stray).unwrap();
        drop((maps, programs, stray));
        assert_eq!(programs_on("left"), 2, "the programs outlive their descriptors");

        let owner = Owner::claim().unwrap();
        assert_eq!((programs_on("left"), programs_on("shaped")), (0, 0));
        assert_eq!(shown("left"), ["10.0.0.1/24", "fd00::1/64"]);
        let qdiscs = shell("tc qdisc show");
        assert!(qdiscs.contains("ingress") && !qdiscs.contains("clsact"), "{qdiscs}");
        assert!(owner.is_some() && Owner::claim().unwrap().is_none());
    });
}

#[test]
fn a_tunnel_gets_an_address_only_once_the_fence_is_not_relied_on() {
    with_each_hook(|hook| {
        cable();
        ip("tuntap add dev tun7 mode tun");
        let why = Err("tun7 is no Ethernet interface".to_owned());
        assert_eq!((&inspect_with(hook, &named("tun7")), inspect_with(hook, &named("eth0"))), (&why, Ok(())));
        let (mut started, mut netlink) = (start(hook, "left"), Netlink::open(NETLINK_ROUTE).unwrap());
        let tunnel = netlink.links().unwrap().into_iter().find(|link| link.name == "tun7").unwrap();
        assert_eq!(started.fence.interfaces.admit(&mut netlink, &tunnel), why);
        assert_eq!(next_verdict(&mut started), why);
        started.fence.rely(false);
        assert_eq!(started.fence.interfaces.admit(&mut netlink, &tunnel), Ok(()));
        started.fence.configure(named("left"));
        assert_eq!(next_verdict(&mut started), Ok(()));
    });
}

#[test]
fn changed_maps_are_repaired() {
    in_namespace(|| {
        cable();
        let (mut fence, address) = (fence(Hook::of_this_kernel(), "left"), key(PUBLIC[1].parse().unwrap()));
        fence.maps.addresses.remove(&address).unwrap();
        fence.maps.state.set(&[0; 4], &[0x7f; 16]).unwrap();
        thread::sleep(AUDIT_EVERY);
        assert_eq!((fence.audit(), fence.repairs()), (Ok(()), 1));
        assert_eq!(
            (fence.maps.addresses.get(&address), fence.maps.state.get(&[0; 4])),
            (Ok([0]), Ok([0; 16]))
        );
    });
}
