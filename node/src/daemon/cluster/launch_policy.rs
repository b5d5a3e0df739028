//! What the launcher may run: the commands of configurations that it has parsed itself. This runs in the launcher.
//!
//! The commands of an activated file stay permitted after later reloads. Queued hooks, and the down hooks, claims and
//! units of removed addresses, may be due at any later time.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Mutex;

use standin_cluster::{ClaimAction, HookConfig};
use standin_core::time::Duration;

use super::{claims, commands};
use crate::checks::{probes, units};
use crate::config::file::reader::parse_sources;
use crate::config::file::sources::Sources;
use crate::config::{Address, ClusterFile, Commands};
use crate::net::fence::guard;
use crate::os::launcher::{Files, Policy, Program};
use crate::os::located_error::LocatedError;
use crate::os::mutex::lock;

/// A daemon settles one reload before the next, but reads that hung may end late.
const PROPOSALS_MAX: usize = 8;
const ACTIONS: [ClaimAction; 3] = [ClaimAction::Take, ClaimAction::Verify, ClaimAction::Release];

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Permit {
    Command { words: Vec<String>, environment: Vec<(String, String)>, user: Option<String> },
    Unit(String),
    Interface(String),
}

impl From<Program> for Permit {
    fn from(Program { words, environment, user, .. }: Program) -> Self {
        Self::Command { words, environment, user }
    }
}

/// The policy of a `standin.toml` cluster.
pub(crate) struct LaunchPolicy {
    path: PathBuf,
    activated: Mutex<BTreeSet<Permit>>,
    proposed: Mutex<BTreeMap<u64, BTreeSet<Permit>>>,
}

impl LaunchPolicy {
    pub(crate) fn new(files: Files) -> Result<Self, String> {
        let sources = Sources::from_files(files)?;
        let activated = Mutex::new(permits(&parse_sources(&sources)?));
        Ok(Self { path: sources.main.path, activated, proposed: Mutex::default() })
    }

    fn has(&self, permit: &Permit) -> bool {
        lock(&self.activated).contains(permit)
            || lock(&self.proposed).values().any(|all| all.contains(permit))
    }

    /// Whether the daemon may give a variable this value. Any other variable must be part of the permitted command.
    fn may_choose(&self, name: &str, value: &str) -> bool {
        let is_word = !value.starts_with('-')
            && value.chars().all(|it| it.is_alphanumeric() || "._-+:@#=,%".contains(it));
        let is_address = |text: &str| text.parse::<IpAddr>().is_ok();
        match name.strip_prefix("STANDIN_").unwrap_or_default() {
            "ADDRESS" | "NODE" | "LOST_NODE" => is_address(value),
            "LOST_NODE_ADDRESSES" => value.split(' ').all(is_address),
            "PREFIX" | "SERIAL" | "METRIC" => value.parse::<u64>().is_ok(),
            "ACTION" => ACTIONS.iter().any(|action| action.name() == value),
            "NODE_NAME" | "LOST_NODE_NAME" => is_word,
            "INTERFACE" => is_word || self.has(&Permit::Interface(value.into())),
            "STATE" => HookConfig::STATES.contains(&value),
            "VERDICT" => value.chars().all(|letter| letter.is_ascii_uppercase() || letter == ' '),
            "REASON" | "MESSAGE" => true,
            _ => false,
        }
    }
}

impl Policy for LaunchPolicy {
    fn read(&self) -> Result<Files, LocatedError> {
        Ok(Sources::read(&self.path)?.to_files())
    }

    fn propose(&self, number: u64, files: Files) -> Result<(), LocatedError> {
        let permits = permits(&parse_sources(&Sources::from_files(files)?)?);
        let mut proposed = lock(&self.proposed);
        proposed.insert(number, permits);
        if proposed.len() > PROPOSALS_MAX {
            proposed.pop_first();
        }
        Ok(())
    }

    fn settle(&self, number: u64, is_activated: bool) {
        let permits = lock(&self.proposed).remove(&number);
        lock(&self.activated).extend(permits.filter(|_| is_activated).unwrap_or_default());
    }

    fn check(&self, program: &Program) -> Result<(), String> {
        let mut fixed = program.clone();
        fixed.environment.retain(|(name, value)| !self.may_choose(name, value));
        let is_permitted = match units::named_in(program) {
            Some(units) => units.iter().all(|unit| self.has(&Permit::Unit(unit.clone()))),
            None => self.has(&fixed.into()),
        };
        (is_permitted && program.directory.is_none()).then_some(()).ok_or_else(|| {
            format!(
                "the launcher refuses it (expected a command, user and variables that follow from {})",
                self.path.display()
            )
        })
    }

    fn guard(&self) -> &[&str] {
        &guard::CONFINED
    }
}

fn permits(file: &ClusterFile) -> BTreeSet<Permit> {
    let Commands {
        address_up,
        address_down,
        start,
        unfit,
        fit,
        node_lost,
        check_down,
        check_up,
        verdict,
        timeout,
        at_once: _,
    } = &file.commands;
    let hooks = [address_up, address_down, start, unfit, fit, node_lost, verdict]
        .into_iter()
        .flatten()
        .chain(file.addresses.iter().flat_map(Address::hooks).map(|(_, command)| command));
    let hooks = hooks.map(|text| commands::hook("", text.clone(), Vec::new(), *timeout));
    let of_checks = [check_down, check_up].into_iter().flatten().flat_map(|text| {
        let hook = |name: &String| {
            commands::hook("", text.clone(), vec![("STANDIN_CHECK".into(), name.clone())], *timeout)
        };
        file.checks.iter().map(move |check| hook(&check.name))
    });
    let claims = file
        .addresses
        .iter()
        .filter_map(|address| address.claim.as_ref())
        .flat_map(|claim| ACTIONS.map(|action| claims::program(claim, action, Duration::ZERO)));
    let programs =
        hooks.chain(of_checks).chain(claims).chain(file.checks.iter().filter_map(probes::program_of));
    let units = file.units().map(|unit| Permit::Unit(unit.name.clone()));
    let by_node = file
        .addresses
        .iter()
        .filter_map(|address| address.node_interfaces.as_ref())
        .flat_map(BTreeMap::values);
    let interfaces = file.addresses.iter().map(|it| &it.public.interfaces).chain(by_node).flatten();
    // `collect` would hold all duplicates at once, and a range repeats its commands thousands of times.
    let mut all = BTreeSet::new();
    all.extend(programs.map(Permit::from).chain(units).chain(interfaces.cloned().map(Permit::Interface)));
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(hook: &str) -> Files {
        let text = format!(
            "nodes = '10.0.0.1'\nkey-file = '/key'\n[[address]]\naddress = '192.0.2.1/32'\nunits = 'web.service'\naddress-down = '{hook}'\n\
             [[check]]\nname = 'c'\ncommand = ['id']\nuser = 'nobody'"
        );
        vec![("f".into(), text.into())]
    }

    fn hook(text: &str) -> Program {
        commands::hook("", text.into(), vec![("STANDIN_ADDRESS".into(), "::1".into())], Duration::ZERO)
    }

    #[test]
    fn a_program_that_differs_from_the_file_is_refused() {
        let policy = LaunchPolicy::new(files("down")).unwrap();
        let file = parse_sources(&Sources::from_files(files("down")).unwrap()).unwrap();
        let check = probes::program_of(&file.checks[0]).unwrap();
        let unit = Program::new(["systemctl", "start", "--", "web.service"], std::time::Duration::ZERO);
        let changes: [fn(&mut Program); 7] = [
            |it| it.words.push("other.service".into()),
            |it| it.words[1] = "link".into(),
            |it| it.user = it.user.take().xor(Some("daemon".into())),
            |it| it.directory = Some("/tmp".into()),
            |it| it.environment.push(("PATH".into(), "tmp".into())),
            |it| it.environment.push(("_0".into(), "id".into())),
            |it| it.environment.push(("STANDIN_INTERFACE".into(), "$(id)".into())),
        ];
        for program in [hook("down"), check, unit] {
            assert_eq!(policy.check(&program), Ok(()));
            for change in changes {
                let mut changed = program.clone();
                change(&mut changed);
                assert!(policy.check(&changed).is_err(), "{changed:?}");
            }
        }
    }

    #[test]
    fn the_verdict_hook_may_get_any_message_but_only_a_word_as_its_verdict() {
        let text = "nodes = '10.0.0.1'\nkey-file = '/key'\n[commands]\nverdict = 'notify'";
        let policy = LaunchPolicy::new(vec![("f".into(), text.into())]).unwrap();
        let is_permitted = |verdict: &str| {
            let variables = [("STANDIN_VERDICT", verdict), ("STANDIN_MESSAGE", "AT RISK: `a`\n$b")];
            let environment = variables.map(|(name, value)| (name.into(), value.into())).into();
            policy.check(&commands::hook("verdict", "notify".into(), environment, Duration::ZERO)).is_ok()
        };

        assert!(is_permitted("AT RISK"));
        assert!(!is_permitted("$(id)"));
    }

    #[test]
    fn only_activated_files_stay_permitted() {
        let policy = LaunchPolicy::new(files("old")).unwrap();
        let permitted = || ["old", "new"].map(|text| policy.check(&hook(text)).is_ok());
        for is_activated in [false, true] {
            policy.propose(1, files("new")).unwrap();
            assert_eq!(permitted(), [true, true]);
            policy.settle(1, is_activated);
            assert_eq!(permitted(), [true, is_activated]);
        }
    }
}
