//! `standin rehearse`: what clients of this cluster would meet if something broke.
//!
//! The simulator answers; here the cluster's own files and the words of `standin` become a scenario.

use std::env;
use std::ffi::OsString;
use std::fmt::Write as _;
use std::io::{self, ErrorKind, IsTerminal as _, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::libc;
use serde::{Deserialize, Serialize};
use standin_cluster::{NodeStatus, Status};
use standin_core::text::parse_duration;

use super::unit_checks::Declared;
use super::{Rehearsal, Surroundings};
use crate::command::client::Client;
use crate::command::failure::{Failure, OUT, Outcome, WELL};
use crate::command::nodes;
use crate::command::remote::{self, Call, Destination, caller};
use crate::config;
use crate::config::ctdb_paths::Paths;
use crate::config::file::reader::parse_for_rehearsal;
use crate::config::words::joined;
use crate::os::instance;
use crate::state_files::last_reload::IN_FORCE;

/// What to rehearse.
#[derive(Debug, clap::Args)]
pub(crate) struct Rehearse {
    /// The configuration file [default: /etc/standin/standin.toml]
    file: Option<PathBuf>,
    /// Rehearse the CTDB configuration in this directory instead
    #[arg(long, value_name = "DIR", conflicts_with = "file")]
    base: Option<PathBuf>,
    /// With --base: the cluster follows CTDB's rules, because a node runs ctdbd or `standind --no-quorum`
    #[arg(long, requires = "base")]
    no_quorum: bool,
    /// With --base: the cluster uses majority leases, which is the default for three or more nodes
    #[arg(long, requires = "base", conflicts_with = "no_quorum")]
    quorum: bool,
    /// Start from the cluster's current state: its active configuration, and nodes that are down, unhealthy or drained
    #[arg(long)]
    live: bool,
    /// Whether a host has 1 cable for heartbeats and clients, or 2 [default: 1 if the nodes are in a virtual IP's network]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..=2), conflicts_with = "base")]
    cables: Option<u8>,
    /// How long one call of an address's `claim` takes [default: 1s]
    #[arg(long, value_name = "TIME", value_parser = claim_latency, conflicts_with = "base")]
    claim_latency: Option<Duration>,
    /// This check passes while no unit runs [default for a check of the whole host]
    #[arg(long, value_name = "CHECK", conflicts_with = "base")]
    independent_check: Vec<String>,
    /// This check tests a service in `units` [default for the `checks` of an address with `units`]
    #[arg(long, value_name = "CHECK", conflicts_with = "base")]
    dependent_check: Vec<String>,
    /// Simulate only this fault: the node loses power
    #[arg(long, value_name = "NODE")]
    off: Vec<String>,
    /// Simulate only this fault: the node reboots, which takes a minute
    #[arg(long, value_name = "NODE")]
    reboot: Vec<String>,
    /// Simulate only this fault: the two nodes cannot reach each other
    #[arg(long, value_names = ["NODE", "NODE"], num_args = 2)]
    cut: Vec<String>,
    /// Simulate only this fault: the service behind the health check, or the unit of that name, stops on the node
    #[arg(long, value_names = ["CHECK", "NODE"], num_args = 2)]
    stop_service: Vec<String>,
    /// Also try pairs of faults, and report those that cause split brain or a lasting outage; what exceeds a fixed budget is left out
    #[arg(long, conflicts_with_all = ["base", "off", "reboot", "cut", "stop_service"])]
    deep: bool,
    /// Exit with 1 if a single fault causes more downtime than this (such as `2s`), or split brain
    #[arg(long, value_name = "TIME")]
    at_most: Option<String>,
    /// Write an HTML index and a timeline for each kind of fault into this directory
    #[arg(long, value_name = "DIR")]
    html: Option<PathBuf>,
}

fn claim_latency(text: &str) -> Result<Duration, String> {
    let time = parse_duration(text).ok().map(|time| Duration::from_micros(time.as_micros()));
    let range = Duration::from_millis(10)..=Duration::from_secs(60);
    time.filter(|time| range.contains(time)).ok_or_else(|| "expected a time from 10ms to 60s".to_owned())
}

/// When the first minute is over, in which everything starts.
const AT: u64 = 60;

/// The description of a cluster for the simulator. With `--host`, a node sends it as JSON.
#[derive(Serialize, Deserialize)]
struct Scenario {
    text: String,
    /// How long the slowest check needs to notice a stopped service, unless the scenario simulates the checks.
    service_noticed_after: Option<Duration>,
}

/// Writes the scenario and has the simulator play it.
pub(crate) fn rehearse(args: &Rehearse, socket: Option<&Path>, as_json: bool) -> Outcome {
    let scenario = scenario(args, socket)?;
    let Some(caller) = caller::get() else { return simulate(&scenario, args, as_json) };

    caller.deliver(&serde_json::to_vec(&scenario).expect("it has no map"))?;
    Ok(WELL)
}

/// Has a node write the scenario, and the simulator on this machine play it.
pub(crate) fn rehearse_from(host: &Destination, args: &Rehearse, as_json: bool) -> Outcome {
    if args.base.is_some() {
        return Err(Failure::usage(
            "--base cannot be used with --host (expected `--live` for the node's own CTDB configuration)",
        ));
    }

    let call = Call::start(host, &remote::own_arguments(), args.file.as_deref())?;
    let scenario =
        serde_json::from_slice(&call.delivery()?).map_err(|_| remote::LoginError::OtherRelease.at(host))?;
    call.finish()?;

    simulate(&scenario, args, as_json)
}

fn scenario(args: &Rehearse, socket: Option<&Path>) -> Outcome<Scenario> {
    if let Some(check) = args.dependent_check.iter().find(|check| args.independent_check.contains(check)) {
        return Err(Failure::usage(format!(
            "--dependent-check and --independent-check both name {check}; expected only one of them"
        )));
    }
    let mut daemon = args.live.then(|| Client::open(socket)).transpose()?;
    let now = daemon.as_mut().map(Client::status).transpose()?;
    let quorum = args.quorum || (!args.no_quorum && now.as_ref().is_none_or(|now| now.majority.is_some()));
    let has_file = now.as_ref().is_some_and(|now| now.config_file.is_some());
    // The scenario's title names the cluster on the pages.
    let titled = |path: &Path, mut cluster: Rehearsal| {
        cluster
            .head
            .insert_str(0, &format!("# {}\n", path.display().to_string().replace(char::is_control, " ")));
        cluster
    };
    let surroundings = Surroundings {
        cables: args.cables,
        claim_latency: args.claim_latency,
        checks: Declared { independent: &args.independent_check, dependent: &args.dependent_check },
    };
    let of_file = |path: &Path| {
        let file = match caller::draft() {
            Some(draft) => parse_for_rehearsal(&draft.sources()?),
            None => config::read_for_rehearsal(path),
        };
        file.map(|file| titled(path, Rehearsal::with(&file, surroundings)))
    };
    let of_directory = |path: &Path| Rehearsal::of_folder(path, quorum).map(|cluster| titled(path, cluster));
    let cluster = match (&args.base, &args.file, &daemon) {
        (Some(directory), ..) => of_directory(directory),
        (_, Some(file), _) => of_file(file),
        (.., Some(daemon)) if has_file => of_file(&daemon.socket.with_file_name(IN_FORCE)),
        (.., Some(_)) if args.cables.is_some() => {
            return Err(Failure::usage("--cables needs a standin.toml, but the daemon uses CTDB's files"));
        }
        (.., Some(_)) => of_directory(&Paths::find(None).base),
        (.., None) => of_file(instance::config_file()),
    };
    let mut cluster = cluster.map_err(Failure::config)?;
    for check in args.independent_check.iter().chain(&args.dependent_check) {
        detection_time(&cluster, check)?;
    }
    if let Some(now) = &now {
        as_it_is(&mut cluster, now);
    }
    let asked = question(args, &cluster)?;
    let slowest = cluster.checks.iter().map(|(_, noticed)| *noticed).max();
    let assumed: String = cluster.assumed.iter().map(|assumed| format!("# Assumed: {assumed}.\n")).collect();
    Ok(Scenario {
        text: format!("{}{assumed}{asked}", cluster.head),
        service_noticed_after: if cluster.simulates_checks { None } else { slowest },
    })
}

/// What is out of order now is so before anything else breaks.
fn as_it_is(rehearsal: &mut Rehearsal, now: &Status) {
    for node in now.nodes.iter().filter(|node| !nodes::is_eligible(node)) {
        let Some(host) = rehearsal.nodes.iter().position(|(_, address)| *address == node.address) else {
            continue;
        };
        let steps: &[&str] = if !node.up {
            &["power-off n#"]
        } else if rehearsal.has_standin_toml() {
            &["drain n# force", "start-as n# drained"]
        } else {
            &["disable n#", "start-as n# disabled"]
        };
        for step in steps {
            let _ = writeln!(rehearsal.head, "at 10s {}", step.replace('#', &host.to_string()));
        }
        rehearsal.assumed.push(format!(
            "node {} stays as it is ({})",
            node.name(),
            nodes::state(now, node, instance::operator())
        ));
    }
    let Some(assumption) = rehearsal.address_checks_assumption else { return };
    "the checks of single addresses stay down where they are down now: no other node is promoted"
        .clone_into(&mut rehearsal.assumed[assumption]);
    for (host, (_, address)) in rehearsal.nodes.iter().enumerate() {
        let checks = now.nodes.iter().filter(|node| node.address == *address).flat_map(|node| &node.checks);
        let is_simulated = |name: &String| rehearsal.checks.iter().any(|(known, _)| known == name);
        for check in checks.filter(|it| it.for_addresses && it.up == Some(false) && is_simulated(&it.name)) {
            let _ = writeln!(rehearsal.head, "at 10s check-fail n{host} {}", check.name);
        }
    }
}

/// The steps of the one thing that was asked; none if all is to be tried.
fn question(args: &Rehearse, cluster: &Rehearsal) -> Outcome<String> {
    let known = |(number, address): &(u32, _)| {
        let mut node = NodeStatus::new(*number, *address);
        node.host_name = cluster.names.get(address).copied();
        node
    };
    let known: Vec<_> = cluster.nodes.iter().map(known).collect();
    let node = |named: &String| nodes::position(&known, named);
    let mut steps: Vec<(Duration, String)> = Vec::new();
    let at = Duration::from_secs(AT);
    for named in &args.off {
        steps.push((at, format!("power-off n{}", node(named)?)));
    }
    for named in &args.reboot {
        let node = node(named)?;
        steps.push((at, format!("power-off n{node}")));
        steps.push((at + Duration::from_secs(60), format!("power-on n{node}")));
    }
    for [one, other] in args.cut.as_chunks().0 {
        steps.push((at, format!("cut private n{} <-> n{}", node(one)?, node(other)?)));
    }
    for [check, host] in args.stop_service.as_chunks().0 {
        let node = node(host)?;
        if cluster.units.contains(check) {
            steps.push((at, format!("service-stop n{node} {check}")));
            continue;
        }
        let noticed = detection_time(cluster, check)?;
        if cluster.simulates_checks {
            steps.push((at, format!("service-stop n{node} {check}")));
            steps.push((at + noticed, "look".into()));
        } else {
            // Clients wait from when it stops on.
            let stop = if cluster.has_standin_toml() {
                format!("service-stop n{node} without-a-check")
            } else {
                "look".into()
            };
            steps.push((at, stop));
            steps.push((at + noticed, format!("script-fail n{node} monitor 1")));
        }
    }
    steps.sort();
    let Some((last, _)) = steps.last() else { return Ok(String::new()) };
    let end = format!("end {}ms\n", (*last + Duration::from_secs(60)).as_millis());
    let lines = steps.iter().map(|(at, step)| format!("at {}ms {step}\n", at.as_millis()));
    Ok(lines.collect::<String>() + &end)
}

/// How long the check of this name needs to notice a stopped service.
fn detection_time(cluster: &Rehearsal, check: &str) -> Outcome<Duration> {
    if let Some((_, time)) = cluster.checks.iter().find(|(name, _)| name == check) {
        return Ok(*time);
    }
    let all = joined(cluster.checks.iter().map(|(name, _)| name), ", ");
    let all = if all.is_empty() { "none is configured".into() } else { format!("expected one of: {all}") };
    Err(Failure::usage(format!("unknown check {check}; {all}")))
}

/// Hands a scenario to the simulator, which prints what came of it.
fn simulate(scenario: &Scenario, args: &Rehearse, as_json: bool) -> Outcome {
    let mut words: Vec<OsString> = vec!["rehearse".into(), "-".into()];
    if let Some(time) = scenario.service_noticed_after {
        words.extend(["--service-noticed-after".into(), format!("{}ms", time.as_millis()).into()]);
    }
    if let Some(most) = &args.at_most {
        words.extend(["--at-most".into(), most.into()]);
    }
    if let Some(directory) = &args.html {
        words.extend(["--html".into(), directory.into()]);
    }
    if args.deep {
        words.push("--deep".into());
    }
    if as_json {
        words.push("--json".into());
    }

    simulator(&words, Some(&scenario.text))
}

const NO_SIMULATOR: &str = "\
the simulator is not installed: expected standin-sim beside this program, or in the PATH
To add it, run `cargo install --locked --path sim` in a clone of the same version of Standin.
Or install the full package, which `cargo xtask package` builds; that restarts the daemon.";

/// Runs the simulator, and returns its exit status. Without `input` it reads this program's.
pub(in crate::command) fn simulator(arguments: &[OsString], input: Option<&str>) -> Outcome {
    const NAME: &str = "standin-sim";
    let beside = env::current_exe().map(|here| here.with_file_name(NAME)).ok().filter(|path| path.exists());
    let program = beside.unwrap_or_else(|| NAME.into());
    let mut command = Command::new(&program);
    let started =
        command.args(arguments).stdin(input.map_or_else(Stdio::inherit, |_| Stdio::piped())).spawn();
    let mut simulator = started.map_err(|error| {
        if error.kind() == ErrorKind::NotFound {
            Failure::refused(NO_SIMULATOR)
        } else {
            Failure::refused(format!("{}: {error}", program.display()))
        }
    })?;
    if let Some((mut pipe, text)) = simulator.stdin.take().zip(input) {
        // A simulator that refuses its options says so itself, and reads nothing.
        let _ = pipe.write_all(text.as_bytes());
    }
    let ended = simulator.wait().map_err(Failure::refused)?;
    if let Some(signal) = ended.signal() {
        // The line of progress that it was drawing is still there.
        if io::stderr().is_terminal() {
            eprintln!();
        }
        return Err(Failure::refused(killed(signal)));
    }
    Ok(ended.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(OUT))
}

fn killed(signal: i32) -> String {
    let hint = match signal {
        libc::SIGKILL => "\nThe kernel does that when memory runs out: see `journalctl -k`.",
        libc::SIGXCPU => "\nIt has reached the limit of CPU time: see `ulimit -t`.",
        _ => "",
    };
    format!("the simulator was killed by signal {signal}, so there is no complete result{hint}")
}
