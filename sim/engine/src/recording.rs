//! What a page about a run shows beyond its trace: each host's state over time, which host had each
//! duty, faults with their ends, and what clients saw.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::kit::{ColumnMeaning, Duty, Kit};
use crate::plan::{Setup, StepAction};
use crate::world::availability::history::Sighting;
use crate::world::fault::Fault;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// A run's states and faults over time.
#[derive(Clone, Debug)]
pub struct Recording {
    /// The cluster it began with.
    pub setup: Setup,
    /// What the protocol's characters in [`columns`](Self::columns) mean.
    pub legend: &'static [ColumnMeaning],
    /// One character a member, as in the trace, whenever one changed.
    pub columns: Vec<(Moment, String)>,
    /// The protocol's duties, each for one host at a time.
    pub duties: Vec<DutyHistory>,
    /// In order of time.
    pub faults: Vec<FaultSpan>,
    /// What a client saw of each public address.
    pub addresses: Vec<(IpAddr, Vec<Sighting>)>,
}

/// Which hosts had a duty, over time.
#[derive(Clone, Debug)]
pub struct DutyHistory {
    /// In a few words.
    pub name: String,
    /// Whether clients wait while no host does it.
    pub for_clients: bool,
    /// The hosts that did it, whenever that changed.
    pub hosts: Vec<(Moment, Vec<HostId>)>,
}

/// A fault, or an action of the protocol, and when it was undone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultSpan {
    /// When it was done.
    pub at: Moment,
    /// When it was undone, if it was.
    pub until: Option<Moment>,
    /// Whether it lasts until it is undone.
    pub lasts: bool,
    /// In a scenario's words.
    pub text: String,
    /// The hosts it concerns; none if it concerns the whole cluster.
    pub hosts: Vec<HostId>,
}

/// Writes a recording while a run goes on.
pub(crate) struct Recorder {
    recording: Recording,
    /// The words that will undo each fault that lasts, by its place.
    undoings: Vec<(usize, String)>,
    /// The steps that have undone a fault of all hosts on a single one, by the fault's place.
    partly_undone: BTreeMap<usize, BTreeSet<String>>,
}

impl Recorder {
    pub(crate) fn new<K: Kit>(setup: &Setup) -> Self {
        let recording = Recording {
            setup: setup.clone(),
            legend: K::LEGEND,
            columns: Vec::new(),
            duties: Vec::new(),
            faults: Vec::new(),
            addresses: Vec::new(),
        };
        Self { recording, undoings: Vec::new(), partly_undone: BTreeMap::new() }
    }

    /// Takes down how the hosts are now.
    pub(crate) fn look(&mut self, now: Moment, columns: String, duties: Vec<Duty>) {
        change(&mut self.recording.columns, now, columns);
        for Duty { name, for_clients, hosts } in duties {
            let known = self.recording.duties.iter().position(|duty| duty.name == name);
            let place = known.unwrap_or_else(|| {
                self.recording.duties.push(DutyHistory { name, for_clients, hosts: Vec::new() });
                self.recording.duties.len() - 1
            });
            change(&mut self.recording.duties[place].hosts, now, hosts);
        }
    }

    /// Takes down what is about to be done.
    pub(crate) fn apply<K: Kit>(&mut self, kit: &K, now: Moment, action: &StepAction<K::Action>) {
        let undo = match action {
            StepAction::Look | StepAction::Joined(_) | StepAction::OnLeader(_) => return,
            StepAction::Fault(fault) => fault.undo().map(|undo| undo.to_string()),
            StepAction::Protocol(action) => kit.undo(action).map(|undo| undo.to_string()),
        };
        let text = action.to_string();
        // What puts things back as they were in the beginning is undone by itself.
        let undo = undo.filter(|undo| *undo != text);
        let faults = &mut self.recording.faults;
        let all = matches!(action, StepAction::Fault(Fault::Heal));
        let effect = text.replacen("restart ", "start ", 1);
        for (place, undoing) in &self.undoings {
            let mut is_over = all || undoes(&text, undoing) || undoes(&effect, undoing);
            if !is_over && undoes(undoing, &effect) {
                let steps = self.partly_undone.entry(*place).or_default();
                steps.insert(effect.clone());
                is_over = steps.len() == self.recording.setup.nodes as usize;
            }
            if is_over {
                faults[*place].until.get_or_insert(now);
            }
        }
        // Of two equal faults each is undone once, though the first time undoes both.
        let undone = self.undoings.iter().position(|(_, undoing)| undoes(&text, undoing));
        if let Some(undone) = undone {
            self.undoings.remove(undone);
            if undo.is_none() {
                return;
            }
        }
        let hosts = self.concerned(&text, matches!(action, StepAction::Fault(_)));
        let (faults, lasts) = (&mut self.recording.faults, undo.is_some());
        self.undoings.extend(undo.map(|undo| (faults.len(), undo)));
        faults.push(FaultSpan { at: now, until: None, lasts, text, hosts });
    }

    /// The hosts that a fault's words name. An action of the protocol is done to the first; what it says of
    /// others (`meet n0 n3`) does not change them.
    fn concerned(&self, text: &str, each: bool) -> Vec<HostId> {
        let mut hosts = Vec::new();
        for part in text.split(" and ") {
            let words = part.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
            let named = words.filter_map(|word| self.named(word));
            hosts.extend(named.take(if each { usize::MAX } else { 1 }).flatten());
        }
        hosts.sort_unstable();
        hosts.dedup();
        hosts
    }

    /// The hosts that a word names: `n2`, `all`, or a duty such as `leader`, for the host that does it now.
    fn named(&self, word: &str) -> Option<Vec<HostId>> {
        let nodes = self.recording.setup.nodes;
        if word == "all" {
            return Some((0..nodes).map(HostId).collect());
        }
        if let Some(duty) = self.recording.duties.iter().find(|duty| duty.name == word) {
            return Some(duty.hosts.last()?.1.iter().take(1).copied().collect());
        }
        let number = word.strip_prefix('n')?.parse().ok()?;
        (number < nodes).then(|| vec![HostId(number)])
    }

    /// The recording, once nothing more happens, with what a client saw of the addresses.
    pub(crate) fn finish(self, addresses: Vec<(IpAddr, Vec<Sighting>)>) -> Recording {
        Recording { addresses, ..self.recording }
    }
}

/// Whether a step's words are these, or the same said of all hosts.
fn undoes(said: &str, undoing: &str) -> bool {
    let host = |word: &str| word.strip_prefix('n').is_some_and(|number| number.parse::<u32>().is_ok());
    if said.contains('|') {
        // Neither the order of the sides matters, nor that of their hosts.
        let [said, undoing] = [said, undoing].map(|text| {
            let sides = text.split('|').map(|side| side.split(' ').filter(|word| host(word)).collect());
            let others: Vec<_> = text.split(' ').filter(|word| !host(word)).collect();
            (sides.collect::<BTreeSet<BTreeSet<_>>>(), others)
        });
        return said == undoing;
    }
    let mut words = undoing.split(' ');
    let same = |word| words.next().is_some_and(|other| word == other || (word == "all" && host(other)));
    said.split(' ').all(same) && words.next().is_none()
}

/// Adds what is so from now on, if it is new. Of several things at one moment only the last is seen.
fn change<T: PartialEq>(history: &mut Vec<(Moment, T)>, now: Moment, so: T) {
    history.pop_if(|(at, _)| *at == now);
    if history.last().is_none_or(|(_, before)| *before != so) {
        history.push((now, so));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_undoes_what_it_names_and_what_it_says_of_all() {
        assert!(undoes("power-on n1", "power-on n1") && undoes("power-on all", "power-on n1"));
        assert!(!undoes("power-on n2", "power-on n1") && !undoes("power-on", "power-on n1"));
        assert!(!undoes("mend all", "mend private") && !undoes("start n1 n2", "start n1"));
        assert!(
            undoes("mend n2 n1 | n0", "mend n0 | n1 n2") && !undoes("mend n1 | n0 n2", "mend n0 | n1 n2")
        );
    }
}
