//! What the manual tells an operator to do when the files agree and the cluster has not recovered.

use standin_cluster::Status;
use standin_sim_engine::world::World;
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::ids::HostId;

use crate::daemon::Simulated;
use crate::host;
use crate::settings::Layout;
use crate::verbs::{Action, Verb, Whom};

/// The steps, in their order. None is taken twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Remedy {
    /// Stop the hosts that `nodes` does not name.
    StopUnnamed,
    /// Run `force-quorum` on one host whose status asks for it.
    ForceQuorum,
}

/// The next step, unless all nodes have a quorum under the file's voters, and no other host serves.
pub(crate) fn next(layout: &Layout, world: &mut World<impl Simulated>) -> Option<Action> {
    let is_named = |host: &HostId| layout.files[host.index()].nodes.contains(&layout.address(*host));
    let statuses: Vec<_> =
        world.members().filter_map(|host| Some((host, host::status(world, host)?))).collect();
    let is_settled = |(host, status): &(HostId, Status)| {
        let nodes = &layout.files[host.index()].nodes;
        let has_them = status.nodes.len() == nodes.len()
            && status.nodes.iter().all(|it| it.votes && nodes.contains(&it.address));
        if is_named(host) {
            status.majority == Some(true) && has_them
        } else {
            status.served_by(status.this_node).next().is_none()
        }
    };
    if statuses.iter().all(is_settled) {
        return None;
    }
    let unnamed = statuses.iter().map(|(host, _)| *host).filter(|host| !is_named(host));
    let stops: Vec<_> = unnamed.map(|host| Verb::Stop(Whom::Hosts(Target::One(host)))).collect();
    let (step, verbs) = if stops.is_empty() {
        let is_witness = |host: HostId| layout.files[host.index()].only_votes(layout.address(host));
        let asking: Vec<_> =
            statuses.iter().filter(|(host, status)| status.quorum_lost && !is_witness(*host)).collect();
        // Any of them must do, so runs differ in which one it is.
        let (host, _) = asking.get((world.counts.events % asking.len().max(1) as u64) as usize)?;
        (Remedy::ForceQuorum, vec![Verb::ForceQuorum(Target::One(*host), false)])
    } else {
        (Remedy::StopUnnamed, stops)
    };
    (host::remedy_mut(world).replace(step) < Some(step)).then_some(Action(verbs))
}
