//! Hosts by their names, and faults in the words of a rehearsal.

use std::collections::BTreeMap;

use standin_leases::message::Message;
use standin_recording::printable;

use super::Incident;
use super::fault::{Cable, Fault, Kind, Statement};
use crate::rehearsal::timeline::step_in_words;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// The beginning or the end of a fault.
pub(super) struct Step {
    pub(super) at: Moment,
    /// In the language of scenarios.
    pub(super) verb: &'static str,
    pub(super) what: String,
    pub(super) hosts: String,
}

impl Step {
    /// `cable pulled: web1`
    pub(super) fn text(&self) -> String {
        format!("{}: {}", self.what, self.hosts)
    }
}

impl Incident<'_> {
    pub(super) fn name(&self, host: HostId) -> &str {
        &self.hosts[host.index()].name
    }

    pub(super) fn names(&self, hosts: &[HostId]) -> String {
        hosts.iter().map(|host| self.name(*host)).collect::<Vec<_>>().join(", ")
    }

    /// A line of a log, with the name of each node instead of its address. It knows addresses, and no wording.
    pub(super) fn with_names(&self, text: &str) -> String {
        let name_of = |address: &str| Some(self.name(self.host_of(address.parse().ok()?)?));
        let mut named = String::new();
        for word in text.split(' ') {
            let bare = word.trim_end_matches([':', ';', ',']);
            let repeated = bare.strip_prefix('(').and_then(|rest| name_of(rest.strip_suffix(')')?));
            if !repeated.is_some_and(|name| named.ends_with(name)) {
                named.extend([if named.is_empty() { "" } else { " " }, name_of(bare).unwrap_or(bare)]);
            }
            named += &word[bare.len()..];
        }
        named
    }

    /// The names of the hosts by the node numbers in their messages. A number that several have had names none.
    pub(super) fn names_by_number(&self) -> BTreeMap<u32, Option<&str>> {
        let mut names = BTreeMap::new();
        for message in &self.messages {
            let Ok(envelope) = Message::decode(&message.bytes) else { continue };
            let name = self.name(message.from);
            names.entry(envelope.from.0).or_insert(Some(name)).take_if(|known| *known != name);
        }
        names
    }

    pub(super) fn beginning(&self, fault: &Fault) -> Step {
        let mut step = self.step(fault, fault.at, &fault.step());
        // A recording shows less than a rehearsal knows.
        if fault.kind == Kind::PowerOff {
            step.what = "power lost or cut off".into();
        } else if fault.kind == Kind::Crash {
            step.what = "daemon killed or crashed".into();
        }
        step
    }

    fn ending(&self, fault: &Fault) -> Option<Step> {
        let (at, undo) = fault.undoing()?;
        let mut step = self.step(fault, at, &undo);
        if fault.kind == Kind::PowerOff {
            step.what = "heard again".into();
        } else if matches!(fault.kind, Kind::Crash | Kind::Stop) {
            step.what = "daemon started".into();
        } else if let Kind::CheckDown { check, .. } = &fault.kind
            && fault.is_check_removed
        {
            step.what = format!("check {} removed", printable(check));
        }
        Some(step)
    }

    /// The beginning of a fault, and its end if that was recorded.
    pub(super) fn steps(&self, fault: &Fault) -> Vec<Step> {
        [self.beginning(fault)].into_iter().chain(self.ending(fault)).collect()
    }

    fn step(&self, fault: &Fault, at: Moment, statement: &Statement) -> Step {
        let names: Vec<_> = self.hosts.iter().map(|host| host.name.clone()).collect();
        let (what, hosts) = step_in_words(&names, fault.cable == Cable::Only, &statement.to_string());
        Step { at, verb: statement.verb, what: printable(&what), hosts: printable(&hosts) }
    }
}
