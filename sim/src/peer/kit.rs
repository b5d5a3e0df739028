//! A cluster of peers on one network, and their two promises.

use std::convert::Infallible;
use std::fmt;
use std::marker::PhantomData;
use std::rc::Rc;

use standin_core::host::{Done, Fact, Job};
use standin_core::text::{Piece, Problem};
use standin_core::time::Duration;

use super::daemon::address;
use super::{Daemon, DiskJob, Family, HostId, Peer, PeerMachine};
use crate::check::{Checker, Violation};
use crate::kit::{ColumnMeaning, Kit, WrongSetting};
use crate::plan::Setup;
use crate::world::disk::Disk;
use crate::world::ids::Net;
use crate::world::kernel::Kernel;
use crate::world::{News, Translator, World};

/// The kit of a [`Peer`].
pub struct PeerKit<P>(Rc<Setup>, PhantomData<P>);

impl<P: Peer> PeerKit<P> {
    /// The peers that run.
    #[must_use]
    pub fn peers(world: &World<PeerMachine<P>>) -> Vec<(HostId, &P)> {
        world.members().filter_map(|host| Some((host, world.host(host).machine()?.peer.as_ref()?))).collect()
    }
}

impl<P: Peer> fmt::Debug for PeerKit<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(P::NAME)
    }
}

impl<P: Peer> Translator<PeerMachine<P>> for PeerKit<P> {
    fn boot(&self, host: HostId, _: &Disk, seed: u64) -> PeerMachine<P> {
        let setup = self.0.clone();
        PeerMachine::new(move || Daemon::new(host, setup.clone(), seed))
    }
    fn disk_job(&self, job: &DiskJob) -> Option<DiskJob> {
        Some(job.clone())
    }
    fn job(&self, _: DiskJob) -> Job {
        unreachable!("all are the disk's")
    }
    fn done(&self, done: Done) -> Done {
        done
    }
    fn fact(&self, fact: Fact) -> Option<Fact> {
        Some(fact)
    }
    fn describe_bytes(&self, bytes: &[u8]) -> String {
        P::describe(bytes)
    }
}

impl<P: Peer> Kit for PeerKit<P> {
    type Machine = PeerMachine<P>;
    type Action = Infallible;
    type Fact = &'static str;

    const NAME: &'static str = P::NAME;
    const FACTS: &'static [&'static str] = &["well"];
    const SPARED: &'static [&'static str] = P::SPARED;
    const LEGEND: &'static [ColumnMeaning] = &[
        ColumnMeaning { shown: '.', means: "well", well: true },
        ColumnMeaning { shown: '!', means: "not well", well: false },
    ];

    fn new(setup: &Setup) -> Result<Self, WrongSetting> {
        let names: Vec<_> = P::SETTINGS.iter().map(|it| it.0).collect();
        for (name, value) in &setup.settings {
            let known = P::SETTINGS.iter().find(|it| it.0 == name);
            let (_, values) = known.ok_or_else(|| WrongSetting::unknown(name, &names))?;
            if !values.contains(&value.as_str()) {
                return Err(WrongSetting::value(name, value, &values.join(" or ")));
            }
        }
        setup
            .plant
            .as_deref()
            .map_or(Ok(Self(setup.clone().into(), PhantomData)), |it| Err(WrongSetting::plant(it)))
    }

    fn build(&self, setup: &Setup) -> World<Self::Machine> {
        let mut world = World::new(setup.seed, Rc::new(Self(self.0.clone(), PhantomData)));
        for host in (0..setup.nodes).map(HostId) {
            world.add_member(Kernel::new().plugged("eth0", Net::Private, address(host), 16));
        }
        world
    }

    fn checkers(&self, _: &Setup) -> Vec<Box<dyn Checker<Self::Machine>>> {
        P::checkers().into_iter().chain([Box::new(Promises { looked: 0 }) as _]).collect()
    }

    fn families() -> &'static [Family<Infallible>] {
        P::FAULTS
    }

    fn act(&mut self, _: &mut World<Self::Machine>, _: &Infallible) {}

    fn holds(&self, world: &World<Self::Machine>, _: &&str, _: &dyn Fn(HostId, &str) -> bool) -> bool {
        P::in_the_end(&Self::peers(world)).is_ok()
    }

    fn parse_fact(words: &[Piece<'_>], _: u32) -> Result<&'static str, Problem> {
        words.get(1).map_or(Ok("well"), |more| Err(more.problem("`well` stands alone", "no more words")))
    }

    fn settles_within(&self) -> Duration {
        Duration(P::SETTLES_WITHIN.as_micros() as u64)
    }

    fn column(&self, world: &World<Self::Machine>, host: HostId) -> char {
        let peer = world.host(host).machine().and_then(|daemon| daemon.peer.as_ref());
        if peer.is_some_and(P::is_well) { '.' } else { '!' }
    }
}

struct Promises {
    looked: u64,
}

impl<P: Peer> Checker<PeerMachine<P>> for Promises {
    fn name(&self) -> &'static str {
        "promises"
    }

    fn promise(&self) -> &'static str {
        "Peer::always holds at all times, and Peer::in_the_end once all faults are healed."
    }

    fn news(&mut self, world: &World<PeerMachine<P>>, _: &News<PeerMachine<P>>) -> Result<(), Violation> {
        self.looked += 1;
        P::always(&PeerKit::peers(world)).map_err(|what| Violation::safety("always", what))
    }

    fn end(&mut self, world: &World<PeerMachine<P>>, settled: bool) -> Result<(), Violation> {
        self.news(world, &News::Changed)?;
        let kept = if settled { P::in_the_end(&PeerKit::peers(world)) } else { Ok(()) };
        kept.map_err(|what| Violation::liveness("in-the-end", what))
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
