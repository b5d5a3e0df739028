//! Outside of test mode: what becomes of public addresses when the daemon ends, or its guard.

use std::fs;
use std::path::PathBuf;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use standin_testbed::test_network::{in_namespace, ip, shown, wait_until, wait_until_safe};

use super::test_daemon::{Daemon, TestDir};
use crate::common::process::{Process, kilobytes};

/// A site whose addresses are its scripts' alone, as with the stock ones; `more` is said in it.
fn for_real(more: &str) -> TestDir {
    let dir = TestDir::for_real("10.0.0.9/24 left,right\n");
    let body = "case $1 in\ntakeip) ip addr add $3/$4 dev $2 ;;\nreleaseip) ip addr del $3/$4 dev $2 ;;";
    dir.script("events/legacy/10.interface.script", &format!("{body}\n{more}\nesac\nexit 0"));
    fs::remove_file(dir.base().join("events/legacy/00.test.script")).unwrap();
    dir
}

fn all_shown() -> Vec<String> {
    [shown("left"), shown("right")].concat()
}

fn holds(dir: &TestDir) {
    wait_until("it takes the address", || all_shown() == ["10.0.0.9/24"]);
    wait_until("and knows", || dir.tool("ip").out.contains("10.0.0.9 0"));
}

fn guard_of(daemon: &Daemon<'_>) -> Option<Pid> {
    let threads = fs::read_dir(format!("/proc/{}/task", daemon.pid())).ok()?.flatten();
    let children: String =
        threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok()).collect();
    let is_guard = |child: &&str| {
        let line = fs::read(PathBuf::from(format!("/proc/{child}/cmdline"))).unwrap_or_default();
        line.starts_with(b"standind-guard")
    };
    children.split_whitespace().find(is_guard).and_then(|pid| pid.parse().ok()).map(Pid::from_raw)
}

/// Waits until a new guard has been told what is held: it has greeted the daemon, and neither has any work left.
fn wait_until_instructed(daemon: &Daemon<'_>) {
    let is_idle = |pid: Pid| {
        let mut threads = fs::read_dir(format!("/proc/{pid}/task")).unwrap().flatten();
        threads.all(|thread| {
            fs::read_to_string(thread.path().join("stat")).is_ok_and(|stat| stat.contains(") S "))
        })
    };
    wait_until("the guard is instructed", || guard_of(daemon).is_some_and(is_idle) && is_idle(daemon.pid()));
}

/// An operator adds the address once more on either interface, without its mask, and then this is done to
/// the daemon, which sees to addresses itself.
fn leaves_no_address_with_another_mask(act: fn(&TestDir, &mut Daemon<'_>)) {
    in_namespace(move || {
        let dir = for_real("");
        fs::remove_file(dir.base().join("events/legacy/10.interface.script")).unwrap();
        let mut daemon = dir.start();
        holds(&dir);
        ip("addr add 10.0.0.9 dev left");
        ip("addr add 10.0.0.9 dev right");
        assert_eq!(all_shown().len(), 3);
        act(&dir, &mut daemon);
        wait_until_safe("the release", || all_shown().is_empty());
    });
}

#[test]
fn a_disabled_node_releases_an_address_with_every_mask() {
    leaves_no_address_with_another_mask(|dir, _| {
        assert_eq!(dir.tool("disable").status, 0, "{}", dir.log());
    });
}

#[test]
fn a_daemon_that_stops_releases_an_address_with_every_mask() {
    leaves_no_address_with_another_mask(|dir, daemon| {
        daemon.stop();
        assert!(all_shown().is_empty() && !dir.log().contains("guard process"), "{}", dir.log());
    });
}

#[test]
fn a_killed_daemons_address_goes_with_every_mask() {
    leaves_no_address_with_another_mask(|_, daemon| daemon.child.end());
}

/// A daemon ends in order with such a `shutdown` script, and takes no address with it; what the
/// log says then.
fn ended_without(shutdown: &str) -> String {
    let dir = for_real(&format!("shutdown) {shutdown} ;;"));
    let mut daemon = dir.start();
    holds(&dir);
    daemon.stop();
    wait_until_safe("the release", || all_shown().is_empty());
    dir.log()
}

#[test]
fn an_address_that_a_failing_shutdown_script_leaves_the_daemon_takes_off() {
    in_namespace(|| {
        let log = ended_without("exit 1");
        assert!(!log.contains("guard process"), "{log}");
    });
}

#[test]
fn an_address_that_a_lying_shutdown_script_leaves_goes_with_the_daemon() {
    in_namespace(|| {
        let log = ended_without("exit 0");
        assert!(log.contains("guard process removes them"), "{log}");
    });
}

#[test]
fn a_guard_is_dismissed_when_nothing_is_left() {
    in_namespace(|| {
        let dir =
            for_real("shutdown) ip addr del 10.0.0.9/24 dev left || ip addr del 10.0.0.9/24 dev right ;;");
        let mut daemon = dir.start();
        holds(&dir);
        let guard = guard_of(&daemon).unwrap();
        daemon.stop();
        assert!(!PathBuf::from(format!("/proc/{guard}")).exists());
        assert!(!dir.log().contains("guard process"), "{}", dir.log());
    });
}

#[test]
fn a_daemon_killed_while_an_address_moves_leaves_it_at_neither_end() {
    in_namespace(|| {
        let dir = for_real("updateip) ip addr add $4/$5 dev $3; sleep 15 ;;");
        let mut daemon = dir.start();
        holds(&dir);
        let from = if shown("left").is_empty() { "right" } else { "left" };
        assert_eq!(dir.tool(&format!("setifacelink {from} down")).status, 0, "{}", dir.log());
        // Answered once it has moved; the test does not wait for that.
        let asks = Process::start(dir.command("ctdb").arg("ipreallocate"));
        wait_until("it is at both ends", || all_shown().len() == 2);
        daemon.child.end();
        drop(asks);
        wait_until_safe("the release", || all_shown().is_empty());
    });
}

#[test]
fn a_guard_that_dies_is_replaced_each_time() {
    in_namespace(|| {
        let dir = for_real("");
        let mut daemon = dir.start();
        holds(&dir);
        let first = guard_of(&daemon).unwrap();
        let killed = std::time::Instant::now();
        kill(first, Signal::SIGKILL).unwrap();
        wait_until("another", || guard_of(&daemon).is_some_and(|guard| guard != first));
        wait_until("a word of it", || dir.log().contains("guard process exited"));
        let second = guard_of(&daemon).unwrap();
        wait_until_instructed(&daemon);
        kill(second, Signal::SIGKILL).unwrap();
        wait_until("a third", || guard_of(&daemon).is_some_and(|guard| guard != second));
        assert!(killed.elapsed().as_secs() < 10, "the second restart is late: {}", dir.log());
        assert_eq!(dir.log().matches("guard process exited").count(), 2, "{}", dir.log());
        wait_until_instructed(&daemon);
        daemon.child.end();
        wait_until_safe("the release", || all_shown().is_empty());
    });
}

/// A process's scheduling policy: 0 as any other, 1 real-time (`SCHED_FIFO`).
fn policy(stat: &str) -> &str {
    let behind_the_name = stat.rsplit_once(')').unwrap().1;
    behind_the_name.split_whitespace().nth(38).unwrap()
}

#[test]
fn the_daemon_and_its_guard_are_real_time_unless_told_otherwise_and_scripts_are_not() {
    for (conf, expected) in [("", "1"), ("[legacy]\nrealtime scheduling = false\n", "0")] {
        in_namespace(move || {
            let dir = for_real("");
            let stat = dir.base().join("stat");
            let body = format!("cat /proc/self/stat > {0}.new && mv {0}.new {0}", stat.display());
            dir.script("events/legacy/20.stat.script", &body);
            dir.configure(conf);
            let daemon = dir.start();
            let of = |pid: Pid| fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
            wait_until("a script has run", || stat.exists());
            // A start may take more time than is real-time.
            wait_until("the daemon's policy", || policy(&of(daemon.pid())) == expected);
            let guard = guard_of(&daemon).unwrap();
            assert_eq!(policy(&of(guard)), expected);
            // As ctdbd's, however it is scheduled.
            assert!(kilobytes(daemon.pid(), "VmLck") > 1_000 && kilobytes(guard, "VmLck") > 100);
            assert_eq!(policy(&fs::read_to_string(&stat).unwrap()), "0");
            drop(daemon);
            // Without the right to it, the log says what that means, and the node goes on.
            let daemon = dir.start_by("setpriv --bounding-set=-sys_nice --inh-caps=-sys_nice");
            let told = dir.log().contains("`realtime scheduling = false` under [legacy]");
            assert_eq!((policy(&of(daemon.pid())), told), ("0", expected == "1"), "{}", dir.log());
        });
    }
}
