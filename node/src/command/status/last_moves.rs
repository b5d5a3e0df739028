//! The last move of each address, for `standin status` and `standin watch`.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use standin_cluster::{AddressStatus, Cause, MoveStage, Status, rounded_up};

use crate::command::read_timeout::hangs;
use crate::command::{table, terminal};
use crate::config::words::joined;
use crate::os::instance;
use crate::report::json::MoveJson;
use crate::runtime::moves_file::{Record, read_records, settled};
use crate::state_files::ctdb_moves;

/// How long a status waits for the stored history. It is printed without that if the disk hangs.
const HISTORY_TIMEOUT: Duration = Duration::from_millis(300);

/// A move or an outage.
#[derive(PartialEq, Eq)]
pub(in crate::command) struct ShownMove {
    time: String,
    /// This node has not seen the move, and only knows that it was before that time.
    before: bool,
    from_address: Option<IpAddr>,
    to_address: Option<IpAddr>,
    why: Cause,
}

impl ShownMove {
    /// The last move that the running daemon has seen.
    pub(in crate::command) fn of(address: &AddressStatus) -> Option<Self> {
        let last = address.last_move.as_ref()?;
        let time = table::timestamp_of(last.unix_micros);
        Some(Self {
            time,
            before: last.before,
            from_address: last.from,
            to_address: last.to,
            why: last.why.clone(),
        })
    }

    /// `from web1 to web2: REASON`.
    pub(in crate::command) fn describe(&self, status: &Status) -> String {
        format!("{}: {}", self.ends(status), self.why.describe(instance::operator()))
    }

    pub(in crate::command) fn to_json(&self) -> MoveJson {
        MoveJson {
            time: self.time.clone(),
            or_before: self.before,
            from_address: self.from_address,
            to_address: self.to_address,
            why: self.why.describe(instance::operator()),
        }
    }

    fn ends(&self, status: &Status) -> String {
        let name = |host: Option<IpAddr>| {
            let Some(host) = host else { return "no node".to_owned() };
            let node = status.nodes.iter().find(|node| node.address == host);
            node.and_then(|node| node.host_name).map_or_else(|| host.to_string(), String::from)
        };
        let from = name(self.from_address);
        let to = name(self.to_address);
        if from == to { format!("an outage on {to}") } else { format!("from {from} to {to}") }
    }
}

/// The last move of each address that has moved. Those from before the daemon's start come from its stored history.
pub(super) fn find(status: &Status, socket: &Path) -> BTreeMap<IpAddr, ShownMove> {
    let mut all: BTreeMap<_, _> =
        status.addresses.iter().filter_map(|one| Some((one.address, ShownMove::of(one)?))).collect();
    let file = ctdb_moves::file_of(socket);
    if status.config_file.is_none() || all.len() == status.addresses.len() || hangs(&file, HISTORY_TIMEOUT) {
        return all;
    }
    let mut stored: BTreeMap<_, Vec<Record>> = BTreeMap::new();
    for one in read_records(&file).unwrap_or_default() {
        stored.entry(one.moved.address).or_default().push(one);
    }
    for (address, records) in stored.into_iter().filter(|(address, _)| status.address(*address).is_some()) {
        let mut records = settled(records.into_iter());
        records.retain(|one| one.stage == MoveStage::Final);
        // The first placement is no move.
        if records.iter().any(|one| one.from_address.is_some())
            && let Some(Record { moved, from_address, to_address, at_most, .. }) = records.pop()
        {
            all.entry(address).or_insert(ShownMove {
                time: moved.time,
                before: moved.why.is_unobserved() && from_address.is_some() && !at_most,
                from_address,
                to_address,
                why: moved.why,
            });
        }
    }
    all
}

/// Whether the failure of a service that has caused a move is still among the problems.
fn is_shown_as_problem(status: &Status, cause: &Cause) -> bool {
    status.addresses.iter().flat_map(|address| &address.services).any(|service| cause.is_failure_of(service))
}

/// Prints them, oldest first. Addresses that moved together share an entry. Returns whether there were any.
pub(super) fn print(status: &Status, moves: &BTreeMap<IpAddr, ShownMove>) -> bool {
    let mut groups: BTreeMap<_, Vec<IpAddr>> = BTreeMap::new();
    for (address, one) in moves {
        // A move is recorded two seconds after it. Until then the one before would contradict the table.
        let holder = status.address(*address).and_then(|it| status.node(it.node?)).map(|node| node.address);
        if status.knows_holders() && holder != one.to_address {
            continue;
        }
        let why = one.why.describe(instance::operator());
        let group = (table::moment(&one.time), one.before, one.ends(status), why, &one.why);
        groups.entry(group).or_default().push(*address);
    }
    for ((time, before, ends, why, cause), addresses) in &groups {
        let seconds = || humantime::parse_rfc3339_weak(time).ok()?.elapsed().ok()?.as_secs().try_into().ok();
        let when = match seconds() {
            _ if *before => format!("before {time} UTC"),
            Some(seconds) => format!("{time} UTC ({} ago)", rounded_up(seconds)),
            None => format!("{time} UTC"),
        };
        let what = format!("Last move of {}: {when}, {ends}", joined(addresses, ", "));
        if terminal::is_terminal() {
            table::item(format_args!("{what}."));
            table::cause(if is_shown_as_problem(status, cause) { "" } else { why });
        } else {
            table::item(format_args!("{what}: {why}."));
        }
    }
    !groups.is_empty()
}
