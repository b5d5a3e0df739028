//! What is asked, and what is answered.

use alloc::format;

use standin_base::host::{Fact, Spent};
use standin_base::machine::{How, Input, LinkInput};
use standin_base::time::Duration;

use super::super::super::bus_links::{BUS, CLIENTS, TLS_CLIENTS};
use super::super::super::config::{Config, Preferred, Role, Server, TlsPort};
use super::super::super::resp::{Replies, Value};
use super::super::super::table::Ix;
use super::super::super::types::NodeFlags;
use super::super::super::wire::{self, ClientAddress, Kind};
use super::super::*;
use super::{HOME, OTHER, TestServer, packet};

#[test]
fn new_node_answers_like_redis() {
    let (mut server, link) = TestServer::new(Role::Register).and_client();
    let id = server.node.id();
    let line = format!("{id} :7000@17000 myself,master - 0 0 0 connected 1-3\n");
    let rows: &[(&str, &str)] = &[
        ("PING", "+PONG"),
        ("ping hi", "$2¶hi"),
        ("CLUSTER MYID", &format!("$40¶{id}")),
        ("CLUSTER ADDSLOTS 1 2 3", "+OK"),
        ("CLUSTER NODES", &format!("${}¶{line}", line.len())),
        ("CLUSTER SLOTS", &format!("*1¶*3¶:1¶:3¶*4¶$0¶¶:7000¶$40¶{id}¶*0")),
        (
            "HELLO 3 AUTH default x SETNAME me",
            "%7¶$6¶server¶$5¶redis¶$7¶version¶$6¶7.0.15¶$5¶proto¶:3¶$2¶id¶:1¶$4¶mode¶$7¶cluster¶$4¶role¶\
             $6¶master¶$7¶modules¶*0",
        ),
        ("CLIENT GETNAME", "$2¶me"),
        ("CLUSTER NODES", &format!("={}¶txt:{line}", line.len() + 4)),
        (
            "CLIENT SETNAME \"a b\"",
            "-ERR Client names cannot contain spaces, newlines or special characters.",
        ),
        ("CLIENT ID", ":1"),
        ("TIME", "*2¶$1¶4¶$1¶0"),
        ("CLUSTER SAVECONFIG", "+OK"),
        ("RESET", "+RESET"),
        ("CLIENT GETNAME", "$-1"),
    ];
    server.expect(link, rows);
    server.expect_parts(
        link,
        "CLIENT INFO",
        &["id=1 addr=127.0.0.1:50000 laddr=127.0.0.1:7000 fd=3 name= age=0 idle=0 flags=N db=0"],
    );
}

#[test]
fn keyless_node_redirects_key_requests() {
    let (mut server, link) = TestServer::alone(Role::Witness);
    let ours = "-CLUSTERDOWN Hash slot not served: this node is a standin witness and stores no keys";
    server.expect(link, &[("GET a", ours), ("LPUSH a 1", ours), ("EVAL x 1 a", ours), ("PING", "+PONG")]);
    server.expect(
        link,
        &[("EVAL x 0", "-ERR 'eval' is not offered: this node is a standin witness and stores no keys")],
    );
    server.expect(link, &[("CLUSTER DELSLOTSRANGE 15000 16383", "+OK")]);
    server.other(15000, 16383);
    server.wait(Duration::from_secs(6));
    let moved = "-MOVED 15495 127.0.0.1:7001";
    server.expect(link, &[("GET a", moved), ("SET a x", moved), ("XREAD STREAMS a 0", moved)]);
    server.expect(link, &[("READONLY", "+OK"), ("GET a", moved)]);
    server.expect(link, &[("SPUBLISH a x", moved), ("SPUBLISH b x", ":0")]);
    let later = "-NOMASTERLINK this node is a standin witness: it has no data to replicate";
    server.expect(link, &[("PSYNC ? -1", later), ("SYNC", later)]);
    let fixed = "-ERR This node is a standin witness: it stores no keys and keeps its role";
    server.expect(
        link,
        &[("CLUSTER DELSLOTSRANGE 0 14999", "+OK"), (&format!("CLUSTER REPLICATE {OTHER}"), fixed)],
    );
}

#[test]
fn an_endpoint_is_what_the_operator_prefers() {
    for (preferred, moved, slot) in [
        (Preferred::Ip, "127.0.0.1:7001", "$9¶127.0.0.1¶:7001"),
        (Preferred::Hostname, "?:7001", "$1¶?¶:7001"),
        (Preferred::Unknown, ":7001", "$-1¶:7001"),
    ] {
        let mut server =
            TestServer::with(Config { preferred_endpoint: preferred, ..Config::new(HOME, 7000) });
        server.other(0, 16383);
        server.wait(Duration::from_secs(6));
        let link = server.client();
        assert_eq!(server.ask(link, "GET a"), format!("-MOVED 15495 {moved}"));
        let slots = server.ask(link, "CLUSTER SLOTS");
        assert!(slots.starts_with(&format!("*1¶*3¶:0¶:16383¶*4¶{slot}¶$40¶{OTHER}¶*")), "{slots}");
    }
}

#[test]
fn info_reports_memory_and_cpu_like_redis() {
    let (mut server, link) = TestServer::new(Role::Witness).and_client();
    let spent = Spent {
        memory: 7_340_032,
        memory_most: 1_500,
        user: Duration(1_500_000),
        system: Duration(2_000_003),
    };
    server.input(Input::Fact(Fact::Spent(spent)));
    let info = server.ask(link, "INFO memory cpu");
    for line in [
        "# Memory¶used_memory:7340032¶used_memory_human:7.00M¶",
        "¶used_memory_peak_human:1.46K¶",
        "¶maxmemory_human:0B¶",
        "# CPU¶used_cpu_sys:2.000003¶",
        "¶used_cpu_user:1.500000¶",
    ] {
        assert!(info.contains(line), "{line} is not in {info}");
    }
}

#[test]
fn replica_gets_a_snapshot_and_then_every_write() {
    let (mut server, link) = TestServer::alone(Role::Register);
    server.expect(link, &[("SET a 7", "+OK"), ("WAIT 1 0", ":0")]);
    let replica = server.client();
    server.expect(
        replica,
        &[("REPLCONF listening-port 7005", "+OK"), ("REPLCONF capa eof capa psync2", "+OK")],
    );
    let begun = server.ask(replica, "PSYNC ? -1");
    let offset = server.node.replication_offset();
    assert!(begun.starts_with("+FULLRESYNC 0000"), "{begun}");
    assert!(begun.ends_with(&format!(" {offset}¶$10¶15495 7 1\n")), "{begun}");
    assert_eq!(server.ask(replica, "PSYNC ? -1"), "");
    assert_eq!(server.ask(link, "DEL a"), ":1");
    assert_eq!(server.told(replica), "*2\r\n$3\r\nDEL\r\n$5\r\n15495\r\n");
    let offset = server.node.replication_offset();
    assert_eq!(server.ask(replica, &format!("REPLCONF ACK {offset}")), "");
    server.expect(
        link,
        &[
            ("WAIT 1 0", ":1"),
            ("ROLE", &format!("*3¶$6¶master¶:{offset}¶*1¶*3¶$9¶127.0.0.1¶$4¶7005¶${}¶{offset}", 2)),
        ],
    );
    let info = server.ask(link, "INFO replication server");
    for line in [
        "role:master¶",
        "connected_slaves:1¶slave0:ip=127.0.0.1,port=7005,state=online,",
        "redis_mode:cluster¶",
    ] {
        assert!(info.contains(line), "{info}");
    }
    server.hang_up(replica);
    server.expect(link, &[("SET a 1", "+OK"), ("WAIT 1 0", ":0")]);
    assert_eq!(server.told(replica), "");
}

#[test]
fn a_manual_failover_holds_writes_until_it_is_over() {
    let (mut server, link) = TestServer::alone(Role::Register);
    let at = server.other(0, 0);
    server.node.table.unbind(0);
    server.node.table.bind(0, Ix::ME);
    let mut node = server.node.table.get_mut(at);
    node.flags = NodeFlags::REPLICA;
    node.master = Some(Ix::ME);
    drop(node);
    let bus = server.dial(BUS);
    server.send(bus, &packet(Kind::MfStart, NodeFlags::REPLICA, |_| ()));
    assert!(server.node.holds_writes(server.now));
    // What comes behind the write waits with it; others may read.
    assert_eq!(server.ask(link, "GET a\r\nSET a 1\r\nGET a"), "$-1");
    let other = server.client();
    server.expect(other, &[("GET a", "$-1"), ("PUBLISH x y", ""), ("MULTI", "")]);
    server.wait(Duration::from_secs(6));
    assert!(!server.node.holds_writes(server.now));
    assert_eq!(
        (server.told(link).as_str(), server.told(other).as_str()),
        ("+OK\r\n$1\r\n1\r\n", ":0\r\n+OK\r\n")
    );
}

#[test]
fn publish_reaches_local_subscribers_and_the_bus() {
    let (mut server, one) = TestServer::alone(Role::Witness);
    let (two, three) = (server.client(), server.client());
    server.expect(one, &[("SUBSCRIBE x", "*3¶$9¶subscribe¶$1¶x¶:1")]);
    assert!(server.ask(two, "HELLO 3").starts_with("%7"));
    server.expect(
        two,
        &[("SUBSCRIBE x", ">3¶$9¶subscribe¶$1¶x¶:1"), ("SSUBSCRIBE x", ">3¶$10¶ssubscribe¶$1¶x¶:1")],
    );
    server.expect(three, &[("PUBLISH x hi", ":2"), ("PUBSUB CHANNELS", "*1¶$1¶x"), ("SPUBLISH x ho", ":1")]);
    assert_eq!(server.told(one), "*3\r\n$7\r\nmessage\r\n$1\r\nx\r\n$2\r\nhi\r\n");
    let both =
        ">3\r\n$7\r\nmessage\r\n$1\r\nx\r\n$2\r\nhi\r\n>3\r\n$8\r\nsmessage\r\n$1\r\nx\r\n$2\r\nho\r\n";
    assert_eq!(server.told(two), both);
    server.other(0, 0);
    let bus = server.dial(BUS);
    server.send(bus, &packet(Kind::Publish, NodeFlags::MASTER, |out| wire::push_publish(out, b"x", b"yo")));
    assert!(server.told(one).ends_with("$2\r\nyo\r\n"));
    server.hang_up(one);
    server.expect(
        three,
        &[("PUBSUB NUMSUB x y", "*4¶$1¶x¶:1¶$1¶y¶:0"), ("PUBSUB SHARDNUMSUB x", "*2¶$1¶x¶:1")],
    );
    assert!(server.told(two).ends_with("$2\r\nyo\r\n"));
    server.expect(two, &[("RESET", "+RESET"), ("PING", "+PONG")]);
    server.expect(three, &[("PUBSUB CHANNELS", "*0")]);
}

#[test]
fn a_published_message_goes_to_every_node() {
    let (mut server, link) = TestServer::alone(Role::Witness);
    let at = server.other(0, 0);
    server.wait(Duration::from_millis(100));
    let dialled = server.node.table.get(at).outbound.expect("it is dialled at the next tick");
    let local = Endpoint::Tcp(core::net::SocketAddr::new(HOME, 50_001));
    server.input(Input::Link(dialled, LinkInput::Opened { local }));
    server.expect(link, &[("PUBLISH x hi", ":0"), ("SPUBLISH b ho", ":0")]);
    let sent = server.node.traffic().sent;
    // The other is of another shard.
    assert_eq!((sent[4], sent[10]), (1, 0));
}

#[test]
fn command_lists_all_commands_with_key_positions() {
    let (mut server, link) = TestServer::new(Role::Observer).and_client();
    server.send(link, b"COMMAND\r\n");
    let mut replies = Replies::new();
    replies.feed(server.told(link).as_bytes());
    let Ok(Some(Value::Array(rows))) = replies.next() else { panic!("no array") };
    assert_eq!(rows.len(), command_spec::all().count());
    for row in rows {
        let Value::Array(row) = row else { panic!("{row:?}") };
        assert_eq!(row.len(), 10, "{row:?}");
    }
    let mut names: Vec<&str> = command_spec::all().map(|row| row.name).collect();
    names.sort_unstable();
    let all = names.len();
    names.dedup();
    assert_eq!((names.len(), names.iter().all(|name| *name == name.to_ascii_lowercase())), (all, true));
    assert_eq!(server.ask(link, "COMMAND COUNT"), format!(":{all}"));
    let get = "*10¶$3¶get¶:2¶*2¶+readonly¶+fast¶:1¶:1¶:1¶*0¶*0¶*0¶*0";
    assert_eq!(server.ask(link, "COMMAND INFO get nothing"), format!("*2¶{get}¶$-1"));
    assert_eq!(server.ask(link, "COMMAND DOCS"), "*0");
}

#[test]
fn quit_is_answered_before_the_connection_closes() {
    let (mut server, link) = TestServer::new(Role::Witness).and_client();
    assert_eq!(server.ask(link, "QUIT\r\nPING"), "+OK");
    assert_eq!(server.ended, [(link, How::Orderly)]);
    assert_eq!(server.ask(link, "PING"), "");
}

#[test]
fn a_node_has_its_hostname_from_its_first_start_on() {
    let mut server = TestServer::with(Config {
        hostname: Some("w.example.org".into()),
        preferred_endpoint: Preferred::Hostname,
        ..Config::new(HOME, 7000)
    });
    let link = server.client();
    server.expect_parts(link, "CLUSTER NODES", &[" :7000@17000,w.example.org myself,master"]);
    server.expect(link, &[("CLUSTER ADDSLOTS 1", "+OK")]);
    let slots = server.ask(link, "CLUSTER SLOTS");
    assert!(slots.starts_with("*1¶*3¶:1¶:1¶*4¶$13¶w.example.org¶:7000¶"), "{slots}");
    server.expect_parts(link, "CLUSTER SHARDS", &["$8¶endpoint¶$13¶w.example.org¶"]);
}

#[test]
fn tls_and_plain_clients_are_told_their_own_ports() {
    let tls = TlsPort { port: 7443, announce_port: None, cluster: true };
    for (port, plain) in [(7000, 7000), (0, 7443)] {
        let mut server =
            TestServer::with(Config { tls: Some(tls), bus_port: 17443, ..Config::new(HOME, port) });
        for (on, told) in [(CLIENTS, plain), (TLS_CLIENTS, 7443)] {
            let link = server.dial(on);
            server.expect_parts(link, "CLUSTER NODES", &[&format!(" :{told}@17443 myself,master")]);
            let shards = server.ask(link, "CLUSTER SHARDS");
            assert_eq!(shards.contains("¶$4¶port¶:7000¶"), port != 0, "{shards}");
            assert!(shards.contains("¶$8¶tls-port¶:7443¶"), "{shards}");
        }
    }
    // Where only clients speak it, those that do are told so too, as since Redis 7.2.
    let tls = TlsPort { cluster: false, ..tls };
    let mut server = TestServer::with(Config { tls: Some(tls), ..Config::new(HOME, 7000) });
    for (on, told) in [(CLIENTS, 7000), (TLS_CLIENTS, 7443)] {
        let link = server.dial(on);
        server.expect_parts(link, "CLUSTER NODES", &[&format!(" :{told}@17000 myself,master")]);
        server.expect_parts(link, "CLUSTER SHARDS", &["¶$4¶port¶:7000¶$8¶tls-port¶:7443¶"]);
    }
}

#[test]
fn redirections_use_client_addresses_that_valkey_announces() {
    let tls = TlsPort { port: 7443, announce_port: None, cluster: false };
    let mut server = TestServer::with(Config { tls: Some(tls), ..Config::new(HOME, 7000) });
    let other = server.other(0, 16_383);
    let told = ClientAddress { ipv4: Some("192.0.2.1".parse().unwrap()), port: 7102, ..<_>::default() };
    server.node.table.get_mut(other).for_clients = Some(told.into());
    server.wait(Duration::from_secs(6));
    let link = server.client();
    server.expect(link, &[("GET a", "-MOVED 15495 192.0.2.1:7102")]);
    let nodes = server.ask(link, "CLUSTER NODES");
    assert!(nodes.contains(" 192.0.2.1:7102@17001 master"), "{nodes}");
    assert!(server.ask(link, "CLUSTER SLOTS").contains("$9¶192.0.2.1¶:7102¶"));
    server.expect_parts(link, "CLUSTER SHARDS", &["¶$4¶port¶:7102¶$2¶ip¶$9¶192.0.2.1¶"]);
    // Of the port for TLS it tells nothing: there the address of the bus has none either.
    let link = server.dial(TLS_CLIENTS);
    server.expect(link, &[("GET a", "-MOVED 15495 192.0.2.1:7001")]);
}

#[test]
fn shards_have_their_ids_where_they_are_known() {
    let (mut server, link) = TestServer::alone(Role::Witness);
    let id = server.ask(link, "CLUSTER MYSHARDID").replace("$40¶", "");
    server.other(1, 2);
    let shards = server.ask(link, "CLUSTER SHARDS");
    // That of the other is not known: its map has slots and nodes only.
    assert!(shards.starts_with("*2¶*6¶$5¶slots¶"), "{shards}");
    assert!(shards.contains(&format!("¶$2¶id¶$40¶{id}¶*4¶$5¶slots¶*2¶:1¶:2¶")), "{shards}");
}

#[test]
fn clients_are_told_the_version_that_is_announced() {
    for (announced, hello, info) in [
        ("7.0.15", "redis¶$7¶version¶$6¶7.0.15", "redis_version:7.0.15¶redis_mode:cluster¶"),
        ("redis 7.4.1", "redis¶$7¶version¶$5¶7.4.1", "redis_version:7.4.1¶redis_mode:cluster¶"),
        (
            "valkey 9.1.2",
            "valkey¶$7¶version¶$5¶9.1.2",
            "redis_version:7.2.4¶server_name:valkey¶valkey_version:9.1.2¶server_mode:cluster¶",
        ),
    ] {
        let server = Server::read(announced).unwrap();
        let (mut server, link) = TestServer::with(Config { server, ..Config::new(HOME, 7000) }).and_client();
        assert!(server.ask(link, "HELLO").contains(hello), "{announced}");
        assert!(server.ask(link, "INFO server").contains(info), "{announced}");
    }
    for wrong in ["", "7", "7.4", "7.4.1.2", "7.4.x", "7.4.1000", "valkey", "Valkey 9.1.2", "valkey  9.1.2"] {
        assert_eq!(Server::read(wrong), None, "{wrong}");
    }
}
