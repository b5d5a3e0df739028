//! The oracle: it compares what clients got with what an ideal cluster would have given them.
//!
//! It sees the injected faults, the configuration, the results of checks, the clients and the status's verdict; no message, log event or private state.
//! Only `faults` and `record` look at the simulated hosts; `record` also notes a few facts that only exceptions ask for.
//! `ideal` says who could serve and how soon, `policy` what else the manual prescribes, and `needs` which faults concern an
//! address. `rules`, `moves`, `shared` and `stays_down` have the rules. None of them has an exception: those are data, in `bursts/exceptions.txt`.
//! `lasting` judges the end of a run.

mod faults;
mod ideal;
mod lasting;
mod moves;
mod needs;
mod policy;
mod record;
mod rules;
mod shared;
mod stays_down;
mod timeline;

use std::net::IpAddr;
use std::ops::Range;
use std::rc::Rc;

use standin_base::time::Duration;
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

pub(crate) use self::faults::Orders;
pub(crate) use self::lasting::lasting_harm;
pub use self::lasting::{Damage, LastingHarm};
pub(crate) use self::record::{RECOVERY, Record};
pub(crate) use self::rules::judge;
pub(crate) use self::shared::Turn;
pub(crate) use self::stays_down::{candidates, is_at_rest, patience};
use crate::daemon::Simulated;
use crate::settings::Layout;

/// What an ideal cluster would have spared its clients, or its operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Harm {
    Split,
    Outage,
    Move,
    Early,
    Shared,
    Reset,
    Hang,
    Alarm,
}

impl Harm {
    pub(crate) const ALL: [Self; 8] = [
        Self::Split,
        Self::Outage,
        Self::Move,
        Self::Early,
        Self::Shared,
        Self::Reset,
        Self::Hang,
        Self::Alarm,
    ];

    /// Its name in the file of exceptions.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Split => "split",
            Self::Outage => "outage",
            Self::Move => "move",
            Self::Early => "early-failback",
            Self::Shared => "move-to-the-same-failure",
            Self::Reset => "reset",
            Self::Hang => "hang",
            Self::Alarm => "alarm",
        }
    }

    /// The invariant that it violates.
    pub(crate) const fn invariant(self) -> &'static str {
        match self {
            Self::Split => "one-host-answers",
            Self::Outage => "address-returns",
            Self::Move => "holder-is-left-alone",
            Self::Early => "failback-waits",
            Self::Shared => "shared-failure-moves-nothing",
            Self::Reset => "connection-is-kept",
            Self::Hang => "connection-is-reset",
            Self::Alarm => "status-recovers",
        }
    }

    pub(crate) const fn violation(self, what: String) -> Violation {
        match self {
            Self::Split | Self::Move | Self::Early | Self::Shared | Self::Reset => {
                Violation::safety(self.invariant(), what)
            }
            Self::Outage | Self::Hang | Self::Alarm => Violation::liveness(self.invariant(), what),
        }
    }
}

/// One breach of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Finding {
    pub(crate) harm: Harm,
    /// None for an alarm.
    pub(crate) address: Option<IpAddr>,
    /// Only a split, an outage and a hang have a length.
    pub(crate) time: Range<Moment>,
    /// From when on the run shows it.
    pub(crate) evident: Moment,
    /// When its harm ends. An outage can be several findings, since each fault or repair starts its clock again.
    pub(crate) over: Moment,
    /// By how much an outage has exceeded its budget.
    pub(crate) missed_by: Duration,
    /// The host that had served last when it began.
    pub(crate) holder: Option<HostId>,
    pub(crate) evidence: Evidence,
    pub(crate) what: String,
}

bitflags::bitflags! {
    /// What tells exceptions apart. No rule reads it.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    pub(crate) struct Evidence: u8 {
        /// An outage has outlasted every back-off.
        const LASTING = 1 << 7;
        /// A host has destroyed the connection while it still had the address.
        const CLOSED = 1;
        /// Another host's kernel has had the connection's address.
        const SUPERSEDED = 1 << 1;
        /// A leader has assigned the connection's address to another host, an operator has moved it there, or its next holder has just died.
        const ASSIGNED = 1 << 2;
        /// A planned move is wrong only in its downtime, and that is at most 0.2 s.
        const SLIGHTLY_SLOW = 1 << 3;
        /// While a shared failure began, a daemon had just started, or the results of checks could not travel.
        const RUNS_UNKNOWN = 1 << 4;
    }
}

impl Finding {
    /// Whether it is an outage that only a repair would end.
    pub(crate) const fn is_lasting(&self) -> bool {
        self.evidence.contains(Evidence::LASTING)
    }

    pub(crate) const fn length(&self) -> Duration {
        self.time.end.since(self.time.start)
    }
}

/// The oracle as a checker, for scenarios with the setting `oracle`.
pub(crate) struct Oracle {
    layout: Rc<Layout>,
    record: Record,
}

impl Oracle {
    pub(crate) fn new(layout: &Rc<Layout>) -> Self {
        Self { layout: layout.clone(), record: Record::new(layout) }
    }
}

impl<M: Simulated> Checker<M> for Oracle {
    fn name(&self) -> &'static str {
        "oracle"
    }

    fn promise(&self) -> &'static str {
        "In bursts, or with `set oracle`: clients get what an ideal cluster would give them."
    }

    fn news(&mut self, world: &World<M>, news: &News<M>) -> Result<(), Violation> {
        self.record.read_news(world, std::slice::from_ref(news));
        Ok(())
    }

    fn stepped(&mut self, world: &World<M>) {
        self.record.update(world);
    }

    fn due(&self) -> Option<Moment> {
        Some(self.record.due())
    }

    fn look(&mut self, world: &World<M>) -> Result<(), Violation> {
        self.record.tick(world);
        Ok(())
    }

    fn end(&mut self, world: &World<M>, _: bool) -> Result<(), Violation> {
        let findings = judge(&self.record, &world.client_history(), world.now());
        let Some(first) = findings.iter().find(|finding| self.layout.oracle.contains(&finding.harm)) else {
            return Ok(());
        };
        let alike = findings.iter().filter(|finding| finding.harm == first.harm);
        let lines: Vec<_> = alike.map(|finding| finding.what.as_str()).collect();
        Err(first.harm.violation(lines.join("\n")).at(first.time.start))
    }

    fn looked(&self) -> u64 {
        self.record.periods.0.len() as u64
    }
}
