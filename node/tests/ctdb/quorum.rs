//! `standind` with majority leases, its default, in network namespaces: whatever happens to a node, its addresses are served by others soon,
//! and an observer that asks by ARP never hears two hosts for one address.
//!
//! Limits are generous: a busy machine is no failure. The figures are the bench's
//! (`cargo xtask bench failover`).

use std::net::Ipv4Addr;
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_testbed::{Client, Network, Observer, Options, Program, Testbed, assert_in_time};
use standin_testbed::{has_ctdb, test_has, usable};

use crate::common::bed::{log, others, out_less_than, served_by_each, standind, status, unique, wait};
use crate::common::tcx::{programs_by_tcx, without_tcx};

const NODES: usize = 3;
/// Each is hit in turn, the leader among them.
const ALL: [usize; NODES] = [0, 1, 2];

/// How long the others may take to serve what a node had, and a node to serve again.
const MOVED: Duration = Duration::from_secs(20);
const BACK: Duration = Duration::from_secs(90);

/// A cluster that serves all, with its client and its observer.
struct Cluster {
    // First: it must stop before the hosts are torn down one by one.
    observer: Observer,
    client: Client,
    bed: Testbed,
}

impl Cluster {
    /// None if there is nothing to test with; in CI there has to be.
    fn up(name: &str, arguments: &[&str]) -> Option<Self> {
        Self::running(&standind(), name, arguments)
    }

    fn running(program: &Program, name: &str, arguments: &[&str]) -> Option<Self> {
        if !test_has(usable().and_then(|()| has_ctdb())) {
            return None;
        }
        let mut bed = Testbed::up(&unique(name), &Options::new(NODES, program)).unwrap();
        bed.set_arguments(arguments).unwrap();
        let (client, observer) = (Client::start(&bed).unwrap(), Observer::start(&bed).unwrap());
        bed.start_all().unwrap();
        let cluster = Self { bed, client, observer };
        cluster.served_by(&ALL, BACK);
        cluster.bed.wait_healthy(NODES, BACK).unwrap();
        Some(cluster)
    }

    /// Waits until every address answers from one of these nodes, and each of them serves.
    fn served_by(&self, nodes: &[usize], limit: Duration) {
        served_by_each(&self.client, nodes, limit);
        self.never_two_hosts();
    }

    fn never_two_hosts(&self) {
        assert_eq!(self.observer.ever_twice(), [], "two hosts answered for one address");
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.never_two_hosts();
        }
    }
}

#[test]
fn a_host_that_loses_power_is_replaced() {
    let Some(mut cluster) = Cluster::up("q-power", &[]) else { return };
    for lost in ALL {
        cluster.bed.power_off(lost).unwrap();
        cluster.served_by(&others(lost), MOVED);
        cluster.bed.power_on(lost).unwrap();
        cluster.bed.start(lost).unwrap();
        cluster.served_by(&ALL, BACK);
    }
}

#[test]
fn the_majority_serves_all_in_ten_partitions() {
    let Some(cluster) = Cluster::up("q-cut", &[]) else { return };
    for cut in ALL.into_iter().cycle().take(10) {
        cluster.bed.partition(Network::Private, &[&[], &[cut]]).unwrap();
        cluster.served_by(&others(cut), MOVED);
        // A node that is alone puts nothing on again.
        sleep(Duration::from_secs(2));
        assert!(cluster.bed.addresses_on(cut).unwrap().is_empty(), "the minority serves");
        cluster.bed.heal(Network::Private).unwrap();
        cluster.served_by(&ALL, BACK);
    }
}

#[test]
fn a_firewall_that_drops_udp_costs_no_address() {
    let Some(cluster) = Cluster::up("q-udp", &[]) else { return };
    let dropped = Instant::now();
    cluster.bed.drop_udp(true).unwrap();
    sleep(Duration::from_secs(5));
    out_less_than(&cluster.client, dropped, Duration::from_secs(2));
    for node in ALL {
        cluster.bed.stop(node).unwrap();
        cluster.served_by(&others(node), MOVED);
        cluster.bed.start(node).unwrap();
        cluster.served_by(&ALL, BACK);
    }
}

#[test]
fn a_daemon_that_hangs_is_replaced_while_its_kernel_answers_on() {
    let Some(cluster) = Cluster::up("q-hang", &[]) else { return };
    for stuck in ALL {
        let paused = Instant::now();
        cluster.bed.pause(stuck, true).unwrap();
        cluster.served_by(&others(stuck), MOVED);
        sleep(Duration::from_secs(5).saturating_sub(paused.elapsed()));
        cluster.bed.pause(stuck, false).unwrap();
        cluster.served_by(&ALL, BACK);
    }
}

#[test]
fn the_kernel_takes_addresses_off_when_the_guard_hangs_too() {
    let Some(cluster) = Cluster::up("q-fence", &["--fence", "kernel"]) else { return };
    for stuck in ALL {
        cluster.bed.pause_all(stuck, true).unwrap();
        cluster.served_by(&others(stuck), MOVED);
        assert!(cluster.bed.addresses_on(stuck).unwrap().is_empty(), "the kernel keeps addresses");
        sleep(Duration::from_secs(2));
        cluster.bed.pause_all(stuck, false).unwrap();
        cluster.served_by(&ALL, BACK);
    }
}

#[test]
fn a_daemon_that_is_stopped_or_killed_is_replaced() {
    let Some(cluster) = Cluster::up("q-stop", &[]) else { return };
    for stop in [Testbed::stop, Testbed::kill] {
        for node in ALL {
            stop(&cluster.bed, node).unwrap();
            cluster.served_by(&others(node), MOVED);
            cluster.bed.start(node).unwrap();
            cluster.served_by(&ALL, BACK);
        }
    }
}

#[test]
fn the_stop_that_ends_the_majority_names_a_remedy_that_works() {
    let Some(mut cluster) = Cluster::up("q-last", &[]) else { return };
    cluster.bed.stop(0).unwrap();
    assert!(!log(&cluster.bed, 0).contains("stop-ends-quorum"));

    cluster.bed.stop(1).unwrap();
    let logged = log(&cluster.bed, 1);
    assert!(
        logged.lines().any(|line| line.contains("stop-ends-quorum") && line.contains("--no-quorum")),
        "{logged}"
    );

    cluster.bed.stop(2).unwrap();
    cluster.bed.set_arguments(&["--no-quorum"]).unwrap();
    cluster.bed.start(2).unwrap();
    cluster.served_by(&[2], BACK);
}

#[test]
fn a_script_that_adds_addresses_itself_keeps_working() {
    if !test_has(usable().and_then(|()| has_ctdb())) {
        return;
    }
    let bed = Testbed::up(&unique("q-script"), &Options::new(NODES, &standind())).unwrap();
    let client = Client::start(&bed).unwrap();
    // `Testbed::start` would replace the scripts.
    let start = format!(
        r"set -e; mkdir -p /etc/ctdb/events/legacy; script=/etc/ctdb/events/legacy/20.own.script
        printf '#!/bin/sh\n[ $1 != takeip ] || ip addr add $3/$4 dev $2\n' >$script; chmod +x $script
        {} --base /etc/ctdb --background",
        env!("CARGO_BIN_EXE_standind")
    );
    for node in ALL {
        let started = bed.shell(node, &start).unwrap();
        assert!(started.ok(), "{started:?}");
    }
    served_by_each(&client, &ALL, BACK);

    let status = status(&bed, 0);
    assert!(status["no_leases"].as_str().is_some_and(|why| why.contains("20.own.script")), "{status}");
}

#[test]
fn leases_come_and_go_node_by_node() {
    let Some(mut cluster) = Cluster::running(&Program::Ctdbd, "q-roll", &[]) else { return };
    for program in [standind(), Program::Ctdbd] {
        for node in ALL {
            let began = Instant::now();
            cluster.bed.stop(node).unwrap();
            cluster.bed.set_program(node, program.clone()).unwrap();
            cluster.bed.start(node).unwrap();
            cluster.served_by(&ALL, BACK);
            cluster.bed.wait_healthy(NODES, BACK).unwrap();
            // A ctdbd that leads may wait a minute for the end of a takeover run that another has begun.
            let worst = out_less_than(&cluster.client, began, BACK);
            eprintln!("node {node} runs {} now: longest outage {worst:?}", program.name());
        }
        if program != Program::Ctdbd {
            // Until a node lives by its lease, others wait for it as long as CTDB does.
            for node in ALL {
                let status = || status(&cluster.bed, node);
                wait(BACK, || status()["majority"] == true, || status().to_string());
            }
            // Its next heartbeats tell them.
            sleep(Duration::from_secs(2));
            cluster.bed.power_off(0).unwrap();
            cluster.served_by(&others(0), MOVED);
            cluster.bed.power_on(0).unwrap();
            cluster.bed.start(0).unwrap();
            cluster.served_by(&ALL, BACK);
        }
    }
}

/// Once the nodes have found out what is broken, every address answers for as long as that lasts.
#[test]
fn addresses_answer_while_ways_between_nodes_are_broken() {
    let Some(cluster) = Cluster::up("q-ways", &[]) else { return };
    let hears_none = |node| others(node).into_iter().map(|other| (other, node)).collect::<Vec<_>>();
    let link = |one, other| vec![(one, other), (other, one)];
    for broken in [hears_none(0), hears_none(1), link(0, 1), link(1, 2), vec![(2, 0)]] {
        let lose = |lost| {
            for &(from, to) in &broken {
                cluster.bed.one_way_loss(from, to, lost).unwrap();
            }
        };
        lose(true);
        sleep(Duration::from_secs(6));
        let found = Instant::now();
        sleep(Duration::from_secs(6));
        let worst = cluster.client.worst_gap(cluster.bed.addresses(), found, Instant::now()).unwrap().1;
        assert_in_time!(worst.length() < Duration::from_secs(2), "{broken:?}: out for {:?}", worst.length());
        lose(false);
        cluster.served_by(&ALL, BACK);
    }
}

/// How long the kernel lets packets of a node pass that can do nothing any more: its lease, and what a busy machine
/// adds.
const LEASE: Duration = Duration::from_millis(500 + 150);

impl Cluster {
    /// After its lease no packet of this node's addresses is seen, though they are still on its interface.
    fn is_cut_off(&self, node: usize, since: Instant) {
        self.served_by(&others(node), MOVED);
        let moved = since.elapsed();
        sleep(Duration::from_secs(2));
        let last = self.client.last_answer_of(node).unwrap().saturating_duration_since(since);
        eprintln!("node {node}: last answer after {last:?}, served by others after {moved:?}");
        let answers = |address: &&Ipv4Addr| self.observer.hosts(**address).contains(&node);
        assert_eq!(self.bed.addresses().iter().find(answers), None, "node {node} answers by ARP");
        self.never_two_hosts();
        // A client that stalls reads an answer late, but then it has that gap in the answers for every address.
        let gap = |address: &Ipv4Addr| self.client.longest_gap(*address, since, since + last).length();
        let stall = self.bed.addresses().iter().map(gap).min().unwrap();
        assert!(last < LEASE + stall, "node {node} still answered after {last:?}");
        assert_in_time!(last < LEASE, "the client stalled for {stall:?}");
        assert_in_time!(!self.bed.addresses_on(node).unwrap().is_empty(), "released before the fault");
    }

    /// How many programs of the packet fence a node's public interface has.
    fn fences_on(&self, node: usize) -> usize {
        let shown = self.bed.shell(node, "tc filter show dev eth1 ingress; tc filter show dev eth1 egress");
        shown.unwrap().out.matches("standin-fence").count() + programs_by_tcx(&self.bed, node)
    }
}

#[test]
fn the_kernel_drops_packets_when_daemon_and_guard_hang() {
    let Some(cluster) = Cluster::up("q-packets", &["--fence", "packets"]) else { return };
    for stuck in ALL {
        cluster.bed.pause_all(stuck, true).unwrap();
        cluster.is_cut_off(stuck, Instant::now());
        cluster.bed.pause_all(stuck, false).unwrap();
        cluster.served_by(&ALL, BACK);
    }
}

#[test]
fn the_kernel_drops_packets_when_daemon_and_guard_are_killed() {
    // Packets are what it takes without a word.
    let Some(mut cluster) = Cluster::up("q-killed", &[]) else { return };
    for (killed, next) in [(0, "packets"), (1, "guard")] {
        cluster.bed.kill_all(killed).unwrap();
        cluster.is_cut_off(killed, Instant::now());
        cluster.bed.set_arguments(&["--fence", next]).unwrap();
        cluster.bed.start(killed).unwrap();
        cluster.served_by(&ALL, BACK);
        assert_eq!(cluster.fences_on(killed), if next == "packets" { 2 } else { 0 });
    }
    cluster.bed.kill_all(0).unwrap();
    let mut clear = cluster.bed.command(0, env!("CARGO_BIN_EXE_standind")).unwrap();
    assert!(clear.arg("--clear-fence").status().unwrap().success());
    assert_eq!((cluster.fences_on(0), cluster.bed.addresses_on(0).unwrap().len()), (0, 0));
    cluster.bed.stop(2).unwrap();
    assert_eq!(cluster.fences_on(2), 0, "an orderly stop leaves nothing");
}

#[test]
fn a_killed_daemon_leaves_no_fence_that_would_silence_ctdbd() {
    let Some(cluster) = Cluster::up("q-unfenced", &[]) else { return };
    assert_eq!(cluster.fences_on(0), 2);

    cluster.bed.kill(0).unwrap();
    wait(MOVED, || cluster.fences_on(0) == 0, || log(&cluster.bed, 0));
    assert!(cluster.bed.addresses_on(0).unwrap().is_empty());
}

#[test]
fn a_node_falls_back_on_the_guard_and_gives_up_what_it_cannot_announce() {
    let Some(cluster) = without_tcx(|| Cluster::up("q-fallback", &[])) else { return };
    // The daemon may get between the two commands.
    let replace = "printf 'qdisc del dev eth1 clsact\\nqdisc add dev eth1 ingress\\n' | tc -batch -";
    wait(MOVED, || cluster.bed.shell(0, replace).unwrap().ok(), || "no ingress qdisc".into());
    let logged = || log(&cluster.bed, 0);
    wait(
        MOVED,
        || logged().contains("(guard); packets cannot be dropped: eth1: its `ingress` qdisc"),
        logged,
    );
    cluster.bed.pause(0, true).unwrap();
    let drop_arp = "tc filter add dev eth1 egress prio 9 protocol arp bpf da bytecode '1,6 0 0 2'";
    assert!(cluster.bed.shell(1, drop_arp).unwrap().ok());
    // Node 1 gets an address of node 0, and finds that it cannot announce it.
    cluster.served_by(&[2], MOVED);
}

/// While it deletes many interfaces the kernel changes no address. A node that wakes then has a lease again before it
/// could take off what others serve by now.
#[test]
fn the_kernel_drops_packets_while_interfaces_are_deleted() {
    let Some(cluster) = Cluster::up("q-deleted", &["--fence", "packets"]) else { return };
    for stuck in ALL {
        let signal_while_deleting = |signal| {
            let script = format!(
                "for i in $(seq 1000); do echo link add a$i group 7 type veth peer name b$i; done | ip -batch -
                daemon=$(cat /run/standind.pid); all=\"$daemon $(pgrep -P $daemon)\"
                ip link del group 7 & sleep 0.02; kill -s {signal} $all; wait"
            );
            let ran = cluster.bed.command(stuck, "sh").unwrap().args(["-c", &script]).status();
            assert!(ran.unwrap().success(), "{script}");
        };
        signal_while_deleting("STOP");
        cluster.is_cut_off(stuck, Instant::now());
        signal_while_deleting("CONT");
        cluster.served_by(&ALL, BACK);
    }
}
