//! Has [services](super::services) follow their addresses, and decides whether a release may wait for them to stop.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_leases::Mode;

use super::Addresses;
use super::life_cycle::AddressState;
use crate::changes::Changed;
use crate::context::Context;
use crate::quorum::Quorum;
use crate::quorum::timing::Pace;
use crate::shutdown::Shutdown;
use crate::transport::peers::Peers;

impl Addresses {
    /// Whether an address is marked, or a release waits for units.
    pub(crate) fn needs_reconciling(&self) -> bool {
        self.local.has_marked() || self.services.is_waiting()
    }

    /// Whether an address that is no longer wanted stays until its units have stopped.
    pub(crate) fn delays_release(
        &mut self,
        cx: &Context<'_>,
        address: IpAddr,
        state: AddressState,
        quorum: &Quorum,
    ) -> bool {
        state == AddressState::Leaving
            && self.services.delay_release(cx.now, address, quorum.leases().incarnation())
    }

    /// The next address to reconcile among those that another node may get while their release waits.
    pub(crate) fn next_aborted_wait(
        &mut self,
        cx: &Context<'_>,
        peers: &Peers,
        quorum: &Quorum,
        pace: &Pace,
        is_defended: impl Fn(IpAddr) -> bool,
        is_barred: impl Fn(IpAddr) -> bool,
    ) -> Option<IpAddr> {
        let leases = quorum.leases();
        let is_safe = |address, incarnation| {
            let is_held_elsewhere = || peers.iter().any(|(_, peer)| peer.up && peer.serves(address));
            incarnation == leases.incarnation()
                && self.state(address, quorum) == AddressState::Leaving
                && !is_barred(address)
                && !(quorum.mode() == Mode::Pair
                    && (is_held_elsewhere()
                        || !leases.serves(address) && pace.is_apart(cx, quorum) && !is_defended(address)))
        };
        let waits = self.services.waits();
        let aborted: Vec<_> =
            waits.filter(|(address, incarnation)| !is_safe(*address, *incarnation)).collect();
        for (address, _) in aborted {
            self.services.abort_wait(address);
            self.local.mark(address);
        }
        self.local.next_marked()
    }

    /// Tells the services where an address is, after it has been reconciled.
    pub(super) fn follow_service(
        &mut self,
        cx: &Context<'_>,
        address: IpAddr,
        state: AddressState,
        quorum: &Quorum,
    ) {
        let is_kept = self.local.kept_place(address).is_some();
        let is_here = state.needs_units() && (is_kept || self.local.holds(address));
        self.services.follow(cx.now, address, is_here.then(|| quorum.leases().incarnation()), is_kept);
    }

    /// Starts and stops services. To be called after reconciling.
    pub(crate) fn poll_services(
        &mut self,
        cx: &mut Context<'_>,
        is_paused: bool,
        shutdown: &Shutdown,
        has_hooks: impl Fn(IpAddr) -> bool,
    ) -> Changed {
        let (released, changed) = self.services.poll(cx, is_paused, shutdown.has_begun(), has_hooks);
        released.into_iter().for_each(|address| self.local.mark(address));
        changed
    }
}
