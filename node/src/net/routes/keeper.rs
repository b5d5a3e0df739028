//! Keeps routes and rules for as long as their address is here: what something else removes is put on again.

use std::collections::BTreeMap;
use std::io::{self, PipeWriter, Read as _, Write as _};
use std::net::IpAddr;
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use netlink_sys::Socket;
use nix::errno::Errno;
use nix::libc;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::socket::{MsgFlags, recv};

use super::super::netlink::{ANSWER_BYTES, Message, messages, subscribe};
use super::in_kernel::OwnRoutes;
use super::{OWN_NUMBER, Route, Rule};
use crate::runtime::mutex::lock;

/// What could not be put on is tried again after so long: an interface may be down, or a gateway not be
/// reached yet.
const AGAIN: Duration = Duration::from_secs(1);

/// An address that is here, with what comes along.
#[derive(Clone, Debug)]
pub(crate) struct WithAddress {
    /// Where it is.
    pub(crate) interface: String,
    pub(crate) routes: Vec<Route>,
    pub(crate) rules: Vec<Rule>,
}

type Wanted = BTreeMap<IpAddr, WithAddress>;

/// The thread that keeps routes and rules. It lives as long as the daemon.
#[derive(Debug)]
pub(crate) struct RouteKeeper {
    wanted: Arc<Mutex<Wanted>>,
    wake: PipeWriter,
}

impl RouteKeeper {
    /// Starts it, with nothing to keep.
    pub(crate) fn start() -> io::Result<Self> {
        let (mut woken, wake) = io::pipe()?;
        let wanted = Arc::new(Mutex::new(Wanted::new()));
        let (mut routes, monitor) = (OwnRoutes::open()?, monitor()?);
        let all = Arc::clone(&wanted);
        thread::Builder::new().name("routes".into()).spawn(move || {
            let (mut told, mut datagram) = (Vec::new(), vec![0; ANSWER_BYTES]);
            loop {
                // Begun anew with each change, so that the last word counts.
                let wanted = lock(&all).clone();
                let problems = bring_to(&mut routes, &wanted);
                for problem in problems.iter().filter(|problem| !told.contains(*problem)) {
                    tracing::warn!("{problem}; it is tried again");
                }
                let again = (!problems.is_empty()).then(|| Instant::now() + AGAIN);
                told = problems;
                loop {
                    let mut both =
                        [woken.as_fd(), monitor.as_fd()].map(|fd| PollFd::new(fd, PollFlags::POLLIN));
                    // Reports about other things may never pause for so long.
                    let left = again.map(|at| at.saturating_duration_since(Instant::now()));
                    let ready = poll(&mut both, left.and_then(|left| u16::try_from(left.as_millis()).ok()));
                    let is_woken = both[0].any() == Some(true);
                    if is_woken && woken.read(&mut [0; 64]).unwrap_or(0) == 0 {
                        return;
                    }
                    if is_woken
                        || has_news(&monitor, &mut datagram)
                        || ready == Ok(0)
                        || left == Some(Duration::ZERO)
                    {
                        break;
                    }
                }
            }
        })?;
        Ok(Self { wanted, wake })
    }

    /// These are here from now on, and no others.
    pub(crate) fn keep(&self, all: BTreeMap<IpAddr, WithAddress>) {
        *lock(&self.wanted) = all;
        // Its end is read as long as the thread lives.
        let _ = (&self.wake).write(&[0]);
    }
}

fn bring_to(routes: &mut OwnRoutes, wanted: &Wanted) -> Vec<String> {
    let (mut all_routes, mut all_rules): (Vec<(Route, String)>, Vec<Rule>) = Default::default();
    // Several addresses may want the same.
    for WithAddress { interface, routes, rules } in wanted.values() {
        for route in routes {
            let one = (route.clone(), interface.clone());
            if !all_routes.contains(&one) {
                all_routes.push(one);
            }
        }
        for rule in rules {
            if !all_rules.contains(rule) {
                all_rules.push(rule.clone());
            }
        }
    }
    routes.bring_to(&all_routes, &all_rules).unwrap_or_else(|errno| {
        vec![format!("routes and rules of addresses cannot be looked at: {}", errno.desc())]
    })
}

/// Hears of what may remove a route: the kernel says nothing of those that go with an interface.
fn monitor() -> io::Result<Socket> {
    let socket = subscribe(&[
        libc::RTNLGRP_LINK,
        libc::RTNLGRP_IPV4_IFADDR,
        libc::RTNLGRP_IPV6_IFADDR,
        libc::RTNLGRP_IPV4_ROUTE,
        libc::RTNLGRP_IPV6_ROUTE,
        libc::RTNLGRP_IPV4_RULE,
        libc::RTNLGRP_IPV6_RULE,
    ])?;
    socket.set_non_blocking(true)?;
    Ok(socket)
}

/// Reads all that has come; whether any of it may concern us.
fn has_news(monitor: &Socket, datagram: &mut [u8]) -> bool {
    let mut news = false;
    loop {
        match recv(monitor.as_raw_fd(), datagram, MsgFlags::MSG_TRUNC) {
            Ok(length) => {
                let length = length.min(datagram.len());
                news |= messages(&datagram[..length]).any(|message| is_news(&message));
            }
            Err(Errno::EINTR) => {}
            Err(Errno::EAGAIN) => return news,
            // Some were lost.
            Err(_) => news = true,
        }
    }
}

/// Other programs may change thousands of routes.
fn is_news(message: &Message<'_>) -> bool {
    match message.kind {
        libc::RTM_DELROUTE => message.body.get(5) == Some(&OWN_NUMBER),
        // The daemon wakes this thread itself when it puts an address on. The kernel reports one at each renewal, too.
        libc::RTM_NEWROUTE | libc::RTM_NEWRULE | libc::RTM_NEWADDR => false,
        _ => true,
    }
}
