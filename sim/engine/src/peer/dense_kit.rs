//! The kit for new tests: a [`PeerKit`] with another way to draw seeds.

use std::borrow::Cow;
use std::convert::Infallible;

use standin_base::rng::Rng;
use standin_base::text::{Piece, Problem};
use standin_base::time::Duration;

use super::{Family, HostId, Peer, PeerKit, PeerMachine, Reported, settings, simulated};
use crate::check::Checker;
use crate::kit::{ColumnMeaning, Duty, Kit, WrongSetting};
use crate::plan::Setup;
use crate::world::World;

/// The kit with which to test a [`Peer`].
///
/// Its seeds are short and have many faults, some of them aimed at events and at writes to disks. Each seed draws the
/// settings, the sync time and the buggify points, and half of them end with a
/// [broken minority](Peer::RECOVERS_WITHIN).
pub struct DenseKit<P>(PeerKit<P>);

impl<P: Peer> Kit for DenseKit<P> {
    type Machine = PeerMachine<P>;
    type Action = Infallible;
    type Fact = &'static str;

    const ALWAYS_DENSE: bool = true;
    const NAME: &'static str = P::NAME;
    const FACTS: &'static [&'static str] = PeerKit::<P>::FACTS;
    const SIZES: [u32; 8] = PeerKit::<P>::SIZES;
    const NAMES_KINDS: bool = true;
    const CLIENTS: u32 = P::CLIENTS;
    const PLANTS: &'static [(&'static str, u64)] = P::PLANTS;
    const SPARED: &'static [&'static str] = P::SPARED;
    const LEGEND: &'static [ColumnMeaning] = PeerKit::<P>::LEGEND;
    const DENSE_LENGTH: (Duration, Duration) = (simulated(P::FAULTS_LAST.0), simulated(P::FAULTS_LAST.1));
    const RECOVERS_WITHIN: Option<Duration> = PeerKit::<P>::RECOVERS_WITHIN;

    fn draw_settings(rng: &mut Rng) -> Vec<(String, String)> {
        settings::draw::<P>(rng)
    }

    /// Without a kind of its own, an event is named after its enum variant.
    fn event_kind(event: &Reported<P::Event>) -> Option<Cow<'static, str>> {
        PeerKit::<P>::event_kind(event).or_else(|| {
            let mut name = event.to_string();
            name.truncate(name.find(|c: char| !c.is_ascii_alphanumeric()).unwrap_or(name.len()));
            name.starts_with(|c: char| c.is_ascii_uppercase()).then_some(name.into())
        })
    }

    fn new(setup: &Setup) -> Result<Self, WrongSetting> {
        PeerKit::new(setup).map(Self)
    }

    fn build(&self, setup: &Setup) -> World<Self::Machine> {
        self.0.build(setup)
    }

    fn checkers(&self, setup: &Setup) -> Vec<Box<dyn Checker<Self::Machine>>> {
        self.0.checkers(setup)
    }

    fn families() -> &'static [Family<Infallible>] {
        P::FAULTS
    }

    fn act(&mut self, _: &mut World<Self::Machine>, _: &Infallible) {}

    fn heal(&mut self, world: &mut World<Self::Machine>) {
        self.0.heal(world);
    }

    fn holds(
        &self,
        world: &World<Self::Machine>,
        fact: &Self::Fact,
        seen: &dyn Fn(HostId, &str) -> bool,
    ) -> bool {
        self.0.holds(world, fact, seen)
    }

    fn parse_fact(words: &[Piece<'_>], hosts: u32) -> Result<&'static str, Problem> {
        PeerKit::<P>::parse_fact(words, hosts)
    }

    fn cluster_size(&self, setup: &Setup) -> u32 {
        self.0.cluster_size(setup)
    }

    fn settles_within(&self) -> Duration {
        self.0.settles_within()
    }

    fn column(&self, world: &World<Self::Machine>, host: HostId) -> char {
        self.0.column(world, host)
    }

    fn duties(&self, world: &World<Self::Machine>) -> Vec<Duty> {
        self.0.duties(world)
    }
}
