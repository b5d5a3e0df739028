//! What follows when an address gets its serial number: its hook, its claim and its routes, and the status of other nodes.

use core::net::IpAddr;

use standin_base::host::Placed;

use super::Addresses;
use super::serials::Serial;
use crate::api::notice::Notice;
use crate::changes::Changed;
use crate::context::Context;
use crate::quorum::Quorum;
use crate::quorum::timing::Pace;
use crate::transport::Transport;
use crate::transport::wire::{AddressSerial, Message};

impl Addresses {
    /// To be called after the lease has been checked against the clock.
    pub(crate) fn poll_serials(
        &mut self,
        cx: &mut Context<'_>,
        mut on_issued: impl FnMut(&mut Context<'_>, &Placed, Serial),
        transport: &mut Transport,
        quorum: &mut Quorum,
        pace: &Pace,
    ) -> Changed {
        let issued = self.serials.poll(cx.now, quorum.leases_mut(), pace.timing().lease);
        self.serial_file.poll(cx, self.serials.record());
        if issued.is_empty() {
            return Changed::NOTHING;
        }
        for (serial, addresses) in issued {
            cx.notice(Notice::SerialIssued { addresses: addresses.clone(), serial: serial.0 });
            if serial.exhausts_metric() {
                cx.notice(Notice::MetricExhausted { serial: serial.0 });
            }
            for place in addresses.iter().filter_map(|address| self.local.place(*address)) {
                self.claims.set_serial(cx.now, place.address, Some(serial));
                on_issued(cx, place, serial);
                if self
                    .local
                    .configured(place.address)
                    .is_some_and(|one| !one.routes.is_empty() || !one.links.is_empty())
                {
                    self.routes.mark();
                }
            }
        }
        let message = self.serials_message();
        transport.broadcast(cx, &message);
        Changed::STATUS
    }

    /// The stream to a peer has opened.
    pub(crate) fn share_serials(&mut self, cx: &mut Context<'_>, peer: IpAddr, transport: &mut Transport) {
        if self.serials.all().next().is_some() {
            let message = self.serials_message();
            transport.send(cx, peer, &message);
        }
    }

    fn serials_message(&self) -> Message {
        let serials = self.serials.all().map(|(address, serial)| AddressSerial { address, serial: serial.0 });
        Message::Serials { serials: serials.collect() }
    }
}
