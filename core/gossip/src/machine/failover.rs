//! A replica takes its master's place: because that one failed, or because an operator wants it.

use standin_base::machine::LinkId;
use standin_base::time::{Duration, Instant};

use super::super::config::Role;
use super::super::notice::{EpochCause, FailoverMode, NoElectionCause, Notice};
use super::super::plant::Plant;
use super::super::table::Ix;
use super::super::types::{Epoch, NodeFlags};
use super::super::wire::{FORCEACK, Kind, Packet};
use super::denied::Denied;
use super::failover_attempt::{Election, Stage};
use super::manual_failover::ManualFailover;
use super::{Gossip, Out, Todo};

impl Gossip {
    /// The next step of an election, if our master failed or we were told to take its place.
    pub(super) fn election_step(&mut self, now: Instant, out: Out<'_>) {
        self.todo.remove(Todo::ELECTION);
        let manual = self.manual.may_start();
        let Some(master) = self.failed_master(manual) else {
            self.election.bar(None);
            return;
        };
        let barred = self.reason_not_to_stand(now, manual);
        if let Some(why) = self.election.bar(barred) {
            out.notice(Notice::ElectionBarred { why });
        }
        if barred.is_some() {
            return;
        }
        let timeout = self.config.election_timeout();
        if self.election.is_over(now, timeout) {
            return self.plan_election(now, out, master, manual);
        }
        if !manual {
            self.election.give_way(self.rank(master));
        }
        match self.election.stage(now, timeout) {
            Stage::Planned => {}
            Stage::Due => self.request_votes(out, manual),
            Stage::Asked => {
                let (votes, needed) = self.tally();
                if votes >= needed - u32::from(self.config.plants.has(Plant::QuorumOneLess)) {
                    self.win_election(now, out, votes);
                }
            }
            Stage::Late => {
                if let Some(epoch) = self.election.expire() {
                    let (votes, needed) = self.tally();
                    out.notice(Notice::ElectionExpired { epoch, votes, needed });
                }
            }
        }
    }

    /// The votes that count now, and how many are needed. A winner needs a majority of the owners of slots both when
    /// it requested votes and now: owners can become replicas meanwhile, and a rival may have won with the old quorum.
    fn tally(&self) -> (u32, u32) {
        let voters = self.election.voters();
        if self.config.plants.has(Plant::FormerVotersCount) {
            return (voters.len() as u32, self.quorum());
        }
        let votes = voters.iter().filter(|&&at| self.table.get(at).is_owner()).count();
        (votes as u32, self.quorum().max(self.election.quorum()))
    }

    /// Our master, if it has slots and failed, or must not have failed.
    fn failed_master(&self, manual: bool) -> Option<Ix> {
        let master = self.table.me().replicates()?;
        let node = self.table.get(master);
        let failed = node.flags.contains(NodeFlags::FAIL);
        ((failed || manual) && !node.slots().is_empty()).then_some(master)
    }

    fn reason_not_to_stand(&self, now: Instant, manual: bool) -> Option<NoElectionCause> {
        if manual {
            return None;
        }
        if self.config.no_failover {
            return Some(NoElectionCause::NotWanted);
        }
        match self.config.role {
            Role::Replica { stands: true } => {}
            Role::Witness | Role::Observer | Role::Replica { stands: false } => {
                return Some(NoElectionCause::NotWanted);
            }
            Role::Register => {
                let factor = u64::from(self.config.replica_validity_factor);
                let timeout = self.config.node_timeout;
                let age = self.replication.age(now);
                let age = if age > timeout { age - timeout } else { age };
                if factor != 0 && age > self.config.repl_ping_period + timeout.times(factor) {
                    return Some(NoElectionCause::DataTooOld);
                }
            }
        }
        None
    }

    fn plan_election(&mut self, now: Instant, out: Out<'_>, master: Ix, manual: bool) {
        let rank = if manual { 0 } else { self.rank(master) };
        let delay = Election::delay(&mut self.rng.election, rank);
        let after = if manual { Duration::ZERO } else { delay };
        self.election = Election::planned(now + after, rank);
        out.notice(Notice::ElectionPlanned { after, rank, manual });
        self.pong_siblings(now);
        if manual {
            self.request_votes(out, true);
        }
    }

    /// How many other replicas of our master have more of the data.
    fn rank(&self, master: Ix) -> u32 {
        if self.config.plants.has(Plant::RankIgnored) {
            return 0;
        }
        let mine = self.offset();
        self.table
            .replicas_of(master)
            .filter(|&(at, node)| {
                at != Ix::ME && !node.flags.contains(NodeFlags::NOFAILOVER) && node.offset > mine
            })
            .count() as u32
    }

    fn request_votes(&mut self, out: Out<'_>, manual: bool) {
        let epoch = if self.config.plants.has(Plant::EpochNotBumped) {
            self.current_epoch
        } else {
            let Some(epoch) = self.next_epoch(out) else { return };
            epoch
        };
        let owners = self.table.iter().filter(|(_, node)| node.is_owner()).map(|(at, _)| at).collect();
        self.election.ask(epoch, owners, self.quorum());
        out.notice(Notice::ElectionStarted { epoch, needed: self.quorum() });
        let bytes = self.begin(Kind::AuthRequest, if manual { FORCEACK } else { 0 }, 0);
        self.broadcast(Kind::AuthRequest, &bytes);
        self.todo |= Todo::SYNC;
    }

    /// A vote. Only the owners of slots have one, and each has only one.
    pub(super) fn receive_vote(&mut self, out: Out<'_>, sender: Ix, said_in: Epoch) {
        if !self.table.get(sender).is_owner() || self.table.me().is_master() {
            return;
        }
        if !self.election.vote(sender, said_in) {
            return;
        }
        let (votes, needed) = self.tally();
        out.notice(Notice::VoteReceived { of: self.table.get(sender).id, votes, needed });
        self.todo |= Todo::ELECTION;
    }

    /// A majority voted for us. As an owner of slots we have a vote ourselves, and that of this epoch is our
    /// own: given to another, as with Redis, it could make two winners.
    fn win_election(&mut self, now: Instant, out: Out<'_>, votes: u32) {
        let Some(epoch) = self.election.epoch() else { return };
        self.last_vote = self.last_vote.max(epoch);
        if self.table.me().epoch < epoch && !self.config.plants.has(Plant::WinnerKeepsEpoch) {
            self.take_epoch(out, epoch, EpochCause::Election);
        }
        self.promote(now, out, votes);
    }

    /// `CLUSTER FAILOVER [FORCE|TAKEOVER]`, at the replica.
    ///
    /// # Errors
    /// As Redis says no.
    pub(in super::super) fn start_manual_failover(
        &mut self,
        now: Instant,
        out: Out<'_>,
        how: FailoverMode,
    ) -> Result<(), Denied> {
        let me = self.table.me();
        if me.is_master() {
            return Err(Denied::FailoverAtMaster);
        }
        let Some(master) = me.master else { return Err(Denied::MasterUnknown) };
        let node = self.table.get(master);
        let failed = node.flags.contains(NodeFlags::FAIL);
        if how == FailoverMode::Default && (failed || !node.has_link()) {
            return Err(Denied::MasterDown);
        }
        self.manual = ManualFailover::at_replica(now);
        out.notice(Notice::ManualStarted { how });
        match how {
            FailoverMode::Default => self.send_bare(master, Kind::MfStart),
            FailoverMode::Force => self.stand_at_once(),
            FailoverMode::Takeover => {
                self.bump_epoch(out, EpochCause::Takeover);
                self.promote(now, out, 0);
            }
        }
        Ok(())
    }

    /// MFSTART, at the master.
    pub(super) fn receive_mfstart(&mut self, now: Instant, out: Out<'_>, link: LinkId, by: Ix) {
        if !self.table.me().is_master() || self.table.get(by).master != Some(Ix::ME) {
            return;
        }
        self.manual = ManualFailover::at_master(now, by);
        // The replica is told with every tick that our writes wait.
        let replica = self.table.get(by).id;
        out.notice(Notice::ManualPaused { replica });
        let ping = self.gossip_message(now, Kind::Ping, Some(by));
        self.send(link, Kind::Ping, ping);
    }

    /// Our master says how far its data go, now that its writes wait.
    pub(super) fn learn_manual_offset(&mut self, at: Ix, packet: &Packet<'_>) {
        if packet.paused() && self.table.me().master == Some(at) && self.manual.learn_target(packet.offset) {
            self.todo |= Todo::MANUAL;
        }
    }

    /// Once we have all of the master's data, the election begins.
    pub(super) fn manual_step(&mut self) {
        self.todo.remove(Todo::MANUAL);
        // Without data there is nothing to wait for: the operator chose it.
        let has_all = |target| self.config.role != Role::Register || target == self.offset();
        if self.manual.target().is_some_and(has_all) {
            self.stand_at_once();
        }
    }

    /// Asks for votes, not held back by an attempt that failed before.
    fn stand_at_once(&mut self) {
        self.manual.start();
        self.election = Election::default();
        self.todo |= Todo::ELECTION;
    }

    pub(super) fn manual_deadline(&mut self, now: Instant, out: Out<'_>) {
        if self.manual.expire(now) {
            out.notice(Notice::ManualExpired);
        }
    }
}
