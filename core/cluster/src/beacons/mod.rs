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
//! This file holds the state, feeds it from the other parts of the node, and sends the beacons. With each input the node
//! calls [`Beacons::confirm`] first, then [`Beacons::follow`] before it computes its offers, and [`Beacons::send`] last.
//! In a pair each heartbeat is thus accompanied by beacons, and its renewal extends the fence only once they have left.
//!
//! 5,000 adjacent addresses take 5 frames; if each is in another /24 they take 30, or 74 if their ages differ too. With
//! 5,000 adjacent addresses a holder sends 5 frames a second, and 60 in a pair. Changes and answers add at most 500 a
//! second on each link.
//!
//! # Terms, and state of other files
//!
//! - A *pair* is a cluster of two voters, either of which may serve alone. Each is the other's *partner*. They are *apart*
//!   once heartbeats have failed for a *grant*, the longest time for which a node may serve without renewing its lease.
//! - The *fence* silences this node's addresses when its lease ends. An *incarnation* ends with the lease.
//! - `Leases` has the lease and the `Lists` that heartbeats report: `holds` (assigned), `coming` (assigned, but not served
//!   yet), `leaving` (being removed), and this node's rank for each address, which is its *offer*.
//! - `Quorum` owns the leases and the node list. `Changed` tells the node what to compute again.
//! - A `Plant` is a bug that a test switches on. In production `plants.has(..)` is false.
//!
//! The callers are in `node/`: `inputs.rs`, `settle.rs`, `receiving.rs` and `sending.rs`. Most submodules add methods to
//! `Beacons`, and share its private fields.

mod conflicts;
mod dead_ports;
mod demotions;
mod former_partners;
pub(crate) mod frame;
mod isolation;
mod last_held;
mod link;
mod link_reports;
mod lost_heartbeats;
mod missed_peers;
pub(crate) mod pair_rule;
mod pair_slot;
mod pairing;
mod partner;
mod probation;
mod probe_reports;
mod probing;
mod receiving;
mod rivals;
mod senders;
mod status;
mod track_record;
mod witnesses;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::lists::{Lists, digest};
use standin_leases::message::Report;
use standin_leases::ranks::Rank;
use standin_leases::{Leases, Mode, Plant};

use self::dead_ports::DeadPorts;
use self::former_partners::FormerPartners;
use self::frame::{Echoes, Flags, Header, Mark, Sender, Stamp};
use self::isolation::Isolation;
use self::link::{Link, Occasion};
use self::link_reports::LinkReports;
use self::pair_rule::{PairRule, Times};
use self::partner::{Heartbeat, Partner};
use self::probing::Reachability;
use self::rivals::Rivals;
use self::senders::{Senders, is_same_cluster};
use self::track_record::TrackRecord;
use crate::addresses::Addresses;
use crate::addresses::life_cycle::AddressState;
use crate::addresses::local::LocalAddresses;
use crate::api::config::AddressConfig;
use crate::api::host::Job;
use crate::api::startup::Startup;
use crate::changes::Changed;
use crate::context::Context;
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

/// The state of other parts when it was last followed. `None` makes [`Beacons::follow`] read that part again.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Followed {
    /// The revision of the guarded addresses.
    config: Option<u64>,
    /// A digest of the addresses and their interfaces.
    places: Option<u64>,
    /// The revision of the interfaces' states.
    links: Option<u64>,
    /// The interfaces that had a carrier, each with whether it also had no problem.
    working: BTreeMap<String, bool>,
    /// How this node's beacons described it.
    sender: Option<Sender>,
    incarnation: u64,
    /// [`Leases::offers_changed`].
    offers: u64,
    /// [`Leases::lists_revision`].
    lists: Option<(u64, u64)>,
    /// The number of this node's last heartbeat.
    heartbeat: u64,
    /// How many conflicts and former partners the status shows.
    #[cfg_attr(feature = "serde", serde(default))]
    warnings: usize,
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
    followed: Followed,
    /// The marks may have changed, so the frames have to be packed again.
    frames_outdated: bool,
    /// What this cluster's nodes hold may have changed, so `rivals` has to decide again.
    #[cfg_attr(feature = "serde", serde(default))]
    holders_outdated: bool,
    /// When a link or the partner needs the next input.
    due: Instant,
    /// [`Sender::daemon`].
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
        Self {
            // On the wire, 0 means that the daemon is unknown.
            daemon: digest(format!("{} {incarnation}", startup.address).as_bytes()).max(1),
            track_record: TrackRecord::new(startup),
            ..Self::default()
        }
    }

    /// In a pair, ends the lease if the beacons of its last renewal may have left too late. To be called before each input.
    pub(crate) fn confirm(&mut self, now: Instant, quorum: &mut Quorum) {
        if let Some(partner) = &mut self.partner
            && let Some(end) = partner.rule.confirm(now)
        {
            quorum.end_lease(now, end);
        }
    }

    /// Notes how `late` this node runs, and the `gap` since its last input. To be called before each input.
    pub(crate) fn record_stall(&mut self, now: Instant, late: Duration, gap: Duration, parts: &Parts<'_>) {
        for link in self.links.values_mut() {
            link.record_stall(now, late);
        }
        if let Some(partner) = &mut self.partner {
            partner.record_gap(now, gap, parts);
        }
    }

    /// Follows the configuration, the interfaces, the node list and the lease. To be called before offers are computed.
    pub(crate) fn follow(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>, quorum: &Quorum) -> Changed {
        let now = cx.now;
        let leases = quorum.leases();

        // The order matters: a step resets entries of `followed`, so that the later steps run again. A new partner forces
        // `configure`, and that forces `follow_interfaces` and `follow_lists`.
        self.follow_partner(now, parts, quorum);
        let has_new_config = update(&mut self.followed.config, Some(parts.local.guarded_revision()));
        if has_new_config || self.misses_link(parts) {
            self.configure(cx, parts);
        }
        if update(&mut self.followed.links, Some(parts.local.link_revision())) {
            self.follow_interfaces(now, parts);
        }

        let own = self.header(now, parts, quorum).sender;
        if self.followed.sender != Some(own) {
            self.follow_former_partners(now, own.address, parts, quorum);
            self.follow_sender(now, &own, parts);
        }

        self.follow_lease(now, parts, leases);
        if update(&mut self.followed.lists, Some(leases.lists_revision())) {
            self.follow_lists(now, own.address, parts, quorum);
        }
        let has_new_offers = update(&mut self.followed.offers, leases.offers_changed());
        if has_new_offers || self.holders_outdated {
            self.holders_outdated = false;
            self.rivals.invalidate();
        }

        if self.rivals.is_due(now) { self.poll_rivals(cx, &own, parts, quorum) } else { Changed::NOTHING }
    }

    /// Begins or ends a pair, as the node list requires.
    fn follow_partner(&mut self, now: Instant, parts: &Parts<'_>, quorum: &Quorum) {
        let entry = quorum.leases().partner().and_then(|member| quorum.membership().list().get(member));
        let address = entry.map(|entry| entry.address);
        if address == self.partner_address() {
            return;
        }

        if let Some(former) = &self.partner {
            former.leave_blocks_to(now, &mut self.rivals);
        }
        let own_address = parts.settings.endpoint.ip();
        self.partner = address.map(|address| Partner::new(own_address, address, parts.settings.plants));

        // A new pair rule has to get its addresses, and to listen for them.
        self.followed.config = None;
        self.followed.places = None;
    }

    /// Asks for the addresses again if a change of voters may have left a holder behind.
    fn follow_former_partners(
        &mut self,
        now: Instant,
        own_address: IpAddr,
        parts: &Parts<'_>,
        quorum: &Quorum,
    ) {
        let plants = parts.settings.plants;
        if !plants.has(Plant::FormerPartnerIsIgnored) {
            let has_left_node_behind = self.former.follow(now, own_address, quorum.membership());
            if has_left_node_behind {
                self.rivals.reopen(now);
            }
        }

        if !plants.has(Plant::RestoredPairIgnoresLeases) {
            let has_demoted_voters = self.former.follow_majority(now, quorum.membership());
            if has_demoted_voters {
                // A demoted voter counts as a member until its heartbeats time out, and may renew its lease until then. So
                // the wait is one grant for the timeout, and one for that lease.
                self.rivals.reopen_for(now, parts.pace.timing().grant().times(2));
            }
        }
    }

    /// Follows a change in how this node's beacons describe it, such as a new node list or cluster.
    fn follow_sender(&mut self, now: Instant, own: &Sender, parts: &Parts<'_>) {
        let Some(before) = self.followed.sender.replace(*own) else { return };

        // A majority states no ages.
        self.frames_outdated |= before.needs_majority != own.needs_majority;

        // The first committed list only gives the cluster its identity.
        let founded = if before.knows_cluster() { before.founded } else { own.founded };
        if !is_same_cluster(&Sender { founded, ..before }, own) {
            self.rivals.start_over(now);
        }
        self.rivals.invalidate();

        for link in self.links.values_mut() {
            // Forget the nodes that have left the node list.
            link.contacts.retain(|node, _| parts.peers.get(*node).is_some());
        }
    }

    /// Once the lease has ended, another host may have taken this node's addresses.
    fn follow_lease(&mut self, now: Instant, parts: &Parts<'_>, leases: &Leases) {
        if update(&mut self.followed.incarnation, leases.incarnation()) {
            self.listen(now, parts, |_| true);
            self.rivals.lease_ended(now, leases.mode());
        } else if leases.lease_end().is_some_and(|end| end <= now) {
            // After a stall, answers may be waiting unread, and a single voter gets its next lease within this input.
            self.rivals.lease_ended(now, leases.mode());
        }
    }

    /// Follows a change in what this node holds, releases or offers.
    fn follow_lists(&mut self, now: Instant, own_address: IpAddr, parts: &Parts<'_>, quorum: &Quorum) {
        if let Some(partner) = &mut self.partner {
            let leases = quorum.leases();
            let lists = leases.lists();
            let outweighed = parts.criteria.outweighed(&lists, [own_address, partner.address]);
            partner.rule.follow_weights(&outweighed);
            partner.rule.follow(
                now,
                &lists,
                |address| leases.is_admitted(address),
                |address| parts.addresses.state(address, quorum) == AddressState::Leaving,
            );
        }

        self.rivals.invalidate();
        self.frames_outdated = true;
    }

    /// Decides which addresses this node leaves to rivals.
    fn poll_rivals(
        &mut self,
        cx: &mut Context<'_>,
        own: &Sender,
        parts: &Parts<'_>,
        quorum: &Quorum,
    ) -> Changed {
        // After a reload the first link may still be opening, and the leader would act on an offer at once. So a link
        // that is opening counts too. A node whose partner is down needs none of that, because it listens first.
        let listens_first = self
            .partner_address()
            .is_some_and(|address| !parts.peers.get(address).is_some_and(|peer| peer.up));
        let may_acquire = !listens_first && quorum.leases().lease_end().is_some();
        let can_ask = !self.links.is_empty() || (may_acquire && self.expects_link());

        let senders =
            Senders { own, partner: self.partner.as_ref(), former: &self.former, peers: parts.peers };
        let has_changed = self.rivals.poll(cx, &senders, can_ask, quorum);
        if let Some(partner) = &mut self.partner {
            partner.rule.follow_rivals(self.rivals.barred());
        }

        self.frames_outdated |= has_changed;
        Changed::OFFERS.and(Changed::STATUS).when(has_changed)
    }

    /// Whether some link is open, or is still being opened.
    fn expects_link(&self) -> bool {
        self.failures.len() < self.requested.len()
    }

    /// Forgets the conflicts that have ended. Returns the addresses to announce, since clients may have gone to the other holder.
    pub(crate) fn poll_conflicts(&mut self, now: Instant, quorum: &Quorum) -> (Vec<IpAddr>, Changed) {
        let mut warnings = self.former.running(now).count();
        for link in self.links.values_mut().filter(|link| !link.conflicts.is_empty()) {
            self.regained.extend(link.conflicts.expire(now, |address| quorum.leases().serves(address)));
            warnings += link.conflicts.iter().count();
        }

        let has_new_warnings = update(&mut self.followed.warnings, warnings);
        (core::mem::take(&mut self.regained), Changed::STATUS.when(has_new_warnings))
    }

    /// Whether a host that is not this node's partner holds an address, and this node has to leave it there.
    pub(crate) fn is_barred(&self, address: IpAddr) -> bool {
        self.rivals.barred().contains(&address)
    }

    /// Passes the configured addresses and their interfaces on to everything that uses beacons. It also makes `follow` read
    /// the interfaces and the lists again.
    #[inline(never)]
    fn configure(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>) {
        self.request_links(cx, parts);

        let config = &parts.settings.config;
        let served: Vec<_> = config.addresses_for(parts.settings.endpoint.ip()).collect();
        self.rivals.configure(cx.now, &served);
        self.ports.configure(config, &served);
        self.track_record.configure(self.partner_address(), parts);
        self.reachability.configure(&config.hooks, &served);

        if let Some(partner) = &mut self.partner {
            partner.rule.configure(guarded_groups(parts.local));

            // This node has not heard what the partner says of a new address, or on a new interface.
            let places: Vec<_> = served.iter().map(|config| (config.address, &config.interfaces)).collect();
            if update(&mut self.followed.places, Some(digest(format!("{places:?}").as_bytes()))) {
                self.listen(cx.now, parts, |_| true);
            }
        }

        self.followed.links = None;
        self.followed.lists = None;
    }

    /// Asks the host to open the interfaces that need beacons, if they have changed.
    fn request_links(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>) {
        let config = &parts.settings.config;
        let mut names = BTreeSet::new();
        if config.beacons {
            names.extend(parts.local.interfaces().into_iter().map(|interface| interface.name));
            // A witness has no virtual IP whose interface it could use.
            if config.only_votes(parts.settings.endpoint.ip()) {
                names.extend(config.addresses.iter().flat_map(|address| &address.interfaces).cloned());
                names.extend(witnesses::node_interfaces(parts).map(String::from));
            }
        }

        if update(&mut self.requested, names.into_iter().collect()) {
            cx.run(Job::OpenBeacons { interfaces: self.requested.clone() });
            self.links.retain(|name, _| self.requested.contains(name));
            self.failures.retain(|name, _| self.requested.contains(name));
        }
    }

    /// Follows which interfaces have a carrier, and which have a problem.
    #[inline(never)]
    fn follow_interfaces(&mut self, now: Instant, parts: &Parts<'_>) {
        let with_carrier = parts.local.interfaces().into_iter().filter(|interface| interface.up);
        let working: BTreeMap<String, bool> =
            with_carrier.map(|interface| (interface.name, interface.problem.is_none())).collect();
        for (name, link) in &mut self.links {
            link.follow_carrier(working.contains_key(name));
        }

        // The order is: no carrier (`None`), a problem (`Some(false)`), no problem (`Some(true)`).
        let before = &self.followed.working;
        let recovered: Vec<&String> =
            working.keys().filter(|name| working.get(*name) > before.get(*name)).collect();
        if !recovered.is_empty() {
            self.interfaces_recovered(now, &recovered, parts);
        }

        if let Some(partner) = &mut self.partner {
            partner.rule.follow_carriers(|address| {
                let Some(config) = parts.local.configured(address) else { return false };
                !config.interfaces.iter().any(|name| working.contains_key(name))
            });
        }
        self.followed.working = working;
    }

    /// This node has missed the beacons on the `recovered` interfaces, so it listens and asks before it acquires anything.
    fn interfaces_recovered(&mut self, now: Instant, recovered: &[&String], parts: &Parts<'_>) {
        self.listen(now, parts, |address| {
            let Some(config) = parts.local.configured(address) else { return false };
            config.interfaces.iter().any(|name| recovered.contains(&name))
        });
        self.rivals.ask(now);

        for link in self.links.values_mut() {
            if recovered.contains(&&link.name) {
                link.problem_ended();
            }
        }
    }

    /// In a pair, treats the affected addresses as the partner's until its beacons must have arrived.
    #[inline(never)]
    fn listen(&mut self, now: Instant, parts: &Parts<'_>, is_affected: impl Fn(IpAddr) -> bool) {
        if let Some(partner) = &mut self.partner {
            partner.rule.listen(now + partner.listening_time(parts), is_affected);
        }
    }

    /// The host reports on which interfaces it sends and receives beacons.
    pub(crate) fn opened(&mut self, mut results: BTreeMap<String, Result<(), String>>) -> Changed {
        // The report may answer an earlier request.
        results.retain(|name, _| self.requested.contains(name));
        self.links.retain(|name, _| results.get(name) == Some(&Ok(())));
        self.failures.clear();

        for (name, result) in results {
            if let Err(reason) = result {
                self.failures.insert(name, reason);
            } else if !self.links.contains_key(&name) {
                // This makes the new link count as recovered, so that this node listens on it first.
                self.followed.working.remove(&name);
                self.links.insert(name.clone(), Link::new(name));
            }
        }

        self.followed.links = None;
        self.followed.lists = None;
        Changed::STATUS
    }

    /// Broadcasts at once: other nodes send their beacons to the MAC address that they have last heard from.
    pub(crate) fn mac_changed(&mut self, interface: &str) {
        if let Some(link) = self.links.get_mut(interface) {
            link.pinged = None;
        }
    }

    /// Takes in a peer's newest heartbeat: its number, its report and its tagged fields.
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
        self.holders_outdated |= self.former.caught_up(from);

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
        if self.expects_link() {
            self.ports.put_field(fields);
        }
        if let Some(partner) = &self.partner {
            partner.put_fields(self.daemon, fields);
        }
    }

    /// A peer's addresses have changed, or this node has got the lease that it needs to trust them.
    pub(crate) const fn holders_changed(&mut self) {
        self.holders_outdated = true;
    }

    /// Addresses may have become leftovers, which the lists of heartbeats do not show.
    pub(crate) const fn leftovers_changed(&mut self) {
        self.followed.lists = None;
    }

    /// Sends the beacons that are due. To be called last with each input.
    pub(crate) fn send(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>, quorum: &Quorum) {
        let now = cx.now;
        let leases = quorum.leases();
        let times = self.times(parts);

        // The last heartbeat of this input may have reported other lists than those that were followed.
        let is_outdated = self.frames_outdated || self.followed.lists != Some(leases.lists_revision());
        let has_new_frames = is_outdated && !self.links.is_empty();
        self.frames_outdated = false;
        if is_outdated {
            self.pack_frames(now, parts, quorum);
        }

        // In a pair, beacons must go with each heartbeat, so that the partner's block outlasts the renewed lease.
        let rule = self.partner.as_ref().map(|partner| &partner.rule);
        let has_sent_heartbeat = update(&mut self.followed.heartbeat, leases.heartbeat_number());
        let gives_notice = rule.is_some_and(PairRule::gives_notice);
        let is_required = rule.is_some() && (has_sent_heartbeat || (has_new_frames && gives_notice));

        // While a pair's heartbeats do not pass, its beacons carry the reports on gateways.
        let is_together = rule.is_some_and(|rule| rule.is_echoed(now, &times));
        let gateways = if rule.is_some() && !is_together { self.gateway_reports(now) } else { Vec::new() };

        let occasion = Occasion {
            gateways: &gateways,
            is_required,
            every: if gives_notice { Some(times.repeat) } else { self.rivals.urgency(now) },
            spacing: times.repeat,
            partner: self.partner_address(),
            is_together,
            plants: parts.settings.plants,
        };
        self.poll_links(cx, occasion, parts, quorum);

        if let Some(partner) = &mut self.partner {
            if is_required && !self.links.is_empty() {
                partner.rule.sending(now, leases.lease_end());
            }
            self.due = self.due.min(partner.next_deadline(times.repeat));
        }
    }

    /// Lets each link send what is due, and notes when the first one is due again.
    fn poll_links(
        &mut self,
        cx: &mut Context<'_>,
        occasion: Occasion<'_>,
        parts: &Parts<'_>,
        quorum: &Quorum,
    ) {
        let now = cx.now;
        let partner = self.partner.as_ref();

        self.due = Instant::NEVER;
        for link in self.links.values_mut() {
            if link.is_up {
                let due = link.poll(cx, || header(now, self.daemon, partner, parts, quorum), occasion);
                self.due = self.due.min(due);
            } else {
                link.poll_silently(now);
            }
        }
    }

    /// Gives each link the frames with this node's current marks.
    #[inline(never)]
    fn pack_frames(&mut self, now: Instant, parts: &Parts<'_>, quorum: &Quorum) {
        // In a pair the rule gives each group one age, and a majority states none.
        if quorum.mode() == Mode::Single {
            self.align_group_ages();
        }
        if self.links.is_empty() {
            return;
        }

        let lists = quorum.leases().lists();
        let mut marks: Vec<_> = if let Some(partner) = &self.partner {
            partner.rule.marks().collect()
        } else {
            let listed = lists.holds.iter().chain(&lists.leaving);
            listed
                .filter_map(|&address| Some((self.unpaired_mark(now, address, parts, quorum)?, address)))
                .collect()
        };

        // An address that is not served yet blocks like any other, but has no age, and so counts as no move.
        // `Held(Instant::NEVER)` is sent as an age of zero.
        for (mark, address) in &mut marks {
            if age_origin(*mark).is_some() && lists.coming.contains(address) {
                *mark = Mark::Held(Instant::NEVER);
            }
        }
        self.held_since =
            marks.iter().filter_map(|&(mark, address)| Some((address, age_origin(mark)?))).collect();
        marks.extend(self.rivals.asked().map(|address| (Mark::Asked, address)));

        let mut by_link: BTreeMap<&String, Vec<_>> = BTreeMap::new();
        for (mark, address) in marks {
            // An address that a reload has removed may have been on any link.
            let names = parts.local.configured(address).map_or(&self.requested, |config| &config.interfaces);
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
            AddressState::Open => Some(Mark::Held(match quorum.mode() {
                // A majority wins or stays whatever the ages.
                Mode::Majority => Instant::NEVER,
                Mode::Single | Mode::Pair => self.held_since.get(&address).copied().unwrap_or(now),
            })),
            // The address still answers. But if a rival holds it too, that rival must not yield to this node.
            AddressState::Leaving if !self.is_barred(address) => Some(Mark::Held(Instant::NEVER)),
            AddressState::Leaving
            | AddressState::Absent
            | AddressState::Wanted
            | AddressState::Suspended
            | AddressState::Leftover => None,
        }
    }

    /// Takes the addresses that another cluster may serve out of this node's offers.
    pub(crate) fn withhold(&self, lists: &mut Lists) {
        lists.lower(Rank::None, |_, address| self.rivals.withheld().contains(&address));
    }

    /// Whether this node may assign an address to itself without a report of its partner.
    pub(crate) fn may_hold_alone(&self, address: IpAddr) -> bool {
        self.partner.as_ref().is_none_or(|partner| partner.rule.may_hold(address))
    }

    /// Whether a pair's other node says that it hears this one, but has yet to show that by an echo.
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

    fn times(&self, parts: &Parts<'_>) -> Times {
        Times::of(parts.pace.timing(), !self.links.is_empty())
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
        founded: list.founded().unwrap_or(0),
        version: (list.version.term.number, list.version.number),
        is_paired: quorum.leases().partner().is_some(),
        needs_majority: quorum.mode() == Mode::Majority,
        has_partner: partner.is_some_and(|partner| partner.is_present(now)),
        daemon,
        pair: partner.map_or(0, Partner::pair_digest),
    };

    Header {
        sender,
        grant: parts.pace.timing().grant(),
        flags: partner.map_or(Flags::empty(), |partner| partner.demotions.flags()),
        sent: Stamp::of(now),
        echoes: Echoes::default(),
        gateways: &[],
    }
}

/// The time from which a mark's age counts, if it is held with an age.
fn age_origin(mark: Mark<Instant>) -> Option<Instant> {
    let Mark::Held(since) = mark else { return None };
    (since != Instant::NEVER).then_some(since)
}

/// Identifies addresses that move together.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum GroupKey<'a> {
    Named(&'a str),
    /// An address without a group moves alone.
    Alone(IpAddr),
}

impl<'a> GroupKey<'a> {
    fn of(config: &'a AddressConfig) -> Self {
        config.group.as_deref().map_or(Self::Alone(config.address), Self::Named)
    }
}

/// The addresses that the fence guards, by group. One that a reload has removed is a group of its own.
fn guarded_groups(local: &LocalAddresses) -> Vec<Vec<IpAddr>> {
    let mut groups: BTreeMap<GroupKey<'_>, Vec<IpAddr>> = BTreeMap::new();
    for address in local.guarded() {
        let key = local.configured(address).map_or(GroupKey::Alone(address), GroupKey::of);
        groups.entry(key).or_default().push(address);
    }
    groups.into_values().collect()
}

/// Stores a value, and returns whether it has changed.
fn update<T: PartialEq>(known: &mut T, value: T) -> bool {
    let has_changed = *known != value;
    *known = value;
    has_changed
}
