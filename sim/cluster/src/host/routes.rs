//! The routes and rules that follow addresses, in a simulated kernel.

use standin_cluster::{Done, RouteFailure, RouteSet};
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::{News, World};

use super::{activity_mut, faults};
use crate::daemon::Simulated;

/// Routes that are installed stay. New ones fail on an interface that is down, and while the kernel refuses them.
pub(super) fn sync_routes(world: &mut World<impl Simulated>, host: HostId, sets: Vec<RouteSet>) -> Done {
    let before = std::mem::take(&mut activity_mut(world, host).routes);
    let (kernel, refuses) = (&world.host(host).kernel, faults(world, host).refuses_routes);
    let is_up = |name: &str| kernel.interface(name).is_some_and(|interface| interface.admin_up);
    let (installed, failed): (Vec<_>, Vec<_>) =
        sets.into_iter().partition(|set| before.contains(set) || !refuses && is_up(&set.interface));
    let mut failures = Vec::new();
    for set in &failed {
        let failure =
            |line| RouteFailure::new(Some(set.address), format!("`{line}`: Network is unreachable"));
        failures.extend(set.routes.iter().chain(&set.rules).map(failure));
    }
    let activity = activity_mut(world, host);
    (activity.routes, activity.unrouted) = (installed, failures.first().and_then(|first| first.address));
    world.news.push(News::Changed);
    Done::Routes(failures)
}
