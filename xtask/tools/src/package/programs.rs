//! Building the programs that are packaged.

use std::path::{Path, PathBuf};
use std::thread;

use super::glibc;
use crate::{build, cargo, simulator};

/// Each program's name, crate, release profile and directory. The simulator's profile keeps its assertions: they are
/// what it finds bugs with.
const PROGRAMS: [[&str; 4]; 3] = [
    ["standind", "standin-node", "dist", "usr/sbin"],
    ["standin", "standin-node", "dist", "usr/bin"],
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
    let linker = linker.as_deref();
    // Each build ends with one large crate on one core. Cargo lets builds of different profiles run side by side.
    thread::scope(|scope| {
        let builds = PROGRAMS.map(|[name, package, profile, directory]| {
            scope.spawn(move || {
                let built = if debug {
                    build::tool(root, name)?
                } else {
                    optimised(root, [name, package, profile], linker)?
                };
                Ok(Program { built, installed: Path::new(directory).join(name) })
            })
        });
        builds.into_iter().map(|build| build.join().expect("running cargo does not panic")).collect()
    })
}

/// Builds one package alone, so that the simulator does not enable the planted bugs in the daemon.
fn optimised(
    root: &Path,
    [name, package, profile]: [&str; 3],
    linker: Option<&Path>,
) -> Result<PathBuf, String> {
    let mut cargo = cargo(root);
    cargo.args(["rustc", "--locked", "--profile", profile, "--package", package, "--bin", name]);
    cargo.arg(build::JSON_MESSAGES);
    // Only the program gets these flags, so its libraries are shared with ordinary builds. Cargo would strip
    // the debug information, and Zig's linker takes that for all symbols. The build ID links a stripped program to them.
    cargo.args(["--", "-Cstrip=none", "-Clink-arg=-Wl,--build-id=sha1"]);
    if let Some(linker) = linker {
        cargo.args(["-Clinker-flavor=gcc", &format!("-Clinker={}", linker.display())]);
    }
    // The simulator's campaigns name the commit.
    if package == "standin-sim" {
        cargo.envs(simulator::commit(root).map(|commit| ("STANDIN_COMMIT", commit)));
    }
    build::run(&mut cargo, name)
}
