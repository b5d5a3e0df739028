//! Announces the held addresses to their neighbours: in quick rounds after their arrival, and then regularly.

use core::net::IpAddr;

use standin_base::host::Placed;
use standin_leases::addresses::announce;

use super::LocalAddresses;
use crate::api::notice::Notice;
use crate::context::Context;

impl LocalAddresses {
    /// Schedules the announcements of a held address from the first round on.
    pub(crate) fn announce(&mut self, cx: &Context<'_>, address: IpAddr) {
        self.stop_announcing(address);
        let Some(held) = self.held.get_mut(&address).filter(|held| held.repair.is_none()) else { return };
        if announce::has_neighbours(&held.place.interface) {
            held.announcement = Some((0, cx.now));
            self.announcements.insert((cx.now, address));
        }
    }

    fn announce_round(&mut self, cx: &mut Context<'_>, address: IpAddr, round: usize) {
        if round == 0 {
            cx.notice(Notice::Announcing { address });
        }
        self.announce_on_each_link(cx, address);
        let held = self.held.get_mut(&address).expect("only held addresses are announced");
        let next = cx.now + announce::interval(round, self.announcements.len());
        held.announcement = Some((round + 1, next));
        self.announcements.insert((next, address));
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
            self.held.keys().for_each(|address| self.announce_once(cx, *address));
        }
    }

    /// An announcement outside of the rounds.
    fn announce_once(&self, cx: &mut Context<'_>, address: IpAddr) {
        if self.held.get(&address).is_some_and(|held| held.announcement.is_some()) {
            self.announce_on_each_link(cx, address);
        }
    }

    /// The addresses that are withheld because their announcements were dropped.
    pub(crate) fn unannounced(&self) -> impl ExactSizeIterator<Item = IpAddr> {
        self.reconciler.dropped.withheld()
    }

    /// Sends the announcements that are due. To be called after reconciling, so that a lost address is not announced.
    #[inline(never)]
    pub(crate) fn poll_announcements(&mut self, cx: &mut Context<'_>, is_wanted: impl Fn(&Placed) -> bool) {
        while let Some(&(_, address)) = self.announcements.first().filter(|(at, _)| cx.now >= *at) {
            let round =
                self.held.get(&address).and_then(|held| held.announcement).map_or(0, |(round, _)| round);
            self.stop_announcing(address);
            if self.place(address).is_some_and(&is_wanted) {
                self.announce_round(cx, address, round);
            }
        }
        for address in self.reconciler.dropped.poll(cx.now) {
            if self.place(address).is_some_and(&is_wanted) {
                self.announce_once(cx, address);
            }
        }
    }
}
