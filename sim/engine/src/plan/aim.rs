//! Faults that wait for their moment: right after an event, or during a write to a disk.

use standin_base::rng::Rng;
use standin_base::time::Duration;

use super::fault_families::{pick, spread};
use crate::world::fault::{CutScope, Fault, Target};
use crate::world::ids::{HostId, Net};
use crate::world::time::Moment;

/// What a fault waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trigger {
    Event,
    Write,
}

impl Trigger {
    pub(crate) const ALL: [Self; 2] = [Self::Event, Self::Write];

    /// As `--faults` takes it.
    pub(crate) const fn family(self) -> &'static str {
        match self {
            Self::Event => "after-event",
            Self::Write => "during-write",
        }
    }
}

/// One such fault. It waits from a time on, until it strikes or the next of its trigger takes its place.
#[derive(Clone, Debug)]
pub struct Aim {
    pub(crate) from: Moment,
    pub(crate) trigger: Trigger,
    /// The kinds of events that it waits for, as bits that repeat. Few, so that rare events have their turn.
    kinds: u64,
    rng: Rng,
    longest: Duration,
    /// The world's families that the protocol does not meet.
    spared: &'static [&'static str],
    /// Whether all hosts may lose power after an event too, and not only during a write.
    has_blackouts: bool,
}

/// A fault whose moment has come.
pub(crate) struct Strike {
    pub(crate) fault: Fault,
    pub(crate) after: Duration,
    pub(crate) lasts: Duration,
}

impl Aim {
    pub(super) fn new(
        mut rng: Rng,
        from: Moment,
        trigger: Trigger,
        longest: Duration,
        spared: &'static [&'static str],
    ) -> Self {
        Self { from, trigger, kinds: rng.bits() & rng.bits(), rng, longest, spared, has_blackouts: false }
    }

    pub(super) const fn with_blackouts(mut self, has_blackouts: bool) -> Self {
        self.has_blackouts = has_blackouts;
        self
    }

    pub(crate) const fn waits_for(&self, kind: usize) -> bool {
        self.kinds >> (kind % 64) & 1 == 1
    }

    /// The fault for an event on `host`, or for a write there that takes so long. Mostly it strikes that host.
    pub(crate) fn strike(mut self, host: HostId, hosts: u32, write: Option<Duration>) -> Option<Strike> {
        let rng = &mut self.rng;
        let after = match write {
            // Now and then just after the write, when its answer is under way.
            Some(takes) => rng.span(Duration::ZERO, Duration(takes.0 * 5 / 4)),
            None => {
                let longest = pick(rng, &[0, 200, 2_000, 20_000, 200_000, 1_000_000]);
                Duration(rng.between(0, longest))
            }
        };
        let any = HostId(rng.below(hosts.into()) as u32);
        let host = if rng.chance(750_000) { host } else { any };
        let (who, others) = (Target::One(host), (0..hosts).map(HostId).filter(|other| *other != host));
        let others: Vec<_> = others.collect();
        let mut all = vec![
            ("power", Fault::PowerOff(who)),
            ("power", Fault::PowerOff(who)),
            ("crash", Fault::Crash(who)),
            ("restart", Fault::Restart(who)),
            ("pause", Fault::Pause(who)),
        ];
        if write.is_some() {
            all.extend([("disk", Fault::DiskFull(who)), ("blackout", Fault::PowerOff(Target::All))]);
        }
        if self.has_blackouts {
            all.push(("blackout", Fault::PowerOff(Target::All)));
        }
        if let Some(other) = rng.index(others.len()).map(|at| others[at]) {
            let cut = |ways| Fault::Cut(Net::Private, ways);
            all.push(("partition", cut(CutScope::Sides(vec![vec![host], others]))));
            let (from, to) = pick(rng, &[(host, other), (other, host)]);
            all.push(("one-way", cut(CutScope::OneWay(from, to))));
        }
        all.retain(|(family, _)| !self.spared.contains(family));
        let at = rng.index(all.len())?;
        let (_, fault) = all.swap_remove(at);
        Some(Strike { fault, after, lasts: spread(rng, Duration::from_millis(20), self.longest) })
    }
}
