//! `keepalived.conf`, as keepalived 2.2.7 reads it: by its manual, and by what it did when it was tried.
//!
//! Reading order: `source` (files → lines, with definitions and conditions), `repeats`, `escapes`, `spaces`, `keywords` (what there is, and what
//! to do instead), `blocks` (lines → blocks), [`host`] (blocks → what one host does), `protocol`, `election`, `addresses`, `trackers` (what can be
//! tracked), `tracking` (what an instance tracks), `notify`, `scripts`, `values`. Once the nodes are known: `real_servers`,
//! `mail`, `script_notes`, `script_reader` with `script_calls`, `script_paths` and `script_variables`, and `remainder` (what keepalived goes on doing).

pub(super) mod addresses;
mod blocks;
mod election;
mod escapes;
pub(super) mod host;
pub(super) mod keywords;
pub(super) mod mail;
pub(super) mod no_instance;
pub(super) mod notify;
mod protocol;
pub(super) mod real_servers;
pub(super) mod remainder;
mod repeats;
mod script_calls;
pub(super) mod script_notes;
mod script_paths;
mod script_reader;
mod script_variables;
mod scripts;
mod source;
mod source_routes;
mod spaces;
mod trackers;
pub(super) mod tracking;
mod typographic_quotes;
mod values;
mod virtual_mac;
