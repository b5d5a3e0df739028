//! Standin's daemon `standind` and its command `standin`, which provide virtual IP failover on Linux. As a library, this crate
//! runs any state machine of `standin-core` on a real host, with Tokio. The example `live_lease` is a complete program.
//!
//! To run a machine of your own, read [`driver`] (inputs in, effects out), [`clock`], [`links`] (streams by number) and
//! [`streams`] (the operating system's, or madsim's).
//!
//! The driver, links and timers also run under madsim: `--cfg madsim` without the feature `tokio`, which enables what
//! only a real host has.

#[cfg(all(madsim, feature = "tokio"))]
compile_error!("madsim knows no daemon: build with --no-default-features");

#[cfg(feature = "tokio")]
#[doc(hidden)]
pub mod cli;
pub mod clock;
#[cfg(feature = "tokio")]
#[doc(hidden)]
pub mod cluster;
#[cfg(feature = "tokio")]
mod config;
#[cfg(feature = "tokio")]
#[doc(hidden)]
pub mod ctdb;
#[cfg(feature = "tokio")]
mod ctdb_tools;
#[cfg(feature = "tokio")]
#[doc(hidden)]
pub mod gossip;
#[cfg(feature = "tokio")]
#[doc(hidden)]
pub mod net;
#[cfg(feature = "tokio")]
mod os;
#[cfg(test)]
#[cfg(feature = "tokio")]
mod reference_pages;
#[doc(hidden)]
pub mod runtime;

#[cfg(any(feature = "tokio", madsim))]
pub use self::runtime::{driver, links, streams};

/// The version of this release, with the commit it was built from.
pub const VERSION: &str = env!("STANDIN_VERSION");
