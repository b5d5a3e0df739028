//! What makes short timings affordable: a lapse that is undone, and the guard's death notice.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;
use standin_testbed::test_network::wait_until_safe;
use standin_testbed::{Client, Observer, Testbed, assert_in_time};

use super::common::bed::{log, out_less_than, served_by_any, wait};
use super::common::tcx::{accept_all_by_tcx, has_tcx};
use super::{
    ALL, LIMIT, NODES, OTHERS_OF_FIRST, STANDIN, hosts, nodes_line, prefer, section, shell,
    wait_until_healthy, write,
};

/// Three hosts with one address, which the first one serves.
struct Cluster {
    // First: they must stop before the hosts are torn down.
    observer: Observer,
    client: Client,
    bed: Testbed,
}

impl Cluster {
    fn start(bed: Testbed, options: &str) -> Self {
        let home = "[placement]\nreturn-home = true\nreturn-home-after = '1s'\n";
        write(
            &bed,
            &format!("{}{options}\n{}{}{home}", nodes_line(&ALL), section(&bed.addresses()[0]), prefer(0)),
        );
        let client = Client::asking(&bed, &bed.addresses()[..1]).unwrap();
        let cluster = Self { observer: Observer::start(&bed).unwrap(), client, bed };
        cluster.bed.start_all().unwrap();
        cluster.served_by(&[0]);
        cluster
    }

    fn served_by(&self, nodes: &[usize]) {
        served_by_any(&self.client, nodes, LIMIT);
    }

    fn status(&self) -> Value {
        serde_json::from_str(&self.bed.shell(0, &format!("{STANDIN} status --json")).unwrap().out)
            .unwrap_or_default()
    }

    fn first_has_address(&self) -> bool {
        !self.bed.reachable_on(0).unwrap().is_empty()
    }

    fn wait_until_fenced(&self) {
        wait_until_safe("the first host is silent", || {
            !self.observer.hosts(self.bed.addresses()[0]).contains(&0)
        });
    }
}

#[test]
fn a_connection_survives_a_lapse_unless_its_address_has_moved() {
    let Some(bed) = hosts("lapse", NODES) else { return };
    let cluster = Cluster::start(bed, "timing = '300ms'");
    let (bed, address) = (&cluster.bed, cluster.bed.addresses()[0]);
    let listener = bed.inside(0, || TcpListener::bind((address, 0))).unwrap().unwrap();
    let mut client = bed.inside_client(|| TcpStream::connect(listener.local_addr()?)).unwrap().unwrap();
    let (mut server, _) = listener.accept().unwrap();
    server.set_read_timeout(Some(LIMIT)).unwrap();

    let cut = |is_cut: bool| bed.mute(if is_cut { &ALL } else { &[] }).unwrap();
    let stall = |paused| ALL.into_iter().for_each(|node| bed.pause(node, paused).unwrap());
    for (name, fault) in [("cut", &cut as &dyn Fn(bool)), ("stall", &stall)] {
        fault(true);
        cluster.wait_until_fenced();
        sleep(Duration::from_millis(500));
        client.write_all(b"x").unwrap();
        fault(false);
        let read = server.read_exact(&mut [0]);
        assert_in_time!(read.is_ok(), "after a {name} of all hosts: {read:?}\n{}", log(bed, 0));
        cluster.served_by(&[0]);
    }
    let timing = || cluster.status()["timing"].take();
    wait(LIMIT, || timing()["longest_stall_ms"].as_u64() >= Some(300), || timing().to_string());
    assert_eq!(timing()["fits"], false);

    // The others take over while the stalled host still has the address behind its fence.
    bed.pause(0, true).unwrap();
    cluster.served_by(&OTHERS_OF_FIRST);
    assert_in_time!(cluster.first_has_address(), "the guard has removed the address");
    bed.pause(0, false).unwrap();
    let read = server.read_exact(&mut [0]).map_err(|error| error.kind());
    assert_ne!(read, Err(std::io::ErrorKind::WouldBlock), "the connection has outlived a move");
    cluster.served_by(&[0]);
    assert_eq!(cluster.observer.ever_twice(), [], "two hosts answered for one address");
}

#[test]
fn the_guard_keeps_an_address_only_for_a_while_and_only_behind_the_fence() {
    let Some(bed) = hosts("lapse-guard", NODES).filter(|_| has_tcx()) else { return };
    let cluster = Cluster::start(bed, "timing = '300ms'");
    // A second program in front of the fence opens it, so no other host may take over meanwhile.
    for way_around in ["none", "a tunnel", "another program"] {
        if way_around == "a tunnel" {
            shell(&cluster.bed, 0, "ip tuntap add tun0 mode tun && ip link set tun0 up");
        }
        ALL.into_iter().rev().for_each(|node| cluster.bed.pause(node, true).unwrap());
        cluster.wait_until_fenced();
        let fenced = Instant::now();
        if way_around == "another program" {
            accept_all_by_tcx(&cluster.bed, 0);
        }
        wait_until_safe("the guard removes the address", || !cluster.first_has_address());
        let kept = fenced.elapsed();
        assert_in_time!((way_around == "none") == (kept > Duration::from_secs(2)), "{way_around}: {kept:?}");
        shell(&cluster.bed, 0, "ip link del tun0 || true");
        ALL.into_iter().for_each(|node| cluster.bed.pause(node, false).unwrap());
        cluster.served_by(&[0]);
    }
}

/// A busy test machine makes such leases lapse all the time, which adds to the faults.
#[test]
#[ignore = "slow: its heartbeats would take processor time from the other live tests"]
fn slow_partitions_and_stalls_cause_no_split_brain_with_the_shortest_timing() {
    let Some(bed) = hosts("shortest", NODES) else { return };
    let cluster = Cluster::start(bed, "timing = '30ms'");
    let cut = |is_cut: bool| cluster.bed.mute(if is_cut { &[0] } else { &[] }).unwrap();
    let stall = |paused| cluster.bed.pause(0, paused).unwrap();
    for fault in [&cut as &dyn Fn(bool), &stall] {
        fault(true);
        cluster.wait_until_fenced();
        cluster.served_by(&OTHERS_OF_FIRST);
        fault(false);
        cluster.served_by(&[0]);
    }
    assert_eq!(cluster.observer.ever_twice(), [], "two hosts answered for one address");
}

/// The peers would wait two seconds for the lease.
fn kill_the_holder(cluster: &Cluster) {
    wait(
        LIMIT,
        || cluster.status()["timing"]["lease_ms"].as_u64() > Some(1_500),
        || cluster.status().to_string(),
    );
    cluster.served_by(&[0]);
    let killed = Instant::now();
    // A service manager may signal all processes of the service.
    shell(
        &cluster.bed,
        0,
        "daemon=$(cat /run/standin/standind.pid); kill -TERM $(pgrep -P $daemon); kill -KILL $daemon",
    );
    cluster.served_by(&OTHERS_OF_FIRST);
    out_less_than(&cluster.client, killed, Duration::from_secs(1));
    assert_eq!(cluster.observer.ever_twice(), [], "two hosts answered for one address");
}

#[test]
fn peers_do_not_wait_for_a_killed_daemon_with_the_guard_as_its_fence() {
    let Some(bed) = hosts("death-guard", NODES) else { return };
    kill_the_holder(&Cluster::start(bed, "timing = '2s'\nfence = 'guard'"));
}

#[test]
fn peers_that_have_restarted_accept_a_sealed_death_notice() {
    let Some(bed) = hosts("death-key", NODES) else { return };
    let options = format!("timing = '2s'\n{}", bed.make_key().unwrap());
    let cluster = Cluster::start(bed, &options);
    for node in OTHERS_OF_FIRST {
        cluster.bed.stop(node).unwrap();
        cluster.bed.start(node).unwrap();
        wait_until_healthy(&cluster.bed, &[node]);
        // Its start-up silence, during which it grants no leases.
        sleep(Duration::from_secs(3));
    }
    kill_the_holder(&cluster);
}
