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
mod checks;
pub mod clock;
#[cfg(feature = "tokio")]
#[doc(hidden)]
pub mod command;
#[cfg(feature = "tokio")]
#[doc(hidden)]
pub mod config;
#[cfg(feature = "tokio")]
mod control;
#[cfg(feature = "tokio")]
#[doc(hidden)]
pub mod daemon;
#[cfg(feature = "tokio")]
#[doc(hidden)]
pub mod net;
#[cfg(feature = "tokio")]
mod os;
#[cfg(feature = "tokio")]
mod recorder;
#[cfg(test)]
#[cfg(feature = "tokio")]
mod reference_pages;
#[cfg(feature = "tokio")]
mod report;
#[doc(hidden)]
pub mod runtime;
#[cfg(feature = "tokio")]
#[doc(hidden)]
pub mod state_files;

#[cfg(any(feature = "tokio", madsim))]
pub use self::runtime::{driver, links, streams};

/// The version of this release, with the commit it was built from.
pub const VERSION: &str = env!("STANDIN_VERSION");
