//! A protocol for the tests of this package: each machine counts its ticks, one a second, and can be
//! poked.

use std::cell::Cell;
use std::fmt;
use std::num::NonZeroU64;
use std::rc::Rc;

use standin_base::host::{Done, Fact, Job};
use standin_base::machine::{Deadline, Depth, Input, Machine, Noticed, Outbox};
use standin_base::rng::Rng;
use standin_base::text::{Piece, Problem};
use standin_base::time::{Duration, Instant};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit::{Kit, WrongSetting};
use standin_sim_engine::plan::{Family, Setup, StepAction};
use standin_sim_engine::scenario::words::Words;
use standin_sim_engine::world::disk::Disk;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::kernel::Kernel;
use standin_sim_engine::world::{Boot, News, World};

thread_local! {
    /// What the plant `forgets` does not forget between two runs.
    static RUNS: Cell<u64> = const { Cell::new(0) };
}

#[derive(Clone, Debug)]
pub(crate) struct Ticker {
    every: Duration,
    next: Instant,
    ticks: u64,
    panics_at: u64,
}

#[derive(Clone, Debug)]
pub(crate) enum Notice {
    Tick(u64),
    Poked,
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tick(ticks) => write!(f, "{ticks}"),
            Self::Poked => Ok(()),
        }
    }
}

impl Noticed for Notice {
    const KINDS: &'static [&'static str] = &["tick", "poked"];

    fn kind(&self) -> usize {
        match self {
            Self::Tick(_) => 0,
            Self::Poked => 1,
        }
    }

    fn words(&self, put: &mut dyn FnMut(u64)) {
        if let Self::Tick(ticks) = self {
            put(*ticks);
        }
    }
}

impl Machine for Ticker {
    type Job = Job;
    type Done = Done;
    type Fact = Fact;
    type Order = ();
    type Notice = Notice;

    fn handle(&mut self, now: Instant, input: Input<'_, Self>, out: &mut Outbox<Self>) {
        match input {
            Input::Order(()) => out.notice(Notice::Poked),
            Input::Wake if now >= self.next => {
                self.next = now + self.every;
                self.ticks += 1;
                out.notice(Notice::Tick(self.ticks));
            }
            Input::Wake | Input::Port(..) | Input::Link(..) | Input::Job(..) | Input::Fact(_) => {}
        }
    }

    fn next_deadline(&self) -> Option<Deadline> {
        Some(Deadline { at: self.next, why: "tick" })
    }

    fn check(&self, _: Depth) {
        assert!(self.ticks < self.panics_at, "{} ticks are too many", self.ticks);
    }
}

/// At the end a machine has ticked.
#[derive(Debug)]
struct Ticked {
    samples: Vec<u64>,
    fails: bool,
}

impl Checker<Ticker> for Ticked {
    fn name(&self) -> &'static str {
        "ticked"
    }
    fn news(&mut self, world: &World<Ticker>, news: &News<Ticker>) -> Result<(), Violation> {
        if matches!(news, News::Notice(..)) {
            self.samples.push(world.now().0);
        }
        Ok(())
    }
    fn end(&mut self, _: &World<Ticker>, _: bool) -> Result<(), Violation> {
        let what = || "no machine ticked".to_owned();
        if self.fails { Err(Violation::liveness("ticked", what())) } else { Ok(()) }
    }
    fn looked(&self) -> u64 {
        self.samples.len() as u64
    }
    fn figures(&self) -> Vec<(&'static str, Vec<u64>)> {
        vec![("start -> notice", self.samples.clone())]
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Poke(pub(crate) HostId);

impl fmt::Display for Poke {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "poke {}", self.0)
    }
}

#[derive(Clone, Debug)]
pub(crate) enum TickerFact {
    Ticked(HostId, u64),
    Running(HostId),
    Poked(HostId),
}

impl fmt::Display for TickerFact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ticked(host, ticks) => write!(f, "ticked {host} {ticks}"),
            Self::Running(host) => write!(f, "running {host}"),
            Self::Poked(host) => write!(f, "noticed {host} poked"),
        }
    }
}

/// The kit, which also starts the machines.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TickerKit {
    every: Duration,
    panics: bool,
    /// How many ticks a machine begins with.
    first: u64,
}

impl Boot<Ticker> for TickerKit {
    fn boot(&self, _: HostId, _: &Disk, seed: u64) -> Ticker {
        let panics_at = if self.panics && seed.is_multiple_of(3) { 5 } else { u64::MAX };
        Ticker { every: self.every, next: Instant(self.every.0), ticks: self.first, panics_at }
    }
}

impl Kit for TickerKit {
    type Machine = Ticker;
    type Action = Poke;
    type Fact = TickerFact;

    const NAME: &'static str = "ticker";
    const VERBS: &'static [&'static str] = &["poke"];
    const FACTS: &'static [&'static str] = &["ticked", "running", "noticed"];
    const PLANTS: &'static [(&'static str, u64)] = &[("panics", 20), ("stalls", 1), ("forgets", 1)];

    fn new(setup: &Setup) -> Result<Self, WrongSetting> {
        let mut every = Duration::from_secs(1);
        let mut panics = setup.plant.as_deref() == Some("panics");
        for (name, value) in &setup.settings {
            // For shards, which take no planted bug.
            if name == "Panics" {
                panics = true;
                continue;
            }
            if !name.eq_ignore_ascii_case("Every") {
                return Err(WrongSetting::unknown(name, &["Every"]));
            }
            let wrong = |_| WrongSetting::value(name, value, "seconds, 1 or more");
            every = Duration::from_secs(value.parse::<NonZeroU64>().map_err(wrong)?.get());
        }
        Ok(Self { every, panics, first: 0 })
    }

    fn build(&self, setup: &Setup) -> World<Ticker> {
        let forgets = setup.plant.as_deref() == Some("forgets");
        let first = if forgets { RUNS.replace(RUNS.get() + 1) } else { 0 };
        let mut world = World::new(setup.seed, Rc::new(Self { first, ..*self }));
        for host in 0..setup.nodes {
            let address = |net| [10, 9, net as u8, host as u8 + 1].into();
            let kernel = Kernel::new().plugged("eth0", Net::Private, address(Net::Private), 24);
            world.add_member(kernel.plugged("eth1", Net::Public, address(Net::Public), 24));
        }
        world.add_stranger(Kernel::new());
        world
    }

    fn checkers(&self, setup: &Setup) -> Vec<Box<dyn Checker<Ticker>>> {
        vec![Box::new(Ticked { samples: Vec::new(), fails: setup.plant.as_deref() == Some("stalls") })]
    }

    fn act(&mut self, world: &mut World<Ticker>, action: &Poke) {
        world.order(action.0, ());
    }

    fn holds(&self, world: &World<Ticker>, fact: &TickerFact, seen: &dyn Fn(HostId, &str) -> bool) -> bool {
        match fact {
            TickerFact::Ticked(host, ticks) => {
                world.host(*host).machine().is_some_and(|ticker| ticker.ticks >= *ticks)
            }
            TickerFact::Running(host) => world.host(*host).runs(),
            TickerFact::Poked(host) => seen(*host, "poked"),
        }
    }

    fn parse_action(words: &[Piece<'_>], hosts: u32) -> Result<Poke, Problem> {
        let mut words = Words::new(words, hosts);
        words.literal("poke")?;
        let host = words.host()?;
        words.end().map(|()| Poke(host))
    }

    fn parse_fact(words: &[Piece<'_>], hosts: u32) -> Result<TickerFact, Problem> {
        let mut words = Words::new(words, hosts);
        let first = words.take("a fact")?;
        let host = words.host()?;
        let claim = match first.text {
            "ticked" => TickerFact::Ticked(host, words.number(0, 1_000)?),
            "running" => TickerFact::Running(host),
            _ => words.literal("poked").map(|()| TickerFact::Poked(host))?,
        };
        words.end().map(|()| claim)
    }

    fn families() -> &'static [Family<Poke>] {
        const NONE: Duration = Duration::ZERO;
        &[Family {
            name: "poke",
            lasts: (NONE, NONE),
            draw: |rng, setup| {
                Some(StepAction::Protocol(Poke(HostId(rng.below(u64::from(setup.nodes)) as u32))))
            },
        }]
    }

    fn draw_settings(rng: &mut Rng) -> Vec<(String, String)> {
        vec![("Every".to_owned(), rng.between(9, 90).to_string())]
    }

    fn settles_within(&self) -> Duration {
        Duration::from_secs(90)
    }

    fn column(&self, _: &World<Ticker>, _: HostId) -> char {
        '.'
    }
}
