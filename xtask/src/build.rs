//! Building a program of the workspace and finding where cargo put it.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::cargo;
use crate::failure::{Failure, no_cargo, not_started};

/// The packages and features of every debug build of the tests. Cargo merges the features of the selected packages, so
/// another selection may compile the libraries again. Choose among the targets instead.
pub const WORKSPACE: [&str; 4] = ["--workspace", "--exclude", SIMULATION, "--all-features"];

/// The package of the optimised tests. Every build in their profile `sim` selects it too, and so gets the same features.
pub const SIMULATION: &str = "standin-simulation";

/// Builds a program with the same libraries as the tests.
pub fn tool(root: &Path, name: &str) -> Result<PathBuf, String> {
    as_tested(root, name, &["--bin", name])
}

/// The same for any of cargo's options that select targets. Returns the path of the program `name`.
pub fn as_tested(root: &Path, name: &str, targets: &[&str]) -> Result<PathBuf, String> {
    // The features of dev-dependencies count only if a test is among the targets. This is the smallest.
    with(root, name, &[&WORKSPACE[..], targets, &["--test", "xtask"]].concat(), |_| {})
}

/// Replaces this process with a program that has been built. Returns the exit status if that fails.
pub fn exec(built: Result<PathBuf, String>, args: &[OsString]) -> i32 {
    match built {
        Ok(program) => not_started(&program, &Command::new(&program).args(args).exec()),
        Err(why) => Failure::cannot_run(why).print(),
    }
}

/// The crates that the profile `dev` optimises for daemons. One simulated run would not repay the longer build.
const OPTIMISED: [&str; 5] =
    ["standin-base", "standin-leases", "standin-cluster", "standin-ctdb-tools", "standin-ctdb-wire"];

/// Builds the simulator of all protocols in a profile, and returns its path.
pub fn simulator(root: &Path, profile: &str) -> Result<PathBuf, String> {
    named_simulator(root, "standin-sim", profile)
}

/// The same for the simulator in the package `name`.
pub(crate) fn named_simulator(root: &Path, name: &str, profile: &str) -> Result<PathBuf, String> {
    let mut args = vec!["--profile", profile, "--package", name, "--bin", name];
    if profile == "sim" {
        args.extend(["--package", SIMULATION]);
    }
    with(root, name, &args, |cargo| {
        cargo.args(OPTIMISED.map(|package| format!("--config=profile.dev.package.{package}.opt-level=0")));
        // The report of a crash lists the callers in the machine with their lines.
        cargo.arg("--config=profile.dev.debug='line-tables-only'");
        for package in ["standin-sim-engine", "standin-sim-cluster"] {
            cargo.arg(format!("--config=profile.dev.package.{package}.debug=false"));
        }
    })
}

/// Builds `bin` of `package` in a profile and says where it lies.
pub fn program(root: &Path, package: &str, bin: &str, profile: &str) -> Result<PathBuf, String> {
    with(root, bin, &["--profile", profile, "--package", package, "--bin", bin], |_| {})
}

/// Runs `cargo build ARGS…`, with something more said to cargo, and says where `bin` lies.
pub fn with(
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
pub const JSON_MESSAGES: &str = "--message-format=json-render-diagnostics";

/// Runs a cargo command that has [`JSON_MESSAGES`], and returns the path of `bin`.
pub fn run(cargo: &mut Command, bin: &str) -> Result<PathBuf, String> {
    eprintln!("xtask: building {bin}");
    let built = cargo.stdin(Stdio::null()).stderr(Stdio::inherit()).output().map_err(no_cargo)?;
    if !built.status.success() {
        return Err(format!("{bin} does not build"));
    }
    executable(&String::from_utf8_lossy(&built.stdout), bin)
        .ok_or_else(|| format!("cargo did not say where {bin} lies"))
}

/// Finds the program among cargo's messages, wherever the target directory is.
pub fn executable(messages: &str, bin: &str) -> Option<PathBuf> {
    let name = format!(r#""name":"{bin}""#);
    let mut artifacts = messages.lines().rev().filter(|line| line.contains(&name));
    artifacts.find_map(|line| json_string(line.split_once(r#""executable":""#)?.1)).map(PathBuf::from)
}

/// Reads a JSON string without control characters, from after its opening quote.
fn json_string(text: &str) -> Option<String> {
    let (mut chars, mut string) = (text.chars(), String::new());
    loop {
        string.push(match chars.next()? {
            '"' => return Some(string),
            '\\' => chars.next().filter(|escaped| matches!(escaped, '"' | '\\'))?,
            other => other,
        });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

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
    fn a_path_may_contain_quotes_and_backslashes() {
        let message = r#"{"target":{"name":"a"},"executable":"/é \"b\"\\/a","fresh":true}"#;
        assert_eq!(executable(message, "a"), Some(r#"/é "b"\/a"#.into()));
    }

    #[test]
    fn the_list_of_optimised_crates_matches_the_profile() {
        let (_, profiles) = include_str!("../../Cargo.toml").split_once("[profile.dev.package]\n").unwrap();
        let names: Vec<_> = profiles.lines().map_while(|line| line.strip_suffix(".opt-level = 1")).collect();
        assert_eq!(names, OPTIMISED);
    }

    /// Otherwise one edit would optimise the same crate for each of them.
    #[test]
    fn the_optimised_simulators_and_tests_use_the_same_features() {
        let features = |packages: &[&str]| -> BTreeSet<String> {
            let mut tree = cargo(&crate::root());
            tree.args(["tree", "--prefix=none", "--edges=no-dev", "--format={p} {f}"]);
            let tree = tree.args(packages.iter().flat_map(|name| ["--package", name])).output().unwrap();
            assert!(tree.status.success(), "{tree:?}");
            let tree = String::from_utf8(tree.stdout).unwrap();
            tree.lines().map(|line| line.trim_end_matches("(*)").trim().into()).collect()
        };
        for simulator in ["standin-sim", "standin-sim-cluster"] {
            let changed = &features(&[SIMULATION]) - &features(&[SIMULATION, simulator]);
            assert_eq!(changed, BTreeSet::new(), "{simulator}");
        }
    }

    #[test]
    fn no_program_is_made_up() {
        let messages = "not json\n{\"reason\":\"build-finished\",\"success\":true}\n";
        assert_eq!(executable(messages, "standin-sim"), None);
    }
}
