//! `standin apply`: changes the whole cluster from one host, over the operator's own ssh. The daemons take no part in that
//! beyond an ordinary reload.
//!
//! | module | job |
//! |---|---|
//! | `hosts`, `session`, `protocol` | logging in, and talking to each host |
//! | `host`, `disk` | the other end, which runs as root |
//! | `survey`, `plan` | what the hosts have, and the steps that follow from it; both pure |
//! | `preview`, `execute` | showing the steps, and taking them |

mod disk;
mod execute;
mod files;
mod host;
mod hosts;
mod plan;
mod preview;
mod protocol;
mod session;
mod survey;

use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_core::cluster::Status;

use self::execute::Execution;
use self::files::Files;
pub(crate) use self::host::serve;
use self::hosts::{Hosts, Local};
use self::plan::{Goal, Plan, Step};
use self::preview::Forecast;
use self::protocol::Request;
use self::session::parse_destination;
use super::failure::{Failure, Outcome, well_if};
use super::verdict::{self, Level};
use super::{table, terminal};
use crate::config::words::joined;
use crate::os::instance::Instance;
use crate::os::privileges;
use crate::runtime::cluster_key::key_file;

/// How long the cluster may take to become healthy before its verdict is shown.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Check, copy and load the configuration on all hosts, over ssh
///
/// It shows the changes and asks first. It sets up new hosts, adds and removes nodes in the safe order, and calls sudo where
/// needed. If it is interrupted, the same command continues.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # After editing /etc/standin/standin.toml on this host
  standin apply
  # After replacing a dead host in `nodes`
  standin apply --remove 10.0.0.3 --ssh web4=admin@web4.example.com
  # Replace the cluster key
  standin apply --rotate-key")]
pub(crate) struct Apply {
    /// The file, with the `standin.d` beside it [default: the one that the daemon uses]
    file: Option<PathBuf>,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    /// Only check, and show the steps
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Replace the cluster key by a new one
    #[arg(long)]
    rotate_key: bool,
    /// Log in to a node at this ssh destination [default: its address]
    #[arg(long, value_name = "NODE=DESTINATION", value_parser = |text: &str| pair(text, parse_destination))]
    ssh: Vec<(String, String)>,
    /// Log in as this user where `--ssh` is not given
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
    /// Apply even if that leaves an address unserved
    #[arg(long)]
    force: bool,
}

fn pair<E: ToString>(
    text: &str,
    parse: impl Fn(&str) -> Result<String, E>,
) -> Result<(String, String), String> {
    let (node, value) = text.split_once('=').ok_or("expected a node's name or address, `=` and a value")?;
    Ok((node.into(), parse(value).map_err(|error| error.to_string())?))
}

/// `has_other_flags`: `--json` or `--socket` was given.
pub(crate) fn apply(arguments: &Apply, has_other_flags: bool) -> Outcome {
    if has_other_flags {
        return Err(Failure::usage("`standin apply` takes neither `--json` nor `--socket`"));
    }
    privileges::forbid_core_dumps();
    let printable = |Failure { status, what }| Failure {
        status,
        what: joined(what.lines().map(preview::printable), "\n"),
    };
    let unchanged =
        |failure: Failure| printable(Failure { what: failure.what + "\nNothing was changed.", ..failure });
    let (goal, is_private, mut hosts) = gather(arguments).map_err(unchanged)?;
    let plan = plan::plan(&goal, &hosts.survey).map_err(Failure::refused).map_err(unchanged)?;
    let mut level = None;
    if plan.steps.is_empty() {
        table::item(format_args!("Nothing to do on {}.", hosts.names(hosts.survey.hosts.keys())));
    } else if let Some(forecast) = review(arguments, &goal, &plan, &mut hosts).map_err(unchanged)? {
        let is_forced = arguments.force;
        Execution { goal: &goal, plan: &plan, forecast: &forecast, hosts: &mut hosts, is_private, is_forced }
            .run()
            .map_err(printable)?;
        table::say("Done.");
        level = print_verdict(&goal, &mut hosts);
    }
    print_left_out(&goal, &plan, &hosts);
    Ok(well_if(level != Some(Level::Outage)))
}

/// Reads the configuration, and logs in to the hosts. Also returns whether the files are private.
fn gather(arguments: &Apply) -> Outcome<(Goal, bool, Hosts)> {
    let given = arguments.file.as_deref().map(|path| {
        crate::cluster::read(path)?;
        Files::read(path).map(|files| (path.to_owned(), disk::is_private(&files, path), files))
    });
    let given = given.transpose().map_err(Failure::config)?;
    let local = Local::open()?;
    let own = || (local.state.config_file.clone(), local.state.is_private, local.state.on_disk.clone());
    let (path, is_private, files) = given.unwrap_or_else(own);
    let files = files.without_temporary();
    let file = files.parse(&path).map_err(Failure::config)?;
    let hosts = Hosts::open(arguments, &file, local)?;
    let fresh_key = key_file::generate().map_err(Failure::refused)?;
    Ok((Goal { files, file, rotates_key: arguments.rotate_key, fresh_key }, is_private, hosts))
}

/// Checks and shows the plan. Returns none if it is not to be carried out.
fn review(arguments: &Apply, goal: &Goal, plan: &Plan, hosts: &mut Hosts) -> Outcome<Option<Forecast>> {
    let forecast = preview::check(goal, plan, hosts)?;
    preview::print(goal, plan, hosts, &forecast);
    // The forecast knows nothing of the nodes that join.
    if !arguments.force
        && plan.added.is_empty()
        && let Some(address) = hosts.survey.statuses().next().and_then(|now| forecast.lost_address(now))
    {
        return Err(Failure::refused(format!(
            "no node could serve {address} afterwards: undrain or repair one first, or add `--force`"
        )));
    }
    if !arguments.yes {
        table::say("\nSteps:");
        for (at, step) in plan.steps.iter().enumerate() {
            table::sentence(format_args!("{:3}. {}", at + 1, preview::describe(step, hosts)));
        }
    }
    if !arguments.dry_run {
        table::say("");
        if !arguments.yes {
            terminal::confirm("Apply this?", "not applied")?;
        }
    }
    Ok((!arguments.dry_run).then_some(forecast))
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
        let level = Level::of(&status);
        let is_settled = matches!(level, Level::Healthy | Level::Maintenance);
        if is_settled || start.elapsed() >= SETTLE_TIMEOUT {
            verdict::print(&status);
            if !is_settled {
                table::say("`standin status` shows more.");
            }
            return Some(level);
        }
        sleep(Duration::from_millis(100));
    }
    None
}

/// What remains for the operator to do.
fn print_left_out(goal: &Goal, plan: &Plan, hosts: &Hosts) {
    for node in goal.file.nodes.iter().chain(&plan.leaving) {
        let is_started =
            plan.steps.iter().any(|step| matches!(step, Step::Start { node: it, .. } if it == node));
        let advice = match (hosts.survey.hosts.get(node), plan.leaving.contains(node)) {
            (None, true) => "is not stopped: disable Standin there before you connect it again",
            (None, false) => "is skipped: run `standin apply` again when it is back",
            (Some(host), false) if !host.runs() && !is_started => "has a stopped daemon, which stays stopped",
            (Some(_), _) => continue,
        };
        table::item(format_args!("Note: {} {advice}.", hosts.name(*node)));
    }
}
