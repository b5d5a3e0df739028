//! The trace in a page: every kind and text once, and of a long one what lies nearest to the trouble.

use rustc_hash::FxHashMap;
use serde::Serialize;

use crate::trace::Line;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// As many lines of hosts are in a page at most.
const LINES_MAX: usize = 100_000;

/// The lines of a trace.
#[derive(Debug, Default, Serialize)]
pub(super) struct TraceLines<'a> {
    /// Kinds and texts, which lines name by their places.
    words: Vec<&'a str>,
    /// Time, host, kind, text.
    lines: Vec<(Moment, Option<HostId>, usize, usize)>,
    /// Where lines were left out: between which times, and how many.
    left_out: Vec<(Moment, Moment, usize)>,
}

impl<'a> TraceLines<'a> {
    /// The lines that are nearest to these moments, if there are too many.
    pub(super) fn new(lines: &'a [Line], near: &[Moment]) -> Self {
        Self::at_most(LINES_MAX, lines, near)
    }

    fn at_most(most: usize, lines: &'a [Line], near: &[Moment]) -> Self {
        let mut kept = Self::default();
        let mut places: FxHashMap<&'a str, usize> = FxHashMap::default();
        let farthest = farthest(most, lines, near);
        let mut gap = false;
        for line in lines {
            // Faults are few, and always told.
            if line.host.is_some() && distance(line.at, near) > farthest {
                match kept.left_out.last_mut().filter(|_| gap) {
                    Some((_, to, count)) => (*to, *count) = (line.at, *count + 1),
                    None => kept.left_out.push((line.at, line.at, 1)),
                }
                gap = true;
                continue;
            }
            gap &= line.host.is_none();
            let mut place = |word: &'a str| {
                *places.entry(word).or_insert_with(|| {
                    kept.words.push(word);
                    kept.words.len() - 1
                })
            };
            let (kind, text) = (place(&line.kind), place(&line.text));
            kept.lines.push((line.at, line.host, kind, text));
        }
        kept
    }
}

/// How far from these moments a line may be, so that at most so many are left.
fn farthest(most: usize, lines: &[Line], near: &[Moment]) -> u64 {
    let of_hosts = lines.iter().filter(|line| line.host.is_some());
    let mut distances: Vec<u64> = of_hosts.map(|line| distance(line.at, near)).collect();
    if distances.len() <= most {
        return u64::MAX;
    }
    let (_, first_too_far, _) = distances.select_nth_unstable(most);
    first_too_far.saturating_sub(1)
}

/// To the nearest of these moments; to the beginning, if there are none.
fn distance(at: Moment, near: &[Moment]) -> u64 {
    near.iter().map(|moment| moment.0.abs_diff(at.0)).min().unwrap_or(at.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_a_long_trace_the_lines_near_the_trouble_and_all_faults_are_kept() {
        let line = |at, host| Line { text: "a thing".to_owned(), ..Line::bare(at, host, "said") };
        let lines: Vec<Line> = (0..10).map(|at| line(at, (at != 1).then_some(0))).collect();
        let times = |kept: &TraceLines<'_>| kept.lines.iter().map(|line| line.0.0).collect::<Vec<_>>();
        let all = TraceLines::at_most(9, &lines, &[Moment(5)]);
        assert_eq!((all.words.clone(), all.left_out.len()), (vec!["said", "a thing"], 0));
        assert_eq!(times(&all), (0..10).collect::<Vec<_>>());
        let some = TraceLines::at_most(3, &lines, &[Moment(5)]);
        assert_eq!(times(&some), [1, 4, 5, 6]);
        assert_eq!(some.left_out, [(Moment(0), Moment(3), 3), (Moment(7), Moment(9), 3)]);
        assert_eq!(times(&TraceLines::at_most(3, &lines, &[])), [0, 1, 2, 3]);
    }
}
