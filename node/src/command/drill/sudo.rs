//! A user's side of a drill: starts the [privileged](super::privileged) process, prints for it, and runs the test.

use std::env;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::IpAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError, channel};
use std::thread;
use std::time::Duration;

use super::client_test::run_command;
use super::plan::Plan;
use super::privileged::{Event, Order};
use super::report::Ending;
use super::{Drill, Output, run};
use crate::command::failure::{Failure, Outcome};
use crate::command::interruption::is_interrupted;
use crate::command::table;
use crate::os::instance;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const NOT_PERMITTED: &str =
    "permission denied: only root may move addresses, and `sudo standin drill-host` has not run";

pub(super) struct Sudo {
    /// Closing its input makes it undo the drill.
    child: Child,
    events: Receiver<Event>,
}

impl Sudo {
    /// sudo asks for a password on the terminal by itself.
    pub(super) fn start(socket: Option<&Path>) -> Outcome<Self> {
        let failure = |error| Failure::no_daemon(format!("{NOT_PERMITTED}: {error}"));
        let mut command = Command::new("sudo");
        command.arg("--").arg(env::current_exe().map_err(failure)?).arg("drill-host");
        command.args(instance::name().into_iter().flat_map(|name| ["--instance", name]));
        // sudo clears the environment, and its process would then drill the default daemon.
        let inherited =
            env::var_os("CTDB_SOCKET").filter(|path| !path.is_empty() && instance::name().is_none());
        command.args(
            socket
                .or(inherited.as_deref().map(Path::new))
                .into_iter()
                .flat_map(|path| [Path::new("--socket"), path]),
        );
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().map_err(failure)?;
        let (output, (sender, events)) = (child.stdout.take().expect("it is piped"), channel());
        let read = move || {
            let lines = BufReader::new(output).lines().map_while(Result::ok);
            // sudo's plugins may print lines of their own.
            lines
                .filter_map(|line| serde_json::from_str(&line).ok())
                .try_for_each(|event| sender.send(event).ok())
        };
        thread::Builder::new().spawn(read).map_err(failure)?;
        Ok(Self { child, events })
    }

    pub(super) fn plan(&mut self, address: Option<IpAddr>) -> Outcome<Plan> {
        self.send(&Order::Plan { address });
        match self.events.recv() {
            Ok(Event::Planned(plan)) => Ok(*plan),
            Ok(Event::Failed { status, what }) => Err(Failure { status, what }),
            Ok(_) | Err(_) => Err(Failure::no_daemon(NOT_PERMITTED)),
        }
    }

    pub(super) fn carry_out(mut self, arguments: &Drill, output: Output) -> Outcome<(Plan, Ending)> {
        run::catch_signals();
        self.send(&Order::Begin {
            test: arguments.test.as_ref().map(|_| (arguments.timeout, arguments.at_most)),
        });
        let mut next = None;
        loop {
            if is_interrupted() || table::has_lost_output() {
                self.child.stdin = None;
            }
            match next.take().map_or_else(|| self.events.recv_timeout(POLL_INTERVAL), Ok) {
                Ok(Event::Progress(text)) => output.say(text),
                Ok(Event::RunTest { number, subject, limit }) => {
                    let mut watch = || match self.events.try_recv() {
                        Err(TryRecvError::Empty) if !is_interrupted() => Ok(()),
                        received => Err(received.ok().map(Box::new)),
                    };
                    match run_command(
                        arguments.test.as_deref().unwrap_or("false"),
                        subject,
                        limit,
                        &mut watch,
                    ) {
                        Ok(answer) => self.send(&Order::Tested(number, answer)),
                        Err(event) => next = event.map(|event| *event),
                    }
                }
                Ok(Event::Ended(result)) => return Ok(*result),
                Ok(Event::Failed { status, what }) => return Err(Failure { status, what }),
                Ok(Event::Planned(_)) | Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(Failure::refused(
                        "the drill's privileged process has been killed: `sudo standin status` says how to undo it",
                    ));
                }
            }
        }
    }

    /// An error shows when the reply is read.
    fn send(&mut self, order: &Order) {
        if let Some((input, line)) = self.child.stdin.as_mut().zip(serde_json::to_string(order).ok()) {
            let _ = writeln!(input, "{line}");
        }
    }
}

impl Drop for Sudo {
    /// This closes its input first. sudo restores the terminal when it ends.
    fn drop(&mut self) {
        let _ = self.child.wait();
    }
}
