//! The addresses at which clients are served without a password.

use core::net::{IpAddr, SocketAddr};

use super::super::super::bus_links::BUS;
use super::super::super::password::Password;
use super::{
    CLIENTS, Config, Duration, Endpoint, Input, Kind, LinkId, LinkInput, NodeFlags, OTHER, PortId, Role,
    TestServer, packet,
};

const PRIVATE: &str = "10.0.0.9";
const PUBLIC: &str = "192.0.2.9";

fn any_address() -> Config {
    Config::new([0, 0, 0, 0].into(), 7000)
}

fn connect(server: &mut TestServer, port: PortId, local: &str) -> LinkId {
    server.next += 2;
    let link = LinkId(server.next);
    let local = Endpoint::Tcp(SocketAddr::new(local.parse().unwrap(), 7000));
    let from = Endpoint::Tcp(([198, 51, 100, 1], 50_000).into());
    server.input(Input::Link(link, LinkInput::Accepted { port, from, local, peer_pid: None }));
    link
}

/// A member connects to the bus at this local address.
fn member_connects(server: &mut TestServer, local: &str) -> LinkId {
    if !server.node.has_joined() {
        server.other(0, 100);
    }
    let link = connect(server, BUS, local);
    server.send(link, &packet(Kind::Ping, NodeFlags::MASTER, |_| ()));
    link
}

fn is_served(server: &mut TestServer, local: &str) -> bool {
    let link = connect(server, CLIENTS, local);
    let reply = server.ask(link, "PING");
    let is_denied = reply.starts_with("-DENIED");
    assert_eq!(server.ended.iter().any(|&(ended, _)| ended == link), is_denied, "{reply}");
    !is_denied
}

#[test]
fn after_joining_only_loopback_and_the_address_of_the_bus_are_served() {
    for role in [Role::Witness, Role::Observer, Role::Replica { stands: false }] {
        let mut server = TestServer::with(Config { role, ..any_address() });
        assert!(is_served(&mut server, PUBLIC));

        member_connects(&mut server, PRIVATE);
        for local in [PRIVATE, "::ffff:10.0.0.9", "127.0.0.1", "::1", "::ffff:127.0.0.1"] {
            assert!(is_served(&mut server, local), "{local}");
        }
        for local in [PUBLIC, "::ffff:192.0.2.9", "2001:db8::9"] {
            assert!(!is_served(&mut server, local), "{local}");
        }
    }
}

#[test]
fn a_subscriber_on_another_network_is_disconnected_when_the_node_joins() {
    let mut server = TestServer::with(any_address());
    let early = connect(&mut server, CLIENTS, PUBLIC);
    server.ask(early, "PSUBSCRIBE *");

    member_connects(&mut server, PRIVATE);
    assert!(server.told(early).starts_with("-DENIED"));
    assert!(server.ended.iter().any(|&(ended, _)| ended == early));
}

#[test]
fn behind_nat_the_local_address_is_served_also_while_the_members_are_down() {
    let announced: IpAddr = "203.0.113.9".parse().unwrap();
    let mut server = TestServer::with(Config { announce_ip: Some(announced), ..any_address() });
    let member = member_connects(&mut server, PRIVATE);

    server.hang_up(member);
    server.wait(Duration::from_secs(60));
    assert!(is_served(&mut server, PRIVATE));
    assert!(!is_served(&mut server, PUBLIC));
}

#[test]
fn a_stranger_on_the_bus_opens_no_address() {
    let mut server = TestServer::with(any_address());
    member_connects(&mut server, PRIVATE);

    connect(&mut server, BUS, PUBLIC);
    assert!(!is_served(&mut server, PUBLIC));
}

#[test]
fn a_node_that_has_left_its_cluster_serves_any_address_again() {
    let (mut server, link) = TestServer::with(any_address()).and_client();
    member_connects(&mut server, PRIVATE);

    server.expect(link, &[(&alloc::format!("CLUSTER FORGET {OTHER}"), "+OK")]);
    assert!(is_served(&mut server, PUBLIC));
}

#[test]
fn a_password_or_protected_mode_overrides_the_rule() {
    for (password, protected_mode, expected) in [
        (Password::new(b"pw"), None, true),
        (Password::new(b"pw"), Some(true), true),
        (None, Some(false), true),
        (None, Some(true), false),
    ] {
        let mut server = TestServer::with(Config { password, protected_mode, ..any_address() });
        assert_eq!(is_served(&mut server, PUBLIC), expected);

        member_connects(&mut server, PRIVATE);
        assert_eq!(is_served(&mut server, PRIVATE), expected);
        assert_eq!(is_served(&mut server, PUBLIC), expected);
        assert!(is_served(&mut server, "127.0.0.1"));
    }
}

#[test]
fn removing_the_password_disconnects_other_networks() {
    let mut server = TestServer::with(Config { password: Password::new(b"pw"), ..any_address() });
    member_connects(&mut server, PRIVATE);
    let outside = connect(&mut server, CLIENTS, PUBLIC);
    let operator = server.client();

    server.expect(operator, &[("AUTH pw", "+OK"), ("CONFIG SET requirepass \"\"", "+OK")]);
    assert!(server.told(outside).starts_with("-DENIED"));
}
