//! At boot, a host's addresses and interfaces may come later than its services.
//!
//! That and other conditions of the host pass by themselves, so a service exits with a status after which it is restarted.

use std::fs;
use std::io::{ErrorKind, Read as _};
use std::net::{IpAddr, UdpSocket};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::thread::sleep;
use std::time::Instant;

use nix::libc;

use crate::config::file::host::Host;
use crate::config::{ClusterFile, effective_port};
use crate::net::{has_tentative, try_to_listen};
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
pub(crate) fn wait(cluster: &ClusterFile) {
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

/// With a valid file, only an invalid key and a wrong role are final. Ports, addresses, users and mounts may come later.
pub(crate) fn may_pass(cluster: &ClusterFile, error: StartupError) -> StartupError {
    let has_invalid_key =
        cluster.key_file.as_ref().is_some_and(|file| file.exists()) && cluster.keys().is_err();
    if let Some(key) = cluster.key_file.as_ref().filter(|_| has_invalid_key && error.status == Status::Config)
    {
        return unusable_file(key, error.what);
    }
    let has_wrong_role = Host::read().is_ok_and(|host| cluster.role_of(&host).instance_refusal().is_some());
    if has_invalid_key || has_wrong_role { error } else { retried(error) }
}

/// The error for a configuration that was not accepted, which may be the fault of its file system.
pub(crate) fn unusable_file(path: &Path, what: String) -> StartupError {
    let read = fs::File::options()
        .read(true)
        .custom_flags(libc::O_NONBLOCK)
        .open(path)
        .and_then(|mut file| file.read(&mut [0]));
    match read.err().and_then(|error| error.raw_os_error()) {
        Some(libc::EIO | libc::ENOMEM | libc::ENFILE | libc::EMFILE | libc::ESTALE | libc::ENOTCONN) => {
            retried(StartupError::config(what))
        }
        _ => StartupError::config(what),
    }
}

/// The exit status for that of the machine. Outside a service every refused start has the same.
pub(crate) fn exit_status(status: u8) -> u8 {
    if status == Status::System as u8 && !Service::heard().is_heard() { Status::Config as u8 } else { status }
}

/// Has systemd try again after this error.
pub(crate) fn retried(error: StartupError) -> StartupError {
    let applies = error.status == Status::Config && Service::heard().is_heard();
    StartupError { status: if applies { Status::System } else { error.status }, ..error }
}

fn busy_port(cluster: &ClusterFile, host: &Host) -> Option<String> {
    let port = effective_port(cluster.port);
    let is_busy = |own: &IpAddr| {
        try_to_listen((*own, port).into()).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
    };
    let own = cluster.addresses_of_node(cluster.role_of(host).node?).find(is_busy)?;
    Some(format!("port {port} of {own} to be free"))
}

fn missing_here(cluster: &ClusterFile) -> Option<String> {
    let host = Host::read().ok()?;
    // An interface for floating addresses may come later: only those depend on it.
    cluster
        .role_of(&host)
        .node
        .is_none()
        .then(|| "this host to have the address of a node".into())
        .or_else(|| unusable(cluster, &host).map(|node| format!("{node} to be usable")))
        .or_else(|| busy_port(cluster, &host))
}

/// This node, if none of its addresses can be bound yet. An IPv6 address is tested for duplicates first.
fn unusable(cluster: &ClusterFile, host: &Host) -> Option<IpAddr> {
    let is_late =
        |own| UdpSocket::bind((own, 0)).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable);
    cluster.role_of(host).node.filter(|node| cluster.addresses_of_node(*node).all(is_late))
}
