//! Operators' commands that wait for something: those forwarded to another node, `drain`, `move`, `force-quorum` and `reload`.

mod attributions;
mod crossed_moves;
mod delayed_moves;
mod drain;
mod force_quorum;
mod manual_move;
mod move_refusals;
pub(crate) mod reload;
mod reload_trial;
pub(crate) mod renumbering;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::Member;

use self::attributions::Attributions;
use self::crossed_moves::CrossedMoves;
use self::force_quorum::Forcing;
use self::manual_move::PostponedMove;
use self::reload::Reloads;
use crate::addresses::Addresses;
use crate::api::control::{Request, RequestId};
use crate::context::Context;
use crate::report::Overview;
use crate::settings::Settings;
use crate::transport::Transport;
use crate::transport::peers::Peers;
use crate::transport::replies::{Requester, WAITING_MAX};
use crate::transport::wire::{Command, Message};

/// How long another node may take to answer.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a received command waits for a stream to its sender.
const DEFERRED_FOR: Duration = Duration::from_secs(3);
/// How long a move or drain waits for a link on probation.
const POSTPONED_FOR: Duration = Duration::from_secs(1);
const NO_STREAM: &str = "has no TCP connection with this node";

/// The requests that have not been answered yet.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Commands {
    last_id: u64,
    /// By the id sent along: the client, the node that was asked, the timeout and the deadline.
    forwarded: BTreeMap<u64, (RequestId, IpAddr, Duration, Instant)>,
    /// Those among them that wait for a stream to their node, which may open only a moment after a partition has healed.
    #[cfg_attr(feature = "serde", serde(default))]
    unsent: BTreeMap<u64, Command>,
    /// Other nodes' commands that wait for a stream for the result: the sender, its id, and the deadline.
    #[cfg_attr(feature = "serde", serde(default))]
    deferred: Vec<(IpAddr, u64, Command, Instant)>,
    /// Moves to this node, with their deadlines.
    moves: Vec<(IpAddr, Requester, Instant)>,
    /// When the last of them began.
    #[cfg_attr(feature = "serde", serde(default))]
    last_move: Instant,
    #[cfg_attr(feature = "serde", serde(default))]
    postponed: Vec<PostponedMove>,
    /// When this node last saw that each address was moved to another.
    #[cfg_attr(feature = "serde", serde(default))]
    moved_elsewhere: BTreeMap<IpAddr, Instant>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) crossed_moves: CrossedMoves,
    /// Drains that wait for a standby, with their deadlines.
    #[cfg_attr(feature = "serde", serde(default))]
    drains: Vec<(RequestId, Request, Instant)>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) attributions: Attributions,
    forcing: Forcing,
    reloads: Reloads,
}

impl Commands {
    /// Sends a command to the node that it concerns. The client waits for the result.
    pub(crate) fn forward(
        &mut self,
        cx: &mut Context<'_>,
        (client, node, command): (RequestId, u32, Command),
        settings: &Settings,
        peers: &Peers,
        transport: &mut Transport,
        addresses: &Addresses,
    ) -> Result<(), String> {
        let (to, peer) = peers.by_member(Member(node)).ok_or_else(|| format!("there is no node {node}"))?;
        let id = self.last_id + 1;
        let timeout = forward_timeout(&command, settings, addresses);
        let is_ready = transport.streams().is_ready(to);
        let refuse = |problem: &str| Err(format!("node {node} ({to}) {problem}"));
        if !peer.up {
            return refuse("is lost");
        }
        if self.forwarded.len() >= WAITING_MAX {
            return refuse("has too many requests waiting");
        }
        if !is_ready && transport.blocked_streams().iter().any(|stream| stream.to == to) {
            return refuse(NO_STREAM);
        }

        let deadline = cx.now + timeout;
        if is_ready {
            let by = self.attributions.take(Requester::Client(client));
            transport.send(cx, to, &Message::Command { id, command, expires: deadline.0, by });
        } else {
            self.unsent.insert(id, command);
        }
        self.last_id = id;
        self.forwarded.insert(id, (client, to, timeout, deadline));
        Ok(())
    }

    /// Keeps another node's command until its result can be sent, or it `expires`.
    pub(crate) fn defer(&mut self, now: Instant, from: IpAddr, id: u64, command: Command, expires: Instant) {
        self.deferred.retain(|(.., deadline)| now < *deadline);
        if self.deferred.len() < WAITING_MAX {
            self.deferred.push((from, id, command, expires.min(now + DEFERRED_FOR)));
        }
    }

    /// Sends the commands that have waited for a stream to a peer, and returns the peer's own, which can be answered now.
    pub(crate) fn stream_ready(
        &mut self,
        cx: &mut Context<'_>,
        peer: IpAddr,
        transport: &mut Transport,
    ) -> Vec<(Requester, Command)> {
        let now = cx.now;
        for (&id, (client, .., deadline)) in
            self.forwarded.iter().filter(|(_, (_, to, _, deadline))| *to == peer && now < *deadline)
        {
            if let Some(command) = self.unsent.remove(&id) {
                let by = self.attributions.take(Requester::Client(*client));
                transport.send(cx, peer, &Message::Command { id, command, expires: deadline.0, by });
            }
        }
        self.deferred.retain(|(.., deadline)| now < *deadline);
        let own = self.deferred.extract_if(.., |(from, ..)| *from == peer);
        own.map(|(from, id, command, _)| (Requester::Peer(from, id), command)).collect()
    }

    pub(crate) fn result_received(
        &mut self,
        cx: &mut Context<'_>,
        from: IpAddr,
        id: u64,
        error: Option<String>,
        transport: &mut Transport,
    ) {
        if let Some(&(client, ..)) = self.forwarded.get(&id).filter(|(_, asked, ..)| *asked == from)
            && !self.unsent.contains_key(&id)
        {
            self.forwarded.remove(&id);
            transport.reply(cx, Requester::Client(client), error.map_or(Ok(()), Err));
        }
    }

    /// Refuses the forwarded requests whose time is over.
    pub(crate) fn poll_forwarded(
        &mut self,
        cx: &mut Context<'_>,
        settings: &Settings,
        peers: &Peers,
        transport: &mut Transport,
    ) {
        if self.forwarded.is_empty() {
            return;
        }
        let now = cx.now;
        let is_lost = |node: IpAddr| peers.get(node).is_none_or(|peer| !peer.up);
        let late = self.forwarded.extract_if(.., |_, (_, asked, _, until)| now >= *until || is_lost(*asked));
        let late: Vec<_> = late.collect();
        for (id, (client, asked, timeout, deadline)) in late {
            let is_unsent = self.unsent.remove(&id).is_some();
            let unknown = outcome_unknown(settings);
            let reason = match now >= deadline {
                true if is_unsent => format!("node {asked} {NO_STREAM}"),
                true => format!("node {asked} has not answered within {timeout}; {unknown}"),
                false if is_unsent => format!("node {asked} is lost"),
                false => format!("node {asked} was lost before it answered; {unknown}"),
            };
            transport.reply(cx, Requester::Client(client), Err(reason));
        }
    }
}

/// Ends the message of a command that may have had its effect all the same.
pub(crate) fn outcome_unknown(settings: &Settings) -> String {
    format!("the outcome is unknown: see {}", settings.reader().command("status"))
}

/// How long the sender of a command waits for its result.
pub(crate) fn forward_timeout(command: &Command, settings: &Settings, addresses: &Addresses) -> Duration {
    let Command::MoveHere { address } = *command else { return FORWARD_TIMEOUT };
    FORWARD_TIMEOUT + addresses.claim_time(address, settings) + addresses.services().stop_timeout(address)
}

/// Refuses what this node can already tell is wrong.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are judged where they are carried out")]
pub(crate) fn check_request(
    now: Instant,
    request: &Request,
    overview: &Overview<'_>,
    transport: &Transport,
) -> Result<(), String> {
    match *request {
        Request::Drain { node, force: false, .. } | Request::DrainPersistently { node, force: false, .. } => {
            overview.status(now, transport).drain_refusal(node).map_or(Ok(()), Err)
        }
        // Without a quorum a node that seems lost may well be running.
        Request::Move { node, .. }
            if overview.peers.by_member(Member(node)).is_none_or(|(_, peer)| !peer.up) =>
        {
            overview.quorum.check_has_quorum(overview.peers)
        }
        Request::DrillFailed { node, .. }
        | Request::DrillPassed { node, .. }
        | Request::ForgetDrills { node, .. } => check_remembers_drills(node, overview.peers),
        _ => Ok(()),
    }
}

/// Release 0.8.0 would ignore the command, and its sender would wait in vain.
fn check_remembers_drills(node: u32, peers: &Peers) -> Result<(), String> {
    if let Some((at, peer)) = peers.by_member(Member(node))
        && peer.up
        && peer.details.as_ref().is_some_and(|(details, _)| !details.keeps_orders)
    {
        return Err(format!("node {node} ({at}) runs release 0.8.0, which remembers no drills"));
    }
    Ok(())
}
