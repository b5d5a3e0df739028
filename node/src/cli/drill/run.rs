//! The moves of a drill, and the way back to the cluster as it was.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use standin_core::cluster::{AddressStatus, NodeStatus, Request, Status, Warning, summarise};

use super::Output;
use super::client_test::ClientTest;
use super::plan::{Fault, LOOK_THERE, Plan, Round, Verdict, require_calm};
use super::report::Ending;
use crate::cli::client::Client;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::interruption::{catch, catch_interruptions, is_interrupted};
use crate::cli::status::verdict;
use crate::cli::{claims, nodes, pins, services, table};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long the status may take to show a move that the daemon has confirmed.
const ARRIVAL: Duration = Duration::from_secs(10);
/// How long an address without a service stays on a host, for the failure of a hook to show.
const STAY: Duration = Duration::from_secs(1);
/// How long a drill that has stopped waits for the service on the first holder.
const LAST_START: Duration = Duration::from_secs(60);

/// Why a visit ends early.
enum Halt {
    /// The host that is being tried has failed.
    Failed(Fault),
    /// The drill returns the address, and ends.
    Stop(String),
    /// Something else has moved an address. The drill ends without another move.
    Disturbed(String),
}

impl From<Failure> for Halt {
    fn from(failure: Failure) -> Self {
        Self::Stop(failure.what)
    }
}

struct Runner<'a> {
    client: Client,
    before: &'a Status,
    output: Output,
    /// The pins that the drill may have set, by node.
    pins: BTreeMap<u32, BTreeSet<IpAddr>>,
    /// The latest status, and when the next may be requested.
    now: Status,
    next_poll: Instant,
}

/// Carries out a plan, and records the results in its rows. Fails only if nothing has been changed.
pub(super) fn run(
    plan: &mut Plan,
    client: Client,
    mut test: Option<ClientTest>,
    output: Output,
) -> Outcome<Ending> {
    catch_interruptions();
    // A suspended drill would leave clients on a broken host.
    catch(&[Signal::SIGQUIT, Signal::SIGTSTP]);
    let Plan { before, rounds } = plan;
    let now = before.clone();
    let mut runner = Runner { client, before, output, pins: BTreeMap::new(), now, next_poll: Instant::now() };
    if let Some(test) = &mut test {
        runner.test_first(rounds, test).map_err(|halt| Failure::refused(halt.reason()))?;
    }
    let mut stopped = runner.pin_all().err().map(Halt::reason);
    for round in rounds.iter_mut().filter(|round| round.has_moves()) {
        if stopped.is_some() {
            break;
        }
        if let Err(halt) = runner.play(round, test.as_ref()) {
            if matches!(halt, Halt::Stop(_)) {
                runner.return_home(round);
            }
            stopped = Some(halt.reason());
        }
    }
    let unpinned = runner.unpin_all();
    for row in
        rounds.iter_mut().flat_map(|round| &mut round.rows).filter(|row| row.verdict == Verdict::Planned)
    {
        row.verdict = Verdict::NotTested { why: "the drill has stopped".into() };
    }
    Ok(Ending {
        has_run: true,
        stopped,
        left_pins: unpinned.err().map(|failure| failure.what),
        after: Some(runner.now),
    })
}

impl Halt {
    fn reason(self) -> String {
        match self {
            Self::Failed(Fault { why, .. }) | Self::Stop(why) | Self::Disturbed(why) => why,
        }
    }
}

impl<'a> Runner<'a> {
    fn test_first(&mut self, rounds: &[Round], test: &mut ClientTest) -> Result<(), Halt> {
        for round in rounds.iter().filter(|round| round.has_moves()) {
            let home = self.node(round.home)?;
            for &address in &round.tested {
                self.output.say(format_args!("Testing {address} where it is, on node {}", home.name()));
                let answer = test.run_first((address, home), &mut || self.watch(&[], None))?;
                if let Some(problem) = answer.problem {
                    let output = if answer.output.is_empty() {
                        String::new()
                    } else {
                        format!(" ({})", answer.output)
                    };
                    return Err(Halt::Stop(format!(
                        "the test must pass before the first move, but for {address} it {problem}{output}"
                    )));
                }
            }
        }
        Ok(())
    }

    /// Otherwise the leader might move another address, to even out the numbers.
    fn pin_all(&mut self) -> Result<(), Halt> {
        let before = self.before;
        for node in &before.nodes {
            let own: Vec<_> =
                before.served_by(node.number).filter(|one| !pins::is_pinned(before, *one)).collect();
            self.pins.insert(node.number, own.iter().copied().collect());
            pins::pin(&mut self.client, node, &own)?;
        }
        let deadline = Instant::now() + pins::SHOWN_WITHIN;
        loop {
            self.wait(&[], None)?;
            // A last resort keeps no pin, and has its address only because no other node can take it.
            let mut all = self.now.addresses.iter();
            match all
                .find(|one| !one.moved_by_hand && one.node.is_some_and(|node| one.eligible.contains(&node)))
            {
                None => return Ok(()),
                Some(one) if Instant::now() >= deadline => {
                    return Err(Halt::Stop(format!("{} could not be pinned", one.address)));
                }
                Some(_) => {}
            }
        }
    }

    fn play(&mut self, round: &mut Round, test: Option<&ClientTest>) -> Result<(), Halt> {
        let targets: Vec<_> = round.targets().collect();
        let mut has_failed = false;
        for target in targets {
            if std::mem::take(&mut has_failed) && target != round.home {
                self.try_host(round, round.home, test, false)?;
            }
            if target != round.home {
                self.wait(&round.addresses, None)?;
                require_calm(&self.now).map_err(Halt::Stop)?;
            }
            has_failed = !self.try_host(round, target, test, true)?;
        }
        Ok(())
    }

    /// Returns whether the host has passed. Only a visit that `stays` can prove that, and is recorded as a pass.
    fn try_host(
        &mut self,
        round: &mut Round,
        target: u32,
        test: Option<&ClientTest>,
        stays: bool,
    ) -> Result<bool, Halt> {
        match self.visit(round, target, test, stays) {
            Ok(output) if stays => round.record(target, Verdict::Passed { output }),
            Ok(_) => {}
            Err(Halt::Failed(fault)) => {
                self.output.say(format_args!("  FAILED: {}", fault.why));
                round.record(target, Verdict::Failed(fault));
                // There is no known good host to return to.
                let is_stranded = target == round.home;
                return if is_stranded {
                    Err(Halt::Disturbed("the first holder has failed".into()))
                } else {
                    Ok(false)
                };
            }
            Err(halt) => return Err(halt),
        }
        Ok(true)
    }

    /// Moves a round's addresses to a host, and tests them there. Returns the test's last line.
    fn visit(
        &mut self,
        round: &Round,
        target: u32,
        test: Option<&ClientTest>,
        stays: bool,
    ) -> Result<String, Halt> {
        let node = self.node(target)?;
        let hooks_before = failed_hook(&self.now, target).cloned();
        let moved = self.request_move(round, node);
        self.wait(&round.addresses, Some(target))?;
        moved.map_err(|failure| self.blame(round, node, Fault::new(failure.what, LOOK_THERE)))?;
        self.await_service(round, node)?;
        let available = Instant::now();
        let mut output = String::new();
        for (test, &address) in
            test.into_iter().flat_map(|test| round.tested.iter().map(move |one| (test, one)))
        {
            let answer = test.repeat((address, node), &mut || self.watch_host(round, node))?;
            if let Some(problem) = answer.problem {
                let which = if round.tested.len() > 1 { format!(" of {address}") } else { String::new() };
                let next_step = match target == round.home {
                    true => {
                        "run `standin check --router` there, and see whether the service has started".into()
                    }
                    false => format!(
                        "compare its firewall, its routes and the addresses that its service listens on with those of node \
                         {}. If they are alike, look at its switch port and at the router's ARP table",
                        nodes::name(self.before, round.home)
                    ),
                };
                return Err(Halt::Failed(Fault {
                    why: format!("the test{which} {problem}"),
                    output: answer.output,
                    next_step,
                }));
            }
            self.output.say(format_args!("  the test of {address} has passed"));
            output = answer.output;
        }
        let has_service = self.members(round).any(|one| !one.services.is_empty());
        if stays && has_service {
            let seconds = services::PROOF.as_secs();
            self.output.say(format_args!("  waiting {seconds} s to see that the service keeps running"));
        }
        while stays && available.elapsed() < if has_service { services::PROOF } else { STAY } {
            sleep(POLL_INTERVAL);
            self.watch_host(round, node)?;
        }
        // The test's answer counts only if this host has given it.
        self.wait(&round.addresses, Some(target))?;
        self.watch_host(round, node)?;
        match failed_hook(&self.now, target).filter(|now| Some(*now) != hooks_before.as_ref()) {
            Some(Warning::HookFailed { hook, address: Some(address), problem, .. })
                if stays && round.addresses.contains(address) =>
            {
                let why = format!("the hook {hook} has failed ({problem})");
                Err(Halt::Failed(Fault {
                    why,
                    output,
                    next_step: "repair it, then run `standin reload` there".into(),
                }))
            }
            _ => Ok(output),
        }
    }

    fn request_move(&mut self, round: &Round, node: &NodeStatus) -> Outcome<()> {
        let (address, back) = (round.tested[0], if node.number == round.home { " back" } else { "" });
        let group = if round.addresses.len() > 1 { " and its group" } else { "" };
        self.output.say(format_args!("Moving {address}{group}{back} to node {}", node.name()));
        // The first holder's pin may be the operator's own.
        if node.number != round.home {
            self.pins.entry(node.number).or_default().extend(&round.addresses);
        }
        let start = Instant::now();
        let answer =
            self.client.request(&Request::Move { address, node: node.number }, "the move has failed");
        claims::outwait(&mut self.client, answer, start, address, node.number)
    }

    /// Waits until all addresses of a round are available on a host.
    fn await_service(&mut self, round: &Round, node: &NodeStatus) -> Result<(), Halt> {
        let (start, mut has_arrived, mut last_fine) = (Instant::now(), false, Instant::now());
        loop {
            let is_there = self.members(round).all(|one| one.node == Some(node.number));
            if is_there && self.members(round).all(AddressStatus::is_available) {
                return Ok(());
            }
            has_arrived |= is_there;
            let has_failed =
                self.members(round).any(|one| one.service_outage.as_ref().is_some_and(|it| it.failed));
            if is_there && !has_failed {
                last_fine = Instant::now();
            }
            let limit = if has_arrived || service_fault(&self.now, round, node).is_some() {
                services::FAILURE_CONFIRMED
            } else {
                ARRIVAL
            };
            if last_fine.elapsed() > limit || start.elapsed() > services::START_MAX {
                return Err(self.loss(round, node));
            }
            self.wait(&round.addresses, Some(node.number))?;
        }
    }

    /// The same as [`watch`](Self::watch), while a round's addresses must stay available on a host.
    fn watch_host(&mut self, round: &Round, node: &NodeStatus) -> Result<(), Halt> {
        self.watch(&round.addresses, Some(node.number))?;
        if self.members(round).all(|one| one.node == Some(node.number) && one.is_available()) {
            return Ok(());
        }
        // The cause may be reported a moment after its effect.
        sleep(services::FAILURE_CONFIRMED);
        self.wait(&round.addresses, Some(node.number))?;
        Err(self.loss(round, node))
    }

    /// Why a round's addresses are not available on the host that they were moved to.
    fn loss(&self, round: &Round, node: &NodeStatus) -> Halt {
        let state = self.now.node(node.number).filter(|now| !now.problems.is_empty());
        let outage = self
            .members(round)
            .find_map(|one| one.service_outage.as_ref().filter(|_| one.node == Some(node.number)));
        let fault = service_fault(&self.now, round, node).unwrap_or_else(|| {
            let why =
                state.map(|now| nodes::state(&self.now, now)).or(outage.map(|outage| outage.why.clone()));
            Fault::new(
                why.unwrap_or("it has not kept the address".into()),
                format!("see `standin why {}`", round.tested[0]),
            )
        });
        self.blame(round, node, fault)
    }

    /// A host is not at fault if an operator has taken the address from it.
    fn blame(&self, round: &Round, node: &NodeStatus, fault: Fault) -> Halt {
        let is_drills = |one: &AddressStatus| {
            one.node.is_none_or(|holder| {
                holder == round.home || self.pins.get(&holder).is_some_and(|it| it.contains(&one.address))
            })
        };
        if self.now.node(node.number).is_some_and(verdict::is_in_maintenance) {
            Halt::Disturbed(format!("node {} was taken out of service", node.name()))
        } else if self.members(round).any(|one| one.moved_by_hand && !is_drills(one)) {
            Halt::Disturbed(format!("someone else has moved {}", round.tested[0]))
        } else {
            Halt::Failed(fault)
        }
    }

    /// Waits for the next status, and [watches](Self::watch) it.
    fn wait(&mut self, moving: &[IpAddr], target: Option<u32>) -> Result<(), Halt> {
        sleep(self.next_poll.saturating_duration_since(Instant::now()));
        self.watch(moving, target)
    }

    /// Fails if the drill is interrupted, or an address has left its holder that is not `moving` to the `target`.
    fn watch(&mut self, moving: &[IpAddr], target: Option<u32>) -> Result<(), Halt> {
        let start = Instant::now();
        if start >= self.next_poll {
            self.now = self.client.status()?;
            // The status of thousands of addresses costs the daemon time.
            self.next_poll = Instant::now() + POLL_INTERVAL.max(start.elapsed() * 4);
            let others =
                self.before.addresses.iter().filter(|one| moving.binary_search(&one.address).is_err());
            let (own, foreign): (Vec<_>, Vec<_>) = others
                .filter(|one| self.now.holder(one.address) != one.node)
                .partition(|one| one.node == target);
            if let Some(one) = foreign.first().or(own.first()) {
                let holder = one.node.map(|node| nodes::name(self.before, node)).unwrap_or_default();
                let why = format!("{} has left node {holder}; see `standin why {0}`", one.address);
                return Err(if foreign.is_empty() { Halt::Stop(why) } else { Halt::Disturbed(why) });
            }
        }
        match is_interrupted() || table::has_lost_output() {
            true => Err(Halt::Stop("it was interrupted".into())),
            false => Ok(()),
        }
    }

    /// The last move of a drill that has stopped. No interruption ends it, and the report says if it has failed.
    fn return_home(&mut self, round: &Round) {
        let is_back = |now: &Status| round.addresses.iter().all(|one| now.holder(*one) == Some(round.home));
        let Ok(home) = self.node(round.home) else { return };
        let was_pinned = pins::is_pinned(self.before, round.tested[0]);
        if self.refresh().is_err()
            || is_back(&self.now) && pins::is_pinned(&self.now, round.tested[0]) >= was_pinned
        {
            return;
        }
        match self.request_move(round, home) {
            Ok(()) => {
                let is_starting = |one: &IpAddr, now: &Status| {
                    now.address(*one)
                        .is_some_and(|it| it.service_outage.as_ref().is_some_and(|it| !it.failed))
                };
                let _ = self.client.wait_until(ARRIVAL, is_back);
                let _ = self
                    .client
                    .wait_until(LAST_START, |now| !round.addresses.iter().any(|one| is_starting(one, now)));
            }
            Err(failure) => self.output.say(format_args!("  {}", failure.what)),
        }
    }

    fn unpin_all(&mut self) -> Outcome<()> {
        self.refresh()?;
        let mut result = Ok(());
        for (node, addresses) in &self.pins {
            // A node that is down has lost its pins with its addresses.
            if let Some(node) = self.now.node(*node).filter(|node| node.answers()) {
                result = result.and(pins::unpin(
                    &mut self.client,
                    node,
                    &Vec::from_iter(addresses.iter().copied()),
                ));
            }
        }
        let pins = &self.pins;
        let left = |now: &Status| {
            let is_drills = |one: &&AddressStatus| {
                one.node.and_then(|node| pins.get(&node)).is_some_and(|own| own.contains(&one.address))
            };
            summarise(
                now.addresses.iter().filter(|one| one.moved_by_hand).filter(is_drills).map(|one| one.address),
            )
        };
        self.now = self.client.wait_until(pins::SHOWN_WITHIN, |now| left(now).is_none())?;
        result?;
        if !self.now.knows_holders() {
            return Err(Failure::refused("this node has lost contact with the others"));
        }
        left(&self.now)
            .map_or(Ok(()), |left| Err(Failure::refused(format!("the status still shows a pin of {left}"))))
    }

    /// Gets the status on a new connection, since the daemon may have been restarted.
    fn refresh(&mut self) -> Outcome<()> {
        self.client = Client::open(Some(&self.client.socket.clone()))?;
        self.now = self.client.status()?;
        Ok(())
    }

    fn node(&self, number: u32) -> Result<&'a NodeStatus, Halt> {
        self.before.node(number).ok_or_else(|| Halt::Stop(format!("there is no node {number}")))
    }

    fn members(&self, round: &Round) -> impl Iterator<Item = &AddressStatus> {
        round.addresses.iter().filter_map(|address| self.now.address(*address))
    }
}

/// The unit or holder's check of a round that has failed on a host.
fn service_fault(now: &Status, round: &Round, node: &NodeStatus) -> Option<Fault> {
    let mut services =
        round.addresses.iter().filter_map(|one| now.address(*one)).flat_map(|one| &one.services);
    let failed = services.find(|it| it.node == node.number && it.problem.is_some())?;
    let (name, problem) = (&failed.name, failed.problem.as_ref()?);
    Some(match failed.is_check {
        true => {
            Fault::new(format!("check {name} has failed ({problem})"), "repair the service that it tests")
        }
        false => Fault::new(
            format!("unit {name} has failed ({problem})"),
            format!("see `systemctl status {name}` there"),
        ),
    })
}

fn failed_hook(now: &Status, host: u32) -> Option<&Warning> {
    now.warnings
        .iter()
        .find(|warning| matches!(warning, Warning::HookFailed { node, .. } if node.number == host))
}
