//! A fault of an incident as a value, and as the steps of a scenario.

use std::fmt;
use std::net::IpAddr;

use crate::world::ids::HostId;
use crate::world::time::Moment;

/// A fault, or an operator's action.
#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub(super) at: Moment,
    /// When it was undone; none if it never was, or is over at once.
    pub(super) until: Option<Moment>,
    /// Never empty. Only a cut and a partition have several.
    pub(super) hosts: Vec<HostId>,
    pub(super) kind: Kind,
    pub(super) cable: Cable,
    /// It has ended because its check is no longer configured.
    pub(super) is_check_removed: bool,
    /// No daemon runs on its host meanwhile.
    pub(super) is_absence: bool,
}

/// What has happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Crash,
    Stop,
    PowerOff,
    Stall,
    /// No heartbeats pass between two groups of hosts.
    Partition([Vec<HostId>; 2]),
    Cut {
        from: HostId,
        to: HostId,
        is_mutual: bool,
    },
    CheckDown {
        check: String,
        hangs: bool,
    },
    CablePull,
    UplinkDown,
    /// This node was drained before the host's recording begins.
    Drained(HostId),
    AddressVanished(IpAddr),
    /// An operator has asked the host for this.
    Request(Statement),
}

/// A fault's part in the loss of a cable that carries both heartbeats and clients. A scenario needs a step for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cable {
    Unrelated,
    /// The host's only cable is pulled.
    Only,
    /// Heartbeats are lost for that reason.
    Consequence,
}

/// A step in the language of scenarios.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Statement {
    pub(super) verb: &'static str,
    pub(super) arguments: String,
}

impl fmt::Display for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb, self.arguments)
    }
}

impl Fault {
    pub(super) fn on(host: HostId, at: u64, kind: Kind) -> Self {
        Self {
            at: Moment(at),
            until: None,
            hosts: vec![host],
            kind,
            cable: Cable::Unrelated,
            is_check_removed: false,
            is_absence: false,
        }
    }

    pub(super) fn ending_at(self, until: Option<u64>) -> Self {
        Self { until: until.map(Moment), ..self }
    }

    /// Whether it lasts until something undoes it.
    pub(super) const fn lasts(&self) -> bool {
        !matches!(self.kind, Kind::AddressVanished(_) | Kind::Request(_))
    }

    /// Whether an operator has asked for it, so that nothing has failed.
    pub(super) const fn is_operator_action(&self) -> bool {
        matches!(self.kind, Kind::Request(_) | Kind::Drained(_))
    }

    /// Whether it has not ended, and would end together with a fault of this kind on this host.
    pub(super) fn is_open(&self, host: HostId, kind: &Kind) -> bool {
        let is_same = match (&self.kind, kind) {
            (Kind::Drained(one), Kind::Drained(other)) => one == other,
            (Kind::CheckDown { check: one, .. }, Kind::CheckDown { check: other, .. }) => {
                one == other && self.hosts == [host]
            }
            (one, other) => one == other && self.hosts == [host],
        };
        is_same && self.until.is_none()
    }

    /// The step that causes it.
    pub(super) fn step(&self) -> Statement {
        let verb = match &self.kind {
            Kind::Crash => "crash",
            Kind::Stop => "stop",
            Kind::PowerOff => "power-off",
            Kind::Stall => "pause",
            Kind::Partition(_) => "partition",
            Kind::Cut { .. } => "cut",
            Kind::CheckDown { hangs: true, .. } => "check-hang",
            Kind::CheckDown { hangs: false, .. } => "check-fail",
            Kind::CablePull => "cable-pull",
            Kind::UplinkDown => "uplink-down",
            Kind::Drained(node) => return Statement { verb: "drain", arguments: format!("{node} force") },
            Kind::AddressVanished(_) => "address-del",
            Kind::Request(statement) => statement.verb,
        };
        Statement { verb, arguments: self.arguments() }
    }

    /// When it was undone, and the step that does that.
    pub(super) fn undoing(&self) -> Option<(Moment, Statement)> {
        let verb = match self.kind {
            Kind::Crash | Kind::Stop => "start",
            Kind::PowerOff => "power-on",
            Kind::Stall => "resume",
            Kind::Partition(_) => "rejoin",
            Kind::Cut { .. } => "mend",
            Kind::CheckDown { .. } => "check-fine",
            Kind::CablePull => "cable-plug",
            Kind::UplinkDown => "uplink-up",
            Kind::Drained(_) => "undrain",
            Kind::AddressVanished(_) | Kind::Request(_) => return None,
        };
        Some((self.until?, Statement { verb, arguments: self.arguments() }))
    }

    fn arguments(&self) -> String {
        let host = self.hosts[0];
        match &self.kind {
            Kind::Crash | Kind::Stop | Kind::PowerOff | Kind::Stall | Kind::UplinkDown => host.to_string(),
            Kind::Partition([one, other]) => format!("private {} | {}", side(one), side(other)),
            Kind::Cut { from, to, is_mutual: true } => format!("private {from} <-> {to}"),
            Kind::Cut { from, to, is_mutual: false } => format!("private {from} -> {to}"),
            Kind::CheckDown { check, .. } => format!("{host} {check}"),
            Kind::CablePull => format!("{host} public"),
            Kind::Drained(node) => node.to_string(),
            Kind::AddressVanished(address) => format!("{host} {address}"),
            Kind::Request(statement) => statement.arguments.clone(),
        }
    }
}

fn side(hosts: &[HostId]) -> String {
    hosts.iter().map(HostId::to_string).collect::<Vec<_>>().join(" ")
}
