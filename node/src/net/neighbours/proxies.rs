//! The test for proxy ARP and proxy NDP: does a device that answers for a virtual IP answer for unrelated addresses too?

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use standin_core::host::Placed;

use super::duplicate_address::{Claim, Device, Evidence, shown};
use super::holder_search::{Frame, Search};
use super::{arp, ndp};
use crate::net::Net;
use crate::net::kernel_state::KernelState;
use crate::os::mutex::lock;
use crate::os::thread_pool::spawn_blocking;

/// A proxy answers for at least so many unrelated addresses. One may be a machine's own by chance.
const UNRELATED_MIN: usize = 2;

/// An address for which a device has answered.
pub(super) struct Sample {
    pub(super) place: Placed,
    /// The device, if it is to get the questions directly too. Linux answers those at once, but broadcasts only after up to
    /// 0.8 s, and not at all while 64 others wait.
    ///
    /// Without it only probes are sent, which change no neighbour's cache. A command needs that: its file may lack a virtual
    /// IP that this host still has, and an ordinary request might then announce it.
    pub(super) mac: Option<[u8; 6]>,
}

impl Net {
    /// Replaces the cluster's virtual IPs. No test for a proxy asks for one, because another node may hold it.
    pub(crate) fn set_virtual_ips(&self, addresses: BTreeSet<IpAddr>) {
        *lock(&self.shared.virtual_ips) = addresses;
    }

    /// The hardware addresses that answer probes for unrelated addresses near these. It takes a little over a second.
    ///
    /// # Errors
    /// If the neighbours cannot be asked.
    pub(crate) async fn find_proxies(&self, places: Vec<Placed>) -> io::Result<BTreeSet<String>> {
        let samples: Vec<_> = places.into_iter().map(|place| Sample { place, mac: None }).collect();
        let proxies = self.test_for_proxies(&samples).await?;

        let answer_probes = proxies.into_iter().filter(|(_, evidence)| *evidence == Evidence::ProbeReply);
        Ok(answer_probes.map(|(device, _)| shown(device.mac)).collect())
    }

    /// The proxies near these addresses, each with the strongest evidence that it gives for addresses that it does not have.
    pub(super) async fn test_for_proxies(
        &self,
        samples: &[Sample],
    ) -> io::Result<BTreeMap<Device, Evidence>> {
        let prepare = |state: &KernelState| {
            let virtual_ips = lock(&self.shared.virtual_ips);
            let mut search = Search::new(state);
            let frames: Vec<_> = samples
                .iter()
                .flat_map(|sample| questions(sample, state, &virtual_ips, &mut search))
                .collect();
            move || search.exchange(&frames)
        };
        let exchange = self.look_up(prepare).await?;

        let claims = spawn_blocking(exchange).await??;
        Ok(proxies_among(&claims))
    }
}

/// The frames that ask for the addresses that are unrelated to a sample. `search` is told to expect their answers.
fn questions(
    sample: &Sample,
    state: &KernelState,
    virtual_ips: &BTreeSet<IpAddr>,
    search: &mut Search,
) -> Vec<Frame> {
    let Some(link) = state.link(&sample.place.interface) else { return Vec::new() };
    let Some(own_mac) = link.mac else { return Vec::new() };

    // A virtual IP as the sender would be an announcement, which needs a lease.
    let own_address = state.on(link.index).find_map(|((_, address, ..), _)| match address {
        IpAddr::V4(own) if !virtual_ips.contains(address) => Some(*own),
        IpAddr::V4(_) | IpAddr::V6(_) => None,
    });

    let mut broadcasts = Vec::new();
    for address in distant_addresses(sample.place.address, sample.place.prefix) {
        if virtual_ips.contains(&address) {
            continue;
        }

        search.add(address, link);
        match address {
            IpAddr::V4(address) => {
                broadcasts.push(arp::probe(own_mac, address));
                if sample.mac.is_some() {
                    broadcasts.push(arp::request(own_mac, own_address.unwrap_or(arp::DUMMY), address));
                }
            }
            IpAddr::V6(address) => broadcasts.push(ndp::probe(own_mac, address)),
        }
    }

    let mut frames = Vec::new();
    for bytes in broadcasts {
        if let Some(mac) = sample.mac {
            frames.push(Frame { index: link.index, bytes: [&mac, &bytes[mac.len()..]].concat() });
        }
        frames.push(Frame { index: link.index, bytes });
    }
    frames
}

/// Addresses that the owner of `address` is unlikely to have too: in the other half of its network, unless that is tiny.
/// One of them may be the network's own address, or its broadcast address.
fn distant_addresses(address: IpAddr, prefix: u8) -> [IpAddr; 4] {
    let host_bits = if address.is_ipv4() { 32_u8 } else { 128 }.saturating_sub(prefix);
    let half = 1_u128 << if host_bits < 3 { 7 } else { host_bits - 1 };
    let all = half | (half - 1);

    [half, half | 2, all, all ^ 2].map(|flipped| match address {
        IpAddr::V4(address) => Ipv4Addr::from_bits(address.to_bits() ^ flipped as u32).into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() ^ flipped).into(),
    })
}

/// `claims` are those to unrelated addresses.
fn proxies_among(claims: &[Claim]) -> BTreeMap<Device, Evidence> {
    let mut proxies = BTreeMap::new();
    for least in [Evidence::Reply, Evidence::ProbeReply] {
        let mut answered = BTreeMap::<_, BTreeSet<_>>::new();
        for claim in claims.iter().filter(|claim| claim.evidence >= least) {
            answered.entry(claim.device()).or_default().insert(claim.address);
        }

        answered.retain(|_, addresses| addresses.len() >= UNRELATED_MIN);
        proxies.extend(answered.into_keys().map(|device| (device, least)));
    }
    proxies
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distant_addresses_are_in_the_same_network_if_that_has_room() {
        for (address, prefix, expected) in [
            ("192.0.2.10", 24, "192.0.2.138 192.0.2.136 192.0.2.245 192.0.2.247"),
            ("192.0.2.10", 29, "192.0.2.14 192.0.2.12 192.0.2.13 192.0.2.15"),
            ("192.0.2.10", 32, "192.0.2.138 192.0.2.136 192.0.2.245 192.0.2.247"),
            ("fd00::10", 112, "fd00::8010 fd00::8012 fd00::ffef fd00::ffed"),
        ] {
            let distant = distant_addresses(address.parse().unwrap(), prefix);
            assert_eq!(distant.map(|address| address.to_string()).join(" "), expected);
        }
    }

    #[test]
    fn a_proxy_answers_for_two_unrelated_addresses() {
        let own = Claim::sample(1, 138, Evidence::ProbeReply);
        assert_eq!(proxies_among(&[own, own]), BTreeMap::new());

        let reply = Claim::sample(1, 136, Evidence::Reply);
        assert_eq!(proxies_among(&[own, reply]), [(own.device(), Evidence::Reply)].into());

        let probe_reply = Claim::sample(1, 136, Evidence::ProbeReply);
        assert_eq!(proxies_among(&[own, probe_reply]), [(own.device(), Evidence::ProbeReply)].into());
    }
}
