//! `releases`: builds the programs of earlier releases from the repository's history, for the upgrade tests.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use crate::build;
use crate::failure::Failure;

/// The commits of the releases that `node/tests/cluster/upgrade` runs.
const RELEASES: [&str; 7] =
    ["21261796", "b17b3e73", "6d48baaa", "55affbe2", "231268b9", "908dc854", "46ad6a15"];
/// The absolute path of a directory to use instead of `~/.cache/standin/releases`, with `COMMIT/standind` and `COMMIT/standin`.
const BUILDS: &str = "STANDIN_RELEASES";

/// Builds the releases that are missing.
pub fn run(root: &Path) -> i32 {
    for commit in RELEASES {
        if let Err(why) = programs(root, commit) {
            return Failure::cannot_run(why).print();
        }
    }
    0
}

/// The directory with the programs of a release. Builds them if they are missing.
pub(crate) fn programs(root: &Path, commit: &str) -> Result<PathBuf, String> {
    // A release never changes, so all clones share its programs.
    let cache = || Some(env::home_dir()?.join(".cache/standin/releases"));
    let builds = env::var_os(BUILDS).map(PathBuf::from).or_else(cache);
    let builds = builds.ok_or_else(|| format!("there is no home directory: name a directory in {BUILDS}"))?;
    if !builds.join(commit).join("standind").exists() {
        build_release(root, commit, &builds).map_err(|why| format!("release {commit}: {why}"))?;
    }
    Ok(builds.join(commit))
}

fn build_release(root: &Path, commit: &str, builds: &Path) -> Result<(), String> {
    let (programs, source) = (builds.join(commit), builds.join(commit).join("source"));
    fs::create_dir_all(&source).map_err(|error| format!("{}: {error}", source.display()))?;
    // With the time of extraction, or cargo would take one release's build for the other's.
    let extract = "git cat-file -e \"$0\" && git archive \"$0\" | tar -xm -C \"$1\"";
    let extracted = Command::new("sh").args(["-c", extract, commit]).arg(&source).current_dir(root).status();
    if !extracted.is_ok_and(|status| status.success()) {
        return Err(format!("not in this clone: run `git fetch --unshallow`, or name builds in {BUILDS}"));
    }
    let args = ["--locked", "--package=standin-node", "--bins"];
    let daemon = build::with(&source, "standind", &args, |cargo| {
        cargo.env("CARGO_TARGET_DIR", crate::target(root).join("releases"));
        // Each is built once, and some have profiles with debug information.
        cargo.env("CARGO_INCREMENTAL", "0").env("CARGO_PROFILE_DEV_DEBUG", "false");
    })?;
    // The daemon comes last, and whole: it marks the release as built.
    for name in ["standin", "standind"] {
        let partial = programs.join(name).with_extension("partial");
        fs::copy(daemon.with_file_name(name), &partial)
            .and_then(|_| fs::rename(partial, programs.join(name)))
            .map_err(|error| format!("{name}: {error}"))?;
    }
    fs::remove_dir_all(&source).map_err(|error| format!("{}: {error}", source.display()))
}
