//! A user's side of a drill: starts the [privileged](super::privileged) process on this host or on that of `--host`, prints
//! for it, and runs the test.
//!
//! The node only says when the test runs, and for which address of the plan. The command is always the user's own.

use std::env;
use std::ffi::OsString;
use std::net::IpAddr;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use super::client_test::run_command;
use super::plan::Plan;
use super::protocol::{Event, GREETING, Invalid, KEEPALIVE_INTERVAL, Order};
use super::report::Ending;
use super::{Drill, Output, REFUSED, run};
use crate::command::failure::{Failure, OUT, Outcome};
use crate::command::interruption::is_interrupted;
use crate::command::remote::{
    Destination, Login, LoginError, Program, SILENCE_MAX, daemon_flags, refuse_virtual_ip,
};
use crate::command::table;
use crate::os::instance;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const NOT_PERMITTED: &str =
    "permission denied: only root may move addresses, and `sudo standin drill-host` has not run";

pub(super) struct Session<'a> {
    /// Closing its input makes the other side undo the drill.
    login: Login,
    /// None on a node.
    host: Option<&'a Destination>,
    last_sent: Instant,
    last_received: Instant,
}

/// Why no more events arrive.
enum Broken {
    Lost,
    Invalid,
}

impl<'a> Session<'a> {
    /// sudo asks for a password on the terminal by itself.
    pub(super) fn with_sudo(socket: Option<&Path>) -> Outcome<Self> {
        let program =
            env::current_exe().map_err(|error| Failure::no_daemon(format!("{NOT_PERMITTED}: {error}")))?;
        // sudo clears the environment, and its process would then drill the default daemon.
        let inherited =
            env::var_os("CTDB_SOCKET").filter(|path| !path.is_empty() && instance::name().is_none());

        let mut command = Command::new("sudo");
        command.arg("--").arg(program).args(host_arguments(socket.or(inherited.as_deref().map(Path::new))));
        let login =
            Login::spawn(command).map_err(|error| Failure::no_daemon(format!("{NOT_PERMITTED}: {error}")))?;
        Ok(Self::new(login, None))
    }

    /// `socket` is a path on the node.
    pub(super) fn with_ssh(host: &'a Destination, socket: Option<&Path>) -> Outcome<Self> {
        let mut arguments = host_arguments(socket);
        arguments.push("--over-ssh".into());
        let program = Program {
            arguments: &arguments,
            greeting: GREETING,
            shares_password: false,
            survives_ctrl_c: true,
        };

        match Login::open(Some(host), &program, &mut None) {
            Ok(login) => Ok(Self::new(login, Some(host))),
            Err(LoginError::OtherRelease) => Err(Failure::no_login(format!(
                "{host}: it runs another release than this machine ({}), and a drill needs the same on both",
                crate::VERSION
            ))),
            Err(error) => Err(error.at(host)),
        }
    }

    fn new(login: Login, host: Option<&'a Destination>) -> Self {
        Self { login, host, last_sent: Instant::now(), last_received: Instant::now() }
    }

    pub(super) fn plan(&mut self, address: Option<IpAddr>) -> Outcome<Plan> {
        self.send(&Order::Plan { address });
        let plan = match self.next_event() {
            Ok(Event::Planned(plan)) if address.is_none_or(|address| plan.tests_only(address)) => *plan,
            Ok(Event::Failed { status, what }) => return Err(Failure { status: status.max(OUT), what }),
            Ok(_) => return Err(self.not_begun(&Broken::Invalid)),
            Err(broken) => return Err(self.not_begun(&broken)),
        };

        if let Some(host) = self.host {
            let virtual_ips = plan.before.addresses.iter().map(|entry| entry.address);
            refuse_virtual_ip(host, self.login.address(), virtual_ips)?;
        }
        Ok(plan)
    }

    /// Has the plan that the operator has seen carried out.
    pub(super) fn carry_out(
        mut self,
        shown: &Plan,
        arguments: &Drill,
        output: Output,
    ) -> Outcome<(Plan, Ending)> {
        run::catch_signals();
        self.last_received = Instant::now();
        self.send(&Order::Begin { test: arguments.test.as_ref().map(|_| arguments.limits()) });

        let mut pending = None;
        loop {
            match pending.take().unwrap_or_else(|| self.next_event()) {
                Ok(Event::Progress(text)) => output.say(text),
                Ok(Event::RunTest { number, subject, limit }) => {
                    let (Some(command), true) = (&arguments.test, shown.tests(subject.0)) else {
                        return Err(self.unfinished(&Broken::Invalid));
                    };

                    // An interrupted drill ends the run with its next event.
                    let mut watch =
                        || self.poll(Duration::ZERO).transpose().map_or(Ok(()), |next| Err(Box::new(next)));
                    match run_command(command, subject, limit.min(arguments.timeout), &mut watch) {
                        Ok(answer) => self.send(&Order::Tested { number, answer }),
                        Err(next) => pending = Some(*next),
                    }
                }
                Ok(Event::Ended { plan, ending }) => return Ok((*plan, *ending)),
                Ok(Event::Failed { status, what }) => return Err(Failure { status: status.max(OUT), what }),
                Ok(Event::Planned(_)) => return Err(self.unfinished(&Broken::Invalid)),
                Err(broken) => return Err(self.unfinished(&broken)),
            }
        }
    }

    fn next_event(&mut self) -> Result<Event, Broken> {
        loop {
            if let Some(event) = self.poll(POLL_INTERVAL)? {
                return Ok(event);
            }
        }
    }

    /// Reads at most one line. The keepalive is sent from here, so that it ends when this thread no longer runs the test.
    fn poll(&mut self, timeout: Duration) -> Result<Option<Event>, Broken> {
        if is_interrupted() || table::has_lost_output() {
            self.login.close_input();
        } else if self.last_sent.elapsed() >= KEEPALIVE_INTERVAL {
            self.login.send("");
            self.last_sent = Instant::now();
        }

        match self.login.lines().recv_timeout(timeout) {
            Ok(line) => {
                self.last_received = Instant::now();
                Event::parse(&line).map_err(|Invalid| Broken::Invalid)
            }
            Err(RecvTimeoutError::Timeout)
                if self.host.is_none() || self.last_received.elapsed() < SILENCE_MAX =>
            {
                Ok(None)
            }
            Err(_) => Err(Broken::Lost),
        }
    }

    /// An error shows when the reply is read.
    fn send(&self, order: &Order) {
        if let Ok(line) = serde_json::to_string(order) {
            self.login.send(&line);
        }
    }

    fn not_begun(&self, broken: &Broken) -> Failure {
        match (broken, self.host) {
            (Broken::Invalid, _) => {
                Failure::refused(format!("{REFUSED}: `standin drill-host` has sent an invalid message"))
            }
            (Broken::Lost, Some(host)) => {
                Failure::no_login(format!("{host}: {REFUSED}: the connection has been lost"))
            }
            (Broken::Lost, None) => Failure::no_daemon(NOT_PERMITTED),
        }
    }

    fn unfinished(&self, broken: &Broken) -> Failure {
        let status = instance::command("status");
        match (broken, self.host) {
            (Broken::Invalid, _) => Failure::refused(format!(
                "`standin drill-host` has sent an invalid message, so the drill ends; {status} names whatever is left to do"
            )),
            (Broken::Lost, Some(host)) => Failure::no_login(format!(
                "{host}: the connection has been lost. If the drill still runs there, it returns the address and ends; \
                 {status} names whatever is left to do"
            )),
            (Broken::Lost, None) => Failure::refused(
                "the drill's privileged process has been killed: `sudo standin status` says how to undo it",
            ),
        }
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        // sudo restores the terminal when it ends. ssh may never end on a connection that is lost.
        if self.host.is_none() {
            self.login.wait();
        }
    }
}

/// The command line of the privileged process, after the program.
fn host_arguments(socket: Option<&Path>) -> Vec<OsString> {
    [vec!["drill-host".into()], daemon_flags(socket)].concat()
}
