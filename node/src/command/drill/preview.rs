//! What a drill is about to do, for the operator to confirm.

use std::collections::BTreeSet;
use std::net::IpAddr;

use standin_cluster::{Config, Status, Warning};

use super::plan::{Plan, Round, Verdict};
use super::{Drill, Output};
use crate::command::nodes;
use crate::command::remote::Destination;
use crate::config::words::joined;
use crate::os::instance;

/// So much of a command is enough to recognise it.
const COMMAND_SHOWN: usize = 50;

pub(super) fn print(plan: &Plan, arguments: &Drill, host: Option<&Destination>, output: Output) {
    let status = &plan.before;
    let file = status.config_file.as_deref().unwrap_or_default();
    let config = plan.config.as_ref();
    output.say("The drill makes these moves, one at a time:");
    for round in &plan.rounds {
        print_round(status, round, config, output);
    }
    output.say("");
    if let Some(Config { hooks, .. }) = config {
        for (name, command) in [("address-down", &hooks.address_down), ("address-up", &hooks.address_up)] {
            command
                .iter()
                .for_each(|it| output.say(format_args!("Each move runs the hook {name}: {}", brief(it))));
        }
    }
    if config.is_none() {
        output.say(format_args!("Hooks and claims are not listed, because {file} cannot be used."));
    } else if status
        .warnings
        .iter()
        .any(|one| matches!(one, Warning::NotReloaded { .. } | Warning::ConfigDiffers { .. }))
    {
        output.say(format_args!(
            "The hooks and claims are those of {file}, which not all daemons have loaded."
        ));
    }
    output.say("Each move breaks the connections to its address.");
    output.say(match arguments.test {
        Some(_) => format!(
            "The test must pass within {} on each host. On a broken one, clients may get no service for that long, or until its \
             service or claim has timed out.",
            humantime::format_duration(arguments.timeout)
        ),
        None => "No client will be asked, because there is no `--test`.".into(),
    });
    let doubt = arguments.test.as_ref().and_then(|test| plan.doubt_about(test));
    doubt.iter().for_each(|doubt| output.say(format_args!("Warning: {doubt}")));
    output.say("Meanwhile all addresses are pinned. If the drill is killed, remove its pins:");
    // A command must stay on one line, however long.
    let command = match host {
        Some(host) => format!("  standin --host {host} {}", plan.cleanup_arguments()),
        None => format!("  sudo {}", plan.cleanup_command()),
    };
    if output == Output::BesideJson {
        output.say(command);
    } else {
        crate::command::table::say(command);
    }
    if let [round] = &plan.rounds[..] {
        let home = super::report::label(status, round.home);
        let command = instance::command(format_args!("move {} {home}", round.tested[0]));
        output.say(format_args!("Before that, {command} returns the address."));
    } else {
        output.say(format!(
            "Before that, {} returns an address to its first holder.",
            instance::command("move")
        ));
    }
    output.say("");
}

fn print_round(status: &Status, round: &Round, config: Option<&Config>, output: Output) {
    let label = |node| super::report::label(status, node);
    let stops = joined([round.home].into_iter().chain(round.targets()).map(label), " -> ");
    let stops = if round.has_moves() { stops } else { "no move".into() };
    output.say(format_args!("  {}: {stops}", joined(&round.addresses, ", ")));
    for row in &round.rows {
        let why = match &row.verdict {
            Verdict::Failed(fault) => &fault.why,
            Verdict::NotTested { why } => why,
            Verdict::Planned | Verdict::Passed { .. } => continue,
        };
        output.say(format_args!("    node {} is not tried: {why}", nodes::name(status, row.node)));
    }
    if !round.has_moves() {
        return;
    }
    for node in round.targets().filter(|node| status.has_failed_drill(*node, round.tested[0])) {
        output.say(format_args!(
            "    node {} has failed an earlier drill, and is tried again",
            nodes::name(status, node)
        ));
    }
    let services =
        round.addresses.iter().filter_map(|one| status.address(*one)).flat_map(|one| &one.services);
    let units: BTreeSet<_> = services.filter(|it| !it.is_check).map(|it| &it.name).collect();
    if !units.is_empty() {
        output.say(format_args!("    stops and starts {}", joined(units, ", ")));
    }
    let commands = config.into_iter().flat_map(|config| commands(config, &round.addresses));
    for (kind, command) in commands.collect::<BTreeSet<_>>() {
        output.say(format_args!("    runs the {kind}: {command}"));
    }
}

/// The claims and the own hooks of these addresses.
fn commands(config: &Config, addresses: &[IpAddr]) -> Vec<(&'static str, String)> {
    let hooks = &config.hooks;
    let own = [
        ("hook address-down", &hooks.own_down),
        ("hook address-up", &hooks.own_up),
        ("hook on-state", &hooks.on_state),
    ];
    let mut all = Vec::new();
    for one in config.addresses.iter().filter(|one| addresses.binary_search(&one.address).is_ok()) {
        all.extend(one.claim.iter().map(|claim| ("claim", brief(&claim.words.join(" ")))));
        all.extend(
            own.iter().filter_map(|(kind, commands)| Some((*kind, brief(commands.get(&one.address)?)))),
        );
    }
    all
}

/// The beginning of a command, on one line.
fn brief(command: &str) -> String {
    let line = joined(command.split_whitespace(), " ");
    match line.char_indices().nth(COMMAND_SHOWN) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}
