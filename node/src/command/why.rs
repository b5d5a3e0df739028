//! `standin why`: which node had an address when, why it moved, and how long it was down.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::state_files::ctdb_moves::{self, Move};
use serde_json::{Value, json};
use standin_cluster::{MoveStage, Status, summarise};

use super::client::{Client, sockets};
use super::failure::{Failure, Outcome, well_if};
use super::read_timeout::read_within;
use super::{nodes, services, table, terminal};
use crate::os::instance;
use crate::runtime::moves_file::{KEPT, Record, read_records, settled};

/// Moves that are shown.
const SHOWN: usize = 100;
/// A daemon records a move two seconds after it, when its reason is certain.
const RECORDED_WITHIN: Duration = Duration::from_secs(3);

/// What this host knows of moves.
struct Known {
    client: Outcome<Client>,
    cluster: Outcome<Status>,
    /// The lines that follow the failure if no daemon answers.
    details: String,
    file: PathBuf,
    records: BTreeMap<IpAddr, Vec<Record>>,
}

/// What this node's daemon has written down, also while it does not run: of one address, or else of all.
pub(crate) fn why(address: Option<IpAddr>, socket: Option<&Path>, as_json: bool) -> Outcome {
    let address = address.map(|address| address.to_canonical());
    let mut known = Known::read(address, socket)?;
    match address {
        Some(address) => of_one(&mut known, address, as_json),
        None => of_all(&mut known, as_json),
    }
}

impl Known {
    /// Waits briefly for the record of a move that has just happened.
    fn read(address: Option<IpAddr>, socket: Option<&Path>) -> Outcome<Self> {
        let mut details = String::new();
        let (mut client, start) = (Client::open_briefly(socket, &mut details), Instant::now());
        let sockets = client.as_ref().map_or_else(|_| sockets(socket), |client| vec![client.socket.clone()]);
        let file = sockets.first().map(|socket| ctdb_moves::file_of(socket)).unwrap_or_default();
        loop {
            let cluster =
                client.as_mut().map_err(|failure| Failure::no_daemon(&failure.what)).and_then(Client::status);
            let all = read_within(&file, read_records)?
                .map_err(|error| Failure::refused(format!("{}: {error}", file.display())))?;
            let is_whole = all.len() < KEPT;
            let mut records: BTreeMap<_, Vec<_>> = BTreeMap::new();
            all.into_iter().for_each(|one| records.entry(one.moved.address).or_default().push(one));
            let is_behind = |now: &Status| {
                let asked =
                    now.addresses.iter().filter(|one| address.is_none_or(|address| address == one.address));
                let mut holders = asked.filter_map(|one| Some((one.address, now.node(one.node?)?.address)));
                now.config_file.is_some()
                    && holders.any(|(address, holder)| {
                        match records.get(&address).and_then(|all| all.last()) {
                            Some(last) => last.to_address != Some(holder),
                            None => is_whole,
                        }
                    })
            };
            if start.elapsed() >= RECORDED_WITHIN || !cluster.as_ref().is_ok_and(is_behind) {
                return Ok(Self { client, cluster, details, file, records });
            }
            sleep(Duration::from_millis(100));
        }
    }

    fn cluster(&self) -> Option<&Status> {
        self.cluster.as_ref().ok()
    }

    /// The last moves of an address, oldest first.
    fn take_moves(&mut self, address: IpAddr) -> Vec<Record> {
        let mut all = settled(self.records.remove(&address).into_iter().flatten());
        if let (Ok(client), Ok(cluster)) = (&mut self.client, &self.cluster) {
            all.iter_mut().for_each(|one| renumber(one, cluster));
            client
                .moves_known_elsewhere(cluster, address)
                .into_iter()
                .for_each(|one| complete(&mut all, one));
        }
        all.split_off(all.len().saturating_sub(SHOWN))
    }

    fn print_missing_daemon(&self) {
        if let Err(failure) = &self.cluster {
            let failure = &failure.what;
            table::sentence(format_args!("No daemon answers here ({failure}); showing the moves on disk."));
        }
    }

    fn print_missing_file(&self) {
        if !self.file.exists() && self.cluster().is_none_or(|now| now.majority.is_none()) {
            table::say("There is no record of moves on this host: ctdbd keeps none.");
        }
    }
}

fn of_one(known: &mut Known, address: IpAddr, as_json: bool) -> Outcome {
    let moves = known.take_moves(address);
    let cluster = known.cluster();
    let now = cluster.and_then(|now| now.address(address));
    if now.is_none() && moves.is_empty() {
        return Err(Failure::refused(match cluster {
            Some(_) => format!("{address} is not an address of this cluster"),
            None => {
                format!("no daemon answers here, and {} has no record of {address}", known.file.display())
            }
        }));
    }
    let node = now.and_then(|now| now.node);
    if as_json {
        table::print_json(to_json(cluster, address, &moves));
    } else {
        known.print_missing_daemon();
        if cluster.is_some() && now.is_none() {
            table::sentence(format_args!("{address} is no longer an address of this cluster."));
        }
        print(address, cluster, node, &moves);
        known.print_missing_file();
    }
    Ok(well_if(now.is_none() || node.is_some()))
}

fn of_all(known: &mut Known, as_json: bool) -> Outcome {
    let addresses: Vec<_> = match &known.cluster {
        Ok(now) => now.addresses.iter().map(|one| one.address).collect(),
        Err(failure) if known.records.is_empty() => {
            return Err(Failure::no_daemon(format_args!("{}{}", failure.what, known.details)));
        }
        Err(_) => known.records.keys().copied().collect(),
    };
    let moves: Vec<_> = addresses.iter().map(|address| known.take_moves(*address)).collect();
    let cluster = known.cluster();
    if as_json {
        let all = addresses.iter().zip(&moves).map(|(address, moves)| to_json(cluster, *address, moves));
        table::print_json(json!({ "addresses": Value::from_iter(all) }));
    } else {
        known.print_missing_daemon();
        if let [only] = addresses[..] {
            print(only, cluster, cluster.and_then(|now| now.holder(only)), &moves[0]);
        } else {
            print_all(cluster, &moves.concat());
        }
        known.print_missing_file();
    }
    Ok(well_if(cluster.is_none_or(|now| now.unserved().next().is_none())))
}

fn to_json(cluster: Option<&Status>, address: IpAddr, moves: &[Record]) -> Value {
    let none = Status::default();
    let (known, now) = (cluster.unwrap_or(&none), cluster.and_then(|now| now.address(address)));
    // The number of a node that has left may be another's now.
    let is_member =
        |host: Option<IpAddr>| host.is_none_or(|host| known.nodes.iter().any(|node| node.address == host));
    let named = |one: &Record| {
        let ends = [("from", one.from_address), ("to", one.to_address)];
        let fields: Vec<_> =
            ends.iter().filter(|(_, host)| is_member(*host)).map(|(field, _)| *field).collect();
        nodes::with_names(known, &fields, one.to_json(instance::operator()))
    };
    let moves: Vec<_> = moves.iter().map(named).collect();
    let object = json!({ "address": address, "node": now.and_then(|now| now.node), "moves": moves });
    let mut object = nodes::with_names(known, &["node"], object);
    if let Some(claim) = now.and_then(|now| now.claim.as_ref()) {
        object["claim"] = json!(claim);
    }
    if let Some(outage) = now.and_then(|now| now.service_outage.as_ref()) {
        object["service_outage"] = json!(outage);
    }
    object
}

/// Gives the hosts of a record the numbers that they have now.
fn renumber(one: &mut Record, cluster: &Status) {
    let number = |host| cluster.nodes.iter().find(|node| Some(node.address) == host).map(|node| node.number);
    one.moved.from = number(one.from_address).or(one.moved.from);
    one.moved.to = number(one.to_address).or(one.moved.to);
}

/// Clocks of hosts differ, and a node hears of a move later than the one that the address leaves.
const SAME_MOVE: Duration = Duration::from_secs(3);

/// Merges a move that another node has recorded: it knows best why it released an address, and it alone knows of a
/// repair.
fn complete(all: &mut Vec<Record>, one: Move) {
    let time = |one: &Move| humantime::parse_rfc3339(&one.time).ok();
    let Some(at) = time(&one) else { return };
    let apart = |other: &Move| match time(other)?.duration_since(at) {
        Ok(later) => Some(later),
        Err(earlier) => Some(earlier.duration()),
    };
    let is_same = |other: &&mut Move| {
        (other.from, other.to) == (one.from, one.to) && apart(other).is_some_and(|apart| apart < SAME_MOVE)
    };
    if one.from == one.to {
        let place = all.iter().take_while(|other| time(&other.moved) <= Some(at)).count();
        all.insert(place, one.into());
    } else if let Some(known) = all.iter_mut().map(|known| &mut known.moved).find(is_same) {
        known.why = one.why;
    }
}

/// A node of a record. One that has left the cluster is named by its address alone: another may have its number.
fn name(cluster: Option<&Status>, node: Option<u32>, host: Option<IpAddr>) -> String {
    let is_member =
        |cluster: &&Status| host.is_none_or(|host| cluster.nodes.iter().any(|node| node.address == host));
    match (node, cluster.filter(is_member), host) {
        (None, ..) => "none".to_owned(),
        (Some(node), Some(cluster), _) => nodes::name(cluster, node),
        (Some(_), None, Some(host)) => host.to_string(),
        (Some(node), None, None) => node.to_string(),
    }
}

fn downtime(one: &Record) -> String {
    match one.down_seconds {
        None => "-".to_owned(),
        Some(seconds) if seconds < 0.1 => "< 0.1 s".to_owned(),
        Some(seconds) => format!("{}{seconds:.1} s", if one.at_most { "<= " } else { "" }),
    }
}

fn print(address: IpAddr, cluster: Option<&Status>, node: Option<u32>, moves: &[Record]) {
    match (cluster, node) {
        (_, Some(_)) => {
            let reservation = cluster.map(|now| services::reservation(now, address)).unwrap_or_default();
            table::sentence(format_args!(
                "{address} is served by node {}{reservation}.",
                name(cluster, node, None)
            ));
        }
        (Some(cluster), None) if cluster.address(address).is_some() && !cluster.knows_holders() => {
            table::sentence(format_args!(
                "This node has no {}: it does not serve {address}, and cannot know who does.",
                crate::report::verdict::lacking(cluster)
            ));
        }
        (Some(cluster), None) if cluster.address(address).is_some() => {
            table::sentence(format_args!("{address} is NOT SERVED."));
        }
        (_, None) => {}
    }
    if let Some(note) = cluster.and_then(|cluster| super::claims::note(cluster, cluster.address(address)?)) {
        table::sentence(format_args!("At the provider: {note}."));
    }
    if moves.is_empty() {
        return;
    }
    table::say("");
    let causes: Vec<_> = moves.iter().map(|one| one.moved.why.describe(instance::operator())).collect();
    let rows = moves.iter().zip(&causes).map(|(one, why)| {
        let (from, to) = ends(cluster, one);
        ([table::moment(&one.moved.time), from, to, downtime(one)], why.as_str())
    });
    if terminal::is_terminal() {
        table::print_with_causes(["TIME (UTC)", "FROM NODE", "TO NODE", "DOWNTIME"], rows);
    } else {
        let rows = rows.map(|([time, from, to, down], why)| [time, from, to, down, why.to_owned()]);
        table::print(["TIME (UTC)", "FROM NODE", "TO NODE", "DOWNTIME", "WHY"], rows);
    }
}

/// The names of the node that an address has left, and of the one that has got it.
fn ends(cluster: Option<&Status>, one: &Record) -> (String, String) {
    let is_known = one.stage != MoveStage::Provisional;
    let to = if is_known { name(cluster, one.moved.to, one.to_address) } else { "unknown".to_owned() };
    (name(cluster, one.moved.from, one.from_address), to)
}

/// The last moves of all addresses. Those that have moved together share an entry.
fn print_all(cluster: Option<&Status>, moves: &[Record]) {
    let mut groups: BTreeMap<_, Vec<&Record>> = BTreeMap::new();
    for one in moves {
        groups
            .entry((table::moment(&one.moved.time), ends(cluster, one), &one.moved.why))
            .or_default()
            .push(one);
    }
    let mut groups: Vec<_> = groups.into_iter().collect();
    groups.sort_by_key(|(_, all)| &all[0].moved.time);
    if groups.is_empty() {
        table::say("No move has been recorded.");
    }
    for ((time, (from, to), why), all) in &groups[groups.len().saturating_sub(SHOWN)..] {
        let why = why.describe(instance::operator());
        let addresses = summarise(all.iter().map(|one| one.moved.address)).unwrap_or_default();
        let longest = all.iter().max_by_key(|one| one.down_seconds.map(|seconds| (seconds * 1e3) as u64));
        let down = longest
            .filter(|one| one.down_seconds.is_some())
            .map(|one| format!("; down for {}", downtime(one)));
        let down = down.unwrap_or_default();
        let what = format!("{time} UTC  {addresses} from {from} to {to}");
        if terminal::is_terminal() {
            table::item(what);
            table::cause(&format!("{why}{down}"));
        } else {
            table::item(format_args!("{what}: {why}{down}"));
        }
    }
    if let Some(unserved) =
        cluster.filter(|now| now.knows_holders()).and_then(|now| summarise(now.unserved()))
    {
        table::item(format_args!("NOT SERVED now: {unserved}."));
    }
}

#[cfg(test)]
mod tests {
    use standin_cluster::{Cause, NodeStatus};

    use super::*;

    fn record(why: &str, stage: MoveStage) -> Record {
        let (time, address) = (String::new(), [192, 0, 2, 1].into());
        Record {
            stage,
            ..Move { time, address, from: Some(0), to: Some(1), why: Cause::of_stored(why, None) }.into()
        }
    }

    #[test]
    fn a_provisional_record_is_shown_until_it_is_settled() {
        use MoveStage::{Final, Provisional, Resolved, Withdrawn};
        let stages = [Final, Provisional, Withdrawn, Provisional, Resolved, Provisional, Final, Provisional];
        let records = stages.into_iter().enumerate().map(|(at, stage)| record(&at.to_string(), stage));
        let shown: Vec<_> = settled(records).into_iter().map(|one| one.moved.why).collect();
        assert_eq!(shown, ["0", "4", "5", "6", "7"].map(|why| Cause::of_stored(why, None)));
    }

    #[test]
    fn a_record_names_the_same_hosts_after_nodes_are_renumbered() {
        let [left, stayed] = [1, 2].map(|host| Some(IpAddr::from([10, 0, 0, host])));
        let mut cluster = Status::default();
        cluster.nodes.push(NodeStatus::new(0, stayed.unwrap()));
        let mut one = Record { from_address: left, to_address: stayed, ..record("", MoveStage::Final) };
        renumber(&mut one, &cluster);
        assert_eq!(name(Some(&cluster), one.moved.from, left), "10.0.0.1");
        assert_eq!(name(Some(&cluster), one.moved.to, stayed), "0 (10.0.0.2)");
    }
}
