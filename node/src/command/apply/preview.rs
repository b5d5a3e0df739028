//! What `standin apply` checks and shows before it asks.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use similar::TextDiff;

use standin_base::manual;

use super::copies::{Copies, Difference};
use super::extras::NOTIFY_SETTINGS;
use super::files::{Files, text_of};
use super::forecast::{Forecast, Move, Report, changed_checks};
use super::hosts::Hosts;
use super::plan::{Goal, Plan, Step};
use super::previous::PREVIOUS;
use super::protocol::{Findings, HostState, Request, Trial, Tried, release};
use super::script_store::SIZE_MAX;
use super::survey::Survey;
use crate::command::failure::{Failure, Outcome};
use crate::command::preflight::other_holders::Occupied;
use crate::command::table;
use crate::command::terminal::{Colour, confirm, paint};
use crate::os::instance;

/// The most moves that are listed.
const MOVES_SHOWN: usize = 20;

/// Each warning, and the hosts that have it.
pub(super) type Warnings = BTreeMap<String, Vec<IpAddr>>;

/// What the hosts have found in the files.
pub(super) struct Checked {
    pub(super) forecast: Forecast,
    pub(super) warnings: Warnings,
    /// The new addresses that a daemon would take from another machine.
    pub(super) occupied: Vec<Occupied>,
}

/// Checks the files on each host that is to load or start them, all at once. `runs_commands`: changed checks that are
/// commands run too.
pub(super) fn check(
    goal: &Goal,
    plan: &Plan,
    copies: &Copies,
    hosts: &mut Hosts,
    runs_commands: bool,
) -> Outcome<Checked> {
    // The host that has edited a script tries it too, since its daemon may not have noticed yet.
    let scripts: BTreeSet<String> =
        copies.extras.values().flat_map(|extras| extras.scripts.keys().cloned()).collect();
    let is_news = |node: &IpAddr| {
        hosts.survey.hosts.get(node).is_some_and(|host| match &host.active {
            Some(active) => active.without_temporary() != goal.files || !scripts.is_empty(),
            None => plan.steps.iter().any(|step| matches!(step, Step::Install { node: it, .. } | Step::Start { node: it, .. } if it == node)),
        })
    };
    let nodes: Vec<_> = goal.file.nodes.iter().copied().filter(is_news).collect();
    let config = goal.file.to_config();
    let loaded: BTreeSet<_> =
        hosts.survey.statuses().flat_map(|status| &status.addresses).map(|one| one.address).collect();
    let mut asked = Vec::new();
    for node in nodes {
        let host = &hosts.survey.hosts[&node];
        let extras = copies.extras.get(&node).cloned().unwrap_or_default();
        let changed = changed_checks(&config, host, &scripts);
        let commands = if runs_commands && host.runs() { changed.clone() } else { Vec::new() };
        let stays_stopped = !goal.starts_daemons && !host.runs();
        let trial = Trial { extras, commands, stays_stopped, loaded: loaded.clone() };
        hosts.session(node).send(&Request::Check {
            files: goal.files.clone(),
            with_moves: !plan.founds,
            trial,
        });
        asked.push((node, changed));
    }
    let mut errors = Vec::new();
    let mut restarts = BTreeSet::new();
    let mut reports = BTreeMap::new();
    let mut warnings = Warnings::new();
    let mut occupied = Vec::new();
    let mut older = BTreeMap::new();
    for (node, changed) in asked {
        let name = hosts.name(node);
        let failed = |why| Failure::refused(format!("{name}: {why}"));
        let found: Findings = match hosts.session(node).receive().map_err(failed)? {
            Ok(found) => found,
            Err(why) if is_too_old(goal, &hosts.survey, node) => {
                older.insert(node, why);
                continue;
            }
            Err(why) => return Err(failed(why)),
        };
        let is_started =
            plan.steps.iter().any(|step| matches!(step, Step::Start { node: it, .. } if *it == node));
        if is_started || hosts.survey.hosts[&node].runs() {
            occupied.extend(found.occupied.clone());
        }
        errors.extend(found.errors.iter().map(|error| format!("{name}: {error}")));
        found.warnings.iter().for_each(|warning| warnings.entry(warning.clone()).or_default().push(node));
        restarts.extend(found.restarts.clone());
        reports.insert(node, Report { findings: found, changed });
    }
    if let Some((node, reply)) = older.first_key_value() {
        let newer = if hosts.remote.is_some() { "this command" } else { "this host" };
        let older = hosts.names(older.keys());
        return Err(Failure::refused(upgrade_first(&older, newer, &hosts.name(*node), reply)));
    }
    errors.extend(restarts.iter().map(|change| {
        format!(
            "{change}, which this command does not do: see {}",
            manual::section("docs/guides/maintenance.md, Restart the daemons")
        )
    }));
    if !errors.is_empty() {
        return Err(Failure::config(errors.join("\n")));
    }
    Ok(Checked { forecast: Forecast::new(&config, &hosts.survey, &reports), warnings, occupied })
}

/// The refusal for the `older` hosts, with the first error of one of them: the cause may also be another, such as a full disk.
/// A host's `reply` has a line for each error.
fn upgrade_first(older: &str, newer: &str, example: &str, reply: &str) -> String {
    let first_error = reply.lines().next().unwrap_or_default();
    format!(
        "the release on {older} is older than {newer}'s, and does not accept the configuration: upgrade it first, \
         unless this error has another cause\n{example}: {first_error}"
    )
}

/// Whether a host's release explains why it has refused to check files that this program can parse. A host also refuses a
/// new `key-file` that names another file of its own.
fn is_too_old(goal: &Goal, survey: &Survey, node: IpAddr) -> bool {
    let host = &survey.hosts[&node];
    let present = host.on_disk.parse(&host.config_file).ok().and_then(|file| file.key_file);
    let is_known_key_file =
        goal.file.key_file == present || goal.file.key_file.as_deref() == Some(instance::key_file());
    host.release < release() && is_known_key_file
}

pub(super) fn print_warnings(warnings: &Warnings, hosts: &Hosts) {
    for (warning, nodes) in warnings {
        // Further lines are commands, which wrapping would break.
        let mut lines = warning.lines();
        table::labelled(
            "Warning",
            Colour::Yellow,
            format_args!("on {}: {}", hosts.names(nodes), printable(lines.next().unwrap_or_default())),
        );
        lines.for_each(|line| table::say(printable(line)));
    }
}

pub(super) fn print(goal: &Goal, plan: &Plan, copies: &Copies, hosts: &Hosts) {
    for (node, destination) in hosts.other_destinations() {
        table::item(format_args!("{} is reached by `ssh {destination}`.", hosts.name(node)));
    }
    print_differences(goal, hosts);
    print_copies(copies, hosts);
    if plan.founds {
        let verb = if goal.starts_daemons { "founds" } else { "prepares" };
        table::item(format_args!("This {verb} a new cluster of {}.", hosts.names(&plan.added)));
    } else if !plan.added.is_empty() {
        table::item(format_args!("Joining the cluster: {}.", hosts.names(&plan.added)));
    }
    if !plan.leaving.is_empty() {
        table::item(format_args!("Leaving the cluster: {}.", hosts.names(&plan.leaving)));
    }
    if plan.changes_key {
        table::item("The cluster key changes.");
    } else if !plan.losing_key.is_empty() {
        table::item(format_args!(
            "The key file is replaced by the cluster's on {}.",
            hosts.names(&plan.losing_key)
        ));
    }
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
    let mut edits: BTreeMap<_, Vec<IpAddr>> = BTreeMap::new();
    for (node, host) in all {
        let files = host.on_disk.without_temporary();
        if !files.are_blank() && files != goal.files && Some(&files) != active.as_ref() {
            edits.entry((files, host.operator().state_directory())).or_default().push(*node);
        }
    }
    print_newer(goal, hosts);
    for ((files, directory), nodes) in edits {
        let names = hosts.names(&nodes);
        let text = format!(
            "the files on {names} differ. They are replaced as follows, and kept in {directory}/{PREVIOUS}:"
        );
        table::labelled("Warning", Colour::Yellow, text);
        print_diff(&files, &goal.files);
    }
}

/// A host that was skipped would undo what it has missed.
fn print_newer(goal: &Goal, hosts: &Hosts) {
    let own = hosts.survey.own();
    if own.on_disk.without_temporary() != goal.files {
        return;
    }
    let mut newer = Vec::new();
    for (node, host) in &hosts.survey.hosts {
        // An editor's temporary file changes the directory too, so that counts only if the names differ.
        let have_same_names = host.on_disk.fragments.keys().eq(own.on_disk.fragments.keys());
        let time = |it: &HostState| {
            if have_same_names { it.modified } else { it.modified.max(it.directory_modified) }
        };
        let files = host.on_disk.without_temporary();
        // A copy is younger than its original, although nobody has changed it.
        let is_copy = own.active.as_ref().is_some_and(|active| active.without_temporary() == files);
        if !files.are_blank() && files != goal.files && !is_copy && time(host) > time(own) {
            newer.push(node);
        }
    }
    if let Some(&&first) = newer.first() {
        let text = format!(
            "{} has newer files than {}. To keep those, run {apply} instead.",
            hosts.names(newer),
            hosts.survey.own_name(),
            apply = hosts.command_on(first, "apply")
        );
        table::labelled("Warning", Colour::Yellow, text);
    }
}

/// Shows what becomes of bytes, modes and scripts.
pub(super) fn print_copies(copies: &Copies, hosts: &Hosts) {
    let warn = |text: String| table::labelled("Warning", Colour::Yellow, printable(&text));
    let item = |text: String| table::item(printable(&text));
    let shown =
        |name: &str| if name == "." { "the configuration's directory".to_owned() } else { name.into() };
    for (difference, nodes) in &copies.differences {
        let on = hosts.names(nodes);
        match difference {
            Difference::Encoding { name } => item(format!("The encoding of {name} changes on {on}.")),
            Difference::Mode { name, from, to } => {
                item(format!("The mode of {} changes from {from:o} to {to:o} on {on}.", shown(name)));
            }
            Difference::NewScript { name } if name == NOTIFY_SETTINGS => {
                item(format!("{name} is copied to {on}."));
            }
            Difference::LaterScript { name, theirs, ours } => {
                warn(format!(
                    "{name} is newer on {on}, and is kept. To spread it, run {}. To replace it as follows, add \
                     `--replace-script {name}`:",
                    hosts.command_on(nodes[0], "apply")
                ));
                theirs.iter().for_each(|theirs| print_script_diff(name, theirs, ours));
            }
            Difference::NewScript { name } => item(format!("The script {name} is copied to {on}.")),
            Difference::ReplacedScript { name, before, after } => {
                item(format!("The script {name} is replaced on {on}:"));
                print_script_diff(name, before, after);
            }
            Difference::KeptScript { name, theirs, ours } => {
                let advice = match theirs {
                    Some(_) => format!("To replace it as follows, add `--replace-script {name}`:"),
                    None => "It is a link there, or too large: to replace it, copy over it.".into(),
                };
                warn(format!("{name} differs on {on}, perhaps on purpose, and is kept. {advice}"));
                theirs.iter().for_each(|theirs| print_script_diff(name, theirs, ours));
            }
            Difference::UncopiedScript { name } => warn(format!(
                "{name} is missing on {on}, and is not copied (expected a regular file of at most {} MiB on {}).",
                SIZE_MAX >> 20,
                hosts.survey.own_name()
            )),
            Difference::KeptMode { name, mode, wanted } => item(format!(
                "Note: {} keeps the mode {mode:o} on {on}. If you want {wanted:o}, run `chmod` there.",
                shown(name)
            )),
        }
    }
}

/// Asks about each script that may differ on purpose, and returns those that are to be replaced.
pub(super) fn ask_for_replacements(copies: &Copies, hosts: &Hosts) -> Vec<String> {
    let is_confirmed = |script: &&String| {
        let mut differing = Vec::new();
        for (difference, nodes) in &copies.differences {
            if let Difference::KeptScript { name, theirs: Some(theirs), ours } = difference
                && name == *script
            {
                table::item(printable(&format!(
                    "{name} differs on {}, perhaps on purpose:",
                    hosts.names(nodes)
                )));
                print_script_diff(name, theirs, ours);
                differing.extend(nodes);
            }
        }
        !differing.is_empty()
            && confirm(&format!("Replace it on {}?", hosts.names(differing)), "kept").is_ok()
    };
    copies.kept().into_keys().filter(is_confirmed).cloned().collect()
}

fn print_script_diff(name: &str, before: &[u8], after: &[u8]) {
    if name == NOTIFY_SETTINGS {
        table::say("(its contents are not shown, because they may include a token)");
    } else if before.contains(&0) || after.contains(&0) {
        table::say("(a binary file)");
    } else {
        print_text_diff(name, &text_of(before), &text_of(after));
    }
    table::say("");
}

fn print_text_diff(name: &str, old: &str, new: &str) {
    let diff = TextDiff::configure().timeout(Duration::from_secs(1)).diff_lines(old, new);
    for line in diff.unified_diff().context_radius(2).header(name, name).to_string().lines().map(printable) {
        table::say(match line.chars().next() {
            Some('+') => paint(&line, Colour::Green),
            Some('-') => paint(&line, Colour::Red),
            _ => line,
        });
    }
}

fn print_diff(before: &Files, after: &Files) {
    let [before, after] =
        [before, after].map(|files| files.at(Path::new("standin.toml")).collect::<BTreeMap<_, _>>());
    for path in before.keys().chain(after.keys()).collect::<BTreeSet<_>>().into_iter().rev() {
        let [old, new] = [&before, &after].map(|files| files.get(path).copied().unwrap_or_default());
        print_text_diff(&path.to_string_lossy(), old, new);
    }
    table::say("");
}

/// A line of another host's, without what a terminal would interpret.
pub(super) fn printable(line: &str) -> String {
    line.replace(|letter: char| letter.is_control() && letter != '\t', "\u{fffd}")
}

pub(super) fn print_forecast(forecast: &Forecast, hosts: &Hosts) {
    let name = |node: Option<IpAddr>| node.map_or("no node".into(), |node| hosts.name(node));
    for (check, nodes) in &forecast.untried {
        table::item(format_args!(
            "Not tried: check {check} on {}. It is assumed to pass.",
            hosts.names(nodes)
        ));
    }
    for (node, Tried { name, failure, .. }) in &forecast.failing_holders {
        let why = failure
            .clone()
            .unwrap_or_else(|| format!("{} says why", hosts.command_on(*node, "check --run-checks")));
        let text = format!("on {}: check {name}: fails on the holder: {why}", hosts.name(*node));
        table::labelled("Warning", Colour::Yellow, printable(&text));
    }
    let Some(moves) = &forecast.moves else { return };
    for (node, unit) in &forecast.stopping {
        table::item(format_args!("Unit {unit} stops on {}.", hosts.name(*node)));
    }
    for Move { address, from, to, waits_for_resume } in moves.iter().take(MOVES_SHOWN) {
        let wait =
            if *waits_for_resume { format!(" after {}", instance::command("resume")) } else { String::new() };
        table::item(match (*from, *to) {
            (None, to) => format!("{address} is new, and goes to {}.", name(to.flatten())),
            (Some(from), None) => format!("{address} is removed from {}.", name(from)),
            (Some(from), Some(to)) => format!("{address} moves from {} to {}{wait}.", name(from), name(to)),
        });
    }
    match moves.len() {
        0 if forecast.lost_to_checks.is_none() => table::say("No address moves."),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_to_upgrade_has_one_error_of_one_host() {
        let text = upgrade_first("b and c", "this host", "b", "No space left on device\nanother error");
        assert!(
            text.contains("upgrade it first") && text.ends_with("\nb: No space left on device"),
            "{text}"
        );
    }
}
