//! Fits text and tables into the terminal's width, or into 100 columns for a pipe.

use textwrap::core::{Word, display_width};
use textwrap::wrap_algorithms::wrap_first_fit;
use textwrap::{Options, WordSplitter, WrapAlgorithm};

use super::terminal;

const PIPE_COLUMNS: usize = 100;
/// A line ends at a clause only if it is at least this long.
const CLAUSE_MIN: usize = 35;
/// A cell is wrapped within its column only if that is at least this wide.
const CELL_MIN: usize = 45;

/// Where a line should end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Break {
    /// After the last word that fits.
    Word,
    /// After the last clause that fits, so that a search still finds a phrase.
    Clause,
}

/// Wraps text, and indents all lines but the first. A command in backticks stays on one line if it can.
pub(super) fn lines(text: &str, indent: usize, at: Break) -> Vec<String> {
    within(text, columns(), indent, at)
}

/// A line for standard error, wrapped if that is a terminal. Its further lines are indented by two more than its first.
pub(super) fn for_stderr(line: &str) -> String {
    let Some(columns) = terminal::error_width() else { return line.to_owned() };
    let indent = line.len() - line.trim_start().len() + 2;
    within(line, columns, indent, Break::Word).join("\n")
}

fn columns() -> usize {
    terminal::width().unwrap_or(PIPE_COLUMNS)
}

/// The same for another width.
pub(super) fn within(text: &str, columns: usize, indent: usize, at: Break) -> Vec<String> {
    let algorithm = match at {
        Break::Word => WrapAlgorithm::Custom(|words, widths| break_lines(words, widths, Break::Word)),
        Break::Clause => WrapAlgorithm::Custom(|words, widths| break_lines(words, widths, Break::Clause)),
    };
    let margin = " ".repeat(indent);
    let options = Options::new(columns)
        .subsequent_indent(&margin)
        .word_splitter(WordSplitter::NoHyphenation)
        .wrap_algorithm(algorithm);
    textwrap::wrap(printable(text).trim_end(), options).into_iter().map(String::from).collect()
}

/// Fills each line, and then shortens it to its preferred end.
fn break_lines<'a, 'b>(mut words: &'b [Word<'a>], widths: &[usize], at: Break) -> Vec<&'b [Word<'a>]> {
    let mut lines = Vec::new();
    loop {
        let room = widths[lines.len().min(widths.len() - 1)];
        let fitting = wrap_first_fit(words, &[room as f64])[0];
        if fitting.len() == words.len() {
            lines.push(words);
            return lines;
        }

        let (line, rest) = words.split_at(preferred_end(fitting, at));
        lines.push(line);
        words = rest;
    }
}

/// How many of the words that fit should stay on the line.
fn preferred_end(fitting: &[Word<'_>], at: Break) -> usize {
    let mut clause_end = None;
    let mut word_end = None;
    let mut backticks = 0;
    let mut used = 0;
    for (word, count) in fitting.iter().zip(1..) {
        backticks += word.matches('`').count();
        used += word.width;
        if backticks.is_multiple_of(2) && !word.is_empty() {
            word_end = Some(count);
            if at == Break::Clause && used >= CLAUSE_MIN && word.ends_with([':', ';', '.', ',']) {
                clause_end = Some(count);
            }
        }
        used += word.whitespace.len();
    }
    clause_end.or(word_end).unwrap_or(fitting.len())
}

/// A table whose first row has the titles. Its last two columns may be long, and continue on further lines.
pub(super) fn table<const N: usize>(rows: &[[String; N]]) -> Vec<String> {
    table_rows(rows).concat()
}

/// The same, with the lines of each row apart.
pub(super) fn table_rows<const N: usize>(rows: &[[String; N]]) -> Vec<Vec<String>> {
    table_within(rows, columns(), terminal::is_terminal())
}

/// With `lifts_remarks`, a short last cell stays on its row's first line, where it cannot be read as the end of a long text.
fn table_within<const N: usize>(
    rows: &[[String; N]],
    columns: usize,
    lifts_remarks: bool,
) -> Vec<Vec<String>> {
    let mut starts = [0; N];
    for column in 1..N {
        let ends = rows.iter().map(|row| starts[column - 1] + width(&row[column - 1]) + 2);
        // One long text does not push the notes of all rows aside.
        let end = ends.filter(|end| column + 1 < N || *end <= columns - 20).max();
        starts[column] = end.unwrap_or_default();
    }
    if starts[N - 2] > columns - 20 {
        let labelled = rows[1..].iter().map(|row| labelled(&rows[0], row, columns));
        return [Vec::new()].into_iter().chain(labelled).collect();
    }
    let aligned = |row: &[String; N]| {
        let (mut line, mut indent) = (String::new(), 4);
        for (cell, start) in row.iter().zip(starts).filter(|(cell, _)| !cell.is_empty()) {
            let used = width(&line);
            line += &" ".repeat(if used == 0 { start } else { start.saturating_sub(used).max(2) });
            line += cell;
            if used < start {
                indent = if start + CELL_MIN <= columns { start } else { 4 };
            }
        }
        let (remark, room) = (&row[N - 1], columns.saturating_sub(width(&row[N - 1]) + 2));
        let text = line.strip_suffix(remark.as_str()).unwrap_or_default().trim_end();
        if !lifts_remarks || remark.is_empty() || width(text) <= room || room < starts[N - 2] + 20 {
            return within(&line, columns, indent, Break::Clause);
        }
        let text = printable(text);
        let (first, rest) = text.split_at(within(&text, room, 0, Break::Word)[0].len());
        let first = format!("{first}{}{remark}", " ".repeat((room + 2).saturating_sub(width(first))));
        let rest = within(&format!("{:indent$}{}", "", rest.trim_start()), columns, indent, Break::Word);
        [first].into_iter().chain(rest).collect()
    };
    rows.iter().map(aligned).collect()
}

/// A row of a table that is too wide for columns.
fn labelled(titles: &[String], row: &[String], columns: usize) -> Vec<String> {
    let cells = titles.iter().zip(row).filter(|(_, cell)| !cell.is_empty());
    let cells: Vec<_> = cells.map(|(title, cell)| format!("{title} {cell}").trim().to_owned()).collect();
    within(&cells.join(", "), columns, 4, Break::Clause)
}

fn width(text: &str) -> usize {
    display_width(&printable(text))
}

/// Text without what a terminal would interpret.
pub(super) fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_row_fits_and_loses_nothing() {
        let squeezed = |text: &str| text.replace(char::is_whitespace, "");
        let states = ["x".repeat(300), "磁盘已满 ".repeat(40), "one `quote\tonly ".repeat(15), "ok".into()];
        for (length, state) in (1..=63).flat_map(|length| states.iter().map(move |state| (length, state))) {
            let address = "2001:db8:aaaa:bbbb:cccc:dddd:eeee:ffff";
            let row = [&"n".repeat(length), address, state, "leads, this host"].map(str::to_owned);
            for columns in [40, 80, PIPE_COLUMNS] {
                let lines = table_within(
                    &[["NAME", "ADDRESS", "STATE", ""].map(str::to_owned), row.clone()],
                    columns,
                    false,
                )
                .concat();
                assert!(lines.iter().all(|line| width(line) <= columns), "{lines:#?}");
                assert!(
                    row.iter().all(|cell| squeezed(&lines.concat()).contains(&squeezed(cell))),
                    "{lines:#?}"
                );
            }
        }
    }

    #[test]
    fn on_a_terminal_a_remark_stays_on_the_first_line() {
        let state = "unhealthy: check web is down: cat: /run/web: No such file or directory";
        let rows = [["NODE", "ADDRESS", "STATE", ""], ["0", "10.0.0.1", state, "leads"]];
        assert_eq!(
            table_within(&rows.map(|row| row.map(str::to_owned)), 80, true)[1],
            [
                "0     10.0.0.1  unhealthy: check web is down: cat: /run/web: No such file  leads",
                "                or directory"
            ]
        );
    }

    #[test]
    fn clauses_and_commands_stay_together() {
        let start = "x".repeat(85);
        let text = format!("{start}: run `standin reload` there");
        assert_eq!(
            within(&text, 100, 2, Break::Clause),
            [&format!("{start}:"), "  run `standin reload` there"]
        );
        assert_eq!(within(&text, 100, 0, Break::Word), [&format!("{start}: run"), "`standin reload` there"]);
    }
}
