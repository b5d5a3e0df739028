//! A thread that installs routes and rules on request, and reports when something may have removed or changed one.

use std::io::{self, PipeReader, PipeWriter, Read as _, Write as _};
use std::net::IpAddr;
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use netlink_sys::Socket;
use nix::errno::Errno;
use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{MsgFlags, recv};
use standin_cluster::RouteFailure;
use tokio::sync::oneshot;

use super::super::netlink::{ANSWER_BYTES, Message, messages, subscribe};
use super::in_kernel::{OwnRoutes, Wanted};
use super::{OWN_NUMBER, Route, Rule};
use crate::net::connections::connection_watch::processor_time;

/// The shortest and the longest time between two comparisons with the kernel, which do not depend on its reports.
const INTERVAL_MIN: Duration = Duration::from_secs(2);
const INTERVAL_MAX: Duration = Duration::from_secs(60);
/// The pause after a comparison, in multiples of its processor time: the kernel may search a million routes.
const PAUSE_FACTOR: u32 = 200;

/// The routes and rules of one address that this host has.
#[derive(Clone, Debug)]
pub(crate) struct WithAddress {
    pub(crate) address: IpAddr,
    /// The interface that the address is on.
    pub(crate) interface: String,
    pub(crate) routes: Vec<Route>,
    pub(crate) rules: Vec<Rule>,
}

type Request = (Vec<WithAddress>, oneshot::Sender<Vec<RouteFailure>>);

/// The thread ends when this is dropped.
#[derive(Debug)]
pub(crate) struct RouteWorker {
    requests: Sender<Request>,
    wake: PipeWriter,
}

impl RouteWorker {
    /// Starts the thread. It calls `changed` when a route or rule may have been removed, at most once after each
    /// [`sync`](Self::sync).
    pub(crate) fn start(changed: impl Fn() + Send + 'static) -> io::Result<Self> {
        let ((woken, wake), (requests, queue)) = (io::pipe()?, channel());
        let (routes, monitor) = (OwnRoutes::open()?, monitor()?);
        thread::Builder::new()
            .name("routes".into())
            .spawn(move || work(routes, &monitor, woken, &queue, changed))?;
        Ok(Self { requests, wake })
    }

    /// Makes these the only routes and rules of ours in the kernel. Returns each that could not be installed.
    pub(crate) fn sync(&self, wanted: Vec<WithAddress>) -> impl Future<Output = Vec<RouteFailure>> + use<> {
        let (answer, answered) = oneshot::channel();
        // If the thread has ended, the answer is dropped.
        if self.requests.send((wanted, answer)).is_ok() {
            let _ = (&self.wake).write(&[0]);
        }
        async {
            answered.await.unwrap_or_else(|_| {
                vec![RouteFailure::new(None, "the thread that installs routes has ended".into())]
            })
        }
    }
}

fn work(
    mut routes: OwnRoutes,
    monitor: &Socket,
    mut woken: PipeReader,
    queue: &Receiver<Request>,
    changed: impl Fn(),
) {
    let (mut armed, mut datagram) = (false, vec![0; ANSWER_BYTES]);
    let mut due = None::<Instant>;
    loop {
        let mut both = [woken.as_fd(), monitor.as_fd()].map(|fd| PollFd::new(fd, PollFlags::POLLIN));
        // Rounded up to whole milliseconds.
        let left = due.map(|due| due.saturating_duration_since(Instant::now()) + Duration::from_millis(1));
        let _ = poll(
            &mut both,
            left.and_then(|left| PollTimeout::try_from(left).ok()).unwrap_or(PollTimeout::NONE),
        );
        if both[0].any() == Some(true) && woken.read(&mut [0; 64]).unwrap_or(0) == 0 {
            return;
        }
        let mut may_differ = has_news(monitor, &routes, &mut datagram);
        if due.is_some_and(|due| Instant::now() >= due) {
            let before = processor_time();
            may_differ |= routes.is_intact() == Ok(false);
            let pause = (processor_time() - before) * PAUSE_FACTOR;
            due = Some(Instant::now() + pause.clamp(INTERVAL_MIN, INTERVAL_MAX));
        }
        if may_differ && std::mem::take(&mut armed) {
            changed();
        }
        for (wanted, answer) in queue.try_iter() {
            let _ = answer.send(bring_to(&mut routes, &wanted));
            armed = true;
            due = (!wanted.is_empty()).then(|| Instant::now() + INTERVAL_MIN);
        }
    }
}

fn bring_to(routes: &mut OwnRoutes, wanted: &[WithAddress]) -> Vec<RouteFailure> {
    let (mut all_routes, mut all_rules): (Vec<(Route, String)>, Vec<Rule>) = Default::default();
    // Several addresses may want the same.
    let mut places = Vec::new();
    for WithAddress { address, interface, routes, rules } in wanted {
        let routes = routes.iter().map(|route| place_in(&mut all_routes, (route.clone(), interface.clone())));
        places.extend(routes.map(|at| (*address, Wanted::Route(at))));
        places.extend(
            rules.iter().map(|rule| (*address, Wanted::Rule(place_in(&mut all_rules, rule.clone())))),
        );
    }
    match routes.bring_to(&all_routes, &all_rules) {
        Ok(problems) => {
            let failure =
                |(address, one)| Some(RouteFailure::new(Some(address), problems.get(&one)?.clone()));
            places.into_iter().filter_map(failure).collect()
        }
        Err(errno) => {
            vec![RouteFailure::new(None, format!("cannot list routes and rules: {}", errno.desc()))]
        }
    }
}

/// The index of a value in a list, to which it is added if it is new.
fn place_in<T: PartialEq>(all: &mut Vec<T>, one: T) -> usize {
    all.iter().position(|other| *other == one).unwrap_or_else(|| {
        all.push(one);
        all.len() - 1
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
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// Reads all that has come; whether any of it may concern us.
fn has_news(monitor: &Socket, routes: &OwnRoutes, datagram: &mut [u8]) -> bool {
    let mut news = false;
    loop {
        match recv(monitor.as_raw_fd(), datagram, MsgFlags::MSG_TRUNC) {
            Ok(length) => {
                let length = length.min(datagram.len());
                news |= messages(&datagram[..length]).any(|message| is_news(routes, &message));
            }
            Err(Errno::EINTR) => {}
            Err(Errno::EAGAIN) => return news,
            // Some were lost.
            Err(_) => news = true,
        }
    }
}

/// Other programs may change thousands of routes.
fn is_news(routes: &OwnRoutes, message: &Message<'_>) -> bool {
    match message.kind {
        libc::RTM_DELROUTE => message.body.get(5) == Some(&OWN_NUMBER) || routes.relies_on(message),
        // The machine asks for a sync itself when it adds an address. The kernel reports one at each renewal, too.
        libc::RTM_NEWROUTE | libc::RTM_NEWRULE | libc::RTM_NEWADDR => false,
        _ => true,
    }
}
