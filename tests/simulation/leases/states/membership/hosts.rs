//! Hosts with their files, disks and daemons, and the network between them. Nothing is left to chance.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use standin_core::time::{Duration, Instant};
use standin_leases::membership::{Advertisement, Incoming, Membership, Refusal, Routing};
use standin_leases::message::{Envelope, Message, Term};
use standin_leases::node_list::{Entry, ListVersion, NodeList};
use standin_leases::timing::Timing;
use standin_leases::{Effect, ForeignMessage, Input, Leases, Member, Plants, node_list_file};

use super::beacons::Beacon;

/// A set of hosts, one bit for each.
pub(super) type Set = u8;

/// A node without a lease retries seldom, which makes partitions cheaper to search.
const TIMING: Timing = Timing { retry: Timing::NORMAL.heartbeat, ..Timing::NORMAL };
const MESSAGE_TIME: Duration = Duration::from_millis(1);
const WRITE_TIME: Duration = Duration::from_millis(3);
const RELEASE_TIME: Duration = Duration::from_millis(39);
pub(super) const ADDRESSES: [IpAddr; 3] = [virtual_ip(1), virtual_ip(2), virtual_ip(3)];

const fn virtual_ip(last: u8) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(10, 0, 0, last))
}

pub(super) fn address(host: usize) -> IpAddr {
    Ipv4Addr::new(10, 1, 0, host as u8).into()
}

pub(super) fn host_at(address: IpAddr) -> usize {
    let IpAddr::V4(address) = address else { panic!("{address} is no host") };
    address.octets()[3].into()
}

pub(super) const fn has(set: Set, host: usize) -> bool {
    set >> host & 1 == 1
}

pub(super) fn members(set: Set) -> impl Iterator<Item = usize> {
    (0..Set::BITS as usize).filter(move |host| has(set, *host))
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Proposal,
    Acknowledgement,
    Committed,
}

/// What a message says about which list; `None` if it is about leases.
pub(super) fn list_message(message: &Message) -> Option<(Kind, ListVersion)> {
    if let Message::NodeList { list, is_committed: in_use } = message {
        return Some((if *in_use { Kind::Committed } else { Kind::Proposal }, list.version));
    }
    if let Message::ListStored { version: made } = message {
        Some((Kind::Acknowledgement, *made))
    } else {
        None
    }
}

/// A list as it is on a disk.
#[derive(Clone, Debug)]
pub(super) struct Stored {
    pub(super) list: NodeList,
    /// The version of the latest proposal that its node has accepted, if that is later.
    pub(super) promised: ListVersion,
}

impl Stored {
    pub(super) fn parse(text: &str) -> Self {
        let words = text.split_whitespace().skip_while(|word| *word != "promised").skip(1).take(4);
        let numbers: Vec<u64> = words.map(|word| word.parse().expect("a number")).collect();
        let promised = match numbers[..] {
            [number, leader, life, lists] => ListVersion {
                term: Term { number, leader: Member(leader as u32), incarnation: life },
                number: lists as u32,
            },
            _ => ListVersion::default(),
        };
        Self { list: node_list_file::parse(text).expect("a list as it was written"), promised }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Daemon {
    pub(super) leases: Leases,
    pub(super) membership: Membership,
    /// This node's number and the name of its list.
    header: (Member, u64),
    /// When it began to use that list.
    pub(super) activated_at: Instant,
    pub(super) writing: Option<Stored>,
    /// The last proposal or acknowledgement from each host, under the present list.
    pub(super) received: BTreeMap<usize, ListVersion>,
    /// The leader's last placement.
    goal: Option<(Term, BTreeMap<IpAddr, Member>)>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Host {
    pub(super) daemon: Option<Box<Daemon>>,
    pub(super) file: Set,
    /// Whether the file says `new-cluster = false`.
    pub(super) joins_only: bool,
    /// Its daemon has refused to start, so whoever corrects the file starts it again.
    pub(super) was_refused: bool,
    pub(super) disk: Option<Stored>,
    /// The addresses that it answers for, and when the fence ends that.
    pub(super) holds: BTreeSet<IpAddr>,
    pub(super) fenced_at: Instant,
    pub(super) beacon: Beacon,
    /// For each other host, until when its last binding beacon counts.
    pub(super) respects_until: [Instant; Set::BITS as usize],
    /// The earliest list of a pair under which it has been cut off, unless it has since released everything under another.
    pub(super) alone_under: Option<ListVersion>,
}

#[derive(Clone, Debug)]
pub(super) enum Event {
    Arrives { from: usize, envelope: Box<Envelope>, says: Advertisement },
    Written,
    Released(IpAddr),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Hosts {
    pub(super) now: Instant,
    pub(super) hosts: Vec<Host>,
    /// What will happen when and where, the next first.
    pub(super) coming: Vec<(Instant, usize, Event)>,
    /// These hosts are cut off from the others.
    pub(super) apart: Set,
    /// These hosts receive nothing, although the others hear them.
    pub(super) deaf: Set,
    /// Whether the hosts have [beacons](super::beacons), which no fault affects.
    pub(super) has_beacons: bool,
    /// The writes of these hosts fail.
    pub(super) full: Set,
    pub(super) plants: Plants,
    /// Whether an address has been on two hosts, although [no beacons were needed](Self::needs_beacons) to prevent that.
    pub(super) twice: bool,
}

impl Hosts {
    pub(super) fn daemons(&self) -> impl Iterator<Item = (usize, &Daemon)> {
        self.hosts.iter().enumerate().filter_map(|(at, host)| Some((at, host.daemon.as_deref()?)))
    }

    pub(super) fn leader(&self) -> Option<usize> {
        self.daemons().find(|(_, daemon)| daemon.leases.leads()).map(|(at, _)| at)
    }

    pub(super) fn is_served(&self) -> bool {
        ADDRESSES.iter().all(|address| self.hosts.iter().any(|host| host.holds.contains(address)))
    }

    const fn reaches(&self, from: usize, to: usize) -> bool {
        has(self.apart, from) == has(self.apart, to) && !has(self.deaf, to)
    }

    /// Whether hosts without beacons are excused, because a partition has left one alone in a pair whose beginning the other
    /// knows of. That does not excuse a majority from before the pair.
    fn needs_beacons(&self, host: usize, other: usize) -> bool {
        if self.has_beacons {
            return false;
        }
        let Host { daemon, disk, .. } = &self.hosts[other];
        let list =
            daemon.as_ref().map(|it| it.membership.list()).or_else(|| disk.as_ref().map(|it| &it.list));
        self.hosts[host]
            .alone_under
            .zip(list)
            .is_some_and(|(made, list)| list.is_pair() || list.version > made)
    }

    pub(super) fn start(&mut self, at: usize) {
        let host = &mut self.hosts[at];
        // A daemon refuses to start with a file that omits it.
        host.was_refused = !has(host.file, at);
        if host.was_refused {
            return;
        }
        let file: Vec<IpAddr> = members(host.file).map(address).collect();
        let mut membership = Membership::new(address(at), &file, host.disk.clone().map(|stored| stored.list));
        membership.set_new_cluster(Some(!host.joins_only));
        // Incarnations are times of day, which differ between hosts.
        let incarnation = self.now.0 + 1_000 + 10 * at as u64;
        let mut leases = membership
            .start_leases(self.now, TIMING, incarnation, self.plants)
            .expect("a file names its host");
        if self.has_beacons {
            leases.require_admission();
            leases.require_permits();
        }
        host.holds.clear();
        host.daemon = Some(Box::new(Daemon {
            leases,
            membership,
            header: (Member(0), 0),
            activated_at: self.now,
            writing: None,
            received: BTreeMap::new(),
            goal: None,
        }));
        self.run(at, |_, _, _| {});
    }

    /// A daemon dies, and its unfinished write is lost. Its addresses stay until they are fenced.
    pub(super) fn crash(&mut self, at: usize) {
        self.hosts[at].daemon = None;
        self.coming.retain(|(_, to, _)| *to != at);
    }

    pub(super) fn edit(&mut self, at: usize, file: Set) {
        self.hosts[at].file = file;
        if self.hosts[at].was_refused {
            return self.start(at);
        }
        let new_cluster = !self.hosts[at].joins_only;
        let nodes: Vec<IpAddr> = members(file).map(address).collect();
        self.run(at, |now, daemon, _| {
            daemon.membership.set_configured(now, &nodes);
            daemon.membership.set_new_cluster(Some(new_cluster));
        });
    }

    /// Runs `standin force-quorum` on a host.
    pub(super) fn force(&mut self, at: usize) -> Result<(), Refusal> {
        let mut refusal = None;
        self.run(at, |now, Daemon { leases, membership, .. }, out| {
            refusal = membership.force_refusal(now, leases);
            if refusal.is_none() {
                membership.force(now, now.0 / 1_000_000, leases, out);
            }
        });
        refusal.map_or(Ok(()), Err)
    }

    pub(super) fn run_for(&mut self, span: Duration) {
        let until = self.now + span;
        while self.now < until {
            self.tick();
        }
    }

    /// Lets time pass until something happens, and all that happens then.
    pub(super) fn tick(&mut self) {
        let deadlines = self.daemons().map(|(_, daemon)| daemon.leases.next_deadline());
        let next = deadlines.chain(self.coming.first().map(|(at, ..)| *at)).min();
        self.now = next.unwrap_or(self.now + TIMING.heartbeat).max(self.now + MESSAGE_TIME);
        let now = self.now;
        self.hosts.iter_mut().filter(|host| now >= host.fenced_at).for_each(|host| host.holds.clear());
        let due = self.coming.partition_point(|(at, ..)| *at <= now);
        for (_, at, event) in self.coming.drain(..due).collect::<Vec<_>>() {
            self.happen(at, event);
        }
        for at in 0..self.hosts.len() {
            let is_due = |daemon: &Daemon| {
                now >= daemon.leases.next_deadline() || daemon.membership.is_due(now) || daemon.leases.leads()
            };
            if self.hosts[at].daemon.as_deref().is_some_and(is_due) {
                let withheld = self.withheld();
                self.run(at, |now, daemon, out| daemon.poll(now, &withheld, out));
            }
            if self.has_beacons {
                self.admit(at);
            }
        }
    }

    /// Lets a host acquire the assigned addresses that no beacon bars.
    fn admit(&mut self, at: usize) {
        let Some(Daemon { leases, .. }) = self.hosts[at].daemon.as_deref() else { return };
        let waits = |address: &IpAddr| leases.is_assigned(*address) && !leases.is_admitted(*address);
        let is_free = |address: &IpAddr| !self.is_barred(at, *address);
        let free = Vec::from_iter(ADDRESSES.into_iter().filter(waits).filter(is_free));
        if !free.is_empty() {
            self.run(at, |now, daemon, out| daemon.leases.admit(now, &free, &[], out));
        }
    }

    fn happen(&mut self, at: usize, event: Event) {
        match event {
            Event::Arrives { from, .. } if !self.reaches(from, at) => {}
            Event::Arrives { from, envelope, says } => self.receive(at, from, *envelope, says),
            Event::Written => {
                let (host, fails) = (&mut self.hosts[at], has(self.full, at));
                let stored = host.daemon.as_mut().and_then(|daemon| daemon.writing.take()).expect("a write");
                let name = stored.list.name();
                if !fails {
                    host.disk = Some(stored);
                }
                let report = if fails { Membership::store_failed } else { Membership::stored };
                self.run(at, |now, daemon, out| {
                    report(&mut daemon.membership, now, name, &mut daemon.leases, out);
                });
            }
            Event::Released(address) => {
                self.hosts[at].holds.remove(&address);
                self.run(at, |now, daemon, out| daemon.leases.handle(now, Input::Released(address), out));
            }
        }
    }

    /// Passes a message on as the daemon does. All files name the same addresses, so no cluster is ignored as unrelated.
    fn receive(&mut self, at: usize, from: usize, envelope: Envelope, says: Advertisement) {
        let (sender, mut routing) = (address(from), Routing::Consumed);
        self.run(at, |now, daemon, out| {
            if let Some((Kind::Proposal | Kind::Acknowledgement, version)) = list_message(&envelope.message) {
                daemon.received.insert(from, version);
            }
            let incoming = Incoming { from: sender, envelope: &envelope, advertisement: says };
            routing = daemon.membership.receive(now, incoming, &mut daemon.leases, out);
        });
        if routing == Routing::Consumed {
            return;
        }
        self.run(at, |now, Daemon { leases, membership, header, .. }, out| {
            let member = membership.list().find(sender).filter(|_| !membership.is_removed());
            if member == Some(envelope.from) && envelope.voters == header.1 {
                return leases.handle(now, Input::Received(envelope.from, envelope.message), out);
            }
            let own_list_prevails = membership.prevails_over(now, sender, envelope.voters);
            let foreign = ForeignMessage { from: member, message: &envelope.message, own_list_prevails };
            let reply = leases.handle_foreign(now, foreign, out);
            out.extend(reply.map(|reply| Effect::SendToAddress(sender, reply)));
        });
    }

    /// Calls a daemon, if it runs, and carries out its effects.
    fn run(&mut self, at: usize, call: impl FnOnce(Instant, &mut Daemon, &mut Vec<Effect>)) {
        let Some(daemon) = &mut self.hosts[at].daemon else { return };
        let mut effects = Vec::new();
        call(self.now, daemon, &mut effects);
        if daemon.membership.take_changed() {
            daemon.membership.check();
            let list = daemon.membership.list();
            daemon.header = (list.find(address(at)).expect("a list names its node"), list.name());
            daemon.activated_at = self.now;
            daemon.received.clear();
        }
        let pair = daemon.membership.is_pair().then(|| daemon.membership.list().version);
        let beacon = Beacon::of(daemon);
        let host = &mut self.hosts[at];
        host.beacon = beacon;
        if self.apart | self.deaf != 0 {
            host.alone_under = host.alone_under.or(pair);
        } else if pair.is_none() && host.holds.is_empty() {
            host.alone_under = None;
        }
        for effect in effects {
            self.carry_out(at, effect);
        }
        if self.has_beacons {
            self.send_beacons(at);
        }
    }

    fn carry_out(&mut self, at: usize, effect: Effect) {
        let daemon = self.hosts[at].daemon.as_mut().expect("the daemon runs");
        let peers = |wanted: &dyn Fn(Member) -> bool| -> Set {
            let all = daemon.membership.list().iter().filter(|_| !daemon.membership.is_removed());
            all.filter(|(member, _)| wanted(*member)).map(|(_, entry)| 1 << host_at(entry.address)).sum()
        };
        match effect {
            Effect::Send(to, message) => {
                let to = peers(&|member| member == to);
                self.send(at, to, &message);
            }
            Effect::SendAll(message) => {
                let to = peers(&|_| true);
                self.send(at, to, &message);
            }
            Effect::SendToAddress(to, message) => self.send(at, 1 << host_at(to), &message),
            Effect::StoreList(list) => {
                let earlier = daemon.writing.replace(Stored::parse(&node_list_file::write(&list)));
                assert!(earlier.is_none(), "one write at a time");
                // New hosts then acknowledge a proposal before the partner does, and a fault can come in between.
                let factor = if self.has_beacons && at < 2 { 2 } else { 1 };
                self.after(WRITE_TIME.times(factor), at, Event::Written);
            }
            Effect::Acquire(address) => {
                self.hosts[at].holds.insert(address);
                let mut others =
                    (0..self.hosts.len()).filter(|it| *it != at && self.hosts[*it].holds.contains(&address));
                self.twice |=
                    others.any(|other| !self.needs_beacons(at, other) && !self.needs_beacons(other, at));
                self.run(at, |now, daemon, out| daemon.leases.handle(now, Input::Acquired(address), out));
            }
            Effect::Release(address) => self.after(RELEASE_TIME, at, Event::Released(address)),
            Effect::HoldUntil(end) => {
                self.hosts[at].fenced_at = self.hosts[at].fenced_at.max(end + TIMING.fence);
            }
        }
    }

    fn send(&mut self, from: usize, to: Set, message: &Message) {
        let daemon = self.hosts[from].daemon.as_ref().expect("the daemon runs");
        let ((member, voters), mut says) = (daemon.header, daemon.membership.advertisement());
        says.silent = daemon.leases.lease_end().is_some() && !daemon.leases.is_active(self.now);
        let side = if has(self.apart, from) { self.apart } else { !self.apart };
        for to in members(to & side).filter(|to| *to != from) {
            if self.hosts.get(to).is_some_and(|host| host.daemon.is_some()) {
                let envelope = Envelope { from: member, voters, message: message.clone() };
                self.after(MESSAGE_TIME, to, Event::Arrives { from, envelope: Box::new(envelope), says });
            }
        }
    }

    fn after(&mut self, span: Duration, at: usize, event: Event) {
        let place = self.coming.partition_point(|(due, ..)| *due <= self.now + span);
        self.coming.insert(place, (self.now + span, at, event));
    }
}

impl Daemon {
    fn poll(&mut self, now: Instant, withheld: &[(usize, IpAddr)], out: &mut Vec<Effect>) {
        let Self { leases, membership, .. } = self;
        if now >= leases.next_deadline() {
            leases.handle(now, Input::Wake, out);
        }
        membership.poll(now, leases, out);
        if leases.leads() {
            let goal = place(now, leases, membership.list(), withheld);
            let placed = Some((leases.term(), goal.clone()));
            // The leader of a pair forgets its goal when its partner is back.
            if std::mem::replace(&mut self.goal, placed) != self.goal || membership.is_pair() {
                leases.assign(now, goal, out);
            }
        }
    }
}

/// Addresses stay where they are, or go to those that have the fewest. Leaving nodes are the last resort.
fn place(
    now: Instant,
    leases: &Leases,
    list: &NodeList,
    withheld: &[(usize, IpAddr)],
) -> BTreeMap<IpAddr, Member> {
    let live = || list.iter().filter(|(member, entry)| entry.votes && leases.is_live(now, *member));
    let any_stays = live().any(|(_, entry)| entry.stays);
    let mut goal = BTreeMap::new();
    for address in ADDRESSES {
        let offers = |entry: &Entry| {
            entry.stays == any_stays && !withheld.contains(&(host_at(entry.address), address))
        };
        let able = || live().filter(|(_, entry)| offers(entry)).map(|(member, _)| member);
        let holder = leases.holders().find(|(_, holds)| holds.contains(&address)).map(|(member, _)| member);
        let load = |node: &Member| goal.values().filter(|to| *to == node).count();
        if let Some(to) = able().find(|node| Some(*node) == holder).or_else(|| able().min_by_key(load)) {
            goal.insert(address, to);
        }
    }
    goal
}
