//! What a simulated host keeps on its disk in typed form.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use standin_cluster::{BeaconRecord, Config, MoveRecord, StoredHistory, UnixMicros};
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

/// The files of a host, apart from the node list.
#[derive(Clone, Debug, Default)]
pub(crate) struct Files {
    /// `standin.toml`.
    pub(crate) config: Arc<Config>,
    /// The host whose disk this is a copy of, and whose node address it has.
    pub(crate) copied_from: Option<HostId>,
    /// It has a syntax error.
    pub(crate) broken: bool,
    /// The marker that makes a daemon start drained.
    pub(crate) drained: bool,
    /// The mark of a persistent drain was removed by hand.
    pub(crate) drain_removed: bool,
    /// The node list in the host's backup.
    pub(crate) saved_list: Option<Vec<u8>>,
    /// How often the stored node list was deleted or replaced by hand.
    pub(crate) list_replacements: u32,
    /// The stored node list was cut short.
    pub(crate) list_was_cut: bool,

    /// The last serial that a daemon has begun to store.
    pub(crate) serial_written: Option<String>,
    /// Where each address went last, according to the history of moves.
    pub(super) last_holders: BTreeMap<IpAddr, Option<(u32, IpAddr)>>,
    pub(super) last_servers: BTreeMap<IpAddr, IpAddr>,
    /// The sockets that the last daemon has left, until the next one has read that.
    pub(super) kept_connections: BTreeMap<IpAddr, i64>,
    pub(super) failed_starts: Vec<String>,
    pub(crate) beacon_record: BeaconRecord,
    pub(crate) last_held: BTreeSet<IpAddr>,
    /// What the last daemon that exited in good order has stored.
    pub(super) served_until: Option<i64>,
    /// The last entries of the history of moves.
    pub(crate) moves: Vec<MoveRecord>,
    /// `history.json`.
    pub(crate) history: Arc<StoredHistory>,
    /// When a daemon has last noted that it had a lease.
    pub(super) observed_until: Option<UnixMicros>,
    /// The host and the boot in which a daemon has seen the end of the cluster's start-up.
    pub(super) started_in: Option<(HostId, u32)>,
    /// When a daemon that has started without its addresses' network looks for it again.
    pub(super) next_search: Option<Moment>,
    /// The interface that the last daemon chose at its start had been renamed.
    pub(super) starts_renamed: bool,
}
