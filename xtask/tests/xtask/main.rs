//! `cargo xtask` as a user runs it: the launcher, and the programs that it starts.

mod commands;
mod gate;
mod gate_builds;
mod package_scripts;
#[path = "../../../tests/frozen/surface/mod.rs"]
mod surface;

use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;

static TOOLS: LazyLock<PathBuf> =
    LazyLock::new(|| xtask::build::tool(&xtask::root(), "xtask-tools").unwrap());
static BENCH: LazyLock<PathBuf> =
    LazyLock::new(|| xtask::build::tool(&xtask::root(), "standin-bench").unwrap());

/// The launcher with a cargo that builds nothing, so that commands for the simulator print their arguments.
fn xtask() -> Command {
    let mut xtask = Command::new(env!("CARGO_BIN_EXE_xtask"));
    xtask.env("CARGO", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/xtask/fake-cargo"));
    xtask.env("TOOLS", &*TOOLS).env("BENCH", &*BENCH);
    xtask
}
