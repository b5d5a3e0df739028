//! What a replay shows of one daemon and its peers. All times are the daemon's own.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_core::cluster::{CheckStatus, Cluster, Config, Fact, Fence, Notice, Order, Request};
use standin_core::host::{self, Placed};
use standin_core::machine::{Datagram, Effect, Input, Level, LinkInput, Why};
use standin_core::time::Instant;
use standin_recording::file::Part;
use standin_recording::player::{Given, Player};
use standin_recording::record::Record;

use super::play::{Played, Turn, play};
use super::spans::Spans;
use crate::panics::guarded;

/// A status takes time in proportion to the addresses, so one is taken at most once in this time for each of them.
const STATUS_PAUSE: u64 = 40;

/// Something that has happened on a node.
#[derive(Debug)]
pub(super) enum Event {
    Notice(Notice, Level),
    /// An operator's request, and the node that it names.
    Request(Request, Option<IpAddr>),
    /// It was told to stop.
    Stop,
    /// A peer's kernel has closed a connection.
    Closed,
    /// A node was drained before the recording began.
    WasDrained(IpAddr),
    /// A check was down before the recording began.
    WasDown(String),
}

#[derive(Default)]
pub(super) struct Observed<'a> {
    /// The first configuration, and each that was reloaded.
    pub(super) configs: Vec<(u64, Config)>,
    pub(super) events: Vec<(u64, Event)>,
    pub(super) sent: Vec<(u64, Datagram)>,
    pub(super) received: Vec<(u64, IpAddr, &'a [u8])>,
    /// A longer silence is more than a lost heartbeat.
    pub(super) gap_max: u64,
    pub(super) heartbeat: u64,
    /// When it was handling inputs.
    pub(super) active: Spans,
    pub(super) leased: Spans,
    pub(super) leads: Spans,
    pub(super) starting: Spans,
    pub(super) unhealthy: Spans,
    /// When each peer's heartbeats were arriving.
    pub(super) heard: BTreeMap<IpAddr, Spans>,
    /// When its kernel had each address.
    on_host: BTreeMap<IpAddr, Spans>,
    /// When the fence blocked it all the same, or a provider did not route it here.
    blocked: BTreeMap<IpAddr, Spans>,
    unclaimed: BTreeMap<IpAddr, Spans>,
    /// By address and node: when its status showed the address on that node.
    pub(super) believed: BTreeMap<(IpAddr, IpAddr), Spans>,
    /// When its status showed each node as the leader.
    pub(super) follows: BTreeMap<IpAddr, Spans>,
    last: Last,
}

/// What the machine has shown last.
#[derive(Default)]
struct Last {
    places: BTreeSet<(IpAddr, String)>,
    blocked: BTreeSet<IpAddr>,
    blocked_revision: Option<u64>,
    holders: BTreeSet<(IpAddr, IpAddr)>,
    status_revision: Option<u64>,
    next_status: u64,
}

/// Replays all of a part from its `first` state.
pub(super) fn replay<'a>(part: &Part<'a>, first: &Player) -> (Played, Observed<'a>) {
    let mut seen = Observed::default();
    // A state that makes this panic makes the replay panic too, which is reported.
    let _ = guarded(|| seen.begin(part.first, first.machine().as_ref()));
    let played = play(part, &mut first.clone(), (0, u64::MAX), &mut |turn| seen.turn(&turn));
    // What was heard lately has not fallen silent just because the recording ends.
    for spans in seen.heard.values_mut() {
        let newest = spans.iter().next_back();
        if let Some((_, last)) = newest.filter(|(_, last)| played.reached <= last + seen.gap_max) {
            spans.add(last, played.reached);
        }
    }
    (played, seen)
}

impl<'a> Observed<'a> {
    /// When the host has answered for an address.
    pub(super) fn served(&self, address: IpAddr) -> Spans {
        let Some(on_host) = self.on_host.get(&address) else { return Spans::default() };
        let hindered = [&self.blocked, &self.unclaimed].into_iter().filter_map(|all| all.get(&address));
        hindered.fold(on_host.and(&self.leased), |served, hindered| served.without(hindered))
    }

    /// The configuration that was active at a time.
    pub(super) fn config_at(&self, time: u64) -> &Config {
        &self.configs.iter().rfind(|(at, _)| *at <= time).unwrap_or(&self.configs[0]).1
    }

    /// Frees them once they have been matched.
    pub(super) fn forget_datagrams(&mut self) {
        (self.sent, self.received) = Default::default();
    }

    fn begin(&mut self, at: u64, cluster: &Cluster) {
        self.configure(at, cluster);
        cluster.held_places().for_each(|place| self.place(at, &place, true));
        let status = cluster.status(Instant(at));
        let drained = status
            .nodes
            .iter()
            .filter(|node| node.drained().is_some())
            .map(|node| Event::WasDrained(node.address));
        let down = cluster
            .checks()
            .filter(|check| check.up == Some(false))
            .map(|check| Event::WasDown(check.name.clone()));
        self.events.extend(drained.chain(down).map(|event| (at, event)));
        self.follow(at, cluster);
    }

    fn configure(&mut self, at: u64, cluster: &Cluster) {
        self.configs.push((at, cluster.config().clone()));
        let timing = cluster.config().lease_timing(cluster.address(), Fence::Packets);
        self.heartbeat = timing.heartbeat.0;
        self.gap_max = (timing.heartbeat.0 * 9 / 4).max(timing.lease.0 * 2 / 3);
    }

    fn turn(&mut self, turn: &Turn<'_, 'a>) {
        let &Turn { at, cluster, .. } = turn;
        if let Record::Datagram { from, bytes, .. } = *turn.record {
            self.received.push((at, from.ip(), bytes));
        } else if let Given::Input(input) = turn.given {
            self.input(at, input, cluster);
        }
        self.sent.extend(turn.datagrams.iter().map(|datagram| (at, datagram.clone())));
        for effect in turn.effects {
            let Effect::Notice(notice) = effect else { continue };
            if let Notice::Reloaded { .. } = notice {
                self.configure(at, cluster);
            } else if let Notice::Claiming { address }
            | Notice::ClaimLost { address }
            | Notice::Claimed { address, .. } = notice
            {
                self.unclaimed
                    .entry(*address)
                    .or_default()
                    .set(at, !matches!(notice, Notice::Claimed { .. }));
            }
            self.events.push((at, Event::Notice(notice.clone(), cluster.log_level(notice))));
        }
        self.follow(at, cluster);
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "few inputs and requests say anything about a fault")]
    fn input(&mut self, at: u64, input: &Input<'_, standin_recording::player::Daemon>, cluster: &Cluster) {
        let event = match input {
            Input::Fact(Fact::Host(host::Fact::Appeared(place))) => return self.place(at, place, true),
            Input::Fact(Fact::Host(host::Fact::Vanished(place))) => return self.place(at, place, false),
            // Links with even numbers lead to other nodes.
            Input::Link(link, LinkInput::Closed(Why::Eof | Why::Reset)) if link.0.is_multiple_of(2) => {
                Event::Closed
            }
            Input::Order(Order::Stop) => Event::Stop,
            Input::Order(Order::Request(_, request)) if !request.is_read_only() => {
                let number = match request {
                    Request::Drain { node, .. }
                    | Request::DrainPersistently { node, .. }
                    | Request::Undrain { node, .. }
                    | Request::Move { node, .. } => Some(*node),
                    _ => None,
                };
                let named = number.and_then(|number| Some(cluster.status(Instant(at)).node(number)?.address));
                Event::Request(request.clone(), named)
            }
            _ => return,
        };
        self.events.push((at, event));
    }

    fn place(&mut self, at: u64, place: &Placed, is_there: bool) {
        let (places, key) = (&mut self.last.places, (place.address, place.interface.clone()));
        _ = if is_there { places.insert(key) } else { places.remove(&key) };
        let is_anywhere = places
            .range((place.address, String::new())..)
            .next()
            .is_some_and(|(address, _)| *address == place.address);
        self.on_host.entry(place.address).or_default().set(at, is_anywhere);
    }

    fn follow(&mut self, at: u64, cluster: &Cluster) {
        // A daemon that is starting has no heartbeats to wake it.
        self.active.touch(at, if self.starting.contains(at) { u64::MAX } else { self.gap_max });
        self.starting
            .set(at, cluster.node_list().is_none() || cluster.checks().any(|check| check.up.is_none()));
        self.unhealthy.set(at, cluster.checks().any(CheckStatus::makes_unhealthy));
        self.leads.set(at, cluster.is_leader());
        match cluster.lease_end() {
            Some(end) => self.leased.add(at, end.0),
            None => self.leased.set(at, false),
        }
        for (peer, heard) in cluster.last_heard() {
            let spans = self.heard.entry(peer).or_default();
            spans.touch(heard.0.min(at), self.gap_max);
        }
        let (blocked, revision) = (cluster.blocked_addresses(), Some(cluster.blocked_revision()));
        if std::mem::replace(&mut self.last.blocked_revision, revision) != revision {
            for address in self.last.blocked.symmetric_difference(blocked).copied().collect::<Vec<_>>() {
                let is_blocked = self.last.blocked.insert(address) || !self.last.blocked.remove(&address);
                self.blocked.entry(address).or_default().set(at, is_blocked);
            }
        }
        if at >= self.last.next_status
            && self.last.status_revision.replace(cluster.status_revision()) != Some(cluster.status_revision())
        {
            let status = cluster.status(Instant(at));
            let holders: BTreeSet<_> = status
                .addresses
                .iter()
                .filter_map(|one| Some((one.address, status.node(one.node?)?.address)))
                .collect();
            for changed in holders.symmetric_difference(&self.last.holders) {
                self.believed.entry(*changed).or_default().set(at, holders.contains(changed));
            }
            status.nodes.iter().for_each(|node| {
                self.follows.entry(node.address).or_default().set(at, status.leader == Some(node.number));
            });
            (self.last.holders, self.last.next_status) =
                (holders, at + STATUS_PAUSE * status.addresses.len() as u64);
        }
    }
}
