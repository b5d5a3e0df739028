//! Sentences and tables in 80 columns.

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
    let lines = lines(text, WIDTH - prefix.len(), WIDTH - indent);
    format!("{prefix}{}\n", lines.join(&format!("\n{:indent$}", "")))
}

/// The lines of each row of a table, whose column `flexible` is wrapped to the room that the others leave.
pub(super) fn fitted<const N: usize>(rows: &[[String; N]], flexible: usize) -> Vec<String> {
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let others: usize = (0..N).filter(|column| *column != flexible).map(|column| width(column) + 2).sum();
    let room = WIDTH - others;
    let (mut cells, mut heights) = (Vec::new(), Vec::new());
    for row in rows {
        let parts = lines(&row[flexible], room, room);
        heights.push(parts.len());
        for (index, part) in parts.into_iter().enumerate() {
            let mut line = row.clone().map(|cell| if index == 0 { cell } else { String::new() });
            line[flexible] = part;
            cells.push(line);
        }
    }
    let text = aligned(&cells);
    let mut lines = text.split_inclusive('\n');
    heights.into_iter().map(|height| lines.by_ref().take(height).collect()).collect()
}

/// A word is split only if it is longer than a line, as the name of a unit can be.
fn lines(text: &str, first_room: usize, room: usize) -> Vec<String> {
    let (mut lines, mut rest) = (Vec::new(), text);
    while let Some((end, letter)) = rest.char_indices().nth(if lines.is_empty() { first_room } else { room })
    {
        let (line, further) = rest.split_at(last_space(rest, end + letter.len_utf8()).unwrap_or(end));
        lines.push(line.trim_end().to_owned());
        rest = further.trim_start();
    }
    lines.push(rest.to_owned());
    lines
}

/// The last space before `end`; if possible, none within `code` or between a time and its unit.
fn last_space(text: &str, end: usize) -> Option<usize> {
    let spaces = || text[..end].rmatch_indices(' ').map(|(at, _)| at);
    let is_between_phrases = |at: &usize| {
        let (before, after) = text.split_at(*at);
        before.matches('`').count().is_multiple_of(2)
            && after[1..].split([' ', ',', ';', '.']).next() != Some("s")
    };
    spaces().find(is_between_phrases).or_else(|| spaces().next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_between_words_unless_a_word_is_too_long() {
        assert_eq!(lines("ab cd ef", 5, 5), ["ab cd", "ef"]);
        assert_eq!(lines("a \u{e4}bcdefg h", 2, 4), ["a", "\u{e4}bcd", "efg", "h"]);
        assert_eq!(lines("use `a b` for 2 s.", 7, 9), ["use", "`a b` for", "2 s."]);
        assert_eq!(lines("for 2 s.", 6, 6), ["for", "2 s."]);
        assert_eq!(lines("", 2, 2), [""]);
    }
}
