//! The packet fence: the kernel lets packets of public addresses pass only until a deadline, which the daemon moves with
//! each renewal of its lease. No process has to act when the lease ends.
//!
//! Reading order: `program` (which packets it drops), `bpf` (how the kernel gets it), `attach` (how interfaces do).

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv6Addr};
use std::os::fd::AsRawFd as _;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::thread;
use std::time::{Duration, Instant};

use netlink_sys::protocols::NETLINK_ROUTE;
use nix::errno::Errno;
use nix::libc;
use nix::sched::{CloneFlags, unshare};
use nix::sys::socket::{MsgFlags, getsockopt, recv, setsockopt, sockopt};
use nix::sys::time::TimeVal;

use self::attach::{Programs, detach, program_on};
use self::bpf::Map;
use self::program::Direction;
use super::addresses::drop_everywhere;
use super::kernel_state::Kernel;
use super::netlink::{ANSWER_BYTES, Link, Netlink, messages, subscribe};
use crate::os::realtime::has_capabilities;

mod attach;
mod bpf;
mod program;

/// Public addresses that it has room for.
const ADDRESSES_MAX: u32 = 1 << 16;

/// How often every interface is looked at: a program may have been deleted by hand.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// `CAP_SYS_ADMIN`: to find the addresses of a fence that a killed daemon left.
const CAPABILITIES: u64 = 1 << 21;

/// A name that one daemon of a network has at a time.
const OWNER: &[u8] = b"standin-addresses";
/// While its last owner is dying it is not free yet.
const DYING: Duration = Duration::from_millis(500);

/// The right to put public addresses on in this network, and to take off what a former daemon left.
#[derive(Debug)]
pub(crate) struct Owner {
    _name: Option<UnixListener>,
}

impl Owner {
    /// Takes it, and removes a fence that a killed daemon left; none if another daemon has it.
    ///
    /// # Errors
    /// If the kernel does not let go of that fence.
    pub(crate) fn claim() -> io::Result<Option<Self>> {
        let owner = Self::of_name()?;
        if owner.is_some() {
            clear()?;
        }
        Ok(owner)
    }

    fn of_name() -> io::Result<Option<Self>> {
        let name = SocketAddr::from_abstract_name(OWNER)?;
        let begin = Instant::now();
        loop {
            match UnixListener::bind_addr(&name) {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
                other => return Ok(Some(Self { _name: Some(other?) })),
            }
            let owner = UnixStream::connect_addr(&name)
                .and_then(|owner| Ok(getsockopt(&owner, sockopt::PeerCredentials)?.uid()));
            if owner.is_ok_and(|user| user != 0) {
                // Any user may take a name. That is no daemon.
                return Ok(Some(Self { _name: None }));
            }
            if begin.elapsed() >= DYING {
                return Ok(None);
            }
            thread::sleep(Duration::from_millis(20));
        }
    }
}

/// The fence of this network: on its interfaces until it is dropped, and left there, shut, if the process dies.
#[derive(Debug)]
pub(crate) struct PacketFence {
    maps: Maps,
    known: BTreeSet<IpAddr>,
    marked: BTreeSet<IpAddr>,
    deadline: u64,
    interfaces: Arc<FencedInterfaces>,
}

#[derive(Debug)]
struct Maps {
    /// When it shuts, in nanoseconds of boot time, and how many addresses are marked.
    state: Map<4, 16>,
    /// The public addresses, and whether each is marked.
    addresses: Map<16, 1>,
}

impl PacketFence {
    /// Puts it on every interface, shut; to be called by the [`Owner`]. Public addresses may be on those that are named.
    ///
    /// # Errors
    /// If one of those cannot have it, or the kernel has none.
    pub(crate) fn start(public: &BTreeSet<String>) -> io::Result<Self> {
        let (maps, programs) = Maps::load()?;
        let mut netlink = Netlink::open(NETLINK_ROUTE)?;
        let news = listen_to_links()?;
        let links = netlink.links()?;
        are_fit(&links, public)?;
        let interfaces = Arc::new(FencedInterfaces { programs, on: Mutex::new(Some(BTreeSet::new())) });
        // Dropped, it leaves no interface with it.
        let fence = Self { maps, known: BTreeSet::new(), marked: BTreeSet::new(), deadline: 0, interfaces };
        for link in links {
            if let Err(errno) = fence.interfaces.fence(&mut netlink, &link)
                && public.contains(&link.name)
            {
                return Err(io::Error::other(format!("{}: {}", link.name, errno.desc())));
            }
        }
        let kept = Arc::downgrade(&fence.interfaces);
        let keep = move || keep_fenced(&kept, &news, &mut netlink);
        thread::Builder::new().name("packet-fence".into()).spawn(keep)?;
        Ok(fence)
    }

    /// Lets packets pass until then, by [`Clock::kernel_deadline`](crate::runtime::clock::Clock::kernel_deadline).
    pub(crate) fn open_until(&mut self, deadline: u64) -> Result<(), Errno> {
        self.deadline = deadline;
        self.set_state()
    }

    /// Lets no packet of these addresses pass before the deadline either. To be called before it moves.
    pub(crate) fn mark(&mut self, marked: BTreeSet<IpAddr>) -> Result<(), Errno> {
        for changed in marked.symmetric_difference(&self.marked).filter(|one| self.known.contains(one)) {
            self.maps.addresses.set(&key(*changed), &[marked.contains(changed).into()])?;
        }
        self.marked = marked;
        self.set_state()
    }

    fn set_state(&self) -> Result<(), Errno> {
        let mut state = [0; 16];
        state[..8].copy_from_slice(&self.deadline.to_ne_bytes());
        state[8..].copy_from_slice(&(self.marked.len() as u64).to_ne_bytes());
        self.maps.state.set(&[0; 4], &state)
    }

    /// Says which addresses are public: all of them.
    pub(crate) fn hold(&mut self, all: BTreeSet<IpAddr>) -> Result<(), Errno> {
        for new in all.difference(&self.known) {
            self.maps.addresses.set(&key(*new), &[self.marked.contains(new).into()])?;
        }
        for old in self.known.difference(&all) {
            self.maps.addresses.remove(&key(*old))?;
        }
        self.known = all;
        Ok(())
    }

    /// For the thread that puts addresses on.
    pub(crate) fn interfaces(&self) -> Arc<FencedInterfaces> {
        Arc::clone(&self.interfaces)
    }
}

impl Drop for PacketFence {
    fn drop(&mut self) {
        *self.interfaces.lock() = None;
        if let Err(error) = clear() {
            tracing::warn!(%error, "the packet fence stays on the interfaces");
        }
    }
}

impl Maps {
    fn load() -> io::Result<(Self, Programs)> {
        let maps = Self {
            state: Map::single("standin_state")?,
            addresses: Map::hash(ADDRESSES_MAX, "standin_public")?,
        };
        let load = |direction, name| {
            let (state, addresses) = (maps.state.descriptor(), maps.addresses.descriptor());
            bpf::load(&program::fence(direction, state, addresses), name)
        };
        let programs =
            Programs { into: load(Direction::In, "standin_in")?, out: load(Direction::Out, "standin_out")? };
        if !has_capabilities(CAPABILITIES) {
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, "CAP_SYS_ADMIN is missing"));
        }
        Ok((maps, programs))
    }
}

fn key(address: IpAddr) -> [u8; 16] {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().octets(),
        IpAddr::V6(address) => address.octets(),
    }
}

/// Removes the fence, whichever daemon it is of. Its addresses are taken off before: they would answer again.
fn clear() -> io::Result<()> {
    let mut netlink = Netlink::open(NETLINK_ROUTE)?;
    let (mut interfaces, mut programs) = (Vec::new(), BTreeSet::new());
    for link in netlink.links()? {
        if let Some(program) = program_on(&mut netlink, link.index) {
            interfaces.push(link.index);
            programs.insert(program);
        }
    }
    let mut addresses = BTreeSet::new();
    for program in programs {
        for map in bpf::maps_of::<16, 1>(program)? {
            addresses.extend(map.keys()?.into_iter().map(|key| Ipv6Addr::from(key).to_canonical()));
        }
    }
    if !addresses.is_empty() && drop_everywhere(&mut Kernel::open()?, &addresses)? > 0 {
        return Err(io::Error::other("public addresses cannot be taken off"));
    }
    Ok(interfaces.into_iter().try_for_each(|interface| detach(&mut netlink, interface))?)
}

/// Why this host cannot have a packet fence, if public addresses are on these interfaces; changes nothing.
pub(crate) fn try_it(public: &BTreeSet<String>) -> io::Result<()> {
    are_fit(&Netlink::open(NETLINK_ROUTE)?.links()?, public)?;
    let (_maps, programs) = Maps::load()?;
    let tried = thread::spawn(move || {
        // With a loopback interface of its own, the first of its network.
        unshare(CloneFlags::CLONE_NEWNET)?;
        programs.attach(&mut Netlink::open(NETLINK_ROUTE)?, 1).map_err(io::Error::from)
    });
    tried.join().unwrap_or_else(|_| Err(io::ErrorKind::Other.into()))
}

/// Packets of tunnels and the like have no Ethernet header: the programs would read the wrong bytes. On a loopback
/// interface an address has no neighbours.
fn are_fit(links: &[Link], public: &BTreeSet<String>) -> io::Result<()> {
    let unfit = |link: &&Link| public.contains(&link.name) && link.mac.is_none() && !link.loopback;
    match links.iter().find(unfit) {
        Some(link) => Err(io::Error::other(format!("{} is no Ethernet interface", link.name))),
        None => Ok(()),
    }
}

/// The interfaces that have the programs.
#[derive(Debug)]
pub(crate) struct FencedInterfaces {
    programs: Programs,
    /// By index; none once the fence goes.
    on: Mutex<Option<BTreeSet<u32>>>,
}

impl FencedInterfaces {
    fn lock(&self) -> MutexGuard<'_, Option<BTreeSet<u32>>> {
        crate::runtime::mutex::lock(&self.on)
    }

    /// Whether an interface has had them when it was last looked at.
    pub(super) fn has(&self, index: u32) -> bool {
        self.lock().as_ref().is_some_and(|on| on.contains(&index))
    }

    /// Sees to it that an interface has them, if it is to. Another than an Ethernet one or loopback is refused.
    pub(super) fn fence(&self, netlink: &mut Netlink, link: &Link) -> Result<(), Errno> {
        let mut on = self.lock();
        let Some(on) = on.as_mut().filter(|_| !link.loopback) else { return Ok(()) };
        if link.mac.is_none() {
            return Err(Errno::EOPNOTSUPP);
        }
        on.remove(&link.index);
        self.programs.attach(netlink, link.index)?;
        on.insert(link.index);
        Ok(())
    }
}

/// A socket that hears of new interfaces, and waits at most until all are to be looked at.
fn listen_to_links() -> io::Result<netlink_sys::Socket> {
    let socket = subscribe(&[libc::RTNLGRP_LINK])?;
    setsockopt(&socket, sockopt::ReceiveTimeout, &TimeVal::new(LOOK_EVERY.as_secs() as i64, 0))?;
    Ok(socket)
}

/// Fences new interfaces as they come, and once a second all.
fn keep_fenced(interfaces: &Weak<FencedInterfaces>, news: &netlink_sys::Socket, netlink: &mut Netlink) {
    let (mut datagram, mut looked) = (vec![0; ANSWER_BYTES], Instant::now());
    loop {
        let heard = recv(news.as_raw_fd(), &mut datagram, MsgFlags::empty());
        let Some(interfaces) = interfaces.upgrade().filter(|all| all.lock().is_some()) else { return };
        let fence = |netlink: &mut Netlink, link: &Link| {
            if link.mac.is_some()
                && let Err(errno) = interfaces.fence(netlink, link)
                && errno != Errno::ENODEV
            {
                tracing::debug!(interface = link.name, "no packet fence: {}", errno.desc());
            }
        };
        for message in messages(&datagram[..heard.unwrap_or(0)]) {
            match Link::read(&message) {
                Some(link) if message.kind == libc::RTM_DELLINK => {
                    interfaces.lock().iter_mut().for_each(|on| _ = on.remove(&link.index));
                }
                Some(link) if !interfaces.has(link.index) => fence(netlink, &link),
                _ => {}
            }
        }
        if looked.elapsed() >= LOOK_EVERY {
            // If the kernel does not say, it is asked again in a second.
            netlink.links().unwrap_or_default().iter().for_each(|link| fence(netlink, link));
            looked = Instant::now();
        }
    }
}

#[cfg(test)]
mod tests;
