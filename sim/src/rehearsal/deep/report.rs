//! The pairs of faults in words, and as JSON.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use standin_core::time::Duration;
use standin_sim_cluster::bursts::stage::{Damage, Injection, Shown};

use super::budget::EVENTS;
use super::places::by_role;
use super::remedies::{CutShort, Remedies};
use super::rows::{Label, Row};
use super::{Case, Deep, ROWS_MAX};
use crate::rehearsal::Cluster;
use crate::rehearsal::columns::wrapped;
use crate::rehearsal::troubles::{Kind, Trouble};
use crate::world::time::Moment;
use standin_sim_engine::cli::report::grouped;

const INDENT: usize = 11;

impl Deep {
    /// The section of the report.
    #[must_use]
    pub fn text(&self) -> String {
        let mut text = wrapped("", 0, &self.summary());
        for (number, row) in (1..).zip(self.reported()) {
            text += &format!("\n{number}. {}\n", row.title());
            for (name, lines) in self.facts(row) {
                for (index, line) in lines.iter().enumerate() {
                    let name = if index == 0 { name } else { "" };
                    text += &wrapped(&format!("   {name:<8}"), INDENT + 2, line);
                }
            }
        }
        for note in self.notes() {
            text += "\n";
            text += &wrapped("", 0, &note);
        }
        text
    }

    pub(super) fn reported(&self) -> &[Row] {
        &self.rows[..self.rows.len().min(ROWS_MAX)]
    }

    fn pair_count(&self) -> u64 {
        self.cases.iter().filter(|case| case.second.is_some()).count() as u64
    }

    pub(super) fn summary(&self) -> String {
        if self.names.is_empty() && self.bugs.is_empty() {
            return "No pairs of faults were simulated: no address is served even without a fault."
                .to_owned();
        }
        let found = match self.rows.len() {
            0 if !self.left_out.is_empty() || !self.bugs.is_empty() => {
                "That is not all, so nothing can be concluded."
            }
            0 => {
                "None causes split brain, or a lasting outage that could be avoided or that comes without warning."
            }
            _ => "These cause split brain or a lasting outage:",
        };
        let count = grouped(self.pair_count());
        format!("{count} pairs of faults were simulated, {} apart. {found}", self.times.distance)
    }

    /// What a row says, each part under its name.
    pub(super) fn facts(&self, row: &Row) -> Vec<(&'static str, Vec<String>)> {
        let mut facts = vec![("first", self.first_places(row))];
        if !row.seconds.is_empty() {
            facts.push(("then", self.second_places(row)));
        }
        let status = match row.shown {
            Shown::Nowhere => "does not show the first fault",
            Shown::Everywhere => "shows the first fault",
            Shown::OnSomeHosts => "shows the first fault only on some hosts",
        };
        let status = self
            .drill(row)
            .map_or_else(|| vec![status.to_owned()], |drill| vec![format!("{status};"), drill]);
        facts.push(("status", status));
        facts.extend(self.has_remedies.then(|| ("remedy", remedy_lines(&row.remedies))));
        facts
    }

    /// How to notice a hidden first fault before the second one comes.
    fn drill(&self, row: &Row) -> Option<String> {
        if row.shown == Shown::Everywhere || row.seconds.is_empty() {
            return None;
        }
        let (found, missed): (Vec<_>, Vec<_>) =
            self.cases_in_order(row).map(|case| &case.first).partition(|first| fails_a_drill(first));
        let missed = Vec::from_iter(BTreeSet::from_iter(missed.iter().map(|first| first.name.as_str())));
        // The host itself finds nothing wrong with the others; only a client does.
        let is_local = |first: &&Injection| {
            ["service-", "unit ", "addresses-"].iter().any(|it| first.begin.starts_with(it))
        };
        let test = if found.iter().all(is_local) { "" } else { " with a `--test` from behind the gateway" };
        Some(match () {
            () if found.is_empty() => "`standin drill` would not notice it either".to_owned(),
            () if missed.is_empty() => format!("to notice it, run `standin drill`{test}"),
            () => format!("to notice it, run `standin drill`{test}; that misses: {}", missed.join("; ")),
        })
    }

    pub(super) fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if self.rows.len() > ROWS_MAX {
            notes.push(format!("Further rows, which only `--json` lists: {}.", self.rows.len() - ROWS_MAX));
        }
        let unavoidable = self.unavoidable();
        if unavoidable > 0 {
            notes.push(format!(
                "Unavoidable: in {} more cases no working host is left, or no majority. `standin status` shows their first fault.",
                grouped(unavoidable as u64)
            ));
        }
        if !self.left_out.is_empty() {
            notes.push(format!(
                "The budget was used up ({} million simulated events). Left out are pairs that begin with these faults {}.",
                EVENTS / 1_000_000,
                by_role(&self.left_out).join(". And ")
            ));
        }
        if !self.ignored.is_empty() {
            let names = Vec::from_iter(self.ignored.iter().map(String::as_str)).join(", ");
            notes.push(format!(
                "Left out, as addresses that are not served anyway or as services beyond the eighth: {names}."
            ));
        }
        notes.extend(
            self.bugs().iter().map(|bug| format!("This is a bug in Standin; please report it: {bug}")),
        );
        notes
    }

    fn unavoidable(&self) -> usize {
        self.cases.iter().filter(|case| case.is_unavoidable() && case.reported_damage().is_none()).count()
    }

    fn bugs(&self) -> Vec<String> {
        self.bugs.iter().map(|bug| self.cluster.name_hosts(bug)).collect()
    }

    /// For other programs.
    #[must_use]
    pub fn json(&self) -> Value {
        let labels = |labels: &BTreeSet<Label>| {
            Vec::from_iter(labels.iter().map(|label| json!({ "fault": label.words, "on": label.place })))
        };
        let rows = self.rows.iter().enumerate().map(|(index, row)| {
            let example = &self.cases[row.cases[0]];
            let (cluster, trouble) = self.example(row);
            // An empty list says that nothing helps.
            let is_unknown = row.remedies.cut_short.is_some() && row.remedies.confirmed.is_empty();
            let has_remedies = self.has_remedies && index < ROWS_MAX && !is_unknown;
            json!({
                "harm": damage_name(row.damage),
                "first": labels(&row.firsts),
                "second": labels(&row.seconds),
                "status_shows_first": match row.shown {
                    Shown::Nowhere => "nowhere",
                    Shown::Everywhere => "everywhere",
                    Shown::OnSomeHosts => "on some hosts",
                },
                "remedies": has_remedies.then_some(&row.remedies.confirmed),
                "address": example.harm.map(|harm| harm.address),
                "example": cluster.name_hosts(&trouble.what),
                "scenario": cluster.scenario_with(super::grid::HEADER, &trouble),
            })
        });
        let grid = self.grid().into_iter().map(|((first, second), cell)| {
            json!({ "first": first, "second": second, "result": cell.name(), "row": cell.row() })
        });
        json!({
            "simulated": self.pair_count(),
            "distance_us": self.times.distance.as_micros(),
            "rows": Vec::from_iter(rows),
            "grid": Vec::from_iter(grid),
            "unavoidable": self.unavoidable(),
            "left_out": labels(&self.left_out),
            "ignored": self.ignored,
            "bugs": self.bugs(),
        })
    }

    /// A row's example, followed by the repairs, and the cluster that runs it.
    pub(super) fn example(&self, row: &Row) -> (Cluster, Trouble) {
        let Case { first, second, .. } = &self.cases[row.cases[0]];
        let faults: Vec<&Injection> = [first].into_iter().chain(second).collect();
        let step = |at: Moment, action: &str| format!("at {} {action}\n", Duration(at.0));
        let begin = |index: usize| self.times.start + self.times.distance.times(index as u64);
        let mended = begin(faults.len() - 1) + self.times.lasting;
        let mut steps: String =
            faults.iter().enumerate().map(|(index, fault)| step(begin(index), &fault.begin)).collect();
        // In reverse, since a host that the second fault has stopped cannot be repaired.
        steps.extend(faults.iter().rev().map(|fault| step(mended, &fault.end)));
        steps += &format!("end {}\n", Duration((mended + self.times.distance).0));
        let what: Vec<_> = faults.iter().map(|fault| format!("{}: {}", fault.host, fault.words)).collect();
        let trouble = Trouble {
            kind: Kind { name: row.title(), single: false },
            what: what.join("; then "),
            steps,
            since: self.times.start,
            mended: Some(mended),
        };
        // As in the search, only clients judge it.
        let mut cluster = self.cluster.clone();
        cluster.set("invariants", "false");
        (cluster, trouble)
    }
}

impl Row {
    pub(super) const fn title(&self) -> &'static str {
        match self.damage {
            Damage::SplitBrain => "Split brain until a repair",
            Damage::BriefSplitBrain => "Split brain for a moment",
            Damage::RoutedOutage => "Down for clients behind the gateway, until a repair",
            Damage::Outage => "Down until a repair",
        }
    }
}

/// A line for each remedy, and one that says why there is none or may be more.
fn remedy_lines(remedies: &Remedies) -> Vec<String> {
    let remark = match remedies.cut_short {
        Some(CutShort::Budget) => Some("not all changes were tried: the budget was used up"),
        Some(CutShort::RareHarm) => {
            Some("none is confirmed: this harm is too rare to tell a remedy from luck")
        }
        Some(CutShort::Crash(_)) => Some("none is confirmed: a simulation has crashed"),
        None if remedies.confirmed.is_empty() => {
            Some("none of the simulated changes prevents it in every run")
        }
        None => None,
    };
    remedies.confirmed.iter().cloned().chain(remark.map(str::to_owned)).collect()
}

pub(super) const fn damage_name(damage: Damage) -> &'static str {
    match damage {
        Damage::SplitBrain => "split brain",
        Damage::BriefSplitBrain => "brief split brain",
        Damage::RoutedOutage => "routed outage",
        Damage::Outage => "outage",
    }
}

/// Whether a fault keeps its host from serving, so that a move to that host fails.
fn fails_a_drill(fault: &Injection) -> bool {
    let verb = fault.begin.split(' ').next().unwrap_or_default();
    matches!(
        verb,
        "service-stop"
            | "unit"
            | "addresses-refuse"
            | "gateway-ignore"
            | "default-route-del"
            | "port-dead"
            | "uplink-down"
    )
}
