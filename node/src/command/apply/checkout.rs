//! A configuration that is deployed with `--host`, usually from git. Only its text is taken: its modes mean nothing, and the
//! scripts come from the node.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::copies::Copies;
use super::extras::{Access, own_directory};
use super::files::Files;
use super::hosts::Hosts;
use super::protocol::{Request, Scripts};
use super::script_store::{hash_file, looks_like_a_script};
use super::survey::Survey;
use crate::command::failure::{Failure, Outcome};
use crate::config::sources::sets_nothing;

/// Fails unless the local node has each script that is beside the `main` file. Otherwise the run would succeed without
/// deploying it. `paths` are those that may be scripts, and `found` is what the node has of them.
pub(super) fn refuse_other_scripts(
    main: &Path,
    paths: &BTreeMap<String, bool>,
    found: Option<&Scripts>,
    hosts: &mut Hosts,
) -> Outcome<()> {
    let local = hosts.survey.local;
    let node = hosts.name(local);
    let mut errors = Vec::new();
    for (name, path) in scripts_beside(main, paths, found) {
        if hosts.survey.own().is_instance {
            return Err(Failure::config(format!(
                "{} would not be deployed, because an instance has no scripts (expected `--host` with another node)",
                path.display()
            )));
        }

        let ours = hash_file(&path).map_err(Failure::config)?;
        let theirs: Option<String> =
            hosts.ask(local, &Request::HashScript(name.into())).map_err(Failure::refused)?;
        if theirs.is_none() {
            errors.push(format!("{} is missing on {node} (expected it at {name})", path.display()));
        } else if theirs != ours {
            errors.push(format!("{} differs from {name} on {node}", path.display()));
        }
    }

    if errors.is_empty() {
        return Ok(());
    }
    errors.push(format!("Scripts are copied from {node}, not from this machine: install them there first."));
    Err(Failure::config(errors.join("\n")))
}

/// The scripts in the directory of the `main` file, which stands for `/etc/standin`, by their paths on a node.
fn scripts_beside<'a>(
    main: &Path,
    paths: &'a BTreeMap<String, bool>,
    found: Option<&Scripts>,
) -> BTreeMap<&'a str, PathBuf> {
    let mut scripts = BTreeMap::new();
    for (name, is_run) in paths {
        let Ok(below) = Path::new(name).strip_prefix(own_directory()) else { continue };
        let path = main.with_file_name("").join(below);
        let is_copied = found.is_some_and(|scripts| scripts.found.contains_key(name));
        if path.is_file() && (*is_run || is_copied || looks_like_a_script(&path)) {
            scripts.insert(name.as_str(), path);
        }
    }
    scripts
}

/// Gives mode 600 to each of the files that a host does not have yet, because a command in it may have a password. The
/// package's template does not count as a file.
pub(super) fn make_new_files_private(files: &Files, survey: &Survey, copies: &mut Copies) {
    for (node, host) in &survey.hosts {
        let is_configured = host.on_disk.named().any(|(_, text)| !sets_nothing(text.as_bytes()));
        let access = &mut copies.extras.entry(*node).or_default().access;
        for (name, _) in files.named() {
            if !is_configured || !host.extras.access.contains_key(&name) {
                access.insert(name, Access::with_mode(0o600));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::net::IpAddr;

    use super::super::extras::Extras;
    use super::super::files::MAIN;
    use super::super::protocol::HostState;
    use super::*;

    #[test]
    fn only_a_script_beside_the_file_is_compared() {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join("checks")).unwrap();
        for (name, text) in [("checks/run", "true"), ("argument", "#!/bin/sh"), ("password", "secret")] {
            fs::write(directory.path().join(name), text).unwrap();
        }
        let paths = [("checks/run", true), ("argument", false), ("password", false), ("elsewhere", true)]
            .map(|(name, is_run)| (format!("/etc/standin/{name}"), is_run))
            .into();

        let scripts = scripts_beside(&directory.path().join("production.toml"), &paths, None);

        let expected = [
            ("/etc/standin/argument", directory.path().join("argument")),
            ("/etc/standin/checks/run", directory.path().join("checks/run")),
        ];
        assert_eq!(scripts, expected.into());
    }

    /// The files that become private on a host with this main file, if a fragment is added.
    fn private_files(main: &str) -> Vec<String> {
        let node = IpAddr::from([10, 0, 0, 1]);
        let host = HostState {
            on_disk: Files { main: main.into(), ..Files::default() },
            extras: Extras { access: [(MAIN.into(), Access::with_mode(0o644))].into(), ..Extras::default() },
            ..HostState::default()
        };
        let survey = Survey { local: node, hosts: [(node, host)].into() };
        let files = Files { main: "port = 2".into(), fragments: [("db.toml".into(), String::new())].into() };

        let mut copies = Copies::default();
        make_new_files_private(&files, &survey, &mut copies);

        let access = &copies.extras[&node].access;
        assert!(access.values().all(|access| *access == Access::with_mode(0o600)));
        access.keys().cloned().collect()
    }

    #[test]
    fn an_existing_file_keeps_its_mode() {
        assert_eq!(private_files("port = 1"), ["standin.d/db.toml"]);
    }

    #[test]
    fn the_template_is_replaced_by_a_private_file() {
        let template = "# nodes = []\nkey-file = \"/etc/standin/key\"\n";
        assert_eq!(private_files(template), ["standin.d/db.toml", MAIN]);
    }
}
