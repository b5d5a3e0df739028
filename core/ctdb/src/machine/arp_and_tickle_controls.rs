//! What others are told of the public addresses here: by ARP that they are here, and by lists of clients'
//! connections (tickles), which the next holder has to reset.

use alloc::string::{String, ToString as _};
use core::net::IpAddr;

use standin_base::host::Job;
use standin_base::time::{Duration, Instant};

use super::super::context::{Cx, Wake, cx};
use super::super::control_answers::Answer;
use super::super::jobs::Purpose;
use super::super::pending_requests::{Asker, Task};
use super::super::public_addresses::Entry;
use super::super::self_messages::Heard;
use super::super::types::Pnn;
use super::super::wire::{AddrInfo, Connection, ReplyData, RequestData, Text};
use super::{Daemon, Out};

/// How often SEND_GRATUITOUS_ARP announces, and how far apart.
const ARP_REQUESTS: u8 = 3;

const ARP_REQUESTS_APART: Duration = Duration::from_secs(1);

/// Such announcements under way at a time. (Our limit.)
const ARP_REQUESTS_MAX: usize = 1024;

/// In place of a prefix length, which ctdbd does not read: the request is a leader's, and counts only while the address is held.
const IF_HELD: u32 = u32::MAX;

/// An announcement that an operator asked for; whether the address is here, or ours, is not
/// asked, as in ctdbd.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct ArpRequest {
    at: Instant,
    left: u8,
    interface: String,
    address: IpAddr,
}

impl Daemon {
    /// A daemon that has stood still for so long that the others count it as dead may have lost its addresses to them.
    /// The end of a run that has waited for it says nothing about that: the next recovery does.
    pub(super) fn note_standstill(&mut self, now: Instant) {
        let tunables = &self.config.tunables;
        let intervals = tunables.keepalive_limit().saturating_sub(1).max(1);
        let patience = tunables.keepalive_interval().max(Duration::from_secs(1)).times(intervals.into());
        if self.timers.next().is_some_and(|next| now.since(next.at) > patience) {
            self.announced = self.state.generation;
        }
    }

    /// After a recovery: what was kept over it is announced again, if that fix is on.
    pub(super) fn announce_kept(&mut self, now: Instant, out: Out<'_>) {
        self.note_standstill(now);
        let generation = core::mem::replace(&mut self.announced, self.state.generation);
        let takes_part = !self.state.own_flags().is_inactive();
        if takes_part && self.config.fixes.announce_kept && generation != self.state.generation {
            let kernel = &self.kernel;
            self.addresses.announce_all_held(&mut cx!(self, now, out), |address| kernel.holds(address));
        }
    }

    /// A node has answered where it has an address that was served twice. It is asked to announce it on that interface:
    /// ctdbd needs the name.
    pub(super) fn request_announcement(&mut self, now: Instant, out: Out<'_>, holder: Pnn, heard: &Heard) {
        if let ReplyData::PublicIpInfo(info) = &heard.data
            && info.ip.pnn == holder
            && let Some(interface) = info.interfaces.get(info.active as usize)
        {
            let interfaces = Some(Text::from(interface.name.as_bytes()));
            let request = AddrInfo { address: info.ip.address, mask: IF_HELD, interfaces };
            self.ask(now, out, &[holder], &RequestData::SendGratuitousArp(request), Task::Unread);
        }
    }

    /// SEND_GRATUITOUS_ARP. For a leader the address is announced where it is, if it stays here. Leaders of earlier
    /// releases name no interface.
    pub(super) fn gratuitous_arp_asked(&mut self, now: Instant, out: Out<'_>, asked: &AddrInfo) {
        let names = asked.interfaces.as_ref().and_then(Text::as_str).unwrap_or_default();
        let (interface, address) =
            (names.split(',').next().unwrap_or_default().to_string(), asked.address.ip());
        let from_leader = interface.is_empty() || asked.mask == IF_HELD;
        if !from_leader || !self.config.fixes.announce_kept {
            self.send_requested_arp(now, out, ArpRequest { at: now, left: ARP_REQUESTS, interface, address });
        } else if self.kernel.holds(address) && !self.addresses.is_releasing(address) {
            self.addresses.announce_again(&mut cx!(self, now, out), address);
        }
    }

    /// An address leaves. The stock script asks for announcements after `updateip`: the rest would call clients back here.
    pub(super) fn cancel_requested_arp(&mut self, address: IpAddr) {
        if self.config.fixes.announce_kept && self.addresses.get(address).is_some_and(Entry::is_held) {
            self.arp_requests.retain(|request| request.address != address);
        }
    }

    /// Announces, and remembers when to do so again.
    fn send_requested_arp(&mut self, now: Instant, out: Out<'_>, arp_request: ArpRequest) {
        let ArpRequest { left, interface, address, .. } = arp_request;
        let purpose = Purpose::Announce(address, interface.clone());
        self.jobs.start(out, purpose, Job::Announce { interface: interface.clone(), address });
        if left > 1 && self.arp_requests.len() < ARP_REQUESTS_MAX {
            self.arp_requests.push_back(ArpRequest {
                at: now + ARP_REQUESTS_APART,
                left: left - 1,
                interface,
                address,
            });
        }
        if let Some(next) = self.arp_requests.front() {
            self.timers.set(Wake::ArpRequest, next.at);
        }
    }

    pub(super) fn arp_requests_due(&mut self, now: Instant, out: Out<'_>) {
        // All wait for as long, so the first to be due is the first.
        while let Some(arp_request) = self.arp_requests.pop_front_if(|arp_request| arp_request.at <= now) {
            self.send_requested_arp(now, out, arp_request);
        }
    }

    /// TCP_CLIENT: a client of an address that is held here, of which the other nodes are told.
    pub(super) fn tcp_client_asked(
        &mut self,
        now: Instant,
        out: Out<'_>,
        asker: Asker,
        connection: Connection,
    ) -> Answer {
        let held = self.is_held(&connection);
        if held {
            if let Asker::Client(link, _) = asker {
                self.clients.serves(link, connection);
            }
            self.addresses.add_tickle(connection, false);
            self.pass_on(now, out, &RequestData::TcpAdd(connection));
        }
        Answer::yes_or_no(held)
    }

    /// Whether a connection is to an address that is held here.
    fn is_held(&self, connection: &Connection) -> bool {
        let entry = self.addresses.get(connection.server.ip());
        entry.is_some_and(Entry::is_held)
    }

    /// A client is gone that was connected to by others: addresses still here forget those
    /// connections, of the others their new holder will hear.
    pub(super) fn forget_connections(&mut self, connections: impl IntoIterator<Item = Connection>) {
        for connection in connections {
            if self.is_held(&connection) {
                self.addresses.remove_tickle(&connection);
            }
        }
    }

    /// Every `TickleUpdateInterval`: what changed of our addresses' connections.
    pub(super) fn tickles_due(&mut self, now: Instant, out: Out<'_>) {
        let every = self.config.tunables.tickle_update_interval().max(Duration::from_secs(1));
        self.timers.set(Wake::Tickles, now + every);
        for list in self.addresses.take_changed() {
            self.pass_on(now, out, &RequestData::SetTcpTickleList(list));
        }
    }

    /// A node has started up: it shall know the connections of all our addresses.
    pub(super) fn tell_all_tickles(&mut self, now: Instant, out: Out<'_>) {
        for list in self.addresses.held_tickles() {
            self.pass_on(now, out, &RequestData::SetTcpTickleList(list));
        }
    }
}
