//! The provider behind claims, such as a cloud: where it routes each address, and how it answers the hosts' calls.
//!
//! It has no fencing token. A call takes effect when it ends, even if the caller was killed or has lost its power.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::machine::JobId;
use standin_base::time::{Duration, Instant};
use standin_cluster::{ClaimAction, ClaimOptions, ClaimResult, CommandEnd, Config, Done, Private};
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::host;
use crate::daemon::{Simulated, daemon};

/// How long a call takes without a fault.
pub const CALL: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(200));
/// How soon a standby repeats a `verify` that had no answer.
pub(super) const PROBE_RETRY: Duration = Duration::from_secs(5);
/// The exit status of a call that was throttled.
const THROTTLED: u8 = 75;

/// What happens to the calls of one host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProviderFault {
    /// `take` is refused.
    Refuses,
    /// Every call fails with an unknown result, and has no effect.
    Throttles,
    /// Every call takes effect, but its answer never arrives.
    Hangs,
    /// Every call takes so much longer.
    Slow(Duration),
    /// Calls are answered at once, and take effect so much later.
    Late(Duration),
    /// A move takes so long. Meanwhile, a `take` for another host fails with an unknown result. `release` does nothing.
    Busy(Duration),
}

/// One call, as it was decided when it started.
#[derive(Clone, Copy, Debug)]
pub(super) struct Call {
    pub(super) host: HostId,
    /// The start of the daemon that has made it.
    pub(super) life: u32,
    job: JobId,
    pub(super) address: IpAddr,
    pub(super) action: ClaimAction,
    pub(super) started: Moment,
    /// The same by the daemon's clock.
    pub(super) clock: Option<Instant>,
    /// When it ends, unless it is killed.
    pub(super) ends: Moment,
    pub(super) result: ClaimResult,
    pub(super) fault: Option<ProviderFault>,
    /// Whether the daemon had a lease at the start.
    pub(super) is_leased: bool,
    /// How many calls of the daemon ran then, with this one, and how many its file allowed.
    pub(super) running: (usize, u32),
}

impl Call {
    pub(super) fn runs(&self, world: &World<impl Simulated>) -> bool {
        world.host(self.host).lives == self.life && world.job_runs(self.host, self.job)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Provider {
    /// Where each address is routed, and when a call has last set that.
    routes: BTreeMap<IpAddr, (Option<HostId>, Moment)>,
    /// The calls that have not taken effect yet, by that time and their order.
    pending: BTreeMap<(Moment, usize), (IpAddr, Option<HostId>)>,
    /// All calls, in the order of their start.
    pub(super) calls: Vec<Call>,
    /// Those that may still run.
    running: Vec<Call>,
    /// How long every call takes, in place of [`CALL`].
    pub(super) latency: Option<Duration>,
    /// An address was routed by hand.
    pub(super) was_meddled_with: bool,
}

impl Provider {
    pub(super) fn routes_to(&self, address: IpAddr) -> Option<HostId> {
        self.routes.get(&address)?.0
    }

    pub(super) fn routed_since(&self, address: IpAddr) -> Moment {
        self.routes.get(&address).map_or(Moment::START, |(_, since)| *since)
    }

    /// Whether any file has had a claim for an address.
    pub(super) fn knows(&self, address: IpAddr) -> bool {
        self.routes.contains_key(&address)
    }
}

pub(super) fn has_claim(file: &Config, address: IpAddr) -> bool {
    file.addresses.iter().any(|one| one.address == address && one.claim.is_some())
}

/// The addresses of a file that have a claim.
pub fn claimed(file: &Config) -> impl Iterator<Item = IpAddr> {
    file.addresses.iter().filter(|one| one.claim.is_some()).map(|one| one.address)
}

/// How long a call may wait if all claims of a file are on one host, and each call takes so long.
pub fn queue_time(file: &Config, call: Duration) -> Duration {
    let rounds = (claimed(file).count() as u64).div_ceil(file.claims.at_once.max(1).into());
    if rounds > 1 { call.times(rounds) } else { Duration::ZERO }
}

/// How much later a `take` that was undone is repeated and verified, if a file spaces its calls.
pub(super) fn spacing_time(file: &Config) -> Duration {
    let every = file.claims.verify_after_move;
    if every > ClaimOptions::default().verify_after_move { every.times(3) } else { Duration::ZERO }
}

/// How much longer than others a cluster with this file takes to recover: a hanging call ends, a lost claim is found, and a
/// move that was forwarded to a dead node is given up.
pub(super) fn recovery_time(file: &Config) -> Duration {
    let (timeout, verify_every) = (file.claims.timeout, file.claims.verify_every);
    claimed(file).next().map_or(Duration::ZERO, |_| {
        timeout + verify_every.max(timeout) + spacing_time(file) + queue_time(file, CALL.1).times(3)
    })
}

/// Whether a host may have been impaired for claimed addresses since `from`: it had had no answer yet, one of its calls
/// has had none, or it has had no time to probe after a holder's first unanswered `verify`.
pub(super) fn may_lack_answer(world: &World<impl Simulated>, host: HostId, from: Moment) -> bool {
    let file = host::active_config(world, host);
    if claimed(file).next().is_none() {
        return false;
    }
    let calls = &host::provider(world).calls;
    let is_own = |call: &&Call| call.host == host && call.life == world.host(host).lives;
    let has_answer =
        calls.iter().filter(is_own).any(|call| call.result != ClaimResult::Unknown && call.ends <= from);

    let aftermath = PROBE_RETRY + CALL.1.times(5) + queue_time(file, CALL.1);
    let mut recent = calls.iter().filter(|call| from < call.ends + aftermath);
    !has_answer
        || recent.any(|call| match call.result {
            ClaimResult::Unknown => is_own(&call) || is_first_doubt(calls, call),
            ClaimResult::Yes | ClaimResult::No => is_own(&call) && call.ends.since(call.started) > CALL.1,
        })
}

/// Whether an unknown call is a holder's `verify` after one that has said yes.
fn is_first_doubt(calls: &[Call], unknown: &Call) -> bool {
    let is_earlier = |call: &&Call| {
        call.host == unknown.host && call.address == unknown.address && call.started < unknown.started
    };
    let previous = calls.iter().rfind(is_earlier);
    previous.is_some_and(|call| call.action == ClaimAction::Verify && call.result == ClaimResult::Yes)
}

/// Follows the hosts' files: clients reach an address with a claim only where the provider routes it.
pub(super) fn follow_files(world: &mut World<impl Simulated>) {
    let files = world.members().map(|host| &*host::files(world, host).config);
    let all: std::collections::BTreeSet<IpAddr> = files.flat_map(claimed).collect();
    let routes = &mut host::provider_mut(world).routes;
    for address in &all {
        routes.entry(*address).or_insert((None, Moment::START));
    }
    let routed = all.into_iter().map(|address| (address, routes[&address].0)).collect();
    world.set_routed_addresses(routed);
}

/// Starts a call, and returns how long it takes and how it ends.
pub(super) fn call(
    world: &mut World<impl Simulated>,
    (host, job): (HostId, JobId),
    (address, action): (IpAddr, ClaimAction),
    timeout: Duration,
) -> (Duration, Done) {
    let (now, fault) = (world.now(), host::faults(world, host).provider);
    let longer = if let Some(ProviderFault::Slow(longer)) = fault { longer } else { Duration::ZERO };
    let takes = host::provider(world).latency.unwrap_or_else(|| world.draw_effort(CALL)) + longer;
    let is_owner = host::provider(world).routes_to(address) == Some(host);
    let is_busy = matches!(fault, Some(ProviderFault::Busy(_)));
    let mut moves = host::provider(world).pending.values().filter(|(one, _)| *one == address);
    let (status, output, route) = match action {
        _ if fault == Some(ProviderFault::Throttles) => (THROTTLED, "request limit exceeded", None),
        ClaimAction::Take if fault == Some(ProviderFault::Refuses) => (1, "not authorised", None),
        ClaimAction::Take if is_busy => match moves.next_back() {
            Some((_, to)) if *to == Some(host) => (0, "", None),
            Some(_) => (THROTTLED, "a move is in progress", None),
            None => (0, "", (!is_owner).then_some(Some(host))),
        },
        ClaimAction::Release if is_busy => (0, "", None),
        ClaimAction::Take => (0, "", Some(Some(host))),
        // It looks first and acts later, so it can undo the next holder's call.
        ClaimAction::Release => (0, "", is_owner.then_some(None)),
        ClaimAction::Verify => ((!is_owner).into(), "", None),
    };
    let (lasts, end, output) = match takes < timeout && fault != Some(ProviderFault::Hangs) {
        true => (takes, CommandEnd::Exited(status), output),
        false => (timeout, CommandEnd::TimedOut, ""),
    };
    let mut running = std::mem::take(&mut host::provider_mut(world).running);
    running.retain(|call| call.runs(world));
    let call = Call {
        host,
        life: world.host(host).lives,
        job,
        address,
        action,
        started: now,
        clock: daemon(world, host).map(|(_, now)| now),
        ends: now + lasts,
        result: ClaimResult::of(&end),
        fault,
        is_leased: daemon(world, host).is_some_and(|(machine, now)| machine.lease_end() > Some(now)),
        running: (
            running.iter().filter(|call| call.host == host).count() + 1,
            host::active_config(world, host).claims.at_once,
        ),
    };
    running.push(call);
    let provider = host::provider_mut(world);
    provider.running = running;
    provider.calls.push(call);
    if let Some(to) = route {
        let at = now
            + takes
            + if let Some(ProviderFault::Late(delay) | ProviderFault::Busy(delay)) = fault {
                delay
            } else {
                Duration::ZERO
            };
        provider.pending.insert((at, provider.calls.len()), (address, to));
        world.wake_model_at(at);
    }
    (lasts, Done::Command(end, Private::new(output)))
}

/// Applies the calls that take effect by `until`.
pub(super) fn apply_calls(world: &mut World<impl Simulated>, until: Moment) {
    while let Some(next) =
        host::provider_mut(world).pending.first_entry().filter(|next| next.key().0 <= until)
    {
        let (address, to) = next.remove();
        route(world, address, to);
    }
}

/// Someone else routes an address to a host.
pub(super) fn meddle(world: &mut World<impl Simulated>, address: IpAddr, to: HostId) {
    host::provider_mut(world).was_meddled_with = true;
    route(world, address, Some(to));
}

fn route(world: &mut World<impl Simulated>, address: IpAddr, to: Option<HostId>) {
    let now = world.now();
    host::provider_mut(world).routes.insert(address, (to, now));
    world.reroute_address(address, to);
}
