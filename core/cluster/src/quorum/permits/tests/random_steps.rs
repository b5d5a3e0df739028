//! Runs the real [`Reservations`] and [`Permits`] through random steps, and checks that no address has two holders.
//!
//! The steps are those of the models in `tests/proof`. There is no leader: any node may request any address at any time.
//! Messages are lost, delayed and repeated, daemons restart, clocks drift, and the voters may change. Beyond the proofs, a
//! sole voter serves without permits and then gets more voters.
//!
//! From `tests.rs` come `Sent` (a heartbeat that owns its lists), `LONGEST` (the longest length that one requests), `FENCE`
//! (how late a fence may close), `at` (milliseconds as an instant) and `host` (a number as an IP address). `Node` stands in
//! for `admission.rs` and the leases. `permits.rs` defines the terms.
//!
//! Each node's instants are on its own clock; only `World::time` is true time, in microseconds.

use standin_base::rng::Rng;

use super::*;

/// The addresses for which the nodes compete.
const ADDRESSES: [u8; 2] = [100, 101];
/// The length of a run.
const STEPS: usize = 3_000;
/// Units for `Rng::chance`, which takes millionths.
const PERCENT: u32 = 10_000;
const PER_MILLE: u32 = 1_000;

/// Whether the voters change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Changes {
    Never,
    /// One at a time, once the previous list is settled.
    AfterTheWait,
    /// One at a time, but without the leader's wait, which is not safe.
    AtOnce,
}

/// A committed node list.
#[derive(Clone)]
struct List {
    version: u64,
    voters: Vec<IpAddr>,
}

#[derive(Clone)]
enum Message {
    Heartbeat(Sent),
    Grant {
        voter: u8,
        heartbeat: Sent,
        refused: Addresses,
    },
    DeathNotice {
        node: u8,
        incarnation: u64,
    },
    /// Announces a new list, and has no content of its own.
    Committed,
}

/// A message in the network.
#[derive(Clone)]
struct Packet {
    to: u8,
    /// The sender's list.
    list: List,
    message: Message,
}

/// The addresses that a dead daemon has left in the kernel.
struct Leftover {
    addresses: Addresses,
    /// The deadline of that daemon's fence.
    deadline: Instant,
}

/// A host, with its current daemon.
struct Node {
    /// Its clock's rate, in percent.
    rate: u64,
    /// The daemon's last heartbeat.
    last: Sent,
    /// The end of its start-up silence.
    silent_until: Instant,
    reservations: Reservations,
    permits: Permits,
    /// What its daemon has added to the kernel.
    added: Addresses,
    leftovers: Vec<Leftover>,
    /// Its node list, which survives a restart, as the proof assumes.
    list: List,
    /// The voters that have granted a heartbeat under that list.
    renewed_by: Addresses,
    /// Since when they are a majority.
    active_since: Option<Instant>,
    /// The end of a sole voter's lease.
    lease_end: Instant,
    /// Until when it sends no heartbeats.
    stalled_until: Instant,
}

impl Node {
    fn new(node: u8, rate: u64, list: List) -> Self {
        let mut permits = Permits::default();
        permits.set_voters(list.voters.clone());
        Self {
            rate,
            last: Sent::new(node, 0, &[], &[]),
            silent_until: Instant::START,
            reservations: Reservations::default(),
            permits,
            added: Addresses::new(),
            leftovers: Vec::new(),
            list,
            renewed_by: Addresses::new(),
            active_since: None,
            lease_end: Instant::START,
            stalled_until: Instant::START,
        }
    }

    /// What its clock shows at a true time.
    const fn clock(&self, time: Instant) -> Instant {
        Instant(time.0 * self.rate / 100)
    }

    const fn needs_permits(&self) -> bool {
        self.list.voters.len() > 1
    }

    /// The deadline of its daemon's fence.
    const fn deadline(&self) -> Instant {
        if self.needs_permits() { self.permits.deadline() } else { self.lease_end }
    }

    /// How many of its daemons answer for an address at a true time. Their fences close as late as they may.
    fn holders(&self, time: Instant, address: IpAddr) -> usize {
        let now = self.clock(time);
        let current = self.added.contains(&address) && now.since(self.deadline()) < FENCE;
        let earlier = self
            .leftovers
            .iter()
            .filter(|leftover| leftover.addresses.contains(&address) && now.since(leftover.deadline) < FENCE);
        usize::from(current) + earlier.count()
    }

    /// Replaces `last` with a random next heartbeat.
    fn draw_heartbeat(&mut self, rng: &mut Rng) {
        if rng.chance(20 * PERCENT) {
            self.last.lists = Lists::default();
            for address in ADDRESSES.map(host) {
                match rng.below(4) {
                    0 => _ = self.last.lists.holds.insert(address),
                    1 => _ = self.last.lists.leaving.insert(address),
                    _ => {}
                }
            }
        }
        if rng.chance(5 * PERCENT) {
            self.last.incarnation += 1;
        }
        self.last.number += 1;
        self.last.leaving_is_open = rng.chance(30 * PERCENT);
        // A short request after a long one must not shorten a reservation.
        self.last.length = if rng.chance(30 * PERCENT) { FENCE.times(3) } else { LONGEST };
    }

    /// Sends a random heartbeat. Returns it if it goes to the network.
    fn send(&mut self, now: Instant, rng: &mut Rng) -> Option<Message> {
        self.draw_heartbeat(rng);

        // The rule demands that an address is silent before a heartbeat omits it.
        let named = self.last.heartbeat().named();
        self.added.retain(|address| named.contains(address));
        self.permits.send(now, &self.last.heartbeat(), FENCE);

        if self.needs_permits() {
            return Some(Message::Heartbeat(self.last.clone()));
        }
        if self.list.voters == [host(self.last.node)] && now >= self.silent_until {
            self.serve_alone(now);
        }
        None
    }

    /// A sole voter reserves its addresses, but asks for no permit. The other nodes have no lease, and request nothing.
    fn serve_alone(&mut self, now: Instant) {
        let refused = self.reservations.reserve(now, &self.last.heartbeat());
        self.granted(now, self.last.node, self.last.number, refused);
        self.added = self.last.lists.holds.clone();
        self.lease_end = now + (self.last.length - FENCE);
    }

    /// Handles a packet, and returns the reply. A node that `denies` neither adopts a list nor grants a heartbeat.
    fn receive(&mut self, now: Instant, packet: Packet, denies: bool) -> Option<Message> {
        if packet.list.version > self.list.version && !denies {
            self.activate(packet.list.clone());
        }
        if packet.list.version != self.list.version {
            return None;
        }

        match packet.message {
            Message::Heartbeat(sent) if denies || now < self.silent_until => {
                self.reservations.release(now, &sent.heartbeat());
            }
            Message::Heartbeat(sent) => {
                let refused = self.reservations.reserve(now, &sent.heartbeat());
                return Some(Message::Grant { voter: self.last.node, heartbeat: sent, refused });
            }
            Message::Grant { voter, heartbeat, refused } => {
                if heartbeat.incarnation == self.last.incarnation {
                    self.granted(now, voter, heartbeat.number, refused);
                }
            }
            Message::DeathNotice { node, incarnation } => {
                self.reservations.death_notice(host(node), incarnation);
            }
            Message::Committed => {}
        }
        None
    }

    /// Records a grant, and whether a majority of the list has now renewed this node's lease.
    fn granted(&mut self, now: Instant, voter: u8, number: u64, refused: Addresses) {
        self.permits.granted(host(voter), number, refused);

        if self.list.voters.contains(&host(voter)) {
            self.renewed_by.insert(host(voter));
        }
        if self.renewed_by.len() > self.list.voters.len() / 2 {
            self.active_since.get_or_insert(now);
        }
    }

    /// Replaces the daemon. A guard removes the old one's addresses and sends the returned death notice. Without a guard,
    /// they answer until the fence closes.
    fn restart(&mut self, now: Instant, has_guard: bool) -> Option<Message> {
        let new = Self::new(self.last.node, self.rate, self.list.clone());
        let old = core::mem::replace(self, new);
        let deadline = old.deadline();
        let notice = Message::DeathNotice { node: old.last.node, incarnation: old.last.incarnation };

        self.leftovers = old.leftovers;
        // The jump makes `is_same_daemon` see another daemon.
        self.last = Sent { incarnation: old.last.incarnation + 1_000_000, number: 0, ..old.last };
        self.silent_until = now + with_drift(LONGEST);

        if has_guard {
            return Some(notice);
        }
        self.leftovers.push(Leftover { addresses: old.added, deadline });
        None
    }

    /// Switches to a later list.
    fn activate(&mut self, list: List) {
        if !self.needs_permits() {
            self.permits.carry_over(self.added.clone(), self.lease_end);
        }
        self.permits.set_voters(list.voters.clone());

        self.list = list;
        self.renewed_by = Addresses::new();
        self.active_since = None;
    }

    /// Whether this node could commit the next list, if it were the leader.
    fn is_settled(&self, now: Instant, changes: Changes) -> bool {
        self.active_since.is_some_and(|since| match changes {
            Changes::Never => false,
            // By then every permit that rests on the previous list has ended.
            Changes::AfterTheWait => now >= since + with_drift(LONGEST),
            Changes::AtOnce => true,
        })
    }

    /// Its list with `voter` added or removed, if that change is allowed.
    fn next_list(&self, voter: IpAddr) -> Option<List> {
        // A sole voter waits until it has something to carry over.
        if !self.needs_permits() && self.added.is_empty() {
            return None;
        }

        let mut voters = self.list.voters.clone();
        if voters.contains(&voter) {
            voters.retain(|other| *other != voter);
        } else {
            voters.push(voter);
        }

        // Two voters remain, because only the leader's rules separate a new sole voter from earlier holders.
        (voters.len() > 1).then_some(List { version: self.list.version + 1, voters })
    }
}

/// What has happened in some runs. It shows that they do not pass merely because nothing is served.
#[derive(Debug, Default)]
struct Counts {
    acquired: usize,
    committed: u64,
    carried_over: usize,
}

/// Where a run has found two holders.
#[derive(Debug)]
#[expect(dead_code, reason = "a failing test prints the fields")]
struct SplitBrain {
    seed: u64,
    step: usize,
    address: IpAddr,
}

/// The state of one run.
struct World {
    rng: Rng,
    changes: Changes,
    nodes: Vec<Node>,
    /// The packets in flight, the newest last.
    network: Vec<Packet>,
    /// The true time, which no node knows.
    time: Instant,
    /// The version of the last list that any node has committed.
    latest_version: u64,
}

impl World {
    fn new(seed: u64, changes: Changes) -> Self {
        let mut rng = Rng::new(seed, 0);
        let is_fixed = changes == Changes::Never;
        let voters = if is_fixed { rng.between(2, 5) as u8 } else { rng.between(1, 3) as u8 };
        let first_list = List { version: 0, voters: (0..voters).map(host).collect() };

        // At least one host has no vote.
        let hosts = if is_fixed { voters + 1 } else { 5 };
        // Clocks are off by up to 1 %, which is what `with_drift` allows for.
        let nodes =
            (0..hosts).map(|node| Node::new(node, rng.between(99, 101), first_list.clone())).collect();

        Self { rng, changes, nodes, network: Vec::new(), time: at(1_000), latest_version: 0 }
    }

    fn hosts(&self) -> u8 {
        self.nodes.len() as u8
    }

    /// Lets some time pass, and one node act.
    fn step(&mut self, counts: &mut Counts) {
        self.time += Duration(self.rng.below(3_000));

        let random_node = self.rng.below(self.hosts().into()) as u8;
        let arrival = self.draw_arrival();
        let actor = usize::from(arrival.as_ref().map_or(random_node, |packet| packet.to));

        if let Some(message) = self.act(actor, arrival) {
            self.transmit(actor, &message);
        }
        self.try_to_commit(actor, counts);
        self.try_to_acquire(actor, counts);
    }

    /// Draws the packet that arrives in this step, if any.
    fn draw_arrival(&mut self) -> Option<Packet> {
        let in_flight = self.network.len();
        match self.rng.below(10) {
            0 => None,
            // An older packet arrives late, and may arrive again.
            1 => {
                let age = self.rng.index(in_flight.min(40))?;
                Some(self.network[in_flight - 1 - age].clone())
            }
            // Usually one of the newest arrives.
            _ => {
                let age = self.rng.index(in_flight.min(3))?;
                Some(self.network.remove(in_flight - 1 - age))
            }
        }
    }

    /// Has a node receive a packet, or else restart or send a heartbeat. Returns what it sends.
    fn act(&mut self, actor: usize, arrival: Option<Packet>) -> Option<Message> {
        let node = &mut self.nodes[actor];
        let now = node.clock(self.time);
        if let Some(packet) = arrival {
            let denies = self.rng.chance(10 * PERCENT);
            return node.receive(now, packet, denies);
        }

        // An idle network leaves every step to the nodes, so a sole voter would restart before its silence ends.
        let restart_chance = if node.needs_permits() { 15 * PER_MILLE } else { 2 * PER_MILLE };
        if self.rng.chance(restart_chance) {
            let has_guard = self.rng.chance(50 * PERCENT);
            return node.restart(now, has_guard);
        }

        if now < node.stalled_until { None } else { node.send(now, &mut self.rng) }
    }

    /// Sends a grant to the node that has requested it, and anything else to all nodes, with some loss.
    fn transmit(&mut self, sender: usize, message: &Message) {
        let list = &self.nodes[sender].list;
        if let Message::Grant { heartbeat, .. } = message {
            self.network.push(Packet { to: heartbeat.node, list: list.clone(), message: message.clone() });
            return;
        }

        for to in 0..self.hosts() {
            if self.rng.chance(85 * PERCENT) {
                self.network.push(Packet { to, list: list.clone(), message: message.clone() });
            }
        }
    }

    /// Has a node commit a change of one voter, if it could do so as the leader.
    fn try_to_commit(&mut self, actor: usize, counts: &mut Counts) {
        let hosts = self.hosts();
        let node = &mut self.nodes[actor];
        let now = node.clock(self.time);
        if node.list.version != self.latest_version || !node.is_settled(now, self.changes) {
            return;
        }
        let voter = host(self.rng.below(hosts.into()) as u8);
        let Some(list) = node.next_list(voter) else { return };

        counts.committed += 1;
        if !node.needs_permits() {
            counts.carried_over += 1;
        }

        self.latest_version = list.version;
        for to in 0..hosts {
            self.network.push(Packet { to, list: list.clone(), message: Message::Committed });
        }
        node.activate(list);

        // If it stalls now, its addresses depend on the deadline that they had under the previous list.
        if self.rng.chance(50 * PERCENT) {
            node.stalled_until = now + LONGEST.times(2);
        }
    }

    /// Has a node add a random address if it has a permit, and extend its fence's deadline.
    fn try_to_acquire(&mut self, actor: usize, counts: &mut Counts) {
        let node = &mut self.nodes[actor];
        let now = node.clock(self.time);
        if !node.needs_permits() {
            return;
        }

        let address = host(ADDRESSES[self.rng.below(2) as usize]);
        if node.permits.open(now, &[address]) && !node.added.contains(&address) {
            node.added.insert(address);
            counts.acquired += 1;
        }
        node.permits.extend(now + Duration(self.rng.below(LONGEST.0)));
    }

    /// How many daemons answer for an address.
    fn holders(&self, address: IpAddr) -> usize {
        self.nodes.iter().map(|node| node.holders(self.time, address)).sum()
    }
}

/// Makes one run for each seed, and stops at the first split brain.
fn search(seeds: u64, changes: Changes) -> Result<Counts, SplitBrain> {
    let mut counts = Counts::default();
    for seed in 0..seeds {
        let mut world = World::new(seed, changes);
        for step in 0..STEPS {
            world.step(&mut counts);
            for address in ADDRESSES.map(host) {
                if world.holders(address) > 1 {
                    return Err(SplitBrain { seed, step, address });
                }
            }
        }
    }
    Ok(counts)
}

#[test]
fn arbitrary_requests_delays_duplicates_and_restarts_leave_one_holder() {
    let counts = search(100, Changes::Never).expect("one holder");
    assert!(counts.acquired > 500, "{counts:?}");
}

#[test]
fn changes_of_one_voter_at_a_time_leave_one_holder() {
    let counts = search(50, Changes::AfterTheWait).expect("one holder");
    assert!(counts.acquired > 250, "{counts:?}");
    assert!(counts.committed > 150, "{counts:?}");
    assert!(counts.carried_over > 5, "{counts:?}");
}

#[test]
fn changes_without_the_wait_of_the_leader_cause_a_split_brain() {
    search(50, Changes::AtOnce).expect_err("two holders");
}
