//! The kernel's interfaces and addresses, kept from its own reports, and the socket it is asked by.
//!
//! The kernel queues a report before it answers the request that caused it: a reader of all that is queued has what the
//! kernel has. Nothing but a loss of reports makes it necessary to list everything.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::mem::take;
use std::net::IpAddr;
use std::os::fd::AsRawFd;
use std::sync::Arc;

use netlink_packet_route::AddressFamily;
use netlink_packet_route::address::{AddressFlags, AddressMessage};
use netlink_sys::Socket;
use nix::errno::Errno;
use nix::libc::{self, NETLINK_ROUTE};
use nix::sys::socket::{MsgFlags, recv, setsockopt, sockopt};
use tokio::sync::{Mutex, Notify, OwnedMutexGuard};

use super::addresses::address_settings::AddressSettings;
use super::addresses::link_layers::reported_blocked;
use super::fence::packet_fence::FencedInterfaces;
use super::netlink::{
    ANSWER_BYTES, LINK_HEADER, Link, Message, Netlink, flags, local, messages, peer, read_address, subscribe,
};
use crate::os::thread_pool::spawn_blocking;

/// Datagrams read before others have their turn.
const BATCH: usize = 64;

/// Receive buffer, in bytes: some thousand changes.
const BACKLOG_BYTES: usize = 4 * 1024 * 1024;

/// Batches read before everything is listed anew. More come only in a storm.
const BACKLOG_READS: usize = 200;

/// What tells addresses apart: the interface's index, the address, its prefix length, and the other end of a link with
/// a peer.
pub(super) type Key = (u32, IpAddr, u8, IpAddr);

/// What is reported of an address: all but the peer.
pub(super) type Place = (u32, IpAddr, u8);

fn key(message: &AddressMessage) -> Option<Key> {
    let own = local(message)?;
    Some((message.header.index, own, message.header.prefix_len, peer(message).unwrap_or(own)))
}

/// Whether reports are left after a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Backlog {
    /// Nothing is left.
    Empty,
    /// There may be more.
    More,
}

/// A way to the kernel, and what it has.
#[derive(Debug)]
pub(crate) struct Kernel {
    pub(super) netlink: Netlink,
    /// Without them all is listed whenever it is to be known.
    reports: Option<Arc<Socket>>,
    datagram: Vec<u8>,
    /// Reports were lost, or there are none.
    is_stale: bool,
    /// Unset while the heartbeat thread reads: a listing waits for any program that is changing an interface.
    may_list: bool,
    pub(super) state: KernelState,
    /// Notified when an interface has changed.
    pub(super) links_changed: Arc<Notify>,
    /// Addresses are put on for a while only, and have to be renewed.
    pub(super) expiring: bool,
    /// Addresses are put only on interfaces that have it.
    pub(super) fence: Option<Arc<FencedInterfaces>>,
    /// What tools are to call addresses.
    pub(super) labels: BTreeMap<IpAddr, String>,
    pub(super) settings: AddressSettings,
    /// When translated connections last kept addresses from being reordered.
    pub(super) translation_seen: Option<std::time::Instant>,
    /// The host's own IPv4 addresses that have been the first of their subnet.
    pub(super) former_primaries: BTreeSet<IpAddr>,
}

impl Kernel {
    /// A connection that hears no reports.
    pub(crate) fn open() -> io::Result<Self> {
        let (netlink, state) = (Netlink::open(NETLINK_ROUTE)?, KernelState::default());
        Ok(Self {
            netlink,
            reports: None,
            datagram: Vec::new(),
            is_stale: true,
            may_list: true,
            state,
            links_changed: Arc::default(),
            expiring: false,
            fence: None,
            labels: BTreeMap::new(),
            settings: AddressSettings::default(),
            translation_seen: None,
            former_primaries: BTreeSet::new(),
        })
    }

    /// A connection that hears reports, with all that is there now; and the socket that they come by.
    pub(super) fn subscribe() -> io::Result<(Self, Arc<Socket>)> {
        let socket = subscribe(&[libc::RTNLGRP_LINK, libc::RTNLGRP_IPV4_IFADDR, libc::RTNLGRP_IPV6_IFADDR])?;
        // More than the system's limit needs a privilege; with less, reports are lost sooner.
        if setsockopt(&socket, sockopt::RcvBufForce, &BACKLOG_BYTES).is_err() {
            setsockopt(&socket, sockopt::RcvBuf, &BACKLOG_BYTES)?;
        }
        socket.set_nonblocking(true)?;
        let socket = Arc::new(socket);
        let (reports, datagram) = (Some(Arc::clone(&socket)), vec![0; ANSWER_BYTES]);
        let mut kernel = Self { reports, datagram, ..Self::open()? };
        kernel.refresh()?;
        Ok((kernel, socket))
    }

    /// Locks a shared connection and calls `read` on it; on another thread if everything has to be listed anew.
    pub(super) async fn read_shared<T: Send + 'static>(
        shared: &Arc<Mutex<Self>>,
        read: fn(&mut Self) -> Result<T, Errno>,
    ) -> (OwnedMutexGuard<Self>, Result<T, Errno>) {
        let mut kernel = Arc::clone(shared).lock_owned().await;
        kernel.may_list = false;
        let result = read(&mut kernel);
        kernel.may_list = true;
        if !matches!(result, Err(Errno::ESTALE)) {
            return (kernel, result);
        }
        let list = move || {
            let result = read(&mut kernel);
            (kernel, result)
        };
        match spawn_blocking(list).await {
            Ok(listed) => listed,
            Err(_) => (Arc::clone(shared).lock_owned().await, result),
        }
    }

    /// Takes in all that the kernel has reported.
    pub(super) fn refresh(&mut self) -> Result<(), Errno> {
        for _ in 0..BACKLOG_READS {
            if self.read_batch()? == Backlog::Empty {
                return Ok(());
            }
        }
        self.is_stale = true;
        self.read_batch().map(drop)
    }

    /// Takes in some reports. After a loss everything is listed anew; an error means that this did not work.
    pub(super) fn read_batch(&mut self) -> Result<Backlog, Errno> {
        for _ in 0..BATCH {
            if self.is_stale && !self.may_list {
                return Err(Errno::ESTALE);
            } else if self.is_stale {
                return self.list_anew().map(|()| Backlog::Empty);
            }
            match self.read_one() {
                Ok(length) => {
                    let reports = messages(&self.datagram[..length]);
                    reports.for_each(|message| self.state.read(&message));
                }
                Err(Errno::EAGAIN) => return Ok(Backlog::Empty),
                Err(error) => {
                    tracing::warn!(%error, "netlink messages were lost; reading all interfaces and addresses again");
                    self.is_stale = true;
                }
            }
        }
        Ok(Backlog::More)
    }

    fn read_one(&mut self) -> Result<usize, Errno> {
        let reports = self.reports.as_ref().ok_or(Errno::EAGAIN)?;
        loop {
            match recv(reports.as_raw_fd(), &mut self.datagram, MsgFlags::MSG_TRUNC | MsgFlags::MSG_DONTWAIT)
            {
                Ok(length) if length > self.datagram.len() => return Err(Errno::EMSGSIZE),
                Err(Errno::EINTR) => {}
                other => return other,
            }
        }
    }

    fn list_anew(&mut self) -> Result<(), Errno> {
        // What is queued is older than the list to come and would spoil it.
        let queued = BATCH * BACKLOG_READS;
        if (0..queued).all(|_| self.read_one() != Err(Errno::EAGAIN)) {
            return Err(Errno::EAGAIN);
        }
        let (links, addresses) = (self.netlink.links()?, self.netlink.addresses()?);
        let touched = Touched { all: true, ..Touched::default() };
        let links = links.into_iter().map(|link| (link.index, link)).collect();
        let addresses = addresses.into_iter().filter_map(|message| Some((key(&message)?, message))).collect();
        self.state = KernelState { links, addresses, touched };
        self.is_stale = self.reports.is_none();
        Ok(())
    }
}

/// Interfaces by index, and addresses.
#[derive(Debug, Default)]
pub(super) struct KernelState {
    pub(super) links: BTreeMap<u32, Link>,
    pub(super) addresses: BTreeMap<Key, AddressMessage>,
    /// What is another one since this was last [asked](Self::take_touched).
    touched: Touched,
}

/// What the kernel has reported of.
#[derive(Debug, Default)]
pub(super) struct Touched {
    /// All was listed anew.
    pub(super) all: bool,
    /// Links that are others now, by each index and name that they had or have.
    pub(super) links: BTreeSet<(u32, String)>,
    /// Addresses.
    pub(super) places: BTreeSet<Place>,
}

impl KernelState {
    pub(super) fn read(&mut self, message: &Message<'_>) {
        if let Some(link) = Link::read(message) {
            let (index, new) = (link.index, (message.kind == libc::RTM_NEWLINK).then_some(link));
            if self.links.get(&index) == new.as_ref() {
                return;
            }
            if new.is_none() {
                let gone: Vec<_> = self.on(index).map(|(key, _)| *key).collect();
                gone.iter().for_each(|key| drop(self.addresses.remove(key)));
            }
            let old = match &new {
                Some(link) => self.links.insert(index, link.clone()),
                None => self.links.remove(&index),
            };
            self.touched.links.extend(old.into_iter().chain(new).map(|link| (index, link.name)));
        } else if let Some((index, is_blocked)) = port_state(message) {
            if let Some(port) = self.links.get_mut(&index).filter(|port| port.layers.is_blocked != is_blocked)
            {
                port.layers.is_blocked = is_blocked;
                self.touched.links.insert((index, port.name.clone()));
            }
        } else if let Some(address) = read_address(message)
            && let Some(key) = key(&address)
        {
            self.touched.places.insert((key.0, key.1, key.2));
            if message.kind == libc::RTM_NEWADDR {
                self.addresses.insert(key, address);
            } else {
                self.addresses.remove(&key);
            }
        }
    }

    /// Whether something was reported since [`take_touched`](Self::take_touched) was last asked.
    pub(super) fn has_news(&self) -> bool {
        self.has_news_of_links() || !self.touched.places.is_empty()
    }

    pub(super) fn has_news_of_links(&self) -> bool {
        self.touched.all || !self.touched.links.is_empty()
    }

    /// What was reported of since this was last asked.
    pub(super) fn take_touched(&mut self) -> Touched {
        take(&mut self.touched)
    }

    /// The addresses of an interface.
    pub(super) fn on(&self, index: u32) -> impl Iterator<Item = (&Key, &AddressMessage)> {
        let lowest = IpAddr::from([0; 4]);
        let from = self.addresses.range((index, lowest, 0, lowest)..);
        from.take_while(move |(key, _)| key.0 == index)
    }

    /// An interface by its name.
    pub(super) fn link(&self, name: &str) -> Option<&Link> {
        self.links.values().find(|link| link.name == name)
    }

    /// An address on an interface, with each prefix that it is there with.
    pub(super) fn at(&self, index: u32, address: IpAddr) -> impl Iterator<Item = (&Key, &AddressMessage)> {
        let lowest = if address.is_ipv4() { IpAddr::from([0; 4]) } else { IpAddr::from([0; 16]) };
        let from = self.addresses.range((index, address, 0, lowest)..);
        from.take_while(move |(key, _)| (key.0, key.1) == (index, address))
    }
}

/// What a bridge reports of a port: its index, and whether it is blocked.
fn port_state(message: &Message<'_>) -> Option<(u32, bool)> {
    let (header, attributes) = message.body.split_first_chunk::<LINK_HEADER>()?;
    (message.kind == libc::RTM_NEWLINK && i32::from(header[0]) == libc::AF_BRIDGE).then_some(())?;
    Some((u32::from_ne_bytes(*header[4..].first_chunk()?), reported_blocked(attributes)?))
}

/// Whether the kernel takes an address off along with another one.
pub(super) fn is_secondary(message: &AddressMessage) -> bool {
    message.header.family == AddressFamily::Inet && flags(message).contains(AddressFlags::Secondary)
}
