//! Applies the machine's [`Instructions`] to the guard, the packet fence and the kernel's address lifetimes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use standin_base::defence::Lease;
use standin_base::fencing::{Blocking, Cover, Instructions, Renewal};
use standin_cluster::{Cluster, Fact, FenceInstructor};
use standin_core::machine::{Datagram, Machine as _};
use standin_core::time::Instant;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::watch;
use tokio::task::spawn_local;

use super::last_held;
use crate::clock::Clock;
use crate::net::Net;
use crate::net::addresses::link_scope::{LinkScopes, exemption};
use crate::net::fence::guard_supervisor::GuardSupervisor;
use crate::net::fence::packet_fence::{Owner, Started, Verdict};
use crate::net::fence::{self, Deadline, Lifetimes};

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
    instructor: FenceInstructor,
    scopes: LinkScopes,
    /// The interfaces of [`Fact::OtherVrfs`], and the names that exempt them from the removal of addresses.
    other_vrfs: BTreeMap<String, u32>,
    exemptions: BTreeSet<IpAddr>,
    /// The lease that `net` knows.
    lease: Option<Lease>,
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
            instructor: FenceInstructor::default(),
            scopes,
            other_vrfs: BTreeMap::new(),
            exemptions: BTreeSet::new(),
            lease: None,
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
        self.packets = Some(Deadline::new(fence, self.clock));
        self.instructor.repeat();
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

    pub(super) fn set_other_vrfs(&mut self, all: &BTreeMap<String, u32>) {
        self.other_vrfs.clone_from(all);
        self.instructor.repeat();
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
        let lease = cluster.defence_lease();
        if self.lease.replace(lease) != Some(lease) {
            self.net.set_lease(self.clock, lease);
        }
        let is_damaged = self.packets.as_mut().is_some_and(|packets| packets.fence.audit().is_err());
        if is_damaged || self.completeness.borrow().is_err() {
            self.instructor.repeat();
        }
        let before = self.instructor.lease_end();
        let Instructions {
            cover,
            blocking,
            open_until,
            relies_on_fence,
            guard_until,
            keep_for,
            renew_lifetimes,
        } = self.instructor.follow(cluster, self.packets.is_some());
        if let Some(cover) = cover {
            self.cover(cover);
        }
        if let Some(packets) = &mut self.packets {
            let blocked = blocking.and_then(|change| match change {
                Blocking::Block(all) => Some(all),
                Blocking::BlockMore(some) => {
                    let some = self.scopes.apply(some.into_iter());
                    packets.block(some).err().map(|_| self.instructor.blocked().to_vec())
                }
                Blocking::Unblock(some) => {
                    packets.unblock(some).err().map(|_| self.instructor.blocked().to_vec())
                }
            });
            packets.set(open_until, blocked.map(|all| self.scopes.apply(all.into_iter())));
            packets.fence.rely(relies_on_fence);
        }
        if let Some(guard) = &mut self.guard {
            if let Some(end) = guard_until {
                guard.follow_lease(self.clock, end);
            }
            if let Some(keep) = keep_for {
                let fence =
                    self.packets.as_ref().filter(|_| relies_on_fence).map(|packets| packets.fence.handle());
                guard.instruct(|told| (told.fence, told.keep) = (fence, keep.as_micros()));
            }
        }
        if let Some(Renewal { end, addresses }) = renew_lifetimes {
            let all = || self.scopes.apply(addresses.iter().chain(&self.exemptions).copied());
            self.lifetimes.renew(end, all, all);
        }
        before.filter(|_| before != self.instructor.lease_end())
    }

    fn cover(&mut self, Cover { addresses, link_scopes, interfaces }: Cover) {
        self.scopes = LinkScopes(link_scopes);
        // A reload may have configured one of them, before the next fact says so.
        let others =
            self.other_vrfs.iter().filter(|(name, _)| !addresses.is_empty() && !interfaces.contains(*name));
        self.exemptions = others.map(|(_, index)| exemption(*index)).collect();
        let all: Vec<IpAddr> =
            self.scopes.apply(addresses.into_iter().chain(self.exemptions.iter().copied()));
        if let Some(packets) = &mut self.packets {
            let held = packets.hold(&all);
            self.completeness.send_if_modified(|known| std::mem::replace(known, held.clone()) != held);
            packets.fence.configure(interfaces);
        }
        if let Some(guard) = &self.guard {
            guard.hold(all);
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
        guard.instruct(|told| {
            told.notice = datagrams.into_iter().filter_map(with_source).collect();
            told.voided_by_notice = Some(last_held::path());
        });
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
