//! What all machines share: the sans-IO interface, time, random streams, codecs and parse errors.
//!
//! **This crate is internal, and promises no stability.** Depend on `standin-core`, which re-exports its stable items.
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(test)]
extern crate std;

#[doc(hidden, alias = "internal")]
pub mod address_map;
pub mod address_options;
#[doc(hidden)]
pub mod address_syntax;
pub mod bytes;
#[doc(hidden, alias = "internal")]
pub mod defence;
#[doc(hidden, alias = "internal")]
pub mod failure;
#[doc(hidden, alias = "internal")]
pub mod fencing;
pub mod host;
#[doc(hidden)]
pub mod kinds;
pub mod machine;
#[doc(hidden, alias = "internal")]
pub mod manual;
pub mod plants;
#[doc(hidden, alias = "internal")]
pub mod private;
#[doc(hidden, alias = "internal")]
pub mod reader;
pub mod rng;
pub mod sorted;
pub mod text;
pub mod time;
pub mod timers;
