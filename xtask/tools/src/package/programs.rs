//! Building the programs that are packaged.

use std::path::{Path, PathBuf};

use super::glibc;
use crate::ci::AS_TESTED;
use crate::{build, cargo, simulator};

/// Each program's name, crate, release profile and directory. The simulator's profile keeps its assertions: they are
/// what it finds bugs with.
const PROGRAMS: [[&str; 4]; 3] = [
    ["standind", "standin-node", "release", "usr/sbin"],
    ["standin", "standin-node", "release", "usr/bin"],
    ["standin-sim", "standin-sim", "sim", "usr/bin"],
];

/// A program that has been built.
pub(super) struct Program {
    pub(super) built: PathBuf,
    /// Its path in a package.
    pub(super) installed: PathBuf,
}

pub(super) fn build(root: &Path, debug: bool) -> Result<Vec<Program>, String> {
    let linker = if debug { None } else { glibc::linker().map_err(|error| error.to_string())? };
    let mut programs = Vec::new();
    for [name, package, profile, directory] in PROGRAMS {
        let built = if debug {
            build::with(root, name, AS_TESTED, |_| {})?
        } else {
            let mut cargo = cargo(root);
            cargo.args([
                "rustc",
                "--locked",
                "--profile",
                profile,
                "--package",
                package,
                "--bin",
                name,
                build::JSON_MESSAGES,
            ]);
            // Only the program gets these flags, so its libraries are shared with ordinary builds.
            if let Some(linker) = &linker {
                cargo.args(["--", "-Clinker-flavor=gcc", &format!("-Clinker={}", linker.display())]);
            }
            // The simulator's campaigns name the commit.
            if package == "standin-sim" {
                cargo.envs(simulator::commit(root).map(|commit| ("STANDIN_COMMIT", commit)));
            }
            build::run(&mut cargo, name)?
        };
        programs.push(Program { built, installed: Path::new(directory).join(name) });
    }
    Ok(programs)
}
