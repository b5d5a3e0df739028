//! Reads profiles, with the LLVM tools that match the compiler.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;

use super::source::CRATES;
use crate::failure::{Failure, at};
use crate::package::tools::output;

/// A stretch of source code with one counter. Lines and columns count from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Region {
    pub(super) line: usize,
    pub(super) column: usize,
    pub(super) last_line: usize,
    pub(super) last_column: usize,
}

/// For each file of the measured crates, whether each region has run, in any instance of a generic function.
pub(super) type Profile = BTreeMap<String, BTreeMap<Region, bool>>;

pub(super) struct Tools {
    profdata: PathBuf,
    cov: PathBuf,
}

impl Tools {
    /// Those of the toolchain, or else others of the same LLVM release: the format of profiles changes between releases.
    pub(super) fn find(root: &Path) -> Result<Self, Failure> {
        let rustc = |args: &[&str]| output(Command::new("rustc").args(args).current_dir(root));
        let wanted = major_version(&rustc(&["-vV"])?).ok_or("`rustc -vV` names no LLVM version")?;
        let toolchain = Path::new(rustc(&["--print", "target-libdir"])?.trim()).with_file_name("bin");
        let places = [
            (toolchain, String::new()),
            (PathBuf::new(), format!("-{wanted}")),
            (PathBuf::new(), String::new()),
        ];
        let mut candidates = places.into_iter().map(|(directory, suffix)| Self {
            profdata: directory.join(format!("llvm-profdata{suffix}")),
            cov: directory.join(format!("llvm-cov{suffix}")),
        });
        let version = |tool: &Path| major_version(&output(Command::new(tool).arg("--version")).ok()?);
        candidates.find(|it| [&it.profdata, &it.cov].iter().all(|tool| version(tool) == Some(wanted))).ok_or_else(|| {
            Failure::cannot_run(format!(
                "llvm-profdata and llvm-cov of LLVM {wanted} are missing: run `rustup component add llvm-tools`, or put them on the PATH"
            ))
        })
    }

    /// Adds the raw profiles that `program` has left in `directory`.
    pub(super) fn read(
        &self,
        program: &Path,
        directory: &Path,
        profile: &mut Profile,
    ) -> Result<(), Failure> {
        let files = fs::read_dir(directory).map_err(at(directory))?.flatten().map(|entry| entry.path());
        let raw = files.filter(|file| file.extension().is_some_and(|extension| extension == "profraw"));
        let merged = directory.with_extension("profdata");
        output(Command::new(&self.profdata).args(["merge", "--sparse", "-o"]).arg(&merged).args(raw))?;
        let mut export = Command::new(&self.cov);
        export.args(["export", "--skip-expansions", "--ignore-filename-regex=/sim/", "--instr-profile"]);
        add(&output(export.arg(merged).arg(program))?, profile)
            .map_err(|why| format!("llvm-cov export: {why}").into())
    }
}

/// The first number after `LLVM version`.
fn major_version(text: &str) -> Option<u32> {
    text.split_once("LLVM version")?.1.trim_start_matches([':', ' ']).split('.').next()?.parse().ok()
}

/// Adds the output of `llvm-cov export`.
fn add(json: &str, profile: &mut Profile) -> serde_json::Result<()> {
    #[derive(Deserialize)]
    struct Export {
        data: [Program; 1],
    }
    #[derive(Deserialize)]
    struct Program {
        functions: Vec<Instance>,
    }
    #[derive(Deserialize)]
    struct Instance {
        filenames: Vec<String>,
        regions: Vec<[usize; 8]>,
    }
    /// The kind of region that has code.
    const CODE: usize = 0;

    let Export { data: [Program { functions }] } = serde_json::from_str(json)?;
    for Instance { filenames, regions } in functions {
        for (place, path) in filenames.iter().enumerate() {
            let Some(start) = CRATES.iter().find_map(|directory| path.rfind(directory)) else { continue };
            let known = profile.entry(path[start..].to_owned()).or_default();
            for &[line, column, last_line, last_column, count, file, _, kind] in &regions {
                if file == place && kind == CODE {
                    *known.entry(Region { line, column, last_line, last_column }).or_default() |= count > 0;
                }
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_region_has_run_if_it_has_in_any_instance() {
        let json = r#"{"data":[{"files":[],"functions":[
            {"filenames":["/a/core/leases/src/b.rs"],"regions":[[1,1,1,9,7,0,0,0],[2,5,3,6,0,0,0,0],[4,1,4,2,0,0,0,2]]},
            {"filenames":["/a/core/leases/src/b.rs"],"regions":[[1,1,1,9,0,0,0,0],[2,5,3,6,0,0,0,0]]},
            {"filenames":["/a/sim/cluster/src/c.rs"],"regions":[[1,1,1,9,1,0,0,0]]}]}]}"#;
        let mut profile = Profile::new();
        add(json, &mut profile).unwrap();
        assert_eq!(Vec::from_iter(profile.keys()), ["core/leases/src/b.rs"]);
        let regions = profile["core/leases/src/b.rs"].iter().map(|(region, has_run)| (region.line, *has_run));
        assert_eq!(Vec::from_iter(regions), [(1, true), (2, false)]);
    }

    #[test]
    fn the_version_is_read_from_the_compiler_and_from_the_tools() {
        assert_eq!(major_version("release: 1.95.0\nLLVM version: 22.1.2\n"), Some(22));
        assert_eq!(major_version("Debian LLVM version 14.0.6\n"), Some(14));
        assert_eq!(major_version("Unknown command!"), None);
    }
}
