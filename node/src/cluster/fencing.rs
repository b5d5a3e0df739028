//! Keeps the guard, the packet fence and the kernel's address lifetimes in step with the machine's lease.

use std::net::IpAddr;

use standin_core::cluster::{Cluster, Fact, Fence};
use standin_core::time::Instant;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::spawn_local;

use crate::net::Net;
use crate::net::fence::{self, Deadline, Lifetimes};
use crate::net::guard::Guard;
use crate::net::guard_supervisor::GuardSupervisor;
use crate::net::link_scope::LinkScopes;
use crate::net::packet_fence::{Owner, Started, Verdict};
use crate::runtime::clock::Clock;

/// What keeps addresses off the network after the lease has ended.
#[derive(Debug)]
pub(super) struct Fencing {
    net: Net,
    clock: Clock,
    guard: Option<GuardSupervisor>,
    packets: Option<Deadline>,
    lifetimes: Lifetimes,
    /// The [`Cluster::guarded_revision`] that guard and packet fence know.
    revision: Option<u64>,
    scopes: LinkScopes,
    lease_end: Option<Instant>,
    /// Last, so that it outlives the packet fence.
    owner: Option<Owner>,
}

impl Fencing {
    pub(super) fn new(net: Net, clock: Clock, guard: Guard, owner: Option<Owner>) -> Self {
        let (guard, lifetimes) = (Some(GuardSupervisor::new(guard)), Lifetimes::new(net.clone(), clock));
        let scopes = LinkScopes::default();
        Self { net, clock, guard, packets: None, lifetimes, revision: None, scopes, lease_end: None, owner }
    }

    /// Attaches the packet fence, closed. Later verdicts on it go to `facts`.
    pub(super) fn attach(&mut self, interfaces: Vec<String>, facts: UnboundedSender<Fact>) -> Verdict {
        let started = fence::attach(self.owner.as_ref(), &interfaces.into_iter().collect());
        let Started { fence, verdict, mut verdicts } = started.map_err(|error| error.to_string())?;
        self.net.put_behind(fence.interfaces());
        (self.packets, self.revision) = (Some(Deadline::new(fence, self.clock)), None);
        spawn_local(async move {
            while let Some(verdict) = verdicts.recv().await {
                let _ = facts.send(Fact::PacketFence(verdict));
            }
        });
        verdict
    }

    /// How often the packet fence was repaired.
    pub(super) fn repairs(&self) -> u64 {
        self.packets.as_ref().map_or(0, |packets| packets.fence.repairs())
    }

    /// To be called after each input, before its jobs run. If the lease was renewed, returns when it would have ended.
    pub(super) fn follow(&mut self, cluster: &Cluster) -> Option<Instant> {
        let revision = cluster.guarded_revision();
        if self.revision.replace(revision) != Some(revision) {
            self.scopes = LinkScopes(cluster.link_scopes().collect());
            let all: Vec<IpAddr> = self.scopes.apply(cluster.guarded_addresses());
            if let Some(packets) = &mut self.packets {
                packets.hold(&all);
                let configured = cluster.config().addresses_of(cluster.address());
                packets.fence.configure(configured.iter().flat_map(|one| &one.interfaces).cloned().collect());
            }
            if let Some(guard) = &self.guard {
                guard.hold(all);
            }
        }
        if let Some(packets) = &mut self.packets {
            packets.set(cluster.lease_end(), &self.scopes.apply(cluster.blocked_addresses().iter().copied()));
            packets.fence.rely(cluster.fence() == Some(Fence::Packets));
        }
        let end = cluster.lease_end()?;
        let before = self.lease_end.replace(end);
        let renewed = before != Some(end);
        if let Some(guard) = &mut self.guard {
            guard.follow_lease(self.clock, end, renewed);
        }
        if renewed && cluster.fence() == Some(Fence::Kernel) {
            let held = || self.scopes.apply(cluster.held_addresses().map(|placed| placed.address));
            self.lifetimes.renew(end, || self.scopes.apply(cluster.assigned_addresses()), held);
        }
        before.filter(|_| renewed)
    }

    /// The daemon exits. The guard removes any address that is left.
    pub(super) fn end(&mut self) {
        self.packets = None;
        if let Some(guard) = self.guard.take() {
            guard.end();
        }
    }
}
