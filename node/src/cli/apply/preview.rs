//! What `standin apply` checks and shows before it asks.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use similar::TextDiff;
use standin_core::cluster::Status;

use super::disk::PREVIOUS;
use super::files::Files;
use super::hosts::Hosts;
use super::plan::{Goal, Plan, Step};
use super::protocol::{Findings, Request};
use crate::cli::failure::{Failure, Outcome};
use crate::cli::table;
use crate::cli::terminal::{Colour, paint};

/// The most moves that are listed.
const MOVES_SHOWN: usize = 20;

/// What the hosts expect of the new files.
#[derive(Default)]
pub(super) struct Forecast {
    /// Each host's output of `standin plan`.
    plans: Vec<Value>,
    /// The units that run on each host, and that the files hand to its daemon.
    pub(super) running_units: BTreeMap<IpAddr, Vec<String>>,
}

impl Forecast {
    /// An address that is available now, and that no node could serve.
    pub(super) fn lost_address(&self, status: &Status) -> Option<IpAddr> {
        let moves = self.plans.first().into_iter().flat_map(|plan| items(plan, "moves"));
        let lost =
            moves.filter(|one| !one["from"].is_null() && one["to"].is_null() && one["removed"] != true);
        let mut lost = lost.filter_map(|one| one["address"].as_str()?.parse().ok());
        lost.find(|address| status.unavailable().all(|one| one != *address))
    }
}

fn items<'a>(plan: &'a Value, name: &str) -> &'a [Value] {
    plan[name].as_array().map_or(&[], Vec::as_slice)
}

/// Checks the files on each host that is to load or start them, all at once.
pub(super) fn check(goal: &Goal, plan: &Plan, hosts: &mut Hosts) -> Outcome<Forecast> {
    let is_news = |node: &IpAddr| {
        hosts.survey.hosts.get(node).is_some_and(|host| match &host.active {
            Some(active) => active.without_temporary() != goal.files,
            None => plan.steps.iter().any(|step| matches!(step, Step::Install { node: it, .. } | Step::Start { node: it, .. } if it == node)),
        })
    };
    let nodes: Vec<_> = goal.file.nodes.iter().copied().filter(is_news).collect();
    let request = Request::Check { files: goal.files.clone(), with_moves: !plan.founds };
    nodes.iter().for_each(|node| hosts.session(*node).send(&request));
    let mut errors = Vec::new();
    let mut restarts = BTreeSet::new();
    let mut forecast = Forecast::default();
    let mut warnings: BTreeMap<String, Vec<IpAddr>> = BTreeMap::new();
    for node in nodes {
        let name = hosts.name(node);
        let found: Findings =
            hosts.session(node).receive().map_err(|why| Failure::refused(format!("{name}: {why}")))?;
        errors.extend(found.errors.iter().map(|error| format!("{name}: {error}")));
        found.warnings.into_iter().for_each(|warning| warnings.entry(warning).or_default().push(node));
        restarts.extend(found.restarts);
        forecast.plans.extend(found.plan);
        if !found.running_units.is_empty() {
            forecast.running_units.insert(node, found.running_units);
        }
    }
    errors.extend(restarts.iter().map(|change| {
        format!("{change}, which this command does not do: see \"Restart the daemons\" in docs/guides/maintenance.md")
    }));
    if !errors.is_empty() {
        return Err(Failure::config(errors.join("\n")));
    }
    for (warning, nodes) in warnings {
        // Further lines are commands, which wrapping would break.
        let mut lines = warning.lines();
        table::labelled(
            "Warning",
            Colour::Yellow,
            format_args!("on {}: {}", hosts.names(&nodes), lines.next().unwrap_or_default()),
        );
        lines.for_each(|line| table::say(printable(line)));
    }
    Ok(forecast)
}

pub(super) fn print(goal: &Goal, plan: &Plan, hosts: &Hosts, forecast: &Forecast) {
    print_differences(goal, hosts);
    if plan.founds {
        table::item(format_args!("This founds a new cluster of {}.", hosts.names(&plan.added)));
    } else if !plan.added.is_empty() {
        table::item(format_args!("Joining the cluster: {}.", hosts.names(&plan.added)));
    }
    if !plan.leaving.is_empty() {
        table::item(format_args!("Leaving the cluster: {}.", hosts.names(&plan.leaving)));
    }
    if plan.changes_key {
        table::item("The cluster key changes.");
    }
    print_moves(&forecast.plans, hosts);
}

/// Shows the change from the active files, and whatever else a host has on disk.
fn print_differences(goal: &Goal, hosts: &Hosts) {
    let all = &hosts.survey.hosts;
    let active = [hosts.survey.own()].into_iter().chain(all.values()).find_map(|host| host.active.as_ref());
    let active = active.map(Files::without_temporary);
    if let Some(active) = active.as_ref().filter(|active| **active != goal.files) {
        table::say("Changes to the active configuration:");
        print_diff(active, &goal.files);
    }
    let mut edits: BTreeMap<Files, Vec<IpAddr>> = BTreeMap::new();
    for (node, host) in all {
        let files = host.on_disk.without_temporary();
        if !files.are_blank() && files != goal.files && Some(&files) != active.as_ref() {
            edits.entry(files).or_default().push(*node);
        }
    }
    for (files, nodes) in edits {
        let names = hosts.names(&nodes);
        let text = format!(
            "the files on {names} differ. They are replaced as follows, and kept in /var/lib/standin/{PREVIOUS}:"
        );
        table::labelled("Warning", Colour::Yellow, text);
        print_diff(&files, &goal.files);
    }
}

fn print_diff(before: &Files, after: &Files) {
    let [before, after] =
        [before, after].map(|files| files.at(Path::new("standin.toml")).collect::<BTreeMap<_, _>>());
    for path in before.keys().chain(after.keys()).collect::<BTreeSet<_>>().into_iter().rev() {
        let [old, new] = [&before, &after].map(|files| files.get(path).copied().unwrap_or_default());
        let (name, diff) = (
            path.to_string_lossy(),
            TextDiff::configure().timeout(Duration::from_secs(1)).diff_lines(old, new),
        );
        for line in
            diff.unified_diff().context_radius(2).header(&name, &name).to_string().lines().map(printable)
        {
            table::say(match line.chars().next() {
                Some('+') => paint(&line, Colour::Green),
                Some('-') => paint(&line, Colour::Red),
                _ => line,
            });
        }
    }
    table::say("");
}

/// A line of another host's, without what a terminal would interpret.
pub(super) fn printable(line: &str) -> String {
    line.replace(|letter: char| letter.is_control() && letter != '\t', "\u{fffd}")
}

fn print_moves(plans: &[Value], hosts: &Hosts) {
    let Some(moves) = plans.first().map(|plan| items(plan, "moves")) else { return };
    let name = |node: &Value| {
        node.as_str().and_then(|node| node.parse().ok()).map_or("no node".into(), |node| hosts.name(node))
    };
    // Only a host itself knows of the units that its daemon does not control yet.
    let stopped = plans.iter().flat_map(|plan| items(plan, "units_stopped"));
    let stopped = stopped.map(|one| (one["unit"].as_str().unwrap_or_default(), name(&one["node"])));
    for (unit, node) in BTreeSet::from_iter(stopped) {
        table::item(format_args!("Unit {unit} stops on {node}."));
    }
    for one in moves.iter().take(MOVES_SHOWN) {
        let (address, from, to) =
            (one["address"].as_str().unwrap_or_default(), name(&one["from"]), name(&one["to"]));
        table::item(match (one["new"] == true, one["removed"] == true) {
            (true, _) => format!("{address} is new, and goes to {to}."),
            (_, true) => format!("{address} is removed from {from}."),
            _ if one["waits_for"] == "resume" => {
                format!("{address} moves from {from} to {to} after `standin resume`.")
            }
            _ => format!("{address} moves from {from} to {to}."),
        });
    }
    match moves.len() {
        0 => table::say("No address moves."),
        count if count > MOVES_SHOWN => {
            table::say(format_args!("{} more addresses change.", count - MOVES_SHOWN));
        }
        _ => {}
    }
}

pub(super) fn describe(step: &Step, hosts: &Hosts) -> String {
    match step {
        Step::Install { node, reloads: true, what, .. } => {
            format!("{}: install {what}, and reload", hosts.name(*node))
        }
        Step::Install { node, what, .. } => format!("{}: install {what}", hosts.name(*node)),
        Step::Start { node, .. } => format!("{}: enable and start the daemon", hosts.name(*node)),
        Step::Stop(node) => format!("{}: stop and disable the daemon", hosts.name(*node)),
        Step::AwaitNodes(_) => "wait until the cluster has its new nodes".into(),
        Step::AwaitKey(_) => "wait until all nodes use the new key".into(),
    }
}
