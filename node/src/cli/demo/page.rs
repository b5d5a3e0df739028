//! `standin demo --page`: forwards a port of the caller's loopback to the status page inside the demo's network.

use std::io::{self, Read as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use super::hosts::VIRTUAL_IP;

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
fn relay(browser: &TcpStream, hosts: u8) -> io::Result<()> {
    let [a, b, c, _] = VIRTUAL_IP.octets();
    let mut candidates = [VIRTUAL_IP].into_iter().chain((1..=hosts).map(|host| Ipv4Addr::new(a, b, c, host)));
    let connect = |host| TcpStream::connect_timeout(&(host, PORT).into(), CONNECT_WITHIN).ok();
    let daemon = &candidates.find_map(connect).ok_or(io::ErrorKind::HostUnreachable)?;
    [browser, daemon].iter().try_for_each(|stream| stream.set_read_timeout(Some(SILENCE_MAX)))?;
    thread::scope(|scope| {
        thread::Builder::new().spawn_scoped(scope, || {
            let _ = io::copy(&mut browser.take(REQUEST_MAX), &mut &*daemon);
            daemon.shutdown(Shutdown::Write)
        })?;
        let _ = io::copy(&mut &*daemon, &mut &*browser);
        browser.shutdown(Shutdown::Write)
    })
}
