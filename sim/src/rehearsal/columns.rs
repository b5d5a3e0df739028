//! Sentences and tables in 80 columns.

use textwrap::core::Word;
use textwrap::wrap_algorithms::wrap_first_fit;
use textwrap::{Options, WordSplitter, WrapAlgorithm};

use super::report::aligned;

const WIDTH: usize = 80;

/// Each line of a text in lines that fit. Further lines are indented.
#[must_use]
pub fn paragraphs(text: &str, indent: usize) -> String {
    let line = |line: &str| {
        let words = line.trim_start();
        wrapped(&line[..line.len() - words.len()], indent, words)
    };
    text.lines().map(line).collect()
}

/// The words of a text after `prefix`, in lines that fit. Further lines are indented.
pub(super) fn wrapped(prefix: &str, indent: usize, text: &str) -> String {
    let margin = " ".repeat(indent);
    textwrap::wrap(text, options(WIDTH).initial_indent(prefix).subsequent_indent(&margin)).join("\n") + "\n"
}

/// The lines of each row of a table, whose column `flexible` is wrapped to the room that the others leave.
pub(super) fn fitted<const N: usize>(rows: &[[String; N]], flexible: usize) -> Vec<String> {
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let others: usize = (0..N).filter(|column| *column != flexible).map(|column| width(column) + 2).sum();
    let room = WIDTH - others;
    let (mut cells, mut heights) = (Vec::new(), Vec::new());
    for row in rows {
        let parts = textwrap::wrap(&row[flexible], options(room));
        heights.push(parts.len());
        for (index, part) in parts.into_iter().enumerate() {
            let mut line = row.clone().map(|cell| if index == 0 { cell } else { String::new() });
            line[flexible] = part.into_owned();
            cells.push(line);
        }
    }
    let text = aligned(&cells);
    let mut lines = text.split_inclusive('\n');
    heights.into_iter().map(|height| lines.by_ref().take(height).collect()).collect()
}

/// A word is split only if it is longer than a line, as the name of a unit can be.
fn options<'a>(width: usize) -> Options<'a> {
    Options::new(width)
        .word_splitter(WordSplitter::NoHyphenation)
        .wrap_algorithm(WrapAlgorithm::Custom(break_lines))
}

/// Fills each line, and then shortens it to the end of a phrase if it has one.
fn break_lines<'a, 'b>(mut words: &'b [Word<'a>], widths: &'b [usize]) -> Vec<&'b [Word<'a>]> {
    let mut lines = Vec::new();
    loop {
        let room = widths[lines.len().min(widths.len() - 1)];
        let fitting = wrap_first_fit(words, &[room as f64])[0].len();
        if fitting == words.len() {
            lines.push(words);
            return lines;
        }

        let end = (1..=fitting).rfind(|end| ends_phrase(&words[..*end], &words[*end])).unwrap_or(fitting);
        let (line, rest) = words.split_at(end);
        lines.push(line);
        words = rest;
    }
}

/// Whether a line has text, and ends neither within `code` nor between a time and its unit.
fn ends_phrase(line: &[Word<'_>], next: &Word<'_>) -> bool {
    let backticks: usize = line.iter().map(|word| word.matches('`').count()).sum();
    line.iter().any(|word| !word.is_empty())
        && backticks.is_multiple_of(2)
        && next.split([',', ';', '.']).next() != Some("s")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_between_words_unless_a_word_is_too_long() {
        let lines = |text, width| textwrap::wrap(text, options(width));
        assert_eq!(lines("ab cd ef", 5), ["ab cd", "ef"]);
        assert_eq!(lines("a \u{e4}bcdefg h", 4), ["a", "\u{e4}bcd", "efg", "h"]);
        assert_eq!(lines("use `a b` for", 7), ["use", "`a b`", "for"]);
        assert_eq!(lines("for 2 s.", 6), ["for", "2 s."]);
        assert_eq!(lines("", 2), [""]);
    }
}
