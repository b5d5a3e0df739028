//! `standin drill-host`: the part of a user's drill that runs as root, behind sudo.
//!
//! It exchanges lines of JSON with its caller, and never learns the test's command. When its input closes, it returns the address
//! and removes its pins, as after Ctrl-C.

use std::io::{self, Write as _};
use std::net::IpAddr;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::Output;
use super::client_test::{Answer, ClientTest, Shell, Subject, Watch};
use super::plan::Plan;
use super::report::Ending;
use crate::command::failure::{Failure, Outcome, WELL};
use crate::command::interruption::interrupt;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A caller that answers so much later than its test must end has been stopped, and would leave clients on a broken host.
const CALLER_STALLED: Duration = Duration::from_secs(5);

/// What the caller sends.
#[derive(Serialize, Deserialize)]
pub(super) enum Order {
    Plan {
        address: Option<IpAddr>,
    },
    /// With `--timeout` and `--at-most` if there is a test.
    Begin {
        test: Option<(Duration, Option<Duration>)>,
    },
    /// The result of the run with this number.
    Tested(u64, Answer),
}

/// What the privileged process sends. Any event ends a run of the test that is still under way.
#[derive(Serialize, Deserialize)]
pub(super) enum Event {
    Planned(Box<Plan>),
    Progress(String),
    RunTest { number: u64, subject: Subject, limit: Duration },
    Ended(Box<(Plan, Ending)>),
    Failed { status: u8, what: String },
}

/// A caller that has gone shows as the end of the input.
pub(super) fn send(event: &Event) {
    let _ = serde_json::to_string(event).map(|line| writeln!(io::stdout(), "{line}"));
}

/// The process that has started this one.
pub(super) struct Caller {
    orders: Receiver<Order>,
    runs: std::cell::Cell<u64>,
}

impl Caller {
    fn listen() -> io::Result<Self> {
        let (sender, orders) = channel();
        thread::Builder::new().spawn(move || {
            let _ = io::stdin()
                .lines()
                .map_while(|line| serde_json::from_str(&line.ok()?).ok())
                .try_for_each(|it| sender.send(it));
            interrupt();
        })?;
        Ok(Self { orders, runs: 0.into() })
    }

    pub(super) fn run_test<E>(
        &self,
        subject: Subject,
        limit: Duration,
        watch: Watch<'_, E>,
    ) -> Result<Answer, E> {
        let (number, start) = (self.runs.replace(self.runs.get() + 1), Instant::now());
        send(&Event::RunTest { number, subject, limit });
        loop {
            match self.orders.recv_timeout(POLL_INTERVAL) {
                Ok(Order::Tested(run, answer)) if run == number => return Ok(answer),
                Ok(_) | Err(RecvTimeoutError::Timeout) if start.elapsed() < limit + CALLER_STALLED => {}
                Ok(_) | Err(_) => interrupt(),
            }
            watch()?;
        }
    }
}

pub(crate) fn serve(socket: Option<&Path>) -> Outcome {
    if let Err(Failure { status, what }) = follow_orders(socket) {
        send(&Event::Failed { status, what });
    }
    Ok(WELL)
}

fn follow_orders(socket: Option<&Path>) -> Outcome<()> {
    let caller = Caller::listen().map_err(Failure::refused)?;
    let Ok(Order::Plan { address }) = caller.orders.recv() else { return Ok(()) };
    let (plan, _) = super::plan(address, socket)?;
    send(&Event::Planned(Box::new(plan.clone())));
    let Ok(Order::Begin { test }) = caller.orders.recv() else { return Ok(()) };
    let test = test.map(|(timeout, at_most)| ClientTest::new(Shell::Callers(caller), timeout, at_most));
    send(&Event::Ended(Box::new(super::carry_out(&plan, (address, socket), test, Output::Caller)?)));
    Ok(())
}
