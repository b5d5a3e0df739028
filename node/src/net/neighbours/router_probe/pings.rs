//! Sends pings with a hop limit of 1, and receives the error messages that they cause.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc::{self, BPF_ABS, BPF_B, BPF_JEQ, BPF_JMP, BPF_LD, BPF_RET};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{LinkAddr, recvfrom};
use socket2::{Domain, Protocol, SockFilter, Socket, Type};

use crate::net::checksum::checksum;
use crate::net::neighbours::ndp::ICMPV6;

const ICMP: u8 = 1;
/// The length of an echo request without data, and of the header of an error message.
const ICMP_HEADER: u8 = 8;
/// More than one test sends.
const PINGS_MAX: u16 = 2_048;

/// What differs between IPv4 and IPv6. Offsets are in the IP header.
#[derive(Debug)]
struct Family {
    ether_type: i32,
    header_length: usize,
    protocol_offset: usize,
    protocol: u8,
    /// The destination follows the source, and ends the header.
    source_offset: usize,
    /// "Time exceeded", and "destination unreachable" from a router that looks for a route first.
    error_types: [u8; 2],
}

const IPV4: Family = Family {
    ether_type: libc::ETH_P_IP,
    header_length: 20,
    protocol_offset: 9,
    protocol: ICMP,
    source_offset: 12,
    error_types: [11, 3],
};
const IPV6: Family = Family {
    ether_type: libc::ETH_P_IPV6,
    header_length: 40,
    protocol_offset: 6,
    protocol: ICMPV6,
    source_offset: 8,
    error_types: [3, 1],
};

/// A ping to send.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ping<'a> {
    pub(super) source: IpAddr,
    pub(super) destination: IpAddr,
    /// The ping takes the route of this address. So a control reaches the same router in spite of policy rules.
    pub(super) routed_as: IpAddr,
    pub(super) vrf: Option<&'a str>,
}

/// What has become of a ping. Of several pings, the greatest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fate {
    NotSent,
    Unanswered,
    /// The answer was addressed to another address than the ping's source.
    Translated,
    Answered,
}

/// The pings of one test.
#[derive(Debug)]
pub(super) struct Pinger {
    /// Packet sockets receive ahead of this host's firewall, which may drop ICMP.
    listeners: Vec<(Socket, &'static Family)>,
    /// An error from one of these is this host's own, and no answer.
    local: BTreeSet<IpAddr>,
    /// The identifier of all pings, and the sequence number of the first.
    first_sequence: u16,
    sent: Vec<Sent>,
}

#[derive(Debug)]
struct Sent {
    source: IpAddr,
    destination: IpAddr,
    fate: Fate,
}

/// An error message about a ping. It is not recognised by the ping's identifier, which NAT may change.
#[derive(Debug)]
struct Answer {
    sender: IpAddr,
    receiver: IpAddr,
    /// The ping's destination.
    destination: IpAddr,
    sequence: u16,
}

impl Pinger {
    /// Listens for the families of these sources.
    pub(super) fn open(sources: &[IpAddr], local: BTreeSet<IpAddr>) -> io::Result<Self> {
        // Processes that start at about the same time get ranges of numbers that do not overlap.
        let first_sequence = (std::process::id() as u16).wrapping_mul(PINGS_MAX + 1);
        let mut listeners = Vec::new();
        for is_ipv6 in BTreeSet::from_iter(sources.iter().map(IpAddr::is_ipv6)) {
            let family = if is_ipv6 { &IPV6 } else { &IPV4 };
            let protocol = Protocol::from(i32::from((family.ether_type as u16).to_be()));
            let socket = Socket::new(Domain::PACKET, Type::DGRAM.nonblocking(), Some(protocol))?;
            socket.attach_filter(&family.filter())?;
            listeners.push((socket, family));
        }
        Ok(Self { listeners, local, first_sequence, sent: Vec::new() })
    }

    /// Sends a ping, and returns its number.
    pub(super) fn send(&mut self, ping: Ping<'_>) -> io::Result<usize> {
        let number = self.sent.len();
        let sequence = self.first_sequence.wrapping_add(number as u16);
        let to = SocketAddr::new(ping.destination, 0);
        // With this protocol the packet brings its header, and the socket's address only selects the route.
        let protocol = Protocol::from(libc::IPPROTO_RAW);
        let socket = Socket::new(Domain::for_address(to), Type::RAW.nonblocking(), Some(protocol))?;
        if let Some(vrf) = ping.vrf {
            socket.bind_device(Some(vrf.as_bytes()))?;
        }
        let packet = echo_request(ping.source, ping.destination, self.first_sequence, sequence);
        // A firewall's refusal, or an address that has just gone, concerns only this ping.
        let sent = socket
            .bind(&SocketAddr::new(ping.routed_as, 0).into())
            .and_then(|()| socket.send_to(&packet, &to.into()));
        let fate = if sent.is_ok() { Fate::Unanswered } else { Fate::NotSent };
        self.sent.push(Sent { source: ping.source, destination: ping.destination, fate });
        Ok(number)
    }

    /// What has become of a ping so far.
    pub(super) fn fate(&self, number: usize) -> Fate {
        self.sent[number].fate
    }

    /// Receives answers for this long, or until the caller `has_enough`.
    pub(super) fn listen(&mut self, span: Duration, has_enough: impl Fn(&Self) -> bool) -> io::Result<()> {
        let end = Instant::now() + span;
        while let Some(left) = end.checked_duration_since(Instant::now())
            && !has_enough(self)
        {
            let sockets =
                self.listeners.iter().map(|(socket, _)| PollFd::new(socket.as_fd(), PollFlags::POLLIN));
            // Rounded up, because a timeout of zero would spin.
            let timeout = PollTimeout::try_from(left + Duration::from_millis(1)).unwrap_or(PollTimeout::MAX);
            let polled = poll(&mut Vec::from_iter(sockets), timeout);
            match polled {
                Ok(_) | Err(Errno::EINTR) => self.receive(),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Reads what has arrived. The amount is limited, so that a flood cannot prolong the test.
    fn receive(&mut self) {
        let mut packet = [0; 128];
        for (socket, family) in &self.listeners {
            for _ in 0..=self.sent.len() {
                let Ok((length, Some(link))) = recvfrom::<LinkAddr>(socket.as_raw_fd(), &mut packet) else {
                    break;
                };
                // A switch floods frames for a MAC address that it does not know, such as a dead holder's.
                if link.pkttype() == libc::PACKET_HOST
                    && let Some(answer) = family.read_answer(&packet[..length])
                    && !self.local.contains(&answer.sender)
                    && let Some(sent) =
                        self.sent.get_mut(usize::from(answer.sequence.wrapping_sub(self.first_sequence)))
                    && sent.destination == answer.destination
                {
                    let fate = if answer.receiver == sent.source { Fate::Answered } else { Fate::Translated };
                    sent.fate = sent.fate.max(fate);
                }
            }
        }
    }
}

impl Family {
    /// Where an error message quotes our ping. Neither has IP options.
    const fn quote_offset(&self) -> usize {
        self.header_length + ICMP_HEADER as usize
    }

    /// Passes ICMP that quotes ICMP. On a busy host, other traffic would crowd out the answers.
    fn filter(&self) -> [SockFilter; 6] {
        let load = |at: usize| SockFilter::new((BPF_LD | BPF_B | BPF_ABS) as u16, 0, 0, at as u32);
        let skip_unless_icmp =
            |count: u8| SockFilter::new((BPF_JMP | BPF_JEQ) as u16, 0, count, self.protocol.into());
        let keep = |bytes: u32| SockFilter::new(BPF_RET as u16, 0, 0, bytes);
        [
            load(self.protocol_offset),
            skip_unless_icmp(3),
            load(self.quote_offset() + self.protocol_offset),
            skip_unless_icmp(1),
            keep(u32::MAX),
            keep(0),
        ]
    }

    fn read_answer(&self, packet: &[u8]) -> Option<Answer> {
        let quote = packet.get(self.quote_offset()..)?;
        let ([sender, receiver], [_, destination]) = (self.ends(packet)?, self.ends(quote)?);
        let &[.., high, low] = quote.get(self.header_length..self.quote_offset())? else { return None };
        let is_error = packet[self.protocol_offset] == self.protocol
            && self.error_types.contains(&packet[self.header_length]);
        is_error.then_some(Answer {
            sender,
            receiver,
            destination,
            sequence: u16::from_be_bytes([high, low]),
        })
    }

    /// The source and the destination of an IP packet.
    fn ends(&self, packet: &[u8]) -> Option<[IpAddr; 2]> {
        let both = packet.get(self.source_offset..self.header_length)?;
        let (source, destination) = both.split_at(both.len() / 2);
        Some([address(source)?, address(destination)?])
    }
}

fn address(octets: &[u8]) -> Option<IpAddr> {
    <[u8; 16]>::try_from(octets)
        .map(IpAddr::from)
        .or_else(|_| <[u8; 4]>::try_from(octets).map(IpAddr::from))
        .ok()
}

fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().into(),
        IpAddr::V6(address) => address.octets().into(),
    }
}

/// The whole IP packet, with a hop limit of 1. The kernel fills in an IPv4 header's checksum.
fn echo_request(source: IpAddr, destination: IpAddr, identifier: u16, sequence: u16) -> Vec<u8> {
    let ends = [octets(source), octets(destination)].concat();
    let (header, kind, pseudo_header) = if source.is_ipv4() {
        (vec![0x45, 0, 0, 20 + ICMP_HEADER, 0, 0, 0, 0, 1, ICMP, 0, 0], 8, Vec::new())
    } else {
        (
            vec![0x60, 0, 0, 0, 0, ICMP_HEADER, ICMPV6, 1],
            128,
            [&ends[..], &[0, ICMP_HEADER, 0, ICMPV6]].concat(),
        )
    };
    let mut echo = [[kind, 0], [0, 0], identifier.to_be_bytes(), sequence.to_be_bytes()];
    echo[1] = checksum(&[&pseudo_header, echo.as_flattened()]).to_be_bytes();
    [&header[..], &ends[..], echo.as_flattened()].concat()
}
