//! How reports look: sections, aligned columns, numbers people can read. Plain ASCII.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::{self, IsTerminal};

use indicatif::{ProgressBar, ProgressStyle};
use textwrap::core::Word;
use textwrap::wrap_algorithms::wrap_first_fit;

use super::figure_keys;
use crate::campaign::{Addresses, Percentiles, Worst};
use crate::check::SOMETIMES;
use crate::explanation::SplitBrain;
use crate::outcome::AddressOutcome;
use crate::units::counted;
pub use crate::units::{as_shown, grouped, long, measured};

/// Colours, if the output is a terminal.
#[derive(Clone, Copy, Debug)]
pub struct Paint {
    on: bool,
}

impl Paint {
    /// No colours.
    pub const PLAIN: Self = Self { on: false };

    /// Colours for standard output: on a terminal, unless `NO_COLOR` is set.
    pub fn stdout() -> Self {
        let refused = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let dumb = std::env::var_os("TERM").is_some_and(|value| value == "dumb");
        Self { on: io::stdout().is_terminal() && !refused && !dumb }
    }

    fn with(self, code: &str, text: &str) -> String {
        if self.on { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_owned() }
    }

    /// For a heading.
    pub fn bold(self, text: &str) -> String {
        self.with("1", text)
    }

    /// For what went well.
    pub fn good(self, text: &str) -> String {
        self.with("1;32", text)
    }

    /// The verdict on runs in which every invariant held: green only if that excludes split brain.
    pub(super) fn passed(self, split_brain: SplitBrain) -> String {
        let words = split_brain.passed().to_uppercase();
        if split_brain == SplitBrain::Excluded { self.good(&words) } else { self.caution(&words) }
    }

    /// For what passed with a reservation.
    pub(super) fn caution(self, text: &str) -> String {
        self.with("1;33", text)
    }

    /// For what failed.
    pub fn bad(self, text: &str) -> String {
        self.with("1;31", text)
    }
}

/// A sign of life on a terminal.
pub fn spinner(message: String) -> ProgressBar {
    if !(io::stderr().is_terminal() && io::stdout().is_terminal()) {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{spinner} {msg}  {elapsed}");
    let style = style.expect("the template is well formed").tick_chars("|/-\\ ");
    let spinner = ProgressBar::new_spinner().with_style(style).with_message(message);
    spinner.enable_steady_tick(std::time::Duration::from_millis(120));
    spinner
}

/// A number of seeds: `1 seed`, `1,000 seeds`.
pub fn seeds(number: u64) -> String {
    counted(number, "seed")
}

/// `count` of something a second of `nanos`.
pub fn rate(count: u64, nanos: u128) -> u64 {
    let count = u128::from(count) * 1_000_000_000;
    u64::try_from(count / nanos.max(1)).unwrap_or(u64::MAX)
}

/// Rows in columns: the first aligned left, the rest right.
pub fn columns(rows: &[Vec<String>]) -> String {
    aligned(rows, 1)
}

/// Rows in columns, of which the first `left` are aligned left and the rest right.
fn aligned(rows: &[Vec<String>], left: usize) -> String {
    let width = |column: usize| rows.iter().filter_map(|row| row.get(column)).map(String::len).max();
    let cell = |(column, cell): (usize, &String)| {
        let width = width(column).unwrap_or(0);
        if column < left { format!("  {cell:<width$}") } else { format!("  {cell:>width$}") }
    };
    let line = |row: &Vec<String>| row.iter().enumerate().map(cell).collect::<String>();
    rows.iter().map(|row| format!("{}\n", line(row).trim_end())).collect()
}

/// A heading and what stands under it; nothing at all if that is nothing.
pub fn section(paint: Paint, heading: &str, body: &str) -> String {
    if body.is_empty() { String::new() } else { format!("\n{}\n{body}", paint.bold(heading)) }
}

/// Names with texts beside them.
pub fn facts(rows: &[(&str, String)]) -> String {
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0).max(10);
    rows.iter().map(|(name, text)| format!("  {name:<width$}  {text}\n")).collect()
}

/// Names with numbers.
pub fn tally<'a>(rows: impl IntoIterator<Item = (&'a str, u64)>) -> String {
    let rows: Vec<_> =
        rows.into_iter().map(|(name, number)| vec![format!("{name:<10}"), grouped(number)]).collect();
    columns(&rows)
}

/// In how many seeds each "sometimes" assertion was reached; those that were in none come first.
pub(super) fn sometimes(kinds: &BTreeMap<String, u64>) -> String {
    let mut all: Vec<_> =
        kinds.iter().filter_map(|(kind, count)| Some((*count, kind.strip_prefix(SOMETIMES)?))).collect();
    all.sort_unstable();
    let reached =
        |count| if count == 0 { "NEVER REACHED".to_owned() } else { format!("in {}", seeds(count)) };
    facts(&all.into_iter().map(|(count, name)| (name, reached(count))).collect::<Vec<_>>())
}

/// The heading over [`figures`]: a reader who sees them for the first time takes them for failures.
pub const FIGURES: &str = "measured times (for information; none of them fails a run)";

/// What was timed, how many times, and how long it took: a line each.
pub fn figures(figures: &BTreeMap<&'static str, Vec<u64>>) -> String {
    let all = figures.iter().filter_map(|(&what, samples)| Some((what, Percentiles::of(samples)?)));
    percentiles(&all.collect())
}

/// [`figures`], of which only the percentiles are known.
pub fn percentiles<S: AsRef<str>>(figures: &BTreeMap<S, Percentiles>) -> String {
    if figures.is_empty() {
        return String::new();
    }
    let head = ["what was measured", "count", "shortest", "median", "99% within", "longest"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    for (what, &Percentiles { n, min, median, p99, max }) in figures {
        let spans = [min, median, p99, max].map(measured);
        let what = figure_keys::label(what.as_ref());
        rows.push([vec![what, grouped(n)], spans.to_vec()].concat());
    }
    columns(&rows)
}

/// Addresses shown of one run: the worst, if there are more.
const ADDRESSES_SHOWN: usize = 20;

/// What a client saw of each address, under a heading of its own; nothing if it asked none.
pub fn addresses(all: &[AddressOutcome]) -> String {
    if all.is_empty() {
        return String::new();
    }
    let mut shown: Vec<&AddressOutcome> = all.iter().collect();
    if shown.len() > ADDRESSES_SHOWN {
        shown.sort_by_key(|one| {
            Reverse((
                one.twice.since.is_some(),
                one.served_after.is_none(),
                one.out.longest.max(one.twice.longest),
            ))
        });
        shown.truncate(ADDRESSES_SHOWN);
        shown.sort_by_key(|one| one.address);
    }
    let head = ["address", "first served", "downtime", "split brain"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    for one in shown {
        let served = one.served_after.map_or_else(|| "never".to_owned(), |after| measured(after.0));
        let [out, mut twice] = [one.out, one.twice].map(|spans| match spans.longest_at {
            None => "none".to_owned(),
            Some(at) if spans.count == 1 => format!("{} (at {}s)", measured(spans.total.0), at.0 / 1_000_000),
            Some(at) => {
                let (total, longest) = (measured(spans.total.0), measured(spans.longest.0));
                format!("{total} (longest {longest}, at {}s)", at.0 / 1_000_000)
            }
        });
        if let Some(at) = one.twice.unreported_start() {
            let earlier = if one.twice.longest_at.is_some() { twice + ", and " } else { String::new() };
            twice = format!("{earlier}from {at}s until the run ended");
        }
        rows.push(vec![one.address.to_string(), served, out, twice]);
    }
    let mut text = aligned(&rows, usize::MAX);
    if all.len() > ADDRESSES_SHOWN {
        text += &format!("  the worst {ADDRESSES_SHOWN} of {}\n", grouped(all.len() as u64));
    }
    text
}

/// The worst that happened to addresses in a campaign; nothing if no client asked for any.
pub fn worst(all: &Addresses) -> String {
    let Addresses { watched, never_served, worst_out, worst_twice } = all;
    if *watched == 0 {
        return String::new();
    }
    let told = |worst: &Option<Worst>| {
        let Some(Worst { longest, at, address, seed }) = worst else { return "none".to_owned() };
        format!("{}, {address} at {}s, seed {seed}", measured(longest.0), at.0 / 1_000_000)
    };
    facts(&[
        ("longest downtime", told(worst_out)),
        ("longest split brain", told(worst_twice)),
        ("never served", format!("{} of {}", grouped(*never_served), grouped(*watched))),
    ])
}

/// A text of several lines, moved right.
pub fn indented(text: &str, by: usize) -> String {
    text.lines().map(|line| format!("{:by$}{line}\n", "").trim_end().to_owned() + "\n").collect()
}

/// Sentences, indented and wrapped.
pub(super) fn paragraph(text: &str) -> String {
    wrapped(&text.split_whitespace().collect::<Vec<_>>())
}

/// Words in indented lines. A word that has spaces stays on one line.
pub fn wrapped(words: &[&str]) -> String {
    const ROOM: f64 = 89.0;
    if words.is_empty() {
        return String::new();
    }

    let words: Vec<_> = words.iter().map(|word| Word { whitespace: " ", ..Word::from(word) }).collect();
    let mut text = String::new();
    for line in wrap_first_fit(&words, &[ROOM]) {
        let line: Vec<_> = line.iter().map(|word| word.word).collect();
        text += &format!("  {}\n", line.join(" "));
    }
    text
}

#[cfg(test)]
mod tests {
    use standin_base::time::Duration;

    use super::*;
    use crate::world::availability::Spans;
    use crate::world::time::Moment;

    #[test]
    fn figures_stand_in_columns() {
        let samples = BTreeMap::from([
            ("power loss -> dead", vec![25_100_000, 27_300_000, 29_900_000]),
            ("stop -> served", vec![9_000]),
            ("nothing", vec![]),
        ]);
        assert_eq!(
            figures(&samples),
            "  what was measured   count  shortest  median  99% within  longest\n  \
               power loss -> dead      3     25.1s   27.3s       29.9s    29.9s\n  \
               stop -> served          1     9.0ms   9.0ms       9.0ms    9.0ms\n"
        );
    }

    fn seen(last: u8, after: Option<u64>, out: &[u64], twice: &[u64]) -> AddressOutcome {
        let spans = |all| Spans::of(all, Moment(312_400_000));
        AddressOutcome {
            address: [10, 0, 1, last].into(),
            served_after: after.map(Duration),
            out: spans(out),
            stale: Spans::default(),
            twice: spans(twice),
        }
    }

    #[test]
    fn addresses_stand_in_columns() {
        assert_eq!(addresses(&[]), "");
        let two = [seen(5, Some(2_100_000), &[27_300_000, 1_000_000], &[250_000]), seen(6, None, &[], &[])];
        assert_eq!(
            addresses(&two),
            "  address   first served  downtime                        split brain\n  \
               10.0.1.5  2.1s          28.3s (longest 27.3s, at 312s)  250.0ms (at 312s)\n  \
               10.0.1.6  never         none                            none\n"
        );
        let many: Vec<_> = (0..30).map(|last| seen(last, Some(0), &[u64::from(last) + 1], &[])).collect();
        let text = addresses(&many);
        assert!(!text.contains("10.0.1.9 ") && text.contains("10.0.1.10 "), "{text}");
        assert!(text.ends_with("  the worst 20 of 30\n"), "{text}");
    }

    #[test]
    fn the_worst_of_a_campaign_is_told_with_its_seed() {
        assert_eq!(worst(&Addresses::default()), "");
        let longest = Duration(27_300_000);
        let one = Worst { longest, at: Moment(312_400_000), address: [10, 0, 1, 5].into(), seed: 17 };
        let all = Addresses { watched: 12, never_served: 1, worst_out: Some(one), worst_twice: None };
        assert_eq!(
            worst(&all),
            "  longest downtime     27.3s, 10.0.1.5 at 312s, seed 17\n  \
               longest split brain  none\n  \
               never served         1 of 12\n"
        );
    }

    #[test]
    fn a_section_without_a_body_is_not_shown() {
        assert_eq!(section(Paint::PLAIN, "faults", ""), "");
        let body = tally([("power", 5), ("clock-jump", 12_000)]);
        let shown = section(Paint::PLAIN, "faults", &body);
        assert_eq!(shown, "\nfaults\n  power            5\n  clock-jump  12,000\n");
        assert_eq!(Paint { on: true }.good("x"), "\x1b[1;32mx\x1b[0m");
    }

    #[test]
    fn rates_do_not_overflow() {
        assert_eq!(rate(10_000_000, 2_000_000_000), 5_000_000);
        assert_eq!(rate(u64::MAX, 0), u64::MAX);
    }
}
