//! How claims meet the rest of the node: an address with a claim is served only once that is verified, and is left to other
//! nodes if the provider refuses it here.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Placed;
use standin_base::time::Duration;
use standin_leases::addresses::reason::Obstacle;
use standin_leases::lists::Lists;

use super::Node;
use super::view::View;
use crate::claim_types::{ClaimState, ClaimStatus};
use crate::context::Context;
use crate::host::CommandEnd;
use crate::local::Outcome;
use crate::status::{AddressStatus, NodeName, Warning};
use crate::wire::{ClaimFailure, Details};

impl Node {
    /// Whether this node has an address in its kernel and, if that has a claim, at the provider.
    pub(super) fn serves(&self, address: IpAddr) -> bool {
        self.local.serves(address) && !self.claims.is_unverified(address)
    }

    /// Begins or ends the claim of an address that has just been reconciled, before the leases report it as held.
    pub(super) fn follow_claim(&mut self, cx: &mut Context<'_>, address: IpAddr, outcome: &Outcome) {
        if !self.claims.is_configured(address) && !self.claims.holds(address) {
            // The other nodes must not show a lost address as served either.
            if !self.is_withdrawn(address) {
                let is_lost = self.local.is_lost(address);
                self.revision += u64::from(self.quorum.leases.set_unverified(cx.now, address, is_lost));
            }
            return;
        }
        let is_wanted = self.quorum.leases.serves(address) && !self.is_withdrawn(address);
        match self.local.place(address).filter(|_| is_wanted) {
            Some(place) => {
                let mut claims = core::mem::take(&mut self.claims);
                let is_new = matches!(outcome, Outcome::Acquired(_));
                claims.hold(cx, (place, is_new), self.quorum.leases.incarnation(), || {
                    self.claim_environment(place)
                });
                claims.set_serial(cx.now, address, self.serials.current(address));
                self.claims = claims;
            }
            None => self.claims.give_up(cx, address),
        }
        self.publish_claim(cx, address);
    }

    /// Whether heartbeats still list an address as held, although this node is exiting or its file has dropped it. If it
    /// was not verified, they must go on saying so.
    fn is_withdrawn(&self, address: IpAddr) -> bool {
        self.quorum.leases.serves(address)
            && (self.shutdown.is_releasing() || self.local.configured(address).is_none())
    }

    fn claim_environment(&self, place: &Placed) -> Vec<(String, String)> {
        let variables = [
            ("ADDRESS", place.address.to_string()),
            ("PREFIX", place.prefix.to_string()),
            ("INTERFACE", place.interface.clone()),
            ("NODE", self.endpoint.ip().to_string()),
        ];
        variables.into_iter().map(|(name, value)| (["STANDIN_", name].concat(), value)).collect()
    }

    /// Tells the other nodes whether an address that is here waits for its verification.
    fn publish_claim(&mut self, cx: &mut Context<'_>, address: IpAddr) {
        let is_unverified =
            self.claims.holds(address) && self.claims.is_unverified(address) || self.local.is_lost(address);
        if !self.is_withdrawn(address) && self.quorum.leases.set_unverified(cx.now, address, is_unverified) {
            self.revision += 1;
            // The lease may have ended since the claim began.
            if self.claims.holds(address) || self.is_assigned(address) {
                self.observe_holder(cx.now, address);
                self.move_arrived(cx, address);
            }
        }
    }

    pub(super) fn claim_finished(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        end: &CommandEnd,
        output: &str,
    ) {
        // An unknown result must move no served address: neither with its group, nor to restore the balance.
        let may_leave = !self.config.return_home
            && self.assignment.cluster_started()
            && !self.config.group_of(address).into_iter().any(|one| self.serves(one));
        self.claims.finished(cx, address, (end, output), may_leave);
    }

    /// Starts calls, and follows their results. To be called after reconciling, so that a lost lease comes first.
    pub(super) fn poll_claims(&mut self, cx: &mut Context<'_>) {
        let leases = &self.quorum.leases;
        let lease = leases.lease_end().filter(|end| cx.now < *end).map(|_| leases.incarnation());
        let is_apart = !self.claims.is_idle() && self.is_apart(cx);
        let is_free =
            |address| !is_apart && self.peers.iter().all(|(_, peer)| !peer.lists.holds.contains(&address));
        self.claims.poll(cx, lease, is_free);
        let Some(changes) = self.claims.take_changes() else { return };
        changes.addresses.into_iter().for_each(|address| self.publish_claim(cx, address));
        if changes.failures {
            self.own.mark_offers();
        }
    }

    /// Makes this node the last resort for the addresses that it has failed to claim, and for their groups.
    pub(super) fn withhold_refused_claims(&self, lists: &mut Lists) {
        let withheld: BTreeSet<IpAddr> =
            self.claims.withheld().flat_map(|one| self.config.group_of(one)).collect();
        if !withheld.is_empty() {
            let Lists { offers, failed, refused, .. } = lists;
            refused.extend(offers.iter().chain(failed.iter()).copied().filter(|one| withheld.contains(one)));
            offers.retain(|address| !withheld.contains(address));
            failed.retain(|address| !withheld.contains(address));
        }
    }

    /// How much longer a move of an address may take because of the claims of its group.
    pub(super) fn claim_time(&self, address: IpAddr) -> Duration {
        let has_claim = self.config.group_of(address).into_iter().any(|one| self.claims.is_configured(one));
        if has_claim { self.config.claims.move_timeout() } else { Duration::ZERO }
    }

    /// Whether this node waits for the verification of an address, or of another in its group.
    pub(super) fn is_claiming_group(&self, address: IpAddr) -> bool {
        self.config
            .group_of(address)
            .into_iter()
            .any(|one| self.claims.holds(one) && self.claims.is_unverified(one))
    }

    /// Why this node leaves an address to others, if that is because of a claim, in words that follow the node's name.
    pub(super) fn claim_refusal(&self, address: IpAddr) -> Option<String> {
        let group = self.config.group_of(address);
        let refused = self.claims.withheld().find(|one| group.contains(one))?;
        let problem = self.claims.problem(refused)?;
        Some(format!("could not claim {refused} ({problem}): repair that, then run `standin reload` there"))
    }

    /// Whether a node has an address with a claim that is not verified.
    fn is_claiming(&self, view: &View<'_>, address: IpAddr) -> bool {
        if view.name.number == self.quorum.me.0 {
            self.claims.holds(address) && self.claims.is_unverified(address)
        } else {
            self.claims.is_configured(address) && view.lists.coming.contains(&address)
        }
    }

    /// Whether an address has a claim, and some node has it or could try.
    pub(super) fn may_be_claimed(&self, address: IpAddr) -> bool {
        let tries = |view: &View<'_>| {
            let Lists { holds, offers, failed, refused, .. } = &*view.lists;
            view.leased && [holds, offers, failed, refused].iter().any(|list| list.contains(&address))
        };
        self.claims.is_configured(address) && self.views().iter().any(tries)
    }

    /// What its claim has to do with a node not serving an address.
    pub(super) fn claim_obstacle(&self, view: &View<'_>, address: IpAddr) -> Option<Obstacle> {
        let mut withheld =
            view.details().into_iter().flat_map(|it| &it.claims).filter(|it| it.withheld).peekable();
        let group = withheld.peek().map(|_| self.config.group_of(address)).unwrap_or_default();
        match withheld.find(|it| group.contains(&it.address)) {
            Some(ClaimFailure { address, problem, .. }) => {
                Some(Obstacle::ClaimRefused { address: *address, problem: problem.clone() })
            }
            None => self.is_claiming(view, address).then_some(Obstacle::Unclaimed),
        }
    }

    /// Adds the state of an address's claim, if it has one.
    pub(super) fn add_claim(&self, status: &mut AddressStatus, views: &[View<'_>]) {
        let address = status.address;
        if !self.claims.is_configured(address) {
            return;
        }
        let holders = views.iter().filter(|view| match status.node {
            Some(node) => view.name.number == node,
            None => self.is_claiming(view, address),
        });
        // Both nodes of a pair may be claiming it. This node knows its own kernel; a slow partner may not have added it yet.
        let holder = holders.min_by_key(|view| view.name.number != self.quorum.me.0);
        let failures = holder.and_then(View::details).map(|details| &details.claims[..]).unwrap_or_default();
        let problem = failures.iter().find(|it| it.address == address).map(|it| it.problem.clone());
        let state = match holder {
            None => ClaimState::Unassigned,
            Some(_) if status.node.is_some() => ClaimState::Verified,
            Some(_) if problem.is_some() => ClaimState::Failing,
            Some(_) => ClaimState::Claiming,
        };
        status.claim = Some(ClaimStatus { state, node: holder.map(|view| view.name.number), problem });
    }
}

/// What a node's details say about its claims.
pub(super) fn claim_warning(node: NodeName, details: &Details) -> Option<Warning> {
    let problem = details.claims.first()?.problem.clone();
    Some(Warning::ClaimFailing {
        node,
        addresses: details.claims.iter().map(|it| it.address).collect(),
        problem,
    })
}
