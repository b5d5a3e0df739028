//! The CTDB machine: nodes file, links, keepalive, death and return; leader, recovery, public
//! addresses.
//!
//! A packet's way: bytes → `node_links` (whose link is it?) → frame → [`wire`] → `machine::packets` →
//! `machine::controls` → a part, which answers with a small fact → effects. Parts call no other part, or few
//! and simpler ones (`cargo xtask tidy` has the list); they meet in `machine/`.
//!
//! Reading order: [`types`], [`wire`] (bytes ↔ packets), [`tunables`] and [`files`] (text ↔ values),
//! [`config`], [`notice`], then `machine`. The rules are pure functions beside it: `election_rules`,
//! `recovery_triggers`, `ban_credits`, `record_merge`, `version_rules`, [`ipalloc`].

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
mod statistics;
mod subscribers;
pub mod tunables;
mod tunnels;
pub mod types;
mod version_rules;
pub mod wire;

pub(crate) use self::events::stem as script_stem;
pub use self::events::{CHECK_OUTPUT, EVENTS, HOST_STATE, MOVES_OF, has_script_place_address};
pub use self::machine::{Ctdb, DatabaseView, Order, PublicView, RecordView, plan_by_leases};
#[expect(deprecated, reason = "a released name")]
pub use crate::compat::ctdb_cluster::config::SERVES_LAST;
