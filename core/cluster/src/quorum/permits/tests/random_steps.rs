//! The real rule under the steps of `tests/proof`, drawn at random, and a sole voter that gets more voters.

use standin_base::rng::Rng;

use super::*;

/// Whether the voters change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Changes {
    Never,
    /// One at a time, once the previous list is settled.
    AfterTheWait,
    /// The same without the leader's wait, which is not safe.
    AtOnce,
}

/// A committed list.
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
        of: Sent,
        refused: Addresses,
    },
    DeathNotice(u8, u64),
    /// Nothing but the list that comes with each message.
    Committed,
}

struct Node {
    /// Its clock's rate, in percent.
    rate: u64,
    last: Sent,
    silent_until: Instant,
    reservations: Reservations,
    permits: Permits,
    /// What its daemon has added to the kernel.
    added: Addresses,
    /// What earlier daemons have left there, and the deadline of their fence.
    left: Vec<(Addresses, Instant)>,
    /// It survives a restart, as the proof assumes.
    list: List,
    /// The voters that have granted a heartbeat under that list, and since when they are a majority.
    renewed_by: Addresses,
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
            left: Vec::new(),
            list,
            renewed_by: Addresses::new(),
            active_since: None,
            lease_end: Instant::START,
            stalled_until: Instant::START,
        }
    }

    const fn clock(&self, time: Instant) -> Instant {
        Instant(time.0 * self.rate / 100)
    }

    const fn needs_permits(&self) -> bool {
        self.list.voters.len() > 1
    }

    const fn deadline(&self) -> Instant {
        if self.needs_permits() { self.permits.deadline() } else { self.lease_end }
    }

    /// How many of its daemons answer for an address.
    fn holders(&self, time: Instant, address: IpAddr) -> usize {
        let all = self.left.iter().map(|(added, end)| (added, *end)).chain([(&self.added, self.deadline())]);
        all.filter(|(added, end)| added.contains(&address) && self.clock(time).since(*end) < FENCE).count()
    }

    fn send(&mut self, now: Instant, rng: &mut Rng) -> Option<Message> {
        if rng.chance(200_000) {
            let kinds = [100, 101].map(|address| (address, rng.below(4)));
            let list = |kind| kinds.iter().filter(|it| it.1 == kind).map(|it| host(it.0)).collect();
            self.last.lists = Lists { holds: list(0), leaving: list(1), ..Lists::default() };
        }
        self.last.incarnation += u64::from(rng.chance(50_000));
        self.last.number += 1;
        self.last.leaving_is_open = rng.chance(300_000);
        self.last.length = if rng.chance(300_000) { FENCE.times(3) } else { LONGEST };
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
        self.lease_end = now + Duration(self.last.length.0 - FENCE.0);
    }

    fn receive(&mut self, now: Instant, list: &List, message: &Message, denies: bool) -> Option<Message> {
        if list.version > self.list.version && !denies {
            self.activate(list.clone());
        }
        match message {
            _ if list.version != self.list.version => {}
            Message::Heartbeat(of) if denies || now < self.silent_until => {
                self.reservations.release(now, &of.heartbeat());
            }
            Message::Heartbeat(of) => {
                let refused = self.reservations.reserve(now, &of.heartbeat());
                return Some(Message::Grant { voter: self.last.node, of: of.clone(), refused });
            }
            Message::Grant { voter, of, refused } if of.incarnation == self.last.incarnation => {
                self.granted(now, *voter, of.number, refused.clone());
            }
            Message::Grant { .. } | Message::Committed => {}
            Message::DeathNotice(node, incarnation) => {
                self.reservations.death_notice(host(*node), *incarnation);
            }
        }
        None
    }

    fn granted(&mut self, now: Instant, voter: u8, number: u64, refused: Addresses) {
        self.permits.granted(host(voter), number, refused);
        if self.list.voters.contains(&host(voter)) {
            self.renewed_by.insert(host(voter));
        }
        if self.renewed_by.len() > self.list.voters.len() / 2 {
            self.active_since.get_or_insert(now);
        }
    }

    fn restart(&mut self, now: Instant, has_guard: bool) -> Option<Message> {
        let notice = Message::DeathNotice(self.last.node, self.last.incarnation);
        let old = core::mem::replace(self, Self::new(self.last.node, self.rate, self.list.clone()));
        let deadline = old.deadline();
        self.left = old.left;
        self.left.extend((!has_guard).then_some((old.added, deadline)));
        self.last = Sent { incarnation: old.last.incarnation + 1_000_000, number: 0, ..old.last };
        self.silent_until = now + with_drift(LONGEST);
        has_guard.then_some(notice)
    }

    fn activate(&mut self, list: List) {
        if !self.needs_permits() {
            self.permits.carry_over(self.added.clone(), self.lease_end);
        }
        self.permits.set_voters(list.voters.clone());
        (self.list, self.renewed_by, self.active_since) = (list, Addresses::new(), None);
    }

    /// Whether this node could commit the next list, if it were the leader.
    fn is_settled(&self, now: Instant, changes: Changes) -> bool {
        self.active_since.is_some_and(|since| match changes {
            Changes::Never => false,
            Changes::AfterTheWait => now >= since + with_drift(LONGEST),
            Changes::AtOnce => true,
        })
    }

    /// Its list with one voter more or less. Two remain: only the leader's rules separate a new sole voter from
    /// earlier holders. A sole voter waits until it has something to carry over.
    fn next_list(&self, voter: IpAddr) -> Option<List> {
        let mut voters = self.list.voters.clone();
        match voters.iter().position(|one| *one == voter) {
            Some(at) => _ = voters.remove(at),
            None => voters.push(voter),
        }
        (voters.len() > 1 && (self.needs_permits() || !self.added.is_empty()))
            .then_some(List { version: self.list.version + 1, voters })
    }
}

/// What has happened in some runs.
#[derive(Debug, Default)]
struct Counts {
    acquired: usize,
    committed: u64,
    carried_over: usize,
}

/// Fails if an address has two holders.
fn run(seed: u64, changes: Changes, counts: &mut Counts) -> Result<(), (u64, usize, IpAddr)> {
    let rng = &mut Rng::new(seed, 0);
    let is_fixed = changes == Changes::Never;
    let voters = if is_fixed { rng.between(2, 5) } else { rng.between(1, 3) } as u8;
    // At least one has no vote.
    let hosts = if is_fixed { voters + 1 } else { 5 };
    let first = List { version: 0, voters: (0..voters).map(host).collect() };
    let mut nodes: Vec<Node> =
        (0..hosts).map(|node| Node::new(node, rng.between(99, 101), first.clone())).collect();
    let (mut time, mut latest, mut network) = (at(1_000), 0, Vec::<(u8, List, Message)>::new());
    for step in 0..3_000 {
        time += Duration(rng.below(3_000));
        let mut who = rng.below(nodes.len() as u64) as u8;
        // Mostly the newest message arrives. Any other may arrive late, or again.
        let arrival = match rng.below(10) {
            0 => None,
            1 => rng.index(network.len().min(40)).map(|age| network[network.len() - 1 - age].clone()),
            _ => rng.index(network.len().min(3)).map(|age| network.remove(network.len() - 1 - age)),
        };
        who = arrival.as_ref().map_or(who, |(to, ..)| *to);
        let node = &mut nodes[usize::from(who)];
        let now = node.clock(time);
        // An idle network leaves every step to the nodes, so a sole voter would restart before its silence ends.
        let restarts = if node.needs_permits() { 15_000 } else { 2_000 };
        let sent = match arrival {
            Some((_, list, message)) => node.receive(now, &list, &message, rng.chance(100_000)),
            None if rng.chance(restarts) => node.restart(now, rng.chance(500_000)),
            None if now < node.stalled_until => None,
            None => node.send(now, rng),
        };
        match &sent {
            Some(grant @ Message::Grant { of, .. }) => {
                network.push((of.node, node.list.clone(), grant.clone()));
            }
            Some(message) => {
                let reached = (0..hosts).filter(|_| rng.chance(850_000));
                network.extend(reached.map(|to| (to, node.list.clone(), message.clone())));
            }
            None => {}
        }
        if node.list.version == latest
            && node.is_settled(now, changes)
            && let Some(list) = node.next_list(host(rng.below(hosts.into()) as u8))
        {
            counts.carried_over += usize::from(!node.needs_permits());
            latest = list.version;
            network.extend((0..hosts).map(|to| (to, list.clone(), Message::Committed)));
            node.activate(list);
            // Its addresses then depend on the deadline that they had under the previous list.
            if rng.chance(500_000) {
                node.stalled_until = now + LONGEST.times(2);
            }
        }
        if node.needs_permits() {
            let address = host(100 + rng.below(2) as u8);
            counts.acquired += usize::from(node.permits.open(now, &[address]) && node.added.insert(address));
            node.permits.extend(now + Duration(rng.below(LONGEST.0)));
        }
        for address in [100, 101].map(host) {
            if nodes.iter().map(|node| node.holders(time, address)).sum::<usize>() > 1 {
                return Err((seed, step, address));
            }
        }
    }
    counts.committed += latest;
    Ok(())
}

/// Stops at the first split brain, and returns its seed, step and address.
fn search(seeds: u64, changes: Changes) -> Result<Counts, (u64, usize, IpAddr)> {
    let mut counts = Counts::default();
    (0..seeds).try_for_each(|seed| run(seed, changes, &mut counts))?;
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
    assert!(counts.acquired > 250 && counts.committed > 150 && counts.carried_over > 5, "{counts:?}");
}

#[test]
fn changes_without_the_wait_of_the_leader_cause_a_split_brain() {
    search(50, Changes::AtOnce).expect_err("two holders");
}
