//! A key-value store on TiKV's `raft` crate, with its log on the simulated disk.
//!
//! `cargo test` runs seeds, and checks that each of three planted mistakes is found. To watch one:
//!
//! ```sh
//! cargo run -- sim --seeds 100 --plant stale-read
//! ```

mod client;
mod log;
mod message;
mod server;
mod votes;

use std::process::ExitCode;
use std::time::Duration;

use standin_sim::check::Checker;
use standin_sim::cli::{self, Protocol};
use standin_sim::peer::{DenseKit, DiskJob, FileError, Host, HostId, Peer, PeerMachine};

use crate::client::Client;
use crate::message::Message;
use crate::server::Server;

/// A follower acknowledges entries, and a leader counts its own, before they are on disk.
const REPLY_BEFORE_FSYNC: &str = "reply-before-fsync";
/// A leader answers reads from its own state, without asking a majority whether it still leads.
const STALE_READ: &str = "stale-read";
/// A server stores its term, but not for whom it has voted in it.
const VOTE_NOT_STORED: &str = "vote-not-stored";

/// One process.
enum Store {
    /// It is reading its log.
    Recovering,
    Server(Box<Server>),
    Client(Client),
}

#[derive(Clone, Debug)]
enum Timer {
    Tick,
    NextRequest,
    /// The request with this ID has had its time.
    Timeout(u64),
}

/// The simulator aims some of its faults at the moments just after these.
#[derive(Clone, Debug)]
#[expect(dead_code, reason = "the trace prints the fields")]
enum Event {
    Recovered { entries: u64 },
    Voted { term: u64, candidate: HostId },
}

fn leader_terms(peers: &[(HostId, &Store)]) -> Vec<u64> {
    peers.iter().filter_map(|(_, peer)| peer.leader_term()).collect()
}

impl Store {
    fn leader_term(&self) -> Option<u64> {
        if let Self::Server(server) = self { server.leader_term() } else { None }
    }
}

impl Peer for Store {
    type Timer = Timer;
    type Event = Event;

    const NAME: &str = "raft";
    const SERVERS: &[u32] = &[3, 3, 3, 5];
    const CLIENTS: u32 = 3;
    const ORDERED: bool = true;
    const SETTLES_WITHIN: Duration = Duration::from_secs(10);
    const PLANTS: &[(&str, u64)] = &[(REPLY_BEFORE_FSYNC, 100), (STALE_READ, 50), (VOTE_NOT_STORED, 300)];

    fn start(host: &mut Host<Self>) -> Self {
        if host.is_client() {
            return Self::Client(Client::start(host));
        }
        log::read(host);
        Self::Recovering
    }

    fn datagram(&mut self, from: Option<HostId>, bytes: &[u8], host: &mut Host<Self>) {
        let Some((from, message)) = from.zip(Message::decode(bytes)) else { return };
        match self {
            Self::Recovering => {}
            Self::Server(server) => server.receive(from, message, host),
            Self::Client(client) => client.receive(&message, host),
        }
    }

    fn timer(&mut self, timer: Timer, host: &mut Host<Self>) {
        match self {
            Self::Recovering => {}
            Self::Server(server) => server.tick(host),
            Self::Client(client) => client.timer(&timer, host),
        }
    }

    fn disk(&mut self, job: DiskJob, result: Result<Vec<u8>, FileError>, host: &mut Host<Self>) {
        match (job, result, &mut *self) {
            (DiskJob::Read(_), Ok(bytes), _) => log::repair(&bytes, host),
            (DiskJob::Read(_), Err(FileError::Missing), _) => log::repair(&[], host),
            // After a failed write, nothing is known about the file.
            (_, Err(_), _) => host.exit(1),
            (DiskJob::Replace(_, bytes), ..) => *self = Self::Server(Server::start(&bytes, host).into()),
            (DiskJob::Sync(_), _, Self::Server(server)) => server.synced(host),
            _ => {}
        }
    }

    fn always(peers: &[(HostId, &Self)]) -> Result<(), String> {
        let terms = leader_terms(peers);
        let shared = terms.iter().enumerate().find(|(at, term)| terms[..*at].contains(term));
        shared.map_or(Ok(()), |(_, term)| Err(format!("term {term} has two leaders")))
    }

    fn checkers() -> Vec<Box<dyn Checker<PeerMachine<Self>>>> {
        vec![Box::<votes::OneVotePerTerm>::default()]
    }

    fn in_the_end(peers: &[(HostId, &Self)]) -> Result<(), String> {
        match leader_terms(peers).len() {
            1 => Ok(()),
            count => Err(format!("there are {count} leaders")),
        }
    }

    fn leads(&self) -> bool {
        self.leader_term().is_some()
    }

    fn describe(bytes: &[u8]) -> String {
        Message::decode(bytes).map_or_else(|| "garbage".to_owned(), |message| format!("{message:?}"))
    }
}

fn main() -> ExitCode {
    cli::main("cargo run --", &[Protocol::of::<DenseKit<Store>>()])
}

#[cfg(test)]
mod tests {
    use standin_sim::plan::Overrides;
    use standin_sim::test;

    use super::*;

    #[test]
    fn the_store_is_linearizable_and_repeatable() {
        test::seeds_with::<DenseKit<Store>>(1..=200, &Overrides { strict: true, ..Overrides::default() });
    }

    #[test]
    fn each_mistake_is_found() {
        test::plants::<DenseKit<Store>>();
    }

    #[test]
    fn a_deposed_leader_answers_no_read() {
        test::scenario::<DenseKit<Store>>(include_str!("../stale_read.scn"), 1..=100);
    }
}
