//! `standind`: a machine on a real host. Everything impure, nothing clever.
//!
//! Reading order: [`driver`] (inputs in, effects out), [`clock`], [`links`] (streams by number),
//! [`streams`] (the system's, or madsim's), [`jobs`] (work that finishes later: files, scripts, the
//! cluster lock), [`net`] (addresses, interfaces, announcements), [`guard`] (releases addresses when
//! the daemon dies), [`ctdb`] (in ctdbd's place: its start, its files, its event socket),
//! [`cluster_file`] (`standin.toml`), [`cluster_key`] (what proves that a peer is a node), [`import`] (that file from keepalived's and CTDB's), [`other_programs`] (which
//! manage addresses too), [`gossip`] (in a Redis Cluster: its file, its state file), `toml_value` and `toml_options` (for
//! both), [`lockfile`], [`daemon`], [`realtime`],
//! [`startup_error`], [`log`], [`syslog`], [`systemd`], [`metrics`], [`manual`].
//!
//! Driver, links and timers also run under madsim: `--cfg madsim` without the feature `tokio`,
//! which is what only a real host has.

#[cfg(all(madsim, feature = "tokio"))]
compile_error!("madsim knows no daemon: build with --no-default-features");

pub mod clock;
#[cfg(feature = "tokio")]
pub mod cluster_file;
#[cfg(feature = "tokio")]
pub mod cluster_key;
mod compat;
#[cfg(feature = "tokio")]
pub mod ctdb;
#[cfg(feature = "tokio")]
pub mod daemon;
#[cfg(any(feature = "tokio", madsim))]
mod datagrams;
#[cfg(any(feature = "tokio", madsim))]
pub mod driver;
#[cfg(feature = "tokio")]
pub mod gossip;
#[cfg(feature = "tokio")]
pub mod guard;
#[cfg(feature = "tokio")]
pub mod import;
#[cfg(feature = "tokio")]
pub mod jobs;
#[cfg(any(feature = "tokio", madsim))]
pub mod links;
#[cfg(feature = "tokio")]
pub mod lockfile;
#[cfg(feature = "tokio")]
pub mod log;
#[cfg(feature = "tokio")]
pub mod manual;
#[cfg(feature = "tokio")]
pub mod metrics;
#[cfg(feature = "tokio")]
mod mutex;
#[cfg(feature = "tokio")]
pub mod net;
#[cfg(feature = "tokio")]
pub mod other_programs;
#[cfg(any(feature = "tokio", madsim))]
mod pace;
#[cfg(feature = "tokio")]
pub mod process_one;
#[cfg(feature = "tokio")]
pub mod realtime;
#[cfg(feature = "tokio")]
pub mod rehearsal;
#[cfg(feature = "tokio")]
pub mod startup_error;
#[cfg(any(feature = "tokio", madsim))]
pub mod streams;
#[cfg(feature = "tokio")]
pub mod syslog;
#[cfg(feature = "tokio")]
pub mod systemd;
#[cfg(any(feature = "tokio", madsim))]
mod timer;
#[cfg(feature = "tokio")]
mod toml_options;
#[cfg(feature = "tokio")]
mod toml_value;
#[cfg(feature = "tokio")]
pub mod words;

/// The version of this release, with the commit it was built from.
pub const VERSION: &str = env!("STANDIN_VERSION");

#[cfg(feature = "tokio")]
pub use self::compat::root::*;
