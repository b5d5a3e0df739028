//! `standin drain`, which empties this node, and `standin pause`, which stops automatic moves in the whole cluster.

mod drains;
mod movers;
pub(crate) mod pause;
mod pausing;
mod stored_drain;
#[cfg(test)]
mod tests;

use standin_base::reader::Reader;
use standin_base::time::{Duration, Instant};

use self::drains::Drains;
use self::movers::Movers;
use self::pausing::Pausing;
use self::stored_drain::StoredDrain;
use crate::api::attribution::Attribution;
use crate::api::control::Maintenance;
use crate::api::node_flags::RequestOrigin;
use crate::api::startup::Startup;
use crate::changes::Changed;
use crate::context::Context;
use crate::host_facts::HostFacts;
use crate::transport::Transport;
use crate::transport::orders::Orders;
use crate::transport::peers::Peers;
use crate::transport::replies::Requester;
use crate::transport::wire::Command;

/// The drains and the pause that operators have ordered.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct MaintenanceState {
    drains: Drains,
    stored_drain: StoredDrain,
    pausing: Pausing,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) movers: Movers,
}

impl MaintenanceState {
    pub(crate) fn new(startup: &Startup) -> Self {
        Self {
            drains: Drains::default(),
            stored_drain: StoredDrain::new(startup),
            pausing: Pausing::new(startup.pause_version),
            movers: Movers::default(),
        }
    }

    /// Carries out a `drain` or an `undrain` of this node, and answers it.
    pub(crate) fn change_drain(
        &mut self,
        cx: &mut Context<'_>,
        (requester, command, by): (Requester, Command, Option<Attribution>),
        reader: Reader<'_>,
        peers: &Peers,
        host: &HostFacts,
        transport: &mut Transport,
    ) -> Changed {
        let from = if let Requester::Peer(from, _) = requester { Some(from) } else { None };
        let peer = from.and_then(|from| peers.get(from));
        let origin = peer.map_or(RequestOrigin::Client, |peer| RequestOrigin::Node(peer.member.0));
        match command {
            Command::Drain { state, seconds, persists } => {
                let length = seconds.map(|seconds| Duration::from_secs(seconds.into()));
                self.drains.begin(cx.now, state, length, (origin, from), by.clone());
                if state != Maintenance::Drained || (length.is_none() && !persists) {
                    transport.reply(cx, requester, Ok(()));
                    return Changed::STATE;
                }

                if persists {
                    self.stored_drain.store(cx, host, length, by);
                } else {
                    // A stored drain must not outlast the end that is ordered now.
                    self.stored_drain.remove(cx);
                }
            }
            Command::DrainPersistently => {
                self.drains.begin(cx.now, Maintenance::Drained, None, (origin, from), by.clone());
                self.stored_drain.store(cx, host, None, by);
            }
            Command::Undrain { state } => {
                self.drains.end(state, origin);
                if state != Maintenance::Drained {
                    transport.reply(cx, requester, Ok(()));
                    return Changed::STATE;
                }

                self.stored_drain.remove(cx);
            }
            Command::MoveHere { .. }
            | Command::Pin { .. }
            | Command::Unpin { .. }
            | Command::DrillFailed { .. }
            | Command::DrillPassed { .. }
            | Command::ForgetDrills { .. } => {
                return Changed::NOTHING;
            }
        }

        self.stored_drain.answer_once_written(cx, requester, reader, transport);
        Changed::STATE
    }

    /// Ends the drains whose time is over.
    pub(crate) fn poll_drains(&mut self, now: Instant) -> Changed {
        Changed::STATE.when(self.drains.poll(now))
    }

    /// Who has given the commands that are in effect on this node.
    pub(crate) fn orders(&self) -> Orders {
        Orders {
            drain: self.drains.drained_by().cloned(),
            moves: self.movers.orders().into(),
            pause: self.pause_order().cloned(),
        }
    }

    #[inline]
    pub(crate) const fn drains(&self) -> &Drains {
        &self.drains
    }
}
