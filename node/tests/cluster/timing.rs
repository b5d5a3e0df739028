//! What makes short timings affordable: a lapse that is undone, and the guard's death notice.

use std::io::{Read as _, Write as _};
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_testbed::test_network::wait_until_safe;
use standin_testbed::{Cluster, Connection, assert_in_time};

use super::common::bed::{log, out_less_than, status, wait};
use super::common::tcx::{accept_all_by_tcx, has_tcx};
use super::{ALL, LIMIT, NODES, OTHERS_OF_FIRST, one_address, prefer, shell, wait_until_healthy};

/// Starts the daemons, and waits until the first host serves.
fn start(cluster: &Cluster, options: &str) {
    let home = "[placement]\nreturn-home = true\nreturn-home-after = '1s'\n";
    cluster.start(&(cluster.bed.cluster_file(options) + &prefer(0) + home)).unwrap();
    cluster.served_by(&[0]);
}

fn first_has_address(cluster: &Cluster) -> bool {
    !cluster.bed.reachable_on(0).unwrap().is_empty()
}

fn wait_until_fenced(cluster: &Cluster) {
    wait_until_safe("the first host is silent", || {
        !cluster.observer.hosts(cluster.bed.addresses()[0]).contains(&0)
    });
}

#[test]
fn a_connection_survives_a_lapse_unless_its_address_has_moved() {
    let Some(cluster) = one_address("lapse", NODES) else { return };
    start(&cluster, "timing = '300ms'");
    let (bed, address) = (&cluster.bed, cluster.bed.addresses()[0]);
    let Connection { mut client, mut server, .. } = Connection::open(bed, 0, address).unwrap();
    server.set_read_timeout(Some(LIMIT)).unwrap();

    let cut = |is_cut: bool| bed.mute(if is_cut { &ALL } else { &[] }).unwrap();
    let stall = |paused| ALL.into_iter().for_each(|node| bed.pause(node, paused).unwrap());
    for (name, fault) in [("cut", &cut as &dyn Fn(bool)), ("stall", &stall)] {
        fault(true);
        wait_until_fenced(&cluster);
        sleep(Duration::from_millis(500));
        // On a busy machine, the hosts may not all have been stalled within one lease.
        let written = client.write_all(b"x");
        fault(false);
        let read = written.and_then(|()| server.read_exact(&mut [0]));
        assert_in_time!(read.is_ok(), "after a {name} of all hosts: {read:?}\n{}", log(bed, 0));
        cluster.served_by(&[0]);
    }
    let timing = || status(&cluster.bed, 0)["timing"].take();
    wait(LIMIT, || timing()["longest_stall_ms"].as_u64() >= Some(300), || timing().to_string());
    assert_eq!(timing()["fits"], false);

    // The others take over while the stalled host still has the address behind its fence.
    bed.pause(0, true).unwrap();
    cluster.served_by(&OTHERS_OF_FIRST);
    assert_in_time!(first_has_address(&cluster), "the guard has removed the address");
    bed.pause(0, false).unwrap();
    let read = server.read_exact(&mut [0]).map_err(|error| error.kind());
    assert_ne!(read, Err(std::io::ErrorKind::WouldBlock), "the connection has outlived a move");
    cluster.served_by(&[0]);
    cluster.assert_no_split_brain();
}

#[test]
fn the_guard_keeps_an_address_only_for_a_while_and_only_behind_the_fence() {
    let Some(cluster) = one_address("lapse-guard", NODES).filter(|_| has_tcx()) else { return };
    start(&cluster, "timing = '300ms'");
    // A second program in front of the fence opens it, so no other host may take over meanwhile.
    for way_around in ["none", "a tunnel", "another program"] {
        if way_around == "a tunnel" {
            shell(&cluster.bed, 0, "ip tuntap add tun0 mode tun && ip link set tun0 up");
        }
        ALL.into_iter().rev().for_each(|node| cluster.bed.pause(node, true).unwrap());
        wait_until_fenced(&cluster);
        let fenced = Instant::now();
        if way_around == "another program" {
            accept_all_by_tcx(&cluster.bed, 0);
        }
        wait_until_safe("the guard removes the address", || !first_has_address(&cluster));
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
    let Some(cluster) = one_address("shortest", NODES) else { return };
    start(&cluster, "timing = '30ms'");
    let cut = |is_cut: bool| cluster.bed.mute(if is_cut { &[0] } else { &[] }).unwrap();
    let stall = |paused| cluster.bed.pause(0, paused).unwrap();
    for fault in [&cut as &dyn Fn(bool), &stall] {
        fault(true);
        wait_until_fenced(&cluster);
        cluster.served_by(&OTHERS_OF_FIRST);
        fault(false);
        cluster.served_by(&[0]);
    }
    cluster.assert_no_split_brain();
}

/// The peers would wait two seconds for the lease.
fn kill_the_holder(cluster: &Cluster) {
    wait(
        LIMIT,
        || status(&cluster.bed, 0)["timing"]["lease_ms"].as_u64() > Some(1_500),
        || status(&cluster.bed, 0).to_string(),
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
    cluster.assert_no_split_brain();
}

#[test]
fn peers_do_not_wait_for_a_killed_daemon_with_the_guard_as_its_fence() {
    let Some(cluster) = one_address("death-guard", NODES) else { return };
    start(&cluster, "timing = '2s'\nfence = 'guard'");
    kill_the_holder(&cluster);
}

#[test]
fn peers_that_have_restarted_accept_a_sealed_death_notice() {
    let Some(cluster) = one_address("death-key", NODES) else { return };
    start(&cluster, "timing = '2s'");
    for node in OTHERS_OF_FIRST {
        cluster.bed.stop(node).unwrap();
        cluster.bed.start(node).unwrap();
        wait_until_healthy(&cluster.bed, &[node]);
        // Its start-up silence, during which it grants no leases.
        sleep(Duration::from_secs(3));
    }
    kill_the_holder(&cluster);
}
