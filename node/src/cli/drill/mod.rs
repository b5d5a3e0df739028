//! `standin drill`: moves each address to every host in turn, and has the operator's test try it there.
//!
//! [`plan`] decides from the status what can be tried, [`preview`] shows that, [`run`] makes the moves and undoes them,
//! [`visit`] tries one host, and [`report`] prints the result. The daemon gets only the requests to pin, move and unpin.

mod client_test;
mod plan;
mod preview;
mod report;
mod run;
mod visit;

use std::io::{self, Write as _};
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use standin_core::text::parse_duration;

use self::client_test::ClientTest;
use self::plan::Plan;
use self::report::Ending;
use super::client::Client;
use super::failure::{Failure, Outcome, WELL};
use super::{table, terminal};

const REFUSED: &str = "the drill has not begun";

/// The command's arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Drill {
    /// The address, with or without its prefix length. Its group moves with it [default: all]
    #[arg(value_parser = super::standin::address)]
    address: Option<IpAddr>,
    /// A shell command that succeeds if a client on another machine is served. It gets STANDIN_ADDRESS, STANDIN_NODE and
    /// STANDIN_NODE_NAME
    #[arg(long, value_name = "COMMAND", value_parser = command)]
    test: Option<String>,
    /// For how long the test is repeated after each move, until it passes
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = timeout, requires = "test")]
    timeout: Duration,
    /// Only show what would be done
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
}

/// An empty command, as from an unset variable, would pass everywhere.
fn command(text: &str) -> Result<String, &'static str> {
    (!text.trim().is_empty()).then(|| text.into()).ok_or("expected a shell command")
}

fn timeout(text: &str) -> Result<Duration, String> {
    let time =
        parse_duration(text).map_err(|error| format!("{error} (expected a time such as 30s or 2m)"))?;
    let time = Duration::from_micros(time.as_micros());
    let is_valid = (Duration::from_secs(1)..=Duration::from_secs(3_600)).contains(&time);
    is_valid.then_some(time).ok_or_else(|| "expected between 1 second and 1 hour".into())
}

/// Where the preview and the progress go: with `--json`, standard output has only the result.
#[derive(Clone, Copy)]
struct Output {
    as_json: bool,
}

impl Output {
    fn say(self, text: impl std::fmt::Display) {
        if self.as_json {
            let _ = writeln!(io::stderr(), "{}", crate::os::instance::in_commands(text.to_string()));
        } else {
            table::indented(&text.to_string());
        }
    }
}

pub(crate) fn drill(arguments: &Drill, socket: Option<&Path>, as_json: bool) -> Outcome {
    let refused = |failure: Failure| match failure.status {
        super::failure::OUT => Failure::refused(format!("{REFUSED}: {}", failure.what)),
        _ => failure,
    };
    let mut client = Client::open(socket)?;
    if client.is_read_only() && !arguments.dry_run {
        return Err(Failure::no_daemon("permission denied: only root may move addresses, so use `sudo`"));
    }
    let mut plan = Plan::new(client.status()?, arguments.address).map_err(refused)?;
    let test = arguments.test.clone().map(|command| ClientTest::new(command, arguments.timeout));
    let (output, has_test) = (Output { as_json }, test.is_some());
    if !plan.has_moves() {
        let status = report::print(&plan, &Ending::default(), has_test, as_json);
        return Ok(if arguments.dry_run { WELL } else { status });
    }
    preview::print(&plan, test.as_ref(), output);
    if arguments.dry_run {
        if as_json {
            report::print(&plan, &Ending::default(), has_test, true);
        }
        return Ok(WELL);
    }
    if !arguments.yes {
        terminal::confirm("Begin the drill?", REFUSED)?;
        // The daemon closes a connection while the operator is thinking.
        client = Client::open(socket)?;
        let current = Plan::new(client.status()?, arguments.address).map_err(refused)?;
        if !current.is_like(&plan) {
            return Err(Failure::refused(format!(
                "{REFUSED}: the cluster has changed since; run the command again"
            )));
        }
        plan = current;
    }
    let ending = run::run(&mut plan, client, test, output).map_err(refused)?;
    Ok(report::print(&plan, &ending, has_test, as_json))
}
