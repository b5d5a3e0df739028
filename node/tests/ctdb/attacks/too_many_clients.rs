//! More clients than there are descriptors.

use std::fs;
use std::os::unix::net::UnixStream;

use nix::sys::signal::Signal;
use standin_testbed::test_network::wait_until;

use super::test_daemon::{TestDir, on_loopback};

#[test]
fn a_crowd_of_clients_leaves_descriptors_for_files() {
    on_loopback(TestDir::new, |dir| {
        let daemon = dir.start_by("prlimit --nofile=64:128");
        let limits = fs::read_to_string(format!("/proc/{}/limits", daemon.pid())).unwrap();
        let limit = limits.lines().find(|line| line.starts_with("Max open files")).unwrap();
        assert_eq!(limit.split_whitespace().filter(|word| *word == "128").count(), 2, "{limit}");

        let socket = dir.base().join("run/ctdbd.socket");
        let crowd: Vec<_> = (0..300).map(|_| UnixStream::connect(&socket).unwrap()).collect();
        wait_until("a warning", || dir.log().contains("too many open files: new connections are closed"));
        // Files are read, and scripts run, as before.
        dir.write("nodes", "127.0.0.1\n127.0.0.2\n127.0.0.3\n127.0.0.4\n");
        daemon.signal(Signal::SIGHUP);
        wait_until("the new nodes", || dir.log().contains("nodes-reloaded"));
        assert!(!dir.log().contains("cannot"), "{}", dir.log());
        let said = dir.log().matches("too many open files").count();
        assert!(said < 10, "a line a second at most: {said}");
        drop(crowd);
        wait_until("room", || dir.tool("pnn").status == 0);
        daemon.still_serves();
    });
}
