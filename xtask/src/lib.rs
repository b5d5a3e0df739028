//! What the launcher shares with the programs that it starts: running cargo, and the exit statuses.
//!
//! [`simulator`] has the commands that go to the simulator. `tests/bench` has those that run real daemons, and
//! `xtask/tools` has all others, and the help.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

pub mod build;
pub mod failure;
mod pgo;
pub mod simulator;

/// The subcommands of `bench` that measure real daemons. Any other argument is for the simulator.
pub const DAEMON_BENCHMARKS: [&str; 11] =
    ["failover", "timing", "calm", "checks", "recorder", "resets", "status", "samba", "bgp", "bus", "deaths"];

/// A command line is not understood: what clap calls 2, which is a status of the simulator's.
pub const USAGE: i32 = 64;

/// The root of the workspace this was built from.
pub fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.parent().expect("xtask lies in the workspace").to_path_buf()
}

/// Where cargo puts what it builds.
pub fn target(root: &Path) -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), |folder| root.join(folder))
}

/// The cargo that runs us, or the one on the path; at the root.
pub fn cargo(root: &Path) -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // What cargo says to the program that it runs. `ring` looks there, and is built anew with all that use it when it finds
    // another package than last time.
    let said = |name: &str| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(said)) {
        cargo.env_remove(name);
    }
    cargo.current_dir(root);
    cargo
}

/// Cargo with more flags for the compiler. They change every package, so it builds in a folder of its own.
pub fn cargo_with_flags(root: &Path, flags: &str, folder: &Path) -> Command {
    let flags = format!("{} {flags}", std::env::var("RUSTFLAGS").unwrap_or_default());
    let mut cargo = cargo(root);
    // The encoded flags would be heard instead.
    cargo
        .env("RUSTFLAGS", flags.trim())
        .env_remove("CARGO_ENCODED_RUSTFLAGS")
        .env("CARGO_TARGET_DIR", folder);
    cargo
}

/// A child's end as a shell would put it: its status, or 128 and the signal's number.
pub fn shell_status(status: ExitStatus) -> i32 {
    #[cfg(unix)]
    if let Some(signal) = std::os::unix::process::ExitStatusExt::signal(&status) {
        return 128 + signal;
    }
    status.code().unwrap_or(1)
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_childs_end_reads_as_in_a_shell() {
        for (script, status) in [("exit 0", 0), ("exit 3", 3), ("kill -9 $$", 137), ("kill -6 $$", 134)] {
            let ended = Command::new("sh").args(["-c", script]).status().unwrap();
            assert_eq!(shell_status(ended), status, "{script}");
        }
    }
}
