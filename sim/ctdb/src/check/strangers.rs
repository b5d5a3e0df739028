//! Strangers: a host that is in no nodes file is turned away, and never counts.

use standin_base::sorted::SortedMap;
use standin_base::time::Duration;
use standin_ctdb::Ctdb;
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::scripted_connection::{ConnectionState, ScriptedConnectionId};
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

/// The checker.
#[derive(Debug, Default)]
pub(super) struct Strangers {
    seen: u32,
    /// Knocks under watch: since when the daemon has been able to act on them.
    open: SortedMap<ScriptedConnectionId, Moment>,
    looked: u64,
}

/// How long a stranger's connection may stay open.
const TOLERATED: Duration = Duration::from_secs(2);

impl Strangers {
    fn watch(&mut self, world: &World<Ctdb>) {
        while self.seen < world.scripted_connection_count() {
            let id = ScriptedConnectionId(self.seen);
            if !world.members().any(|member| member == world.scripted_connection(id).host) {
                self.open.insert(id, world.now());
            }
            self.seen += 1;
        }
    }
}

impl Checker<Ctdb> for Strangers {
    name_and_promise!("strangers", "A host that is not in the nodes file is turned away.");

    fn news(&mut self, world: &World<Ctdb>, _: &News<Ctdb>) -> Result<(), Violation> {
        self.watch(world);
        self.look(world)
    }

    fn due(&self) -> Option<Moment> {
        let first = self.open.values().min()?;
        Some(*first + TOLERATED + Duration::from_millis(1))
    }

    fn look(&mut self, world: &World<Ctdb>) -> Result<(), Violation> {
        let now = world.now();
        // A daemon that stands still, or cannot be reached, cannot turn a host away.
        let able = |host: HostId| world.host(host).brisk() || !world.host(host).runs();
        let all_able = world.members().all(able);
        self.open
            .retain(|id, _| !matches!(world.scripted_connection(*id).standing, ConnectionState::Closed(_)));
        for (id, since) in &mut self.open {
            let connection = world.scripted_connection(*id);
            if !all_able || connection.standing == ConnectionState::Dialling || !connection.is_heard(world) {
                *since = now;
            }
            self.looked += 1;
            let (open_for, standing) = (now.since(*since), &connection.standing);
            if open_for > TOLERATED {
                let what = format!("a stranger's connection ({id:?}) is {standing:?} for {open_for}");
                return Err(Violation::safety("foreign-host-is-refused", what));
            }
        }
        Ok(())
    }
}
