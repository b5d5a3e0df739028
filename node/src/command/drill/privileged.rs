//! `standin drill-host`: the part of a drill that runs as root on a node, behind sudo and perhaps ssh.
//!
//! It never learns the test's command. When its input closes or falls silent, it returns the address and removes its pins, as
//! after Ctrl-C.

use std::cell::Cell;
use std::io::{self, BufRead as _, Read as _, Write as _};
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

use super::Output;
use super::client_test::{Answer, ClientTest, Shell, Subject, Watch};
use super::protocol::{Event, GREETING, KEEPALIVE_INTERVAL, Order};
use crate::command::failure::{Failure, Outcome, WELL};
use crate::command::interruption::interrupt;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A caller that is silent for this long has been stopped or cut off, and would leave clients on a broken host.
const CALLER_SILENCE_MAX: Duration = Duration::from_secs(10);
/// The longest order in bytes. It has at most one line of the test's output.
const ORDER_MAX: u64 = 64 << 10;

/// The command's arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct DrillHost {
    /// Greet, and send keepalives. Release 0.8.0 refuses this flag, where it would otherwise wait in silence
    #[arg(long)]
    over_ssh: bool,
}

pub(crate) fn serve(arguments: &DrillHost, socket: Option<&Path>) -> Outcome {
    if arguments.over_ssh {
        // A login script may have left its last line unfinished.
        let _ = writeln!(io::stdout(), "\n{GREETING}");
        thread::Builder::new().spawn(keep_alive).map_err(Failure::refused)?;
    }

    if let Err(Failure { status, what }) = follow_orders(socket) {
        send(&Event::Failed { status, what });
    }
    Ok(WELL)
}

fn keep_alive() {
    while writeln!(io::stdout()).is_ok() {
        thread::sleep(KEEPALIVE_INTERVAL);
    }
}

fn follow_orders(socket: Option<&Path>) -> Outcome<()> {
    let (order_sender, orders) = sync_channel(1);
    let (sign_sender, signs_of_life) = sync_channel(1);
    let read = move || read_orders(&order_sender, &sign_sender);
    thread::Builder::new().spawn(read).map_err(Failure::refused)?;

    let Ok(Order::Plan { address }) = orders.recv() else { return Ok(()) };
    let (shown, _) = super::plan(address, socket)?;
    send(&Event::Planned(Box::new(shown.clone())));

    // The operator may think for any time, since nothing has been changed yet.
    let Ok(Order::Begin { test }) = orders.recv() else { return Ok(()) };
    thread::Builder::new().spawn(move || interrupt_on_silence(&signs_of_life)).map_err(Failure::refused)?;

    let caller = Caller { orders, runs: Cell::new(0) };
    let test = test.map(|limits| ClientTest::new(Shell::Callers(caller), limits));
    let (plan, ending) = super::carry_out(&shown, (address, socket), test, Output::Caller)?;
    send(&Event::Ended { plan: Box::new(plan), ending: Box::new(ending) });
    Ok(())
}

/// Interrupts the drill at the end of the input, or at a line that is no order.
fn read_orders(orders: &SyncSender<Order>, signs_of_life: &SyncSender<()>) {
    let mut line = String::new();
    while let Ok(1..) = io::stdin().lock().take(ORDER_MAX).read_line(&mut line) {
        let _ = signs_of_life.try_send(());
        if !line.trim().is_empty() {
            let Ok(order) = serde_json::from_str(&line) else { break };
            // Nobody listens once the last run of the test is over.
            let _ = orders.send(order);
        }
        line.clear();
    }
    interrupt();
}

fn interrupt_on_silence(signs_of_life: &Receiver<()>) {
    loop {
        match signs_of_life.recv_timeout(CALLER_SILENCE_MAX) {
            Ok(()) => {}
            Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => break,
        }
    }

    interrupt();
    Output::Caller.say(format_args!(
        "The node has heard nothing from this command for {} s, and ends the drill.",
        CALLER_SILENCE_MAX.as_secs()
    ));
}

/// A caller that has gone shows as the end of the input.
pub(super) fn send(event: &Event) {
    if let Ok(line) = serde_json::to_string(event) {
        let _ = writeln!(io::stdout(), "{line}");
    }
}

/// The process that has started this one.
pub(super) struct Caller {
    orders: Receiver<Order>,
    runs: Cell<u64>,
}

impl Caller {
    /// If the caller is gone, the drill has been interrupted, and `watch` fails.
    pub(super) fn run_test<E>(
        &self,
        subject: Subject,
        limit: Duration,
        watch: Watch<'_, E>,
    ) -> Result<Answer, E> {
        let this_run = self.runs.replace(self.runs.get() + 1);
        send(&Event::RunTest { number: this_run, subject, limit });

        loop {
            if let Ok(Order::Tested { number, answer }) = self.orders.recv_timeout(POLL_INTERVAL)
                && number == this_run
            {
                return Ok(answer);
            }
            watch()?;
        }
    }
}
