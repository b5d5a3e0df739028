//! What a move meant for the clients: since when the address was down, and whether this node can know that.
//!
//! Downtime begins with the failure, not with its detection: when the holder was last heard, when its check last passed, or
//! when the quorum was lost. A node that was cut off claims no downtime, since other nodes may have served meanwhile.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::Mode;
use standin_leases::addresses::history::{Move, MoveStage};
use standin_leases::addresses::reason::{Obstacle, Reason};

use super::records::{Entry, View};
use super::tenures::EntrySerials;
use super::{Moves, node_at};
use crate::addresses::Addresses;
use crate::api::cause::{Blindness, Cause, CauseLabel, Downtime, Mismatch, MoveEvent, Silence};
use crate::quorum::Changes;
use crate::reachability::verdict::Verdict;
use crate::report::Overview;
use crate::settings::Settings;
use crate::transport::peers::{Peer, Peers};
use crate::transport::wire::{FailedCheck, Stall};

/// If this node was without a lease for no longer than this, it has missed nothing that matters.
const BRIEF: Duration = Duration::from_secs(1);
/// For so long after two nodes have met, the one may not have believed the other's report yet.
const DOUBTED_FOR: Duration = Duration::from_secs(2);
/// Nodes learn of each other's changes within this time.
const REPORTED_WITHIN: Duration = Duration::from_millis(500);
/// An address that leaves within this time after a check went down has not been kept there on purpose.
const PROMPT: Duration = Duration::from_secs(5);

/// What is remembered to tell how long addresses were down.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Outages {
    /// The addresses that are recorded as not served.
    ongoing: BTreeMap<IpAddr, Ongoing>,
    /// When the last entry of each address ended. The next cannot begin earlier.
    recorded_until: BTreeMap<IpAddr, Instant>,
    /// The addresses that their holder had in its first report, so that this node has not seen them arrive.
    found: BTreeSet<IpAddr>,
    gap: Option<Gap>,
    /// When this node last acquired a lease.
    #[cfg_attr(feature = "serde", serde(default))]
    leased_since: Option<Instant>,
    /// The addresses that this node held when its lease last ended, and has not removed yet; with that time.
    lapsed: BTreeMap<IpAddr, Instant>,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Ongoing {
    since: Instant,
    downtime: Downtime,
    holder: Option<IpAddr>,
    cause: CauseLabel,
}

/// The last time that this node was without a quorum.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Gap {
    since: Instant,
    /// Never while it lasts.
    until: Instant,
    /// The incarnation of each peer that had a lease at its beginning. A lease that ends takes its incarnation along.
    leases: Vec<(IpAddr, u64)>,
    /// This daemon did not run at its beginning, and has not seen what the peers did meanwhile.
    #[cfg_attr(feature = "serde", serde(default))]
    was_stalled: bool,
    /// The peers that were silent at some time in it.
    #[cfg_attr(feature = "serde", serde(default))]
    unheard: BTreeSet<IpAddr>,
    /// This node's interfaces, if at some time in it none had a link.
    #[cfg_attr(feature = "serde", serde(default))]
    without_link: Vec<String>,
}

impl Gap {
    /// Notes what this node lacks while it has no quorum.
    fn note_silence(&mut self, now: Instant, peers: &Peers, addresses: &Addresses) {
        for (at, peer) in peers.iter() {
            // A lease ends before a silent peer counts as down.
            let is_overdue = peer.heard.is_some_and(|heard| now.since(heard).times(2) > peer.requested);
            if !peer.up || is_overdue {
                self.unheard.insert(at);
            }
        }

        if self.without_link.is_empty() && addresses.local().has_no_link() {
            let interfaces = addresses.local().interfaces();
            self.without_link = interfaces.into_iter().map(|interface| interface.name).collect();
        }
    }

    fn silence(&self, settings: &Settings) -> Option<Box<Silence>> {
        if self.unheard.is_empty() {
            return None;
        }

        Some(Box::new(Silence {
            observer: node_at(settings.endpoint.ip(), settings),
            unheard: self.unheard.iter().map(|at| node_at(*at, settings)).collect(),
            without_link: self.without_link.clone(),
        }))
    }

    /// Whether a holder that has seemed lost really was. If the same daemon is back, only the network may have failed.
    fn has_lost(&self, holder: IpAddr, peers: &Peers) -> bool {
        let Some(peer) = peers.get(holder) else { return true };
        let has_restarted = peer.appeared > self.since;
        self.without_link.is_empty() && (!peer.up || has_restarted)
    }
}

/// How much this node has seen of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sight {
    Full,
    /// No node has had a quorum since then, so none has served.
    NoQuorum(Instant),
    /// This node lost its quorum then, and regained it at once.
    Lapsed(Instant),
    /// This node lost its quorum then, and the others went on without it.
    CutOff(Instant),
    /// This node had a quorum, but did not hear a node that others heard.
    Partial,
}

impl Outages {
    pub(super) fn set_found(&mut self, address: IpAddr, is_found: bool) {
        if is_found {
            self.found.insert(address);
        } else {
            self.found.remove(&address);
        }
    }

    pub(super) fn was_found(&self, address: IpAddr) -> bool {
        self.found.contains(&address)
    }

    pub(super) fn without_quorum_since(&self) -> Option<Instant> {
        self.gap.as_ref().filter(|gap| gap.until == Instant::NEVER).map(|gap| gap.since)
    }

    /// Whether one lease of this node has lasted from the beginning of an entry's downtime until its end.
    pub(super) fn had_quorum_during(&self, entry: &Entry) -> bool {
        self.leased_since.is_some_and(|since| since <= entry.down_since)
            && self.without_quorum_since().is_none_or(|lost| lost > entry.ended)
    }

    /// Notes that an address has been down at least `since` then, and that no node has served it since this daemon's start.
    pub(super) fn down_from_start(&mut self, address: IpAddr, since: Instant) {
        let ongoing =
            Ongoing { since, downtime: Downtime::AtLeast, holder: None, cause: CauseLabel::Unknown };
        self.ongoing.insert(address, ongoing);
    }

    /// An entry is complete. It may have grown by the start of a service.
    pub(super) fn recorded(&mut self, entry: &Entry) {
        self.recorded_until.entry(entry.address).and_modify(|until| *until = entry.ended.max(*until));
    }

    /// Forgets the addresses that are no longer configured.
    pub(super) fn keep_only(&mut self, addresses: &BTreeSet<IpAddr>) {
        self.ongoing.retain(|address, _| addresses.contains(address));
        self.recorded_until.retain(|address, _| addresses.contains(address));
    }
}

impl Moves {
    /// Notes when this node is without a quorum.
    pub(crate) fn follow_quorum_gap(
        &mut self,
        now: Instant,
        changes: Changes,
        peers: &Peers,
        addresses: &Addresses,
    ) {
        let Outages { gap, lapsed, leased_since, .. } = &mut self.outages;
        if let Some(since) = changes.ended {
            *lapsed = addresses.local().held().map(|place| (place.address, since)).collect();
            // A quorum that was too short for any move to be recorded does not end a gap.
            if let Some(gap) = gap.as_mut().filter(|gap| since.since(gap.until) < BRIEF) {
                gap.until = Instant::NEVER;
            } else {
                let leased = peers.iter().filter(|(_, peer)| peer.leased);
                let leases = leased.map(|(at, peer)| (at, peer.incarnation())).collect();
                *gap = Some(Gap {
                    since,
                    until: Instant::NEVER,
                    leases,
                    was_stalled: now.since(since) > BRIEF,
                    unheard: BTreeSet::new(),
                    without_link: Vec::new(),
                });
            }
        }

        if let Some(gap) = gap
            && gap.until == Instant::NEVER
        {
            gap.note_silence(now, peers, addresses);
        }

        if changes.acquired {
            *leased_since = Some(now);
            if let Some(gap) = gap {
                gap.until = now;
            }
        }
    }

    /// When this node's lease ended, if that is why it removes an address now. The next lease may have begun already.
    pub(super) fn lapse_of(&self, now: Instant, address: IpAddr, overview: &Overview<'_>) -> Option<Instant> {
        let since = *self.outages.lapsed.get(&address)?;
        let gap = self.outages.gap.as_ref()?;

        // The address stays until its units have stopped, unless it has been assigned to this node again.
        let is_reassigned = self.tenures.last_learnt(address, overview.settings.endpoint.ip()) > Some(since);
        let stopping =
            if is_reassigned { Duration::ZERO } else { overview.addresses.services().stop_timeout(address) };
        (now.since(gap.until) < PROMPT + stopping).then_some(since)
    }

    /// The same once the address has been removed.
    pub(super) fn take_lapse(
        &mut self,
        now: Instant,
        address: IpAddr,
        overview: &Overview<'_>,
    ) -> Option<Instant> {
        let since = self.lapse_of(now, address, overview);
        self.outages.lapsed.remove(&address);
        since
    }

    /// Why this node's lease has `ended` then.
    pub(super) fn cause_of_lapse(&self, ended: Instant, overview: &Overview<'_>) -> Cause {
        let node = self.node(overview.quorum.me(), overview.settings);
        match overview.pace.last_stall() {
            Some(stall) if Instant(stall.ended) >= ended => {
                Cause::Stalled { node, length: Duration(stall.length), tolerated: Duration(stall.tolerated) }
            }
            _ => Reason::Ineligible(node, Obstacle::NoQuorum).into(),
        }
    }

    /// Adds to a move what this node knows of its downtime and its cause.
    pub(super) fn interpret(&mut self, now: Instant, one: Move, overview: &Overview<'_>) -> Entry {
        let Move { began, address, from, to, downtime, ref reason, culprit, stage } = one;
        let mut entry = Entry {
            address,
            from: from.and_then(|from| self.host(from)),
            to: to.and_then(|to| self.host(to)),
            began,
            down_since: began,
            before_start: Duration::ZERO,
            ended: began + downtime,
            downtime: Downtime::Measured,
            why: self.resolve(reason, overview.settings, overview.host),
            cause: reason.label(),
            stage,
            event: if from == to { MoveEvent::Outage } else { MoveEvent::Moved },
            is_move: to.is_some() && from != to,
            is_outage: to.is_none() || from == to,
            has_left: to.is_some() && from != to && self.history.holder(address) != to,
            serials: EntrySerials::default(),
            view: View::Interrupted,
        };
        if stage == MoveStage::Final && self.outages.had_quorum_during(&entry) {
            entry.view = View::Whole;
        }
        if matches!(reason, Reason::Restored { .. } | Reason::OtherInterface { .. }) {
            return Entry { event: MoveEvent::Moved, is_move: true, is_outage: false, ..entry };
        }
        if *reason == Reason::Reclaimed && stage == MoveStage::Final {
            return Entry { event: MoveEvent::Moved, is_move: true, ..entry };
        }
        if stage == MoveStage::Provisional {
            return self.provisional_entry(entry, overview);
        }
        let outages = &mut self.outages;
        let is_found = outages.found.contains(&address) && !overview.addresses.local().holds(address);
        let ongoing = outages.ongoing.remove(&address).filter(|_| from.is_none());
        let earliest = outages.recorded_until.insert(address, entry.ended).unwrap_or(Instant::START);
        if let Some(to) =
            to.filter(|_| stage == MoveStage::Withdrawn || from.is_none() && is_found && ongoing.is_none())
        {
            let why = Cause::FoundServing { node: self.node(to, overview.settings) };
            let (event, downtime) = (MoveEvent::HolderKnown, Downtime::Unknown);
            let view = View::Result;
            return Entry { why, event, downtime, view, is_move: false, is_outage: false, ..entry };
        }
        if let Some(Ongoing { since, downtime, holder, cause }) = ongoing {
            entry.is_move = holder != entry.to.map(|(_, to)| to);
            (entry.down_since, entry.downtime, entry.cause) = (since, downtime, cause);
        } else if from.is_none() || *reason == Reason::Unobserved {
            entry.downtime = Downtime::Unknown;
        }
        if *reason == Reason::Unobserved && !entry.is_move {
            entry.why = if to.is_none() { Cause::UnservedAtStart } else { Cause::DaemonNotRunning };
            entry.is_outage = to.is_none();
        } else if *reason == Reason::Unobserved && to == Some(overview.quorum.me()) {
            entry.why = Cause::NoHolderAtStart;
        }
        if let Some(culprit) = culprit {
            entry.why = Cause::WithGroup { culprit, cause: Box::new(entry.why) };
        }
        name_rejection(now, &mut entry, reason, overview);
        if let Some(passed) = last_passed(&entry, reason, overview) {
            (entry.down_since, entry.downtime) =
                (passed.max(earliest).min(began), Downtime::SinceCheckPassed);
        }
        date_dead_port(&mut entry, reason, earliest, overview);
        if let Some(since) = self.service_gaps.take_before(&entry) {
            entry.down_since = entry.down_since.min(since);
        }
        let sight = self.sight(&entry, earliest, is_found, overview.peers);
        apply_sight(&mut entry, reason, sight, self.outages.gap.as_ref(), overview);
        name_stall(&mut entry, reason, overview);
        let config = overview.addresses.local().configured(address);
        if config.is_some_and(|config| overview.beacons.was_isolated(config, entry.down_since)) {
            entry.downtime = Downtime::Unknown;
            // It may itself have been the one that was cut off.
            if matches!(reason, Reason::Ineligible(_, Obstacle::Lost { .. })) {
                entry.why = Cause::WhileIsolated { cause: Box::new(entry.why) };
            }
        }
        name_reunion(&mut entry, reason, overview);
        entry.view = self.view(&entry, reason, sight, overview.settings);
        if from.is_some() {
            entry.began = entry.down_since;
        }
        if to.is_none() {
            let (holder, cause) = (entry.from.map(|(_, from)| from), entry.cause);
            let ongoing = Ongoing { since: entry.down_since, downtime: entry.downtime, holder, cause };
            self.outages.ongoing.insert(address, ongoing);
            let is_bound = matches!(entry.downtime, Downtime::AtMost | Downtime::SinceCheckPassed);
            entry.downtime = if is_bound { Downtime::UnfinishedBound } else { Downtime::Unknown };
        }
        entry
    }

    fn view(&self, entry: &Entry, reason: &Reason, sight: Sight, settings: &Settings) -> View {
        let was_elsewhere = entry.from.is_some_and(|(_, from)| from != settings.endpoint.ip());
        let was_out_of_sight = was_elsewhere && matches!(sight, Sight::CutOff(_) | Sight::Partial);
        if *reason == Reason::Unobserved || was_out_of_sight {
            return View::Result;
        }

        // A node of a pair has a quorum even while it is cut off.
        let was_apart = matches!(entry.why, Cause::WhileIsolated { .. } | Cause::PartnerMayHaveServed);
        if sight == Sight::Full && !was_apart && self.outages.had_quorum_during(entry) {
            View::Whole
        } else {
            View::Interrupted
        }
    }

    fn provisional_entry(&self, entry: Entry, overview: &Overview<'_>) -> Entry {
        let Overview { peers, quorum, settings, .. } = overview;
        let (reached, nodes) = peers.counts();
        let down = peers.iter().filter(|(_, peer)| !peer.up);
        let why = match quorum.leases().lease_end() {
            None => {
                let unheard = down.map(|(at, _)| node_at(at, settings)).collect();
                Cause::QuorumLost { reached, nodes, unheard }
            }
            Some(_) if quorum.mode() == Mode::Pair => Cause::PartnerUnreachable,
            Some(_) => Cause::NodeUnreachable,
        };
        let gap = self.outages.gap.as_ref().filter(|gap| gap.until == Instant::NEVER);
        let began = gap.map_or(entry.began, |gap| gap.since.min(entry.began));
        Entry {
            why,
            began,
            event: MoveEvent::HolderUnknown,
            downtime: Downtime::Unknown,
            is_outage: false,
            ..entry
        }
    }

    /// `earliest`: when the previous entry of the address ended.
    fn sight(&self, entry: &Entry, earliest: Instant, is_found: bool, peers: &Peers) -> Sight {
        let gap = self.outages.gap.as_ref().filter(|gap| gap.since <= entry.ended && earliest < gap.until);
        let others = if entry.stage == MoveStage::Resolved { Sight::Partial } else { Sight::Full };
        let Some(Gap { since, until, leases, was_stalled, .. }) = gap else { return others };
        let has_kept = |(at, incarnation): &(IpAddr, u64)| {
            peers.get(*at).is_some_and(|peer| peer.leased && peer.incarnation() == *incarnation)
        };
        let (is_brief, later) = (until.since(*since) <= BRIEF, entry.down_since.since(*until));
        let since = earliest.max(*since);
        let may_have_served = *was_stalled && !leases.is_empty();
        match leases.iter().any(has_kept) || is_found && !is_brief || may_have_served {
            _ if later >= REPORTED_WITHIN => others,
            false => Sight::NoQuorum(since),
            true if later > Duration::ZERO && !is_found => others,
            true if is_brief => Sight::Lapsed(since),
            true => Sight::CutOff(since),
        }
    }
}

/// A node that seems lost may be running, and be ignored.
fn name_rejection(now: Instant, entry: &mut Entry, reason: &Reason, overview: &Overview<'_>) {
    let (Reason::Ineligible(_, Obstacle::Lost { .. }), Some((_, at))) = (reason, entry.from) else {
        return;
    };
    let Some(peer) = overview.peers.get(at).filter(|peer| !peer.up) else { return };
    let mismatch = match &overview.host.key {
        Some(key) if key.rejects(at) => Mismatch::ClusterKey,
        _ if peer.has_other_list(now) => Mismatch::NodeList,
        _ => return,
    };
    entry.why = Cause::Rejected { node: node_at(at, overview.settings), mismatch };
    entry.cause = CauseLabel::Rejected;
}

/// A node that yields as soon as it meets its partner again cannot know whether that has served the address meanwhile.
fn name_reunion(entry: &mut Entry, reason: &Reason, overview: &Overview<'_>) {
    let was_local = entry.from.is_some_and(|(_, at)| at == overview.settings.endpoint.ip());
    let has_met =
        |peer: &Peer| peer.up_since <= entry.began && entry.began.since(peer.up_since) < DOUBTED_FOR;
    // In a planned move, the partner acquires the address only after this node has released it.
    let was_on_partner = entry.ended == entry.began
        && matches!(reason, Reason::Failback(_) | Reason::Preferred(_) | Reason::Rebalanced);
    if (matches!(reason, Reason::NotTaken(_)) || was_on_partner)
        && was_local
        && overview.quorum.mode() == Mode::Pair
        && overview.peers.iter().any(|(_, peer)| has_met(peer))
    {
        entry.why = Cause::PartnerMayHaveServed;
        entry.downtime = Downtime::Unknown;
    }
}

/// A holder that has lost its lease, or has seemed lost, may have reported since that it had stalled.
fn name_stall(entry: &mut Entry, reason: &Reason, overview: &Overview<'_>) {
    let (Reason::Ineligible(_, Obstacle::Lost { .. } | Obstacle::NoQuorum), Some((_, at))) =
        (reason, entry.from)
    else {
        return;
    };
    let peer = overview.peers.get(at);
    let stall = match peer {
        Some(peer) => peer.details.as_ref().and_then(|(details, _)| details.last_stall),
        None if at == overview.settings.endpoint.ip() => overview.pace.last_stall(),
        None => None,
    };
    let Some(Stall { ended, length, tolerated }) = stall else { return };
    let Some(ended) = peer.map_or(Some(Instant(ended)), |peer| peer.local_time(ended)) else { return };
    let length = Duration(length);
    let tolerated = Duration(tolerated);
    if ended.since(entry.began) <= length + REPORTED_WITHIN && entry.began.since(ended) <= REPORTED_WITHIN {
        entry.why = Cause::Stalled { node: node_at(at, overview.settings), length, tolerated };
        // Its kernel answers until the lease ends.
        if peer.is_some() && entry.downtime == Downtime::Measured {
            entry.downtime = Downtime::AtMost;
        }
    }
}

/// When the service last worked whose failing check has moved an address.
fn last_passed(entry: &Entry, reason: &Reason, overview: &Overview<'_>) -> Option<Instant> {
    let (Reason::Ineligible(_, obstacle), Some((_, at))) = (reason, entry.from) else { return None };
    let peer = overview.peers.get(at);
    let details = match peer {
        Some(peer) => &peer.details.as_ref()?.0,
        None if at == overview.settings.endpoint.ip() => overview.own.details().0,
        None => return None,
    };
    let time = |micros| peer.map_or(Some(Instant(micros)), |peer| peer.local_time(micros));
    let passed = |FailedCheck { name, passed, down }: &FailedCheck| {
        let is_required = if matches!(obstacle, Obstacle::CheckDown { .. }) {
            overview.health.criteria().group_of(entry.address)?.required.contains(name)
        } else {
            matches!(obstacle, Obstacle::Unhealthy { .. }) && !overview.health.criteria().names(name)
        };
        let is_weighed = matches!(obstacle, Obstacle::LowerScore { down, .. } if down.contains(name));
        let (status, down) = (details.checks.iter().find(|check| check.name == *name)?, time(*down)?);
        let is_fatal = is_required && status.up == Some(false) && !status.serves_last;
        let is_cause = is_fatal || (is_required || is_weighed) && entry.began.since(down) < PROMPT;
        time(*passed).filter(|_| is_cause && down <= entry.began + REPORTED_WITHIN)
    };
    details.failed_checks.iter().filter_map(passed).min()
}

/// A dead switch port takes seconds to detect. It failed after a beacon last crossed it. Nothing dates a lost default route.
fn date_dead_port(entry: &mut Entry, reason: &Reason, earliest: Instant, overview: &Overview<'_>) {
    if let Reason::Ineligible(_, Obstacle::Unreachable { interface, problem }) = reason
        && let Some((_, at)) = entry.from
        && let Some(verdict) = problem.verdict()
        && verdict.is_probed()
    {
        let peer = Some(at).filter(|at| *at != overview.settings.endpoint.ip());
        (entry.down_since, entry.downtime) = match overview.beacons.last_reply_before_silence(interface, peer)
        {
            Some(crossed) if verdict == Verdict::CutOff => {
                (crossed.max(earliest).min(entry.began), Downtime::AtMost)
            }
            _ => (entry.down_since, Downtime::Unknown),
        };
    }
}

/// Whether this node's clock has missed some time around a `lapse`, which was then longer than it seems.
fn has_clock_stopped(lapse: Instant, peers: &Peers) -> bool {
    let mut up = peers.iter().map(|(_, peer)| peer).filter(|peer| peer.up).peekable();
    up.peek().is_some()
        && up
            .all(|peer| peer.clock_lead.last_leap.is_some_and(|at| lapse.since(at) < PROMPT + peer.requested))
}

fn apply_sight(entry: &mut Entry, reason: &Reason, sight: Sight, gap: Option<&Gap>, overview: &Overview<'_>) {
    let Overview { settings, peers, quorum, .. } = overview;
    let from = entry.from.map(|(_, from)| from);
    let was_local = from == Some(settings.endpoint.ip());
    let peer = from.and_then(|from| peers.get(from));
    let seemed_lost = matches!(reason, Reason::Ineligible(_, Obstacle::Lost { .. }));
    let is_lost = seemed_lost && peer.is_some_and(|peer| !peer.up);
    let is_cause_known = match sight {
        Sight::Full | Sight::NoQuorum(_) => true,
        Sight::Lapsed(_) => is_lost || !seemed_lost,
        Sight::CutOff(_) | Sight::Partial => is_lost || peer.is_none(),
    };
    if !is_cause_known {
        let blindness = if sight == Sight::Partial { Blindness::MissedNodes } else { Blindness::NoQuorum };
        entry.why = Cause::OutOfSight { has_moved: entry.is_move, blindness };
        entry.cause = CauseLabel::Unknown;
    }
    match sight {
        Sight::NoQuorum(since) if from.is_some() => {
            entry.down_since = entry.down_since.min(since);
            if quorum.mode() == Mode::Majority {
                entry.is_outage = true;
                let was_lost =
                    seemed_lost && gap.zip(from).is_some_and(|(gap, from)| gap.has_lost(from, peers));
                entry.why = Cause::NoQuorum {
                    cause: was_lost.then(|| Box::new(entry.why.clone())),
                    silence: gap.and_then(|gap| gap.silence(settings)),
                };
                entry.cause = CauseLabel::NoMajority;
            }
        }
        Sight::Lapsed(since) | Sight::CutOff(since) if was_local => {
            entry.down_since = entry.down_since.min(since);
        }
        Sight::Full | Sight::NoQuorum(_) | Sight::Lapsed(_) | Sight::CutOff(_) | Sight::Partial => {}
    }
    match sight {
        Sight::Lapsed(since) if has_clock_stopped(since, peers) => entry.downtime = Downtime::Unknown,
        Sight::Lapsed(_) if entry.downtime == Downtime::Measured => entry.downtime = Downtime::AtMost,
        Sight::CutOff(_) | Sight::Partial => {
            entry.downtime = Downtime::Unknown;
            entry.is_outage &= entry.to.is_none();
        }
        Sight::Full | Sight::NoQuorum(_) | Sight::Lapsed(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::second;

    #[test]
    fn a_brief_quorum_does_not_end_a_gap() {
        for (lost_again, since) in [(20, 10), (22, 22)] {
            let (mut moves, peers, addresses) = (Moves::default(), Peers::for_test(), Addresses::for_test());
            for (now, acquired) in [(10, false), (20, true), (lost_again, false)] {
                let changes = Changes { ended: (!acquired).then(|| second(now)), acquired, any: true };
                moves.follow_quorum_gap(second(now), changes, &peers, &addresses);
            }
            assert_eq!(moves.outages.gap.unwrap().since, second(since));
        }
    }
}
