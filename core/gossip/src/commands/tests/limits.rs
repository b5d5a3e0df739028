//! What clients cannot do.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use proptest::prelude::*;
use standin_base::host::{Done, FileError};
use standin_base::machine::{How, Input};
use standin_base::time::Duration;
use standin_test_codecs::{any_bytes, few};

use super::super::super::bus_links::BUS;
use super::super::super::config::Role;
use super::super::super::resp::command;
use super::super::command_table::TABLE;
use super::super::pubsub::CHANNELS_MAX;
use super::super::transactions::QUEUED_MAX;
use super::super::*;
use super::TestServer;

#[test]
fn clients_wait_while_the_state_is_saved() {
    let mut server = TestServer::new(Role::Register);
    let (one, two) = (server.client(), server.client());
    server.slow_disk = true;
    server.expect(one, &[("CLUSTER BUMPEPOCH", ""), ("PING", "")]);
    server.expect(two, &[("PING", ""), ("QUIT", "")]);
    assert!(server.ended.is_empty());
    let job = server.unsaved.remove(0);
    server.input(Input::Job(job, Done::Wrote(Err(FileError::Denied))));
    // A client that was promised nothing is told, and has to come again.
    let misconf = "-MISCONF The state file cannot be written";
    let three = server.client();
    server.send(three, b"PING\r\n");
    assert!(server.told(two).starts_with(misconf) && server.told(three).starts_with(misconf));
    assert_eq!(core::mem::take(&mut server.ended), [(two, How::Orderly), (three, How::Orderly)]);
    assert_eq!(server.told(one), "");
    server.wait(Duration::from_secs(1));
    let job = server.unsaved.remove(0);
    server.input(Input::Job(job, Done::Wrote(Ok(()))));
    assert_eq!(server.told(one), "+BUMPED 1\r\n+PONG\r\n");
    let four = server.client();
    server.expect(four, &[("PING", "+PONG")]);
}

#[test]
fn waiting_clients_have_a_buffer_limit() {
    let mut server = TestServer::new(Role::Register);
    let (one, two) = (server.client(), server.client());
    server.slow_disk = true;
    server.expect(one, &[("CLUSTER BUMPEPOCH", "")]);
    let pings = b"PING\r\n".repeat(UNREAD_MAX / 6);
    server.send(two, &pings);
    assert_eq!((server.node.clients.all.len(), server.node.clients.kept), (2, pings.len()));
    server.send(two, b"PING\r\nPING\r\n");
    assert_eq!((server.node.clients.all.len(), server.node.clients.kept), (1, 0));
}

#[test]
fn buffers_of_all_clients_have_a_common_limit() {
    let mut server = TestServer::new(Role::Witness);
    let begun = format!("*2\r\n$4\r\nECHO\r\n$1000000\r\n{}", "x".repeat(900_000));
    let all = KEPT_MAX / begun.len() + 1;
    for _ in 0..all {
        let link = server.client();
        server.send(link, begun.as_bytes());
    }
    assert_eq!(server.ended.len(), 1);
    let link = server.client();
    server.expect(link, &[("PING", "+PONG")]);
    let others: Vec<LinkId> = server.node.clients.all.keys().copied().collect();
    for link in others {
        server.hang_up(link);
    }
    assert_eq!(server.node.clients.kept, 0);
}

#[test]
fn buffer_limits_count_real_memory() {
    let (mut server, link) = TestServer::new(Role::Witness).and_client();
    server.send(link, format!("*150000\r\n{}", "$0\r\n\r\n".repeat(20_000)).as_bytes());
    assert!(server.node.clients.kept >= 20_000 * ARGUMENT_COST, "{}", server.node.clients.kept);
    // And in a transaction.
    let link = server.client();
    server.expect(link, &[("MULTI", "+OK")]);
    let slots = |count: usize| format!("CLUSTER ADDSLOTS {}", "\"\" ".repeat(count));
    let queued = (0..100).take_while(|_| server.ask(link, &slots(20_000)) == "+QUEUED").count();
    assert!((15..=17).contains(&queued), "{queued}");
}

#[test]
fn bus_buffers_of_unknown_nodes_are_limited() {
    let mut server = TestServer::new(Role::Witness);
    let mut begun = b"RCmb".to_vec();
    begun.extend(60_000_000_u32.to_be_bytes());
    begun.resize(1 << 20, 0);
    let links: Vec<LinkId> = (0..20).map(|_| server.dial(BUS)).collect();
    links.iter().for_each(|&link| server.send(link, &begun));
    // Sixteen have all there is; who has begun a short one may go on.
    assert_eq!(server.ended.len(), 4);
    let short = server.dial(BUS);
    server.send(short, &begun[..4_000]);
    assert_eq!(server.ended.len(), 4);
    server.send(short, &begun[..1_000]);
    assert_eq!(server.ended.len(), 5);
    // A client that goes makes room.
    server.hang_up(links[0]);
    let next = server.dial(BUS);
    server.send(next, &begun[..10_000]);
    assert_eq!(server.ended.len(), 5);
}

#[test]
fn large_answers_are_spread_over_inputs() {
    let (mut server, link) = TestServer::new(Role::Witness).and_client();
    server.send(link, &b"COMMAND\r\n".repeat(2_000));
    let first = server.told(link).len();
    assert!(first > SPENT_MAX && first < 2 * SPENT_MAX, "{first}");
    server.wait(Duration::from_millis(100));
    assert!(server.told(link).len() > SPENT_MAX);
    server.wait(Duration::from_secs(2));
    server.told(link);
    server.expect(link, &[("PING", "+PONG")]);
}

#[test]
fn number_of_clients_is_limited() {
    let mut server = TestServer::new(Role::Witness);
    let clients: Vec<LinkId> = (0..CLIENTS_MAX).map(|_| server.client()).collect();
    let last = server.client();
    assert_eq!(server.told(last), "-ERR max number of clients reached\r\n");
    assert_eq!(server.ended, [(last, How::Orderly)]);
    server.expect(clients[0], &[("PING", "+PONG")]);
}

#[test]
fn transactions_and_subscriptions_are_limited() {
    let (mut server, link) = TestServer::new(Role::Witness).and_client();
    server.expect(link, &[("MULTI", "+OK")]);
    (0..QUEUED_MAX).for_each(|_| assert_eq!(server.ask(link, "PING"), "+QUEUED"));
    let spoilt = "-EXECABORT Transaction discarded because of previous errors.";
    server
        .expect(link, &[("PING", "-ERR too much for one transaction"), ("EXEC", spoilt), ("PING", "+PONG")]);
    let subscribe = |count: usize| {
        let names: String = (0..count).map(|name| format!("$5\r\n{name:05}\r\n")).collect();
        format!("*{}\r\n$9\r\nSUBSCRIBE\r\n{names}", count + 1)
    };
    server.send(link, subscribe(CHANNELS_MAX + 1).as_bytes());
    assert_eq!(server.told(link), "-ERR too many channels for one client\r\n");
    server.send(link, subscribe(CHANNELS_MAX).as_bytes());
    assert!(server.told(link).ends_with(&format!(":{CHANNELS_MAX}\r\n")));
}

#[test]
fn protocol_errors_close_the_client_after_the_answer() {
    let (mut server, link) = TestServer::new(Role::Witness).and_client();
    assert_eq!(
        server.ask(link, "PING\r\n*1\r\n:3\r\nPING"),
        "+PONG¶-ERR Protocol error: expected '$', got ':'"
    );
    assert_eq!(server.ended, [(link, How::Orderly)]);
}

/// Requests as a confused or hostile client makes them: real commands with odd words.
fn requests() -> impl Strategy<Value = Vec<u8>> {
    let names: Vec<&'static str> = TABLE
        .iter()
        .flat_map(|row| core::iter::once(row.name).chain(row.within.iter().map(|row| row.name)))
        .collect();
    let word = prop_oneof![
        3 => "(a|b|[{]a[}]x|0|1|15495|16383|16384|-1|99999999999999999999|)",
        1 => "(NODE|STABLE|MIGRATING|IMPORTING|FORCE|TAKEOVER|HARD|SOFT|on|yes|127.0.0.1|7000|[*]|streams)",
        1 => "(0{38}aa|cluster-node-timeout|ACK|listening-port)",
        1 => "\\PC{0,8}",
    ];
    let request = (proptest::sample::select(names), proptest::collection::vec(word, 0..6));
    proptest::collection::vec(request, 0..40).prop_map(|all| {
        let mut bytes = Vec::new();
        for (name, words) in all {
            let words = name.split('|').chain(words.iter().map(String::as_str)).map(str::as_bytes);
            bytes.extend(command(&words.collect::<Vec<_>>()));
        }
        bytes
    })
}

proptest! {
    #![proptest_config(few())]

    #[test]
    fn arbitrary_requests_do_not_panic(
        role in prop_oneof![
            Just(Role::Witness),
            Just(Role::Register),
            Just(Role::Observer),
            Just(Role::Replica { stands: true }),
        ],
        said in proptest::collection::vec(prop_oneof![4 => requests(), 1 => any_bytes()], 1..6),
        others in any::<bool>(),
    ) {
        let mut server = TestServer::new(role);
        if others {
            server.other(10_000, 16_000);
        }
        server.wait(Duration::from_secs(5));
        for bytes in said {
            let link = server.client();
            server.send(link, &bytes);
            server.wait(Duration::from_millis(300));
        }
    }
}
