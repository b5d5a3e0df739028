//! Nodes with their clocks, kernels and guards, and a network between them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use standin_core::rng::Rng;
use standin_core::time::Instant;
use standin_leases::membership::Membership;
use standin_leases::message::Message;
use standin_leases::node_list::NodeList;
use standin_leases::timing::Timing;
use standin_leases::{Config, Effect, ForeignMessage, Input, Leases, Member, Plant, Plants};

pub(super) use super::agreeing::{Agrees, host};

pub(crate) const MS: u64 = 1_000;

pub(crate) fn addresses() -> [IpAddr; 3] {
    [1, 2, 3].map(|last| Ipv4Addr::new(10, 0, 0, last).into())
}

fn first(count: usize) -> BTreeSet<Member> {
    (0..count as u32).map(Member).collect()
}

/// What the world does next.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    Wake(usize, u32),
    /// At a node in that life, from another: a message, and the sender's list of voters with its name.
    Arrives(usize, u32, usize, Box<Message>, (Vec<Member>, u64)),
    /// A list of nodes is on the disk.
    Kept(usize, u32, u64),
    TakenOff(usize, u32, IpAddr),
    Guard(usize),
    /// The addresses of a dead daemon go.
    Bury(usize, u32),
    Start(usize),
    Resume(usize),
    Fault(Fault),
    /// A node reads a file that does not name so many of the last nodes.
    Reads(usize, usize),
    /// A node reads a file with these nodes.
    ReadsNodes(usize, Vec<usize>),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    /// Nothing passes between two, one way or both.
    Cut {
        from: usize,
        to: usize,
        both: bool,
        span: u64,
    },
    /// A node reaches none.
    Alone(usize, u64),
    /// Everything from one to another is late.
    Slow {
        from: usize,
        to: usize,
        span: u64,
    },
    Pause(usize, u64),
    Restart(usize, u64),
    PowerOff(usize),
    Resign,
    Move(usize, usize),
    /// The last node loses its vote, or has it back.
    Vote,
}

#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) part: Option<Leases>,
    /// Of the daemon that runs, or ran.
    run: u32,
    /// Clock rate in parts per million.
    rate: i64,
    /// What its clock shows beyond what its rate explains.
    ahead: i64,
    on: BTreeSet<IpAddr>,
    /// When the daemon's guard takes all off, by the node's clock.
    guard: Option<u64>,
    paused: bool,
    waiting: Vec<Event>,
    wake_at: u64,
    /// The nodes that its file names.
    named: BTreeSet<Member>,
    pub(crate) agrees: Agrees,
}

#[derive(Clone)]
pub(crate) struct World {
    pub(crate) rng: Rng,
    pub(crate) now: u64,
    /// By their time, and in the order in which they were planned.
    events: BTreeMap<(u64, u64), Event>,
    count: u64,
    pub(crate) nodes: Vec<Node>,
    timing: Timing,
    plants: Plants,
    /// Nodes agree on who belongs to the cluster, as by `standin.toml`.
    pub(crate) agreeing: bool,
    pub(crate) loss: u32,
    pub(crate) late: u32,
    /// Each packet is up to so much later than another.
    pub(crate) jitter: u64,
    cut: BTreeMap<(usize, usize), u64>,
    slow: BTreeMap<(usize, usize), u64>,
    goal: BTreeMap<IpAddr, usize>,
    pub(crate) twice: Option<String>,
    /// Which of two lists of voters comes first.
    pub(crate) shorter_first: bool,
    lives: u64,
    pub(crate) trace: bool,
    /// Messages that do not arrive after a millisecond, by the order in which all are sent. With it hosts are as
    /// late as they may be, and nothing is left to chance.
    pub(crate) script: Option<BTreeMap<u64, Delivery>>,
    pub(crate) sent: u64,
}

/// What becomes of a message of a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    Lost,
    /// After so many microseconds.
    After(u64),
}

impl World {
    pub(crate) fn new(seed: u64, nodes: usize, timing: Timing, plants: Plants) -> Self {
        let mut rng = Rng::new(seed, 1);
        let node = |rng: &mut Rng| Node {
            part: None,
            run: 0,
            rate: [-10_000, 0, 10_000][rng.below(3) as usize],
            ahead: 0,
            on: BTreeSet::new(),
            guard: None,
            paused: false,
            waiting: Vec::new(),
            wake_at: u64::MAX,
            named: first(nodes),
            agrees: Agrees::default(),
        };
        let nodes: Vec<Node> = (0..nodes).map(|_| node(&mut rng)).collect();
        let mut world = Self {
            now: 0,
            events: BTreeMap::new(),
            count: 0,
            timing,
            plants,
            agreeing: false,
            loss: 0,
            late: 0,
            jitter: 2_800,
            cut: BTreeMap::new(),
            slow: BTreeMap::new(),
            goal: BTreeMap::new(),
            twice: None,
            shorter_first: false,
            lives: 0,
            trace: false,
            script: None,
            sent: 0,
            nodes,
            rng,
        };
        for node in 0..world.nodes.len() {
            let at = world.rng.below(20 * MS);
            world.at(at, Event::Start(node));
        }
        world
    }

    pub(crate) fn at(&mut self, at: u64, event: Event) {
        self.count += 1;
        self.events.insert((at, self.count), event);
    }

    pub(super) fn clock(&self, node: usize) -> u64 {
        let Node { rate, ahead, .. } = &self.nodes[node];
        self.now.saturating_add_signed(self.now as i64 * rate / 1_000_000 + ahead) + 1_000_000
    }

    /// A clock runs at another rate from now on, and shows what it did.
    pub(crate) fn set_clock_rate(&mut self, node: usize, rate: i64) {
        let before = self.clock(node);
        self.nodes[node].rate = rate;
        self.nodes[node].ahead += before as i64 - self.clock(node) as i64;
    }

    /// The world's time at which a node's clock shows this.
    fn when(&self, node: usize, clock: u64) -> u64 {
        let ahead = clock.saturating_sub(self.clock(node)) as i64;
        self.now + (ahead * 1_000_000 / (1_000_000 + self.nodes[node].rate) + 50).max(0) as u64
    }

    /// How late a host does something that it may do this late.
    fn late_by(&mut self, most: u64) -> u64 {
        if self.script.is_some() { most - 1 } else { self.rng.below(most) }
    }

    pub(crate) fn run(&mut self, until: u64) {
        while self.twice.is_none()
            && let Some(next) = self.events.first_entry().filter(|next| next.key().0 <= until)
        {
            let ((at, _), event) = next.remove_entry();
            self.now = at;
            self.happen(event);
        }
        if self.twice.is_none() {
            self.now = self.now.max(until);
        }
    }

    fn happen(&mut self, event: Event) {
        if let Event::Wake(node, _)
        | Event::Arrives(node, ..)
        | Event::Kept(node, ..)
        | Event::TakenOff(node, ..) = event
            && self.nodes[node].paused
        {
            self.nodes[node].waiting.push(event);
            return;
        }
        match event {
            Event::Wake(node, run) => {
                if self.nodes[node].run == run && self.nodes[node].wake_at <= self.now {
                    self.nodes[node].wake_at = u64::MAX;
                    self.give(node, Input::Wake);
                }
            }
            Event::Arrives(node, run, from, message, (voters, name)) if self.nodes[node].run == run => {
                let now = Instant(self.clock(node));
                if self.agreeing {
                    return self.hear_agreeing(node, from, *message, name);
                }
                let from = Member(from as u32);
                let Some(part) = &mut self.nodes[node].part else { return };
                if part.voters() == voters {
                    self.give(node, Input::Received(from, *message));
                    return;
                }
                let own_list_prevails = (part.voters() > &*voters) != self.shorter_first;
                let mut effects = Vec::new();
                let foreign = ForeignMessage { from: Some(from), message: &message, own_list_prevails };
                if let Some(answer) = part.handle_foreign(now, foreign, &mut effects) {
                    self.send(node, from.0 as usize, answer);
                }
                self.carry_out(node, effects);
            }
            Event::Reads(node, unnamed) => self.nodes[node].named = first(self.nodes.len() - unnamed),
            Event::ReadsNodes(node, nodes) => {
                self.say(|| format!("n{node} reads {nodes:?}"));
                self.nodes[node].agrees.file = nodes.into_iter().map(host).collect();
            }
            Event::Kept(node, run, name) if self.nodes[node].run == run => {
                let agrees = &mut self.nodes[node].agrees;
                agrees.kept = agrees.next.take_if(|next| next.name() == name).or(agrees.kept.take());
                self.agree(node, |now, members, part, out| members.stored(now, name, part, out));
            }
            Event::TakenOff(node, run, address) if self.nodes[node].run == run => {
                self.host(node, address, false);
                self.give(node, Input::Released(address));
            }
            Event::Arrives(..) | Event::Kept(..) | Event::TakenOff(..) => {}
            Event::Guard(node) => {
                if self.nodes[node].guard.is_some_and(|end| self.clock(node) >= end) {
                    self.take_all_off(node);
                }
            }
            Event::Bury(node, run) if self.nodes[node].run == run => self.take_all_off(node),
            Event::Bury(..) => {}
            Event::Start(node) => self.start(node),
            Event::Resume(node) => {
                self.nodes[node].paused = false;
                for event in std::mem::take(&mut self.nodes[node].waiting) {
                    self.happen(event);
                }
            }
            Event::Fault(fault) => self.strike(fault),
        }
    }

    fn start(&mut self, node: usize) {
        self.take_all_off(node);
        self.lives += 1_000;
        let (timing, plants, life) = (self.timing, self.plants, self.lives);
        let now = Instant(self.clock(node));
        let part = if self.agreeing {
            let Agrees { kept, file, .. } = &self.nodes[node].agrees;
            if !file.contains(&host(node)) {
                // The daemon refuses to start.
                return;
            }
            let kept = kept.clone().filter(|_| !plants.has(Plant::FileCounts));
            let members = Membership::new(host(node), file, kept);
            let members = self.nodes[node].agrees.part.insert(members);
            members.start_leases(now, timing, life, plants).expect("a file names its host")
        } else {
            let (me, voters) = (Member(node as u32), self.nodes[node].named.clone());
            Leases::new(Config { me, voters, timing, incarnation: life, two_node_rule: false, plants }, now)
        };
        self.nodes[node].run += 1;
        self.nodes[node].paused = false;
        self.nodes[node].guard = None;
        self.nodes[node].wake_at = u64::MAX;
        self.nodes[node].part = Some(part);
        self.give(node, Input::Wake);
    }

    fn take_all_off(&mut self, node: usize) {
        for address in std::mem::take(&mut self.nodes[node].on) {
            self.say(|| format!("n{node} no longer has {address}"));
        }
    }

    pub(super) fn say(&self, what: impl FnOnce() -> String) {
        if self.trace {
            println!("{:9.3} {}", self.now as f64 / 1e6, what());
        }
    }

    fn host(&mut self, node: usize, address: IpAddr, on: bool) {
        let changed =
            if on { self.nodes[node].on.insert(address) } else { self.nodes[node].on.remove(&address) };
        if !changed {
            return;
        }
        self.say(|| format!("n{node} {} {address}", if on { "has" } else { "no longer has" }));
        let hosts: Vec<usize> =
            (0..self.nodes.len()).filter(|at| self.nodes[*at].on.contains(&address)).collect();
        if hosts.len() > 1 {
            let now = self.now;
            self.say(|| format!("*** {address} is on {hosts:?}"));
            self.twice.get_or_insert(format!("{address} is on {hosts:?} at {now}"));
        }
    }

    pub(super) fn give(&mut self, node: usize, input: Input) {
        let now = Instant(self.clock(node));
        let Some(mut part) = self.nodes[node].part.take() else { return };
        let mut effects = Vec::new();
        let led = part.leads();
        if self.trace
            && !matches!(
                &input,
                Input::Wake | Input::Received(_, Message::Heartbeat { .. } | Message::Grant { .. })
            )
        {
            self.say(|| format!("n{node} gets {input:?}"));
        }
        part.handle(now, input, &mut effects);
        part.check();
        if let Agrees { part: Some(members), file, .. } = &mut self.nodes[node].agrees {
            members.set_configured(now, file);
            members.poll(now, &mut part, &mut effects);
        } else {
            part.step_voters(now, &self.nodes[node].named);
        }
        if part.leads() {
            let goal = self.choose(node, &part, now);
            part.assign(now, goal, &mut effects);
        }
        if led != part.leads() {
            self.say(|| format!("n{node} leads: {}", !led));
        }
        let next = part.next_deadline();
        self.nodes[node].part = Some(part);
        self.carry_out(node, effects);
        let run = self.nodes[node].run;
        let at = self.when(node, next.0).max(self.now + 1);
        if at < self.nodes[node].wake_at {
            self.nodes[node].wake_at = at;
            self.at(at, Event::Wake(node, run));
        }
    }

    pub(super) fn carry_out(&mut self, node: usize, effects: Vec<Effect>) {
        let run = self.nodes[node].run;
        for effect in effects {
            match effect {
                Effect::Send(to, message) => {
                    if let Some(to) = self.host_of(node, to) {
                        self.send(node, to, message);
                    }
                }
                Effect::SendToAddress(to, message) => {
                    if let Some(to) = (0..self.nodes.len()).find(|at| host(*at) == to) {
                        self.send(node, to, message);
                    }
                }
                Effect::StoreList(list) => {
                    let (name, late) = (list.name(), 1 + self.late_by(30 * MS));
                    self.nodes[node].agrees.next = Some(*list);
                    self.at(self.now + late, Event::Kept(node, run, name));
                }
                Effect::SendAll(message) => self.send_all(node, &message),
                Effect::Acquire(address) => {
                    self.host(node, address, true);
                    self.give(node, Input::Acquired(address));
                }
                Effect::Release(address) => {
                    let at = self.now + self.late_by(40 * MS);
                    self.at(at, Event::TakenOff(node, run, address));
                }
                Effect::HoldUntil(end) => {
                    if self.nodes[node].guard.is_none_or(|known| end.0 > known) {
                        self.nodes[node].guard = Some(end.0);
                        let late = self.late_by(self.timing.fence.0 - 1);
                        let at = self.when(node, end.0) + late;
                        self.at(at, Event::Guard(node));
                    }
                }
            }
        }
    }

    /// What a daemon that leads wants: addresses stay where they are, or go to those that have the fewest.
    fn choose(&mut self, me: usize, part: &Leases, now: Instant) -> BTreeMap<IpAddr, Member> {
        let hears = |at: &usize| self.member_of(me, *at).is_some_and(|member| part.is_live(now, member));
        let stays = |at: &usize| {
            let list = self.nodes[me].agrees.part.as_ref().map(Membership::list);
            let entry = |list: &NodeList| list.get(list.find(host(*at))?).copied();
            list.is_none_or(|list| entry(list).is_some_and(|entry| entry.stays && entry.votes))
        };
        let alive: Vec<usize> =
            (0..self.nodes.len()).filter(|at| (*at == me || hears(at)) && stays(at)).collect();
        let mut goal: BTreeMap<IpAddr, usize> = BTreeMap::new();
        for address in addresses() {
            let held = part.holders().find(|(_, has)| has.contains(&address));
            let held = held.and_then(|(member, _)| self.host_of(me, member));
            let load = |node: &usize| (goal.values().filter(|at| *at == node).count(), *node);
            let fewest = alive.iter().copied().min_by_key(load).unwrap_or(me);
            let wish = self.goal.get(&address).copied();
            let fits = wish.or(held).filter(|at| alive.contains(at));
            goal.insert(address, fits.unwrap_or(fewest));
        }
        let known = |(address, at): (IpAddr, usize)| Some((address, self.member_of(me, at)?));
        goal.into_iter().filter_map(known).collect()
    }

    fn send_all(&mut self, from: usize, message: &Message) {
        let others: Vec<usize> = match &self.nodes[from].agrees.part {
            Some(members) if members.is_removed() => Vec::new(),
            Some(_) => (0..self.nodes.len()).filter(|at| self.member_of(from, *at).is_some()).collect(),
            None => {
                let others = self.nodes[from].part.iter().flat_map(Leases::others);
                others.map(|to| to.0 as usize).collect()
            }
        };
        for to in others.into_iter().filter(|to| *to != from) {
            self.send(from, to, message.clone());
        }
    }

    pub(super) fn send(&mut self, from: usize, to: usize, message: Message) {
        let cut = self.cut.get(&(from, to)).is_some_and(|until| self.now < *until);
        if cut || self.rng.chance(self.loss) || self.nodes[from].part.is_none() {
            return;
        }
        self.sent += 1;
        let voters = self.nodes[from].part.as_ref().map(|part| part.voters().to_vec()).unwrap_or_default();
        let list = (voters, self.nodes[from].agrees.part.as_ref().map_or(0, |members| members.list().name()));
        let way = match self.script.as_ref().map(|script| script.get(&self.sent)) {
            Some(Some(Delivery::Lost)) => return,
            Some(Some(Delivery::After(way))) => *way,
            Some(None) => MS,
            None => self.draw_way(from, to),
        };
        self.at(self.now + way, Event::Arrives(to, self.nodes[to].run, from, Box::new(message), list));
    }

    /// How long a message takes.
    fn draw_way(&mut self, from: usize, to: usize) -> u64 {
        let mut way = 200 + self.rng.below(self.jitter);
        if self.rng.chance(self.late) {
            way += self.rng.below(900 * MS);
        }
        if let Some(until) = self.slow.get(&(from, to)).filter(|until| self.now < **until) {
            way += self.rng.below(*until - self.now);
        }
        way
    }

    pub(crate) fn strike(&mut self, fault: Fault) {
        self.say(|| format!("{fault:?}"));
        let now = self.now;
        match fault {
            Fault::Cut { from, to, both, span } => {
                self.cut.insert((from, to), now + span);
                if both {
                    self.cut.insert((to, from), now + span);
                }
            }
            Fault::Alone(node, span) => {
                for other in (0..self.nodes.len()).filter(|other| *other != node) {
                    self.cut.insert((node, other), now + span);
                    self.cut.insert((other, node), now + span);
                }
            }
            Fault::Slow { from, to, span } => drop(self.slow.insert((from, to), now + span)),
            Fault::Pause(node, span) => {
                self.nodes[node].paused = true;
                self.at(now + span, Event::Resume(node));
            }
            Fault::Restart(node, span) => {
                self.nodes[node].part = None;
                self.nodes[node].run += 1;
                let run = self.nodes[node].run;
                let late = self.late_by(self.timing.fence.0 - 1);
                self.at(now + late, Event::Bury(node, run));
                self.at(now + span, Event::Start(node));
            }
            Fault::PowerOff(node) => {
                self.nodes[node].part = None;
                self.nodes[node].run += 1;
                self.take_all_off(node);
            }
            Fault::Resign => {
                for node in 0..self.nodes.len() {
                    let Some(part) = self.nodes[node].part.as_mut().filter(|part| part.leads()) else {
                        continue;
                    };
                    let mut effects = Vec::new();
                    part.resign(&mut effects);
                    effects.retain(|effect| matches!(effect, Effect::SendAll(_)));
                    self.carry_out(node, effects);
                }
            }
            Fault::Vote => {
                let unnamed = 1 - (self.nodes.len() - self.nodes[0].named.len());
                for node in 0..self.nodes.len() {
                    let late = self.rng.below(300 * MS);
                    self.at(now + late, Event::Reads(node, unnamed));
                }
            }
            Fault::Move(address, to) => drop(self.goal.insert(addresses()[address], to)),
        }
    }

    pub(crate) fn draw(&mut self) -> Fault {
        let nodes = self.nodes.len() as u64;
        let one = self.rng.below(nodes) as usize;
        let other = (one + 1 + self.rng.below(nodes - 1) as usize) % nodes as usize;
        let span =
            if self.rng.below(2) == 0 { 50 + self.rng.below(250) } else { 200 + self.rng.below(1_800) } * MS;
        match self.rng.below(10) {
            0 => Fault::Cut { from: one, to: other, both: false, span },
            1 | 2 => Fault::Cut { from: one, to: other, both: true, span },
            3 => Fault::Alone(one, span),
            4 => Fault::Slow { from: one, to: other, span },
            5 => Fault::Pause(one, span),
            6 => Fault::Restart(one, if self.rng.below(2) == 0 { 5 * MS } else { span }),
            7 => Fault::Resign,
            8 => Fault::Vote,
            _ => Fault::Move(self.rng.below(3) as usize, one),
        }
    }

    /// The node that leads.
    pub(crate) fn leader(&self) -> Option<usize> {
        self.nodes.iter().position(|node| node.part.as_ref().is_some_and(Leases::leads))
    }

    /// How many addresses are on two hosts now.
    pub(crate) fn doubled(&self) -> usize {
        let hosts = |address| self.nodes.iter().filter(|node| node.on.contains(address)).count();
        addresses().iter().filter(|address| hosts(address) > 1).count()
    }

    pub(crate) fn served(&self) -> usize {
        addresses().iter().filter(|address| self.nodes.iter().any(|node| node.on.contains(*address))).count()
    }
}
