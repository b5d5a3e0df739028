//! The requests that pin addresses on a host, or end their pins.

use std::collections::BTreeSet;
use std::net::IpAddr;

use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Move,
    Pin,
    Unpin,
}

#[derive(Debug)]
pub(crate) struct PinRequest {
    pub(crate) kind: Kind,
    pub(crate) host: HostId,
    /// With the other addresses of their groups.
    pub(crate) addresses: BTreeSet<IpAddr>,
    pub(crate) asked: Moment,
    /// When it was answered as done. After a refusal, the outcome may be unknown.
    pub(crate) done: Option<Moment>,
}

impl PinRequest {
    fn concerns(&self, addresses: &[IpAddr]) -> bool {
        addresses.iter().any(|address| self.addresses.contains(address))
    }
}

/// All such requests of a run, in order.
#[derive(Debug, Default)]
pub(crate) struct Pins(Vec<PinRequest>);

impl Pins {
    /// Returns the request's index.
    pub(super) fn asked(
        &mut self,
        kind: Kind,
        host: HostId,
        addresses: BTreeSet<IpAddr>,
        now: Moment,
    ) -> usize {
        self.0.push(PinRequest { kind, host, addresses, asked: now, done: None });
        self.0.len() - 1
    }

    pub(super) fn answered(&mut self, index: usize, now: Moment, is_done: bool) {
        self.0[index].done = is_done.then_some(now);
    }

    pub(crate) fn all(&self) -> &[PinRequest] {
        &self.0
    }

    /// Whether one of these addresses may have been pinned at any time since `from`.
    pub(crate) fn may_be_pinned(&self, addresses: &[IpAddr], from: Moment) -> bool {
        self.lasting(addresses, from).next().is_some()
    }

    /// The same, on this host.
    pub(crate) fn may_be_pinned_on(&self, host: HostId, addresses: &[IpAddr], from: Moment) -> bool {
        self.lasting(addresses, from).any(|pin| pin.host == host)
    }

    /// The moves and pins of these addresses that no `unpin` had surely ended by `from`.
    fn lasting(&self, addresses: &[IpAddr], from: Moment) -> impl Iterator<Item = &PinRequest> {
        let has_ended = move |pin: &PinRequest, address: &IpAddr| {
            self.unpins().any(|unpin| {
                unpin.host == pin.host
                    && unpin.addresses.contains(address)
                    && pin.done.is_some_and(|done| done < unpin.asked)
                    && unpin.done.is_some_and(|done| done <= from)
            })
        };
        let pins = self.0.iter().filter(|one| one.kind != Kind::Unpin);
        pins.filter(move |pin| {
            addresses.iter().any(|address| pin.addresses.contains(address) && !has_ended(pin, address))
        })
    }

    /// Whether an `unpin` of one of these addresses may have taken effect since `from`.
    pub(crate) fn may_be_unpinned(&self, addresses: &[IpAddr], from: Moment) -> bool {
        self.unpins().any(|unpin| unpin.concerns(addresses) && unpin.done.is_none_or(|done| done >= from))
    }

    /// Whether a move of one of them may have been under way since `from`.
    pub(crate) fn may_be_moved(&self, addresses: &[IpAddr], from: Moment) -> bool {
        let mut moves = self.0.iter().filter(|one| one.kind == Kind::Move);
        moves.any(|one| one.concerns(addresses) && one.done.is_none_or(|done| done >= from))
    }

    fn unpins(&self) -> impl Iterator<Item = &PinRequest> {
        self.0.iter().filter(|one| one.kind == Kind::Unpin)
    }
}
