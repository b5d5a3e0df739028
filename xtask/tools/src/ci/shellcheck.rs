//! Finds the repository's shell scripts for `shellcheck`.

use std::path::Path;
use std::process::Command;

use super::output;

/// The first line of a script, or of a file that scripts include.
const FIRST_LINE: &str = "^(#!.*[/ ](ba)?sh( |$)|# shellcheck shell=)";

pub(super) fn command(root: &Path) -> Result<Command, String> {
    let mut git = Command::new("git");
    let matches = output(git.args(["grep", "--untracked", "-InE", FIRST_LINE]).current_dir(root))?;
    let scripts = matches.lines().filter_map(|line| Some(line.split_once(":1:#")?.0));
    let mut shellcheck = Command::new("shellcheck");
    shellcheck.arg("--external-sources").args(scripts).current_dir(root);
    Ok(shellcheck)
}
