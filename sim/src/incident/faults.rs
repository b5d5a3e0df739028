//! The faults that explain a recording. They are inferred from what the nodes have seen.

use std::collections::BTreeSet;

use standin_cluster::Request;
use standin_core::text::parse_duration;
use standin_recording::events::{Event, Outline};

use super::fault::{Cable, Fault, Kind, Statement};
use super::spans::Spans;
use super::{DaemonRun, Incident};
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// For so long after its start, a daemon need not have heard the others or know its interfaces.
const STARTING: u64 = 1_500_000;
/// The longest silence that a daemon keeps after its start.
const QUARANTINE_MAX: u64 = 8_000_000;
/// The kernel reports a lost link within this time.
const LINK_DELAY: u64 = 1_000_000;
/// Heartbeats pass within this time after a cable is plugged in.
const RECONNECT_DELAY: u64 = 5_000_000;

/// Pairs of a sender and a receiver.
type Links = BTreeSet<(HostId, HostId)>;

/// All of them, in the order of time.
pub(super) fn infer(incident: &Incident<'_>) -> Vec<Fault> {
    let gap_max = incident.runs.iter().map(|run| run.seen.gap_max).max().unwrap_or(0);
    let mut faults: Vec<_> =
        incident.all_hosts().flat_map(|host| absences(incident, host, gap_max)).collect();
    // Hosts rarely lose power in the same instant: that is a partition, seen from one side.
    let is_off = |fault: &Fault| fault.kind == Kind::PowerOff && fault.at.0 > gap_max;
    let times: Vec<_> = faults.iter().filter(|fault| is_off(fault)).map(|fault| fault.at.0).collect();
    faults.retain(|fault| {
        !is_off(fault) || times.iter().filter(|at| at.abs_diff(fault.at.0) <= gap_max).count() == 1
    });
    for run in &incident.runs {
        let (host, stalls) = (
            run.host,
            Spans::from_iter([(run.start().0, run.end().0)]).without(&run.spans(&run.seen.active)),
        );
        faults.extend(stalls.longer_than(gap_max / 2).iter().map(|(from, to)| {
            Fault::on(host, from + run.seen.heartbeat.min(to - from) / 4, Kind::Stall).ending_at(Some(to))
        }));
    }
    faults.extend(cuts(incident, &faults, gap_max));
    incident.runs.iter().for_each(|run| on_host(incident, run, &mut faults));
    attribute_to_cables(&mut faults, gap_max);
    faults.sort_by_key(|fault| fault.at);
    faults
}

/// Finds the heartbeats that were lost for as long as a host had no link.
fn attribute_to_cables(faults: &mut [Fault], gap_max: u64) {
    for pull in 0..faults.len() {
        if faults[pull].kind != Kind::CablePull {
            continue;
        }
        let (host, at) = (faults[pull].hosts[0], faults[pull].at.0);
        let end = faults[pull].until.unwrap_or(Moment::NEVER).0.saturating_add(RECONNECT_DELAY);
        let mut cable = Cable::Unrelated;
        for cut in &mut *faults {
            let is_of_host = if let Kind::Partition(sides) = &cut.kind {
                sides.iter().any(|side| *side == [host])
            } else {
                matches!(cut.kind, Kind::Cut { .. }) && cut.hosts.contains(&host)
            };
            if is_of_host
                && cut.at.0.abs_diff(at) <= LINK_DELAY + gap_max
                && cut.until.unwrap_or(Moment::NEVER).0 <= end
            {
                (cut.cable, cable) = (Cable::Consequence, Cable::Only);
            }
        }
        faults[pull].cable = cable;
    }
}

/// `0.412 s`
pub(super) fn seconds(micros: u64) -> String {
    format!("{}.{:03} s", micros / 1_000_000, micros / 1_000 % 1_000)
}

/// The times in which a host has no recording, and nobody hears it.
fn absences(incident: &Incident<'_>, host: HostId, gap_max: u64) -> Vec<Fault> {
    let (node, covered, heard) =
        (incident.hosts[host.index()].node, incident.covered(host), incident.heard(host));
    let others = || incident.runs.iter().filter(|run| run.host != host);
    let listening: Spans = others().flat_map(|run| run.spans(&run.seen.active)).collect();
    let unknown = Spans::from_iter([(0, incident.end.0)]).without(&covered).without(&heard);
    let is_reported = |from: u64, to: u64, is_it: &dyn Fn(&Event) -> bool| {
        others().any(|run| {
            run.seen
                .events
                .iter()
                .any(|(at, event)| is_it(event) && (from..=to).contains(&run.clock.moment(*at).0))
        })
    };
    let mut faults = Vec::new();
    for (from, to) in unknown.iter() {
        let last = incident
            .runs_of(host)
            .find(|run| run.end().0.abs_diff(from) <= gap_max && run.seen.until == run.part.last);
        let told = last.and_then(|run| {
            run.seen
                .events
                .iter()
                .find(|(_, event)| matches!(event, Event::Stop))
                .map(|(at, _)| run.clock.moment(*at).0)
        });
        let has_stopped = |event: &Event| matches!(event, Event::Logged(it) if it.kind == "node-stopped" && it.nodes == [node]);
        let has_died = |event: &Event| matches!(event, Event::Logged(it) if it.kind == "daemon-died" && it.nodes == [node]);
        let (at, kind) = if last.is_some_and(|run| run.part.crashed)
            || is_reported(from.saturating_sub(gap_max), from + gap_max, &has_died)
        {
            (from, Kind::Crash)
        } else if listening.and(&Spans::from_iter([(from, to)])).longer_than(gap_max).iter().next().is_none()
        {
            continue;
        } else if told.is_some() || is_reported(from, to, &has_stopped) {
            (told.unwrap_or(from), Kind::Stop)
        } else if from > 0
            && is_reported(from.saturating_sub(gap_max / 4), from + gap_max, &|event| {
                matches!(event, Event::Closed)
            })
        {
            (from, Kind::Crash)
        } else {
            (from, Kind::PowerOff)
        };
        let fault = Fault::on(host, at, kind).ending_at((to < incident.end.0).then_some(to));
        faults.push(Fault { is_absence: true, ..fault });
    }
    faults.extend(
        incident
            .runs_of(host)
            .filter(|run| run.part.crashed && run.seen.until == run.part.last && run.end() == incident.end)
            .map(|run| Fault::on(host, run.end().0, Kind::Crash)),
    );
    faults
}

/// Silences between two nodes that no `known` fault of either explains.
fn cuts(incident: &Incident<'_>, known: &[Fault], gap_max: u64) -> Vec<Fault> {
    let mut links = Vec::new();
    for from in incident.all_hosts() {
        let (heard, covered) = (incident.heard(from), incident.covered(from));
        let first_heard =
            |after: u64| heard.iter().map(|(at, _)| at).find(|at| *at >= after).unwrap_or(u64::MAX);
        let faulty = known
            .iter()
            .filter(|fault| fault.hosts == [from])
            .map(|it| (it.at.0.saturating_sub(gap_max), it.until.unwrap_or(Moment::NEVER).0));
        let starts = incident.runs_of(from).filter(|run| run.part.first == 0).map(|run| run.start().0);
        let excused: Spans =
            faulty.chain(starts.map(|at| (at, first_heard(at).min(at + QUARANTINE_MAX)))).collect();
        for run in incident.runs.iter().filter(|run| run.host != from) {
            let node = incident.hosts[from.index()].node;
            let listening = run.spans(&run.seen.active.without(&Spans::from_iter([(0, STARTING)])));
            for (began, ended) in listening.without(&run.heard(node)).without(&excused).longer_than(gap_max) {
                if !run.seen.config_at(run.clock.local(Moment(began))).nodes.contains(&node) {
                    continue;
                }
                let ended =
                    if ended < run.end().0 { ended } else { contact(incident, from, run.host, ended) };
                links.push((began, ended, from, run.host));
                // Without its recording, the way back is assumed to fail too.
                links.extend((!covered.contains(began + gap_max)).then_some((began, ended, run.host, from)));
            }
        }
    }
    links.sort_unstable();
    // Links that fail and recover together: when the last was heard, when the first was heard again, and which they are.
    let mut groups: Vec<(u64, u64, Links)> = Vec::new();
    for (began, ended, from, to) in links {
        let mut recent = groups.iter_mut().rev().take_while(|group| began.saturating_sub(group.0) <= gap_max);
        match recent.find(|group| group.1.abs_diff(ended) <= gap_max) {
            Some(group) => {
                (group.0, group.1) = (began, group.1.min(ended));
                group.2.insert((from, to));
            }
            None => groups.push((began, ended, [(from, to)].into())),
        }
    }
    groups
        .iter()
        .flat_map(|(began, ended, links)| cut_faults(*began, (*ended < u64::MAX).then_some(*ended), links))
        .collect()
}

/// When either host begins to hear the other again after a time. This ends a silence that outlasts its recording.
fn contact(incident: &Incident<'_>, one: HostId, other: HostId, after: u64) -> u64 {
    let heard = |by: HostId, of: HostId| {
        let node = incident.hosts[of.index()].node;
        incident.runs_of(by).flat_map(move |run| run.heard(node)).map(|(at, _)| at)
    };
    heard(one, other).chain(heard(other, one)).filter(|at| *at >= after).min().unwrap_or(u64::MAX)
}

/// One partition if the links are all those between two groups of hosts, else a cut for each pair.
fn cut_faults(at: u64, until: Option<u64>, links: &Links) -> Vec<Fault> {
    let new = |hosts: Vec<HostId>, kind: Kind| {
        let fault = Fault::on(hosts[0], at, kind).ending_at(until);
        Fault { hosts, ..fault }
    };
    let neighbours =
        |host: HostId| links.iter().filter(|link| link.0 == host).map(|link| link.1).collect::<Vec<_>>();
    let Some(&(first, second)) = links.first() else { return Vec::new() };
    let sides = [neighbours(second), neighbours(first)];
    let across =
        sides[0].iter().flat_map(|one| sides[1].iter().flat_map(|other| [(*one, *other), (*other, *one)]));
    if links.len() > 2 && across.collect::<BTreeSet<_>>() == *links {
        return vec![new(sides.concat(), Kind::Partition(sides))];
    }

    let mut cuts = Vec::new();
    for &(from, to) in links {
        let is_mutual = links.contains(&(to, from));
        if !is_mutual || from < to {
            cuts.push(new(vec![from, to], Kind::Cut { from, to, is_mutual }));
        }
    }
    cuts
}

/// Adds what has happened to a host's checks and interfaces, and what operators have asked for there.
#[expect(clippy::wildcard_enum_match_arm, reason = "few events are about a fault")]
fn on_host(incident: &Incident<'_>, run: &DaemonRun<'_>, faults: &mut Vec<Fault>) {
    let (host, mut configs) = (run.host, run.seen.configs.iter().peekable());
    for (local, event, explanation) in run.seen.explained_events() {
        let at = run.clock.moment(local).0;
        let config = run.seen.config_at(local);
        while let Some((since, config)) = configs.next_if(|(since, _)| *since <= local) {
            end_removed_checks(host, run.clock.moment(*since), config, faults);
        }
        let (at, kind) = match event {
            Event::WasDown(check) => (0, Kind::CheckDown { check: check.clone(), hangs: false }),
            Event::Logged(line) if matches!(&line.kind[..], "check-down" | "address-check-down") => {
                let check = line.subject.clone();
                let hangs = line.has_timed_out(explanation);
                let run_time = if hangs { timeout(config, &check).unwrap_or(0) } else { 0 };
                let began = at.saturating_sub(detection_time(config, &check, false, run_time));
                (began.max(run.start().0), Kind::CheckDown { check, hangs })
            }
            Event::Logged(line) if line.kind == "link-down" && local > STARTING => (at, Kind::CablePull),
            Event::Logged(line) if line.kind == "interface-unreachable" => (at, Kind::UplinkDown),
            Event::WasDrained(node) => {
                let Some(node) = incident.host_of(*node) else { continue };
                (0, Kind::Drained(node))
            }
            Event::Logged(line) => {
                let (ended, at) = match (&line.kind[..], &line.addresses[..]) {
                    ("check-up", _) => (
                        Kind::CheckDown { check: line.subject.clone(), hangs: false },
                        at.saturating_sub(detection_time(config, &line.subject, true, 0)),
                    ),
                    ("link-up", _) => (Kind::CablePull, at),
                    ("interface-reachable", _) => (Kind::UplinkDown, at),
                    ("address-wrong", [address]) => {
                        faults.push(Fault::on(host, at, Kind::AddressVanished(*address)));
                        continue;
                    }
                    _ => continue,
                };
                for fault in faults.iter_mut().filter(|fault| fault.is_open(host, &ended)) {
                    fault.until = Some(Moment(at).max(fault.at));
                }
                continue;
            }
            Event::Request { json, node } => {
                let Ok(request) = serde_json::from_str(json) else { continue };
                let step = request_step(&request, host, node.and_then(|node| incident.host_of(node)));
                faults.extend(step.map(|step| Fault::on(host, at, Kind::Request(step))));
                continue;
            }
            _ => continue,
        };
        if !faults.iter().any(|fault| fault.is_open(host, &kind)) {
            faults.push(Fault::on(host, at, kind));
        }
    }
}

/// Ends the failures of the checks that a host's new configuration lacks.
fn end_removed_checks(host: HostId, at: Moment, config: &Outline, faults: &mut [Fault]) {
    for fault in faults.iter_mut().filter(|fault| fault.until.is_none() && fault.hosts == [host]) {
        if let Kind::CheckDown { check, .. } = &fault.kind
            && config.checks.iter().all(|configured| configured.name != *check)
        {
            fault.until = Some(at.max(fault.at));
            fault.is_check_removed = true;
        }
    }
}

/// How long before a check reports a change its service has changed: within the interval before the first run that counts.
fn detection_time(config: &Outline, name: &str, is_up: bool, run_time: u64) -> u64 {
    let Some(check) = config.checks.iter().find(|check| check.name == name) else { return 0 };
    let earlier_runs = (if is_up { check.up_after } else { check.down_after }).saturating_sub(1);
    let until_last_run = check.every.max(run_time).saturating_mul(earlier_runs.into());
    until_last_run.saturating_add(run_time).saturating_add(check.every / 2)
}

/// A check's timeout, which recorded events have only among the settings of their scenario.
fn timeout(config: &Outline, name: &str) -> Option<u64> {
    let lists =
        config.scenario.iter().filter(|(setting, _)| setting == "checks" || setting == "holder-checks");
    let mut checks = lists.flat_map(|(_, list)| list.split(", "));
    let options = checks.find_map(|check| check.strip_prefix(name)?.strip_prefix(' '))?;
    let time = options.split(' ').find_map(|option| option.strip_prefix("timeout="))?;
    Some(parse_duration(time).ok()?.0)
}

/// A request to `host` that names `node`.
#[expect(clippy::wildcard_enum_match_arm, reason = "other requests move no address")]
fn request_step(request: &Request, host: HostId, node: Option<HostId>) -> Option<Statement> {
    let limit = |seconds: &Option<u32>| seconds.map(|seconds| format!(" for {seconds}s")).unwrap_or_default();
    let forced = |force: &bool| if *force { " force" } else { "" };
    let (verb, arguments) = match request {
        Request::Drain { seconds, force, .. } => {
            ("drain", format!("{}{}{} on {host}", node?, limit(seconds), forced(force)))
        }
        Request::DrainPersistently { seconds, force, .. } => {
            ("drain-persistently", format!("{}{}{} on {host}", node?, limit(seconds), forced(force)))
        }
        Request::Undrain { .. } => ("undrain", format!("{} on {host}", node?)),
        Request::Move { address, .. } => ("move", format!("{address} {} on {host}", node?)),
        Request::Pin { addresses, .. } | Request::Unpin { addresses, .. } if !addresses.is_empty() => {
            let verb = if matches!(request, Request::Pin { .. }) { "pin" } else { "unpin" };
            let addresses = Vec::from_iter(addresses.iter().map(ToString::to_string)).join(",");
            (verb, format!("{addresses} {} on {host}", node?))
        }
        Request::Pause { seconds, .. } => ("pause-moves", format!("{host}{}", limit(seconds))),
        Request::Resume => ("resume-moves", host.to_string()),
        Request::ForceQuorum { dry_run: false, no_probe } => {
            ("force-quorum", format!("{host}{}", if *no_probe { " no-probe" } else { "" }))
        }
        _ => return None,
    };
    Some(Statement { verb, arguments })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_are_named_as_a_partition_where_they_are_one() {
        let steps = |links: &[(u32, u32)]| {
            let links = links.iter().map(|(from, to)| (HostId(*from), HostId(*to))).collect();
            cut_faults(0, None, &links).iter().map(|fault| fault.step().to_string()).collect::<Vec<_>>()
        };
        assert_eq!(steps(&[(0, 1), (1, 0), (1, 2), (2, 1)]), ["partition private n0 n2 | n1"]);
        assert_eq!(steps(&[(0, 1), (1, 0), (2, 1)]), ["cut private n0 <-> n1", "cut private n2 -> n1"]);
    }
}
