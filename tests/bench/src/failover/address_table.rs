//! What was measured of clusters with many addresses, beside what is wanted.

use standin_testbed::Error;

use super::tables::{counts, seconds, spread, with_range};

/// The daemon that a cluster runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Daemon {
    Standind,
    /// With `timing = "fast"`.
    Fast,
    /// The standind of `--against`.
    Against,
    Ctdbd,
    Keepalived,
    /// With ten adverts a second.
    KeepalivedFast,
    /// With all addresses in one virtual router, and standind's failover time.
    KeepalivedEqual,
}

impl Daemon {
    pub(super) fn words(self) -> &'static str {
        match self {
            Self::Standind => "standind",
            Self::Fast => "standind, timing fast",
            Self::Against => "--against",
            Self::Ctdbd => "ctdbd",
            Self::Keepalived => "keepalived, an advert a second",
            Self::KeepalivedFast => "keepalived, ten adverts a second",
            Self::KeepalivedEqual => "keepalived, the same failover time",
        }
    }
}

/// A column of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Figure {
    Start,
    StartProcessor,
    Moved,
    Outage,
    OutageProcessor,
    Rest,
}

impl Figure {
    const ALL: [Self; 6] =
        [Self::Start, Self::StartProcessor, Self::Moved, Self::Outage, Self::OutageProcessor, Self::Rest];

    fn words(self) -> &'static str {
        match self {
            Self::Start => "from the start until all answer",
            Self::StartProcessor => "CPU of all hosts until then",
            Self::Moved => "addresses that moved",
            Self::Outage => "worst outage when a host loses power",
            Self::OutageProcessor => "CPU of the others until all answer",
            Self::Rest => "a node at rest, % of a core",
        }
    }
}

/// One cluster's figures, a value a run; infinity is never.
pub(super) struct Row {
    pub(super) count: usize,
    pub(super) daemon: Daemon,
    values: [Vec<f64>; Figure::ALL.len()],
    /// Why the cluster is not measured any more: it did not come up, or did not recover.
    pub(super) complaint: Option<String>,
}

impl Row {
    pub(super) fn new(count: usize, daemon: Daemon) -> Self {
        Self { count, daemon, values: Default::default(), complaint: None }
    }

    pub(super) fn add(&mut self, figure: Figure, value: f64) {
        self.values[figure as usize].push(value);
    }

    /// Ends its measurement, and says why.
    pub(super) fn fail(&mut self, why: &Error) {
        let complaint = format!("{} addresses, {}: {why}", self.count, self.daemon.words());
        eprintln!("{complaint}");
        self.complaint = Some(complaint);
    }

    /// What the last run gave, as a line.
    pub(super) fn last_run(&self) -> String {
        let last = |figure: Figure| {
            let value = *self.values[figure as usize].last()?;
            let text = if figure == Figure::Moved { value.to_string() } else { seconds(value) };
            Some(format!("{} {text}", figure.words()))
        };
        let figures: Vec<String> = Figure::ALL.into_iter().filter_map(last).collect();
        format!("{} addresses, {}: {}", self.count, self.daemon.words(), figures.join("; "))
    }

    fn median(&self, figure: Figure) -> Option<f64> {
        let values = &self.values[figure as usize];
        (!values.is_empty()).then(|| spread(values)[1])
    }
}

/// A line a cluster, in Markdown; under that of `--against` one with the ratios to it.
pub(super) fn address_table(rows: &[Row]) -> String {
    let titles = ["addresses", "daemon"].into_iter().chain(Figure::ALL.map(Figure::words));
    let mut lines: Vec<Vec<String>> = vec![titles.map(str::to_owned).collect()];
    for row in rows {
        let of = |daemon| rows.iter().find(|other| (other.count, other.daemon) == (row.count, daemon));
        let begin = |words: &str| vec![row.count.to_string(), words.to_owned()];
        let mut line = begin(row.daemon.words());
        line.extend(Figure::ALL.map(|figure| cell(rows, row, figure)));
        lines.push(line);
        if let (Daemon::Against, Some(ours)) = (row.daemon, of(Daemon::Standind)) {
            let ratio = |figure| Some(seconds(ours.median(figure)? / row.median(figure)?));
            let mut line = begin("standind / --against");
            line.extend(Figure::ALL.map(|figure| ratio(figure).unwrap_or_else(|| "-".into())));
            lines.push(line);
        }
    }
    let width = |at: usize| lines.iter().map(|line| line[at].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..lines[0].len()).map(width).collect();
    lines.insert(1, widths.iter().map(|width| "-".repeat(*width)).collect());
    let text = |line: &Vec<String>| {
        let cells = line.iter().zip(&widths).map(|(cell, width)| format!("| {cell:<width$} "));
        cells.collect::<String>() + "|\n"
    };
    lines.iter().map(text).collect()
}

/// `0.85 (0.80 to 0.93) ≤ 1.00`, the last being what is wanted; `>` where it is missed.
fn cell(rows: &[Row], row: &Row, figure: Figure) -> String {
    let values = &row.values[figure as usize];
    let Some(median) = row.median(figure) else { return "-".into() };
    if figure == Figure::Moved {
        return counts(values);
    }
    let mut text = if values.len() > 1 { with_range(values) } else { seconds(median) };
    if let Some(wanted) = wanted(rows, row, figure) {
        text += &format!(" {} {}", if median <= wanted { '≤' } else { '>' }, seconds(wanted));
    }
    text
}

/// The most that is wanted of this tree's standind.
fn wanted(rows: &[Row], row: &Row, figure: Figure) -> Option<f64> {
    let at_rest = |count, daemon| {
        rows.iter().find(|row| (row.count, row.daemon) == (count, daemon))?.median(Figure::Rest)
    };
    let [start, outage, processor] = match (row.count, row.daemon) {
        (10, Daemon::Standind) => [1.0, 0.5, 0.2],
        (10, Daemon::Fast) => [1.0, 0.3, 0.2],
        (1_000, Daemon::Standind) => [2.0, 0.8, 2.0],
        (5_000, Daemon::Standind) => [6.0, 2.0, 6.0],
        _ => return None,
    };
    match figure {
        Figure::Start => Some(start),
        Figure::Moved => None,
        Figure::Outage => Some(outage),
        Figure::StartProcessor | Figure::OutageProcessor => Some(processor),
        Figure::Rest => match (row.count, row.daemon) {
            (10, Daemon::Standind) => Some(at_rest(10, Daemon::Against)? / 3.0),
            (1_000, _) => Some(at_rest(10, Daemon::Standind)? * 2.0),
            _ => None,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(count: usize, daemon: Daemon, values: &[(Figure, f64)]) -> Row {
        let mut row = Row::new(count, daemon);
        values.iter().for_each(|&(figure, value)| row.add(figure, value));
        row
    }

    #[test]
    fn measured_values_stand_beside_what_is_wanted() {
        let rows = [
            row(
                10,
                Daemon::Standind,
                &[
                    (Figure::Start, 0.8),
                    (Figure::Start, 0.9),
                    (Figure::Moved, 3.0),
                    (Figure::Moved, 4.0),
                    (Figure::Rest, 0.5),
                ],
            ),
            row(10, Daemon::Against, &[(Figure::Start, 1.7), (Figure::Rest, 1.2)]),
            row(1_000, Daemon::Standind, &[(Figure::Start, f64::INFINITY), (Figure::Rest, 0.9)]),
        ];
        let text = address_table(&rows);
        let cells: Vec<Vec<&str>> =
            text.lines().skip(2).map(|line| line.split('|').map(str::trim).collect()).collect();
        assert_eq!(cells[0][1..=3], ["10", "standind", "0.85 (0.80 to 0.90) ≤ 1.00"]);
        assert_eq!(cells[0][5..=8], ["3 to 4", "-", "-", "0.50 > 0.40"]);
        assert_eq!(cells[1][2..=3], ["--against", "1.70"]);
        assert_eq!((cells[2][2], cells[2][3], cells[2][8]), ("standind / --against", "0.50", "0.42"));
        assert_eq!((cells[3][3], cells[3][8]), ("never > 2.00", "0.90 ≤ 1.00"));
    }
}
