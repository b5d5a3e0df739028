//! A cluster of peers on one network.

use std::borrow::Cow;
use std::convert::Infallible;
use std::fmt;
use std::marker::PhantomData;
use std::rc::Rc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use standin_base::host::{Done, Fact, Job};
use standin_base::text::{Piece, Problem};
use standin_base::time::Duration;

use super::checkers::{Majority, Promises};
use super::daemon::address;
use super::operations::Operations;
use super::settings::{self, Buggify};
use super::{Daemon, DiskJob, Family, HostId, Peer, PeerMachine, Reported, ordered, simulated};
use crate::check::Checker;
use crate::kit::{ColumnMeaning, Duty, Kit, WrongSetting};
use crate::plan::Setup;
use crate::world::disk::Disk;
use crate::world::fault::Fault;
use crate::world::ids::Net;
use crate::world::kernel::Kernel;
use crate::world::{Translator, World};

/// A kit for a [`Peer`] with sparse faults: runs of 10 to 40 minutes with a fault every few minutes, and default settings.
/// Its seeds keep their plans. New tests use [`DenseKit`](super::DenseKit), which finds bugs much sooner.
pub struct PeerKit<P> {
    setup: Rc<Setup>,
    /// Whether a peer has led so far. The page of a protocol without leaders has no lane for them.
    has_leaders: AtomicBool,
    peer: PhantomData<P>,
}

impl<P: Peer> PeerKit<P> {
    const fn of(setup: Rc<Setup>) -> Self {
        Self { setup, has_leaders: AtomicBool::new(false), peer: PhantomData }
    }

    /// The peers that run, under either kit.
    #[must_use]
    pub fn peers(world: &World<PeerMachine<P>>) -> Vec<(HostId, &P)> {
        let peer = |host| world.host(host).machine().filter(|daemon| daemon.kept.runs())?.peer.as_ref();
        world.members().filter_map(|host| Some((host, peer(host)?))).collect()
    }
}

impl<P: Peer> fmt::Debug for PeerKit<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(P::NAME)
    }
}

impl<P: Peer> Translator<PeerMachine<P>> for PeerKit<P> {
    fn boot(&self, host: HostId, disk: &Disk, seed: u64) -> PeerMachine<P> {
        let (setup, is_buggified) = (self.setup.clone(), Buggify::is_on(disk));
        PeerMachine::new(move || Daemon::new(host, setup.clone(), seed, is_buggified))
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
        if P::ORDERED {
            ordered::message(bytes).map_or_else(|| "garbage".to_owned(), P::describe)
        } else {
            P::describe(bytes)
        }
    }
}

impl<P: Peer> Kit for PeerKit<P> {
    type Machine = PeerMachine<P>;
    type Action = Infallible;
    type Fact = &'static str;

    const NAME: &'static str = P::NAME;
    const FACTS: &'static [&'static str] = &["well"];
    const SIZES: [u32; 8] = {
        assert!(!P::SERVERS.is_empty() && P::SERVERS.len() <= 8, "Peer::SERVERS needs one to eight entries");
        let (mut sizes, mut place) = ([P::CLIENTS; 8], 0);
        while place < sizes.len() {
            sizes[place] += P::SERVERS[place % P::SERVERS.len()];
            place += 1;
        }
        sizes
    };
    const NAMES_KINDS: bool = true;
    const CLIENTS: u32 = P::CLIENTS;
    const PLANTS: &'static [(&'static str, u64)] = P::PLANTS;
    const RECOVERS_WITHIN: Option<Duration> = match P::RECOVERS_WITHIN {
        Some(within) => Some(simulated(within)),
        None => None,
    };
    const SPARED: &'static [&'static str] = P::SPARED;
    const LEGEND: &'static [ColumnMeaning] = &[
        ColumnMeaning { shown: '.', means: "well", well: true },
        ColumnMeaning { shown: '!', means: "not well", well: false },
        ColumnMeaning { shown: 'L', means: "leader", well: true },
        ColumnMeaning { shown: 'c', means: "client", well: true },
    ];

    fn new(setup: &Setup) -> Result<Self, WrongSetting> {
        settings::validate::<P>(setup)?;
        Ok(Self::of(setup.clone().into()))
    }

    fn build(&self, setup: &Setup) -> World<Self::Machine> {
        let mut world = World::new(setup.seed, Rc::new(Self::of(self.setup.clone())));
        for host in (0..setup.nodes).map(HostId) {
            world.add_member(Kernel::new().plugged("eth0", Net::Private, address(host), 16));
            world.disk(host).typed.set(Buggify::of::<P>(setup));
        }
        world.notes.source = Some(|daemon: &PeerMachine<P>| &daemon.kept.notes[..]);
        world.notes.invariant = Some(|world| P::always(&Self::peers(world)));
        world.sync_time = settings::sync_time::<P>(setup).unwrap_or(world.sync_time);
        (world.restarts_after, world.retransmit_max) =
            (P::RESTARTS_AFTER.map(simulated), ordered::RETRANSMIT_MAX);
        world
    }

    fn checkers(&self, _: &Setup) -> Vec<Box<dyn Checker<Self::Machine>>> {
        let mut checkers = P::checkers();
        checkers.push(Box::new(Operations::new(P::SOMETIMES)));
        checkers.push(Box::new(Promises::default()));
        checkers.extend(Self::RECOVERS_WITHIN.map(|within| Box::new(Majority::new(within)) as _));
        checkers
    }

    fn heal(&mut self, world: &mut World<Self::Machine>) {
        for host in world.members() {
            if Buggify::is_on(world.disk(host)) {
                world.disk(host).typed.set(Buggify(false));
                world.report(host, Buggify::ENDS);
            }
        }
        world.inject(&Fault::Heal);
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

    fn cluster_size(&self, setup: &Setup) -> u32 {
        setup.nodes - P::CLIENTS
    }

    fn settles_within(&self) -> Duration {
        simulated(P::SETTLES_WITHIN)
    }

    fn event_kind(event: &Reported<P::Event>) -> Option<Cow<'static, str>> {
        P::event_kind(&event.0).map(Cow::Borrowed)
    }

    fn column(&self, world: &World<Self::Machine>, host: HostId) -> char {
        match world.host(host).machine().and_then(|daemon| daemon.peer.as_ref()).filter(|peer| peer.is_well())
        {
            None => '!',
            Some(peer) if peer.leads() => 'L',
            Some(_) if host.0 >= self.cluster_size(&self.setup) => 'c',
            Some(_) => '.',
        }
    }

    fn duties(&self, world: &World<Self::Machine>) -> Vec<Duty> {
        let hosts: Vec<_> = Self::peers(world).into_iter().filter(|it| it.1.leads()).map(|it| it.0).collect();
        let has_leaders = self.has_leaders.fetch_or(!hosts.is_empty(), Relaxed) || !hosts.is_empty();
        Vec::from_iter(has_leaders.then(|| Duty { name: "leader".to_owned(), for_clients: false, hosts }))
    }
}
