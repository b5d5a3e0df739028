//! Clusters that go on in the same way are equal: of two such states a search looks at one.

use standin_leases::relative::Count;
use standin_leases::{Leases, Member};

use super::cluster::{Cluster, Event};

/// A node without the latest term may count on from its own: so much of a difference stays.
const TERMS_APART: u64 = 4;

/// Where a number is among those that are known, or is to be.
fn find(known: &[(Count, u64, u64)], count: Count, number: u64) -> Result<usize, usize> {
    known.binary_search_by(|(of, known, _)| of.cmp(&count).then_with(|| known.cmp(&number)))
}

impl Cluster {
    pub(crate) fn normal(mut self) -> Self {
        for node in &mut self.nodes {
            let now = std::mem::replace(&mut node.clock, Leases::PRESENT);
            node.part = node.part.as_ref().map(|part| part.normalized(now));
            node.guard = node.guard.map(|end| Leases::PRESENT + end.since(now));
        }
        let mut known: Vec<(Count, u64, u64)> = Vec::new();
        self.renumber(&mut |count, number| {
            if let Err(place) = find(&known, count, number) {
                known.insert(place, (count, number, 0));
            }
            number
        });
        let mut last = (Count::Term, 0, 0);
        for (count, number, new) in &mut known {
            let (_, former, renamed) = if last.0 == *count { last } else { (*count, 0, 0) };
            let apart = if *count == Count::Term { TERMS_APART } else { 1 };
            *new = renamed + (*number - former).min(apart);
            last = (*count, *number, *new);
        }
        self.renumber(&mut |count, number| {
            known[find(&known, count, number).expect("every number was noted")].2
        });
        self
    }

    fn renumber(&mut self, new: &mut dyn FnMut(Count, u64) -> u64) {
        for (at, node) in self.nodes.iter_mut().enumerate() {
            node.life = new(Count::Incarnation(Member(at as u32)), node.life);
            if let Some(part) = &mut node.part {
                part.renumber(new);
            }
            node.waits.iter_mut().for_each(|event| event.renumber(at, new));
        }
        self.coming.iter_mut().for_each(|(_, to, event)| event.renumber(*to, new));
    }
}

impl Event {
    fn renumber(&mut self, to: usize, new: &mut dyn FnMut(Count, u64) -> u64) {
        if let Self::Arrives { from, message } = self {
            message.renumber(Member(*from as u32), Member(to as u32), new);
        }
    }
}
