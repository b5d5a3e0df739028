//! CTDB's protocol: its [`types`], the packets on the [`wire`], the [`tunables`] and the [`statistics`] that a node reports.
//!
//! The CTDB machine speaks it with ctdbd and its clients, and `standin-ctdb-tools` with the `ctdb` tool.
//!
//! **This crate is internal, and promises no stability.**
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod statistics;
pub mod tunables;
pub mod types;
pub mod wire;
