//! What this host knows of the past: its stored history, and the daemon's status to compare that with.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_cluster::{Account, AddressStatus, Status, UnixMicros};

use super::hosts::Hosts;
use super::numbered::{self, NumberedMoves};
use crate::command::client::{Client, sockets};
use crate::command::failure::{Failure, Outcome};
use crate::command::read_timeout::read_within;
use crate::runtime::moves_file::{KEPT, Record, read_records};
use crate::state_files::{ctdb_moves, history};

/// A daemon records a move two seconds after it, when its reason is certain.
const RECORDED_WITHIN: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The history on this host.
pub(in crate::command) struct Known {
    pub(super) status: Result<Status, NoDaemon>,
    pub(in crate::command) account: Account,
    pub(super) numbered: NumberedMoves,
    pub(super) hosts: Hosts,
    /// Older events may have been dropped.
    pub(in crate::command) complete_since: Option<UnixMicros>,
    /// Whether a daemon has ever stored a move here.
    pub(super) has_file: bool,
    /// The shared history cannot be read, so the account has only this node's own moves.
    pub(super) is_damaged: bool,
    /// The cluster's addresses, if a daemon answers.
    pub(in crate::command) configured: Option<BTreeSet<IpAddr>>,
}

/// Why there is no status.
pub(super) struct NoDaemon {
    pub(super) summary: String,
    /// Further lines, with the next step.
    pub(super) details: String,
}

impl Known {
    /// Waits briefly for the record of a move that has just happened, to this address or else to any.
    pub(in crate::command) fn read(address: Option<IpAddr>, socket: Option<&Path>) -> Outcome<Self> {
        let start = Instant::now();
        let mut details = String::new();
        let mut client = Client::open_briefly(socket, &mut details);
        let socket = match &client {
            Ok(client) => client.socket.clone(),
            Err(_) => sockets(socket).into_iter().next().unwrap_or_default(),
        };

        loop {
            let status = match &mut client {
                Ok(client) => client.status().map_err(|failure| failure.what),
                Err(failure) => Err(failure.what.clone()),
            };
            let status = status.map_err(|summary| NoDaemon { summary, details: details.clone() });
            let mut known = Self::from_files(&socket, status)?;
            if start.elapsed() < RECORDED_WITHIN && known.lacks_a_move(address) {
                sleep(POLL_INTERVAL);
                continue;
            }

            if let (Ok(client), Ok(cluster)) = (&mut client, &known.status) {
                known.numbered.ask_other_nodes(client, cluster, address);
            }
            return Ok(known);
        }
    }

    fn from_files(socket: &Path, status: Result<Status, NoDaemon>) -> Outcome<Self> {
        let moves_file = ctdb_moves::file_of(socket);
        let history_file = history::file_of(socket);
        let records = read_file(&moves_file, read_records)?;
        let stored = read_file(&history_file, history::read)?;
        let account = stored.shared.account();

        let cluster = status.as_ref().ok();
        Ok(Self {
            hosts: Hosts::new(cluster),
            configured: cluster.map(|cluster| cluster.addresses.iter().map(|now| now.address).collect()),
            complete_since: account.complete_since().max(start_if_shortened(&records, &account)),
            numbered: NumberedMoves::among(records),
            has_file: history_file.exists() || moves_file.exists(),
            is_damaged: stored.is_damaged,
            status,
            account,
        })
    }

    pub(super) fn cluster(&self) -> Option<&Status> {
        self.status.as_ref().ok()
    }

    /// All addresses that have an event.
    pub(super) fn recorded_addresses(&self) -> BTreeSet<IpAddr> {
        self.account.addresses().chain(self.numbered.addresses()).collect()
    }

    /// Whether an address is known to be none of the cluster's any more.
    pub(in crate::command) fn is_removed(&self, address: IpAddr) -> bool {
        self.configured.as_ref().is_some_and(|configured| !configured.contains(&address))
    }

    /// Whether the daemon answers, and knows who serves the addresses.
    pub(in crate::command) fn sees_the_cluster(&self) -> bool {
        self.cluster().is_some_and(Status::knows_holders)
    }

    /// Whether the history ends with the present state of every address.
    pub(in crate::command) fn is_up_to_date(&self) -> bool {
        let Some(cluster) = self.cluster() else { return false };
        cluster.knows_holders()
            && cluster.addresses.iter().all(|now| now.service_outage.is_none() && self.agrees(cluster, now))
    }

    fn lacks_a_move(&self, address: Option<IpAddr>) -> bool {
        let Some(cluster) = self.cluster() else { return false };
        let mut asked =
            cluster.addresses.iter().filter(|now| address.is_none_or(|address| address == now.address));
        cluster.config_file.is_some() && asked.any(|now| now.node.is_some() && !self.agrees(cluster, now))
    }

    /// Whether the last event of an address has left it where it is now.
    fn agrees(&self, cluster: &Status, now: &AddressStatus) -> bool {
        let holder = now.node.and_then(|number| cluster.node(number)).map(|node| node.address);
        match self.account.events_of(now.address).next_back() {
            Some(last) => last.to == holder,
            None => self.complete_since.is_some(),
        }
    }
}

fn read_file<T>(file: &Path, read: fn(&Path) -> io::Result<T>) -> Outcome<T> {
    read_within(file, read)?.map_err(|error| Failure::refused(format!("{}: {error}", file.display())))
}

/// When the history begins, if it begins with lines of a `moves.json` that is long enough to have lost earlier ones.
fn start_if_shortened(records: &[Record], account: &Account) -> Option<UnixMicros> {
    let first_line = records.first()?;
    if records.len() < KEPT {
        return None;
    }
    if numbered::is_numbered(first_line) {
        return numbered::time_of(&first_line.moved);
    }

    let first_event = account.events().first()?;
    first_event.is_local.then_some(first_event.began)
}
