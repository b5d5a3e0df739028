//! Which interfaces need the fence, and whether they have it.
//!
//! Linux answers for a local address on every interface, not only on the one that has it. With tcx, which disturbs no other
//! program, all Ethernet interfaces that are up get the fence. A filter needs a qdisc that the runtimes of containers and
//! virtual machines want for themselves, so without tcx the links to those are left out.
//!
//! A link to a guest is a tap interface, or a veth whose name is unlike a physical interface's. Its runtime may need
//! the `ingress` qdisc, so it gets a filter only if the file names it, ARP asks for a floating address there, or it has
//! a subnet. If the host forwards from that subnet, the subnet counts only with a floating address on `lo` or a dummy
//! interface.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use netlink_packet_core::NLM_F_DUMP;
use nix::errno::Errno;
use nix::libc;
use standin_core::address_options::is_link_local;
use tokio::sync::mpsc::UnboundedSender;

use super::Verdict;
use super::attach::{Failure, Hook, Programs};
use crate::net::addresses::link_layers::Kind;
use crate::net::netlink::{LINK_HEADER, Link, Message, Netlink, find_attribute, local};
use crate::os::mutex::lock;

/// A fence that needs so many repairs, each within this time of the one before, is not relied on until they stop.
const CONTESTED_REPAIRS: u32 = 3;
const CONTESTED_WITHIN: Duration = Duration::from_secs(5);

/// An interface, with what decides whether it needs the fence.
#[derive(Clone, Debug)]
pub(super) struct Interface {
    pub(super) link: Link,
    is_enabled: bool,
    /// The host does not answer through it, and other hosts' packets pass there: a bridge's port, or an `ifb` device.
    only_relays: bool,
    /// By its kind it leads to a container or a virtual machine of this host, or nowhere.
    is_guest_link: bool,
    /// An address on it can only be reached by routing: a dummy or loopback interface.
    is_stub: bool,
    /// The interface below a macvlan or ipvlan one, which is on the same network.
    lower: Option<u32>,
}

impl Interface {
    pub(super) fn all(netlink: &mut Netlink) -> Result<BTreeMap<u32, Self>, Errno> {
        let all = netlink.list(libc::RTM_GETLINK, NLM_F_DUMP, &[0; LINK_HEADER], Self::read)?;
        Ok(all.into_iter().map(|one| (one.link.index, one)).collect())
    }

    /// Whether the host can answer other hosts through it.
    pub(super) const fn may_answer(&self) -> bool {
        self.is_enabled && !self.only_relays
    }

    pub(super) fn read(message: &Message<'_>) -> Option<Self> {
        let link = Link::read(message)?;
        let (header, attributes) = message.body.split_first_chunk::<LINK_HEADER>()?;
        let info = find_attribute(attributes, libc::IFLA_LINKINFO).unwrap_or_default();
        let [kind, master] = [libc::IFLA_INFO_KIND, libc::IFLA_INFO_SLAVE_KIND]
            .map(|of| find_attribute(&info, of).unwrap_or_default());
        let has_lower = matches!(&kind[..], b"macvlan\0" | b"ipvlan\0")
            && find_attribute(attributes, libc::IFLA_LINK_NETNSID).is_none();
        let lower = find_attribute(attributes, libc::IFLA_LINK).filter(|_| has_lower);
        // Amazon's CNI plugin gives its veths names that look like those of physical interfaces.
        let is_guest_link = link.layers.kind == Kind::Guest
            || kind == b"macvtap\0"
            || kind == b"veth\0" && link.name.starts_with("eni");
        Some(Self {
            is_guest_link,
            is_stub: link.loopback || kind == b"dummy\0",
            link,
            is_enabled: i32::from_ne_bytes(*header[8..].first_chunk()?) & libc::IFF_UP != 0,
            only_relays: kind == b"ifb\0" || matches!(&master[..], b"bridge\0" | b"openvswitch\0"),
            lower: lower.and_then(|index| Some(u32::from_ne_bytes(*index.first_chunk()?))),
        })
    }
}

/// What decides which interfaces need the fence.
#[derive(Debug, Default)]
pub(super) struct Scope {
    /// The interfaces that public addresses may be on.
    pub(super) configured: BTreeSet<String>,
    /// Others that are known to be on a network of theirs.
    pub(super) neighbouring: BTreeSet<u32>,
    /// See [`virtual_uplinks`].
    pub(super) uplinks: BTreeSet<u32>,
}

impl Scope {
    /// Takes note of the interface below a configured one.
    pub(super) fn learn(&mut self, interface: &Interface) {
        self.neighbouring.extend(interface.lower.filter(|_| self.configured.contains(&interface.link.name)));
    }

    pub(super) fn includes(&self, interface: &Interface, hook: Hook) -> bool {
        let link = &interface.link;
        // One that is down is often about to be moved into a container, where a tcx program would stay on it.
        let may_answer = link.mac.is_some() && interface.may_answer() && !self.configured.is_empty();
        // A bond has the filter for its ports.
        let is_uplink =
            !interface.is_guest_link && link.layers.master.is_none() || self.uplinks.contains(&link.index);
        self.configured.contains(&link.name) && !link.loopback
            || may_answer && (hook == Hook::Tcx || is_uplink || self.neighbouring.contains(&link.index))
    }
}

/// The veth and tap interfaces that lead to clients. They have a subnet of their own, and either the host forwards nothing
/// from there, as it would for a container, or the public addresses are routed ones.
pub(super) fn virtual_uplinks(
    netlink: &mut Netlink,
    all: &BTreeMap<u32, Interface>,
    configured: &BTreeSet<String>,
) -> Result<BTreeSet<u32>, Errno> {
    let is_candidate = |one: &&Interface| one.is_guest_link && !one.is_stub && one.may_answer();
    if !all.values().any(|one| is_candidate(&one)) {
        return Ok(BTreeSet::new());
    }
    let is_routed = all.values().any(|one| one.is_stub && configured.contains(&one.link.name));
    let uplinks = netlink.addresses()?.into_iter().filter_map(|message| {
        let Interface { link, .. } = all.get(&message.header.index).filter(is_candidate)?;
        let address = local(&message).filter(|address| !is_link_local(*address))?;
        let (family, bits) = if address.is_ipv4() { ("ipv4", 32) } else { ("ipv6", 128) };
        let setting = format!("/proc/sys/net/{family}/conf/{}/forwarding", link.name);
        let forwards = || std::fs::read(&setting).is_ok_and(|value| value != b"0\n");
        (message.header.prefix_len < bits && (is_routed || !forwards())).then_some(link.index)
    });
    Ok(uplinks.collect())
}

/// Fails for tunnels and the like, whose packets have no Ethernet header: the programs would read the wrong bytes.
pub(super) fn check_kind(link: &Link) -> Verdict {
    link.mac.map(drop).ok_or_else(|| format!("{} is no Ethernet interface", link.name))
}

/// The fence on the interfaces of this host. The thread that sends heartbeats never takes one of its locks.
#[derive(Debug)]
pub(crate) struct FencedInterfaces {
    programs: Programs,
    /// Held while the kernel is asked, which can take seconds. None once the fence is removed.
    state: Mutex<Option<State>>,
    /// The configured interfaces that were fenced when they were last checked.
    ready: Mutex<BTreeSet<u32>>,
    /// Whether other nodes are told to count on the packet fence.
    is_relied_on: AtomicBool,
    repairs: AtomicU64,
}

#[derive(Debug)]
struct State {
    scope: Scope,
    attached: BTreeMap<u32, Attached>,
    failures: BTreeMap<u32, String>,
    reported: Verdict,
    reports: UnboundedSender<Verdict>,
}

/// An interface that has had the programs, or one of them.
#[derive(Debug, Default)]
struct Attached {
    added_qdisc: bool,
    was_first: bool,
    /// The last repair, and how many there were in quick succession.
    repaired: Option<(Instant, u32)>,
}

impl Attached {
    fn recent_repairs(&self) -> u32 {
        self.repaired.filter(|(at, _)| at.elapsed() < CONTESTED_WITHIN).map_or(0, |(_, count)| count)
    }
}

impl FencedInterfaces {
    /// No interface has the fence yet. Each change of the verdict goes to `reports`.
    pub(super) fn new(
        programs: Programs,
        configured: BTreeSet<String>,
        reports: UnboundedSender<Verdict>,
    ) -> Self {
        let (scope, attached, failures) =
            (Scope { configured, ..Scope::default() }, BTreeMap::new(), BTreeMap::new());
        let state = Mutex::new(Some(State { scope, attached, failures, reported: Ok(()), reports }));
        Self { programs, state, ready: Mutex::default(), is_relied_on: true.into(), repairs: 0.into() }
    }

    pub(super) const fn hook(&self) -> Hook {
        self.programs.hook
    }

    pub(super) fn rely(&self, is_relied_on: bool) {
        self.is_relied_on.store(is_relied_on, Relaxed);
    }

    pub(super) fn repairs(&self) -> u64 {
        self.repairs.load(Relaxed)
    }

    /// Changes or reads the scope; none once the fence is removed.
    pub(super) fn with_scope<T>(&self, work: impl FnOnce(&mut Scope) -> T) -> Option<T> {
        lock(&self.state).as_mut().map(|state| work(&mut state.scope))
    }

    /// To be called before an address is added. Fails while other nodes count on a fence that the interface cannot have.
    pub(in crate::net) fn admit(&self, netlink: &mut Netlink, link: &Link) -> Verdict {
        if lock(&self.ready).contains(&link.index) {
            return Ok(());
        }
        let mut state = lock(&self.state);
        let Some(state) = state.as_mut() else { return Ok(()) };
        state.scope.configured.insert(link.name.clone());
        let verdict = if link.loopback { Ok(()) } else { self.protect(state, netlink, link) };
        if self.is_relied_on.load(Relaxed) { verdict } else { Ok(()) }
    }

    /// Reads the fence of an interface back, and attaches, repairs or removes it as needed.
    pub(super) fn check(&self, netlink: &mut Netlink, interface: &Interface) {
        let mut state = lock(&self.state);
        let Some(state) = state.as_mut() else { return };
        let index = interface.link.index;
        state.scope.learn(interface);
        if state.scope.includes(interface, self.hook()) {
            // The verdict has been reported.
            let _ = self.protect(state, netlink, &interface.link);
            return;
        }
        lock(&self.ready).remove(&index);
        state.record(index, Ok(()));
        if interface.only_relays
            && let Some(Attached { added_qdisc, .. }) = state.attached.get(&index)
            && self.programs.detach(netlink, index, *added_qdisc).is_ok()
        {
            state.attached.remove(&index);
        }
    }

    /// Forgets an interface that has gone.
    pub(super) fn forget(&self, index: u32) {
        if let Some(state) = lock(&self.state).as_mut() {
            lock(&self.ready).remove(&index);
            state.attached.remove(&index);
            state.scope.neighbouring.remove(&index);
            state.record(index, Ok(()));
        }
    }

    /// The interfaces that anything is known of.
    pub(super) fn known(&self) -> BTreeSet<u32> {
        let state = lock(&self.state);
        state.iter().flat_map(|state| state.attached.keys().chain(state.failures.keys())).copied().collect()
    }

    /// Stops all checks. The result detaches the programs.
    pub(super) fn stop(&self) -> impl FnOnce(&mut Netlink) -> Result<(), Errno> {
        let attached = lock(&self.state).take().map(|state| state.attached).unwrap_or_default();
        move |netlink| {
            let detach =
                |(index, Attached { added_qdisc, .. })| self.programs.detach(netlink, index, added_qdisc);
            let failed: Vec<Errno> = attached.into_iter().map(detach).filter_map(Result::err).collect();
            failed.into_iter().find(|errno| *errno != Errno::ENODEV).map_or(Ok(()), Err)
        }
    }

    fn protect(&self, state: &mut State, netlink: &mut Netlink, link: &Link) -> Verdict {
        let mut is_gone = false;
        let verdict = check_kind(link).and_then(|()| {
            self.keep_first(state.attached.entry(link.index).or_default(), netlink, link).map_err(|failure| {
                is_gone = failure == Failure::Kernel(Errno::ENODEV);
                format!("{}: {failure}", link.name)
            })
        });
        match verdict.is_ok() && state.scope.configured.contains(&link.name) {
            true => lock(&self.ready).insert(link.index),
            false => lock(&self.ready).remove(&link.index),
        };
        state.record(link.index, if is_gone { Ok(()) } else { verdict.clone() });
        verdict
    }

    fn keep_first(&self, attached: &mut Attached, netlink: &mut Netlink, link: &Link) -> Result<(), Failure> {
        if !self.programs.run_first(netlink, link.index)? {
            let is_repair = std::mem::take(&mut attached.was_first);
            self.programs.put_first(netlink, link.index, &mut attached.added_qdisc)?;
            if is_repair {
                let count = attached.recent_repairs().saturating_add(1);
                attached.repaired = Some((Instant::now(), count));
                self.repairs.fetch_add(1, Relaxed);
                if count == 1 {
                    tracing::warn!(
                        interface = link.name,
                        "the packet fence was displaced or removed, and is repaired"
                    );
                }
            }
        }
        attached.was_first = true;
        match attached.recent_repairs() {
            ..CONTESTED_REPAIRS => Ok(()),
            _ => Err(Failure::Obstacle("another program keeps displacing the fence".to_owned())),
        }
    }
}

impl State {
    /// Stores the verdict on one interface, and reports the one on all if that changes.
    fn record(&mut self, index: u32, verdict: Verdict) {
        match verdict {
            Ok(()) => self.failures.remove(&index),
            Err(why) => self.failures.insert(index, why),
        };
        let overall = self.failures.values().next().cloned().map_or(Ok(()), Err);
        if self.reported != overall {
            self.reported = overall.clone();
            // Nobody listens while the daemon exits.
            let _ = self.reports.send(overall);
        }
    }
}
