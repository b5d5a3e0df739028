//! `standin drill`: moves each address to every host in turn, and has the operator's test try it there.
//!
//! [`plan`] decides from the status what can be tried, [`preview`] shows that, [`run`] makes the moves and undoes them,
//! [`visit`] tries one host, and [`report`] prints the result. The daemon gets the requests to pin, move and unpin, and from
//! [`memory`] each host's result.
//!
//! With `--host`, or for a user without the right to move addresses, a [`session`] has a [`privileged`] process make the plan
//! and run it.

mod client_test;
mod forget;
mod measurement;
mod memory;
mod plan;
mod preview;
mod privileged;
mod protocol;
mod report;
mod run;
mod session;
mod visit;

use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use standin_core::text::parse_duration;

use self::client_test::{ClientTest, Shell};
use self::plan::Plan;
pub(crate) use self::privileged::{DrillHost, serve};
use self::protocol::{Event, TestLimits};
use self::report::Ending;
use self::session::Session;
use super::client::{self, Client};
use super::failure::{Failure, Outcome, WELL};
use super::remote::Destination;
use super::{table, terminal};

const REFUSED: &str = "the drill has not begun";

/// The command's arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Drill {
    /// The address, with or without its prefix length. Its group moves with it [default: all]
    #[arg(value_parser = super::main::address)]
    address: Option<IpAddr>,
    /// A shell command that succeeds if a client on another machine is served. It gets STANDIN_ADDRESS,
    /// STANDIN_ADDRESS_IN_URL (with brackets for IPv6), STANDIN_NODE and STANDIN_NODE_NAME
    #[arg(long, value_name = "COMMAND", value_parser = command)]
    test: Option<String>,
    /// For how long the test is repeated after each move, until it passes
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = timeout, requires = "test")]
    timeout: Duration,
    /// Fail a host on which the test passes later than this after the move, or fails again afterwards
    #[arg(long, value_name = "DURATION", value_parser = duration, requires = "test")]
    at_most: Option<Duration>,
    /// Only show what would be done
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    /// Move nothing, but clear the failed drills that this node remembers: those of ADDRESS and its group, or all
    #[arg(long, value_name = "NODE", conflicts_with_all = ["test", "timeout", "at_most", "dry_run"])]
    forget: Option<String>,
}

impl Drill {
    /// Whether this only sends a request, so that `--host` can run it on the node like any other command.
    pub(crate) const fn forgets(&self) -> bool {
        self.forget.is_some()
    }

    const fn limits(&self) -> TestLimits {
        TestLimits { timeout: self.timeout, at_most: self.at_most }
    }
}

/// An empty command, as from an unset variable, would pass everywhere.
fn command(text: &str) -> Result<String, &'static str> {
    (!text.trim().is_empty()).then(|| text.into()).ok_or("expected a shell command")
}

fn duration(text: &str) -> Result<Duration, String> {
    let time =
        parse_duration(text).map_err(|error| format!("{error} (expected a time such as 30s or 2m)"))?;
    Ok(Duration::from_micros(time.as_micros()))
}

fn timeout(text: &str) -> Result<Duration, String> {
    let time = duration(text)?;
    let is_valid = (Duration::from_secs(1)..=Duration::from_secs(3_600)).contains(&time);
    is_valid.then_some(time).ok_or_else(|| "expected between 1 second and 1 hour".into())
}

/// Where the preview and the progress go.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Output {
    Plain,
    /// With `--json`, standard output has only the result.
    BesideJson,
    /// This process is the privileged one, and its caller prints.
    Caller,
}

impl Output {
    fn say(self, text: impl std::fmt::Display) {
        match self {
            Self::Plain => table::indented(&text.to_string()),
            Self::BesideJson => table::indented_aside(&format!("{text}\n")),
            Self::Caller => privileged::send(&Event::Progress(text.to_string())),
        }
    }
}

pub(crate) fn drill(
    arguments: &Drill,
    host: Option<&Destination>,
    socket: Option<&Path>,
    as_json: bool,
) -> Outcome {
    if let Some(node) = &arguments.forget {
        return forget::forget(&mut Client::open(socket)?, node, arguments.address, as_json);
    }

    // A member of `status-group` can make the plan.
    let needs_sudo = || client::is_forbidden(socket) && !(arguments.dry_run && Client::open(socket).is_ok());
    let mut session = match host {
        Some(host) => Some(Session::with_ssh(host, socket)?),
        None if needs_sudo() => Some(Session::with_sudo(socket)?),
        None => None,
    };
    let plan = match &mut session {
        Some(session) => session.plan(arguments.address)?,
        None => plan(arguments.address, socket)?.0,
    };
    let output = if as_json { Output::BesideJson } else { Output::Plain };
    let doubt = arguments.test.as_ref().and_then(|test| plan.doubt_about(test));
    let test = (arguments.test.is_some(), doubt.as_deref());
    if !plan.has_moves() {
        let status = report::print(&plan, &Ending::default(), test, as_json);
        return Ok(if arguments.dry_run { WELL } else { status });
    }
    preview::print(&plan, arguments, host, output);
    if arguments.dry_run {
        if as_json {
            report::print(&plan, &Ending::default(), test, true);
        }
        return Ok(WELL);
    }
    if !arguments.yes {
        terminal::confirm("Begin the drill?", REFUSED)?;
    }
    let (plan, ending) = match session {
        Some(session) => session.carry_out(&plan, arguments, output)?,
        None => {
            let test = arguments
                .test
                .clone()
                .map(|command| ClientTest::new(Shell::Own(command), arguments.limits()));
            carry_out(&plan, (arguments.address, socket), test, output)?
        }
    };
    Ok(report::print(&plan, &ending, test, as_json))
}

fn plan(address: Option<IpAddr>, socket: Option<&Path>) -> Outcome<(Plan, Client)> {
    let mut client = Client::open(socket)?;
    Ok((Plan::new(client.status()?, address).map_err(refused)?, client))
}

/// Runs the plan that the operator has seen, if it is still right. The daemon closes a connection while the operator is thinking.
fn carry_out(
    shown: &Plan,
    (address, socket): (Option<IpAddr>, Option<&Path>),
    test: Option<ClientTest>,
    output: Output,
) -> Outcome<(Plan, Ending)> {
    let (mut plan, client) = plan(address, socket)?;
    if client.is_read_only() {
        return Err(Failure::no_daemon(
            "permission denied: only root may move addresses, on the daemon's other socket",
        ));
    }
    if !plan.is_like(shown) {
        return Err(Failure::refused(format!(
            "{REFUSED}: the cluster has changed since; run the command again"
        )));
    }
    let ending = run::run(&mut plan, client, test, output).map_err(refused)?;
    Ok((plan, ending))
}

fn refused(failure: Failure) -> Failure {
    match failure.status {
        super::failure::OUT => Failure::refused(format!("{REFUSED}: {}", failure.what)),
        _ => failure,
    }
}
