//! At boot, a host's addresses and interfaces may come later than its services.

use std::io::ErrorKind;
use std::net::{IpAddr, UdpSocket};
use std::thread::sleep;
use std::time::Instant;

use super::ClusterFile;
use super::host::Host;
use crate::net::has_tentative;
use crate::os::startup_error::{StartupError, Status};
use crate::os::systemd::{LOOK_EVERY, PATIENCE, Service};

/// Waits until duplicate address detection has ended for this node's own address, or not much longer.
pub(crate) fn wait_for_tentative(cluster: &ClusterFile) {
    let begin = Instant::now();
    while begin.elapsed() < PATIENCE
        && has_tentative(|address| cluster.node_at(address).is_some())
        && Host::read().is_ok_and(|host| unusable(cluster, &host).is_some())
    {
        sleep(LOOK_EVERY);
    }
}

/// Waits until the host has what it needs by the file, or not much longer. Outside a service only a tentative address is
/// waited for: whatever else is missing is probably a mistake.
pub(super) fn wait(cluster: &ClusterFile) {
    let mut service = Service::heard();
    if !service.is_heard() {
        return wait_for_tentative(cluster);
    }
    let begin = Instant::now();
    while begin.elapsed() < PATIENCE
        && let Some(missing) = missing_here(cluster)
    {
        service.shows(format!("waiting for {missing}"));
        sleep(LOOK_EVERY);
    }
}

/// What keeps a service from starting may come later still: the status is one after which it is started again.
pub(super) fn may_pass(cluster: &ClusterFile, error: StartupError) -> StartupError {
    let late = Service::heard().is_heard() && missing_here(cluster).is_some();
    StartupError { status: if late { Status::System } else { error.status }, ..error }
}

fn missing_here(cluster: &ClusterFile) -> Option<String> {
    let host = Host::read().ok()?;
    missing(cluster, &host).or_else(|| unusable(cluster, &host).map(|node| format!("{node} to be usable")))
}

/// This node, if none of its addresses can be bound yet. An IPv6 address is tested for duplicates first.
fn unusable(cluster: &ClusterFile, host: &Host) -> Option<IpAddr> {
    let is_late =
        |own| UdpSocket::bind((own, 0)).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable);
    cluster.role_of(host).node.filter(|node| cluster.addresses_of_node(*node).all(is_late))
}

fn missing(cluster: &ClusterFile, host: &Host) -> Option<String> {
    let role = cluster.role_of(host);
    if role.node.is_none() {
        return Some("this host to have the address of a node".into());
    }
    role.unplaced.first().map(|address| format!("interface {}", address.public.interfaces.join(" or ")))
}

#[cfg(test)]
mod tests {
    use super::super::parse;
    use super::*;

    #[test]
    fn a_start_waits_for_one_interface_of_each_list() {
        let file = "nodes = ['10.0.0.1', '10.0.0.2', '10.0.0.3']\n\
                    [[address]]\naddress = '192.0.2.10/24'\ninterface = ['eth0', 'eno1']\n";
        let file = parse(file).unwrap();
        let mut host = Host::default();
        assert_eq!(missing(&file, &host).unwrap(), "this host to have the address of a node");
        host.addresses.insert(file.nodes[1], "lan".into());
        assert_eq!(missing(&file, &host).unwrap(), "interface eth0 or eno1");
        host.interfaces.insert("eno1".into(), false);
        assert_eq!(missing(&file, &host), None);
    }
}
