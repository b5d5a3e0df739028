//! The next steps that a report can advise, and their words. [`next_steps`](super::next_steps) chooses them.

use std::net::IpAddr;

use standin_base::manual;
use standin_cluster::{NodeName, Reader, Suggested};

use super::key::WrongKey;
use crate::config::words::joined;

/// What the operator should do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Another node has the problem, but it is this host that needs the step.
    OnThisHost(Box<Self>),
    /// In CTDB mode, without a majority.
    StartMoreNodes,
    ReplaceKey(WrongKey),
    CheckHost {
        port: u16,
    },
    /// Beacons arrive, and heartbeats do not.
    CheckNodeNetwork {
        port: u16,
    },
    StartDaemon,
    /// Its host has returned without it.
    ExamineStart,
    /// Another program may still serve the addresses on that host.
    StartAfterSwitchOver {
        port: u16,
    },
    OpenPort {
        port: u16,
    },
    AwaitChecks,
    RepairCheck,
    RepairService,
    /// Only the node itself knows why it is unhealthy.
    AskNode,
    CheckLinks {
        interfaces: Vec<String>,
    },
    CheckInterface {
        interface: String,
    },
    RestoreOwnAddress {
        interface: String,
    },
    /// `node` is as a command line names it.
    Undrain {
        node: String,
        is_switch_over: bool,
    },
    UpdateConfiguration,
    CheckRouter {
        node: NodeName,
    },
    /// `standby` is as a command line names it.
    RestoreRoute {
        address: IpAddr,
        standby: Option<String>,
    },
    /// `node` is as a command line names it.
    DrillAgain {
        node: String,
    },
    DeclareRole {
        check: String,
    },
    RunOnlyOnHolder {
        check: String,
    },
}

impl Step {
    /// The step as a clause, without a full stop.
    pub(crate) fn describe(&self, reader: Reader<'_>) -> String {
        match self {
            Self::OnThisHost(step) => format!("for this host, {}", step.describe(reader)),
            Self::StartMoreNodes => {
                "start more nodes. If those are down for certain, restart this daemon with --no-quorum \
                (STANDIN_NO_QUORUM=1), which permits split brain"
                    .into()
            }
            Self::ReplaceKey(wrong_key) => wrong_key.remedy(reader),
            Self::CheckHost { port } => {
                format!(
                    "check that the host is on, that its daemon runs, and that the network passes port {port}"
                )
            }
            Self::CheckNodeNetwork { port } => format!(
                "beacons show that the daemon runs, so check the network between the nodes' own addresses, \
                 and that port {port} is open for UDP and TCP"
            ),
            Self::ExamineStart => "see `systemctl status standin` there for the cause, then start it".into(),
            Self::StartDaemon => "run `systemctl start standin` there".into(),
            Self::StartAfterSwitchOver { port } => format!(
                "once no other program serves the addresses there, start its daemon, and check that the network \
                 passes port {port}"
            ),
            Self::OpenPort { port } => format!("open port {port} for UDP and TCP in the firewall there"),
            Self::AwaitChecks => "wait for the first results of the checks".into(),
            Self::RepairCheck => {
                "repair the service that the check tests, or correct the check and reload".into()
            }
            Self::RepairService => "repair the service there, or drain that node".into(),
            Self::AskNode => format!("run {} there for the cause", Suggested::elsewhere("status")),
            Self::CheckLinks { interfaces } => {
                format!(
                    "check that {} exists and is up, then its cable and switch port",
                    joined(interfaces, ", ")
                )
            }
            Self::CheckInterface { interface } => {
                format!("check the configuration of {interface}, its switch port and its VLAN")
            }
            Self::RestoreOwnAddress { interface } => format!(
                "restore the host's own address on {interface}. With NetworkManager, run `nmcli connection up NAME`, \
                 and see {}",
                manual::section("docs/guides/network.md, Network managers")
            ),
            Self::Undrain { node, is_switch_over } => {
                let when = if *is_switch_over {
                    "once no other program serves the addresses"
                } else {
                    "after the maintenance"
                };
                format!("{when}, run {}", reader.command(format_args!("undrain {node}")))
            }
            Self::UpdateConfiguration => format!(
                "run {} on a host that has the current standin.toml, or copy that and run {} there",
                Suggested::elsewhere("apply"),
                Suggested::elsewhere("reload")
            ),
            Self::CheckRouter { node } => {
                format!("run {} on node {node}", Suggested::elsewhere("check --router"))
            }
            Self::RestoreRoute { address, standby } => {
                let or_move = standby.as_ref().map_or_default(|to| {
                    format!(", or run {}", reader.command(format_args!("move {address} {to}")))
                });
                format!("restore the route{or_move}. If this is intended, set `watch-router = false`")
            }
            Self::DrillAgain { node } => {
                format!(
                    "repair it and drill again, or run {}",
                    reader.command(format_args!("drill --forget {node}"))
                )
            }
            Self::DeclareRole { check } => {
                format!(
                    "if check {check} should pass on one node only, as for a primary, give it `role = true`"
                )
            }
            Self::RunOnlyOnHolder { check } => {
                format!("if check {check} tests a service in `units`, give it `only-on-holder = true`")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WEB: Reader<'_> = Reader { instance: Some("web"), ..Reader::OPERATOR };

    #[test]
    fn a_command_for_this_host_names_the_instance() {
        let step = Step::Undrain { node: "1".into(), is_switch_over: false };

        assert!(step.describe(WEB).contains("`standin --instance web undrain 1`"));
    }

    #[test]
    fn a_command_for_another_host_names_no_instance() {
        assert!(!Step::UpdateConfiguration.describe(WEB).contains("--instance"));
    }
}
