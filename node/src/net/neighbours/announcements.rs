//! Sends the packets that tell neighbours where an address is, and ask whether it is elsewhere too.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;

use standin_cluster::AnnouncementPart;
use standin_core::host::Placed;

use super::{arp, ndp};
use crate::net::netlink::Link;
use crate::net::{Net, PostponedProbe};
use crate::os::mutex::lock;

/// All packets of an announcement.
const WHOLE: &[AnnouncementPart] =
    &[AnnouncementPart::Request, AnnouncementPart::Reply, AnnouncementPart::Probe];
/// So many announcements are sent before heartbeats get their turn.
const WITHOUT_YIELD: usize = 64;

/// The announcement of an address, or one packet of it.
pub(crate) struct Announcement {
    pub(crate) interface: String,
    pub(crate) address: IpAddr,
    pub(crate) part: Option<AnnouncementPart>,
}

impl Net {
    /// Tells the neighbours once that an address lives here, and asks whether it lives elsewhere, too: an ARP request, a
    /// reply and a probe, or a neighbour advertisement and a probe. On loopback there are no neighbours.
    ///
    /// # Errors
    /// If it cannot be sent: no such interface, not Ethernet, no privilege, link down. `ENOBUFS` if a filter or a full
    /// queue of this host has dropped all of it but the probe.
    pub async fn announce(&self, interface: &str, address: IpAddr) -> io::Result<()> {
        self.send_on(&self.link(interface).await?, address, WHOLE)
    }

    /// Sends the announcements that are still wanted at their turn, and tells the result of each. Each interface is looked up once.
    pub(crate) async fn announce_all<T: Copy>(
        &self,
        all: Vec<(T, Announcement)>,
        is_wanted: impl Fn(T, &Announcement) -> bool,
        sent: impl Fn(T, &Announcement, io::Result<()>),
    ) {
        let mut links = BTreeMap::new();
        for (count, (tag, one)) in (1..).zip(all) {
            if !links.contains_key(&one.interface) {
                links.insert(one.interface.clone(), self.link(&one.interface).await);
            }
            if !is_wanted(tag, &one) {
                continue;
            }
            let link = links[&one.interface].as_ref().map_err(|errno| io::Error::from(*errno));
            let parts = self.parts_to_send(&one);
            sent(tag, &one, link.and_then(|link| self.send_on(link, one.address, parts)));
            if count % WITHOUT_YIELD == 0 {
                tokio::task::yield_now().await;
            }
        }
    }

    /// The probe waits for [`hold_announced`](Self::hold_announced), or its answer would be missed.
    fn parts_to_send<'a>(&self, one: &'a Announcement) -> &'a [AnnouncementPart] {
        let parts = one.part.as_ref().map_or(WHOLE, std::slice::from_ref);
        let Some((AnnouncementPart::Probe, before)) = parts.split_last() else { return parts };
        let is_watched = lock(&self.shared.held.defence)
            .held()
            .get(&one.address)
            .is_some_and(|on| on.contains(&one.interface));
        if is_watched {
            return parts;
        }
        lock(&self.shared.postponed_probes)
            .insert(PostponedProbe { address: one.address, interface: one.interface.clone() });
        before
    }

    /// As [`hold`](Self::hold), but a new address gets a probe only if its announcement has had to leave that out.
    pub(crate) fn hold_announced(&self, all: &[Placed]) -> io::Result<()> {
        let mut new = self.watch(all)?;
        let mut postponed = lock(&self.shared.postponed_probes);
        new.retain(|placed| {
            postponed.remove(&PostponedProbe { address: placed.address, interface: placed.interface.clone() })
        });
        self.probe_all(new);
        Ok(())
    }

    /// Asks the neighbours who has these addresses.
    pub(in crate::net) fn probe_all(&self, all: Vec<Placed>) {
        if all.is_empty() {
            return;
        }
        let net = self.clone();
        tokio::spawn(async move {
            for some in
                all.chunk_by(|a, b| a.interface == b.interface).flat_map(|on| on.chunks(WITHOUT_YIELD))
            {
                net.probe_on(&some[0].interface, some.iter().map(|placed| placed.address).collect()).await;
                tokio::task::yield_now().await;
            }
        });
    }

    pub(in crate::net) async fn probe(&self, interface: &str, address: IpAddr) {
        self.probe_on(interface, vec![address]).await;
    }

    /// Finds out whether the network itself answers for an address. Its reply arrives before those to later packets.
    pub(in crate::net) async fn ask_nobody(&self, interface: &str, address: IpAddr) {
        let is_balanced = lock(&self.shared.balanced).contains(&address);
        if is_balanced
            && let IpAddr::V4(address) = address
            && let Ok(link) = self.link(interface).await
            && !link.loopback
            && let Some(mac) = link.mac
        {
            let _ = self.shared.packets.frames(link.index, &[arp::request_to_nobody(mac, address)]);
        }
    }

    async fn probe_on(&self, interface: &str, addresses: Vec<IpAddr>) {
        let Ok(link) = self.link(interface).await else { return };
        for address in addresses {
            // A link that is down takes nothing, and has no neighbours to ask.
            let _ = self.send_on(&link, address, &[AnnouncementPart::Probe]);
        }
    }

    /// Fails if there was a request or a reply, and none has left.
    fn send_on(&self, link: &Link, address: IpAddr, parts: &[AnnouncementPart]) -> io::Result<()> {
        if link.loopback {
            return Ok(());
        }
        let mac = link.mac.ok_or(io::ErrorKind::Unsupported)?;
        let mut result: Option<io::Result<()>> = None;
        for part in parts {
            let frame = match (address, part) {
                (IpAddr::V4(address), AnnouncementPart::Request) => arp::request(mac, address, address),
                (IpAddr::V4(address), AnnouncementPart::Reply) => arp::gratuitous_reply(mac, address),
                // A host that has the address without ever having said so answers this.
                (IpAddr::V4(address), AnnouncementPart::Probe) => arp::probe(mac, address),
                (IpAddr::V6(address), AnnouncementPart::Request) => {
                    ndp::advertisement(mac, address, ndp::is_router(&link.name))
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
