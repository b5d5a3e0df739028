//! The pairs of faults as HTML: the rows, and a grid of all pairs.

use std::collections::BTreeMap;

use standin_sim_cluster::bursts::stage::Damage;

use super::report::damage_name;
use super::{Deep, ROWS_MAX};
use crate::rehearsal::pages::{html_row, html_table, with_code};
use standin_sim_engine::page::escaped;

pub(super) const HEADER: &str = "protocol cluster\n";

/// The worst that two kinds of fault do on any hosts, the most harmless first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cell {
    Survived,
    Unavoidable,
    /// With the number of its row.
    Reported(Damage, usize),
}

impl Cell {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Survived => "ok",
            Self::Unavoidable => "unavoidable",
            Self::Reported(damage, _) => damage_name(damage),
        }
    }

    pub(super) const fn row(self) -> Option<usize> {
        if let Self::Reported(_, number) = self { Some(number) } else { None }
    }

    /// Each result has a sign of its own, so that the grid can be read without colours.
    fn html(self, title: &str) -> String {
        let (class, sign) = match self {
            Self::Survived => ("good", "\u{b7}".to_owned()),
            Self::Unavoidable => ("unavoidable", "\u{d7}".to_owned()),
            Self::Reported(damage, number) => (class(damage), link(number, &number.to_string())),
        };
        format!("<td class=\"{class}\" title=\"{}: {}\">{sign}", escaped(title), self.name())
    }
}

impl Deep {
    /// By the names of the first fault and of the second. Without a second, it is the first fault alone.
    pub(super) fn grid(&self) -> BTreeMap<(&str, Option<&str>), Cell> {
        let numbered = (1..).zip(&self.rows);
        let reported: BTreeMap<_, _> = numbered
            .flat_map(|(number, row)| {
                row.cases.iter().map(move |case| (*case, Cell::Reported(row.damage, number)))
            })
            .collect();
        let mut grid = BTreeMap::new();
        for (index, case) in self.cases.iter().enumerate() {
            let unreported = if case.is_unavoidable() { Cell::Unavoidable } else { Cell::Survived };
            let cell = reported.get(&index).copied().unwrap_or(unreported);
            let names = (&*case.first.name, case.second.as_ref().map(|second| &*second.name));
            let worst = grid.entry(names).or_insert(cell);
            *worst = cell.max(*worst);
        }
        grid
    }

    /// The section of the index.
    #[must_use]
    pub fn html(&self) -> String {
        let mut html = format!("<h2 id=\"deep\">Pairs of faults</h2>\n<p>{}\n", escaped(&self.summary()));
        if let Some(first) = self.rows.first() {
            let mut heading = ["harm", "first", "then", "status"].map(str::to_owned).to_vec();
            heading.extend(
                self.facts(first)
                    .iter()
                    .find(|(name, _)| *name == "remedy")
                    .map(|(name, _)| (*name).to_owned()),
            );
            let mut rows = String::new();
            for (number, row) in (1..).zip(self.reported()) {
                let facts = BTreeMap::from_iter(self.facts(row));
                let mut cells = vec![link(number, &format!("{number}. {}", row.title()))];
                for column in &heading[1..] {
                    cells.push(facts.get(column.as_str()).map_or_default(|lines| fact_html(column, lines)));
                }
                rows += &html_row("", &heading, &cells);
            }
            html += &html_table("pairs", &heading, &rows);
        }
        html.extend(self.notes().iter().map(|note| format!("<p>{}\n", with_code(note))));
        if !self.names.is_empty() {
            html += &self.grid_html();
        }
        html
    }

    fn grid_html(&self) -> String {
        let grid = self.grid();
        let seconds: Vec<_> =
            [None].into_iter().chain(self.names.iter().map(|name| Some(name.as_str()))).collect();
        let mut html = "<p>The first fault is on the left, and the second at the top. Each cell has the worst result on any hosts: \
             a number is a row above, \u{d7} is unavoidable, \u{b7} is survived, and an empty cell was not tried.\n\
             <div id=\"grid\" tabindex=\"0\" role=\"region\" aria-label=\"All pairs of faults\"><table>\n<tr><td>"
            .to_owned();
        for second in &seconds {
            html +=
                &format!("<th scope=\"col\"><span>{}</span>", escaped(second.unwrap_or("no second fault")));
        }
        for first in &self.names {
            html += &format!("\n<tr><th scope=\"row\">{}", escaped(first));
            for second in &seconds {
                let title = second.map_or_else(|| first.clone(), |second| format!("{first}, then {second}"));
                html += &grid
                    .get(&(first.as_str(), *second))
                    .map_or_else(|| "<td>".to_owned(), |cell| cell.html(&title));
            }
        }
        html + "\n</table></div>\n"
    }
}

/// The lines of the status are one sentence. Those of the other facts are separate items.
fn fact_html(name: &str, lines: &[String]) -> String {
    let lines: Vec<_> = lines.iter().map(|line| with_code(line)).collect();
    if name == "status" || lines.len() < 2 {
        lines.join(" ")
    } else {
        format!("<ul><li>{}</ul>", lines.join("<li>"))
    }
}

pub(super) fn file_name(number: usize) -> String {
    format!("pair-{number}.html")
}

/// `text` is HTML. It is a link if the row has a timeline.
fn link(number: usize, text: &str) -> String {
    if number > ROWS_MAX { text.to_owned() } else { format!("<a href=\"{}\">{text}</a>", file_name(number)) }
}

const fn class(damage: Damage) -> &'static str {
    match damage {
        Damage::SplitBrain | Damage::BriefSplitBrain => "failed",
        Damage::Outage | Damage::RoutedOutage => "caution",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remedies_are_items_of_a_list() {
        let remedies = ["a witness".to_owned(), "a `<check>`".to_owned()];
        assert_eq!(fact_html("remedy", &remedies), "<ul><li>a witness<li>a <code>&lt;check&gt;</code></ul>");
    }
}
