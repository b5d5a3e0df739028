//! Tracks the connections of the addresses that this node holds, and resets the clients of their earlier holders.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::address_map::AddressMap;
use standin_base::host::Placed;
use standin_base::time::{Duration, Instant};

use super::connection_lists::{ClientLists, Tickles};
use crate::api::host::{Connection, Job};
use crate::api::notice::Notice;
use crate::context::Context;
use crate::transport::wire::{Client, ListId, Message};

/// The most connections that a node tracks on the addresses that it holds.
pub const CONNECTIONS_MAX: usize = 100_000;

/// The time before each round of tickles. The first follows the announcement, or clients would answer the previous holder.
/// Linux answers one tickle in 500 ms, so an earlier second round would be wasted.
const ROUNDS: [Duration; 3] = [Duration::from_millis(10), Duration::from_millis(550), Duration::from_secs(3)];
/// The last of those intervals is repeated until so many rounds have left, which outlasts spanning tree.
const ROUNDS_IN_ALL: usize = 14;
/// A host that gets an address again and again never has the time for all rounds. Once it has made the first rounds of a
/// tenure, it ends a list that it began so long ago.
const LIFETIME: Duration = Duration::from_secs(36);
/// With more clients only the last of the repeats is sent: a round takes four packets for each.
const REPEATED_CLIENTS_MAX: usize = 5_000;
/// So many rounds are sent although clients may not reach this host. The next one waits, and checks this often whether they do.
const ROUNDS_WHILE_IMPAIRED: usize = 2;
const IMPAIRED_RETRY: Duration = Duration::from_secs(1);
/// How often a reset that has to wait is tried again.
const RETRY: Duration = Duration::from_millis(50);
/// The most clients in one message: heartbeats are handled between messages.
const BATCH: usize = 1024;
/// The most lists that may be requested from peers at a time.
const REQUESTS_MAX: usize = 20_000;
/// A full table is logged at most this often.
const FULL_LOG_EVERY: Duration = Duration::from_secs(600);

/// How many client connections a node knows, and has reset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConnectionCounts {
    /// Open connections to the addresses that this node holds.
    pub tracked: usize,
    /// Connections of other or earlier holders, which this node would reset.
    pub standby: usize,
    /// Connections that were ignored since the start because of a limit.
    pub ignored: u64,
    /// Connections of earlier holders whose clients it has tickled since the start.
    pub reset: u64,
}

/// An address whose connections the host reports.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Watch {
    list: ListId,
    /// Peers have been sent clients of this list.
    is_shared: bool,
    /// The host has been told to close its connections.
    is_closed: bool,
    /// The address has left without its sockets. The host reports only those that it destroys.
    #[cfg_attr(feature = "serde", serde(default))]
    is_suspended: bool,
}

/// A list whose clients are being reset.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Reset {
    round: usize,
    due: Instant,
    /// Clients that have become known after the first round.
    late: Vec<Client>,
    /// They were registered by a request, and are reset even with `reset-clients = false`.
    is_registered: bool,
}

/// Whether the clients of an address may be tickled now.
pub(super) enum Clearance {
    /// This node serves it on this interface.
    Granted(String),
    /// The same, but the interface is cut off from some clients or all.
    Impaired(String),
    /// This node holds it, but may not be the one that clients should talk to.
    Wait,
    NotHeld,
}

/// The connections that this node knows, and what it does about them.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Resets {
    node: IpAddr,
    last_serial: u64,
    lists: ClientLists,
    watches: AddressMap<Watch>,
    /// The addresses that have been served since their sockets were last destroyed.
    with_sockets: BTreeSet<IpAddr>,
    /// The clients in the lists of `watches`.
    tracked: usize,
    #[cfg_attr(feature = "serde", serde(with = "standin_leases::serde_as::pairs"))]
    running: BTreeMap<ListId, Reset>,
    due: Instant,
    /// Lists that a peer has offered, and not sent yet.
    requests: BTreeSet<(IpAddr, ListId)>,
    ignored: u64,
    reset: u64,
    full_logged: Option<Instant>,
}

impl Resets {
    /// `incarnation` is the time of day at the start, in microseconds.
    pub(super) fn new(node: IpAddr, incarnation: u64) -> Self {
        Self {
            node,
            last_serial: incarnation,
            lists: ClientLists::default(),
            watches: AddressMap::default(),
            with_sockets: BTreeSet::new(),
            tracked: 0,
            running: BTreeMap::new(),
            due: Instant::NEVER,
            requests: BTreeSet::new(),
            ignored: 0,
            reset: 0,
            full_logged: None,
        }
    }

    /// Begins a new list for an address, unless one is being tracked. Returns whether it has.
    pub(super) fn watch(&mut self, cx: &mut Context<'_>, place: &Placed) -> bool {
        if self.watches.contains_key(&place.address) {
            return false;
        }
        self.begin_list(place.address, false);
        cx.run(Job::WatchConnections(place.clone()));
        true
    }

    /// From now on the host's reports for an address go into a new list.
    pub(super) fn begin_list(&mut self, address: IpAddr, is_suspended: bool) {
        let list = self.new_list(address);
        self.watches.insert(address, Watch { list, is_shared: false, is_closed: false, is_suspended });
    }

    fn new_list(&mut self, address: IpAddr) -> ListId {
        self.last_serial = self.last_serial.wrapping_add(1);
        ListId { address, node: self.node, serial: self.last_serial }
    }

    /// The host no longer reports the connections of an address. Returns their list, which stays for the next holder.
    pub(super) fn watch_ended(&mut self, address: IpAddr) -> Option<ListId> {
        let list = self.watches.remove(&address)?.list;
        self.tracked -= self.lists.len_of(list);
        Some(list)
    }

    /// This node serves an address, whether it tracks its connections or not.
    pub(super) fn serving(&mut self, address: IpAddr) {
        self.with_sockets.insert(address);
    }

    /// A job has removed an address and destroyed its sockets, or has failed. Either has ended the watch.
    pub(super) fn removal_finished(&mut self, address: IpAddr, has_succeeded: bool) {
        self.watch_ended(address);
        if has_succeeded {
            self.with_sockets.remove(&address);
        }
    }

    pub(super) fn suspend_watch(&mut self, address: IpAddr) {
        if let Some(watch) = self.watches.get_mut(&address) {
            watch.is_suspended = true;
        }
    }

    /// Ends a watch if it is suspended, and returns its list.
    pub(super) fn end_suspended_watch(&mut self, address: IpAddr) -> Option<ListId> {
        self.watches.get(&address).filter(|watch| watch.is_suspended)?;
        self.watch_ended(address)
    }

    /// The sockets that an address had kept after its release are gone.
    pub(super) fn sockets_destroyed(&mut self, address: IpAddr) {
        self.requests.retain(|(_, list)| list.address != address);
        self.with_sockets.remove(&address);
    }

    pub(super) fn is_closed(&self, address: IpAddr) -> bool {
        self.watches.get(&address).is_some_and(|watch| watch.is_closed)
    }

    /// Has the host reset the clients of a tracked address itself, once.
    pub(super) fn close(&mut self, cx: &mut Context<'_>, place: &Placed) {
        if let Some(watch) = self.watches.get_mut(&place.address).filter(|watch| !watch.is_closed) {
            watch.is_closed = true;
            cx.run(Job::CloseConnections(place.clone()));
        }
    }

    pub(super) fn is_tracked(&self, list: ListId) -> bool {
        self.watches.get(&list.address).is_some_and(|watch| watch.list == list)
    }

    /// Takes in the host's report. Returns the message for the peers, if anything has changed.
    pub(super) fn host_reported(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        (opened, closed): (&[Connection], &[Connection]),
    ) -> Option<Message> {
        let watch = self.watches.get_mut(&address)?;
        let [mut opened, mut closed]: [Vec<_>; 2] =
            [opened, closed].map(|all| all.iter().map(Client::of).collect());
        self.lists.remove(watch.list, &mut closed);
        self.tracked -= closed.len();
        let refused = self.lists.add(watch.list, &mut opened, CONNECTIONS_MAX - self.tracked);
        self.tracked += opened.len();
        watch.is_shared |= !opened.is_empty();
        let list = watch.list;
        self.count_ignored(cx, refused);
        (opened.len() + closed.len() > 0).then_some(Message::Clients { list, replace: false, opened, closed })
    }

    /// Takes in what a peer has sent of a list. If this node `holds` the address, the new clients are reset.
    pub(super) fn peer_reported(
        &mut self,
        cx: &mut Context<'_>,
        (peer, list): (IpAddr, ListId),
        (mut opened, mut closed): (Vec<Client>, Vec<Client>),
        holds: bool,
    ) {
        self.requests.remove(&(peer, list));
        if self.is_tracked(list) {
            return;
        }
        self.lists.remove(list, &mut closed);
        let refused = self.lists.add(list, &mut opened, usize::MAX);
        self.count_ignored(cx, refused);
        if holds && !opened.is_empty() {
            let reset = self.schedule(cx.now, list);
            if reset.round > 0 && reset.late.len() < CONNECTIONS_MAX {
                reset.late.extend(opened);
            }
        }
    }

    fn count_ignored(&mut self, cx: &mut Context<'_>, count: usize) {
        self.ignored += count as u64;
        if count > 0 && self.full_logged.is_none_or(|at| cx.now.since(at) >= FULL_LOG_EVERY) {
            self.full_logged = Some(cx.now);
            cx.notice(Notice::TooManyConnections { limit: CONNECTIONS_MAX as u32 });
        }
    }

    /// Drops a list, unless it is being tracked.
    pub(super) fn forget(&mut self, list: ListId) {
        if !self.is_tracked(list) {
            self.lists.forget(list);
            self.running.remove(&list);
        }
    }

    /// A whole list, as messages. With `replace` the receiver drops its copy first.
    pub(super) fn snapshot(&self, list: ListId, replace: bool) -> Vec<Message> {
        let (mut clients, batches) = (self.lists.clients(list), self.lists.len_of(list).div_ceil(BATCH));
        let message = |index| {
            let opened = clients.by_ref().take(BATCH).collect();
            Message::Clients { list, replace: replace && index == 0, opened, closed: Vec::new() }
        };
        (0..batches.max(1)).map(message).collect()
    }

    /// What a peer needs whose stream has just opened: the tracked lists, and the requests that it may have missed.
    pub(super) fn greeting(&self, peer: IpAddr) -> Vec<Message> {
        let shared = self.watches.values().filter(|watch| watch.is_shared);
        let requests = self.requests.iter().filter(|(asked, _)| *asked == peer);
        let requests = requests.map(|&(_, list)| Message::ClientsWanted { list });
        shared.flat_map(|watch| self.snapshot(watch.list, true)).chain(requests).collect()
    }

    pub(super) const fn lists(&self) -> &ClientLists {
        &self.lists
    }

    /// A peer has offered its copy of a list. Returns whether to request it.
    pub(super) fn offered(&mut self, peer: IpAddr, list: ListId, digest: u64) -> bool {
        let is_wanted = !self.is_tracked(list) && self.lists.digest(list) != digest;
        if is_wanted && self.requests.len() < REQUESTS_MAX {
            self.requests.insert((peer, list));
        }
        is_wanted
    }

    /// This node no longer holds an address. If the guard or the kernel has removed it, its sockets are still there, and
    /// their servers would keep locks for clients that have moved on.
    pub(super) fn released(&mut self, cx: &mut Context<'_>, place: &Placed) {
        self.requests.retain(|(_, list)| list.address != place.address);
        if self.with_sockets.remove(&place.address) {
            cx.run(Job::CloseConnections(place.clone()));
        }
    }

    /// Resets the clients of all earlier holders of an address, and the `registered` ones.
    pub(super) fn start(&mut self, now: Instant, address: IpAddr, registered: &[Connection]) {
        let earlier: Vec<_> = self.lists.ids_of(address).filter(|list| !self.is_tracked(*list)).collect();
        earlier.into_iter().for_each(|list| self.schedule(now, list).round = 0);
        if !registered.is_empty() {
            let list = self.new_list(address);
            self.lists.add(list, &mut registered.iter().map(Client::of).collect(), usize::MAX);
            self.schedule(now, list).is_registered = true;
        }
    }

    fn schedule(&mut self, now: Instant, list: ListId) -> &mut Reset {
        let due = now + ROUNDS[0];
        self.due = self.due.min(due);
        let new = Reset { round: 0, due, late: Vec::new(), is_registered: false };
        let reset = self.running.entry(list).or_insert(new);
        reset.due = reset.due.min(due);
        reset
    }

    /// Sends the tickles that are due. Returns the lists that are finished, which all nodes can forget.
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        is_enabled: bool,
        clearance: impl Fn(IpAddr) -> Clearance,
    ) -> Vec<ListId> {
        let mut finished = Vec::new();
        if cx.now < self.due {
            return finished;
        }
        let has_many =
            self.running.keys().map(|list| self.lists.len_of(*list)).sum::<usize>() > REPEATED_CLIENTS_MAX;
        self.running.retain(|&list, reset| {
            if cx.now < reset.due {
                return true;
            }
            let late = core::mem::take(&mut reset.late);
            let clearance = clearance(list.address);
            let is_granted = matches!(clearance, Clearance::Granted(_));
            let interface = match clearance {
                Clearance::Impaired(_) if reset.round >= ROUNDS_WHILE_IMPAIRED && late.is_empty() => {
                    reset.due = cx.now + IMPAIRED_RETRY;
                    return true;
                }
                Clearance::Granted(interface) | Clearance::Impaired(interface) => interface,
                Clearance::NotHeld => return false,
                Clearance::Wait => {
                    (reset.round, reset.due) = (0, cx.now + RETRY);
                    return true;
                }
            };
            let is_first = reset.round == 0 || !late.is_empty();
            let clients = if reset.round > 0 && is_first { late } else { self.lists.clients(list).collect() };
            if clients.is_empty() || !(is_enabled || reset.is_registered) {
                finished.push(list);
                return false;
            }
            let is_repeated = reset.round == 0 && self.lists.tickles(list).is_some();
            if reset.round == 0 && !is_repeated {
                cx.notice(Notice::ResettingClients { address: list.address, count: clients.len() as u32 });
            }
            self.reset += if is_first && !is_repeated { clients.len() as u64 } else { 0 };
            // Late clients get all their rounds. Those of an impaired host may have reached nobody.
            if is_first && reset.round > 0 {
                self.lists.forget_tickles(list);
            }
            let tickles = is_granted.then(|| self.lists.count_round(list, cx.now)).flatten();
            let connections = clients.iter().map(|client| client.connection_to(list.address)).collect();
            cx.run(Job::Tickle { interface, connections });
            reset.round = if is_first { 1 } else { reset.round + 1 };
            let has_expired = tickles.is_some_and(|Tickles { since, rounds }| {
                rounds >= ROUNDS_IN_ALL || reset.round >= ROUNDS.len() && cx.now.since(since) >= LIFETIME
            });
            if reset.round >= ROUNDS_IN_ALL || has_expired {
                finished.push(list);
                return false;
            }
            let skips = has_many && reset.round >= ROUNDS.len();
            let skipped = if skips { ROUNDS_IN_ALL - 1 - reset.round } else { 0 };
            reset.round += skipped;
            reset.due = cx.now + ROUNDS[reset.round.min(ROUNDS.len() - 1)].times(1 + skipped as u64);
            true
        });
        self.due = self.running.values().map(|reset| reset.due).min().unwrap_or(Instant::NEVER);
        finished
    }

    pub(crate) const fn next_deadline(&self) -> Instant {
        self.due
    }

    pub(crate) const fn counts(&self) -> ConnectionCounts {
        let Self { tracked, ignored, reset, .. } = *self;
        ConnectionCounts { tracked, standby: self.lists.total() - tracked, ignored, reset }
    }

    /// # Panics
    /// If an invariant is broken.
    pub(super) fn check(&self) {
        let tracked: usize = self.watches.values().map(|watch| self.lists.len_of(watch.list)).sum();
        assert_eq!(tracked, self.tracked, "the tracked connections are counted");
        assert!(!self.running.keys().any(|list| self.is_tracked(*list)), "open connections are not reset");
    }
}
