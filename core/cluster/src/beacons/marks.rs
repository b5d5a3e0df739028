//! Decides what this node's beacons say of each address, and packs that into each link's frames.
//!
//! A *mark* says that this node holds an address, wants it, asks for it, or stands by for it. In a pair (two voters) the
//! marks come from the [pair rule](super::pair_rule), and otherwise from the addresses' states. `rivals` adds the addresses
//! to ask for. A held mark states an *age*, by which two holders of one address decide which of them yields.
//!
//! `Beacons::send` calls `pack_frames` when the marks may have changed. This file owns `Beacons::held_since`, from which the
//! ages count. The rule to keep: all addresses of a group state one age, or two holders could each yield a part of it.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::Mode;

use super::frame::{self, Mark};
use super::{Beacons, Parts};
use crate::addresses::life_cycle::AddressState;
use crate::addresses::local::LocalAddresses;
use crate::quorum::Quorum;

type MarkedAddress = (Mark<Instant>, IpAddr);

impl Beacons {
    /// Gives each link the frames with this node's current marks.
    #[inline(never)]
    pub(super) fn pack_frames(&mut self, now: Instant, parts: &Parts<'_>, quorum: &Quorum) {
        // Only a single voter has to do this: in a pair the rule gives each group one age, and a majority states none.
        if quorum.mode() == Mode::Single {
            self.align_group_ages();
        }
        if self.links.is_empty() {
            return;
        }

        let mut marks = self.own_marks(now, parts, quorum);
        self.held_since =
            marks.iter().filter_map(|&(mark, address)| Some((address, age_origin(mark)?))).collect();
        marks.extend(self.rivals.asked().map(|address| (Mark::Asked, address)));
        self.distribute_marks(marks, parts.local);
    }

    /// The marks of the addresses that this node holds, wants or stands by for.
    fn own_marks(&self, now: Instant, parts: &Parts<'_>, quorum: &Quorum) -> Vec<MarkedAddress> {
        let lists = quorum.leases().lists();
        let mut marks: Vec<_> = if let Some(partner) = &self.partner {
            partner.rule.marks().collect()
        } else {
            let assigned_or_leaving = lists.holds.iter().chain(&lists.leaving);
            assigned_or_leaving
                .filter_map(|&address| Some((self.unpaired_mark(now, address, parts, quorum)?, address)))
                .collect()
        };

        // An address that is assigned but not served yet blocks like any other, but has no age, and so counts as no move.
        let not_served_yet = &lists.coming;
        for (mark, address) in &mut marks {
            if age_origin(*mark).is_some() && not_served_yet.contains(address) {
                *mark = Mark::HELD_WITHOUT_AGE;
            }
        }
        marks
    }

    /// Replaces each link's frames by those with the marks of its addresses.
    fn distribute_marks(&mut self, marks: Vec<MarkedAddress>, local: &LocalAddresses) {
        let all_interfaces = &self.requested;
        let mut by_link: BTreeMap<&String, Vec<_>> = BTreeMap::new();
        for (mark, address) in marks {
            // An address that a reload has removed may have been on any link.
            let names = local.configured(address).map_or(all_interfaces, |config| &config.interfaces);
            for name in names {
                by_link.entry(name).or_default().push((mark, address));
            }
        }

        for (name, link) in &mut self.links {
            link.set_frames(frame::pack(by_link.remove(name).unwrap_or_default()));
        }
    }

    /// Gives all addresses of a group the age of its oldest. A group is yielded as a whole, so they must rank alike.
    fn align_group_ages(&mut self) {
        for group in self.rivals.groups() {
            let oldest = group.iter().filter_map(|address| self.held_since.get(address).copied()).min();
            if let Some(oldest) = oldest {
                for address in group {
                    self.held_since.insert(*address, oldest);
                }
            }
        }
    }

    /// The mark of an address that is assigned to this node or is leaving it, outside a pair.
    fn unpaired_mark(
        &self,
        now: Instant,
        address: IpAddr,
        parts: &Parts<'_>,
        quorum: &Quorum,
    ) -> Option<Mark<Instant>> {
        match parts.addresses.state(address, quorum) {
            // This node serves the address.
            AddressState::Open => Some(match quorum.mode() {
                // A majority wins or stays whatever the ages.
                Mode::Majority => Mark::HELD_WITHOUT_AGE,
                Mode::Single | Mode::Pair => {
                    Mark::Held(self.held_since.get(&address).copied().unwrap_or(now))
                }
            }),
            // The address still answers. But if a rival holds it too, that rival must not yield to this node.
            AddressState::Leaving if !self.is_barred(address) => Some(Mark::HELD_WITHOUT_AGE),
            AddressState::Leaving
            | AddressState::Absent
            | AddressState::Wanted
            | AddressState::Suspended
            | AddressState::Leftover => None,
        }
    }
}

/// The time from which a mark's age counts, if it is held with an age.
fn age_origin(mark: Mark<Instant>) -> Option<Instant> {
    let Mark::Held(since) = mark else { return None };
    (mark != Mark::HELD_WITHOUT_AGE).then_some(since)
}
