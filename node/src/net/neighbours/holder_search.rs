//! Asks the neighbours who has some addresses that this host does not hold.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::os::fd::AsRawFd as _;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::socket::{LinkAddr, recvfrom};
use socket2::Socket;
use standin_base::defence::AZURE_NETWORK;
use standin_core::address_options::is_link_local;
use standin_core::host::Placed;

use super::duplicate_address::{Claim, OtherHolder, PROBE_TIMEOUT, arp_socket, claim, ndp_socket, shown};
use super::{arp, ndp};
use crate::net::Net;
use crate::net::kernel_state::KernelState;
use crate::net::netlink::Link;
use crate::net::raw_sockets::RawSockets;
use crate::os::mutex::lock;
use crate::os::thread_pool::spawn_blocking;

/// How often each address is asked for: a probe or its answer may be lost.
const ROUNDS: usize = 3;
/// The same for a proxy, which may answer 0.8 s late: the answers to the first two rounds arrive in time.
const PROXY_ROUNDS: usize = 4;
/// So many probes are sent, or packets read, between two pauses.
const BATCH: usize = 64;
const PAUSE: Duration = Duration::from_millis(2);

/// The questions of one search, and its answers so far.
#[derive(Debug, Default)]
pub(in crate::net) struct Search {
    /// Each address with the index of an interface, and that interface's hardware address.
    probes: BTreeMap<(IpAddr, u32), [u8; 6]>,
    own_macs: BTreeSet<[u8; 6]>,
    holders: BTreeMap<IpAddr, BTreeSet<[u8; 6]>>,
    /// The hardware addresses with which the network itself has answered.
    network_macs: BTreeSet<[u8; 6]>,
    /// Who has replied, by the interface on which it was asked.
    replies: BTreeMap<u32, [u8; 6]>,
    /// Every claim to an address that was asked for.
    claims: Vec<Claim>,
    sender: RawSockets,
}

/// An Ethernet frame, and the index of the interface that is to send it.
pub(super) struct Frame {
    pub(super) index: u32,
    pub(super) bytes: Vec<u8>,
}

impl Net {
    /// Who else answers for these addresses, within about a second. An interface without Ethernet has no neighbours to ask.
    /// An answer of a cloud's network counts, because it may stand for a host.
    ///
    /// # Errors
    /// If no interface has Ethernet, the probes cannot be sent, or answers cannot be received.
    pub(crate) async fn find_holders(&self, places: &[Placed]) -> io::Result<Vec<OtherHolder>> {
        let search = self.prepare_search(places).await?;
        // Closing a packet socket blocks for longer than heartbeats may wait.
        spawn_blocking(|| search.find_all()).await?
    }

    /// As [`find_holders`](Self::find_holders), but without the answers that the network gives itself.
    pub(crate) async fn find_other_hosts(&self, places: &[Placed]) -> io::Result<Vec<OtherHolder>> {
        let search = self.prepare_search(places).await?;
        let balanced = lock(&self.shared.balanced).clone();
        spawn_blocking(move || search.find_hosts(&balanced)).await?
    }

    async fn prepare_search(&self, places: &[Placed]) -> io::Result<Search> {
        let prepare = |state: &KernelState| {
            let mut search = Search::new(state);
            for place in places {
                state.link(&place.interface).into_iter().for_each(|link| search.add(place.address, link));
            }
            search
        };
        let search = self.look_up(prepare).await?;
        if search.probes.is_empty() && !places.is_empty() {
            return Err(io::Error::other(
                "no interface has Ethernet. Make sure that the other hosts are off, and use `--no-probe`",
            ));
        }
        Ok(search)
    }
}

impl Search {
    pub(in crate::net) fn new(state: &KernelState) -> Self {
        Self { own_macs: state.links.values().filter_map(|link| link.mac).collect(), ..Self::default() }
    }

    /// Adds a question, if the interface has Ethernet.
    pub(in crate::net) fn add(&mut self, address: IpAddr, link: &Link) {
        self.probes.extend(link.mac.map(|mac| ((address, link.index), mac)));
    }

    fn find_all(mut self) -> io::Result<Vec<OtherHolder>> {
        let sockets = self.open()?;
        self.run(&sockets)?;
        Ok(self.into_holders())
    }

    fn find_hosts(mut self, balanced: &BTreeSet<IpAddr>) -> io::Result<Vec<OtherHolder>> {
        let sockets = self.open()?;
        self.run(&sockets)?;

        if self.holders.keys().any(|address| balanced.contains(address)) {
            for (&(address, index), &mac) in &self.probes {
                if let IpAddr::V4(asked) = address
                    && self.holders.contains_key(&address)
                    && balanced.contains(&address)
                {
                    let _ = self.sender.frames(index, &[arp::request_to_nobody(mac, asked)]);
                }
            }
            self.listen(&sockets, PROBE_TIMEOUT);
        }

        for macs in self.holders.values_mut() {
            macs.retain(|mac| *mac != AZURE_NETWORK && !self.network_macs.contains(mac));
        }
        Ok(self.into_holders())
    }

    /// Asks the questions with these frames instead of probes, several times. Returns all answers, late ones too.
    pub(super) fn exchange(mut self, frames: &[Frame]) -> io::Result<Vec<Claim>> {
        if frames.is_empty() {
            return Ok(Vec::new());
        }

        let sockets = self.open()?;
        for _ in 0..PROXY_ROUNDS {
            for batch in frames.chunks(BATCH) {
                for frame in batch {
                    // A link that is down has no neighbours to ask.
                    let _ = self.sender.frames(frame.index, std::slice::from_ref(&frame.bytes));
                }
                self.listen(&sockets, PAUSE);
            }
            self.listen(&sockets, PROBE_TIMEOUT);
        }
        Ok(self.claims)
    }

    fn run(&mut self, sockets: &[Socket]) -> io::Result<()> {
        for _ in 0..ROUNDS {
            self.round(sockets, PROBE_TIMEOUT)?;
            if !self.holders.is_empty() {
                break;
            }
        }
        Ok(())
    }

    /// One for each address that has any.
    fn into_holders(self) -> Vec<OtherHolder> {
        self.holders
            .into_iter()
            .filter_map(|(address, macs)| Some(OtherHolder { address, mac: shown(*macs.first()?) }))
            .collect()
    }

    /// The sockets for the answers.
    pub(in crate::net) fn open(&self) -> io::Result<Vec<Socket>> {
        let families: BTreeSet<bool> = self.probes.keys().map(|(address, _)| address.is_ipv6()).collect();
        families.into_iter().map(|is_ipv6| if is_ipv6 { ndp_socket() } else { arp_socket() }).collect()
    }

    /// Asks each question once, and waits. A probe that cannot be sent does not stop the others.
    fn round(&mut self, sockets: &[Socket], timeout: Duration) -> io::Result<()> {
        let probes: Vec<_> = self.probes.clone().into_iter().collect();
        let mut result = Ok(());
        for batch in probes.chunks(BATCH) {
            for &((address, index), mac) in batch {
                let frame = match address {
                    IpAddr::V4(address) => arp::probe(mac, address),
                    IpAddr::V6(address) => ndp::probe(mac, address),
                };
                result = result.and(self.sender.frames(index, &[frame]));
            }
            self.listen(sockets, PAUSE);
        }
        self.listen(sockets, timeout);
        result
    }

    /// Sends a frame with the question for an interface, and returns who replies.
    pub(in crate::net) fn ask(
        &mut self,
        sockets: &[Socket],
        index: u32,
        frame: Vec<u8>,
        timeout: Duration,
    ) -> Option<[u8; 6]> {
        self.sender.frames(index, &[frame]).ok()?;
        let start = Instant::now();
        loop {
            self.listen(sockets, PAUSE);
            if !self.replies.is_empty() || start.elapsed() >= timeout {
                return self.replies.get(&index).copied();
            }
        }
    }

    /// Notes the answers that arrive within `span`.
    fn listen(&mut self, sockets: &[Socket], span: Duration) {
        let start = Instant::now();
        while start.elapsed() < span {
            sleep(PAUSE);
            for socket in sockets {
                for _ in 0..2 * BATCH {
                    let mut packet = [0; 64];
                    let Ok((length, Some(from))) = recvfrom::<LinkAddr>(socket.as_raw_fd(), &mut packet)
                    else {
                        break;
                    };
                    if let Some(claim) = claim(&packet[..length], &from)
                        && !self.own_macs.contains(&claim.mac)
                        && self.concerns(claim.address, claim.index)
                    {
                        self.claims.push(claim);
                        if claim.is_from_network {
                            self.network_macs.insert(claim.mac);
                            continue;
                        }
                        self.holders.entry(claim.address).or_default().insert(claim.mac);
                        let index = claim.index as u32;
                        // A host that cannot send still receives the requests of others.
                        let is_request = claim.address.is_ipv4() && !arp::is_reply(&packet);
                        if !is_request && self.probes.contains_key(&(claim.address, index)) {
                            self.replies.insert(index, claim.mac);
                        }
                    }
                }
            }
        }
    }

    /// Whether an address was asked for. A link-local one counts only on the interfaces where it was.
    fn concerns(&self, address: IpAddr, heard_on: usize) -> bool {
        let mut asked = self.probes.range((address, 0)..=(address, u32::MAX));
        asked.any(|((_, index), _)| !is_link_local(address) || *index as usize == heard_on)
    }
}
