//! `standin`: what is going on in the cluster, and a few things to do about it.
//!
//! This file parses the command line. Each command has a file of its own, and reaches the daemon through `client`.
//! A command's comment here is its one-line summary; its full description is in `help/`.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crate::os::instance::{self, Instance};
use crate::os::manual;
use crate::runtime::cluster_key::key_file::Existing;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use standin_core::text::parse_duration;

use super::attribution::Reason;
use super::client::Client;
use super::failure::{Failure, Outcome, USAGE, WELL};
use super::force_quorum::{ForceQuorum, force_quorum};
use super::incident::Incidents;
use super::rehearsal::command::{Rehearse, rehearse, rehearse_from};
use super::remote::caller::{self, OnHangUp};
use super::remote::{self, Call, Destination, Effect};
use super::{
    apply, check, demo, drain, drain_mark, drill, examples, help, import_command, incident, init, key,
    move_address, pause, plan, quorum, reload, replay, status, table, unpin, watch, why,
};

/// Inspect and operate a Standin cluster: show which node serves which virtual IP and why, drain nodes, move addresses.
///
/// Specify a node by its name, its IP address, or its number. Take the number from `standin status`: numbers start at 0,
/// and after a change of `nodes` they may not follow the file's order. Times are UTC, as in the log.
///
/// With `--host`, a command runs on that node, through your ssh and its sudo. The output and the exit status are those
/// on the node. A file that you name is on your own machine, and the simulator runs there too. Add the same `--host` to a
/// command that the output suggests. A command that changes something refuses a virtual IP as its destination.
///
/// `standin COMMAND -h` lists a command's flags, and `standin COMMAND --help` describes the command in full.
#[derive(Debug, Parser)]
#[command(
    name = "standin",
    version = crate::VERSION,
    arg_required_else_help = true,
    disable_help_subcommand = true,
    after_help = "Examples:
  # Watch a failover on this computer, without root
  standin demo
  # Set up the first of two hosts that share an address
  standin init --nodes 192.0.2.1,192.0.2.2 --address 192.0.2.10/24
  # Copy the configuration to all hosts, and start or reload them
  standin apply
  # Inspect the running cluster
  standin status
  # The same from a machine that is not a node
  standin --host admin@web1 status

Exit status:
  0   success; the cluster is healthy, though it may be at risk
  1   the cluster is degraded, or the operation failed
  64  invalid command line
  69  no daemon answers on this host, or permission was denied
  78  the configuration is invalid, or this host is not ready for it
  255 with --host: ssh or sudo failed, or the connection was lost"
)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,

    /// Run the command on this node, through ssh and sudo: `web1`, `admin@web1` or `ssh://web1:2222`
    #[arg(long, value_name = "DESTINATION", global = true, value_parser = Destination::parse)]
    host: Option<Destination>,

    /// Run the command for the `standin --host` that has logged in here
    #[arg(long, hide = true)]
    remote: bool,

    /// The daemon's socket [default: $CTDB_SOCKET, else /run/standin/control.socket, else
    /// /run/standin/ctdbd.socket, else /var/run/ctdb/ctdbd.socket]
    #[arg(long, value_name = "PATH", global = true)]
    socket: Option<PathBuf>,

    /// Use the daemon and the files of `standind --instance NAME`
    #[arg(long, value_name = "NAME", global = true, value_parser = Instance::parse)]
    instance: Option<Instance>,

    #[arg(help = standin_base::manual::installed(
        "Print JSON, as described in docs/reference/control-protocol.md"
    ))]
    #[arg(long, global = true)]
    json: bool,

    /// Write manual pages and completions into a directory
    #[arg(long, value_name = "DIR", exclusive = true, hide = true)]
    write_manual: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum Command {
    Demo(demo::Demo),
    Init(init::Init),
    Apply(apply::Apply),
    /// Do the work of `standin apply` on this host
    #[command(hide = true)]
    ApplyHost,
    /// Show the cluster's health, its problems, nodes and addresses
    #[command(after_help = examples::STATUS)]
    Status {
        /// Print one line and exit like a Nagios plugin: 0 healthy, 1 degraded or at risk, 2 an address is not
        /// available or is on two devices, 3 unknown (no daemon, or only other nodes have a quorum)
        #[arg(long, conflicts_with = "json")]
        nagios: bool,
        /// Also show all addresses and checks, the quorum, beacons and the fence
        #[arg(long, short, conflicts_with_all = ["json", "nagios"])]
        verbose: bool,
    },
    /// Show which node serves which address
    #[command(after_help = examples::ADDRESSES)]
    Addresses,
    /// Print changes as they happen, until interrupted
    #[command(after_help = examples::WATCH)]
    Watch,
    /// Show when and why addresses moved, and how long they were down
    #[command(after_help = examples::WHY)]
    Why(why::Why),
    /// Validate the configuration file, and test this host, its health checks and the way to the other nodes
    #[command(after_help = examples::CHECK)]
    Check(check::Check),
    /// Convert a keepalived or CTDB configuration, and report what could not be converted
    #[command(after_help = examples::IMPORT)]
    Import {
        /// Each host's keepalived.conf, or its /etc/ctdb directory
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
        /// Write to this file, which must not exist yet, and other files that it needs beside it [default: standard output]
        #[arg(long, value_name = "FILE")]
        output: Option<PathBuf>,
        /// Overwrite the output file if it exists
        #[arg(long, requires = "output")]
        overwrite: bool,
        /// No effect: the output always has `key-file`
        #[arg(long, hide = true)]
        with_key: bool,
        /// The hosts' own addresses in the order of the files, if the files do not specify them
        #[arg(long, value_name = "ADDRESS,…", value_delimiter = ',')]
        nodes: Vec<IpAddr>,
    },
    /// Generate the cluster key, which authenticates nodes and encrypts their traffic
    #[command(after_help = examples::KEY)]
    Key {
        /// The file [default: /etc/standin/key]
        file: Option<PathBuf>,
        /// Rotate: add a new key before the existing ones, which stay valid until they are removed
        #[arg(long)]
        next: bool,
        /// Discard the existing keys
        #[arg(long, conflicts_with = "next")]
        replace: bool,
    },
    /// Show which addresses would move if the nodes loaded this file now
    #[command(after_help = examples::PLAN)]
    Plan {
        /// The file [default: the one that the daemon uses]
        file: Option<PathBuf>,
        /// Also run the health checks that are commands, which may have side effects
        #[arg(long)]
        run_checks: bool,
    },
    /// Simulate every kind of fault on a copy of this cluster, and report downtime and split brain
    #[command(after_help = examples::REHEARSE)]
    Rehearse(Rehearse),
    /// List the incidents that the flight recorder has recorded, or save one as a file
    #[command(subcommand, after_help = examples::INCIDENT)]
    Incident(Incidents),
    /// Run a recorded incident again, compare each decision with the recorded one, and tell what happened
    #[command(after_help = examples::REPLAY)]
    Replay(replay::Replay),
    /// Make the daemon on this host reload its configuration file
    #[command(after_help = examples::RELOAD)]
    Reload {
        /// Reload even if a failing check leaves an address unserved, or another machine has a new address
        #[arg(long)]
        force: bool,
    },
    /// Serve the addresses from the surviving hosts after a majority was lost
    #[command(after_help = examples::FORCE_QUORUM)]
    ForceQuorum(ForceQuorum),
    /// Move a node's addresses to other nodes for maintenance, and wait until they have moved
    #[command(after_help = examples::DRAIN)]
    Drain {
        /// The node's name, its IP address, or its number (from 0) [default: this host]
        node: Option<String>,
        /// Undrain automatically after this time, such as `10m` or `1h30m`. The timer runs on the drained node,
        /// independently of this command, and goes on while that node is off
        #[arg(long = "for", value_name = "TIME", value_parser = seconds)]
        seconds: Option<u32>,
        /// Drain it even if no other node can serve one of its addresses, which is then down
        #[arg(long)]
        force: bool,
        /// Exit with 1 if the drain cannot be stored, and so would not outlast a restart. By default that is only a warning
        #[arg(long)]
        persist: bool,
        #[command(flatten)]
        reason: Reason,
    },
    /// If this host is drained, keep it drained after its next start; used by upgrades
    #[command(hide = true)]
    KeepDrain,
    /// Print `true` if stopping this daemon would cost three or more nodes their majority, else `false`; used by upgrades
    #[command(hide = true)]
    StopEndsQuorum,
    /// Make a drained node eligible for addresses again
    #[command(after_help = examples::UNDRAIN)]
    Undrain {
        /// The node's name, its IP address, or its number (from 0) [default: this host]
        node: Option<String>,
    },
    /// Stop health checks and failback from moving addresses, on all nodes; a lost host still fails over
    #[command(after_help = examples::PAUSE)]
    Pause {
        /// Resume automatically after this time, such as `10m` or `1h30m`
        #[arg(long = "for", value_name = "TIME", value_parser = seconds)]
        seconds: Option<u32>,
        #[command(flatten)]
        reason: Reason,
    },
    /// End a pause
    #[command(after_help = examples::RESUME)]
    Resume,
    /// Move one address to a node, pin it there, and wait until it has arrived
    #[command(after_help = examples::MOVE)]
    Move {
        /// The address, with or without its prefix length
        #[arg(value_parser = address)]
        address: IpAddr,
        /// The node's name, its IP address, or its number (from 0)
        node: String,
        #[command(flatten)]
        reason: Reason,
    },
    /// End the pin that `standin move` has left, and say whether a failback follows
    #[command(after_help = examples::UNPIN)]
    Unpin(unpin::Unpin),
    /// Prove that a failover works: move each address to every host in turn, test it there, and move it back
    #[command(after_help = examples::DRILL)]
    Drill(drill::Drill),
    /// Make the moves of `standin drill` for a user who is not root
    #[command(hide = true)]
    DrillHost(drill::DrillHost),
}

/// Reads an address as the configuration file has it. The prefix length is optional, and is ignored.
pub(super) fn address(text: &str) -> Result<IpAddr, String> {
    let (address, length) = text.split_once('/').unwrap_or((text, "0"));
    let address: IpAddr =
        address.parse().map_err(|_| "expected an IP address, such as 192.0.2.10 or 192.0.2.10/24")?;
    let most = if address.is_ipv4() { 32 } else { 128 };
    let is_valid = length.parse::<u8>().is_ok_and(|length| length <= most);
    is_valid.then_some(address).ok_or_else(|| format!("expected a prefix length of at most {most}"))
}

/// Reads a time of whole seconds.
fn seconds(text: &str) -> Result<u32, String> {
    let time =
        parse_duration(text).map_err(|error| format!("{error} (expected a time such as 10m or 1h30m)"))?;
    let seconds = u32::try_from(time.as_secs()).ok().filter(|seconds| (1..=MONTH).contains(seconds));
    seconds.ok_or_else(|| "expected between 1 second and 30 days".to_owned())
}

const MONTH: u32 = 30 * 24 * 3600;

/// The definition of the command line.
#[must_use]
pub fn command() -> clap::Command {
    help::complete(Arguments::command())
}

/// Runs the command with the arguments of this process.
pub fn main() -> ExitCode {
    let arguments =
        match command().try_get_matches().and_then(|matches| Arguments::from_arg_matches(&matches)) {
            Ok(arguments) => arguments,
            Err(error) => {
                let _ = error.print();
                return ExitCode::from(if error.use_stderr() { USAGE } else { 0 });
            }
        };
    arguments.instance.iter().for_each(Instance::select);
    instance::suggest_host(arguments.host.as_ref().map(Destination::as_str));

    let outcome = if arguments.remote { run_for_caller(&arguments) } else { run(&arguments) };
    match outcome {
        Ok(status) => ExitCode::from(status),
        Err(Failure { status, what }) => {
            table::error(&what);
            ExitCode::from(status)
        }
    }
}

/// Whether nothing is lost if a command ends halfway. The demo's hosts end with it.
const fn only_prints(command: &Command) -> bool {
    matches!(
        command,
        Command::Status { .. }
            | Command::Addresses
            | Command::Watch
            | Command::Why(_)
            | Command::Check(_)
            | Command::Plan { .. }
            | Command::Import { output: None, .. }
            | Command::Demo(_)
    )
}

/// Whether a command changes the cluster, after which an address may move.
const fn changes_cluster(command: &Command) -> bool {
    if let Command::Drill(args) = command {
        return args.forgets();
    }

    matches!(
        command,
        Command::Reload { .. }
            | Command::ForceQuorum(_)
            | Command::Drain { .. }
            | Command::Undrain { .. }
            | Command::Pause { .. }
            | Command::Resume
            | Command::Move { .. }
            | Command::Unpin(_)
    )
}

/// Runs the command on this node for a `standin --host`.
fn run_for_caller(arguments: &Arguments) -> Outcome {
    let is_change = arguments.command.as_ref().is_some_and(changes_cluster);
    let on_hang_up = if is_change { OnHangUp::Finish } else { OnHangUp::Exit };

    caller::serve(on_hang_up, |caller| {
        // Without a daemon, this host has no virtual IP.
        if is_change && let Ok(mut client) = Client::open(arguments.socket.as_deref()) {
            caller.refuse_virtual_ip(client.status()?.addresses.iter().map(|entry| entry.address))?;
        }
        run(arguments)
    })
}

/// Has a node run the command. Returns none for a command that runs on this machine, and logs in by itself.
fn run_on(host: &Destination, command: &Command, socket: Option<&Path>, json: bool) -> Option<Outcome> {
    let effect = if changes_cluster(command) { Effect::Changes } else { Effect::Reads };
    let forward = || remote::forward(host, effect, socket);
    let call = |file: Option<&Path>| Call::start(host, &remote::own_arguments(), file)?.finish();

    Some(match command {
        Command::Drill(args) if args.forgets() => forward(),
        Command::Apply(_) | Command::Drill(_) | Command::Replay(_) => return None,
        Command::Rehearse(args) => rehearse_from(host, args, json),
        Command::Incident(Incidents::Save { output, .. }) => incident::save_from(host, output),
        Command::Check(check::Check { file: Some(file), .. }) | Command::Plan { file: Some(file), .. } => {
            call(Some(file))
        }
        // Without a terminal, the `watch` of release 0.8.0 would outlive its login.
        Command::Watch if !remote::has_terminal() => call(None),
        Command::Status { nagios: true, .. } => forward().or_else(|failure| Ok(status::nagios(Err(failure)))),
        Command::Status { .. }
        | Command::Addresses
        | Command::Watch
        | Command::Why(_)
        | Command::Check(_)
        | Command::Plan { .. }
        | Command::Incident(Incidents::List)
        | Command::Reload { .. }
        | Command::ForceQuorum(_)
        | Command::Drain { .. }
        | Command::Undrain { .. }
        | Command::Pause { .. }
        | Command::Resume
        | Command::Move { .. }
        | Command::Unpin(_) => forward(),
        Command::Key { .. } => Err(Failure::usage(format!(
            "--host: this command asks no daemon. {} replaces the cluster's key",
            instance::command("apply --rotate-key")
        ))),
        Command::Demo(_)
        | Command::Init(_)
        | Command::Import { .. }
        | Command::ApplyHost
        | Command::DrillHost(_)
        | Command::KeepDrain
        | Command::StopEndsQuorum => {
            Err(Failure::usage("--host: this command works only on the machine where it is typed"))
        }
    })
}

fn run(arguments: &Arguments) -> Outcome {
    let json = arguments.json;
    let host = arguments.host.as_ref();
    let client = || Client::open(arguments.socket.as_deref());
    let snapshot = || client()?.status();
    let is_stopped = || arguments.socket.is_none() && drain_mark::awaits_daemon() && client().is_err();
    if let Some(folder) = &arguments.write_manual {
        manual::write(command(), folder).map_err(Failure::refused)?;
    }
    let Some(command) = &arguments.command else {
        return if host.is_some() {
            Err(Failure::usage("--host: expected a command, such as `status`"))
        } else {
            Ok(WELL)
        };
    };
    if only_prints(command) {
        table::end_with_output();
    }
    if let Some(outcome) = host.and_then(|host| run_on(host, command, arguments.socket.as_deref(), json)) {
        return outcome;
    }

    match command {
        Command::Init(args) => init::init(args, arguments.socket.as_deref(), json),
        Command::Apply(args) => apply::apply(args, host, json || arguments.socket.is_some()),
        Command::ApplyHost => apply::serve(),
        Command::Demo(args) => {
            demo::demo(args, json || arguments.socket.is_some() || arguments.instance.is_some())
        }
        Command::Status { nagios: true, .. } => Ok(status::nagios(snapshot())),
        Command::Status { nagios: false, verbose } => {
            let mut client = client()?;
            Ok(status::status(&client.status()?, &client.socket, *verbose, json))
        }
        Command::Addresses => Ok(status::addresses(&snapshot()?, json)),
        Command::Watch => watch::watch(arguments.socket.as_deref(), json),
        Command::Why(args) => why::why(args, arguments.socket.as_deref(), json),
        Command::Check(args) => check::check(args, arguments.socket.as_deref(), json),
        Command::Import { files, output, overwrite, with_key: _, nodes } => {
            import_command::import(files, nodes, output.as_deref(), *overwrite, json)
        }
        Command::Key { file, next, replace } => {
            let existing = match (next, replace) {
                (true, _) => Existing::Kept,
                (_, true) => Existing::Replaced,
                _ => Existing::None,
            };
            key::make(file.as_deref(), existing, json)
        }
        Command::Plan { file, run_checks } => plan::plan(&snapshot()?, file.as_deref(), *run_checks, json),
        Command::Rehearse(args) => rehearse(args, arguments.socket.as_deref(), json),
        Command::Incident(what) => incident::incident(what, arguments.socket.as_deref(), json),
        Command::Replay(args) => replay::replay(args, host, arguments.socket.as_deref(), json),
        Command::Reload { force } => reload::reload(&mut client()?, *force, json),
        Command::Drain { node: None, seconds, reason, .. } if is_stopped() => {
            drain_mark::store(*seconds, reason.attribution(), json)
        }
        Command::Undrain { node: None } if drain_mark::exists() && is_stopped() => drain_mark::remove(json),
        Command::Drain { node, seconds, force, persist, reason } => {
            let options = drain::Options { seconds: *seconds, force: *force, must_persist: *persist };
            drain::drain(&mut client()?, node.as_deref(), options, &reason.attribution(), json)
        }
        Command::Pause { seconds, reason } => {
            pause::pause(&mut client()?, *seconds, &reason.attribution(), json)
        }
        Command::Resume => pause::resume(&mut client()?, json),
        Command::ForceQuorum(options) => force_quorum(client, options, json),
        Command::KeepDrain => drain::keep(&mut client()?),
        Command::StopEndsQuorum => quorum::stop_ends_quorum(&mut client()?),
        Command::Undrain { node } => drain::undrain(&mut client()?, node.as_deref(), json),
        Command::Move { address, node, reason } => {
            move_address::move_address(&mut client()?, *address, node, &reason.attribution(), json)
        }
        Command::Unpin(args) => unpin::unpin(&mut client()?, args, json),
        Command::DrillHost(args) => drill::serve(args, arguments.socket.as_deref()),
        Command::Drill(args) => drill::drill(args, host, arguments.socket.as_deref(), json),
    }
}
