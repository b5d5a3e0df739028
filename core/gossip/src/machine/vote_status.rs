//! Whether a witness's vote would count in an election, and the repairs that are safe: it repeats a MEET that had no
//! effect, and adopts the masters' node timeout.

use alloc::vec::Vec;
use core::net::SocketAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::super::config::Role;
use super::super::notice::{Notice, VoteProblem};
use super::super::plant::Plant;
use super::super::slots::Bitmap;
use super::super::table::{Ix, Node};
use super::super::types::{NodeFlags, NodeId};
use super::super::wire::Entries;
use super::cut_replicas::CutReplicas;
use super::{Gossip, Out, layout_risks};

/// How long a state that is normal during setup may last before it is logged.
const SETUP_TIME: Duration = Duration::from_secs(60);
/// How long another node has to connect to this one.
const CONNECT_TIME: Duration = Duration::from_secs(10);
/// Node timeouts that are adopted; a configuration file has the same limits.
const TIMEOUTS: core::ops::RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_secs(3_600);

/// What the last check found, and the evidence that it needs.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct VoteStatus {
    /// `None` before the first check.
    problems: Option<Vec<Finding>>,
    /// A problem is in the log, and its end is not.
    is_logged: bool,
    /// Members pinged this node while it knew none.
    was_member: bool,
    /// When a member last said that an unknown node owns our slot.
    disputed: Option<Instant>,
    /// The node timeout of each master that was asked.
    timeouts: SortedMap<NodeId, Duration>,
    met_again: Instant,
    #[cfg_attr(feature = "serde", serde(default))]
    cut_replicas: CutReplicas,
}

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Finding {
    problem: VoteProblem,
    /// When it is to be logged, unless it has been.
    log_at: Option<Instant>,
}

impl Gossip {
    /// Whether this node is a witness whose vote would count in an election, as of the last second.
    #[must_use]
    pub fn vote_counts(&self) -> bool {
        self.vote_status.problems.is_some() && !self.vote_problems().any(|problem| problem.costs_the_vote())
    }

    /// What is wrong with this witness, the most basic problem first.
    pub fn vote_problems(&self) -> impl Iterator<Item = VoteProblem> {
        self.vote_status.problems.iter().flatten().map(|finding| finding.problem)
    }

    /// The longest node timeout that a master has reported.
    pub(in super::super) fn masters_timeout(&self) -> Option<Duration> {
        self.vote_status.timeouts.values().copied().max()
    }

    /// The masters' node timeout, unless one of them has ours.
    fn other_timeout(&self) -> Option<Duration> {
        let is_shared = self.vote_status.timeouts.values().any(|it| *it == self.config.node_timeout);
        self.masters_timeout().filter(|_| !is_shared && !self.config.plants.has(Plant::TimeoutNotCompared))
    }

    /// A master has reported its node timeout.
    pub(in super::super) fn learn_timeout(&mut self, out: Out<'_>, master: NodeId, timeout: Duration) {
        let (table, timeouts) = (&self.table, &mut self.vote_status.timeouts);
        // If one has changed, the others probably have too.
        let has_changed = timeouts.get(&master).is_some_and(|before| *before != timeout);
        timeouts.retain(|id, _| !has_changed && table.find(id).is_some_and(|at| table.get(at).is_owner()));
        timeouts.insert(master, timeout);
        if let Some(timeout) = self.other_timeout().filter(|it| TIMEOUTS.contains(it))
            && self.data_nodes.adopts_timeout
        {
            self.config.node_timeout = timeout;
            out.notice(Notice::TimeoutAdopted { timeout });
        }
    }

    /// An operator has set the node timeout, and is probably setting that of the masters too.
    pub(in super::super) fn timeout_was_set(&mut self) {
        self.data_nodes.adopts_timeout = false;
        self.vote_status.timeouts.clear();
    }

    /// An unknown node has sent PING. One that is new to this address would have sent MEET.
    pub(super) fn pinged_by_stranger(&mut self) {
        self.vote_status.was_member |= self.table.len() == 1;
    }

    /// A member says that a node which we do not know owns these slots.
    pub(super) fn claimed_by_stranger(&mut self, now: Instant, slots: Bitmap<'_>) {
        if self.table.me().slots().iter().any(|slot| slots.contains(slot)) {
            self.vote_status.disputed = Some(now);
        }
    }

    /// A witness notes whether a replica's gossip suspects that replica's own master.
    pub(super) fn note_suspicion(&mut self, now: Instant, sender: Ix, mut entries: Entries<'_>) {
        let replica = self.table.get(sender);
        if self.config.role == Role::Witness
            && let Some(master) = replica.replicates()
        {
            let is_suspected = entries
                .any(|entry| entry.flags().failing() && self.table.find_raw(entry.raw_id()) == Some(master));
            let suspected = is_suspected.then(|| self.table.get(master).id);
            self.vote_status.cut_replicas.heard(now, replica.id, suspected);
        }
    }

    /// Once a second.
    pub(super) fn check_vote(&mut self, now: Instant, out: Out<'_>) {
        self.meet_again(now, out);
        if self.config.role != Role::Witness {
            return;
        }
        self.test_disk(now);
        let mut cut_replicas = core::mem::take(&mut self.vote_status.cut_replicas);
        cut_replicas.retain(|id| self.table.find(id).is_some_and(|at| self.reaches(now, self.table.get(at))));
        self.vote_status.cut_replicas = cut_replicas;
        let before = self.vote_status.problems.take().unwrap_or_default();
        let mut findings = Vec::new();
        for (problem, delay) in self.find_problems(now) {
            let known = before.iter().find(|finding| finding.problem.kind() == problem.kind());
            let mut log_at = known.map_or(Some(now + delay), |finding| finding.log_at);
            if log_at.take_if(|at| *at <= now).is_some() {
                self.vote_status.is_logged = true;
                out.notice(Notice::VoteAtRisk { problem });
            }
            findings.push(Finding { problem, log_at });
        }
        let is_transient = |finding: &Finding| finding.problem.is_often_brief() && finding.log_at.is_some();
        if findings.iter().all(is_transient) && core::mem::take(&mut self.vote_status.is_logged) {
            out.notice(Notice::VoteCounts);
        }
        self.vote_status.problems = Some(findings);
    }

    /// Each problem, and how long it has to last to be logged.
    fn find_problems(&mut self, now: Instant) -> Vec<(VoteProblem, Duration)> {
        let others = || self.table.iter().filter(|(at, node)| *at != Ix::ME && !node.in_handshake());
        let (is_alone, slots) = (others().next().is_none(), self.table.me().slots().len());
        self.vote_status.was_member &= is_alone || slots == 0;
        let timeout = self.config.node_timeout;
        let is_disputed = self.vote_status.disputed.is_some_and(|at| now.since(at) < timeout.times(2));
        let reached = others().filter(|(_, node)| node.is_owner() && self.reaches(now, node)).count() as u32;
        let mut found = Vec::new();
        if self.vote_status.was_member || is_disputed {
            found.push((VoteProblem::StateLost, Duration::ZERO));
        } else if is_alone {
            found.push((VoteProblem::NotJoined, SETUP_TIME));
        } else if slots == 0 {
            found.push((VoteProblem::NoSlot, SETUP_TIME));
        } else if slots > 0 && reached + 1 < self.table.quorum() {
            found.push((VoteProblem::Isolated, timeout.max(CONNECT_TIME)));
        }
        // Masters without slots take no part in elections.
        let voters = others().map(|(_, node)| node).filter(|node| node.is_owner() || !node.is_master());
        let mut unaware = voters
            .filter(|node| self.is_unknown_to(now, node))
            .filter_map(|node| node.address.ip.map(|ip| SocketAddr::new(ip, node.address.port)));
        found.extend(unaware.next().map(|node| (VoteProblem::NotKnown { node }, CONNECT_TIME)));
        if self.save_has_failed() {
            found.push((VoteProblem::CannotSave, Duration::ZERO));
        } else if self.is_disk_slow(now) {
            found.push((VoteProblem::SlowDisk, Duration::ZERO));
        }
        let differing =
            self.other_timeout().map(|masters| VoteProblem::NodeTimeout { own: timeout, masters });
        found.extend(differing.map(|problem| (problem, Duration::ZERO)));
        found.extend((slots > 1).then_some((VoteProblem::ExtraSlots { slots }, Duration::ZERO)));
        if !is_alone && slots > 0 && !is_disputed {
            let is_cut = |replica: &Node| self.vote_status.cut_replicas.contains(replica, timeout);
            found.extend(layout_risks::find(&self.table, is_cut).map(|problem| (problem, SETUP_TIME)));
        }

        found.extend(self.settings_problems().map(|problem| (problem, Duration::ZERO)));
        // A node that is down is no such problem.
        let unanswering = self.unanswering_nodes().find(|&(at, _)| self.reaches(now, self.table.get(at)));
        found.extend(unanswering.map(|(_, node)| (VoteProblem::SettingsUnknown { node }, SETUP_TIME)));
        found
    }

    /// Whether a node answers our pings, but does not connect to us as every node that knows us does.
    fn is_unknown_to(&self, now: Instant, node: &Node) -> bool {
        // A connection that came before we knew the node is bound to it only by its next packet.
        let is_unbound = || {
            self.links
                .iter()
                .any(|(_, link)| link.inbound && link.node.is_none() && link.remote == node.address.ip)
        };
        node.inbound.is_none() && self.reaches(now, node) && !is_unbound()
    }

    /// Repeats MEET to nodes that never completed their side of the handshake. A node that has connected before may
    /// have been told to forget us, and is left alone.
    fn meet_again(&mut self, now: Instant, out: Out<'_>) {
        let period = self.config.handshake_timeout().min(CONNECT_TIME);
        if now.since(self.vote_status.met_again) < period {
            return;
        }
        self.vote_status.met_again = now;
        let is_due = |node: &Node| {
            node.met.get().is_some_and(|met| now.since(met) > period)
                && node.dialled.is_never()
                && self.is_unknown_to(now, node)
        };
        let due: Vec<Ix> = self.table.iter().filter(|(_, node)| is_due(node)).map(|(at, _)| at).collect();
        for at in due {
            out.notice(Notice::MeetRepeated { id: self.table.get(at).id });
            // The next connection starts with MEET.
            self.table.get_mut(at).flags.insert(NodeFlags::MEET);
            self.drop_outbound(now, out, at);
        }
    }
}
