//! A split has just healed, and each half may still have a leader. The other one's recovery or an election could come
//! between the release of an address and its take, so served addresses stay with a holder, and a later run spreads them.
//!
//! Where two nodes hold an address, one keeps it, and the leader asks that node for its interface
//! (`GET_PUBLIC_IP_INFO`), and has it announce the address there with `SEND_GRATUITOUS_ARP`. The request has a prefix
//! length of 2^32 − 1, which ctdbd ignores; a `standind` then announces the address only while it holds it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::wire::{MessageData, RequestData, WireAddr};
use super::{Access, Duration, Pnn, RecoveryDaemon, Takeover, Task};

/// Longer than an election.
const SETTLING: Duration = Duration::from_secs(4);

impl RecoveryDaemon {
    /// The node that keeps an address which was served twice calls all clients over. It may not know of the split.
    pub(super) fn have_announced(&self, via: &mut Access<'_>, address: IpAddr, holder: Option<Pnn>) {
        if let Some(holder) = holder
            && via.daemon.config.fixes.announce_kept
            && self.rounds.served_twice.contains(&address)
        {
            let request = RequestData::GetPublicIpInfo(WireAddr::public(address));
            via.daemon.ask(via.now, via.out, &[holder], &request, Task::Announce);
        }
    }

    /// This node does not lead. Moves that it put off while it did are asked of the leader when they are due: a leader
    /// that does not know of them leaves addresses where they are.
    pub(in super::super) fn hand_over_balancing(&mut self, via: &mut Access<'_>) {
        let Some(due) = self.rounds.balance_at else { return self.rounds.forced.clear() };
        let Some(leader) = via.daemon.state.leader.filter(|_| due <= via.now) else { return };
        self.rounds.balance_at = None;
        for pnn in core::mem::take(&mut self.rounds.forced).iter() {
            via.daemon.tell(via.out, leader, &MessageData::RebalanceNode(*pnn));
        }
        via.daemon.ask_for_takeover(via.out);
    }

    /// Notes what is served twice, and takes the moves that can wait out of a run's plan if a split has just healed.
    pub(super) fn mind_a_split(&mut self, via: &Access<'_>, run: &mut Takeover) {
        self.rounds.balance_at = None;
        // Each holder with the number of its addresses.
        let mut holders = BTreeMap::<IpAddr, Vec<(usize, Pnn)>>::new();
        for pnn in via.daemon.state.active() {
            let known = run.known.get(pnn.0 as usize).into_iter().flat_map(|known| &known.ips);
            let held = known.filter(|ip| ip.pnn == pnn);
            let load = held.clone().count();
            held.for_each(|ip| holders.entry(ip.address.0.ip()).or_default().push((load, pnn)));
        }
        self.rounds.served_twice =
            holders.iter().filter(|(_, on)| on.len() > 1).map(|(address, _)| *address).collect();
        if !via.daemon.config.fixes.offer_when_ready {
            return;
        }
        let is_split = self.election.on || !self.rounds.served_twice.is_empty();
        let healed = if is_split { Some(via.now) } else { via.daemon.rejoined };
        let Some(settled) = healed.map(|at| at + SETTLING).filter(|at| via.now < *at) else { return };

        let offered = |pnn: Pnn| &run.available[pnn.0 as usize];
        // A node that is back counts as unhealthy until a round has asked it.
        let started = self.rounds.started;
        let flags_are_old = |pnn: Pnn| {
            let rejoined = via.daemon.state.node(pnn).and_then(|node| node.rejoined);
            rejoined.is_some_and(|at| at >= started && via.now.since(at) < SETTLING)
        };
        // A banned or stopped node may claim an address too, and has to be told to release it.
        let has_one_claim = |address: IpAddr| {
            let lists = run.known.iter().zip(via.daemon.state.all());
            let claims = lists.flat_map(|(known, pnn)| known.ips.iter().filter(move |ip| ip.pnn == pnn));
            claims.filter(|ip| ip.address.0.ip() == address).count() == 1
        };
        run.plan.retain_mut(|(address, to)| {
            let holders = holders.get(address).map_or(&[][..], Vec::as_slice);
            if holders.iter().any(|(_, pnn)| Some(*pnn) == *to) {
                return true;
            }
            if let Some((_, pnn)) = holders.iter().filter(|(_, pnn)| offered(*pnn).contains(address)).min() {
                self.rounds.balance_at.get_or_insert(settled);
                if let Some(planned) = to.replace(*pnn) {
                    self.rounds.forced.insert(planned);
                }
            } else if let [(_, pnn)] = holders
                && offered(*pnn).is_empty()
                && flags_are_old(*pnn)
                && has_one_claim(*address)
            {
                // The holder may only be in recovery mode: the next round knows whether it can serve.
                self.rounds.balance_at = Some(via.now);
                return false;
            }
            true
        });
    }
}
