//! When the hook `verdict` runs, and on which node.
//!
//! Each node with the hook reports the level of its status, and the kinds of its findings. The cluster's verdict is the
//! worst among the nodes with a quorum; without any, a node uses its own. A message is due when that verdict differs from
//! the last one delivered, and has [lasted](lasting).
//!
//! No leader sends, because there may be none. The nodes that have the verdict themselves take [turns](opinions). One whose
//! hook succeeds reports a [stamp](delivered), and the others stay silent. So each side of a partition sends.
//!
//! A node without the hook, like one of release 0.8.0, reports nothing and builds no status.

mod delivered;
mod lasting;
pub(crate) mod opinions;
mod outage;
#[cfg(test)]
mod tests;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::failure::Failure;
use standin_base::time::{Duration, Instant};

use self::delivered::Delivered;
use self::lasting::{Lasting, OUTAGE_AFTER, RISK_AFTER};
use self::opinions::{Opinion, Opinions};
use self::outage::OutageMeter;
use crate::api::config::HookConfig;
use crate::api::host::{FailedHook, Job};
use crate::api::level::Level;
use crate::api::notice::Notice;
use crate::api::status::{Status, Warning};
use crate::api::verdict_types::{Occasion, OutageLength, VerdictCall, VerdictReport, VerdictStamp};
use crate::context::{Context, Purpose};

/// A status costs time in proportion to nodes and addresses, so it is built at most this often.
const ASSESS_AT_MOST_EVERY: Duration = Duration::from_secs(1);
/// Some findings appear or end by the passing of time alone.
const REASSESS_AFTER: Duration = Duration::from_secs(10);
/// The hosts of a cluster need some time to boot, so a daemon reports no outage before this.
const OUTAGES_FROM: Instant = Instant(Duration::from_secs(60).0);
/// A daemon takes its usual place in the turns a little earlier, so that its peers know of that in time.
const USUAL_TURN_FROM: Instant = Instant(OUTAGES_FROM.0 - OUTAGE_AFTER.0);
/// How long each node waits for the one before it.
const TURN: Duration = Duration::from_secs(15);
/// The wait after a failure begins at [`TURN`], and doubles up to this.
const RETRY_MAX: Duration = Duration::from_secs(300);

/// What an assessment is made from.
pub(crate) struct Inputs<'a> {
    pub(crate) command: &'a str,
    pub(crate) timeout: Duration,
    pub(crate) status: Status,
    /// The revision of that status.
    pub(crate) revision: u64,
    pub(crate) is_witness: bool,
    /// The peers whose reports are current.
    pub(crate) peers: Vec<Opinion<'a>>,
}

/// This node's part in reporting the cluster's verdict.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
pub(crate) struct Verdicts {
    /// None before the first assessment.
    schedule: Option<Schedule>,
    own: Option<VerdictReport>,
    lasting: Lasting,
    outage: OutageMeter,
    delivered: Option<Delivered>,
    /// Since when a message has been due from this node. Turns count from then.
    due_since: Option<Instant>,
    /// What the running hook is delivering; its version is set when it succeeds.
    running: Option<VerdictStamp>,
    retry: Option<Retry>,
    /// The hook was called for an outage, and no message has been delivered since. Then its end is news too.
    owes_outage: bool,
}

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Schedule {
    polled: Instant,
    assessed: Instant,
    revision: u64,
    /// When to assess although the status has kept its revision.
    next: Instant,
}

/// The last call has failed.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Retry {
    failure: Failure,
    /// A message of another level does not wait.
    level: Level,
    failed: Instant,
    wait: Duration,
}

/// How the cluster's verdict differs from the last message.
struct News {
    /// When it will have lasted long enough.
    due: Instant,
    /// The new kind of finding, if the level is not new.
    kind: Option<String>,
    occasion: Occasion,
}

impl Verdicts {
    /// Whether to [assess](Self::assess) now. To be called several times a second while the hook is configured.
    pub(crate) fn poll(&mut self, now: Instant, revision: u64) -> bool {
        let Some(schedule) = &mut self.schedule else { return true };

        // After a stall, this node does not know what has lasted.
        if now.since(schedule.polled) >= OUTAGE_AFTER {
            self.lasting = Lasting::default();
            self.outage.lose_sight();
            schedule.next = now;
        }
        schedule.polled = now;

        now.since(schedule.assessed) >= ASSESS_AT_MOST_EVERY
            && (revision != schedule.revision || now >= schedule.next)
    }

    /// Follows the status and the peers' reports, and runs the hook if it is this node's turn.
    pub(crate) fn assess(&mut self, cx: &mut Context<'_>, inputs: Inputs<'_>) {
        let Inputs { command, timeout, mut status, revision, is_witness, peers } = inputs;
        let now = cx.now;

        // Otherwise a failure to deliver a verdict would change that verdict.
        status.warnings.retain(
            |warning| !matches!(warning, Warning::HookFailed { hook, .. } if hook == HookConfig::VERDICT),
        );
        for stamp in peers.iter().filter_map(|peer| peer.report.stamp.as_ref()) {
            self.learn(now, stamp);
        }

        let own = self.report_of(now, &status);
        let opinions = Opinions::new(
            Opinion { number: status.this_node, is_witness, has_quorum: own.has_quorum, report: &own },
            peers,
        );
        self.follow(now, &opinions);

        let mut next = self.next_assessment(now, revision, &opinions);
        if let Some(news) = self.news(&opinions) {
            let turn = self.turn(now, &news, &opinions);
            if now < turn {
                next = next.min(turn);
            } else if self.running.is_none() {
                let call = VerdictCall { command: command.into(), timeout, status, occasion: news.occasion };
                self.start(cx, call, &own);
            }
        } else {
            self.due_since = None;
            self.retry = None;
        }

        self.schedule = Some(Schedule { polled: now, assessed: now, revision, next });
        self.own = Some(own);
    }

    /// The hook has ended. `time_of_day` is in microseconds since 1970.
    pub(crate) fn finished(&mut self, cx: &mut Context<'_>, failure: Option<Failure>, time_of_day: u64) {
        let Some(mut stamp) = self.running.take() else { return };
        let Some(schedule) = &mut self.schedule else { return };
        schedule.next = cx.now;

        let Some(failure) = failure else {
            let known = self.delivered.as_ref().map_or(0, Delivered::version);
            stamp.version = known.saturating_add(1).max(time_of_day);
            return self.record_delivery(cx.now, &stamp);
        };

        let earlier = self.retry.take().filter(|retry| retry.level == stamp.level);
        let wait = earlier.map_or(TURN, |retry| retry.wait.times(2).min(RETRY_MAX));
        self.retry = Some(Retry { failure: failure.clone(), level: stamp.level, failed: cx.now, wait });
        cx.notice(Notice::HookFailed { hook: HookConfig::VERDICT.into(), address: None, failure });
    }

    /// The operator may have repaired the hook, so it need not wait for its retry.
    pub(crate) fn forget_failure(&mut self, now: Instant) {
        self.retry = None;
        if let Some(schedule) = &mut self.schedule {
            schedule.next = now;
        }
    }

    /// The hook is not configured, or this node has left its cluster.
    pub(crate) fn disable(&mut self) {
        *self = Self { running: self.running.take(), ..Self::default() };
    }

    /// What the peers have to know.
    pub(crate) fn report(&self, now: Instant) -> Option<VerdictReport> {
        Some(VerdictReport {
            goes_last: self.goes_last(now),
            owes_outage: self.owes_outage,
            seen_outage: self.outage.seen(),
            stamp: self.delivered.as_ref().map(Delivered::stamp),
            ..self.own.clone()?
        })
    }

    /// The failure of the hook, while its message is undelivered.
    pub(crate) fn failure(&self) -> Option<FailedHook> {
        let problem = self.retry.as_ref()?.failure.clone();
        Some(FailedHook { hook: HookConfig::VERDICT.into(), address: None, problem, others: 0 })
    }

    fn learn(&mut self, now: Instant, stamp: &VerdictStamp) {
        if self.delivered.as_ref().is_none_or(|known| known.precedes(stamp)) {
            self.record_delivery(now, stamp);
        }
    }

    fn record_delivery(&mut self, now: Instant, stamp: &VerdictStamp) {
        self.delivered = Some(Delivered::new(now, stamp));
        self.due_since = None;
        self.retry = None;
        self.owes_outage = false;
    }

    /// This node's opinion, as far as the level and the turns depend on it.
    fn report_of(&self, now: Instant, status: &Status) -> VerdictReport {
        let level = status.level();
        VerdictReport {
            level,
            kinds: status.finding_kinds(level).into_iter().map(String::from).collect(),
            has_quorum: status.majority == Some(true),
            goes_last: self.goes_last(now),
            owes_outage: self.owes_outage,
            seen_outage: None,
            stamp: None,
        }
    }

    fn goes_last(&self, now: Instant) -> bool {
        self.retry.is_some() || now < USUAL_TURN_FROM
    }

    fn follow(&mut self, now: Instant, opinions: &Opinions<'_>) {
        let kinds = opinions.kinds();
        self.lasting.follow(now, opinions.level(), &kinds, opinions.own_level());
        self.outage.follow(now, opinions.level());
        if let Some(delivered) = &mut self.delivered {
            delivered.forget_ended_kinds(now, &kinds);
        }

        if self.lasting.at_most(Level::Risk).is_some_and(|since| now.since(since) >= RISK_AFTER) {
            if self.outage.length(opinions) == OutageLength::Refuted {
                self.owes_outage = false;
            }
            if self.delivered_level() != Some(Level::Outage) && !opinions.is_outage_owed() {
                self.outage.reset();
            }
        }
    }

    fn delivered_level(&self) -> Option<Level> {
        self.delivered.as_ref().map(Delivered::level)
    }

    /// None if there is nothing that this node could report.
    fn news(&self, opinions: &Opinions<'_>) -> Option<News> {
        let level = opinions.level();
        if level == Level::Starting || !opinions.is_shared_by_this_node() {
            return None;
        }

        let mut news = self.news_of_outage_end(opinions).or_else(|| self.news_of_change(opinions))?;
        if level == Level::Outage {
            // A peer's report may be outdated, so the sender must have seen the outage last.
            news.due = news.due.max(self.lasting.own_outage()? + OUTAGE_AFTER).max(OUTAGES_FROM);
        }
        Some(news)
    }

    fn news_of_outage_end(&self, opinions: &Opinions<'_>) -> Option<News> {
        let level = opinions.level();
        let length = self.outage.length(opinions);
        let was_reported = self.delivered_level() == Some(Level::Outage);
        let is_owed = opinions.is_outage_owed() && length != OutageLength::Refuted;
        if level == Level::Outage || !(was_reported || is_owed) {
            return None;
        }

        Some(News { due: self.improvement_due(level)?, kind: None, occasion: Occasion::AfterOutage(length) })
    }

    fn news_of_change(&self, opinions: &Opinions<'_>) -> Option<News> {
        let level = opinions.level();
        let Some(delivered) = &self.delivered else {
            let due =
                if level == Level::Healthy { self.improvement_due(level) } else { self.lasting.due(level) };
            return Some(News { due: due?, kind: None, occasion: Occasion::First });
        };

        if level != delivered.level() {
            let due =
                if level < delivered.level() { self.improvement_due(level) } else { self.lasting.due(level) };
            return Some(News { due: due?, kind: None, occasion: Occasion::Change });
        }

        let new_kinds = opinions.own_kinds().iter().filter(|kind| !delivered.covers(kind));
        let news = new_kinds.filter_map(|kind| {
            let due = self.lasting.kind_due(kind, level)?;
            Some(News { due, kind: Some(kind.clone()), occasion: Occasion::Change })
        });
        news.min_by_key(|news| news.due)
    }

    /// After a partition, the other side's message is new here. The wait lets the reports of that side arrive.
    fn improvement_due(&self, level: Level) -> Option<Instant> {
        let learnt = self.delivered.as_ref().map_or(Instant::START, Delivered::learnt);
        Some(self.lasting.at_most(level)?.max(learnt) + RISK_AFTER)
    }

    /// When this node is to send, as far as it can tell now.
    fn turn(&mut self, now: Instant, news: &News, opinions: &Opinions<'_>) -> Instant {
        if now < news.due {
            self.due_since = None;
            return news.due;
        }

        let mut first_turn = *self.due_since.get_or_insert(now);
        if let Some(retry) = &self.retry
            && retry.level == opinions.level()
        {
            first_turn = first_turn.max(retry.failed + retry.wait);
        }
        first_turn + TURN.times(opinions.senders_before_this_node(news.kind.as_ref()))
    }

    fn start(&mut self, cx: &mut Context<'_>, call: VerdictCall, own: &VerdictReport) {
        let mut kinds = own.kinds.clone();
        if let Some(delivered) = &self.delivered {
            kinds.extend(delivered.kinds_kept_at(own.level).cloned());
        }

        self.running = Some(VerdictStamp { version: 0, by: call.status.this_node, level: own.level, kinds });
        self.owes_outage |= own.level == Level::Outage;
        cx.start(Purpose::VerdictHook, Job::Verdict(Box::new(call)));
    }

    /// A healthy cluster is assessed once more after its last change, and then left alone.
    fn next_assessment(&self, now: Instant, revision: u64, opinions: &Opinions<'_>) -> Instant {
        let has_changed = self.schedule.is_none_or(|schedule| schedule.revision != revision);
        let is_healthy = opinions.level() == Level::Healthy && opinions.own_level() == Level::Healthy;
        let is_settled = is_healthy && !has_changed && self.outage.is_reset();

        let next = if is_settled { Instant::NEVER } else { now + REASSESS_AFTER };
        if now < USUAL_TURN_FROM { next.min(USUAL_TURN_FROM) } else { next }
    }
}
