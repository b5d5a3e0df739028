//! Turns an incident into a scenario: the same cluster, the inferred faults, and the failovers as expectations.

use std::fmt::Write as _;
use std::iter::{once, repeat};

use standin_recording::events::SCENARIO_ADDRESSES_MAX as ADDRESSES_MAX;
use standin_recording::printable;
use standin_sim_cluster::ClusterKit;

use super::fault::Kind;
use super::{DaemonRun, Incident, timeline};
use crate::kit::Kit as _;
use crate::outcome::Verdict;
use crate::scenario::parse::parse;
use crate::scenario::run::play;
use crate::world::ids::HostId;
use crate::world::time::Moment;

const SECOND: u64 = 1_000_000;
/// When the scenario sets up what was so before the incident, and puts the addresses where they were.
const FAULTS_AT: u64 = 10 * SECOND;
const MOVES_AT: u64 = 16 * SECOND;
/// When the recorded time begins in it: a second before the first fault.
const BEGINS_AT: u64 = 19 * SECOND;
const SEEDS: u64 = 4;
/// So many faults before the incident may be left out.
const LATER_STARTS: usize = 2;

type Settings<'a> = Vec<(&'a str, String)>;

/// How exactly a scenario expects what has happened.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Expects {
    /// Each address arrives on the same host.
    Hosts,
    /// Each address is served again.
    Answers,
}

impl Incident<'_> {
    /// The scenario, and what its run in the simulator has shown. `None` if the configuration is not fully known.
    pub(crate) fn scenario(&self) -> Option<(String, String)> {
        // Moving an address pins it, so that is only done where the placement differs.
        let variants = [(1, false)].into_iter().chain((1..=SEEDS).map(|seed| (seed, true)));
        let starts = self.scenario_starts();
        for (start, (seed, with_moves)) in starts.iter().flat_map(|at| repeat(*at).zip(variants.clone())) {
            let text = self.write_scenario(start, seed, with_moves, Expects::Hosts)?;
            if run(&text).is_ok() {
                let has_moves = text.contains("expect within");
                return Some((
                    text,
                    if has_moves { "it fails over the same way" } else { "no address moves in it" }.into(),
                ));
            }
        }
        let text = self.write_scenario(starts[0], 1, true, Expects::Answers)?;
        let result = match run(&text) {
            Ok(()) => "it fails over too, but not to the same hosts".into(),
            Err(why) => format!("it does NOT go the same way: {}", printable(&why)),
        };
        Some((text, result))
    }

    /// Where in the recording a scenario may begin, the best first; never empty.
    ///
    /// The simulated cluster has long been running by then. A node that recovers in it is held back for a while, but not if
    /// the real cluster was still starting. So faults that precede the incident may have to be left out.
    fn scenario_starts(&self) -> Vec<Moment> {
        let settled = self.settled().min(self.focus());
        let before = |at: Moment| Moment(at.0.saturating_sub(SECOND).max(settled.0));
        let mut faults =
            self.faults.iter().map(|fault| fault.at).filter(|at| *at >= settled && *at > Moment::START);
        let first = faults.next().map_or(self.end, before);
        let later = faults.take_while(|at| *at <= self.focus()).take(LATER_STARTS).map(before);
        once(first).chain(later).collect()
    }

    fn write_scenario(&self, start: Moment, seed: u64, with_moves: bool, expects: Expects) -> Option<String> {
        let shifted = |at: Moment| BEGINS_AT + at.since(start).0;
        let run = self.run_at(start);
        let config = run.seen.config_at(run.clock.local(start));
        let addresses = || {
            self.addresses
                .iter()
                .filter(|one| config.addresses.iter().take(ADDRESSES_MAX).any(|it| *it == one.address))
        };

        // A time, a step, and the lines that follow it.
        let mut steps: Vec<(u64, String, String)> = Vec::new();
        for fault in self.faults.iter().filter(|fault| {
            fault.at >= start || (fault.lasts() && fault.until.is_none_or(|until| until > start))
        }) {
            let at =
                if fault.at < start || fault.at == Moment::START { FAULTS_AT } else { shifted(fault.at) };
            steps.push((
                at,
                format!(
                    "# {}\nat {} {}",
                    line(&self.beginning(fault).text()),
                    time(at),
                    line(&fault.step().to_string())
                ),
                String::new(),
            ));
            if let Some((until, undo)) = fault.undoing() {
                let until = shifted(until).max(at + 1_000);
                steps.push((until, format!("at {} {}", time(until), line(&undo.to_string())), String::new()));
            }
        }
        let held: Vec<_> = addresses().filter_map(|one| Some((one.address, one.at(start)?))).collect();
        for (address, host) in held.iter().filter(|_| with_moves) {
            steps.push((
                MOVES_AT,
                format!("at {} move {address} {host} on {host}", time(MOVES_AT)),
                String::new(),
            ));
        }
        let initial = held
            .iter()
            .filter(|_| expects == Expects::Hosts)
            .map(|(address, host)| format!("expect address {address} on {host}\n"));
        steps.insert(0, (BEGINS_AT, format!("at {} look", time(BEGINS_AT)), initial.collect()));
        steps.sort_by_key(|(at, ..)| *at);

        // A step is followed by the arrivals that it has caused, with time to spare for the phases of timers.
        let slack = SECOND + config.checks.iter().map(|check| check.every).max().unwrap_or(0) + config.lease;
        let mut end = steps.last().map_or(BEGINS_AT, |(at, ..)| *at);
        for holders in addresses() {
            for (place, (at, hosts)) in holders.changes.iter().enumerate().filter(|(_, (at, _))| *at > start)
            {
                let stays =
                    holders.changes.get(place + 1).is_none_or(|(next, _)| next.since(*at).0 >= SECOND);
                let ([host], true) = (&hosts[..], stays) else { continue };
                let Some((cause, _, after)) = steps.iter_mut().rfind(|(step, ..)| *step <= shifted(*at))
                else {
                    continue;
                };
                let (within, address) =
                    ((shifted(*at) - *cause + slack).next_multiple_of(100_000), holders.address);
                let place = if expects == Expects::Hosts { format!("on {host}") } else { "answers".into() };
                let _ = writeln!(after, "expect within {} address {address} {place}", time(within));
                end = end.max(*cause + within);
            }
        }

        let mut text = format!("# The incident of {} UTC.\n", &self.utc(self.focus())[..19]);
        let _ = writeln!(
            text,
            "# Written by `standin replay --into-scenario`. {} here is {} UTC.",
            time(BEGINS_AT),
            self.utc(start)
        );
        let (mut settings, mut left_out) = self.settings_at(start)?;
        // An inferred fault hits one link, but stands for the loss of all.
        let kinds = || self.faults.iter().map(|fault| &fault.kind);
        let has_cut = kinds().any(|kind| matches!(kind, Kind::Cut { .. } | Kind::Partition(_)));
        let has_pulled_cable = kinds().any(|kind| *kind == Kind::CablePull);
        for (setting, has_failed, words) in [
            ("second-path", has_cut, "the second heartbeat path"),
            ("interfaces", has_pulled_cable, "spare interfaces"),
        ] {
            if has_failed && let Some(index) = settings.iter().position(|(name, _)| *name == setting) {
                settings.remove(index);
                left_out.push(words);
            }
        }
        left_out.insert(0, "reloads");
        text += "# The faults are inferred from what the nodes saw.\n";
        let _ = writeln!(text, "# Not simulated: {}.", left_out.join(", "));
        let _ = writeln!(text, "protocol cluster\nnodes {}\nseed {seed}", self.len());
        for (name, value) in
            settings.into_iter().chain(self.leader_at(start).map(|host| ("first-leader", host.to_string())))
        {
            let _ = writeln!(text, "set {} {}", line(name), line(&value));
        }
        text.extend(steps.into_iter().map(|(_, step, after)| format!("{step}\n{after}")));
        Some(text + &format!("end {}\n", time((end + 5 * SECOND).next_multiple_of(SECOND))))
    }

    /// A recording of this moment, or else any.
    fn run_at(&self, at: Moment) -> &DaemonRun<'_> {
        self.runs.iter().find(|run| (run.start()..=run.end()).contains(&at)).unwrap_or(&self.runs[0])
    }

    /// The settings, and the options that they lack.
    fn settings_at(&self, at: Moment) -> Option<(Settings<'_>, Vec<&str>)> {
        let (run, nodes) = (self.run_at(at), self.hosts.iter().map(|host| host.node).collect::<Vec<_>>());
        let (local, full) = (run.clock.local(at), &run.seen.full_configs);
        if let Some((_, config)) = full.iter().rfind(|(since, _)| *since <= local).or(full.first()) {
            let mut all = config.scenario_settings(&nodes, ADDRESSES_MAX);
            all.omit_if(config.addresses.len() > ADDRESSES_MAX, "the other addresses");
            return Some((all.settings, all.not_simulated));
        }
        let outline = run.seen.config_at(local);
        let settings: Vec<_> =
            outline.scenario.iter().map(|(name, value)| (&name[..], value.clone())).collect();
        let unknown = vec!["any options that the recording's build did not translate"];
        (outline.nodes == nodes && !settings.is_empty()).then_some((settings, unknown))
    }

    fn leader_at(&self, at: Moment) -> Option<HostId> {
        timeline::leaders(self)
            .into_iter()
            .rfind(|(since, hosts)| *since <= at && !hosts.is_empty())?
            .1
            .first()
            .copied()
    }
}

/// Why a scenario does not pass.
fn run(text: &str) -> Result<(), String> {
    let scenario = parse::<ClusterKit>(text).map_err(|problems| {
        problems.render("scenario", text).lines().next().unwrap_or_default().to_owned()
    })?;
    let kit = ClusterKit::new(&scenario.setup).map_err(|wrong| wrong.to_string())?;
    let verdict = play(kit, &scenario, false).outcome.verdict;
    if verdict == Verdict::Passed { Ok(()) } else { Err(verdict.what().to_owned()) }
}

/// `20.412s`
fn time(micros: u64) -> String {
    let text = format!("{}.{:03}", micros / SECOND, micros / 1_000 % 1_000);
    format!("{}s", text.trim_end_matches('0').trim_end_matches('.'))
}

/// Text from a recording cannot begin another statement.
fn line(text: &str) -> String {
    printable(text).replace(';', ",")
}
