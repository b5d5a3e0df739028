//! The workspace's own commands, as a library so that a test can run [`tidy`] too.
//!
//! Reading order: [`simulator`] (build it, hand it the command line), [`cluster`] (real daemons in
//! namespaces, by hand), [`mod@bench`] (the same, measured; each command has a module), [`madsim`] (the driver in
//! virtual time), [`fuzz`] (any bytes for every reader), [`tidy`] (what the compiler does not check), [`api`]
//! (the public items of every release), [`package`] (what people install), [`ci`] (every check in order).

use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

pub mod api;
pub mod bench;
mod bench_bgp;
mod bench_bus;
mod bench_calm;
mod bench_checks;
mod bench_failover;
mod bench_recorder;
mod bench_resets;
mod bench_samba;
mod bench_status;
mod bench_timing;
mod build;
mod busy;
pub mod ci;
pub mod cluster;
pub mod failure;
pub mod fuzz;
pub mod madsim;
pub mod package;
mod pgo;
pub mod releases;
pub mod simulator;
pub mod tidy;

/// A command line is not understood: what clap calls 2, which is a status of the simulator's.
pub const USAGE: i32 = 64;

/// Reads a command line, the program's name first.
///
/// # Errors
/// The exit status, once help or the mistake has been printed.
pub fn parse<C: clap::Parser>(line: &[std::ffi::OsString]) -> Result<C, i32> {
    C::try_parse_from(line).map_err(|why| {
        // Nothing is left to do about a closed terminal.
        let _ = why.print();
        if why.use_stderr() { USAGE } else { 0 }
    })
}

/// The root of the workspace this was built from.
pub fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.parent().expect("xtask lies in the workspace").to_path_buf()
}

/// Where cargo puts what it builds.
fn target(root: &Path) -> PathBuf {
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
fn cargo_with_flags(root: &Path, flags: &str, folder: &Path) -> Command {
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
fn shell_status(status: ExitStatus) -> i32 {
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
