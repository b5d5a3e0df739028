//! What operators and clients say that makes no sense is answered as ctdbd answers it, once, and
//! does no harm.

use std::net::SocketAddr;

use crate::test_cluster::client::{Client, Reply, status};
use crate::test_cluster::{PATIENCE, SECOND, TestCluster};
use standin_ctdb::config::Config;
use standin_ctdb::types::{ControlFlags, DbId, Generation, NodeFlags, Opcode, Pnn, RecoveryMode, SrvId};
use standin_ctdb::wire::{
    AddrInfo, BanState, Connection, Echo, Interface, InterfaceName, MessageData, NodeFlagChange, Notify, Pid,
    PidSrvId, PublicIp, ReplyData, RequestData, SrvIdMessage, Text, TickleList, TimeVal, TunableName,
    TunableSet, VnnMap, WireAddr,
};

const HERE: Pnn = Pnn(1);
const NONE: ControlFlags = ControlFlags::empty();

/// What n1 answers to a question in a cluster of its own, and that cluster afterwards.
fn asked_raw(opened: &TestCluster, opcode: Opcode, payload: &[u8]) -> (Vec<Reply>, TestCluster, Client) {
    let mut cluster = opened.clone();
    let client = cluster.client(HERE.0);
    let asked = cluster.ask_raw(client, Pnn::CURRENT_NODE, opcode, payload);
    cluster.run(PATIENCE);
    (cluster.replies(client, asked), cluster, client)
}

/// The same for a question that is well formed.
fn asked(opened: &TestCluster, data: &RequestData) -> (Vec<Reply>, TestCluster) {
    let mut cluster = opened.clone();
    let client = cluster.client(HERE.0);
    let asked = cluster.ask(client, Pnn::CURRENT_NODE, data, NONE);
    cluster.run(PATIENCE);
    (cluster.replies(client, asked), cluster)
}

/// Answered with status 0 where nothing more is said.
const WELL: [Opcode; 35] = [
    Opcode::GETVNNMAP,
    Opcode::GET_DBMAP,
    Opcode::GET_RECMODE,
    Opcode::REGISTER_SRVID,
    Opcode::FREEZE,
    Opcode::STARTUP,
    Opcode::LIST_TUNABLES,
    Opcode::GET_ALL_TUNABLES,
    Opcode::UPTIME,
    Opcode::START_RECOVERY,
    Opcode::END_RECOVERY,
    Opcode::RELOAD_NODES_FILE,
    Opcode::GET_CAPABILITIES,
    Opcode::GET_PUBLIC_IPS,
    Opcode::GET_NODEMAP,
    Opcode::GET_RECLOCK_FILE,
    Opcode::STOP_NODE,
    Opcode::CONTINUE_NODE,
    Opcode::GET_BAN_STATE,
    Opcode::GET_IFACES,
    Opcode::RELOAD_PUBLIC_IPS,
    Opcode::START_IPREALLOCATE,
    Opcode::IPREALLOCATED,
    Opcode::GET_RUNSTATE,
    Opcode::GET_NODES_FILE,
    Opcode::DISABLE_NODE,
    Opcode::ENABLE_NODE,
    Opcode::GET_DEBUG,
    Opcode::GET_PID,
    Opcode::STATISTICS,
    Opcode::STATISTICS_RESET,
    Opcode::GET_STAT_HISTORY,
    Opcode::DUMP_MEMORY,
    Opcode::RECD_PING,
    Opcode::TUNNEL_REGISTER,
];

/// As ctdbd 4.17.12 was seen to answer `ctdb stats`: newest first, a second each.
#[test]
fn the_past_of_the_statistics_is_kept_second_by_second() {
    let mut cluster = TestCluster::settled(&Config::default());
    cluster.run(5 * SECOND);
    let (replies, _) = asked(&cluster, &RequestData::GetStatHistory);
    let told = ReplyData::decode(Opcode::GET_STAT_HISTORY, status(&replies), &replies[0].data);
    let Ok(ReplyData::StatisticsList(past)) = told else { panic!("no list: {told:?}") };
    assert!(past.entries.len() > 3, "{}", past.entries.len());
    let micros = |at: &TimeVal| at.seconds * 1_000_000 + at.micros;
    for (newer, older) in past.entries.iter().zip(&past.entries[1..]) {
        assert_eq!(newer.started, older.current);
        let span = micros(&newer.current) - micros(&newer.started);
        assert!((1_000_000..2_000_000).contains(&span), "{span}");
    }
    // In a second, not since its start.
    let last = past.entries[0].node_packets_sent;
    assert!((1..100).contains(&last), "{last}");
}

#[test]
fn every_control_without_a_payload_is_answered_once() {
    let opened = TestCluster::settled(&Config::default());
    for opcode in (0..170).map(Opcode) {
        let (replies, cluster, client) = asked_raw(&opened, opcode, b"");
        if opcode == Opcode::SHUTDOWN {
            assert!(replies.is_empty() && !cluster.is_open(client));
            assert!(cluster.machines[1].is_none());
            continue;
        }
        let status = status(&replies);
        let wanted = match opcode {
            Opcode::PING => 1,
            Opcode::GET_PNN => 1,
            // Nothing was registered.
            Opcode::DEREGISTER_SRVID => 2,
            _ if WELL.contains(&opcode) => 0,
            _ => -1,
        };
        assert_eq!(status, wanted, "{opcode}");
        if status == -1 {
            cluster.assert_settled();
        }
    }
}

#[test]
fn every_control_with_rubbish_is_refused_and_changes_nothing() {
    let opened = TestCluster::settled(&Config::default());
    for opcode in (0..170).map(Opcode) {
        let (replies, cluster, client) = asked_raw(&opened, opcode, b"\xff\x01\xfe");
        assert_eq!(replies, [refused("")], "{opcode}");
        assert!(cluster.is_open(client), "{opcode}");
        cluster.assert_settled();
    }
}

fn refused(error: &str) -> Reply {
    Reply { status: -1, data: Vec::new(), error: error.into() }
}

fn address(last: u8) -> WireAddr {
    SocketAddr::from(([10, 1, 0, last], 0)).into()
}

fn interface(name: &str, link_state: u16, references: u32) -> RequestData {
    let name = InterfaceName::new(name).expect("it is short");
    RequestData::SetIfaceLinkState(Interface { name, link_state, references })
}

fn address_info(last: u8, mask: u32, interfaces: Option<&str>) -> AddrInfo {
    AddrInfo { address: address(last), mask, interfaces: interfaces.map(Text::from) }
}

fn flags(pnn: u32) -> RequestData {
    let (new, old) = (NodeFlags::BANNED, NodeFlags::empty());
    RequestData::ModifyFlags(NodeFlagChange { pnn: Pnn(pnn), new, old })
}

fn ban(pnn: u32, seconds: u32) -> RequestData {
    RequestData::SetBanState(BanState { pnn: Pnn(pnn), seconds })
}

fn public(pnn: Pnn, last: u8) -> PublicIp {
    PublicIp { pnn, address: address(last) }
}

/// Questions about what there is not, and their statuses; nothing comes of any of them.
fn senseless() -> Vec<(RequestData, i32)> {
    let unknown = DbId(0x0bad_0bad);
    let nobody = SrvId(0xbe00_0000_0000_0009);
    let tunable = |name: &str| TunableName { name: Text::from(name) };
    let set = |name: &str| TunableSet { value: u32::MAX, name: Text::from(name) };
    let client = WireAddr::from(SocketAddr::from(([192, 168, 7, 7], 40_000)));
    let connection = Connection { client, server: address(99) };
    let map = VnnMap { generation: Generation(77), map: vec![Pnn(9)] };
    vec![
        (RequestData::ProcessExists(Pid(i32::MAX)), -1),
        (RequestData::ProcessExists(Pid(-1)), -1),
        (RequestData::CheckPidSrvId(PidSrvId { pid: Pid(i32::MAX), srvid: nobody }), -1),
        (RequestData::DeregisterNotify(nobody), -1),
        (flags(77), -1),
        (flags(u32::MAX), -1),
        // About itself a node believes no other.
        (flags(HERE.0), 0),
        (ban(2, 300), -1),
        (ban(77, u32::MAX), -1),
        (ban(Pnn::CURRENT_NODE.0, 300), -1),
        // Not banned, unbanned.
        (ban(HERE.0, 0), 0),
        (RequestData::GetTunable(tunable("NoSuchThing")), -22),
        (RequestData::GetTunable(tunable("")), -22),
        (RequestData::SetTunable(set("NoSuchThing")), -1),
        (RequestData::SetTunable(set("lcp2publicips")), 1),
        (RequestData::SetVnnMap(map), -1),
        (RequestData::GetDbName(unknown), -1),
        (RequestData::GetDbPath(unknown), -1),
        (RequestData::DbPushConfirm(unknown), -1),
        (RequestData::GetPublicIpInfo(address(99)), -1),
        (interface("eth9", 1, 0), -1),
        (interface("eth1", 2, 0), -1),
        (interface("eth1", 1, 1), -1),
        (interface("", 0, 0), -1),
        (RequestData::AddPublicIp(address_info(1, 24, Some("eth1"))), -1),
        (RequestData::AddPublicIp(address_info(99, 24, Some("eth9"))), -1),
        (RequestData::AddPublicIp(address_info(99, 24, Some("eth1\n10.1.0.98/24 eth1"))), -1),
        (RequestData::AddPublicIp(address_info(99, 24, None)), -1),
        (RequestData::AddPublicIp(address_info(99, 33, Some("eth1"))), -1),
        (RequestData::DelPublicIp(address_info(99, 0, None)), -1),
        (RequestData::ReleaseIp(public(Pnn::UNKNOWN, 99)), 0),
        (RequestData::ReleaseIp(public(Pnn(77), 99)), 0),
        (RequestData::TakeoverIp(public(Pnn(2), 1)), -1),
        (RequestData::TakeoverIp(public(Pnn::UNKNOWN, 99)), -1),
        (RequestData::TakeoverIp(public(HERE, 99)), 0),
        (RequestData::SendGratuitousArp(address_info(99, u32::MAX, Some("eth9"))), 0),
        (RequestData::SendGratuitousArp(address_info(99, 0, None)), 0),
        (RequestData::TcpClient(connection), -1),
        (RequestData::TcpAddDelayedUpdate(connection), -1),
        (RequestData::TcpRemove(connection), 0),
        (RequestData::GetTcpTickleList(address(99)), 1),
        (
            RequestData::SetTcpTickleList(TickleList { address: address(99), connections: vec![connection] }),
            0,
        ),
        (RequestData::TcpClientDisconnected(connection), -1),
        (RequestData::TcpClientPassed(connection), -1),
    ]
}

#[test]
fn senseless_controls_are_answered_as_by_ctdbd() {
    let opened = TestCluster::settled(&Config::default());
    for (data, wanted) in senseless() {
        let (replies, cluster) = asked(&opened, &data);
        assert_eq!(status(&replies), wanted, "{data:?}");
        cluster.assert_settled();
    }
}

#[test]
fn a_number_that_is_no_state_is_refused() {
    let opened = TestCluster::settled(&Config::default());
    for mode in [2, 7, u32::MAX] {
        let (replies, cluster, _) = asked_raw(&opened, Opcode::SET_RECMODE, &mode.to_le_bytes());
        assert_eq!(replies, [refused("")]);
        cluster.assert_settled();
    }
}

#[test]
fn a_ban_as_long_as_can_be_said_is_a_ban_that_can_be_ended() {
    let (replies, mut cluster) = asked(&TestCluster::settled(&Config::default()), &ban(HERE.0, u32::MAX));
    assert_eq!(status(&replies), 0);
    assert_eq!(cluster.hosts[1].served().count(), 0);
    let client = cluster.client(HERE.0);
    let told = cluster.read(client, &RequestData::GetBanState);
    assert_eq!(told, ReplyData::BanState(BanState { pnn: HERE, seconds: u32::MAX }));
    assert_eq!(cluster.call(client, &ban(HERE.0, 0)).status, 0);
    cluster.run(15 * SECOND);
    cluster.assert_settled();
}

#[test]
fn a_control_without_a_single_destination_is_refused_or_not_answered() {
    let mut cluster = TestCluster::settled(&Config::default());
    let client = cluster.client(HERE.0);
    let others = [Pnn(3), Pnn(0x00ff_ffff), Pnn(0xefff_ffff), Pnn::MULTICAST, Pnn::UNKNOWN];
    let asked = others.map(|to| cluster.ask(client, to, &RequestData::Ping, NONE));
    let all = [Pnn::BROADCAST_ALL, Pnn::BROADCAST_ACTIVE, Pnn::BROADCAST_CONNECTED];
    let dropped = all.map(|to| cluster.ask(client, to, &RequestData::StopNode, NONE));
    cluster.run(SECOND / 100);
    for asked in asked {
        assert_eq!(cluster.replies(client, asked), [refused("ctdb_control to disconnected node")]);
    }
    cluster.run(PATIENCE);
    assert!(dropped.iter().all(|&asked| cluster.replies(client, asked).is_empty()));
    for to in others {
        cluster.say(client, to, &MessageData::Leader(Pnn(77)));
    }
    cluster.run(SECOND);
    cluster.assert_settled();
}

#[test]
fn a_control_that_wants_no_reply_gets_none_whatever_it_asks() {
    let opened = TestCluster::settled(&Config::default());
    let notify = Notify { srvid: SrvId(5), data: b"gone".to_vec() };
    let questions = senseless().into_iter().map(|(data, _)| data).chain([
        RequestData::Ping,
        RequestData::RegisterSrvId,
        RequestData::DeregisterSrvId,
        RequestData::RegisterNotify(notify),
        RequestData::DeregisterNotify(SrvId(5)),
        RequestData::GetNodesFile,
        RequestData::ReloadNodesFile,
        RequestData::ReloadPublicIps,
        RequestData::StartRecovery,
        RequestData::EndRecovery,
        RequestData::StartIpReallocate,
        RequestData::IpReallocated,
        RequestData::StopNode,
        ban(HERE.0, 5),
        RequestData::SetRecMode(RecoveryMode::Normal),
        RequestData::DbAttach(Text::from("a.tdb")),
    ]);
    for data in questions {
        for to in [Pnn::CURRENT_NODE, Pnn(2), Pnn::BROADCAST_CONNECTED] {
            let mut cluster = opened.clone();
            let client = cluster.client(HERE.0);
            let asked = cluster.ask(client, to, &data, ControlFlags::NOREPLY);
            cluster.run(3 * SECOND);
            assert!(cluster.replies(client, asked).is_empty(), "{data:?} to {to}");
        }
    }
}

#[test]
fn a_message_reaches_registered_clients_and_no_others() {
    const TOOL: SrvId = SrvId(0xce01_1234_0000_0001);
    let mut cluster = TestCluster::settled(&Config::default());
    let (wants, other, far) = (cluster.client(1), cluster.client(1), cluster.client(0));
    let say = |cluster: &mut TestCluster, word: &[u8]| {
        cluster.say(far, HERE, &MessageData::Raw { srvid: TOOL, data: word.to_vec() });
        cluster.run(SECOND / 10);
    };
    say(&mut cluster, b"nobody listens");
    assert_eq!(cluster.register(wants, &RequestData::RegisterSrvId, TOOL), 0);
    say(&mut cluster, b"heard");
    for wanted in [0, 2] {
        assert_eq!(cluster.register(wants, &RequestData::DeregisterSrvId, TOOL), wanted);
    }
    say(&mut cluster, b"too late");
    assert_eq!(cluster.messages(wants), [(TOOL, b"heard".to_vec())]);
    assert_eq!(cluster.messages(other), []);
}

#[test]
fn a_disconnected_clients_notifications_are_sent() {
    let mut cluster = TestCluster::settled(&Config::default());
    let (leaves, hears) = (cluster.client(1), cluster.client(2));
    let word = Notify { srvid: SrvId(0xfe00_0000_0000_0007), data: b"gone".to_vec() };
    cluster.ask_about(hears, Pnn::CURRENT_NODE, &RequestData::RegisterSrvId, NONE, word.srvid);
    assert_eq!(cluster.call(leaves, &RequestData::RegisterNotify(word.clone())).status, 0);
    assert_eq!(cluster.call(leaves, &RequestData::RegisterNotify(word.clone())).status, -1);
    assert_eq!(cluster.messages(hears), []);
    cluster.hang_up(leaves);
    cluster.run(SECOND);
    assert_eq!(cluster.messages(hears), [(word.srvid, word.data)]);
}

#[test]
fn the_echo_control_returns_the_same_bytes() {
    let mut cluster = TestCluster::settled(&Config::default());
    let client = cluster.client(1);
    let echo = Echo { delay_ms: u32::MAX, data: (0..=255).collect() };
    assert_eq!(cluster.read(client, &RequestData::EchoData(echo.clone())), ReplyData::Echo(echo));
}

#[test]
fn a_client_that_disconnects_during_a_slow_control_does_no_harm() {
    let opened = TestCluster::settled(&Config::default());
    let held = opened.hosts[1].served().next().expect("n1 serves something");
    let held = PublicIp { pnn: Pnn(0), address: WireAddr::from(SocketAddr::new(held, 0)) };
    for (from, data) in [
        (1, RequestData::StopNode),
        (0, RequestData::StopNode),
        (1, ban(HERE.0, 20)),
        (0, ban(HERE.0, 20)),
        (1, RequestData::ReleaseIp(held)),
        (1, RequestData::ReloadPublicIps),
        (1, RequestData::IpReallocated),
    ] {
        let mut cluster = opened.clone();
        cluster.hosts[1].address_delay_us = SECOND;
        let client = cluster.client(from);
        let asked = cluster.ask(client, HERE, &data, NONE);
        cluster.run(SECOND / 2_000);
        cluster.hang_up(client);
        // Another client connects meanwhile, and must not get that answer.
        let next = cluster.client(from);
        for _ in 0..1_000 {
            cluster.run(SECOND / 100);
            cluster.assert_served_once();
        }
        assert!(
            cluster.replies(client, asked).is_empty() && cluster.replies(next, asked).is_empty(),
            "{data:?}"
        );
        assert_eq!(cluster.call(next, &RequestData::Ping).status, 1, "{data:?}");
        let client = cluster.client(1);
        for undo in [RequestData::ContinueNode, ban(HERE.0, 0)] {
            assert_eq!(cluster.call(client, &undo).status, 0, "{data:?}");
        }
        // An address that was given away by hand is unassigned until a run.
        let asked = SrvIdMessage { pnn: HERE, srvid: SrvId(0) };
        cluster.say(client, Pnn::BROADCAST_CONNECTED, &MessageData::TakeoverRun(asked));
        cluster.run(20 * SECOND);
        cluster.assert_settled();
    }
}
