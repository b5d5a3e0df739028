//! Prints actions as the words that they are read from.

use std::fmt;

use standin_cluster::{Connection, DrillStage, Maintenance};
use standin_sim_engine::scenario::words::word_of;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::scripts::ScriptFault;

use super::{Action, DrillReport, Edit, STATES, SWITCH, Verb, Whom};
use crate::beacons::Dropped;
use crate::firewall;
use crate::provider::ProviderFault;

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(Verb::to_string).collect::<Vec<_>>().join(" and "))
    }
}

impl fmt::Display for Verb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let on = |on: &Option<HostId>| on.map(|host| format!(" on {host}")).unwrap_or_default();
        let named = |state: &Maintenance| match *state == Maintenance::Drained {
            true => String::new(),
            false => format!(" as {}", word_of(&STATES, state)),
        };
        match self {
            Self::Stop(who) => write!(f, "stop {who}"),
            Self::RestartGracefully(who) => write!(f, "restart-gracefully {who}"),
            Self::Restart(who) => write!(f, "restart {who}"),
            Self::StartDrained(who, drained) => {
                write!(f, "start-as {who} {}", if *drained { "drained" } else { "normal" })
            }
            Self::Edit(who, edit) => write!(f, "edit {who} {edit}"),
            Self::Reconfigure(who, edit) => write!(f, "reconfigure {who} {edit}"),
            Self::Reload(who) => write!(f, "reload {who}"),
            Self::ForceReload(who) => write!(f, "reload {who} force"),
            Self::Sighup(who) => write!(f, "sighup {who}"),
            Self::MarkFounder(who) => write!(f, "mark-founder {who}"),
            Self::DeleteNodeList(who) => write!(f, "delete-node-list {who}"),
            Self::CopyNodeList(from, to) => write!(f, "copy-node-list {from} {to}"),
            Self::SaveNodeList(who) => write!(f, "save-node-list {who}"),
            Self::DowngradeNodeList(who) => write!(f, "downgrade-node-list {who}"),
            Self::CutNodeList(who, nodes) => write!(f, "cut-node-list {who} {nodes}"),
            Self::RestoreNodeList(who) => write!(f, "restore-node-list {who}"),
            Self::Clone(original, host) => write!(f, "clone {original} {host}"),
            Self::Unclone(host) => write!(f, "unclone {host}"),
            Self::Status(who) => write!(f, "status {who}"),
            Self::ForceQuorum(who, no_probe) => {
                write!(f, "force-quorum {who}{}", if *no_probe { " no-probe" } else { "" })
            }
            Self::Drain { whom, state, seconds, force, on: at } => {
                let time = seconds.map(|seconds| format!(" for {seconds}s")).unwrap_or_default();
                write!(
                    f,
                    "drain {whom}{}{time}{}{}",
                    named(state),
                    if *force { " force" } else { "" },
                    on(at)
                )
            }
            Self::DrainPersistently { whom, seconds, force, on: at } => {
                let time = seconds.map(|seconds| format!(" for {seconds}s")).unwrap_or_default();
                write!(f, "drain-persistently {whom}{time}{}{}", if *force { " force" } else { "" }, on(at))
            }
            Self::PauseMoves(host, None) => write!(f, "pause-moves {host}"),
            Self::PauseMoves(host, Some(seconds)) => write!(f, "pause-moves {host} for {seconds}s"),
            Self::ResumeMoves(host) => write!(f, "resume-moves {host}"),
            Self::Undrain { whom, state, on: at } => write!(f, "undrain {whom}{}{}", named(state), on(at)),
            Self::Pin { addresses, who, is_pinned, on: at } => {
                let list = Vec::from_iter(addresses.iter().map(ToString::to_string)).join(",");
                let list = if addresses.is_empty() { "all" } else { &list };
                write!(f, "{} {list} {who}{}", if *is_pinned { "pin" } else { "unpin" }, on(at))
            }
            Self::Move { address, to, on: at } => write!(f, "move {address} {to}{}", on(at)),
            Self::Drill { report: DrillReport::Failed { address, stage }, who, on: at } => {
                let stage = if *stage == DrillStage::Takeover { " takeover" } else { "" };
                write!(f, "drill-fail {address} {who}{stage}{}", on(at))
            }
            Self::Drill { report: DrillReport::Passed { address, tested }, who, on: at } => {
                write!(f, "drill-pass {address} {who}{}{}", if *tested { "" } else { " untested" }, on(at))
            }
            Self::Drill { report: DrillReport::Forgotten { address }, who, on: at } => {
                let address = address.map_or_else(|| "all".to_owned(), |address| address.to_string());
                write!(f, "drill-forget {address} {who}{}", on(at))
            }
            Self::Connection(host, Connection { server, client, .. }, add) => {
                write!(f, "{}-connection {host} {server} {client}", if *add { "add" } else { "remove" })
            }
            Self::ListConnections(host, address) => write!(f, "list-connections {host} {address}"),
            Self::ClientsConnect(address, count, unlisted) => {
                write!(f, "clients-connect {address} {count}{}", if *unlisted { " unlisted" } else { "" })
            }
            Self::ClientsClose(address, count) => write!(f, "clients-close {address} {count}"),
            Self::Check(who, name, fault) | Self::Hook(who, name, fault) => {
                let kind = if matches!(self, Self::Check(..)) { "check" } else { "hook" };
                match fault {
                    None => write!(f, "{kind}-fine {who} {name}"),
                    Some(ScriptFault::Fails(status @ (126 | 127))) => {
                        write!(f, "{kind}-fail {who} {name} with {status}")
                    }
                    Some(ScriptFault::Fails(_) | ScriptFault::FailsLate(_)) => {
                        write!(f, "{kind}-fail {who} {name}")
                    }
                    Some(ScriptFault::Hangs) => write!(f, "{kind}-hang {who} {name}"),
                    Some(ScriptFault::Slow(longer)) => write!(f, "{kind}-slow {who} {name} {longer}"),
                }
            }
            Self::Service(who, name, runs) => {
                write!(f, "service-{} {who} {name}", if *runs { "start" } else { "stop" })
            }
            Self::HangService(who, name) => write!(f, "service-hang {who} {name}"),
            Self::Routes(who, accepts) => {
                write!(f, "routes-{} {who}", if *accepts { "accept" } else { "refuse" })
            }
            Self::Removals(who, accepts) => {
                write!(f, "removals-{} {who}", if *accepts { "accept" } else { "refuse" })
            }
            Self::FlushRoutes(who) => write!(f, "routes-flush {who}"),
            Self::Provider(who, fault) => match fault {
                None => write!(f, "provider-fine {who}"),
                Some(ProviderFault::Refuses) => write!(f, "provider-refuse {who}"),
                Some(ProviderFault::Throttles) => write!(f, "provider-throttle {who}"),
                Some(ProviderFault::Hangs) => write!(f, "provider-hang {who}"),
                Some(ProviderFault::Slow(longer)) => write!(f, "provider-slow {who} {longer}"),
                Some(ProviderFault::Late(delay)) => write!(f, "provider-late {who} {delay}"),
                Some(ProviderFault::Busy(time)) => write!(f, "provider-busy {who} {time}"),
            },
            Self::PointProvider(address, host) => write!(f, "provider-point {address} {host}"),
            Self::Unit(who, name, event) => write!(f, "unit {who} {name} {event}"),
            Self::KillGuard(who) => write!(f, "kill-guard {who}"),
            Self::Log(who, is_read) => write!(f, "log-{} {who}", if *is_read { "resume" } else { "stall" }),
            Self::Fence(who, works) => write!(f, "fence-{} {who}", if *works { "restore" } else { "defeat" }),
            Self::Announcements(who, pass) => {
                write!(f, "announcements-{} {who}", if *pass { "pass" } else { "drop" })
            }
            Self::Rename(who, is_new) => {
                write!(f, "interface-rename{} {who}", if *is_new { "" } else { "-back" })
            }
            Self::Endpoint(who, is_free) => {
                write!(f, "endpoint-{} {who}", if *is_free { "free" } else { "block" })
            }
            Self::Uplink(who, works) => write!(f, "uplink-{} {who}", if *works { "up" } else { "down" }),
            Self::GatewayEntries(who, are_fresh) => {
                write!(f, "gateway-{} {who}", if *are_fresh { "fresh" } else { "stale" })
            }
            Self::Gateway(who, answers) => {
                write!(f, "gateway-{} {who}", if *answers { "answer" } else { "ignore" })
            }
            Self::DefaultRoute(who, exists) => {
                write!(f, "default-route-{} {who}", if *exists { "add" } else { "del" })
            }
            Self::Port(hosts, works) => {
                write!(f, "port-{}", if *works { "fine" } else { "dead" })?;
                hosts.iter().try_for_each(|host| write!(f, " {host}"))
            }
            Self::Beacons(who, Dropped::None) => write!(f, "beacons-pass {who}"),
            Self::Beacons(who, Dropped::Incoming) => write!(f, "beacons-drop {who} in"),
            Self::Beacons(who, Dropped::Outgoing) => write!(f, "beacons-drop {who} out"),
            Self::Beacons(who, Dropped::FirstInterface) => write!(f, "beacons-drop {who} eth1"),
            Self::Beacons(who, Dropped::Broadcasts) => write!(f, "beacons-drop {who} broadcast"),
            Self::Beacons(who, Dropped::All) => write!(f, "beacons-drop {who}"),
            Self::Firewall(who, rule) => write!(f, "firewall {who} {}", firewall::written(*rule)),
            Self::MessageCost(who, cost) if cost.0 == 0 => write!(f, "message-cost {who} off"),
            Self::MessageCost(who, cost) => write!(f, "message-cost {who} {cost}"),
            Self::Udp(who, passes) => write!(f, "udp {who} {}", word_of(&SWITCH, passes)),
        }
    }
}

impl fmt::Display for Whom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Hosts(who) => who.fmt(f),
            Self::Leader => f.write_str("leader"),
        }
    }
}

impl fmt::Display for Edit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Set(option, value) => write!(f, "{option} {value}"),
            Self::Broken => f.write_str("broken"),
            Self::Original => f.write_str("original"),
        }
    }
}
