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
use crate::reach::{answers_routed_client, reaches_gateway};

/// The manual's time until a report. A route that has lasted this long is expected.
const REPORTED_WITHIN: Duration = Duration::from_secs(40);
/// A risk needs an outage that began at least this long ago, and ends this long after it. Clocks may be 5 % off.
const NOT_BEFORE: Duration = Duration::from_secs(25);
const ENDS_WITHIN: Duration = Duration::from_secs(8);
/// So many addresses of a file are judged. They all get pings.
const FOLLOWED: usize = 4;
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
    /// When something was first and last missing that the option watches.
    missed: Option<[Moment; 2]>,
}

#[derive(Default)]
pub(super) struct RouterWatch {
    tenures: BTreeMap<(HostId, IpAddr), Tenure>,
    ticks: u64,
    looked: u64,
}

impl Tenure {
    const fn new(now: Moment) -> Self {
        Self {
            began: now,
            is_served: (true, now),
            is_routed: (true, now),
            had_lasting_route: false,
            missed: None,
        }
    }

    fn observe(&mut self, seen: &Observer, world: &World<impl Simulated>, host: HostId, one: &AddressConfig) {
        let (now, layout) = (world.now(), &seen.layout);
        let is_here = world.client_served_by(one.address) == Some(host);
        let is_served = is_here && answers_routed_client(layout, world, one.address);
        for (known, value) in [(&mut self.is_served, is_served), (&mut self.is_routed, is_served || !is_here)]
        {
            *known = if known.0 == value { *known } else { (value, now) };
        }
        self.had_lasting_route |= is_served
            && now.since(self.is_served.1) >= REPORTED_WITHIN
            && !layout.routed_elsewhere.contains(&host);
        // A router that forwards but does not answer is a stated limit of `true`.
        if !is_served || one.watch_router == Some(true) && !reaches_gateway(layout, world, host) {
            self.missed = Some([self.missed.map_or(now, |[first, _]| first), now]);
        }
    }

    fn must_report(&self, now: Moment, option: Option<bool>) -> bool {
        let has_lasted = |(works, since): (bool, Moment)| !works && now.since(since) >= REPORTED_WITHIN;
        option.map_or_else(
            || self.had_lasting_route && has_lasted(self.is_routed),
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

    fn notice(&mut self, _: &Observer, _: &World<impl Simulated>, host: HostId, notice: &Notice) -> Verdict {
        // An address can leave and return between two ticks, or stay in the kernel behind the fence.
        if let Notice::Acquired { address, .. } = notice {
            self.tenures.remove(&(host, *address));
        } else if matches!(notice, Notice::Reloaded { .. }) {
            self.tenures.retain(|(holder, _), _| *holder != host);
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let (now, mut before) = (world.now(), std::mem::take(&mut self.tenures));
        self.ticks += 1;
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
                let mut tenure = known.unwrap_or(Tenure::new(now));
                tenure.observe(seen, world, host, one);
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
