//! Whether the ports of `metrics`, `status-page` and `holder-endpoint` can be served.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

use crate::config::ClusterFile;
use crate::runtime::http::{Binding, SERVER_NAME};

const TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn warnings(file: &ClusterFile, own: IpAddr, has_daemon: bool) -> Vec<String> {
    let metrics = file.metrics.map(|address| address.bindings(file.addresses_of_node(own)));
    let ports = [
        ("metrics", metrics.unwrap_or_default()),
        ("`status-page`", Vec::from_iter(file.status_page.map(Binding::required))),
        ("`holder-endpoint`", Vec::from_iter(file.holder_endpoint_binding())),
    ];
    let warning = |name: &str, binding: &Binding| {
        let error = binding.bind(name != "metrics").err()?;
        let is_own =
            has_daemon && error.kind() == ErrorKind::AddrInUse && daemon_has_port(binding.address, own, file);
        // The daemon keeps the right to use ports below 1024, which a user who runs this may lack.
        (!is_own && error.kind() != ErrorKind::PermissionDenied)
            .then(|| format!("cannot serve {name} at {}: {error}", binding.address))
    };
    ports
        .iter()
        .filter_map(|(name, bindings)| bindings.iter().find_map(|binding| warning(name, binding)))
        .collect()
}

/// Whether the program that keeps others from binding an address is the daemon.
fn daemon_has_port(address: SocketAddr, own: IpAddr, file: &ClusterFile) -> bool {
    let ask = |ip: IpAddr| {
        let stream = TcpStream::connect_timeout(&(ip, address.port()).into(), TIMEOUT).ok()?;
        Some(is_daemon(stream).unwrap_or(false))
    };
    // The route to an address that this host lacks leads to another host.
    let is_here = !address.ip().is_unspecified() && UdpSocket::bind((address.ip(), 0)).is_ok();
    if is_here && let Some(answer) = ask(address.ip()) {
        return answer;
    }
    // A socket on a floating address cannot be asked on a standby. If it is another program's, the status has a problem.
    if !is_here && file.holder_endpoint_binding() == Some(Binding::optional(address)) {
        return true;
    }
    // The daemon may still listen at another address of this host.
    [Ipv4Addr::LOCALHOST.into(), own].into_iter().any(|ip| ask(ip) == Some(true))
}

/// Asks the program at the other end.
fn is_daemon(mut stream: TcpStream) -> io::Result<bool> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(b"HEAD / HTTP/1.0\r\n\r\n")?;
    let mut head = [0; 1_024];
    let length = stream.read(&mut head)?;
    Ok(String::from_utf8_lossy(&head[..length]).contains(&format!("\r\nServer: {SERVER_NAME}\r\n")))
}
