//! The fault families of the world itself, without knowledge of any protocol.

use standin_base::rng::Rng;
use standin_base::time::Duration;

use super::{Family, Setup, StepAction};
use crate::world::datagrams::DatagramFault;
use crate::world::disk::DiskFault;
use crate::world::fault::{AddressRef, CutScope, Fault, Target};
use crate::world::ids::{HostId, Net};
use crate::world::network::Weather;
use crate::world::scripts::ScriptFault;

/// Whole seconds.
pub const fn s(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A time of whole milliseconds between two others. Each doubling is equally likely, so short times are frequent.
pub fn spread(rng: &mut Rng, shortest: Duration, longest: Duration) -> Duration {
    let high = longest.0 / 1_000;
    let low = (shortest.0 / 1_000).max(1).min(high);
    let doublings = high.checked_div(low).map_or(0, u64::ilog2).max(1);
    let doubling = rng.below(doublings.into()) as u32;
    let to = if doubling + 1 == doublings { high } else { low << (doubling + 1) };
    Duration::from_millis(rng.between(low << doubling, to))
}

/// One of some values.
///
/// # Panics
/// If there are none.
pub fn pick<T: Copy>(rng: &mut Rng, all: &[T]) -> T {
    all[rng.below(all.len() as u64) as usize]
}

/// A host of the cluster.
pub fn host(rng: &mut Rng, setup: &Setup) -> HostId {
    HostId(rng.below(u64::from(setup.nodes)) as u32)
}

/// The same as a fault's target.
pub fn one(rng: &mut Rng, setup: &Setup) -> Target {
    Target::One(host(rng, setup))
}

/// Two different hosts.
pub fn two(rng: &mut Rng, setup: &Setup) -> Option<(HostId, HostId)> {
    if setup.nodes < 2 {
        return None;
    }
    let first = host(rng, setup);
    let step = rng.between(1, u64::from(setup.nodes) - 1) as u32;
    Some((first, HostId((first.0 + step) % setup.nodes)))
}

/// The settings of the rows that are on. A row is (on, name, value); rows draw in their order, whether on or not.
pub fn settings_on<const N: usize>(rows: [(bool, &str, String); N]) -> Vec<(String, String)> {
    rows.into_iter().filter(|(on, ..)| *on).map(|(_, name, value)| (name.to_owned(), value)).collect()
}

fn sides(rng: &mut Rng, setup: &Setup) -> Option<CutScope> {
    if setup.nodes < 2 {
        return None;
    }
    let (mut left, mut right) = (Vec::new(), Vec::new());
    for host in (0..setup.nodes).map(HostId) {
        if rng.chance(500_000) { left.push(host) } else { right.push(host) }
    }
    if left.is_empty() {
        left.extend(right.pop());
    } else if right.is_empty() {
        right.extend(left.pop());
    }
    Some(CutScope::Sides(vec![left, right]))
}

/// One of the watched addresses, however many there are.
fn watched(rng: &mut Rng) -> AddressRef {
    AddressRef::Watched(rng.below(2_520) as u32)
}

fn fault<A>(fault: Fault) -> Option<StepAction<A>> {
    Some(StepAction::Fault(fault))
}

/// Families that a protocol meets if its kit lists them.
impl<A> Family<A> {
    /// Datagrams come twice.
    pub const DATAGRAMS_TWICE: Self = Self::optional("datagrams-twice", |rng, setup| {
        fault(Fault::Datagrams(one(rng, setup), Some(DatagramFault::Twice)))
    });
    /// Datagrams come damaged.
    pub const DATAGRAMS_DAMAGED: Self = Self::optional("datagrams-damaged", |rng, setup| {
        fault(Fault::Datagrams(one(rng, setup), Some(DatagramFault::Damaged)))
    });
    /// Large datagrams are lost.
    pub const DATAGRAMS_LIMIT: Self = Self::optional("datagrams-limit", |rng, setup| {
        fault(Fault::Datagrams(one(rng, setup), Some(DatagramFault::Limit(rng.between(508, 1_472) as u16))))
    });
    /// Reads fail.
    pub const DISK_FAIL_READS: Self = Self::optional("disk-fail-reads", |rng, setup| {
        fault(Fault::Disk(one(rng, setup), Some(DiskFault::ReadsFail)))
    });
    /// Writes and syncs fail.
    pub const DISK_FAIL_WRITES: Self = Self::optional("disk-fail-writes", |rng, setup| {
        fault(Fault::Disk(one(rng, setup), Some(DiskFault::WritesFail)))
    });
    /// Syncs lie.
    pub const DISK_SKIP_SYNCS: Self = Self::optional("disk-skip-syncs", |rng, setup| {
        fault(Fault::Disk(one(rng, setup), Some(DiskFault::SyncsLie)))
    });
    /// Reads and writes hang.
    pub const DISK_STALL: Self = Self::optional("disk-stall", |rng, setup| {
        fault(Fault::Disk(one(rng, setup), Some(DiskFault::Stalls)))
    });
    /// A block is damaged.
    pub const DISK_DAMAGE: Self =
        Self::optional("disk-damage", |rng, setup| fault(Fault::DiskDamage(one(rng, setup))));
    /// The time of day is set back, by a second up to a year.
    pub const CLOCK_BACK: Self = Self::optional("clock-back", |rng, setup| {
        fault(Fault::ClockBack(one(rng, setup), spread(rng, s(1), s(31_536_000))))
    });

    const fn optional(name: &'static str, draw: fn(&mut Rng, &Setup) -> Option<StepAction<A>>) -> Self {
        Self::new(name, (s(5), s(120)), draw)
    }
}

/// The families every protocol meets. Append only: a family's place is its stream.
pub(super) fn general<A>() -> Vec<Family<A>> {
    vec![
        Family::new("power", (s(1), s(180)), |rng, setup| fault(Fault::PowerOff(one(rng, setup)))),
        Family::new("crash", (s(0), s(60)), |rng, setup| fault(Fault::Crash(one(rng, setup)))),
        Family::new("restart", (s(0), s(0)), |rng, setup| fault(Fault::Restart(one(rng, setup)))),
        Family::new("hang", (s(1), s(120)), |rng, setup| fault(Fault::Hang(one(rng, setup)))),
        Family::new("pause", (s(1), s(60)), |rng, setup| fault(Fault::Pause(one(rng, setup)))),
        Family::new("suspend", (s(1), s(120)), |rng, setup| fault(Fault::Suspend(one(rng, setup)))),
        Family::new("slow", (s(5), s(120)), |rng, setup| {
            let late = rng.span(Duration::from_millis(5), s(35));
            fault(Fault::Slow(one(rng, setup), late))
        }),
        Family::new("clock-rate", (s(30), s(600)), |rng, setup| {
            let ppm = rng.between(1, 100_000) as i32 - 50_000;
            fault(Fault::ClockRate(one(rng, setup), ppm))
        }),
        Family::new("clock-jump", (s(0), s(0)), |rng, setup| {
            let ahead = rng.span(s(1), s(90));
            fault(Fault::ClockJump(one(rng, setup), ahead))
        }),
        Family::new("network-restart", (s(1), s(5)), |rng, setup| {
            let gap = rng.span(Duration::from_millis(200), s(45));
            fault(Fault::NetworkRestart(one(rng, setup), Net::Private, gap))
        }),
        Family::new("interface", (s(1), s(90)), |rng, setup| {
            fault(Fault::InterfaceDown(one(rng, setup), Net::Private))
        }),
        Family::new("cable", (s(1), s(90)), |rng, setup| {
            fault(Fault::CablePull(one(rng, setup), Net::Private))
        }),
        Family::new("partition", (s(1), s(180)), |rng, setup| {
            fault(Fault::Cut(Net::Private, sides(rng, setup)?))
        }),
        Family::new("one-way", (s(1), s(120)), |rng, setup| {
            let (from, to) = two(rng, setup)?;
            fault(Fault::Cut(Net::Private, CutScope::OneWay(from, to)))
        }),
        Family::new("partial", (s(1), s(120)), |rng, setup| {
            let (from, to) = two(rng, setup)?;
            fault(Fault::Cut(Net::Private, CutScope::Between(from, to)))
        }),
        Family::new("flap", (s(10), s(180)), |rng, setup| {
            let ways = sides(rng, setup)?;
            let (down, up) = (rng.span(Duration::from_millis(100), s(40)), rng.span(s(1), s(40)));
            fault(Fault::Flap { net: Net::Private, ways, down, up })
        }),
        Family::new("weather", (s(5), s(180)), |rng, setup| {
            let who = if rng.chance(500_000) { Target::All } else { one(rng, setup) };
            let latency = Duration::from_micros(rng.below(50_000));
            let jitter = Duration::from_micros(rng.below(100_000));
            let loss_ppm = if rng.chance(500_000) { rng.below(300_000) as u32 } else { 0 };
            fault(Fault::Weather(Net::Private, who, Weather { latency, jitter, loss_ppm }))
        }),
        Family::new("stranger", (s(0), s(0)), |rng, setup| fault(Fault::Knock(one(rng, setup)))),
        Family::new("garbage", (s(0), s(0)), |rng, setup| {
            let (from, to) = two(rng, setup)?;
            fault(Fault::Garbage(from, to))
        }),
        Family::new("disk", (s(5), s(120)), |rng, setup| fault(Fault::DiskFull(one(rng, setup)))),
        Family::new("blackout", (s(1), s(120)), |_, _| fault(Fault::PowerOff(Target::All))),
        Family::new("public-restart", (s(1), s(5)), |rng, setup| {
            let gap = rng.span(Duration::from_millis(200), s(45));
            fault(Fault::NetworkRestart(one(rng, setup), Net::Public, gap))
        }),
        Family::new("public-interface", (s(1), s(120)), |rng, setup| {
            fault(Fault::InterfaceDown(one(rng, setup), Net::Public))
        }),
        Family::new("public-cable", (s(1), s(120)), |rng, setup| {
            fault(Fault::CablePull(one(rng, setup), Net::Public))
        }),
        // On all hosts: where the address is not, nothing is deleted.
        Family::new("address-del", (s(1), s(60)), |rng, _| {
            fault(Fault::AddressDel(Target::All, watched(rng)))
        }),
        Family::new("address-add", (s(1), s(120)), |rng, setup| {
            fault(Fault::AddressAdd(one(rng, setup), Net::Public, watched(rng), None))
        }),
        Family::new("scripts", (s(5), s(120)), |rng, setup| {
            let trouble = match rng.below(5) {
                0 => ScriptFault::Hangs,
                1 => ScriptFault::Fails(1),
                2 => ScriptFault::FailsLate(1),
                _ => ScriptFault::Slow(rng.span(Duration::from_millis(100), s(40))),
            };
            fault(Fault::Script(one(rng, setup), None, trouble, None))
        }),
        Family::new("lock-lost", (s(0), s(0)), |_, _| fault(Fault::LockLost)),
        Family::new("lock-stall", (s(1), s(90)), |_, _| fault(Fault::LockStall)),
        Family::new("lock-reach", (s(1), s(120)), |rng, setup| {
            fault(Fault::LockUnreachable(one(rng, setup)))
        }),
    ]
}
