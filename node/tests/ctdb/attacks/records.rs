//! The daemon does not start beside scripts whose services keep records in CTDB's databases.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::PathBuf;

use standin_testbed::test_network::wait_until;

use super::test_daemon::{TestDir, on_loopback};

const VARIABLE: &str = "STANDIN_WITHOUT_RECORDS";

fn script(dir: &TestDir, name: &str) -> PathBuf {
    dir.base().join("events/legacy").join(name)
}

fn enable(dir: &TestDir, name: &str) {
    dir.script(&format!("events/legacy/{name}.script"), "exit 0");
}

#[test]
fn each_such_script_prevents_the_start_before_any_event() {
    on_loopback(TestDir::alone, |dir| {
        dir.script("events/legacy/00.test.script", "touch \"$CTDB_BASE/ran\"");
        for name in ["49.winbind", "50.samba", "60.nfs"] {
            enable(&dir, name);
            let said = dir.refusal();
            assert_eq!(said.status, 78, "{said:?}");
            let cause = format!("{name}.script: this script is enabled");
            let remedy = format!("ctdb event script disable legacy {name}");
            for part in [&cause, &remedy, "keep ctdbd", "STANDIN_WITHOUT_RECORDS=1", "--without-records"] {
                assert!(said.err.contains(part), "{part}: {said:?}");
            }
            fs::remove_file(script(&dir, &format!("{name}.script"))).unwrap();
        }
        assert!(!dir.base().join("ran").exists());
    });
}

#[test]
fn no_other_option_permits_the_start() {
    on_loopback(TestDir::alone, |dir| {
        enable(&dir, "60.nfs");
        for option in ["--strict", "--quorum", "--recover-databases"] {
            assert_eq!(dir.foreground().arg(option).output().unwrap().status.code(), Some(78), "{option}");
        }
        for (value, status) in [("", 78), ("0", 78), ("no way", 64)] {
            assert_eq!(
                dir.foreground().env(VARIABLE, value).output().unwrap().status.code(),
                Some(status),
                "{value}"
            );
        }
        assert_eq!(dir.as_ctdbd().status, 78);
    });
}

#[test]
fn a_link_to_such_a_script_counts_under_any_name() {
    on_loopback(TestDir::alone, |dir| {
        dir.script("60.nfs.script", "exit 0");
        symlink("../../60.nfs.script", script(&dir, "75.files.script")).unwrap();
        assert!(dir.refusal().err.contains("75.files.script: this script is enabled"));
    });
}

#[test]
fn scripts_that_ctdbd_would_not_run_prevent_nothing() {
    on_loopback(TestDir::alone, |dir| {
        enable(&dir, "06.nfs");
        enable(&dir, "50.samba");
        fs::set_permissions(script(&dir, "50.samba.script"), Permissions::from_mode(0o655)).unwrap();
        dir.script("events/legacy/60.nfs.script.dpkg-old", "exit 0");
        dir.start().stop();
    });
}

#[test]
fn the_flag_or_its_variable_permits_the_start() {
    on_loopback(TestDir::alone, |dir| {
        enable(&dir, "60.nfs");
        for command in [dir.foreground().arg("--without-records"), dir.foreground().env(VARIABLE, "1")] {
            let mut daemon = dir.spawn_as(command);
            daemon.wait_up();
            daemon.stop();
        }
        assert!(!dir.log().contains("this script is enabled"), "{}", dir.log());
    });
}

#[test]
fn a_script_that_is_enabled_later_is_a_problem_until_it_is_disabled() {
    on_loopback(TestDir::alone, |dir| {
        dir.write("ctdb.tunables", "MonitorInterval=1\nElectionTimeout=1\n");
        let _daemon = dir.start();
        let is_reported = || {
            let status = dir.command(env!("CARGO_BIN_EXE_standin")).arg("status").output().unwrap();
            String::from_utf8_lossy(&status.stdout).contains("60.nfs")
        };

        enable(&dir, "60.nfs");
        wait_until("the status names the script", is_reported);
        wait_until("the log names it", || dir.log().contains("60.nfs.script: this script is enabled"));
        wait_until("the node is OK", || dir.tool("nodestatus").status == 0);

        assert_eq!(dir.tool("event script disable legacy 60.nfs").status, 0);
        wait_until("the status no longer names it", || !is_reported());
    });
}
