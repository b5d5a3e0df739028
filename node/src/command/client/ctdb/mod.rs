//! The client of CTDB's protocol, for ctdbd and for `standind` in CTDB mode.

mod connection;
mod status;

use std::net::IpAddr;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;

use standin_cluster::{Maintenance, Request, Response, Status};
use standin_core::bytes::Wire as _;
use standin_ctdb::types::{Opcode, Pnn, SrvId};
use standin_ctdb::wire::{MessageData, PublicIp, RequestData, Seconds, SrvIdMessage, WireAddr};

use self::connection::Connection;
use super::Backend;
use crate::command::failure::Outcome;
use crate::state_files::ctdb_moves::{self, Move};

/// How often `standin watch` polls.
const WATCH_INTERVAL: Duration = Duration::from_millis(500);
/// How long the leader leaves addresses where they are, so that it does not undo half of a move.
const IP_CHECK_PAUSE: Seconds = Seconds(10);
/// A node refuses an address while it is changing it, or if it learns of its release late.
const MOVE_ATTEMPTS: usize = 5;

pub(super) struct Ctdb {
    connection: Connection,
    watching: bool,
}

impl Backend for Ctdb {
    fn request(&mut self, request: &Request) -> Outcome<Response> {
        let refusal = match *request {
            Request::Status => return Ok(Response::Status { status: Box::new(self.status()?) }),
            Request::Drain { node, state: Maintenance::Drained, seconds: None, .. } => {
                self.change_flags(node, &RequestData::DisableNode)?
            }
            Request::Drain { node, state: Maintenance::Drained, seconds: Some(seconds), .. } => {
                let control =
                    RequestData::Raw { opcode: Opcode::DISABLE_NODE_FOR, data: Seconds(seconds).to_bytes() };
                let hint = "`--for` requires root on this host, and standind on that node";
                self.change_flags(node, &control)?.map(|reason| format!("{reason} ({hint})"))
            }
            Request::Undrain { node, state: Maintenance::Drained } => {
                self.change_flags(node, &RequestData::EnableNode)?
            }
            Request::Move { address, node, .. } => self.move_address(address, node)?,
            Request::Pause { .. }
            | Request::Resume
            | Request::DrainPersistently { .. }
            | Request::Pin { .. }
            | Request::Unpin { .. }
            | Request::DrillFailed { .. }
            | Request::DrillPassed { .. }
            | Request::ForgetDrills { .. } => Some("that needs a standind with a standin.toml".to_owned()),
            Request::Drain { .. }
            | Request::Undrain { .. }
            | Request::Reload
            | Request::ForceReload
            | Request::ReloadEdited { .. }
            | Request::ForceQuorum { .. }
            | Request::AddConnection(_)
            | Request::RemoveConnection(_)
            | Request::Connections { .. } => Some("this daemon does not support that".to_owned()),
        };
        Ok(refusal.map_or(Response::Done, |reason| Response::Refused { reason }))
    }

    fn next_status(&mut self) -> Outcome<Response> {
        if std::mem::replace(&mut self.watching, true) {
            sleep(WATCH_INTERVAL);
        }
        self.request(&Request::Status)
    }

    fn moves_known_to(&mut self, node: u32, address: IpAddr) -> Vec<Move> {
        let address = WireAddr::public(address).to_bytes();
        let reply = self.connection.query_standind(Pnn(node), Opcode::ADDRESS_MOVES, address);
        let mut moves = ctdb_moves::parse(&reply.ok().flatten().unwrap_or_default());
        moves.retain(|one| one.from == Some(node));
        moves
    }
}

impl Ctdb {
    pub(super) const fn new(stream: UnixStream, socket: PathBuf) -> Self {
        Self { connection: Connection::new(stream, socket), watching: false }
    }

    fn status(&mut self) -> Outcome<Status> {
        status::read(&mut self.connection)
    }

    /// Disables or enables a node, and has the leader reallocate at once. Returns the reason of a refusal.
    fn change_flags(&mut self, node: u32, control: &RequestData) -> Outcome<Option<String>> {
        let refusal = self.connection.control(Pnn(node), control)?.refusal();
        if refusal.is_none() {
            let no_reply = SrvIdMessage { pnn: status::this_node(&mut self.connection)?, srvid: SrvId(0) };
            self.connection.broadcast(&MessageData::TakeoverRun(no_reply))?;
        }
        Ok(refusal)
    }

    /// As `ctdb moveip`: all other nodes release the address, then one takes it. Returns the reason of a refusal.
    fn move_address(&mut self, address: IpAddr, to: u32) -> Outcome<Option<String>> {
        let status = self.status()?;
        if !status.address(address).is_some_and(|one| one.eligible.contains(&to)) {
            let why =
                "it does not have this address in its configuration, or no interface with a link for it";
            return Ok(Some(why.to_owned()));
        }
        let ip = PublicIp { pnn: Pnn(to), address: WireAddr::public(address) };
        let mut refusal = None;
        for attempt in 0..MOVE_ATTEMPTS {
            if attempt > 0 {
                sleep(Duration::from_secs(1));
            }
            self.connection.broadcast(&MessageData::DisableIpCheck(IP_CHECK_PAUSE))?;
            let others = status.nodes.iter().filter(|node| node.up && node.number != to);
            let releases = others.map(|other| (other.number, RequestData::ReleaseIp(ip)));
            // After a failed release, a takeover would put the address on a second host.
            for (node, control) in releases.chain([(to, RequestData::TakeoverIp(ip))]) {
                refusal = self.connection.control(Pnn(node), &control)?.refusal();
                if refusal.is_some() {
                    break;
                }
            }
            if refusal.is_none() {
                break;
            }
        }
        self.connection.broadcast(&MessageData::DisableIpCheck(Seconds(0)))?;
        Ok(refusal)
    }
}
