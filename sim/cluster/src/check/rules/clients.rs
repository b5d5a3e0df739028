//! A client whose connection has died is reset by the address's holder, if any node that still runs has known of it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::Duration;
use standin_cluster::{Connection, Notice};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::observer::{Holders, Link, Observer};
use crate::check::observe::timeline::before;
use crate::check::{Rule, Verdict};
use crate::clients::Socket;
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host;

/// How soon after it has acquired an address a node resets the connections that it knows.
const RESET_WITHIN: Duration = Duration::from_millis(500);
/// How old a connection must be for the other nodes to know it.
const SHARED_WITHIN: Duration = Duration::from_millis(250);
/// For how long a holder keeps trying. Then all nodes forget the connections of the earlier holder.
const KEPT_FOR: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct ClientsAreReset {
    connections: BTreeMap<Connection, Tracked>,
    /// When each host last acquired or restored an address, or loaded a file.
    acquired: SortedMap<HostId, Moment>,
    /// The addresses whose clients a host does not reset yet, because its claim is not verified.
    claiming: BTreeSet<(HostId, IpAddr)>,
    looked: u64,
}

#[derive(Default)]
struct Tracked {
    /// Since when its host's daemon, by its start, has held the address and been able to list it.
    listed: Option<(u32, Moment)>,
    /// The daemons that must know it, each with its start.
    known_to: SortedMap<HostId, u32>,
    dead_since: Option<Moment>,
    /// Some file has disabled resets, or lacked the address.
    is_exempt: bool,
}

fn holds(world: &World<impl Simulated>, host: HostId, address: IpAddr) -> bool {
    world.host(host).cluster().is_some_and(|it| it.held_addresses().any(|place| place.address == address))
}

impl Tracked {
    fn follow_files(&mut self, world: &World<impl Simulated>, address: IpAddr) {
        self.is_exempt |= world
            .members()
            .map(|host| host::active_config(world, host))
            .any(|file| !file.reset_clients || file.addresses.iter().all(|one| one.address != address));
    }

    fn follow_daemons(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        address: IpAddr,
        socket: &Socket,
    ) {
        let (now, server) = (world.now(), socket.host);
        self.known_to.retain(|host, life| world.host(*host).runs() && world.host(*host).lives == *life);
        let life = world.host(server).lives;
        let is_listed = !socket.is_unlisted && socket.exists(world) && holds(world, server, address);
        let since = self.listed.filter(|(then, _)| *then == life).map_or(now, |(_, since)| since);
        self.listed = is_listed.then_some((life, since));
        let Some(from) = seen.horizon(now).filter(|_| is_listed && now.since(since) >= SHARED_WITHIN) else {
            return;
        };
        let Some((nodes, _)) = seen.agreed(from).filter(|(nodes, _)| nodes.contains(server)) else { return };
        let steady = seen.hosts.steady(from) & nodes;
        if steady.contains(server) && seen.lists_changed <= from {
            let linked = steady.iter().filter(|peer| seen.hosts.link(server, *peer).was(Link::Clear, from));
            self.known_to.extend(linked.map(|host| (host, world.host(host).lives)));
        }
    }

    /// Why `holder` should have reset it by now.
    fn overdue(
        &self,
        seen: &Observer,
        world: &World<impl Simulated>,
        holder: HostId,
        from: Moment,
    ) -> Option<String> {
        // A node of a pair first makes sure that its partner does not serve.
        let is_pair = seen.membership.settled().is_none_or(|voters| voters.len() == 2);
        if !is_pair && self.known_to.contains_key(&holder) && seen.hosts.steady(from).contains(holder) {
            return Some("it knows of that connection".to_owned());
        }
        let from = seen.horizon(world.now()).filter(|from| seen.lists_changed <= *from)?;
        let nodes = seen.agreed(from)?.0 & seen.hosts.steady(from);
        let informant = nodes.iter().find(|host| self.known_to.contains_key(host))?;
        // Without an uplink, a node of a pair cannot make sure of that.
        let has_uplink = seen.hosts.get(holder).eligibility.reach.has_uplink(from);
        // Alone and without an answer from its gateway, it may be the one that is cut off, and waits for a minute.
        let may_be_isolated = nodes.len() == 1
            && seen.hosts.get(holder).file.beacons
            && !seen.layout.lacks_gateway
            && seen.client_link.reaches_gateway(holder, from) != Some(true);
        (nodes.contains(holder) && (!is_pair || has_uplink && !may_be_isolated))
            .then(|| format!("{informant} knows of that connection"))
    }
}

impl Rule for ClientsAreReset {
    const NAME: &'static str = "clients";
    const PROMISE: &'static str = "The holder of an address resets the clients of its earlier holders.";

    fn notice(
        &mut self,
        _: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        if let Notice::Claiming { address } | Notice::ClaimLost { address } = notice {
            self.claiming.insert((host, *address));
        } else if let Notice::Claimed { address, .. } = notice {
            self.claiming.remove(&(host, *address));
            self.acquired.insert(host, world.now());
        } else if matches!(notice, Notice::Acquired { .. } | Notice::Relocated { .. } | Notice::LinkUp { .. })
        {
            self.acquired.insert(host, world.now());
        } else if matches!(notice, Notice::Reloaded { .. } | Notice::Listening { .. }) {
            for connection in host::clients(world).all.keys() {
                self.connections.entry(*connection).or_default().follow_files(world, connection.server.ip());
            }
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let (now, clients) = (world.now(), host::clients(world));
        if let Some(host) = clients.tickled_while_disabled {
            let what = format!("{host} has tickled a client although its file has `reset-clients = false`");
            return Err(Violation::safety("resets-can-be-disabled", what));
        }
        self.connections.retain(|connection, _| clients.all.contains_key(connection));
        let Some(from) = before(now, RESET_WITHIN) else { return Ok(()) };
        for (connection, socket) in &clients.all {
            let (address, tracked) =
                (connection.server.ip(), self.connections.entry(*connection).or_default());
            tracked.follow_files(world, address);
            if tracked.is_exempt || socket.has_lost_tickle {
                continue;
            }
            tracked.follow_daemons(seen, world, address, socket);
            self.looked += u64::from(!tracked.known_to.is_empty());
            let holders = seen.addresses(world).find(|(one, _)| *one == address).map(|(_, holders)| holders);
            let Some((Holders::One(holder), since)) = holders.map(|it| (it.value, it.since)) else {
                continue;
            };
            if socket.host == holder && socket.exists(world) {
                continue;
            }
            let dead_since = *tracked.dead_since.get_or_insert(now);
            let acquired = self.acquired.get(&holder).copied().unwrap_or(now);
            if since.max(acquired).max(dead_since) > from
                || now.since(dead_since) > KEPT_FOR
                || !holds(world, holder, address)
                || self.claiming.contains(&(holder, address))
            {
                continue;
            }
            if let Some(why) = tracked.overdue(seen, world, holder, from) {
                let (client, server) = (connection.client, socket.host);
                let what = format!(
                    "{holder} serves {address} and has not reset {client}, which was connected to {server}, although {why}"
                );
                return Err(Violation::liveness("client-is-reset", what));
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
