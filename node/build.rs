//! Names the commit in released programs. Others would be built anew with each commit.

use std::env;
use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo:rerun-if-env-changed=STANDIN_COMMIT");
    println!("cargo:rerun-if-changed=build.rs");
    let commit = env::var("STANDIN_COMMIT").ok().or_else(built_from);
    if let Some(commit) = commit.filter(|commit| !commit.is_empty()) {
        println!("cargo:rustc-env=STANDIN_VERSION={} ({commit})", env!("CARGO_PKG_VERSION"));
    } else {
        println!("cargo:rustc-env=STANDIN_VERSION={}", env!("CARGO_PKG_VERSION"));
    }
}

/// The commit of the folder that this package lies in, of a release.
fn built_from() -> Option<String> {
    let moves = Path::new("../.git/logs/HEAD");
    // `TARGET/PROFILE/build/PACKAGE/out`; `$PROFILE` is `release` for all that inherit it.
    let out = env::var("OUT_DIR").unwrap_or_default();
    let profile = Path::new(&out).ancestors().nth(3)?.file_name()?;
    if !["release", "dist", "manual"].iter().any(|name| profile == *name) || !Path::new("../.git").exists() {
        return None;
    }
    if moves.exists() {
        println!("cargo:rerun-if-changed={}", moves.display());
    }
    let said = Command::new("git").args(["rev-parse", "--short=9", "HEAD"]).output().ok()?;
    said.status.success().then(|| String::from_utf8_lossy(&said.stdout).trim().to_owned())
}
