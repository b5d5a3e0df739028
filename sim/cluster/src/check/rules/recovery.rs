//! After every fault has been healed, the cluster does what its files say. That may take a [remedy](crate::remedy), but only
//! if a list or a voter was lost. A daemon does not give up its start too early.

use standin_base::sorted::SortedSet;
use standin_base::time::Duration;
use standin_cluster::{Config, Notice};

use standin_sim_engine::check::Violation;
use standin_sim_engine::kit_helpers::hosts_in_sentence;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;

use crate::check::observe::observer::Observer;
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;
use crate::host;

/// How long a daemon waits at least for its own IPv6 address, by a clock that may run fast.
const ADDRESS_WAIT: Duration = Duration::from_secs(4);

#[derive(Default)]
pub(super) struct Recovery {
    /// Whether a voter of some running daemon was not running at the last tick before any remedy.
    lacks_voter: bool,
    looked: u64,
}

impl Recovery {
    fn check_addresses(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        file: &Config,
    ) -> Verdict {
        for one in file.addresses_of(seen.layout.address(host)) {
            self.looked += 1;
            let (address, holders) = (one.address, world.public_holders(one.address).collect::<Vec<_>>());
            if holders.len() != 1 {
                let what = format!("{address} is served by {} after healing", hosts_in_sentence(&holders));
                return Err(Violation::liveness("served-after-heal", what));
            }
            let wants_routes = !one.routes.is_empty() || !one.rules.is_empty();
            if holders == [host] && wants_routes && !host::has_routes(world, host, address) {
                let what = format!("{host} has {address} without its routes");
                return Err(Violation::liveness("routes-follow-address", what));
            }
        }
        Ok(())
    }
}

fn check_nodes(world: &World<impl Simulated>, host: HostId, file: &Config) -> Verdict {
    let nodes = host::status(world, host).map(|status| status.nodes).unwrap_or_default();
    let shown: SortedSet<_> = nodes.iter().filter(|node| node.votes).map(|node| node.address).collect();
    if shown.len() != nodes.len() || shown != file.nodes.iter().copied().collect() {
        let what = format!(
            "after healing {host} has {} nodes, of which {shown:?} vote; its file names {:?}",
            nodes.len(),
            file.nodes
        );
        return Err(Violation::liveness("nodes-follow-files", what));
    }
    Ok(())
}

impl Rule for Recovery {
    const NAME: &'static str = "recovery";
    const PROMISE: &'static str = "Once the faults end, the configured nodes serve every address again.";

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        let waited = world.now().since(seen.hosts.get(host).started);
        if let Notice::StartRefused { reason, cannot_listen: true } = notice
            && seen.layout.address(host).is_ipv6()
            && waited < ADDRESS_WAIT
        {
            let what = format!("{host} has exited only {waited} after its start: {reason}");
            return Err(Violation::liveness("start-waits-for-address", what));
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        if host::remedy(world).is_none() {
            let mut lists = seen.hosts.running.iter().filter_map(|host| seen.lists.of(host));
            self.lacks_voter = lists.any(|known| !(known.voters - seen.hosts.running).is_empty());
        }
        Ok(())
    }

    fn healed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        for host in world.members() {
            let file = &host::files(world, host).config;
            if file.nodes.contains(&seen.layout.address(host)) {
                self.check_addresses(seen, world, host, file)?;
                check_nodes(world, host, file)?;
            }
            let activity = host::activity(world, host).filter(|_| world.host(host).runs());
            if let Some(id) = activity.and_then(|activity| activity.unanswered.first()) {
                let what = format!("{host} has not answered request {}", id.0);
                return Err(Violation::liveness("request-is-answered", what));
            }
        }
        if host::remedy(world).is_some() && !seen.lists.any_lost && !self.lacks_voter {
            let what =
                "the cluster needed an operator after healing, although no node list and no voter was lost";
            return Err(Violation::liveness("remedy-is-needed", what.to_owned()));
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
