//! What clients see while the provider does not answer a host: a working address does not move there, and one that is
//! down does not stay there.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::Duration;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::{BACKOFF_MAX, Tenure, is_assigned};
use crate::check::Verdict;
use crate::check::observe::observer::{Holders, Observer};
use crate::check::observe::timeline::Since;
use crate::check::rules::address_checks::Demands;
use crate::daemon::Simulated;
use crate::host;
use crate::options::group_of;
use crate::provider::{self, PROBE_RETRY, ProviderFault, queue_time};

/// How long a host tries an address without an answer, the first time.
const UNANSWERED_FOR: Duration = Duration::from_secs(30);
/// The next holder begins its claim within this time of a release.
const HANDOVER: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct ApiOutages {
    /// Whether all calls of a host are throttled or hang.
    is_silent: SortedMap<HostId, Since<bool>>,
    /// The addresses that a healthy holder has released while clients could use them.
    released: BTreeMap<IpAddr, Release>,
    /// The addresses that some host has failed to claim. Later attempts last longer.
    given_up: BTreeSet<IpAddr>,
}

struct Release {
    holder: HostId,
    at: Moment,
}

impl ApiOutages {
    pub(super) fn follow_faults(&mut self, world: &World<impl Simulated>) {
        for host in world.members() {
            let fault = host::faults(world, host).provider;
            let is_silent = matches!(fault, Some(ProviderFault::Throttles | ProviderFault::Hangs));
            self.is_silent.entry(host).or_default().set(world.now(), is_silent);
        }
    }

    fn silent_since(&self, host: HostId) -> Option<Moment> {
        self.is_silent.get(&host).filter(|silent| silent.value).map(|silent| silent.since)
    }

    pub(super) fn gave_up(&mut self, address: IpAddr) {
        self.given_up.insert(address);
    }

    /// A holder releases an address whose claim is verified.
    pub(super) fn releasing(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        holder: HostId,
        address: IpAddr,
    ) {
        self.released.remove(&address);
        let Some(from) = seen.horizon(world.now()) else { return };
        let Some((nodes, file)) = seen.agreed(from) else { return };

        let is_healthy = nodes.contains(holder)
            && seen.hosts.steady(from).contains(holder)
            && seen.membership.stays(holder)
            && seen.is_eligible(holder, from)
            && Demands::of(seen, file, address).are_met(holder, from);
        let group = group_of(file, address);
        let has_served = seen
            .addresses(world)
            .filter(|(address, _)| group.contains(address))
            .all(|(_, holders)| holders.was(Holders::One(holder), from));
        if is_healthy && has_served && host::provider(world).routes_to(address) == Some(holder) {
            self.released.insert(address, Release { holder, at: world.now() });
        }
    }

    /// A host has got an address, and begins its claim.
    pub(super) fn claiming(&mut self, seen: &Observer, host: HostId, address: IpAddr) -> Verdict {
        let Some(Release { holder, at }) = self.released.remove(&address) else { return Ok(()) };
        let Some(since) = self.silent_since(host) else { return Ok(()) };
        if holder == host || seen.hosts.now.since(at) > HANDOVER {
            return Ok(());
        }

        // A call that runs must end, the next probe must become due, and two must fail.
        let target = seen.hosts.get(host);
        let options = target.file.claims;
        let calls = options.timeout.times(3) + queue_time(&target.file, options.timeout).times(2);
        let undisturbed = since.max(target.loaded).max(seen.hosts.disturbed).max(seen.lists_changed);
        let known = undisturbed + seen.hosts.reaction() + options.verify_every + PROBE_RETRY + calls;
        if since <= target.started || known <= at {
            let what = format!(
                "{address} worked on {holder}, and has moved to {host}, which the provider has not answered since {since}"
            );
            return Err(Violation::safety("working-address-stays", what));
        }
        Ok(())
    }

    /// Judges an address that has been on `host` alone since `held`, and that the provider routes elsewhere.
    pub(super) fn check_down(
        &self,
        seen: &Observer,
        world: &World<impl Simulated>,
        address: IpAddr,
        tenure: &Tenure,
        host: HostId,
        held: Moment,
    ) -> Verdict {
        // A call that hangs has its effect, and a claim that a reload has changed may be served.
        let is_throttled = host::faults(world, host).provider == Some(ProviderFault::Throttles)
            && self.silent_since(host).is_some_and(|since| since <= held);
        if !is_throttled || self.given_up.contains(&address) || seen.hosts.get(host).loaded >= held {
            return Ok(());
        }
        let Some(from) = seen.horizon(world.now()) else { return Ok(()) };
        let Some((nodes, file)) = seen.agreed(from).filter(|(nodes, _)| nodes.contains(host)) else {
            return Ok(());
        };

        let call = host::provider(world).latency.unwrap_or(provider::CALL.1);
        let limit = UNANSWERED_FOR + BACKOFF_MAX + (call + queue_time(file, call)).times(3);
        let began = tenure.began.max(seen.hosts.get(host).daemon.since);
        // The rest of a group may be served here.
        if from.since(began) <= limit
            || group_of(file, address).len() > 1
            || !is_assigned(world, host, address)
        {
            return Ok(());
        }

        let demands = Demands::of(seen, file, address);
        let could_claim = |other: &HostId| {
            seen.is_eligible(*other, from)
                && demands.are_met(*other, from)
                && !provider::may_lack_answer(world, *other, from)
        };
        nodes.without(host).iter().find(could_claim).map_or(Ok(()), |other| {
            let what = format!(
                "{address} has been down on {host} for more than {limit}, although the provider answers {other}"
            );
            Err(Violation::liveness("unanswered-claim-moves", what))
        })
    }
}
