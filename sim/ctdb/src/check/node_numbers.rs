//! Node numbers: the line in the nodes file, deleted lines counted, the same for a whole life.

use std::rc::Rc;

use standin_base::sorted::SortedMap;
use standin_ctdb::Ctdb;
use standin_ctdb::notice::Notice;
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::{News, World};

use super::super::build::{Cluster, NODES};

/// The checker.
#[derive(Debug)]
pub(super) struct Numbers {
    cluster: Rc<Cluster>,
    /// Each host's number and the life it has it in.
    known: SortedMap<HostId, (u32, u32)>,
    looked: u64,
}

impl Numbers {
    pub(super) const fn new(cluster: Rc<Cluster>) -> Self {
        Self { cluster, known: SortedMap::new(), looked: 0 }
    }

    fn look_at(&mut self, world: &World<Ctdb>, host: HostId) -> Result<(), Violation> {
        let there = world.host(host);
        let Some(number) = there.machine().and_then(Ctdb::pnn) else { return Ok(()) };
        self.looked += 1;
        if let Some((life, old)) = self.known.insert(host, (there.lives, number.0))
            && life == there.lives
            && old != number.0
        {
            let what = format!("{host} was n{old} and is {number} now");
            return Err(Violation::safety("numbers-never-shift", what));
        }
        Ok(())
    }

    /// What the file says while it is being read; edited since, it says nothing.
    fn by_the_file(&self, world: &World<Ctdb>, host: HostId, number: u32) -> Result<(), Violation> {
        let there = world.host(host);
        let file = there.disk.read(NODES).ok().and_then(|bytes| std::str::from_utf8(bytes).ok());
        let expected = file.and_then(|file| self.cluster.line_of(file, host));
        match expected {
            Some(expected) if expected != number => {
                let what = format!("{host} took number {number}, its line is {expected}");
                Err(Violation::safety("node-number-is-its-line", what))
            }
            _ => Ok(()),
        }
    }
}

impl Checker<Ctdb> for Numbers {
    name_and_promise!(
        "node-numbers",
        "A node's number is its line in the nodes file, for as long as it runs."
    );

    fn news(&mut self, world: &World<Ctdb>, news: &News<Ctdb>) -> Result<(), Violation> {
        match news {
            News::Notice(host, Notice::Listening { pnn, .. }) => {
                self.by_the_file(world, *host, pnn.0)?;
                self.look_at(world, *host)
            }
            News::Notice(host, Notice::NodesReloaded { .. }) => self.look_at(world, *host),
            News::Changed => world.members().try_for_each(|host| self.look_at(world, host)),
            _ => Ok(()),
        }
    }
}
