//! Applies the rule of the [gateway](crate::reachability::gateway) to all links: whom this node misses, and when it probes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::Plant;

use super::dead_ports::DeadPorts;
use super::link::{Contact, Link};
use super::pair_slot::LinkState;
use super::probation::Probation;
use super::{Beacons, Parts};
use crate::addresses::local::LocalAddresses;
use crate::api::beacon_types::{GatewayProbe, LinkRoutes};
use crate::api::config::{AddressConfig, HookConfig, has_commands};
use crate::api::host::Job;
use crate::context::{Context, Purpose};
use crate::quorum::Quorum;
use crate::reachability::default_route::Found;
use crate::reachability::gateway::{Company, Need};
use crate::reachability::gateway_choice::{Floating, Question, Role};
use crate::reachability::gateway_reports::{self, Finding, LinkId, Report};
use crate::reachability::relay::{self, Relay};
use crate::reachability::verdict::Verdict;
use crate::transport::datagram;
use crate::transport::peers::Peer;

/// A host sends at most five probes a second on all its links: ARP inspection may disable a trunk port at 15.
const SPACING: Duration = Duration::from_millis(210);
const CHECK_EVERY: Duration = Duration::from_millis(150);
const CHECK_EVERY_WHILE_APART: Duration = Duration::from_millis(20);
/// Probes begin after so many unanswered pings, so that their results are known when the peer counts as lost.
const PINGS_BEFORE_PROBES: u8 = 8;
/// The same if several links miss replies, since they take turns at probing.
const PINGS_BEFORE_SHARED_PROBES: u8 = 1;
/// A peer is missed if it has never replied within this time of coming up.
const FIRST_REPLY_WITHIN: Duration = Duration::from_millis(500);
/// The same after its last reply. It gets no burst of pings while a heartbeat path on the link works.
const NEXT_REPLY_WITHIN: Duration = Duration::from_secs(10);
/// The same for a peer without heartbeats, which gets only the regular ping of each second.
const REPLY_EVERY: Duration = Duration::from_millis(1_300);

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Reachability {
    ids: BTreeMap<String, LinkId>,
    checked: Instant,
    /// When the last probe began, and whether its result is awaited.
    probed: Instant,
    is_probing: bool,
    /// When the next is due.
    due: Option<Instant>,
    /// What the rule of a pair was last told.
    told: Option<BTreeMap<String, LinkState>>,
    /// When each interface last reached nothing, while the partner of a pair may have been serving.
    isolated: BTreeMap<String, Instant>,
    #[cfg_attr(feature = "serde", serde(default))]
    floating: BTreeMap<String, Floating>,
    /// What the running probe has asked, if the machine has chosen that.
    #[cfg_attr(feature = "serde", serde(default))]
    question: Option<Question>,
    /// Addresses have hooks or units, and whether those could have a route installed when the last probe began.
    #[cfg_attr(feature = "serde", serde(default))]
    has_commands: bool,
    #[cfg_attr(feature = "serde", serde(default))]
    had_commands_run: bool,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) relay: Relay,
    /// That of the held addresses, when the probations last followed it.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) held_revision: u64,
}

impl Reachability {
    pub(crate) fn configure(&mut self, hooks: &HookConfig, served: &[&AddressConfig]) {
        self.has_commands = has_commands(hooks, served.iter().copied());
        self.ids.clear();
        self.told = None;
        self.floating.clear();
        for one in served {
            for name in &one.interfaces {
                let link = one.links.iter().find(|link| link.interfaces.contains(name));
                let routes = link.map_or(&one.routes, |link| &link.routes);
                self.floating.entry(name.clone()).or_default().add(one.address, routes);
            }
        }
        // A peer knows its interface only for the addresses that it may serve.
        let unlimited = served.iter().filter(|one| one.nodes.is_empty());
        for one in unlimited.chain(served) {
            for name in &one.interfaces {
                if !self.ids.contains_key(name) {
                    let position = one.links.iter().position(|link| link.interfaces.contains(name));
                    let id = LinkId { address: one.address, position: position.unwrap_or(0) as u8 };
                    self.ids.insert(name.clone(), id);
                }
            }
        }
    }

    /// Whether the hooks or units of an address have run, and may not have been undone yet.
    fn have_commands_run(&self, parts: &Parts<'_>) -> bool {
        self.has_commands && (!parts.local.is_empty() || parts.runs_hooks)
    }

    pub(crate) fn next_deadline(&self) -> Instant {
        self.due.unwrap_or(Instant::NEVER)
    }
}

impl Link {
    /// Follows the changes of this host's addresses and uplinks.
    pub(super) fn follow_host(&mut self, local: &LocalAddresses) {
        let changed = local.last_own_change(&self.name);
        self.default_route.follow(local.loaded(), changed);
        if let Some(changed) = changed {
            self.gateway.outdate(changed);
        }
        if let Some(repaired) = local.last_repair(&self.name) {
            self.gateway.follow_repair(repaired);
        }
        if let Some(numbered) = local.last_first_address(&self.name) {
            self.gateway.follow_repair(numbered);
            if !self.is_cut_off {
                self.gateway.forget_failures_before(numbered);
            }
        }
    }

    /// Whether a gateway that only `routes` names can count against this host. Where a switch isolates its ports, all hosts would ask without end,
    /// and exceed the gateway's limit on ARP. Until the first answer, this host may have started behind a dead port instead.
    fn depends_on_configured_gateway(&self) -> bool {
        let has_had_contact = self.contacts.values().any(|it| it.heard.is_some() || it.path_checks > 0);
        has_had_contact || self.is_suspect || !self.gateway.has_answered
    }

    /// A host also asks on behalf of a peer, whose port may have died before this daemon started.
    fn asks_configured_gateway(&self) -> bool {
        self.depends_on_configured_gateway() || self.gateway.is_asked()
    }

    /// Whether the beacons of the peer that reaches the gateway still arrive. Then the port is not dead, whatever stops the
    /// probes and the heartbeats.
    fn hears_voucher(&self, now: Instant) -> bool {
        let Some((voucher, failing_since)) = self.gateway.demoted_by() else { return false };
        self.contacts.get(&voucher).is_some_and(|contact| contact.is_heard_since(now, failing_since))
    }

    fn verdict(&self, now: Instant) -> Option<Verdict> {
        if self.is_cut_off {
            Some(Verdict::CutOff)
        } else if !self.gateway.demotes() {
            None
        } else if !self.gateway.lacks_default_route() {
            Some(if self.hears_voucher(now) { Verdict::Unanswered } else { Verdict::CutOff })
        } else if self.gateway.misses_its_voucher() || self.default_route.has_lost_ipv6_route() {
            Some(Verdict::LostRoute)
        } else {
            Some(Verdict::LostIpv4Route)
        }
    }
}

/// This host's interfaces on a link.
fn interfaces_on(link: LinkId, local: &LocalAddresses) -> &[String] {
    let Some(config) = local.configured(link.address) else { return &[] };
    config.links.get(usize::from(link.position)).map_or(&config.interfaces, |it| &it.interfaces)
}

/// What decides whom this node misses.
struct Neighbours<'a> {
    now: Instant,
    parts: &'a Parts<'a>,
    ports: &'a DeadPorts,
    /// The partner of a pair, if its heartbeats are overdue.
    overdue: Option<IpAddr>,
    pings_before_probes: u8,
}

impl Neighbours<'_> {
    /// Whether beacons or a heartbeat path to a peer fail on a link.
    fn misses(&self, link: &Link, at: IpAddr, peer: &Peer) -> bool {
        let Self { now, parts, .. } = *self;
        let is_on_link = |local| parts.local.interface_of(local).is_some_and(|name| name == link.name);
        let path = || parts.transport.path_works((at, peer), is_on_link, parts.settings);
        if self.overdue == Some(at) {
            return path().is_some()
                || !link.is_mutual(now + Duration(parts.pace.timing().grant().0 / 2), at);
        }
        let contact = link.contacts.get(&at);
        if !peer.up {
            let has_replied = contact.and_then(|it| it.replied).is_some_and(|at| now.since(at) < REPLY_EVERY);
            return !has_replied && self.is_unheard_server(link, at, peer);
        }
        if peer.state.witness || !self.ports.expects(at, &link.name) {
            return false;
        }
        let is_late = match contact.and_then(|it| it.replied) {
            Some(replied) if replied < peer.up_since && link.gateway.is_silent() => true,
            Some(replied) => now.since(replied.max(peer.up_since)) > NEXT_REPLY_WITHIN,
            // Where beacons are filtered, heartbeats on the link show as much.
            None => now.since(peer.up_since) > FIRST_REPLY_WITHIN && path() != Some(true),
        };
        is_late || contact.is_some_and(Contact::is_lost) || path() == Some(false)
    }

    /// Whether a peer without heartbeats may serve on a link, and still runs. Only then could its reports be relayed.
    fn is_unheard_server(&self, link: &Link, at: IpAddr, peer: &Peer) -> bool {
        let is_witness = self.parts.settings.config.witnesses.contains(&at);
        let is_heard = self.parts.peers.iter().any(|(_, other)| other.up && other.still_hears(peer));
        is_heard && !is_witness && !self.ports.is_absent(at, &link.name)
    }

    fn company(&self, link: &Link) -> Company {
        let peers = self.parts.peers;
        if peers.iter().nth(1).is_none() {
            return Company::Unknown;
        }

        let replies = |contact: &Contact| {
            contact.misses == 0 && contact.replied.is_some_and(|at| self.now.since(at) < REPLY_EVERY)
        };
        if link.contacts.values().any(replies) {
            Company::Present
        } else if link.lost().next().is_some() {
            Company::Lost { unheard: peers.iter().filter(|(_, peer)| !peer.up).map(|(at, _)| at).collect() }
        } else {
            Company::Unknown
        }
    }

    fn follow(&self, link: &mut Link) {
        let peers = self.parts.peers;
        link.follow_host(self.parts.local);
        let is_unnumbered = !self.parts.local.has_own_address(&link.name);
        let needs_route = is_unnumbered || link.default_route.may_be_lost();
        let has_peers = peers.iter().next().is_some();
        let mut has_lost_route = needs_route && link.gateway.lacks_default_route() && has_peers;
        let missed = peers.iter().filter(|(at, peer)| self.misses(link, *at, peer));
        let mut missed: Vec<IpAddr> = missed.map(|(at, _)| at).collect();
        let is_losing = link.contacts.iter().any(|(at, it)| {
            it.misses >= self.pings_before_probes
                && !it.is_lost()
                && peers.get(*at).is_some_and(|peer| peer.up)
        });
        let is_in_doubt = link.is_suspect || link.probation.is_running() || is_losing;
        let need = if is_in_doubt || has_lost_route || !missed.is_empty() {
            Need::Answer
        } else if (is_unnumbered || link.default_route.needs_probe()) && has_peers {
            Need::Routes
        } else {
            Need::None
        };
        let awaits_route = has_lost_route && link.default_route.may_be_lost();
        if self.parts.local.has_reported_problem(&link.name) && !awaits_route {
            // This node is impaired already, and the kernel knows of the repair before a probe does.
            missed.clear();
            has_lost_route = false;
        }
        link.gateway.company = self.company(link);
        link.gateway.follow(self.now, missed, has_lost_route, need);
        if link.gateway.was_spared && link.asks_configured_gateway() {
            link.gateway.was_spared = false;
            link.gateway.outdate(self.now);
        }
        link.gateway.end_demotion_if(|at, since| {
            peers.get(at).is_none() || link.contacts.get(&at).is_some_and(|it| it.replied > Some(since))
        });
    }
}

impl Beacons {
    /// Returns whether [`verdicts`](Self::verdicts) or [`muted`](Self::muted) may have changed.
    pub(crate) fn poll_gateways(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>, quorum: &Quorum) -> bool {
        let (now, it) = (cx.now, &self.reachability);
        // The first result is to be known when this node takes over.
        let is_overdue =
            |_: &IpAddr| now + Duration(parts.pace.timing().grant().0 / 2) >= quorum.leases().apart_at();
        let overdue = self.partner.as_ref().map(|partner| partner.address).filter(is_overdue);
        let every = if overdue.is_some() { CHECK_EVERY_WHILE_APART } else { CHECK_EVERY };
        let is_due = now.since(it.checked) >= every || now >= it.next_deadline();
        if is_due {
            self.check_gateways(cx, overdue, parts, quorum);
        }
        is_due
    }

    #[inline(never)]
    fn check_gateways(
        &mut self,
        cx: &mut Context<'_>,
        overdue: Option<IpAddr>,
        parts: &Parts<'_>,
        quorum: &Quorum,
    ) {
        let (now, leases) = (cx.now, quorum.leases());
        self.reachability.checked = now;
        let partner = self.partner.as_ref().and_then(|it| Some((it, parts.peers.get(it.address)?)));
        let both_hold = || {
            partner.is_some_and(|(it, peer)| {
                it.rule.conflicts().next().is_some()
                    || peer.lists.holds.iter().any(|address| parts.local.holds(*address))
            })
        };
        let missing = self.links.values().filter(|link| link.contacts.values().any(|it| it.misses > 0));
        let pings_before_probes =
            if missing.count() > 1 { PINGS_BEFORE_SHARED_PROBES } else { PINGS_BEFORE_PROBES };
        let neighbours = Neighbours { now, parts, ports: &self.ports, overdue, pings_before_probes };
        for link in self.links.values_mut().filter(|link| link.is_up) {
            neighbours.follow(link);
            let is_apart = overdue.is_some_and(|at| now >= leases.apart_at() && !link.is_mutual(now, at));
            link.gateway.follow_partner(now, is_apart, both_hold);
            let is_isolated = link.gateway.suggests_isolation() && partner.is_some_and(|(_, peer)| !peer.up);
            if is_apart && is_isolated && !link.probation.is_running() {
                link.probation = Probation::Pending;
            }
        }
        if overdue.is_some() && partner.is_some_and(|(_, peer)| !peer.has_stopped()) {
            for one in parts.local.interfaces() {
                if !one.up || self.links.get(&one.name).is_some_and(|link| link.gateway.suggests_isolation())
                {
                    self.reachability.isolated.insert(one.name, now);
                }
            }
        }
        self.probe_next_gateway(cx, parts);
        self.inform_pair_rule(parts.local);
    }

    fn probe_next_gateway(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>) {
        let it = &mut self.reachability;
        it.due = None;
        let probe_at = |link: &Link| link.gateway.probe_at(link.default_route.may_be_lost());
        let next = self.links.values_mut().min_by_key(|link| probe_at(link));
        let Some(link) = next.filter(|_| !it.is_probing) else { return };
        let due = probe_at(link).max(it.probed + SPACING);
        if cx.now < due {
            return it.due = Some(due);
        }
        (it.probed, it.is_probing) = (cx.now, true);
        it.had_commands_run = it.have_commands_run(parts);
        link.gateway.probing(cx.now);
        cx.start(Purpose::ProbeGateway(link.name.clone()), Job::ListRoutes(link.name.clone()));
    }

    /// Takes in a listing that follows a start, or a change of the link's addresses. A default route may have come later than its address.
    pub(crate) fn routes_listed(
        &mut self,
        now: Instant,
        interface: &str,
        routes: &LinkRoutes,
        parts: &Parts<'_>,
    ) {
        let Some(link) = self.links.get_mut(interface) else { return };
        // A daemon can acquire an address before its first probe.
        let is_bare = parts.local.has_own_address(interface) && !self.reachability.have_commands_run(parts);
        if is_bare && routes.default_gateways.is_empty() {
            link.default_route.note_absence();
        }
        if link.default_route.is_news(routes) {
            link.default_route.doubt();
            link.gateway.outdate(now);
        }
    }

    /// Goes on with a probe once the routes of its link are known.
    pub(crate) fn ask_gateway(
        &mut self,
        cx: &mut Context<'_>,
        interface: String,
        routes: Option<&LinkRoutes>,
        parts: &Parts<'_>,
    ) {
        let Some((link, routes)) = self.links.get_mut(&interface).zip(routes) else {
            return self.gateway_probed(cx.now, &interface, GatewayProbe::Absent, parts);
        };
        link.default_route.listed(routes);
        let floating = self.reachability.floating.entry(interface.clone()).or_default();
        let is_ours = |hop| parts.settings.is_cluster_address(hop);
        match floating.choose(routes, link.unanswered, link.default_route.is_expected(), is_ours) {
            Ok(question) if question.role == Role::Configured && !link.asks_configured_gateway() => {
                link.gateway.was_spared = true;
                self.gateway_probed(cx.now, &interface, GatewayProbe::Absent, parts);
            }
            Ok(question) => {
                self.reachability.question = Some(question);
                self.reachability.probed = cx.now;
                let Question { gateway, source, .. } = question;
                let purpose = Purpose::ProbeGateway(interface.clone());
                cx.start(purpose, Job::AskGateway { interface, gateway, source });
            }
            Err(result) => self.gateway_probed(cx.now, &interface, result, parts),
        }
    }

    pub(crate) fn gateway_probed(
        &mut self,
        now: Instant,
        interface: &str,
        answer: GatewayProbe,
        parts: &Parts<'_>,
    ) {
        let it = &mut self.reachability;
        let question = it.question.take();
        let mut result = question.map_or(answer, |question| question.result(answer));
        let is_configured = question.is_some_and(|question| question.role == Role::Configured);
        let misses_a_peer = self.links.get(interface).is_some_and(|link| link.gateway.misses_any());
        if is_configured && result == GatewayProbe::Reached && !misses_a_peer {
            // This host may have no default route itself, so it vouches against a dead port, and not against a lost route.
            result = GatewayProbe::OtherReached;
        }
        (it.is_probing, it.due) = (false, Some(now));
        if matches!(result, GatewayProbe::Absent | GatewayProbe::NoDefaultRoute) {
            // No packet was sent.
            it.probed = Instant::START;
        }
        let Some(link) = self.links.get_mut(interface) else { return };
        link.follow_host(parts.local);
        link.gateway.is_configured = is_configured;
        if is_configured && result == GatewayProbe::Silent && !link.depends_on_configured_gateway() {
            // Reporting it would have the peer ask in turn, without end.
            result = GatewayProbe::OtherSilent;
        }
        if matches!(result, GatewayProbe::Silent | GatewayProbe::OtherSilent) {
            link.unanswered = link.unanswered.wrapping_add(1);
        }
        if let Some(asked) = link.gateway.probed(now, result) {
            let found = Found {
                has_default_gateway: matches!(result, GatewayProbe::Reached | GatewayProbe::Silent)
                    && !is_configured,
                has_own_address: parts.local.has_own_address(interface),
                may_be_by_commands: it.had_commands_run || it.have_commands_run(parts),
            };
            link.default_route.probed(asked, result, found);
        }
    }

    fn inform_pair_rule(&mut self, local: &LocalAddresses) {
        let Some(partner) = &mut self.partner else { return };
        let state = |link: &Link| LinkState {
            is_demoted: link.gateway.demotes(),
            partner_keeps: link.gateway.partner_keeps(partner.address),
        };
        let notable = self.links.values().filter(|link| state(link) != LinkState::default());
        let states: BTreeMap<_, _> = notable.map(|link| (link.name.clone(), state(link))).collect();
        if self.reachability.told.as_ref() != Some(&states) {
            partner.rule.follow_links(|address| {
                let mut names = local.configured(address).into_iter().flat_map(|one| &one.interfaces);
                names.find_map(|name| states.get(name).copied()).unwrap_or_default()
            });
            self.reachability.told = Some(states);
        }
    }

    /// What this node has to say of its gateways; mostly nothing.
    pub(crate) fn gateway_reports(&self, now: Instant) -> Vec<u8> {
        let report =
            |link: &Link| link.gateway.report(now, || self.reachability.ids.get(&link.name).copied());
        gateway_reports::encode(self.links.values().filter_map(report).collect())
    }

    #[inline(never)]
    pub(crate) fn gateway_reports_received(
        &mut self,
        now: Instant,
        from: IpAddr,
        bytes: &[u8],
        local: &LocalAddresses,
    ) {
        for report in gateway_reports::decode(bytes) {
            self.hear_report(now, from, &report, local);
        }
        self.inform_pair_rule(local);
    }

    /// Fills the rest of a heartbeat's fields, which begin at `start`, with the gateway reports of other nodes.
    pub(crate) fn put_relayed(&self, now: Instant, start: usize, fields: &mut Vec<u8>) {
        // A pair has no third node to tell.
        if self.partner.is_none() {
            let room = datagram::FIELDS_MAX.saturating_sub(fields.len() - start);
            self.reachability.relay.put_field(now, room, fields);
        }
    }

    /// Takes in a peer's own reports and those that it passes on, given the tagged fields of its newest heartbeat.
    pub(crate) fn gateway_fields_received(
        &mut self,
        now: Instant,
        from: IpAddr,
        fields: &[u8],
        parts: &Parts<'_>,
    ) {
        let reports = datagram::field(fields, gateway_reports::TAG);
        if let Some(reports) = reports {
            self.gateway_reports_received(now, from, reports, parts.local);
        }
        if let Some(peer) = parts.peers.get(from) {
            self.reachability.relay.hear(now, peer.member, reports);
        }
        for (origin, report) in relay::relayed(fields) {
            // What comes first-hand is newer.
            if let Some((at, _)) = parts.peers.by_member(origin).filter(|(_, peer)| !peer.up) {
                self.hear_report(now, at, &report, parts.local);
            }
        }
    }

    fn hear_report(&mut self, now: Instant, from: IpAddr, report: &Report, local: &LocalAddresses) {
        for name in interfaces_on(report.link, local) {
            if let Some(link) = self.links.get_mut(name).filter(|link| link.is_up) {
                link.gateway.hear(now, from, report);
            }
        }
    }

    /// Whether a heartbeat with these tagged fields is that of a partner that was cut off from a link where this node was not.
    pub(crate) fn was_partner_cut_off(&self, fields: &[u8], local: &LocalAddresses) -> bool {
        let vouched =
            |name| self.links.get(name).is_some_and(|it: &Link| it.gateway.while_apart() == Finding::Vouches);
        let bytes = self.partner.as_ref().and_then(|_| datagram::field(fields, gateway_reports::TAG));
        gateway_reports::decode(bytes.unwrap_or_default())
            .any(|it| it.while_apart == Finding::Silent && interfaces_on(it.link, local).iter().any(vouched))
    }

    /// Whether a pair's other node keeps an address that both hold, if the gateway has decided that.
    pub(crate) fn partner_keeps(&self, address: IpAddr) -> Option<bool> {
        self.partner.as_ref()?.rule.partner_keeps(address)
    }

    /// The interfaces that clients cannot reach, and why.
    pub(crate) fn verdicts(&self, now: Instant, parts: &Parts<'_>) -> BTreeMap<String, Verdict> {
        if parts.settings.plants.has(Plant::DeadPortIsKept) {
            return BTreeMap::new();
        }
        self.links.values().filter_map(|link| Some((link.name.clone(), link.verdict(now)?))).collect()
    }

    /// The interfaces on which announcements have to wait.
    pub(crate) fn muted(&self) -> BTreeSet<String> {
        let Some(partner) = &self.partner else { return BTreeSet::new() };
        let is_muted = |link: &&Link| {
            link.gateway.is_muted() || link.gateway.partner_keeps(partner.address) == Some(true)
        };
        self.links.values().filter(is_muted).map(|link| link.name.clone()).collect()
    }

    /// Whether a pair's other node may have served an address since that time, without this node being able to tell.
    pub(crate) fn was_isolated(&self, config: &AddressConfig, since: Instant) -> bool {
        config.interfaces.iter().map(|name| self.reachability.isolated.get(name)).min().flatten()
            >= Some(&since)
    }
}
