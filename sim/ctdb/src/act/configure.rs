//! What an operator configures on a host: CTDB's files, and the version and options of its next daemon.

use standin_ctdb::{Ctdb, Order};
use standin_sim_engine::kit_helpers::hosts;
use standin_sim_engine::world::World;
use standin_sim_engine::world::fault::Target;

use super::super::build::{CONF, Cluster, NODES, QUORUM, VERSION};
use super::super::verbs::{AddressesFile, AddressesLine, NodesLine, StartAs};

/// Every daemon is told to read its files.
pub(super) fn reload(world: &mut World<Ctdb>, who: Target) {
    hosts(world, who).into_iter().for_each(|host| world.order(host, Order::Reload));
}

pub(super) fn write_nodes(cluster: &Cluster, world: &mut World<Ctdb>, who: Target, lines: &[NodesLine]) {
    edit(world, who, NODES, &cluster.file_of(lines));
}

pub(super) fn write_addresses(cluster: &Cluster, world: &mut World<Ctdb>, who: Target, file: &AddressesFile) {
    for host in hosts(world, who) {
        let text = match file {
            AddressesFile::Original => cluster.public_file(host),
            AddressesFile::Gone => None,
            AddressesFile::Lines(lines) => Some(lines.iter().map(line).collect()),
        };
        let (name, disk) = (&cluster.config.public_addresses_file, world.disk(host));
        match text {
            Some(text) => disk.edit(name, text.as_bytes()),
            None => drop(disk.remove(name)),
        }
    }
}

fn line(line: &AddressesLine) -> String {
    match line {
        AddressesLine::Entry(entry) => format!("{entry}\n"),
        AddressesLine::Text(text) => format!("{text}\n"),
    }
}

pub(super) fn write_tunables(cluster: &Cluster, world: &mut World<Ctdb>, who: Target, lines: &[String]) {
    let first = cluster.config.tunables.changed().map(|(name, value)| format!("{name}={value}"));
    let text: String = first.chain(lines.iter().cloned()).map(|line| line + "\n").collect();
    edit(world, who, &cluster.config.tunables_file, &text);
}

pub(super) fn start_as(world: &mut World<Ctdb>, who: Target, how: StartAs) {
    let text = match how {
        StartAs::Normal => "",
        StartAs::Stopped => "[legacy]\nstart as stopped = true\n",
        StartAs::Disabled => "[legacy]\nstart as disabled = true\n",
    };
    edit(world, who, CONF, text);
}

pub(super) fn version(world: &mut World<Ctdb>, who: Target, version: u32) {
    edit(world, who, VERSION, &version.to_string());
}

pub(super) fn quorum(world: &mut World<Ctdb>, who: Target, on: bool) {
    edit(world, who, QUORUM, if on { "on" } else { "off" });
}

/// All files as at the beginning.
pub(super) fn restore(cluster: &Cluster, world: &mut World<Ctdb>) {
    write_nodes(cluster, world, Target::All, &cluster.nodes_lines());
    write_addresses(cluster, world, Target::All, &AddressesFile::Original);
    for host in world.members() {
        let disk = world.disk(host);
        disk.remove(CONF);
        disk.remove(VERSION);
        disk.remove(QUORUM);
        if disk.read(&cluster.config.tunables_file).is_ok() {
            write_tunables(cluster, world, Target::One(host), &[]);
        }
    }
}

fn edit(world: &mut World<Ctdb>, who: Target, name: &str, text: &str) {
    hosts(world, who).into_iter().for_each(|host| world.disk(host).edit(name, text.as_bytes()));
}
