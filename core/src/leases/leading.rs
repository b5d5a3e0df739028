//! The leader's round, and the end of its lead.

use alloc::vec::Vec;

use super::leader::View;
use super::message::Message;
use super::timing::with_drift;
use super::{Effect, Leases, Member};
use crate::time::Instant;

impl Leases {
    /// The leader's round: its own report, questions, orders. Orders to itself are taken at once.
    pub(super) fn lead(&mut self, now: Instant, out: &mut Vec<Effect>) {
        if self.leader.is_none() {
            return;
        }
        let (report, waits, majority) = (self.report(now), self.voters_change(now), self.majority());
        let Some(leader) = &mut self.leader else { return };
        leader.set_waits(waits);
        leader.reported(self.me, &report);
        let (from, silent) = (out.len(), leader.silent.clone());
        let mut view = View {
            now,
            me: self.me,
            voters: &self.voters,
            // Of two nodes the other may be heard and not hear: it is not gone then.
            silence: (majority == 1).then(|| with_drift(self.timing.asked())),
            reaches: report.reaches,
            reports: &self.reports,
            contacts: &self.contacts,
            own: &self.own,
            granted: &mut self.granted,
            numbers: &mut self.numbers,
            plants: self.plants,
        };
        let successor = leader.work(&mut view, out);
        if leader.silent != silent {
            self.offers_changed += 1;
        }
        let to_me = |effect: &mut Effect| matches!(effect, Effect::Send(to, _) if *to == self.me);
        let own: Vec<Effect> = out.extract_if(from.., to_me).collect();
        for effect in own {
            if let Effect::Send(_, Message::Order { term, life, answers, number, addresses }) = effect {
                self.ordered(now, term, (life, answers, number), addresses, out);
            }
        }
        if let Some(successor) = successor {
            // The successor reaches nodes that this node does not.
            self.hand_over(successor, out);
        }
    }

    /// Another node is to lead.
    pub(super) fn hand_over(&mut self, successor: Member, out: &mut Vec<Effect>) {
        (self.leader, self.vacant, self.successor) = (None, true, Some(successor));
        out.push(Effect::SendAll(Message::Resigned { term: self.term, successor: Some(successor) }));
    }
}
