//! A protocol of your own in the simulator: a server lends one lease, clients want it, and no two of
//! them may ever believe that they hold it.
//!
//! ```sh
//! cargo run --release --example lease -- sim --seeds 1_000
//! cargo run --release --example lease -- sim --seeds 100 --plant hasty    # a bug that is found
//! cargo run --release --example lease -- scenario run sim/examples/lease/server_restart.scn
//! ```
//!
//! `machine.rs` is the protocol, and runs on real hosts as it is. Here is what puts it into a world: the
//! kit, what must hold, and `main`.

mod lock;
mod machine;

use std::convert::Infallible;
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::ExitCode;
use std::rc::Rc;

use standin_core::host::{Done, Fact, Job};
use standin_core::text::{Piece, Problem};
use standin_core::time::Duration;
use standin_sim::check::{Checker, Violation};
use standin_sim::cli::{self, Protocol};
use standin_sim::kit::{ColumnMeaning, Duty, Kit, WrongSetting};
use standin_sim::plan::Setup;
use standin_sim::world::ids::{HostId, Net};
use standin_sim::world::{News, Translator, World, disk::Disk, kernel::Kernel};

use self::machine::{LENT_FOR, Lease};

const PORT: u16 = 7000;

/// Where a host lives; the first is the server.
const fn address(host: u32) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, host as u8 + 1)
}

/// Starts machines, and says what their jobs and facts are on a computer.
#[derive(Clone, Copy, Debug)]
struct LeaseKit {
    /// The planted bug: a server that has just started does not know what it lent before.
    hasty: bool,
}

impl Translator<Lease> for LeaseKit {
    fn boot(&self, host: HostId, _: &Disk, _: u64) -> Lease {
        match host.0 {
            // Any address: the host's own may come and go.
            0 => {
                let anywhere = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), PORT);
                Lease::server(anywhere, if self.hasty { Duration::ZERO } else { LENT_FOR })
            }
            _ => Lease::client(SocketAddr::new(address(0).into(), PORT)),
        }
    }
    fn job(&self, job: Infallible) -> Job {
        match job {}
    }
    fn done(&self, done: Done) -> Done {
        done
    }
    fn fact(&self, fact: Fact) -> Option<Fact> {
        Some(fact)
    }
}

impl Kit for LeaseKit {
    type Machine = Lease;
    /// What can be done to it beyond the world's faults: nothing.
    type Action = Infallible;
    type Fact = Held;

    const NAME: &'static str = "lease";
    const FACTS: &'static [&'static str] = &["held"];
    const PLANTS: &'static [(&'static str, u64)] = &[("hasty", 100)];
    const LEGEND: &'static [ColumnMeaning] = &[
        ColumnMeaning { shown: 'S', means: "server", well: true },
        ColumnMeaning { shown: '*', means: "holds the lease", well: true },
        ColumnMeaning { shown: '.', means: "waits for it", well: true },
    ];
    /// It has no second network, writes nothing, runs no scripts and holds no lock of the cluster's.
    const SPARED: &'static [&'static str] = &[
        "disk",
        "public-restart",
        "public-interface",
        "public-cable",
        "address-del",
        "address-add",
        "scripts",
        "lock-lost",
        "lock-stall",
        "lock-reach",
    ];

    fn new(setup: &Setup) -> Result<Self, WrongSetting> {
        if let Some((name, _)) = setup.settings.first() {
            return Err(WrongSetting::unknown(name, &[]));
        }
        match setup.plant.as_deref() {
            None => Ok(Self { hasty: false }),
            Some("hasty") => Ok(Self { hasty: true }),
            Some(other) => Err(WrongSetting::plant(other)),
        }
    }

    fn build(&self, setup: &Setup) -> World<Lease> {
        let mut world = World::new(setup.seed, Rc::new(*self));
        for host in 0..setup.nodes {
            world.add_member(Kernel::new().plugged("eth0", Net::Private, address(host).into(), 24));
        }
        world
    }

    fn checkers(&self, _: &Setup) -> Vec<Box<dyn Checker<Lease>>> {
        vec![Box::new(OneHolder { looked: 0 }), Box::new(lock::LockHistory::default())]
    }

    fn act(&mut self, _: &mut World<Lease>, action: &Infallible) {
        match *action {}
    }

    fn holds(&self, world: &World<Lease>, _: &Held, _: &dyn Fn(HostId, &str) -> bool) -> bool {
        !holders(world).is_empty()
    }

    fn parse_fact(words: &[Piece<'_>], _: u32) -> Result<Held, Problem> {
        match words {
            [_, more, ..] => Err(more.problem("`held` stands alone", "no more words")),
            _ => Ok(Held),
        }
    }

    fn settles_within(&self) -> Duration {
        Duration::from_secs(30)
    }

    /// A page about a run (`sim --html`) has a lane for it.
    fn duties(&self, world: &World<Lease>) -> Vec<Duty> {
        vec![Duty { name: "lease".to_owned(), for_clients: false, hosts: holders(world) }]
    }

    fn column(&self, world: &World<Lease>, host: HostId) -> char {
        match world.host(host).machine() {
            None => ' ',
            Some(Lease::Server(_)) => 'S',
            Some(Lease::Client(_)) if holders(world).contains(&host) => '*',
            Some(Lease::Client(_)) => '.',
        }
    }
}

/// The one fact of its scenarios: a client holds the lease.
#[derive(Clone, Debug)]
struct Held;

impl fmt::Display for Held {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("held")
    }
}

/// The hosts that would act as the holder now: each by its own clock, and not while it stands still.
fn holders(world: &World<Lease>) -> Vec<HostId> {
    let holds = |host: &HostId| {
        let host = world.host(*host);
        match (host.machine(), host.machine_time(world.now())) {
            (Some(Lease::Client(client)), Some(now)) => host.brisk() && client.holds_at(now),
            _ => false,
        }
    };
    world.members().filter(holds).collect()
}

/// Never two holders; and one, once everything is healed.
struct OneHolder {
    looked: u64,
}

impl Checker<Lease> for OneHolder {
    fn name(&self) -> &'static str {
        "one-holder"
    }

    fn news(&mut self, world: &World<Lease>, _: &News<Lease>) -> Result<(), Violation> {
        self.looked += 1;
        match holders(world)[..] {
            [one, other, ..] => Err(Violation::safety("one-holder", format!("{one} and {other} at once"))),
            _ => Ok(()),
        }
    }

    fn looked(&self) -> u64 {
        self.looked
    }

    fn end(&mut self, world: &World<Lease>, settled: bool) -> Result<(), Violation> {
        let idle = settled && world.members().count() > 1 && holders(world).is_empty();
        if idle {
            Err(Violation::liveness("one-holder", "no client holds the lease".to_owned()))
        } else {
            Ok(())
        }
    }
}

fn main() -> ExitCode {
    cli::main("cargo run --example lease --", &[Protocol::of::<LeaseKit>()])
}

#[test]
fn fifty_seeds_keep_every_promise() {
    standin_sim::test::seeds::<LeaseKit>(1..=50);
}
