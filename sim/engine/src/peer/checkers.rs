//! The checkers that call a peer's own checks.

use standin_base::time::Duration;

use super::operations::{ANSWER, REQUEST};
use super::settings::Buggify;
use super::{HostId, Peer, PeerKit, PeerMachine};
use crate::check::{Checker, Violation};
use crate::world::time::Moment;
use crate::world::{News, World};

#[derive(Default)]
pub(super) struct Promises {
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
        let held = world.notes.violation.clone().map_or_else(|| P::always(&PeerKit::peers(world)), Err);
        held.map_err(|what| Violation::safety("always", what))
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

/// Liveness while a minority is broken. It looks at the world, not the plan, so it applies to scenarios too.
pub(super) struct Majority {
    within: Duration,
    /// The world's revision at the last look.
    revision: u64,
    period: Option<Period>,
    looked: u64,
}

/// A time in which no fault comes or goes, and a majority is healthy.
struct Period {
    since: Moment,
    healthy: Vec<HostId>,
    /// The network's revision.
    network: u64,
    due: Option<Moment>,
    has_held: bool,
    /// Whether a healthy host has sent a request in the first half, and in the second.
    requests: [bool; 2],
    is_answered: bool,
}

impl Majority {
    pub(super) const fn new(within: Duration) -> Self {
        Self { within, revision: 0, period: None, looked: 0 }
    }

    /// Begins a new period, unless the healthy hosts and the network are as they were.
    fn update<P: Peer>(&mut self, world: &World<PeerMachine<P>>) {
        self.revision = world.revision();
        let (since, network) = (world.now(), world.network().revision());
        let servers = world.members().count() as u32 - P::CLIENTS;
        let healthy =
            world.healthy_majority(servers).filter(|_| !Buggify::is_on(&world.host(HostId(0)).disk));
        let same =
            self.period.take().filter(|it| it.network == network && Some(&it.healthy) == healthy.as_ref());
        self.period = same.or(healthy.map(|healthy| Period {
            since,
            healthy,
            network,
            due: Some(since + Duration(self.within.0 / 2)),
            has_held: false,
            requests: [false; 2],
            is_answered: false,
        }));
    }
}

impl<P: Peer> Checker<PeerMachine<P>> for Majority {
    fn name(&self) -> &'static str {
        "majority"
    }

    fn promise(&self) -> &'static str {
        "A healthy majority answers clients and meets Peer::with_majority within Peer::RECOVERS_WITHIN."
    }

    fn stepped(&mut self, world: &World<PeerMachine<P>>) {
        self.period = None;
        self.update(world);
    }

    fn news(&mut self, world: &World<PeerMachine<P>>, _: &News<PeerMachine<P>>) -> Result<(), Violation> {
        if self.revision != world.revision() {
            self.update(world);
        }
        let Some(period) = &mut self.period else { return Ok(()) };
        let passed = world.now().since(period.since).0;
        // Answers that were on their way when the period began prove nothing.
        if passed > self.within.0 / 10 {
            for note in world.notes.fresh.iter().filter(|note| period.healthy.contains(&note.host)) {
                period.requests[usize::from(passed > self.within.0 / 2)] |= note.kind == REQUEST;
                period.is_answered |= note.kind == ANSWER;
            }
        }
        Ok(())
    }

    fn due(&self) -> Option<Moment> {
        self.period.as_ref()?.due
    }

    fn look(&mut self, world: &World<PeerMachine<P>>) -> Result<(), Violation> {
        let Some(period) = &mut self.period else { return Ok(()) };
        let mut peers = PeerKit::peers(world);
        peers.retain(|(host, _)| period.healthy.contains(host));
        let wrong = if period.has_held { None } else { P::with_majority(&peers).err() };
        let (now, end) = (world.now(), period.since + self.within);
        period.has_held = wrong.is_none();
        period.due = (now < end).then(|| end.min(now + Duration(self.within.0 / 20 + 1)));
        if now < end {
            return Ok(());
        }
        self.looked += 1;
        let is_stuck = period.requests == [true; 2] && !period.is_answered;
        let Some(wrong) = wrong.or_else(|| is_stuck.then(|| "no client operation is answered".to_owned()))
        else {
            return Ok(());
        };
        let healthy: Vec<_> = period.healthy.iter().map(HostId::to_string).collect();
        let what =
            format!("{wrong}, although {} have been healthy since {}", healthy.join(", "), period.since);
        Err(Violation::liveness("majority", what))
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
