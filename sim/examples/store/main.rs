//! A small replicated key-value store, tested for linearizability and liveness.
//!
//! ```sh
//! cargo run --release --example store -- sim --seeds 200
//! cargo run --release --example store -- sim --seeds 200 --plant ack-before-fsync
//! ```

mod client;
mod log;
mod message;
mod server;

use std::convert::Infallible;
use std::process::ExitCode;
use std::time::Duration;

use standin_sim::cli::{self, Protocol};
use standin_sim::peer::{DenseKit, DiskJob, Family, FileError, Host, HostId, Peer};

use self::client::Client;
use self::message::Message;
use self::server::Server;

/// What runs on a host.
enum Store {
    Server(Box<Server>),
    Client(Client),
}

#[derive(Clone, Copy, Debug)]
enum Timer {
    Tick,
    NextRequest,
    Timeout(u64),
}

#[derive(Clone, Copy, Debug)]
#[expect(dead_code, reason = "the fields are for the trace")]
enum Event {
    Recovered { epoch: u64, sequence: u64 },
    Campaigns { epoch: u64 },
    Elected { epoch: u64 },
}

fn leader_epochs(peers: &[(HostId, &Store)]) -> Vec<u64> {
    peers.iter().filter_map(|(_, peer)| peer.leader_epoch()).collect()
}

impl Store {
    fn leader_epoch(&self) -> Option<u64> {
        if let Self::Server(server) = self { server.leader_epoch() } else { None }
    }
}

impl Peer for Store {
    type Timer = Timer;
    type Event = Event;

    const NAME: &str = "store";
    const SERVERS: &[u32] = &[3, 3, 3, 5];
    const CLIENTS: u32 = 3;
    const ORDERED: bool = true;
    const SETTLES_WITHIN: Duration = Duration::from_secs(10);
    const RECOVERS_WITHIN: Option<Duration> = Some(Duration::from_secs(10));
    const SETTINGS: &[(&str, &[&str])] = &[("election-timeout-ms", &["400", "800"])];
    const FAULTS: &[Family<Infallible>] =
        &[Family::DISK_FAIL_READS, Family::DISK_FAIL_WRITES, Family::DISK_STALL];
    const PLANTS: &[(&str, u64)] = &[("ack-before-fsync", 200), ("stale-read", 200), ("waits-for-all", 20)];
    const SOMETIMES: &[&str] = &["a torn record is cut off", "a new leader adopts another server's state"];

    fn start(host: &mut Host<Self>) -> Self {
        if host.is_client() {
            Self::Client(Client::start(host))
        } else {
            Self::Server(Server::start(host).into())
        }
    }

    fn datagram(&mut self, from: Option<HostId>, bytes: &[u8], host: &mut Host<Self>) {
        let Some((from, message)) = from.zip(Message::decode(bytes)) else { return };
        match self {
            Self::Server(server) => server.receive(from, message, host),
            Self::Client(client) => client.receive(message, host),
        }
    }

    fn timer(&mut self, timer: Timer, host: &mut Host<Self>) {
        match self {
            Self::Server(server) => server.tick(host),
            Self::Client(client) => client.timer(timer, host),
        }
    }

    fn disk(&mut self, job: DiskJob, result: Result<Vec<u8>, FileError>, host: &mut Host<Self>) {
        if let Self::Server(server) = self {
            server.disk(&job, result, host);
        }
    }

    fn always(peers: &[(HostId, &Self)]) -> Result<(), String> {
        let epochs = leader_epochs(peers);
        let shared = epochs.iter().enumerate().find(|(place, epoch)| epochs[..*place].contains(epoch));
        shared.map_or(Ok(()), |(_, epoch)| Err(format!("epoch {epoch} has two leaders")))
    }

    fn in_the_end(peers: &[(HostId, &Self)]) -> Result<(), String> {
        match leader_epochs(peers).len() {
            1 => Ok(()),
            count => Err(format!("there are {count} leaders")),
        }
    }

    fn with_majority(peers: &[(HostId, &Self)]) -> Result<(), String> {
        Self::in_the_end(peers)
    }

    fn leads(&self) -> bool {
        self.leader_epoch().is_some()
    }

    fn state(&self) -> String {
        match self {
            Self::Server(server) => format!("{server:#?}"),
            Self::Client(client) => format!("{client:#?}"),
        }
    }

    fn describe(bytes: &[u8]) -> String {
        Message::decode(bytes).map_or_else(|| "garbage".to_owned(), |message| format!("{message:?}"))
    }
}

fn main() -> ExitCode {
    cli::main("cargo run --release --example store --", &[Protocol::of::<DenseKit<Store>>()])
}

#[test]
fn the_store_is_linearizable_and_live() {
    standin_sim::test::seeds::<DenseKit<Store>>(1..=4);
}

#[test]
#[ignore = "slow: simulates for half a minute in a debug build"]
fn slow_every_planted_bug_of_the_store_is_found() {
    standin_sim::test::plants::<DenseKit<Store>>();
}
