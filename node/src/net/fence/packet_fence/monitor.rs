//! The thread that checks the fence: on each interface as it changes, and on all at intervals, because the kernel does not
//! report changes of tcx.
//!
//! The daemon verifies that both programs are attached and run first: at its start, then four times a second on the
//! interfaces of the addresses and once a second on the others. If another program runs before them or has removed
//! them, it attaches them again and logs a warning. If that fails, or is needed three times in quick succession, the
//! node falls back: it asks the others to wait for the guard, and ends its running lease early unless they renew it. It
//! also reads the programs' maps back, up to 1,000 addresses a second, and restores its entries.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc::{self, NETLINK_ROUTE};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{LinkAddr, MsgFlags, recv, recvfrom};
use socket2::Socket;

use super::attach::Hook;
use super::interfaces::{FencedInterfaces, Interface, virtual_uplinks};
use super::{Maps, key};
use crate::net::neighbours::address_filter::Field;
use crate::net::netlink::{ANSWER_BYTES, Netlink, messages, subscribe};

/// How often the configured interfaces are checked, and how often all.
const CONFIGURED_EVERY: Duration = Duration::from_millis(250);
const ALL_EVERY: Duration = Duration::from_secs(1);
/// How often the interfaces are listed although the kernel has reported no change.
const LIST_EVERY: Duration = Duration::from_secs(30);
/// How long a start waits for interfaces that are not configured. Each attachment by tcx takes milliseconds, and a host may
/// have hundreds of containers.
const START_MAX: Duration = Duration::from_millis(250);
/// How many messages are read from a socket before anything else has its turn.
const BATCH: usize = 64;

pub(super) struct Monitor {
    fenced: Arc<FencedInterfaces>,
    maps: Arc<Maps>,
    /// The configured interfaces after each reload. Closed when the fence is dropped.
    reloads: Receiver<BTreeSet<String>>,
    netlink: Netlink,
    link_changes: netlink_sys::Socket,
    /// Without tcx: shows where neighbours ask for public addresses.
    arp: Option<Arc<Socket>>,
    /// When the interfaces were last listed; none if the kernel has reported a change, or lost a report, since then.
    listed: Option<Instant>,
    interfaces: BTreeMap<u32, Interface>,
    /// The interfaces whose check is due. Low indexes come first: physical interfaces have those.
    due: BTreeSet<u32>,
    buffer: Vec<u8>,
}

impl Monitor {
    /// Fences the configured interfaces, and as many others as there is time for.
    pub(super) fn start(
        fenced: Arc<FencedInterfaces>,
        maps: Arc<Maps>,
        reloads: Receiver<BTreeSet<String>>,
        arp: Option<Arc<Socket>>,
    ) -> io::Result<Self> {
        let (mut netlink, link_changes) = (Netlink::open(NETLINK_ROUTE)?, subscribe(&[libc::RTNLGRP_LINK])?);
        let interfaces = Interface::all(&mut netlink)?;
        let (due, buffer) = (interfaces.keys().copied().collect(), vec![0; ANSWER_BYTES]);
        let mut monitor =
            Self { fenced, maps, reloads, netlink, link_changes, arp, listed: None, interfaces, due, buffer };
        monitor.check_configured();
        monitor.find_uplinks();
        let begin = Instant::now();
        while !monitor.due.is_empty() && begin.elapsed() < START_MAX {
            monitor.check_next();
        }
        Ok(monitor)
    }

    /// Runs until the fence is dropped.
    pub(super) fn run(mut self) {
        let (mut configured_checked, mut all_checked) = (Instant::now(), Instant::now());
        loop {
            let pause = if self.due.is_empty() { CONFIGURED_EVERY } else { Duration::ZERO };
            let is_readable = self.wait(pause.saturating_sub(configured_checked.elapsed()));
            match self.reloads.try_recv() {
                Ok(configured) => {
                    // Reloads can come faster than this loop turns.
                    let newest = self.reloads.try_iter().last().unwrap_or(configured);
                    self.fenced.with_scope(|scope| scope.configured = newest);
                }
                Err(TryRecvError::Empty) => {}
                Err(TryRecvError::Disconnected) => return,
            }
            if is_readable {
                self.read_link_changes();
                self.read_arp();
            }
            if configured_checked.elapsed() >= CONFIGURED_EVERY {
                configured_checked = Instant::now();
                if all_checked.elapsed() >= ALL_EVERY {
                    all_checked = configured_checked;
                    self.begin_round();
                }
                self.check_configured();
            }
            self.check_next();
        }
    }

    /// Returns whether a socket may have something to read.
    fn wait(&self, at_most: Duration) -> bool {
        let sockets = [Some(self.link_changes.as_fd()), self.arp.as_deref().map(Socket::as_fd)];
        let mut sockets: Vec<_> =
            sockets.into_iter().flatten().map(|fd| PollFd::new(fd, PollFlags::POLLIN)).collect();
        // A signal only ends the wait early.
        poll(&mut sockets, PollTimeout::from(at_most.as_micros().div_ceil(1_000) as u16)) != Ok(0)
    }

    fn read_link_changes(&mut self) {
        for _ in 0..BATCH {
            // What the kernel could not queue is made up for by the next list.
            let received = recv(self.link_changes.as_raw_fd(), &mut self.buffer, MsgFlags::MSG_DONTWAIT);
            self.listed.take_if(|_| received != Err(Errno::EAGAIN));
            let Ok(length) = received else { return };
            for message in messages(&self.buffer[..length]) {
                let Some(interface) = Interface::read(&message) else { continue };
                let index = interface.link.index;
                if message.kind == libc::RTM_DELLINK {
                    self.interfaces.remove(&index);
                    self.fenced.forget(index);
                } else {
                    self.interfaces.insert(index, interface);
                    self.due.insert(index);
                }
            }
        }
    }

    /// Each holder's announcements ask for its address too, so an interface on its network is soon found.
    fn read_arp(&mut self) {
        let Some(socket) = &self.arp else { return };
        for _ in 0..BATCH {
            let Ok((length, Some(from))) = recvfrom::<LinkAddr>(socket.as_raw_fd(), &mut self.buffer) else {
                return;
            };
            let target =
                self.buffer[..length].get(Field::ArpTarget as usize..).and_then(<[u8]>::first_chunk::<4>);
            let index = from.ifindex() as u32;
            if target
                .is_some_and(|target| self.maps.addresses.get(&key(Ipv4Addr::from(*target).into())).is_ok())
                && self.fenced.with_scope(|scope| scope.neighbouring.insert(index)) == Some(true)
            {
                self.due.insert(index);
            }
        }
    }

    fn list_interfaces(&mut self) {
        // Before the list: an interface that gets an address meanwhile may be newer than that.
        let known = self.fenced.known();
        // If the kernel does not answer, those that are known are checked.
        if let Ok(all) = Interface::all(&mut self.netlink) {
            known
                .into_iter()
                .filter(|index| !all.contains_key(index))
                .for_each(|index| self.fenced.forget(index));
            (self.interfaces, self.listed) = (all, Some(Instant::now()));
        }
    }

    fn begin_round(&mut self) {
        if self.listed.is_none_or(|listed| listed.elapsed() >= LIST_EVERY) {
            self.list_interfaces();
        }
        self.find_uplinks();
        // A round that takes longer than the interval is finished first.
        if self.due.is_empty() {
            self.due.extend(self.interfaces.keys());
        }
    }

    fn find_uplinks(&mut self) {
        if self.fenced.hook() == Hook::ClsBpf
            && let Some(configured) = self.fenced.with_scope(|scope| scope.configured.clone())
            && let Ok(uplinks) = virtual_uplinks(&mut self.netlink, &self.interfaces, &configured)
        {
            self.fenced.with_scope(|scope| scope.uplinks = uplinks);
        }
    }

    fn check_configured(&mut self) {
        let configured = self.fenced.with_scope(|scope| scope.configured.clone()).unwrap_or_default();
        for interface in self.interfaces.values().filter(|one| configured.contains(&one.link.name)) {
            self.due.remove(&interface.link.index);
            self.fenced.check(&mut self.netlink, interface);
        }
    }

    fn check_next(&mut self) {
        if let Some(interface) = self.due.pop_first().and_then(|index| self.interfaces.get(&index)) {
            self.fenced.check(&mut self.netlink, interface);
        }
    }
}
