//! `cargo xtask scenario run --on namespaces` keeps its released flags.

#[path = "../../frozen/surface/mod.rs"]
mod surface;

use std::process::Command;

#[test]
fn flags_stay() {
    surface::commands::check("live-scenarios", || Command::new(env!("CARGO_BIN_EXE_standin-live-scenarios")));
}
