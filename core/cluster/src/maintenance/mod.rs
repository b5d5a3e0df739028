//! `standin drain`, which empties this node, and `standin pause`, which stops automatic moves in the whole cluster.

mod drains;
pub(crate) mod pause;
mod pausing;
mod stored_drain;

use standin_base::time::{Duration, Instant};

use self::drains::Drains;
use self::pausing::Pausing;
use self::stored_drain::StoredDrain;
use crate::api::control::Maintenance;
use crate::api::node_flags::RequestOrigin;
use crate::api::startup::Startup;
use crate::changes::Changed;
use crate::context::Context;
use crate::transport::Transport;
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
}

impl MaintenanceState {
    pub(crate) fn new(startup: &Startup) -> Self {
        Self {
            drains: Drains::default(),
            stored_drain: StoredDrain::new(startup.drain_persists),
            pausing: Pausing::new(startup.pause_version),
        }
    }

    /// Carries out a `drain` or an `undrain` of this node, and answers it.
    pub(crate) fn change_drain(
        &mut self,
        cx: &mut Context<'_>,
        requester: Requester,
        command: Command,
        peers: &Peers,
        transport: &mut Transport,
    ) -> Changed {
        let from = if let Requester::Peer(from, _) = requester { Some(from) } else { None };
        let peer = from.and_then(|from| peers.get(from));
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
            Command::MoveHere { .. } | Command::Pin { .. } | Command::Unpin { .. } => {
                return Changed::NOTHING;
            }
        }
        match command {
            Command::DrainPersistently => self.store_drain(cx, requester, true, transport),
            Command::Undrain { state: Maintenance::Drained }
            | Command::Drain { state: Maintenance::Drained, seconds: Some(_) } => {
                self.store_drain(cx, requester, false, transport);
            }
            Command::Drain { .. }
            | Command::Undrain { .. }
            | Command::MoveHere { .. }
            | Command::Pin { .. }
            | Command::Unpin { .. } => {
                transport.reply(cx, requester, Ok(()));
            }
        }
        Changed::STATE
    }

    /// Ends the drains whose time is over.
    pub(crate) fn poll_drains(&mut self, now: Instant) -> Changed {
        Changed::STATE.when(self.drains.poll(now))
    }

    #[inline]
    pub(crate) const fn drains(&self) -> &Drains {
        &self.drains
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::control::{RequestId, Response};
    use crate::testing::{Harness, second, startup};

    fn after(harness: &mut Harness, command: Command) -> MaintenanceState {
        let (mut state, client) = (MaintenanceState::new(&startup()), Requester::Client(RequestId(1)));
        let (peers, mut transport) = (Peers::for_test(), Transport::for_test());
        assert_eq!(
            state.change_drain(&mut harness.at(0), client, command, &peers, &mut transport),
            Changed::STATE
        );
        state
    }

    #[test]
    fn a_timed_drain_ends_by_itself() {
        let command = Command::Drain { state: Maintenance::Drained, seconds: Some(5) };
        let mut state = after(&mut Harness::default(), command);
        assert_eq!(state.poll_drains(second(4)), Changed::NOTHING);
        assert_eq!(state.poll_drains(second(5)), Changed::STATE);
        assert!(state.drains().flags().is_empty());
    }

    #[test]
    fn a_persistent_drain_is_answered_once_it_is_stored() {
        let mut harness = Harness::default();
        let mut state = after(&mut harness, Command::DrainPersistently);
        assert!(harness.responses().is_empty() && !state.drain_persists());
        _ = state.drain_stored(
            &mut harness.at(1),
            Ok(()),
            &mut Transport::for_test(),
            &mut crate::quorum::Quorum::for_test(),
        );
        assert!(matches!(harness.responses()[..], [(_, Response::Done)]) && state.drain_persists());
    }

    #[test]
    fn a_silent_disk_fails_the_request_but_the_node_stays_drained() {
        let mut harness = Harness::default();
        let mut state = after(&mut harness, Command::DrainPersistently);
        state.poll_stored_drain(&mut harness.at(3), &mut Transport::for_test());
        assert!(matches!(harness.responses()[..], [(_, Response::Refused { .. })]));
        assert!(state.drains().flags().is_in(Maintenance::Drained));
    }
}
