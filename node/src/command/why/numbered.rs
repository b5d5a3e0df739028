//! Moves that give nodes only by their numbers: those of CTDB mode, and of 0.3.0 and earlier. The shared history has
//! none of them.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, UNIX_EPOCH};

use standin_cluster::{Cause, Status, UnixMicros};

use crate::command::client::Client;
use crate::runtime::moves_file::{Move, Record};

/// Clocks of hosts differ, and a node hears of a move later than the one that the address leaves.
const SAME_MOVE: Duration = Duration::from_secs(3);

/// The moves of each address, oldest first.
#[derive(Default)]
pub(super) struct NumberedMoves(BTreeMap<IpAddr, Vec<Move>>);

/// What moves have in common if their addresses have moved together.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Together<'a> {
    second: Option<i64>,
    from: Option<u32>,
    to: Option<u32>,
    why: &'a Cause,
}

impl NumberedMoves {
    pub(super) fn among(records: Vec<Record>) -> Self {
        let mut all = Self::default();
        for record in records.into_iter().filter(is_numbered) {
            all.0.entry(record.moved.address).or_default().push(record.moved);
        }
        all
    }

    /// Adds what only other nodes know of this address, or else of all.
    pub(super) fn ask_other_nodes(&mut self, client: &mut Client, cluster: &Status, asked: Option<IpAddr>) {
        let addresses = cluster.addresses.iter().map(|now| now.address);
        for address in addresses.filter(|address| asked.is_none_or(|asked| asked == *address)) {
            for moved in client.moves_known_elsewhere(cluster, address) {
                merge(self.0.entry(address).or_default(), moved);
            }
        }
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.0.keys().copied()
    }

    pub(super) fn of(&self, address: IpAddr) -> &[Move] {
        self.0.get(&address).map_or_default(Vec::as_slice)
    }

    /// All moves, in groups of addresses that have moved together. No group is empty.
    pub(super) fn groups(&self) -> impl Iterator<Item = Vec<&Move>> {
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for moved in self.0.values().flatten() {
            let second = time_of(moved).map(|time| time.0 / 1_000_000);
            let key = Together { second, from: moved.from, to: moved.to, why: &moved.why };
            groups.entry(key).or_default().push(moved);
        }
        groups.into_values()
    }
}

pub(super) const fn is_numbered(record: &Record) -> bool {
    (record.moved.from.is_some() && record.from_address.is_none())
        || (record.moved.to.is_some() && record.to_address.is_none())
}

pub(super) fn time_of(moved: &Move) -> Option<UnixMicros> {
    let elapsed = humantime::parse_rfc3339(&moved.time).ok()?.duration_since(UNIX_EPOCH).ok()?;
    elapsed.as_micros().try_into().ok().map(UnixMicros)
}

/// Merges a move that another node has recorded: it knows best why it released an address, and it alone knows of a
/// repair.
fn merge(all: &mut Vec<Move>, moved: Move) {
    let Some(time) = time_of(&moved) else { return };
    if moved.from == moved.to {
        let place = all.iter().take_while(|known| time_of(known) <= Some(time)).count();
        all.insert(place, moved);
        return;
    }

    let same = all.iter_mut().find(|known| {
        let apart = time_of(known).map(|other| Duration::from_micros(other.0.abs_diff(time.0)));
        known.from == moved.from && known.to == moved.to && apart.is_some_and(|apart| apart < SAME_MOVE)
    });
    if let Some(known) = same {
        known.why = moved.why;
    }
}
