//! Turns the state of a [`Cluster`] into instructions for its host's packet fence and guard.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::mem::replace;
use core::net::IpAddr;

use standin_base::address_options::is_link_local;
use standin_base::fencing::{Blocking, Cover, Instructions, Renewal};
use standin_base::sorted::difference;
use standin_base::time::{Duration, Instant};
use standin_leases::Plant;

use crate::Cluster;
use crate::api::config::Fence;

/// What one daemon's fence and guard have been told so far.
#[derive(Clone, Debug, Default)]
pub struct FenceInstructor {
    guarded_revision: Option<u64>,
    blocked_revision: Option<u64>,
    /// The addresses of that revision, in order.
    blocked: Vec<IpAddr>,
    /// The end of the last lease.
    lease_end: Option<Instant>,
    /// The number of the last heartbeat.
    heartbeat: u64,
    /// Whether other nodes count on the packet fence, and how long addresses stay behind it.
    reliance: (bool, Duration),
}

impl FenceInstructor {
    /// To be called after each input. A renewal of the lease allocates nothing, unless the kernel is the fence.
    pub fn follow(&mut self, cluster: &Cluster, has_packet_fence: bool) -> Instructions {
        let revision = cluster.guarded_revision();
        let cover = (self.guarded_revision.replace(revision) != Some(revision)).then(|| cover(cluster));
        if cover.is_some() {
            self.blocked_revision = None;
        }
        let blocking = self.follow_blocked(cluster.blocked_revision(), cluster.blocked_addresses());

        let open_until = cluster.lease_end();
        let previous_end = self.lease_end;
        self.lease_end = open_until.or(previous_end);
        // A lifetime is shorter than a long lease, whose end may not move for seconds: without grants, or after a change to a
        // shorter timing.
        let has_sent = replace(&mut self.heartbeat, cluster.heartbeat_number()) != self.heartbeat
            && !cluster.has_plant(Plant::LifetimesFollowTheLease);
        let renewal = open_until.filter(|_| has_sent || open_until != previous_end);

        let relies_on_fence = has_packet_fence && cluster.fence() == Some(Fence::Packets);
        let keeps = relies_on_fence && self.lease_end.is_some();
        let keep = if keeps { cluster.keeps_addresses_for() } else { Duration::ZERO };
        let has_changed = replace(&mut self.reliance, (relies_on_fence, keep)) != (relies_on_fence, keep);
        let guard_until = if has_changed {
            // Otherwise the guard might act on the end of a lease that has been renewed since.
            self.lease_end
        } else {
            open_until.filter(|_| keep == Duration::ZERO)
        };
        Instructions {
            cover,
            blocking,
            open_until,
            relies_on_fence,
            guard_until,
            keep_for: has_changed.then_some(keep),
            renew_lifetimes: renewal
                .filter(|_| cluster.fence() == Some(Fence::Kernel))
                .map(|end| Renewal { end, addresses: cluster.renewed_addresses() }),
        }
    }

    /// The fence is new, or may have lost entries: the next instructions name all covered and blocked addresses.
    pub const fn repeat(&mut self) {
        self.guarded_revision = None;
    }

    /// All blocked addresses, for a host that has failed to unblock single ones.
    #[must_use]
    pub fn blocked(&self) -> &[IpAddr] {
        &self.blocked
    }

    /// The end of the last lease, as of the last instructions.
    #[must_use]
    pub const fn lease_end(&self) -> Option<Instant> {
        self.lease_end
    }

    /// Thousands may come and go one by one. Rebuilding the fence's set for each would take long
    /// enough to cause another lapse; comparing two sorted lists does not.
    fn follow_blocked(&mut self, revision: u64, blocked: &BTreeSet<IpAddr>) -> Option<Blocking> {
        let known = self.blocked_revision.replace(revision);
        if known == Some(revision) {
            return None;
        }
        let before = replace(&mut self.blocked, blocked.iter().copied().collect());
        let gone: Vec<IpAddr> = difference(&before, &self.blocked).copied().collect();
        let has_grown = self.blocked.len() + gone.len() > before.len();
        Some(match known {
            Some(_) if has_grown && gone.is_empty() => {
                Blocking::BlockMore(difference(&self.blocked, &before).copied().collect())
            }
            // Two link-local addresses can share an entry of the fence.
            Some(_) if !has_grown && !gone.iter().any(|address| is_link_local(*address)) => {
                Blocking::Unblock(gone)
            }
            Some(_) | None => Blocking::Block(self.blocked.clone()),
        })
    }
}

fn cover(cluster: &Cluster) -> Cover {
    let addresses: Vec<_> = cluster.guarded_addresses().collect();
    let own = || cluster.config().addresses_for(cluster.address());
    // An address that a reload has removed may stay until its units have stopped, and needs the fence.
    let any_leaves = addresses.len() > own().count();
    let in_use = cluster.held_addresses().filter(|_| any_leaves).map(|place| &place.interface);
    let interfaces = own().flat_map(|one| &one.interfaces).chain(in_use).cloned().collect();
    Cover { addresses, link_scopes: cluster.link_scopes().collect(), interfaces }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    #[test]
    fn only_additions_and_the_removal_of_global_addresses_are_incremental() {
        let [a, b, c, local] = ["10.0.0.1", "10.0.0.2", "10.0.0.3", "fe80::1"].map(|it| it.parse().unwrap());
        let mut instructor = FenceInstructor::default();
        let mut follow =
            |revision, all: &[IpAddr]| instructor.follow_blocked(revision, &all.iter().copied().collect());
        assert_eq!(follow(0, &[]), Some(Blocking::Block(vec![])));
        assert_eq!(follow(1, &[a, b, local]), Some(Blocking::BlockMore(vec![a, b, local])));
        assert_eq!(follow(1, &[a, b, local]), None);
        assert_eq!(follow(2, &[b, local]), Some(Blocking::Unblock(vec![a])));
        assert_eq!(follow(3, &[b]), Some(Blocking::Block(vec![b])));
        assert_eq!(follow(4, &[c]), Some(Blocking::Block(vec![c])));
    }
}
