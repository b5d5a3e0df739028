//! Three cluster machines, wrapped as in `standind --config`, with arbitrary bytes on every socket.
//!
//! No machine panics, spins or breaks an invariant, and its state always has a snapshot. No request is answered twice,
//! and every reply to the `ctdb` tool is a valid packet. While only clients have acted, no address is on two hosts.

/// The daemon's own parser, which is private to its crate.
#[path = "../../../node/src/control/lines.rs"]
mod lines;

use std::collections::BTreeSet;

use standin_cluster::{Order, PEER_PORT, PORT, RequestId};
use standin_core::machine::Datagram;
use standin_core::time::Instant;
use standin_ctdb::types::{self, Generation, Opcode, Pnn};
use standin_ctdb::wire::{Body, ControlRequest, Header, Pdu};
use standin_ctdb_tools::WithCtdbTools;
use standin_memory_cluster::{Client, Host, SECOND, TestCluster, address, cluster_config};
use standin_recording::player::{Player, Recordable as _};

use self::lines::Command;
use crate::fuzzed_wire::FuzzedWire;
use crate::unstructured::Unstructured;

const NODES: usize = 3;
const ADDRESSES: u8 = 4;
/// The sockets of CTDB's tools.
const SOCKETS: [&str; 3] =
    ["/run/standin/ctdbd.socket", "/run/standin/status.socket", "/run/standin/eventd.socket"];
/// The simulated time between two actions, and the time after which no more are taken.
const STEP: u64 = 5_000;
const END: u64 = 20 * SECOND;

#[derive(Clone)]
struct Run {
    cluster: TestCluster<WithCtdbTools, FuzzedWire>,
    /// For each node, a client on each of [`SOCKETS`].
    tools: [[Client; 3]; NODES],
    requests: u64,
    unanswered: BTreeSet<RequestId>,
    /// Traffic between nodes was lost or forged. These hosts have no fence, so an address may be on two.
    is_disturbed: bool,
}

thread_local! {
    static SERVING: Run = Run::start();
}

/// A node of a cluster that serves its addresses.
pub(crate) fn serving_node() -> WithCtdbTools {
    SERVING.with(|run| run.cluster.machines[0].clone()).expect("the node runs")
}

/// Each action is a byte for its kind, a byte for its nodes, and its arguments.
pub(crate) fn run(bytes: &[u8]) {
    let (mut run, mut input) = (SERVING.with(Run::clone), Unstructured(bytes));
    while run.cluster.now < END && run.act(&mut input).is_some() {
        run.advance(STEP);
    }
    run.advance(SECOND / 2);
    run.cluster.check();
    // One node only: a snapshot takes longer than most runs.
    if let Some(machine) = run.cluster.machines[bytes.len() % NODES].take() {
        let now = Instant(run.cluster.now);
        let status = machine.as_ref().status(now);
        let snapshot = machine.into_player().snapshot().expect("every state has a snapshot");
        let restored = Player::restore(&snapshot.state).expect("a snapshot can be restored");
        assert_eq!(restored.machine().as_ref().status(now), status);
    }
}

impl Run {
    fn start() -> Self {
        let mut cluster = TestCluster::new(FuzzedWire::default());
        for node in 0..NODES {
            let host = Host { config: cluster_config(NODES, ADDRESSES), ..Host::default() };
            cluster.add(host.cluster_machine(address(node)), &[]);
            cluster.hosts[node] = host;
        }
        cluster.run(5 * SECOND);
        assert_eq!(cluster.hosts.iter().flat_map(Host::served).count(), usize::from(ADDRESSES));
        let tools = std::array::from_fn(|node| {
            SOCKETS.map(|path| {
                let port = cluster.unix_port(node, path).expect("the wrapper listens there");
                cluster.client(node, port)
            })
        });
        Self { cluster, tools, requests: 0, unanswered: BTreeSet::new(), is_disturbed: false }
    }

    fn act(&mut self, input: &mut Unstructured<'_>) -> Option<()> {
        let (kind, nodes) = (input.byte()? % 14, usize::from(input.byte()?));
        let node = nodes % NODES;
        match kind {
            0 => self.advance(u64::from(input.byte()?) * 10_000),
            1 => self.control_line(node, input.some()?),
            2 => self.cluster.write(input.one_of(&self.tools[node][..2])?, &control(node, input)?),
            3 => self.cluster.write(input.one_of(&self.tools[node])?, input.many()?),
            4 => self.cluster.hang_up(input.one_of(&self.tools[node])?),
            5 => self.cluster.order(node, Order::Stop),
            _ => self.disturb(kind, (node + 1 + nodes / NODES % (NODES - 1)) % NODES, node, input)?,
        }
        Some(())
    }

    fn disturb(&mut self, kind: u8, from: usize, to: usize, input: &mut Unstructured<'_>) -> Option<()> {
        self.is_disturbed = true;
        let cluster = &mut self.cluster;
        match kind {
            6 => {
                // Only a datagram with a checksum gets past the first check.
                let bare = input.many()?.to_vec();
                let mut finished = bare.clone();
                standin_cluster::finish_datagram(&mut finished, &[]);
                for bytes in [bare, finished] {
                    cluster.datagram(to, Datagram { peer: (address(from), PORT).into(), bytes });
                }
            }
            7 => _ = cluster.speak_as(from, to, true, &frame(input.many()?)),
            8 => _ = cluster.speak_as(from, to, input.one_of(&[true, false])?, input.many()?),
            9 => {
                // A new stream that begins with a CTDB packet.
                cluster.cut(from, to);
                cluster.dial_as(from, to, PEER_PORT);
                cluster.speak_as(from, to, true, &control(from, input)?);
            }
            10 => cluster.cut(from, to),
            // Real traffic is changed or repeated, or lost.
            11 => cluster.wire.overwrite(from, to, input.byte()?.into(), input.some()?.into(), true),
            12 => {
                (0..input.byte()? % 64).for_each(|_| cluster.wire.overwrite(from, to, 0, Vec::new(), false));
            }
            _ => {
                let stranger = cluster.client(to, PEER_PORT);
                cluster.write(stranger, input.many()?);
            }
        }
        Some(())
    }

    fn control_line(&mut self, node: usize, line: &[u8]) {
        let Ok(command) = Command::decode(line) else { return };
        assert_eq!(Command::decode(&command.encode()).as_ref(), Ok(&command));
        if let Command::Request(request) = command {
            self.requests += 1;
            self.unanswered.insert(RequestId(self.requests));
            self.cluster.order(node, Order::Request(RequestId(self.requests), request));
        }
    }

    /// Lets time pass, and checks what has happened.
    fn advance(&mut self, micros: u64) {
        self.cluster.run(micros);
        for (id, response) in self.cluster.hosts.iter_mut().flat_map(|host| host.responses.drain(..)) {
            assert!(self.unanswered.remove(&id), "{id:?} was answered twice, or never asked");
            let line = lines::encode(&response);
            assert_eq!(line.iter().position(|byte| *byte == b'\n'), Some(line.len() - 1));
        }
        for &tool in self.tools.iter().flat_map(|tools| &tools[..2]) {
            for packet in self.cluster.told(tool) {
                Pdu::decode(packet).expect("a reply is a valid packet");
            }
            self.cluster.take_told(tool);
        }
        let mut seen = BTreeSet::new();
        for address in self.cluster.hosts.iter().flat_map(Host::served) {
            assert!(seen.insert(address) || self.is_disturbed, "{address} is on two hosts");
        }
    }
}

/// A CTDB control with any destination, opcode and data.
fn control(source: usize, input: &mut Unstructured<'_>) -> Option<Vec<u8>> {
    let (source, destination) = (Pnn(source as u32), Pnn(input.word()?));
    let header = Header { generation: Generation(0), destination, source, reqid: types::RequestId(1) };
    let body = Body::ControlRequest(ControlRequest::new(Opcode(input.word()?), input.some()?));
    let mut bytes = Vec::new();
    Pdu { header, body }.encode(&mut bytes);
    Some(bytes)
}

/// A frame of the stream between nodes.
fn frame(message: &[u8]) -> Vec<u8> {
    [b"STDN", &(message.len() as u32 + 8).to_le_bytes(), message].concat()
}
