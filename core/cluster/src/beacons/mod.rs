//! Beacons: Ethernet frames on the clients' link, in which nodes say what they hold or want.
//!
//! They keep a pair from split brain (`pair_rule`, `partner`) and a second cluster from served addresses (`rivals`), and end
//! `conflicts` between two holders. They are also evidence for [`reachability`](crate::reachability): see `dead_ports`,
//! `probing` and `probation`.
//! They are unauthenticated, and missing ones block nothing.
//!
//! 5,000 adjacent addresses take 5 frames; if each is in another /24 they take 30, or 74 if their ages differ too. With
//! 5,000 adjacent addresses a holder sends 5 frames a second, and 60 in a pair. Changes and answers add at most 500 a
//! second on each link.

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
pub(crate) mod pair_rule;
mod pair_slot;
mod pairing;
mod partner;
mod probation;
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
use standin_leases::{Mode, Plant};

use self::dead_ports::DeadPorts;
use self::former_partners::FormerPartners;
use self::frame::{Echoes, Flags, Header, Mark, Sender, Stamp};
use self::isolation::Isolation;
use self::link::{Link, Occasion};
use self::link_reports::LinkReports;
use self::pair_rule::{PairRule, Times};
use self::partner::Partner;
use self::probing::Reachability;
use self::rivals::Rivals;
use self::senders::{Senders, is_same_cluster};
use self::track_record::TrackRecord;
use crate::addresses::Addresses;
use crate::addresses::life_cycle::AddressState;
use crate::addresses::local::LocalAddresses;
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

/// The parts that beacons read.
pub(crate) struct Parts<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) peers: &'a Peers,
    pub(crate) transport: &'a Transport,
    pub(crate) pace: &'a Pace,
    pub(crate) local: &'a LocalAddresses,
    pub(crate) addresses: &'a Addresses,
    pub(crate) criteria: &'a Criteria,
    pub(crate) is_paused: bool,
    pub(crate) is_stopping: bool,
    pub(crate) runs_hooks: bool,
}

/// The state of other parts when it was last followed.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Followed {
    config: Option<u64>,
    /// A digest of the addresses and their interfaces.
    places: Option<u64>,
    links: Option<u64>,
    /// The interfaces that had a carrier, each with whether it also had no problem.
    working: BTreeMap<String, bool>,
    sender: Option<Sender>,
    incarnation: u64,
    offers: u64,
    lists: Option<(u64, u64)>,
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
    /// Those that it has opened, and why it could not open the others.
    links: SortedMap<String, Link>,
    failures: BTreeMap<String, String>,
    partner: Option<Partner>,
    rivals: Rivals,
    ports: DeadPorts,
    #[cfg_attr(feature = "serde", serde(default))]
    reachability: Reachability,
    #[cfg_attr(feature = "serde", serde(default))]
    reports: LinkReports,
    #[cfg_attr(feature = "serde", serde(default))]
    isolation: Isolation,
    followed: Followed,
    frames_outdated: bool,
    #[cfg_attr(feature = "serde", serde(default))]
    holders_outdated: bool,
    due: Instant,
    /// [`Sender::daemon`].
    #[cfg_attr(feature = "serde", serde(default))]
    daemon: u64,
    #[cfg_attr(feature = "serde", serde(default))]
    former: FormerPartners,
    /// What the ages in this node's beacons count from.
    #[cfg_attr(feature = "serde", serde(default))]
    held_since: SortedMap<IpAddr, Instant>,
    /// The addresses whose other holder has given up, and that have not been announced since.
    #[cfg_attr(feature = "serde", serde(default))]
    regained: Vec<IpAddr>,
    #[cfg_attr(feature = "serde", serde(default))]
    track_record: TrackRecord,
}

impl Beacons {
    /// The beacons of the daemon that has started with this incarnation.
    pub(crate) fn new(startup: &Startup, incarnation: u64) -> Self {
        Self {
            daemon: digest(format!("{} {incarnation}", startup.address).as_bytes()).max(1),
            track_record: TrackRecord::new(startup),
            ..Self::default()
        }
    }

    /// To be called before each input.
    pub(crate) fn confirm(&mut self, now: Instant, quorum: &mut Quorum) {
        if let Some(end) = self.partner.as_mut().and_then(|partner| partner.rule.confirm(now)) {
            quorum.end_lease(now, end);
        }
    }

    /// Notes how `late` this node runs, and the `gap` since its last input. To be called before each input.
    pub(crate) fn record_stall(&mut self, now: Instant, late: Duration, gap: Duration, parts: &Parts<'_>) {
        self.links.values_mut().for_each(|link| link.record_stall(now, late));
        if let Some(partner) = &mut self.partner {
            partner.record_gap(now, gap, parts);
        }
    }

    /// Follows the configuration, the interfaces, the node list and the lease. To be called before offers are computed.
    pub(crate) fn follow(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>, quorum: &Quorum) -> Changed {
        let (now, leases) = (cx.now, quorum.leases());
        let partner = leases.partner().and_then(|it| quorum.membership().list().get(it)).map(|it| it.address);
        if partner != self.partner_address() {
            let next =
                partner.map(|it| Partner::new(parts.settings.endpoint.ip(), it, parts.settings.plants));
            if let Some(former) = core::mem::replace(&mut self.partner, next) {
                former.leave_blocks_to(now, &mut self.rivals);
            }
            (self.followed.config, self.followed.places) = (None, None);
        }
        if differs(&mut self.followed.config, Some(parts.local.guarded_revision())) || self.misses_link(parts)
        {
            self.configure(cx, parts);
        }
        if differs(&mut self.followed.links, Some(parts.local.link_revision())) {
            self.follow_interfaces(now, parts);
        }
        let own = self.header(now, parts, quorum).sender;
        if self.followed.sender != Some(own)
            && !parts.settings.plants.has(Plant::FormerPartnerIsIgnored)
            && self.former.follow(now, own.address, quorum.membership())
        {
            self.rivals.reopen(now);
        }
        if self.followed.sender != Some(own)
            && !parts.settings.plants.has(Plant::RestoredPairIgnoresLeases)
            && self.former.follow_majority(now, quorum.membership())
        {
            // A demoted voter counts as a member until its heartbeats time out, and may renew its lease until then.
            self.rivals.reopen_for(now, parts.pace.timing().grant().times(2));
        }
        if let Some(before) = self.followed.sender.replace(own).filter(|before| *before != own) {
            self.frames_outdated |= before.needs_majority != own.needs_majority;
            // The first committed list only gives the cluster its identity.
            let founded = if before.knows_cluster() { before.founded } else { own.founded };
            if !is_same_cluster(&Sender { founded, ..before }, &own) {
                self.rivals.start_over(now);
            }
            self.rivals.invalidate();
            self.links
                .values_mut()
                .for_each(|link| link.contacts.retain(|at, _| parts.peers.get(*at).is_some()));
        }
        if differs(&mut self.followed.incarnation, leases.incarnation()) {
            self.listen(now, parts, |_| true);
            self.rivals.lease_ended(now, leases.mode());
        } else if leases.lease_end().is_some_and(|end| end <= now) {
            // After a stall, answers may be waiting unread, and a single voter gets its next lease within this input.
            self.rivals.lease_ended(now, leases.mode());
        }
        if differs(&mut self.followed.lists, Some(leases.lists_revision())) {
            if let Some(partner) = &mut self.partner {
                let is_leaving = |address| parts.addresses.state(address, quorum) == AddressState::Leaving;
                let lists = leases.lists();
                partner
                    .rule
                    .follow_weights(&parts.criteria.outweighed(&lists, [own.address, partner.address]));
                partner.rule.follow(now, &lists, |one| leases.is_admitted(one), is_leaving);
            }
            self.rivals.invalidate();
            self.frames_outdated = true;
        }
        if differs(&mut self.followed.offers, leases.offers_changed())
            | core::mem::take(&mut self.holders_outdated)
        {
            self.rivals.invalidate();
        }
        if !self.rivals.is_due(now) {
            return Changed::NOTHING;
        }
        // After a reload the first link may still be opening, and the leader would act on an offer at once.
        // A pair listens first, unless the partner consents.
        let listens = partner.is_some_and(|at| !parts.peers.get(at).is_some_and(|peer| peer.up));
        let may_acquire = !listens && leases.lease_end().is_some();
        let can_ask = !self.links.is_empty() || may_acquire && self.failures.len() < self.requested.len();
        let senders =
            Senders { own: &own, partner: self.partner.as_ref(), former: &self.former, peers: parts.peers };
        let changed = self.rivals.poll(cx, &senders, can_ask, quorum);
        self.partner.iter_mut().for_each(|it| it.rule.follow_rivals(self.rivals.barred()));
        self.frames_outdated |= changed;
        Changed::OFFERS.and(Changed::STATUS).when(changed)
    }

    /// Forgets the conflicts that have ended. Returns the addresses to announce, since clients may have gone to the other holder.
    pub(crate) fn poll_conflicts(&mut self, now: Instant, quorum: &Quorum) -> (Vec<IpAddr>, Changed) {
        let mut warnings = self.former.running(now).count();
        for link in self.links.values_mut().filter(|link| !link.conflicts.is_empty()) {
            self.regained.extend(link.conflicts.expire(now, |address| quorum.leases().serves(address)));
            warnings += link.conflicts.iter().count();
        }
        (
            core::mem::take(&mut self.regained),
            Changed::STATUS.when(differs(&mut self.followed.warnings, warnings)),
        )
    }

    /// Whether a host that is not this node's partner holds an address, and this node has to leave it there.
    pub(crate) fn is_barred(&self, address: IpAddr) -> bool {
        self.rivals.barred().contains(&address)
    }

    #[inline(never)]
    fn configure(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>) {
        let (config, own, local) = (&parts.settings.config, parts.settings.endpoint.ip(), parts.local);
        let (served, only_votes): (Vec<_>, _) = (config.addresses_for(own).collect(), config.only_votes(own));
        let mut names: BTreeSet<String> = local.interfaces().into_iter().map(|one| one.name).collect();
        if only_votes {
            names.extend(config.addresses.iter().flat_map(|one| &one.interfaces).cloned());
            names.extend(witnesses::node_interfaces(parts).map(String::from));
        }
        if differs(&mut self.requested, names.into_iter().filter(|_| config.beacons).collect()) {
            cx.run(Job::OpenBeacons { interfaces: self.requested.clone() });
            self.links.retain(|name, _| self.requested.contains(name));
            self.failures.retain(|name, _| self.requested.contains(name));
        }
        self.rivals.configure(cx.now, &served);
        self.ports.configure(config, &served);
        self.track_record.configure(self.partner_address(), parts);
        self.reachability.configure(&config.hooks, &served);
        if let Some(partner) = &mut self.partner {
            let mut groups: BTreeMap<Result<&String, IpAddr>, Vec<IpAddr>> = BTreeMap::new();
            for address in local.guarded() {
                let name = local.configured(address).and_then(|one| one.group.as_ref());
                groups.entry(name.ok_or(address)).or_default().push(address);
            }
            partner.rule.configure(groups.into_values().collect());
        }
        let places: Vec<_> = served.iter().map(|one| (one.address, &one.interfaces)).collect();
        if self.partner.is_some()
            && differs(&mut self.followed.places, Some(digest(format!("{places:?}").as_bytes())))
        {
            self.listen(cx.now, parts, |_| true);
        }
        (self.followed.links, self.followed.lists) = (None, None);
    }

    #[inline(never)]
    fn follow_interfaces(&mut self, now: Instant, parts: &Parts<'_>) {
        let up = parts.local.interfaces().into_iter().filter(|one| one.up);
        let working: BTreeMap<String, bool> = up.map(|one| (one.name, one.problem.is_none())).collect();
        self.links.iter_mut().for_each(|(name, link)| link.set_up(working.contains_key(name)));
        let before = core::mem::take(&mut self.followed.working);
        let is_back = |name: &String| working.get(name) > before.get(name);
        if working.keys().any(is_back) {
            let local = parts.local;
            self.listen(now, parts, |address| {
                local.configured(address).is_some_and(|it| it.interfaces.iter().any(is_back))
            });
            self.rivals.ask(now);
            self.links.values_mut().filter(|link| is_back(&link.name)).for_each(Link::problem_ended);
        }
        if let Some(partner) = &mut self.partner {
            let has_carrier = |name| working.contains_key(name);
            partner.rule.follow_carriers(|address| {
                parts.local.configured(address).is_some_and(|it| !it.interfaces.iter().any(has_carrier))
            });
        }
        self.followed.working = working;
    }

    #[inline(never)]
    fn listen(&mut self, now: Instant, parts: &Parts<'_>, these: impl Fn(IpAddr) -> bool) {
        if let Some(partner) = &mut self.partner {
            partner.rule.listen(now + partner.listening_time(parts), these);
        }
    }

    /// The host reports on which interfaces it sends and receives beacons.
    pub(crate) fn opened(&mut self, mut all: BTreeMap<String, Result<(), String>>) -> Changed {
        all.retain(|name, _| self.requested.contains(name));
        self.links.retain(|name, _| all.get(name) == Some(&Ok(())));
        self.failures.clear();
        for (name, result) in all {
            if let Err(why) = result {
                self.failures.insert(name, why);
            } else if !self.links.contains_key(&name) {
                self.followed.working.remove(&name);
                self.links.insert(name.clone(), Link::new(name));
            }
        }
        (self.followed.links, self.followed.lists) = (None, None);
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
        said: (u64, &Report, &[u8]),
        parts: &Parts<'_>,
        quorum: &mut Quorum,
    ) {
        self.ports.heartbeat(from, said.2, quorum.me());
        self.gateway_fields_received(now, from, said.2, parts);
        self.holders_outdated |= self.former.caught_up(from);
        let times = self.times(parts);
        if let Some((partner, peer)) =
            self.partner.as_mut().filter(|it| it.address == from).zip(parts.peers.get(from))
        {
            partner.heartbeat(now, said, peer, &times, quorum.leases_mut());
        }
    }

    /// Appends the tagged fields of a heartbeat that concern beacons and gateways.
    pub(crate) fn put_fields(&self, now: Instant, fields: &mut Vec<u8>) {
        let reports = self.gateway_reports(now);
        if !reports.is_empty() {
            datagram::put_field(fields, gateway_reports::TAG, &reports);
        }
        if self.failures.len() < self.requested.len() {
            self.ports.put_field(fields);
        }
        self.partner.iter().for_each(|partner| partner.put_fields(self.daemon, fields));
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
        let (now, leases, times) = (cx.now, quorum.leases(), self.times(parts));
        // The last heartbeat of this input may have reported other lists than those that were followed.
        self.frames_outdated |= self.followed.lists != Some(leases.lists_revision());
        let has_changed = core::mem::take(&mut self.frames_outdated) && self.pack_frames(now, parts, quorum);
        let rule = self.partner.as_ref().map(|partner| &partner.rule);
        let gives_notice = rule.is_some_and(PairRule::gives_notice);
        let renews = differs(&mut self.followed.heartbeat, leases.heartbeat_number());
        let is_together = rule.is_some_and(|rule| rule.is_echoed(now, &times));
        let gateways = if rule.is_some() && !is_together { self.gateway_reports(now) } else { Vec::new() };
        let why = Occasion {
            gateways: &gateways,
            is_required: rule.is_some() && (renews || has_changed && gives_notice),
            every: if gives_notice { Some(times.repeat) } else { self.rivals.urgency(now) },
            spacing: times.repeat,
            partner: self.partner_address(),
            is_together,
            plants: parts.settings.plants,
        };
        let header = || header(now, self.daemon, self.partner.as_ref(), parts, quorum);
        self.due = Instant::NEVER;
        for link in self.links.values_mut() {
            match link.is_up {
                true => self.due = self.due.min(link.poll(cx, header, why)),
                false => link.poll_silently(now),
            }
        }
        if let Some(partner) = &mut self.partner {
            if why.is_required && !self.links.is_empty() {
                partner.rule.sending(now, leases.lease_end());
            }
            self.due = self.due.min(partner.next_deadline(times.repeat));
        }
    }

    /// Returns whether there is any link.
    #[inline(never)]
    fn pack_frames(&mut self, now: Instant, parts: &Parts<'_>, quorum: &Quorum) -> bool {
        let (lists, mode) = (quorum.leases().lists(), quorum.mode());
        // A group is yielded as a whole, so its members must not rank differently.
        for group in self.rivals.groups().iter().filter(|_| mode == Mode::Single) {
            if let Some(oldest) = group.iter().filter_map(|one| self.held_since.get(one).copied()).min() {
                group.iter().for_each(|one| _ = self.held_since.insert(*one, oldest));
            }
        }
        let since = |address: &IpAddr| match mode {
            // A majority wins or stays whatever the ages.
            Mode::Majority => Instant::NEVER,
            Mode::Single | Mode::Pair => self.held_since.get(address).copied().unwrap_or(now),
        };
        let mut marks: Vec<_> = match &self.partner {
            _ if self.links.is_empty() => return false,
            Some(partner) => partner.rule.marks().collect(),
            None => {
                let mark = |&address: &IpAddr| match parts.addresses.state(address, quorum) {
                    AddressState::Open => Some((Mark::Held(since(&address)), address)),
                    AddressState::Leaving if !self.is_barred(address) => {
                        Some((Mark::Held(Instant::NEVER), address))
                    }
                    AddressState::Leaving
                    | AddressState::Absent
                    | AddressState::Wanted
                    | AddressState::Suspended
                    | AddressState::Leftover => None,
                };
                lists.holds.iter().chain(&lists.leaving).filter_map(mark).collect()
            }
        };
        // An address that is not served yet blocks like any other, but has no age, and so counts as no move.
        for (mark, _) in marks.iter_mut().filter(|(mark, address)| {
            matches!(mark, Mark::Held(since) if *since != Instant::NEVER) && lists.coming.contains(address)
        }) {
            *mark = Mark::Held(Instant::NEVER);
        }
        let aged = marks.iter().filter_map(|&(mark, address)| {
            let Mark::Held(since) = mark else { return None };
            (since != Instant::NEVER).then_some((address, since))
        });
        self.held_since = aged.collect();
        marks.extend(self.rivals.asked().map(|address| (Mark::Asked, address)));
        let mut by_link: BTreeMap<&String, Vec<_>> = BTreeMap::new();
        for (mark, address) in marks {
            // An address that a reload has removed may have been on any of them.
            let names = parts.local.configured(address).map_or(&self.requested, |one| &one.interfaces);
            names.iter().for_each(|name| by_link.entry(name).or_default().push((mark, address)));
        }
        for (name, link) in &mut self.links {
            link.set_frames(frame::pack(by_link.remove(name).unwrap_or_default()));
        }
        true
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
    pub(crate) fn doubts_partner(&self, now: Instant) -> bool {
        self.partner.as_ref().and_then(|partner| partner.doubted_until).is_some_and(|until| now < until)
    }

    /// When the fence has to close, given the end of the lease.
    pub(crate) fn fence_end(&self, lease_end: Instant) -> Instant {
        self.partner.as_ref().and_then(|it| it.rule.fence_end()).map_or(lease_end, |end| end.min(lease_end))
    }

    pub(crate) fn next_deadline(&self) -> Instant {
        self.due
            .min(self.rivals.next_deadline())
            .min(self.ports.next_deadline())
            .min(self.reachability.next_deadline())
            .min(self.isolation.next_deadline())
    }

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
        version: (list.made.term.number, list.made.number),
        is_paired: quorum.leases().partner().is_some(),
        needs_majority: quorum.mode() == Mode::Majority,
        has_partner: partner.is_some_and(|it| it.is_present(now)),
        daemon,
        pair: partner.map_or(0, Partner::pair_digest),
    };
    let grant = parts.pace.timing().grant();
    Header {
        sender,
        grant,
        flags: partner.map_or(Flags::empty(), |partner| partner.demotions.flags()),
        sent: Stamp::of(now),
        echoes: Echoes::default(),
        gateways: &[],
    }
}

/// Stores a value, and returns whether it is another than before.
fn differs<T: PartialEq>(known: &mut T, value: T) -> bool {
    core::mem::replace(known, value) != *known
}
