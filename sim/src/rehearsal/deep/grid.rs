//! The pairs of faults as HTML: the rows, a grid of all pairs, and a timeline for each row.

use std::collections::BTreeMap;
use std::io;

use standin_core::time::Duration;
use standin_sim_cluster::ClusterKit;
use standin_sim_cluster::bursts::stage::Damage;

use super::report::damage_name;
use super::{Deep, ROWS_MAX};
use crate::outcome::Verdict;
use crate::rehearsal::pages::{INDEX, Timeline, html_row, html_table, with_code};
use crate::rehearsal::report::{Figures, Rating};
use crate::rehearsal::{Outage, play, seen};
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

    /// The file name and the content of each row's timeline.
    ///
    /// # Errors
    /// If one cannot be simulated.
    pub fn timelines(&self, cluster_name: &str) -> io::Result<Vec<(String, Vec<u8>)>> {
        let mut pages = Vec::new();
        for (number, row) in (1..).zip(self.reported()) {
            let (cluster, trouble) = self.example(row);
            let outcome = play::<ClusterKit>(&cluster.scenario_with(HEADER, &trouble))
                .map_err(|problems| io::Error::other(problems.to_string()))?;
            let seen = seen(&outcome, trouble.since, trouble.mended);
            let mut figures = Figures::of(&seen, outcome.verdict == Verdict::Passed, None);
            let mut caption = cluster.name_hosts(&trouble.what);
            let mut unrouted = None;
            if row.damage == Damage::RoutedOutage {
                figures.downtime = figures.downtime.max(Outage::UntilMended);
                figures.rating = figures.rating.max(Rating::StaysDown);
                unrouted = self.cases[row.cases[0]].harm.map(|harm| harm.address);
            }
            if let Some(remark) = remark(row.damage, figures) {
                caption += &format!(". {remark}");
            }
            let page = Timeline {
                title: format!("{number}. {}", row.title()),
                figures,
                runs: 1,
                caption,
                links: vec![(format!("{INDEX}#deep"), format!("All faults of {cluster_name}"))],
                since: trouble.since,
                mended: trouble.mended,
                unrouted,
            };
            pages.push((file_name(number), page.write(&cluster, &[], outcome)?));
        }
        Ok(pages)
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

/// Explains why a timeline does not show the harm that its title names.
fn remark(damage: Damage, figures: Figures) -> Option<&'static str> {
    const NONE: Outage = Outage::For(Duration::ZERO);
    const BY_CHANCE: &str = "The harm in the title depends on the timing, and this run does not have it";
    match damage {
        Damage::RoutedOutage => Some("The timeline shows a client on the link"),
        Damage::SplitBrain if figures.split_brain < Outage::UntilMended => Some(BY_CHANCE),
        Damage::BriefSplitBrain if figures.split_brain == NONE => Some(BY_CHANCE),
        Damage::Outage if figures.downtime == NONE => Some(BY_CHANCE),
        Damage::Outage if figures.downtime < Outage::UntilMended => Some(
            "The search saw an address down for most of the time. The downtime here is this run's longest single outage",
        ),
        Damage::SplitBrain | Damage::BriefSplitBrain | Damage::Outage => None,
    }
}

fn file_name(number: usize) -> String {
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
