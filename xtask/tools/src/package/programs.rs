//! Building the programs that are packaged.

use std::path::{Path, PathBuf};
use std::thread;

use super::target::Target;
use super::{Args, glibc};
use crate::{build, cargo, simulator};

/// How a program is built, and where it is installed.
struct Recipe {
    name: &'static str,
    package: &'static str,
    profile: &'static str,
    /// For the compiler's last step, which links the program.
    flags: &'static [&'static str],
    directory: &'static str,
}

const DAEMON: Recipe =
    Recipe { name: "standind", package: "standin-node", profile: "dist", flags: &[], directory: "usr/sbin" };

/// It shares the daemon's optimised libraries, but gets no link-time optimisation and only quick code generation.
/// That saves minutes, and no failover waits for this program.
const COMMAND: Recipe = Recipe { name: "standin", flags: &["-Copt-level=0"], directory: "usr/bin", ..DAEMON };

const SIMULATOR: Recipe = Recipe {
    name: "standin-sim",
    package: "standin-sim",
    profile: "sim-dist",
    flags: &[],
    directory: "usr/bin",
};

/// A program that has been built.
pub(super) struct Program {
    pub(super) built: PathBuf,
    /// A build that runs on this host, and so can write the manual pages.
    pub(super) for_host: PathBuf,
    /// Its path in a package.
    pub(super) installed: PathBuf,
}

pub(super) fn build(root: &Path, args: &Args) -> Result<Vec<Program>, String> {
    let cross = args.cross();
    if let Some(target) = cross {
        target
            .install(root)
            .map_err(|error| format!("cannot add the Rust target {}: {error}", target.triple()))?;
    }
    let linker = if args.debug { None } else { glibc::linker(cross).map_err(|error| error.to_string())? };
    let build = |recipe: &Recipe| {
        let built = if args.debug {
            build::tool(root, recipe.name)?
        } else {
            optimised(root, recipe, linker.as_deref(), cross)?
        };
        let for_host = match cross {
            Some(_) => build::program(root, recipe.package, recipe.name, "manual")?,
            None => built.clone(),
        };
        Ok(Program { built, for_host, installed: Path::new(recipe.directory).join(recipe.name) })
    };
    let recipes: &[Recipe] =
        if args.without_simulator { &[DAEMON, COMMAND] } else { &[DAEMON, COMMAND, SIMULATOR] };
    // Each build ends with one large crate on one core. Cargo lets builds of different profiles run side by side.
    thread::scope(|scope| {
        let builds: Vec<_> = recipes.iter().map(|recipe| scope.spawn(|| build(recipe))).collect();
        builds.into_iter().map(|build| build.join().expect("running cargo does not panic")).collect()
    })
}

/// Builds one package alone, so that the simulator does not enable the planted bugs in the daemon.
fn optimised(
    root: &Path,
    recipe: &Recipe,
    linker: Option<&Path>,
    cross: Option<Target>,
) -> Result<PathBuf, String> {
    let Recipe { name, package, profile, flags, .. } = *recipe;
    let mut cargo = cargo(root);
    cargo.args(["rustc", "--locked", "--profile", profile, "--package", package, "--bin", name]);
    cargo.arg(build::JSON_MESSAGES);
    if let Some((target, linker)) = cross.zip(linker) {
        let triple = target.triple();
        // Zig also compiles the C and assembly of `ring`. The host's `ar` can archive any architecture's objects.
        cargo.args(["--target", &triple]).env(format!("CC_{}", triple.replace('-', "_")), linker);
        cargo.env(format!("AR_{}", triple.replace('-', "_")), "ar");
    }
    // Only the program gets these flags, so its libraries are shared with ordinary builds. Cargo would strip
    // the debug information, and Zig's linker takes that for all symbols. The build ID links a stripped program to them.
    cargo.args(["--", "-Cstrip=none", "-Clink-arg=-Wl,--build-id=sha1"]).args(flags);
    if let Some(linker) = linker {
        cargo.args(["-Clinker-flavor=gcc", &format!("-Clinker={}", linker.display())]);
    }
    // The simulator's campaigns name the commit.
    if package == "standin-sim" {
        cargo.envs(simulator::commit(root).map(|commit| ("STANDIN_COMMIT", commit)));
    }
    build::run(&mut cargo, name)
}
