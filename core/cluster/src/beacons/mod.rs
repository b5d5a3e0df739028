//! Beacons: Ethernet frames on the clients' link, in which nodes say what they hold or want.
//!
//! A beacon lists addresses, each with a *mark*: held, wanted, asked for, or standby. Beacons have three uses:
//!
//! - They keep the two nodes of a pair from split brain when heartbeats fail (`pair_rule`, `partner`).
//! - They keep this node from addresses that a *rival* serves, which is a host that this node's leases do not bind
//!   (`rivals`), and they end `conflicts` between two holders.
//! - They are evidence for [`reachability`](crate::reachability): see `dead_ports`, `probing` and `probation`.
//!
//! They are unauthenticated, and missing ones block nothing.
//!
//! This file holds the state and the header of this node's beacons. With each input the node calls [`Beacons::confirm`]
//! first, then [`Beacons::follow`] (`following.rs`) before it computes its offers, and [`Beacons::send`] (`sending.rs`) last.
//! In a pair each heartbeat is thus accompanied by beacons, and its renewal extends the fence only once they have left.
//!
//! 5,000 adjacent addresses take 5 frames; if each is in another /24 they take 30, or 74 if their ages differ too. With
//! 5,000 adjacent addresses a holder sends 5 frames a second, and 60 in a pair. Changes and answers add at most 500 a
//! second on each link.
//!
//! # Terms
//!
//! - A *pair* is a cluster of two voters, either of which may serve alone. Each is the other's *partner*.
//! - A *grant* is the longest time for which a node may serve without renewing its lease. The *fence* silences this node's
//!   addresses when the lease ends.
//! - This node's *offers* are its rank for each address: how well it could serve it.
//! - `Quorum` owns the leases and the node list. `Changed` tells the node what to compute again.
//!
//! The callers are in `node/`. Most submodules add methods to `Beacons`, and their headers say which fields they own.
//! Recordings store the fields by name, so a new one needs `serde(default)`, and a renamed one `serde(alias)`.

mod conflicts;
mod dead_ports;
mod demotions;
mod following;
mod former_partners;
pub(crate) mod frame;
mod groups;
mod interfaces;
mod isolation;
mod last_held;
mod link;
mod link_reports;
mod lost_heartbeats;
mod marks;
mod missed_peers;
mod pair_conflict;
pub(crate) mod pair_rule;
mod pair_slot;
mod pair_times;
mod pairing;
mod partner;
mod probation;
mod probe_reports;
mod probing;
mod receiving;
mod rivals;
mod senders;
mod sending;
mod status;
mod track_record;
mod witnesses;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::Mode;
use standin_leases::lists::{Lists, digest};
use standin_leases::message::Report;
use standin_leases::ranks::Rank;

use self::dead_ports::DeadPorts;
use self::following::Followed;
use self::former_partners::FormerPartners;
use self::frame::{Echoes, Flags, Header, Sender, Stamp};
use self::isolation::Isolation;
use self::link::Link;
use self::link_reports::LinkReports;
use self::pair_times::Times;
use self::partner::{Heartbeat, Partner};
use self::probing::Reachability;
use self::rivals::Rivals;
use self::track_record::TrackRecord;
use crate::addresses::Addresses;
use crate::addresses::local::LocalAddresses;
use crate::api::startup::Startup;
use crate::changes::Changed;
use crate::health::criteria::Criteria;
use crate::quorum::Quorum;
use crate::quorum::timing::Pace;
use crate::reachability::gateway_reports;
use crate::settings::Settings;
use crate::transport::peers::Peers;
use crate::transport::{Transport, datagram};

/// The other parts of the node, which beacons only read. The node's macro `beacon_parts!` fills this in.
pub(crate) struct Parts<'a> {
    pub(crate) settings: &'a Settings,
    /// What the other nodes' heartbeats have shown.
    pub(crate) peers: &'a Peers,
    pub(crate) transport: &'a Transport,
    /// Has chosen the `Timing` that this node uses: the lengths of its lease, grant and heartbeat interval.
    pub(crate) pace: &'a Pace,
    /// This host's interfaces, and the virtual IPs that it may serve on them.
    pub(crate) local: &'a LocalAddresses,
    /// Knows how far each virtual IP has been added or removed.
    pub(crate) addresses: &'a Addresses,
    /// Knows which addresses failed weighted checks would cost a node.
    pub(crate) criteria: &'a Criteria,
    /// The cluster is paused for maintenance.
    pub(crate) is_paused: bool,
    /// A graceful shutdown has begun.
    pub(crate) is_stopping: bool,
    pub(crate) runs_hooks: bool,
}

/// This node's beacons, and what those of others have shown.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Beacons {
    /// The interfaces that the host was asked to open.
    requested: Vec<String>,
    /// The interfaces that the host has opened.
    links: SortedMap<String, Link>,
    /// Why the host could not open the others.
    failures: BTreeMap<String, String>,
    /// The other node, if this one is in a pair.
    partner: Option<Partner>,
    /// Which addresses this node asks for, or leaves to other clusters.
    rivals: Rivals,
    /// The peers that pings no longer reach, and the peers' reports of the same.
    ports: DeadPorts,
    /// The schedule of the gateway probes.
    #[cfg_attr(feature = "serde", serde(default))]
    reachability: Reachability,
    /// What the peers' status shows of this node's links.
    #[cfg_attr(feature = "serde", serde(default))]
    reports: LinkReports,
    /// The promotions that wait because this host may be cut off.
    #[cfg_attr(feature = "serde", serde(default))]
    isolation: Isolation,
    /// The rest of the node, as it was when the beacons last followed it.
    followed: Followed,
    /// The marks may have changed, so the frames have to be packed again.
    frames_outdated: bool,
    /// What this cluster's nodes hold may have changed, so `rivals` has to decide again.
    #[cfg_attr(feature = "serde", serde(default))]
    holders_outdated: bool,
    /// When a link or the partner needs the next input.
    due: Instant,
    /// The number by which beacons tell this daemon from all others, also from that of a cloned host.
    #[cfg_attr(feature = "serde", serde(default))]
    daemon: u64,
    /// The nodes that may still serve under an earlier node list.
    #[cfg_attr(feature = "serde", serde(default))]
    former: FormerPartners,
    /// What the ages in this node's beacons count from.
    #[cfg_attr(feature = "serde", serde(default))]
    held_since: SortedMap<IpAddr, Instant>,
    /// The addresses whose other holder has given up, and that have not been announced since.
    #[cfg_attr(feature = "serde", serde(default))]
    regained: Vec<IpAddr>,
    /// On which interfaces the partner's beacons have ever arrived.
    #[cfg_attr(feature = "serde", serde(default))]
    track_record: TrackRecord,
}

impl Beacons {
    /// The beacons of the daemon that has started with this incarnation.
    pub(crate) fn new(startup: &Startup, incarnation: u64) -> Self {
        let daemon = digest(format!("{} {incarnation}", startup.address).as_bytes());
        Self {
            daemon: daemon.max(Sender::UNKNOWN_DAEMON + 1),
            track_record: TrackRecord::new(startup),
            ..Self::default()
        }
    }

    /// In a pair, ends the lease if the beacons of its last renewal may have left too late. To be called before each input.
    pub(crate) fn confirm(&mut self, now: Instant, quorum: &mut Quorum) {
        if let Some(partner) = &mut self.partner
            && let Some(fence_closed) = partner.rule.confirm(now)
        {
            quorum.end_lease(now, fence_closed);
        }
    }

    /// Notes how `late` this node runs, and the `gap` since its last input. To be called before each input.
    pub(crate) fn record_stall(&mut self, now: Instant, late: Duration, gap: Duration, parts: &Parts<'_>) {
        for link in self.links.values_mut() {
            link.record_stall(now, late);
        }
        if let Some(partner) = &mut self.partner {
            partner.listen_if_stalled(now, gap, parts);
        }
    }

    /// Forgets the conflicts that have ended. Returns the addresses to announce, since clients may have gone to the other holder.
    pub(crate) fn poll_conflicts(&mut self, now: Instant, quorum: &Quorum) -> (Vec<IpAddr>, Changed) {
        let mut warnings = self.former.running_old_list(now).count();
        for link in self.links.values_mut().filter(|link| !link.conflicts.is_empty()) {
            let regained = link.conflicts.expire(now, |address| quorum.leases().serves(address));
            self.regained.extend(regained);
            warnings += link.conflicts.contested().count();
        }

        let has_count_changed = update(&mut self.followed.warnings, warnings);
        let to_announce = core::mem::take(&mut self.regained);
        (to_announce, Changed::STATUS.when(has_count_changed))
    }

    /// Whether a host that is not this node's partner holds an address, and this node has to leave it there.
    pub(crate) fn is_barred(&self, address: IpAddr) -> bool {
        self.rivals.barred().contains(&address)
    }

    /// Whether any address [is barred](Self::is_barred).
    pub(crate) fn has_barred_address(&self) -> bool {
        !self.rivals.barred().is_empty()
    }

    /// In a pair, treats the affected addresses as the partner's until its beacons must have arrived.
    #[inline(never)]
    fn listen(&mut self, now: Instant, parts: &Parts<'_>, is_affected: impl Fn(IpAddr) -> bool) {
        if let Some(partner) = &mut self.partner {
            partner.rule.listen(now + partner.listening_time(parts), is_affected);
        }
    }

    /// Broadcasts at once: other nodes send their beacons to the MAC address that they have last heard from.
    pub(crate) fn mac_changed(&mut self, interface: &str) {
        if let Some(link) = self.links.get_mut(interface) {
            link.make_broadcast_due();
        }
    }

    /// Takes in a peer's newest heartbeat: its number, its report on leases, and the tagged fields that follow the report.
    pub(crate) fn heartbeat(
        &mut self,
        now: Instant,
        from: IpAddr,
        (number, report, fields): (u64, &Report, &[u8]),
        parts: &Parts<'_>,
        quorum: &mut Quorum,
    ) {
        self.ports.heartbeat_received(from, fields, quorum.me());
        self.gateway_fields_received(now, from, fields, parts);

        // A heartbeat shows that its sender uses this node's list, so it no longer serves under an earlier one.
        let was_former_partner = self.former.remove(from);
        self.holders_outdated |= was_former_partner;

        let times = self.times(parts);
        if let Some(partner) = &mut self.partner
            && partner.address == from
            && let Some(peer) = parts.peers.get(from)
        {
            partner.hear_heartbeat(
                now,
                &Heartbeat { number, report, fields },
                peer,
                &times,
                quorum.leases_mut(),
            );
        }
    }

    /// Appends the tagged fields of a heartbeat that concern beacons and gateways.
    pub(crate) fn put_fields(&self, now: Instant, fields: &mut Vec<u8>) {
        let reports = self.gateway_reports(now);
        if !reports.is_empty() {
            datagram::put_field(fields, gateway_reports::TAG, &reports);
        }
        // Even an empty field promises replies to pings, so a node without beacons must leave it out.
        if self.expects_link() {
            self.ports.put_field(fields);
        }
        if let Some(partner) = &self.partner {
            partner.put_fields(self.daemon, fields);
        }
    }

    /// Takes the addresses that another cluster may serve out of this node's offers.
    pub(crate) fn withhold(&self, lists: &mut Lists) {
        let withheld = self.rivals.withheld();
        lists.lower(Rank::None, |_, address| withheld.contains(&address));
    }

    /// Whether this node may assign an address to itself without a report of its partner.
    pub(crate) fn may_hold_alone(&self, address: IpAddr) -> bool {
        self.partner.as_ref().is_none_or(|partner| partner.rule.may_hold(address))
    }

    /// Whether a pair's other node says that it hears this one, but has yet to show that by echoing one of its heartbeats.
    /// Meanwhile `placement/assignment.rs` hands over no address by choice.
    pub(crate) fn doubts_partner(&self, now: Instant) -> bool {
        self.partner.as_ref().and_then(|partner| partner.doubted_until).is_some_and(|until| now < until)
    }

    /// When the fence has to close, given the end of the lease. In a pair, a renewal counts only once its beacons have left.
    pub(crate) fn fence_end(&self, lease_end: Instant) -> Instant {
        let confirmed_end = self.partner.as_ref().and_then(|partner| partner.rule.fence_end());
        confirmed_end.map_or(lease_end, |end| end.min(lease_end))
    }

    pub(crate) fn next_deadline(&self) -> Instant {
        self.due
            .min(self.rivals.next_deadline())
            .min(self.ports.next_deadline())
            .min(self.reachability.next_deadline())
            .min(self.isolation.next_deadline())
    }

    /// The header of a beacon that asks for replies.
    pub(crate) fn ping(&self, now: Instant, parts: &Parts<'_>, quorum: &Quorum) -> Header<'static> {
        let header = self.header(now, parts, quorum);
        Header { flags: header.flags | Flags::PING, ..header }
    }

    fn header(&self, now: Instant, parts: &Parts<'_>, quorum: &Quorum) -> Header<'static> {
        header(now, self.daemon, self.partner.as_ref(), parts, quorum)
    }

    fn partner_address(&self) -> Option<IpAddr> {
        self.partner.as_ref().map(|partner| partner.address)
    }

    /// The intervals of the pair rule. Without a link, a takeover is not announced by beacons first.
    fn times(&self, parts: &Parts<'_>) -> Times {
        let timing = parts.pace.timing();
        if self.links.is_empty() { Times::without_beacons(timing) } else { Times::with_beacons(timing) }
    }
}

/// The header of this node's beacons. It borrows only the partner, so that a link can call for it while it is polled.
#[inline(always)]
fn header(
    now: Instant,
    daemon: u64,
    partner: Option<&Partner>,
    parts: &Parts<'_>,
    quorum: &Quorum,
) -> Header<'static> {
    let list = quorum.membership().list();
    let sender = Sender {
        address: parts.settings.endpoint.ip(),
        list_name: quorum.list_name(),
        founded: list.founded().unwrap_or(Sender::UNKNOWN_FOUNDING),
        version: (list.version.term.number, list.version.number),
        is_paired: quorum.leases().partner().is_some(),
        needs_majority: quorum.mode() == Mode::Majority,
        has_partner: partner.is_some_and(|partner| partner.is_present(now)),
        daemon,
        pair: partner.map_or(Sender::UNKNOWN_PAIR, Partner::pair_digest),
    };

    Header {
        sender,
        grant: parts.pace.timing().grant(),
        flags: partner.map_or(Flags::empty(), |partner| partner.demotions.flags()),
        sent: Stamp::at(now),
        // A link fills these two in when it sends its round.
        echoes: Echoes::default(),
        gateways: &[],
    }
}

/// Stores a value, and returns whether it has changed.
fn update<T: PartialEq>(known: &mut T, value: T) -> bool {
    let has_changed = *known != value;
    *known = value;
    has_changed
}
