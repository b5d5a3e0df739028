//! A timeline for each row. It replays the row's example, as the clients that the row is about see it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use standin_core::time::Duration;
use standin_sim_cluster::ClusterKit;
use standin_sim_cluster::bursts::stage::Damage;
use standin_sim_cluster::player::Player;
use standin_sim_engine::episodes::{self, Change};
use standin_sim_engine::panics::guarded;

use super::Deep;
use super::grid::{HEADER, file_name};
use super::rows::Row;
use crate::outcome::{Outcome, Verdict};
use crate::rehearsal::pages::{INDEX, Timeline};
use crate::rehearsal::report::{Figures, rounded};
use crate::rehearsal::{Outage, play, seen};
use crate::scenario::parse::parse;
use crate::world::availability::history::Sighting;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// From each of these moments on, which hosts have no route to clients behind the gateway.
type Unrouted = BTreeMap<Moment, Vec<HostId>>;

impl Deep {
    /// The file name and the content of each row's timeline.
    ///
    /// # Errors
    /// If one cannot be simulated.
    pub fn timelines(&self, cluster_name: &str) -> io::Result<Vec<(String, Vec<u8>)>> {
        let mut pages = Vec::new();
        for (number, row) in (1..).zip(self.reported()) {
            pages.push((file_name(number), self.timeline(number, row, cluster_name)?));
        }
        Ok(pages)
    }

    fn timeline(&self, number: usize, row: &Row, cluster_name: &str) -> io::Result<Vec<u8>> {
        let (cluster, trouble) = self.example(row);
        let scenario = cluster.scenario_with(HEADER, &trouble);
        let mut outcome =
            play::<ClusterKit>(&scenario).map_err(|problems| io::Error::other(problems.to_string()))?;
        let mut caption = cluster.name_hosts(&trouble.what);

        if row.damage == Damage::RoutedOutage {
            move_client_behind_gateway(&scenario, &mut outcome).map_err(io::Error::other)?;
            caption += ". What clients behind the gateway see";
        }

        let mut seen = seen(&outcome, trouble.since, trouble.mended);
        if row.damage == Damage::Outage
            && let Some(mended) = trouble.mended
        {
            // The search has judged the second half of the wait for the repair.
            let span = Duration(self.times.lasting.0 / 2);
            let histories = outcome.recording.iter().flat_map(|recording| &recording.addresses);
            for ((address, history), seen) in histories.zip(&mut seen) {
                let downtime = downtime_before(history, mended, span);
                if seen.out < Outage::UntilMended && downtime.times(2) > span {
                    seen.out = Outage::UntilMended;
                    caption += &format!(
                        ". {address} flaps, and counts as down: it fails for {} of the last {} before the repair",
                        rounded(downtime),
                        rounded(span)
                    );
                }
            }
        }

        let page = Timeline {
            title: format!("{number}. {}", row.title()),
            figures: Figures::of(&seen, outcome.verdict == Verdict::Passed, None),
            runs: 1,
            caption,
            links: vec![(format!("{INDEX}#deep"), format!("All faults of {cluster_name}"))],
            since: trouble.since,
            mended: trouble.mended,
            seen,
        };
        page.write(&cluster, &[], outcome)
    }
}

/// The sum of the outages within the `span` that ends at `until`.
fn downtime_before(history: &[Sighting], until: Moment, span: Duration) -> Duration {
    let earlier = &history[..history.partition_point(|seen| seen.at < until)];
    let harm = episodes::harm_since(earlier, Moment(until.0 - span.0), until);
    let outages = harm.iter().filter(|episode| episode.change == Change::Outage);
    outages.fold(Duration::ZERO, |sum, outage| sum + outage.length())
}

/// Replaces what the simulated client, which is on the link, has seen of a scenario. The error is the message of a crash.
fn move_client_behind_gateway(scenario: &str, outcome: &mut Outcome) -> Result<(), String> {
    let Some(recording) = &mut outcome.recording else { return Ok(()) };
    let moments = recording.addresses.iter().flat_map(|(_, history)| history).map(|seen| seen.at);
    let unrouted = unrouted_hosts(scenario, moments.collect())?;

    for (address, history) in &mut recording.addresses {
        // The default route of IPv6 comes from the router, and is never lost.
        if address.is_ipv4() {
            *history = behind_gateway(history, &unrouted);
        }
    }
    Ok(())
}

/// Plays a scenario again, and checks the routes at these moments and after each step.
fn unrouted_hosts(scenario: &str, mut moments: BTreeSet<Moment>) -> Result<Unrouted, String> {
    let scenario = parse::<ClusterKit>(scenario).map_err(|problems| problems.to_string())?;
    let mut player = Player::start(&scenario.setup).map_err(|wrong| wrong.to_string())?;
    moments.extend(scenario.steps.iter().map(|step| step.at));

    let mut unrouted = Unrouted::new();
    guarded(|| {
        let mut played = 0;
        for at in moments {
            let due = scenario.steps.partition_point(|step| step.at <= at);
            player.play(&scenario.steps[played..due]);
            played = due;

            player.run_until(at);
            unrouted.insert(at, player.hosts_without_default_route());
        }
    })?;
    Ok(unrouted)
}

/// A holder without a route cannot answer. `unrouted` has every moment of the history.
fn behind_gateway(on_link: &[Sighting], unrouted: &Unrouted) -> Vec<Sighting> {
    let mut history = Vec::new();
    for (&at, hosts) in unrouted {
        if let Some(seen) = on_link[..on_link.partition_point(|seen| seen.at <= at)].last() {
            let by = seen.by.filter(|host| !hosts.contains(host));
            history.push(Sighting { at, by, answering: seen.answering.clone() });
        }
    }

    history.dedup_by(|later, earlier| later.by == earlier.by && later.answering == earlier.answering);
    history
}

#[cfg(test)]
mod tests {
    use super::*;

    fn served(at: u64, by: Option<u32>) -> Sighting {
        let by = by.map(HostId);
        Sighting { at: Moment(at), by, answering: by.into_iter().collect() }
    }

    #[test]
    fn clients_behind_the_gateway_wait_while_the_holder_lacks_its_route() {
        let on_link = [served(0, Some(0)), served(20, Some(1))];
        let unrouted = [(0, vec![]), (10, vec![HostId(0)]), (20, vec![HostId(0)]), (30, vec![])];

        let history = behind_gateway(&on_link, &unrouted.map(|(at, hosts)| (Moment(at), hosts)).into());

        let holders: Vec<_> = history.iter().map(|seen| (seen.at.0, seen.by)).collect();
        assert_eq!(holders, [(0, Some(HostId(0))), (10, None), (20, Some(HostId(1)))]);
    }

    #[test]
    fn the_outages_of_a_flapping_address_add_up_until_the_repair() {
        let history = [served(0, None), served(60, Some(0)), served(70, None), served(120, Some(0))];

        assert_eq!(downtime_before(&history, Moment(100), Duration(50)), Duration(40));
    }
}
