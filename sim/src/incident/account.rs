//! The account of an incident: what was lost when, who decided what, and how long each address was down.

use std::fmt::Write as _;
use std::net::IpAddr;

use serde_json::{Value, json};
use standin_recording::events::{Event, Explanation, Logged};
use standin_recording::{printable, utc};
use standin_sim_engine::units::counted;
pub(super) use standin_sim_engine::units::in_millis as time;

use super::downtime::{Outage, SharedOutage};
use super::fault::Fault;
use super::faults::seconds;
use super::load::other_build;
use super::observe::Source;
use super::{DaemonRun, Incident};
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// The most events and outages that are printed; `--json` and `--trace` have all.
const EVENTS_MAX: usize = 50;
const OUTAGES_MAX: usize = 20;
/// Like events of one host that are this close in time share a line.
const TOGETHER: u64 = 250_000;
/// A shorter time until a holder releases its address is not mentioned.
const DETECTION_MIN: u64 = 100_000;

/// A line of the account.
struct Entry {
    at: Moment,
    /// None for a fault.
    host: Option<HostId>,
    kind: String,
    /// Empty unless `what` is about addresses.
    addresses: Vec<IpAddr>,
    what: What,
}

/// What an entry says.
enum What {
    Acquired,
    Released,
    Claimed,
    Moved {
        from: IpAddr,
        to: IpAddr,
        cause: String,
    },
    /// A finished line, which is never merged with another.
    Other(String),
}

impl Entry {
    /// Whether both say the same, apart from their addresses.
    fn is_alike(&self, other: &Self) -> bool {
        match (&self.what, &other.what) {
            // Every node logs a move, and they may give it different causes.
            (What::Moved { from, to, .. }, What::Moved { from: other_from, to: other_to, .. }) => {
                from == other_from && to == other_to
            }
            (What::Acquired, What::Acquired)
            | (What::Released, What::Released)
            | (What::Claimed, What::Claimed) => self.host == other.host,
            _ => false,
        }
    }
}

impl Incident<'_> {
    /// For people.
    pub(crate) fn account(&self) -> String {
        let mut out = format!(
            "Recorded from {} UTC for {}. Times are seconds since then.\n",
            utc(self.began),
            seconds(self.end.0)
        );
        let width = self.hosts.iter().map(|host| host.name.len()).fold(2, usize::max);
        for (id, host) in self.all_hosts().zip(&self.hosts) {
            let mut rows: Vec<_> = self.runs_of(id).map(|run| self.describe_run(run)).collect();
            if rows.is_empty() {
                rows.push(
                    host.missing
                        .as_ref()
                        .map_or_else(|| "no recording".into(), |why| format!("no recording: {why}")),
                );
            }
            rows.iter()
                .for_each(|row| _ = writeln!(out, "  {:<4}{:<width$}  {row}", id.to_string(), host.name));
        }
        let _ = writeln!(out, "{}.", self.size());

        let entries = self.entries();
        let first = entries
            .partition_point(|entry| entry.at.0 + 5_000_000 < self.focus().0)
            .min(entries.len().saturating_sub(EVENTS_MAX));
        out += if entries.is_empty() { "\nNothing happened.\n" } else { "\nWhat happened:\n" };
        for entry in entries.iter().skip(first).take(EVENTS_MAX) {
            let host = entry.host.map_or("--", |host| self.name(host));
            let _ = writeln!(
                out,
                "{:>9}  {}  {host:<width$}  {}",
                time(entry.at),
                &self.utc(entry.at)[11..],
                self.describe_entry(entry)
            );
        }
        if entries.len() > EVENTS_MAX {
            let _ = writeln!(
                out,
                "  ({first} earlier and {} later events are not shown: see --trace)",
                entries.len() - first - EVENTS_MAX
            );
        }

        let outages = self.outages();
        out += if outages.is_empty() { "\nNo address was down.\n" } else { "\nDowntime:\n" };
        for shared in outages.iter().take(OUTAGES_MAX) {
            let _ = writeln!(
                out,
                "  {}: {} at {}, {}",
                listed(&shared.addresses),
                shared.length("<="),
                time(shared.longest.from),
                self.course(&shared.longest)
            );
        }
        if outages.len() > OUTAGES_MAX {
            let _ = writeln!(out, "  ({} more: see --json)", outages.len() - OUTAGES_MAX);
        }
        if outages
            .iter()
            .map(|shared| &shared.longest)
            .any(|it| it.before.is_some_and(|host| !self.covered(host).contains(it.from.0.saturating_sub(1))))
        {
            out += "  For a host without a recording, downtime counts from its last heartbeat.\n";
        }
        out.extend(self.downtime_caveat().map(|caveat| format!("  {caveat}.\n")));
        out.extend(self.unseen_caveat().map(|caveat| format!("  {caveat}.\n")));
        out + "\n" + &self.verdict() + "\n"
    }

    /// `3 hosts, 1 fault in 20.675 s`
    pub(super) fn size(&self) -> String {
        let hosts = counted(self.len().into(), "host");
        format!("{hosts}, {} in {}", count_faults(self.reported_faults()), seconds(self.end.0))
    }

    /// A warning if a host that was neither recorded nor heard may have served an address during its outage.
    pub(super) fn unseen_caveat(&self) -> Option<String> {
        let may_have_served = |host: &HostId| {
            let (covered, heard) = (self.covered(*host), self.heard(*host));
            let last = covered.iter().chain(heard.iter()).map(|(_, to)| to).max();
            let is_gone = last.is_none_or(|to| to.saturating_add(1_000_000) < self.end.0);
            let outages = self.addresses.iter().flat_map(|one| &one.outages);
            outages.filter(|it| it.during.is_empty()).any(|it| {
                let middle = it.released.0.midpoint(it.to.0);
                let is_unseen = !covered.contains(middle) && !heard.contains(middle);
                if it.to == self.end { is_gone } else { is_unseen && it.after == Some(*host) }
            })
        };
        let unseen: Vec<_> = self.all_hosts().filter(may_have_served).collect();
        (!unseen.is_empty()).then(|| {
            format!(
                "What is shown as down may be served by a host without a recording: {}",
                self.names(&unseen)
            )
        })
    }

    /// Where the address was before and after an outage.
    pub(super) fn course(&self, outage: &Outage) -> String {
        let [before, after] = [outage.before, outage.after].map(|host| host.map(|host| self.name(host)));
        let mut words = match (before, after) {
            _ if outage.during.len() > 1 => format!("SPLIT BRAIN on {}", self.names(&outage.during)),
            (Some(before), Some(after)) if before == after => format!("and back on {after}"),
            (Some(before), Some(after)) => format!("moved from {before} to {after}"),
            (None, Some(after)) => format!("from before the recording until {after} has it"),
            (_, None) if outage.to < self.end => "until a reload removes it".into(),
            (_, None) => "until the recording ends".into(),
        };
        let held = outage.released.since(outage.from).0;
        if let Some(before) = before.filter(|_| held >= DETECTION_MIN) {
            let _ = write!(words, " (still on {before} for the first {})", seconds(held));
        }
        words
    }

    /// A warning if a host has held an address during a fault, and no move history says what that cost.
    pub(super) fn downtime_caveat(&self) -> Option<&'static str> {
        let mut outages = self.addresses.iter().flat_map(|one| &one.outages);
        let is_understated = |outage: &Outage| {
            let is_earlier = |fault: &Fault| {
                fault.lasts() && !fault.is_absence && outage.from.since(fault.at).0 >= DETECTION_MIN
            };
            !outage.is_in_history && outage.during.is_empty() && self.cause_of(outage).is_some_and(is_earlier)
        };
        outages.any(is_understated).then_some(
            "Not every move's history was recorded, so downtime may omit the time to detect a fault: see `standin why`",
        )
    }

    /// The result of the comparison.
    pub(crate) fn verdict(&self) -> String {
        let stopped = self.runs.iter().filter_map(|run| {
            Some(format!(
                "The replay of {} stops at {}: {}",
                self.name(run.host),
                time(run.clock.moment(run.played.reached)),
                run.played.stop.as_ref()?
            ))
        });
        let (stopped, count) =
            (stopped.collect::<Vec<_>>(), self.runs.iter().map(|run| run.played.decisions).sum::<u64>());
        let hosts = |is_meant: &dyn Fn(&DaemonRun<'_>) -> bool| {
            let all: Vec<_> = self.all_hosts().filter(|host| self.runs_of(*host).any(is_meant)).collect();
            (!all.is_empty()).then(|| self.names(&all))
        };
        let mut lines = Vec::new();
        for (source, words) in [
            (Source::Events, "read from the recorded events"),
            (Source::Heartbeats, "derived from the recorded heartbeats and marks"),
        ] {
            lines.extend(
                hosts(&|run| run.seen.source == source)
                    .map(|all| format!("The account of {all} is {words}.")),
            );
        }
        let why = self.runs.iter().find_map(|run| run.played.skipped.as_ref());
        if let Some((all, why)) = hosts(&|run| run.played.skipped.is_some()).zip(why) {
            lines.push(format!("Another build recorded {all}, and no decisions were compared: {why}."));
        }
        if !stopped.is_empty() {
            lines.extend(stopped);
        } else if !self.is_compared() {
            lines.extend(
                (count > 0).then(|| format!("In the other recordings, all {count} decisions are identical.")),
            );
        } else {
            let all = if self.problems.is_empty() { "All" } else { "Replayed as far as valid: all" };
            lines.push(format!("{all} {count} decisions are identical to the recorded ones."));
        }
        lines.join("\n")
    }

    /// For programs.
    pub(crate) fn to_json(&self) -> Value {
        let of_run = |run: &DaemonRun<'_>| {
            json!({
                "from_us": run.start(), "to_us": run.end(), "build": run.part.header.version, "sources": run.part.header.sources,
                "other_build": other_build(&run.part.header).is_some(), "aligned_by_messages": run.clock.by_messages,
                "crashed": run.part.crashed, "inputs": run.played.inputs, "decisions": run.played.decisions,
                "stop": run.played.stop.as_ref().map(ToString::to_string),
                "not_compared": run.played.skipped, "account_from": run.seen.source,
            })
        };
        let hosts = self.all_hosts().zip(&self.hosts).map(|(id, host)| {
            let runs: Vec<_> = self.runs_of(id).map(of_run).collect();
            json!({ "host": id, "node": host.node, "name": host.name, "missing": host.missing.as_ref().filter(|_| runs.is_empty()), "recordings": runs })
        });
        let events = self
            .entries()
            .into_iter()
            .map(|it| json!({ "at_us": it.at, "host": it.host, "kind": it.kind, "text": self.describe_entry(&it) }));
        let addresses = self.addresses.iter().map(|holders| {
            let outages = &holders.outages;
            let total = |is_down: bool| outages.iter().filter(|it| it.during.is_empty() == is_down).map(Outage::length).sum::<u64>();
            let each = outages.iter().map(outage_to_json);
            json!({ "address": holders.address, "downtime_us": total(true), "split_brain_us": total(false), "outages": each.collect::<Vec<_>>() })
        });
        json!({
            "version": 1, "identical": self.is_compared() && self.stops().next().is_none(),
            "compared": self.is_compared(), "problems": self.problems,
            "began": format!("{}Z", utc(self.began).replace(' ', "T")), "length_us": self.end,
            "hosts": hosts.collect::<Vec<_>>(), "events": events.collect::<Vec<_>>(), "addresses": addresses.collect::<Vec<_>>(),
        })
    }

    pub(super) fn utc(&self, at: Moment) -> String {
        utc(self.began.saturating_add_unsigned(at.0))
    }

    pub(super) fn describe_run(&self, run: &DaemonRun<'_>) -> String {
        let mut words = format!("{} to {}: {} inputs", time(run.start()), time(run.end()), run.played.inputs);
        words.extend(run.played.skipped.is_none().then(|| format!(", {} decisions", run.played.decisions)));
        words.extend(
            (run.part.crashed && run.seen.until == run.part.last).then_some("; then the daemon crashed"),
        );
        words
            .extend((!run.clock.by_messages && self.runs.len() > 1).then_some("; placed by its time of day"));
        words + &other_build(&run.part.header).map(|other| format!("; {other}")).unwrap_or_default()
    }

    /// Each with the addresses that it has hit alike, in the order of time.
    pub(super) fn outages(&self) -> Vec<SharedOutage> {
        let mut all: Vec<_> = self
            .addresses
            .iter()
            .flat_map(|one| one.outages.iter().map(|outage| (one.address, outage.clone())))
            .collect();
        all.sort_by_key(|(_, outage)| outage.from);

        let mut groups: Vec<SharedOutage> = Vec::new();
        for (address, new) in all {
            let is_near = |one: Moment, other: Moment| one.0.abs_diff(other.0) <= 20_000;
            let is_alike = |known: &Outage| {
                is_near(known.to, new.to)
                    && (known.before, &known.during, known.after, known.at_most)
                        == (new.before, &new.during, new.after, new.at_most)
            };
            let mut recent =
                groups.iter_mut().rev().take_while(|group| is_near(group.longest.from, new.from));
            match recent.find(|group| is_alike(&group.longest) && !group.addresses.contains(&address)) {
                Some(group) => {
                    group.addresses.push(address);
                    group.shortest = group.shortest.min(new.length());
                    if new.length() > group.longest.length() {
                        group.longest = new;
                    }
                }
                None => groups.push(SharedOutage::new(address, new)),
            }
        }

        for group in &mut groups {
            group.addresses.sort_unstable();
        }
        groups
    }

    fn entries(&self) -> Vec<Entry> {
        let mut all = Vec::new();
        for step in self.reported_faults().flat_map(|fault| self.steps(fault)) {
            all.push(Entry {
                at: step.at,
                host: None,
                kind: step.verb.into(),
                addresses: Vec::new(),
                what: What::Other(step.text()),
            });
        }
        let settled = self.settled().min(self.focus());
        for run in &self.runs {
            for (at, event, explanation) in run.seen.explained_events() {
                let at = run.clock.moment(at);
                if at > settled
                    && let Event::Logged(line) = event
                    && let Some(what) = self.interpret(line, explanation)
                {
                    let addresses =
                        if let What::Other(_) = what { Vec::new() } else { line.addresses.clone() };
                    all.push(Entry { at, host: Some(run.host), kind: line.kind.clone(), addresses, what });
                }
            }
        }
        all.sort_by_key(|entry| entry.at);
        let mut merged: Vec<Entry> = Vec::new();
        for new in all {
            let is_move = matches!(new.what, What::Moved { .. });
            let mut recent = merged.iter_mut().rev().take(64);
            match recent.find(|known| known.is_alike(&new)).filter(|known| {
                !new.addresses.is_empty()
                    && new.at.since(known.at).0 <= TOGETHER * if is_move { 20 } else { 1 }
            }) {
                Some(known) if is_move && known.addresses == new.addresses => {}
                Some(known) if !is_move => known.addresses.extend(new.addresses),
                Some(_) | None => merged.push(new),
            }
        }
        merged
    }

    fn describe_entry(&self, entry: &Entry) -> String {
        let addresses = listed(&entry.addresses);
        printable(&match &entry.what {
            What::Acquired => format!("acquires {addresses}"),
            What::Released => format!("releases {addresses}"),
            What::Claimed => format!("has claimed {addresses} at the provider"),
            What::Moved { from, to, cause } => {
                let from = self.name_at(*from);
                let to = self.name_at(*to);
                format!("records that {addresses} moved from {from} to {to}: {}", self.with_names(cause))
            }
            What::Other(text) => text.clone(),
        })
    }

    fn name_at(&self, node: IpAddr) -> String {
        self.host_of(node).map_or_else(|| node.to_string(), |host| self.name(host).into())
    }

    /// What a log event says, if it matters.
    fn interpret(&self, line: &Logged, explanation: Option<&Explanation>) -> Option<What> {
        let host = |node: &IpAddr| self.name_at(*node);
        let text = match (&line.kind[..], &line.nodes[..]) {
            ("taken", _) => return Some(What::Acquired),
            ("released", _) => return Some(What::Released),
            ("claimed", _) => return Some(What::Claimed),
            ("moved", &[from, to]) => {
                return Some(What::Moved { from, to, cause: line.describe_cause(explanation) });
            }
            ("listening", _) => "starts".into(),
            ("node-dead", [at]) => format!("counts {} as lost", host(at)),
            ("daemon-died", [at]) => {
                format!("learns from the guard of {} that its daemon has died", host(at))
            }
            ("node-connected", [at]) => format!("hears {}", host(at)),
            ("lease-lost", _) => "loses its lease: no majority has renewed it".into(),
            ("lease-taken", _) => "has a lease".into(),
            ("leases-led", _) => "is elected leader, and assigns the addresses".into(),
            ("lease-ended", [at]) => {
                format!("decides as leader that the lease of {} has ended: its addresses fail over", host(at))
            }
            ("reloaded", _) => "reloads its configuration".into(),
            ("check-up" | "address-check-down", _) => line.text.clone(),
            ("holder-unknown", _) => return None,
            _ if line.is_warning => self.with_names(&line.text),
            _ => return None,
        };
        Some(What::Other(text))
    }
}

fn outage_to_json(outage: &Outage) -> Value {
    let Outage { from, to, before, during, after, .. } = outage;
    let mut object =
        json!({ "from_us": from, "to_us": to, "before": before, "during": during, "after": after });
    if outage.is_in_history {
        (object["released_us"], object["at_most"]) = (json!(outage.released), json!(outage.at_most));
    }
    object
}

/// `1 fault`, or `1 fault and 2 operator actions`.
fn count_faults<'a>(all: impl Iterator<Item = &'a Fault>) -> String {
    let (actions, faults): (Vec<_>, Vec<_>) = all.partition(|fault| fault.is_operator_action());
    let faults = counted(faults.len() as u64, "fault");
    if actions.is_empty() {
        faults
    } else {
        format!("{faults} and {}", counted(actions.len() as u64, "operator action"))
    }
}

pub(super) fn listed(addresses: &[IpAddr]) -> String {
    match addresses.split_at_checked(6) {
        Some((first, rest)) if !rest.is_empty() => format!("{} and {} more", joined(first), rest.len()),
        _ => joined(addresses),
    }
}

fn joined(all: &[impl ToString]) -> String {
    all.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::super::fault::{Kind, Statement};
    use super::*;

    #[test]
    fn what_an_operator_has_asked_for_is_no_fault() {
        let request = |verb| Kind::Request(Statement { verb, arguments: "n0".to_owned() });
        let kinds = [request("pause-moves"), Kind::Stall, request("resume-moves"), Kind::Drained(HostId(1))];
        let all = kinds.map(|kind| Fault::on(HostId(0), 0, kind));

        assert_eq!(count_faults(all.iter()), "1 fault and 3 operator actions");
    }
}
