//! The demo's client. It knows nothing of the daemons, and reports only what arrives on its link.
//!
//! Each round has two pings. One follows the kernel's ARP cache like any client's traffic, and measures downtime. The
//! other goes to all hosts in one broadcast frame, so that a second holder of the address answers too.

use std::io::{self, Read as _};
use std::net::SocketAddr;
use std::os::fd::AsRawFd as _;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};
use std::{fmt, thread};

use nix::ifaddrs::getifaddrs;
use nix::sys::socket::bind;
use socket2::{Domain, Protocol, SockAddr, Socket, Type};

use super::hosts::{NAMES, VIRTUAL_IP};
use crate::net::checksum::checksum;

pub(super) const INTERVAL: Duration = Duration::from_millis(5);
/// After this many rounds a ping counts as lost.
const TIMEOUT_ROUNDS: u32 = 20;
/// The client's interface and addresses in `hosts.sh`.
const INTERFACE: &str = "clients";
const MAC: [u8; 6] = [2, 0, 0, 0, 0, 0xfe];
const ADDRESS: [u8; 4] = [192, 0, 2, 254];
const ETHER_TYPE_IPV4: [u8; 2] = [8, 0];

/// A change in who answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The downtime is the time between two answers, or zero if no ping was lost.
    Answers {
        host: &'static str,
        downtime: Duration,
    },
    NoAnswer,
    SplitBrain(&'static str, &'static str),
}

impl fmt::Display for Event {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Answers { host, downtime } if downtime.is_zero() => write!(out, "{host} answers"),
            Self::Answers { host, downtime } => {
                write!(out, "{host} answers after {:.2} s", downtime.as_secs_f64())
            }
            Self::NoAnswer => write!(out, "no answer"),
            Self::SplitBrain(one, other) => write!(out, "SPLIT BRAIN: {one} and {other} answer at once"),
        }
    }
}

/// Pings the virtual IP until the process ends.
pub(super) fn start() -> io::Result<Receiver<(Instant, Event)>> {
    let routed = Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::ICMPV4))?;
    let ipv4 = Protocol::from(i32::from(u16::from_ne_bytes(ETHER_TYPE_IPV4)));
    let mut link = Socket::new(Domain::PACKET, Type::RAW, Some(ipv4))?;
    let mut own = getifaddrs()?.filter(|one| one.interface_name == INTERFACE);
    let own = own.find_map(|one| one.address?.as_link_addr().copied()).ok_or(io::ErrorKind::NotFound)?;
    bind(link.as_raw_fd(), &own)?;
    routed.set_nonblocking(true)?;
    link.set_nonblocking(true)?;
    let (sender, events) = channel();
    thread::Builder::new().spawn(move || {
        let target = SockAddr::from(SocketAddr::from((VIRTUAL_IP, 0)));
        let (mut replies, mut frame) = (Replies::default(), [0; 64]);
        for round in 0..u32::MAX {
            // A ping that cannot be sent is a lost one.
            let _ = routed.send_to(&echo_request(round, false), &target);
            let _ = link.send(&broadcast_frame(round));
            let (now, mut seen) = (Instant::now(), Vec::new());
            while let Ok(length) = link.read(&mut frame) {
                let reply =
                    Reply::parse(&frame[..length]).filter(|it| round.wrapping_sub(it.round) < TIMEOUT_ROUNDS);
                seen.extend(reply.and_then(|reply| replies.record(reply, now)));
            }
            for event in seen.into_iter().chain(replies.timeout(round)) {
                let _ = sender.send((now, event));
            }
            thread::sleep(INTERVAL);
        }
    })?;
    Ok(events)
}

#[derive(Default)]
struct Replies {
    last: Option<(Reply, Instant)>,
    last_broadcast: Option<Reply>,
    last_split_round: Option<u32>,
    is_down: bool,
}

impl Replies {
    fn record(&mut self, reply: Reply, now: Instant) -> Option<Event> {
        let Reply { host, round, is_broadcast } = reply;
        if is_broadcast {
            let other =
                self.last_broadcast.replace(reply).filter(|it| it.round == round && it.host != host)?;
            let is_new = self.last_split_round.replace(round).is_none_or(|last| round.abs_diff(last) > 1);
            return is_new.then_some(Event::SplitBrain(host.min(other.host), host.max(other.host)));
        }
        if self.last.is_some_and(|(last, _)| round <= last.round) {
            return None;
        }
        let (before, was_down) = (self.last.replace((reply, now)), std::mem::take(&mut self.is_down));
        let gap = before.filter(|(last, _)| was_down || round - last.round > 1).map(|(_, at)| now - at);
        let downtime = gap.unwrap_or_default();
        let has_changed = !downtime.is_zero() || before.is_none_or(|(last, _)| last.host != host);
        has_changed.then_some(Event::Answers { host, downtime })
    }

    fn timeout(&mut self, round: u32) -> Option<Event> {
        let is_late = round - self.last?.0.round >= TIMEOUT_ROUNDS;
        (is_late && !std::mem::replace(&mut self.is_down, true)).then_some(Event::NoAnswer)
    }
}

#[derive(Clone, Copy)]
struct Reply {
    host: &'static str,
    round: u32,
    is_broadcast: bool,
}

impl Reply {
    /// Reads an Ethernet frame with the reply to an [`echo_request`].
    fn parse(frame: &[u8]) -> Option<Self> {
        let (ethernet, packet) = frame.split_first_chunk::<14>()?;
        let (ip, icmp) = packet.split_first_chunk::<20>()?;
        let &[0, 0, _, _, a, b, c, d, is_broadcast, 0] = icmp else { return None };
        let host = *NAMES.get(usize::from(ethernet[11]).checked_sub(1)?)?;
        let reply = Self { host, round: u32::from_be_bytes([a, b, c, d]), is_broadcast: is_broadcast == 1 };
        (ip[9] == 1 && ip[12..16] == VIRTUAL_IP.octets()).then_some(reply)
    }
}

/// The round takes the place of the identifier and the sequence number.
fn echo_request(round: u32, is_broadcast: bool) -> Vec<u8> {
    with_checksum([&[8, 0, 0, 0][..], &round.to_be_bytes(), &[is_broadcast.into(), 0]].concat(), 2)
}

fn broadcast_frame(round: u32) -> Vec<u8> {
    // IPv4, 30 bytes, a TTL of 64, ICMP.
    let ip = [[0x45, 0, 0, 30], [0; 4], [64, 1, 0, 0], ADDRESS, VIRTUAL_IP.octets()].concat();
    [&[0xff; 6][..], &MAC, &ETHER_TYPE_IPV4, &with_checksum(ip, 10), &echo_request(round, true)].concat()
}

fn with_checksum(mut bytes: Vec<u8>, at: usize) -> Vec<u8> {
    let sum = checksum(&[&bytes]);
    bytes[at..at + 2].copy_from_slice(&sum.to_be_bytes());
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lost_pings_count_as_downtime() {
        let (mut replies, start) = (Replies::default(), Instant::now());
        let mut reply = |host, round, ms| {
            replies.record(Reply { host, round, is_broadcast: false }, start + Duration::from_millis(ms))
        };
        assert_eq!(reply("a", 7, 0), Some(Event::Answers { host: "a", downtime: Duration::ZERO }));
        assert_eq!(reply("a", 8, 900), None, "the client itself has stalled");
        assert_eq!(
            reply("b", 90, 1_400),
            Some(Event::Answers { host: "b", downtime: Duration::from_millis(500) })
        );
    }
}
