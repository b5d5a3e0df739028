//! The systemd units that follow an address, and the checks that count only on its holder.

mod codec;

use alloc::string::String;
use core::fmt;

use standin_base::failure::{Ending, Failure};
use standin_base::time::Duration;

use super::config::{CheckConfig, Config};

/// A start has succeeded once its address has been available for this long.
pub const START_PROVEN_AFTER: Duration = Duration::from_secs(10);

/// A check that runs only on the node that holds one of its addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct HolderCheckConfig {
    /// What is tested, and how results are counted.
    pub check: CheckConfig,
    /// Failures do not count until the check has passed once, or this time is over.
    pub start_within: Duration,
}

impl HolderCheckConfig {
    /// With the manual's default for `start-within`.
    #[must_use]
    pub const fn new(check: CheckConfig) -> Self {
        Self { check, start_within: Duration::from_secs(10) }
    }
}

impl Config {
    /// The most units in a cluster. The state of all must fit into the output that is kept of one command.
    pub const UNITS_MAX: usize = 200;

    /// The ordinary checks, and then those that run only on a holder.
    pub fn all_checks(&self) -> impl Iterator<Item = &CheckConfig> {
        self.checks.iter().chain(self.holder_checks.iter().map(|one| &one.check))
    }

    /// The same for changing them.
    pub fn all_checks_mut(&mut self) -> impl Iterator<Item = &mut CheckConfig> {
        self.checks.iter_mut().chain(self.holder_checks.iter_mut().map(|one| &mut one.check))
    }

    /// Applies `only-on-holder` to an ordinary check. It then counts for the addresses that name it, or else for all.
    pub fn run_only_on_holder(&mut self, name: &str, start_within: Option<Duration>) {
        for check in self.checks.extract_if(.., |check| check.name == name) {
            let is_named = self.addresses.iter().any(|one| one.checks.contains(&check.name));
            for one in self.addresses.iter_mut().filter(|one| !is_named || one.checks.contains(&check.name)) {
                one.checks.retain(|name| *name != check.name);
                one.holder_checks.push(check.name.clone());
            }
            let mut one = HolderCheckConfig::new(check);
            one.start_within = start_within.unwrap_or(one.start_within);
            self.holder_checks.push(one);
        }
    }
}

/// What systemd reports of a unit.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum UnitState {
    /// It runs, after so many automatic restarts.
    Active(u32),
    /// It is being started or stopped.
    Changing,
    /// It has failed in this way, and may still have processes or be restarted.
    Failing(String),
    /// It does not run, for this reason.
    Inactive(String),
    /// It cannot be started, for this reason.
    Unavailable(String),
    /// It counts as active, but the status is to say something about it.
    ActiveWith {
        /// As for [`Active`](Self::Active).
        restarts: u32,
        /// What the status says.
        remark: RemarkKind,
        /// Its [`Remark::detail`].
        detail: String,
    },
    /// Its last start has failed, whether or not the daemon requested it.
    StartFailed {
        /// How.
        why: String,
        /// Whether it is [`Inactive`](Self::Inactive) now, or else [`Failing`](Self::Failing).
        is_down: bool,
    },
}

/// What a node reports of a unit or a check, apart from its state.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Remark {
    /// The name of the unit or check.
    pub name: String,
    /// Whether it is a check.
    pub is_check: bool,
    /// What is the matter.
    pub kind: RemarkKind,
    /// The cause, unless it is the name of a [unit](Self::unit).
    pub detail: Failure,
}

impl Remark {
    /// The unit that is meant, for the kinds that name one. That name is public.
    #[must_use]
    pub fn unit(&self) -> Option<&str> {
        match self.kind {
            RemarkKind::Exited | RemarkKind::PartFailed => Some(self.detail.details.for_operator()),
            RemarkKind::FailedStart | RemarkKind::CannotRun => None,
        }
    }
}

/// The kinds of [`Remark`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum RemarkKind {
    /// Its last start there has failed.
    FailedStart,
    /// The check's program is missing, or cannot be executed.
    CannotRun,
    /// systemd calls a unit active although its processes have ended.
    Exited,
    /// An optional part of the unit has failed, which moves nothing.
    PartFailed,
}

/// A unit or a holder's check on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ServiceStatus {
    /// The node's number.
    pub node: u32,
    /// The name of the unit or check.
    pub name: String,
    /// Whether it is a check.
    pub is_check: bool,
    /// Its state there.
    pub state: ServiceState,
    /// How it has failed lately, or why it does not stop.
    pub problem: Option<Failure>,
}

impl ServiceStatus {
    /// Whether it has failed lately.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.problem.is_some() && !self.is_slow_to_stop()
    }

    /// Whether its problem is no failure, but a stop that still goes on.
    #[must_use]
    pub fn is_slow_to_stop(&self) -> bool {
        self.problem == Some(Ending::StopOverdue.into())
    }
}

/// Why an address is not available although a node serves it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ServiceOutage {
    /// The unit or check that is missing there.
    pub why: MissingService,
    /// It is known to have failed, and is not only starting.
    pub failed: bool,
    /// How long ago the address was last available, on any node.
    pub seconds: u32,
}

/// The unit or check that an address waits for, by its name, and in which way. All of it is public.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(from = "String", into = "String")
)]
pub enum MissingService {
    /// The check has failed.
    CheckDown(String),
    /// The check has not passed yet.
    CheckPending(String),
    /// The unit's stop has outlasted `stop-timeout`.
    UnitStopOverdue(String),
    /// The unit has failed.
    UnitFailed(String),
    /// The unit is being stopped.
    UnitStopping(String),
    /// The unit is being started.
    UnitStarting(String),
    /// The sentence of a later release.
    Other(String),
}

impl fmt::Display for MissingService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CheckDown(name) => write!(f, "check {name} is down"),
            Self::CheckPending(name) => write!(f, "check {name} has not passed yet"),
            Self::UnitStopOverdue(name) => write!(f, "unit {name} is still stopping"),
            Self::UnitFailed(name) => write!(f, "unit {name} has failed"),
            Self::UnitStopping(name) => write!(f, "unit {name} is stopping"),
            Self::UnitStarting(name) => write!(f, "unit {name} is starting"),
            Self::Other(sentence) => f.write_str(sentence),
        }
    }
}

impl ServiceOutage {
    /// For so many seconds a start is no problem.
    pub(crate) const GRACE_SECONDS: u32 = 10;

    /// Whether it is a failure, or a start that has taken ten seconds.
    #[must_use]
    pub const fn is_problem(&self) -> bool {
        self.failed || self.seconds >= Self::GRACE_SECONDS
    }
}

/// The state of a unit or a holder's check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum ServiceState {
    /// The unit is being started, or the check has not passed yet.
    Starting,
    /// The unit runs, or the check passes.
    Up,
    /// The unit is being stopped.
    Stopping,
    /// It has failed, so the node leaves its addresses to others.
    Failed,
}

impl fmt::Display for ServiceStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = match self.state {
            ServiceState::Starting => "starting",
            ServiceState::Up => "up",
            ServiceState::Stopping => "stopping",
            ServiceState::Failed => "failed",
        };
        write!(f, "{} {} {state}", if self.is_check { "check" } else { "unit" }, self.name)
    }
}
