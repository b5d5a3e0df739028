//! Passes each received beacon to the rule that applies to its sender.
//!
//! A beacon lists addresses, each with a *mark* such as held or wanted. Its sender is one of these:
//!
//! - This node's *partner* in a pair. Its marks go to the [pair rule](super::pair_rule), which blocks those addresses.
//! - A *rival*, which is a host that this node's leases do not bind. Its marks go to [`rivals`](super::rivals), or to
//!   [`conflicts`](super::conflicts) if this node serves the address too.
//! - Another node of this cluster. The leases keep the two from sharing an address, so its beacon mainly shows that the link works.
//!
//! Anybody on the link can forge a beacon, so the grant that it states, for which it blocks, is limited.
//!
//! `node/inputs.rs` calls `Beacons::receive`. `frame.rs` decodes the beacon, `senders.rs` classifies its sender, and
//! `link.rs` records the contact and replies to pings. Other answers leave later: setting `Link::is_urgent` makes
//! `Beacons::send` broadcast this node's marks. Nothing is released here either: `rivals` and the pair rule decide that when
//! they are next polled.
//!
//! A *grant* is the longest time for which a node may serve without renewing its lease. A *quorum alone* is a single voter or
//! a node of a pair. `Beacons::former` lists the nodes that may have missed the end of their pair. A `Plant` is a bug that a
//! test switches on; in production `plants.has(..)` is false.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::timing::with_drift;
use standin_leases::{Leases, Plant};

use super::conflicts::{OtherHold, Outcome, OwnHold};
use super::frame::{self, Flags, Header, Mark, Sender};
use super::pair_rule::{Heard, Reply, Times};
use super::partner::GRANT_MAX;
use super::rivals::Weight;
use super::senders::{Relation, Senders, is_same_cluster};
use super::{Beacons, Parts};
use crate::api::beacon_types::Beacon;
use crate::api::notice::Notice;
use crate::context::Context;
use crate::quorum::Quorum;

/// A decoded beacon, and what its sender is to this node.
struct Received<'a> {
    interface: &'a String,
    /// The hardware address of the sender.
    mac: Option<[u8; 6]>,
    /// Describes the sender, and states its grant.
    from: Header<'a>,
    /// Only the marks that concern this node.
    marks: Vec<(IpAddr, Mark<Duration>)>,
    relation: Relation,
    /// The sender was recognised as the partner before this beacon was taken in. `relation` also counts what the beacon
    /// itself shows, as in `learn_of_sender`.
    is_partner: bool,
    /// If the sender is a rival, its marks keep this node even from taking an address over within its own cluster.
    is_binding: bool,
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
        let now = cx.now;
        let interface = &beacon.interface;
        let own = self.header(now, parts, quorum);
        let times = self.times(parts);
        let Some((mut from, sections)) = frame::decode(&beacon.payload) else { return };
        let is_partner =
            self.partner.as_ref().is_some_and(|partner| partner.is_sender(&own.sender, &from.sender));

        if is_partner {
            self.hear_gateway_reports(now, &from, &times, parts);
        }
        // Everything else counts only on an interface that has been opened for beacons.
        if !self.links.contains_key(interface) {
            return;
        }

        from.grant = from.grant.min(grant_limit(parts, quorum.leases()));
        let marks: Vec<_> = sections
            .iter()
            .flat_map(|(mark, addresses)| addresses.iter().map(|address| (*address, *mark)))
            .filter(|(address, mark)| {
                // If two interfaces share a switch, the partner may send a renewal to the hardware address of either.
                let blocks_on_any_link = is_partner && matches!(mark, Mark::Held(_) | Mark::Wanted);
                blocks_on_any_link || is_on_link(*address, interface, parts, quorum)
            })
            .collect();

        // What the beacon shows of its sender can change the relation, so that comes first.
        self.learn_of_sender(now, &own.sender, &from.sender, &marks, parts);
        let senders = Senders {
            own: &own.sender,
            partner: self.partner.as_ref(),
            former: &self.former,
            peers: parts.peers,
        };
        let relation = senders.relation(&from.sender);
        let is_binding = senders.is_binding(&from.sender);
        if relation == Relation::Itself {
            return;
        }

        let received = Received { interface, mac: beacon.mac, from, marks, relation, is_partner, is_binding };
        self.record_contact(cx, &received, own, parts);
        self.hear_unheld_marks(&received, parts, quorum);
        self.hear_partner(now, &received, &own.sender, times, quorum.leases());
        if relation == Relation::Rival && !parts.settings.plants.has(Plant::OtherClusterIsIgnored) {
            self.hear_rival(cx, &received, &own.sender, parts, quorum);
        }
    }

    /// Takes in the partner's reports on whether it reaches its gateways. While heartbeats pass, they carry those instead.
    fn hear_gateway_reports(&mut self, now: Instant, from: &Header<'_>, times: &Times, parts: &Parts<'_>) {
        let Some(partner) = &self.partner else { return };
        if !from.gateways.is_empty() && !partner.rule.has_recent_echo(now, times) {
            self.gateway_reports_received(now, from.sender.address, from.gateways, parts.local);
        }
    }

    /// Notes a sender that may be a former partner, or a *twin*: a partner that has founded a cluster of its own, because the
    /// two nodes have never exchanged heartbeats.
    fn learn_of_sender(
        &mut self,
        now: Instant,
        own: &Sender,
        sender: &Sender,
        marks: &[(IpAddr, Mark<Duration>)],
        parts: &Parts<'_>,
    ) {
        let shares_addresses = !marks.is_empty();
        if let Some(partner) = &mut self.partner
            && partner.address == sender.address
            && shares_addresses
        {
            partner.record_possible_twin(sender);
        }

        if has_missed_end_of_pair(own, sender, parts) {
            self.former.add(now, sender.address);
        }
    }

    /// Notes that the sender can be reached on the link, and at which hardware address.
    fn record_contact(
        &mut self,
        cx: &mut Context<'_>,
        received: &Received<'_>,
        own: Header<'_>,
        parts: &Parts<'_>,
    ) {
        let Some(link) = self.links.get_mut(received.interface) else { return };
        let sender = &received.from.sender;
        let is_listed = parts.peers.get(sender.address).is_some();

        if received.relation == Relation::Rival {
            // A rival that shares addresses gets its own copy of each broadcast, if either side can serve alone.
            if let Some(mac) = received.mac
                && !received.marks.is_empty()
                && (own.sender.is_quorum_alone() || sender.is_quorum_alone())
            {
                link.record_rival_mac(cx.now, mac);
            }
        } else if is_listed {
            link.hear_member(cx, received.mac, &received.from, own);
            // Beacons pass on this interface, so the partner's silence there means something from now on.
            if received.is_partner {
                self.track_record.beacon_arrived(received.interface, parts);
            }
        }
    }

    /// Takes in the addresses that the sender lists without holding them: it may ask for them, or have given them up.
    fn hear_unheld_marks(&mut self, received: &Received<'_>, parts: &Parts<'_>, quorum: &Quorum) {
        let Some(link) = self.links.get_mut(received.interface) else { return };

        for &(address, mark) in &received.marks {
            if matches!(mark, Mark::Held(_)) {
                continue;
            }

            // A holder objects at once. The pair rule decides that for what the partner wants.
            let needs_objection =
                mark == Mark::Asked || (mark == Mark::Wanted && received.relation != Relation::Partner);
            if needs_objection && may_answer_for(address, parts, quorum) {
                link.is_urgent = true;
            }

            let has_ended_conflict = link.conflicts.record_release(address, &received.from.sender);
            if has_ended_conflict {
                // Clients may have gone to the other holder, so `poll_conflicts` has the address announced.
                self.regained.push(address);
            }
        }
    }

    /// Passes a beacon to the pair rule, if it comes from the partner's node address.
    fn hear_partner(
        &mut self,
        now: Instant,
        received: &Received<'_>,
        own: &Sender,
        times: Times,
        leases: &Leases,
    ) {
        let from = &received.from;
        let Some(partner) = &mut self.partner else { return };
        if partner.address != from.sender.address {
            return;
        }
        let Some(link) = self.links.get_mut(received.interface) else { return };

        // While a pair begins or ends, its other node follows other rules, and counts as a rival.
        let is_rival = received.relation == Relation::Rival;
        if !is_rival {
            partner.hear_beacon(now, own, from);
            if received.marks.iter().any(|(_, mark)| matches!(mark, Mark::Held(_))) {
                partner.record_holder(now, from);
            }
        }
        // Any beacon from that address ends the partner's silence.
        partner.rule.hear_beacon();

        let heard = Heard { grant: from.grant, is_mutual: from.flags.contains(Flags::HEARS_PARTNER) };
        let situation = partner.situation(now, times, leases);
        for &(address, mark) in &received.marks {
            // What such a rival wants is blocked all the same.
            if !is_rival || mark == Mark::Wanted {
                let reply = partner.rule.hear_mark(now, address, mark, heard, &situation);
                link.is_urgent |= reply == Reply::AtOnce;
            }
        }
    }

    /// Takes in what a rival holds or wants, and yields the addresses for which it outranks this node.
    #[inline(never)]
    fn hear_rival(
        &mut self,
        cx: &mut Context<'_>,
        received: &Received<'_>,
        own: &Sender,
        parts: &Parts<'_>,
        quorum: &Quorum,
    ) {
        let Some(link) = self.links.get_mut(received.interface) else { return };
        let now = cx.now;
        let from = &received.from;
        // If this is a former partner, it still runs under its old list, and the status has to warn of it.
        if from.sender.is_quorum_alone() && from.sender.founded == own.founded {
            self.former.record_old_list_beacon(now, from.sender.address);
        }

        let mut yielded = Vec::new();
        for &(address, mark) in &received.marks {
            let is_served_here = quorum.leases().serves(address);
            if mark == Mark::Wanted {
                // A former partner acquires the address after its notice, and may not hear of a new holder in time.
                if received.is_binding && own.needs_majority && !is_served_here {
                    self.rivals.record_claim(now, address, from.sender, from.grant, Weight::Binding);
                }
                self.rivals.renew_claim(now, address, &from.sender, from.grant);
            }

            let Mark::Held(age) = mark else { continue };
            // `Advisory` counts only if this cluster has not held the address lately. `Binding` also prevents a takeover, and
            // `Prevailing` makes this node release the address.
            let mut weight = Weight::Advisory;
            if is_served_here {
                let own_age = self.held_since.get(&address).map_or(Duration::ZERO, |since| now.since(*since));
                let own_hold = OwnHold { sender: own, age: own_age };
                let outcome =
                    link.conflicts.record_hold(now, address, own_hold, OtherHold { header: from, age });
                if outcome == Outcome::Yield && !parts.settings.plants.has(Plant::OutrankedHolderStays) {
                    yielded.push(address);
                    weight = Weight::Prevailing;
                }
            } else if received.is_binding {
                weight = Weight::Binding;
            }
            self.rivals.record_claim(now, address, from.sender, from.grant, weight);
        }

        if !yielded.is_empty() {
            cx.notice(Notice::Yielding { addresses: yielded, at: from.sender.address });
        }
    }
}

/// The longest time for which one beacon may block an address.
fn grant_limit(parts: &Parts<'_>, leases: &Leases) -> Duration {
    if parts.settings.plants.has(Plant::BeaconGrantIsCut) {
        with_drift(leases.longest_grant())
    } else {
        GRANT_MAX
    }
}

/// Whether this node may serve an address on an interface, or still answers for it there.
fn is_on_link(address: IpAddr, interface: &String, parts: &Parts<'_>, quorum: &Quorum) -> bool {
    match parts.local.configured(address) {
        Some(config) => config.interfaces.contains(interface),
        // An address that a reload has removed may be on any link, until it has left.
        None => may_answer_for(address, parts, quorum),
    }
}

/// Whether this host is entitled to answer for an address, because it serves it or is still releasing it.
fn may_answer_for(address: IpAddr, parts: &Parts<'_>, quorum: &Quorum) -> bool {
    parts.addresses.state(address, quorum).may_answer()
}

/// Whether a listed node still acts as one of a pair, although this node needs a majority. After this node has restarted,
/// only beacons show that.
fn has_missed_end_of_pair(own: &Sender, sender: &Sender, parts: &Parts<'_>) -> bool {
    // `heard` is when its last heartbeat under this node's list arrived.
    sender.is_paired
        && own.needs_majority
        && is_same_cluster(own, sender)
        && parts.peers.get(sender.address).is_some_and(|peer| peer.heard.is_none())
}
