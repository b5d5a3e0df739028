//! Sets of times, in microseconds.

/// Half-open intervals in ascending order, none of which touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Spans(Vec<(u64, u64)>);

impl Spans {
    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (u64, u64)> {
        self.0.iter().copied()
    }

    pub(super) fn contains(&self, at: u64) -> bool {
        self.0.get(self.0.partition_point(|(_, to)| *to <= at)).is_some_and(|(from, _)| *from <= at)
    }

    /// Adds an interval that begins no earlier than the last.
    pub(super) fn add(&mut self, from: u64, to: u64) {
        match self.0.last_mut() {
            Some((_, end)) if from <= *end => *end = to.max(*end),
            _ if from < to => self.0.push((from, to)),
            _ => {}
        }
    }

    /// Adds a sign of life, which continues the last interval unless that has ended more than `gap` ago.
    pub(super) fn touch(&mut self, at: u64, gap: u64) {
        let from = self.0.last().map(|(_, end)| *end).filter(|end| at <= end.saturating_add(gap));
        self.add(from.unwrap_or(at), at + 1);
    }

    /// From `at` on, all times belong to it or none. Nothing may begin after `at`.
    pub(super) fn set(&mut self, at: u64, belongs: bool) {
        if belongs {
            self.add(at, u64::MAX);
        } else if let Some((from, to)) = self.0.pop() {
            self.add(from, to.min(at));
        }
    }

    pub(super) fn and(&self, other: &Self) -> Self {
        let (mut both, mut one, mut two) = (Vec::new(), 0, 0);
        while let (Some(a), Some(b)) = (self.0.get(one), other.0.get(two)) {
            both.extend(Some((a.0.max(b.0), a.1.min(b.1))).filter(|(from, to)| from < to));
            if a.1 < b.1 { one += 1 } else { two += 1 }
        }
        Self(both)
    }

    pub(super) fn without(&self, other: &Self) -> Self {
        let (ends, starts) = (other.iter().map(|(_, to)| to), other.iter().map(|(from, _)| from));
        self.and(&[0].into_iter().chain(ends).zip(starts.chain([u64::MAX])).collect())
    }

    /// Without the intervals of at most this length.
    pub(super) fn longer_than(mut self, length: u64) -> Self {
        self.0.retain(|(from, to)| to - from > length);
        self
    }
}

/// The union of any intervals.
impl FromIterator<(u64, u64)> for Spans {
    fn from_iter<T: IntoIterator<Item = (u64, u64)>>(intervals: T) -> Self {
        let (mut all, mut spans) = (Vec::from_iter(intervals), Self::default());
        all.sort_unstable();
        all.into_iter().for_each(|(from, to)| spans.add(from, to));
        spans
    }
}

impl IntoIterator for Spans {
    type Item = (u64, u64);
    type IntoIter = std::vec::IntoIter<(u64, u64)>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use standin_core::rng::Rng;

    use super::*;

    #[test]
    fn operations_agree_with_single_times() {
        let mut rng = Rng::new(1, 0);
        for _ in 0..200 {
            let [a, b] = [(); 2].map(|()| (0..4).map(|_| (rng.below(30), rng.below(30))).collect::<Vec<_>>());
            let has = |all: &[(u64, u64)], at| all.iter().any(|(from, to)| (*from..*to).contains(&at));
            let (one, other): (Spans, Spans) = (a.iter().copied().collect(), b.iter().copied().collect());
            for at in 0..30 {
                assert_eq!(one.and(&other).contains(at), has(&a, at) && has(&b, at));
                assert_eq!(one.without(&other).contains(at), has(&a, at) && !has(&b, at));
            }
        }
    }
}
