//! Failure reports: PFAIL (one node gets no answer) becomes FAIL (a majority gets none), and ends.

use standin_base::time::Instant;

use super::super::notice::Notice;
use super::super::plant::Plant;
use super::super::table::{Ix, When};
use super::super::types::NodeFlags;
use super::super::wire::Kind;
use super::{Gossip, Out, Todo};

impl Gossip {
    /// Drops reports older than two node timeouts. Returns how many of the rest come from owners of slots.
    pub(super) fn count_reports(&mut self, now: Instant, about: Ix) -> u32 {
        let age = self.config.node_timeout.times(2);
        let ageless = self.config.plants.has(Plant::ReportsNeverExpire);
        self.table.get_mut(about).keep_reports(|_, at| ageless || now.since(at) <= age);
        let reports = self.table.get(about).reports().iter();
        reports.filter(|&&(by, _)| self.table.get(by).is_owner()).count() as u32
    }

    /// PFAIL becomes FAIL once a majority of the owners of slots would agree.
    pub(super) fn fail_if_majority(&mut self, now: Instant, out: Out<'_>, at: Ix) {
        let flags = self.table.get(at).flags;
        if !flags.contains(NodeFlags::PFAIL) || flags.contains(NodeFlags::FAIL) {
            return;
        }
        let plant = self.config.plants.has(Plant::PfailCountedAsFail);
        let reports = self.count_reports(now, at) + u32::from(self.reports_failures());
        let known = self.health.quorum();
        let quorum = match plant {
            true => 1,
            false if reports < known => known,
            // The whole table is counted only if that may matter.
            false => self.quorum(),
        };
        if reports < quorum {
            return;
        }
        self.set_fail(now, at);
        let id = self.table.get(at).id;
        out.notice(Notice::Fail { id, reports, quorum, told_by: None });
        self.broadcast_fail(id);
    }

    /// Tells some masters in a large cluster which nodes we suspect, before the next gossip would.
    pub(super) fn report_suspects(&mut self, now: Instant) {
        for (collector, suspects) in self.suspicions_due() {
            let report = self.message_about(now, &suspects, Kind::Pong, Some(collector));
            self.send_to(collector, Kind::Pong, report);
        }
    }

    /// Whether what we cannot reach counts: we own a slot, and are no observer.
    pub(super) fn reports_failures(&self) -> bool {
        self.table.me().is_owner() && self.config.role != super::super::config::Role::Observer
    }

    pub(super) fn set_fail(&mut self, now: Instant, at: Ix) {
        let mut node = self.table.get_mut(at);
        node.flags.remove(NodeFlags::PFAIL);
        node.flags.insert(NodeFlags::FAIL);
        node.failed = Some(now);
        self.todo |= Todo::STATE | Todo::SAVE;
    }

    /// A node answered: ends PFAIL, and FAIL where the rules allow it.
    pub(super) fn answered(&mut self, now: Instant, out: Out<'_>, at: Ix) {
        let early = self.config.plants.has(Plant::FailClearedEarly);
        let patience = self.config.node_timeout.times(2);
        self.table.answered(at, now);
        let mut node = self.table.get_mut(at);
        node.ping_sent = When::NEVER;
        let id = node.id;
        if node.flags.contains(NodeFlags::PFAIL) {
            node.flags.remove(NodeFlags::PFAIL);
            out.notice(Notice::PfailCleared { id });
            self.todo |= Todo::STATE | Todo::SAVE;
        } else if node.flags.contains(NodeFlags::FAIL) {
            let not_replaced = node.failed.is_none_or(|failed| now.since(failed) > patience);
            if !node.is_owner() || not_replaced || early {
                node.flags.remove(NodeFlags::FAIL);
                node.failed = None;
                out.notice(Notice::FailCleared { id });
                self.todo |= Todo::STATE | Todo::SAVE;
            }
        }
    }

    /// Takes a FAIL message: the node it names has failed.
    pub(super) fn receive_fail(&mut self, now: Instant, out: Out<'_>, about: Ix, by: Ix) {
        if about == Ix::ME || self.table.get(about).flags.contains(NodeFlags::FAIL) {
            return;
        }
        self.set_fail(now, about);
        let told_by = Some(self.table.get(by).id);
        let quorum = self.quorum();
        out.notice(Notice::Fail { id: self.table.get(about).id, reports: 0, quorum, told_by });
    }
}
