//! Warns of names that never existed during a run. A mistyped one makes a fault harmless, and any `not` expectation true.

use std::collections::BTreeSet;
use std::net::IpAddr;

use standin_base::text::nearest;

use super::parse::statements;
use super::parse_action::{LEADER, leader, resolve};
use super::words::alternatives;
use crate::kit::Kit;
use crate::plan::StepAction;
use crate::run::Run;
use crate::world::fault::{AddressRef, Fault};
use crate::world::scripts::short_name;

/// How many existing names a warning lists if none is near.
const LISTED_MAX: usize = 8;

/// Something that a scenario can refer to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Name {
    /// An IP address.
    Address(IpAddr),
    /// A health check.
    Check(String),
    /// A systemd unit.
    Unit(String),
    /// An event script.
    Script(String),
}

impl Name {
    const fn kind(&self) -> &'static str {
        match self {
            Self::Address(_) => "address",
            Self::Check(_) => "check",
            Self::Unit(_) => "unit",
            Self::Script(_) => "script",
        }
    }

    fn text(&self) -> String {
        match self {
            Self::Address(address) => address.to_string(),
            Self::Check(name) | Self::Unit(name) | Self::Script(name) => name.clone(),
        }
    }
}

/// A part of a scenario in which a kit finds names.
#[derive(Debug)]
pub enum Statement<'a, A, F> {
    /// `set NAME VALUE`.
    Setting(&'a str, &'a str),
    /// A verb of the protocol.
    Action(&'a A),
    /// The fact of an expectation.
    Fact(&'a F),
}

/// The names of one run. Lines count from 1.
#[derive(Default)]
pub(super) struct Names {
    used: BTreeSet<(usize, Name)>,
    existing: BTreeSet<Name>,
    /// The steps for which `leader` named no suitable host, and why.
    skipped: Vec<(usize, String)>,
}

impl Names {
    /// Begins with the names in the settings of a scenario's text.
    pub(super) fn of_settings<K: Kit>(text: &str) -> Self {
        let mut names = Self::default();
        for statement in statements(text) {
            let words: Vec<_> = statement.words().map(|word| word.text).collect();
            if let ["set", name, value @ ..] = &words[..] {
                names.uses::<K>(
                    statement.line,
                    Statement::Setting(&name.to_ascii_lowercase(), &value.join(" ")),
                );
            }
        }
        names
    }

    pub(super) fn uses<K: Kit>(&mut self, line: usize, statement: Statement<'_, K::Action, K::Fact>) {
        self.used.extend(K::names_in(statement).into_iter().map(|name| (line, name)));
    }

    /// A step is about to be applied.
    pub(super) fn step<K: Kit>(&mut self, run: &Run<K>, line: usize, action: &StepAction<K::Action>) {
        match action {
            StepAction::Fault(Fault::AddressDel(_, AddressRef::Given(address))) => {
                self.used.insert((line, Name::Address(*address)));
            }
            StepAction::Fault(Fault::AddressAdd(_, _, AddressRef::Given(address), _)) => {
                self.existing.insert(Name::Address(*address));
            }
            StepAction::Fault(Fault::Script(.., Some(script))) => {
                self.used.insert((line, Name::Script(short_name(script).to_owned())));
            }
            StepAction::Fault(_) | StepAction::Look => {}
            StepAction::Protocol(action) => {
                self.uses::<K>(line, Statement::Action(action));
                if action.to_string().split(' ').nth(1) == Some(LEADER)
                    && leader(&run.kit, &run.world).is_none()
                {
                    self.skipped.push((line, "no host leads when the step begins".to_owned()));
                }
            }
            StepAction::Joined(all) => all.iter().for_each(|action| self.step(run, line, action)),
            StepAction::OnLeader(text) => match resolve(&run.kit, &run.world, text) {
                Ok(action) => self.step(run, line, &action),
                Err(why) => self.skipped.push((line, format!("the step does nothing: {why}"))),
            },
        }
    }

    /// Records the names that exist now.
    pub(super) fn observe<K: Kit>(&mut self, run: &Run<K>) {
        let world = &run.world;
        self.existing.extend(run.kit.existing_names(world));
        self.existing.extend(world.watched().iter().copied().map(Name::Address));
        for host in world.members().map(|host| world.host(host)) {
            let addresses = host.kernel.interfaces().iter().flat_map(|interface| &interface.addresses);
            self.existing.extend(addresses.map(|one| Name::Address(one.address)));
            let scripts = host.scripts.installed().iter();
            self.existing.extend(scripts.map(|script| Name::Script(short_name(&script.name).to_owned())));
        }
    }

    /// The warnings about steps that found no leader.
    pub(super) fn skipped_steps(&self) -> impl Iterator<Item = String> {
        self.skipped.iter().map(|(line, what)| format!("warning: line {line}: {what}"))
    }

    /// In the order of their lines.
    pub(super) fn warnings(&self) -> Vec<String> {
        let unknown = self.used.iter().filter(|(_, name)| !self.existing.contains(name));
        let mut all: Vec<_> = unknown.map(|(line, name)| (*line, self.describe_unknown(name))).collect();
        all.extend_from_slice(&self.skipped);
        all.sort();
        all.iter().map(|(line, what)| format!("warning: line {line}: {what}")).collect()
    }

    fn describe_unknown(&self, name: &Name) -> String {
        let known: Vec<_> =
            self.existing.iter().filter(|it| it.kind() == name.kind()).map(Name::text).collect();
        let known: Vec<_> = known.iter().map(String::as_str).collect();
        let text = name.text();
        // Of equally near ones, prefer one whose characters are merely swapped.
        let sorted = |text: &str| {
            let mut bytes = text.as_bytes().to_vec();
            bytes.sort_unstable();
            bytes
        };
        let swapped = known.iter().copied().filter(|it| sorted(it) == sorted(&text));
        let advice = match nearest(&text, swapped.chain(known.iter().copied())) {
            Some(near) => format!("did you mean `{near}`?"),
            None if known.is_empty() => format!("the run had no {}", name.kind()),
            None => {
                format!("the run had for example {}", alternatives(&known[..known.len().min(LISTED_MAX)]))
            }
        };
        format!("the {} `{}` never existed; {advice}", name.kind(), text.escape_debug())
    }
}
