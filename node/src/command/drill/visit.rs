//! One stop of a drill: the move to a host, the test there, and who is to blame if either fails.

use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use standin_cluster::{AddressStatus, Attribution, NodeStatus, Request, Status, Suggested, Warning};

use super::client_test::{ClientTest, RETRY_AFTER};
use super::measurement::Measurement;
use super::plan::{FailedTest, Fault, Round, look_there};
use super::run::{ARRIVAL, Halt, POLL_INTERVAL, Runner};
use crate::command::client::Client;
use crate::command::failure::{Failure, Outcome};
use crate::command::{attribution, claims, nodes, services};
use crate::os::instance;
use crate::report::services::pending_hook;

/// How long an address stays on a host at least, so that its first announcements are out.
const STAY: Duration = Duration::from_secs(1);
/// After this time the drill says what it waits for, and a move may be given up.
const SLOW: Duration = Duration::from_secs(2);

impl Runner<'_> {
    /// Moves a round's addresses to a host, and tests them there. Returns the test's last line.
    pub(super) fn visit(
        &mut self,
        round: &Round,
        target: u32,
        test: Option<&ClientTest>,
        stays: bool,
        counts: &mut Measurement,
    ) -> Result<String, Halt> {
        let node = self.node(target)?;
        let hook_before = failed_hook(&self.now, target).cloned();
        let began = Instant::now();
        self.move_to(round, node)?;
        self.await_service(round, node)?;
        let available = Instant::now();
        let output = test
            .map(|test| self.ask_client(round, node, test, began, counts))
            .transpose()?
            .unwrap_or_default();
        if !stays {
            return Ok(output);
        }
        let has_service = self.members(round).any(|one| !one.services.is_empty());
        let stay = if has_service { services::PROOF } else { round.hook_time.max(STAY) };
        if stay > STAY {
            let what = if has_service { "the service keeps running" } else { "no hook fails" };
            self.output.say(format_args!("  waiting {} s to see that {what}", stay.as_secs()));
        }
        let (mut addresses, mut last_run) = (round.tested.iter().cycle(), Instant::now());
        // A host that has passed late has used up its stay, and must still be asked again.
        let mut owes_run = test.is_some();
        loop {
            // A host that answers only now and then has passed once too.
            if let Some(test) = test.filter(|_| last_run.elapsed() >= RETRY_AFTER)
                && let Some(address) = addresses.next()
            {
                test.run_again((*address, node.name()), counts, &mut || self.watch_host(round, node))?;
                last_run = Instant::now();
                owes_run = false;
            }
            // The test's answer counts only if this host still has the address afterwards.
            self.wait(&round.addresses, Some(target))?;
            self.watch_host(round, node)?;
            let is_over = available.elapsed() >= stay && !owes_run;
            // An earlier failure of `address-up` lasts until the hook has succeeded.
            if let Some(warning @ Warning::HookFailed { hook, address: Some(address), problem, .. }) =
                failed_hook(&self.now, target)
                && round.addresses.contains(address)
                && (Some(warning) != hook_before.as_ref() || is_over && hook.ends_with("address-up"))
            {
                let (why, next_step) = (
                    format!("the hook {hook} has failed ({})", problem.show(instance::operator())),
                    format!("repair it, then run {} there", Suggested::elsewhere("reload")),
                );
                return Err(Halt::Failed(Fault { output, ..Fault::new(why, next_step) }));
            }
            if is_over {
                return Ok(output);
            }
        }
    }

    /// Returns the last line of the last address's test. The move `began` with its request.
    fn ask_client(
        &mut self,
        round: &Round,
        node: &NodeStatus,
        test: &ClientTest,
        began: Instant,
        counts: &mut Measurement,
    ) -> Result<String, Halt> {
        let (mut output, moved, mut longest) = (String::new(), began.elapsed(), Duration::ZERO);
        for &address in &round.tested {
            let (start, failed_before) = (Instant::now(), counts.failed);
            let answer = test.repeat((address, node.name()), counts, &mut || self.watch_host(round, node))?;
            output = answer.output;
            let Some(problem) = answer.problem else {
                // An address that passes at once has not waited for the tests of those before it.
                longest = longest.max(if counts.failed == failed_before {
                    moved + start.elapsed()
                } else {
                    began.elapsed()
                });
                self.output.say(format_args!("  the test of {address} has passed"));
                continue;
            };
            let which = if round.tested.len() > 1 { format!(" of {address}") } else { String::new() };
            let next_step = match node.number == round.home {
                true => format!(
                    "run {} there, and see whether the service has started",
                    Suggested::elsewhere("check --router")
                ),
                false => format!(
                    "compare its firewall, its routes and the addresses that its service listens on with those of node {}. If \
                     they are alike, look at its switch port and at the router's ARP table",
                    nodes::name(self.before, round.home)
                ),
            };
            let why = format!("the test{which} {problem}");
            let test = Some(FailedTest { address, problem });
            return Err(Halt::Failed(Fault { why, output, next_step, test }));
        }
        counts.wait = Some(longest);
        Ok(output)
    }

    /// Requests a move, and watches the cluster until that is answered.
    fn move_to(&mut self, round: &Round, node: &NodeStatus) -> Result<(), Halt> {
        let origin = self.last_target.unwrap_or(round.home);
        let request = self.prepare_move(round, node);
        let request = thread::Builder::new().spawn(request).map_err(|error| Halt::Stop(error.to_string()))?;
        let (start, mut awaited) = (Instant::now(), None);
        while !request.is_finished() {
            if start.elapsed() < SLOW {
                sleep(POLL_INTERVAL / 10);
                continue;
            }
            self.wait(&round.addresses, Some(node.number))?;
            let describe = |one: &AddressStatus| {
                claims::note(&self.now, one)
                    .filter(|_| one.node.is_none())
                    .or_else(|| Some(one.service_outage.as_ref()?.why.to_string()))
            };
            if let Some(what) =
                self.members(round).find_map(describe).filter(|what| Some(what) != awaited.as_ref())
            {
                self.output.say(format_args!("  waiting: {what}"));
                awaited = Some(what);
            }
        }
        let result = request.join().unwrap_or_else(|_| Err(Failure::refused("the request has crashed")));
        self.wait(&round.addresses, Some(node.number))?;
        result.map_err(|failure| {
            let has_claim = self.members(round).any(|one| one.claim.is_some());
            let next_step = if has_claim {
                "run the address's claim there by hand, and read the log".to_owned()
            } else {
                look_there()
            };
            // A refused move leaves the address where it was.
            self.blame(round, node, origin, Fault::new(failure.what, next_step))
        })
    }

    /// Announces a move and notes its pin. Returns the request, which blocks on a connection of its own.
    pub(super) fn prepare_move(
        &mut self,
        round: &Round,
        node: &NodeStatus,
    ) -> impl FnOnce() -> Outcome<()> + use<> {
        let (address, target, socket) = (round.tested[0], node.number, self.client.socket.clone());
        let back = if target == round.home { " back" } else { "" };
        let group = if round.addresses.len() > 1 { " and its group" } else { "" };
        self.output.say(format_args!("Moving {address}{group}{back} to node {}", node.name()));
        // The first holder's pin may be the operator's own.
        if target != round.home {
            self.pins.entry(target).or_default().extend(&round.addresses);
        }
        self.last_target = Some(target);
        let by = self.now.accepts_by.then(|| Attribution::of_drill(&attribution::user()));
        move || {
            let (mut client, start) =
                (Client::open_briefly(Some(&socket), &mut String::new())?, Instant::now());
            let answer = client.request(&Request::Move { address, node: target, by }, "the move has failed");
            claims::outwait(&mut client, answer, start, address, target)
        }
    }

    /// Waits until all addresses of a round are available on a host, and its hooks have promoted their service.
    fn await_service(&mut self, round: &Round, node: &NodeStatus) -> Result<(), Halt> {
        let (start, mut has_arrived, mut last_fine) = (Instant::now(), false, Instant::now());
        let mut has_told = false;
        loop {
            let is_there = self.members(round).all(|one| one.node == Some(node.number));
            if is_there && self.members(round).all(|one| one.is_available() && one.pending_hook.is_none()) {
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
            if start.elapsed() >= SLOW
                && !has_told
                && let Some(what) = self.members(round).find_map(|one| {
                    pending_hook(&self.now, one)
                        .or_else(|| Some(one.service_outage.as_ref()?.why.to_string()))
                })
            {
                self.output.say(format_args!("  waiting: {what}"));
                has_told = true;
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
            let why = state
                .map(|now| nodes::state(&self.now, now, instance::operator()))
                .or(outage.map(|outage| outage.why.to_string()));
            Fault::new(
                why.unwrap_or("it has not kept the address".into()),
                format!("see {}", instance::command(format_args!("why {}", round.tested[0]))),
            )
        });
        // The first holder's pin has ended when the address left.
        self.blame(round, node, node.number, fault)
    }

    /// A host is not at fault if an operator has taken the address from it. A pin on `may_have_pin` is no sign of that.
    fn blame(&self, round: &Round, node: &NodeStatus, may_have_pin: u32, fault: Fault) -> Halt {
        let is_foreign = |holder: u32| holder != node.number && holder != may_have_pin;
        if self.now.node(node.number).is_some_and(NodeStatus::is_in_maintenance) {
            Halt::Disturbed(format!("node {} was taken out of service", node.name()))
        } else if self.members(round).any(|one| one.moved_by_hand && one.node.is_some_and(is_foreign)) {
            Halt::Disturbed(format!("someone else has moved {}", round.tested[0]))
        } else {
            Halt::Failed(fault)
        }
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
    let name = &failed.name;
    let problem = failed.problem.as_ref()?.show(instance::operator());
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
