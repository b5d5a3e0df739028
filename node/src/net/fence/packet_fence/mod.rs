//! The packet fence: the kernel lets packets of public addresses pass only until a deadline, which the daemon moves with
//! each renewal of its lease. No process has to act when the lease ends.
//!
//! Reading order: `program` (which packets it drops), `bpf` and `cls_bpf` (how the kernel gets it), `attach` (how one
//! interface does), `interfaces` (which do), `monitor` (when that is checked), `owner` (which daemon may do all this),
//! `view` (what the guard process sees of it).

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv6Addr};
use std::os::fd::AsRawFd as _;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc::NETLINK_ROUTE;
use nix::sched::{CloneFlags, unshare};
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit, setrlimit};
use nix::time::ClockId;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use self::attach::{Hook, LOOPBACK, Leftovers, Programs};
use self::bpf::Map;
pub(crate) use self::interfaces::FencedInterfaces;
use self::interfaces::{Interface, Scope, check_kind, virtual_uplinks};
use self::monitor::Monitor;
pub(crate) use self::owner::{Owner, owner_pid};
pub(crate) use self::view::{FenceHandle, FenceView};
use crate::clock;
use crate::net::addresses::drop_everywhere;
use crate::net::kernel_state::Kernel;
use crate::net::neighbours::address_filter::Field;
use crate::net::neighbours::duplicate_address::arp_socket;
use crate::net::netlink::Netlink;
use crate::os::realtime::{has_capabilities, is_namespace_of_the_host};

mod attach;
mod bpf;
mod cls_bpf;
mod interfaces;
mod monitor;
mod owner;
mod program;
mod view;

/// Public addresses that it has room for.
const ADDRESSES_MAX: u32 = 1 << 16;

/// `CAP_SYS_ADMIN`: to find the addresses of a fence that a killed daemon left.
const CAPABILITIES: u64 = 1 << 21;

/// How often the kernel's clock is compared with this process's; the reading with the least delay counts.
const CLOCK_READINGS: usize = 8;

/// How often the maps are read back, and how many addresses each time: the thread that sends heartbeats does it.
const AUDIT_EVERY: Duration = Duration::from_millis(250);
const AUDIT_ADDRESSES: usize = 256;

/// Whether the fence runs first on every interface that needs it, or why not.
pub(crate) type Verdict = Result<(), String>;

/// A fence that has just been attached.
#[derive(Debug)]
pub(crate) struct Started {
    pub(crate) fence: PacketFence,
    pub(crate) verdict: Verdict,
    /// Each later verdict that differs from the one before.
    pub(crate) verdicts: UnboundedReceiver<Verdict>,
}

/// The fence of this network: on its interfaces until it is dropped, and left there if the process dies.
#[derive(Debug)]
pub(crate) struct PacketFence {
    maps: Arc<Maps>,
    known: BTreeSet<IpAddr>,
    marked: BTreeSet<IpAddr>,
    /// By the kernel's clock.
    deadline: u64,
    /// How far that clock is ahead of this process's boot time, in nanoseconds: a time namespace shifts only the latter.
    clock_offset: i64,
    /// When the maps were last read back, and the address to continue with.
    audited: (Instant, Option<IpAddr>),
    map_repairs: u64,
    handle: FenceHandle,
    interfaces: Arc<FencedInterfaces>,
    reloads: mpsc::Sender<BTreeSet<String>>,
    /// The monitor's socket, whose filter follows `known`.
    arp: Option<Arc<socket2::Socket>>,
}

#[derive(Debug)]
struct Maps {
    /// When it shuts, in nanoseconds of boot time, and how many addresses are marked.
    state: Map<4, 16>,
    /// The public addresses, and whether each is marked.
    addresses: Map<16, 1>,
}

thread_local! {
    /// What [`PacketFence::preload`] has left for the start.
    static PRELOADED: Cell<Option<io::Result<(Maps, Programs, i64)>>> = const { Cell::new(None) };
}

impl PacketFence {
    /// Loads the programs for a later start on this thread, which then needs fewer privileges. False if that start will fail.
    pub(crate) fn preload() -> bool {
        let loaded = load(Hook::of_this_kernel());
        let is_loaded = loaded.is_ok();
        PRELOADED.set(Some(loaded));
        is_loaded
    }

    /// Attaches it, closed, and keeps it attached; to be called by the [`Owner`]. Public addresses may be on the
    /// `configured` interfaces.
    ///
    /// # Errors
    /// If this process or this kernel can have none.
    pub(crate) fn start(configured: &BTreeSet<String>) -> io::Result<Started> {
        Self::start_with(Hook::of_this_kernel(), configured)
    }

    fn start_with(hook: Hook, configured: &BTreeSet<String>) -> io::Result<Started> {
        let (maps, programs, clock_offset) = PRELOADED.take().unwrap_or_else(|| load(hook))?;
        let descriptors = std::array::from_fn(|at| match at {
            0 => maps.state.descriptor().as_raw_fd(),
            1 => maps.addresses.descriptor().as_raw_fd(),
            _ => programs.copies.as_flattened()[at - 2].descriptor(),
        });
        let handle = FenceHandle { hook: programs.hook, descriptors, clock_offset };
        let ((reports, mut verdicts), (reloads, reloaded)) = (unbounded_channel(), mpsc::channel());
        let interfaces = Arc::new(FencedInterfaces::new(programs, configured.clone(), reports));
        let (maps, known, marked) = (Arc::new(maps), BTreeSet::new(), BTreeSet::new());
        let arp = (hook == Hook::ClsBpf).then(arp_socket).transpose()?.map(Arc::new);
        // Dropped, it leaves no interface with it.
        let fence = Self {
            maps,
            known,
            marked,
            deadline: 0,
            clock_offset,
            audited: (Instant::now(), None),
            map_repairs: 0,
            handle,
            interfaces,
            reloads,
            arp: arp.clone(),
        };
        let monitor = Monitor::start(fence.interfaces(), Arc::clone(&fence.maps), reloaded, arp)?;
        let verdict = std::iter::from_fn(|| verdicts.try_recv().ok()).last().unwrap_or(Ok(()));
        thread::Builder::new().name("packet-fence".into()).spawn(|| monitor.run())?;
        Ok(Started { fence, verdict, verdicts })
    }

    /// Lets packets pass until then, by [`Clock::kernel_deadline`](crate::clock::Clock::kernel_deadline). With
    /// none it is closed.
    pub(crate) fn open_until(&mut self, deadline: Option<u64>) -> Result<(), Errno> {
        self.deadline = deadline.map_or(0, |deadline| deadline.saturating_add_signed(self.clock_offset));
        self.set_state()
    }

    /// Lets no packet of these addresses pass before the deadline either. To be called before it moves.
    pub(crate) fn mark(&mut self, marked: &BTreeSet<IpAddr>) -> Result<(), Errno> {
        // One by one, so that a call after a failure does what is left.
        for changed in marked ^ &self.marked {
            self.set_mark(changed, marked.contains(&changed))?;
        }
        self.set_state()
    }

    /// Marks one more address.
    pub(crate) fn mark_one(&mut self, address: IpAddr) -> Result<(), Errno> {
        self.set_mark(address, true)?;
        self.set_state()
    }

    /// Lets packets of one marked address pass again.
    pub(crate) fn unmark(&mut self, address: IpAddr) -> Result<(), Errno> {
        self.set_mark(address, false)?;
        self.set_state()
    }

    fn set_mark(&mut self, address: IpAddr, is_marked: bool) -> Result<(), Errno> {
        if self.known.contains(&address) {
            self.maps.addresses.set(&key(address), &[is_marked.into()])?;
        }
        let _ = if is_marked { self.marked.insert(address) } else { self.marked.remove(&address) };
        Ok(())
    }

    fn set_state(&self) -> Result<(), Errno> {
        self.maps.state.set(&[0; 4], &self.state())
    }

    fn state(&self) -> [u8; 16] {
        let mut state = [0; 16];
        state[..8].copy_from_slice(&self.deadline.to_ne_bytes());
        state[8..].copy_from_slice(&(self.marked.len() as u64).to_ne_bytes());
        state
    }

    /// Compares a part of the maps with what was written to them, if that is due, and repairs it. After an error an address
    /// is missing, until [`hold`](Self::hold) succeeds.
    pub(crate) fn audit(&mut self) -> Result<(), Errno> {
        if self.audited.0.elapsed() < AUDIT_EVERY {
            return Ok(());
        }
        let mut rest = self.known.range(self.audited.1.unwrap_or(IpAddr::from([0_u8; 4]))..).copied();
        let some: Vec<IpAddr> = rest.by_ref().take(AUDIT_ADDRESSES).collect();
        self.audited = (Instant::now(), rest.next());
        let mut is_repaired = self.maps.state.get(&[0; 4]) != Ok(self.state()) && self.set_state().is_ok();
        for address in some {
            let mark = [u8::from(self.marked.contains(&address))];
            if self.maps.addresses.get(&key(address)) != Ok(mark) {
                self.maps
                    .addresses
                    .set(&key(address), &mark)
                    .inspect_err(|_| _ = self.known.remove(&address))?;
                is_repaired = true;
            }
        }
        if is_repaired {
            self.map_repairs += 1;
            tracing::warn!("a map of the packet fence was changed by another program, and is repaired");
        }
        Ok(())
    }

    /// Says which addresses are public: all of them.
    pub(crate) fn hold(&mut self, all: BTreeSet<IpAddr>) -> Result<(), Errno> {
        if let Some(socket) = self.arp.as_ref().filter(|_| !all.is_subset(&self.known)) {
            Field::ArpTarget.pass_only(socket, all.iter());
        }
        for new in &all - &self.known {
            self.maps.addresses.set(&key(new), &[self.marked.contains(&new).into()])?;
            self.known.insert(new);
        }
        for old in &self.known - &all {
            match self.maps.addresses.remove(&key(old)) {
                Ok(()) | Err(Errno::ENOENT) => self.known.remove(&old),
                Err(errno) => return Err(errno),
            };
        }
        Ok(())
    }

    /// For the guard process.
    pub(crate) const fn handle(&self) -> FenceHandle {
        self.handle
    }

    /// For the thread that puts addresses on.
    pub(crate) fn interfaces(&self) -> Arc<FencedInterfaces> {
        Arc::clone(&self.interfaces)
    }

    /// Public addresses may be on these interfaces from now on.
    pub(crate) fn configure(&self, interfaces: BTreeSet<String>) {
        // The thread lives as long as this does.
        let _ = self.reloads.send(interfaces);
    }

    /// Says whether other nodes are told to count on it. If so, only interfaces that have it get addresses.
    pub(crate) fn rely(&self, is_relied_on: bool) {
        self.interfaces.rely(is_relied_on);
    }

    /// How often it was found displaced, removed or changed, and was repaired.
    pub(crate) fn repairs(&self) -> u64 {
        self.interfaces.repairs() + self.map_repairs
    }

    fn remove(&mut self) -> io::Result<()> {
        let interfaces = self.interfaces();
        let detach = interfaces.stop();
        remove_addresses(&self.known)?;
        // The programs may stay on an interface that was moved to another namespace. They drop nothing from now on.
        self.hold(BTreeSet::new())?;
        Ok(detach(&mut Netlink::open(NETLINK_ROUTE)?)?)
    }
}

impl Drop for PacketFence {
    fn drop(&mut self) {
        if let Err(error) = self.remove() {
            tracing::warn!(%error, "the packet fence stays on the interfaces");
        }
    }
}

/// Whether this process has the capability that the fence needs. In a container's user namespace that counts for nothing.
pub(crate) fn is_permitted() -> bool {
    has_capabilities(CAPABILITIES) && is_namespace_of_the_host()
}

/// The maps, the programs, and the offset of their clock.
fn load(hook: Hook) -> io::Result<(Maps, Programs, i64)> {
    // Before Linux 5.11 maps and programs count as locked memory. If the limit stays too low, creating them fails.
    let raise = |limit| setrlimit(Resource::RLIMIT_MEMLOCK, limit, limit);
    let _ = raise(RLIM_INFINITY).or_else(|_| raise(getrlimit(Resource::RLIMIT_MEMLOCK)?.1));
    let maps =
        Maps { state: Map::single("standin_state")?, addresses: Map::hash(ADDRESSES_MAX, "standin_public")? };
    let programs = Programs::load(hook, &maps)?;
    if !has_capabilities(CAPABILITIES) {
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, "CAP_SYS_ADMIN is missing"));
    }
    Ok((maps, programs, measure_clock_offset()?))
}

/// Asks a program in the kernel for its time. A delay makes the offset too small, so the fence closes early, not late.
fn measure_clock_offset() -> io::Result<i64> {
    let time = Map::<4, 8>::single("standin_time")?;
    let program = bpf::load(&program::clock(time.descriptor()), "standin_clock")?;
    (0..CLOCK_READINGS).try_fold(i64::MIN, |best, _| {
        program.run()?;
        let own = (clock::read(ClockId::CLOCK_BOOTTIME) + 1) * 1_000;
        Ok(best.max(i64::from_ne_bytes(time.get(&[0; 4])?) - own.cast_signed()))
    })
}

fn key(address: IpAddr) -> [u8; 16] {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().octets(),
        IpAddr::V6(address) => address.octets(),
    }
}

/// Removes the fence that a killed daemon has left.
pub(in crate::net) fn clear() -> io::Result<()> {
    let (mut netlink, mut leftovers) = (Netlink::open(NETLINK_ROUTE)?, Leftovers::default());
    for link in netlink.links()? {
        leftovers.search(&mut netlink, link.index)?;
    }
    let mut addresses = BTreeSet::new();
    for program in leftovers.programs.values() {
        for map in program.maps::<16, 1>()? {
            addresses.extend(map.keys()?.into_iter().map(|key| Ipv6Addr::from(key).to_canonical()));
        }
    }
    remove_addresses(&addresses)?;
    Ok(leftovers.remove(&mut netlink)?)
}

/// To be done before a fence is detached: its addresses would answer again.
fn remove_addresses(addresses: &BTreeSet<IpAddr>) -> io::Result<()> {
    if !addresses.is_empty() && drop_everywhere(&mut Kernel::open()?, addresses)? > 0 {
        return Err(io::Error::other("public addresses cannot be removed"));
    }
    Ok(())
}

/// The verdict that a fence would get now, if public addresses may be on the `configured` interfaces. Changes nothing.
pub(crate) fn inspect(configured: &BTreeSet<String>) -> Verdict {
    inspect_with(Hook::of_this_kernel(), configured)
}

fn inspect_with(hook: Hook, configured: &BTreeSet<String>) -> Verdict {
    let (_maps, programs, _) = load(hook).map_err(|error| error.to_string())?;
    let mut netlink = Netlink::open(NETLINK_ROUTE).map_err(|error| error.to_string())?;
    let all = Interface::all(&mut netlink).map_err(Errno::desc)?;
    let mut scope = Scope { configured: configured.clone(), ..Scope::default() };
    all.values().for_each(|interface| scope.learn(interface));
    scope.uplinks = virtual_uplinks(&mut netlink, &all, configured).map_err(Errno::desc)?;
    for Interface { link, .. } in all.values().filter(|interface| scope.includes(interface, hook)) {
        check_kind(link)?;
        programs
            .check_room(&mut netlink, link.index)
            .map_err(|failure| format!("{}: {failure}", link.name))?;
    }
    // Only an attachment shows whether the kernel has the hook: in a namespace that ends with this thread.
    let tried = thread::spawn(move || {
        if unshare(CloneFlags::CLONE_NEWNET).is_err() {
            // The daemon needs no namespace, so this says nothing against the fence.
            return Ok(());
        }
        let mut netlink = Netlink::open(NETLINK_ROUTE).map_err(|error| error.to_string())?;
        programs.put_first(&mut netlink, LOOPBACK, &mut false).map_err(|failure| failure.to_string())
    });
    tried.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

#[cfg(test)]
mod tests;
