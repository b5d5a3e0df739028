//! Names that earlier releases had. Each module here is re-exported by the place where its names stood.
#![allow(missing_docs, reason = "each item is documented under its present name")]

#[cfg(feature = "tokio")]
pub(crate) mod cluster_file;
#[cfg(feature = "tokio")]
pub(crate) mod ctdb_tools;
#[cfg(feature = "tokio")]
pub(crate) mod host_ops;
#[cfg(feature = "tokio")]
mod log_events;

// Only a handle: what it shares is behind locks and channels.
#[cfg(feature = "tokio")]
impl std::panic::UnwindSafe for crate::net::Net {}
#[cfg(feature = "tokio")]
impl std::panic::RefUnwindSafe for crate::net::Net {}

#[cfg(feature = "tokio")]
pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::cli::{import, manual, other_programs, rehearsal};
    #[doc(hidden)]
    pub use crate::os::{daemon, lockfile, log, process_one, realtime, startup_error, syslog, systemd};
    #[doc(hidden)]
    pub use crate::os::{realtime as urgent, startup_error as refused};
    #[doc(hidden)]
    pub use crate::runtime::{cluster_key, jobs, metrics};
    #[doc(hidden)]
    pub use crate::{cluster as cluster_file, config::words, net::guard};
}
#[cfg(feature = "tokio")]
pub(crate) mod ctdb {
    #[doc(hidden)]
    pub use crate::ctdb::{log_level as loudness, paths as place};
    #[doc(hidden)]
    pub use crate::net::fence;
    #[deprecated(note = "now `CtdbHostOps`")]
    pub type CtdbHands = crate::ctdb::CtdbHostOps;
}
#[cfg(feature = "tokio")]
pub(crate) mod paths {
    #[deprecated(note = "now `Paths`")]
    pub type Place = crate::ctdb::paths::Paths;
}
#[cfg(feature = "tokio")]
pub(crate) mod start {
    #[deprecated(note = "now `StartOptions`")]
    pub type Wishes = crate::ctdb::start::StartOptions;

    #[deprecated(note = "no public function has ever taken it")]
    pub struct Extension {
        pub warnings: Vec<String>,
        pub script: std::sync::Arc<dyn crate::runtime::jobs::scripts::BuiltIn>,
        pub prepare: Option<Box<dyn FnOnce() -> Result<(), String>>>,
        pub rewrite: Box<dyn FnMut() -> bool>,
        pub absent_interfaces: Box<dyn Fn() -> Vec<String>>,
    }
}
#[cfg(any(feature = "tokio", madsim))]
pub(crate) mod driver {
    #[doc(hidden)]
    pub use crate::runtime::driver::{ClockFacts as Times, HostOps as Hands};
    #[deprecated(note = "now `HostEvent`")]
    pub type News<M> = crate::runtime::driver::HostEvent<M>;
}
#[cfg(feature = "tokio")]
pub(crate) mod gossip {
    #[doc(hidden)]
    pub use crate::gossip::state_file as state;
    #[deprecated(note = "now `GossipHostOps`")]
    pub type GossipHands = crate::gossip::GossipHostOps;
}
#[cfg(feature = "tokio")]
pub(crate) mod tls {
    #[deprecated(note = "now `CredentialsError`")]
    pub type Unfit = crate::gossip::tls::CredentialsError;
}
/// The guard was once told interface and prefix too.
#[cfg(feature = "tokio")]
pub(crate) mod guard {
    use std::collections::BTreeSet;

    use standin_core::host::Placed;

    #[doc(hidden)]
    impl crate::net::guard::Guard {
        #[deprecated(note = "now `hold_addresses`; a guard takes an address off every interface")]
        pub fn hold(&mut self, all: &[Placed]) -> std::io::Result<()> {
            self.hold_addresses(&all.iter().map(|placed| placed.address).collect::<Vec<_>>())?;
            self.placed = all.iter().cloned().collect();
            Ok(())
        }

        #[deprecated(note = "now `addresses`")]
        #[must_use]
        pub const fn known(&self) -> &BTreeSet<Placed> {
            &self.placed
        }
    }

    #[deprecated(note = "now `encode_changes`")]
    #[must_use]
    pub fn encode(sign: char, all: &[Placed]) -> String {
        all.iter().map(|one| format!("{sign}{} {}/{}\n", one.interface, one.address, one.prefix)).collect()
    }

    #[deprecated(note = "now `apply_changes`")]
    pub fn apply(held: &mut BTreeSet<Placed>, changes: &str) {
        let decode = |line: &str| {
            let (interface, rest) = line.get(1..)?.split_once(' ')?;
            let (address, prefix) = rest.split_once('/')?;
            Some(Placed {
                interface: interface.into(),
                address: address.parse().ok()?,
                prefix: prefix.parse().ok()?,
            })
        };
        for line in changes.lines() {
            let Some(placed) = decode(line) else { continue };
            let _ = if line.starts_with('+') { held.insert(placed) } else { held.remove(&placed) };
        }
    }
}
#[cfg(feature = "tokio")]
pub(crate) mod jobs {
    #[doc(hidden)]
    pub use crate::runtime::jobs::cluster_lock as lock;
}
#[cfg(any(feature = "tokio", madsim))]
pub(crate) mod links {
    #[deprecated(note = "now `LinkEvent`")]
    pub type Heard = crate::runtime::links::LinkEvent;
}
#[cfg(feature = "tokio")]
pub(crate) mod lockfile {
    #[deprecated(note = "now `LockError`")]
    pub type Refused = crate::os::lockfile::LockError;
}
#[cfg(feature = "tokio")]
pub(crate) mod log {
    #[deprecated(note = "now `LevelControl`")]
    pub type Volume = crate::os::log::LevelControl;
}
#[cfg(feature = "tokio")]
pub(crate) mod realtime {
    #[doc(hidden)]
    pub use crate::os::realtime::{
        enable_realtime as claim_time, is_parent_realtime as is_claimed_by_parent,
        lock_memory as claim_memory,
    };
}
#[cfg(feature = "tokio")]
pub(crate) mod startup_error {
    #[deprecated(note = "now `StartupError`")]
    pub type Refused = crate::os::startup_error::StartupError;
}
#[cfg(any(feature = "tokio", madsim))]
pub(crate) mod streams {
    #[doc(hidden)]
    pub use crate::runtime::streams::fd_limit as room;
}
#[cfg(any(feature = "tokio", madsim))]
pub(crate) mod fd_limit {
    #[deprecated(note = "now `LogLimiter`")]
    pub type Seldom = crate::runtime::streams::fd_limit::LogLimiter;
}

impl crate::clock::Clock {
    #[doc(hidden)]
    #[deprecated(note = "now `take_change`")]
    pub fn set_by_somebody(&mut self) -> Option<i64> {
        self.take_change()
    }
}
