//! The faults of a run over time.

use std::ops::Range;

use standin_base::time::Duration;
use standin_sim_engine::world::time::Moment;

use super::faults::Faults;

/// The faults from each moment on. A momentary one has a period without length.
#[derive(Clone, Debug, Default)]
pub(super) struct Timeline(pub(super) Vec<(Moment, Faults)>);

impl Timeline {
    /// The periods that touch a time, cut to that.
    pub(super) fn within(&self, time: Range<Moment>) -> impl Iterator<Item = (Range<Moment>, &Faults)> {
        let ends = self.0.iter().skip(1).map(|(start, _)| *start).chain([Moment::NEVER]);
        let all = self.0.iter().zip(ends);
        all.map(move |((start, faults), end)| (time.start.max(*start)..time.end.min(end), faults))
            .filter(|(part, _)| part.start <= part.end)
    }

    /// All faults of a time together.
    pub(super) fn during(&self, time: Range<Moment>) -> Faults {
        let mut all = Faults::default();
        self.within(time).for_each(|(_, faults)| all.add(faults));
        all
    }

    /// The times until `end` in which the faults pass a test without a break.
    pub(super) fn times_with(&self, end: Moment, test: impl Fn(&Faults) -> bool) -> Vec<Range<Moment>> {
        let results = self.within(Moment::START..end).map(|(time, faults)| (time.start, test(faults)));
        spans(results, end).into_iter().filter(|(_, passes)| *passes).map(|(time, _)| time).collect()
    }

    /// The same timeline with more faults, each for a time.
    pub(super) fn with(&self, more: &[(Range<Moment>, Faults)]) -> Self {
        let mut edges = Vec::from_iter(more.iter().flat_map(|(time, _)| [time.start, time.end]));
        edges.sort_unstable();
        edges.dedup();
        let mut periods = Vec::new();
        for (period, own) in self.within(Moment::START..Moment::NEVER) {
            let inner = edges.iter().copied().filter(|edge| period.start < *edge && *edge < period.end);
            for start in [period.start].into_iter().chain(inner) {
                let mut faults = own.clone();
                more.iter().filter(|(time, _)| time.contains(&start)).for_each(|(_, more)| faults.add(more));
                periods.push((start, faults));
            }
        }
        Self(periods)
    }
}

/// How long each value has lasted, given the moments at which it was set.
pub(super) fn spans<T: PartialEq>(
    changes: impl Iterator<Item = (Moment, T)>,
    end: Moment,
) -> Vec<(Range<Moment>, T)> {
    let mut spans: Vec<(Range<Moment>, T)> = Vec::new();
    for (at, value) in changes {
        if let Some((time, last)) = spans.last_mut() {
            if *last == value {
                continue;
            }
            time.end = at;
        }
        spans.push((at..end, value));
    }
    spans
}

pub(super) const fn before(moment: Moment, span: Duration) -> Moment {
    Moment(moment.0.saturating_sub(span.0))
}

pub(super) const fn length(time: &Range<Moment>) -> Duration {
    Duration(time.end.0.saturating_sub(time.start.0))
}

pub(super) fn describe(time: &Range<Moment>) -> String {
    format!("for {} from {}s", length(time), time.start)
}
