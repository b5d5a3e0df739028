//! Probes the gateways of all links.
//!
//! A *probe* asks a next hop on one link whether it is there. It has these steps, and only one runs at a time:
//!
//! 1. [`Beacons::poll_gateways`] notes on which links this node [misses a peer](super::missed_peers), and has the host list the
//!    routes of the link whose probe is due first.
//! 2. [`Beacons::ask_gateway`] chooses a next hop from those routes, and has the host ask it.
//! 3. [`Beacons::gateway_probed`] hands the result to the link's rule of the [gateway](crate::reachability::gateway).
//!
//! That rule, `Link::gateway`, compares the result with the reports of peers. A peer *vouches* for the gateway if it gets
//! answers, and this node *demotes* itself if its own probes fail meanwhile. [`verdicts`] says what follows from that.
//!
//! The node calls step 1 with each input, and steps 2 and 3 with the host's results. This file owns [`Reachability`]. The
//! rule to keep: the packets of all links together keep the [`SPACING`], and each probe reaches step 3, or none follows it.
//!
//! A *configured* gateway is one that only the `routes` of a floating address name. Of the results, `Reached` and `Silent`
//! are reported to peers as findings on the gateway, and `OtherReached` and `OtherSilent` are not. `NoDefaultRoute` and
//! `Absent` mean that nothing was sent. `Link::default_route` remembers whether the host has had a default route on the
//! link, and may have lost it.

mod verdicts;

use alloc::collections::BTreeMap;
use alloc::string::String;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::link::Link;
use super::missed_peers::{Neighbours, lead_time};
use super::pair_slot::LinkState;
use super::partner::Partner;
use super::probation::Probation;
use super::{Beacons, Parts};
use crate::addresses::local::LocalAddresses;
use crate::api::beacon_types::{GatewayProbe, LinkRoutes};
use crate::api::config::{AddressConfig, HookConfig, has_commands};
use crate::api::host::Job;
use crate::context::{Context, Purpose};
use crate::quorum::Quorum;
use crate::reachability::default_route::Found;
use crate::reachability::gateway_choice::{Floating, Question, Role};
use crate::reachability::gateway_reports::LinkId;
use crate::reachability::relay::Relay;

/// A host sends at most five probes a second on all its links: ARP inspection may disable a trunk port at 15.
const SPACING: Duration = Duration::from_millis(210);
/// The interval between checks of whom this node misses.
const CHECK_EVERY: Duration = Duration::from_millis(150);
/// The interval between those checks while the partner's heartbeats are overdue.
const CHECK_EVERY_WHILE_APART: Duration = Duration::from_millis(20);

/// The state of probing that all links share.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Reachability {
    /// How reports name the link of each interface.
    #[cfg_attr(feature = "serde", serde(alias = "ids"))]
    link_ids: BTreeMap<String, LinkId>,
    /// When the links were last checked.
    checked: Instant,
    /// When the last probe began or sent its packet. The spacing counts from then.
    probed: Instant,
    /// The result of a probe is awaited.
    is_probing: bool,
    /// When the next probe is due.
    due: Option<Instant>,
    /// The states that the rule of a pair was last given, by interface. Default states are left out.
    #[cfg_attr(feature = "serde", serde(alias = "told"))]
    pair_states: Option<BTreeMap<String, LinkState>>,
    /// When each interface last reached nothing, while the partner of a pair may have been serving.
    isolated: BTreeMap<String, Instant>,
    /// What this node may serve on each interface, which decides whom a probe asks.
    #[cfg_attr(feature = "serde", serde(default))]
    floating: BTreeMap<String, Floating>,
    /// Whom the running probe has asked, once it has reached its second step.
    #[cfg_attr(feature = "serde", serde(default))]
    question: Option<Question>,
    /// Some address has hooks or units, which may install routes.
    #[cfg_attr(feature = "serde", serde(default))]
    has_commands: bool,
    /// The value of [`have_commands_run`](Self::have_commands_run) when the last probe began.
    #[cfg_attr(feature = "serde", serde(default))]
    had_commands_run: bool,
    /// The reports of other nodes that this one passes on. `probe_reports.rs` fills and sends it.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) relay: Relay,
    /// The revision of the held addresses when the [probations](super::probation) were last polled.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) held_revision: u64,
}

impl Reachability {
    /// Follows the addresses that this node may serve.
    pub(crate) fn configure(&mut self, hooks: &HookConfig, served: &[&AddressConfig]) {
        self.has_commands = has_commands(hooks, served.iter().copied());
        // The addresses may have changed, so the pair rule has to be given the states again.
        self.pair_states = None;

        self.collect_floating(served);
        self.name_links(served);
    }

    /// Notes the addresses and routes that this node may have on each interface.
    fn collect_floating(&mut self, served: &[&AddressConfig]) {
        self.floating.clear();
        for config in served {
            for name in &config.interfaces {
                let link = config.links.iter().find(|link| link.interfaces.contains(name));
                let routes = link.map_or(&config.routes, |link| &link.routes);
                self.floating.entry(name.clone()).or_default().add(config.address, routes);
            }
        }
    }

    /// Names each link after the first address on it, since hosts may name their interfaces differently.
    fn name_links(&mut self, served: &[&AddressConfig]) {
        // Addresses that any node may serve come first, because a peer knows its own interface only for the addresses that
        // it may serve.
        self.link_ids.clear();
        let unlimited = served.iter().filter(|config| config.nodes.is_empty());
        for config in unlimited.chain(served) {
            for name in &config.interfaces {
                if !self.link_ids.contains_key(name) {
                    let position = config.links.iter().position(|link| link.interfaces.contains(name));
                    let id = LinkId { address: config.address, position: position.unwrap_or(0) as u8 };
                    self.link_ids.insert(name.clone(), id);
                }
            }
        }
    }

    pub(super) fn link_id(&self, interface: &str) -> Option<LinkId> {
        self.link_ids.get(interface).copied()
    }

    pub(crate) fn next_deadline(&self) -> Instant {
        self.due.unwrap_or(Instant::NEVER)
    }

    /// Whether the hooks or units of an address have run, and may not have been undone yet.
    fn have_commands_run(&self, parts: &Parts<'_>) -> bool {
        let may_have_address = !parts.local.is_empty();
        self.has_commands && (may_have_address || parts.runs_hooks)
    }
}

impl Link {
    /// Follows the changes of this host's addresses and uplinks, which outdate earlier probes and make the next due.
    pub(super) fn follow_host(&mut self, local: &LocalAddresses) {
        let changed = local.last_own_change(&self.name);
        self.default_route.follow(local.loaded(), changed);
        if let Some(changed) = changed {
            self.gateway.outdate(changed);
        }

        if let Some(repaired) = local.last_repair(&self.name) {
            self.gateway.follow_repair(repaired);
        }

        // Earlier probes may have failed only because the interface had no address to send them from.
        if let Some(numbered) = local.last_first_address(&self.name) {
            self.gateway.follow_repair(numbered);
            if !self.is_cut_off {
                self.gateway.forget_failures_before(numbered);
            }
        }
    }

    /// Whether the silence of a configured gateway can count against this host.
    ///
    /// Where a switch isolates its ports, hosts never reach each other, so all would ask without end and exceed the gateway's
    /// limit on ARP. A host that has never had contact therefore asks only until the first answer, which shows that it has not
    /// started behind a dead port.
    fn depends_on_configured_gateway(&self) -> bool {
        let has_had_contact =
            self.contacts.values().any(|contact| contact.heard.is_some() || contact.path_checks > 0);
        has_had_contact || self.is_suspect || !self.gateway.has_answered
    }

    /// Whether a probe may ask a configured gateway. A host also does so on behalf of a peer, whose port may have died before
    /// this daemon started.
    fn asks_configured_gateway(&self) -> bool {
        let is_awaited_by_peer = self.gateway.is_asked();
        self.depends_on_configured_gateway() || is_awaited_by_peer
    }

    /// Makes the next probe due at once, if the last one has left out a configured gateway that matters now.
    pub(super) fn probe_spared_gateway_if_needed(&mut self, now: Instant) {
        if self.gateway.was_spared && self.asks_configured_gateway() {
            self.gateway.was_spared = false;
            self.gateway.outdate(now);
        }
    }

    /// Turns the `result` of asking a configured gateway into one that peers are not told of, where it would mislead them.
    fn reportable_result(&self, result: GatewayProbe) -> GatewayProbe {
        let misses_a_peer = self.gateway.misses_any();
        if result == GatewayProbe::Reached && !misses_a_peer {
            // This host may have no default route itself, so it vouches against a dead port, and not against a lost route.
            GatewayProbe::OtherReached
        } else if result == GatewayProbe::Silent && !self.depends_on_configured_gateway() {
            // This host has only asked on behalf of a peer. A report of silence would have that peer ask in turn, without end.
            GatewayProbe::OtherSilent
        } else {
            result
        }
    }

    /// When this link would like to probe next, if no other link were to.
    fn next_probe(&self) -> Instant {
        self.gateway.probe_at(self.default_route.may_be_lost())
    }
}

impl Beacons {
    /// Checks the links and begins a probe, as far as that is due. Returns whether [`verdicts`](Self::verdicts) or
    /// [`muted`](Self::muted) may have changed.
    pub(crate) fn poll_gateways(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>, quorum: &Quorum) -> bool {
        let now = cx.now;
        let overdue_partner = self.overdue_partner(now, parts, quorum);
        let interval = if overdue_partner.is_some() { CHECK_EVERY_WHILE_APART } else { CHECK_EVERY };

        let is_due =
            now.since(self.reachability.checked) >= interval || now >= self.reachability.next_deadline();
        if is_due {
            self.check_gateways(cx, overdue_partner, parts, quorum);
        }
        is_due
    }

    /// The partner of a pair, if the two are apart or soon will be. They are *apart* once heartbeats have failed for a grant.
    fn overdue_partner(&self, now: Instant, parts: &Parts<'_>, quorum: &Quorum) -> Option<IpAddr> {
        let partner = self.partner_address()?;
        let is_overdue = now + lead_time(parts) >= quorum.leases().apart_at();
        is_overdue.then_some(partner)
    }

    #[inline(never)]
    fn check_gateways(
        &mut self,
        cx: &mut Context<'_>,
        overdue_partner: Option<IpAddr>,
        parts: &Parts<'_>,
        quorum: &Quorum,
    ) {
        let now = cx.now;
        self.reachability.checked = now;

        let partner_peer = self.partner_address().and_then(|partner| parts.peers.get(partner));
        let is_partner_down = partner_peer.is_some_and(|peer| !peer.up);
        let neighbours = Neighbours::new(now, parts, &self.ports, &self.links, overdue_partner);
        for link in self.links.values_mut().filter(|link| link.is_up) {
            neighbours.inform_gateway_rule(link);

            // The partner is out of reach on a link if its beacons fail there as well as its heartbeats.
            let is_out_of_reach = overdue_partner.is_some_and(|partner| {
                now >= quorum.leases().apart_at() && !link.hears_partner_both_ways(now, partner)
            });
            let is_split =
                || self.partner.as_ref().is_some_and(|partner| both_hold_an_address(partner, parts));
            link.gateway.follow_partner(now, is_out_of_reach, is_split);

            // This node may be the one that is cut off, so it must prove the link before it takes addresses back.
            let seems_isolated = is_out_of_reach && is_partner_down && link.gateway.suggests_isolation();
            if seems_isolated && !link.probation.is_running() {
                link.probation = Probation::Pending;
            }
        }

        let may_partner_serve_unheard =
            overdue_partner.is_some() && partner_peer.is_some_and(|peer| !peer.has_stopped());
        if may_partner_serve_unheard {
            self.record_isolated_interfaces(now, parts.local);
        }
        self.begin_next_probe(cx, parts);
        self.inform_pair_rule(parts.local);
    }

    /// The first step of a probe: has the host list the routes of the link that is due first, or notes when to do that.
    fn begin_next_probe(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>) {
        let reachability = &mut self.reachability;
        reachability.due = None;
        if reachability.is_probing {
            return;
        }
        let Some(link) = self.links.values_mut().min_by_key(|link| link.next_probe()) else { return };

        let due = link.next_probe().max(reachability.probed + SPACING);
        if cx.now < due {
            reachability.due = Some(due);
            return;
        }

        reachability.probed = cx.now;
        reachability.is_probing = true;
        reachability.had_commands_run = reachability.have_commands_run(parts);
        link.gateway.probing(cx.now);
        cx.start(Purpose::ProbeGateway(link.name.clone()), Job::ListRoutes(link.name.clone()));
    }

    /// The second step of a probe: has the host ask a next hop, given the link's `routes` if it could list them.
    pub(crate) fn ask_gateway(
        &mut self,
        cx: &mut Context<'_>,
        interface: String,
        routes: Option<&LinkRoutes>,
        parts: &Parts<'_>,
    ) {
        match self.choose_question(&interface, routes, parts) {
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

    /// Chooses whom a probe asks. If there is nobody to ask, the error is the result of the probe.
    fn choose_question(
        &mut self,
        interface: &str,
        routes: Option<&LinkRoutes>,
        parts: &Parts<'_>,
    ) -> Result<Question, GatewayProbe> {
        let link = self.links.get_mut(interface).ok_or(GatewayProbe::Absent)?;
        let routes = routes.ok_or(GatewayProbe::Absent)?;
        link.default_route.listed(routes);

        let floating = self.reachability.floating.entry(interface.into()).or_default();
        let expects_route = link.default_route.is_expected();
        let is_in_cluster = |hop| parts.settings.is_cluster_address(hop);
        let question = floating.choose(routes, link.unanswered_probes, expects_route, is_in_cluster)?;

        if question.role == Role::Configured && !link.asks_configured_gateway() {
            // `probe_spared_gateway_if_needed` repeats the probe at once if that gateway begins to matter.
            link.gateway.was_spared = true;
            return Err(GatewayProbe::Absent);
        }
        Ok(question)
    }

    /// The last step of a probe: takes in the host's `answer`.
    pub(crate) fn gateway_probed(
        &mut self,
        now: Instant,
        interface: &str,
        answer: GatewayProbe,
        parts: &Parts<'_>,
    ) {
        let reachability = &mut self.reachability;
        let question = reachability.question.take();
        let mut result = question.map_or(answer, |question| question.result(answer));
        let is_configured = question.is_some_and(|question| question.role == Role::Configured);

        reachability.is_probing = false;
        // The next check chooses the next probe, and need not wait.
        reachability.due = Some(now);
        if matches!(result, GatewayProbe::Absent | GatewayProbe::NoDefaultRoute) {
            // The host has sent no packet, so the next probe need not keep the spacing.
            reachability.probed = Instant::START;
        }

        let Some(link) = self.links.get_mut(interface) else { return };
        link.follow_host(parts.local);
        link.gateway.is_configured = is_configured;
        if is_configured {
            result = link.reportable_result(result);
        }

        if matches!(result, GatewayProbe::Silent | GatewayProbe::OtherSilent) {
            link.unanswered_probes = link.unanswered_probes.wrapping_add(1);
        }
        // `asked` is when the probe began. There is none if the result no longer counts, as after a repair.
        if let Some(asked) = link.gateway.probed(now, result) {
            let was_gateway_asked = matches!(result, GatewayProbe::Reached | GatewayProbe::Silent);
            let found = Found {
                has_default_gateway: was_gateway_asked && !is_configured,
                has_own_address: parts.local.has_own_address(interface),
                may_be_by_commands: reachability.had_commands_run || reachability.have_commands_run(parts),
            };
            link.default_route.probed(asked, result, found);
        }
    }

    /// Takes in a listing of routes that is no part of a probe. The host makes those after a start, or a change of the link's
    /// addresses, because a default route may come later than its address.
    pub(crate) fn routes_listed(
        &mut self,
        now: Instant,
        interface: &str,
        routes: &LinkRoutes,
        parts: &Parts<'_>,
    ) {
        let Some(link) = self.links.get_mut(interface) else { return };

        // A daemon can acquire an address before its first probe, so this may be the only chance to see the host without
        // the routes that hooks and units install.
        let is_bare = parts.local.has_own_address(interface) && !self.reachability.have_commands_run(parts);
        if is_bare && routes.default_gateways.is_empty() {
            link.default_route.note_absence();
        }

        // A default gateway has appeared that the last probe did not find, so the link probes again at once.
        if link.default_route.is_news(routes) {
            link.default_route.doubt();
            link.gateway.outdate(now);
        }
    }
}

/// Whether the partner's beacons or its last heartbeat show that it holds an address that this node holds too.
fn both_hold_an_address(partner: &Partner, parts: &Parts<'_>) -> bool {
    let Some(peer) = parts.peers.get(partner.address) else { return false };
    partner.rule.contested_addresses().next().is_some()
        || peer.lists.holds.iter().any(|address| parts.local.holds(*address))
}
