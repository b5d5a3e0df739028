//! What this node may be: as configured and as operators say, less what storage is needed for.
//!
//! A leader recovers databases: where others keep some, one of them has to lead, as long as one is
//! there. A location master says where a record of a volatile database is: without storage we
//! cannot, and a program that asked us would wait for ever. Persistent and replicated databases never ask.

use alloc::vec::Vec;

use standin_base::sorted::SortedSet;
use standin_base::time::Instant;

use super::super::config::Databases;
use super::super::control_answers::Answer;
use super::super::notice::Notice;
use super::super::pending_requests::Task;
use super::super::plant::Plant;
use super::super::record_merge::Kind;
use super::super::self_messages::Heard;
use super::super::types::{Capabilities, DbId, Generation, Pnn};
use super::super::wire::{ReplyData, RequestData};
use super::{Daemon, Out};

/// What is known of the databases that others keep.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Roles {
    /// Another node has a volatile database.
    volatile: bool,
    /// Other nodes kept databases when we last heard of any.
    #[cfg_attr(feature = "serde", serde(default))]
    kept: bool,
    /// We led, and do not for as long as one of the following takes part.
    left: bool,
    /// We recover what others keep though we are not told to: none of them may lead.
    stands_in: bool,
    /// Nodes that keep databases, which we do not recover.
    keepers: SortedSet<Pnn>,
    /// Nodes that may lead, where a database is too large for us.
    others: SortedSet<Pnn>,
    /// The nodes that have said what they have.
    answered: SortedSet<Pnn>,
}

impl Roles {
    fn forget_leaving(&mut self) {
        self.left = false;
        self.keepers.clear();
        self.others.clear();
    }
}

impl Daemon {
    /// SET_LMASTERROLE, SET_RECMASTERROLE.
    pub(super) fn set_role(&mut self, role: Capabilities, on: bool) -> Answer {
        let cannot = self.config.databases == Databases::Recovers || self.roles.volatile;
        if role == Capabilities::LMASTER && on && cannot {
            return Answer::REFUSED;
        }
        if role == Capabilities::LEADER {
            self.roles.forget_leaving();
        }
        self.config.capabilities.set(role, on);
        Answer::OK
    }

    /// Before our first recovery, whose leader asks what we may be, we ask all nodes for their
    /// databases. `strict` does not: there the first recovery tells.
    pub(super) fn look_for_databases(&mut self, now: Instant, out: Out<'_>) {
        let matters = self.config.fixes.ask_for_databases
            && self.config.databases == Databases::None
            && self.config.capabilities.contains(Capabilities::LMASTER)
            && self.state.generation == Generation::INVALID;
        if !matters {
            return;
        }
        let unknown = |pnn: &Pnn| !self.state.is_me(*pnn) && !self.roles.answered.contains(pnn);
        let unknown: Vec<_> = self.state.connected().filter(unknown).collect();
        self.ask(now, out, &unknown, &RequestData::GetDbMap, Task::Databases);
    }

    /// We lead, and these keep databases: one of them has to. If none of them may, we stay and recover
    /// what they keep, as no other node would.
    pub(super) fn leave_leading_to(&mut self, out: Out<'_>, keepers: &[Pnn]) -> bool {
        if !keepers.iter().any(|&pnn| self.state.could_lead(pnn)) {
            if !core::mem::replace(&mut self.roles.stands_in, true) {
                out.notice(Notice::KeepersMayNotLead);
            }
            return false;
        }
        self.roles.stands_in = false;
        if self.leave_leading() {
            self.roles.keepers.extend(keepers.iter().copied());
        }
        true
    }

    /// We lead, and a database is more than we may hold: another node has to, if there is one.
    pub(super) fn leave_leading_to_others(&mut self) -> bool {
        let others: Vec<_> = self.state.connected().filter(|&pnn| self.state.could_lead(pnn)).collect();
        if !others.is_empty() && self.leave_leading() {
            self.roles.others.extend(others.iter().copied());
        }
        !others.is_empty()
    }

    fn leave_leading(&mut self) -> bool {
        let led = self.config.capabilities.contains(Capabilities::LEADER);
        self.config.capabilities.remove(Capabilities::LEADER);
        self.roles.left |= led;
        led
    }

    /// There is no leader, and we do not lead because of others: whether they still take part only they
    /// can say, as it is the leader who tells flags.
    pub(super) fn look_for_keepers(&mut self, now: Instant, out: Out<'_>) {
        if !self.roles.left {
            return;
        }
        let how = self.asking(Task::Keepers);
        let all: SortedSet<Pnn> = self.roles.keepers.iter().chain(&self.roles.others).copied().collect();
        for pnn in all {
            self.ask_one(now, out, pnn, &RequestData::GetNodemap, how);
            self.ask_one(now, out, pnn, &RequestData::GetCapabilities, how);
        }
    }

    /// A node that we left leading to has said how it sees itself, or what it may be.
    pub(super) fn keeper_heard(&mut self, out: Out<'_>, from: Pnn, heard: &Heard) {
        self.capabilities_heard(from, heard);
        let inactive = matches!(&heard.data, ReplyData::NodeMap(map)
            if map.nodes.iter().any(|entry| entry.pnn == from && entry.flags.is_inactive()));
        if inactive {
            self.roles.keepers.remove(&from);
            self.roles.others.remove(&from);
        }
        self.lead_again_if_alone(out);
    }

    /// Once none of the nodes that we left leading to takes part and may lead, we may lead again.
    pub(super) fn lead_again_if_alone(&mut self, out: Out<'_>) {
        if !self.roles.left
            || self.roles.keepers.iter().chain(&self.roles.others).any(|&pnn| self.state.could_lead(pnn))
        {
            return;
        }
        self.roles.forget_leaving();
        self.config.capabilities.insert(Capabilities::LEADER);
        out.notice(Notice::MayLeadAgain);
    }

    pub(super) fn capabilities_heard(&mut self, from: Pnn, heard: &Heard) {
        if let (ReplyData::Capabilities(capabilities), Some(node)) = (&heard.data, self.state.node_mut(from))
        {
            node.capabilities = *capabilities;
        }
    }

    /// A node died. What it keeps when it comes back, a recovery will tell.
    pub(super) fn keeper_lost(&mut self, pnn: Pnn) {
        self.roles.keepers.remove(&pnn);
    }

    /// A node has said which databases it has.
    pub(super) fn databases_heard(&mut self, out: Out<'_>, from: Pnn, heard: &Heard) {
        if let ReplyData::DbMap(map) = &heard.data {
            self.roles.answered.insert(from);
            self.roles.kept |= !map.databases.is_empty();
            let volatile = map.databases.iter().find(|entry| Kind::of(entry.flags) == Kind::Volatile);
            if let Some(entry) = volatile {
                self.volatile_met(out, entry.id);
            }
        }
    }

    /// Another node keeps databases.
    pub(super) const fn databases_met(&mut self) {
        self.roles.kept = true;
    }

    /// No node of a recovery keeps any database. Programs that had one lose what they store from now on.
    pub(super) fn databases_missing(&mut self, out: Out<'_>) {
        if core::mem::take(&mut self.roles.kept) {
            out.notice(Notice::DatabasesGone);
        }
    }

    /// Another node has this volatile database.
    pub(super) fn volatile_met(&mut self, out: Out<'_>, id: DbId) {
        if self.config.databases != Databases::None || self.roles.volatile {
            return;
        }
        self.roles.volatile = true;
        let stays = self.config.plants.has(Plant::StubStaysMaster);
        if self.config.capabilities.contains(Capabilities::LMASTER) && !stays {
            self.config.capabilities.remove(Capabilities::LMASTER);
            out.notice(Notice::NoLocationMaster { id });
        }
    }
}
