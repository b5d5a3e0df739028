//! The same promise as a history: what clients believe is what one lock could have answered.

use standin_sim::check::{Checker, Violation};
use standin_sim::history::{ClientOperation, History, Model};
use standin_sim::world::ids::HostId;
use standin_sim::world::{News, World};

use crate::holders;
use crate::machine::Lease;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Lock(Option<HostId>);

#[derive(Clone, Debug)]
enum Request {
    Take(HostId),
    Release(HostId),
}

impl Model for Lock {
    type Request = Request;
    type Answer = bool;

    fn apply(&mut self, request: &Request) -> bool {
        match request {
            Request::Take(host) => self.0.get_or_insert(*host) == host,
            Request::Release(host) => self.0.take_if(|holder| holder == host).is_some(),
        }
    }
}

#[derive(Default)]
pub(crate) struct LockHistory {
    history: History<Lock>,
    holders: Vec<HostId>,
    operations: u64,
}

impl Checker<Lease> for LockHistory {
    fn name(&self) -> &'static str {
        "linearizable"
    }

    fn news(&mut self, world: &World<Lease>, _: &News<Lease>) -> Result<(), Violation> {
        let before = std::mem::replace(&mut self.holders, holders(world));
        let released = before.iter().copied().filter(|it| !self.holders.contains(it)).map(Request::Release);
        let taken = self.holders.iter().copied().filter(|it| !before.contains(it)).map(Request::Take);
        for request in released.chain(taken) {
            let number = self.history.ask(world.now(), request);
            self.history.answer(number, world.now(), true);
            self.operations += 1;
        }
        Ok(())
    }

    fn end(&mut self, _: &World<Lease>, _: bool) -> Result<(), Violation> {
        self.history.check()
    }

    fn operations(&self) -> Vec<ClientOperation> {
        self.history.operations()
    }

    fn looked(&self) -> u64 {
        self.operations
    }
}
