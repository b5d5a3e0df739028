//! The copy of the source that is mutated and built. The user's files are never changed.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::sample::{Mutant, hash};
use crate::build::{JSON_MESSAGES, executable};
use crate::failure::{Failure, at};
use crate::package::tools::output;

/// Saved results count only while these are unchanged.
const INPUTS: [&str; 8] = [
    "Cargo.lock",
    "Cargo.toml",
    "core",
    "sim",
    "scenarios",
    "tests/simulation/leases",
    "tests/simulation/outcomes",
    "xtask/tools/src/mutants",
];

/// A program to build: the test that cargo is asked for, and the program's name.
pub(super) struct Program(&'static str, &'static str);
/// Built by way of its test, so that it shares its libraries with the model checker.
pub(super) const SIMULATOR: Program = Program("program", "standin-sim-cluster");
pub(super) const OUTCOMES: Program = Program("outcomes", "outcomes");
pub(super) const MODEL_CHECKER: Program = Program("leases", "leases");

pub(super) struct Tree {
    root: PathBuf,
    /// Also holds a copy of `scenarios`.
    pub(super) results: PathBuf,
    directory: PathBuf,
    /// The files that git tracks, with their uncommitted changes.
    commit: String,
}

impl Tree {
    pub(super) fn of(root: &Path) -> Result<Self, Failure> {
        let git = |args: &[&str]| output(Command::new("git").args(args).current_dir(root));
        let directory = crate::target(root).join("mutants");
        fs::create_dir_all(directory.join("source")).map_err(at(&directory))?;
        // Shards start together, and git does not wait for its index.
        let lock = File::open(root)?;
        lock.lock()?;
        let is_clean = git(&["status", "--porcelain", "--untracked-files=no"])?.is_empty();
        let commit =
            git(if is_clean { &["rev-parse", "HEAD"] } else { &["stash", "create"] })?.trim().to_owned();
        let inputs = git(&[&["ls-tree", &commit][..], &INPUTS].concat())?;
        let results = directory.join(format!("results/{:016x}", hash(0, inputs.as_bytes())));
        if !results.exists() {
            // An edit during a run must not reach its scenarios.
            let new = results.with_extension("new");
            let copy = r#"mkdir -p "$1" && git archive "$0" scenarios | tar -xC "$1""#;
            output(Command::new("sh").args(["-c", copy, &commit]).arg(&new).current_dir(root))?;
            fs::rename(new, &results).map_err(at(&results))?;
        }
        Ok(Self { root: root.into(), results, directory, commit })
    }

    /// Builds a program, and copies it to `copy`. Returns false if the mutant does not compile.
    pub(super) fn build(
        &self,
        mutant: Option<&Mutant>,
        program: &Program,
        copy: &Path,
    ) -> Result<bool, Failure> {
        let lock = File::open(&self.directory)?;
        lock.lock()?;
        let source = self.check_out(mutant, &copy.with_file_name("mutation.diff"))?;
        let built = crate::cargo(&source)
            .args(["build", "--profile=mutants", "-p=standin-sim-cluster", "-p=standin-simulation"])
            .args(["--test", program.0, JSON_MESSAGES])
            .env("CARGO_TARGET_DIR", self.directory.join("build"))
            .env_remove("CARGO_INCREMENTAL")
            .output()?;
        let errors = String::from_utf8_lossy(&built.stderr);
        // A full disk or a killed compiler says nothing about the mutant.
        let mut lines = errors.lines().zip(errors.lines().skip(1));
        if mutant.is_some() && lines.any(|(line, next)| line.starts_with("error") && next.contains("--> ")) {
            return Ok(false);
        }
        let path = executable(&String::from_utf8_lossy(&built.stdout), program.1)
            .ok_or_else(|| Failure::cannot_run(format!("{} does not build:\n{errors}", program.1)))?;
        fs::copy(path, copy).map_err(at(copy))?;
        Ok(true)
    }

    /// Git undoes the last mutation, and touches no other file, so the build stays incremental.
    fn check_out(&self, mutant: Option<&Mutant>, patch: &Path) -> Result<PathBuf, Failure> {
        let source = self.directory.join("source");
        let git = || {
            let mut git = Command::new("git");
            git.env("GIT_DIR", self.root.join(".git")).env("GIT_INDEX_FILE", self.directory.join("index"));
            git.env("GIT_WORK_TREE", &source).current_dir(&source);
            git
        };
        // Left by a run that was killed.
        let _ = fs::remove_file(self.directory.join("index.lock"));
        output(git().args(["read-tree", "-u", "--reset", &self.commit]))?;
        if let Some(mutant) = mutant {
            fs::write(patch, &mutant.patch).map_err(at(patch))?;
            output(git().arg("apply").arg(patch))?;
        }
        Ok(source)
    }
}
