//! Where two traces of one seed part.

use super::Line;
use crate::world::tracing_events;

/// The first line at which two traces differ, with a few lines before it; `None` if they agree.
#[must_use]
pub fn first_difference(one: &[Line], other: &[Line]) -> Option<String> {
    let [one, other] = [one, other]
        .map(|lines| Vec::from_iter(lines.iter().filter(|line| line.kind != tracing_events::KIND)));
    let same = one.iter().zip(&other).take_while(|(left, right)| left == right).count();
    if same == one.len() && same == other.len() {
        return None;
    }
    let mut text = format!("the traces agree for {same} lines, then differ:\n");
    for line in &one[same.saturating_sub(3)..same] {
        text.push_str(&format!("      {line}\n"));
    }
    for (run, lines) in [("1st", &one), ("2nd", &other)] {
        match lines.get(same) {
            Some(line) => text.push_str(&format!("  {run} {line}  [{:016x}]\n", line.hash)),
            None => text.push_str(&format!("  {run} (ended)\n")),
        }
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_difference_is_shown_with_what_came_before() {
        let one = [Line::bare(1, None, "a"), Line::bare(2, None, "b")];
        let other = [Line::bare(1, None, "a"), Line::bare(3, None, "b")];
        let shown = first_difference(&one, &other).unwrap_or_default();
        assert!(["agree for 1 lines", "0.000002", "0.000003"].iter().all(|it| shown.contains(it)), "{shown}");
        assert_eq!(first_difference(&one, &one), None);
        assert!(first_difference(&one, &one[..1]).unwrap_or_default().contains("(ended)"));
    }
}
