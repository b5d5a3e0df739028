//! A simulated host's stored history of moves.

use standin_cluster::{MoveRecord, MoveStage};

use super::Files;

/// Hosts are copied often, and only short runs read the entries.
const KEPT: usize = 16;

pub(super) fn record(files: &mut Files, moves: Vec<MoveRecord>) {
    for one in moves {
        files.last_servers.extend(one.to_address.or(one.from_address).map(|node| (one.address, node)));
        if one.stage == MoveStage::Provisional {
            files.last_holders.remove(&one.address);
        } else {
            files.last_holders.insert(one.address, one.to.zip(one.to_address));
        }
        files.moves.push(one);
    }
    files.moves.drain(..files.moves.len().saturating_sub(KEPT));
}
