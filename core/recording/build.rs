//! Identifies the code that decides and records by a digest of its sources: only released builds know their commit.

use std::fs;
use std::path::{Path, PathBuf};

/// This crate, and those that the recorded machine is made of.
const SOURCES: [&str; 6] =
    ["../base/src", "../leases/src", "../cluster/src", "../ctdb-tools/src", "../ctdb-wire/src", "src"];

fn main() {
    let mut files = Vec::new();
    if Path::new("Cargo.toml.orig").exists() {
        // A published crate has no neighbours. Its manifest names their exact versions.
        files.push("Cargo.toml".into());
        find(Path::new("src"), &mut files);
    } else {
        SOURCES.iter().for_each(|directory| find(Path::new(directory), &mut files));
    }
    files.sort();
    // A new file changes the one that declares its module.
    files.iter().for_each(|file| println!("cargo:rerun-if-changed={}", file.display()));
    let bytes = files.iter().flat_map(|file| fs::read(file).expect("a source file can be read"));
    // FNV-1a.
    let digest = bytes
        .fold(0xcbf2_9ce4_8422_2325, |sum: u64, byte| (sum ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3));
    println!("cargo:rustc-env=STANDIN_SOURCES={digest:016x}");
}

fn find(directory: &Path, files: &mut Vec<PathBuf>) {
    // A directory that has moved must fail the build, not drop out of the digest.
    let entries = fs::read_dir(directory).unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
    for path in entries.flatten().map(|entry| entry.path()) {
        if path.is_dir() {
            find(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
}
