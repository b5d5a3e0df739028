//! The setting `first-leader`. Which node wins the first election is a race between heartbeats, so the start is tried with
//! several delays of the daemons until the wanted one does.

use standin_base::rng::Rng;
use standin_base::time::Duration;
use standin_sim_engine::kit_helpers::pass;
use standin_sim_engine::world::World;
use standin_sim_engine::world::fault::{Fault, Target};
use standin_sim_engine::world::ids::HostId;

use super::host::{files, leaders};
use super::settings::long_timing;
use crate::daemon::Simulated;

/// The most starts that are tried; after that any node leads.
const ATTEMPTS: u64 = 200;
/// The first random stream of the attempts, beyond those of the world and of plans.
const STREAM: u64 = 10_000;
const DELAY_MAX: Duration = Duration::from_millis(30);
/// Time for a second election after the first, and how often to wait that long for the first.
const STEP: Duration = Duration::from_millis(400);
const STEPS: u32 = 15;

/// The same world, in which `leader` is elected if all daemons start at once.
pub(super) fn arrange<M: Simulated>(world: World<M>, seed: u64, leader: HostId) -> World<M> {
    let delayed = |attempt: u64| {
        let (mut world, mut rng) = (world.clone(), Rng::new(seed, STREAM + attempt));
        // A daemon's first job reads the disk.
        world.members().for_each(|host| world.disk(host).busy_until += rng.span(Duration::ZERO, DELAY_MAX));
        world
    };
    (0..ATTEMPTS).map(delayed).find(|world| elects(world.clone(), leader)).unwrap_or(world)
}

/// Whether this node is the first to lead, and remains so.
fn elects(mut world: World<impl Simulated>, leader: HostId) -> bool {
    world.inject(&Fault::Start(Target::All));
    for _ in 0..STEPS {
        let until = world.now() + STEP;
        while world.advance(until) && leaders(&world).next().is_none() {
            world.news.clear();
        }
        if leaders(&world).eq([leader]) {
            // With a long timing, the other nodes get their leases later.
            let wait = STEP + long_timing(&files(&world, leader).config);
            pass(&mut world, wait);
            return leaders(&world).eq([leader]);
        }
        if leaders(&world).next().is_some() {
            break;
        }
    }
    false
}
