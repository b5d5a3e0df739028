//! What a node knows when it starts, beside its configuration.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::FileError;
use standin_base::time::Duration;
use standin_leases::Plants;

use super::attribution::Attribution;
use super::beacon_types::BeaconRecord;
use super::config::{Config, PORT};
use super::failed_drills::FailedDrill;

/// What a node knows when it starts.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Startup {
    /// This node's own address.
    pub address: IpAddr,
    /// The configuration.
    pub config: Config,
    /// The port of all nodes.
    pub port: u16,
    /// The node starts drained, as after a package upgrade.
    pub drained: bool,
    /// That drain ends by itself after this time.
    pub drained_for: Option<Duration>,
    /// Whether [`Job::StoreDrain`](crate::Job::StoreDrain) has stored a drain.
    pub drain_persists: bool,
    /// What is stored of that drain.
    #[cfg_attr(feature = "serde", serde(default))]
    pub drain_record: DrainRecord,
    /// What [`Job::StorePauseVersion`](crate::Job::StorePauseVersion) has stored, or 0.
    pub pause_version: u64,
    /// The limit that [`Job::StoreGrantLimit`](crate::Job::StoreGrantLimit) has stored; zero if nothing, and
    /// [`Timing::FAILOVER_MAX`](standin_leases::timing::Timing::FAILOVER_MAX) if it cannot be read.
    #[cfg_attr(feature = "serde", serde(default))]
    pub grant_limit: Duration,
    /// The allowance that the same job has stored, or zero.
    #[cfg_attr(feature = "serde", serde(default))]
    pub grant_allowance: Duration,
    /// The last holder of each address, with its number at that time, according to the stored history of moves.
    pub last_holders: BTreeMap<IpAddr, Option<(u32, IpAddr)>>,
    /// The node that has served each address last by the same history, even if an outage has followed.
    #[cfg_attr(feature = "serde", serde(default))]
    pub last_servers: BTreeMap<IpAddr, IpAddr>,
    /// What [`Job::StoreKeptConnections`](crate::Job::StoreKeptConnections) has stored: until when the sockets of each address
    /// may stay, in microseconds since 1970.
    #[cfg_attr(feature = "serde", serde(default))]
    pub kept_connections: BTreeMap<IpAddr, i64>,
    /// What the last daemon has stored by [`Job::StoreServedUntil`](crate::Job::StoreServedUntil), if it has exited in good order:
    /// until when it knew its addresses to be served, in microseconds since 1970.
    #[cfg_attr(feature = "serde", serde(default))]
    pub served_until: Option<i64>,
    /// What [`Job::StoreFailedStarts`](crate::Job::StoreFailedStarts) has stored.
    #[cfg_attr(feature = "serde", serde(default))]
    pub failed_starts: Vec<String>,
    /// What [`Job::StoreFailedDrills`](crate::Job::StoreFailedDrills) has stored.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Vec::is_empty"))]
    pub failed_drills: Vec<FailedDrill>,
    /// Whether a daemon has run [`Job::StoreClusterStarted`](crate::Job::StoreClusterStarted) since the host has booted. None
    /// if the kernel does not identify its boots; then each start of the daemon counts as a boot.
    #[cfg_attr(feature = "serde", serde(default))]
    pub cluster_started: Option<bool>,
    /// The nodes of a new cluster on which `standin apply --no-start` has found no node list. A majority of exactly these may
    /// found it.
    #[cfg_attr(feature = "serde", serde(default))]
    pub founders: Vec<IpAddr>,
    /// A node that serves addresses and cannot attach the packet fence exits, instead of falling back on the guard.
    #[cfg_attr(feature = "serde", serde(default))]
    pub refuses_fence_fallback: bool,
    /// What [`Job::StoreBeaconRecord`](crate::Job::StoreBeaconRecord) has stored, or an empty record. None if the host keeps
    /// no record; then a pair always relies on its beacons.
    #[cfg_attr(feature = "serde", serde(default))]
    pub beacon_record: Option<BeaconRecord>,
    /// What [`Job::StoreLastHeld`](crate::Job::StoreLastHeld) has stored: the addresses that this node of a pair may take
    /// without its partner, although their beacons have never passed.
    #[cfg_attr(feature = "serde", serde(default))]
    pub last_held: BTreeSet<IpAddr>,
    /// The daemon's version, which all nodes show in their status.
    #[cfg_attr(feature = "serde", serde(default))]
    pub version: String,
    /// The content of the file that [`Job::WriteSerial`](crate::Job::WriteSerial) writes.
    pub stored_serial: Result<Vec<u8>, FileError>,
    /// A bug planted in the leases, to test the simulator's checkers.
    pub plants: Plants,
    /// Permits apply although they may mask that bug.
    #[cfg_attr(feature = "serde", serde(default))]
    pub keeps_permits: bool,
}

/// A stored drain. The default is a drain of unknown age that lasts until it is ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct DrainRecord {
    /// When it began, in microseconds since 1970.
    pub since: Option<i64>,
    /// When it ends by itself.
    pub end: Option<DrainEnd>,
    /// Who has ordered it, and why. That belongs in a private file.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub by: Option<Attribution>,
}

/// When a stored drain ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct DrainEnd {
    /// In microseconds since 1970.
    pub unix_micros: i64,
    /// What was left of the drain when this was stored. It bounds the drain of a host that boots with its clock behind.
    pub left: Duration,
}

impl DrainEnd {
    /// The end of a drain that has this much `left` at the time of day `now`.
    #[must_use]
    pub const fn after(now: i64, left: Duration) -> Self {
        Self { unix_micros: now.saturating_add_unsigned(left.0), left }
    }

    /// What is left at the time of day `now`.
    pub(crate) fn left_at(self, now: i64) -> Duration {
        let by_clock = u64::try_from(self.unix_micros.saturating_sub(now)).unwrap_or(0);
        Duration(by_clock).min(self.left)
    }
}

impl Startup {
    /// An ordinary start of the node with this address.
    #[must_use]
    pub fn new(address: IpAddr, config: Config) -> Self {
        let (last_holders, plants) = Default::default();
        let port = config.port.unwrap_or(PORT);
        Self {
            address,
            config,
            port,
            drained: false,
            drained_for: None,
            drain_persists: false,
            drain_record: DrainRecord::default(),
            pause_version: 0,
            grant_limit: Duration::ZERO,
            grant_allowance: Duration::ZERO,
            last_holders,
            last_servers: BTreeMap::new(),
            kept_connections: BTreeMap::new(),
            served_until: None,
            failed_starts: Vec::new(),
            failed_drills: Vec::new(),
            cluster_started: None,
            founders: Vec::new(),
            refuses_fence_fallback: false,
            beacon_record: None,
            last_held: BTreeSet::new(),
            // Not the crate's version: a release would then change every simulated trace.
            version: "unknown".into(),
            stored_serial: Err(FileError::Missing),
            plants,
            keeps_permits: false,
        }
    }
}
