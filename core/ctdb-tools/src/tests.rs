//! One node in virtual time, with scripted clients.

use alloc::collections::VecDeque;
use alloc::vec;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr, SocketAddr};

use proptest::prelude::*;
use standin_base::host::FileError;
use standin_base::machine::{Endpoint, PortId};
use standin_base::time::Duration;
use standin_cluster::{AddressConfig, Config, Fence, PEER_PORT, Startup};
use standin_test_codecs::{any_bytes, few};

use super::clients::{CLIENTS_MAX, Socket};
use super::*;
use standin_ctdb_wire::types::{Generation, Opcode, Pnn, RequestId};
use standin_ctdb_wire::wire::{Body, ControlRequest, Header, Pdu};

const OWN: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
const PEER: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 2));
const FLOATING: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 10));
const CLIENT: LinkId = LinkId(1);
const FROM_PEER: LinkId = LinkId(3);

/// A node on a host where every job succeeds, with what it has done.
#[derive(Clone)]
struct Host {
    machine: WithCtdbTools,
    now: Instant,
    sent: Vec<(LinkId, Vec<u8>)>,
    closed: Vec<LinkId>,
}

impl Host {
    fn start(nodes: &[IpAddr]) -> Self {
        let addresses = vec![AddressConfig::new(FLOATING, 24, vec!["eth0".into()])];
        let mut config = Config::default();
        (config.nodes, config.fence, config.addresses) = (nodes.into(), Some(Fence::Guard), addresses);
        let machine = WithCtdbTools::new(Cluster::new(Startup::new(OWN, config)), "/run/c", "/run/s", 7);
        let mut host = Self { machine, now: Instant(0), sent: Vec::new(), closed: Vec::new() };
        host.input(Input::Fact(Fact::Host(host::Fact::Interface {
            name: "eth0".into(),
            index: 2,
            up: true,
        })));
        host.input(Input::Wake);
        host
    }

    fn input(&mut self, input: Input<'_, WithCtdbTools>) {
        let mut out = Outbox::new();
        self.machine.handle(self.now, input, &mut out);
        self.carry_out(out);
    }

    fn carry_out(&mut self, mut out: Outbox<WithCtdbTools>) {
        self.machine.check(Depth::Whole);
        let mut results = VecDeque::new();
        for effect in out.take() {
            match effect {
                Effect::Listen { port, on } => results.push_back(Input::Port(port, Ok(on))),
                Effect::Dial { link, to, .. } => {
                    results.push_back(Input::Link(link, LinkInput::Opened { local: Endpoint::Tcp(to) }));
                }
                Effect::Send { link, bytes } => self.sent.push((link, bytes)),
                Effect::Close { link, .. } => self.closed.push(link),
                Effect::Start { job, what: Job::ReadNodeList } => {
                    results.push_back(Input::Job(job, Done::Read(Err(FileError::Missing))));
                }
                Effect::Start { job, what: Job::WriteNodeList(_) } => {
                    results.push_back(Input::Job(job, Done::Written(Ok(()))));
                }
                Effect::Start { job, what: Job::AddAddress(place) } => {
                    results.push_back(Input::Fact(Fact::Host(host::Fact::Appeared(place))));
                    results.push_back(Input::Job(job, Done::Address(Ok(()))));
                }
                Effect::Start { .. }
                | Effect::Unlisten { .. }
                | Effect::Notice(_)
                | Effect::Cancel { .. }
                | Effect::Exit { .. } => {}
            }
        }
        results.into_iter().for_each(|input| self.input(input));
    }

    /// Lets time pass.
    fn run(&mut self, seconds: u64) {
        for _ in 0..seconds * 10 {
            self.now += Duration::from_millis(100);
            self.input(Input::Wake);
        }
    }

    fn accept(&mut self, link: LinkId, port: PortId) {
        let from = Endpoint::Tcp(SocketAddr::new(PEER, 40_000));
        self.input(Input::Link(
            link,
            LinkInput::Accepted { port, from: from.clone(), local: from, peer_pid: None },
        ));
    }

    fn receive(&mut self, link: LinkId, body: Body<'_>) {
        let header =
            Header { generation: Generation(0), destination: Pnn(0), source: Pnn(1), reqid: RequestId(9) };
        let mut bytes = Vec::new();
        Pdu { header, body }.encode(&mut bytes);
        self.input(Input::Link(link, LinkInput::Bytes(&bytes)));
    }

    fn status(&self) -> Status {
        self.machine.as_ref().status(self.now)
    }
}

/// A node on its own that serves the address, with one client.
fn with_client(socket: Socket) -> Host {
    let mut host = Host::start(&[OWN]);
    host.run(5);
    assert_eq!(host.status().holder(FLOATING), Some(0));
    host.accept(CLIENT, PortId(socket as u32));
    host
}

#[test]
fn a_peer_that_speaks_ctdb_gives_no_orders() {
    let mut host = Host::start(&[OWN, PEER]);
    host.accept(FROM_PEER, PEER_PORT);
    host.receive(FROM_PEER, Body::ControlRequest(ControlRequest::new(Opcode::DISABLE_NODE, &[])));
    host.run(9);
    assert_eq!(host.status().nodes[0].drained(), None);
}

#[test]
fn too_many_clients_and_too_long_packets_are_disconnected() {
    let mut host = with_client(Socket::ReadOnly);
    let links: Vec<LinkId> = (1..=CLIENTS_MAX as u64).map(|at| LinkId(2 * at + 1)).collect();
    links.iter().for_each(|link| host.accept(*link, PortId(Socket::ReadOnly as u32)));
    host.accept(LinkId(9999), PortId(Socket::Control as u32));
    host.input(Input::Link(CLIENT, LinkInput::Bytes(&(1_u32 << 20).to_le_bytes())));
    assert_eq!(host.closed, [links[CLIENTS_MAX - 1], CLIENT]);
}

proptest! {
    #![proptest_config(few())]

    #[test]
    fn every_control_is_answered_once_and_only_root_changes_anything(bytes in any_bytes(), is_root: bool) {
        let mut host = with_client(if is_root { Socket::Control } else { Socket::ReadOnly });
        let (before, mut has_changed) = (host.status(), false);
        let opcodes = (0..170).map(Opcode).chain([Opcode::NODE_REPORT, Opcode::DISABLE_NODE_FOR]);
        for opcode in opcodes.filter(|opcode| !is_root || *opcode != Opcode::SHUTDOWN) {
            for data in [0, 4, 8, 24, 28, 32, 56, bytes.len()].into_iter().filter_map(|length| bytes.get(..length)) {
                host.receive(CLIENT, Body::ControlRequest(ControlRequest::new(opcode, data)));
                let sent = core::mem::take(&mut host.sent);
                prop_assert_eq!(sent.len(), 1, "{}", opcode);
                prop_assert!(matches!(Pdu::decode(&sent[0].1).unwrap().body, Body::ControlReply(_)));
                // A later control may undo this one.
                has_changed |= host.status() != before;
            }
        }
        prop_assert_eq!(has_changed, is_root);
    }

    #[test]
    fn any_bytes_on_any_link_change_nothing(bytes in any_bytes(), port in prop::sample::select(&[0, 100, 101, 102])) {
        let mut host = with_client(Socket::Control);
        let before = host.status();
        host.accept(FROM_PEER, PortId(port));
        let framed = [&(bytes.len() as u32 + 4).to_le_bytes(), &bytes[..], &bytes[..]].concat();
        host.input(Input::Link(FROM_PEER, LinkInput::Bytes(&framed)));
        prop_assert_eq!(host.status(), before);
    }
}
