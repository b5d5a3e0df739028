//! The guard against a real kernel: a daemon that dies, one that leaves, one that is signalled.

use std::io::{BufRead, BufReader, Read};
use std::net::{IpAddr, TcpListener, TcpStream};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{ChildStdout, Command, Stdio};
use std::time::Duration;
use std::{env, thread};

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::{Pid, getsid};
use standin_node::net::fence::guard::Guard;
use standin_testbed::test_network::{cable, in_namespace, ip, shown, wait_until, wait_until_safe};

use super::common::process::{Process, runs};

const PROGRAM: &str = env!("CARGO_BIN_EXE_standind");

/// Set for the process that plays the daemon: what it holds, and how it ends.
const HOLDS: &str = "STANDIN_TEST_HOLDS";
const LEAVES: &str = "STANDIN_TEST_LEAVES";

/// This program once more, as a daemon with a guard. Ended on drop.
struct Daemon {
    child: Process,
    guard: Pid,
    /// Kept open: it says more than we listen to.
    _says: BufReader<ChildStdout>,
}

impl Daemon {
    /// Returns when the guard has heard what is held.
    fn start(holds: &[&str], leaves: bool) -> Self {
        let mut command = Command::new(env::current_exe().unwrap());
        command
            .args(["--exact", "guard::helper_process_of_the_guard_tests", "--nocapture", "--ignored"])
            .env(HOLDS, holds.join(" "));
        if leaves {
            command.env(LEAVES, "1");
        }
        let mut child = Process::start(command.process_group(0).stdout(Stdio::piped()));
        let mut says = BufReader::new(child.stdout.take().unwrap());
        let mut lines = says.by_ref().lines().map_while(Result::ok);
        let said = lines.find_map(|line| line.strip_prefix("guard ").map(str::to_owned));
        let guard = Pid::from_raw(said.expect("the daemon starts").parse().unwrap());
        Self { child, guard, _says: says }
    }

    fn guard_is_there(&self) -> bool {
        // A dead one whose parent is dead too is reaped by init, some time.
        runs(&self.guard.to_string())
    }
}

#[test]
#[ignore = "not a test: the process that the other tests start"]
fn helper_process_of_the_guard_tests() {
    let holds = env::var(HOLDS).unwrap();
    let mut guard = Guard::spawn_from(Path::new(PROGRAM)).unwrap();
    let holds: Vec<_> = holds.split_whitespace().map(address).collect();
    // More than is held at first, so that some of it is taken back.
    let mut more = holds.clone();
    more.push(address("10.0.0.99/24"));
    guard.hold_addresses(&more).unwrap();
    guard.hold_addresses(&holds).unwrap();
    println!("\nguard {}", guard.id());
    if env::var_os(LEAVES).is_some() {
        guard.farewell().unwrap();
        return;
    }
    thread::sleep(Duration::from_secs(600));
}

fn address(with_prefix: &str) -> IpAddr {
    with_prefix.split('/').next().unwrap().parse().unwrap()
}

fn put_on(addresses: &[&str]) {
    for address in addresses {
        ip(&format!("addr add {address} nodad dev left"));
    }
}

const SOME: [&str; 3] = ["10.0.0.1/24", "10.0.0.2/24", "fd00::1/64"];

#[test]
fn addresses_of_a_killed_daemon_are_taken_off() {
    in_namespace(|| {
        cable();
        let daemon = Daemon::start(&SOME, false);
        // The node's own stay, even as secondaries of a public one, even once held.
        put_on(&SOME);
        put_on(&["10.0.0.98/24", "10.0.0.99/24", "10.1.0.1/24"]);
        killpg(daemon.child.pid(), Signal::SIGKILL).unwrap();
        let mut left = Vec::new();
        wait_until_safe("the release", || {
            left = shown("left");
            left.len() <= 3
        });
        left.sort();
        assert_eq!(left, ["10.0.0.98/24", "10.0.0.99/24", "10.1.0.1/24"]);
        wait_until("the guard's end", || !daemon.guard_is_there());
        assert_eq!(shown("left").len(), 3);
    });
}

#[test]
fn connections_of_a_killed_daemons_addresses_are_closed() {
    in_namespace(|| {
        cable();
        ip("link set lo up");
        let daemon = Daemon::start(&SOME, false);
        put_on(&["10.0.0.98/24", "10.0.0.1/24"]);
        let listener = TcpListener::bind("0.0.0.0:445").unwrap();
        let connect = |to: &str| (TcpStream::connect((to, 445)).unwrap(), listener.accept().unwrap().0);
        let ((_client, floating), (_other, own)) = (connect("10.0.0.1"), connect("10.0.0.98"));
        killpg(daemon.child.pid(), Signal::SIGKILL).unwrap();
        wait_until("the guard's end", || !daemon.guard_is_there());
        assert!(floating.peer_addr().is_err() && own.peer_addr().is_ok());
    });
}

#[test]
fn addresses_of_a_killed_daemon_go_from_every_interface_and_with_every_mask() {
    in_namespace(|| {
        cable();
        let daemon = Daemon::start(&SOME, false);
        put_on(&["10.0.0.1/24", "10.0.0.1/32", "10.0.0.2/16", "10.0.0.3/32", "fd00::1/128"]);
        ip("addr add 10.0.0.2 peer 10.9.0.1 dev right");
        ip("addr add fd00::1/64 nodad dev right");
        killpg(daemon.child.pid(), Signal::SIGKILL).unwrap();
        wait_until_safe("the release", || shown("left") == ["10.0.0.3/32"] && shown("right").is_empty());
    });
}

#[test]
fn an_address_put_on_by_a_script_left_behind_goes_too() {
    in_namespace(|| {
        cable();
        let address = ["10.0.0.1/24"];
        // On a busy machine we may be too late for the guard's second look; then once more.
        let in_time = || {
            let mut daemon = Daemon::start(&address, false);
            put_on(&address);
            daemon.child.kill().unwrap();
            wait_until_safe("the first look", || shown("left").is_empty());
            put_on(&address);
            let in_time = daemon.guard_is_there();
            wait_until("the guard's end", || !daemon.guard_is_there());
            let gone = shown("left").is_empty();
            ip("addr flush dev left scope global");
            in_time && gone
        };
        assert!((0..10).any(|_| in_time()));
    });
}

#[test]
fn a_dismissed_guard_releases_nothing() {
    in_namespace(|| {
        cable();
        put_on(&SOME);
        let mut daemon = Daemon::start(&SOME, true);
        assert!(daemon.child.wait().unwrap().success());
        assert!(!daemon.guard_is_there(), "the daemon waits for it");
        assert_eq!(shown("left").len(), 3);
    });
}

#[test]
fn signals_to_the_daemon_do_not_end_its_guard() {
    in_namespace(|| {
        cable();
        put_on(&SOME);
        let mut daemon = Daemon::start(&SOME, false);
        assert_eq!(getsid(Some(daemon.guard)).unwrap(), daemon.guard, "a session of its own");
        for signal in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP, Signal::SIGPIPE] {
            kill(daemon.guard, signal).unwrap();
        }
        thread::sleep(Duration::from_millis(50));
        assert!(daemon.guard_is_there());
        assert_eq!(shown("left").len(), 3);
        daemon.child.kill().unwrap();
        wait_until_safe("the release", || shown("left").is_empty());
    });
}

#[test]
fn a_guard_that_is_gone_is_noticed() {
    in_namespace(|| {
        let mut guard = Guard::spawn_from(Path::new(PROGRAM)).unwrap();
        guard.hold_addresses(&[address("10.0.0.1/24")]).unwrap();
        kill(Pid::from_raw(guard.id().cast_signed()), Signal::SIGKILL).unwrap();
        let gone = [address("10.0.0.2/24")];
        wait_until("an error", || guard.hold_addresses(&gone).is_err() || guard.hold_addresses(&[]).is_err());
        assert!(guard.farewell().is_err());
    });
}

#[test]
fn a_guard_that_hangs_does_not_keep_the_daemon() {
    let guard = Guard::spawn_from(Path::new(PROGRAM)).unwrap();
    let id = guard.id();
    kill(Pid::from_raw(id.cast_signed()), Signal::SIGSTOP).unwrap();
    guard.farewell().unwrap();
    assert!(!Path::new(&format!("/proc/{id}")).exists());
}

#[test]
fn an_unresponsive_guard_is_killed() {
    let mut guard = Guard::spawn_from(Path::new(PROGRAM)).unwrap();
    let id = guard.id();
    kill(Pid::from_raw(id.cast_signed()), Signal::SIGSTOP).unwrap();
    let some = [address("10.0.0.1/24")];
    wait_until("an error", || guard.hold_addresses(&some).is_err() || guard.hold_addresses(&[]).is_err());
    assert!(!Path::new(&format!("/proc/{id}")).exists(), "or it would release, once it wakes");
}

#[test]
fn a_program_that_is_no_guard_is_refused() {
    assert!(Guard::spawn_from(Path::new("/bin/true")).is_err());
    assert!(Guard::spawn_from(Path::new("/nowhere")).is_err());
}
