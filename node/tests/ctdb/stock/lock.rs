//! With a cluster lock: the node that holds it leads, through stops of its process and the loss of the lock.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use nix::sys::signal::Signal;

use super::cluster::{Cluster, Program};

#[test]
fn a_leader_that_was_paused_keeps_the_lock_and_leads_on() {
    let cluster = Cluster::new("still", [Program::Ours; 3]);
    let lock = cluster.file("lock");
    cluster.lock(&lock.display().to_string());
    cluster.start_all();
    let before = cluster.leader(0).expect("a leader");
    let other = (before + 1) % 3;
    let first = cluster.generation(other);
    cluster.signal(before, Signal::SIGSTOP);
    // Twice the leader timeout: the others miss it, and cannot have the lock.
    sleep(Duration::from_secs(11));
    assert_eq!(cluster.leader(other), None, "no leader without the lock");
    cluster.signal(before, Signal::SIGCONT);
    cluster.wait("well again", |it| it.is_well(0) && it.generation(other) != first);
    assert_eq!(cluster.leader(other), Some(before), "the lock was held all the time");
}

#[test]
fn a_leader_gives_up_a_lock_whose_file_vanished() {
    let cluster = Cluster::new("vanish", [Program::Ours, Program::Stock, Program::Ours]);
    let lock = cluster.file("lock");
    cluster.lock(&lock.display().to_string());
    cluster.start_all();
    let first = cluster.generation(0);
    fs::remove_file(&lock).expect("it was there");
    cluster.wait("a new generation", |it| it.is_well(0) && it.generation(0) != first);
    assert!(lock.exists(), "a node holds it again");
}

#[test]
fn the_cluster_lock_can_be_a_command() {
    let cluster = Cluster::new("command", [Program::Ours; 3]);
    let lock = cluster.file("lock");
    cluster.lock(&format!("!/usr/libexec/ctdb/ctdb_mutex_fcntl_helper {}", lock.display()));
    cluster.start_all();
    assert!(cluster.leader(0).is_some());
    cluster.tell(0, "getreclock");
}
