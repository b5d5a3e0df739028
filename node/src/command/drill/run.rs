//! The moves of a drill, and the way back to the cluster as it was.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::net::IpAddr;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use nix::unistd::geteuid;
use standin_cluster::{AddressStatus, NodeStatus, Status, Warning, summarise};

use super::Output;
use super::client_test::ClientTest;
use super::measurement::Measurement;
use super::memory::{Memory, Obstacle};
use super::plan::{Fault, Plan, Round, Verdict, require_calm};
use super::report::Ending;
use crate::command::client::Client;
use crate::command::failure::{Failure, Outcome};
use crate::command::interruption::{catch, catch_interruptions, is_interrupted};
use crate::command::{nodes, pins, table};
use crate::os::instance;
use crate::state_files::unfinished_drill::{Mark, UnfinishedDrill};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long the status may take to show a move that the daemon has confirmed.
pub(super) const ARRIVAL: Duration = Duration::from_secs(10);
/// How long a drill that has stopped waits for the service on the first holder.
const LAST_START: Duration = Duration::from_secs(60);

/// How long it waits for this host's daemon, which may be restarting.
const RECONNECT: Duration = Duration::from_secs(20);

/// Why a visit ends early.
pub(super) enum Halt {
    /// The host that is being tried has failed.
    Failed(Fault),
    /// It has also lost an address of its own, so the drill returns the moved one and ends.
    Collapsed(Fault),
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

pub(super) struct Runner<'a> {
    pub(super) client: Client,
    pub(super) before: &'a Status,
    pub(super) output: Output,
    /// The pins that the drill may have set, by node.
    pub(super) pins: BTreeMap<u32, BTreeSet<IpAddr>>,
    /// The latest status, and when the next may be requested.
    pub(super) now: Status,
    next_poll: Instant,
    /// Where the current round's last move was to.
    pub(super) last_target: Option<u32>,
}

/// Carries out a plan, and records the results in its rows. Fails only if nothing has been changed.
pub(super) fn run(
    plan: &mut Plan,
    client: Client,
    mut test: Option<ClientTest>,
    output: Output,
) -> Outcome<Ending> {
    catch_signals();
    let mark = mark(plan, output);
    let Plan { before, rounds, .. } = plan;
    let now = before.clone();
    let mut runner = Runner {
        client,
        before,
        output,
        pins: BTreeMap::new(),
        now,
        next_poll: Instant::now(),
        last_target: None,
    };
    if let Some(Err(halt)) = test.as_mut().map(|test| runner.test_first(rounds, test)) {
        mark.into_iter().for_each(Mark::remove);
        return Err(Failure::refused(halt.reason()));
    }
    let mut stopped = runner.pin_all().err().map(Halt::reason);
    for round in rounds.iter_mut().filter(|round| round.has_moves()) {
        if stopped.is_some() {
            break;
        }
        if let Err(halt) = runner.play(round, test.as_ref()) {
            if matches!(halt, Halt::Stop(_)) {
                runner.return_home(round);
                runner.remember_after_stop(round, test.as_ref());
            }
            stopped = Some(halt.reason());
        }
    }
    let unpinned = runner.unpin_all();
    mark.into_iter().filter(|_| unpinned.is_ok()).for_each(Mark::remove);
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

pub(super) fn catch_signals() {
    catch_interruptions();
    // A suspended drill would leave clients on a broken host.
    catch(&[Signal::SIGQUIT, Signal::SIGTSTP]);
}

/// Lets the status name this drill if it is killed. The mark of an earlier one that was killed stays instead.
fn mark(plan: &Plan, output: Output) -> Option<Mark> {
    if plan.before.warnings.iter().any(|one| matches!(one, Warning::DrillUnfinished { .. })) {
        return None;
    }
    let rounds = plan.rounds.iter().filter(|round| round.has_moves());
    let homes = rounds.filter_map(|round| Some((round.tested[0], plan.before.node(round.home)?.address)));
    let drill = UnfinishedDrill { homes: homes.collect(), earlier_pins: plan.earlier_pins().collect() };
    let warn = |why: &String| {
        output.say(format_args!("Warning: if this drill is killed, the status will not say so: {why}"));
    };
    Mark::create(&drill).inspect_err(warn).ok()
}

impl Halt {
    fn reason(self) -> String {
        match self {
            Self::Failed(Fault { why, .. })
            | Self::Collapsed(Fault { why, .. })
            | Self::Stop(why)
            | Self::Disturbed(why) => why,
        }
    }
}

impl<'a> Runner<'a> {
    fn test_first(&mut self, rounds: &[Round], test: &mut ClientTest) -> Result<(), Halt> {
        for round in rounds.iter().filter(|round| round.has_moves()) {
            let home = self.node(round.home)?;
            for &address in &round.tested {
                self.output.say(format_args!("Testing {address} where it is, on node {}", home.name()));
                let answer = test.run_first((address, home.name()), &mut || self.watch(&[], None))?;
                if let Some(problem) = answer.problem {
                    let output = if answer.output.is_empty() {
                        String::new()
                    } else {
                        format!(" ({})", answer.output)
                    };
                    let hint =
                        match geteuid().is_root() && env::var_os("SUDO_USER").is_some() && test.is_own() {
                            true => ". It has run as root: without sudo, it gets your ssh and agent",
                            false => "",
                        };
                    return Err(Halt::Stop(format!(
                        "the test must pass before the first move, but for {address} it {problem}{output}{hint}"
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
        self.last_target = None;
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
        let mut counts = Measurement::default();
        let visited = self.visit(round, target, test, stays, &mut counts);
        round.measured.extend((counts.runs > 0).then_some((target, counts)));
        if visited.is_ok() && target == round.home {
            self.remember_failures(round);
        }

        match visited {
            // A host that was only slow serves its clients, so the drill goes on from there.
            Ok(output) if stays => {
                let too_slow = test.and_then(|test| counts.exceeds(test.at_most?));
                let next_step = "see how long its service takes to start, and whether the switch and the router follow a move at once";
                if let Some(why) = too_slow {
                    let fault = Fault { output, ..Fault::new(why, next_step) };
                    round.record(
                        target,
                        Verdict::Failed(fault),
                        Some(Memory::NotRemembered(Obstacle::AtMost)),
                    );
                } else {
                    let memory = self.report_pass(round, target, test.is_some());
                    round.record(target, Verdict::Passed { output }, memory);
                }
            }
            Ok(_) => {}
            Err(Halt::Failed(fault)) => {
                self.output.say(format_args!("  FAILED: {}", fault.why));
                round.record_failure(target, fault);
                // There is no known good host to return to.
                let is_stranded = target == round.home;
                round.is_stranded = is_stranded;
                return if is_stranded {
                    Err(Halt::Disturbed("the first holder has failed".into()))
                } else {
                    Ok(false)
                };
            }
            Err(Halt::Collapsed(fault)) => {
                round.is_stranded = target == round.home;
                let reason = format!("node {} has failed", nodes::name(self.before, target));
                round.record_failure(target, fault);
                return Err(Halt::Stop(reason));
            }
            Err(halt) => return Err(halt),
        }
        Ok(true)
    }

    /// Waits for the next status, and [watches](Self::watch) it.
    pub(super) fn wait(&mut self, moving: &[IpAddr], target: Option<u32>) -> Result<(), Halt> {
        sleep(self.next_poll.saturating_duration_since(Instant::now()));
        self.watch(moving, target)
    }

    /// Fails if the drill is interrupted, or an address has left its holder that is not `moving` to the `target`.
    pub(super) fn watch(&mut self, moving: &[IpAddr], target: Option<u32>) -> Result<(), Halt> {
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
                let (why, step) = (
                    format!("{} has left node {holder}", one.address),
                    format!("see {}", instance::command(format_args!("why {}", one.address))),
                );
                let is_planned =
                    target.and_then(|node| self.now.node(node)).is_some_and(NodeStatus::is_in_maintenance);
                return Err(match foreign.is_empty() && !is_planned {
                    true => Halt::Collapsed(Fault::new(why, step)),
                    false => Halt::Disturbed(format!("{why}; {step}")),
                });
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
        let Some(target) = self.last_target.filter(|_| self.refresh().is_ok()) else { return };
        // That ends a move which is still under way.
        if let Some(node) = self.now.node(target).filter(|node| node.answers() && target != round.home) {
            let _ = pins::unpin(&mut self.client, node, &round.addresses);
        }
        match self.prepare_move(round, home)().and_then(|()| self.refresh()) {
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

    /// Gets the status, if need be on a new connection: the daemon may have been restarted.
    pub(super) fn refresh(&mut self) -> Outcome<()> {
        if let Ok(now) = self.client.status().inspect(|now| self.now.clone_from(now))
            && now.majority == Some(true)
        {
            return Ok(());
        }
        // A new daemon gets to know its peers one by one.
        let knows_all =
            |now: &Status| now.majority == Some(true) && now.nodes.iter().all(|node| node.version.is_some());
        let (socket, start) = (self.client.socket.clone(), Instant::now());
        loop {
            let result = Client::open(Some(&socket)).and_then(|mut client| Ok((client.status()?, client)));
            let is_informed =
                result.as_ref().is_ok_and(|(now, _)| knows_all(now) && now.unserved().next().is_none());
            if is_informed || start.elapsed() >= RECONNECT {
                (self.now, self.client) =
                    result.map_err(|_| Failure::refused("no daemon answers on this host"))?;
                return Ok(());
            }
            sleep(POLL_INTERVAL * 4);
        }
    }

    pub(super) fn node(&self, number: u32) -> Result<&'a NodeStatus, Halt> {
        self.before.node(number).ok_or_else(|| Halt::Stop(format!("there is no node {number}")))
    }
}
