//! The circumstances of a failure, for reports and pages: the active faults, and what each host has logged last.

use crate::outcome::Outcome;
use crate::trace::Line;
use crate::world::ids::HostId;

/// How many events of each host are shown, and how many steps.
const EVENTS_SHOWN: usize = 4;
/// Of more hosts or faults than this, only the most relevant are shown.
const SHOWN_MAX: usize = 12;

/// Lines of text; none for a run that has passed or was not recorded.
#[derive(Clone, Debug, Default, serde::Serialize)]
pub(crate) struct Circumstances {
    faults: Vec<String>,
    events: Vec<String>,
}

impl Circumstances {
    pub(crate) fn of(outcome: &Outcome) -> Self {
        let Some((at, recording)) = outcome.failed_at.zip(outcome.recording.as_ref()) else {
            return Self::default();
        };
        let begun = recording.faults.iter().filter(|fault| fault.lasts && fault.at <= at);
        let active = begun.filter(|fault| fault.until.is_none_or(|until| at < until));
        let mut faults: Vec<_> =
            active.map(|fault| format!("{:>14}  {}", fault.at.to_string(), fault.text)).collect();
        if faults.len() > SHOWN_MAX {
            let omitted = faults.len() - SHOWN_MAX;
            faults.splice(..omitted, [format!("{:>14}  {omitted} earlier ones", "…")]);
        }

        let concerned = named_hosts(outcome.verdict.what());
        let mut hosts: Vec<_> = (0..outcome.nodes).map(HostId).collect();
        hosts.sort_by_key(|host| !concerned.contains(host));
        hosts.truncate(SHOWN_MAX);
        let mut events = Vec::new();
        for host in [None].into_iter().chain(hosts.into_iter().map(Some)) {
            // Inputs and effects have blank columns.
            let is_event =
                |line: &&Line| line.host == host && line.at <= at && !line.columns.trim().is_empty();
            let last: Vec<_> = outcome.lines.iter().rev().filter(is_event).take(EVENTS_SHOWN).collect();
            events.extend(last.iter().rev().map(ToString::to_string));
        }
        Self { faults, events }
    }

    /// The headings with their lines, unless there are none.
    pub(crate) fn sections(&self) -> impl Iterator<Item = (&'static str, String)> {
        let all =
            [("active faults", &self.faults), ("the last steps, and each host's last events", &self.events)];
        all.into_iter()
            .filter(|(_, lines)| !lines.is_empty())
            .map(|(heading, lines)| (heading, lines.join("\n")))
    }
}

/// The hosts that a failure's words name: `n0`, `n12`.
pub(crate) fn named_hosts(what: &str) -> Vec<HostId> {
    let words = what.split(|c: char| !c.is_ascii_alphanumeric());
    let mut hosts: Vec<HostId> =
        words.filter_map(|word| Some(HostId(word.strip_prefix('n')?.parse().ok()?))).collect();
    hosts.sort_unstable();
    hosts.dedup();
    hosts
}
