//! What a capture on the clients' link shows: which beacons were sent, and which of them have surely been read.

use std::net::IpAddr;

use standin_base::time::Duration;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::beacons::capture::{KEPT, Mark, PAIRED, Round};
use crate::beacons::mac_of;
use crate::check::observe::client_link::{Passage, delay};
use crate::check::observe::faults;
use crate::check::observe::observer::{Daemon, Observer};
use crate::daemon::Simulated;
use crate::host;

/// The time that the wire, a timer and a daemon's reaction may add.
pub(super) const SLACK: Duration = Duration::from_millis(5);
/// The interval between the beacons of a notice, and the longest wait of an answer.
pub(super) const REPEAT: Duration = Duration::from_millis(15);
/// The longest interval between regular broadcasts, which wait for a heartbeat.
pub(super) const PERIOD: Duration = Duration::from_millis(1_150);
/// How much longer than its sender's grant the beacon of another cluster counts.
pub(super) const RIVAL_SILENCE: Duration = Duration::from_secs(2);

/// What a daemon has logged about its lease and its addresses.
#[derive(Clone, Copy, Default)]
pub(super) struct Logged {
    pub(super) lease_since: Option<Moment>,
    pub(super) acquiring: Option<Moment>,
    pub(super) reloaded: Option<Moment>,
    /// The longest grant of any of the host's daemons, whose beacons count beyond a restart.
    pub(super) grant: Duration,
    /// When it last had a clone.
    pub(super) cloned: Option<Moment>,
    /// When it last was unreliable without being stalled, and so may have answered old pings unawares.
    pub(super) lagged: Option<Moment>,
    pub(super) other_cluster: Option<Moment>,
}

pub(super) struct Wire<'a, M: Simulated> {
    pub(super) seen: &'a Observer,
    pub(super) world: &'a World<M>,
    pub(super) logged: &'a [Logged],
}

pub(super) const fn earlier(at: Moment, span: Duration) -> Moment {
    Moment(at.0.saturating_sub(span.0))
}

/// The least and the most real time that a daemon takes for a span.
pub(super) const fn at_least(span: Duration) -> Duration {
    Duration(span.0 * 98 / 100)
}

pub(super) const fn at_most(span: Duration) -> Duration {
    Duration(span.0 * 102 / 100 + SLACK.0)
}

impl<M: Simulated> Wire<'_, M> {
    pub(super) fn ago(&self, span: Duration) -> Moment {
        earlier(self.world.now(), span)
    }

    /// What a host's last daemon has sent since `from`, the newest first.
    pub(super) fn sent(&self, host: HostId, from: Moment) -> impl Iterator<Item = &Round> {
        let all = host::activity(self.world, host).map(|it| it.beacons.rounds.iter()).unwrap_or_default();
        all.take_while(move |it| it.at >= from)
    }

    /// The same, as far as it lists any address on one port.
    pub(super) fn listings(&self, host: HostId, port: usize, from: Moment) -> impl Iterator<Item = &Round> {
        self.sent(host, from).filter(move |it| it.port == port && !it.sections.is_empty())
    }

    /// Whether a daemon has run reliably since before `from`, with the same file, node list and ports.
    pub(super) fn is_steady(&self, host: HostId, from: Moment) -> bool {
        let (seen, it) = (self.seen, self.seen.hosts.get(host));
        let since = it.daemon.since.max(it.loaded).max(seen.lists.get(host).since);
        it.daemon.value == Daemon::Running
            && it.stopping.is_none()
            && since.max(seen.client_link.port_since(host)) + REPEAT < from
            && !seen.lists.get(host).has_left
            && seen.lists.of(host).is_some_and(|known| known.nodes.contains(host))
    }

    pub(super) fn has_lease(&self, host: HostId, from: Moment) -> bool {
        let since = self.logged[host.index()].lease_since;
        since.is_some_and(|at| (self.seen.hosts.get(host).started..=from).contains(&at))
    }

    pub(super) fn share_list(&self, one: HostId, other: HostId) -> bool {
        self.seen.lists.of(one).zip(self.seen.lists.of(other)).is_some_and(|(a, b)| std::ptr::eq(a, b))
    }

    /// The other voter, if a host sent this as a node of a pair.
    pub(super) fn partner(&self, host: HostId, round: &Round) -> Option<HostId> {
        let voters = self.seen.lists.of(host).filter(|_| round.has(PAIRED))?.voters;
        let other = (voters.without(host) & self.seen.hosts.everyone()).iter().next()?;
        self.is_unique(other).then_some(other)
    }

    /// Whether a partner follows the rule of a pair. Otherwise it sends no echoes, and any of its heartbeats may be consent.
    pub(super) fn echoes(&self, partner: HostId) -> bool {
        self.sent(partner, self.ago(PERIOD.times(2))).all(|it| it.has(PAIRED))
    }

    /// Whether all recent beacons with a host's node address are its own, and it sends no others.
    pub(super) fn is_unique(&self, host: HostId) -> bool {
        self.world.clone_of(host).or(self.world.original_of(host)).is_none()
            && self.logged[host.index()].cloned < Some(self.ago(KEPT))
    }

    /// The ports with a carrier on which a host's file calls for beacons.
    pub(super) fn ports(&self, host: HostId) -> impl Iterator<Item = usize> {
        let (file, names) = (&self.seen.hosts.get(host).file, &self.seen.layout.interfaces);
        (0..names.len()).filter(move |port| {
            file.beacons
                && host::has_interface(&self.seen.layout, self.world, host)
                && self.seen.client_link.has_carrier(host, *port)
                && file.addresses.first().is_some_and(|one| one.interfaces.contains(&names[*port]))
        })
    }

    /// What a host calls one of its ports.
    pub(super) fn interface(&self, host: HostId, port: usize) -> &String {
        &host::interfaces(&self.seen.layout, self.world, host)[port]
    }

    pub(super) fn only_votes(&self, host: HostId) -> bool {
        self.seen.hosts.get(host).file.only_votes(self.seen.layout.address(host))
    }

    /// Whether a port has a carrier, and passes beacons in both directions.
    pub(super) fn works(&self, host: HostId, port: usize) -> bool {
        self.seen.client_link.has_carrier(host, port)
            && faults::passes_beacons(self.world, host, self.interface(host, port))
    }

    /// By when a steady daemon has surely read a round on one of its ports.
    pub(super) fn read_by(&self, from: HostId, round: &Round, to: HostId, port: usize) -> Option<Moment> {
        let link = &self.seen.client_link;
        let arrives = link.passage(from, to).value == Passage::Clear
            && link.passage(from, to).since.max(link.delays_since) < round.at
            && self.is_steady(to, round.at)
            && (round.to.is_none() || round.to == mac_of(self.world, to, self.interface(to, port)))
            && round.has_left
            && self.works(to, port);
        arrives.then(|| round.at + delay(self.world, from, to) + SLACK)
    }

    /// The rounds with some property that `from` has sent since `since`, and that `to` had read by `until`.
    pub(super) fn heard(
        &self,
        (from, since): (HostId, Moment),
        (to, port, until): (HostId, usize, Moment),
        matters: impl Fn(&Round) -> bool,
    ) -> Option<&Round> {
        self.sent(from, since).find(|it| {
            it.at < until && matters(it) && self.read_by(from, it, to, port).is_some_and(|at| at <= until)
        })
    }

    /// A round of another cluster that keeps a host from an address that it asks for, and that it had read by `until`.
    pub(super) fn rival(&self, host: HostId, own: &Round, address: IpAddr, until: Moment) -> Option<&Round> {
        let (nodes, from) = (self.seen.lists.of(host)?.nodes, self.ago(RIVAL_SILENCE.times(2)));
        let counts = |it: &Round| {
            let mut asked =
                self.listings(host, own.port, earlier(it.at, PERIOD)).filter(|one| one.at <= own.at);
            it.list_name != own.list_name
                && it.marks(Mark::Held, address)
                && it.at > self.ago(at_least(it.grant.min(own.grant) + RIVAL_SILENCE))
                && asked
                    .find(|one| one.at < it.at || !one.marks(Mark::Asked, address))
                    .is_some_and(|one| one.marks(Mark::Asked, address))
        };
        // The address ceases to be open, perhaps without a beacon, once a node of this cluster has it.
        let is_idle = |node: HostId| self.logged.get(node.index()).is_none_or(|it| it.acquiring < Some(from));
        let is_open =
            || nodes.iter().all(is_idle) && self.world.public_holders(address).all(|it| !nodes.contains(it));
        let mut others =
            self.world.members().filter(|it| !nodes.contains(*it) && self.world.original_of(*it).is_none());
        others
            .find_map(|other| self.heard((other, from), (host, own.port, until), counts))
            .filter(|_| is_open())
    }
}
