//! The CTDB machine: what `ctdbd` decides about node liveness, leadership, recovery and public addresses.
//!
//! | layer | modules |
//! |---|---|
//! | types and formats | [`types`], [`wire`] (one file per packet family), [`tunables`], [`files`], [`config`], [`notice`], `state`, `pending_requests` |
//! | rules, as pure functions with table tests | `election_rules`, `recovery_triggers`, `ban_credits`, `record_merge`, `version_rules`, [`ipalloc`] (distributes public addresses) |
//! | parts, each with its own state | `node_links`, `keepalive`, `events` (the script queue), `monitor`, `public_addresses` (this node's view of who holds each), and others |
//! | the machine | `machine` routes inputs to the parts and acts on their results |
//! | an observer | `moves` derives the history of address moves from the machine's notices and state |
//!
//! Parts do not call each other, except as listed in `xtask/tools/src/tidy/layers.rs`. Packets that a node sends to itself are
//! queued in `self_messages` and handled before the current input ends. `Config::fixes` selects the deliberate
//! differences from ctdbd: all are on by default, and a scenario's `set strict 1` turns them off.
//!
//! # Example: the leader assigns an address with `TAKEOVER_IP`
//!
//! 1. The driver passes the received bytes in as `Input::Link`.
//! 2. `machine/packets.rs` identifies the connection, splits frames, decodes the packet and marks the sender as alive.
//! 3. The dispatch table in `machine/controls.rs` calls `takeover_asked` in `machine/who_serves/serve.rs`.
//! 4. `public_addresses/take.rs` decides that this node has to add the address.
//! 5. `events.rs` queues the `takeip` event, whose job leaves as `Effect::Start`.
//! 6. The driver runs the scripts, or adds the address over netlink. Its guard process learns of the address first.
//! 7. The kernel's report and the job's result return as inputs. `machine/event_end.rs` marks the address as held and
//!    announces it.
//! 8. The reply leaves as `Effect::Send`. Each notice becomes a line of the log, or of a trace and its hash.
//!
//! **This crate is internal, and promises no stability.**
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(test)]
extern crate std;

mod ban_credits;
mod clients;
pub mod config;
mod context;
mod control_answers;
mod database_stub;
mod election_rules;
mod events;
pub mod files;
pub mod ipalloc;
mod jobs;
mod keepalive;
mod machine;
mod monitor;
pub mod moves;
mod node_links;
pub mod notice;
mod pending_requests;
pub mod plant;
mod public_addresses;
mod record_merge;
mod recovery_triggers;
mod reported_troubles;
mod self_messages;
mod simulated_databases;
mod state;
mod subscribers;
mod tunnels;
mod version_rules;

pub use standin_ctdb_wire::{tunables, types, wire};

pub use self::events::{CHECK_OUTPUT, EVENTS, HOST_STATE, MOVES_OF, has_script_place_address};
pub use self::machine::{Ctdb, DatabaseView, NoLeases, Order, PublicView, RecordView};
