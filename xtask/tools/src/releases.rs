//! `releases`: builds the programs of 0.8.0 from the repository's history, for the upgrade tests.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

use tempfile::NamedTempFile;

use crate::build;
use crate::failure::Failure;

/// The commit of 0.8.0, from which a cluster can be upgraded node by node. `node/tests/cluster/upgrade` names it too.
const RELEASE: &str = "aa9f721d";
/// The absolute path of a directory to use instead of `~/.cache/standin/releases`, with `COMMIT/standind` and `COMMIT/standin`.
const BUILDS: &str = "STANDIN_RELEASES";

/// Builds the release if it is missing.
pub fn run(root: &Path) -> i32 {
    match programs(root) {
        Ok(_) => 0,
        Err(why) => Failure::cannot_run(why).print(),
    }
}

/// The directory with the programs of the release. Builds them if they are missing.
pub(crate) fn programs(root: &Path) -> Result<PathBuf, String> {
    // A release never changes, so all clones share its programs.
    let cache = || Some(env::home_dir()?.join(".cache/standin/releases"));
    let builds = env::var_os(BUILDS).map(PathBuf::from).or_else(cache);
    let builds = builds.ok_or_else(|| format!("there is no home directory: name a directory in {BUILDS}"))?;

    let programs = builds.join(RELEASE);
    if !programs.join("standind").exists() {
        build_release(root, &programs).map_err(|why| format!("release {RELEASE}: {why}"))?;
    }
    Ok(programs)
}

fn build_release(root: &Path, programs: &Path) -> Result<(), String> {
    let source = programs.join("source");
    fs::create_dir_all(&source).map_err(|error| format!("{}: {error}", source.display()))?;
    // With the time of extraction, or cargo would take one release's build for the other's.
    let extract = "git cat-file -e \"$0\" && git archive \"$0\" | tar -xm -C \"$1\"";
    let extracted = Command::new("sh").args(["-c", extract, RELEASE]).arg(&source).current_dir(root).status();
    if !extracted.is_ok_and(|status| status.success()) {
        return Err(format!("not in this clone: run `git fetch --unshallow`, or name builds in {BUILDS}"));
    }
    let args = ["--locked", "--package=standin-node", "--bins"];
    let daemon = build::with(&source, "standind", &args, |cargo| {
        cargo.env("CARGO_TARGET_DIR", crate::target(root).join("releases"));
        // It is built once, and nobody debugs it.
        cargo.env("CARGO_INCREMENTAL", "0").env("CARGO_PROFILE_DEV_DEBUG", "false");
    })?;
    // The daemon comes last, and whole: it marks the release as built.
    for name in ["standin", "standind"] {
        copy_atomically(&daemon.with_file_name(name), programs, name)
            .map_err(|error| format!("{name}: {error}"))?;
    }
    fs::remove_dir_all(&source).map_err(|error| format!("{}: {error}", source.display()))
}

/// Copies a program with its mode into a directory, where it gets its name only once it is complete.
fn copy_atomically(program: &Path, directory: &Path, name: &str) -> io::Result<()> {
    // This closes the file: a program that is open for writing cannot be run.
    let partial = NamedTempFile::new_in(directory)?.into_temp_path();
    fs::copy(program, &partial)?;
    Ok(partial.persist(directory.join(name))?)
}
