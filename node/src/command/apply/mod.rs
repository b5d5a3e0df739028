//! `standin apply`: changes the whole cluster from one host, over the operator's own ssh. The daemons take no part in that
//! beyond an ordinary reload.
//!
//! The *local* node defines the cluster, and has the scripts and the record of an unfinished run. With `--host` it is the node
//! that the flag names, and the command itself runs on a machine that stores only its logins.
//!
//! | module | job |
//! |---|---|
//! | `hosts`, `destinations`, `session`, `protocol`, `sealing` | logging in, and talking to each host |
//! | `files`, `extras` | a configuration's text; its bytes, modes and scripts |
//! | `checkout` | what differs for a file that is deployed with `--host` |
//! | `host`, `trial`, `disk`, `script_store`, `staging`, `previous` | the other end, which runs as root |
//! | `survey`, `copies`, `versions`, `plan`, `forecast` | what the hosts have, and the steps and moves that follow from it; all pure |
//! | `preview`, `execute` | showing the steps, and taking them |
//! | `undo` | the earlier files that `--undo` applies |
//! | `beacons` | whether a pair that has been set up can fail over |

mod beacons;
mod checkout;
mod copies;
mod destinations;
mod disk;
mod execute;
mod extras;
mod files;
mod forecast;
mod host;
mod hosts;
mod plan;
mod preview;
mod previous;
mod protocol;
mod script_store;
mod sealing;
mod session;
mod staging;
mod survey;
mod trial;
mod undo;
mod versions;

use std::collections::BTreeMap;
use std::io::{self, IsTerminal as _};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_cluster::{Level, Status};

use self::copies::Copies;
use self::execute::Execution;
use self::extras::{Extras, NOTIFY_SETTINGS, own_directory};
use self::files::Files;
use self::forecast::Forecast;
pub(crate) use self::host::serve;
use self::hosts::{Hosts, Local};
use self::plan::{Goal, Plan, Step};
use self::preview::Checked;
use self::protocol::{Request, Scripts};
use super::failure::{Failure, Outcome, well_if};
use super::preflight::other_holders;
use super::remote::Destination;
use super::{table, terminal};
use crate::config::ClusterFile;
use crate::config::words::joined;
use crate::os::instance::{self, Instance};
use crate::os::privileges;

/// How long the cluster may take to become healthy before its verdict is shown.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);
/// The same while an address has another holder. The daemons report one for up to ten seconds after it has gone.
const DUPLICATE_TIMEOUT: Duration = Duration::from_secs(12);

/// Check, copy and load the configuration on all hosts, over ssh
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # From your own machine, with a file that is kept in git
  standin --host admin@web1 apply repo/standin.toml
  # After editing /etc/standin/standin.toml on this host
  standin apply
  # Go back to the files from before the last change
  standin apply --undo
  # After replacing a dead host in `nodes`
  standin apply --remove 10.0.0.3 --ssh web4=admin@web4.example.com
  # Replace the cluster key
  standin apply --rotate-key")]
pub(crate) struct Apply {
    /// The file, with the `standin.d` beside it. With `--host`, it is on this machine [default: the one that the daemon uses]
    file: Option<PathBuf>,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    /// Only check, and show the steps
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Also run new and changed checks that are commands before the preview. Otherwise they run after the confirmation
    #[arg(long)]
    run_checks: bool,
    /// Replace the cluster key by a new one
    #[arg(long)]
    rotate_key: bool,
    /// Restore the configuration and scripts from before the last run that changed them. A second undo redoes that run
    #[arg(long, conflicts_with_all = ["file", "rotate_key"])]
    undo: bool,
    /// Log in to a node at this ssh destination, now and later [default: its name if ssh has an entry for that, else its address]
    #[arg(long, value_name = "NODE=DESTINATION", value_parser = |text: &str| pair(text, parse_destination))]
    ssh: Vec<(String, String)>,
    /// Log in as this user where `--ssh` is not given [default: the user in `--host`, if any]
    #[arg(long, value_name = "NAME", value_parser = parse_destination)]
    user: Option<String>,
    /// Set a new witness up as a named instance. Existing instances are found by their port
    #[arg(long, value_name = "NODE=NAME", value_parser = |text: &str| pair(text, |name| Instance::parse(name).map(|_| name.into())))]
    witness_instance: Vec<(String, String)>,
    /// Leave out a host that cannot be reached and stays in `nodes`
    #[arg(long, value_name = "NODE")]
    skip: Vec<String>,
    /// Remove a host that is no longer in `nodes` without logging in to it
    #[arg(long, value_name = "NODE")]
    remove: Vec<String>,
    /// Replace this script on the hosts where it differs, even if they have a later version
    #[arg(long, value_name = "PATH")]
    replace_script: Vec<String>,
    /// Copy the files, key and scripts of a new cluster, but start no daemon. Another program may still serve the addresses. A majority of the hosts can then found the cluster
    #[arg(long)]
    no_start: bool,
    /// Apply even if that leaves an address unserved, or takes one from another machine
    #[arg(long)]
    force: bool,
}

fn parse_destination(text: &str) -> Result<String, &'static str> {
    Destination::parse(text).map(String::from)
}

fn pair<E: ToString>(
    text: &str,
    parse: impl Fn(&str) -> Result<String, E>,
) -> Result<(String, String), String> {
    let (node, value) = text.split_once('=').ok_or("expected a node's name or address, `=` and a value")?;
    Ok((node.into(), parse(value).map_err(|error| error.to_string())?))
}

/// `remote` is the destination of `--host`. `has_other_flags`: `--json` or `--socket` was given.
pub(crate) fn apply(arguments: &Apply, remote: Option<&Destination>, has_other_flags: bool) -> Outcome {
    if has_other_flags {
        return Err(Failure::usage(format!(
            "{} takes neither `--json` nor `--socket`",
            instance::command("apply")
        )));
    }
    privileges::forbid_core_dumps();
    let printable = |Failure { status, what }| Failure {
        status,
        what: joined(what.lines().map(preview::printable), "\n"),
    };
    let unchanged =
        |failure: Failure| printable(Failure { what: failure.what + "\nNothing was changed.", ..failure });
    let gathered = if arguments.undo { undo::gather(arguments, remote) } else { gather(arguments, remote) };
    let (goal, copies, mut hosts) = gathered.map_err(unchanged)?;
    let plan = plan::plan(&goal, &hosts.survey).map_err(Failure::refused).map_err(unchanged)?;
    let mut level = None;
    let mut without_beacons = None;
    if plan.steps.is_empty() {
        preview::print_copies(&copies, &hosts);
        if !arguments.dry_run {
            execute::record_scripts(&copies, &mut hosts)
                .and_then(|()| execute::finish(&mut hosts, &plan, false))
                .map_err(Failure::refused)
                .map_err(printable)?;
            without_beacons = beacons::find_problem(&goal, &mut hosts);
        }
        if copies.kept().is_empty() {
            table::item(format_args!("Nothing to do on {}.", hosts.names(hosts.survey.hosts.keys())));
        }
    } else if let Some(forecast) = review(arguments, &goal, &plan, &copies, &mut hosts).map_err(unchanged)? {
        let is_forced = arguments.force;
        Execution {
            goal: &goal,
            plan: &plan,
            forecast: &forecast,
            hosts: &mut hosts,
            copies: &copies,
            is_forced,
        }
        .run()
        .map_err(printable)?;
        table::say("Done.");
        without_beacons = beacons::find_problem(&goal, &mut hosts);
        level = print_verdict(&goal, &mut hosts);
        if plan.founds {
            hosts.remember_for_new_cluster();
        }
    }
    print_left_out(&goal, &plan, &hosts);
    for (name, nodes) in copies.kept() {
        table::item(preview::printable(&format!("{name} still differs on {}.", hosts.names(&nodes))));
    }
    if let Some(problem) = without_beacons {
        return Err(printable(Failure::refused(problem)));
    }
    Ok(well_if(level != Some(Level::Outage)))
}

/// Reads the configuration, and logs in to the hosts.
fn gather(arguments: &Apply, remote: Option<&Destination>) -> Outcome<(Goal, Copies, Hosts)> {
    // Only the node knows the routing tables that a file names.
    let node = remote.map(|destination| Local::open(Some(destination))).transpose()?;
    let given = arguments.file.as_deref().map(|path| {
        crate::config::read(path)?;
        Files::read(path).map(|files| (path.to_owned(), Extras::read_draft(&files, path), files))
    });
    let mut given = given.transpose().map_err(Failure::config)?;
    let local = node.map_or_else(|| Local::open(None), Ok)?;
    let own = &local.state;
    if remote.is_none() {
        given.take_if(|(path, ..)| {
            path.canonicalize().is_ok_and(|path| own.config_file.canonicalize().is_ok_and(|own| own == path))
        });
    }

    let is_checkout = remote.is_some() && given.is_some();
    let (path, mut extras, files) =
        given.unwrap_or_else(|| (own.config_file.clone(), own.extras.clone(), own.on_disk.clone()));
    let invalid = |why| match remote {
        Some(destination) if !is_checkout => Failure::config(format!("{destination}: {why}")),
        _ => Failure::config(why),
    };
    extras.check_encoding(&path).map_err(invalid)?;
    if is_checkout {
        extras.access.clear();
    }
    let extras = extras.in_directory_of(&own.extras);
    let files = files.without_temporary();
    let file = files.parse(&path).map_err(invalid)?;

    let mut hosts = Hosts::open(arguments, &file, local)?;
    refuse_unsafe_files(&files, &hosts)?;
    let local = hosts.survey.local;
    let scripts = read_scripts(&file, local, &mut hosts).map_err(Failure::refused)?;
    refuse_unknown_scripts(arguments, scripts.get(&local), hosts.survey.own_name())?;
    if is_checkout {
        checkout::refuse_other_scripts(&path, &script_paths(&file), scripts.get(&local), &mut hosts)?;
    }
    warn_of_unresolved_paths(&file, scripts.get(&local), &mut hosts);

    let decide = |forced: &[String]| Copies::new((&files, &extras), &hosts.survey, &scripts, forced);
    let mut forced = arguments.replace_script.clone();
    if !arguments.yes && !arguments.dry_run && io::stdin().is_terminal() {
        forced.extend(preview::ask_for_replacements(&decide(&forced), &hosts));
    }
    let mut copies = decide(&forced);
    if is_checkout {
        checkout::make_new_files_private(&files, &hosts.survey, &mut copies);
    }
    let goal = Goal {
        files,
        file,
        rotates_key: arguments.rotate_key,
        starts_daemons: !arguments.no_start,
        fresh_key: hosts.fresh_key,
        outdated: copies.outdated(),
    };
    Ok((goal, copies, hosts))
}

/// Fails before any host tries a command that another user could have written. The hosts' trials examine new commands.
fn refuse_unsafe_files(files: &Files, hosts: &Hosts) -> Outcome<()> {
    let mut errors = Vec::new();
    for (node, host) in &hosts.survey.hosts {
        let keeps_commands = host.on_disk.without_temporary() == *files;
        let commands = if keeps_commands { &host.unsafe_commands[..] } else { &[] };
        errors.extend(
            host.unsafe_files.iter().chain(commands).map(|why| format!("{}: {why}", hosts.name(*node))),
        );
    }
    errors.is_empty().ok_or_else(|| Failure::config(errors.join("\n")))
}

/// Fails unless each `--replace-script` is among the `scripts` of the host from which they are copied.
fn refuse_unknown_scripts(arguments: &Apply, scripts: Option<&Scripts>, host: &str) -> Outcome<()> {
    let is_found = |path: &str| scripts.is_some_and(|scripts| scripts.found.contains_key(path));
    if let Some(unknown) = arguments.replace_script.iter().find(|path| !is_found(path)) {
        let expected = format!("the absolute path of a script on {host} that the configuration names");
        return Err(Failure::usage(format!("--replace-script {unknown}: expected {expected}")));
    }
    Ok(())
}

/// Warns of each path that only a shell could resolve, and that is therefore not copied.
fn warn_of_unresolved_paths(file: &ClusterFile, own: Option<&Scripts>, hosts: &mut Hosts) {
    let local = hosts.survey.local;
    // A lost connection shows at the next request.
    let exists = |path: &str| {
        own.is_some_and(|own| own.found.contains_key(path))
            || hosts.ask(local, &Request::IsFile(path.into())).unwrap_or(true)
    };
    for path in file.unresolved_paths(own_directory(), exists) {
        let text = format!(
            "{path} is not copied (expected a path of only letters, digits and `/._-+`): rename it, or copy it yourself."
        );
        table::labelled("Warning", terminal::Colour::Yellow, preview::printable(&text));
    }
}

/// Each node's copies of the scripts that the file names and the `source` has.
fn read_scripts(
    file: &ClusterFile,
    source: IpAddr,
    hosts: &mut Hosts,
) -> Result<BTreeMap<IpAddr, Scripts>, String> {
    let mut all = BTreeMap::new();
    // Beside an instance, `/etc/standin` has the scripts of another cluster.
    let takes_part = |node: &IpAddr| hosts.survey.hosts.get(node).is_some_and(|host| !host.is_instance);
    if !takes_part(&source) {
        return Ok(all);
    }
    let others: Vec<_> =
        file.nodes.iter().copied().filter(|node| *node != source && takes_part(node)).collect();
    let own: Scripts = hosts.ask(source, &Request::ReadScripts(script_paths(file)))?;
    for node in others {
        let paths = own.found.keys().map(|path| (path.clone(), true)).collect();
        all.insert(node, hosts.ask(node, &Request::ReadScripts(paths))?);
    }
    all.insert(source, own);
    Ok(all)
}

/// The paths that the file names and that may be scripts, each with whether it is known to be one.
fn script_paths(file: &ClusterFile) -> BTreeMap<String, bool> {
    let mut paths = file.named_paths(own_directory());
    // A hook may read it like a script, but it has a token, and another server's ID on each host.
    paths.retain(|path, _| Path::new(path) != Path::new("/etc/standin/hetzner"));
    // A command may name the key, which must not travel like a script.
    paths.retain(|path, _| Some(Path::new(path)) != file.key_file.as_deref());
    let notifies = file.named_paths(Path::new("/")).keys().any(|path| path.ends_with("lib/standin/notify"));
    if notifies {
        paths.insert(NOTIFY_SETTINGS.into(), true);
    }
    paths
}

/// Fails if the change would cost an address, or take one from another machine.
fn guard(arguments: &Apply, plan: &Plan, Checked { forecast, occupied, .. }: &Checked) -> Outcome<()> {
    if arguments.force {
        return Ok(());
    }
    if !occupied.is_empty() {
        return Err(Failure::config(other_holders::refusals(occupied).join("\n")));
    }
    if let Some((address, checks)) = &forecast.lost_to_checks {
        return Err(Failure::config(format!(
            "no node could serve {address} afterwards, because of the check {}: correct that, or add `--force`",
            joined(checks, " or ")
        )));
    }
    match forecast.lost {
        // The forecast knows nothing of the nodes that join.
        Some(address) if plan.added.is_empty() => Err(Failure::refused(format!(
            "no node could serve {address} afterwards: undrain or repair one first, or add `--force`"
        ))),
        _ => Ok(()),
    }
}

/// Checks and shows the plan. Returns none if it is not to be carried out.
fn review(
    arguments: &Apply,
    goal: &Goal,
    plan: &Plan,
    copies: &Copies,
    hosts: &mut Hosts,
) -> Outcome<Option<Forecast>> {
    // A command may have side effects, so it needs consent.
    let runs_commands = arguments.yes || arguments.run_checks;
    let first = preview::check(goal, plan, copies, hosts, runs_commands)?;
    preview::print_warnings(&first.warnings, hosts);
    preview::print(goal, plan, copies, hosts);
    preview::print_forecast(&first.forecast, hosts);
    let has_commands_left = !runs_commands
        && first.forecast.untried.values().flatten().any(|node| hosts.survey.hosts[node].runs());
    if has_commands_left {
        table::item(
            "Commands are tried after the confirmation, before anything changes; or now with `--run-checks`.",
        );
    }
    guard(arguments, plan, &first)?;
    if !arguments.yes {
        table::say("\nSteps:");
        for (at, step) in plan.steps.iter().enumerate() {
            table::sentence(format_args!("{:3}. {}", at + 1, preview::describe(step, hosts)));
        }
    }
    if arguments.dry_run {
        return Ok(None);
    }
    table::say("");
    if !arguments.yes {
        terminal::confirm("Apply this?", "not applied")?;
    }
    if !has_commands_left {
        return Ok(Some(first.forecast));
    }
    let mut second = preview::check(goal, plan, copies, hosts, true)?;
    second.warnings.retain(|warning, _| !first.warnings.contains_key(warning));
    preview::print_warnings(&second.warnings, hosts);
    guard(arguments, plan, &second)?;
    if second.forecast.moves != first.forecast.moves {
        preview::print_forecast(&second.forecast, hosts);
        terminal::confirm("The checks have changed the moves. Apply this?", "not applied")?;
    }
    Ok(Some(second.forecast))
}

/// Returns none if no daemon answers.
fn print_verdict(goal: &Goal, hosts: &mut Hosts) -> Option<Level> {
    let mut nodes: Vec<_> =
        goal.file.nodes.iter().copied().filter(|node| hosts.sessions.contains_key(node)).collect();
    nodes.sort_by_key(|node| *node != hosts.survey.local);
    let start = Instant::now();
    while let Some(status) =
        nodes.iter().find_map(|node| hosts.session(*node).ask::<Option<Status>>(&Request::Status).ok()?)
    {
        let level = status.level();
        let is_settled = matches!(level, Level::Healthy | Level::Maintenance);
        if is_settled || start.elapsed() >= settle_timeout(&status) {
            super::status::print_verdict(&status);
            if !is_settled {
                table::say(format!("{} shows more.", instance::command("status")));
            }
            return Some(level);
        }
        sleep(Duration::from_millis(100));
    }
    None
}

fn settle_timeout(status: &Status) -> Duration {
    if status.duplicates().next().is_some() { DUPLICATE_TIMEOUT } else { SETTLE_TIMEOUT }
}

/// What remains for the operator to do.
fn print_left_out(goal: &Goal, plan: &Plan, hosts: &Hosts) {
    for node in goal.file.nodes.iter().chain(&plan.leaving) {
        let is_started =
            plan.steps.iter().any(|step| matches!(step, Step::Start { node: it, .. } if it == node));
        let advice = match (hosts.survey.hosts.get(node), plan.leaving.contains(node)) {
            (None, true) => "is not stopped: disable Standin there before you connect it again".to_owned(),
            (None, false) => format!("is skipped: run {} again when it is back", instance::command("apply")),
            (Some(host), false) if !host.runs() && !is_started => {
                "has a stopped daemon, which stays stopped".to_owned()
            }
            (Some(_), _) => continue,
        };
        table::item(format_args!("Note: {} {advice}.", hosts.name(*node)));
    }
}

#[cfg(test)]
mod tests {
    use standin_cluster::{NodeStatus, Warning};

    use super::*;

    #[test]
    fn the_verdict_waits_longer_for_a_duplicate() {
        let mut status = Status::default();
        assert_eq!(settle_timeout(&status), SETTLE_TIMEOUT);

        status.warnings.push(Warning::OtherHolder {
            address: [192, 0, 2, 10].into(),
            mac: "02:00:00:00:00:01".into(),
            node: NodeStatus::new(0, [10, 0, 0, 1].into()).name(),
        });
        assert_eq!(settle_timeout(&status), DUPLICATE_TIMEOUT);
    }
}
