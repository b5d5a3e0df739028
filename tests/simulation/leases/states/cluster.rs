//! A cluster as a state that can be compared: nodes, hosts, and what is under way between them.
//!
//! Nothing in it is left to chance. Messages take a millisecond, and a host is as late as it may be; all else is an
//! [`Action`](super::actions::Action).

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use standin_core::time::{Duration, Instant};
use standin_leases::message::Message;
use standin_leases::timing::Timing;
use standin_leases::{Config, Effect, Input, Leases, Member, Plant, Plants};

/// What all states of a search share.
#[derive(Clone, Debug)]
pub(crate) struct Setting {
    pub(crate) timing: Timing,
    pub(crate) plants: Plants,
    /// How much faster each clock runs, in microseconds per millisecond.
    pub(crate) rates: [i64; 3],
    pub(crate) addresses: u8,
    /// For how long nodes keep addresses behind a packet fence during a lapse. With that their guards also send death notices.
    pub(crate) keeps: Option<Duration>,
}

/// How long a host may take to take an address off, in milliseconds.
const TAKES_OFF: u32 = 39;

/// A daemon has fewer lives than this.
const LIVES: u64 = 1_000;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Event {
    Arrives {
        from: usize,
        message: Message,
    },
    TakenOff(IpAddr),
    /// The addresses of a dead daemon go.
    Buried,
    Starts,
    GoesOn,
    /// The way from another node works again.
    Mended(usize),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Node {
    /// None while no daemon runs.
    pub(crate) part: Option<Leases>,
    pub(crate) clock: Instant,
    /// The addresses that answer.
    on: BTreeSet<IpAddr>,
    /// When the guard has taken all off at the latest.
    pub(crate) guard: Option<Instant>,
    pub(crate) paused: bool,
    /// What came while it was paused.
    pub(crate) waits: Vec<Event>,
    /// No message comes from these.
    pub(crate) deaf_to: BTreeSet<usize>,
    /// What its last daemon started with.
    pub(crate) life: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Node>,
    /// What is to happen to which node in so many milliseconds, the next first.
    pub(crate) coming: Vec<(u32, usize, Event)>,
    /// Whether an address was on two hosts.
    pub(crate) twice: bool,
    /// Where an operator wants the first address; none once it is there.
    pub(crate) wish: Option<usize>,
    /// For how many milliseconds an address was out although two nodes could talk.
    pub(crate) out: u32,
}

impl Cluster {
    /// All nodes have started at the same time, and all addresses are served.
    pub(crate) fn served(setting: &Setting) -> Self {
        let node = |_| Node {
            part: None,
            clock: Leases::PRESENT,
            on: BTreeSet::new(),
            guard: None,
            paused: false,
            waits: Vec::new(),
            deaf_to: BTreeSet::new(),
            life: 0,
        };
        let nodes = (0..3).map(node).collect();
        let mut cluster = Self { nodes, coming: Vec::new(), twice: false, wish: None, out: 0 };
        for node in 0..3 {
            cluster.happen(setting, node, Event::Starts);
        }
        while !cluster.is_served(setting) {
            cluster.pass(setting);
        }
        cluster
    }

    /// How long nothing happens, in milliseconds.
    pub(crate) fn idle(&self, setting: &Setting) -> u32 {
        let wakes = self.nodes.iter().zip(setting.rates).filter(|(node, _)| !node.paused);
        let wakes = wakes.filter_map(|(node, rate)| {
            let ahead = node.part.as_ref()?.next_deadline().since(node.clock).0;
            Some(ahead.div_ceil(1_000_u64.strict_add_signed(rate)) as u32)
        });
        wakes.chain(self.coming.first().map(|(after, ..)| *after)).min().unwrap_or(1_000).max(1)
    }

    /// Lets time pass until something happens, and all that happens then.
    pub(crate) fn pass(&mut self, setting: &Setting) {
        let idle = self.idle(setting);
        for (node, rate) in self.nodes.iter_mut().zip(setting.rates) {
            node.clock += Duration(u64::from(idle) * 1_000_u64.strict_add_signed(rate));
            if node.guard.is_some_and(|end| node.clock >= end) {
                node.guard = None;
                node.on.clear();
            }
        }
        self.coming.iter_mut().for_each(|(after, ..)| *after -= idle);
        let due = self.coming.partition_point(|(after, ..)| *after == 0);
        for (_, node, event) in self.coming.drain(..due).collect::<Vec<_>>() {
            self.happen(setting, node, event);
        }
        for node in 0..self.nodes.len() {
            let Node { part, clock, paused, .. } = &self.nodes[node];
            if !paused && part.as_ref().is_some_and(|part| *clock >= part.next_deadline()) {
                self.give(setting, node, Input::Wake);
            }
        }
        let first = addresses(setting).next();
        self.wish = self.wish.filter(|node| first.is_none_or(|first| !self.nodes[*node].on.contains(&first)));
        self.out = if self.is_served(setting) || !self.can_talk() { 0 } else { self.out + idle };
    }

    fn is_served(&self, setting: &Setting) -> bool {
        addresses(setting).all(|address| self.nodes.iter().any(|node| node.on.contains(&address)))
    }

    /// Whether two nodes that run hear each other.
    fn can_talk(&self) -> bool {
        let runs = |node: &usize| self.nodes[*node].part.is_some() && !self.nodes[*node].paused;
        let hears = |one: usize, other| !self.nodes[one].deaf_to.contains(&other);
        let pairs = [(0, 1), (0, 2), (1, 2)].into_iter();
        pairs.filter(|(one, other)| runs(one) && runs(other)).any(|(a, b)| hears(a, b) && hears(b, a))
    }

    pub(crate) fn leader(&self) -> Option<usize> {
        self.nodes.iter().position(|node| node.part.as_ref().is_some_and(Leases::leads))
    }

    /// After so many milliseconds; of what happens at the same time the later one waits.
    pub(crate) fn after(&mut self, span: u32, node: usize, event: Event) {
        let place = self.coming.partition_point(|(after, ..)| *after <= span);
        self.coming.insert(place, (span, node, event));
    }

    fn happen(&mut self, setting: &Setting, node: usize, event: Event) {
        let host = &mut self.nodes[node];
        if host.paused && matches!(event, Event::Arrives { .. } | Event::TakenOff(_)) {
            return host.waits.push(event);
        }
        match event {
            Event::Arrives { from, message } => {
                self.give(setting, node, Input::Received(Member(from as u32), message));
            }
            Event::TakenOff(address) => {
                host.on.remove(&address);
                self.give(setting, node, Input::Released(address));
            }
            Event::Buried => host.on.clear(),
            Event::Mended(from) => drop(host.deaf_to.remove(&from)),
            Event::GoesOn => {
                host.paused = false;
                for event in std::mem::take(&mut host.waits) {
                    self.happen(setting, node, event);
                }
            }
            Event::Starts => {
                host.on.clear();
                self.coming.retain(|(_, at, event)| *at != node || *event != Event::Buried);
                (host.guard, host.life) = (None, host.life + LIVES);
                let config = Config {
                    me: Member(node as u32),
                    voters: (0..3).map(Member).collect(),
                    timing: setting.timing,
                    incarnation: host.life,
                    two_node_rule: false,
                    plants: setting.plants,
                };
                let part = host.part.insert(Leases::new(config, host.clock));
                setting.keeps.into_iter().for_each(|span| part.keep_addresses(span, &mut Vec::new()));
                self.give(setting, node, Input::Wake);
            }
        }
    }

    /// A daemon ends. Its addresses stay for as long as they may.
    pub(crate) fn kill(&mut self, setting: &Setting, node: usize) {
        let host = &mut self.nodes[node];
        (host.part, host.paused) = (None, false);
        host.waits.clear();
        self.coming.retain(|(_, to, event)| {
            *to != node || !matches!(event, Event::TakenOff(_) | Event::GoesOn | Event::Buried)
        });
        self.after((setting.timing.fence.0 / 1_000) as u32 - 1, node, Event::Buried);
    }

    /// A daemon dies. Its guard silences the addresses, and then tells the others.
    pub(crate) fn kill_with_notice(&mut self, setting: &Setting, node: usize) {
        let Some(message) = self.nodes[node].part.as_ref().map(Leases::death_notice) else { return };
        self.kill(setting, node);
        let sent = if setting.plants.has(Plant::NoticeBeforeFence) {
            0
        } else {
            (setting.timing.fence.0 / 1_000) as u32
        };
        for to in (0..self.nodes.len()).filter(|to| *to != node) {
            self.after(sent + 1, to, Event::Arrives { from: node, message: message.clone() });
        }
    }

    /// A host is gone for good, and all that it had on.
    pub(crate) fn power_off(&mut self, setting: &Setting, node: usize) {
        self.kill(setting, node);
        self.coming.retain(|(_, to, _)| *to != node);
        self.nodes[node].on.clear();
        self.nodes[node].guard = None;
    }

    /// The leader stops leading.
    pub(crate) fn resign(&mut self, setting: &Setting) {
        for node in 0..self.nodes.len() {
            let mut effects = Vec::new();
            if let Some(part) = &mut self.nodes[node].part {
                part.resign(&mut effects);
            }
            self.carry_out(setting, node, effects);
        }
    }

    fn give(&mut self, setting: &Setting, node: usize, input: Input) {
        let host = &mut self.nodes[node];
        let (now, mut effects) = (host.clock, Vec::new());
        let Some(part) = &mut host.part else { return };
        part.handle(now, input, &mut effects);
        if part.leads() {
            let goal = choose(setting, part, self.wish, now);
            part.assign(now, goal, &mut effects);
        }
        self.carry_out(setting, node, effects);
    }

    fn carry_out(&mut self, setting: &Setting, node: usize, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Send(to, message) => self.send(node, to.0 as usize, message),
                Effect::SendAll(message) => {
                    for to in (0..self.nodes.len()).filter(|to| *to != node) {
                        self.send(node, to, message.clone());
                    }
                }
                Effect::Acquire(address) => {
                    self.nodes[node].on.insert(address);
                    self.twice |= self.nodes.iter().filter(|node| node.on.contains(&address)).count() > 1;
                    self.give(setting, node, Input::Acquired(address));
                }
                // It answers until the fence closes.
                Effect::Release(address)
                    if self.nodes[node].part.as_ref().is_some_and(|it| it.keeps(address)) => {}
                Effect::Release(address) => self.after(TAKES_OFF, node, Event::TakenOff(address)),
                // Only a node that changes its list of nodes says these.
                Effect::SendToAddress(..) | Effect::StoreList(_) => {}
                Effect::HoldUntil(end) => {
                    // The fence does not open for what is kept.
                    let Node { part, on, guard, .. } = &mut self.nodes[node];
                    on.retain(|address| !part.as_ref().is_some_and(|it| it.keeps(*address)));
                    *guard = (*guard).max(Some(end + setting.timing.fence));
                }
            }
        }
    }

    fn send(&mut self, from: usize, to: usize, message: Message) {
        let host = &self.nodes[to];
        if !host.deaf_to.contains(&from) {
            self.after(1, to, Event::Arrives { from, message });
        }
    }
}

fn addresses(setting: &Setting) -> impl Iterator<Item = IpAddr> {
    (1..=setting.addresses).map(|last| Ipv4Addr::new(10, 0, 0, last).into())
}

/// What a daemon that leads wants: addresses stay where they are, or go to those that have the fewest.
fn choose(setting: &Setting, part: &Leases, wish: Option<usize>, now: Instant) -> BTreeMap<IpAddr, Member> {
    let hears = |member: &Member| part.is_live(now, *member);
    let mut wish = wish.map(|node| Member(node as u32));
    let mut goal = BTreeMap::new();
    for address in addresses(setting) {
        let held = part.holders().find(|(_, has)| has.contains(&address)).map(|(member, _)| member);
        let has_kept = |member: &Member| match part.report_of(*member) {
            Some(report) => {
                report.leased && report.assignment == 0 && report.lists().leaving.contains(&address)
            }
            None => false,
        };
        let kept = part.voters().iter().copied().find(has_kept).filter(|_| setting.keeps.is_some());
        let held = held.or(kept);
        let load = |node: &Member| (goal.values().filter(|at| *at == node).count(), *node);
        let fewest = part.voters().iter().copied().filter(hears).min_by_key(load);
        if let Some(to) = wish.take().filter(hears).or(held.filter(hears)).or(fewest) {
            goal.insert(address, to);
        }
    }
    goal
}
