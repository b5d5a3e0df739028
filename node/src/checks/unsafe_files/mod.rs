//! Root runs only what root controls: finds the configuration files and commands that another user could change.
//!
//! `check`, `reload`, `apply` and a host's first start refuse them. Any later start only [reports](watch) them, so that a host
//! can always reboot.

mod executed;
mod shell_text;
pub(crate) mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::unistd::{Uid, User, geteuid};
use standin_cluster::ProgramProbe;

use super::programs::interpreter;
use crate::config::file::check_commands::{of_probe, of_shell};
use crate::config::host::Host;
use crate::config::words::{joined, shell_word};
use crate::config::{ClusterFile, sources};
use crate::os::instance;
use crate::os::ownership::{Flaw, TrustedUsers, user_name};

/// The packaged scripts that execute their settings.
const SETTINGS: [(&str, &str); 2] = [
    ("/usr/lib/standin/claim-aws", "/etc/standin/aws"),
    ("/usr/lib/standin/notify", "/etc/standin/notify.conf"),
];

/// What runs a file.
#[derive(Clone, Debug)]
pub(crate) enum Caller {
    Check(String),
    Hook(String),
    Claim(IpAddr),
}

/// The files that commands execute as the daemon's user, each with its first caller.
#[derive(Debug, Default)]
pub(crate) struct Executables(BTreeMap<PathBuf, Caller>);

impl Executables {
    /// Those of the checks, hooks and claims that run on a node. Blocks.
    pub(crate) fn of_node(file: &ClusterFile, node: Option<IpAddr>, is_witness: bool) -> Self {
        let own = file.own_part(node);
        let mut all = Self::default();

        for (name, command) in own.hooks_of_host(is_witness) {
            all.add(&Caller::Hook(name.into()), &of_shell(command.clone()));
        }
        if is_witness {
            return all;
        }

        for check in &own.checks {
            if let Some(command) = of_probe(&check.test.to_probe()) {
                all.add(&Caller::Check(check.name.clone()), &command);
            }
        }
        for address in &own.addresses {
            if let Some(claim) = &address.claim {
                all.add(&Caller::Claim(address.public.address), claim);
            }
        }
        all
    }

    /// The same for the node whose address this host has. Blocks.
    pub(crate) fn of_this_host(file: &ClusterFile) -> Self {
        let role = file.role_of(&Host::read().unwrap_or_default());
        Self::of_node(file, role.node, role.is_witness)
    }

    /// Those of a text for the shell that exist on this machine. Blocks.
    pub(crate) fn existing(caller: &Caller, text: String) -> Self {
        let mut all = Self::default();
        all.add(caller, &of_shell(text));
        all.0.retain(|path, _| path.exists());
        all
    }

    fn add(&mut self, caller: &Caller, command: &ProgramProbe) {
        if command.user.as_deref().is_none_or(is_root) {
            for path in executed::paths(command) {
                self.0.entry(path).or_insert_with(|| caller.clone());
            }
        }
    }

    /// A line for each that another user could change, with the remedy. Blocks.
    pub(crate) fn findings(&self, trusted: &TrustedUsers) -> Vec<String> {
        let mut findings = Vec::new();
        for (path, caller) in &self.0 {
            let subject = match caller {
                Caller::Check(name) => format!("check {name}"),
                Caller::Hook(name) => format!("hook {name}"),
                Caller::Claim(address) => format!("the claim of {address}"),
            };

            let flaws = trusted.flaws(path);
            if !flaws.is_empty() {
                let problem = describe(&flaws) + &as_owner(caller, &flaws).unwrap_or_default();
                findings.push(format!("{subject} runs {} as root, but {problem}", path.display()));
                continue;
            }

            for helper in executed_by(path) {
                let flaws = trusted.flaws(&helper);
                if !flaws.is_empty() {
                    findings.push(format!(
                        "{subject} runs {} as root through {}, but {}",
                        helper.display(),
                        path.display(),
                        describe(&flaws)
                    ));
                }
            }
        }
        findings
    }
}

/// A line for each file of a configuration that another user could change or add, with the remedy. Blocks.
pub(crate) fn of_configuration(main: &Path, trusted: &TrustedUsers) -> Vec<String> {
    let directory = sources::directory(main);
    let fragments = sources::fragments(&directory).unwrap_or_default();
    // Reading the configuration refuses a directory that another user creates later.
    let directory = directory.symlink_metadata().is_ok().then_some(directory);

    let mut reported = BTreeSet::new();
    let mut findings = Vec::new();
    for path in [main.to_owned()].into_iter().chain(directory).chain(fragments) {
        let mut flaws = trusted.flaws(&path);
        flaws.retain(|flaw| reported.insert(flaw.clone()));
        if !flaws.is_empty() {
            findings.push(format!("{} decides what root runs, but {}", path.display(), describe(&flaws)));
        }
    }
    findings
}

/// Fails with all findings for a configuration that this process is to run. Blocks.
pub(crate) fn refuse(main: &Path, executables: &Executables) -> Result<(), String> {
    let findings = of_daemon(main, executables);
    findings.is_empty().ok_or_else(|| findings.join("\n"))
}

fn of_daemon(main: &Path, executables: &Executables) -> Vec<String> {
    let trusted = TrustedUsers::with(geteuid());
    [of_configuration(main, &trusted), executables.findings(&trusted)].concat()
}

/// Whether no daemon of this cluster has run on this host. Blocks.
pub(crate) fn is_first_start() -> bool {
    matches!(node_list().try_exists(), Ok(false))
}

/// Whom this host's daemon trusts, for other programs. Its files show which user it runs as. Blocks.
pub(crate) fn trusted_by_daemon() -> TrustedUsers {
    let files = [instance::run_directory().join("standind.pid"), node_list()];
    let owner = files.iter().find_map(|path| fs::metadata(path).ok()).map(|file| Uid::from_raw(file.uid()));
    TrustedUsers::with(owner.unwrap_or_else(geteuid))
}

fn node_list() -> PathBuf {
    instance::state_directory().join("nodes")
}

/// Whether the option `user` names root.
fn is_root(account: &str) -> bool {
    let name = account.split(':').next().unwrap_or_default();
    match name.parse::<u32>() {
        Ok(number) => number == 0,
        Err(_) => User::from_name(name).ok().flatten().is_some_and(|user| user.uid.is_root()),
    }
}

/// The interpreter of a script, and the settings of a packaged one.
fn executed_by(script: &Path) -> Vec<PathBuf> {
    // Opening a pipe would block.
    let interpreter = if script.is_file() { script.to_str().and_then(interpreter) } else { None };
    let settings = SETTINGS.iter().find(|(packaged, _)| script == Path::new(packaged)).map(|(_, path)| *path);
    let paths = interpreter.as_deref().into_iter().chain(settings).map(PathBuf::from);
    paths.filter(|path| path.is_absolute()).collect()
}

/// The causes, and the command that removes them.
fn describe(flaws: &[Flaw]) -> String {
    let mut owned = Vec::new();
    let mut writable = Vec::new();
    let mut chown = "chown root";
    let causes = joined(flaws, ", and ");

    for flaw in flaws {
        match flaw {
            Flaw::Owner { path, is_link, .. } => {
                owned.push(shell_word(path.display()));
                if *is_link {
                    chown = "chown -h root";
                }
            }
            Flaw::Mode { path, .. } => writable.push(shell_word(path.display())),
            Flaw::Unclaimed { .. } => return format!("{causes}: use a path in /etc/standin"),
        }
    }

    let commands =
        [(chown, owned), ("chmod go-w", writable)].into_iter().filter(|(_, paths)| !paths.is_empty());
    let commands = joined(commands.map(|(command, paths)| format!("{command} {}", paths.join(" "))), " && ");
    // A home directory, for example, has to stay its user's.
    let is_directory = |flaw: &Flaw| matches!(flaw, Flaw::Owner { path, .. } if path.is_dir());
    if flaws.iter().any(is_directory) {
        format!("{causes}: run `{commands}`, or move it to /etc/standin")
    } else {
        format!("{causes}: run `{commands}`")
    }
}

/// The other remedy for a user's file: to run it as that user.
fn as_owner(caller: &Caller, flaws: &[Flaw]) -> Option<String> {
    let owner = flaws.iter().rev().find_map(|flaw| match flaw {
        Flaw::Owner { user, .. } => Some(user_name(*user)),
        Flaw::Mode { .. } | Flaw::Unclaimed { .. } => None,
    })?;
    Some(match caller {
        Caller::Check(_) => format!(", or add `user = \"{owner}\"` to the check"),
        Caller::Hook(_) | Caller::Claim(_) => {
            format!(", or run it with `runuser -u {} --`", shell_word(&owner))
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "nodes = { a = '10.0.0.1', b = '10.0.0.2', w = '10.0.0.3' }\nwitnesses = 'w'\n\
        [[address]]\naddress = '192.0.2.1/32'\ninterface = 'eth0'\non-state = '/state'\nclaim = ['/claim']\n\
        [[address]]\naddress = '192.0.2.2/32'\ninterface = 'eth0'\nnodes = 'b'\naddress-up = '/only-b'\n\
        [[check]]\nname = 'plain'\ncommand = '/check'\n\
        [[check]]\nname = 'of-root'\ncommand = ['/of-root']\nuser = 'root:0'\n\
        [[check]]\nname = 'of-user'\ncommand = '/of-user'\nuser = 'nobody'\n\
        [commands]\nstart = '/start'\ncheck-down = '/down'\n";

    #[test]
    fn a_host_answers_for_what_it_runs_as_root() {
        let file = crate::config::parse(FILE).unwrap();
        let paths = |node: usize, is_witness| {
            let all = Executables::of_node(&file, Some(file.nodes[node]), is_witness);
            joined(all.0.keys().map(|path| path.display()), " ")
        };
        assert_eq!(paths(0, false), "/check /claim /down /of-root /start /state");
        assert_eq!(paths(1, false), "/check /claim /down /of-root /only-b /start /state");
        assert_eq!(paths(2, true), "/start");
    }

    #[test]
    fn the_remedy_is_one_command_with_quoted_paths() {
        let path = PathBuf::from("/my app");
        let flaws = [
            Flaw::Owner { path: path.clone(), user: 54_321, is_link: false },
            Flaw::Mode { path, mode: 0o775 },
        ];
        assert_eq!(
            describe(&flaws),
            "/my app belongs to the user 54321, and other users can write to /my app (mode 775): \
             run `chown root '/my app' && chmod go-w '/my app'`"
        );
    }
}
