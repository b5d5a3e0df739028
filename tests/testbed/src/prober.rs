//! Finds short duplicates of IPv4 and IPv6 addresses that move often, also on a busy machine.
//!
//! Two replies to one request may be a clean move, so a duplicate needs the same two hosts to reply to three requests in
//! a row. Successive requests come from different hardware addresses, which tells late replies apart.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};
use std::os::fd::{AsRawFd as _, RawFd};
use std::sync::atomic::Ordering;
use std::thread::sleep;
use std::time::Duration;

use nix::sys::socket::{MsgFlags, recv, send, setsockopt, sockopt};

use crate::background::Background;
use crate::observer::{open, question};
use crate::{Error, Result, Testbed, netns};

const EVERY: Duration = Duration::from_millis(50);
const CONFIRM_AFTER: Duration = Duration::from_millis(2);
const IN_A_ROW: u32 = 3;

/// Each takes an entry of every node's neighbour table, whose size all namespaces share.
const SENDERS: u8 = 8;

/// Asks for addresses on the public network until it is dropped.
#[derive(Debug)]
pub struct Prober {
    _thread: Background,
}

/// The replies to the latest request for one address.
#[derive(Clone, Debug, Default)]
pub struct Replies {
    hosts: BTreeSet<usize>,
    doubles: u32,
}

impl Replies {
    /// The numbers of the nodes that replied. Any other device is [`Prober::STRANGER`].
    pub fn hosts(&self) -> &BTreeSet<usize> {
        &self.hosts
    }

    /// Whether two hosts had the address at the same time.
    pub fn is_duplicate(&self) -> bool {
        self.doubles >= IN_A_ROW
    }

    fn update(&mut self, hosts: BTreeSet<usize>) {
        let again = hosts.intersection(&self.hosts).count() > 1;
        self.doubles = if again { self.doubles + 1 } else { u32::from(hosts.len() > 1) };
        self.hosts = hosts;
    }
}

impl Prober {
    /// The number of a device that is no node.
    pub const STRANGER: usize = 99;

    /// Calls `report` after each request, with the index of its address, on a real-time thread.
    ///
    /// # Errors
    ///
    /// The observer's namespace cannot be entered, or its packet socket does not open.
    pub fn start(
        bed: &Testbed,
        addresses: Vec<IpAddr>,
        mut report: impl FnMut(usize, &Replies) + Send + 'static,
    ) -> Result<Self> {
        let cannot = |why| Error::new(format!("the prober's packet socket: {why}"));
        let (socket, _) = netns::inside(&bed.space("observer"), open)?.map_err(cannot)?;
        setsockopt(&socket, sockopt::RcvBufForce, &(4 << 20)).map_err(cannot)?;
        let thread = Background::realtime_if(true).with(move |stop| {
            let mut all = vec![Replies::default(); addresses.len()];
            for sender in (0..SENDERS).cycle().take_while(|_| !stop.load(Ordering::Relaxed)) {
                let heard = ask(socket.as_raw_fd(), [2, 0x77, 0, 0, 3, sender], &addresses, &all);
                for (index, replies) in all.iter_mut().enumerate() {
                    let about = heard.iter().filter(|(address, _)| *address == addresses[index]);
                    replies.update(about.map(|(_, host)| *host).collect());
                    report(index, replies);
                }
            }
        });
        Ok(Self { _thread: thread })
    }
}

/// Returns early if two replies need to be confirmed.
fn ask(socket: RawFd, mac: [u8; 6], addresses: &[IpAddr], before: &[Replies]) -> BTreeSet<(IpAddr, usize)> {
    for &address in addresses {
        let frame = match address {
            IpAddr::V4(address) => question(mac, address),
            IpAddr::V6(address) => solicitation(mac, address),
        };
        // A lost request shows as an address without a holder.
        let _ = send(socket, &frame, MsgFlags::empty());
    }
    let (mut heard, mut frame) = (BTreeSet::new(), [0; 128]);
    for pause in [CONFIRM_AFTER, EVERY - CONFIRM_AFTER] {
        sleep(pause);
        while let Ok(length) = recv(socket, &mut frame, MsgFlags::MSG_DONTWAIT) {
            heard.extend(reply(&frame[..length], mac));
        }
        let is_new_double = |(address, before): (&IpAddr, &Replies)| {
            !before.is_duplicate() && heard.iter().filter(|(one, _)| one == address).count() > 1
        };
        if addresses.iter().zip(before).any(is_new_double) {
            break;
        }
    }
    heard
}

fn solicitation(mac: [u8; 6], target: Ipv6Addr) -> Vec<u8> {
    let (source, target) =
        (Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0xc, mac[5].into()).octets(), target.octets());
    let mut group = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 1, 0xff00, 0).octets();
    group[13..].copy_from_slice(&target[13..]);
    let (length, icmp) = (32, 58);
    let mut packet = [&source[..], &group, &[135, 0, 0, 0, 0, 0, 0, 0], &target, &[1, 1], &mac].concat();
    let sum: u32 = packet.as_chunks().0.iter().map(|word| u32::from(u16::from_be_bytes(*word))).sum();
    let checksum = 0xffff - (sum + u32::from(length + icmp)) % 0xffff;
    packet[34..36].copy_from_slice(&checksum.to_be_bytes()[2..]);
    [&[0x33, 0x33][..], &group[12..], &mac, &[0x86, 0xdd, 0x60, 0, 0, 0, 0, length, icmp, 255], &packet]
        .concat()
}

/// The address and the sender of an ARP reply or a neighbour advertisement to `mac`.
fn reply(frame: &[u8], mac: [u8; 6]) -> Option<(IpAddr, usize)> {
    let address = match frame.get(12..14)? {
        [0x08, 0x06] if frame.get(21) == Some(&2) => IpAddr::from(*frame.get(28..)?.first_chunk::<4>()?),
        [0x86, 0xdd] if frame.get(54) == Some(&136) => IpAddr::from(*frame.get(62..)?.first_chunk::<16>()?),
        _ => return None,
    };
    let host = if let [2, 0x77, _, _, 1, node] = frame[6..12] { node.into() } else { Prober::STRANGER };
    (frame[..6] == mac).then_some((address, host))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quick_moves_are_no_duplicate() {
        let mut replies = Replies::default();
        for hosts in [&[0, 1][..], &[1, 2], &[0, 2], &[0], &[0, 1], &[0, 1]] {
            replies.update(hosts.iter().copied().collect());
            assert!(!replies.is_duplicate());
        }
        replies.update([0, 1].into());
        assert!(replies.is_duplicate());
    }

    #[test]
    fn a_reply_to_an_earlier_request_is_ignored() {
        let mut frame = question([2, 0x77, 0, 9, 1, 4], [0; 4].into());
        frame[..6].fill(2);
        frame[21] = 2;
        assert_eq!(reply(&frame, [2; 6]), Some(([0_u8; 4].into(), 4)));
        assert_eq!(reply(&frame, [2, 2, 2, 2, 2, 3]), None);
    }
}
