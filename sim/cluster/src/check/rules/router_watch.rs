//! `watch-router` reports what the client behind the gateway suffers, and nothing else.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::address_options::is_link_local;
use standin_base::time::Duration;
use standin_cluster::{AddressConfig, Notice, Risk};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::observer::Observer;
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;
use crate::host;
use crate::reach::{answers_routed_client, gateway_delivers_to, has_default_route, reaches_gateway};

/// The manual's time until a report. A route that has lasted this long is expected.
const REPORTED_WITHIN: Duration = Duration::from_secs(40);
/// A risk needs an outage that began at least this long ago, and ends this long after it. Clocks may be 5 % off.
const NOT_BEFORE: Duration = Duration::from_secs(25);
const ENDS_WITHIN: Duration = Duration::from_secs(8);
/// An answer this shortly before a reload may belong to a round that ends after it.
const ROUND_TAKES: Duration = Duration::from_secs(2);
/// So many addresses of a file are judged.
const FOLLOWED: usize = 4;
/// So many addresses of a host send pings.
const PINGS_MAX: usize = 20;
/// A status is costly, so it is read at every eighth tick.
const TICKS_PER_STATUS: u64 = 8;

/// What the client has got from one address while one daemon has held it without a reload.
struct Tenure {
    began: Moment,
    /// Whether it is answered, and since when.
    is_served: (bool, Moment),
    /// The same for the route alone.
    is_routed: (bool, Moment),
    had_lasting_route: bool,
    /// Whether the gateway answers the host's probes, and since when.
    is_heard: (bool, Moment),
    /// Whether the gateway's packets for the address arrive, and since when.
    is_delivered: (bool, Moment),
    /// The client was served for long, by a gateway that answers pings.
    had_lasting_answers: bool,
    /// So it was on the previous holder, which this one has heard.
    follows_answers: bool,
    /// When something was first and last missing that the option watches.
    missed: Option<[Moment; 2]>,
}

#[derive(Default)]
pub(super) struct RouterWatch {
    tenures: BTreeMap<(HostId, IpAddr), Tenure>,
    /// When the gateway last answered the host's probes while that held the address. A reload or restart voids that.
    heard: BTreeMap<(HostId, IpAddr), Moment>,
    /// When the host last heard a holder of the address that has had lasting answers.
    told: BTreeMap<(HostId, IpAddr), Moment>,
    ticks: u64,
    looked: u64,
}

impl Tenure {
    const fn new(now: Moment, follows_answers: bool) -> Self {
        Self {
            began: now,
            is_served: (true, now),
            is_routed: (true, now),
            had_lasting_route: false,
            is_heard: (true, now),
            is_delivered: (true, now),
            had_lasting_answers: false,
            follows_answers,
            missed: None,
        }
    }

    fn observe(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        one: &AddressConfig,
        was_heard: bool,
    ) {
        let (now, layout) = (world.now(), &seen.layout);
        let is_here = world.client_served_by(one.address) == Some(host);
        let is_served = is_here && answers_routed_client(layout, world, one.address);
        let is_delivered = gateway_delivers_to(world, one.address) == Some(host);
        let is_heard = reaches_gateway(layout, world, host);
        for (known, value) in [
            (&mut self.is_served, is_served),
            (&mut self.is_routed, is_served || !is_delivered),
            (&mut self.is_heard, is_heard),
            (&mut self.is_delivered, is_delivered),
        ] {
            *known = if known.0 == value { *known } else { (value, now) };
        }
        self.had_lasting_route |= is_served
            && now.since(self.is_served.1) >= REPORTED_WITHIN
            && !layout.routed_elsewhere.contains(&host);
        self.had_lasting_answers |= self.is_answered_for(now, REPORTED_WITHIN)
            && seen.hosts.get(host).file.addresses.len() <= PINGS_MAX;
        // A new holder without a route gets only a note.
        self.follows_answers &= one.address.is_ipv6() || has_default_route(layout, world, host);
        // A router that forwards but does not answer is a stated limit: of `true`, and where it has answered before.
        if !is_served || !is_heard && one.watch_router.unwrap_or(was_heard) {
            self.missed = Some([self.missed.map_or(now, |[first, _]| first), now]);
        }
    }

    fn is_answered_for(&self, now: Moment, span: Duration) -> bool {
        [self.is_served, self.is_heard].iter().all(|(works, since)| *works && now.since(*since) >= span)
    }

    fn must_report(&self, now: Moment, option: Option<bool>) -> bool {
        let has_lasted = |(works, since): (bool, Moment)| !works && now.since(since) >= REPORTED_WITHIN;
        let is_long_heard = self.is_heard.0 && now.since(self.is_heard.1) >= REPORTED_WITHIN;
        option.map_or_else(
            || {
                self.had_lasting_route && has_lasted(self.is_routed)
                    || self.had_lasting_answers && has_lasted(self.is_served)
                    || self.follows_answers && is_long_heard && has_lasted(self.is_delivered)
            },
            |is_set| is_set && has_lasted(self.is_served),
        )
    }

    fn may_report(&self, now: Moment, option: Option<bool>) -> bool {
        let is_due = |[first, last]: [Moment; 2]| {
            // Misses of `true` from before a reload still count.
            now.since(last) < ENDS_WITHIN
                && (now.since(first) >= NOT_BEFORE || first.since(self.began) < ENDS_WITHIN)
        };
        now.since(self.began) < ENDS_WITHIN || option != Some(false) && self.missed.is_some_and(is_due)
    }
}

impl Rule for RouterWatch {
    const NAME: &'static str = "router-watch";
    const PROMISE: &'static str =
        "A holder reports that clients behind the gateway are down, as `watch-router` says.";

    fn notice(
        &mut self,
        _: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        // An address can leave and return between two ticks, or stay in the kernel behind the fence.
        if let Notice::Acquired { address, .. } = notice {
            self.tenures.remove(&(host, *address));
        } else if matches!(notice, Notice::Reloaded { .. }) {
            self.tenures.retain(|(holder, _), _| *holder != host);
            self.told.retain(|(listener, _), _| *listener != host);
            self.heard.retain(|(holder, _), at| *holder != host || world.now().since(*at) < ROUND_TAKES);
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let (now, mut before) = (world.now(), std::mem::take(&mut self.tenures));
        self.ticks += 1;
        for host in world.members().filter(|host| reaches_gateway(&seen.layout, world, *host)) {
            let followed = seen.hosts.get(host).file.addresses.iter().take(FOLLOWED).map(|one| one.address);
            let held = followed.filter(|address| world.host(host).kernel.holds(*address));
            self.heard.extend(held.map(|address| ((host, address), now)));
        }
        for host in seen.hosts.steady(now).iter() {
            let (it, mut cached) = (seen.hosts.get(host), None);
            let is_watched = |one: &&AddressConfig| {
                !is_link_local(one.address) && world.host(host).kernel.holds(one.address)
            };
            for one in it.file.addresses.iter().take(FOLLOWED).filter(is_watched) {
                let is_unbroken = |known: &Tenure| {
                    it.loaded <= known.began && seen.hosts.steady(known.began).contains(host)
                };
                let known = before.remove(&(host, one.address)).filter(is_unbroken);
                let mut tenure = known.unwrap_or_else(|| {
                    let is_fresh = |told: &Moment| {
                        now.since(*told) < ENDS_WITHIN
                            && it.loaded <= *told
                            && seen.hosts.steady(*told).contains(host)
                    };
                    Tenure::new(now, self.told.get(&(host, one.address)).is_some_and(is_fresh))
                });
                let was_heard = self.heard.get(&(host, one.address)).is_some_and(|at| *at >= it.started);
                tenure.observe(seen, world, host, one, was_heard);
                if tenure.had_lasting_answers
                    && tenure.is_answered_for(now, REPORTED_WITHIN)
                    && one.watch_router != Some(false)
                {
                    let since = tenure.is_served.1.max(tenure.is_heard.1);
                    for other in seen.hosts.steady(since).iter().filter(|other| *other != host) {
                        let there = seen.hosts.get(other);
                        if there.loaded <= since
                            && there.file.addresses.len() <= PINGS_MAX
                            && seen.hosts.are_linked(host, other, since)
                        {
                            self.told.insert((other, one.address), now);
                        }
                    }
                }
                if self.ticks.is_multiple_of(TICKS_PER_STATUS)
                    && let Some(status) = cached.get_or_insert_with(|| host::status(world, host))
                {
                    if status.holder(one.address) != Some(status.this_node) {
                        continue;
                    }
                    self.looked += 1;
                    let is_reported = status.risks().iter().any(|risk| {
                        matches!(risk, Risk::NoRoute { addresses, .. } | Risk::RouterSilent { addresses, .. } if addresses.contains(&one.address))
                    });
                    if is_reported && !tenure.may_report(now, one.watch_router) {
                        let what = format!(
                            "{host} reports a risk for {}, whose routed client is served",
                            one.address
                        );
                        return Err(Violation::safety("router-risk-is-true", what));
                    } else if !is_reported && tenure.must_report(now, one.watch_router) {
                        let what = format!(
                            "{host} reports no risk for {}, whose routed client is down",
                            one.address
                        );
                        return Err(Violation::liveness("routed-outage-is-reported", what));
                    }
                }
                self.tenures.insert((host, one.address), tenure);
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
