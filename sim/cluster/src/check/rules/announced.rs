//! A host whose kernel drops its announcements does not keep an address that it has acquired, if another node can serve it.

use standin_base::time::Duration;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;

use super::address_checks::Demands;
use crate::check::observe::observer::{Holders, Observer};
use crate::check::observe::timeline::before;
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;

/// For how long a host tries to announce an address.
const TRIES: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Announced {
    looked: u64,
}

impl Rule for Announced {
    const NAME: &'static str = "announcements";
    const PROMISE: &'static str = "A host that cannot announce an address leaves it to a node that can.";

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let Some(from) = seen.horizon(world.now()).and_then(|at| before(at, TRIES)) else { return Ok(()) };
        for host in seen.hosts.running.iter() {
            let is_mute = seen.hosts.get(host).eligibility.is_mute;
            if !is_mute.was(true, from) {
                continue;
            }
            let Some((nodes, file)) = seen.agreed(from).filter(|(nodes, _)| nodes.contains(host)) else {
                continue;
            };
            let Some(other) = nodes.iter().find(|other| seen.is_eligible(*other, from)) else { continue };
            self.looked += 1;
            for (address, holders) in seen.addresses(world) {
                if holders.was(Holders::One(host), from)
                    && holders.since > is_mute.since.max(seen.hosts.disturbed)
                    && !world.is_added_by_hand(host, address)
                    && Demands::of(seen, file, address).are_met(other, from)
                {
                    let what = format!(
                        "{host} keeps {address}, which it cannot announce, although {other} can serve it"
                    );
                    return Err(Violation::liveness("holder-can-announce", what));
                }
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
