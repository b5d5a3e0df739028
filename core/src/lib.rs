//! The protocol machines of Standin and the border they live behind.
//!
//! Reading order: [`time`], [`rng`], [`machine`] (the border), [`host`] (what a machine may ask
//! of a computer), [`address_options`] (how its kernel keeps public addresses), [`timers`], [`bytes`]
//! (cursor and framing), [`sorted`] (maps and sets), [`text`] (complaints about files), [`plants`]
//! (bugs planted on purpose), [`leases`] (which node may hold an address, by majority), then the three
//! machines: [`cluster`] (a cluster configured by `standin.toml`), [`ctdb`] and [`gossip`] (Redis Cluster).
#![no_std]
// What only the protocols use.
#![cfg_attr(not(feature = "protocols"), allow(dead_code, unused_imports, unused_macros))]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod address_options;
#[cfg(feature = "protocols")]
#[doc(hidden)]
pub mod address_syntax;
#[cfg(feature = "protocols")]
mod addresses;
pub mod bytes;
#[cfg(feature = "protocols")]
pub mod cluster;
#[cfg(feature = "protocols")]
mod compat;
#[cfg(feature = "protocols")]
pub mod ctdb;
#[cfg(feature = "protocols")]
pub mod gossip;
pub mod host;
#[cfg(feature = "protocols")]
mod kinds;
#[cfg(feature = "protocols")]
pub mod leases;
pub mod machine;
pub mod plants;
pub mod rng;
pub mod sorted;
pub mod text;
pub mod time;
pub mod timers;
