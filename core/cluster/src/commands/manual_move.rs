//! `standin move`: a request waits on the target node until the address is served there.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::Plant;

use super::Commands;
use super::move_refusals::check_can_serve;
use crate::addresses::Addresses;
use crate::context::Context;
use crate::report::Overview;
use crate::settings::Settings;
use crate::transport::Transport;
use crate::transport::replies::{Requester, WAITING_MAX};

/// How long a move may take.
const MOVE_TIMEOUT: Duration = Duration::from_secs(3);

impl Commands {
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
        Ok(group)
    }

    /// Answers the requests that wait for an address, which is here now, unless a claim of its group is not verified.
    pub(crate) fn move_arrived(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        settings: &Settings,
        transport: &mut Transport,
        addresses: &Addresses,
    ) {
        if self.moves.is_empty() {
            return;
        }
        let group = settings.config.group_of(address);
        if group.iter().any(|one| addresses.claims().is_unverified(*one)) {
            return;
        }
        let is_here = |wanted: &IpAddr| group.contains(wanted) && addresses.local().serves(*wanted);
        let waiting: Vec<_> = self.moves.extract_if(.., |(wanted, ..)| is_here(wanted)).collect();
        waiting.into_iter().for_each(|(_, requester, _)| transport.reply(cx, requester, Ok(())));
    }

    /// Refuses the moves that have failed. Returns the addresses that this node is to stop asking for.
    pub(crate) fn poll_moves(
        &mut self,
        cx: &mut Context<'_>,
        overview: &Overview<'_>,
        transport: &mut Transport,
    ) -> Vec<IpAddr> {
        let mut failed = Vec::new();
        let (now, own) = (cx.now, overview.settings.endpoint.ip());
        for (address, requester, deadline) in core::mem::take(&mut self.moves) {
            let problem = match overview.addresses.claim_refusal(address, overview.settings) {
                refusal @ Some(_) => refusal,
                None if overview.addresses.is_claiming_group(address, overview.settings) => (now
                    >= deadline + overview.addresses.claim_time(address, overview.settings))
                .then(|| "has it, but its claim is not verified yet: see `standin status`".into()),
                None => {
                    (now >= deadline).then(|| format!("did not get it within {MOVE_TIMEOUT}: see its log"))
                }
            };
            if let Some(problem) = problem {
                failed.extend(overview.settings.config.group_of(address));
                let result =
                    check_can_serve(now, address, overview).and(Err(format!("node {own} {problem}")));
                transport.reply(cx, requester, result);
            } else {
                self.moves.push((address, requester, deadline));
            }
        }
        failed
    }
}
