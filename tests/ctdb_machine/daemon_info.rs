//! What tools ask about a daemon itself, and what clients of different nodes say to each other.

use std::net::SocketAddr;

use crate::test_cluster::client::Client;
use crate::test_cluster::node_messages::{Instead, Rule};
use crate::test_cluster::{SECOND, TestCluster};
use standin_ctdb::config::Config;
use standin_ctdb::types::{ControlFlags, Opcode, Pnn, SrvId, TunnelId};
use standin_ctdb::wire::{
    Connection, DebugLevel, MessageData, Pid, PidSrvId, ReplyData, RequestData, SrvIdMessage, Statistics,
    Tunnel, Waited, WireAddr,
};

const TOOL: SrvId = SrvId(0xce01_1234_0000_0001);
/// The process of every client of n1, see `TestCluster::connect`.
const PROCESS: Pid = Pid(1_002);
const STOPPED: [RequestData; 2] = [RequestData::StopNode, RequestData::ContinueNode];

fn statistics(cluster: &mut TestCluster, client: Client) -> Statistics {
    let read = cluster.read(client, &RequestData::Statistics);
    let ReplyData::Statistics(statistics) = read else { panic!("no statistics but {read:?}") };
    *statistics
}

fn words(cluster: &TestCluster, client: Client) -> Vec<Vec<u8>> {
    cluster.messages(client).into_iter().map(|(_, data)| data).collect()
}

#[test]
fn the_process_is_what_the_driver_said() {
    let mut cluster = TestCluster::settled(&Config { pid: 4711, ..Config::default() });
    let client = cluster.client(1);
    assert_eq!(cluster.call(client, &RequestData::GetPid).status, 4711);
    assert_eq!(cluster.call(client, &RequestData::ProcessExists(Pid(4711))).status, -1);
}

#[test]
fn a_process_exists_while_it_is_connected_and_the_node_takes_part() {
    let mut cluster = TestCluster::settled(&Config::default());
    let (asker, other) = (cluster.client(0), cluster.client(1));
    cluster.run(SECOND / 100);
    let ask = |cluster: &mut TestCluster, data: &RequestData| {
        let asked = cluster.ask(asker, Pnn(1), data, ControlFlags::empty());
        cluster.run(SECOND / 100);
        cluster.replies(asker, asked)[0].status
    };
    let exists = RequestData::ProcessExists(PROCESS);
    let listens = RequestData::CheckPidSrvId(PidSrvId { pid: PROCESS, srvid: TOOL });
    assert_eq!((ask(&mut cluster, &exists), ask(&mut cluster, &listens)), (0, -1));
    assert_eq!(cluster.register(other, &RequestData::RegisterSrvId, TOOL), 0);
    assert_eq!((ask(&mut cluster, &exists), ask(&mut cluster, &listens)), (0, 0));
    cluster.hang_up(other);
    cluster.run(SECOND / 100);
    assert_eq!((ask(&mut cluster, &exists), ask(&mut cluster, &listens)), (-1, -1));
    let another = cluster.client(1);
    let [stop, go_on] = STOPPED.map(|data| cluster.ask(asker, Pnn(1), &data, ControlFlags::empty()));
    cluster.run(SECOND);
    assert_eq!([stop, go_on].map(|asked| cluster.replies(asker, asked)[0].status), [0, 0]);
    assert_eq!((ask(&mut cluster, &exists), cluster.is_open(another)), (0, true));
    let stop = cluster.ask(asker, Pnn(1), &RequestData::StopNode, ControlFlags::empty());
    cluster.run(SECOND);
    assert_eq!(cluster.replies(asker, stop)[0].status, 0);
    assert_eq!((ask(&mut cluster, &exists), cluster.is_open(another)), (-1, false));
}

#[test]
fn packets_are_counted_and_a_reset_begins_anew() {
    let mut cluster = TestCluster::settled(&Config::default());
    let (client, other) = (cluster.client(1), cluster.client(1));
    cluster.run(SECOND / 100);
    let before = statistics(&mut cluster, client);
    assert_eq!((before.num_clients, before.recovering, before.frozen), (2, 0, 0));
    assert!(before.keepalive_packets_sent >= 16 && before.keepalive_packets_recv >= 16, "{before:?}");
    assert!(before.node_packets_sent > before.keepalive_packets_sent, "{before:?}");
    let by_kind = before.node.req_message + before.node.req_control + before.node.reply_control;
    assert_eq!(before.node_packets_recv, before.keepalive_packets_recv + by_kind);
    assert_eq!(
        (before.client_packets_recv, before.client_packets_sent, before.client.req_control),
        (1, 0, 1)
    );
    assert!(before.num_recoveries >= 1 && before.memory_used > 1000);
    assert_eq!(cluster.call(other, &RequestData::RecdReclockLatency(Waited(0.5))).status, 0);
    assert_eq!(statistics(&mut cluster, client).reclock_recd.max, 0.5);
    assert_eq!(cluster.call(other, &RequestData::StatisticsReset).status, 0);
    let after = statistics(&mut cluster, client);
    assert!(after.node_packets_recv < before.node_packets_recv);
    assert_eq!((after.client_packets_recv, after.client_packets_sent, after.num_recoveries), (1, 1, 0));
    assert_eq!((after.num_clients, after.keepalive_packets_sent, after.reclock_recd.count), (2, 0, 0));
    assert!(after.started > before.started && after.current >= after.started);
}

#[test]
fn an_unanswered_control_counts_as_a_timeout() {
    let mut cluster = TestCluster::settled(&Config::default());
    let client = cluster.client(1);
    let before = statistics(&mut cluster, client).timeouts.control;
    cluster.wire.rules.push(Rule::answer(2, None, Opcode::PING, Instead::Silence));
    let asked = cluster.ask(client, Pnn(2), &RequestData::Ping, ControlFlags::empty());
    cluster.run(61 * SECOND);
    assert_eq!(cluster.replies(client, asked)[0].error, "ctdb_control timed out");
    assert_eq!(statistics(&mut cluster, client).timeouts.control, before + 1);
}

#[test]
fn the_log_level_is_what_was_last_set() {
    let mut cluster = TestCluster::settled(&Config::default());
    let client = cluster.client(1);
    assert_eq!(cluster.read(client, &RequestData::GetDebug), ReplyData::DebugLevel(DebugLevel::NOTICE));
    assert_eq!(cluster.call(client, &RequestData::SetDebug(DebugLevel::DEBUG)).status, 0);
    assert_eq!(cluster.read(client, &RequestData::GetDebug), ReplyData::DebugLevel(DebugLevel::DEBUG));
    assert_eq!(cluster.machine(1).config().debug_level, DebugLevel::DEBUG);
    assert_eq!(cluster.machine(0).config().debug_level, DebugLevel::NOTICE);
}

#[test]
fn memory_is_reported_to_the_asker_and_to_the_named_service() {
    let mut cluster = TestCluster::settled(&Config::default());
    let client = cluster.client(1);
    let is_report = |report: &[u8]| {
        let text = std::str::from_utf8(report).expect("text");
        text.lines().count() >= 10 && text.lines().all(|line| !line.contains('\0') && !line.is_empty())
    };
    let reply = cluster.call(client, &RequestData::DumpMemory);
    assert_eq!(reply.status, 0);
    assert!(is_report(&reply.data), "{reply:?}");
    assert_eq!(cluster.register(client, &RequestData::RegisterSrvId, TOOL), 0);
    for to in [1, 0] {
        let asked = SrvIdMessage { pnn: Pnn(1), srvid: TOOL };
        cluster.say(client, Pnn(to), &MessageData::MemDump(asked));
        cluster.run(SECOND / 100);
    }
    let reports = words(&cluster, client);
    assert!(reports.len() == 2 && reports.iter().all(|report| is_report(report)), "{reports:?}");
}

#[test]
fn a_message_reaches_the_registered_clients_of_its_nodes() {
    let mut cluster = TestCluster::settled(&Config::default());
    let clients = [0, 1, 2].map(|pnn| cluster.client(pnn));
    let everything = cluster.client(2);
    for client in clients {
        // 0 is a server id as any other.
        assert_eq!(cluster.register(client, &RequestData::RegisterSrvId, SrvId(0)), 0);
        assert_eq!(cluster.register(client, &RequestData::RegisterSrvId, TOOL), 0);
    }
    assert_eq!(cluster.register(everything, &RequestData::RegisterSrvId, SrvId::ALL), 0);
    let say = |cluster: &mut TestCluster, to, srvid: SrvId, word: &[u8]| {
        cluster.say(clients[0], to, &MessageData::Raw { srvid, data: word.to_vec() });
        cluster.run(SECOND / 1000);
    };
    say(&mut cluster, Pnn(2), TOOL, b"to n2");
    say(&mut cluster, Pnn::CURRENT_NODE, SrvId(0), b"here");
    say(&mut cluster, Pnn::BROADCAST_CONNECTED, SrvId(0), b"to all connected");
    say(&mut cluster, Pnn::BROADCAST_ALL, TOOL, b"to all");
    say(&mut cluster, Pnn::BROADCAST_ACTIVE, TOOL, b"to all active");
    say(&mut cluster, Pnn(7), TOOL, b"to nobody");
    let to_all: [&[u8]; 3] = [b"to all connected", b"to all", b"to all active"];
    assert_eq!(words(&cluster, clients[0]), [&[&b"here"[..]], &to_all[..]].concat());
    assert_eq!(words(&cluster, clients[1]), to_all);
    assert_eq!(words(&cluster, clients[2]), [&[&b"to n2"[..]], &to_all[..]].concat());
    let mut heard = words(&cluster, everything);
    heard.retain(|word| word.starts_with(b"to "));
    assert_eq!(heard, [&[&b"to n2"[..]], &to_all[..]].concat());
}

#[test]
fn hundreds_of_messages_a_second_pass_both_ways_in_order() {
    let mut cluster = TestCluster::settled(&Config::default());
    let ends = [cluster.client(0), cluster.client(2)];
    for client in ends {
        assert_eq!(cluster.register(client, &RequestData::RegisterSrvId, TOOL), 0);
    }
    let sent: Vec<Vec<u8>> = (0..500_u32).map(|number| number.to_le_bytes().to_vec()).collect();
    for data in &sent {
        for (client, to) in [(ends[0], Pnn(2)), (ends[1], Pnn(0))] {
            cluster.say(client, to, &MessageData::Raw { srvid: TOOL, data: data.clone() });
        }
        cluster.run(SECOND / 500);
    }
    cluster.run(SECOND / 100);
    assert!(ends.iter().all(|&client| words(&cluster, client) == sent));
}

#[test]
fn a_tunnel_leads_to_the_one_client_that_has_it_and_back() {
    const ID: TunnelId = TunnelId(0xae00_0000_0000_0007);
    let mut cluster = TestCluster::settled(&Config::default());
    let (here, far) = (cluster.client(0), cluster.client(2));
    let open = |cluster: &mut TestCluster, client, id: TunnelId| {
        cluster.register(client, &RequestData::TunnelRegister, SrvId(id.0))
    };
    assert_eq!([open(&mut cluster, here, ID), open(&mut cluster, far, ID)], [0, 0]);
    let second = cluster.client(2);
    assert_eq!(open(&mut cluster, second, ID), -1);
    let ask = Tunnel { id: ID, flags: 1, data: b"hello?" };
    cluster.dig(here, Pnn(2), ask);
    cluster.run(SECOND / 100);
    assert_eq!(cluster.dug(far), [(Pnn(0), ID, b"hello?".to_vec())]);
    cluster.dig(far, Pnn(0), Tunnel { flags: 2, data: b"hello!", ..ask });
    cluster.run(SECOND / 100);
    assert_eq!(cluster.dug(here), [(Pnn(2), ID, b"hello!".to_vec())]);
    // To all, to oneself, to no tunnel, to no node.
    let dig = |cluster: &mut TestCluster, to, id, data| cluster.dig(here, to, Tunnel { id, flags: 0, data });
    dig(&mut cluster, Pnn::BROADCAST_CONNECTED, ID, b"all");
    dig(&mut cluster, Pnn::CURRENT_NODE, ID, b"me");
    dig(&mut cluster, Pnn(1), ID, b"n1");
    dig(&mut cluster, Pnn(77), ID, b"nobody");
    dig(&mut cluster, Pnn(2), TunnelId(1), b"nowhere");
    cluster.run(SECOND / 100);
    let heard = |cluster: &TestCluster, client| {
        cluster.dug(client).into_iter().skip(1).map(|(from, _, data)| (from, data)).collect::<Vec<_>>()
    };
    assert_eq!(heard(&cluster, here), [(Pnn(0), b"all".to_vec()), (Pnn(0), b"me".to_vec())]);
    assert_eq!(heard(&cluster, far), [(Pnn(0), b"all".to_vec())]);
    cluster.hang_up(far);
    cluster.run(SECOND / 100);
    dig(&mut cluster, Pnn(2), ID, b"late");
    cluster.run(SECOND / 100);
    assert_eq!(open(&mut cluster, second, ID), 0);
    dig(&mut cluster, Pnn(2), ID, b"late");
    cluster.run(SECOND / 100);
    assert_eq!(cluster.dug(second).len(), 1);
    assert_eq!(cluster.register(here, &RequestData::TunnelDeregister, SrvId(ID.0)), 0);
    assert_eq!(cluster.register(here, &RequestData::TunnelDeregister, SrvId(ID.0)), -1);
}

#[test]
fn a_clients_connections_are_forgotten_with_it_where_the_address_is() {
    let mut cluster = TestCluster::settled(&Config::default());
    let held = cluster.hosts[1].served().next().expect("n1 serves something");
    let server = WireAddr(SocketAddr::new(held, 445));
    let connection =
        |port| Connection { client: WireAddr(SocketAddr::from(([192, 168, 7, 7], port))), server };
    let known = |cluster: &mut TestCluster, pnn| {
        let client = cluster.client(pnn);
        let read = cluster.read(client, &RequestData::GetTcpTickleList(server));
        let ReplyData::Tickles(list) = read else { panic!("no list but {read:?}") };
        list.connections
    };
    let (samba, other) = (cluster.client(1), cluster.client(1));
    cluster.ask(samba, Pnn::CURRENT_NODE, &RequestData::TcpClient(connection(1)), ControlFlags::NOREPLY);
    assert_eq!(cluster.call(other, &RequestData::TcpClient(connection(2))).status, 0);
    for pnn in 0..3 {
        assert_eq!(known(&mut cluster, pnn), [connection(1), connection(2)], "n{pnn}");
    }
    cluster.hang_up(samba);
    cluster.run(SECOND / 100);
    assert_eq!(known(&mut cluster, 1), [connection(2)]);
    cluster.run(21 * SECOND);
    assert_eq!(known(&mut cluster, 0), [connection(2)]);
}
