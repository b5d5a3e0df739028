//! What ctdbd runs in a process of its own, the recovery daemon: elections and the cluster lock, the loop
//! that looks at the cluster once a second, recoveries and takeover runs. Every node has one; most of its
//! work is the leader's.
//!
//! The recovery daemon has its own state and asks and tells the daemon through [`Access`]. The daemon knows nothing of it:
//! what concerns both is routed here by the machine.

mod database_recovery;
mod leader_election;
mod recovery;
mod recovery_loop;
mod rounds;
mod takeover_run;

use standin_base::rng::Rng;

use self::leader_election::Election;
use self::rounds::{Rounds, Stage};
use super::super::jobs::FileRead;
use super::super::notice::Credit;
use super::super::pending_requests::{Task, Ticket};
use super::super::self_messages::Heard;
use super::super::types::Pnn;
use super::super::wire::{MessageData, ReplyData};
use super::between_daemons::Access;

/// The streams of random numbers that generations are drawn from, and where the numbers of record streams
/// begin.
const GENERATIONS: u64 = 1;
const STREAMS: u64 = 2;

/// The recovery daemon of a node.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct RecoveryDaemon {
    election: Election,
    rounds: Rounds,
    /// Numbers the streams of records.
    streams: u64,
    /// Draws generations.
    rng: Rng,
}

impl RecoveryDaemon {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            election: Election::default(),
            rounds: Rounds::default(),
            streams: Rng::new(seed, STREAMS).below(0xffff_ffff),
            rng: Rng::new(seed, GENERATIONS),
        }
    }

    /// The answer to a question of its own.
    pub(super) fn answered(&mut self, via: &mut Access<'_>, from: Pnn, ticket: Ticket, heard: Heard) {
        if ticket.task == Task::Election {
            self.election_answer(via, from, ticket, &heard);
        } else {
            self.round_answer(via, from, ticket, heard);
        }
    }

    /// A message that one recovery daemon sends to another.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the machine sends only these")]
    pub(super) fn told(&mut self, via: &mut Access<'_>, data: &MessageData) {
        match data {
            MessageData::Leader(pnn) => self.leader_heard(via, *pnn),
            MessageData::Election(election) => self.election_heard(via, election),
            MessageData::TakeoverRun(asked) => self.takeover_wanted(via, *asked),
            MessageData::RebalanceNode(pnn)
                if via.daemon.state.is_leader() && via.daemon.state.node(*pnn).is_some() =>
            {
                self.rounds.forced.insert(*pnn);
            }
            MessageData::Banning(pnn) => {
                let count = via.daemon.state.nodes.len() as u32;
                self.credit(via, *pnn, count, Credit::Takeover);
            }
            _ => {}
        }
    }

    /// The file that says where addresses are at home was read.
    pub(super) fn homes_read(&mut self, via: &mut Access<'_>, ticket: Ticket, read: FileRead) {
        via.daemon.home_nodes_read(via.out, read);
        let (me, heard) = (via.daemon.state.own(), Heard { status: 0, data: ReplyData::Empty });
        self.round_answer(via, me, ticket, heard);
    }

    /// A node is no more: what was held against it counts for nothing.
    pub(super) fn forgive(&mut self, pnn: Pnn) {
        self.rounds.culprits.forget(pnn);
    }

    /// The daemon ends: no more leading.
    pub(super) fn resign(&mut self, via: &mut Access<'_>) {
        self.release_lock(via);
        self.rounds.stage = Stage::Resting;
        self.election = Election::default();
    }

    /// The nodes that the next takeover run is to give addresses to even where nothing else moves.
    pub(super) fn forced(&self) -> impl Iterator<Item = Pnn> {
        self.rounds.forced.iter().copied()
    }

    /// Whether it believes that an election is going on.
    pub(super) const fn is_electing(&self) -> bool {
        self.election.on
    }

    /// Whether it believes that it holds the cluster lock.
    pub(super) const fn holds_lock(&self) -> bool {
        self.election.holds_lock()
    }

    /// Whether its attempt to take the cluster lock hangs.
    pub(super) const fn lock_hangs(&self) -> bool {
        self.election.lock_hangs()
    }

    /// Whether a recovery of its own is under way.
    pub(super) const fn is_recovering(&self) -> bool {
        matches!(self.rounds.stage, Stage::Recovery(_))
    }

    /// Whether a takeover run of its own is under way.
    pub(super) const fn is_moving_addresses(&self) -> bool {
        matches!(self.rounds.stage, Stage::Takeover(_))
    }
}
