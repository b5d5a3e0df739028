//! `cargo xtask scenario run --on namespaces` keeps its released flags.

use std::process::Command;

#[test]
fn flags_stay() {
    crate::frozen::commands::check("live-scenarios", || {
        Command::new(env!("CARGO_BIN_EXE_standin-live-scenarios"))
    });
}
