//! Doing CTDB's actions to a world: `operator` with the stock tool, `configure` on disks, `forge`
//! between daemons, `databases` as programs that keep data there.

mod configure;
mod databases;
mod forge;
mod operator;
#[cfg(test)]
mod tests;

use standin_base::machine::Endpoint;
use standin_ctdb::wire::RequestData;
use standin_ctdb::{Ctdb, Order};
use standin_sim_engine::kit_helpers::{able, hosts};
use standin_sim_engine::world::World;
use standin_sim_engine::world::fault::{Fault, Target};
use standin_sim_engine::world::ids::HostId;

use super::build::Cluster;
use super::tool::Packets;
use super::verbs::{Action, AddressesFile, Operator, StartAs, Whom};

pub(super) fn act(cluster: &Cluster, world: &mut World<Ctdb>, action: &Action) {
    match action {
        Action::Stop(who) => hosts(world, *who).into_iter().for_each(|host| world.order(host, Order::Stop)),
        Action::Reload(who) => configure::reload(world, *who),
        Action::WriteNodes(who, lines) => configure::write_nodes(cluster, world, *who, lines),
        Action::Renodes(who, lines) => {
            configure::write_nodes(cluster, world, *who, lines);
            configure::reload(world, *who);
        }
        Action::Operator(whom, operator) => operator::operate(cluster, world, *whom, operator),
        Action::MoveIp { address, to, on } => operator::move_ip(cluster, world, *address, *to, *on),
        Action::WriteAddresses(who, file) => configure::write_addresses(cluster, world, *who, file),
        Action::ReloadIps(who) => operator::reload_ips(cluster, world, *who),
        Action::Readdress(who, file) => {
            configure::write_addresses(cluster, world, *who, file);
            operator::reload_ips(cluster, world, *who);
        }
        Action::WriteTunables(who, all) => configure::write_tunables(cluster, world, *who, all),
        Action::ReloadNodes { on } => operator::reload_nodes(cluster, world, *on),
        Action::Ping(from, to) => program(cluster, world, *from, |machine| {
            cluster
                .number_of(machine, *to)
                .map(|to| Packets::new().ask(to, &RequestData::Ping))
                .unwrap_or_default()
        }),
        Action::StartAs(who, how) => configure::start_as(world, *who, *how),
        Action::Version(who, version) => configure::version(world, *who, *version),
        Action::Quorum(who, on) => configure::quorum(world, *who, *on),
        Action::Udp(who, on) => world.drop_datagrams(*who, !on),
        Action::Upgrade(who, version) => {
            configure::version(world, *who, *version);
            world.inject(&Fault::Restart(*who));
        }
        Action::RestartCleanly(host, version) => {
            if let Some(version) = version {
                configure::version(world, Target::One(*host), *version);
            }
            world.restart_by(*host, Order::Stop);
        }
        Action::RestartNodes(who, lines) => {
            configure::write_nodes(cluster, world, *who, lines);
            world.inject(&Fault::Restart(*who));
        }
        Action::Forge(from, to, forgery) => {
            let bytes = forge::forge(cluster, world, *from, *to, *forgery);
            world.speak_as(*from, *to, &bytes);
        }
        Action::Babble(who) => {
            let socket = Endpoint::Unix(cluster.config.socket.clone());
            for host in hosts(world, *who) {
                if able(world, host) {
                    world.scripted_dial(host, None, &socket, b"GET / HTTP/1.1\r\n\r\n".to_vec());
                }
            }
        }
        &Action::Record { host, key, number, deleted } => {
            program(cluster, world, host, |machine| databases::record(machine, host, key, number, deleted));
        }
        &Action::Transaction(host, number) => {
            program(cluster, world, host, |machine| databases::transaction(machine, host, number));
        }
        Action::Together(all) => all.iter().for_each(|one| act(cluster, world, one)),
    }
}

/// A program on a host looks at the daemon there, if one runs, and writes to it.
fn program(cluster: &Cluster, world: &mut World<Ctdb>, host: HostId, says: impl FnOnce(&Ctdb) -> Packets) {
    if let Some(packets) = world.host(host).machine().map(says) {
        operator::write(cluster, world, host, packets);
    }
}

/// What undoes an action, where something has to.
pub(super) fn undo(cluster: &Cluster, action: &Action) -> Option<Action> {
    match action {
        Action::Renodes(who, _) => Some(Action::Renodes(*who, cluster.nodes_lines())),
        Action::Udp(who, false) => Some(Action::Udp(*who, true)),
        Action::RestartNodes(who, _) => Some(Action::RestartNodes(*who, cluster.nodes_lines())),
        // A rolling restart goes on with the next node.
        Action::RestartCleanly(host, version) => {
            let next = HostId(host.0 + 1);
            (next.0 < cluster.members).then_some(Action::RestartCleanly(next, *version))
        }
        Action::Upgrade(who, _) => Some(Action::Upgrade(*who, cluster.config.version)),
        Action::Operator(whom, operator) => {
            // By then another node may lead.
            let who = if let Whom::Who(who) = whom { *who } else { Target::All };
            Some(Action::Operator(Whom::Who(who), undo_of(cluster, who, operator)?))
        }
        Action::StartAs(who, StartAs::Stopped | StartAs::Disabled) => {
            Some(Action::StartAs(*who, StartAs::Normal))
        }
        Action::WriteAddresses(who, file) | Action::Readdress(who, file) => {
            (*file != AddressesFile::Original).then_some(Action::Readdress(*who, AddressesFile::Original))
        }
        Action::WriteTunables(who, all) => (!all.is_empty()).then(|| Action::WriteTunables(*who, Vec::new())),
        Action::Together(all) => {
            let mut undone: Vec<_> = all.iter().rev().filter_map(|one| undo(cluster, one)).collect();
            if undone.len() > 1 { Some(Action::Together(undone)) } else { undone.pop() }
        }
        Action::StartAs(_, StartAs::Normal)
        | Action::MoveIp { .. }
        | Action::ReloadIps(_)
        | Action::ReloadNodes { .. }
        | Action::Stop(_)
        | Action::Reload(_)
        | Action::WriteNodes(..)
        | Action::Ping(..)
        | Action::Version(..)
        | Action::Quorum(..)
        | Action::Udp(_, true)
        | Action::Forge(..)
        | Action::Babble(_)
        | Action::Record { .. }
        | Action::Transaction(..) => None,
    }
}

fn undo_of(cluster: &Cluster, who: Target, operator: &Operator) -> Option<Operator> {
    match operator {
        Operator::Disable => Some(Operator::Enable),
        Operator::StopNode => Some(Operator::Continue),
        Operator::Ban(_) => Some(Operator::Unban),
        Operator::AddIp(entry) => Some(Operator::DelIp(entry.address)),
        Operator::DelIp(address) => {
            let entry = |host| cluster.public_of(host).find(|entry| entry.address == *address);
            let meant = |host: &HostId| who == Target::All || who == Target::One(*host);
            let mut entries = (0..cluster.members).map(HostId).filter(meant).map(entry);
            let first = entries.next()??;
            entries.all(|entry| entry.is_some()).then(|| Operator::AddIp(first.clone()))
        }
        Operator::SetIfaceLink(interface, false) => Some(Operator::SetIfaceLink(interface.clone(), true)),
        Operator::SetTunable(name, _) => {
            cluster.tunables().get(name).map(|value| Operator::SetTunable(name, value))
        }
        Operator::SetIfaceLink(_, true)
        | Operator::Enable
        | Operator::Continue
        | Operator::Unban
        | Operator::GratArp(..)
        | Operator::IpReallocate
        | Operator::Recover
        | Operator::Shutdown => None,
    }
}

/// Files as at the beginning, every fault undone, every daemon told of its files, every node as
/// configured.
pub(super) fn heal(cluster: &Cluster, world: &mut World<Ctdb>) {
    configure::restore(cluster, world);
    world.inject(&Fault::Heal);
    // A daemon is of the version that it was started with.
    for host in world.members() {
        let version = |machine: &Ctdb| machine.config().version;
        if world.host(host).machine().map(version).is_some_and(|version| version != cluster.config.version) {
            world.inject(&Fault::Restart(Target::One(host)));
        }
    }
    configure::reload(world, Target::All);
    operator::restore(cluster, world);
}
