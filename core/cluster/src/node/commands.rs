//! Operators' requests: answered here, or forwarded to the node that they concern.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::{Member, Plant};

use super::Node;
use crate::connections::PER_ADDRESS_MAX;
use crate::context::Context;
use crate::control::{Maintenance, Request, RequestId, Response};
use crate::heartbeat::RequestOrigin;
use crate::host::{Connection, Job};
use crate::pause::Phase;
use crate::status::summarise;
use crate::streams::Release;
use crate::wire::{Command, Message};

/// How long a move may take.
const MOVE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long another node may take to answer.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(5);
/// The most requests that may wait at a time.
pub(super) const WAITING_MAX: usize = 4096;

/// Who waits for the result of a command.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Requester {
    Client(RequestId),
    Peer(IpAddr, u64),
}

/// The requests that have not been answered yet.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Commands {
    last_id: u64,
    /// By the id sent along: the client, the node that was asked, the timeout and the deadline.
    forwarded: BTreeMap<u64, (RequestId, IpAddr, Duration, Instant)>,
    /// Moves to this node, with their deadlines.
    moves: Vec<(IpAddr, Requester, Instant)>,
}

impl Node {
    pub(super) fn request(&mut self, cx: &mut Context<'_>, id: RequestId, request: Request) {
        if let Err(reason) = self.check_request(cx.now, &request) {
            return self.reply(cx, Requester::Client(id), Err(reason));
        }
        let (node, command) = match request {
            Request::Status => {
                return respond(cx, id, Response::Status { status: Box::new(self.status(cx.now)) });
            }
            Request::Reload => return self.reloads.request(cx, Some(id)),
            Request::ForceQuorum { dry_run, no_probe } => {
                return self.force_requested(cx, id, dry_run, !no_probe);
            }
            Request::Connections { address } => {
                return respond(cx, id, Response::Connections { connections: self.connections.of(address) });
            }
            Request::AddConnection(connection) => return self.register_connection(cx, id, connection, true),
            Request::RemoveConnection(connection) => {
                return self.register_connection(cx, id, connection, false);
            }
            Request::Pause { seconds } => return self.request_pause(cx, id, Phase::Paused, seconds),
            Request::Resume => return self.request_pause(cx, id, Phase::Ended, None),
            Request::Drain { node, state, seconds, .. } => (node, Command::Drain { state, seconds }),
            Request::DrainPersistently { node, .. } => (node, Command::DrainPersistently),
            Request::Undrain { node, state } => (node, Command::Undrain { state }),
            Request::Move { address, node } => (node, Command::MoveHere { address: address.to_canonical() }),
        };
        if Member(node) == self.quorum.me {
            self.execute(cx, Requester::Client(id), command);
        } else if let Err(reason) = self.forward(cx, id, node, command) {
            self.reply(cx, Requester::Client(id), Err(reason));
        }
    }

    /// Refuses what this node can already tell is wrong.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are judged where they are carried out")]
    fn check_request(&self, now: Instant, request: &Request) -> Result<(), String> {
        match *request {
            Request::Drain { node, force: false, .. } | Request::DrainPersistently { node, force: false } => {
                let last = summarise(self.status(now).only_on(node));
                last.map_or(Ok(()), |last| Err(format!("no other node can serve {last} now")))
            }
            // Without a quorum a node that seems lost may well be running.
            Request::Move { node, .. }
                if self.peers.by_member(Member(node)).is_none_or(|(_, peer)| !peer.up) =>
            {
                self.check_has_quorum()
            }
            _ => Ok(()),
        }
    }

    fn forward(
        &mut self,
        cx: &mut Context<'_>,
        client: RequestId,
        node: u32,
        command: Command,
    ) -> Result<(), String> {
        let (to, peer) =
            self.peers.by_member(Member(node)).ok_or_else(|| format!("there is no node {node}"))?;
        let id = self.commands.last_id + 1;
        let timeout = FORWARD_TIMEOUT
            + if let Command::MoveHere { address } = command {
                self.claim_time(address)
            } else {
                Duration::ZERO
            };
        let problem = match self.streams.release(to) {
            _ if !peer.up => "is lost",
            Release::Previous => "runs the previous release: run the command there",
            _ if self.commands.forwarded.len() >= WAITING_MAX => "has too many requests waiting",
            _ if !self.streams.send(cx, to, &Message::Command { id, command }) => {
                "has no TCP connection with this node"
            }
            Release::Current | Release::Unknown => {
                self.commands.last_id = id;
                self.commands.forwarded.insert(id, (client, to, timeout, cx.now + timeout));
                return Ok(());
            }
        };
        Err(format!("node {node} ({to}) {problem}"))
    }

    pub(super) fn command_received(&mut self, cx: &mut Context<'_>, from: IpAddr, id: u64, command: Command) {
        self.execute(cx, Requester::Peer(from, id), command);
    }

    pub(super) fn result_received(
        &mut self,
        cx: &mut Context<'_>,
        from: IpAddr,
        id: u64,
        error: Option<String>,
    ) {
        if let Some(&(client, ..)) = self.commands.forwarded.get(&id).filter(|(_, asked, ..)| *asked == from)
        {
            self.commands.forwarded.remove(&id);
            self.reply(cx, Requester::Client(client), error.map_or(Ok(()), Err));
        }
    }

    /// Carries out a command that concerns this node.
    fn execute(&mut self, cx: &mut Context<'_>, requester: Requester, command: Command) {
        let from = if let Requester::Peer(from, _) = requester { Some(from) } else { None };
        let peer = from.and_then(|from| self.peers.get(from));
        let origin = peer.map_or(RequestOrigin::Client, |peer| RequestOrigin::Node(peer.member.0));
        match command {
            Command::Drain { state, seconds } => {
                self.drains.begin(
                    cx.now,
                    state,
                    seconds.map(|seconds| Duration::from_secs(seconds.into())),
                    (origin, from),
                );
            }
            Command::DrainPersistently => {
                self.drains.begin(cx.now, Maintenance::Drained, None, (origin, from));
            }
            Command::Undrain { state } => self.drains.end(state, origin),
            Command::MoveHere { address } => return self.move_here(cx, requester, address),
        }
        self.own.mark();
        match command {
            Command::DrainPersistently => self.store_drain(cx, requester, true),
            Command::Undrain { state: Maintenance::Drained }
            | Command::Drain { state: Maintenance::Drained, seconds: Some(_) } => {
                self.store_drain(cx, requester, false);
            }
            Command::Drain { .. } | Command::Undrain { .. } | Command::MoveHere { .. } => {
                self.reply(cx, requester, Ok(()));
            }
        }
    }

    fn move_here(&mut self, cx: &mut Context<'_>, requester: Requester, address: IpAddr) {
        if let Err(reason) = self.check_can_serve(cx.now, address) {
            return self.reply(cx, requester, Err(reason));
        }
        if self.commands.moves.len() >= WAITING_MAX {
            return self.reply(cx, requester, Err("too many moves are waiting".into()));
        }
        let mut group = self.config.group_of(address);
        group.retain(|one| *one == address || !self.plants.has(Plant::FirstMoveOfAGroupWins));
        for member_of_group in group {
            self.own.pin(member_of_group);
            self.moves.manual_move(cx.now, member_of_group, self.quorum.me);
        }
        self.commands.moves.push((address, requester, cx.now + MOVE_TIMEOUT));
        if self.local.serves(address) {
            self.move_arrived(cx, address);
        }
    }

    /// Answers the requests that wait for an address, which is here now, unless a claim of its group is not verified.
    pub(super) fn move_arrived(&mut self, cx: &mut Context<'_>, address: IpAddr) {
        if self.commands.moves.is_empty() {
            return;
        }
        let group = self.config.group_of(address);
        if group.iter().any(|one| self.claims.is_unverified(*one)) {
            return;
        }
        let is_here = |wanted: &IpAddr| group.contains(wanted) && self.local.serves(*wanted);
        let waiting: Vec<_> = self.commands.moves.extract_if(.., |(wanted, ..)| is_here(wanted)).collect();
        waiting.into_iter().for_each(|(_, requester, _)| self.reply(cx, requester, Ok(())));
    }

    /// Refuses the requests whose time is over.
    pub(super) fn poll_commands(&mut self, cx: &mut Context<'_>) {
        let (now, own) = (cx.now, self.endpoint.ip());
        for (address, requester, deadline) in core::mem::take(&mut self.commands.moves) {
            let problem = match self.claim_refusal(address) {
                refusal @ Some(_) => refusal,
                None if self.is_claiming_group(address) => (now >= deadline + self.claim_time(address))
                    .then(|| "has it, but its claim is not verified yet: see `standin status`".into()),
                None => {
                    (now >= deadline).then(|| format!("did not get it within {MOVE_TIMEOUT}: see its log"))
                }
            };
            if let Some(problem) = problem {
                self.config.group_of(address).into_iter().for_each(|address| self.own.unpin(address));
                let result = self.check_can_serve(now, address).and(Err(format!("node {own} {problem}")));
                self.reply(cx, requester, result);
            } else {
                self.commands.moves.push((address, requester, deadline));
            }
        }
        let is_lost = |node: IpAddr| self.peers.get(node).is_none_or(|peer| !peer.up);
        let late = self
            .commands
            .forwarded
            .extract_if(.., |_, (_, asked, _, until)| now >= *until || is_lost(*asked));
        let late: Vec<_> = late.collect();
        for (_, (client, asked, timeout, deadline)) in late {
            let reason = match now >= deadline {
                true => format!("node {asked} has not answered within {timeout}"),
                false => format!("node {asked} was lost before it answered"),
            };
            self.reply(cx, Requester::Client(client), Err(reason));
        }
        self.poll_stored_drain(cx);
    }

    fn register_connection(
        &mut self,
        cx: &mut Context<'_>,
        id: RequestId,
        connection: Connection,
        open: bool,
    ) {
        let result = if self.track_connection(connection, open) {
            self.streams.broadcast(cx, &Message::Connections { open, connections: [connection].into() });
            Ok(())
        } else {
            Err(format!(
                "expected a connection to a floating address of this node, of one family, {PER_ADDRESS_MAX} at most"
            ))
        };
        self.reply(cx, Requester::Client(id), result);
    }

    /// Adds or removes a connection. Returns false if it cannot be kept.
    pub(super) fn track_connection(&mut self, connection: Connection, open: bool) -> bool {
        if !open {
            self.connections.remove(&connection);
        }
        self.local.configured(connection.server.ip()).is_some() && (!open || self.connections.add(connection))
    }

    pub(super) fn reply(&mut self, cx: &mut Context<'_>, requester: Requester, result: Result<(), String>) {
        match requester {
            Requester::Client(id) => respond(
                cx,
                id,
                result.map_or_else(|reason| Response::Refused { reason }, |()| Response::Done),
            ),
            Requester::Peer(to, id) => {
                self.streams.send(cx, to, &Message::CommandResult { id, error: result.err() });
            }
        }
    }
}

fn respond(cx: &mut Context<'_>, id: RequestId, response: Response) {
    cx.run(Job::Respond(id, response));
}
