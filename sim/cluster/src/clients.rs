//! Idle TCP connections of clients: no packets, only which host has each socket and whether its client has been reset.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use standin_base::machine::JobId;
use standin_base::time::Duration;
use standin_cluster::{Connection, Done, Fact, Job};
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::{host, reach};
use crate::daemon::Simulated;

/// The service's port. Registered connections of seeds use another.
const SERVER_PORT: u16 = 5432;

/// How long it takes to list a host's sockets, and to destroy each.
const DESTRUCTION: Duration = Duration(100);

/// The connections that their clients believe to be open.
#[derive(Clone, Debug, Default)]
pub(super) struct Clients {
    pub(super) all: BTreeMap<Connection, Socket>,
    pub(super) opened: u32,
    /// A host that has tickled a connection although its file has `reset-clients = false`.
    pub(super) tickled_while_disabled: Option<HostId>,
    /// Each time that a daemon has destroyed all sockets of an address, whether there were any or not.
    pub(super) destructions: Vec<Destruction>,
}

/// A daemon destroys the sockets of an address.
#[derive(Clone, Copy, Debug)]
pub(super) struct Destruction {
    pub(super) host: HostId,
    pub(super) address: IpAddr,
    /// Until then it would also hit new connections.
    pub(super) until: Moment,
    /// The address is still there, so that its clients are reset.
    pub(super) resets_clients: bool,
}

/// How often a host has lost all its sockets: with its power, or to the guard of a daemon that has died.
pub(super) fn socket_losses(world: &World<impl Simulated>, host: HostId) -> u32 {
    world.host(host).power_losses + world.host(host).guard_cleanups
}

/// The server's end of a connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Socket {
    pub(super) host: HostId,
    /// Those of its host when it was opened.
    losses: u32,
    is_destroyed: bool,
    /// It is too young for its host's daemon to have listed it.
    pub(super) is_unlisted: bool,
    /// It was tickled by a host that the client could not reach.
    pub(super) has_lost_tickle: bool,
}

impl Socket {
    pub(super) fn exists(&self, world: &World<impl Simulated>) -> bool {
        !self.is_destroyed && socket_losses(world, self.host) == self.losses
    }
}

impl Clients {
    /// How many connections work.
    pub(super) fn connected(&self, world: &World<impl Simulated>) -> usize {
        self.all.len() - self.waiting(world).count()
    }

    /// The connections on which a client waits in vain: no host that answers for the address has the socket.
    pub(super) fn waiting(&self, world: &World<impl Simulated>) -> impl Iterator<Item = &Connection> {
        let works = |connection: &Connection, socket: &Socket| {
            socket.exists(world) && world.host(socket.host).answers_for(connection.server.ip())
        };
        self.all.iter().filter(move |(connection, socket)| !works(connection, socket)).map(|(one, _)| one)
    }
}

/// The connections of an address that a host has a socket for.
fn sockets(world: &World<impl Simulated>, host: HostId, address: IpAddr) -> Vec<Connection> {
    let is_here = |(connection, socket): &(&Connection, &Socket)| {
        connection.server.ip() == address && socket.host == host && socket.exists(world)
    };
    host::clients(world).all.iter().filter(is_here).map(|(connection, _)| *connection).collect()
}

fn is_watched(world: &World<impl Simulated>, host: HostId, address: IpAddr) -> bool {
    host::activity(world, host).is_some_and(|it| it.watched.contains(&address))
}

pub(super) fn connect(
    world: &mut World<impl Simulated>,
    host: HostId,
    address: IpAddr,
    count: u32,
    is_unlisted: bool,
) {
    let losses = socket_losses(world, host);
    let socket = Socket { host, losses, is_destroyed: false, is_unlisted, has_lost_tickle: false };
    let clients = host::clients_mut(world);
    let connection = |number: u32| {
        let client: IpAddr = match address {
            IpAddr::V4(_) => Ipv4Addr::from_bits(0x0a02_0000 + number).into(),
            IpAddr::V6(_) => Ipv6Addr::from_bits(0xfd02 << 112 | u128::from(number)).into(),
        };
        Connection::new(SocketAddr::new(address, SERVER_PORT), SocketAddr::new(client, 50_000))
    };
    let opened: Vec<_> = (1..=count).map(|number| connection(clients.opened + number)).collect();
    clients.opened += count;
    clients.all.extend(opened.iter().map(|connection| (*connection, socket)));
    if !is_unlisted && is_watched(world, host, address) {
        world.report(host, Fact::Connections { address, opened, closed: Vec::new() });
    }
}

pub(super) fn close(world: &mut World<impl Simulated>, host: HostId, address: IpAddr, count: u32) {
    let mut closed = sockets(world, host, address);
    closed.truncate(count as usize);
    forget(world, &closed);
    if is_watched(world, host, address) {
        world.report(host, Fact::Connections { address, opened: Vec::new(), closed });
    }
}

fn forget(world: &mut World<impl Simulated>, connections: &[Connection]) {
    if !connections.is_empty() {
        let all = &mut host::clients_mut(world).all;
        connections.iter().for_each(|connection| _ = all.remove(connection));
        world.news.push(News::Changed);
    }
}

/// Does what a job means for connections. Returns the job if the world has more to do for it.
pub(super) fn start_job(
    world: &mut World<impl Simulated>,
    (host, id): (HostId, JobId),
    job: Job,
) -> Option<Job> {
    if let Job::WatchConnections(place) = &job {
        host::activity_mut(world, host).watched.insert(place.address);
        list(world, host, place.address);
    } else if let Job::UnwatchConnections(address) = &job {
        host::activity_mut(world, host).watched.remove(address);
    } else if let Job::CloseConnections(place) = &job {
        if can_reset(world, host, place.address) {
            forget(world, &sockets(world, host, place.address));
        }
        destroy(world, host, place.address, Duration::ZERO);
    } else if let Job::DetachAddress(place) = &job {
        host::activity_mut(world, host).watched.remove(&place.address);
        return Some(job);
    } else if let Job::DestroyConnections { place, all } = &job {
        // No simulated socket is transparent, or behind NAT.
        let count = if *all { sockets(world, host, place.address).len() } else { 0 };
        let takes = DESTRUCTION.times(1 + count as u64);
        if *all {
            list(world, host, place.address);
            destroy(world, host, place.address, takes);
        }
        world.finish_after(host, id, takes, Done::Finished);
    } else if let Job::Tickle { connections, .. } = &job {
        tickle(world, host, connections);
    } else if let Job::RemoveAddress(place) = &job {
        if host::activity_mut(world, host).watched.remove(&place.address) {
            list(world, host, place.address);
        }
        destroy(world, host, place.address, Duration::ZERO);
        return Some(job);
    }
    None
}

/// Whether a host's packets from an address reach the client, and it gets the answers.
fn can_reset(world: &World<impl Simulated>, host: HostId, address: IpAddr) -> bool {
    world.host(host).answers_for(address) && reach::reaches_client(world, host)
}

/// Destroys the sockets of an address; no packet reaches their clients.
fn destroy(world: &mut World<impl Simulated>, host: HostId, address: IpAddr, takes: Duration) {
    let (until, resets_clients) = (world.now() + takes, world.host(host).answers_for(address));
    host::clients_mut(world).destructions.push(Destruction { host, address, until, resets_clients });
    for connection in sockets(world, host, address) {
        host::clients_mut(world).all.entry(connection).and_modify(|socket| socket.is_destroyed = true);
    }
}

/// Reports all connections of an address to the daemon.
fn list(world: &mut World<impl Simulated>, host: HostId, address: IpAddr) {
    let opened = sockets(world, host, address);
    for connection in &opened {
        host::clients_mut(world).all.entry(*connection).and_modify(|socket| socket.is_unlisted = false);
    }
    if !opened.is_empty() {
        world.report_soon(host, Fact::Connections { address, opened, closed: Vec::new() });
    }
}

/// The client answers a tickle, and gets a reset unless this host has the socket.
fn tickle(world: &mut World<impl Simulated>, host: HostId, connections: &[Connection]) {
    host::activity_mut(world, host).resets += connections.len() as u32;
    let mut reset = Vec::new();
    for connection in connections {
        let Some(socket) = host::clients(world).all.get(connection).copied() else { continue };
        if !host::active_config(world, host).reset_clients {
            host::clients_mut(world).tickled_while_disabled = Some(host);
        }
        if !can_reset(world, host, connection.server.ip()) {
            host::clients_mut(world).all.insert(*connection, Socket { has_lost_tickle: true, ..socket });
        } else if socket.host != host || !socket.exists(world) {
            reset.push(*connection);
        }
    }
    forget(world, &reset);
}
