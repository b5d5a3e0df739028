//! What keeps a node from serving an address.

use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::Member;
use standin_leases::addresses::reason::Obstacle;
use standin_leases::addresses::service_fault::ServiceFault;
use standin_leases::lists::Lists;
use standin_leases::ranks::Rank;
use standin_leases::timing::peer_silence;

use super::Overview;
use super::view::View;
use crate::api::control::Maintenance;
use crate::api::node_flags::NodeFlags;
use crate::health::criteria::result_of;
use crate::reachability::withholding::{unreachable, with_interfaces_of};
use crate::transport::heartbeat::NodeState;
use crate::transport::wire::ClaimFailure;

impl Overview<'_> {
    /// What keeps a node from serving an address.
    pub(crate) fn obstacle(&self, now: Instant, member: Member, address: IpAddr) -> Option<Obstacle> {
        let view = match self.peers.by_member(member) {
            None if member == self.quorum.me() => self.own_view(),
            None => return Some(Obstacle::Removed),
            Some((_, peer))
                if !peer.state.stopping
                    && (peer.is_dead()
                        || peer.heard.is_none_or(|at| {
                            now.since(at) >= peer_silence(self.pace.timing().lease, peer.requested)
                        })) =>
            {
                return Some(Obstacle::Lost {
                    heard: peer.heard.max(self.beacons.partner_last_held(address)),
                });
            }
            Some((at, peer)) => View::of_peer(at, peer),
        };
        let NodeState { flags, stopping, .. } = view.state;
        let interfaces = self
            .addresses
            .local()
            .configured(address)
            .or_else(|| self.settings.address_of(view.name.address, address))
            .map(|one| with_interfaces_of(one, view.details()));
        let interfaces = interfaces.as_deref();
        let unreachable =
            interfaces.zip(view.details()).and_then(|(one, details)| unreachable(one, details, &view.lists));
        let no_link = view.without_link(interfaces.map(|one| &one.interfaces[..]));
        let failing = self.failing_check(&view, address);
        let claim = self.claim_obstacle(&view, address);
        let has_no_endpoint = view.details().is_some_and(|details| details.endpoint_failure.is_some());
        Some(match no_link {
            _ if stopping => Obstacle::ShuttingDown,
            _ if self.quorum.membership().list().get(member).is_some_and(|entry| !entry.stays) => {
                Obstacle::Removed
            }
            _ if !view.leased => Obstacle::NoQuorum,
            _ if flags.is_in(Maintenance::Banned) => Obstacle::Banned,
            _ if flags.is_in(Maintenance::Stopped) => Obstacle::Stopped,
            _ if flags.is_in(Maintenance::Drained) => {
                let from = view.details().and_then(|details| details.drained_from);
                Obstacle::Drained { from: from.and_then(|from| self.quorum.membership().list().find(from)) }
            }
            Some(interfaces) => Obstacle::NoLink { interfaces },
            None if flags.contains(NodeFlags::UNHEALTHY) => {
                Obstacle::Unhealthy { check: view.failed_check() }
            }
            None if failing.is_some() => Obstacle::CheckDown { check: failing? },
            None if view.details().is_some_and(|details| details.unannounced.contains(&address)) => {
                Obstacle::AnnouncementsDropped
            }
            None if view.lists.rank(address).is_impaired() => {
                let service = || Some(Obstacle::CheckDown { check: self.failed_service(&view, address)? });
                let endpoint = has_no_endpoint.then_some(Obstacle::EndpointDown);
                // Unanswered probes make a node impaired only after an address has left it, and so are not the cause.
                let otherwise = || (!self.lacks_answers(&view, address)).then_some(Obstacle::KernelRefused);
                return unreachable.or(claim).or_else(service).or(endpoint).or_else(otherwise);
            }
            None if view
                .details()
                .is_some_and(|details| details.withdrawn.binary_search(&address).is_ok()) =>
            {
                Obstacle::PermitLost
            }
            None if view.lists.rank(address) == Rank::LastResort && self.awaits_retry(&view, address) => {
                return self.failed_service(&view, address).map(|check| Obstacle::CheckDown { check });
            }
            // A failed drill lowers a rank only after the address has left, and so is not the cause.
            None if view.lists.offers.contains(&address)
                || self.is_last_resort_after_drill(&view, address) =>
            {
                return self.lower_score(&view, address).or(claim);
            }
            // An address that a reload has removed is no longer offered either.
            None if interfaces.is_none() || self.settings.excludes(view.name.address, address) => {
                return None;
            }
            None => Obstacle::Unknown,
        })
    }

    /// The required check that keeps an address from a node.
    pub(crate) fn failing_check(&self, view: &View<'_>, address: IpAddr) -> Option<ServiceFault> {
        let check = self.health.criteria().group_of(address)?.failing(&view.lists.checks)?;
        let failure = view.failure_of(check).cloned();
        Some(ServiceFault::CheckDown { check: check.into(), serves_last: false, failure })
    }

    /// The unit or holder's check that keeps an address from a node.
    pub(crate) fn failed_service(&self, view: &View<'_>, address: IpAddr) -> Option<ServiceFault> {
        self.addresses.services().fault(address, &view.details()?.services)
    }

    /// Whether the service of an address has failed on a node, lately or at its last start.
    fn awaits_retry(&self, view: &View<'_>, address: IpAddr) -> bool {
        view.details()
            .is_some_and(|it| self.addresses.services().retries_of(address, &it.retries).next().is_some())
    }

    fn is_last_resort_after_drill(&self, view: &View<'_>, address: IpAddr) -> bool {
        let group_of = |address| self.settings.address_of(view.name.address, address)?.group.as_ref();
        let group = group_of(address);
        let concerns_it =
            |failed: IpAddr| failed == address || (group.is_some() && group_of(failed) == group);

        view.lists.rank(address) == Rank::LastResort
            && view.failed_drills().iter().any(|drill| concerns_it(drill.address))
    }

    /// Whether another node takes an address from this one by its score.
    fn lower_score(&self, view: &View<'_>, address: IpAddr) -> Option<Obstacle> {
        let group =
            self.health.criteria().group_of(address).filter(|group| group.has_scores() && group.preempt)?;
        let score = |view: &View<'_>| group.score(view.name.address, &view.lists.checks);
        let mut others = self.views();
        others.retain(|other| other.leased && other.lists.offers.contains(&address));
        if others.iter().any(|other| other.lists.wants.contains(&address)) {
            return None;
        }
        let best = others.iter().max_by_key(|other| score(other))?;
        let (own, highest) = (score(view)?, score(best)?);
        let result = |view: &View<'_>, check| result_of(&view.lists.checks, check);
        let down = group.weights.keys().filter(|check| result(view, check) < result(best, check));
        (own < highest).then(|| Obstacle::LowerScore {
            score: own,
            best: (Member(best.name.number), highest),
            down: down.cloned().collect(),
        })
    }

    /// Whether a node has an address with a claim that is not verified.
    pub(super) fn is_claiming(&self, view: &View<'_>, address: IpAddr) -> bool {
        if view.name.number == self.quorum.me().0 {
            self.addresses.claims().holds(address) && self.addresses.claims().is_unverified(address)
        } else {
            self.addresses.claims().is_configured(address) && view.lists.coming.contains(&address)
        }
    }

    /// Whether an address has a claim, and some node has it or could try.
    pub(crate) fn may_be_claimed(&self, address: IpAddr) -> bool {
        let tries = |view: &View<'_>| {
            let Lists { holds, offers, failed, refused, .. } = &*view.lists;
            view.leased && [holds, offers, failed, refused].iter().any(|list| list.contains(&address))
        };
        self.addresses.claims().is_configured(address) && self.views().iter().any(tries)
    }

    /// Whether a node's calls fail, and the group of an address has a claim.
    fn lacks_answers(&self, view: &View<'_>, address: IpAddr) -> bool {
        let is_claimed = |address| self.addresses.claims().is_configured(address);
        view.details().is_some_and(|details| !details.claims.is_empty())
            && self.settings.config.group_of(address).into_iter().any(is_claimed)
    }

    /// What its claim has to do with a node not serving an address.
    fn claim_obstacle(&self, view: &View<'_>, address: IpAddr) -> Option<Obstacle> {
        let mut withheld =
            view.details().into_iter().flat_map(|it| &it.claims).filter(|it| it.withheld).peekable();
        let group = withheld.peek().map(|_| self.settings.config.group_of(address)).unwrap_or_default();
        match withheld.find(|it| group.contains(&it.address)) {
            Some(ClaimFailure { address, problem, .. }) => {
                Some(Obstacle::ClaimRefused { address: *address, problem: problem.clone() })
            }
            None => self.is_claiming(view, address).then_some(Obstacle::Unclaimed),
        }
    }
}
