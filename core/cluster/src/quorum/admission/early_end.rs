//! Ends this node's lease before its time, because the fence has closed or has to.
//!
//! The *fence* silences all of this host's addresses at a deadline, even if the daemon hangs. That deadline is usually the end
//! of the lease, but a permit (a majority's reservation of an address) can end earlier. A lease must not go on after the
//! fence has closed, or the node would count as serving addresses that are silent.
//!
//! The only state here is `Admission::fence_closed_at`. While it is set, the node gives it to the fence as the deadline. It is
//! for a *pair* (two voters, of which either is a quorum) whose fence is the *guard*, a process that removes the addresses.
//!
//! `node/inputs.rs` calls `expire_permits`, `beacons/mod.rs` calls `end_lease`, and `node/settle.rs` closes and polls the fence.

use standin_base::time::Instant;

use crate::quorum::Quorum;

impl Quorum {
    /// Ends the lease if the fence has closed because of a permit. To be called before each input.
    pub(crate) fn expire_permits(&mut self, now: Instant) {
        let permits_end = self.permits_end();
        // A lease that ends no later than the permits expires by itself.
        if now >= permits_end && self.leases.lease_end().is_some_and(|lease_end| permits_end < lease_end) {
            self.end_lease(now, permits_end);
        }
    }

    /// Ends the lease because the fence has closed at `end`, although the lease may have been renewed.
    pub(crate) fn end_lease(&mut self, now: Instant, end: Instant) {
        // The history counts the downtime from the logged end.
        self.logged.cut_lease_short(end);
        self.leases.end_lease(now, &mut self.effects);
    }

    /// Ends the lease, and keeps the fence closed for as long as the silence with which a daemon starts.
    ///
    /// A node of a pair needs this to get rid of a contested address, because the guard acts only when the lease ends.
    pub(crate) fn close_fence(&mut self, now: Instant) {
        self.end_lease(now, now);
        self.leases.restart_silence(now);
        self.admission.fence_closed_at = Some(now);
    }

    /// When [`close_fence`](Self::close_fence) was called, while the fence must stay closed. The lease does not show that,
    /// because a node of a pair has its next lease at once.
    pub(crate) const fn fence_closed_at(&self) -> Option<Instant> {
        self.admission.fence_closed_at
    }

    /// Lets the fence follow the lease again once the silence is over.
    pub(crate) fn poll_closed_fence(&mut self, now: Instant) {
        if self.admission.fence_closed_at.is_some() && now >= self.leases.silence_end() {
            self.admission.fence_closed_at = None;
        }
    }
}
