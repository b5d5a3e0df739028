//! `standin move`: a request waits on the target node until the address is served there.
//!
//! If the target's link has just returned, the request waits up to a second for a peer or the gateway to answer there.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::Plant;

use super::move_refusals::{check_can_serve, is_withheld_on_probation};
use super::{Commands, POSTPONED_FOR, outcome_unknown};
use crate::context::Context;
use crate::report::Overview;
use crate::settings::Settings;
use crate::transport::Transport;
use crate::transport::replies::{Requester, WAITING_MAX};

/// How long a move may take.
const MOVE_TIMEOUT: Duration = Duration::from_secs(3);

/// A move to this node that waits for the end of its probation.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct PostponedMove {
    address: IpAddr,
    requester: Requester,
    deadline: Instant,
    /// Why it could not begin at once.
    refusal: String,
}

impl Commands {
    /// Refuses a move, unless a probation is in its way: the status is healthy then, and the probation mostly ends at once.
    pub(crate) fn refuse_or_postpone_move(
        &mut self,
        cx: &mut Context<'_>,
        (requester, address): (Requester, IpAddr),
        refusal: String,
        overview: &Overview<'_>,
        transport: &mut Transport,
    ) {
        if is_withheld_on_probation(address, overview) && self.postponed.len() < WAITING_MAX {
            self.postponed.push(PostponedMove {
                address,
                requester,
                deadline: cx.now + POSTPONED_FOR,
                refusal,
            });
        } else {
            transport.reply(cx, requester, Err(refusal));
        }
    }

    /// Returns the postponed moves that can begin, and refuses those that have no reason or no time left to wait.
    pub(crate) fn poll_postponed_moves(
        &mut self,
        cx: &mut Context<'_>,
        overview: &Overview<'_>,
        transport: &mut Transport,
    ) -> Vec<(Requester, IpAddr)> {
        let mut ready = Vec::new();
        for one in core::mem::take(&mut self.postponed) {
            let is_in_time = cx.now < one.deadline;
            match check_can_serve(cx.now, one.address, overview) {
                Ok(()) if is_in_time => ready.push((one.requester, one.address)),
                Err(_) if is_in_time && is_withheld_on_probation(one.address, overview) => {
                    self.postponed.push(one);
                }
                result => transport.reply(cx, one.requester, result.and(Err(one.refusal))),
            }
        }
        ready
    }

    /// Lets a request wait for an address. Returns the addresses to ask the leader for, or why the move is refused.
    pub(crate) fn accept_move(
        &mut self,
        now: Instant,
        requester: Requester,
        address: IpAddr,
        overview: &Overview<'_>,
    ) -> Result<Vec<IpAddr>, String> {
        check_can_serve(now, address, overview)?;
        if self.moves.len() >= WAITING_MAX {
            return Err("too many moves are waiting".into());
        }
        let mut group = overview.settings.config.group_of(address);
        group.retain(|one| *one == address || !overview.settings.plants.has(Plant::FirstMoveOfAGroupWins));
        self.moves.push((
            address,
            requester,
            now + MOVE_TIMEOUT + overview.addresses.services().stop_timeout(address),
        ));
        self.last_move = now;
        Ok(group)
    }

    pub(crate) const fn last_move(&self) -> Instant {
        self.last_move
    }

    /// Answers the moves that have succeeded or failed. Returns the addresses that this node is to stop asking for.
    pub(crate) fn poll_moves(
        &mut self,
        cx: &mut Context<'_>,
        overview: &Overview<'_>,
        transport: &mut Transport,
    ) -> Vec<IpAddr> {
        let mut failed = Vec::new();
        for (address, requester, deadline) in core::mem::take(&mut self.moves) {
            let Some(result) = move_result(cx.now, address, deadline, overview) else {
                self.moves.push((address, requester, deadline));
                continue;
            };
            if result.is_err() {
                failed.extend(overview.settings.config.group_of(address));
            }
            transport.reply(cx, requester, result);
        }
        failed
    }

    /// Refuses the postponed moves of `these` addresses.
    pub(crate) fn cancel_postponed_moves(
        &mut self,
        cx: &mut Context<'_>,
        these: impl Fn(IpAddr) -> bool,
        reason: &str,
        transport: &mut Transport,
    ) {
        for one in self.postponed.extract_if(.., |one| these(one.address)) {
            transport.reply(cx, one.requester, Err(reason.into()));
        }
    }

    /// The same for those that are under way. Returns the addresses that this node is to stop asking for.
    pub(crate) fn cancel_moves(
        &mut self,
        cx: &mut Context<'_>,
        these: impl Fn(IpAddr) -> bool,
        reason: &str,
        settings: &Settings,
        transport: &mut Transport,
    ) -> Vec<IpAddr> {
        let mut cancelled = Vec::new();
        for (address, requester, _) in self.moves.extract_if(.., |(address, ..)| these(*address)) {
            cancelled.extend(settings.config.group_of(address));
            transport.reply(cx, requester, Err(reason.into()));
        }
        cancelled
    }

    /// Whether a request waits for this address, or for another of its group.
    pub(crate) fn awaits_move(&self, address: IpAddr, settings: &Settings) -> bool {
        if self.moves.is_empty() {
            return false;
        }
        let group = settings.config.group_of(address);
        self.moves.iter().any(|(wanted, ..)| group.contains(wanted))
    }
}

/// The answer to a move, or `None` while it is under way. Success comes first, because a claim may outlast `deadline`.
fn move_result(
    now: Instant,
    address: IpAddr,
    deadline: Instant,
    overview: &Overview<'_>,
) -> Option<Result<(), String>> {
    let Overview { addresses, settings, quorum, .. } = *overview;
    let is_verified = |one: &IpAddr| !addresses.claims().is_unverified(*one);
    // An address that is leaving stays on the host while its units stop.
    let is_here = addresses.local().serves(address) && quorum.leases().serves(address);
    if is_here && settings.config.group_of(address).iter().all(is_verified) {
        return Some(Ok(()));
    }
    let problem = if let Some(refusal) = addresses.claim_refusal(address, settings) {
        refusal
    } else if now < deadline {
        return None;
    } else if !addresses.is_claiming_group(address, settings) {
        format!("did not get it within {MOVE_TIMEOUT}; {} and that node's log", outcome_unknown(settings))
    } else if now < deadline + addresses.claim_time(address, settings) {
        return None;
    } else {
        format!("has it, but its claim is not verified yet: see {}", settings.reader().command("status"))
    };
    Some(
        check_can_serve(now, address, overview)
            .and(Err(format!("node {} {problem}", settings.endpoint.ip()))),
    )
}
