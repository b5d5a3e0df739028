//! `standin replay`: hands recordings to the simulator.

use std::ffi::OsString;
use std::path::PathBuf;

use super::failure::Outcome;
use super::rehearsal::command::simulator;

/// What to replay, and what to show of it.
#[derive(Debug, clap::Args)]
pub(crate) struct Replay {
    /// A file of `standin incident save`; several files of one cluster are joined
    #[arg(required = true, value_name = "FILE")]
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

pub(crate) fn replay(args: &Replay, as_json: bool) -> Outcome {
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
    let flags = [("--other-build", args.other_build), ("--json", as_json), ("--", true)];
    words.extend(flags.into_iter().filter(|(_, is_set)| *is_set).map(|(name, _)| name.into()));
    words.extend(args.files.iter().map(OsString::from));
    simulator(&words, None)
}
