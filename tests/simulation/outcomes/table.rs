//! The format of `table.txt`, and the rule that compares two of its cells.

use std::collections::BTreeMap;
use std::fmt;

use super::measure::{COLUMNS, Harm};

const TITLE: &str = "# What a client loses; see docs/development/testing.md. Written by `cargo xtask outcomes --record`.\n\
                     # A cell is minimum/lower quartile/upper quartile/maximum, or one number if all seeds agree.\n";

/// One kind of harm, over several seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cell {
    least: u64,
    lower_quartile: u64,
    pub(super) upper_quartile: u64,
    most: u64,
}

impl Cell {
    /// Whether one of its numbers exceeds the next higher one of the other cell.
    /// Chance hardly ever does that, even where a race decides.
    pub(super) const fn is_worse_than(self, other: Self, tolerance: u64) -> bool {
        self.upper_quartile > other.most + tolerance
            || self.lower_quartile > other.upper_quartile + tolerance
            || self.least > other.lower_quartile + tolerance
    }

    /// Whether a few runs give no reason to measure this cell again.
    pub(super) const fn agrees_with(self, sample: Self, tolerance: u64) -> bool {
        let is_in_range = sample.most <= self.most + tolerance && self.least <= sample.least + tolerance;
        is_in_range && !sample.is_worse_than(self, tolerance) && !self.is_worse_than(sample, tolerance)
    }

    fn parse(word: &str) -> Option<Self> {
        let numbers: Vec<u32> = word.split('/').map(|number| number.parse().ok()).collect::<Option<_>>()?;
        let numbers = if let [only] = numbers[..] { [only; 4] } else { numbers.try_into().ok()? };
        numbers.is_sorted().then(|| Self::of(&numbers.map(u64::from)))
    }

    fn of(sorted: &[u64]) -> Self {
        let last = sorted.len() - 1;
        let quarter = sorted.len() / 4;
        Self {
            least: sorted[0],
            lower_quartile: sorted[quarter],
            upper_quartile: sorted[last - quarter],
            most: sorted[last],
        }
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { least, lower_quartile, upper_quartile, most } = self;
        if least == most {
            write!(f, "{most}")
        } else {
            write!(f, "{least}/{lower_quartile}/{upper_quartile}/{most}")
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) cells: [Cell; COLUMNS.len()],
    /// One for each time that it became worse.
    pub(super) reasons: Vec<String>,
}

impl Row {
    pub(super) fn of(runs: &[Harm]) -> Self {
        let cells = std::array::from_fn(|column| {
            let mut values: Vec<_> = runs.iter().map(|run| run[column]).collect();
            values.sort_unstable();
            Cell::of(&values)
        });
        Self { cells, reasons: Vec::new() }
    }
}

/// The rows by name.
pub(super) type Table = BTreeMap<String, Row>;

pub(super) fn parse(text: &str) -> Result<Table, String> {
    let mut table = Table::new();
    for (number, line) in (1..).zip(text.trim_prefix('\u{feff}').lines()) {
        let (values, reasons) = line.split_once('#').unwrap_or((line, ""));
        let mut words = values.split_whitespace();
        let Some(name) = words.next() else { continue };
        let cells: Option<Vec<_>> = words.map(Cell::parse).collect();
        let Some(cells) = cells.and_then(|cells| cells.try_into().ok()) else {
            return Err(format!(
                "{number}: expected a name and {} cells such as `1` or `0/1/1/2`",
                COLUMNS.len()
            ));
        };
        let reasons = reasons.split_terminator(" # ").map(|reason| reason.trim().to_owned()).collect();
        if table.insert(name.to_owned(), Row { cells, reasons }).is_some() {
            return Err(format!("{number}: a second row is named {name}; expected only one"));
        }
    }
    Ok(table)
}

pub(super) fn format(table: &Table) -> String {
    let line = |name: &str, [first, others @ ..]: [String; COLUMNS.len()]| {
        format!("{name:50} {first:>19}{}", others.map(|cell| format!(" {cell:>8}")).concat())
    };
    let mut text = TITLE.to_owned();
    text += &line("# layout/service/circumstance/fault", COLUMNS.map(|column| column.name.to_owned()));
    for (name, row) in table {
        text += "\n";
        text += &line(name, row.cells.map(|cell| cell.to_string()));
        text.extend(row.reasons.iter().flat_map(|reason| [" # ", reason]));
    }
    text + "\n"
}

#[test]
fn a_cell_is_worse_only_beyond_chance_and_tolerance() {
    for (before, after, tolerance, is_worse) in [
        ("2", "52", 50, false),
        ("2", "53", 50, true),
        ("330/350/410/430", "360/380/450/700", 50, false),
        ("330/350/410/430", "410/420/450/460", 50, true),
        ("0", "0/0/0/1", 0, false),
        ("0", "0/0/1/1", 0, true),
        ("0/0/0/1", "0/0/1/1", 0, false),
        ("0/0/0/1", "0/1/1/1", 0, true),
        ("0/0/1/1", "1", 0, true),
    ] {
        let [before, after] = [before, after].map(|word| Cell::parse(word).unwrap());
        assert_eq!(after.is_worse_than(before, tolerance), is_worse, "{before} to {after}");
        assert!(!is_worse || !before.agrees_with(after, tolerance), "{before} to {after}");
    }
}

#[test]
fn any_row_survives_the_file_and_damage_is_reported_with_its_line() {
    let mut rng = standin_core::rng::Rng::new(1, 0);
    for count in (0..3).cycle().take(200) {
        let runs: [Harm; 3] = std::array::from_fn(|_| std::array::from_fn(|_| rng.below(3).pow(20)));
        let row = Row { reasons: vec!["see rule #2".to_owned(); count], ..Row::of(&runs) };
        let table = Table::from([("a/b".to_owned(), row)]);
        let text = format(&table);
        assert_eq!(parse(&format!("\u{feff}{}", text.replace('\n', "\r\n"))), Ok(table));
        for damage in ["c 1", "c 0 0 0 0 0 2/1/3/4", "c 0 0 0 0 0 x", "a/b 0 0 0 0 0 0"] {
            assert!(parse(&format!("{text}{damage}")).unwrap_err().starts_with("5: "), "{damage}");
        }
    }
}
