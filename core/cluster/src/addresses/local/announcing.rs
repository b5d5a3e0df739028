//! Announces the held addresses to their neighbours, as their queue permits.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Placed;
use standin_leases::addresses::announce;

use super::LocalAddresses;
use crate::addresses::announcement_queue::{Announcement, AnnouncementQueue, Packets};
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::context::Context;

impl LocalAddresses {
    /// Schedules the announcements of a held address from the first round on.
    pub(crate) fn announce(&mut self, cx: &Context<'_>, address: IpAddr) {
        let held = self.held.get(&address).filter(|held| held.repair.is_none());
        if held.is_some_and(|held| announce::has_neighbours(&held.place.interface)) {
            let links = self.held_places(address).count();
            self.queue.start(cx.now, address, links);
        } else {
            self.queue.stop(address);
        }
    }

    pub(in crate::addresses) const fn queue(&self) -> &AnnouncementQueue {
        &self.queue
    }

    /// Whether the neighbours have yet to be told that an address is here.
    pub(crate) fn awaits_announcement(&self, address: IpAddr) -> bool {
        self.queue.awaits_request(address)
    }

    fn send(&self, cx: &mut Context<'_>, address: IpAddr, packets: Packets) {
        for Placed { interface, .. } in self.held_places(address) {
            cx.run(match packets {
                Packets::All => Job::Announce { interface, address },
                Packets::One(part) => Job::AnnouncePart { interface, address, part },
            });
        }
    }

    /// The kernel has dropped an announcement. If that goes on, the address is left to other nodes.
    pub(crate) fn announcement_dropped(&mut self, cx: &mut Context<'_>, address: IpAddr) {
        let Some(held) = self.held.get(&address) else { return };
        if !self.reconciler.dropped.record(cx.now, address) {
            return;
        }
        cx.notice(Notice::AnnouncementsDropped { address, interface: held.place.interface.clone() });
        if self.unannounced().len() == 1 {
            // The others may be affected too, and their next announcement may be a minute away.
            let others: Vec<_> = self.queue.addresses().filter(|other| *other != address).collect();
            others.into_iter().for_each(|other| self.announce(cx, other));
        }
    }

    /// The addresses that are withheld because their announcements were dropped.
    pub(crate) fn unannounced(&self) -> impl ExactSizeIterator<Item = IpAddr> {
        self.reconciler.dropped.withheld()
    }

    /// Sends the announcements that are due. To be called after reconciling, so that a lost address is not announced.
    #[inline(never)]
    pub(crate) fn poll_announcements(&mut self, cx: &mut Context<'_>, is_wanted: impl Fn(&Placed) -> bool) {
        let arriving = self.chosen.len().saturating_sub(self.held.len() + self.kept.len());
        while let Some(address) = self.queue.due(cx.now) {
            if !self.place(address).is_some_and(&is_wanted) {
                self.queue.stop(address);
            } else if let Some(Announcement { packets, is_first }) =
                self.queue.take(cx.now, address, arriving)
            {
                if is_first {
                    cx.notice(Notice::Announcing { address });
                }
                self.send(cx, address, packets);
            }
        }
        // These replace packets that have never left the host, so they need no turn.
        for address in self.reconciler.dropped.poll(cx.now) {
            if self.queue.contains(address) && self.place(address).is_some_and(&is_wanted) {
                self.send(cx, address, Packets::All);
            }
        }
    }
}
