//! `standin pause` and `resume`: the commands, how they spread, and what a node keeps during a pause.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::FileError;
use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::lists::Lists;
use standin_leases::ranks::Rank;
use standin_leases::{Mode, Plant};

use super::MaintenanceState;
use super::pause::{Pause, Phase, SECONDS_MAX, Stamp};
use crate::addresses::Addresses;
use crate::api::attribution::Attribution;
use crate::api::control::RequestId;
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::api::status::{NodeStatus, Status, Warning};
use crate::changes::Changed;
use crate::context::{Context, Purpose};
use crate::host_facts::HostFacts;
use crate::quorum::Quorum;
use crate::settings::Settings;
use crate::shutdown::Shutdown;
use crate::stored::Stored;
use crate::transport::orders::PauseOrder;
use crate::transport::peers::Peers;
use crate::transport::replies::{Requester, WAITING_MAX};
use crate::transport::{Transport, datagram};

/// The tag of the pause in a heartbeat's trailer.
const TAG: u8 = 1;
/// How long the other nodes may take to confirm a command.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

/// A command that has not reached all nodes yet.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Unconfirmed {
    client: RequestId,
    stamp: Stamp,
    /// It begins a pause, and so is withdrawn if it fails.
    begins: bool,
    deadline: Instant,
}

/// The pause, and what other nodes know of it.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Pausing {
    pause: Pause,
    version: Stored<u64>,
    /// The greatest stamp that each peer has sent.
    known_to: SortedMap<IpAddr, Stamp>,
    unconfirmed: Vec<Unconfirmed>,
    /// Who has ordered this pause, or an earlier one. Heartbeats have no room for it, so every node repeats it in its details.
    #[cfg_attr(feature = "serde", serde(default))]
    order: Option<PauseOrder>,
}

impl Pausing {
    pub(super) fn new(stored_version: u64) -> Self {
        let (pause, version) = (Pause::stored(stored_version), Stored::new(stored_version));
        Self { pause, version, known_to: SortedMap::new(), unconfirmed: Vec::new(), order: None }
    }

    fn is_current(&self, order: &PauseOrder) -> bool {
        let stamp = self.pause.stamp;
        self.pause.is_active() && order.version == stamp.version && order.node == stamp.by.0
    }
}

impl MaintenanceState {
    pub(crate) fn is_paused(&self) -> bool {
        self.pausing.pause.is_active()
    }

    pub(crate) fn pause_ends(&self) -> Option<Instant> {
        self.pausing.pause.ends()
    }

    /// Who has ordered the present pause, if this node knows that.
    pub(crate) fn pause_order(&self) -> Option<&PauseOrder> {
        self.pausing.order.as_ref().filter(|order| self.pausing.is_current(order))
    }

    /// Looks for that in the peers' details, which may arrive before the pause or after it.
    pub(crate) fn learn_who_paused(&mut self, peers: &Peers) -> Changed {
        if !self.is_paused() || self.pause_order().is_some() {
            return Changed::NOTHING;
        }

        let mut reported =
            peers.iter().filter_map(|(_, peer)| peer.details.as_ref()?.0.orders.pause.as_ref());
        self.pausing.order = reported.find(|order| self.pausing.is_current(order)).cloned();
        Changed::STATE.when(self.pausing.order.is_some())
    }

    /// Appends the pause to a heartbeat's trailer, if one was ever given.
    pub(crate) fn advertise_pause(&self, now: Instant, trailer: &mut Vec<u8>) {
        if self.pausing.pause.stamp.version > 0 {
            datagram::put_field(trailer, TAG, &self.pausing.pause.encode(now));
        }
    }

    /// Begins a pause or ends it. The client is answered once all nodes that are up know that.
    pub(crate) fn request_pause(
        &mut self,
        cx: &mut Context<'_>,
        (client, phase, seconds, by): (RequestId, Phase, Option<u32>, Option<Attribution>),
        host: &HostFacts,
        peers: &Peers,
        transport: &mut Transport,
        quorum: &mut Quorum,
    ) -> Changed {
        if let Err(reason) = self.check_can_pause(seconds, peers, quorum) {
            transport.reply(cx, Requester::Client(client), Err(reason));
            return Changed::NOTHING;
        }
        let time_of_day = u64::try_from(host.time_of_day.saturating_add_unsigned(cx.now.0)).unwrap_or(0);
        let lasts = seconds.map(|seconds| Duration::from_secs(seconds.into()));
        let pause = self.pausing.pause.next((cx.now, time_of_day), (phase, quorum.me()), lasts);
        let (begins, deadline) = (pause.is_active() && !self.is_paused(), cx.now + CONFIRM_TIMEOUT);
        self.pausing.unconfirmed.push(Unconfirmed { client, stamp: pause.stamp, begins, deadline });
        self.pausing.order =
            by.map(|by| PauseOrder { version: pause.stamp.version, node: quorum.me().0, by });
        self.adopt_pause(cx, pause, quorum)
    }

    fn check_can_pause(&self, seconds: Option<u32>, peers: &Peers, quorum: &Quorum) -> Result<(), String> {
        if seconds.is_some_and(|seconds| !(1..=SECONDS_MAX).contains(&seconds)) {
            return Err(format!("`seconds` is out of range (expected 1 to {SECONDS_MAX})"));
        }
        quorum.check_has_quorum(peers)?;
        if self.pausing.unconfirmed.len() >= WAITING_MAX {
            return Err("too many requests are waiting".into());
        }
        Ok(())
    }

    /// Takes in the tagged `fields` of a peer's heartbeat.
    pub(crate) fn pause_heard(
        &mut self,
        cx: &mut Context<'_>,
        from: IpAddr,
        fields: &[u8],
        settings: &Settings,
        peers: &Peers,
        quorum: &mut Quorum,
    ) -> Changed {
        let Some(theirs) = datagram::field(fields, TAG).and_then(|field| Pause::decode(cx.now, field)) else {
            return Changed::NOTHING;
        };
        let known = self.pausing.known_to.entry(from).or_default();
        *known = theirs.stamp.max(*known);
        self.pausing.pause.align(&theirs);
        let own = self.pausing.pause;
        let (older, newer) = if theirs.stamp < own.stamp { (theirs, own) } else { (own, theirs) };
        let revives = settings.plants.has(Plant::ReturningNodeRevivesPause)
            && older.is_active()
            && newer.stamp.phase == Phase::Ended
            && peers.get(from).is_some_and(|peer| !peer.up);
        if revives {
            self.adopt_pause(cx, newer.next((cx.now, 0), (Phase::Paused, older.stamp.by), None), quorum)
        } else if theirs.stamp > own.stamp {
            self.adopt_pause(cx, theirs, quorum).and(self.learn_who_paused(peers))
        } else {
            Changed::NOTHING
        }
    }

    fn adopt_pause(&mut self, cx: &mut Context<'_>, pause: Pause, quorum: &mut Quorum) -> Changed {
        let before = core::mem::replace(&mut self.pausing.pause, pause);
        let at = quorum.membership().list().get(pause.stamp.by).map(|entry| entry.address);
        if pause.is_active() {
            cx.notice(Notice::Paused { at, seconds: pause.seconds_left(cx.now) });
        } else if before.is_active() {
            let by_command = pause.stamp.phase == Phase::Ended && pause.stamp.version != before.stamp.version;
            cx.notice(Notice::Resumed { at: at.filter(|_| by_command) });
        }
        if before.stamp.version != pause.stamp.version {
            store_version(cx, self.pausing.version.set(pause.stamp.version));
        }
        quorum.leases_mut().hasten_heartbeat(cx.now);
        Changed::OFFERS.and(Changed::STATUS)
    }

    pub(crate) fn pause_version_stored(&mut self, cx: &mut Context<'_>, result: Result<(), FileError>) {
        store_version(cx, self.pausing.version.finished(result.is_ok()));
        if let Err(error) = result {
            cx.notice(Notice::StateNotStored { file: "pause-version", error });
        }
    }

    /// Ends a pause whose time is over, and answers the commands that have spread or failed to.
    pub(crate) fn poll_pause(
        &mut self,
        cx: &mut Context<'_>,
        peers: &Peers,
        transport: &mut Transport,
        quorum: &mut Quorum,
    ) -> Changed {
        if self.pausing.unconfirmed.is_empty() && self.pausing.pause.ends().is_none() {
            return Changed::NOTHING;
        }
        self.advance_pause(cx, peers, transport, quorum)
    }

    #[inline(never)]
    fn advance_pause(
        &mut self,
        cx: &mut Context<'_>,
        peers: &Peers,
        transport: &mut Transport,
        quorum: &mut Quorum,
    ) -> Changed {
        let mut changed = Changed::NOTHING;
        if self.pausing.pause.ends().is_some_and(|ends| cx.now >= ends) {
            changed = self.adopt_pause(cx, self.pausing.pause.ended(), quorum);
        }
        for one in core::mem::take(&mut self.pausing.unconfirmed) {
            let is_current = self.pausing.pause.stamp.version == one.stamp.version;
            let result = match self.check_confirmed(one.stamp, peers, quorum) {
                _ if !is_current && self.is_paused() != (one.stamp.phase == Phase::Paused) => {
                    Err("another `pause` or `resume` has overridden it".into())
                }
                Ok(()) => Ok(()),
                Err(_) if cx.now < one.deadline => {
                    self.pausing.unconfirmed.push(one);
                    continue;
                }
                Err(why) if one.begins && is_current => {
                    changed = self.adopt_pause(cx, self.pausing.pause.ended(), quorum);
                    Err(format!("{why}, so the pause was withdrawn"))
                }
                Err(why) => Err(format!("{why}; it takes effect on each node that hears of it")),
            };
            transport.reply(cx, Requester::Client(one.client), result);
        }
        changed
    }

    /// Whether a quorum knows a command, and every node that is up or leads.
    fn check_confirmed(&self, stamp: Stamp, peers: &Peers, quorum: &Quorum) -> Result<(), String> {
        quorum.check_has_quorum(peers)?;
        let voters = quorum.leases().voters();
        let mut votes = usize::from(voters.contains(&quorum.me()));
        for (at, peer) in peers.iter() {
            let knows = self.pausing.known_to.get(&at).is_some_and(|known| *known >= stamp);
            if !knows && (peer.up || quorum.leader() == Some(peer.member)) {
                return Err(format!("node {at} has not confirmed it within {CONFIRM_TIMEOUT}"));
            }
            votes += usize::from(knows && voters.contains(&peer.member));
        }
        let is_quorum = votes * 2 > voters.len() || quorum.mode() == Mode::Pair;
        is_quorum
            .then_some(())
            .ok_or_else(|| format!("no majority has confirmed it within {CONFIRM_TIMEOUT}"))
    }

    pub(crate) fn pause_warning(&self, now: Instant, status: &Status) -> Option<Warning> {
        let pause = Some(&self.pausing.pause).filter(|pause| pause.is_active())?;
        Some(Warning::Paused {
            by: status.node(pause.stamp.by.0).map(NodeStatus::name),
            seconds_since: pause.seconds_since(now),
            seconds_left: pause.seconds_left(now),
        })
    }

    /// Adds to this node's offers, as last resorts, the addresses that it holds and only its checks would make it give up.
    /// Returns whether there are any. What it has given up once stays so.
    pub(crate) fn keep_despite_checks(
        &self,
        lists: &mut Lists,
        settings: &Settings,
        quorum: &Quorum,
        addresses: &Addresses,
        shutdown: &Shutdown,
    ) -> bool {
        if !self.is_paused()
            || !self.drains.flags().is_empty()
            || shutdown.is_releasing()
            || settings.plants.has(Plant::PausedHolderObeysChecks)
        {
            return false;
        }
        let before = quorum.leases().lists();
        let mut kept = addresses.local().offers(Rank::LastResort);
        kept.lower(Rank::None, |_, one| {
            !quorum.leases().serves(one) || before.rank(one) == Rank::None || lists.rank(one) != Rank::None
        });
        for rank in [Rank::LastResort, Rank::Impaired, Rank::Useless] {
            lists.set_rank(rank, kept.with_rank(rank));
        }
        kept != Lists::default()
    }
}

fn store_version(cx: &mut Context<'_>, version: Option<u64>) {
    if let Some(version) = version {
        cx.start(Purpose::StorePauseVersion, Job::StorePauseVersion(version));
    }
}
