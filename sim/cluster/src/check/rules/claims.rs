//! Claims, judged by the provider's routes and by the calls that it has received.

mod api_outages;

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_cluster::{ClaimAction, ClaimResult, Config, Notice};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use self::api_outages::ApiOutages;
use super::address_checks::Demands;
use crate::check::observe::observer::{Daemon, Holders, Observer};
use crate::check::{Rule, Verdict};
use crate::daemon::{RunsCluster as _, Simulated, daemon};
use crate::host;
use crate::provider::{
    CALL, Call, ProviderFault, claimed, has_claim, may_lack_answer, queue_time, spacing_time,
};

/// How soon a late call is repaired, for how long after a move, and how long calls may take for that.
const REPAIR: Duration = Duration::from_secs(5);
const FIRST_MINUTE: Duration = Duration::from_secs(60);
const CALL_MAX: Duration = Duration::from_millis(1_500);
/// The longest pause after a failed call, by a clock that may run slow.
const BACKOFF_MAX: Duration = Duration::from_secs(16);
/// After so many refusals an address moves.
const TRIES: u32 = 3;
/// The longest that a daemon waits for a move.
const WAIT_MAX: Duration = Duration::from_secs(3_600);
/// How often a status is compared, and how old it may be for another node's address.
const EVERY: Duration = Duration::from_secs(1);

/// The claim of one address on one host, from the log line that begins it.
#[derive(Clone, Copy, Debug, Default)]
struct Tenure {
    life: u32,
    began: Moment,
    /// Whether the last definite answer to `verify` was yes, and since when that has been so or not.
    is_verified: bool,
    since: Moment,
    /// The calls of `take` since the last yes.
    takes: u32,
    /// The refused ones among those that began after `counted_from`, and when the third ended.
    refusals: u32,
    counted_from: Moment,
    refused: Option<Moment>,
    /// The first accepted one: when it started, also by the daemon's clock.
    accepted: Option<(Moment, Instant)>,
}

/// How the provider has treated a host.
#[derive(Clone, Copy, Debug, Default)]
struct Service {
    /// Until when it may be waiting because of a call that failed, or was slow or late.
    troubled_until: Moment,
    /// The longest of its other calls.
    longest: Duration,
}

#[derive(Default)]
pub(super) struct Claims {
    /// How many calls have been seen, and those among them that have not ended.
    seen: usize,
    open: Vec<Call>,
    tenures: BTreeMap<(HostId, IpAddr), Tenure>,
    services: SortedMap<HostId, Service>,
    /// How often each start of a daemon has given an address up since it verified it, or was reloaded.
    given_up: BTreeMap<(HostId, u32, IpAddr), u32>,
    /// The verified claims that have ended since the last tick, and since when each had been verified.
    ended: Vec<(HostId, IpAddr, Moment)>,
    /// When each host last lost a lease.
    lease_lost: SortedMap<HostId, Moment>,
    /// When a status is compared next, and how many have been.
    due: Moment,
    compared: usize,
    looked: u64,
    api_outages: ApiOutages,
}

fn is_assigned(world: &World<impl Simulated>, host: HostId, address: IpAddr) -> bool {
    world.host(host).cluster().is_some_and(|machine| {
        machine.assigned_addresses().any(|one| one == address)
            && machine.held_addresses().any(|place| place.address == address)
    })
}

impl Claims {
    fn tenure(&self, world: &World<impl Simulated>, host: HostId, address: IpAddr) -> Option<&Tenure> {
        self.tenures.get(&(host, address)).filter(|tenure| tenure.life == world.host(host).lives)
    }

    /// Takes in the calls that have started or ended.
    fn follow_calls(&mut self, world: &World<impl Simulated>) -> Verdict {
        let calls = &host::provider(world).calls;
        if !calls.is_empty() {
            self.api_outages.follow_faults(world);
        }
        for call in &calls[std::mem::replace(&mut self.seen, calls.len())..] {
            self.started(call)?;
        }
        let ended: Vec<Call> = self.open.extract_if(.., |call| !call.runs(world)).collect();
        // The others were killed.
        ended.iter().filter(|call| call.ends <= world.now()).for_each(|call| self.ended(call));
        Ok(())
    }

    fn started(&mut self, call: &Call) -> Verdict {
        let Call { host, address, action, running: (running, limit), .. } = *call;
        self.looked += 1;
        if !call.is_leased {
            let what = format!("{host} has called `{}` for {address} without a lease", action.name());
            return Err(Violation::safety("take-needs-lease", what));
        }
        if running > limit as usize {
            let what = format!("{host} runs {running} calls at once, although its file allows {limit}");
            return Err(Violation::safety("calls-are-bounded", what));
        }
        let (service, lasts) = (self.services.entry(host).or_default(), call.ends.since(call.started));
        let is_answered = call.result != ClaimResult::Unknown && lasts <= CALL_MAX;
        if is_answered && matches!(call.fault, None | Some(ProviderFault::Slow(_))) {
            service.longest = service.longest.max(lasts);
        } else {
            service.troubled_until = service.troubled_until.max(call.ends + BACKOFF_MAX);
        }
        self.open.push(*call);
        Ok(())
    }

    fn ended(&mut self, call: &Call) {
        let tenure = self.tenures.get_mut(&(call.host, call.address));
        let Some(tenure) = tenure.filter(|it| it.life == call.life && it.began <= call.started) else {
            return;
        };
        if call.action == ClaimAction::Take {
            tenure.takes += 1;
            let accepted = call.clock.filter(|_| call.result == ClaimResult::Yes);
            tenure.accepted = tenure.accepted.or(accepted.map(|clock| (call.started, clock)));
            // During a move, a refusal may only mean that the provider is busy.
            let counts = call.started > tenure.counted_from && tenure.accepted.is_none();
            tenure.refusals += u32::from(call.result == ClaimResult::No && counts);
            tenure.refused = tenure.refused.or(Some(call.ends)).filter(|_| tenure.refusals >= TRIES);
        } else if call.action == ClaimAction::Verify && call.result != ClaimResult::Unknown {
            let is_verified = call.result == ClaimResult::Yes;
            if std::mem::replace(&mut tenure.is_verified, is_verified) != is_verified {
                tenure.since = call.ends;
            }
            if is_verified {
                (tenure.takes, tenure.refusals, tenure.refused, tenure.accepted) = (0, 0, None, None);
            }
        }
    }

    /// Compares the status of one node after the other with the provider's answers.
    fn check_status(&mut self, seen: &Observer, world: &World<impl Simulated>, from: Moment) -> Verdict {
        let steady = seen.hosts.steady(from);
        self.compared += 1;
        let Some(at) = steady.iter().nth(self.compared % steady.iter().count().max(1)) else { return Ok(()) };
        let Some(status) = host::status(world, at) else { return Ok(()) };
        let agreed = seen.agreed(from).map(|(nodes, _)| nodes).filter(|nodes| nodes.contains(at));
        for one in status.addresses.iter().filter(|one| one.claim.is_some()) {
            let holder = one.node.and_then(|node| seen.layout.host_at(status.node(node)?.address));
            let Some(holder) = holder else { continue };
            let is_wrong = match self.tenure(world, holder, one.address) {
                tenure if holder == at => tenure.is_none_or(|tenure| !tenure.is_verified),
                tenure => {
                    agreed.is_some_and(|nodes| nodes.contains(holder))
                        && tenure.is_some_and(|it| !it.is_verified && it.since + EVERY <= world.now())
                }
            };
            if is_wrong {
                let what = format!(
                    "the status on {at} shows {} on {holder}, whose claim is not verified",
                    one.address
                );
                return Err(Violation::safety("served-is-verified", what));
            }
        }
        Ok(())
    }

    /// How long the calls of other addresses may delay a repair on a host.
    fn queueing(&self, host: HostId, file: &Config) -> Duration {
        let longest = self.services.get(&host).map(|service| service.longest).unwrap_or_default();
        queue_time(file, longest.max(CALL.1)).times(6)
    }

    /// Judges an address that has been on `host` alone since `held`, and that the provider routes elsewhere.
    fn check_repair(
        &self,
        seen: &Observer,
        world: &World<impl Simulated>,
        (address, tenure): (IpAddr, &Tenure),
        (host, held): (HostId, Moment),
    ) -> Verdict {
        let (it, service) = (seen.hosts.get(host), self.services.get(&host).copied().unwrap_or_default());
        let lost = host::provider(world).routed_since(address);
        let from =
            lost.max(held).max(tenure.began).max(it.daemon.since).max(it.loaded).max(service.troubled_until);
        if it.daemon.value != Daemon::Running || world.now().since(from) <= REPAIR {
            return Ok(());
        }
        let is_recent = from <= tenure.began + FIRST_MINUTE && it.daemon.since <= tenure.began;
        let mut limit = match is_recent {
            true => REPAIR,
            false => REPAIR.max(it.file.claims.verify_every + service.longest.times(3)),
        };
        // If one `take` after the other is undone, the daemon cannot tell that from a slow provider.
        if tenure.takes > 1 {
            limit = limit + BACKOFF_MAX + REPAIR;
        }
        limit = limit + self.queueing(host, &it.file) + spacing_time(&it.file);
        if world.now().since(from) > limit
            && has_claim(&it.file, address)
            && is_assigned(world, host, address)
        {
            let what = format!(
                "{host} holds {address}, which the provider has not routed to it for more than {limit}"
            );
            return Err(Violation::liveness("claim-converges", what));
        }
        Ok(())
    }

    fn check_refusal(
        seen: &Observer,
        world: &World<impl Simulated>,
        (host, address): (HostId, IpAddr),
        from: Moment,
    ) -> Verdict {
        let Some((nodes, file)) = seen.agreed(from).filter(|(nodes, _)| nodes.contains(host)) else {
            return Ok(());
        };
        let demands = Demands::of(seen, file, address);
        let is_able = |other: &HostId| {
            seen.is_eligible(*other, from)
                && demands.are_met(*other, from)
                && !may_lack_answer(world, *other, from)
        };
        match nodes.without(host).iter().find(is_able) {
            Some(other) if is_assigned(world, host, address) => {
                let what = format!(
                    "{host} keeps {address}, which the provider refuses it, although {other} could try"
                );
                Err(Violation::liveness("refused-claim-moves", what))
            }
            _ => Ok(()),
        }
    }

    /// A daemon gives an address up. Unless it waits longer each time, the nodes can undo each other's moves for ever.
    fn check_wait(&mut self, world: &World<impl Simulated>, host: HostId, address: IpAddr) -> Verdict {
        let times = self.given_up.entry((host, world.host(host).lives, address)).or_default();
        let least =
            host::active_config(world, host).claims.timeout.times(2 << (*times).min(16)).min(WAIT_MAX);
        *times += 1;
        let tenure = self.tenure(world, host, address);
        let accepted = tenure.and_then(|it| it.accepted.filter(|(started, _)| *started > it.counted_from));
        match accepted.zip(daemon(world, host)).map(|((_, then), (_, now))| now.since(then)) {
            Some(waited) if waited < least => {
                let what =
                    format!("{host} gives up an accepted move of {address} after {waited}, not {least}");
                Err(Violation::safety("slow-move-is-awaited", what))
            }
            _ => Ok(()),
        }
    }

    /// In an undisturbed cluster with room for the call, `release` follows at once, unless a pair's other node is silent.
    fn check_releases(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        for (host, address, verified) in std::mem::take(&mut self.ended) {
            let Some(from) = seen.horizon(world.now()) else { continue };
            let Some((nodes, file)) = seen.agreed(from) else { continue };
            let calls = || host::provider(world).calls.iter().filter(|call| call.host == host);
            let has_room = claimed(file).count() <= file.claims.at_once as usize
                && calls().all(|call| call.ends < from || has_claim(file, call.address));
            let is_plain = nodes.contains(host)
                && (nodes - seen.hosts.steady(from)).is_empty()
                && seen.lists_changed <= from
                && self.lease_lost.get(&host).is_none_or(|lost| *lost < from)
                && has_claim(file, address);
            let is_alone = nodes.len() == 1 && file.nodes.len() == 2;
            let is_called = calls().any(|call| {
                (call.address, call.action) == (address, ClaimAction::Release) && call.started >= verified
            });
            if is_plain && has_room && is_called == is_alone {
                let how = if is_called {
                    "with `release`, although its partner is silent"
                } else {
                    "without `release`"
                };
                return Err(Violation::safety(
                    "claim-is-released",
                    format!("{host} has given {address} up {how}"),
                ));
            }
        }
        Ok(())
    }

    /// A daemon has lost one address, or all.
    fn check_takes(&self, host: HostId, lost: Option<IpAddr>) -> Verdict {
        let is_orphan = |call: &&Call| {
            call.host == host
                && call.action == ClaimAction::Take
                && lost.is_none_or(|lost| lost == call.address)
        };
        self.open.iter().find(is_orphan).map_or(Ok(()), |call| {
            let what = format!("{host} has lost {}, and its `take` still runs", call.address);
            Err(Violation::safety("take-needs-lease", what))
        })
    }
}

impl Rule for Claims {
    const NAME: &'static str = "claims";
    const PROMISE: &'static str =
        "The provider routes a claimed address to its holder, or the status says so.";

    fn changed(&mut self, _: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.api_outages.follow_faults(world);
        Ok(())
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other events concern no claim")]
    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        self.follow_calls(world)?;
        let now = world.now();
        match *notice {
            Notice::Claiming { address } => {
                let tenure =
                    Tenure { life: world.host(host).lives, began: now, since: now, ..Tenure::default() };
                self.tenures.insert((host, address), tenure);
                self.ended.retain(|it| (it.0, it.1) != (host, address));
                self.api_outages.claiming(seen, host, address)?;
            }
            Notice::Released { address } | Notice::AddressFenced { address } => {
                self.tenures.remove(&(host, address));
                self.check_takes(host, Some(address))?;
            }
            Notice::Releasing { address } => {
                let tenure = self
                    .tenure(world, host, address)
                    .filter(|it| it.is_verified && !is_assigned(world, host, address));
                if let Some(since) = tenure.map(|tenure| tenure.since) {
                    self.ended.push((host, address, since));
                    self.api_outages.releasing(seen, world, host, address);
                }
            }
            Notice::LeaseLost => {
                self.lease_lost.insert(host, now);
                self.check_takes(host, None)?;
            }
            Notice::Claimed { address, .. } => {
                self.given_up.remove(&(host, world.host(host).lives, address));
            }
            Notice::Reloaded { .. } => {
                self.given_up.retain(|(at, ..), _| *at != host);
                for (_, tenure) in self.tenures.iter_mut().filter(|((at, _), _)| *at == host) {
                    (tenure.refusals, tenure.refused, tenure.counted_from) = (0, None, now);
                }
            }
            Notice::ClaimLost { address } | Notice::ClaimRefused { address, .. }
                if self.tenure(world, host, address).is_some_and(|tenure| tenure.is_verified) =>
            {
                let what =
                    format!("{host} gives up serving {address}, although the provider's last answer was yes");
                return Err(Violation::safety("unknown-moves-nothing", what));
            }
            Notice::ClaimRefused { address, .. } => {
                self.api_outages.gave_up(address);
                self.check_wait(world, host, address)?;
            }
            _ => {}
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.follow_calls(world)?;
        self.check_releases(seen, world)?;
        let Some(from) = seen.horizon(world.now()).filter(|_| !self.tenures.is_empty()) else {
            return Ok(());
        };
        if world.now() >= self.due {
            self.due = world.now() + EVERY;
            self.check_status(seen, world, from)?;
        }
        for (address, holders) in seen.addresses(world) {
            let Holders::One(host) = holders.value else { continue };
            let Some(tenure) = self.tenure(world, host, address) else { continue };
            if host::provider(world).routes_to(address) != Some(host) {
                self.check_repair(seen, world, (address, tenure), (host, holders.since))?;
                self.api_outages.check_down(seen, world, address, tenure, host, holders.since)?;
            }
            if tenure.refused.is_some_and(|at| at <= from) {
                Self::check_refusal(seen, world, (host, address), from)?;
            }
        }
        Ok(())
    }

    fn healed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.follow_calls(world)?;
        for (address, holders) in seen.addresses(world) {
            let Holders::One(host) = holders.value else { continue };
            let (file, routed) = (&seen.hosts.get(host).file, host::provider(world).routes_to(address));
            // An address that a node had withheld may have failed back just now.
            if routed != Some(host)
                && has_claim(file, address)
                && is_assigned(world, host, address)
                && world.now().since(holders.since)
                    > REPAIR + queue_time(file, CALL.1).times(3) + spacing_time(file)
            {
                let what =
                    format!("after healing {host} holds {address}, and the provider does not route it there");
                return Err(Violation::liveness("claim-converges", what));
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
