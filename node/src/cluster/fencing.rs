//! Keeps the guard, the packet fence and the kernel's address lifetimes in step with the machine's lease.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use standin_core::cluster::{Cluster, Fact, Fence};
use standin_core::machine::{Datagram, Machine as _};
use standin_core::time::{Duration, Instant};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::watch;
use tokio::task::spawn_local;

use crate::clock::Clock;
use crate::net::fence::{self, Deadline, Lifetimes};
use crate::net::guard_supervisor::GuardSupervisor;
use crate::net::link_scope::LinkScopes;
use crate::net::packet_fence::{Owner, Started, Verdict};
use crate::net::{LeaseTimes, Net};

/// What keeps addresses off the network after the lease has ended.
#[derive(Debug)]
pub(super) struct Fencing {
    net: Net,
    clock: Clock,
    guard: Option<GuardSupervisor>,
    packets: Option<Deadline>,
    /// This node has been a witness since its start, so there is nothing to fence.
    is_witness: bool,
    /// Where the verdicts go if a reload gives that witness addresses, and it attaches the packet fence after all.
    deferred: Option<UnboundedSender<Fact>>,
    /// Whether the packet fence knows all addresses.
    completeness: watch::Sender<Verdict>,
    lifetimes: Lifetimes,
    /// The [`Cluster::guarded_revision`] that guard and packet fence know.
    revision: Option<u64>,
    /// The [`Cluster::blocked_revision`] that the packet fence knows.
    blocked_revision: Option<u64>,
    /// The addresses of that revision, in order.
    blocked: Vec<IpAddr>,
    scopes: LinkScopes,
    lease_end: Option<Instant>,
    /// The end and the confirmation of the lease that `net` knows.
    lease_times: Option<[Instant; 2]>,
    /// What the guard knows: whether other nodes count on the packet fence, and how long addresses stay behind it.
    reliance: (bool, Duration),
    /// Last, so that it outlives the packet fence.
    owner: Option<Owner>,
}

impl Fencing {
    pub(super) fn new(
        net: Net,
        clock: Clock,
        guard: Option<GuardSupervisor>,
        owner: Option<Owner>,
        is_witness: bool,
    ) -> Self {
        let lifetimes = Lifetimes::new(net.clone(), clock);
        let scopes = LinkScopes::default();
        Self {
            net,
            clock,
            guard,
            packets: None,
            is_witness,
            deferred: None,
            completeness: watch::Sender::new(Ok(())),
            lifetimes,
            revision: None,
            blocked_revision: None,
            blocked: Vec::new(),
            scopes,
            lease_end: None,
            lease_times: None,
            reliance: (false, Duration::ZERO),
            owner,
        }
    }

    /// Attaches the packet fence, closed. Later verdicts on it go to `facts`.
    pub(super) fn attach(&mut self, interfaces: Vec<String>, facts: UnboundedSender<Fact>) -> Verdict {
        if self.is_witness {
            self.deferred = Some(facts);
            return Ok(());
        }
        let started = fence::attach(self.owner.as_ref(), &interfaces.into_iter().collect());
        let Started { fence, verdict, mut verdicts } = started.map_err(|error| error.to_string())?;
        self.net.put_behind(fence.interfaces());
        (self.packets, self.revision) = (Some(Deadline::new(fence, self.clock)), None);
        let (mut attached, mut completeness) = (verdict.clone(), self.completeness.subscribe());
        spawn_local(async move {
            loop {
                tokio::select! {
                    Some(verdict) = verdicts.recv() => attached = verdict,
                    Ok(()) = completeness.changed() => {}
                    else => return,
                }
                let _ = facts.send(Fact::PacketFence(attached.clone().and(completeness.borrow().clone())));
            }
        });
        verdict
    }

    /// Attaches the packet fence of a former witness, before it can acquire an address.
    fn attach_deferred(&mut self, cluster: &Cluster) {
        if let Some(facts) = self.deferred.take_if(|_| cluster.guarded_addresses().next().is_some()) {
            self.is_witness = false;
            let interfaces = cluster
                .config()
                .addresses_for(cluster.address())
                .flat_map(|one| &one.interfaces)
                .cloned()
                .collect();
            let _ = facts.send(Fact::PacketFence(self.attach(interfaces, facts.clone())));
        }
    }

    pub(super) fn lacks_guard(&self) -> bool {
        self.guard.as_ref().is_some_and(GuardSupervisor::is_missing)
    }

    /// How often the packet fence was repaired.
    pub(super) fn repairs(&self) -> u64 {
        self.packets.as_ref().map_or(0, |packets| packets.fence.repairs())
    }

    /// To be called after each input, before its jobs run. If the lease was renewed, returns when it would have ended.
    pub(super) fn follow(&mut self, cluster: &Cluster) -> Option<Instant> {
        self.attach_deferred(cluster);
        let times =
            [cluster.lease_end(), cluster.lease_confirmed_at()].map(|at| at.unwrap_or(Instant::START));
        if self.lease_times.replace(times) != Some(times) {
            self.net.set_lease(LeaseTimes { clock: self.clock, end: times[0], confirmed: times[1] });
        }
        if self.packets.as_mut().is_some_and(|packets| packets.fence.audit().is_err()) {
            self.revision = None;
        }
        let revision = cluster.guarded_revision();
        if self.revision.replace(revision) != Some(revision) || self.completeness.borrow().is_err() {
            self.scopes = LinkScopes(cluster.link_scopes().collect());
            self.blocked_revision = None;
            let all: Vec<IpAddr> = self.scopes.apply(cluster.guarded_addresses());
            if let Some(packets) = &mut self.packets {
                let held = packets.hold(&all);
                self.completeness.send_if_modified(|known| std::mem::replace(known, held.clone()) != held);
                let own = || cluster.config().addresses_for(cluster.address());
                // An address that a reload has removed may stay until its units have stopped, and needs the fence.
                let any_leaves = cluster.guarded_addresses().count() > own().count();
                let in_use = cluster.held_addresses().filter(|_| any_leaves).map(|place| &place.interface);
                packets
                    .fence
                    .configure(own().flat_map(|one| &one.interfaces).chain(in_use).cloned().collect());
            }
            if let Some(guard) = &self.guard {
                guard.hold(all);
            }
        }
        let blocked = self.follow_blocked(cluster);
        if let Some(packets) = &mut self.packets {
            packets.set(cluster.lease_end(), blocked);
            packets.fence.rely(cluster.fence() == Some(Fence::Packets));
        }
        self.instruct_guard(cluster);
        let end = cluster.lease_end()?;
        let before = self.lease_end.replace(end);
        let renewed = before != Some(end);
        // A guard that keeps addresses reads renewals from the packet fence, and is not woken for them.
        if let Some(guard) =
            self.guard.as_mut().filter(|_| before.is_none() || self.reliance.1 == Duration::ZERO)
        {
            guard.follow_lease(self.clock, end);
        }
        if renewed && cluster.fence() == Some(Fence::Kernel) {
            let held = || self.scopes.apply(cluster.held_addresses().map(|placed| placed.address));
            self.lifetimes.renew(end, || self.scopes.apply(cluster.assigned_addresses()), held);
        }
        before.filter(|_| renewed)
    }

    /// Unblocks the addresses that are no longer blocked. If anything else has changed, returns all that are.
    ///
    /// Thousands may be blocked after a lapse, and leave one by one. Rebuilding the fence's set for each would take long
    /// enough to cause another lapse; comparing two sorted lists does not.
    fn follow_blocked(&mut self, cluster: &Cluster) -> Option<BTreeSet<IpAddr>> {
        let packets = self.packets.as_mut()?;
        let (revision, blocked) = (cluster.blocked_revision(), cluster.blocked_addresses());
        let known = self.blocked_revision.replace(revision);
        if known == Some(revision) {
            return None;
        }
        let (mut left, mut gone) = (blocked.iter().peekable(), Vec::new());
        self.blocked.retain(|address| {
            let stays = left.next_if_eq(&address).is_some();
            gone.extend((!stays).then_some(*address));
            stays
        });
        // Two link-local addresses can share a name.
        let is_simple = left.peek().is_none() && !gone.iter().any(|one| self.scopes.0.contains_key(one));
        if known.is_some() && is_simple && packets.unblock(gone).is_ok() {
            return None;
        }
        self.blocked = blocked.iter().copied().collect();
        Some(self.scopes.apply(blocked.iter().copied()))
    }

    /// Tells the guard of the packet fence while other nodes count on it.
    fn instruct_guard(&mut self, cluster: &Cluster) {
        let fence = self.packets.as_ref().map(|packets| packets.fence.handle());
        let fence = fence.filter(|_| cluster.fence() == Some(Fence::Packets));
        let end = cluster.lease_end().or(self.lease_end);
        let keep = fence.and(end).map_or(Duration::ZERO, |_| cluster.keeps_addresses_for());
        let reliance = (fence.is_some(), keep);
        if std::mem::replace(&mut self.reliance, reliance) != reliance
            && let Some(guard) = &mut self.guard
        {
            // First, or the guard might act on the end of a lease that has been renewed since.
            end.into_iter().for_each(|end| guard.follow_lease(self.clock, end));
            guard.instruct(|told| (told.fence, told.keep) = (fence, keep.as_micros()));
        }
    }

    /// Gives the guard the datagrams to send if this process dies. It must know all addresses by then.
    pub(super) fn set_death_notice(&self, cluster: &Cluster, datagrams: Vec<Datagram>) {
        let Some(guard) = &self.guard else { return };
        let with_source = |Datagram { peer, bytes }| {
            let main = cluster.datagrams_at()?;
            let path = cluster.datagram_paths().iter().find(|path| path.remote == peer.ip());
            Some((peer, (path.map_or(main, |path| SocketAddr::new(path.local, main.port())), bytes)))
        };
        guard.instruct(|told| told.notice = datagrams.into_iter().filter_map(with_source).collect());
    }

    /// The daemon exits. The guard removes any address that is left.
    pub(super) fn end(&mut self) {
        self.packets = None;
        if let Some(guard) = self.guard.take() {
            guard.end();
        }
    }
}

impl Drop for Fencing {
    /// After a panic other threads may still add addresses, so the guard must not see a death before the process ends.
    fn drop(&mut self) {
        std::mem::forget(self.guard.take());
    }
}
