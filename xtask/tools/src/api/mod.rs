//! `api`: programs that follow the guide to the simulator's library keep working.
//!
//! `examples` builds the released examples against this tree. `docs` reads rustdoc's JSON, `facts` and `signature` turn
//! the stable modules into lines of text, and `record` compares those with the checked-in record. Types are compared by
//! identity: a path in the record stands for whatever it reaches today, so items may move behind re-exports.

use std::path::{Path, PathBuf};
use std::{fs, thread};

use self::docs::Docs;
use self::examples::Examples;
use self::facts::Api;
use self::record::Record;
use crate::failure::{Failure, at, no_cargo};

mod docs;
mod examples;
mod facts;
mod record;
mod signature;
#[cfg(test)]
mod tests;

/// The stable modules and items. `core` stands for `standin_core`, and so on.
const STABLE: &[&str] = &[
    "core::address_options",
    "core::bytes",
    "core::host",
    "core::machine",
    "core::plants",
    "core::rng",
    "core::sorted",
    "core::text",
    "core::time",
    "core::timers",
    "node::VERSION",
    "node::clock",
    "node::driver",
    "node::links",
    "node::streams",
    "sim::campaign",
    "sim::check",
    "sim::cli::Protocol",
    "sim::cli::main",
    "sim::history",
    "sim::kit",
    "sim::outcome",
    "sim::peer",
    "sim::plan",
    "sim::replayed",
    "sim::scenario",
    "sim::standin_core",
    "sim::test",
    "sim::world",
];
/// The packages that export or define the stable items.
const PACKAGES: [&str; 5] =
    ["standin-base", "standin-core", "standin-node", "standin-sim", "standin-sim-engine"];
/// The directory of the record, `RELEASE.api`.
const RECORD_DIRECTORY: &str = "tests/frozen/api";
/// A rustdoc that accepts `FLAGS`.
const RUSTDOC: &str = "xtask/api/rustdoc";
/// Hidden and private items are not stable, but they decide whether a program can build a struct or implement a trait.
const FLAGS: &str = "-Z unstable-options --output-format json --document-hidden-items --document-private-items \
                     --cap-lints allow";

/// Options of `api`.
#[derive(Debug, Default, clap::Args)]
pub struct Args {
    /// If nothing is broken, replace the record with that of a new release.
    #[arg(long, value_name = "RELEASE")]
    record: Option<String>,
    /// Also run the tests of the examples, including those of `raft`.
    #[arg(long)]
    full: bool,
}

/// Runs the check; 1 if the record or an example is broken.
pub fn run(root: &Path, args: &Args) -> i32 {
    match check(root, args) {
        Ok(passed) => i32::from(!passed),
        Err(failure) => failure.print(),
    }
}

fn check(root: &Path, args: &Args) -> Result<bool, Failure> {
    let record = record_file(&root.join(RECORD_DIRECTORY))?;
    let examples = Examples::extract(root)?;
    let api = document(root, &examples)?;

    let record_holds = compare(&record, &api)?;
    let examples_work = examples.check()? && (!args.full || examples.test()?);
    let passed = record_holds && examples_work;

    if passed && let Some(release) = &args.record {
        let new = record.with_file_name(format!("{release}.api"));
        fs::rename(&record, &new).map_err(at(&record))?;
        fs::write(&new, Record::of(&api).to_string()).map_err(at(&new))?;
        println!("api: wrote {}", new.display());
    }
    Ok(passed)
}

/// Prints what `api` breaks of the record in `file`, and returns whether the record holds.
fn compare(file: &Path, api: &Api) -> Result<bool, String> {
    let record = Record::parse(&read(file)?).map_err(|why| format!("{}: {why}", file.display()))?;
    let breaks = record.breaks(api);

    for broken in &breaks {
        println!("api: {broken}");
    }
    println!("api: {} facts in {}, {} broken", record.len(), file.display(), breaks.len());
    Ok(breaks.is_empty())
}

fn record_file(directory: &Path) -> Result<PathBuf, String> {
    let mut records = Vec::new();
    for entry in fs::read_dir(directory).map_err(at(directory))? {
        let file = entry.map_err(at(directory))?.path();
        if file.extension().is_some_and(|extension| extension == "api") {
            records.push(file);
        }
    }

    match <[PathBuf; 1]>::try_from(records) {
        Ok([record]) => Ok(record),
        Err(records) => Err(format!("{}: expected one record, found {}", directory.display(), records.len())),
    }
}

/// Runs rustdoc in the workspace of the examples, so that both use the same builds of the libraries.
fn document(root: &Path, examples: &Examples) -> Result<Api, Failure> {
    let mut cargo = examples.cargo();
    cargo.args(["doc", "--no-deps", "--lib"]);
    cargo.args(PACKAGES.map(|package| format!("--package={package}")));
    cargo
        .env("RUSTDOC", root.join(RUSTDOC))
        .env("RUSTDOCFLAGS", FLAGS)
        .env_remove("CARGO_ENCODED_RUSTDOCFLAGS");
    if !cargo.status().map_err(|why| Failure::cannot_run(no_cargo(why)))?.success() {
        return Err(Failure::cannot_run("rustdoc could not read the crates"));
    }

    let directory = crate::target(root).join("doc");
    let files = PACKAGES.iter().map(|package| directory.join(package.replace('-', "_") + ".json"));
    Ok(load(files, STABLE)?)
}

/// Parses the files side by side: they are tens of megabytes, and this program is not optimised.
fn load(files: impl Iterator<Item = PathBuf>, stable: &[&str]) -> Result<Api, String> {
    let parse = |file: PathBuf| read(&file)?.parse().map_err(|why| format!("{}: {why}", file.display()));
    let threads: Vec<_> = files.map(|file| thread::spawn(move || parse(file))).collect();
    let crates = threads.into_iter().map(|thread| thread.join().expect("parsing does not panic"));
    Ok(Api::of(&Docs::new(crates.collect::<Result<_, _>>()?)?, stable))
}

fn read(file: &Path) -> Result<String, String> {
    fs::read_to_string(file).map_err(at(file))
}
