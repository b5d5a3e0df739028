//! The demo's three faults, and the report of what the client sees during each.

use std::sync::mpsc::Receiver;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::hosts::Hosts;
use super::pings::Event;
use crate::command::failure::{Failure, Outcome, well_if};
use crate::command::table::say;

/// The least time that a fault lasts: several leases, and enough to read along.
const FAULT: Duration = Duration::from_secs(3);
/// The time between two faults.
const PAUSE: Duration = Duration::from_millis(1_500);
const TIMEOUT: Duration = Duration::from_secs(20);

pub(super) struct Tour<'a> {
    hosts: &'a Hosts,
    pub(super) events: Receiver<(Instant, Event)>,
    pub(super) start: Instant,
    /// The host that has answered last.
    pub(super) holder: &'static str,
    is_answered: bool,
    downtime: Duration,
    saw_split_brain: bool,
}

impl<'a> Tour<'a> {
    /// Waits until the cluster is healthy and the client gets answers.
    pub(super) fn begin(
        hosts: &'a Hosts,
        events: Receiver<(Instant, Event)>,
        start: Instant,
    ) -> Outcome<Self> {
        let downtime = Duration::ZERO;
        let mut tour =
            Self { hosts, events, start, holder: "", is_answered: false, downtime, saw_split_brain: false };
        tour.await_health()?;
        Ok(tour)
    }

    pub(super) fn run(&mut self) -> Outcome {
        let rows = [
            self.step("Power cut", Self::power_cut)?,
            self.step("Partition", Self::partition)?,
            self.step("Drain", Self::drain)?,
        ];
        say("\nDowntime, as the client measured it");
        rows.iter().for_each(say);
        say(match self.saw_split_brain {
            true => "SPLIT BRAIN: two hosts answered at once. Please report this as a bug.",
            false => "No split brain: two hosts never answered at once.",
        });
        say("\nAdd --shell to break the cluster yourself. `standin init` sets up real hosts.");
        Ok(well_if(!self.saw_split_brain))
    }

    /// Ends the tour's drain, and reports what the client sees until the demo is interrupted.
    pub(super) fn keep_running(self, url: &str) -> Outcome {
        self.hosts.names.iter().try_for_each(|host| self.hosts.run("on", &[host, "standin", "undrain"]))?;
        say(format_args!(
            "\nThe cluster keeps running, with its status page at {url}\nPress Ctrl-C to remove it."
        ));
        self.events.iter().for_each(|(at, event)| say(client_line(at - self.start, event)));
        Err(Failure::refused("the demo's client has stopped"))
    }

    /// Applies a fault to the holder, and returns a row of the summary. Its downtime includes the recovery.
    fn step(&mut self, title: &str, fault: fn(&mut Self, &str) -> Outcome<()>) -> Outcome<String> {
        let start = Instant::now();
        self.watch_until("an answer", |_| start.elapsed() >= PAUSE)?;
        say(format_args!("\n{title}"));
        let before = self.holder;
        self.downtime = Duration::ZERO;
        fault(self, before)?;
        let result = match self.holder {
            after if after == before => format!("still on {after}"),
            after => format!("moved from {before} to {after}"),
        };
        Ok(format!("  {title:9}  {:5.2} s   {result}", self.downtime.as_secs_f64()))
    }

    fn power_cut(&mut self, host: &str) -> Outcome<()> {
        self.act(&format!("{host} loses power without warning"), "crash", &[host])?;
        self.observe(Some(host))?;
        self.act(&format!("{host} boots again"), "boot", &[host])?;
        self.await_health()
    }

    fn partition(&mut self, host: &str) -> Outcome<()> {
        let is_pair = self.hosts.names.len() == 2;
        let text = match is_pair {
            true => "heartbeats are cut; the pair's beacons still pass on the client's link".to_owned(),
            false => format!("{host} loses its heartbeat link, but the client can still reach it"),
        };
        self.act(&text, "partition", &[host])?;
        self.observe((!is_pair).then_some(host))?;
        if self.holder == host {
            self.tell(&format!("client: {host} still answers"));
        }
        self.act("the partition heals", "heal", &[host])?;
        self.await_health()
    }

    fn drain(&mut self, host: &str) -> Outcome<()> {
        self.act(
            &format!("`standin drain` on {host} frees it for maintenance"),
            "on",
            &[host, "standin", "drain"],
        )?;
        self.watch_until("the address to move", |tour| tour.holder != host)
    }

    fn act(&self, text: &str, program: &str, arguments: &[&str]) -> Outcome<()> {
        self.tell(text);
        self.hosts.run(program, arguments)
    }

    /// Lets a fault last, at least until the address has left the host that is expected to lose it.
    fn observe(&mut self, loser: Option<&str>) -> Outcome<()> {
        let start = Instant::now();
        self.watch_until("a failover", |tour| start.elapsed() >= FAULT && Some(tour.holder) != loser)
    }

    fn await_health(&mut self) -> Outcome<()> {
        self.watch_until("a healthy cluster", |tour| tour.hosts.are_ready())?;
        self.tell("the cluster is healthy");
        Ok(())
    }

    /// Prints the client's events until it gets answers and the condition holds.
    fn watch_until(&mut self, what: &str, condition: impl Fn(&Self) -> bool) -> Outcome<()> {
        let start = Instant::now();
        loop {
            let is_met = condition(self);
            while let Ok((at, event)) = self.events.try_recv() {
                say(client_line(at - self.start, event));
                match event {
                    Event::Answers { host, downtime } => {
                        (self.holder, self.is_answered) = (host, true);
                        self.downtime += downtime;
                    }
                    Event::NoAnswer => self.is_answered = false,
                    Event::SplitBrain(..) => self.saw_split_brain = true,
                }
            }
            if is_met && self.is_answered {
                return Ok(());
            }
            if start.elapsed() > TIMEOUT {
                let logs = self.hosts.last_log_lines();
                return Err(Failure::refused(format!("the demo timed out waiting for {what}{logs}")));
            }
            sleep(Duration::from_millis(100));
        }
    }

    fn tell(&self, text: &str) {
        say(line(self.start.elapsed(), text));
    }
}

pub(super) fn client_line(time: Duration, event: Event) -> String {
    line(time, &format!("client: {event}"))
}

fn line(time: Duration, text: &str) -> String {
    format!("{:6.1} s  {text}", time.as_secs_f64())
}
