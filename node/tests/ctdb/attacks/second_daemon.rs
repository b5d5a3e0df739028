//! Two daemons on a host, and places that cannot be written.

use std::fs;
use std::net::TcpStream;
use std::process::Command;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::mount::{MsFlags, mount};
use nix::sys::signal::Signal;
use standin_testbed::CommandOutput;
use standin_testbed::test_network::wait_until;

use super::test_daemon::{TestDir, on_loopback};
use crate::common::process::{NOTHING, own_mounts};

/// A small file system of memory, gone with this thread.
fn small_disk(at: &std::path::Path) {
    fs::create_dir_all(at).unwrap();
    own_mounts();
    mount(Some("none"), at, Some("tmpfs"), MsFlags::empty(), Some("size=64k")).unwrap();
}

fn fill(at: &std::path::Path) {
    assert!(fs::write(at.join("full"), vec![0; 1024 * 1024]).is_err(), "a megabyte does not fit");
}

#[test]
fn second_daemon_names_the_process_that_holds_the_node() {
    on_loopback(TestDir::new, |dir| {
        let daemon = dir.start();
        for name in ["standind", "ctdbd"] {
            let said = CommandOutput::from(dir.command(dir.program(name)).output().unwrap());
            let file = dir.base().join("run/ctdbd.pid");
            let wanted = format!(
                "standind: another daemon runs here: process {} holds {}\n",
                daemon.pid(),
                file.display()
            );
            assert_eq!((said.status, said.err), (78, wanted));
        }
        // The second of them would have gone to the background, where the log is what operators read.
        assert_eq!(dir.log().matches("another daemon runs here").count(), 1, "{}", dir.log());
        let other = TestDir::new();
        let said = other.refusal();
        let wanted = "standind: another daemon runs here: it listens on 127.0.0.1:4379\n";
        assert_eq!((said.status, said.err.as_str()), (78, wanted));
        daemon.still_serves();
    });
}

#[test]
fn the_pid_file_keeps_ctdbd_out_and_is_kept_by_it() {
    on_loopback(TestDir::new, |dir| {
        let file = dir.base().join("run/ctdbd.pid");
        let whole = libc::flock {
            l_type: libc::F_WRLCK as libc::c_short,
            l_whence: libc::SEEK_SET as libc::c_short,
            l_start: 0,
            l_len: 0,
            l_pid: 0,
        };
        let lock = || {
            let held = fs::OpenOptions::new().create(true).truncate(false).write(true).open(&file).unwrap();
            fcntl(&held, FcntlArg::F_SETLK(&whole)).map(|_| held)
        };
        let daemon = dir.start();
        assert_eq!(lock().unwrap_err(), Errno::EAGAIN);
        drop(daemon);
        let _held = lock().unwrap();
        let said = dir.refusal();
        assert!(said.status == 78 && said.err.contains("another daemon runs here"), "{said:?}");
    });
}

#[test]
fn sockets_whose_files_were_removed_are_opened_anew() {
    on_loopback(TestDir::new, |dir| {
        let _daemon = dir.start();
        let socket = |name: &str| dir.base().join("run").join(name);
        let both = [socket("ctdbd.socket"), socket("eventd.socket")];
        both.iter().for_each(|socket| fs::remove_file(socket).unwrap());
        wait_until("they are there again", || both.iter().all(|socket| socket.exists()));
        assert_eq!(dir.tool("pnn").status, 0, "{}", dir.log());
        wait_until("both are logged", || {
            dir.log().matches("another program removed the socket").count() == 2
        });
    });
}

#[test]
fn the_port_is_the_one_that_the_services_database_has() {
    on_loopback(TestDir::alone, |dir| {
        let services = dir.write("services", "ctdb 4390/tcp\n");
        own_mounts();
        mount(Some(&services), "/etc/services", NOTHING, MsFlags::MS_BIND, NOTHING).unwrap();
        let _daemon = dir.start();
        wait_until("it listens there", || TcpStream::connect("127.0.0.1:4390").is_ok());
        assert!(TcpStream::connect("127.0.0.1:4379").is_err());
    });
}

#[test]
fn what_a_dead_daemon_left_is_taken_over_at_once() {
    on_loopback(TestDir::new, |dir| {
        let mut daemon = dir.start();
        for _ in 0..3 {
            daemon.signal(Signal::SIGKILL);
            let next = dir.spawn();
            let _ = daemon.ended();
            daemon = next;
            wait_until("its number is in the file", || {
                let pid = fs::read_to_string(dir.base().join("run/ctdbd.pid")).unwrap_or_default();
                pid.trim() == daemon.pid().to_string()
            });
            daemon.wait_up();
        }
        daemon.still_serves();
    });
}

#[test]
fn a_run_folder_that_is_full_or_read_only_is_said() {
    on_loopback(TestDir::new, |dir| {
        let run = dir.base().join("run");
        small_disk(&run);
        fill(&run);
        let said = dir.refusal();
        let file = run.join("ctdbd.pid");
        let file = file.display();
        let wanted = format!("standind: cannot write {file}: No space left on device (os error 28)\n");
        assert_eq!((said.status, said.err), (71, wanted));
        mount(NOTHING, &run, NOTHING, MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY, NOTHING).unwrap();
        let said = dir.refusal();
        let wanted = format!("standind: cannot write {file}: Read-only file system (os error 30)\n");
        assert_eq!((said.status, said.err), (71, wanted));
    });
}

#[test]
fn a_daemon_goes_on_when_its_log_is_full() {
    on_loopback(TestDir::new, |dir| {
        let disk = dir.base().join("logs");
        small_disk(&disk);
        dir.configure(&format!("[logging]\nlocation = file:{}\n", disk.join("log").display()));
        // In the background, so that it writes this file.
        dir.start_in_background();
        fill(&disk);
        for _ in 0..3 {
            assert_eq!(dir.tool("disable").status, 0);
            assert_eq!(dir.tool("enable").status, 0);
        }
        assert!(dir.tool("status").out.contains("pnn:0 127.0.0.1"));
        dir.shut_down();
    });
}

#[test]
fn a_daemon_goes_on_when_standard_error_takes_nothing() {
    on_loopback(TestDir::new, |dir| {
        let mut command = dir.command("sh");
        command.args(["-c", "exec \"$0\" --foreground 2> /dev/full", env!("CARGO_BIN_EXE_standind")]);
        let mut daemon = dir.spawn_as(&mut command);
        daemon.wait_up();
        assert_eq!(dir.tool("disable").status, 0);
        daemon.still_serves();
        daemon.stop();
    });
}

#[test]
fn without_the_capabilities_it_takes_nothing_starts() {
    on_loopback(TestDir::new, |mut dir| {
        dir.test_mode = false;
        for missing in ["-net_admin", "-net_raw"] {
            let mut command: Command = dir.command("setpriv");
            command.args(["--bounding-set", missing, env!("CARGO_BIN_EXE_standind"), "--foreground"]);
            let said = CommandOutput::from(command.output().unwrap());
            assert_eq!(said.status, 77, "{}", said.err);
            assert!(said.err.contains("CAP_NET_ADMIN and CAP_NET_RAW"), "{}", said.err);
            assert_eq!(said.err.lines().count(), 1, "{}", said.err);
        }
    });
}
