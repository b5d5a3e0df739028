//! The kernel's side of addresses: put on and taken off, watched, announced.
//!
//! | module | job |
//! |---|---|
//! | `addresses` | adds, removes and watches addresses, and judges their interfaces |
//! | [`fence`] | the guard and the packet fence, which silence addresses after their lease |
//! | `neighbours` | ARP and neighbour discovery: announcements, other holders, beacons and probes of routers |
//! | `connections` | lists, tracks and resets TCP connections |
//! | [`routes`] | the routes and rules that come with an address; gateways and other programs' routes |
//! | `netlink`, `kernel_state`, `raw_sockets`, `checksum` | what those share: requests to the kernel, its reports, and raw packets |

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use nix::errno::Errno;
use socket2::{Domain, Socket, Type};
use standin_base::defence::{Lease, Packet};
use standin_core::host::{AddressError, Fact, Placed};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::{Mutex as AsyncMutex, Notify, oneshot};
use tokio::task::AbortHandle;

use crate::clock::Clock;
use crate::os::mutex::lock;

pub(crate) mod addresses;
pub(crate) mod checksum;
pub(crate) mod connections;
#[cfg(test)]
mod ctdbd_frames;
pub mod fence;
mod kernel_state;
pub(crate) mod neighbours;
mod netlink;
mod raw_sockets;
pub mod routes;

pub use addresses::netlink_monitor::facts_of;
use addresses::request_thread::{Request, RequestThread};
pub(crate) use addresses::{drop_everywhere, has_tentative, local_addresses, share_network};
use addresses::{netlink_monitor, uplinks, vrfs};
pub(crate) use connections::tcp_kill::Which;
pub use connections::tcp_sockets::connections_in;
pub(crate) use connections::tcp_sockets::warning as socket_diagnostics_warning;
use connections::{tcp_kill, tcp_sockets, tickle};
use fence::packet_fence::FencedInterfaces;
pub(crate) use kernel_state::Kernel;
use kernel_state::KernelState;
use neighbours::duplicate_address;
pub use neighbours::duplicate_address::{OtherHolder, sender as arp_sender};

/// How long [`Net::add`] waits for an IPv6 address. Another program may have removed it at once.
const USABLE_WAIT_MAX: Duration = Duration::from_secs(1);

/// Whether a TCP listener could be opened there now.
pub(crate) fn try_to_listen(at: SocketAddr) -> io::Result<()> {
    let socket = Socket::new(Domain::for_address(at), Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&at.into())
}

/// A connection to the kernel. Cheap to clone; every clone speaks to the same sockets. The last one
/// dropped ends the watch.
///
/// It stays in the network namespace of the thread that opened it.
#[derive(Clone, Debug)]
pub struct Net {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    kernel: Arc<AsyncMutex<Kernel>>,
    requests: RequestThread,
    connections: tcp_kill::ConnectionKiller,
    packets: raw_sockets::RawSockets,
    watch: AbortHandle,
    links_changed: Arc<Notify>,
    ask: UnboundedSender<oneshot::Sender<()>>,
    held: Arc<duplicate_address::Held>,
    /// The addresses, each with an interface, whose probe waits until they are among `held`.
    postponed_probes: std::sync::Mutex<BTreeSet<(IpAddr, String)>>,
    /// The addresses for which the network itself may answer.
    balanced: std::sync::Mutex<BTreeSet<IpAddr>>,
    /// For IPv4 and for IPv6.
    listeners: [OnceLock<AbortHandle>; 2],
    defender: OnceLock<AbortHandle>,
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.watch.abort();
        self.listeners.iter().chain([&self.defender]).filter_map(OnceLock::get).for_each(AbortHandle::abort);
    }
}

impl Net {
    /// Opens it. `tell` hears every interface and address there is before this returns, then
    /// every change, as facts; what is repeated is not told. What changes and changes back before
    /// it is read (64 messages at a time) is not told either. IPv6 addresses count once they are
    /// usable. If the kernel drops news, all is looked at again and the differences are told.
    ///
    /// # Errors
    /// If the kernel refuses a netlink socket.
    ///
    /// # Panics
    /// Outside of a tokio runtime with I/O and time.
    pub async fn open(tell: UnboundedSender<Fact>) -> io::Result<Self> {
        let (ask, asked) = unbounded_channel();
        let (monitor, kernel) = netlink_monitor::NetlinkMonitor::open(tell, asked)?;
        let links_changed = Arc::clone(&kernel.lock().await.links_changed);
        let requests = RequestThread::start(Arc::clone(&kernel), ask.clone())?;
        let watch = tokio::spawn(monitor.run()).abort_handle();
        let (packets, connections) =
            (raw_sockets::RawSockets::default(), tcp_kill::ConnectionKiller::start());
        let (held, listeners, defender) = Default::default();
        let shared = Shared {
            kernel,
            requests,
            connections,
            packets,
            watch,
            links_changed,
            ask,
            held,
            postponed_probes: std::sync::Mutex::default(),
            balanced: std::sync::Mutex::default(),
            listeners,
            defender,
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Returns once everything has been told that happened before: a caller that has just changed an
    /// address, or waited for a script that did, need not wonder whether the news are late.
    pub async fn settle(&self) {
        let (told, when) = oneshot::channel();
        if self.shared.ask.send(told).is_ok() {
            let _ = when.await;
        }
    }

    /// Adds an address to an interface. An IPv4 address gets its subnet's broadcast address. An IPv6 address skips
    /// duplicate address detection; this waits up to a second for the kernel to report it as usable.
    ///
    /// # Errors
    /// As [`AddressError`] says.
    pub async fn add(&self, placed: &Placed) -> Result<(), AddressError> {
        let added = self.shared.requests.change(true, placed.clone()).await;
        if placed.address.is_ipv6() && matches!(added, Ok(()) | Err(AddressError::Unchanged)) {
            // Boxed, because thousands of IPv4 addresses would each reserve room for it.
            let _ = Box::pin(tokio::time::timeout(USABLE_WAIT_MAX, self.wait_until_usable(placed))).await;
        }
        added
    }

    /// A kernel worker completes and reports a new IPv6 address, after the request has been answered. Until then the
    /// caller would take the address for absent, and add it again or skip its removal.
    async fn wait_until_usable(&self, placed: &Placed) {
        let is_pending = |state: &KernelState| {
            state.link(&placed.interface).is_some_and(|link| {
                !state.at(link.index, placed.address).any(|(_, message)| netlink::is_usable(message))
            })
        };
        let mut pause = Duration::from_millis(1);
        while self.look_up(is_pending).await == Ok(true) {
            tokio::time::sleep(pause).await;
            pause += pause / 4;
        }
    }

    /// If they are to `expire`, has the kernel take these addresses off within 2.25 s unless this is called again, and any
    /// that is [put on](Self::add) from now on; to be called at least twice a second. Else they all stay. Nothing is
    /// renewed once it is not `still` wanted.
    pub fn renew(&self, all: BTreeSet<IpAddr>, expire: bool, still: impl Fn() -> bool + Send + 'static) {
        self.shared.requests.send(Request::Renew(all, expire, Box::new(still)));
    }

    /// Restores the prefixes, lifetimes, flags and labels of these addresses where they differ, if that is `still` wanted then.
    /// Also puts them behind the host's own addresses, which are all but the `cluster`'s floating ones.
    pub(crate) fn restore_options(
        &self,
        all: Arc<[Placed]>,
        floating: Arc<BTreeSet<IpAddr>>,
        still: impl Fn() -> bool + Send + 'static,
    ) {
        self.shared.requests.send(Request::RestoreOptions(all, floating, Box::new(still)));
    }

    /// From now on tools call these addresses so, those that are here too. An address that is put on an interface with whose
    /// name its label does not begin has none.
    pub fn label(&self, all: BTreeMap<IpAddr, String>) {
        self.shared.requests.send(Request::Label(all));
    }

    /// From now on IPv4 addresses get a metric, and these IPv6 addresses are not deprecated.
    pub(crate) fn configure_addresses(&self, preferred: BTreeSet<IpAddr>) {
        self.shared.requests.send(Request::Configure(preferred));
    }

    /// From now on, whoever answers for one of these addresses is tested for being the network itself. For other addresses
    /// that is not safe: a switch that suppresses ARP passes the test on behalf of a real host.
    pub(crate) fn set_balanced(&self, addresses: BTreeSet<IpAddr>) {
        *lock(&self.shared.balanced) = addresses;
    }

    /// From now on attaches the packet fence to an interface before it adds an address there.
    pub(crate) fn put_behind(&self, fence: Arc<FencedInterfaces>) {
        self.shared.requests.send(Request::PutBehind(fence));
    }

    /// Takes an address off an interface, whatever prefix it is there with; whatever else is there
    /// stays, be it a secondary address that the kernel took away too and that had to be put back.
    ///
    /// # Errors
    /// As [`AddressError`] says.
    pub async fn drop(&self, placed: &Placed) -> Result<(), AddressError> {
        self.shared.requests.change(false, placed.clone()).await
    }

    /// Says which public addresses are ours: all of them. Another device that claims one of them is named in the log, at
    /// most once a minute for each address. The neighbours are asked once about an address that is new.
    ///
    /// # Errors
    /// If their packets cannot be received: no privilege. The addresses are not watched then.
    pub fn hold(&self, all: &[Placed]) -> io::Result<()> {
        let new: Vec<Placed> = self.shared.held.set(all).into_iter().cloned().collect();
        new.iter().try_for_each(|placed| self.listen(placed.address.is_ipv6()))?;
        self.probe_all(new);
        Ok(())
    }

    /// Follows other devices' claims in one family, unless that is done already.
    fn listen(&self, ipv6: bool) -> io::Result<()> {
        let running = &self.shared.listeners[usize::from(ipv6)];
        if running.get().is_some() {
            return Ok(());
        }
        let (listener, held) = (duplicate_address::Listener::open(ipv6)?, Arc::clone(&self.shared.held));
        let shared = Arc::downgrade(&self.shared);
        let contested = move |claim: duplicate_address::Claim, interfaces: Vec<String>| {
            let net = shared.upgrade().map(|shared| Self { shared });
            let find = move |state: &KernelState| {
                let is_own = state.links.values().any(|link| link.mac == Some(claim.mac));
                // An address on the loopback or a dummy interface has no link of its own.
                let heard_on = |name: &str| {
                    state.link(name).is_some_and(|it| {
                        it.index as usize == claim.index || it.loopback || it.layers.is_dummy
                    })
                };
                interfaces.into_iter().find(|name| !is_own && heard_on(name))
            };
            async move { net?.look_up(find).await.ok()? }
        };
        let defend = || tokio::spawn(Self::defend(Arc::downgrade(&self.shared), Arc::clone(&held)));
        self.shared.defender.get_or_init(|| defend().abort_handle());
        let task = tokio::spawn(async move { listener.follow(&held, contested).await });
        let _ = running.set(task.abort_handle());
        Ok(())
    }

    /// From now on other hosts' claims to these addresses are not answered.
    pub(crate) fn set_provisional(&self, all: &BTreeSet<IpAddr>) {
        lock(&self.shared.held.defence).set_provisional(all);
    }

    /// Those of these interfaces that clients cannot reach, with the reasons.
    pub(crate) async fn interface_problems(
        &self,
        uplinks: &mut uplinks::Uplinks,
        names: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, String>, Errno> {
        self.look_up(|state| uplinks.problems(&state.links, names)).await
    }

    /// The interfaces in other VRFs than these, with their indices.
    pub(crate) async fn in_other_vrfs(
        &self,
        vrfs: &mut vrfs::Vrfs,
        names: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, u32>, Errno> {
        self.look_up(|state| vrfs.others(&state.links, names)).await
    }

    /// The MAC addresses of those of these interfaces that have one.
    pub(crate) async fn macs(&self, names: &BTreeSet<String>) -> Result<BTreeMap<String, [u8; 6]>, Errno> {
        self.look_up(|state| {
            names.iter().filter_map(|name| Some((name.clone(), state.link(name)?.mac?))).collect()
        })
        .await
    }

    /// From now on other hosts' claims are answered only as far as this lease allows.
    pub(crate) fn set_lease(&self, clock: Clock, lease: Lease) {
        self.shared.held.set_lease(clock, lease);
    }

    /// Returns once an interface has changed since the last call. For one caller only.
    pub(crate) async fn links_changed(&self) {
        self.shared.links_changed.notified().await;
    }

    /// Whether another host has claimed a provisional address since the last call.
    pub(crate) fn take_provisional_claim(&self) -> bool {
        lock(&self.shared.held.defence).take_provisional_claim()
    }

    /// The devices that answer for addresses of ours now.
    pub(crate) fn other_holders(&self) -> Vec<OtherHolder> {
        self.shared.held.others()
    }

    /// Sends what the defence of the addresses asks for.
    async fn defend(shared: Weak<Shared>, held: Arc<duplicate_address::Held>) {
        loop {
            let packet = held.next_packet().await;
            let Some(net) = shared.upgrade().map(|shared| Self { shared }) else { return };
            let (Packet::Announcement(address, interface) | Packet::Probe(address, interface)) = &packet;
            // An address is held from before the kernel has it until after it has gone.
            if net.has_address(interface, *address).await {
                net.ask_nobody(interface, *address).await;
                match packet {
                    Packet::Announcement(..) => _ = net.announce(interface, *address).await,
                    Packet::Probe(..) => net.probe(interface, *address).await,
                }
            }
        }
    }

    /// Sends one bare ACK as if from `from`, which need not be an address of this host.
    ///
    /// # Errors
    /// If it cannot be sent: no route, no privilege, or ends of two families.
    pub async fn tickle(&self, from: SocketAddr, to: SocketAddr) -> io::Result<()> {
        let packet = tickle::packet(from, to)?;
        self.shared.packets.ip(&packet, to)
    }

    /// Ends every TCP connection of this host whose own end is `address`; says how many. Our
    /// programs get an error at once, and a packet resets the clients. Only from an IPv4 address
    /// that has been [dropped](Self::drop) no packet leaves: those clients learn of it from the
    /// tickle of the node that has the address then.
    ///
    /// # Errors
    /// [`io::ErrorKind::Unsupported`] if the kernel cannot (before Linux 4.9, or built without),
    /// otherwise as it says.
    pub async fn kill_connections(&self, address: IpAddr) -> io::Result<usize> {
        let killed = self.shared.connections.kill(tcp_sockets::LocalEnd::anywhere(address), Which::All).await;
        killed.error.map_or(Ok(killed.connections.len()), |error| Err(error.into()))
    }

    /// The same, but returns the connections, and spares those of an equal link-local address on another interface.
    pub(crate) async fn destroy_connections(&self, placed: &Placed, which: Which) -> tcp_kill::Killed {
        let end = tcp_sockets::LocalEnd::of(placed, self.index_of(&placed.interface).await);
        self.shared.connections.kill(end, which).await
    }

    /// The kernel's number for an interface; 0 if there is none.
    pub(crate) async fn index_of(&self, interface: &str) -> u32 {
        self.link(interface).await.map_or(0, |link| link.index)
    }

    /// The name of the VRF that an interface is, or belongs to.
    pub(crate) async fn vrf_of(&self, interface: &str) -> Option<String> {
        let find = |state: &KernelState| {
            let link = state.link(interface)?;
            let vrf = if link.layers.is_vrf { link } else { state.links.get(&link.layers.vrf?)? };
            Some(vrf.name.clone())
        };
        self.look_up(find).await.ok()?
    }

    async fn link(&self, interface: &str) -> Result<netlink::Link, Errno> {
        self.look_up(|state| state.link(interface).cloned()).await?.ok_or(Errno::ENODEV)
    }

    async fn has_address(&self, interface: &str, address: IpAddr) -> bool {
        let is_there = |state: &KernelState| state.at(state.link(interface)?.index, address).next().map(drop);
        self.look_up(is_there).await == Ok(Some(()))
    }

    /// Answers a question from the kernel's reports. Asking the kernel itself could block this thread.
    async fn look_up<T>(&self, question: impl FnOnce(&KernelState) -> T) -> Result<T, Errno> {
        let (kernel, refreshed) = Kernel::read_shared(&self.shared.kernel, Kernel::refresh).await;
        refreshed?;
        if kernel.state.has_news() {
            // The monitor was to hear of what has been read here.
            let _ = self.shared.ask.send(oneshot::channel().0);
        }
        Ok(question(&kernel.state))
    }
}
