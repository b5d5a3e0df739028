//! The serial numbers under which nodes have held each address. They identify a move in every node's records.
//!
//! A serial and its address arrive in either order, because one travels by TCP and the other in heartbeats. So serials are
//! collected as they come, and matched with a move only when that is complete. An entry has no serial rather than a stale one.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::address_map::AddressMap;
use standin_base::time::{Duration, Instant};
use standin_leases::addresses::history::{Move, MoveStage};
use standin_leases::addresses::reason::Reason;

use super::Moves;
use super::records::Entry;
use crate::report::Overview;

/// The most serials that are kept of one address. There are several only while it moves, or while no node can acquire it.
const KEPT: usize = 8;
/// After a brief stay, a holder's serial may arrive this long after the address has left it.
const LATE_BY: Duration = Duration::from_secs(1);

/// The serials of an entry's former and new holder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct EntrySerials {
    pub(super) from: Option<u64>,
    pub(super) to: Option<u64>,
}

/// One assignment of an address to a host.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Tenure {
    host: IpAddr,
    serial: u64,
    /// When this node first learnt of it.
    learnt: Instant,
}

/// The tenures whose end no entry has recorded yet.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Tenures {
    /// In the order in which they were learnt.
    by_address: AddressMap<Vec<Tenure>>,
}

/// What the serials of a move are chosen by.
#[derive(Clone, Copy, Debug)]
struct Change {
    address: IpAddr,
    /// None also if this daemon has not seen the former holder serve the address.
    from: Option<IpAddr>,
    to: Option<IpAddr>,
    left: Instant,
}

impl Moves {
    /// A host, which may be this one, has reported the serials of the addresses that are assigned to it.
    pub(crate) fn serials_reported(
        &mut self,
        now: Instant,
        host: IpAddr,
        serials: impl Iterator<Item = (IpAddr, u64)>,
    ) {
        for (address, serial) in serials {
            self.tenures.learn(address, Tenure { host, serial, learnt: now });
        }
    }

    /// The serials of a complete move. Each move must be passed once, in order.
    pub(super) fn take_serials(&mut self, one: &Move, overview: &Overview<'_>) -> EntrySerials {
        let address = one.address;
        let from = one.from.and_then(|from| self.host(from)).map(|(_, host)| host);
        let to = one.to.and_then(|to| self.host(to)).map(|(_, host)| host);

        if matches!(one.reason, Reason::Restored { .. } | Reason::OtherInterface { .. }) {
            return to.map_or_default(|holder| of_present_tenure(address, holder, overview));
        }

        // A holder may serve again under a serial whose end it has recorded, as after a long wait for its claim.
        let own = overview.settings.endpoint.ip();
        if let Some(serial) = overview.addresses.serials().current(address) {
            self.tenures.learn(address, Tenure { host: own, serial: serial.0, learnt: one.began });
        }

        let from = if one.reason == Reason::Unobserved { None } else { from };
        let change = Change { address, from, to, left: one.began };
        let serials = self.tenures.serials_of(change);
        // The holder of a provisional entry may still have the address.
        if one.stage != MoveStage::Provisional {
            self.tenures.forget_ended(change, serials);
        }
        serials
    }
}

impl Entry {
    /// Gives an entry about the service of an address the serial of its holder.
    pub(super) fn adopt_present_serial(&mut self, overview: &Overview<'_>) {
        if let Some((_, holder)) = self.to {
            self.serials = of_present_tenure(self.address, holder, overview);
        }
    }
}

/// The serials of an entry during which an address has stayed with its holder.
fn of_present_tenure(address: IpAddr, holder: IpAddr, overview: &Overview<'_>) -> EntrySerials {
    let serial = if holder == overview.settings.endpoint.ip() {
        overview.addresses.serials().last(address).map(|serial| serial.0)
    } else {
        overview.peers.get(holder).and_then(|peer| peer.serials.get(&address).copied())
    };
    EntrySerials { from: serial, to: serial }
}

impl Tenures {
    /// When this node last learnt of a new serial of a host for an address, unless its end is recorded.
    pub(super) fn last_learnt(&self, address: IpAddr, host: IpAddr) -> Option<Instant> {
        self.of(address, host).map(|tenure| tenure.learnt).max()
    }

    /// Forgets the addresses that are no longer configured.
    pub(super) fn keep_only(&mut self, addresses: &BTreeSet<IpAddr>) {
        self.by_address.retain(|address, _| addresses.contains(address));
    }

    fn learn(&mut self, address: IpAddr, new: Tenure) {
        let all = self.by_address.get_or_insert_with(address, Vec::new);
        if all.iter().any(|known| known.host == new.host && known.serial == new.serial) {
            return;
        }

        // The oldest stays: it is that of the last recorded holder.
        if all.len() >= KEPT {
            all.remove(1);
        }
        all.push(new);
    }

    fn of(&self, address: IpAddr, host: IpAddr) -> impl Iterator<Item = &Tenure> {
        self.by_address.get(&address).into_iter().flatten().filter(move |tenure| tenure.host == host)
    }

    fn serials_of(&self, change: Change) -> EntrySerials {
        let from = change.from.and_then(|from| self.former_serial(change, from));
        let newest = change.to.and_then(|to| self.of(change.address, to).map(|tenure| tenure.serial).max());

        // A serial below the former holder's is that of an earlier tenure.
        EntrySerials { from, to: newest.filter(|serial| Some(*serial) >= from) }
    }

    fn former_serial(&self, change: Change, from: IpAddr) -> Option<u64> {
        let learnt_by = |time: Instant| {
            let known = self.of(change.address, from).filter(move |tenure| tenure.learnt <= time);
            known.map(|tenure| tenure.serial)
        };

        let serial = learnt_by(change.left).max();
        // If the address has returned, a later serial is that of its return.
        if serial.is_some() || change.to == Some(from) {
            return serial;
        }
        learnt_by(change.left + LATE_BY).min()
    }

    /// Forgets the former holder's tenure, and all that precede the new one.
    fn forget_ended(&mut self, change: Change, serials: EntrySerials) {
        let Some(all) = self.by_address.get_mut(&change.address) else { return };
        all.retain(|tenure| {
            let serial = Some(tenure.serial);
            let is_new = Some(tenure.host) == change.to && serial == serials.to;
            is_new || (serial > serials.from && serial > serials.to)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::second;

    const ADDRESS: IpAddr = IpAddr::V4(core::net::Ipv4Addr::new(192, 0, 2, 1));

    fn host(number: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, number])
    }

    fn learn(tenures: &mut Tenures, number: u8, serial: u64, at: u64) {
        tenures.learn(ADDRESS, Tenure { host: host(number), serial, learnt: second(at) });
    }

    fn record(tenures: &mut Tenures, from: u8, to: u8, left: u64) -> EntrySerials {
        let change =
            Change { address: ADDRESS, from: Some(host(from)), to: Some(host(to)), left: second(left) };
        let serials = tenures.serials_of(change);
        tenures.forget_ended(change, serials);
        serials
    }

    #[test]
    fn an_outage_on_one_host_has_its_old_and_its_new_serial() {
        let mut tenures = Tenures::default();
        learn(&mut tenures, 1, 5, 1);
        learn(&mut tenures, 1, 6, 11);

        assert_eq!(record(&mut tenures, 1, 1, 10), EntrySerials { from: Some(5), to: Some(6) });
    }

    #[test]
    fn a_serial_that_is_missing_is_not_replaced_by_an_earlier_one() {
        let mut tenures = Tenures::default();
        learn(&mut tenures, 1, 5, 1);

        assert_eq!(record(&mut tenures, 1, 2, 10), EntrySerials { from: Some(5), to: None });
        assert_eq!(record(&mut tenures, 2, 1, 20), EntrySerials::default());
        assert_eq!(record(&mut tenures, 1, 2, 30), EntrySerials::default());
    }

    #[test]
    fn the_serial_of_a_brief_stay_may_arrive_after_its_end() {
        let mut tenures = Tenures::default();
        learn(&mut tenures, 1, 5, 11);
        learn(&mut tenures, 2, 6, 11);

        assert_eq!(record(&mut tenures, 1, 2, 10), EntrySerials { from: Some(5), to: Some(6) });
    }

    #[test]
    fn assignments_that_came_to_nothing_do_not_displace_the_former_holder() {
        let mut tenures = Tenures::default();
        learn(&mut tenures, 1, 5, 1);
        for serial in 6..=50 {
            learn(&mut tenures, 2, serial, 11);
        }

        assert_eq!(tenures.by_address.get(&ADDRESS).map(Vec::len), Some(KEPT));
        assert_eq!(record(&mut tenures, 1, 2, 10), EntrySerials { from: Some(5), to: Some(50) });
    }
}
