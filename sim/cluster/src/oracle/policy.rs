//! What the manual prescribes beyond the faults themselves: a repair takes a moment, a failed unit backs off, and a cluster
//! whose hosts have all rebooted starts anew.

use std::ops::Range;

use standin_base::time::Duration;
use standin_cluster::START_PROVEN_AFTER;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::faults::{Faults, Trouble};
use super::ideal::AT_ONCE;
use super::timeline::{Timeline, length};

/// Within this time a repaired host has exchanged heartbeats, probed its gateway and granted a lease.
pub(super) const REPAIR: Duration = Duration::from_millis(500);
/// A new cluster spreads its addresses for three seconds after its nodes have arrived.
pub(super) const START_UP: Duration = Duration::from_secs(4);
/// `docs/guides/services.md`, After a failure: the first wait for a retry, and the first back-off.
const RETRY: Duration = Duration::from_secs(2);
const BACK_OFF: Duration = Duration::from_secs(30);
const DOUBLINGS_MAX: u32 = 4;

/// A unit has crashed, or has failed to start.
#[derive(Clone, Copy, Debug)]
pub(super) struct UnitFailure {
    pub(super) at: Moment,
    pub(super) host: HostId,
    /// How often that has happened on this host before.
    pub(super) earlier: u32,
}

impl UnitFailure {
    fn after(self, first: Duration) -> Moment {
        self.at + first.times(1 << self.earlier.min(DOUBLINGS_MAX))
    }

    /// Until then its host leaves the address to healthy ones, and the status says so.
    pub(super) fn back_off_ends(self) -> Moment {
        self.after(BACK_OFF) + REPAIR
    }
}

/// The faults that the ideal cluster reckons with: each lasts for [`REPAIR`] longer, and failed units back off.
pub(super) fn assumed(
    actual: &Timeline,
    unit_failures: &[UnitFailure],
    holders: &[(Range<Moment>, Option<HostId>)],
) -> Timeline {
    let periods = actual.within(Moment::START..Moment::NEVER).filter(|(time, _)| time.end < Moment::NEVER);
    let mut more =
        Vec::from_iter(periods.map(|(time, faults)| (time.end..time.end + REPAIR, faults.lasting())));
    let hosts = actual.0.first().map_or(0, |(_, faults)| faults.hosts.len());
    for failure in unit_failures {
        let only = |trouble| Faults::of_one_host(hosts, failure.host, trouble);
        // Failed hosts take turns, and the next one may start its unit twice.
        let next = unit_failures.iter().find(|other| other.at > failure.at && other.host != failure.host);
        let own_turn = failure.after(RETRY);
        let turn = next.filter(|next| next.at < own_turn + RETRY).map_or(own_turn, |next| next.after(RETRY));
        // "A node whose own start has failed lets the holder start its units twice."
        let tenure =
            holders.iter().rfind(|(time, host)| *host == Some(failure.host) && time.start <= failure.at);
        let is_failed_start = failure.earlier > 0
            || tenure.is_none_or(|(time, _)| failure.at < time.start + START_PROVEN_AFTER);
        if let Some(next) = next.filter(|next| is_failed_start && next.at < failure.back_off_ends()) {
            let second_start = UnitFailure { earlier: next.earlier.max(1), ..*next }.after(RETRY);
            more.push((next.at..second_start, only(Trouble::UNIT)));
        }
        more.push((failure.at..own_turn.max(turn), only(Trouble::UNIT)));
        more.push((failure.at..failure.back_off_ends(), only(Trouble::WORSE)));
    }
    actual.with(&more)
}

/// Whether a daemon runs that takes the cluster to be starting: since its host has booted, it has neither met one that
/// knew better, nor been with all others for `start_up`.
pub(super) fn is_starting(actual: &Timeline, at: Moment, start_up: Duration) -> bool {
    let now = actual.during(at..at);
    let mut has_booted = vec![false; now.hosts.len()];
    let hosts = || (0..now.hosts.len() as u32).map(HostId);
    for (time, faults) in actual.within(Moment::START..at) {
        let runs = |host: HostId| !faults.has(host, Trouble::DAEMON);
        let informed = Vec::from_iter(hosts().filter(|host| runs(*host) && !has_booted[host.index()]));
        let has_ended = hosts().all(runs) && faults.cuts.is_empty() && length(&time) > start_up;
        for host in hosts() {
            let is_told = length(&time) > AT_ONCE
                && runs(host)
                && informed.iter().any(|other| faults.are_linked(host, *other));
            has_booted[host.index()] |= faults.has(host, Trouble::REBOOT);
            has_booted[host.index()] &= !is_told && !has_ended;
        }
    }
    hosts().any(|host| has_booted[host.index()] && !now.has(host, Trouble::DAEMON))
}
