//! Rust's `{:#?}` for people: whatever fits one line stands on one.

use std::fmt::Debug;

use crate::world::input_log::with_texts;

/// How wide a line may get.
const WIDTH: usize = 110;

/// A value as `{:#?}` prints it, with its small parts on one line each.
pub fn told(value: &impl Debug) -> String {
    folded(&with_texts(&format!("{value:#?}")))
}

fn folded(text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for line in text.lines() {
        let closes = line.trim_start().starts_with([')', '}', ']']);
        let indent = indent(line);
        // A text may have line breaks of its own, and anything behind them.
        let opener = lines.iter().rposition(|open| self::indent(open) <= indent).filter(|_| closes);
        match opener.and_then(|at| Some((at, one_line(&lines[at..], line)?))) {
            Some((at, joined)) => {
                lines.truncate(at);
                lines.push(joined);
            }
            None => {
                if let Some(at) = opener.filter(|&at| lines[at].ends_with('[')) {
                    let items = lines.split_off(at + 1);
                    lines.extend(filled(items));
                }
                lines.push(line.to_owned());
            }
        }
    }
    lines.join("\n")
}

/// The items of a long list, as many on a line as fit.
fn filled(items: Vec<String>) -> Vec<String> {
    let short = |item: &String| item.len() < WIDTH / 4 && item.ends_with(',');
    if !items.iter().all(short) {
        return items;
    }
    let mut lines: Vec<String> = Vec::new();
    for item in items {
        match lines.last_mut() {
            Some(line) if line.len() + item.trim_start().len() < WIDTH => {
                *line = format!("{line} {}", item.trim_start());
            }
            _ => lines.push(item),
        }
    }
    lines
}

fn indent(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

/// An opened part and its last line as one, if that is short enough.
fn one_line(open: &[String], last: &str) -> Option<String> {
    let (first, inside) = open.split_first()?;
    let length: usize = open.iter().map(|line| line.trim_start().len() + 1).sum();
    if !first.ends_with(['(', '{', '[']) || indent(first) + length + last.trim().len() > WIDTH {
        return None;
    }
    let inside: Vec<&str> = inside.iter().map(|line| line.trim_start()).collect();
    let inside = inside.join(" ");
    let inside = inside.trim_end_matches(',');
    let space = if first.ends_with('{') { " " } else { "" };
    Some(format!("{first}{space}{inside}{space}{}", last.trim_start()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_parts_stand_on_one_line() {
        let value = (Some("a, b"), vec![[1_000_000_000_u64; 5]; 3], "c\n}");
        let expected = "(
    Some(\"a, b\"),
    [
        [1000000000, 1000000000, 1000000000, 1000000000, 1000000000],
        [1000000000, 1000000000, 1000000000, 1000000000, 1000000000],
        [1000000000, 1000000000, 1000000000, 1000000000, 1000000000],
    ],
    \"c\\n}\",
)";
        assert_eq!(told(&value), expected);
        let filled = told(&[7_000_000; 20]);
        assert_eq!(filled.lines().count(), 4, "{filled}");
    }
}
