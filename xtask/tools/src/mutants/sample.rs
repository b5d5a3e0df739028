//! Which mutants there are, and which of them a seed draws.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use siphasher::sip::SipHasher13;

use crate::failure::Failure;
use crate::package::tools::output;

/// Another version of cargo-mutants would generate other mutants.
const VERSION: &str = "27.1.0";

/// The code that keeps an address on one host.
const SCOPE: [&str; 11] = [
    "--package=standin-leases",
    "--package=standin-cluster",
    "--file=core/leases/src/*.rs",
    "--file=core/leases/src/{leader,membership}/*.rs",
    "--file=core/cluster/src/{beacons,quorum}/*.rs",
    "--file=core/cluster/src/placement/assignment.rs",
    // A simulated cluster runs neither snapshots nor CTDB's placement.
    "--exclude={serde_as,external}.rs",
    // These are parts of the tests: planted bugs, assertions, and the model checker's view of a state.
    "--exclude={planted,check,relative}.rs",
    r"--exclude-re=::(check|shift|renumber)\b",
    "--no-config",
    "--no-shuffle",
];

pub(super) const DEFAULT_COUNT: u16 = 40;
/// So many replacements for each mutant of a sample are left out with it.
const REPLACEMENTS: usize = 3;

pub(super) struct Mutant {
    /// Unlike the name, it stays the same when lines move.
    pub(super) id: u64,
    pub(super) name: String,
    /// The mutation, for `git apply`.
    pub(super) patch: String,
}

pub(super) fn all_mutants(root: &Path) -> Result<Vec<Mutant>, Failure> {
    let mut list = Command::new(cargo_mutants(root)?);
    let listed: Vec<Value> = serde_json::from_str(&output(
        list.args(["mutants", "--list", "--json"]).args(SCOPE).current_dir(root),
    )?)?;
    let (mut all, mut seen) = (Vec::new(), BTreeMap::new());
    for one in &listed {
        let mutant = parse(one, &mut seen)
            .ok_or_else(|| format!("cargo-mutants has listed an unreadable mutant: {one}"))?;
        // Mutating such a line could enable a bug that we chose.
        if !mutant.patch.lines().any(|line| line.starts_with('+') && line.contains("Plant::")) {
            all.push(mutant);
        }
    }
    Ok(all)
}

/// `seen` counts the equal mutations in each function.
fn parse(listed: &Value, seen: &mut BTreeMap<String, u64>) -> Option<Mutant> {
    let (name, file, diff) = (listed["name"].as_str()?, listed["file"].as_str()?, listed["diff"].as_str()?);
    let key = format!("{file} {}", name.split_once(": ")?.1);
    let ordinal = *seen.entry(key.clone()).and_modify(|count| *count += 1).or_default();
    let patch = format!("--- a/{file}\n+++ b/{file}{}", &diff[diff.find("\n@@")?..]);
    Some(Mutant { id: hash(ordinal, key.as_bytes()), name: name.into(), patch })
}

/// Installs cargo-mutants in the user's cache, unless it is there.
fn cargo_mutants(root: &Path) -> Result<PathBuf, Failure> {
    let cache = std::env::home_dir().map_or_else(|| crate::target(root), |home| home.join(".cache/standin"));
    let directory = cache.join(format!("cargo-mutants-{VERSION}"));
    let program = directory.join("bin/cargo-mutants");
    if !program.exists() {
        let install = ["install", "cargo-mutants", "--locked", "--debug", "--version", VERSION, "--root"];
        if !crate::cargo(root).args(install).arg(&directory).status()?.success() {
            return Err(Failure::cannot_run(format!("cargo-mutants {VERSION} cannot be installed")));
        }
    }
    Ok(program)
}

/// For each place in the sample, a mutant and its replacements. Shards thus agree without knowing what compiles elsewhere.
pub(super) fn draw<'a>(all: &'a [Mutant], seed: u64, count: usize, except: &[u64]) -> Vec<Vec<&'a Mutant>> {
    let shuffled = |seed: u64| {
        let mut order: Vec<_> = all.iter().collect();
        order.sort_by_cached_key(|one| hash(seed, &one.id.to_le_bytes()));
        order.into_iter()
    };
    let taken: BTreeSet<u64> = except
        .iter()
        .flat_map(|seed| shuffled(*seed).take(count.max(DEFAULT_COUNT.into()) * (1 + REPLACEMENTS)))
        .map(|one| one.id)
        .collect();
    let order: Vec<_> = shuffled(seed).filter(|one| !taken.contains(&one.id)).collect();
    (0..count.min(order.len())).map(|slot| order[slot..].iter().copied().step_by(count).collect()).collect()
}

pub(super) fn hash(key: u64, bytes: &[u8]) -> u64 {
    SipHasher13::new_with_keys(key, 0).hash(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_depends_on_its_seed_and_avoids_another() {
        let all: Vec<_> =
            (0..200).map(|id| Mutant { id, name: String::new(), patch: String::new() }).collect();
        let ids = |seed, except| {
            draw(&all, seed, 40, except).iter().map(|slot| slot[0].id).collect::<BTreeSet<_>>()
        };
        assert_ne!(ids(1, &[]), ids(2, &[]));
        assert!(!ids(1, &[]).is_disjoint(&ids(2, &[])));
        assert!(ids(1, &[]).is_disjoint(&ids(2, &[1])));
        assert_eq!(ids(2, &[1]).len(), 40);
    }

    #[test]
    fn a_mutant_keeps_its_id_when_its_line_moves() {
        let listed = |line: u32| {
            let name = format!("a.rs:{line}:5: delete ! in f");
            serde_json::json!({ "name": name, "file": "a.rs", "diff": "--- a.rs\n+++ delete\n@@ -1 +1 @@\n" })
        };
        let mut seen = BTreeMap::new();
        let [first, second] = [1, 2].map(|line| parse(&listed(line), &mut seen).unwrap());
        assert_ne!(first.id, second.id);
        assert_eq!(first.id, parse(&listed(9), &mut BTreeMap::new()).unwrap().id);
        assert_eq!(first.patch, "--- a/a.rs\n+++ b/a.rs\n@@ -1 +1 @@\n");
    }
}
