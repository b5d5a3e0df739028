//! Identifies the code that decides and records by a digest of its sources: only released builds know their commit.

use std::fs;
use std::path::{Path, PathBuf};

fn main() {
    let mut files = Vec::new();
    for directory in ["../core/src", "src"] {
        find(Path::new(directory), &mut files);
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
    for path in fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if path.is_dir() {
            find(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
}
