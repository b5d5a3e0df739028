//! After every fault has been healed, the cluster does what its files say. A daemon does not give up its start too early.

use std::net::IpAddr;

use standin_base::sorted::SortedSet;
use standin_base::time::Duration;
use standin_cluster::{Config, Notice};
use standin_leases::node_list::{ListVersion, NodeList};
use standin_sim_engine::check::Violation;
use standin_sim_engine::kit_helpers::hosts_in_sentence;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;

use super::super::host;
use super::observer::Observer;
use super::{Rule, Verdict};
use crate::daemon::Simulated;

/// How long a daemon waits at least for its own IPv6 address, by a clock that may run fast.
const ADDRESS_WAIT: Duration = Duration::from_secs(4);

#[derive(Default)]
pub(super) struct Recovery {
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

/// Whether a second cluster serves from a host that the file does not name. The nodes wait until an operator stops it.
fn rival_serves(seen: &Observer, world: &World<impl Simulated>, file: &Config) -> bool {
    let mut holders = file.addresses.iter().flat_map(|one| world.public_holders(one.address));
    holders.any(|host| seen.membership.was_rival(host) && !file.nodes.contains(&seen.layout.address(host)))
}

/// Whether every list that the file's nodes have stored lacks a majority, because its voters are hosts that the file no
/// longer names, and that do not run or belong to another cluster. The manual leaves that to the operator.
fn voters_are_gone(seen: &Observer, world: &World<impl Simulated>, file: &Config) -> bool {
    let lacks_majority = |list: NodeList| {
        let is_foreign = |own: NodeList| {
            own.made.min(list.made) != ListVersion::default() && !own.is_of_same_cluster(&list)
        };
        let can_vote = |node: &IpAddr| {
            seen.layout.host_at(*node).is_some_and(|host| {
                world.host(host).runs() && !host::stored_list(world, host).is_some_and(is_foreign)
            })
        };
        let voters = || list.iter().filter(|(_, entry)| entry.votes).map(|(_, entry)| entry.address);
        voters().filter(|voter| can_vote(voter) || file.nodes.contains(voter)).count() <= voters().count() / 2
    };
    let hosts = file.nodes.iter().filter_map(|node| seen.layout.host_at(*node));
    let mut lists = hosts.filter_map(|host| host::stored_list(world, host)).peekable();
    lists.peek().is_some() && lists.all(lacks_majority)
}

/// Whether only hosts that the file does not name have the current list, and its unfinished change lacks a majority without
/// hosts that have lost theirs. By the manual, those do not count.
fn change_is_stranded(seen: &Observer, world: &World<impl Simulated>, file: &Config) -> bool {
    let stored = |node: IpAddr| host::stored_list(world, seen.layout.host_at(node)?);
    let unnamed = seen.layout.hosts.iter().filter(|host| !file.nodes.contains(host));
    let is_unserved = file.addresses.iter().all(|one| world.public_holders(one.address).next().is_none());
    let latest = unnamed.filter_map(|host| stored(*host)).max_by_key(|list| list.made);
    latest.filter(|_| is_unserved).is_some_and(|list| {
        let voters = || list.iter().filter(|(_, entry)| entry.votes).map(|(_, entry)| entry.address);
        let has_no_say = |node: &IpAddr| {
            stored(*node).is_none_or(|own| {
                own.is_of_same_cluster(&list) && own.made < list.made && list.find(*node).is_none()
            })
        };
        let founders = file.nodes.iter().filter(|node| stored(**node).is_none()).count();
        list.iter().any(|(_, entry)| !entry.votes || !entry.stays)
            && file.nodes.iter().all(has_no_say)
            && founders <= if file.nodes.len() == 2 { 0 } else { file.nodes.len() / 2 }
            && voters().filter_map(stored).count() <= voters().count() / 2
    })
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
        if let Notice::StartRefused(why) = notice
            && why.starts_with("cannot listen")
            && seen.layout.address(host).is_ipv6()
            && waited < ADDRESS_WAIT
        {
            let what = format!("{host} has exited only {waited} after its start: {why}");
            return Err(Violation::liveness("start-waits-for-address", what));
        }
        Ok(())
    }

    fn healed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        for host in world.members() {
            let file = &host::files(world, host).config;
            if file.nodes.contains(&seen.layout.address(host))
                && !voters_are_gone(seen, world, file)
                && !change_is_stranded(seen, world, file)
            {
                self.check_addresses(seen, world, host, file)?;
                if !rival_serves(seen, world, file) {
                    check_nodes(world, host, file)?;
                }
            }
            let activity = host::activity(world, host).filter(|_| world.host(host).runs());
            if let Some(id) = activity.and_then(|activity| activity.unanswered.first()) {
                let what = format!("{host} has not answered request {}", id.0);
                return Err(Violation::liveness("request-is-answered", what));
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
