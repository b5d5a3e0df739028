//! Event scripts that hang, fork, babble, are none, or are not there.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use standin_testbed::test_network::wait_until;

use super::test_daemon::{TestDir, on_loopback};

const TUNABLES: &str = "MonitorInterval=1\nEventScriptTimeout=2\nMonitorTimeoutCount=1\n";
const SCRIPT: &str = "events/legacy/00.test.script";

fn with_dir(test: impl FnOnce(&TestDir) + Send + 'static) {
    on_loopback(TestDir::alone, |dir| {
        dir.write("ctdb.tunables", TUNABLES);
        test(&dir);
    });
}

/// What the tool says of the monitor event holds a word.
fn monitored(dir: &TestDir, word: &str) {
    wait_until(word, || dir.tool("scriptstatus monitor").out.contains(word));
}

#[test]
fn a_start_that_a_script_refuses_is_told_however_little_is_logged() {
    with_dir(|dir| {
        dir.write("ctdb.conf", "[logging]\nlog level = ERROR\n[cluster]\nnode address = 127.0.0.1\n");
        dir.script(SCRIPT, "exit 1");
        let said = dir.refusal();
        assert_eq!(said.status, 78);
        assert!(said.err.contains("ERROR start-refused the init event failed"), "{}", said.err);
    });
}

#[test]
fn what_a_failing_script_prints_is_logged_once_and_as_loud_as_ctdb_conf_says() {
    for (loud, times) in [("", 1), ("[legacy]\nscript log level = NOTICE\n", 0)] {
        with_dir(move |dir| {
            let conf = format!("[logging]\nlog level = ERROR\n[cluster]\nnode address = 127.0.0.1\n{loud}");
            dir.write("ctdb.conf", &conf);
            let marks = dir.base().join("marks");
            let body =
                format!("echo a word\n[ $1 = monitor ] || exit 0\necho . >> {}\nexit 1", marks.display());
            dir.script(SCRIPT, &body);
            let _daemon = dir.start();
            let runs = || fs::read_to_string(&marks).map_or(0, |text| text.lines().count());
            wait_until("some monitor events", || runs() > 3);
            let log = dir.log();
            // Those of events that succeeded are information.
            assert_eq!(log.matches("a word").count(), times, "{log}");
            assert_eq!(
                log.matches("ERROR a word script=\"00.test\" event=\"monitor\"").count(),
                times,
                "{log}"
            );
        });
    }
}

#[test]
fn a_script_that_hangs_is_ended_and_makes_the_node_unhealthy() {
    with_dir(|dir| {
        let pids = dir.base().join("pids");
        dir.script(SCRIPT, &format!("[ $1 = monitor ] || exit 0\necho $$ >> {}\nsleep 30", pids.display()));
        let daemon = dir.start();
        monitored(dir, "TIMEDOUT");
        wait_until("unhealthy", || dir.tool("status").out.contains("UNHEALTHY"));
        let first = fs::read_to_string(&pids).unwrap();
        let first = first.lines().next().unwrap();
        wait_until("it is gone", || fs::metadata(format!("/proc/{first}")).is_err());
        daemon.still_serves();
    });
}

#[test]
fn event_ends_without_waiting_for_background_children() {
    with_dir(|dir| {
        dir.script(SCRIPT, "sleep 3 &\nexit 0");
        let daemon = dir.start();
        monitored(dir, "OK");
        wait_until("well", || dir.tool("nodestatus").status == 0);
        daemon.still_serves();
    });
}

#[test]
fn event_script_output_is_limited() {
    with_dir(|dir| {
        dir.write("ctdb.tunables", "MonitorInterval=1\nEventScriptTimeout=20\n");
        // Not the same words each time, which would be logged once.
        let body = "[ $1 = monitor ] && { head -c 99999990 /dev/zero | tr '\\0' x; date +%N; }\nexit 0";
        dir.script(SCRIPT, body);
        let daemon = dir.start();
        wait_until("two of them", || dir.log().matches("[99934464 bytes left out]").count() > 1);
        monitored(dir, "OK");
        println!("a script that babbles: at most {} kB", daemon.memory_peak());
        assert!(daemon.memory_peak() < 64 * 1024, "{} kB", daemon.memory_peak());
        daemon.still_serves();
    });
}

#[test]
fn files_that_are_no_event_scripts_are_skipped() {
    with_dir(|dir| {
        let path = dir.write("events/legacy/10.none.script", "\u{7f}ELFnot really");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
        let path = dir.write("events/legacy/20.off.script", "exit 1");
        fs::set_permissions(path, fs::Permissions::from_mode(0o644)).unwrap();
        fs::create_dir(dir.base().join("events/legacy/30.folder.script")).unwrap();
        let daemon = dir.start();
        wait_until("well", || dir.tool("nodestatus").status == 0);
        monitored(dir, "DISABLED");
        daemon.still_serves();
    });
}

#[test]
fn daemon_runs_without_event_scripts() {
    std::thread::scope(|scope| {
        for missing in ["events/legacy/00.test.script", "events/legacy", "events", "notify.sh"] {
            scope.spawn(move || {
                with_dir(move |dir| {
                    let path = dir.base().join(missing);
                    let _ = fs::remove_dir_all(&path).or_else(|_| fs::remove_file(&path));
                    assert!(!path.exists());
                    let daemon = dir.start();
                    daemon.still_serves();
                });
            });
        }
    });
}
