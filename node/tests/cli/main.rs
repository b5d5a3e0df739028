//! `standin` and `standind` without a cluster. These tests need neither root nor servers, and have no deadlines.

mod alert_rules;
mod alerts;
mod check;
mod commands;
#[path = "../common/mod.rs"]
mod common;
mod dashboard;
#[path = "../../../tests/frozen/surface/mod.rs"]
mod frozen;
mod help;
mod import;
mod promtool;
mod rehearse;
mod remote;
mod surface;
mod why;
mod witness;

const STANDIN: &str = env!("CARGO_BIN_EXE_standin");
const STANDIND: &str = env!("CARGO_BIN_EXE_standind");
