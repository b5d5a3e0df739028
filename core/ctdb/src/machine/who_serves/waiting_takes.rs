//! With leases, `takeip` waits until the address's previous holder has finished `releaseip`, as with ctdbd. The address
//! itself is added and announced at once.
//!
//! These events wait outside the queue of events. In it, two nodes that swap addresses would block each other.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::super::event_start::After;
use super::super::{Daemon, Out};
use super::releases::PeerReleases;
use crate::context::{Cx, cx};
use crate::control_answers::Answer;
use crate::events::{Ended, Event, Wanted};
use crate::notice::Notice;
use crate::pending_requests::Asker;
use crate::plant::Plant;
use crate::types::{Pnn, RunState};

/// The longest wait if `EventScriptTimeout` sets no limit. It is that tunable's default.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// How long `ctdb moveip` waits for the scripts of an address that has moved. The tool gives up after 10 s.
const ANSWER_WITHIN: Duration = Duration::from_secs(8);

/// The addresses that are here, and of which the scripts have yet to learn.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct WaitingTakes {
    /// When each address arrived.
    since: BTreeMap<IpAddr, Instant>,
    moves: Vec<Move>,
    /// A `releaseip` has ended here since the last heartbeat, and another node may be waiting for that.
    pub(in super::super) release_ended: bool,
}

/// An operator's request for an address that has arrived. It is answered when `takeip` has ended.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Move {
    address: IpAddr,
    asker: Asker,
    answer_by: Instant,
}

impl WaitingTakes {
    pub(in super::super) fn is_empty(&self) -> bool {
        self.since.is_empty()
    }

    pub(in super::super) fn contains(&self, address: IpAddr) -> bool {
        self.since.contains_key(&address)
    }

    pub(in super::super) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.since.keys().copied()
    }
}

impl Daemon {
    /// The addresses that have left this node, and whose `releaseip` is queued or running.
    pub(in super::super) fn pending_releases(&self) -> impl Iterator<Item = IpAddr> {
        self.events.pending().filter_map(|(event, after)| {
            if let (Event::ReleaseIp, After::Told(address)) = (event, after) { Some(*address) } else { None }
        })
    }

    /// An address has arrived, so its `takeip` is needed.
    pub(super) fn await_release(&mut self, now: Instant, out: Out<'_>, address: IpAddr) {
        self.waiting_takes.since.entry(address).or_insert(now);
        // Scripts that run now would find an address that they have not been told of.
        let interrupted = self.events.interrupt(&mut cx!(self, now, out));
        self.ended.extend(interrupted);

        let answer_by = self.placement.has_come(address).unwrap_or(now) + ANSWER_WITHIN;
        let askers = self.end_takes(address);
        self.waiting_takes.moves.extend(askers.into_iter().map(|asker| Move { address, asker, answer_by }));
    }

    /// An address is to go before its `takeip` has been queued.
    pub(super) fn cancel_waiting_take(&mut self, address: IpAddr) {
        if self.waiting_takes.since.remove(&address).is_some() {
            self.ended.push_back((Event::TakeIp, After::Told(address), Ended::Cancelled));
        }
    }

    /// Queues each `takeip` whose wait is over.
    pub(super) fn poll_takes(&mut self, now: Instant, out: Out<'_>, peers: &PeerReleases) {
        let waiting: Vec<IpAddr> = self.waiting_takes.addresses().collect();
        for address in waiting {
            self.poll_take(now, out, peers, address);
        }

        let late = self.waiting_takes.moves.extract_if(.., |one| now >= one.answer_by);
        let late: Vec<Asker> = late.map(|one| one.asker).collect();
        self.reply_all(out, late, &Answer::OK);
    }

    /// Queues an address's `takeip` if its wait is over.
    pub(super) fn poll_take(&mut self, now: Instant, out: Out<'_>, peers: &PeerReleases, address: IpAddr) {
        let Some(&since) = self.waiting_takes.since.get(&address) else { return };
        if self.state.runstate == RunState::Shutdown {
            return self.cancel_waiting_take(address);
        }

        if let Some(pnn) = self.awaited(now, peers, address) {
            let timeout = self.config.tunables.event_script_timeout();
            let limit = if timeout == Duration::ZERO { WAIT_MAX } else { timeout };
            if now.since(since) < limit {
                return;
            }
            out.notice(Notice::ReleaseipOverdue { address, pnn, limit });
        }
        self.queue_take(now, out, address);
    }

    fn awaited(&self, now: Instant, peers: &PeerReleases, address: IpAddr) -> Option<Pnn> {
        // By CTDB's rules the address may be released at any time, and no `takeip` may follow that.
        if !self.rules.are_leases() || self.config.plants.has(Plant::TakeipDoesNotWait) {
            return None;
        }
        let now = if self.config.plants.has(Plant::SilentNodeIsAwaited) { Instant::START } else { now };
        peers.awaited(now, address)
    }

    fn queue_take(&mut self, now: Instant, out: Out<'_>, address: IpAddr) {
        self.waiting_takes.since.remove(&address);
        // An address that has vanished meanwhile arrives anew.
        let Some(entry) = self.addresses.get(address) else { return };
        let Some(interface) = entry.interface().map(String::from) else { return };

        let take = Wanted::telling(Event::TakeIp, &[&interface], address, entry.bits(), After::Told(address));
        if self.want(now, out, take) {
            out.notice(Notice::TakeipQueued { address });
        }
    }

    /// Answers the operators who have moved an address here, with the status of its `takeip`.
    pub(super) fn answer_moves(&mut self, out: Out<'_>, address: IpAddr, ended: Ended) {
        let moves = self.waiting_takes.moves.extract_if(.., |one| one.address == address);
        let askers: Vec<Asker> = moves.map(|one| one.asker).collect();
        self.reply_all(out, askers, &Answer::status(ended.status(Event::TakeIp)));
    }
}
