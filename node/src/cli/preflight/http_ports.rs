//! Whether the ports of `metrics`, `status-page` and `holder-endpoint` can be served.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use crate::cluster::ClusterFile;
use crate::runtime::http::{SERVER_NAME, bind};

const TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn warnings(file: &ClusterFile, own: IpAddr, has_daemon: bool) -> Vec<String> {
    let ports = [
        ("metrics", file.metrics),
        ("`status-page`", file.status_page),
        ("`holder-endpoint`", file.holder_endpoint),
    ];
    let warning = |(name, address): (&str, Option<SocketAddr>)| {
        let address = address?;
        let error = bind(address, name != "metrics").err()?;
        // The daemon may still listen at another address of this host.
        let given = Some(address.ip()).filter(|ip| !ip.is_unspecified());
        let mut candidates = given.into_iter().chain([Ipv4Addr::LOCALHOST.into(), own]);
        let is_own = has_daemon
            && error.kind() == ErrorKind::AddrInUse
            && candidates.any(|ip| is_daemon((ip, address.port()).into()).unwrap_or(false));
        // The daemon keeps the right to use ports below 1024, which a user who runs this may lack.
        (!is_own && error.kind() != ErrorKind::PermissionDenied)
            .then(|| format!("cannot serve {name} at {address}: {error}"))
    };
    ports.into_iter().filter_map(warning).collect()
}

/// Asks the program that has a port of this host.
fn is_daemon(address: SocketAddr) -> io::Result<bool> {
    let mut stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(b"HEAD / HTTP/1.0\r\n\r\n")?;
    let mut head = [0; 1_024];
    let length = stream.read(&mut head)?;
    Ok(String::from_utf8_lossy(&head[..length]).contains(&format!("\r\nServer: {SERVER_NAME}\r\n")))
}
