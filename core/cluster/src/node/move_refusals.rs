//! Why an operator cannot move an address to this node, in words.

use alloc::format;
use alloc::string::String;
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::addresses::reason::Obstacle;

use super::Node;
use super::reachability::unreachable;

impl Node {
    pub(super) fn check_has_quorum(&self) -> Result<(), String> {
        let (up, all) = self.peers.counts();
        match self.quorum.leases.lease_end() {
            Some(_) => Ok(()),
            None if self.quorum.membership.is_removed() => Err("this node has left the cluster".into()),
            None => {
                Err(format!("this node has no quorum: no majority answers it ({up} of {all} nodes are up)"))
            }
        }
    }

    /// Whether the leader would give this node an address, with its group.
    pub(super) fn check_can_serve(&self, now: Instant, address: IpAddr) -> Result<(), String> {
        // An address that no node offers does not hold its group back.
        let is_offered = |one: &IpAddr| self.peers.iter().any(|(_, peer)| peer.lists.offers.contains(one));
        let of_group = || {
            let mut others = self.config.group_of(address).into_iter().filter(is_offered);
            others.find_map(|one| {
                Some(format!("cannot serve {one} of the same group: {}", self.hindrance(one)?))
            })
        };
        let (leases, me) = (&self.quorum.leases, self.quorum.me);
        let stays = self.quorum.membership.list().get(me).is_some_and(|entry| entry.stays);
        let problem = match self.own_problems(now).first() {
            _ if self.config.addresses.iter().all(|one| one.address != address) => {
                Some("does not have this address in its configuration".into())
            }
            _ if self.local.configured(address).is_none() => {
                Some("is a witness, and serves no addresses".into())
            }
            _ if !stays => Some("is being removed from the cluster".into()),
            _ if !leases.voters().contains(&me) => Some("is still being added to the cluster".into()),
            Some(problem) => Some(format!("cannot serve it: {problem}")),
            None => {
                let of_address = || self.hindrance(address).map(|why| format!("cannot serve it: {why}"));
                self.claim_refusal(address).or_else(of_address).or_else(of_group)
            }
        };
        problem.map_or(Ok(()), |problem| Err(format!("node {} {problem}", self.endpoint.ip())))
    }

    /// Why this node does not offer an address, although it is healthy.
    fn hindrance(&self, address: IpAddr) -> Option<String> {
        let (view, (details, _)) = (self.own_view(), self.own.details());
        if view.lists.offers.contains(&address) {
            return None;
        }
        let config = self.local.configured(address)?;
        let no_link = || {
            view.without_link(Some(&config.interfaces)).map(|down| format!("no link on {}", down.join(", ")))
        };
        let cut_off = || {
            let Obstacle::Unreachable { interface, problem } = unreachable(config, details)? else {
                return Some(format!("its routes or rules have failed: {}", details.route_problem));
            };
            Some(format!("{interface} {problem}"))
        };
        let otherwise = match () {
            () if details.unannounced.contains(&address) => "its kernel drops the announcements",
            () if view.lists.refused.contains(&address) => {
                "it has recently failed to acquire it, see its log"
            }
            () => "a check of the address has not run yet",
        };
        let reason = self.failing_check(&view, address).or_else(no_link).or_else(cut_off);
        Some(reason.unwrap_or_else(|| otherwise.into()))
    }
}
