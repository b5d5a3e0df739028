//! How claims meet the rest of the node: an address with a claim is served only once that is verified, and is left to other
//! nodes if the provider refuses it here.
//!
//! A node becomes impaired for an address and its group if:
//!
//! - the provider has refused `take` three times, and accepted none;
//! - it has accepted one, and the address is not verified after twice `timeout` (and after three accepted calls or 30
//!   s); or
//! - `take` has had no answer three times and for 30 s, and the address has not been served here. This needs a group
//!   without a served address, which the move would take along. The address does not return, since the node then
//!   stays impaired until one of its [probes](super::probing) is answered.
//!
//! If a `take` was accepted and only `verify` has no answer, the second wait applies, and another node must be eligible.
//! Beside a node that is impaired for another reason, this one ranks as useless, so that the other gets its turn.
//! After refusals it always does, unless it serves another address of the group: a node whose calls merely get no answers may still succeed.
//!
//! Both waits grow, so that nodes do not keep undoing each other's moves. The first is at least twice the node's last
//! move, up to 10 minutes. Both double each time that it gives the address up, and are four times as long if another
//! node has just given it up. The limit is an hour.
//!
//! It stays impaired for 15 s after the address has left. That time doubles up to 8 minutes, until a claim is
//! verified or the file is reloaded. If every node is refused, the last one keeps the address and keeps trying, and
//! each of the others tries once whenever its time is over.
//!
//! In a divided pair, a host without an uplink or with a silent gateway does not take back a claim that it has lost. If both
//! reach their gateways, they take it from each other. The later one in the node list then pauses before each `take`, for up to
//! 15 s, and one that is impaired or has lost its route for up to 60 s. It cannot stop, because its partner may have died
//! since. A host does not announce an address while its claim is lost.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Placed;
use standin_base::private::Private;
use standin_base::reader::{Reader, Suggested};
use standin_base::time::{Duration, Instant};
use standin_leases::lists::Lists;
use standin_leases::ranks::Rank;

use super::Addresses;
use super::claims::Contender;
use super::life_cycle::AddressState;
use super::local::Outcome;
use crate::api::config::AddressConfig;
use crate::api::host::CommandEnd;
use crate::changes::Changed;
use crate::context::Context;
use crate::quorum::Quorum;
use crate::quorum::timing::Pace;
use crate::settings::Settings;
use crate::transport::peers::Peers;

/// What telling the other nodes of an address's claim has changed.
#[must_use]
pub(crate) struct Published {
    pub(crate) changed: Changed,
    /// This node has begun or ceased to count as the address's holder.
    pub(crate) affects_holder: bool,
}

impl Addresses {
    /// Whether this node has an address in its kernel and, if that has a claim, at the provider.
    pub(crate) fn serves(&self, address: IpAddr) -> bool {
        self.local.serves(address) && !self.claims.is_unverified(address)
    }

    /// Begins or ends the claim of an address that has just been reconciled, before the leases report it as held.
    pub(crate) fn follow_claim(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        outcome: &Outcome,
        settings: &Settings,
        quorum: &mut Quorum,
    ) -> Published {
        if !self.claims.is_configured(address) && !self.claims.holds(address) {
            // The other nodes must not show a lost address as served either.
            let is_news = !self.is_withdrawn(address, quorum)
                && quorum.leases_mut().set_unverified(cx.now, address, self.local.is_lost(address));
            return Published { changed: Changed::STATUS.when(is_news), affects_holder: false };
        }
        let is_open = self.state(address, quorum) == AddressState::Open;
        match self.local.place(address).filter(|_| is_open) {
            Some(place) => {
                let is_new = matches!(outcome, Outcome::Acquired(_));
                self.claims.hold(cx, (place, is_new), quorum.leases().incarnation(), || {
                    claim_environment(place, settings.endpoint.ip())
                });
                self.claims.set_serial(cx.now, address, self.serials.current(address));
            }
            None => self.claims.give_up(cx, address),
        }
        self.publish_claim(cx, address, quorum)
    }

    /// Whether heartbeats still list an address as held, although this node's file has dropped it. If it was not verified,
    /// they must go on saying so.
    fn is_withdrawn(&self, address: IpAddr, quorum: &Quorum) -> bool {
        quorum.leases().serves(address) && self.state(address, quorum) != AddressState::Open
    }

    /// Tells the other nodes whether an address that is here waits for its verification.
    pub(crate) fn publish_claim(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        quorum: &mut Quorum,
    ) -> Published {
        let is_unverified =
            self.claims.holds(address) && self.claims.is_unverified(address) || self.local.is_lost(address);
        let is_news = !self.is_withdrawn(address, quorum)
            && quorum.leases_mut().set_unverified(cx.now, address, is_unverified);
        // The lease may have ended since the claim began.
        let affects_holder =
            is_news && (self.claims.holds(address) || self.state(address, quorum) == AddressState::Open);
        Published { changed: Changed::STATUS.when(is_news), affects_holder }
    }

    pub(crate) fn claim_finished(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        (end, output): (&CommandEnd, &Private),
        settings: &Settings,
        peers: &Peers,
    ) {
        // An unknown result must move no served address of the group.
        let may_leave = !settings.config.group_of(address).into_iter().any(|one| self.serves(one));
        // After an accepted `take` the address may work here, so it leaves only for a node that gets answers.
        let has_better_node = !self.claims.may_be_served(address) || peers.can_take(address);
        let was_lost = self.claims.is_lost(address);
        self.claims.finished(cx, address, (end, output), may_leave && has_better_node);

        // The host that had taken it may have announced it too.
        if was_lost && !self.claims.is_lost(address) {
            self.local.announce(cx, address);
        }
    }

    /// Keeps a host of a divided pair from taking an address back while clients cannot reach it. It may still reach the
    /// provider, and would cut the partner's clients off each time.
    ///
    /// If both keep taking it, the later one in the node list pauses, and an impaired one pauses for longer. Neither can
    /// give up altogether, since the partner may die after its `take`.
    pub(crate) fn yield_lost_claims(
        &mut self,
        now: Instant,
        quorum: &Quorum,
        seems_isolated: impl Fn(&AddressConfig) -> bool,
        has_lost_route: impl Fn(&AddressConfig) -> bool,
    ) {
        let lists = quorum.leases().lists();
        let local = &self.local;
        self.claims.postpone_repairs(now, |address| {
            let is_unreachable = !local.is_reachable(address) && lists.rank(address) < Rank::Impaired;
            is_unreachable || local.configured(address).is_some_and(&seems_isolated)
        });

        let is_later = quorum.leases().partner().is_some_and(|partner| partner < quorum.me());
        self.claims.postpone_contested_repairs(now, |address| {
            if lists.rank(address).is_impaired() || local.configured(address).is_some_and(&has_lost_route) {
                Contender::Impaired
            } else if is_later {
                Contender::Second
            } else {
                Contender::First
            }
        });
    }

    /// Starts calls, and follows their results. To be called after reconciling, so that a lost lease comes first.
    /// Returns the addresses whose claims are to be published again.
    pub(crate) fn poll_claims(
        &mut self,
        cx: &mut Context<'_>,
        peers: &Peers,
        quorum: &Quorum,
        pace: &Pace,
    ) -> Option<(Vec<IpAddr>, Changed)> {
        let leases = quorum.leases();
        let lease = leases.lease_end().filter(|end| cx.now < *end).map(|_| leases.incarnation());
        let is_apart = !self.claims.is_idle() && pace.is_apart(cx, quorum);
        let is_free =
            |address| !is_apart && peers.iter().all(|(_, peer)| !peer.lists.holds.contains(&address));
        let failed_elsewhere = |address| {
            let details = peers.iter().filter_map(|(_, peer)| peer.details.as_ref());
            details.flat_map(|(details, _)| &details.claims).any(|it| it.withheld && it.address == address)
        };
        self.claims
            .postpone_first_takes(cx.now, |address| self.services.awaits_doubtful_start(cx.now, address));
        self.claims.poll(cx, lease, is_free, failed_elsewhere);
        let changes = self.claims.take_changes()?;
        Some((changes.addresses.into_iter().collect(), Changed::OFFERS.when(changes.failures)))
    }

    /// Makes this node impaired for the addresses that it has failed to claim or may be unable to, and for their groups.
    pub(crate) fn withhold_claims(&self, lists: &mut Lists, settings: &Settings, peers: &Peers) {
        let mut withheld: BTreeSet<IpAddr> =
            self.claims.withheld().flat_map(|one| settings.config.group_of(one)).collect();
        withheld.extend(&self.unproven.addresses);
        if !withheld.is_empty() {
            lists.lower(Rank::Impaired, |_, address| withheld.contains(&address));
        }

        // A node that is impaired for another reason can serve some clients, and this one has shown that it serves none.
        let has_better_node = |address: IpAddr| {
            peers.iter().any(|(_, peer)| {
                let calls_work = peer.details.as_ref().is_some_and(|(details, _)| details.claims.is_empty());
                peer.leased && calls_work && matches!(peer.lists.rank(address), Rank::Impaired | Rank::CutOff)
            })
        };
        let serves_group =
            |address| settings.config.group_of(address).into_iter().any(|member| self.serves(member));
        let hopeless: BTreeSet<IpAddr> = self
            .claims
            .failed()
            .filter(|address| withheld.contains(address) && has_better_node(*address))
            .chain(self.claims.refused().filter(|address| !serves_group(*address)))
            .flat_map(|address| settings.config.group_of(address))
            .collect();
        if !hopeless.is_empty() {
            lists.lower(Rank::Useless, |_, address| hopeless.contains(&address));
        }
    }

    /// Whether this node's ranks depend on what its peers report.
    pub(crate) fn follows_peers(&self) -> bool {
        self.services().awaits_turn()
            || self.claims.failed().next().is_some()
            || self.failed_drills.follows_peers()
    }

    /// How much longer a move of an address may take because of the claims of its group.
    pub(crate) fn claim_time(&self, address: IpAddr, settings: &Settings) -> Duration {
        let has_claim =
            settings.config.group_of(address).into_iter().any(|one| self.claims.is_configured(one));
        if has_claim { settings.config.claims.move_timeout() } else { Duration::ZERO }
    }

    /// Whether this node waits for the verification of an address, or of another in its group.
    pub(crate) fn is_claiming_group(&self, address: IpAddr, settings: &Settings) -> bool {
        settings
            .config
            .group_of(address)
            .into_iter()
            .any(|one| self.claims.holds(one) && self.claims.is_unverified(one))
    }

    /// Why this node leaves an address to others, if that is because of a claim, in words that follow the node's name.
    pub(crate) fn claim_refusal(&self, address: IpAddr, settings: &Settings) -> Option<String> {
        let group = settings.config.group_of(address);
        let Some(refused) = self.claims.withheld().find(|one| group.contains(one)) else {
            return self.probe_refusal(address);
        };
        let problem = self.claims.problem(refused)?.show(Reader::OPERATOR);
        let reload = Suggested::elsewhere("reload");
        Some(format!("could not claim {refused} ({problem}): repair that, then run {reload} there"))
    }
}

pub(super) fn claim_environment(place: &Placed, node: IpAddr) -> Vec<(String, String)> {
    let variables = [
        ("ADDRESS", place.address.to_string()),
        ("PREFIX", place.prefix.to_string()),
        ("INTERFACE", place.interface.clone()),
        ("NODE", node.to_string()),
    ];
    variables.into_iter().map(|(name, value)| (["STANDIN_", name].concat(), value)).collect()
}
