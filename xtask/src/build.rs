//! Building a program of the workspace and finding where cargo put it.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::cargo;
use crate::failure::no_cargo;

/// Builds the simulator in a profile and says where it lies.
pub(crate) fn simulator(root: &Path, profile: &str) -> Result<PathBuf, String> {
    // Only daemons that keep real times need `core` optimised in a debug build, and it would take twice as long.
    let quickly = "--config=profile.dev.package.standin-core.opt-level=0";
    let args = ["--profile", profile, "--package=standin-sim", "--bin=standin-sim", quickly];
    with(root, "standin-sim", &args, |_| {})
}

/// Builds `bin` of `package` in a profile and says where it lies.
pub(crate) fn program(root: &Path, package: &str, bin: &str, profile: &str) -> Result<PathBuf, String> {
    with(root, bin, &["--profile", profile, "--package", package, "--bin", bin], |_| {})
}

/// Runs `cargo build ARGS…`, with something more said to cargo, and says where `bin` lies.
pub(crate) fn with(
    root: &Path,
    bin: &str,
    args: &[&str],
    also: impl FnOnce(&mut Command),
) -> Result<PathBuf, String> {
    let mut cargo = cargo(root);
    also(&mut cargo);
    run(cargo.arg("build").args(args).arg(JSON_MESSAGES), bin)
}

/// Makes cargo report the files that it builds.
pub(crate) const JSON_MESSAGES: &str = "--message-format=json-render-diagnostics";

/// Runs a cargo command that has [`JSON_MESSAGES`], and returns the path of `bin`.
pub(crate) fn run(cargo: &mut Command, bin: &str) -> Result<PathBuf, String> {
    let built = cargo.stdin(Stdio::null()).stderr(Stdio::inherit()).output().map_err(no_cargo)?;
    if !built.status.success() {
        return Err(format!("{bin} does not build"));
    }
    executable(&String::from_utf8_lossy(&built.stdout), bin)
        .ok_or_else(|| format!("cargo did not say where {bin} lies"))
}

/// What cargo says of a thing it has built.
#[derive(serde::Deserialize)]
struct Artifact {
    target: Target,
    executable: Option<PathBuf>,
}

#[derive(serde::Deserialize)]
struct Target {
    name: String,
}

/// Finds the program among cargo's messages, wherever the target directory is.
fn executable(messages: &str, bin: &str) -> Option<PathBuf> {
    let artifacts = messages.lines().rev().filter_map(|line| serde_json::from_str::<Artifact>(line).ok());
    artifacts.filter(|artifact| artifact.target.name == bin).find_map(|artifact| artifact.executable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_is_found_among_cargos_messages() {
        let messages = r#"{"reason":"compiler-artifact","target":{"name":"serde"},"executable":null}
{"reason":"compiler-artifact","target":{"name":"standin_sim"},"executable":null}
{"reason":"compiler-artifact","target":{"name":"standin-sim"},"executable":"/t/sim/standin-sim"}
{"reason":"build-finished","success":true}
"#;
        assert_eq!(executable(messages, "standin-sim"), Some("/t/sim/standin-sim".into()));
        assert_eq!(executable(messages, "standind"), None);
    }

    #[test]
    fn no_program_is_made_up() {
        let messages = "not json\n{\"reason\":\"build-finished\",\"success\":true}\n";
        assert_eq!(executable(messages, "standin-sim"), None);
    }
}
