//! The words for people of reasons, obstacles, faults of services and problems of links. Nothing reads them, so they may change.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::{self, Display};

use standin_base::failure::Failure;
use standin_base::reader::Reader;

use super::family::Family;
use super::link_problem::{LinkProblem, Verdict};
use super::reason::{Obstacle, Reason};
use super::service_fault::ServiceFault;

impl<Node: Display, Time: Display> Reason<Node, Time> {
    /// The reason in words, once its nodes and times are [resolved](Self::resolve).
    pub fn describe(&self, reader: Reader<'_>) -> String {
        match self {
            Self::Ineligible(node, obstacle) => format!("{node} {}", obstacle.describe(reader)),
            Self::Manual => "moved by hand".into(),
            Self::Reloaded => "the configuration was reloaded".into(),
            Self::Failback(node) => format!("{node} can serve again"),
            Self::Preferred(node) => format!("it failed back to {node}, which it prefers"),
            Self::Rebalanced => "addresses were rebalanced".into(),
            Self::First(node) => format!("{node} can serve it"),
            Self::NotTaken(node) => format!("{node} released it, and no other node took it"),
            Self::Restored { interface } => format!("vanished from {interface}, and was restored"),
            Self::Reclaimed => "had to be claimed at the provider again".into(),
            Self::OtherInterface { from, to } => format!("moved from {from}, which had no link, to {to}"),
            Self::Unobserved => "moved while the daemon on this node was not running".into(),
        }
    }
}

impl<Node: Display, Time: Display> Obstacle<Node, Time> {
    /// The obstacle in words that follow the name of its node.
    fn describe(&self, reader: Reader<'_>) -> String {
        match self {
            Self::Removed => "was removed".into(),
            Self::Lost { heard: None } => "was lost".into(),
            Self::Lost { heard: Some(heard) } => format!("was lost: last heard at {heard}"),
            Self::Banned => "was banned after errors".into(),
            Self::Stopped => "was stopped by hand".into(),
            Self::Drained { from: Some(from) } => format!("was drained by a command on {from}"),
            Self::Drained { from: None } => "was drained".into(),
            Self::ShuttingDown => "was shutting down".into(),
            Self::NoQuorum => "had lost the majority".into(),
            Self::PermitLost => {
                "had lost its permit: a majority of voters no longer reserved the address for it".into()
            }
            Self::Unhealthy { check: None } => "was unhealthy".into(),
            Self::Unhealthy { check: Some(check) } => format!("was unhealthy: {}", check.describe(reader)),
            Self::NoLink { interfaces } => format!("had no link on {}", interfaces.join(", ")),
            Self::CheckDown { check } => format!("could not serve it: {}", check.describe(reader)),
            Self::LowerScore { score, best: (other, best), down } => {
                let down: Vec<_> = down.iter().map(|check| format!(", check {check} is down")).collect();
                format!("had a lower score than {other} ({score} against {best}{})", down.concat())
            }
            Self::KernelRefused => "could not add it to an interface: its kernel refused".into(),
            Self::ScriptFailed => "could not serve it: an event script failed there".into(),
            Self::AnnouncementsDropped => "could not announce it: its own kernel dropped the packets".into(),
            Self::EndpointDown => "could not open the port of its `holder-endpoint`".into(),
            Self::RoutesFailed => "could not install its routes or rules".into(),
            Self::Unreachable { interface, problem } => {
                format!("was cut off from clients: {interface} {problem}")
            }
            Self::Unclaimed => "had lost its claim at the provider".into(),
            Self::ClaimRefused { address, problem } => {
                format!("could not claim {address}{}", after_colon(problem, reader))
            }
            Self::Unknown => "reported that it cannot serve it".into(),
        }
    }
}

impl ServiceFault {
    /// The fault in words, with as much of its failure as the reader may see.
    #[must_use]
    pub fn describe(&self, reader: Reader<'_>) -> String {
        match self {
            Self::CheckDown { check, serves_last, failure } => {
                let failure = failure.as_ref().map(|failure| after_colon(failure, reader));
                format!("{}{}", check_is_down(check, *serves_last), failure.unwrap_or_default())
            }
            Self::CheckRecovering { check, serves_last, successes } => {
                format!(
                    "{}: it is recovering, successes in a row: {successes}",
                    check_is_down(check, *serves_last)
                )
            }
            Self::HolderCheckFailed { check, failure } => {
                format!("check {check} has failed{}", after_colon(failure, reader))
            }
            Self::UnitFailed { unit, failure } => {
                format!("unit {unit} has failed{}", after_colon(failure, reader))
            }
            Self::UnitStopping { unit } => format!("unit {unit} is still stopping"),
            Self::ScriptFailed { script } => format!("check {script} failed"),
            Self::NoLink { interfaces } => format!("no link on {}", interfaces.join(", ")),
            Self::Unknown(text) => text.show(reader).into_owned(),
        }
    }
}

fn check_is_down(check: &str, serves_last: bool) -> String {
    let effect = if serves_last { ", so this node serves only what no other can" } else { "" };
    format!("check {check} is down{effect}")
}

fn after_colon(failure: &Failure, reader: Reader<'_>) -> String {
    if failure.is_empty() { ": ".into() } else { failure.after_colon(reader) }
}

/// The words follow the name of the interface.
impl Display for LinkProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Known(Verdict::CutOff) => "has a carrier, but is cut off from its network",
            Self::Known(Verdict::Unanswered) => {
                "receives beacons, but may be cut off, because its gateway does not answer"
            }
            Self::Known(Verdict::LostRoute) => {
                "is cut off from other networks, because the host has no default route"
            }
            Self::Known(Verdict::LostIpv4Route) => {
                "is cut off from other IPv4 networks, because the host has no IPv4 default route"
            }
            Self::Known(Verdict::LostAddress(None)) => "has lost the host's own address",
            Self::Known(Verdict::LostAddress(Some(Family::V4))) => "has lost the host's own IPv4 address",
            Self::Known(Verdict::LostAddress(Some(Family::V6))) => "has lost the host's own IPv6 address",
            Self::NoLink => "has no link",
            Self::Other(text) => text,
        })
    }
}
