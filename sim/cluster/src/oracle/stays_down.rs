//! A lasting outage: an address stays down, or keeps going down, beside a host that could serve it.
//!
//! This rule has no budget for each fault. It waits until every back-off has had its time, so it also fits claims.

use std::net::IpAddr;
use std::ops::Range;

use standin_base::time::Duration;
use standin_cluster::Cluster;
use standin_sim_engine::world::World;
use standin_sim_engine::world::availability::history::Sighting;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::faults::{Faults, Trouble};
use super::ideal::Ideal;
use super::needs::Needs;
use super::record::{RECOVERY, Record};
use super::rules::Case;
use super::timeline::{before, length, spans};
use super::{Evidence, Finding, Harm};
use crate::provider;
use crate::settings::Layout;

/// The end of a run that is judged. It is longer than the longest wait between two starts of a unit, which is 32 s.
const WINDOW: Duration = Duration::from_secs(40);
/// An address that is down for so much of the window counts as down, even if it answers now and then.
const DOWNTIME_MIN: Duration = Duration::from_secs(10);
/// The faults that a host finds only by trying to serve.
const HIDDEN: Trouble = Trouble::UNIT.union(Trouble::REFUSAL).union(Trouble::UNCLAIMABLE);

/// For how long some host must have been able to serve before an outage counts as lasting.
pub(crate) fn patience(layout: &Layout) -> Duration {
    WINDOW.times(2) + provider::recovery_time(&layout.files[0])
}

/// Whether a run whose faults stay as they are needs no more time: each address is served steadily, or no host could serve it.
pub(crate) fn is_at_rest(record: &Record, client: &[(IpAddr, Vec<Sighting>)], now: Moment) -> bool {
    let ideal = Ideal(&record.layout);
    let Some((_, all)) = record.periods.0.last() else { return false };
    let mut quiet = RECOVERY + ideal.long_timing().times(3) + provider::recovery_time(ideal.config());
    if all.any_has(Trouble::HUNG) {
        quiet = quiet + ideal.hang_time();
    }

    client.iter().all(|(address, history)| {
        let needs = Needs { layout: &record.layout, address: *address };
        let faults = needs.faults(all).lasting();
        let is_steady = clients(needs).all(|client| {
            ideal.candidate(&faults, client.minds).is_none()
                || client.downtimes(history, &faults, now).all(|time| time.end + quiet <= now)
        });

        // A broken host may take the address back when its back-off ends.
        let may_return = history.last().and_then(|seen| seen.by).is_some_and(|server| {
            ideal
                .servers()
                .any(|host| host != server && faults.has(host, HIDDEN) && needs.may_fail_back(server, host))
        });
        is_steady && !may_return
    })
}

/// The hosts that could serve the client on the link.
pub(crate) fn candidates(layout: &Layout, world: &World<Cluster>) -> Vec<HostId> {
    Ideal(layout).candidates(&Faults::of(layout, world), Trouble::empty()).collect()
}

#[derive(Clone, Copy)]
struct Client {
    place: &'static str,
    /// It gets no answer from a host with this trouble.
    minds: Trouble,
}

fn clients(needs: Needs<'_>) -> impl Iterator<Item = Client> {
    let near = Client { place: "on the link", minds: Trouble::empty() };
    let routed = Client { place: "behind the gateway", minds: Trouble::ROUTE };
    [near].into_iter().chain(needs.has_routed_client().then_some(routed))
}

impl Client {
    /// When it has had no answer, if these faults have been there throughout.
    fn downtimes(
        self,
        history: &[Sighting],
        faults: &Faults,
        end: Moment,
    ) -> impl Iterator<Item = Range<Moment>> {
        let is_down = |server: Option<HostId>| server.is_none_or(|host| faults.has(host, self.minds));
        let all = spans(history.iter().map(|seen| (seen.at, is_down(seen.by))), end);
        all.into_iter().filter(|(_, is_down)| *is_down).map(|(time, _)| time)
    }
}

impl Case<'_> {
    pub(super) fn lasting_outage(&self, history: &[Sighting]) -> Option<Finding> {
        let patience = patience(&self.record.layout);
        if self.end.since(Moment::START) < patience {
            return None;
        }
        let watched = before(self.end, patience)..self.end;
        let window_start = before(self.end, WINDOW);
        let throughout = self.actual.during(watched.clone()).lasting();
        let current = self.actual.during(self.end..self.end);

        // The file leaves the address with a holder whose service has stopped.
        let place = self.record.places.get(&self.needs.address)?.last()?.1;
        if place.is_some_and(|host| current.has(host, Trouble::WEIGHT)) && !self.needs.preempts() {
            return None;
        }

        clients(self.needs).find_map(|client| {
            let host = self.ideal.candidate(&throughout, client.minds)?;
            let mut downtimes = Vec::from_iter(client.downtimes(history, &current, self.end));
            downtimes.retain(|time| time.end > window_start);
            let downtime = downtimes
                .iter()
                .fold(Duration::ZERO, |sum, time| sum + length(&(time.start.max(window_start)..time.end)));
            if downtime < DOWNTIME_MIN {
                return None;
            }

            let what = format!(
                "has a lasting outage: the client {} gets no answer for {downtime} of the last {WINDOW}, \
                 although {host} could have served it for {patience}",
                client.place
            );
            let time = downtimes[0].start.clamp(watched.start, window_start)..self.end;
            Some(Finding { evidence: Evidence::LASTING, ..self.finding(Harm::Outage, time, &what) })
        })
    }
}
