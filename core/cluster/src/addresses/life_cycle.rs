//! The life cycle of a floating address on this host. Whatever depends on "may it answer?" asks [`Addresses::state`].
//!
//! ```text
//! Absent ──► Wanted ──► Open ──► Leaving ─────────────────► Absent
//!                        ▲ │        │ its lease or permit ends  ▲
//!        admitted again  │ ▼ lapse  ▼                           │
//!                     Suspended ──► Leftover ───────────────────┘
//! ```
//!
//! Only admission, by [permits](crate::quorum) or the [pair rule](crate::beacons::pair_rule), leads to Open. An Open address
//! that cannot be suspended is Leftover as soon as its lease or permit ends. A new lease never turns Leftover into Leaving.
//!
//! | | Absent | Wanted | Open | Leaving | Suspended | Leftover |
//! |---|---|---|---|---|---|---|
//! | permit, in a majority | none | awaited | held | held | none | none |
//! | fence, during a lease | passes¹ | passes¹ | passes¹ | passes | blocks | blocks² |
//! | heartbeat³ | omits, also at the exit | `holds`, `coming` | `holds` | `leaving` | `leaving`⁴ | `leaving`⁴ |
//! | beacon | never held⁵ | never held⁵ | held | held⁶ | never held | never held⁵ |
//! | answers other clusters | no | no | yes | yes | no | no |
//! | `holder-endpoint` | 503 | 503 | 200 while available | 503 | 503 | 503 |
//! | lifetime renewed | no | no | yes | until the removal begins | no | no |
//! | units | stopped | stopped | run | stop first⁶ | keep running | stop; the removal does not wait |
//! | hooks | none | none | up, once added | down, once removed | down at once | down once removed, if up |
//! | sockets | kept⁷ | kept⁷ | live | live | kept | kept⁷ |
//!
//! 1. It blocks while sockets are kept. Otherwise it must pass: a standby can be a real server of IPVS, or route on one
//!    interface. Without a lease, all floating addresses are blocked.
//! 2. The block list grows when a lease begins, a permit ends, or a pair's other node may have what cannot be removed here.
//!    An address that another program adds later is removed, but not blocked.
//! 3. Every assigned address is in `holds`, whatever its state.
//! 4. It is omitted once the closed fence has surely acted. A suspended address reappears with the next lease.
//! 5. A pair marks it *wanted* while heartbeats name it, and *held* as soon as the pair rule admits it again.
//! 6. Not once another host holds it too, and has the better claim. That holder must not yield, nor wait for the units.
//! 7. Until another node takes the address, or `keep-connections` ends.
//!
//! Three facts are independent of the state: whether the address is *assigned*, whether it has
//! [kept sockets](super::kept_sockets), and whether it is [provisional](super::pair).
//!
//! The simulator checks this table in every run: `sim/cluster/src/check/rules/life_cycle.rs`.

use alloc::vec::Vec;
use core::net::IpAddr;

use super::Addresses;
use crate::quorum::Quorum;

/// The state of a floating address on one host. It is computed, and never stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressState {
    /// None of the others.
    Absent,
    /// It is assigned, and awaits a permit or the pair rule.
    Wanted,
    /// It is admitted, and is being added or served.
    Open,
    /// It has been given up, but may answer until it is removed, under the same lease.
    Leaving,
    /// It stays behind the packet fence for up to 3 s after a lapse. That needs a majority cluster.
    Suspended,
    /// It may be in the kernel, although its lease, its permit or its daemon has ended.
    Leftover,
}

impl AddressState {
    /// Whether it is entitled to answer, so that other hosts must be kept from it.
    pub(crate) const fn may_answer(self) -> bool {
        matches!(self, Self::Open | Self::Leaving)
    }

    /// Whether it is still on the host, although this node no longer serves it.
    pub(super) const fn is_given_up(self) -> bool {
        matches!(self, Self::Leaving | Self::Suspended | Self::Leftover)
    }

    /// Whether its units are to run, once the host has it.
    pub(super) const fn needs_units(self) -> bool {
        matches!(self, Self::Open | Self::Suspended)
    }
}

impl Addresses {
    /// The state of an address. The cost does not grow with the number of addresses, apart from lookups.
    pub(crate) fn state(&self, address: IpAddr, quorum: &Quorum) -> AddressState {
        let leases = quorum.leases();
        let is_admitted = leases.serves(address);
        // A reload gives an address up before the leader has withdrawn its assignment.
        let is_configured = self.local.configured(address).is_some();
        if is_admitted && is_configured {
            return AddressState::Open;
        }
        if is_configured && leases.keeps(address) {
            return AddressState::Suspended;
        }

        // Its units and sockets outlast an address that another program has removed.
        let is_on_host = self.local.may_be_here(address)
            || self.local.holds(address)
            || self.local.kept_place(address).is_some();
        if !is_on_host || !self.local.is_guarded(address) {
            let is_wanted = !is_admitted && leases.is_assigned(address);
            return if is_wanted { AddressState::Wanted } else { AddressState::Absent };
        }

        // Each new lease blocks what it finds on the host, so the block list remembers the end of the earlier one.
        let has_same_lease = leases.lease_end().is_some() && !self.blocked.contains(&address);
        let was_admitted = is_admitted || leases.has_yet_to_release(address);
        if was_admitted && has_same_lease && !quorum.is_withdrawn(address) {
            AddressState::Leaving
        } else {
            AddressState::Leftover
        }
    }

    /// The addresses whose lifetimes in the kernel are renewed. One that cannot be removed must expire.
    pub(crate) fn renewed(&self, quorum: &Quorum) -> Vec<IpAddr> {
        let is_renewed = |address: &IpAddr| match self.state(*address, quorum) {
            AddressState::Open => true,
            AddressState::Leaving => self.services.delays_release_of(*address),
            AddressState::Absent
            | AddressState::Wanted
            | AddressState::Suspended
            | AddressState::Leftover => false,
        };
        quorum.leases().present_addresses().into_iter().filter(is_renewed).collect()
    }
}
