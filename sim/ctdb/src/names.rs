//! The public addresses that a scenario refers to, and those that the daemons know.

use std::net::IpAddr;

use standin_ctdb::Ctdb;
use standin_sim_engine::scenario::names::{Name, Statement};
use standin_sim_engine::world::World;

use crate::facts::Fact;
use crate::verbs::{Action, Operator};

pub(super) fn used(statement: Statement<'_, Action, Fact>) -> Vec<Name> {
    let addresses = match statement {
        Statement::Setting("home-nodes", lines) => {
            lines.split([',', ' ']).filter_map(|word| word.parse().ok()).collect()
        }
        Statement::Action(action) => in_action(action),
        Statement::Fact(
            Fact::Address(address, _) | Fact::Holder(_, address, _) | Fact::Source(_, _, address),
        ) => vec![*address],
        Statement::Setting(..) | Statement::Fact(_) => Vec::new(),
    };
    addresses.into_iter().map(Name::Address).collect()
}

pub(super) fn existing(world: &World<Ctdb>) -> Vec<Name> {
    let machines = world.members().filter_map(|host| world.host(host).machine());
    machines.flat_map(Ctdb::public_addresses).map(|one| Name::Address(one.address)).collect()
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others define addresses, or have none")]
fn in_action(action: &Action) -> Vec<IpAddr> {
    match action {
        Action::MoveIp { address, .. }
        | Action::Operator(_, Operator::DelIp(address) | Operator::GratArp(address, _)) => vec![*address],
        Action::Together(all) => all.iter().flat_map(in_action).collect(),
        _ => Vec::new(),
    }
}
