//! The guides' firewall rules keep strangers out, also after a reboot.

use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use super::{Reader, has_programs, section};

/// How long a connection may take before its packets count as dropped.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

#[test]
fn only_the_nodes_reach_a_closed_port() {
    if !has_programs(&["nft"]) {
        return;
    }
    let Some(mut reader) = Reader::with_cluster("guide-closed", 4) else { return };
    let stranger = 3;
    reader.wait_for_port(stranger, "10.0.0.1:4379");

    reader.follow_text(&section("guides/network.md", "Close a port"));
    assert!(!reader.reaches(stranger, "10.0.0.1:4379"));
    reader.reload_firewall_as_at_boot(0);
    assert!(!reader.reaches(stranger, "10.0.0.1:4379"));
    reader.wait_for_port(1, "10.0.0.1:4379");
    reader.wait_until_healthy();
}

impl Reader {
    /// Whether a host can open a TCP connection.
    pub(super) fn reaches(&self, host: usize, target: &str) -> bool {
        let target: SocketAddr = target.parse().unwrap();
        self.bed.inside(host, || TcpStream::connect_timeout(&target, CONNECT_TIMEOUT)).unwrap().is_ok()
    }

    pub(super) fn wait_for_port(&self, host: usize, target: &str) {
        let failure = || format!("host {} does not reach {target}", host + 1);
        super::wait(crate::LIMIT, || self.reaches(host, target), failure);
    }

    /// Forgets all rules, and runs the command of `nftables.service`, which must be enabled.
    pub(super) fn reload_firewall_as_at_boot(&self, host: usize) {
        self.on(host, "nft flush ruleset; test -e /run/nftables.enabled; nft -f /etc/nftables.conf");
    }
}
