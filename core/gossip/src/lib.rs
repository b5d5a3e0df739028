//! The gossip machine: Redis Cluster's discovery, failure detection, epochs, slots and failover,
//! as Redis 7.0.15 does them. It stores no keys.
//!
//! | layer | modules |
//! |---|---|
//! | types and formats | [`types`], [`slots`], [`wire`] (the cluster bus; packets are read without copying), [`resp`] (the client protocol), [`nodes_conf`] (the state file), [`config`], [`data_nodes`], [`notice`], `plant` |
//! | state | [`table`] (known nodes and slot owners; simulated nodes share one dictionary of names), `bus_links`, `hash_index` (used by both), `traffic` |
//! | stateless decisions | [`rules`] (whether to vote for a replica, whether the cluster is up), `commands/redirection` (which node has a key) |
//! | the machine | [`machine`] for the bus, `commands` for clients |
//!
//! **This crate is internal, and promises no stability.**
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(test)]
extern crate std;

pub(crate) mod bus_links;
pub(crate) mod commands;
pub mod config;
pub mod data_nodes;
mod hash_index;
pub mod machine;
pub mod nodes_conf;
pub mod notice;
pub mod password;
pub mod plant;
pub mod resp;
pub mod rules;
pub mod slots;
pub mod table;
pub mod traffic;
pub mod types;
pub mod wire;

pub use self::bus_links::{BUS, CLIENTS, TLS_CLIENTS};
pub use self::config::Config;
pub use self::machine::{Gossip, Order};
pub use self::notice::Notice;
pub use self::table::Names;
