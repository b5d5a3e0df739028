//! The option `watch-router`: a holder reports an address that clients in other networks may not reach.
//!
//! It only reports. A host cannot know where the clients are, so a move could take a working address away. Therefore only
//! `node` may use this module, and the other nodes get its findings as bytes that only `reports` can read.
//!
//! Each holder judges itself, since working hosts differ in their routes. From the others it learns only which router has
//! answered them.
//!
//! In each round, the holder looks up the route from each address to a distant one, so policy rules and VRFs apply, and pings the
//! first router. [`MISSES`] misses in a row are a risk. With `true`, a round without a route or an answer is a miss. With the
//! option unset, a holder misses only:
//!
//! - A route that it has had for [`LASTING`], by the address's own interface or to a router that answers.
//! - The answer of a router that has answered for the address on this host. After [`LASTING`] of answers, the silence of any other
//!   router counts too.
//! - The answer of the router that has answered the previous holder. That router must first answer this host's own address on the
//!   link, if there is one.
//!
//! The host remembers these after it has released the address, until a restart or `standin reload`. Any reload that changes an
//! address's interfaces, routes or rules ends the memory of its answers. A ping that cannot be sent is no miss, and gets a note only
//! with `true`.
//!
//! Routers limit their answers. So only [`PINGS_MAX`] addresses ping: the lowest with `true`, then the lowest without the option.
//! Unanswered addresses go first, and a silence is no miss if the router has answered an earlier ping of that round. Of the other
//! addresses, [`LOOKUPS_MAX`] are looked up in each round, or all after a route has appeared or vanished.

mod answers;
pub(crate) mod reports;
#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::net::IpAddr;

use standin_base::address_options::is_link_local;
use standin_base::time::{Duration, Instant};

use self::answers::Answers;
use self::reports::Report;
use crate::addresses::Addresses;
use crate::api::config::{AddressConfig, Config};
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::api::router_types::{RouteFinding, RouteQuery, RouterState};
use crate::changes::Changed;
use crate::context::{Context, Purpose};
use crate::settings::Settings;
use crate::transport::peers::Peers;

/// Never shorten this: a Linux router without a route stops answering pings that come every second.
const EVERY: Duration = Duration::from_millis(2_500);
/// While an answer is missing, each round is delayed by fewer than [`DELAY_STEPS`] of these.
const DELAY_STEP: Duration = Duration::from_millis(100);
const DELAY_STEPS: usize = 7;
/// So many misses in a row are a risk.
const MISSES: u32 = 12;
/// With the option unset, a route is expected once it has lasted this long, and so are answers by any route.
const LASTING: Duration = Duration::from_secs(30);
/// The most addresses that send pings, since routers limit their answers.
const PINGS_MAX: usize = 20;
/// The most other addresses that are looked up in a round, unless they are new or missing, or one has changed. That bounds the idle cost.
const LOOKUPS_MAX: usize = 50;

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct RouterWatch {
    /// The addresses that this node serves.
    served: BTreeMap<IpAddr, Watched>,
    /// The revision of the held addresses that `served` follows.
    revision: u64,
    /// The addresses that have had a lasting route here since the configuration was loaded, even if they have left.
    routed: BTreeSet<IpAddr>,
    #[cfg_attr(feature = "serde", serde(default))]
    answers: Answers,
    /// When the next round begins; none while nothing is watched.
    due: Option<Instant>,
    rounds: usize,
    /// The queries of the round that is under way.
    running: Option<Vec<IpAddr>>,
    /// Those of them that compare with the host's own address.
    #[cfg_attr(feature = "serde", serde(default))]
    comparing: BTreeSet<IpAddr>,
    /// The next round looks up every address.
    looks_up_all: bool,
    /// What the other nodes are told.
    encoded: Vec<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Mode {
    /// The option is unset: only what has worked before is missed.
    #[cfg_attr(feature = "serde", serde(alias = "LostRoute"))]
    Losses,
    /// It is true.
    Router,
    /// It is false, or the address is link-local.
    Off,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Watched {
    mode: Mode,
    pings: bool,
    /// It stands for the rounds that skip this address.
    finding: Option<RouteFinding>,
    /// Since when there has been a route by the address's own link, or to a router that answers.
    route_since: Option<Instant>,
    /// The router that has answered last, and since when it has done so without a silence.
    #[cfg_attr(feature = "serde", serde(default))]
    answered_since: Option<(Option<IpAddr>, Instant)>,
    /// Its ping came after one that the same router has answered, so a rate limit would explain a silence.
    #[cfg_attr(feature = "serde", serde(default))]
    may_be_limited: bool,
    /// The misses in a row, and when the first was.
    misses: Option<(u32, Instant)>,
}

impl Watched {
    const fn new(mode: Mode) -> Self {
        Self {
            mode,
            pings: false,
            finding: None,
            route_since: None,
            answered_since: None,
            may_be_limited: false,
            misses: None,
        }
    }

    /// Notes an answer. Returns whether that router's answers have lasted.
    fn answered(&mut self, now: Instant, router: Option<IpAddr>) -> bool {
        let first = self.answered_since.filter(|(before, _)| *before == router).unwrap_or((router, now));
        self.answered_since = Some(first);
        now.since(first.1) >= LASTING
    }

    /// Whether its last ping is unanswered, and should not be.
    fn lacks_answer(&self, address: IpAddr, answers: &Answers) -> bool {
        matches!(self.finding, Some(RouteFinding::Silent(router) | RouteFinding::SilentElsewhere(router))
            if self.mode == Mode::Router || answers.are_expected(address, router))
    }

    /// Whether its next silence would count only if the router answers the host's own address.
    fn compares(&self, address: IpAddr, answers: &Answers) -> bool {
        let has_own_evidence =
            matches!(self.finding, Some(RouteFinding::Answered(_))) || self.lacks_answer(address, answers);
        self.pings && self.mode == Mode::Losses && !has_own_evidence && answers.are_hearsay(address)
    }

    /// Counts a round. Returns whether its route has lasted.
    fn count(&mut self, now: Instant, was_routed: bool, lacks_answer: bool) -> bool {
        let is_miss = match self.finding {
            Some(RouteFinding::NoRoute) => self.mode == Mode::Router || was_routed,
            _ => lacks_answer && (!self.may_be_limited || self.is_risk()),
        };
        let (count, since) = self.misses.unwrap_or((0, now));
        self.misses = is_miss.then_some((count.saturating_add(1), since));
        let has_route = self.mode == Mode::Losses
            && matches!(
                self.finding,
                Some(RouteFinding::Route | RouteFinding::Answered(_) | RouteFinding::Silent(_))
            );
        self.route_since = self.route_since.or(Some(now)).filter(|_| has_route);
        self.route_since.is_some_and(|since| now.since(since) >= LASTING)
    }

    fn is_risk(&self) -> bool {
        self.misses.is_some_and(|(count, _)| count >= MISSES)
    }

    /// None until the first lookup.
    fn report(&self, address: IpAddr, was_routed: bool, lacks_answer: bool) -> Option<Report> {
        let plain = |state| Report { state, router: None, since: None };
        if self.mode == Mode::Off {
            return Some(plain(if is_link_local(address) {
                RouterState::LinkLocal
            } else {
                RouterState::Off
            }));
        }
        let missing = |risk, router| Report {
            state: if self.is_risk() { risk } else { RouterState::Missing },
            router,
            since: self.misses.map(|(_, since)| since.0),
        };
        let route = |otherwise| plain(if was_routed { RouterState::RouteWatched } else { otherwise });
        Some(match self.finding? {
            RouteFinding::Unknown => plain(RouterState::Unknown),
            RouteFinding::Answered(router) => Report { router, ..plain(RouterState::Answers) },
            RouteFinding::Silent(router) | RouteFinding::SilentElsewhere(router) if lacks_answer => {
                missing(RouterState::RouterSilent, router)
            }
            RouteFinding::Silent(router) => Report { router, ..route(RouterState::NewRoute) },
            RouteFinding::SilentElsewhere(router) => Report { router, ..route(RouterState::OtherInterface) },
            RouteFinding::NoRoute if self.misses.is_some() => missing(RouterState::NoRoute, None),
            RouteFinding::NoRoute => plain(RouterState::NeverRouted),
            RouteFinding::Route | RouteFinding::RouteElsewhere if self.mode == Mode::Router => {
                plain(if self.pings { RouterState::NotSent } else { RouterState::TooMany })
            }
            RouteFinding::Route => route(RouterState::NewRoute),
            RouteFinding::RouteElsewhere => route(RouterState::OtherInterface),
        })
    }
}

/// None if the host leaves this address alone.
fn mode_of(settings: &Settings, address: IpAddr) -> Option<Mode> {
    let option = settings.address_of(settings.endpoint.ip(), address)?.watch_router;
    let mode = match option {
        _ if is_link_local(address) => Mode::Off,
        None => Mode::Losses,
        Some(true) => Mode::Router,
        Some(false) => Mode::Off,
    };
    Some(mode)
}

/// Whether replies from an address take the same way under both configurations.
fn has_same_routing(old: &AddressConfig, new: &AddressConfig) -> bool {
    old.interfaces == new.interfaces
        && old.routes == new.routes
        && old.rules == new.rules
        && old.links == new.links
}

/// Moves a holder's rounds out of phase with those of others, which may use up a router's limit for all senders.
///
/// The delays form a cycle, so that their sum is bounded and the report still comes within 40 s.
fn delay(node: IpAddr, round: usize) -> Duration {
    let last_octet = match node {
        IpAddr::V4(node) => node.octets()[3],
        IpAddr::V6(node) => node.octets()[15],
    };
    let steps = round.wrapping_add(usize::from(last_octet)) % DELAY_STEPS;
    DELAY_STEP.times(steps as u64)
}

impl RouterWatch {
    /// Follows the addresses that come and go, and begins a round if one is due.
    pub(crate) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        settings: &Settings,
        addresses: &Addresses,
    ) -> Changed {
        let revision = addresses.local().held_revision();
        let mut changed = Changed::NOTHING;
        if core::mem::replace(&mut self.revision, revision) != revision {
            changed = self.follow(cx.now, settings, addresses.local().held().map(|place| place.address));
        }
        if self.running.is_none() && self.due.is_some_and(|due| cx.now >= due) {
            let interface_of = |address| {
                let place = addresses.local().place(address).filter(|_| addresses.serves(address))?;
                Some(place.interface.clone())
            };
            self.begin_round(cx, settings.endpoint.ip(), interface_of);
        }
        changed
    }

    /// Follows the file.
    pub(crate) fn reloaded(
        &mut self,
        now: Instant,
        before: &Config,
        settings: &Settings,
        addresses: &Addresses,
        peers: &Peers,
    ) -> Changed {
        self.forget_outdated(before, settings);
        for (at, _) in peers.iter().filter(|(_, peer)| peer.up) {
            self.details_received(at, settings, peers);
        }
        self.follow(now, settings, addresses.local().held().map(|place| place.address))
    }

    /// Remembers which routers answer another node. Its details drop an address before that arrives here.
    pub(crate) fn details_received(&mut self, from: IpAddr, settings: &Settings, peers: &Peers) {
        if let Some((details, _)) = peers.get(from).and_then(|peer| peer.details.as_ref()) {
            self.answers.learn(&details.router_watch, |address| mode_of(settings, address).is_some());
        }
    }

    /// Forgets which routes and answers are expected, so that an operator can accept their end.
    pub(crate) fn forget(&mut self) {
        (self.routed, self.answers) = Default::default();
        for one in self.served.values_mut().filter(|one| one.mode == Mode::Losses) {
            (one.route_since, one.answered_since, one.misses) = (None, None, None);
        }
    }

    /// Forgets the addresses that a reload has removed, and the answers for those that it has routed differently.
    fn forget_outdated(&mut self, before: &Config, settings: &Settings) {
        let mut rerouted = BTreeSet::new();
        for old in &before.addresses {
            let new = settings.address_of(settings.endpoint.ip(), old.address);
            if new.is_some_and(|new| !has_same_routing(old, new)) {
                rerouted.insert(old.address);
            }
        }

        self.routed.retain(|address| mode_of(settings, *address).is_some());
        self.answers.retain(|address| mode_of(settings, address).is_some() && !rerouted.contains(&address));
        for address in &rerouted {
            if let Some(watched) = self.served.get_mut(address) {
                watched.answered_since = None;
            }
        }
    }

    fn follow(&mut self, now: Instant, settings: &Settings, held: impl Iterator<Item = IpAddr>) -> Changed {
        let mut before = core::mem::take(&mut self.served);
        for (address, mode) in held.filter_map(|address| Some((address, mode_of(settings, address)?))) {
            let known = before.remove(&address).filter(|one| one.mode == mode);
            self.served.insert(address, known.unwrap_or(Watched::new(mode)));
        }
        let mut left = PINGS_MAX;
        for mode in [Mode::Router, Mode::Losses] {
            for one in self.served.values_mut().filter(|one| one.mode == mode) {
                (one.pings, left) = (left > 0, left.saturating_sub(1));
            }
        }
        // The first round leaves time for the routes that follow an address.
        let is_watching = self.served.values().any(|one| one.mode != Mode::Off);
        self.due = self.due.or(Some(now + EVERY)).filter(|_| is_watching);
        self.publish()
    }

    /// `interface_of` has none for an address that is not served yet, or no longer.
    fn begin_round(
        &mut self,
        cx: &mut Context<'_>,
        node: IpAddr,
        interface_of: impl Fn(IpAddr) -> Option<String>,
    ) {
        self.rounds = self.rounds.wrapping_add(1);
        let lacks_answer =
            self.served.iter().any(|(address, watched)| watched.lacks_answer(*address, &self.answers));
        let period = if lacks_answer { EVERY + delay(node, self.rounds) } else { EVERY };
        self.due = Some(cx.now + period);

        // An address whose claim is unverified gets no lookup, so its last miss must not go on counting.
        for (_, one) in self
            .served
            .iter_mut()
            .filter(|(address, one)| one.misses.is_some() && interface_of(**address).is_none())
        {
            (one.finding, one.misses) = (None, None);
        }
        let watched = || self.served.iter().filter(|(_, one)| one.mode != Mode::Off);
        let turns = if self.looks_up_all { 1 } else { watched().count().div_ceil(LOOKUPS_MAX).max(1) };
        let (mut pings, mut lookups) = (Vec::new(), Vec::new());
        for (at, (&address, one)) in watched().enumerate() {
            if (one.pings
                || one.finding.is_none()
                || one.misses.is_some()
                || at % turns == self.rounds % turns)
                && let Some(interface) = interface_of(address)
            {
                let compares = one.compares(address, &self.answers);
                let query = RouteQuery { address, interface, pings: one.pings, compares };
                if one.pings { &mut pings } else { &mut lookups }.push(query);
            }
        }
        // A router that limits its answers must not drop those to the same address in every round.
        let first = self.rounds % pings.len().max(1);
        pings.rotate_left(first);
        // Only a ping that no answered one precedes can be a miss.
        pings.sort_by_key(|query| {
            let one = self.served.get(&query.address);
            let unanswered = one.filter(|one| one.lacks_answer(query.address, &self.answers));
            Reverse(unanswered.map(|one| one.misses.map(|(count, _)| count)))
        });
        self.comparing = pings.iter().filter(|query| query.compares).map(|query| query.address).collect();
        pings.append(&mut lookups);
        if !pings.is_empty() {
            self.running = Some(pings.iter().map(|query| query.address).collect());
            cx.start(Purpose::WatchRouters, Job::WatchRouters(pings));
        }
    }

    /// The host has answered a round's queries.
    pub(crate) fn finished(&mut self, cx: &mut Context<'_>, findings: &[RouteFinding]) -> Changed {
        let has_route = |finding| finding != RouteFinding::NoRoute;
        self.looks_up_all = false;
        let mut answering = BTreeSet::new();
        for (address, finding) in self.running.take().into_iter().flatten().zip(findings) {
            if let Some(one) = self.served.get_mut(&address).filter(|one| one.mode != Mode::Off) {
                // Addresses mostly share their route.
                let before = one.finding.replace(*finding);
                self.looks_up_all |= before.is_some_and(|before| has_route(before) != has_route(*finding));
                match *finding {
                    RouteFinding::Answered(router) => {
                        self.answers.record(address, router, one.answered(cx.now, router));
                        answering.insert(router);
                    }
                    RouteFinding::Silent(router) | RouteFinding::SilentElsewhere(router) => {
                        one.answered_since = None;
                        one.may_be_limited = answering.contains(&router);
                        if self.comparing.contains(&address) {
                            self.answers.confirm(address, router);
                        }
                    }
                    RouteFinding::Unknown
                    | RouteFinding::NoRoute
                    | RouteFinding::Route
                    | RouteFinding::RouteElsewhere => {}
                }
            }
        }
        let (mut unrouted, mut unanswered, mut restored) = (Vec::new(), Vec::new(), Vec::new());
        for (&address, one) in &mut self.served {
            let was_risk = one.is_risk();
            let lacks_answer = one.lacks_answer(address, &self.answers);
            if one.count(cx.now, self.routed.contains(&address), lacks_answer) {
                self.routed.insert(address);
            }
            match (was_risk, one.is_risk()) {
                (false, true) if one.finding == Some(RouteFinding::NoRoute) => unrouted.push(address),
                (false, true) => unanswered.push(address),
                (true, false) => restored.push(address),
                (false, false) | (true, true) => {}
            }
        }
        if !unrouted.is_empty() {
            cx.notice(Notice::NoRoute { addresses: unrouted });
        }
        if !unanswered.is_empty() {
            cx.notice(Notice::RouterSilent { addresses: unanswered });
        }
        if !restored.is_empty() {
            cx.notice(Notice::RouterRiskEnded { addresses: restored });
        }
        self.publish()
    }

    fn publish(&mut self) -> Changed {
        let report = |(&address, one): (&IpAddr, &Watched)| {
            let lacks_answer = one.lacks_answer(address, &self.answers);
            (address, one.report(address, self.routed.contains(&address), lacks_answer))
        };
        let encoded = reports::encode(self.served.iter().map(report));
        let is_new = core::mem::replace(&mut self.encoded, encoded) != self.encoded;
        Changed::STATE.and(Changed::STATUS).when(is_new)
    }

    /// This node's findings, for its details.
    pub(crate) fn encoded(&self) -> &[u8] {
        &self.encoded
    }
}
