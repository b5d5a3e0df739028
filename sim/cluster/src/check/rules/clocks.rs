//! A clock that runs too fast or too slow for leases is named in the log within minutes, and no other is.

use standin_base::sorted::SortedSet;
use standin_base::time::Duration;
use standin_cluster::Notice;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;

use crate::check::observe::observer::{DRIFT_MAX, Link, Observer};
use crate::check::observe::timeline::{Since, before};
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;

/// How long the comparison of two clocks may take.
pub(crate) const COMPARISON: Duration = Duration::from_secs(270);
/// How far a logged drift may be off.
const ERROR_PPM: i64 = 1_000;

#[derive(Default)]
pub(super) struct Clocks {
    /// Each host's drift in parts per million, while its daemon keeps up.
    drifts: Vec<Since<Option<i64>>>,
    /// The lowest and highest drift that each host has had; none once its daemon has stalled or its clock has jumped.
    ranges: Vec<Option<(i64, i64)>>,
    /// Which host has logged which.
    logged: SortedSet<(HostId, HostId)>,
    looked: u64,
}

impl Rule for Clocks {
    const NAME: &'static str = "clocks";
    const PROMISE: &'static str =
        "A clock that is more than 1 % off is named in the log within five minutes.";

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.drifts.resize(seen.layout.hosts.len(), Since::default());
        self.ranges.resize(self.drifts.len(), Some((0, 0)));
        for (host, drift) in world.members().zip(&mut self.drifts) {
            let there = world.host(host);
            drift.set(world.now(), there.brisk().then(|| there.clock.drift_ppm().into()));
            let (range, now) = (&mut self.ranges[host.index()], i64::from(there.clock.drift_ppm()));
            let is_even = (there.brisk() || !there.runs()) && there.clock.jumps() == 0;
            *range = range.filter(|_| is_even).map(|(low, high)| (low.min(now), high.max(now)));
        }
        Ok(())
    }

    fn notice(
        &mut self,
        seen: &Observer,
        _: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        let Notice::ClockApart { at, millionths, .. } = *notice else { return Ok(()) };
        let Some(other) = seen.layout.host_at(at) else { return Ok(()) };
        self.logged.insert((host, other));
        let started = seen.hosts.get(host).started.max(seen.hosts.get(other).started);
        if let Some((own, theirs)) = self.ranges[host.index()].zip(self.ranges[other.index()])
            && seen.hosts.link(host, other).was(Link::Clear, started)
        {
            let rate = |theirs: i64, own: i64| (theirs - own) * 1_000_000 / (1_000_000 + own).max(1);
            let possible = rate(theirs.0, own.1) - ERROR_PPM..=rate(theirs.1, own.0) + ERROR_PPM;
            if millionths.unsigned_abs() < DRIFT_MAX || !possible.contains(&millionths.into()) {
                let what = format!(
                    "{host} logs a drift of {millionths} ppm for {other}, which is harmless or untrue"
                );
                return Err(Violation::safety("logged-drift-is-true", what));
            }
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.changed(seen, world)?;
        let Some((from, voters)) = before(world.now(), COMPARISON).zip(seen.membership.settled()) else {
            return Ok(());
        };
        let drift = |host: HostId| {
            let (it, drift) = (seen.hosts.get(host), self.drifts[host.index()]);
            let is_plain =
                it.daemon.since <= from && it.nodes.was(voters, from) && seen.membership.counts(host);
            Some((host, drift.value.filter(|_| is_plain && drift.since <= from)?))
        };
        let nodes: Vec<_> = (voters & seen.hosts.running).iter().filter_map(drift).collect();
        for ((host, own), (other, theirs)) in
            nodes.iter().flat_map(|one| nodes.iter().map(move |two| (*one, *two)))
        {
            if own.abs_diff(theirs) >= u64::from(2 * DRIFT_MAX)
                && seen.hosts.link(host, other).was(Link::Clear, from)
            {
                self.looked += 1;
                if !self.logged.contains(&(host, other)) {
                    let what = format!(
                        "the clocks of {host} and {other} have run apart since {from}, and {host} has not logged it"
                    );
                    return Err(Violation::liveness("clock-drift-is-logged", what));
                }
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
