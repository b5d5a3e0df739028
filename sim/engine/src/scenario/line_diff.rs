//! Where two texts differ, line by line.

use similar::DiffTag;
use similar::algorithms::{Capture, Replace, myers};

/// Lines shown around a difference.
const AROUND: usize = 2;

/// A line with its mark: `-` of the old text alone, `+` of the new one, a blank of both.
type Edit<'a> = (char, &'a str);

/// The lines that differ: `-` only in the old text, `+` only in the new one, a few common lines
/// around them. After `lines_max` lines only the number of those left is told. `None` if all
/// lines agree.
#[must_use]
pub fn difference(old: &str, new: &str, lines_max: usize) -> Option<String> {
    let edits = edits(&old.lines().collect::<Vec<_>>(), &new.lines().collect::<Vec<_>>());
    let changed: Vec<_> = edits.iter().map(|(mark, _)| *mark != ' ').collect();
    if !changed.contains(&true) {
        return None;
    }
    let near = |at: usize| {
        let (first, last) = (at.saturating_sub(AROUND), (at + AROUND + 1).min(changed.len()));
        changed[first..last].contains(&true)
    };
    let (mut text, mut shown, mut left, mut gap) = (String::new(), 0, 0, false);
    for (at, (mark, line)) in edits.iter().enumerate() {
        if !near(at) {
            gap = true;
            continue;
        }
        if shown == lines_max {
            left += usize::from(changed[at]);
            continue;
        }
        if std::mem::take(&mut gap) {
            text.push_str("  …\n");
        }
        text.push_str(&format!("  {mark} {line}\n"));
        shown += 1;
    }
    if left > 0 {
        text.push_str(&format!("  … and {left} more lines that differ\n"));
    }
    Some(text)
}

fn edits<'a>(old: &[&'a str], new: &[&'a str]) -> Vec<Edit<'a>> {
    let mut found = Replace::new(Capture::new());
    let Ok(()) = myers::diff(&mut found, old, 0..old.len(), new, 0..new.len());
    let mut edits = Vec::new();
    for operation in found.into_inner().ops() {
        let (tag, in_old, in_new) = operation.as_tag_tuple();
        if tag == DiffTag::Equal {
            edits.extend(old[in_old].iter().map(|&line| (' ', line)));
        } else {
            edits.extend(old[in_old].iter().map(|&line| ('-', line)));
            edits.extend(new[in_new].iter().map(|&line| ('+', line)));
        }
    }
    edits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differing_lines_are_shown_among_their_neighbours() {
        let old = "a\nb\nc\nd\ne\nf\ng\nh\ni\n";
        let new = "a\nb\nc\nx\ne\nf\ng\nh\ni\nj\n";
        let shown = difference(old, new, 20).unwrap_or_default();
        assert_eq!(shown, "  …\n    b\n    c\n  - d\n  + x\n    e\n    f\n  …\n    h\n    i\n  + j\n");
        assert_eq!(difference(old, old, 20), None);
    }

    #[test]
    fn long_differences_are_cut_and_counted() {
        let (old, new) = ("a\n".repeat(10), "b\n".repeat(10));
        let shown = difference(&old, &new, 3).unwrap_or_default();
        assert_eq!(shown, "  - a\n  - a\n  - a\n  … and 17 more lines that differ\n");
        let (old, new) = ("a\n".repeat(3_000), "b\n".repeat(3_000));
        let shown = difference(&old, &new, 1).unwrap_or_default();
        assert_eq!(shown, "  - a\n  … and 5999 more lines that differ\n");
    }

    #[test]
    fn ends_of_lines_make_no_difference() {
        assert_eq!(difference("a\r\nb\n", "a\nb", 9), None);
    }
}
