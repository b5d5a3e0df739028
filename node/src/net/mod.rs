//! The kernel's side of addresses: adds, removes, watches, announces and fences them. [`Net`] is the handle for that.
//!
//! | module | job |
//! |---|---|
//! | `addresses` | adds, removes and watches addresses, and judges their interfaces |
//! | [`fence`] | the guard and the packet fence, which silence addresses after their lease |
//! | `neighbours` | ARP and neighbour discovery: announcements, other holders, beacons and probes of routers |
//! | `connections` | lists, tracks and resets TCP connections |
//! | [`routes`] | the routes and rules that come with an address; gateways and other programs' routes |
//! | `netlink`, `kernel_state`, `raw_sockets`, `checksum` | what those share: requests to the kernel, its reports, and raw packets |
//!
//! Both daemons (`daemon/cluster` and `daemon/ctdb`) and the preflight check open a `Net`. `neighbours/announcements.rs` and
//! `neighbours/holder_search.rs` add further methods to it. Most methods here hand their work to one of these:
//!
//! - `RequestThread` (`addresses/request_thread.rs`) changes addresses in the order of the requests, because those calls can
//!   block.
//! - `Kernel` (`kernel_state.rs`) is a netlink connection with a copy of the interfaces and addresses, its `KernelState`.
//!   Queries read that copy. The *monitor* task turns its changes into `Fact`s for the daemon's state machine.
//! - `Held` (`neighbours/duplicate_address.rs`) has the addresses of this host, and their *defence*
//!   (`standin_base::defence`): if another host *claims* one by ARP or neighbour discovery, this host announces it again and
//!   *probes*, that is, asks who has it.
//!
//! Terms:
//!
//! - A `Placed` is an address with its interface and prefix length. A *link* is an interface, in netlink's words.
//! - To *announce* an address is to tell the neighbours that it is here, by gratuitous ARP or a neighbour advertisement.
//! - The *guard* is a process that removes the addresses when the lease ends. The *packet fence* has the kernel drop their
//!   packets then. Both work even if the daemon hangs.
//! - A *balanced* address is one for which the network itself may answer ARP, as a cloud's does. Such an answer is no claim.
//! - A *VRF* is a group of interfaces with a routing table of its own.
//!
//! The rule for every method: it runs on the thread that answers heartbeats, so it must not block. Read the kernel's state
//! through `Net::look_up`, and change addresses through the `RequestThread`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, OnceLock, Weak};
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
use addresses::request_thread::{Operation, Request, RequestThread};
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

/// The first pause between two checks during that wait.
const USABLE_FIRST_PAUSE: Duration = Duration::from_millis(1);

/// The kernel numbers interfaces from 1, and uses this index for "none".
const NO_INTERFACE: u32 = 0;

/// Tests whether a TCP listener could be opened at this address now.
pub(crate) fn try_to_listen(address: SocketAddr) -> io::Result<()> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())
}

/// How long the kernel keeps an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifetime {
    /// The kernel removes it within 2.25 s unless it is [renewed](Net::renew).
    Expiring,
    /// It stays until it is removed.
    Permanent,
}

/// A connection to the kernel. Clones are cheap and share their sockets. Dropping the last one stops the background tasks.
///
/// It stays in the network namespace of the thread that opened it.
#[derive(Clone, Debug)]
pub struct Net {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    /// The interfaces and addresses, as the kernel has reported them.
    kernel: Arc<AsyncMutex<Kernel>>,
    /// Makes the changes, which can block.
    requests: RequestThread,
    /// Ends TCP connections.
    connections: tcp_kill::ConnectionKiller,
    /// Sends hand-made Ethernet frames and IP packets.
    packets: raw_sockets::RawSockets,
    /// The task that turns the kernel's reports into facts.
    monitor: AbortHandle,
    /// Shared with `kernel`, and notified when an interface changes.
    links_changed: Arc<Notify>,
    /// Asks the monitor to send all pending facts, and then to reply.
    flush_monitor: UnboundedSender<oneshot::Sender<()>>,
    /// The addresses that this host watches and defends against other hosts' claims.
    held: Arc<duplicate_address::Held>,
    /// The probes that wait until their addresses are among `held`. `neighbours/announcements.rs` adds and removes them.
    postponed_probes: Mutex<BTreeSet<PostponedProbe>>,
    /// The addresses for which the network itself may answer, as a cloud's does. Announcements and the search for holders
    /// read it.
    balanced: Mutex<BTreeSet<IpAddr>>,
    /// The task that receives other hosts' claims by ARP.
    ipv4_listener: OnceLock<AbortHandle>,
    /// The task that receives them by neighbour discovery.
    ipv6_listener: OnceLock<AbortHandle>,
    /// The task that responds to those claims.
    defender: OnceLock<AbortHandle>,
    /// The task that tells second holders from proxies.
    sorter: OnceLock<AbortHandle>,
    /// All of the cluster's virtual IPs. The test for a proxy reads it.
    virtual_ips: Mutex<BTreeSet<IpAddr>>,
}

/// A probe that an announcement has left out, because its address was not watched yet.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct PostponedProbe {
    address: IpAddr,
    interface: String,
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.monitor.abort();
        for task in [&self.ipv4_listener, &self.ipv6_listener, &self.defender, &self.sorter] {
            if let Some(task) = task.get() {
                task.abort();
            }
        }
    }
}

impl Net {
    /// Opens the connection. `facts` receives every interface and address before this returns, and then every change.
    ///
    /// Repetitions are left out, and so is a change that is undone before it is read (64 messages at a time). IPv6
    /// addresses count once they are usable. If the kernel drops messages, everything is listed again and the
    /// differences are sent.
    ///
    /// # Errors
    /// If the kernel refuses a netlink socket.
    ///
    /// # Panics
    /// Outside of a tokio runtime with I/O and time.
    pub async fn open(facts: UnboundedSender<Fact>) -> io::Result<Self> {
        let (flush_monitor, flush_requests) = unbounded_channel();
        let (monitor, kernel) = netlink_monitor::NetlinkMonitor::open(facts, flush_requests)?;
        let links_changed = Arc::clone(&kernel.lock().await.links_changed);
        let requests = RequestThread::start(Arc::clone(&kernel), flush_monitor.clone())?;
        let monitor = tokio::spawn(monitor.run()).abort_handle();

        let shared = Shared {
            kernel,
            requests,
            connections: tcp_kill::ConnectionKiller::start(),
            packets: raw_sockets::RawSockets::default(),
            monitor,
            links_changed,
            flush_monitor,
            held: Arc::default(),
            postponed_probes: Mutex::default(),
            balanced: Mutex::default(),
            ipv4_listener: OnceLock::new(),
            ipv6_listener: OnceLock::new(),
            defender: OnceLock::new(),
            sorter: OnceLock::new(),
            virtual_ips: Mutex::default(),
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Background tasks keep only a weak reference, or the connection would never be dropped.
    fn upgrade(shared: &Weak<Shared>) -> Option<Self> {
        Some(Self { shared: shared.upgrade()? })
    }

    /// Returns once every earlier change has been sent as a fact, such as that of a script that has just ended.
    pub async fn settle(&self) {
        let (reply, flushed) = oneshot::channel();
        if self.shared.flush_monitor.send(reply).is_ok() {
            let _ = flushed.await;
        }
    }

    /// Adds an address to an interface. An IPv4 address gets its subnet's broadcast address. An IPv6 address skips
    /// duplicate address detection; this waits up to a second for the kernel to report it as usable.
    ///
    /// # Errors
    /// If the interface is missing, the address is there already, or the kernel refuses.
    pub async fn add(&self, placed: &Placed) -> Result<(), AddressError> {
        let result = self.shared.requests.change(Operation::Add, placed.clone()).await;

        // `Unchanged` means that the address was there already.
        let is_present = matches!(result, Ok(()) | Err(AddressError::Unchanged));
        if is_present && placed.address.is_ipv6() {
            // Boxed, because thousands of IPv4 addresses would each reserve room for it.
            let _ = Box::pin(tokio::time::timeout(USABLE_WAIT_MAX, self.wait_until_usable(placed))).await;
        }
        result
    }

    /// A kernel worker completes and reports a new IPv6 address, after the request has been answered. Until then the
    /// caller would take the address for absent, and add it again or skip its removal.
    async fn wait_until_usable(&self, placed: &Placed) {
        let mut pause = USABLE_FIRST_PAUSE;
        while self.look_up(|state| is_not_usable_yet(state, placed)).await == Ok(true) {
            tokio::time::sleep(pause).await;
            // The pause grows slowly, so that the usual short wait is not overshot by much. `add` limits the total.
            pause += pause / 4;
        }
    }

    /// Sets the lifetime of these addresses, and of those that are [added](Self::add) from now on. Expiring ones need this
    /// call at least twice a second.
    ///
    /// The request may wait in a queue. Nothing is renewed unless it `is_still_wanted` when its turn comes.
    pub fn renew(
        &self,
        addresses: BTreeSet<IpAddr>,
        lifetime: Lifetime,
        is_still_wanted: impl Fn() -> bool + Send + 'static,
    ) {
        self.shared.requests.send(Request::Renew(addresses, lifetime, Box::new(is_still_wanted)));
    }

    /// Restores the prefixes, lifetimes, flags and labels of these addresses where they differ, if that `is_still_wanted`
    /// when its turn comes. Also puts them behind the host's own addresses, which are all but the `floating` ones.
    pub(crate) fn restore_options(
        &self,
        addresses: Arc<[Placed]>,
        floating: Arc<BTreeSet<IpAddr>>,
        is_still_wanted: impl Fn() -> bool + Send + 'static,
    ) {
        self.shared.requests.send(Request::RestoreOptions(addresses, floating, Box::new(is_still_wanted)));
    }

    /// Sets the labels of present and future addresses. A label that does not begin with the interface's name is left out.
    pub fn label(&self, labels: BTreeMap<IpAddr, String>) {
        self.shared.requests.send(Request::Label(labels));
    }

    /// From now on the subnet routes of IPv4 addresses get a metric, which tells them from a DHCP client's. The `preferred`
    /// IPv6 addresses are not *deprecated*, so the host may choose them as a source. CTDB mode does not call this.
    pub(crate) fn configure_addresses(&self, preferred: BTreeSet<IpAddr>) {
        self.shared.requests.send(Request::Configure(preferred));
    }

    /// Replaces the balanced addresses. Whoever answers for one is tested for being the network itself. For other addresses
    /// that is not safe: a switch that suppresses ARP passes the test on behalf of a real host.
    pub(crate) fn set_balanced(&self, addresses: BTreeSet<IpAddr>) {
        *lock(&self.shared.balanced) = addresses;
    }

    /// From now on attaches the packet fence to an interface before it adds an address there.
    pub(crate) fn put_behind(&self, fence: Arc<FencedInterfaces>) {
        self.shared.requests.send(Request::PutBehind(fence));
    }

    /// Removes an address from an interface, whatever its prefix length. Secondary addresses that the kernel removes with
    /// it are added again.
    ///
    /// # Errors
    /// If the interface is missing, the address is not there, or the kernel refuses.
    pub async fn drop(&self, placed: &Placed) -> Result<(), AddressError> {
        self.shared.requests.change(Operation::Remove, placed.clone()).await
    }

    /// Replaces the set of addresses that this host holds, and probes once for other holders of each new one. A device that
    /// claims one of them is logged, at most once a minute for each address.
    ///
    /// # Errors
    /// Without the privilege to receive the neighbours' packets. The addresses are not watched then.
    pub fn hold(&self, addresses: &[Placed]) -> io::Result<()> {
        let new = self.watch(addresses)?;
        self.probe_all(new);
        Ok(())
    }

    /// Watches these addresses, and no others, for claims. Returns the new ones.
    fn watch(&self, addresses: &[Placed]) -> io::Result<Vec<Placed>> {
        // `set` replaces all addresses, and returns those that are new on their interface.
        let new: Vec<Placed> = self.shared.held.set(addresses).into_iter().cloned().collect();
        for placed in &new {
            self.listen_for_claims(placed.address)?;
        }
        Ok(new)
    }

    /// Starts the listener for the family of this address, and the defender, unless they are running.
    fn listen_for_claims(&self, address: IpAddr) -> io::Result<()> {
        let running = match address {
            IpAddr::V4(_) => &self.shared.ipv4_listener,
            IpAddr::V6(_) => &self.shared.ipv6_listener,
        };
        if running.get().is_some() {
            return Ok(());
        }
        let listener = duplicate_address::Listener::open(address.is_ipv6())?;

        self.shared.defender.get_or_init(|| {
            let defence = Self::defend(Arc::downgrade(&self.shared), Arc::clone(&self.shared.held));
            tokio::spawn(defence).abort_handle()
        });
        self.shared.sorter.get_or_init(|| {
            let sorting = Self::sort_responders(Arc::downgrade(&self.shared), Arc::clone(&self.shared.held));
            tokio::spawn(sorting).abort_handle()
        });

        let claims =
            Self::follow_claims(Arc::downgrade(&self.shared), Arc::clone(&self.shared.held), listener);
        let _ = running.set(tokio::spawn(claims).abort_handle());
        Ok(())
    }

    /// Passes the claims that `listener` receives on to the defence of the `held` addresses.
    async fn follow_claims(
        shared: Weak<Shared>,
        held: Arc<duplicate_address::Held>,
        listener: duplicate_address::Listener,
    ) {
        // The listener asks this for each claim, with the interfaces that hold the address. None makes it ignore the claim.
        let find_contested = move |claim, interfaces| {
            let net = Self::upgrade(&shared);
            async move {
                let contested =
                    net?.look_up(move |state| contested_interface(state, &claim, interfaces)).await;
                contested.ok().flatten()
            }
        };
        listener.follow(&held, find_contested).await;
    }

    /// Sends the packets that the defence of the `held` addresses asks for.
    async fn defend(shared: Weak<Shared>, held: Arc<duplicate_address::Held>) {
        loop {
            let packet = held.next_packet().await;
            let Some(net) = Self::upgrade(&shared) else { return };
            let (Packet::Announcement(address, interface) | Packet::Probe(address, interface)) = &packet;

            // An address is held from before the kernel has it until after it has gone.
            if !net.has_address(interface, *address).await {
                continue;
            }

            // For a balanced address this sends an ARP request that no host receives, so only the network itself can answer.
            // It goes first, so that its reply is known before any to the packet below.
            net.ask_nobody(interface, *address).await;
            match packet {
                Packet::Announcement(..) => _ = net.announce(interface, *address).await,
                Packet::Probe(..) => net.probe(interface, *address).await,
            }
        }
    }

    /// Replaces the *provisional* addresses, for which other hosts' claims are not answered. In a cluster of two nodes that
    /// have lost contact, the other host may be the partner, and the two would answer each other without end.
    pub(crate) fn set_provisional(&self, addresses: &BTreeSet<IpAddr>) {
        lock(&self.shared.held.defence).set_provisional(addresses);
    }

    /// From now on other hosts' claims are answered only as far as this lease allows: a later claim may be the next holder's.
    pub(crate) fn set_lease(&self, clock: Clock, lease: Lease) {
        self.shared.held.set_lease(clock, lease);
    }

    /// Whether another host has claimed a provisional address since the last call.
    pub(crate) fn take_provisional_claim(&self) -> bool {
        lock(&self.shared.held.defence).take_provisional_claim()
    }

    /// The other devices that currently answer for addresses of this host, proxies included.
    pub(crate) fn other_holders(&self) -> Vec<OtherHolder> {
        self.shared.held.others()
    }

    /// Sends one bare ACK as if from `from`, which need not be an address of this host.
    ///
    /// Such a *tickle* makes a client send a packet, so that the new holder of an address can reset its old connection.
    ///
    /// # Errors
    /// If it cannot be sent: no route, no privilege, or one end is IPv4 and the other IPv6.
    pub async fn tickle(&self, from: SocketAddr, to: SocketAddr) -> io::Result<()> {
        let packet = tickle::packet(from, to)?;
        self.shared.packets.ip(&packet, to)
    }

    /// Ends every TCP connection whose local end is `address`, and returns their number.
    ///
    /// Local programs get an error at once, and clients get a reset. But no packet leaves from an IPv4 address that has been
    /// [dropped](Self::drop): those clients depend on a tickle from its next holder.
    ///
    /// # Errors
    /// [`io::ErrorKind::Unsupported`] if the kernel lacks the feature (before Linux 4.9, or built without it), or else the
    /// kernel's error.
    pub async fn kill_connections(&self, address: IpAddr) -> io::Result<usize> {
        let local_end = tcp_sockets::LocalEnd::anywhere(address);
        let killed = self.shared.connections.kill(local_end, Which::All).await;
        match killed.error {
            Some(error) => Err(error.into()),
            None => Ok(killed.connections.len()),
        }
    }

    /// As [`kill_connections`](Self::kill_connections), but returns the connections, and spares those of an equal link-local
    /// address on another interface. `which` selects all connections, or only those that could still send without the address.
    pub(crate) async fn destroy_connections(&self, placed: &Placed, which: Which) -> tcp_kill::Killed {
        let index = self.index_of(&placed.interface).await;
        let local_end = tcp_sockets::LocalEnd::of(placed, index);
        self.shared.connections.kill(local_end, which).await
    }

    /// Returns once an interface has changed since the last call. For one caller only.
    pub(crate) async fn links_changed(&self) {
        self.shared.links_changed.notified().await;
    }

    /// Those of these interfaces that clients cannot reach, by name, each with the reason as text.
    pub(crate) async fn interface_problems(
        &self,
        uplinks: &mut uplinks::Uplinks,
        names: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, String>, Errno> {
        self.look_up(|state| uplinks.problems(&state.links, names)).await
    }

    /// The interfaces that are in other VRFs than these interfaces: their names, each with the kernel's index.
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
            let mut macs = BTreeMap::new();
            for name in names {
                if let Some(link) = state.link(name)
                    && let Some(mac) = link.mac
                {
                    macs.insert(name.clone(), mac);
                }
            }
            macs
        })
        .await
    }

    /// The kernel's number for an interface; 0 if there is none.
    pub(crate) async fn index_of(&self, interface: &str) -> u32 {
        self.link(interface).await.map_or(NO_INTERFACE, |link| link.index)
    }

    /// The name of the VRF that an interface is, or belongs to.
    pub(crate) async fn vrf_of(&self, interface: &str) -> Option<String> {
        self.look_up(|state| vrf_name(state, interface)).await.ok()?
    }

    /// The kernel's last report of an interface. `ENODEV` if there is none of that name.
    async fn link(&self, interface: &str) -> Result<netlink::Link, Errno> {
        let link = self.look_up(|state| state.link(interface).cloned()).await?;
        link.ok_or(Errno::ENODEV)
    }

    /// Whether the kernel has an address on an interface, with any prefix length. False if its reports cannot be read.
    async fn has_address(&self, interface: &str, address: IpAddr) -> bool {
        self.look_up(|state| {
            let Some(link) = state.link(interface) else { return false };
            state.at(link.index, address).next().is_some()
        })
        .await
        .unwrap_or(false)
    }

    /// Reads the reports that the kernel has sent so far, and answers a query from the updated copy. Asking the kernel itself
    /// could block this thread.
    async fn look_up<T>(&self, query: impl FnOnce(&KernelState) -> T) -> Result<T, Errno> {
        let (kernel, refreshed) = Kernel::read_shared(&self.shared.kernel, Kernel::refresh).await;
        refreshed?;

        // The refresh has consumed reports that would have woken the monitor.
        if kernel.state.has_news() {
            self.wake_monitor();
        }

        Ok(query(&kernel.state))
    }

    /// Has the monitor send its pending facts. Unlike [`settle`](Self::settle), this does not wait for that.
    fn wake_monitor(&self) {
        let (reply, _) = oneshot::channel();
        let _ = self.shared.flush_monitor.send(reply);
    }
}

/// Whether the interface exists, and the kernel has not yet reported the address as usable there.
fn is_not_usable_yet(state: &KernelState, placed: &Placed) -> bool {
    let Some(link) = state.link(&placed.interface) else { return false };
    !state.at(link.index, placed.address).any(|(_, message)| netlink::is_usable(message))
}

/// On which of the `interfaces` that hold an address another device contests it. None if the claim is this host's own.
fn contested_interface(
    state: &KernelState,
    claim: &duplicate_address::Claim,
    interfaces: Vec<String>,
) -> Option<String> {
    let is_own = state.links.values().any(|link| link.mac == Some(claim.mac));
    if is_own {
        return None;
    }

    interfaces.into_iter().find(|name| {
        let Some(link) = state.link(name) else { return false };
        let has_arrived_here = link.index as usize == claim.index;
        // The loopback and dummy interfaces lead to no network, so for their addresses a claim on any interface counts.
        has_arrived_here || link.loopback || link.layers.is_dummy
    })
}

/// The name of the VRF that an interface is, or belongs to.
fn vrf_name(state: &KernelState, interface: &str) -> Option<String> {
    let link = state.link(interface)?;
    if link.layers.is_vrf {
        return Some(link.name.clone());
    }

    let vrf_index = link.layers.vrf?;
    let vrf = state.links.get(&vrf_index)?;
    Some(vrf.name.clone())
}
