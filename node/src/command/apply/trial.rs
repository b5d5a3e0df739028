//! Checks files on a host before they are installed, as its daemon would run them.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::{env, fs};

use standin_cluster::Status;

use super::disk::Disk;
use super::extras::{Access, Extras};
use super::files::{Files, MAIN};
use super::protocol::{Findings, Trial, Tried};
use super::staging::{Staging, at, create_directory};
use crate::checks::programs::is_plain;
use crate::command::preflight::{self, Finding, Kind, Scope};
use crate::command::{drain, drain_mark, services};
use crate::config::sources;
use crate::os::{instance, systemd};
use crate::state_files::last_reload::{IN_FORCE, LastReload, planned_restarts};

/// What systemd gives a service.
const SERVICE_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Takes over the variables of the daemon, if one `runs`. sudo's PATH often lacks what that finds.
pub(super) fn adopt_environment(runs: bool) {
    let pid = fs::read_to_string(instance::run_directory().join("standind.pid")).unwrap_or_default();
    let variables =
        if runs { fs::read(format!("/proc/{}/environ", pid.trim())).unwrap_or_default() } else { Vec::new() };
    let mut path = env::var_os("PATH").unwrap_or_default();
    path.push(format!(":{SERVICE_PATH}"));
    let mut all = BTreeMap::from([(OsStr::new("PATH"), path.as_os_str())]);
    for variable in variables.split(|byte| *byte == 0) {
        if let Some(at) = variable.iter().position(|byte| *byte == b'=').filter(|at| *at > 0) {
            all.insert(OsStr::from_bytes(&variable[..at]), OsStr::from_bytes(&variable[at + 1..]));
        }
    }
    all.retain(|name, _| !systemd::VARIABLES.iter().any(|own| name == own));
    for (name, value) in all {
        // SAFETY: the only other thread reads standard input, and never the environment.
        unsafe { env::set_var(name, value) };
    }
}

/// Runs `standin check` on a copy.
pub(super) fn check(
    disk: &Disk,
    files: &Files,
    with_moves: bool,
    trial: &Trial,
    socket: &Path,
    status: Option<&Status>,
) -> Result<Findings, String> {
    let file = files.parse(disk.config_file())?;
    file.key_file.iter().try_for_each(|path| disk.check_key_file(path))?;
    let copy = Copy::new(files, &trial.extras)?;
    // The key arrives with the files.
    let mut expected = vec![Kind::UnusableKey];
    // The other nodes may serve the addresses already.
    expected.extend((with_moves && status.is_none()).then_some(Kind::OtherHolder));
    if trial.stays_stopped {
        expected.extend([Kind::OtherHolder, Kind::OtherProgram]);
    }
    let is_stopped_member =
        with_moves && status.is_none() && instance::state_directory().join("nodes").exists();
    let present = is_stopped_member.then(|| crate::config::read(disk.config_file()).ok()).flatten();
    let installed: Vec<_> =
        present.iter().flat_map(|file| &file.addresses).map(|one| one.public.address).collect();
    let examine = |main: &Path, also_run: &[String], expected: &[Kind]| {
        preflight::run_on_copy(
            main,
            disk.config_file(),
            Scope::Host {
                socket: Some(socket),
                run_commands: false,
                also_run,
                expected,
                installed: &installed,
            },
        )
    };
    let found = examine(&copy.main, &trial.commands, &expected);
    let mut errors = copy.with_real_scripts(found.wrong);
    let mut warnings = copy.with_real_scripts(found.warnings);
    // A reload refuses these even if they are not new.
    let is_safe = found.unsafe_files.is_empty();
    errors.extend(copy.with_real_scripts(found.unsafe_files));

    if is_safe && status.is_some() && !errors.is_empty() {
        // A daemon tolerates what is wrong already, such as a masked unit. The place in the file may differ.
        // A fallback on the guard stays an error, until the file consents to it.
        let known = examine(&instance::run_directory().join(IN_FORCE), &[], &[Kind::FenceFallback]).wrong;
        warnings.extend(errors.extract_if(.., |error| known.iter().any(|old| old.is_same_as(error))));
    }

    let checks = found.checks.into_iter().map(|check| Tried {
        name: check.name,
        up: check.passed,
        failure: check.failure.map(|output| copy.real_scripts_in(output)),
    });
    let mut findings = Findings {
        errors: errors.iter().map(ToString::to_string).collect(),
        warnings: warnings.iter().map(ToString::to_string).collect(),
        checks: checks.collect(),
        ..Findings::default()
    };
    // During a switch-over, the other program serves until a drain ends.
    let is_drained = status.map_or_else(drain_mark::exists, drain::is_own_node_drained);
    if !is_drained && !trial.stays_stopped {
        findings.occupied = found.other_holders.occupied(|address| !trial.loaded.contains(&address));
    }
    if is_safe && let Some(status) = status {
        findings.restarts = planned_restarts(status, LastReload::read().ok().as_ref(), &file);
        findings.running_units = services::running_new_units(status, &file.to_config());
    }
    Ok(findings)
}

/// Files in a private directory, for as long as they are checked.
struct Copy {
    directory: PathBuf,
    main: PathBuf,
    /// Each new script, and its temporary path. That is beside the real one: a script may read its neighbours, and programs
    /// often cannot run from /run.
    scripts: Vec<(String, String)>,
    staging: Staging,
}

impl Copy {
    fn new(files: &Files, extras: &Extras) -> Result<Self, String> {
        let directory = PathBuf::from(format!("/run/standin-apply.{}", std::process::id()));
        let _ = fs::remove_dir_all(&directory);
        let mut copy =
            Self { main: directory.join(MAIN), directory, scripts: Vec::new(), staging: Staging::default() };
        create_directory(&sources::directory(&copy.main), 0o700)?;
        for (name, bytes) in &extras.scripts {
            let temporary = copy.staging.file(Path::new(name), bytes, &access_for_trial(name, extras))?;
            copy.scripts.push((name.clone(), temporary.to_string_lossy().into()));
        }
        let with_temporary_scripts = |line: &str| {
            copy.scripts
                .iter()
                .fold(line.to_owned(), |line, (name, temporary)| replace_path(&line, name, temporary))
        };
        for (path, text) in files.map_lines(with_temporary_scripts).at(&copy.main) {
            fs::write(&path, text).map_err(at(&path))?;
        }
        Ok(copy)
    }

    /// Undoes the renaming of scripts in a text that may quote a command or its output. That depends on no wording: it
    /// looks only for the temporary paths.
    fn real_scripts_in(&self, text: String) -> String {
        self.scripts.iter().fold(text, |text, (name, temporary)| text.replace(temporary, name))
    }

    fn with_real_scripts(&self, findings: Vec<Finding>) -> Vec<Finding> {
        findings
            .into_iter()
            .map(|finding| Finding { what: self.real_scripts_in(finding.what), ..finding })
            .collect()
    }
}

impl Drop for Copy {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.directory);
    }
}

/// The script's directories do not have their modes yet, so it has to protect itself.
fn access_for_trial(script: &str, extras: &Extras) -> Access {
    let mut access = extras.access.get(script).cloned().unwrap_or_else(|| Access::with_mode(0o700));
    for (name, directory) in extras.access.iter().filter(|(_, one)| one.is_directory && one.is_private()) {
        if name == "." || Path::new(script).starts_with(name) {
            access.mode &= 0o700 | (directory.mode & 0o070);
            access.group.clone_from(&directory.group);
        }
    }
    access
}

/// Replaces a path, except where it is a part of a longer one.
fn replace_path(text: &str, path: &str, replacement: &str) -> String {
    let mut replaced = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once(path) {
        let is_whole = !before.ends_with(is_plain) && !after.starts_with(is_plain);
        replaced += before;
        replaced += if is_whole { replacement } else { path };
        rest = after;
    }
    replaced + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_paths_are_replaced() {
        let text = "command = '/etc/a && /etc/a.sh; /opt/etc/a \"/etc/a\"'";
        assert_eq!(replace_path(text, "/etc/a", "/b"), "command = '/b && /etc/a.sh; /opt/etc/a \"/b\"'");
    }
}
