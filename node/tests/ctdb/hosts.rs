//! `standind` on real hosts, as far as namespaces are: real kernels' addresses, ARP, cables and
//! power. A client asks every address every 20 ms; client, kernels and the stock tool must agree.
//!
//! Limits are several times what is usual: a busy machine is no failure. The figures are the
//! bench's (`cargo xtask bench failover`).

mod stock_scripts;

use std::net::Ipv4Addr;
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_testbed::{
    Client, Network, Observer, Options, Program, Testbed, assert_in_time, comes_true, has_ctdb, test_has,
    usable,
};

use crate::common::bed::{log, others, served_by_any, served_by_each, standind, unique, wait};

const NODES: usize = 3;

/// A healthy cluster, with its client and its observer.
struct Hosts {
    bed: Testbed,
    client: Client,
    observer: Observer,
}

impl Hosts {
    /// A cluster that follows CTDB's rules. None if there is nothing to test with; in CI there has to be.
    fn up(name: &str, lock: bool) -> Option<Self> {
        let options = Options { lock, ..Options::new(NODES, &standind()) };
        Self::prepared(name, &options, |bed| bed.set_arguments(&["--no-quorum"]).unwrap())
    }

    fn of(name: &str, options: &Options) -> Option<Self> {
        Self::prepared(name, options, |_| {})
    }

    /// `prepare` runs before the daemons start.
    fn prepared(name: &str, options: &Options, prepare: impl FnOnce(&mut Testbed)) -> Option<Self> {
        if !test_has(usable().and_then(|()| has_ctdb())) {
            return None;
        }
        let mut bed = Testbed::up(&unique(name), options).unwrap();
        prepare(&mut bed);
        let (client, observer) =
            (Client::start(&bed).unwrap(), Observer::allowing_split_brain(&bed).unwrap());
        bed.start_all().unwrap();
        let hosts = Self { bed, client, observer };
        hosts.all_by(&[0, 1, 2], 90);
        Some(hosts)
    }

    /// Waits until every address answers from one of these nodes, each of which serves, and the
    /// kernels and the tool say the same.
    fn all_by(&self, nodes: &[usize], seconds: u64) {
        let limit = Duration::from_secs(seconds);
        served_by_each(&self.client, nodes, limit);
        // Without leases a split brain is possible during a fault, but it has to end.
        wait_for_safety("nothing is hosted twice", || self.observer.twice().is_empty());
        self.bed.wait_healthy(nodes.len(), limit).unwrap();
        for &node in nodes {
            // The client may have heard of a move that is just over.
            let agreed = || self.bed.addresses_on(node).unwrap() == self.client.of(node);
            wait_for(&format!("kernel and client agree on node {node}"), agreed);
        }
        wait_for("the tool says what the client sees", || {
            let told = self.bed.tool(nodes[0], &["ip", "all"]).unwrap();
            let says = |(address, who): &(Ipv4Addr, Option<usize>)| {
                told.out.contains(&format!("{address} {}", who.unwrap_or(NODES)))
            };
            self.client.all().iter().all(says)
        });
    }

    fn follower(&self) -> usize {
        let leader = self.bed.leader(0).unwrap();
        (0..NODES).rev().find(|node| *node != leader).unwrap()
    }

    /// The longest silence of what a node served, from a fault on.
    fn silence(&self, of: &[Ipv4Addr], since: Instant) -> Duration {
        sleep(Duration::from_millis(500));
        self.client.worst_gap(of, since, Instant::now()).map_or(Duration::ZERO, |(_, gap)| gap.length())
    }
}

fn wait_for(what: &str, is: impl Fn() -> bool) {
    wait(Duration::from_secs(90), is, || format!("in vain: {what}"));
}

/// The same for the end of a split brain, which is never retried.
fn wait_for_safety(what: &str, is: impl Fn() -> bool) {
    assert!(comes_true(Duration::from_secs(90), is), "in vain: {what}");
}

#[test]
fn addresses_stay_served_through_faults_of_network_and_daemon() {
    let Some(hosts) = Hosts::up("day", false) else { return };
    let node = hosts.follower();

    // An address is deleted by hand: it is put back.
    let served = hosts.client.of(node);
    let fault = Instant::now();
    hosts.bed.address_delete(node, served[0]).unwrap();
    wait_for("the address is back", || hosts.bed.addresses_on(node).unwrap() == served);
    assert_in_time!(hosts.silence(&served, fault) < Duration::from_secs(5));

    // The interface goes down and the public network restarts: whatever was there is served.
    for restart in [false, true] {
        hosts.bed.wait_healthy(NODES, Duration::from_secs(60)).unwrap();
        if restart {
            hosts.bed.restart_network(node, Network::Public).unwrap();
        } else {
            hosts.bed.interface(node, Network::Public, false).unwrap();
            served_by_any(&hosts.client, &others(node), Duration::from_secs(20));
            hosts.bed.interface(node, Network::Public, true).unwrap();
        }
        hosts.all_by(&[0, 1, 2], 60);
    }

    // The cable is pulled: the others serve, and the addresses come back with it.
    let served = hosts.client.of(node);
    let fault = Instant::now();
    hosts.bed.cable(node, Network::Public, false).unwrap();
    served_by_any(&hosts.client, &others(node), Duration::from_secs(20));
    assert_in_time!(hosts.silence(&served, fault) < Duration::from_secs(10));
    hosts.bed.cable(node, Network::Public, true).unwrap();
    hosts.all_by(&[0, 1, 2], 60);

    // The daemon is stopped in order: clients hardly notice.
    let served = hosts.client.of(node);
    let fault = Instant::now();
    hosts.bed.stop(node).unwrap();
    hosts.all_by(&others(node), 20);
    assert_in_time!(hosts.silence(&served, fault) < Duration::from_secs(8));
    hosts.bed.start(node).unwrap();
    hosts.all_by(&[0, 1, 2], 90);

    // The daemon is killed: its guard releases what it had.
    let fault = Instant::now();
    hosts.bed.kill(node).unwrap();
    wait_for_safety("the guard has released all", || hosts.bed.addresses_on(node).unwrap().is_empty());
    hosts.all_by(&others(node), 30);
    assert_in_time!(fault.elapsed() < Duration::from_secs(40));
    hosts.bed.start(node).unwrap();
    hosts.all_by(&[0, 1, 2], 90);
    assert!(hosts.observer.twice().is_empty(), "nothing is hosted twice");
}

#[test]
fn addresses_move_from_a_node_that_loses_power() {
    let Some(mut hosts) = Hosts::up("power", false) else { return };
    for lost in [hosts.follower(), hosts.bed.leader(0).unwrap()] {
        hosts.bed.power_off(lost).unwrap();
        hosts.all_by(&others(lost), 90);
        hosts.bed.power_on(lost).unwrap();
        hosts.bed.start(lost).unwrap();
        hosts.all_by(&[0, 1, 2], 90);
    }
}

#[test]
fn a_follower_is_cut_off_and_heals() {
    let Some(hosts) = Hosts::up("cut", false) else { return };
    let node = hosts.follower();
    hosts.bed.partition(Network::Private, &[&[], &[node]]).unwrap();
    wait_for("both sides serve", || hosts.observer.twice().len() == hosts.bed.addresses().len());
    // A recovery follows the last one after RerecoveryTimeout, 10 s, and not before.
    sleep(Duration::from_secs(15));
    hosts.bed.heal(Network::Private).unwrap();
    let healed = Instant::now();
    wait_for_safety("nothing is hosted twice", || hosts.observer.twice().is_empty());
    hosts.all_by(&[0, 1, 2], 60);
    assert_in_time!(hosts.silence(hosts.bed.addresses(), healed) < Duration::from_secs(15));
}

#[test]
fn with_a_lock_only_its_holders_side_serves_more() {
    let Some(hosts) = Hosts::up("lock", true) else { return };
    let node = hosts.bed.leader(0).unwrap();
    let held = |node: usize| hosts.bed.addresses_on(node).unwrap();
    let before: Vec<_> = others(node).into_iter().map(held).collect();
    hosts.bed.partition(Network::Private, &[&[], &[node]]).unwrap();
    wait_for("the leader serves all", || held(node) == hosts.bed.addresses());
    // Time for the others to attempt a recovery.
    sleep(Duration::from_secs(12));
    // The leader kept the lock: its side goes on, the others cannot recover.
    let after: Vec<_> = others(node).into_iter().map(held).collect();
    assert_eq!(after, before, "no recovery without the lock");
    hosts.bed.heal(Network::Private).unwrap();
    hosts.all_by(&[0, 1, 2], 90);
}

#[test]
fn a_link_that_is_cut_one_way_disconnects_the_node() {
    let Some(hosts) = Hosts::up("oneway", false) else { return };
    let node = hosts.follower();
    let leader = hosts.bed.leader(0).unwrap();
    hosts.bed.one_way_loss(node, leader, true).unwrap();
    let dead =
        || !hosts.bed.tool(leader, &["nodestatus", "-n", &node.to_string()]).unwrap().out.contains("OK");
    wait(Duration::from_secs(60), dead, || "the leader counts a silent node as connected".into());
    hosts.bed.one_way_loss(node, leader, false).unwrap();
    hosts.all_by(&[0, 1, 2], 90);
}

/// The stock scripts give every stock node a database. A leader of ours that is not told to
/// recover it lets the stock node lead; when that dies, the survivors serve what it served.
#[test]
fn standind_serves_beside_a_stock_node_with_a_database() {
    let mut options = Options::new(NODES, &standind());
    options.programs[0] = Program::Ctdbd;
    let Some(mut hosts) = Hosts::of("mixed", &options) else { return };
    hosts.bed.kill(1).unwrap();
    hosts.all_by(&[0, 2], 60);
    hosts.bed.start(1).unwrap();
    hosts.all_by(&[0, 1, 2], 90);
    wait_for("the node that can recover databases leads", || hosts.bed.leader(1) == Ok(0));
    hosts.bed.power_off(0).unwrap();
    hosts.all_by(&[1, 2], 90);
}

/// A `standind` that leads two ctdbd.
fn leading_two_ctdbd(name: &str, lock: bool, followers_may_lead: bool) -> Option<Hosts> {
    let mut options = Options { lock, ..Options::new(NODES, &Program::Ctdbd) };
    options.programs[0] = standind();
    options.tunables = vec![("KeepaliveInterval".into(), 1), ("KeepaliveLimit".into(), 3)];
    let hosts = Hosts::prepared(name, &options, |bed| {
        bed.set_arguments(&["--recover-databases"]).unwrap();
        for node in others(0) {
            let conf = "printf '[cluster]\\nleader capability = false\\n' >>/etc/ctdb/ctdb.conf";
            assert!(bed.shell(node, conf).unwrap().ok());
        }
    })?;
    for node in others(0).into_iter().filter(|_| followers_may_lead) {
        assert!(hosts.bed.tool(node, &["setleaderrole", "on"]).unwrap().ok());
    }
    assert_eq!(hosts.bed.leader(1).unwrap(), 0);
    Some(hosts)
}

#[test]
#[ignore = "slow: two clusters with ctdbd have to start"]
fn slow_a_stopped_or_banned_leader_hands_over_to_ctdbd() {
    for (name, lock, command) in [("stop", false, &["stop"][..]), ("ban", true, &["ban", "60"])] {
        let Some(hosts) = leading_two_ctdbd(name, lock, true) else { return };
        let since = Instant::now();
        assert!(hosts.bed.tool(0, command).unwrap().ok());
        served_by_each(&hosts.client, &[1, 2], Duration::from_secs(30));
        let silence = hosts.silence(hosts.bed.addresses(), since);
        eprintln!("ctdb {name} of the leader: down for {silence:?}");
        assert_in_time!(silence < Duration::from_secs(3));
        assert_ne!(hosts.bed.leader(1).unwrap(), 0);
        assert!(log(&hosts.bed, 0).contains("handing-over 2 addresses"), "{}", log(&hosts.bed, 0));
        assert!(hosts.observer.twice().is_empty(), "nothing is hosted twice");
    }
}

#[test]
#[ignore = "slow: a cluster with ctdbd has to start, split and heal"]
fn slow_ctdbd_announces_what_it_keeps_after_a_partition() {
    let Some(hosts) = leading_two_ctdbd("announce", false, false) else { return };
    hosts.bed.partition(Network::Private, &[&[], &[2]]).unwrap();
    wait_for("both sides serve", || !hosts.observer.twice().is_empty());
    sleep(Duration::from_secs(12));
    let healed = Instant::now();
    hosts.bed.heal(Network::Private).unwrap();
    hosts.all_by(&[0, 1, 2], 60);
    let log = std::fs::read_to_string(hosts.bed.folder(2).join("log/log.ctdb")).unwrap();
    assert!(!log.contains("Failed to send gratuitous ARP"), "{log}");
    assert_in_time!(hosts.silence(hosts.bed.addresses(), healed) < Duration::from_secs(5));
}

#[test]
fn log_and_status_name_a_hanging_lock() {
    if !test_has(usable().and_then(|()| has_ctdb())) {
        return;
    }
    let bed = Testbed::up(&unique("hang"), &Options::new(1, &standind())).unwrap();
    let conf =
        "printf '[cluster]\\ncluster lock = !/bin/sleep 600\\nleader timeout = 1\\n' >>/etc/ctdb/ctdb.conf";
    assert!(bed.shell(0, conf).unwrap().ok());
    bed.start(0).unwrap();
    let status = || bed.shell(0, &format!("{} status", env!("CARGO_BIN_EXE_standin"))).unwrap().out;
    let named = "the cluster lock !/bin/sleep 600 does not answer";
    wait_for("the status names the lock", || status().contains(named));
    wait_for("the log names the lock", || log(&bed, 0).contains(&format!("lock-hangs {named}")));
    assert!(!status().contains("split brain"), "a single node cannot have one: {}", status());
}
