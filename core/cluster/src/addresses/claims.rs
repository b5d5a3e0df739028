//! Claims: the calls that make a provider route this node's addresses to it, and the addresses that it leaves to other
//! nodes because those calls fail.
//!
//! The leases decide who may hold an address, and its claim follows them. Providers have no fencing token, so a former holder's
//! call can arrive after the new holder's. That cannot be prevented, only detected and repaired. `claims/progress.rs` has the
//! steps of one claim, and `claiming.rs` says when another node tries.
//!
//! # The queue
//!
//! An address has one call at a time. Takes start first, then the verifications of unserved addresses, the periodic
//! ones, and releases. If a `take` or `verify` has waited for 5 s, every fourth call is the one that has waited
//! longest. A running `release` is killed to make room for any other call. [Probes](probes) come last.
//!
//! # Release
//!
//! Nothing waits for `release`, except that a daemon delays its exit by up to 3 s. It is called when a node gives an
//! address up under the lease with which it took it: at a move, a drain, a shutdown, or when the address is removed
//! from the file.
//!
//! A careless `release` can undo the next holder's `take`. So it starts only within 20 s and before another node has
//! the address, and is killed after another 20 s. It thus ends in the minute in which the next holder verifies often.
//! It is skipped after a lost lease, and in a pair whose partner is silent.
//!
//! # Reloads
//!
//! Adding or changing a claim, or moving the address to another interface, starts again with `take`. The former command
//! is not called with `release`, nor is a claim that is removed while its address stays: either could interrupt a
//! served address.
//!
//! # Guarantees
//!
//! The simulator's check `claims` enforces each of these.
//!
//! | invariant | what holds |
//! |---|---|
//! | `served-is-verified` | An address counts as served only while the last definite answer to its holder's `verify` is yes |
//! | `claim-converges` | If the provider routes an address elsewhere, its holder repairs that within 5 s during the first minute after a move, and later within `verify-every` |
//! | `refused-claim-moves` | After three refusals of `take` with none accepted, the address moves to an eligible node |
//! | `slow-move-is-awaited` | A node waits at least twice `timeout` for an accepted `take`, and twice as long again each time that it has given up |
//! | `unknown-moves-nothing` | An unknown result never ends the service of an address, or moves a served one |
//! | `working-address-stays` | An address does not leave a healthy holder for a node that the provider has not answered since its start, or for as long as two probes take to fail |
//! | `unanswered-claim-moves` | If no `take` is answered for 30 s, an address that is down moves to an eligible node that gets answers |
//! | `take-needs-lease` | No call starts without a lease. A running `take` is killed when the lease or the assignment ends |
//! | `claim-is-released` | A node that gives an address up under its lease calls `release`, if there is room for the call and no other node has the address yet. In a pair whose other node is silent, it does not |
//! | `calls-are-bounded` | A node runs at most `at-once` calls at a time |
//!
//! The times assume that the provider answers within 1.5 s and applies a call at once, and that the node has at most `at-once`
//! claimed addresses. With more addresses, add the time that their calls wait for each other. The bound of `verify-every` also
//! assumes that calls take as long as they did before. A repair takes longer in these cases:
//!
//! - In a divided pair, a host may wait before it takes a lost claim back (`claiming.rs`).
//! - After a failed call, or if two `take`s in a row are undone, a back-off of up to 15 s applies instead.
//! - A raised `verify-after-move` adds up to three times its value.

mod probes;
mod progress;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::failure::Failure;
use standin_base::host::Placed;
use standin_base::machine::JobId;
use standin_base::private::Private;
use standin_base::time::{Duration, Instant};
use standin_leases::{Plant, Plants};

pub(super) use self::probes::HolderReports;
use self::probes::Probes;
pub(super) use self::progress::Contender;
use self::progress::{Event, Progress, doubled};
use super::serials::Serial;
use crate::api::claim_types::{ClaimAction, ClaimOptions, ClaimResult};
use crate::api::config::AddressConfig;
use crate::api::host::{CommandEnd, Job};
use crate::api::notice::Notice;
use crate::api::probe::ProgramProbe;
use crate::context::{Context, Purpose};
use crate::transport::wire::ClaimFailure;

/// For how long after it has left a refused address is withheld, the first time and at most. The time doubles.
const WITHHELD: Duration = Duration::from_secs(15);
const WITHHELD_MAX: Duration = Duration::from_secs(480);
/// A `release` may wait this long, and run as long. It then ends while the next holder still verifies often.
const RELEASE_WITHIN: Duration = Duration::from_secs(20);
/// How long a `take` waits after this node's own `release`, if its calls get no answers.
const RELEASE_ARRIVES_WITHIN: Duration = Duration::from_secs(1);
/// One of so many calls is the one that has waited longest, if it has waited for `STARVING`.
const FAIR_EVERY: u32 = 4;
const STARVING: Duration = Duration::from_secs(5);
/// The most failures that a node reports to the others.
const REPORTED_MAX: usize = 1_000;

/// A command, and what it is run for.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Target {
    command: ProgramProbe,
    place: Placed,
    environment: Vec<(String, String)>,
    /// No call starts before the address has its serial.
    serial: Option<Serial>,
    /// The incarnation of the lease under which the address was acquired.
    incarnation: u64,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Claim {
    target: Target,
    progress: Progress,
    /// A `take` has been started.
    is_taken: bool,
    /// It is served, and its last `verify` was unknown.
    #[cfg_attr(feature = "serde", serde(default))]
    is_doubted: bool,
}

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Call {
    job: JobId,
    action: ClaimAction,
    started: Instant,
}

/// An address that this node has failed to claim, and has not verified since.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Penalty {
    times: u32,
    /// Until when it is withheld, if it is: for ever while it is still here.
    until: Option<Instant>,
    problem: Failure,
    /// The provider has refused its calls, so it certainly serves nobody.
    #[cfg_attr(feature = "serde", serde(default))]
    is_refused: bool,
}

/// The order in which calls start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    Take,
    FirstVerification,
    Verification,
    Release,
}

/// What the rest of the node must follow.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// The addresses that may have become verified, or unverified.
    pub(crate) addresses: BTreeSet<IpAddr>,
    /// [`Claims::failures`] may have changed.
    pub(crate) failures: bool,
}

/// The claims of this node. Each address has one call at a time.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Claims {
    plants: Plants,
    options: ClaimOptions,
    /// The commands of the file, also on a witness.
    commands: BTreeMap<IpAddr, ProgramProbe>,
    held: BTreeMap<IpAddr, Claim>,
    /// The addresses whose `release` waits or runs, and when they were given up.
    releases: BTreeMap<IpAddr, (Target, Instant)>,
    running: BTreeMap<IpAddr, Call>,
    penalties: BTreeMap<IpAddr, Penalty>,
    /// How long the provider needed to apply the last `take` that was verified.
    #[cfg_attr(feature = "serde", serde(default))]
    last_move: Duration,
    /// How many calls have started ahead of one that has waited longer.
    overtaken: u32,
    /// [`poll`](Self::poll) has nothing to do before this.
    due: Option<Instant>,
    changed: BTreeSet<IpAddr>,
    failures_changed: bool,
    #[cfg_attr(feature = "serde", serde(default))]
    probes: Probes,
    #[cfg_attr(feature = "serde", serde(default))]
    unknown_verifies: u32,
    /// Grows with each result, reload, and end of a claim.
    #[cfg_attr(feature = "serde", serde(default))]
    revision: u64,
}

impl Claims {
    pub(crate) fn new(plants: Plants) -> Self {
        Self { plants, ..Self::default() }
    }

    /// Uses these claims from now on. Addresses that were refused get another chance.
    pub(crate) fn configure(
        &mut self,
        cx: &mut Context<'_>,
        addresses: &[AddressConfig],
        options: ClaimOptions,
    ) {
        let now = cx.now;
        let commands = addresses.iter().filter_map(|one| Some((one.address, one.claim.clone()?))).collect();
        let before = core::mem::replace(&mut self.commands, commands);
        self.options = options;
        self.revision += 1;
        if self.commands.is_empty() {
            self.probes.reset(cx);
        } else {
            self.probes.reloaded(cx, before != self.commands);
        }

        self.failures_changed |= !self.penalties.is_empty();
        self.penalties.clear();
        self.held.values_mut().for_each(|claim| claim.progress.reloaded(now, &options));
        self.due = (!self.held.is_empty() || !self.releases.is_empty()).then_some(now);
    }

    /// Whether the file has a claim.
    pub(crate) fn has_any(&self) -> bool {
        !self.commands.is_empty()
    }

    /// Whether the file has a claim for an address.
    pub(crate) fn is_configured(&self, address: IpAddr) -> bool {
        self.commands.contains_key(&address)
    }

    /// Whether an address has a claim, and the provider has not confirmed that it routes it here.
    pub(crate) fn is_unverified(&self, address: IpAddr) -> bool {
        self.is_configured(address) && !self.held.get(&address).is_some_and(|it| it.progress.is_verified)
    }

    /// Whether this node claims an address, or has verified it.
    pub(crate) fn holds(&self, address: IpAddr) -> bool {
        self.held.contains_key(&address)
    }

    /// An address is assigned to this node and at `place`. Begins its claim, or follows a change of that.
    pub(super) fn hold(
        &mut self,
        cx: &mut Context<'_>,
        (place, is_new): (&Placed, bool),
        incarnation: u64,
        environment: impl FnOnce() -> Vec<(String, String)>,
    ) {
        let address = place.address;
        let (command, known) = (self.commands.get(&address), self.held.get(&address));
        if command.map(|command| (command, place)) == known.map(|it| (&it.target.command, &it.target.place)) {
            return;
        }
        let command = command.cloned();
        let was_served = known.map_or(!is_new, |known| known.progress.may_be_served());
        let release = self.running.get(&address).filter(|call| call.action == ClaimAction::Release).copied();
        // Releasing the former claim could cut off an address that stays here.
        self.end(cx, address);
        self.releases.remove(&address);
        let Some(command) = command else { return };
        cx.notice(Notice::Claiming { address });
        let target =
            Target { command, place: place.clone(), environment: environment(), serial: None, incarnation };
        let mut progress = Progress::new(cx.now, was_served);
        // The killed `release` may still arrive. Without answers, this node would not notice that it has overtaken `take`.
        if let Some(release) = release
            && self.unanswered().is_some()
        {
            progress.due = progress.due.max(release.started + RELEASE_ARRIVES_WITHIN);
        }
        self.held.insert(address, Claim { target, progress, is_taken: false, is_doubted: false });
        if let Some(until) = self.penalties.get_mut(&address).and_then(|penalty| penalty.until.as_mut()) {
            *until = Instant::NEVER;
        }
    }

    /// Follows the serial of an address that is claimed.
    pub(super) fn set_serial(&mut self, now: Instant, address: IpAddr, serial: Option<Serial>) {
        if let Some(claim) = self.held.get_mut(&address).filter(|claim| claim.target.serial != serial) {
            (claim.target.serial, self.due) = (serial, Some(now));
        }
    }

    /// An address is not assigned to this node any more. Kills its call, and queues its `release`.
    pub(super) fn give_up(&mut self, cx: &mut Context<'_>, address: IpAddr) {
        if !self.holds(address) {
            return;
        }
        let Some(Claim { target, progress, is_taken, .. }) = self.end(cx, address) else { return };

        if is_taken {
            self.releases.insert(address, (target, cx.now));
        }
        if progress.unknown > 0
            && self.is_configured(address)
            && let Some(problem) = progress.problem
        {
            self.probes.given_up_unanswered(cx.now, address, problem);
        }
    }

    fn end(&mut self, cx: &mut Context<'_>, address: IpAddr) -> Option<Claim> {
        self.kill(cx, address);
        if self.probes.running_for() == Some(address) {
            self.probes.kill(cx);
        }
        self.revision += 1;
        self.changed.insert(address);
        self.due = Some(cx.now);
        if let Some(Penalty { times, until: Some(until), .. }) = self.penalties.get_mut(&address) {
            *until = cx.now + doubled(WITHHELD, *times, WITHHELD_MAX);
        }
        let claim = self.held.remove(&address)?;
        self.failures_changed |= claim.progress.problem.is_some() || claim.is_doubted;
        Some(claim)
    }

    fn kill(&mut self, cx: &mut Context<'_>, address: IpAddr) {
        let Some(Call { job, action, .. }) = self.running.remove(&address) else { return };
        if action == ClaimAction::Take && self.plants.has(Plant::TakeOutlivesLease) {
            cx.jobs.finish(job);
            return;
        }
        cx.cancel(job);
        if action == ClaimAction::Take {
            cx.notice(Notice::ClaimCancelled { address });
        }
    }

    /// Another node has had an address of this one, and may have made a call for it.
    pub(crate) fn watch(&mut self, now: Instant, address: IpAddr) {
        if let Some(claim) = self.held.get_mut(&address) {
            claim.progress.watch(now);
            self.due = Some(now);
        }
    }

    /// Whether the provider may route a held address here, verified or not.
    pub(super) fn may_be_served(&self, address: IpAddr) -> bool {
        self.held.get(&address).is_some_and(|claim| claim.progress.may_be_served())
    }

    /// Keeps this node from taking `these` addresses back for a moment, if it has lost them.
    pub(crate) fn postpone_repairs(&mut self, now: Instant, these: impl Fn(IpAddr) -> bool) {
        for (address, claim) in &mut self.held {
            if !self.running.contains_key(address) && these(*address) {
                claim.progress.postpone_repair(now);
            }
        }
    }

    /// The same for those that a divided pair keeps taking from each other, for longer with each loss.
    pub(super) fn postpone_contested_repairs(
        &mut self,
        now: Instant,
        contender: impl Fn(IpAddr) -> Contender,
    ) {
        for (address, claim) in self.held.iter_mut().filter(|(_, claim)| claim.progress.is_lost()) {
            claim.progress.watch(now);
            if !self.running.contains_key(address) && claim.progress.is_contested(now, contender(*address)) {
                claim.progress.postpone_repair(now);
            }
        }
    }

    /// Delays the first call for `these` addresses, for a limited time.
    pub(super) fn postpone_first_takes(&mut self, now: Instant, these: impl Fn(IpAddr) -> bool) {
        for (address, claim) in &mut self.held {
            if !claim.is_taken && !claim.progress.may_be_served() && these(*address) {
                claim.progress.postpone_first_take(now);
            }
        }
    }

    /// Whether the provider has stopped routing a held address here, and has not confirmed its return.
    pub(super) fn is_lost(&self, address: IpAddr) -> bool {
        self.held.get(&address).is_some_and(|claim| claim.progress.is_lost())
    }

    /// The call of an address has ended. `may_leave`: it may move although the provider has refused nothing.
    pub(crate) fn finished(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        (end, output): (&CommandEnd, &Private),
        may_leave: bool,
    ) {
        self.revision += 1;
        if self.probes.running_for() == Some(address) {
            return self.probe_finished(cx, end, output);
        }
        let Some(Call { action, started, .. }) = self.running.remove(&address) else { return };
        self.due = Some(cx.now);
        let (mut result, failure) = (ClaimResult::of(end), end.failure(output));
        let Some(Claim { progress, is_doubted, .. }) = self.held.get_mut(&address) else {
            self.releases.remove(&address);
            if let Some(failure) = failure {
                let problem = failure.of_call(action.name());
                cx.notice(Notice::ClaimFailed { address, problem });
            }
            return;
        };
        if result == ClaimResult::Unknown && self.plants.has(Plant::UnknownCountsAsRefusal) {
            result = ClaimResult::No;
        }
        if action == ClaimAction::Verify
            && !progress.is_verified
            && self.plants.has(Plant::TakeCountsAsVerified)
        {
            result = ClaimResult::Yes;
        }
        let (before, pending_for) = (progress.problem.clone(), progress.pending_for(started));
        progress.experience.own_failures = self.penalties.get(&address).map_or(0, |penalty| penalty.times);
        progress.experience.last_move = self.last_move;
        let event = progress.finished((started, cx.now), (result, failure.clone()), &self.options);

        let was_doubted =
            core::mem::replace(is_doubted, result == ClaimResult::Unknown && progress.is_verified);
        self.unknown_verifies = self.unknown_verifies.wrapping_add(u32::from(*is_doubted));
        self.failures_changed |= was_doubted || *is_doubted;
        if result == ClaimResult::Unknown {
            let problem = failure.unwrap_or_default().of_call(action.name());
            self.probes.holder_unanswered(cx.now, address, progress.unknown, problem);
        } else {
            self.probes.holder_answered(cx.now, address, started, self.options.verify_every);
        }

        if progress.is_verified && self.plants.has(Plant::ClaimIsVerifiedOnce) {
            progress.due = Instant::NEVER;
        }
        self.failures_changed |= progress.problem != before;
        self.changed.insert(address);
        if let Some(problem) = progress.problem.clone().filter(|_| before.is_none()) {
            cx.notice(Notice::ClaimFailed { address, problem });
        }
        match event {
            Some(Event::Verified) => {
                self.last_move = pending_for.unwrap_or(self.last_move);
                progress.experience.other_node_failed = false;
                cx.notice(Notice::Claimed { address, took: cx.now.since(progress.since) });
                self.failures_changed |= self.penalties.remove(&address).is_some();
            }
            Some(Event::Lost) => cx.notice(Notice::ClaimLost { address }),
            Some(Event::Unanswered) if !may_leave || self.plants.has(Plant::UnansweredClaimIsKept) => {}
            Some(Event::Refused | Event::Unanswered) if !self.plants.has(Plant::RefusedClaimIsKept) => {
                let penalty = self.penalties.entry(address).or_default();
                penalty.problem = progress.problem.clone().unwrap_or_default();
                self.failures_changed |= penalty.is_refused != progress.is_refused();
                penalty.is_refused = progress.is_refused();
                if penalty.until.replace(Instant::NEVER).is_none() {
                    penalty.times = penalty.times.saturating_add(1);
                    self.failures_changed = true;
                    cx.notice(Notice::ClaimRefused { address, problem: penalty.problem.clone() });
                }
            }
            Some(Event::Refused | Event::Unanswered) | None => {}
        }
    }

    /// Starts the calls that are due. `lease` is the incarnation of this node's lease, if it has one. `is_free` tells
    /// whether no other node can have claimed an address yet, and `failed_elsewhere` whether one has given it up.
    pub(crate) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        lease: Option<u64>,
        is_free: impl Fn(IpAddr) -> bool,
        failed_elsewhere: impl Fn(IpAddr) -> bool,
    ) {
        let now = cx.now;
        if self.due.is_none_or(|due| now < due) && (lease.is_some() || self.releases.is_empty()) {
            return;
        }
        for penalty in self.penalties.values_mut() {
            self.failures_changed |= penalty.until.take_if(|until| now >= *until).is_some();
        }
        let is_obsolete = |(address, (target, since)): &(&IpAddr, &(Target, Instant))| {
            let is_late = || now.since(*since) >= RELEASE_WITHIN || !is_free(**address);
            lease != Some(target.incarnation) || !self.running.contains_key(address) && is_late()
        };
        let obsolete: Vec<IpAddr> =
            self.releases.iter().filter(is_obsolete).map(|(address, _)| *address).collect();
        obsolete.into_iter().for_each(|address| self.drop_release(cx, address));
        while lease.is_some()
            && let Some(address) = self.next(cx)
        {
            if let Some(claim) = self.held.get_mut(&address).filter(|claim| !claim.progress.is_verified) {
                claim.progress.experience.other_node_failed |= failed_elsewhere(address);
            }
            self.start(cx, address);
        }
        // What is due and has not started waits for a call to end.
        let calls = self.waiting().map(|(_, due, _)| due);
        let penalties = self.penalties.values().filter_map(|penalty| penalty.until);
        self.due = calls.chain(penalties).filter(|due| *due > now).min();
    }

    fn drop_release(&mut self, cx: &mut Context<'_>, address: IpAddr) {
        self.releases.remove(&address);
        self.kill(cx, address);
    }

    /// The calls that are not running, each with when it is due.
    fn waiting(&self) -> impl Iterator<Item = (Urgency, Instant, IpAddr)> {
        let held = self.without_call(&self.held, false).filter(|(_, claim)| claim.target.serial.is_some());
        let held = held.map(|(address, Claim { progress, .. })| {
            let urgency = match progress.action {
                ClaimAction::Take => Urgency::Take,
                _ if progress.is_verified => Urgency::Verification,
                ClaimAction::Verify | ClaimAction::Release => Urgency::FirstVerification,
            };
            (urgency, progress.due, *address)
        });
        let releases = self
            .without_call(&self.releases, true)
            .map(|(address, (_, since))| (Urgency::Release, *since, *address));
        held.chain(releases)
    }

    /// The entries of `held` or of `releases` that have no running call. Every call has an entry, so one pass finds them.
    fn without_call<'a, T>(
        &self,
        all: &'a BTreeMap<IpAddr, T>,
        is_release: bool,
    ) -> impl Iterator<Item = (&'a IpAddr, &'a T)> {
        let mut calls = self
            .running
            .iter()
            .filter(move |(_, call)| (call.action == ClaimAction::Release) == is_release)
            .peekable();
        all.iter().filter(move |(address, _)| calls.next_if(|(running, _)| running == address).is_none())
    }

    /// The address whose call starts next, if there is room for it. A `release` is killed to make room for a claim.
    fn next(&mut self, cx: &mut Context<'_>) -> Option<IpAddr> {
        let now = cx.now;
        let (urgency, due, address) = self.waiting().filter(|(_, due, _)| *due <= now).min()?;
        let limit = self.options.at_once.max(1) as usize;
        while self.running.len() >= limit && !self.plants.has(Plant::ClaimsAreUnbounded) {
            let release = self.running.iter().find(|(_, call)| call.action == ClaimAction::Release);
            let (&release, _) = release.filter(|_| urgency != Urgency::Release)?;
            self.drop_release(cx, release);
        }
        if self.running.len() + 1 >= limit {
            self.probes.kill(cx);
        }
        let claims = self.waiting().filter(|(urgency, ..)| *urgency != Urgency::Release);
        let oldest = claims.map(|(_, due, address)| (due, address)).min();
        let starving = oldest.filter(|(oldest, _)| *oldest < due && now.since(*oldest) >= STARVING);
        self.overtaken = if starving.is_some() { (self.overtaken + 1) % FAIR_EVERY } else { 0 };
        Some(starving.filter(|_| self.overtaken == 0).map_or(address, |(_, oldest)| oldest))
    }

    fn start(&mut self, cx: &mut Context<'_>, address: IpAddr) {
        let (target, action, timeout) = match self.held.get_mut(&address) {
            Some(claim) => {
                claim.is_taken = true;
                (&claim.target, claim.progress.action, self.options.timeout)
            }
            None => {
                (&self.releases[&address].0, ClaimAction::Release, self.options.timeout.min(RELEASE_WITHIN))
            }
        };
        let (command, mut environment) = (target.command.clone(), target.environment.clone());
        let serial = target.serial.into_iter().flat_map(Serial::variables);
        environment.extend(serial.map(|(name, value)| (["STANDIN_", name].concat(), value)));
        environment.push(("STANDIN_ACTION".into(), action.name().into()));
        let job =
            cx.start(Purpose::Claim(address), Job::Claim { address, action, command, environment, timeout });
        self.running.insert(address, Call { job, action, started: cx.now });
    }

    /// Kills the calls that still run when the daemon exits.
    pub(crate) fn abandon(&mut self, cx: &mut Context<'_>) {
        self.releases.clear();
        self.probes.kill(cx);
        self.running
            .keys()
            .copied()
            .collect::<Vec<_>>()
            .into_iter()
            .for_each(|address| self.kill(cx, address));
    }

    /// Whether [`poll`](Self::poll) or [`take_changes`](Self::take_changes) may have something to do.
    pub(crate) fn has_work(&self, now: Instant) -> bool {
        self.due.is_some_and(|due| now >= due)
            || !self.releases.is_empty()
            || self.failures_changed
            || !self.changed.is_empty()
    }

    pub(super) fn take_changes(&mut self) -> Option<Changes> {
        (self.failures_changed || !self.changed.is_empty()).then(|| Changes {
            addresses: core::mem::take(&mut self.changed),
            failures: core::mem::take(&mut self.failures_changed),
        })
    }

    /// The addresses that this node has failed to claim, and has not verified since.
    pub(crate) fn failed(&self) -> impl Iterator<Item = IpAddr> {
        self.penalties.keys().copied()
    }

    /// The addresses that are left to other nodes.
    pub(crate) fn withheld(&self) -> impl Iterator<Item = IpAddr> {
        self.penalties.iter().filter(|(_, penalty)| penalty.until.is_some()).map(|(address, _)| *address)
    }

    /// Those among them whose `take` the provider has refused.
    pub(crate) fn refused(&self) -> impl Iterator<Item = IpAddr> {
        self.withheld().filter(|address| self.penalties[address].is_refused)
    }

    /// How the last call of an address that is here has failed, or why the address is withheld.
    pub(crate) fn problem(&self, address: IpAddr) -> Option<&Failure> {
        let own = self.held.get(&address).and_then(|claim| claim.progress.problem.as_ref());
        own.or_else(|| self.penalties.get(&address).filter(|it| it.until.is_some()).map(|it| &it.problem))
    }

    /// What other nodes are told of failing calls.
    pub(crate) fn failures(&self) -> Vec<ClaimFailure> {
        let withheld: BTreeSet<IpAddr> = self.withheld().collect();
        let others = self.held.keys().filter(|address| !withheld.contains(address));
        let failure = |address: &IpAddr| {
            let problem = self.problem(*address)?.clone();
            Some(ClaimFailure { address: *address, withheld: withheld.contains(address), problem })
        };
        withheld.iter().chain(others).filter_map(failure).take(REPORTED_MAX).collect()
    }

    pub(crate) const fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.running.is_empty() && self.releases.is_empty()
    }

    /// # Panics
    /// If an invariant is broken.
    pub(crate) fn check(&self) {
        let probed = self.probes.running_for();
        assert!(
            probed.is_none_or(|address| !self.holds(address)),
            "a probe is for an address that is not held"
        );
        for (address, call) in &self.running {
            let is_release = call.action == ClaimAction::Release;
            assert!(
                self.releases.contains_key(address) == is_release && self.holds(*address) != is_release,
                "a call is for an address that is held, or being released"
            );
        }
    }
}
