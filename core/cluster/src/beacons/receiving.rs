//! Passes each received beacon to the rule that applies to its sender.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Duration;
use standin_leases::Plant;
use standin_leases::timing::with_drift;

use super::frame::{self, Flags, Header, Mark, Sender};
use super::pair_rule::Heard;
use super::partner::GRANT_MAX;
use super::rivals::Weight;
use super::senders::{Relation, Senders, is_same_cluster};
use super::{Beacons, Parts};
use crate::api::beacon_types::Beacon;
use crate::api::notice::Notice;
use crate::context::Context;
use crate::quorum::Quorum;

/// A beacon, with only those addresses that this node may serve or answer for on its link.
struct Received<'a> {
    interface: &'a String,
    from: Header<'a>,
    marks: Vec<(IpAddr, Mark<Duration>)>,
}

impl Beacons {
    /// Takes in a frame, which anybody on the link may have sent.
    pub(crate) fn receive(
        &mut self,
        cx: &mut Context<'_>,
        beacon: &Beacon,
        parts: &Parts<'_>,
        quorum: &Quorum,
    ) {
        let (now, leases, interface) = (cx.now, quorum.leases(), &beacon.interface);
        let (own, times) = (self.header(now, parts, quorum), self.times(parts));
        let Some((mut from, sections)) = frame::decode(&beacon.payload) else { return };
        if !from.gateways.is_empty()
            && self
                .partner
                .as_ref()
                .is_some_and(|it| it.is(&own.sender, &from.sender) && !it.rule.is_echoed(now, &times))
        {
            self.gateway_reports_received(now, from.sender.address, from.gateways, parts.local);
        }
        let Some(link) = self.links.get_mut(interface) else { return };
        let is_cut = parts.settings.plants.has(Plant::BeaconGrantIsCut);
        from.grant = from.grant.min(if is_cut { with_drift(leases.longest_grant()) } else { GRANT_MAX });
        let may_answer = |address| parts.addresses.state(address, quorum).may_answer();
        // An address that a reload has removed may be on any link, until it has left.
        let is_here = |address| match parts.local.configured(address) {
            Some(one) => one.interfaces.contains(interface),
            None => may_answer(address),
        };
        let all = sections.iter().flat_map(|(mark, addresses)| addresses.iter().map(|one| (*one, *mark)));
        // If two interfaces share a switch, the partner may send a renewal to the hardware address of either.
        let is_partner = self.partner.as_ref().is_some_and(|it| it.is(&own.sender, &from.sender));
        let blocks = |mark| is_partner && matches!(mark, Mark::Held(_) | Mark::Wanted);
        let marks: Vec<_> = all.filter(|(address, mark)| blocks(*mark) || is_here(*address)).collect();

        if let Some(partner) =
            self.partner.as_mut().filter(|it| it.address == from.sender.address && !marks.is_empty())
        {
            partner.shares_addresses_with(&from.sender);
        }
        // After a restart, only its beacons show that a listed node has missed the end of its pair.
        let is_unheard = || parts.peers.get(from.sender.address).is_some_and(|peer| peer.heard.is_none());
        if from.sender.is_paired
            && own.sender.needs_majority
            && is_same_cluster(&own.sender, &from.sender)
            && is_unheard()
        {
            self.former.add(now, from.sender.address);
        }
        let senders = Senders {
            own: &own.sender,
            partner: self.partner.as_ref(),
            former: &self.former,
            peers: parts.peers,
        };
        let (relation, is_binding) = (senders.relation(&from.sender), senders.is_binding(&from.sender));
        if relation == Relation::Itself {
            return;
        } else if relation != Relation::Rival && parts.peers.get(from.sender.address).is_some() {
            link.hear(cx, beacon.mac, &from, own);
            if is_partner {
                self.track_record.beacon_arrived(interface, parts);
            }
        } else if let Some(mac) = beacon.mac.filter(|_| relation == Relation::Rival && !marks.is_empty())
            && (own.sender.is_quorum_alone() || from.sender.is_quorum_alone())
        {
            link.hear_rival(now, mac);
        }
        for &(address, mark) in marks.iter().filter(|(_, mark)| !matches!(mark, Mark::Held(_))) {
            let asks = mark == Mark::Asked || mark == Mark::Wanted && relation != Relation::Partner;
            link.is_urgent |= asks && may_answer(address);
            self.regained.extend(link.conflicts.released(address, &from.sender).then_some(address));
        }
        // While a pair begins or ends, its other node follows other rules. What it wants is blocked all the same.
        if let Some(partner) = self.partner.as_mut().filter(|it| it.address == from.sender.address) {
            if relation != Relation::Rival {
                let holds = marks.iter().any(|(_, mark)| matches!(mark, Mark::Held(_)));
                partner.beacon(now, &own.sender, &from, holds);
            }
            partner.rule.hear_beacon();
            let heard = Heard { grant: from.grant, is_mutual: from.flags.contains(Flags::HEARS_PARTNER) };
            let it = partner.situation(now, times, leases);
            for mark in marks.iter().filter(|(_, mark)| relation != Relation::Rival || *mark == Mark::Wanted)
            {
                link.is_urgent |= partner.rule.hear(now, *mark, heard, &it);
            }
        }
        if relation == Relation::Rival && !parts.settings.plants.has(Plant::OtherClusterIsIgnored) {
            self.hear_rival(
                cx,
                &Received { interface, from, marks },
                (&own.sender, is_binding),
                parts,
                quorum,
            );
        }
    }

    #[inline(never)]
    fn hear_rival(
        &mut self,
        cx: &mut Context<'_>,
        Received { interface, from, marks }: &Received<'_>,
        (own, is_binding): (&Sender, bool),
        parts: &Parts<'_>,
        quorum: &Quorum,
    ) {
        let Some(link) = self.links.get_mut(*interface) else { return };
        let (now, mut yielded) = (cx.now, Vec::new());
        if from.sender.is_quorum_alone() && from.sender.founded == own.founded {
            self.former.hear(now, from.sender.address);
        }
        for &(address, mark) in marks {
            if mark == Mark::Wanted {
                // A former partner acquires the address after its notice, and may not hear of a new holder in time.
                if is_binding && own.needs_majority && !quorum.leases().serves(address) {
                    self.rivals.hear(now, address, from.sender, from.grant, Weight::Binding);
                }
                self.rivals.hear_wanted(now, address, &from.sender, from.grant);
            }
            let Mark::Held(age) = mark else { continue };
            let own_age = self.held_since.get(&address).map_or(Duration::ZERO, |since| now.since(*since));
            let weight = if !quorum.leases().serves(address) {
                if is_binding { Weight::Binding } else { Weight::Advisory }
            } else if link.conflicts.hear(now, address, (own, own_age), (from, age))
                && !parts.settings.plants.has(Plant::OutrankedHolderStays)
            {
                yielded.push(address);
                Weight::Prevailing
            } else {
                Weight::Advisory
            };
            self.rivals.hear(now, address, from.sender, from.grant, weight);
        }
        if !yielded.is_empty() {
            cx.notice(Notice::Yielding { addresses: yielded, at: from.sender.address });
        }
    }
}
