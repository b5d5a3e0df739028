//! Probes: a standby calls `verify`, so that it knows whether the provider answers it before it gets an address.
//!
//! A node with a lease probes at its start and every `verify-every`. It takes the claimed addresses that it may serve
//! and does not hold in turn, but stays with one that has had no answer, and asks again after 5 s.
//!
//! | the node | is impaired for | until |
//! |---|---|---|
//! | has had two unknown results in a row | all claimed addresses | a definite answer |
//! | has had no answer yet | those that another node holds | the first one |
//! | learns that a holder's last `verify` was unknown | that address | a definite answer to a later call |
//!
//! It is never impaired for a group that it holds, so an unknown result moves no served address. The last two rows
//! apply only while the holder can go on serving, so a failover or a stop does not wait for a probe.
//!
//! A holder may go on getting no answers. The standby then probes after each, but is impaired again only if its own call
//! fails or is late. Otherwise each of the holder's calls would restart the failback delay.
//!
//! A probe counts towards `at-once`, and is killed to make room for any other call.
//!
//! The table's first row also applies to a node that has given an address up without an answer, and the second after a reload
//! has changed a `claim`. In the third, the node starts its probe at once. If the holder goes on getting no answers, a standby
//! probes at most every 5 s, and stays eligible while its probes are answered within 5 s.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::failure::Failure;
use standin_base::machine::JobId;
use standin_base::private::Private;
use standin_base::time::{Duration, Instant};
use standin_leases::Plant;

use super::{Claims, REPORTED_MAX};
use crate::api::claim_types::{ClaimAction, ClaimResult};
use crate::api::host::{CommandEnd, Job};
use crate::api::notice::Notice;
use crate::context::{Context, Purpose};
use crate::transport::wire::ClaimFailure;

/// The pause after an unknown probe. A probe that runs for longer is late.
const RETRY: Duration = Duration::from_secs(5);
/// So many unknown results in a row make a node impaired.
const IMPAIRED_AFTER: u32 = 2;

/// The probe that runs.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Running {
    job: JobId,
    address: IpAddr,
    started: Instant,
}

/// The unknown results since the last definite answer.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Unanswered {
    /// That of the last one. The next probe asks for it too.
    address: IpAddr,
    count: u32,
    problem: Failure,
    /// Answers for held addresses do not end it, because the calls may fail for this address alone.
    needs_probe: bool,
}

/// What the other nodes report of their calls.
#[derive(Debug, Default)]
pub(crate) struct HolderReports {
    /// The addresses that they serve, and whose last `verify` was unknown.
    pub(crate) doubted: BTreeSet<IpAddr>,
    /// Changes with each further unknown result of those nodes.
    pub(crate) unknown_verifies: u32,
}

/// What a node knows of whether the provider answers it.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Probes {
    running: Option<Running>,
    due: Instant,
    /// The address whose turn it was last.
    last_turn: Option<IpAddr>,
    /// Some call has had a definite answer.
    has_answer: bool,
    /// When the last answered probe started.
    answered: Option<Instant>,
    unanswered: Option<Unanswered>,
    /// The addresses whose holders get no answers, and when this node learnt that.
    doubted: BTreeMap<IpAddr, Instant>,
    /// The last [`HolderReports::unknown_verifies`].
    holders_unknown: u32,
}

impl Probes {
    /// The file was reloaded: the operator may have repaired the cause. Answers to other commands prove nothing.
    pub(super) fn reloaded(&mut self, cx: &mut Context<'_>, has_other_commands: bool) {
        self.due = cx.now;
        if has_other_commands {
            self.kill(cx);
            self.has_answer = false;
        }
    }

    /// The last claim has been removed from the file.
    pub(super) fn reset(&mut self, cx: &mut Context<'_>) {
        self.kill(cx);
        *self = Self::default();
    }

    pub(super) fn running_for(&self) -> Option<IpAddr> {
        self.running.map(|probe| probe.address)
    }

    /// Kills the running probe, which stays due.
    pub(super) fn kill(&mut self, cx: &mut Context<'_>) {
        if let Some(probe) = self.running.take() {
            cx.cancel(probe.job);
        }
    }

    /// A call for a held address has had a definite answer. It replaces a probe that has found no room, or no address.
    pub(super) fn holder_answered(
        &mut self,
        now: Instant,
        address: IpAddr,
        started: Instant,
        every: Duration,
    ) {
        self.has_answer = true;
        self.unanswered.take_if(|unanswered| !unanswered.needs_probe || unanswered.address == address);
        if self.running.is_none() && self.due < started {
            self.record_answer(now, started, every);
        }
    }

    /// The calls for a held address have had `count` unknown results in a row.
    pub(super) fn holder_unanswered(&mut self, now: Instant, address: IpAddr, count: u32, problem: Failure) {
        self.due = self.due.min(now + RETRY);
        match &mut self.unanswered {
            Some(unanswered) if unanswered.needs_probe => unanswered.count = unanswered.count.max(count),
            unanswered => {
                let count = unanswered.as_ref().map_or(count, |before| before.count.max(count));
                *unanswered = Some(Unanswered { address, count, problem, needs_probe: false });
            }
        }
    }

    /// This node has given up an address whose calls were failing without an answer.
    pub(super) fn given_up_unanswered(&mut self, now: Instant, address: IpAddr, problem: Failure) {
        self.due = self.due.min(now + RETRY);
        self.unanswered = Some(Unanswered { address, count: IMPAIRED_AFTER, problem, needs_probe: true });
    }

    fn record_answer(&mut self, now: Instant, started: Instant, every: Duration) {
        self.has_answer = true;
        self.answered = Some(started);
        self.unanswered = None;

        let is_outdated = self.doubted.values().any(|since| started < *since);
        self.due = if is_outdated { now } else { started + every };
    }

    fn is_failing(&self) -> bool {
        self.unanswered.as_ref().is_some_and(|unanswered| unanswered.count >= IMPAIRED_AFTER)
    }

    fn is_late(&self, now: Instant) -> bool {
        self.running.is_some_and(|probe| now.since(probe.started) >= RETRY)
    }

    /// Whether this node has had a definite answer since a holder's `verify` went unanswered, and nothing else after that.
    fn has_dispelled(&self, now: Instant, doubted_since: Instant) -> bool {
        self.answered.is_some_and(|started| started >= doubted_since)
            && self.unanswered.is_none()
            && !self.is_late(now)
    }
}

impl Claims {
    /// Follows what the holders report, and brings the next probe forward if one has had an unknown result.
    pub(crate) fn follow_holders(&mut self, now: Instant, reports: &HolderReports) {
        let probes = &mut self.probes;
        probes.doubted.retain(|address, _| reports.doubted.contains(address));

        let mut is_new = false;
        for address in &reports.doubted {
            is_new |= !probes.doubted.contains_key(address);
            probes.doubted.entry(*address).or_insert(now);
        }
        let before = core::mem::replace(&mut probes.holders_unknown, reports.unknown_verifies);
        let is_repeated = before != reports.unknown_verifies && !reports.doubted.is_empty();

        // A provider that throttles this node too must not get more calls.
        if probes.unanswered.is_some() {
            return;
        }
        if is_new {
            probes.due = probes.due.min(now);
        } else if is_repeated {
            probes.due = probes.due.min(probes.answered.map_or(now, |started| started + RETRY));
        }
    }

    /// The served addresses whose last `verify` was unknown.
    pub(crate) fn doubted(&self) -> Vec<IpAddr> {
        let doubted = self.held.iter().filter(|(_, claim)| claim.is_doubted);
        doubted.map(|(address, _)| *address).take(REPORTED_MAX).collect()
    }

    /// How many verifications of served addresses have been unknown. It wraps around.
    pub(crate) const fn unknown_verifies(&self) -> u32 {
        self.unknown_verifies
    }

    /// Whether a probe is due, and has room.
    pub(crate) fn is_probe_due(&self, now: Instant) -> bool {
        self.probes.running.is_none()
            && now >= self.probes.due
            && self.held.len() < self.commands.len()
            && self.running.len() < self.options.at_once.max(1) as usize
            && !self.plants.has(Plant::StandbyIsTrusted)
    }

    /// Starts a probe for one of the addresses that this node `may_serve`, if it does not hold them all.
    pub(crate) fn start_probe(
        &mut self,
        cx: &mut Context<'_>,
        may_serve: impl Fn(IpAddr) -> bool,
        environment: impl FnOnce(IpAddr) -> Vec<(String, String)>,
    ) {
        let Some(address) = self.next_probe(may_serve) else { return };
        // An address has one call at a time.
        if self.releases.contains_key(&address) {
            return;
        }

        let action = ClaimAction::Verify;
        let mut environment = environment(address);
        environment.push(("STANDIN_ACTION".into(), action.name().into()));
        let command = self.commands[&address].clone();
        let what = Job::Claim { address, action, command, environment, timeout: self.options.timeout };
        let job = cx.start(Purpose::Claim(address), what);
        self.probes.running = Some(Running { job, address, started: cx.now });
    }

    fn next_probe(&self, may_serve: impl Fn(IpAddr) -> bool) -> Option<IpAddr> {
        let Probes { unanswered, doubted, last_turn, .. } = &self.probes;
        let is_candidate = |address: &IpAddr| {
            self.commands.contains_key(address) && !self.held.contains_key(address) && may_serve(*address)
        };
        let unanswered = unanswered.as_ref().map(|unanswered| unanswered.address);
        let later = self.commands.keys().copied().filter(|address| Some(*address) > *last_turn);
        let in_turn = later.chain(self.commands.keys().copied());

        unanswered.into_iter().chain(doubted.keys().copied()).chain(in_turn).find(is_candidate)
    }

    /// The running probe has ended.
    pub(super) fn probe_finished(&mut self, cx: &mut Context<'_>, end: &CommandEnd, output: &Private) {
        let probes = &mut self.probes;
        let Some(Running { address, started, .. }) = probes.running.take() else { return };
        let every = self.options.verify_every;
        if ClaimResult::of(end) != ClaimResult::Unknown {
            probes.last_turn = Some(address);
            probes.record_answer(cx.now, started, every);
            return;
        }

        let problem = end.failure(output).unwrap_or_default().of_call(ClaimAction::Verify.name());
        let count = probes.unanswered.as_ref().map_or(0, |before| before.count).saturating_add(1);
        if count == IMPAIRED_AFTER {
            cx.notice(Notice::ClaimFailed { address, problem: problem.clone() });
        }
        probes.unanswered = Some(Unanswered { address, count, problem, needs_probe: true });
        probes.due = cx.now + RETRY.min(every);
    }

    /// Whether [`is_impaired`](Self::is_impaired) can be true for any address.
    pub(crate) fn may_be_impaired(&self) -> bool {
        let probes = &self.probes;
        !probes.has_answer || probes.is_failing() || !probes.doubted.is_empty()
    }

    /// Whether this node is impaired for an address of a group that it does not hold. `has_holder`: another node
    /// holds the address, and can go on serving it.
    pub(crate) fn is_impaired(&self, now: Instant, address: IpAddr, has_holder: bool) -> bool {
        let probes = &self.probes;
        if !self.commands.contains_key(&address) || self.plants.has(Plant::StandbyIsTrusted) {
            return false;
        }

        let is_in_doubt =
            probes.doubted.get(&address).is_some_and(|since| !probes.has_dispelled(now, *since));
        probes.is_failing() || (has_holder && (!probes.has_answer || is_in_doubt))
    }

    /// The last unknown result, unless an answer has followed.
    pub(crate) fn unanswered(&self) -> Option<ClaimFailure> {
        let Unanswered { address, problem, .. } = self.probes.unanswered.as_ref()?;
        // `withheld` would make the holder wait longer, as after a move that the provider has not applied.
        Some(ClaimFailure { address: *address, withheld: false, problem: problem.clone() })
    }

    /// Changes whenever [`is_impaired`](Self::is_impaired) or [`unanswered`](Self::unanswered) may, other than by the holders.
    pub(crate) fn probe_revision(&self, now: Instant) -> u64 {
        self.revision * 2 + u64::from(self.probes.is_late(now))
    }
}
