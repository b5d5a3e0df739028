//! Sends the packets that tell neighbours where an address is, and ask whether it is elsewhere too.

use std::io;
use std::net::IpAddr;

use standin_core::cluster::AnnouncementPart;
use standin_core::host::Placed;

use super::{Net, arp, ndp};
use crate::os::mutex::lock;

/// All packets of an announcement.
pub(crate) const WHOLE: &[AnnouncementPart] =
    &[AnnouncementPart::Request, AnnouncementPart::Reply, AnnouncementPart::Probe];

impl Net {
    /// Tells the neighbours once that an address lives here, and asks whether it lives elsewhere, too: an ARP request, a
    /// reply and a probe, or a neighbour advertisement and a probe. On loopback there are no neighbours.
    ///
    /// # Errors
    /// If it cannot be sent: no such interface, not Ethernet, no privilege, link down. `ENOBUFS` if a filter or a full
    /// queue of this host has dropped all of it but the probe.
    pub async fn announce(&self, interface: &str, address: IpAddr) -> io::Result<()> {
        self.send_parts(interface, address, WHOLE).await
    }

    /// Sends some of these packets. The probe waits for [`hold_announced`](Self::hold_announced), or its answer would be missed.
    pub(crate) async fn announce_parts(
        &self,
        interface: &str,
        address: IpAddr,
        parts: &[AnnouncementPart],
    ) -> io::Result<()> {
        let Some((AnnouncementPart::Probe, before)) = parts.split_last() else {
            return self.send_parts(interface, address, parts).await;
        };
        let is_watched = lock(&self.shared.held.defence)
            .held()
            .get(&address)
            .is_some_and(|on| on.iter().any(|it| it == interface));
        if !is_watched {
            lock(&self.shared.postponed_probes).insert((address, interface.to_owned()));
        }
        self.send_parts(interface, address, if is_watched { parts } else { before }).await
    }

    /// As [`hold`](Self::hold), but a new address gets a probe only if its announcement has had to leave that out.
    pub(crate) fn hold_announced(&self, all: &[Placed]) -> io::Result<()> {
        let mut new: Vec<Placed> = self.shared.held.set(all).into_iter().cloned().collect();
        new.iter().try_for_each(|placed| self.listen(placed.address.is_ipv6()))?;
        let mut postponed = lock(&self.shared.postponed_probes);
        new.retain(|placed| postponed.remove(&(placed.address, placed.interface.clone())));
        self.probe_all(new);
        Ok(())
    }

    /// Asks the neighbours who has these addresses.
    pub(super) fn probe_all(&self, all: Vec<Placed>) {
        if all.is_empty() {
            return;
        }
        let net = self.clone();
        tokio::spawn(async move {
            for Placed { interface, address, .. } in all {
                net.probe(&interface, address).await;
            }
        });
    }

    pub(super) async fn probe(&self, interface: &str, address: IpAddr) {
        // A link that is down takes nothing, and has no neighbours to ask.
        let _ = self.send_parts(interface, address, &[AnnouncementPart::Probe]).await;
    }

    /// Fails if there was a request or a reply, and none has left.
    async fn send_parts(
        &self,
        interface: &str,
        address: IpAddr,
        parts: &[AnnouncementPart],
    ) -> io::Result<()> {
        let link = self.link(interface).await?;
        if link.loopback {
            return Ok(());
        }
        let mac = link.mac.ok_or(io::ErrorKind::Unsupported)?;
        let mut result: Option<io::Result<()>> = None;
        for part in parts {
            let frame = match (address, part) {
                (IpAddr::V4(address), AnnouncementPart::Request) => arp::frames(mac, address)[0].clone(),
                (IpAddr::V4(address), AnnouncementPart::Reply) => arp::frames(mac, address)[1].clone(),
                // A host that has the address without ever having said so answers this.
                (IpAddr::V4(address), AnnouncementPart::Probe) => arp::probe(mac, address),
                (IpAddr::V6(address), AnnouncementPart::Request) => {
                    ndp::advertisement(mac, address, ndp::is_router(interface))
                }
                (IpAddr::V6(address), AnnouncementPart::Probe) => ndp::probe(mac, address),
                _ => continue,
            };
            let sent = self.shared.packets.frames(link.index, &[frame]);
            if *part != AnnouncementPart::Probe && !matches!(result, Some(Ok(()))) {
                result = Some(sent);
            }
        }
        result.unwrap_or(Ok(()))
    }
}
