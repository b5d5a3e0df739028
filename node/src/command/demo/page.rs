//! `standin demo --page`: forwards a port of the caller's loopback to the status page inside the demo's network.

use std::io::{self, BufRead, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use super::hosts::VIRTUAL_IP;
use crate::runtime::http::host_header::{REFUSAL, is_local_or_numeric};

/// The hosts' `status-page`, and the caller's port if that is free.
pub(super) const PORT: u16 = 4381;
/// A host of the demo that has not answered by now has no power.
const CONNECT_WITHIN: Duration = Duration::from_millis(300);
/// A little longer than the daemon lets a connection live.
const SILENCE_MAX: Duration = Duration::from_secs(16);
const REQUEST_MAX: u64 = 64 * 1024;

/// To be called before the sandbox is entered: a socket stays in the network in which it was created.
pub(super) fn listen() -> io::Result<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, PORT)).or_else(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))
}

/// Starts to forward to a cluster of so many hosts, and returns the page's URL.
pub(super) fn forward(listener: TcpListener, hosts: u8) -> io::Result<String> {
    let url = format!("http://{}/", listener.local_addr()?);
    thread::Builder::new().spawn(move || {
        for browser in listener.incoming().flatten() {
            let _ = thread::Builder::new().spawn(move || relay(&browser, hosts));
        }
    })?;
    Ok(url)
}

/// Prefers the virtual IP, as a user would. While that is down, any host can show why.
fn relay(mut browser: &TcpStream, hosts: u8) -> io::Result<()> {
    browser.set_read_timeout(Some(SILENCE_MAX))?;
    let Some(request) = read_request(BufReader::new(browser.take(REQUEST_MAX)))? else {
        return write!(browser, "HTTP/1.0 403 Forbidden\r\n\r\n{REFUSAL}");
    };

    let [a, b, c, _] = VIRTUAL_IP.octets();
    let mut candidates = [VIRTUAL_IP].into_iter().chain((1..=hosts).map(|host| Ipv4Addr::new(a, b, c, host)));
    let connect = |host| TcpStream::connect_timeout(&(host, PORT).into(), CONNECT_WITHIN).ok();
    let mut daemon = &candidates.find_map(connect).ok_or(io::ErrorKind::HostUnreachable)?;
    daemon.set_read_timeout(Some(SILENCE_MAX))?;
    daemon.write_all(request.as_bytes())?;
    io::copy(&mut daemon, &mut browser)?;
    browser.shutdown(Shutdown::Write)
}

/// Reads a request's line and headers; none if they name another host. The demo's daemons cannot refuse that, because
/// they listen on all their addresses.
fn read_request(browser: impl BufRead) -> io::Result<Option<String>> {
    let mut request = String::new();
    for line in browser.split(b'\n') {
        let line = String::from_utf8_lossy_owned(line?);
        if let Some((name, value)) = line.split_once(':')
            && name.eq_ignore_ascii_case("host")
            && !is_local_or_numeric(value.trim())
        {
            return Ok(None);
        }
        request += &line;
        request.push('\n');
        if line.trim().is_empty() {
            return Ok(Some(request));
        }
    }
    Err(io::ErrorKind::UnexpectedEof.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_request_for_loopback_is_forwarded() {
        let request = "GET / HTTP/1.1\r\nHost: localhost:4381\r\n\r\n";
        assert_eq!(read_request(request.as_bytes()).unwrap().as_deref(), Some(request));
        assert_eq!(read_request(request.replace("localhost", "other.example").as_bytes()).unwrap(), None);
    }
}
