//! The addresses, checks and units that a scenario refers to, and those that the hosts' files have.

use standin_sim_engine::scenario::names::{Name, Statement};
use standin_sim_engine::world::World;

use crate::daemon::Simulated;
use crate::facts::{Claim, Fact};
use crate::host;
use crate::verbs::{Action, Edit, Verb};

pub(super) fn used(statement: Statement<'_, Action, Fact>) -> Vec<Name> {
    match statement {
        // The run begins without that address.
        Statement::Setting("remove-vip", _) => Vec::new(),
        Statement::Setting(option, value) => in_option(option, value),
        Statement::Action(action) => action.0.iter().flat_map(in_verb).collect(),
        Statement::Fact(fact) => in_claim(&fact.claim).into_iter().collect(),
    }
}

/// The world already knows the addresses.
pub(super) fn existing(world: &World<impl Simulated>) -> Vec<Name> {
    let mut names = Vec::new();
    for host in world.members() {
        let file = &host::files(world, host).config;
        names.extend(file.all_checks().map(|check| Name::Check(check.name.clone())));
        for unit in file.addresses.iter().flat_map(|one| &one.units) {
            // `service-stop` takes a unit in place of a check.
            names.extend([Name::Unit(unit.clone()), Name::Check(unit.clone())]);
        }
    }
    names
}

/// In an option, each item that begins with an address refers to it, unless the option defines addresses.
fn in_option(option: &str, value: &str) -> Vec<Name> {
    if matches!(option, "nodes" | "witnesses" | "node-addresses" | "addresses" | "node-names") {
        return Vec::new();
    }
    let subjects = value.split(',').filter_map(|item| item.trim().split([' ', '@']).next());
    subjects
        .flat_map(|group| group.split('+'))
        .filter_map(|word| word.parse().ok())
        .map(Name::Address)
        .collect()
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others name only hosts")]
fn in_verb(verb: &Verb) -> Vec<Name> {
    match verb {
        Verb::Edit(_, Edit::Set(option, value)) | Verb::Reconfigure(_, Edit::Set(option, value)) => {
            in_option(option, value)
        }
        Verb::Move { address, .. }
        | Verb::ListConnections(_, address)
        | Verb::ClientsConnect(address, ..)
        | Verb::ClientsClose(address, _)
        | Verb::PointProvider(address, _) => vec![Name::Address(*address)],
        Verb::Pin { addresses, .. } => addresses.iter().copied().map(Name::Address).collect(),
        Verb::Drill { report, .. } => report.address().into_iter().map(Name::Address).collect(),
        Verb::Connection(_, connection, _) => vec![Name::Address(connection.server.ip())],
        Verb::Check(_, name, _) | Verb::Service(_, name, _) | Verb::HangService(_, name) => {
            vec![Name::Check(name.clone())]
        }
        Verb::Unit(_, name, _) => vec![Name::Unit(name.clone())],
        _ => Vec::new(),
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others name only hosts")]
fn in_claim(claim: &Claim) -> Option<Name> {
    match claim {
        Claim::Address(address, _)
        | Claim::Source(_, _, address)
        | Claim::Routes(_, address)
        | Claim::Serial(_, address, _)
        | Claim::Provider(address, _)
        | Claim::State(_, address, _)
        | Claim::Holder(_, address, _)
        | Claim::FollowsRole(_, address)
        | Claim::LastMove(_, address, _) => Some(Name::Address(*address)),
        Claim::Check(_, name, _) => Some(Name::Check(name.clone())),
        Claim::UnitRuns(_, name) => Some(Name::Unit(name.clone())),
        _ => None,
    }
}
