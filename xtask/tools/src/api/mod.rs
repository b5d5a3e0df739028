//! `api`: the public Rust items of every release are still there, with their signatures.
//!
//! `docs` reads rustdoc's JSON, `facts` and `signature` make lines of text of it, `release` compares those with the
//! checked-in lists, and `exceptions` holds the breaks that cannot be repaired to their rules. Types are compared by
//! identity: a path in a list stands for whatever it reaches today, so items may move and be renamed behind re-exports.

use std::path::{Path, PathBuf};
use std::{fs, thread};

use self::docs::Docs;
use self::facts::Api;
use self::release::Release;
use crate::failure::{Failure, at, no_cargo};

mod docs;
mod exceptions;
mod facts;
mod release;
mod signature;
#[cfg(test)]
mod tests;

/// The crates whose public paths are stable.
const PACKAGES: &[&str] = &["standin-core", "standin-sim", "standin-node"];
/// The crates whose items count only where one of `PACKAGES` re-exports them.
const INTERNAL: &[&str] = &[
    "standin-base",
    "standin-leases",
    "standin-cluster",
    "standin-ctdb-tools",
    "standin-ctdb",
    "standin-gossip",
    "standin-sim-engine",
    "standin-sim-cluster",
    "standin-sim-ctdb",
    "standin-sim-gossip",
];
/// The folder with `RELEASE.api` for each release.
const LISTS: &str = "tests/frozen/api";
const EXCEPTIONS: &str = "exceptions.txt";
/// A rustdoc that accepts `FLAGS`.
const RUSTDOC: &str = "xtask/api/rustdoc";
/// Without the private items, a type that only an alias makes public would lack its methods.
const FLAGS: &str = "-Z unstable-options --output-format json --document-hidden-items --document-private-items \
                     --cap-lints allow";

/// Options of `api`.
#[derive(Debug, Default, clap::Args)]
pub struct Args {
    /// Record the public items that a new release adds.
    #[arg(long, value_name = "RELEASE")]
    record: Option<String>,
    /// Read the crates of another checkout.
    #[arg(long, value_name = "FOLDER")]
    checkout: Option<PathBuf>,
}

/// Checks or records; 1 if a release is broken.
pub fn run(root: &Path, args: &Args) -> i32 {
    let run = || {
        let releases = releases(&root.join(LISTS))?;
        let api = document(root, args.checkout.as_deref().unwrap_or(root))?;
        match &args.record {
            Some(name) => record(root, &Release::new(name, &api, &releases)),
            None => check(root, &api, &releases),
        }
    };
    run().unwrap_or_else(Failure::print)
}

fn check(root: &Path, api: &Api, releases: &[Release]) -> Result<i32, Failure> {
    if releases.is_empty() {
        return Err(format!("{LISTS} has no list of a release").into());
    }
    let breaks: Vec<_> = releases.iter().flat_map(|release| release.breaks(api)).collect();
    let (exceptions, changelog) =
        (read(&root.join(LISTS).join(EXCEPTIONS))?, read(&root.join(exceptions::UPGRADE_STEPS))?);
    let findings = exceptions::findings(&breaks, &exceptions, &changelog);
    for finding in &findings {
        println!("api: {finding}");
    }
    let facts: usize = releases.iter().map(Release::len).sum();
    println!("api: {facts} facts of {} releases, {} findings", releases.len(), findings.len());
    Ok(i32::from(!findings.is_empty()))
}

fn record(root: &Path, release: &Release) -> Result<i32, Failure> {
    let file = root.join(LISTS).join(format!("{}.api", release.name));
    if file.exists() {
        return Err(format!("{} exists, and the list of a release never changes", file.display()).into());
    }
    fs::write(&file, release.text()).map_err(at(&file))?;
    println!("api: {} new facts in {}", release.len(), file.display());
    Ok(0)
}

fn releases(folder: &Path) -> Result<Vec<Release>, Failure> {
    let mut releases = Vec::new();
    for entry in fs::read_dir(folder).map_err(at(folder))? {
        let file = entry.map_err(at(folder))?.path();
        if let Some(name) = file.file_name().and_then(|name| name.to_str()?.strip_suffix(".api")) {
            // Since Rust 1.100, `Infallible` is an alias of `!`, which rustdoc calls `never`.
            let text = read(&file)?.replace("Infallible", "never");
            releases.push(Release::parse(name, &text).map_err(|why| format!("{}: {why}", file.display()))?);
        }
    }
    releases.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(releases)
}

/// Runs rustdoc on the crates of a checkout.
fn document(root: &Path, checkout: &Path) -> Result<Api, Failure> {
    // Checkouts of earlier releases have no internal crates.
    let lock = read(&checkout.join("Cargo.lock"))?;
    let packages =
        PACKAGES.iter().chain(INTERNAL).filter(|name| lock.contains(&format!("name = \"{name}\"")));
    let mut cargo = crate::cargo(checkout);
    cargo.args(["doc", "--quiet", "--no-deps", "--lib", "--all-features"]);
    cargo.args(packages.clone().flat_map(|package| ["--package", package]));
    cargo
        .env("RUSTDOC", root.join(RUSTDOC))
        .env("RUSTDOCFLAGS", FLAGS)
        .env_remove("CARGO_ENCODED_RUSTDOCFLAGS");
    if !cargo.status().map_err(|why| Failure::cannot_run(no_cargo(why)))?.success() {
        return Err(Failure::cannot_run("rustdoc could not read the crates"));
    }
    let folder = crate::target(checkout).join("doc");
    Ok(load(packages.map(|package| folder.join(package.replace('-', "_") + ".json")))?)
}

/// Parses the files side by side: they are tens of megabytes, and this program is not optimised.
fn load(files: impl Iterator<Item = PathBuf>) -> Result<Api, String> {
    let parse = |file: PathBuf| read(&file)?.parse().map_err(|why| format!("{}: {why}", file.display()));
    let threads: Vec<_> = files.map(|file| thread::spawn(move || parse(file))).collect();
    let crates = threads.into_iter().map(|thread| thread.join().expect("parsing does not panic"));
    Ok(Api::of(&Docs::new(crates.collect::<Result<_, _>>()?)?))
}

fn read(file: &Path) -> Result<String, String> {
    fs::read_to_string(file).map_err(at(file))
}
