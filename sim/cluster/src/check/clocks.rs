//! A clock that runs too fast or too slow for leases is named in the log within minutes.

use standin_base::sorted::SortedSet;
use standin_base::time::Duration;
use standin_cluster::Notice;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;

use super::observer::{DRIFT_MAX, Link, Observer};
use super::timeline::{Since, before};
use super::{Rule, Verdict};
use crate::daemon::Simulated;

/// How long the comparison of two clocks may take.
pub(crate) const COMPARISON: Duration = Duration::from_secs(270);

#[derive(Default)]
pub(super) struct Clocks {
    /// Each host's drift in parts per million, while its daemon keeps up.
    drifts: Vec<Since<Option<i64>>>,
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
        for (host, drift) in world.members().zip(&mut self.drifts) {
            let there = world.host(host);
            drift.set(world.now(), there.brisk().then(|| there.clock.drift_ppm().into()));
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
        if let Notice::ClockApart { at, .. } = notice {
            self.logged.extend(seen.layout.host_at(*at).map(|other| (host, other)));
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
