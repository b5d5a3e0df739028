//! What this node has promised others: how long it waits for each, and what it has said of them.

use alloc::collections::BTreeSet;

use super::Member;
use super::relative::{Count, Renumber, Shift};
use super::timing::{OTHER_RULES_WAIT, with_drift};
use crate::sorted::SortedMap;
use crate::time::{Duration, Instant};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Grant {
    /// The newest life that was heard of.
    life: u64,
    /// Its newest heartbeat.
    number: u64,
    /// Whether it goes by other rules than leases.
    by_other_rules: bool,
    /// Until when this node waits for it.
    until: Instant,
    /// Until when its heartbeats stay unanswered, because this node has said that its lease ended.
    silent_until: Instant,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Granted {
    members: SortedMap<Member, Grant>,
    /// Lives of which a majority has said that their lease ended.
    ended: BTreeSet<(Member, u64)>,
}

/// What becomes of a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Heard {
    /// The heartbeat is answered, and this node waits.
    Renewed,
    /// The heartbeat is answered, but what it says is older than what is known.
    Late,
    /// The heartbeat is not granted.
    Ignored,
    /// A later life of its sender is known, this one: the sender is told so.
    Older(u64),
    /// Its sender is told that this life is over.
    Over,
}

impl Granted {
    /// A heartbeat came that asks for `span`, which this node grants or does not.
    pub(super) fn heard(
        &mut self,
        now: Instant,
        from: Member,
        (life, number): (u64, u64),
        span: Duration,
        grants: bool,
    ) -> Heard {
        if self.ended.contains(&(from, life)) {
            return Heard::Over;
        }
        let grant = self.members.entry(from).or_default();
        if life < grant.life {
            return Heard::Older(grant.life);
        }
        if now < grant.silent_until || !grants {
            return Heard::Ignored;
        }
        // The newest one counts: it may ask for less than those before.
        if (life, number) <= (grant.life, grant.number) {
            return Heard::Late;
        }
        let by_other_rules = span >= OTHER_RULES_WAIT;
        let until = now + with_drift(span);
        *grant = Grant { life, number, by_other_rules, until, ..*grant };
        Heard::Renewed
    }

    /// Whether something later than this heartbeat is known of a node.
    pub(super) fn knows_later(&self, member: Member, (life, number): (u64, u64)) -> bool {
        let known = self.members.get(&member).map_or((0, 0), |grant| (grant.life, grant.number));
        (life, number) < known || self.ended.contains(&(member, life))
    }

    /// Whether this node waits for another that goes by other rules than leases.
    pub(super) fn goes_by_other_rules(&self, now: Instant, member: Member) -> bool {
        self.members.get(&member).is_some_and(|grant| grant.by_other_rules && now < grant.until)
    }

    /// Whether this node still waits for another.
    pub(super) fn waits_for(&self, now: Instant, member: Member) -> bool {
        self.members.get(&member).is_some_and(|grant| now < grant.until)
    }

    /// Until when this node waits for another.
    pub(super) fn until(&self, member: Member) -> Option<Instant> {
        self.members.get(&member).map(|grant| grant.until)
    }

    /// The newest heartbeat of a node that was granted.
    pub(super) fn number(&self, member: Member) -> u64 {
        self.members.get(&member).map_or(0, |grant| grant.number)
    }

    /// The newest life of a node that was heard of.
    pub(super) fn life(&self, member: Member) -> u64 {
        self.members.get(&member).map_or(0, |grant| grant.life)
    }

    /// This node says that the lease of another ended; it does not answer it for as long as that counts.
    pub(super) fn vouch(&mut self, now: Instant, member: Member, lasts: Duration) {
        self.members.entry(member).or_default().silent_until = now + with_drift(lasts);
    }

    /// A majority has said so: this life is refused by name from now on.
    pub(super) fn refuse(&mut self, member: Member, life: u64) {
        // One life a node is enough: older lives are refused by their number.
        self.ended.retain(|(of, _)| *of != member);
        self.ended.insert((member, life));
    }

    /// Of two nodes the other leads now, and decides whose life is over.
    pub(super) fn forgive(&mut self, member: Member) {
        self.ended.retain(|(of, _)| *of != member);
    }
}

/// For the model checker: see [`relative`](super::relative).
impl Granted {
    pub(super) fn shift(&mut self, shift: &Shift) {
        for grant in self.members.values_mut() {
            shift.deadline(&mut grant.until);
            shift.deadline(&mut grant.silent_until);
        }
    }

    pub(super) fn renumber(&mut self, new: &mut Renumber<'_>) {
        for (member, grant) in &mut self.members {
            grant.number = new(Count::Heartbeat(*member, grant.life), grant.number);
            grant.life = new(Count::Life(*member), grant.life);
        }
        let ended = core::mem::take(&mut self.ended).into_iter();
        self.ended = ended.map(|(member, life)| (member, new(Count::Life(member), life))).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_lives_without_a_lease_is_waited_for_until_it_asks_for_one() {
        let (node, short) = (Member(1), Duration::from_millis(700));
        let mut granted = Granted::default();
        let at = |millis: u64| Instant(millis * 1_000);
        assert_eq!(granted.heard(at(0), node, (1, 1), OTHER_RULES_WAIT, true), Heard::Renewed);
        assert!(granted.goes_by_other_rules(at(29_000), node) && !granted.waits_for(at(31_000), node));
        assert_eq!(granted.heard(at(100), node, (1, 3), short, true), Heard::Renewed);
        // This heartbeat was sent before that.
        assert_eq!(granted.heard(at(110), node, (1, 2), OTHER_RULES_WAIT, true), Heard::Late);
        assert!(granted.waits_for(at(800), node) && !granted.goes_by_other_rules(at(800), node));
        assert!(!granted.waits_for(at(900), node));
    }
}
