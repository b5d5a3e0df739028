//! What follows when an address gets its serial number: its hook, its claim and its routes, and the status of other nodes.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_leases::Member;

use super::Node;
use crate::context::Context;
use crate::notice::Notice;
use crate::status::AddressStatus;
use crate::wire::{AddressSerial, Message};

impl Node {
    /// To be called after the lease has been checked against the clock.
    pub(super) fn poll_serials(&mut self, cx: &mut Context<'_>) {
        let issued = self.serials.poll(cx.now, &mut self.quorum.leases, self.timing.lease);
        self.serial_file.poll(cx, self.serials.record());
        if issued.is_empty() {
            return;
        }
        for (serial, addresses) in issued {
            cx.notice(Notice::SerialIssued { addresses: addresses.clone(), serial: serial.0 });
            if serial.exhausts_metric() {
                cx.notice(Notice::MetricExhausted { serial: serial.0 });
            }
            for place in addresses.iter().filter_map(|address| self.local.place(*address)) {
                self.claims.set_serial(cx.now, place.address, Some(serial));
                self.hooks.serial_issued(cx, &self.config.hooks, place, serial);
                if self
                    .local
                    .configured(place.address)
                    .is_some_and(|one| !one.routes.is_empty() || !one.links.is_empty())
                {
                    self.routes.mark();
                }
            }
        }
        self.revision += 1;
        let message = self.serials_message();
        self.streams.broadcast(cx, &message);
    }

    /// The stream to a peer has opened.
    pub(super) fn share_serials(&mut self, cx: &mut Context<'_>, peer: IpAddr) {
        if self.serials.all().next().is_some() {
            let message = self.serials_message();
            self.streams.send(cx, peer, &message);
        }
    }

    fn serials_message(&self) -> Message {
        let serials = self.serials.all().map(|(address, serial)| AddressSerial { address, serial: serial.0 });
        Message::Serials { serials: serials.collect() }
    }

    pub(super) fn serials_received(&mut self, from: IpAddr, serials: Vec<AddressSerial>) {
        if let Some(peer) = self.peers.get_mut(from) {
            peer.serials = serials.into_iter().map(|one| (one.address, one.serial)).collect();
            self.revision += 1;
        }
    }

    /// The serial under which an address is held, if its holder has reported one.
    pub(super) fn serial_of(&self, status: &AddressStatus) -> Option<u64> {
        match Member(status.assigned_to()?) {
            me if me == self.quorum.me => self.serials.last(status.address).map(|serial| serial.0),
            other => self.peers.by_member(other)?.1.serials.get(&status.address).copied(),
        }
    }
}
