//! After an outage of all nodes, no other node gets an address while its last holder may still become eligible in time.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{AddressConfig, Notice};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::calm::{Calm, Degree};
use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::{Holders, Observer};
use crate::check::observe::timeline::before;
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;
use crate::{host, provider};

/// The manual's second, less the drift of clocks.
const WAIT: Duration = Duration::from_millis(950);
/// Every node has noticed an outage of this length.
const NOTICED: Duration = Duration::from_secs(1);
/// The manual's ten seconds, less the time to notice the outage.
const HAD_STANDBY: Duration = Duration::from_secs(8);

#[derive(Default)]
pub(super) struct LastHolder {
    /// The last calm in which several nodes could serve, and the holders that no other has followed since.
    calm: Option<Calm>,
    holders: BTreeMap<IpAddr, HostId>,
    leased: HostSet,
    /// The first and the last tick of the latest outage of all.
    outage: Option<(Moment, Moment)>,
    is_out: bool,
    looked: u64,
}

/// Whether nothing in the file asks for a particular node.
fn is_free(one: &AddressConfig) -> bool {
    one.prefer.is_empty()
        && one.group.is_none()
        && one.priority.is_empty()
        && one.checks.is_empty()
        && one.weights.is_empty()
        && one.nodes.is_empty()
}

impl Rule for LastHolder {
    const NAME: &'static str = "last-holder";
    const PROMISE: &'static str =
        "After an outage of all nodes, addresses wait a second for their last holder.";

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let now = world.now();
        if let Some(calm) = seen.calms.current(Degree::Still) {
            let is_witness = |host| seen.hosts.get(host).file.witnesses.contains(&seen.layout.address(host));
            let servers = calm.nodes.filter(|host| !is_witness(host));
            let are_all_there = seen.membership.settled() == Some(calm.nodes)
                && servers.len() > 1
                && servers.iter().all(|host| seen.is_eligible(host, calm.from));
            if self.calm.is_none_or(|last| last.until < calm.from) {
                let holders = seen.addresses(world).filter_map(|(address, holders)| {
                    let Holders::One(host) = holders.value else { return None };
                    // A host to which the provider has not routed the address has no connections to keep.
                    let awaits_claim = provider::has_claim(&seen.hosts.get(host).file, address)
                        && host::provider(world).routes_to(address) != Some(host);
                    (!awaits_claim).then_some((address, host))
                });
                self.holders = holders.collect();
            }
            (self.calm, self.outage) = (are_all_there.then_some(calm), None);
            return Ok(());
        }
        let is_out = self.leased.iter().all(|host| seen.obstacle(host, now).is_some());
        if is_out {
            let first = self.outage.filter(|_| self.is_out).map_or(now, |(first, _)| first);
            self.outage = Some((first, now));
        }
        self.is_out = is_out;
        Ok(())
    }

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        if matches!(notice, Notice::LeaseAcquired) {
            self.leased = self.leased.with(host);
        } else if matches!(notice, Notice::LeaseLost | Notice::Listening { .. }) {
            self.leased = self.leased.without(host);
        }
        let Notice::Acquired { address, .. } = notice else { return Ok(()) };
        let (Some(last), Some(calm), Some((first, end))) =
            (self.holders.remove(address), self.calm, self.outage)
        else {
            return Ok(());
        };
        let file = &seen.hosts.get(host).file;
        let is_undisturbed =
            |node| seen.hosts.steady(calm.from).contains(node) && seen.hosts.get(node).loaded <= calm.from;
        let applies = end.since(first) >= NOTICED
            && first.since(calm.until) < HAD_STANDBY
            && before(world.now(), WAIT).is_some_and(|from| end >= from)
            && calm.nodes.iter().all(is_undisturbed)
            && !seen.requests.may_be_drained(last, calm.from)
            && !seen.drills.may_have_failed(last, &[*address], calm.from)
            && !seen.requests.was_moved(&[*address])
            && file.keep_connections > Duration::ZERO
            && !file.return_home
            && file.addresses.iter().any(|one| one.address == *address && is_free(one));
        self.looked += u64::from(applies);
        if applies && host != last {
            let what = format!(
                "{host} takes {address} less than a second after an outage of all, instead of {last}"
            );
            return Err(Violation::safety("last-holder-is-preferred", what));
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
