//! The lane of an address, or of a duty of the protocol.

use serde::Serialize;
use standin_base::time::Duration;

use super::reported::{Interval, Reported, ServiceFigures};
use crate::episodes::{self, Change, Episode, ServiceHistory};
use crate::outcome::{AddressOutcome, Outcome};
use crate::world::availability::Spans;
use crate::world::availability::history::Sighting;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// A gap or an overlap this short, as when the lead changes hands, is not shown unless clients notice it.
const HANDOVER: Duration = Duration::from_millis(10);

/// What one host at a time should do, and which did it.
#[derive(Debug, Serialize)]
pub(super) struct Service {
    /// `10.1.0.10`, or `leader`.
    pub(super) name: String,
    /// Whether it is a public address.
    address: bool,
    /// Whether clients wait while no host does it.
    for_clients: bool,
    /// Since when which host does it, and which others would.
    seen: Vec<(Moment, Option<HostId>, Vec<HostId>)>,
    /// When it was not configured.
    pub(super) removed: Vec<(Moment, Moment)>,
    #[serde(flatten)]
    figures: ServiceFigures,
}

impl Service {
    pub(super) fn new(history: ServiceHistory, outcome: &Outcome, reported: &Reported) -> Self {
        let ServiceHistory { name, is_address, for_clients, mut seen } = history;
        if !for_clients {
            seen = without_handovers(&seen);
        }

        let figures = match reported.addresses.get(&name) {
            Some(figures) => figures.clone(),
            None => figures(&name, &seen, outcome, reported.length),
        };

        let seen = seen.into_iter().map(|Sighting { at, by, mut answering }| {
            answering.retain(|host| Some(*host) != by);
            (at, by, answering)
        });
        Self { name, address: is_address, for_clients, seen: seen.collect(), removed: Vec::new(), figures }
    }
}

fn without_handovers(history: &[Sighting]) -> Vec<Sighting> {
    let lasting = history.array_windows().filter(|[seen, next]| next.at.since(seen.at) > HANDOVER);
    let mut kept: Vec<Sighting> = lasting.map(|[seen, _]| seen).chain(history.last()).cloned().collect();
    kept.dedup_by(|later, earlier| later.answering == earlier.answering);
    kept
}

fn figures(
    name: &str,
    history: &[Sighting],
    outcome: &Outcome,
    format: fn(Duration) -> String,
) -> ServiceFigures {
    let end = Moment(outcome.simulated.0);
    let address = outcome.addresses.iter().find(|seen| seen.address.to_string() == name);
    let mut figures =
        ServiceFigures { totals: address.map(|seen| totals(seen, format)), ..Default::default() };

    for episode in episodes::harm(history, end) {
        let interval = Interval { from: episode.from, to: episode.to, lasted: lasted(&episode, end, format) };
        if episode.change == Change::SplitBrain {
            figures.split_brains.push(interval);
        } else {
            figures.outages.push(interval);
        }
    }
    figures
}

fn lasted(episode: &Episode, end: Moment, format: fn(Duration) -> String) -> String {
    // The step that ends a run can also end an outage.
    let is_served_again = episode.change == Change::Outage && !episode.hosts.is_empty();

    if episode.from == end {
        "as the run ends".to_owned()
    } else if episode.to == end && !is_served_again {
        format!("for {}, until the end", format(episode.length()))
    } else {
        format!("for {}", format(episode.length()))
    }
}

fn totals(seen: &AddressOutcome, format: fn(Duration) -> String) -> String {
    let total = |spans: Spans| match spans.total {
        Duration::ZERO if spans.since.is_some() => "as the run ends".to_owned(),
        Duration::ZERO => "none".to_owned(),
        total => format(total),
    };
    format!("Downtime: {}. Split brain: {}.", total(seen.out), total(seen.twice))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::episodes::tests::service;

    fn lasted_in(history: &ServiceHistory) -> String {
        let end = Moment(300_000);
        lasted(&episodes::harm(&history.seen, end)[0], end, |length| length.to_string())
    }

    #[test]
    fn an_outage_lasts_until_the_end_only_if_no_host_serves_then() {
        assert_eq!(lasted_in(&service("a", &[(0, &[1]), (100, &[])])), "for 200ms, until the end");
        assert_eq!(lasted_in(&service("a", &[(0, &[1]), (100, &[]), (300, &[2])])), "for 200ms");
    }
}
