//! The controls that only read: views of the cluster's status.

use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr, SocketAddr};

use standin_base::bytes::Wire as _;
use standin_base::time::Instant;
use standin_cluster::{NodeStatus, PORT, Problem, Reader, Status, Warning};

use super::WithCtdbTools;
use super::clients::Socket;
use super::events::SCRIPT;
use super::router::Reply;
use standin_ctdb_wire::types::{
    Capabilities, ControlFlags, Generation, NodeFlags, Opcode, Pnn, RecoveryMode, RunState,
};
use standin_ctdb_wire::wire::{
    DbMap, Interface, InterfaceList, InterfaceName, NodeEntry, NodeMap, NodeReport, PublicIp, PublicIpInfo,
    PublicIpList, ReplyData, RequestData, Statistics, StatisticsList, Text, Uptime, VnnMap, WireAddr,
};

impl WithCtdbTools {
    /// Answers a control that only reads; none for any other.
    #[expect(clippy::wildcard_enum_match_arm, reason = "most controls concern databases and recoveries")]
    pub(super) fn report(
        &mut self,
        now: Instant,
        request: &RequestData,
        flags: ControlFlags,
    ) -> Option<Reply> {
        let status = self.status(now);
        let own = status.node(status.this_node)?;
        let clients = || self.clients.count(Socket::Control) + self.clients.count(Socket::ReadOnly);
        Some(Reply::Data(match request {
            RequestData::Ping => return Some(Reply::Status(clients() as i32)),
            RequestData::Statistics => ReplyData::Statistics(Box::new(Statistics {
                num_clients: clients() as u32,
                started: self.time_of_day(self.counters.since().unwrap_or(Instant(0))),
                current: self.time_of_day(now),
                ..self.counters.counts(0)
            })),
            // Only CTDB's recovery daemon adds to the history.
            RequestData::GetStatHistory => ReplyData::StatisticsList(StatisticsList::default()),
            RequestData::DumpMemory => {
                let (nodes, addresses) = (status.nodes.len(), status.addresses.len());
                ReplyData::Raw(
                    format!("{nodes} nodes\n{addresses} addresses\n{} clients\n", clients()).into_bytes(),
                )
            }
            RequestData::GetPid => return Some(Reply::Status(self.pid.cast_signed())),
            RequestData::GetPnn => return Some(Reply::Status(own.number.cast_signed())),
            RequestData::GetRecMode => return Some(Reply::Status(RecoveryMode::Normal as i32)),
            RequestData::GetRunState => ReplyData::RunState(run_state(own)),
            RequestData::GetCapabilities => ReplyData::Capabilities(Capabilities::STOCK),
            RequestData::GetReclockFile => ReplyData::Empty,
            RequestData::GetDbMap => ReplyData::DbMap(DbMap { databases: Vec::new() }),
            RequestData::GetVnnMap => {
                let map = status.nodes.iter().map(|node| Pnn(node.number)).collect();
                ReplyData::VnnMap(VnnMap { generation: Generation::INVALID, map })
            }
            RequestData::Uptime => {
                let (now, started) = (self.time_of_day(now), self.time_of_day(Instant(0)));
                ReplyData::Uptime(Uptime {
                    now,
                    started,
                    recovery_started: started,
                    recovery_finished: started,
                })
            }
            RequestData::GetNodemap => node_map(&status, node_flags),
            RequestData::GetNodesFile => node_map(&status, |_| NodeFlags::empty()),
            RequestData::GetPublicIps => {
                let is_eligible = |address: &IpAddr| {
                    status.address(*address).is_some_and(|one| one.eligible.contains(&own.number))
                };
                let configured = self.cluster.config().addresses_for(own.address).map(|one| one.address);
                let wanted = configured
                    .filter(|one| !flags.contains(ControlFlags::AVAILABLE_ONLY) || is_eligible(one));
                ReplyData::PublicIps(PublicIpList {
                    ips: wanted.rev().map(|one| public_ip(&status, one)).collect(),
                })
            }
            RequestData::GetPublicIpInfo(address) => match self.address_info(&status, own, address.ip()) {
                Some(info) => ReplyData::PublicIpInfo(info),
                None => return Some(Reply::Status(-1)),
            },
            RequestData::GetIfaces => {
                let interfaces = own.interfaces.iter().map(|one| self.interface(own, &one.name)).collect();
                ReplyData::Interfaces(InterfaceList { interfaces })
            }
            RequestData::Raw { opcode: Opcode::NODE_REPORT, .. } => {
                ReplyData::Raw(node_report(&status, own).to_bytes())
            }
            _ => return None,
        }))
    }

    fn address_info(&self, status: &Status, own: &NodeStatus, address: IpAddr) -> Option<PublicIpInfo> {
        let config = self.cluster.config().addresses_for(own.address).find(|one| one.address == address)?;
        let held = self.cluster.held_addresses().find(|place| place.address == address);
        let active =
            held.and_then(|place| config.interfaces.iter().position(|name| *name == place.interface));
        Some(PublicIpInfo {
            ip: public_ip(status, address),
            active: active.map_or(u32::MAX, |at| at as u32),
            interfaces: config.interfaces.iter().map(|name| self.interface(own, name)).collect(),
        })
    }

    fn interface(&self, own: &NodeStatus, name: &str) -> Interface {
        Interface {
            name: InterfaceName::new(name).unwrap_or_default(),
            link_state: own.interfaces.iter().any(|one| one.name == name && one.up).into(),
            references: self.cluster.held_addresses().filter(|place| place.interface == name).count() as u32,
        }
    }
}

fn run_state(own: &NodeStatus) -> RunState {
    if own.problems.contains(&Problem::Starting) { RunState::Startup } else { RunState::Running }
}

fn node_flags(node: &NodeStatus) -> NodeFlags {
    let mut flags = NodeFlags::empty();
    flags.set(NodeFlags::DISCONNECTED, !node.up);
    flags.set(NodeFlags::UNHEALTHY, node.healthy != Some(true) || node.problems.contains(&Problem::Starting));
    flags.set(NodeFlags::PERMANENTLY_DISABLED, node.drained().is_some());
    flags.set(NodeFlags::STOPPED, node.problems.contains(&Problem::Stopped));
    flags.set(NodeFlags::BANNED, node.problems.contains(&Problem::Banned));
    flags
}

/// The tool indexes this by node number, so numbers that no node has appear as deleted nodes.
fn node_map(status: &Status, flags: impl Fn(&NodeStatus) -> NodeFlags) -> ReplyData {
    let entry = |number| {
        let deleted = (NodeFlags::DELETED, Ipv4Addr::UNSPECIFIED.into());
        let (flags, address) = status.node(number).map_or(deleted, |node| (flags(node), node.address));
        NodeEntry { pnn: Pnn(number), flags, address: WireAddr(SocketAddr::new(address, PORT)) }
    };
    let last = status.nodes.iter().map(|node| node.number).max().unwrap_or_default();
    ReplyData::NodeMap(NodeMap { nodes: (0..=last).map(entry).collect() })
}

fn public_ip(status: &Status, address: IpAddr) -> PublicIp {
    PublicIp { pnn: status.holder(address).map_or(Pnn::UNKNOWN, Pnn), address: WireAddr::public(address) }
}

/// What `standin` asks each node for if it is given the socket of the `ctdb` tool.
fn node_report(status: &Status, own: &NodeStatus) -> NodeReport {
    let check_output = own.problems.iter().find_map(|problem| {
        let Problem::Unhealthy { reason } = problem else { return None };
        reason.as_ref().map(|fault| Text::from(fault.describe(Reader::OPERATOR).as_str()))
    });
    let moved =
        status.addresses.iter().filter(|one| one.moved_by_hand).map(|one| public_ip(status, one.address));
    let other_nodes = status.nodes.iter().filter(|node| node.problems.contains(&Problem::OtherNodeList));
    let unheard = status.warnings.iter().filter_map(|warning| {
        let Warning::UdpBlocked { from, to, .. } = warning else { return None };
        (to.number == own.number).then_some(Pnn(from.number))
    });
    NodeReport {
        leader: status.leader.map(Pnn),
        majority: status.majority,
        drained_for: own.drained().flatten(),
        failed_check: check_output.as_ref().map(|_| Text::from(SCRIPT)),
        links_down: own
            .interfaces
            .iter()
            .filter(|one| !one.up)
            .map(|one| Text::from(one.name.as_str()))
            .collect(),
        check_output,
        moved: PublicIpList { ips: moved.collect() },
        other_nodes: other_nodes.map(|node| Pnn(node.number)).collect(),
        unheard: unheard.collect(),
    }
}
