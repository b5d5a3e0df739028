//! `standin`: what is going on in the cluster, and a few things to do about it.
//!
//! This file parses the command line. Each command has a file of its own, and reaches the daemon through `client`.

use std::io::{self, Write as _};
use std::net::IpAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use crate::cli::manual;
use crate::runtime::cluster_key::key_file::Existing;
use clap::{CommandFactory as _, Parser, Subcommand};
use standin_core::text::parse_duration;

use super::client::Client;
use super::failure::{Failure, Outcome, USAGE, WELL};
use super::{check, drain, import_command, key, move_address, plan, rehearse, reload, status, watch, why};

/// Shows which node serves which address, and why; drains nodes and moves addresses.
///
/// A node is named by its number or its address. Times are UTC, as in the log.
#[derive(Debug, Parser)]
#[command(
    name = "standin",
    version = crate::VERSION,
    arg_required_else_help = true,
    disable_help_subcommand = true,
    after_help = "Exit status:
  0   done; all is well
  1   the cluster is degraded: see what is printed; or what was asked for could not be done
  64  this command line is not understood
  69  no daemon answers on this host, or only root may ask it
  78  the configuration file is wrong, or this host is not as it needs it"
)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,

    /// The daemon's socket [default: $CTDB_SOCKET, else /run/standin/control.socket, else
    /// /run/standin/ctdbd.socket, else /var/run/ctdb/ctdbd.socket]
    #[arg(long, value_name = "PATH", global = true)]
    socket: Option<PathBuf>,

    /// Print JSON, as docs/reference/standin-command.md describes it
    #[arg(long, global = true)]
    json: bool,

    /// Write manual pages and completions into a folder
    #[arg(long, value_name = "DIR", exclusive = true, hide = true)]
    write_manual: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show all nodes and addresses, what is wrong, and what would be down if one more node were lost
    Status {
        /// Print one line, and exit as monitoring systems know it: 0 healthy, 1 degraded or at risk,
        /// 2 an address is not served, 3 cannot say
        #[arg(long, conflicts_with = "json")]
        nagios: bool,
    },
    /// Show which node serves which address
    Addresses,
    /// Print changes as they come, until interrupted
    Watch,
    /// Show who had an address when, and why it moved, as this node saw it
    Why {
        /// The address
        address: IpAddr,
    },
    /// Check the configuration file, and whether this host is as it needs it
    Check {
        /// The file [default: /etc/standin/standin.toml]
        file: Option<PathBuf>,
        /// Look at the file alone, on a machine that is no node
        #[arg(long)]
        no_host: bool,
    },
    /// Make a configuration file from those of keepalived or CTDB, and say what has no counterpart
    Import {
        /// Of each host its keepalived.conf, or its folder /etc/ctdb
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
        /// Write to this file, which must not be there yet [default: standard output]
        #[arg(long, value_name = "FILE")]
        output: Option<PathBuf>,
        /// Write to it even if it is there
        #[arg(long, requires = "output")]
        overwrite: bool,
        /// The hosts' own addresses in the order of the files, if those do not say them
        #[arg(long, value_name = "ADDRESS,…", value_delimiter = ',')]
        nodes: Vec<IpAddr>,
    },
    /// Make the key that the nodes of a cluster know each other by
    Key {
        /// The file [default: /etc/standin/key]
        file: Option<PathBuf>,
        /// Put a new key before those that the file has, which are accepted for as long as they are there
        #[arg(long)]
        next: bool,
        /// Forget those that the file has
        #[arg(long, conflicts_with = "next")]
        replace: bool,
    },
    /// Show which addresses would move if the nodes read this file now
    Plan {
        /// The file
        file: PathBuf,
    },
    /// Break everything in a simulated copy of this cluster, and say what its clients would meet
    Rehearse(rehearse::Rehearse),
    /// Have the daemon on this host read its configuration file again
    Reload,
    /// Have other nodes serve what this one does, and wait until they do
    Drain {
        /// Its number or address
        node: String,
        /// Undrain it by itself after this time: `10m`, `1h30m`. The node keeps the time, so it holds whatever
        /// happens to this terminal or host; a node that starts anew is not drained
        #[arg(long = "for", value_name = "TIME", value_parser = seconds)]
        seconds: Option<u32>,
        /// Drain it even if no other node can serve one of its addresses, which is then down
        #[arg(long)]
        force: bool,
    },
    /// Have this host's next start begin drained if it is drained now: for upgrades
    #[command(hide = true)]
    KeepDrain,
    /// Let a node have addresses again
    Undrain {
        /// Its number or address
        node: String,
    },
    /// Move one address to a node, and wait until it is there
    Move {
        /// The address
        address: IpAddr,
        /// The node's number or address
        node: String,
    },
}

/// Reads a time of whole seconds.
fn seconds(text: &str) -> Result<u32, String> {
    let time =
        parse_duration(text).map_err(|error| format!("{error} (expected a time such as 10m or 1h30m)"))?;
    let seconds = u32::try_from(time.as_secs()).ok().filter(|seconds| (1..=MONTH).contains(seconds));
    seconds.ok_or_else(|| "expected a second at least, and 30 days at most".to_owned())
}

const MONTH: u32 = 30 * 24 * 3600;

/// Runs the command with the arguments of this process.
#[must_use]
pub fn main() -> ExitCode {
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(error) => {
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { USAGE } else { 0 });
        }
    };
    match run(&arguments) {
        Ok(status) => ExitCode::from(status),
        Err(Failure { status, what }) => {
            let _ = writeln!(io::stderr(), "standin: {what}");
            ExitCode::from(status)
        }
    }
}

fn run(arguments: &Arguments) -> Outcome {
    let json = arguments.json;
    let client = || Client::open(arguments.socket.as_deref());
    let snapshot = || client()?.status();
    if let Some(folder) = &arguments.write_manual {
        manual::write(Arguments::command(), folder).map_err(Failure::refused)?;
    }
    let Some(command) = &arguments.command else { return Ok(WELL) };
    match command {
        Command::Status { nagios: true } => Ok(status::nagios(snapshot())),
        Command::Status { nagios: false } => Ok(status::status(&snapshot()?, json)),
        Command::Addresses => Ok(status::addresses(&snapshot()?, json)),
        Command::Watch => watch::watch(arguments.socket.as_deref(), json),
        Command::Why { address } => why::why(*address, arguments.socket.as_deref(), json),
        Command::Check { file, no_host } => {
            check::check(file.as_deref(), *no_host, arguments.socket.as_deref(), json)
        }
        Command::Import { files, output, overwrite, nodes } => {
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
        Command::Plan { file } => plan::plan(&snapshot()?, file, json),
        Command::Rehearse(args) => rehearse::rehearse(args, arguments.socket.as_deref(), json),
        Command::Reload => reload::reload(&mut client()?, json),
        Command::Drain { node, seconds, force } => {
            drain::drain(&mut client()?, node, (*seconds, *force), json)
        }
        Command::KeepDrain => drain::keep(&snapshot()?),
        Command::Undrain { node } => drain::undrain(&mut client()?, node, json),
        Command::Move { address, node } => move_address::move_address(&mut client()?, *address, node, json),
    }
}
