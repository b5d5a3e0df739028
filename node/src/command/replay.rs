//! `standin replay`: hands recordings to the simulator.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};

use nix::fcntl::{FcntlArg, FdFlag, fcntl};

use super::failure::{Failure, Outcome, WELL};
use super::incident;
use super::rehearsal::command::simulator;
use super::remote::{Call, Destination, caller, daemon_flags};
use crate::os::syscalls::memory_file;

/// What to replay, and what to show of it.
#[derive(Debug, clap::Args)]
pub(crate) struct Replay {
    /// An ID of `standin incident list`, or a file of `standin incident save`; several of one cluster are joined
    #[arg(required = true, value_name = "ID|FILE")]
    files: Vec<PathBuf>,
    /// Write a page with all nodes on one timeline
    #[arg(long, value_name = "PAGE")]
    html: Option<PathBuf>,
    /// Write a scenario with the same cluster and faults, to run with `standin-sim scenario run`
    #[arg(long, value_name = "FILE")]
    into_scenario: Option<PathBuf>,
    /// Replay a recording of another build, up to the first difference
    #[arg(long)]
    other_build: bool,
    /// Print the trace; `inputs` adds each input of a daemon and each effect it requested
    #[arg(long, value_name = "WHAT", num_args = 0..=1, default_missing_value = "notices",
          value_parser = ["notices", "inputs"], hide_possible_values = true)]
    trace: Option<String>,
    /// Omit the trace before this time: `1m3s`, or `63.5` as traces print it
    #[arg(long, value_name = "TIME")]
    trace_from: Option<String>,
    /// Show only these hosts in the trace: `n1,n2`
    #[arg(long, value_name = "HOSTS")]
    only: Vec<String>,
    /// Omit lines of these kinds from the trace: `input,node-dead`
    #[arg(long, value_name = "KINDS")]
    hide: Vec<String>,
    /// Print a daemon's complete state at a time: `n1@63.5s`. May be repeated
    #[arg(long, value_name = "HOST@TIME", conflicts_with = "trace")]
    state: Vec<String>,
}

/// With `host`, that node collects the incidents. The simulator and all files are on this machine.
pub(crate) fn replay(
    args: &Replay,
    host: Option<&Destination>,
    socket: Option<&Path>,
    as_json: bool,
) -> Outcome {
    if let Some(caller) = caller::get() {
        for id in &args.files {
            caller.deliver(&incident::collect(&id.to_string_lossy(), socket)?)?;
        }
        return Ok(WELL);
    }

    let ids: Vec<_> = args.files.iter().filter_map(|file| incident_id(file)).collect();
    let call = match host {
        Some(host) if !ids.is_empty() => Some(Call::start(host, &node_arguments(&ids, socket), None)?),
        _ => None,
    };

    let mut words = options(args, as_json);
    let mut paths = Vec::new();
    // These stay open until the simulator has ended.
    let mut collected = Vec::new();
    for file in &args.files {
        let Some(id) = incident_id(file) else {
            paths.push(file.clone());
            continue;
        };
        let bytes = match &call {
            Some(call) => call.delivery()?,
            None => incident::collect(id, socket)?,
        };
        let recording = inheritable_file(&bytes).map_err(|error| {
            Failure::refused(format!("cannot hand incident {id} to the simulator: {error}"))
        })?;
        paths.push(format!("/proc/self/fd/{}", recording.as_raw_fd()).into());
        collected.push(recording);
    }
    if let Some(call) = call {
        call.finish()?;
    }

    if !collected.is_empty() {
        words.extend(
            args.files.iter().map(|file| OsString::from_iter(["--called=".as_ref(), file.as_os_str()])),
        );
    }
    words.push("--".into());
    words.extend(paths.into_iter().map(OsString::from));
    simulator(&words, None)
}

/// The command line with which a node delivers these incidents.
fn node_arguments(ids: &[&str], socket: Option<&Path>) -> Vec<OsString> {
    let mut words = vec![OsString::from("replay")];
    words.extend(ids.iter().map(OsString::from));
    words.extend(daemon_flags(socket));
    words
}

/// The argument as an incident's ID, if it has that form and no file has that name.
fn incident_id(argument: &Path) -> Option<&str> {
    argument.to_str().filter(|text| incident::is_id(text) && !argument.exists())
}

/// A file that only this process and its children can open. It has no name, so not even a kill leaves it behind.
fn inheritable_file(content: &[u8]) -> io::Result<File> {
    let mut file = memory_file(c"incident")?;
    file.write_all(content)?;
    fcntl(&file, FcntlArg::F_SETFD(FdFlag::empty()))?;
    Ok(file)
}

/// The simulator's command line without the files.
fn options(args: &Replay, as_json: bool) -> Vec<OsString> {
    let mut words: Vec<OsString> = vec!["replay".into()];
    let paths = [("--html", &args.html), ("--into-scenario", &args.into_scenario)];
    let paths = paths.into_iter().filter_map(|(name, path)| Some((name, path.as_ref()?.as_os_str())));
    let texts = [
        ("--trace", args.trace.as_slice()),
        ("--trace-from", args.trace_from.as_slice()),
        ("--only", args.only.as_slice()),
        ("--hide", args.hide.as_slice()),
        ("--state", args.state.as_slice()),
    ];
    let texts = texts.into_iter().flat_map(|(name, all)| all.iter().map(move |text| (name, text.as_ref())));
    words.extend(
        paths.chain(texts).map(|(name, value)| OsString::from_iter([name.as_ref(), "=".as_ref(), value])),
    );
    let flags = [("--other-build", args.other_build), ("--json", as_json)];
    words.extend(flags.into_iter().filter(|(_, is_set)| *is_set).map(|(name, _)| name.into()));
    words
}
