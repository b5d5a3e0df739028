//! Signals, and a standard input that closes.

use std::fs;
use std::process::Stdio;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use standin_testbed::test_network::wait_until;

use super::test_daemon::{TestDir, on_loopback};

#[test]
fn in_test_mode_a_daemon_ends_with_the_pipe_it_reads() {
    on_loopback(TestDir::new, |dir| {
        // As ctdbd's own tests start it.
        let mut command = dir.command(dir.program("ctdbd"));
        let mut daemon = dir.spawn_as(command.arg("-i").stdin(Stdio::piped()));
        daemon.wait_up();
        drop(daemon.child.stdin.take());
        assert_eq!(daemon.ended().code(), Some(0), "{}", dir.log());
        assert!(!dir.base().join("run/ctdbd.socket").exists());
    });
}

#[test]
fn as_process_1_it_collects_what_scripts_leave_behind() {
    on_loopback(TestDir::alone, |dir| {
        dir.write("ctdb.tunables", "MonitorInterval=1\n");
        dir.script("events/legacy/00.test.script", "(sleep 0.1 &)\necho >> \"$CTDB_BASE/ran\"\nexit 0");
        let mut daemon = dir.start_by("unshare --pid --fork --kill-child");
        let ran = || fs::read_to_string(dir.base().join("ran")).unwrap_or_default().lines().count();
        let enough = ran() + 3;
        wait_until("a script has run three times more", || ran() >= enough);
        let children = |pid: &str| fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap();
        let init = children(&daemon.child.id().to_string()).trim().to_owned();
        wait_until("only the daemon is left", || children(&init).split_whitespace().count() == 1);
        kill(Pid::from_raw(init.parse().unwrap()), Signal::SIGTERM).unwrap();
        assert_eq!(daemon.ended().code(), Some(0), "{}", dir.log());
    });
}

#[test]
fn a_hangup_reloads_the_nodes_and_keeps_them_if_they_are_wrong() {
    on_loopback(TestDir::new, |dir| {
        let daemon = dir.start();
        // As with ctdbd this one means nothing.
        daemon.signal(Signal::SIGUSR1);
        dir.write("nodes", "127.0.0.1\n127.0.0.2\n127.0.0.3\n127.0.0.4\n");
        daemon.signal(Signal::SIGHUP);
        wait_until("the fourth node", || dir.tool("status").out.contains("pnn:3 127.0.0.4"));
        let log = dir.log().len();
        dir.write("nodes", "nonsense\n");
        daemon.signal(Signal::SIGHUP);
        wait_until("a complaint", || dir.log().len() > log);
        assert!(dir.tool("status").out.contains("pnn:3 127.0.0.4"));
        daemon.still_serves();
    });
}

#[test]
fn a_hangup_takes_over_what_differs_in_addresses_and_tunables() {
    on_loopback(TestDir::alone, |dir| {
        dir.write("ctdb.tunables", "MonitorInterval=20\nKeepaliveLimit=6\nTakeoverTimeout=8\n");
        fs::create_dir(dir.base().join("tunables.d")).unwrap();
        dir.write("tunables.d/20.tunables", "TakeoverTimeout=10\n");
        dir.write("tunables.d/10.tunables", "TakeoverTimeout=11\n");
        dir.write("tunables.d/30.other", "TakeoverTimeout=12\n");
        let daemon = dir.start();
        let value = |name: &str| dir.tool(&format!("getvar {name}")).out;
        assert!(value("TakeoverTimeout").contains("= 10\n"), "the last file by name counts");
        assert_eq!(dir.tool("setvar RecoverTimeout 40").status, 0);
        dir.write("ctdb.tunables", "MonitorInterval=5\nKeepaliveLimit=6x\n");
        dir.write("tunables.d/30.tunables", "\nFoo=1\n");
        dir.write("public_addresses", "192.168.100.1/24 lo\n192.168.100.2/24 lo\n");
        daemon.signal(Signal::SIGHUP);
        wait_until("the second address", || dir.tool("ip").out.contains("192.168.100.2"));
        wait_until("the new value", || value("MonitorInterval").contains("= 5\n"));
        assert!(value("RecoverTimeout").contains("= 40\n"), "an operator's own stays");
        assert!(value("KeepaliveLimit").contains("= 6\n"), "a wrong line changes nothing");
        assert!(value("TakeoverTimeout").contains("= 10\n"), "the folder is read again too");
        for place in ["ctdb.tunables:2:16", "tunables.d/30.tunables:2:1"] {
            wait_until(place, || dir.log().contains(place));
        }
        dir.write("public_addresses", "192.168.100.2/24 lo\n192.168.100.3/99 lo\n");
        daemon.signal(Signal::SIGHUP);
        wait_until("a complaint", || dir.log().contains("public_addresses:2:"));
        assert!(dir.tool("ip").out.contains("192.168.100.1"), "a wrong file changes nothing");
        daemon.still_serves();
    });
}

#[test]
fn a_hangup_opens_the_log_anew() {
    on_loopback(TestDir::new, |dir| {
        dir.start_in_background();
        let (log, moved) = (dir.base().join("log.ctdb"), dir.base().join("log.ctdb.1"));
        fs::rename(&log, &moved).unwrap();
        let pid = fs::read_to_string(dir.base().join("run/ctdbd.pid")).unwrap();
        kill(Pid::from_raw(pid.trim().parse().unwrap()), Signal::SIGHUP).unwrap();
        wait_until("there is a log again", || log.exists());
        assert_eq!(dir.tool("disable").status, 0);
        wait_until("it tells", || fs::read_to_string(&log).unwrap().contains("DISABLED"));
        assert!(!fs::read_to_string(&moved).unwrap().contains("DISABLED"));
        dir.shut_down();
    });
}

#[test]
fn a_daemon_that_is_still_starting_ends_when_told() {
    std::thread::scope(|scope| {
        for event in ["init", "setup", "startup"] {
            scope.spawn(move || on_loopback(TestDir::alone, move |dir| ends_during(&dir, event)));
        }
    });
}

fn ends_during(dir: &TestDir, event: &str) {
    let mark = dir.base().join("begun");
    let body = format!("[ $1 = {event} ] && touch {} && sleep 1; exit 0", mark.display());
    dir.script("events/legacy/00.test.script", &body);
    let mut daemon = dir.spawn();
    wait_until(event, || mark.exists());
    daemon.signal(Signal::SIGTERM);
    assert_eq!(daemon.ended().code(), Some(0), "{event}: {}", dir.log());
    assert!(!dir.base().join("run/ctdbd.pid").exists());
}

#[test]
fn second_sigterm_changes_nothing() {
    on_loopback(TestDir::new, |dir| {
        let mark = dir.base().join("ended");
        let running = dir.base().join("running");
        let body = format!(
            "[ $1 = shutdown ] || exit 0; touch {0}; while [ -e {0} ]; do sleep 0.2; done; echo x >>{1}",
            running.display(),
            mark.display()
        );
        dir.script("events/legacy/00.test.script", &body);
        let mut daemon = dir.start();
        daemon.signal(Signal::SIGTERM);
        wait_until("the shutdown script runs", || running.exists());
        daemon.signal(Signal::SIGTERM);
        daemon.signal(Signal::SIGINT);
        fs::remove_file(running).unwrap();
        assert_eq!(daemon.ended().code(), Some(0), "{}", dir.log());
        assert_eq!(fs::read_to_string(mark).unwrap(), "x\n", "the event has run once, to its end");
    });
}

#[test]
fn the_log_is_as_loud_as_the_file_and_then_the_tool_say() {
    on_loopback(TestDir::new, |dir| {
        dir.configure("[logging]\nlog level = WARNING\n");
        let daemon = dir.start();
        let mut nodes = String::from("127.0.0.1\n127.0.0.2\n127.0.0.3\n");
        let mut reloads = 0;
        // One more node each time: its notice is information, which is what ctdbd calls a notice.
        for (level, tells) in [("", false), ("NOTICE", true), ("ERROR", false), ("DEBUG", true)] {
            if !level.is_empty() {
                assert_eq!(dir.tool(&format!("setdebug {level}")).status, 0, "{level}");
                assert!(dir.tool("getdebug").out.contains(level), "{level}");
            }
            let node = nodes.lines().count();
            nodes += &format!("127.0.0.{}\n", node + 1);
            dir.write("nodes", &nodes);
            daemon.signal(Signal::SIGHUP);
            wait_until("the new node", || dir.tool("status").out.contains(&format!("pnn:{node} ")));
            reloads += usize::from(tells);
            let log = dir.log();
            assert_eq!(log.matches("nodes-reloaded").count(), reloads, "{level}: {log}");
        }
    });
}
