//! Sorts the devices that answer for this host's addresses into second holders and proxies, for the status.
//!
//! The defence treats both alike, and remembers only the last one for each address. So every claim is noted here too, and a
//! device is [tested](super::proxies) once the defence reports its address. A proxy's claims are excused only as far as it
//! makes the same ones for unrelated addresses. So a node that has an address is a holder even if its host is a proxy too.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use standin_base::defence::AZURE_NETWORK;
use standin_cluster::{ArpProxy, OtherHolder, Responders};
use standin_core::host::Placed;
use standin_core::time::{Duration, Instant};

use super::duplicate_address::{Claim, Device, Evidence, Held, shown};
use super::proxies::Sample;
use crate::net::kernel_state::KernelState;
use crate::net::{Net, Shared};
use crate::os::mutex::lock;

/// As in the defence: claims that go on for this long are not left over from a move.
const LEFTOVER: Duration = Duration::from_secs(2);
/// As in the defence: a holder that was not heard for this long no longer has the address.
const HOLDER_GONE_AFTER: Duration = Duration::from_secs(10);
/// Linux as a proxy answers only announcements, which may be a minute apart. One answer may be lost.
const PROXY_GONE_AFTER: Duration = Duration::from_secs(150);
const RETEST_AFTER: Duration = Duration::from_secs(30);
/// The time between two reports, while there is anything to report.
const PAUSE: std::time::Duration = std::time::Duration::from_millis(250);
/// Claims beyond so many different ones for an address are not noted.
const CLAIMS_MAX: usize = 8;
/// Devices beyond so many count as holders without a test.
const TESTED_MAX: usize = 64;

/// Who has claimed the held addresses lately, and what the tests have shown.
#[derive(Debug, Default)]
pub(super) struct Claimants {
    claims: BTreeMap<IpAddr, Vec<Heard>>,
    tests: BTreeMap<Device, Tested>,
}

/// The claims of one kind that a device has made to an address.
#[derive(Debug)]
struct Heard {
    device: Device,
    evidence: Evidence,
    first: Instant,
    last: Instant,
}

#[derive(Debug)]
struct Tested {
    at: Instant,
    /// The strongest evidence that the device has given for unrelated addresses in its last test, and in the one before.
    latest: Option<Evidence>,
    previous: Option<Evidence>,
}

/// A report, and the devices that need a test, each with an address for which it answers.
#[derive(Debug, Default)]
struct Sorted {
    responders: Responders,
    to_test: BTreeMap<Device, IpAddr>,
}

impl Net {
    /// The other devices that answer for addresses of this host, as far as they have been told apart.
    pub(crate) fn responders(&self) -> Arc<Responders> {
        Arc::clone(&lock(&self.shared.held.responders))
    }

    /// Keeps [`responders`](Self::responders) current. It neither sends nor wakes while nobody else answers.
    pub(in crate::net) async fn sort_responders(shared: Weak<Shared>, held: Arc<Held>) {
        loop {
            let now = held.now();
            let contested: BTreeMap<_, _> = lock(&held.defence).other_holders(now).collect();
            let Sorted { responders, to_test } = lock(&held.claimants).sort(now, &contested);

            let is_quiet = contested.is_empty() && responders.proxies.is_empty();
            if **lock(&held.responders) != responders {
                *lock(&held.responders) = Arc::new(responders);
            }

            if !to_test.is_empty() {
                let Some(net) = Self::upgrade(&shared) else { return };
                let proxies = net.test_devices(&to_test).await;
                lock(&held.claimants).note_tests(held.now(), to_test.into_keys(), &proxies);
            } else if is_quiet {
                held.has_claim.notified().await;
            } else {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    /// A device that cannot be asked is no proxy.
    async fn test_devices(&self, devices: &BTreeMap<Device, IpAddr>) -> BTreeMap<Device, Evidence> {
        let to_samples = |state: &KernelState| -> Vec<_> {
            devices.iter().filter_map(|(device, address)| sample(state, device, *address)).collect()
        };
        let samples = self.look_up(to_samples).await.unwrap_or_default();
        self.test_for_proxies(&samples).await.unwrap_or_default()
    }
}

fn sample(state: &KernelState, device: &Device, address: IpAddr) -> Option<Sample> {
    let interface = state.links.get(&(device.index as u32))?.name.clone();
    // The address may just have been removed.
    let key = state.addresses.keys().find(|(_, own, ..)| *own == address);
    let prefix = key.map_or(u8::MAX, |(_, _, prefix, _)| *prefix);
    Some(Sample { place: Placed { interface, address, prefix }, mac: Some(device.mac) })
}

impl Claimants {
    pub(super) fn note(&mut self, now: Instant, claim: &Claim) {
        let device = claim.device();
        let all = self.claims.entry(claim.address).or_default();
        all.retain(|heard| now.since(heard.last) < PROXY_GONE_AFTER);

        if claim.is_from_network || claim.mac == AZURE_NETWORK {
            all.retain(|heard| heard.device != device);
            return;
        }

        let known = all.iter_mut().find(|heard| heard.device == device && heard.evidence == claim.evidence);
        if let Some(heard) = known {
            heard.last = now;
        } else if all.len() < CLAIMS_MAX {
            all.push(Heard { device, evidence: claim.evidence, first: now, last: now });
        }
    }

    /// Forgets the claims to addresses that this host no longer holds.
    pub(super) fn retain(&mut self, is_held: impl Fn(&IpAddr) -> bool) {
        self.claims.retain(|address, _| is_held(address));
    }

    fn note_tests(
        &mut self,
        now: Instant,
        devices: impl IntoIterator<Item = Device>,
        proxies: &BTreeMap<Device, Evidence>,
    ) {
        for device in devices {
            let previous = self.tests.get(&device).and_then(|tested| tested.latest);
            self.tests.insert(device, Tested { at: now, latest: proxies.get(&device).copied(), previous });
        }
    }

    /// `contested` has the addresses that the defence reports, each with the device that it has heard last.
    fn sort(&mut self, now: Instant, contested: &BTreeMap<IpAddr, [u8; 6]>) -> Sorted {
        self.tests.retain(|_, tested| now.since(tested.at) < PROXY_GONE_AFTER);

        let mut sorted = Sorted::default();
        for (&address, &last_heard) in contested {
            if let Some(mac) = self.find_holder(now, address, last_heard, &mut sorted.to_test) {
                sorted.responders.holders.push(OtherHolder::new(address, shown(mac)));
            }
        }

        let mut proxied = BTreeMap::<_, BTreeSet<_>>::new();
        for (&address, all) in &self.claims {
            for heard in all.iter().filter(|heard| now.since(heard.last) < PROXY_GONE_AFTER) {
                if self.is_excused(heard) {
                    proxied.entry(heard.device).or_default().insert(address);
                    self.request_test(now, heard, address, &mut sorted.to_test);
                }
            }
        }
        for (device, addresses) in proxied {
            let proxy = ArpProxy { mac: shown(device.mac), addresses: addresses.into_iter().collect() };
            sorted.responders.proxies.push(proxy);
        }
        sorted
    }

    /// A device that is known to have a contested address itself. Those that need a test are added to `to_test`.
    fn find_holder(
        &self,
        now: Instant,
        address: IpAddr,
        last_heard: [u8; 6],
        to_test: &mut BTreeMap<Device, IpAddr>,
    ) -> Option<[u8; 6]> {
        let all = self.claims.get(&address).into_iter().flatten();
        let mut suspects: Vec<_> = all.filter(|heard| now.since(heard.last) < HOLDER_GONE_AFTER).collect();
        if suspects.iter().all(|heard| heard.device.mac != last_heard) {
            // There was no room to note it.
            return Some(last_heard);
        }

        if suspects.iter().any(|heard| heard.has_lasted()) {
            suspects.retain(|heard| heard.has_lasted());
        } else {
            suspects.retain(|heard| heard.device.mac == last_heard);
        }

        let mut holder = None;
        for heard in suspects {
            let is_requested = self.request_test(now, heard, address, to_test);
            let awaits_first_test = is_requested && !self.tests.contains_key(&heard.device);
            if !awaits_first_test && !self.is_excused(heard) {
                holder.get_or_insert(heard.device.mac);
            }
        }
        holder
    }

    /// Adds the device to `to_test` if a test is due and could excuse this claim. Returns whether it has done so.
    fn request_test(
        &self,
        now: Instant,
        heard: &Heard,
        address: IpAddr,
        to_test: &mut BTreeMap<Device, IpAddr>,
    ) -> bool {
        let is_due = match self.tests.get(&heard.device) {
            Some(tested) => now.since(tested.at) >= RETEST_AFTER,
            None => to_test.contains_key(&heard.device) || self.tests.len() + to_test.len() < TESTED_MAX,
        };
        if !is_due || heard.evidence == Evidence::Use {
            return false;
        }

        to_test.entry(heard.device).or_insert(address);
        true
    }

    /// One failed test does not turn a proxy into a holder: packets may be lost, or it may just have been switched off.
    fn is_excused(&self, heard: &Heard) -> bool {
        let tested = self.tests.get(&heard.device);
        tested.is_some_and(|tested| tested.latest.max(tested.previous) >= Some(heard.evidence))
    }
}

impl Heard {
    fn has_lasted(&self) -> bool {
        self.last.since(self.first) >= LEFTOVER
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROXY: Claim = Claim::sample(1, 10, Evidence::Reply);
    const HOST: Claim = Claim::sample(2, 10, Evidence::ProbeReply);

    fn at(seconds: u64) -> Instant {
        Instant::START + Duration::from_secs(seconds)
    }

    /// These claims have gone on until second 2.
    fn hearing(claims: &[Claim]) -> Claimants {
        let mut claimants = Claimants::default();
        for second in [0, 2] {
            for claim in claims {
                claimants.note(at(second), claim);
            }
        }
        claimants
    }

    /// Sorts while the defence has heard the proxy last.
    fn sort(claimants: &mut Claimants, second: u64) -> Sorted {
        claimants.sort(at(second), &[(PROXY.address, PROXY.mac)].into())
    }

    /// The report after the tests that it needs, which only the proxy passes.
    fn after_tests(claimants: &mut Claimants) -> Responders {
        let devices = sort(claimants, 2).to_test.into_keys();
        claimants.note_tests(at(3), devices, &[(PROXY.device(), Evidence::Reply)].into());
        sort(claimants, 3).responders
    }

    fn holder(claim: Claim) -> OtherHolder {
        OtherHolder::new(claim.address, shown(claim.mac))
    }

    #[test]
    fn a_proxy_is_no_holder_before_or_after_its_test() {
        let mut claimants = hearing(&[PROXY]);
        assert_eq!(sort(&mut claimants, 2).responders, Responders::default());

        let proxies = vec![ArpProxy { mac: shown(PROXY.mac), addresses: vec![PROXY.address] }];
        assert_eq!(after_tests(&mut claimants), Responders { holders: Vec::new(), proxies });
    }

    #[test]
    fn a_proxy_that_answers_last_does_not_hide_a_holder() {
        assert_eq!(after_tests(&mut hearing(&[HOST, PROXY])).holders, [holder(HOST)]);
    }

    #[test]
    fn a_proxy_that_has_the_address_itself_is_a_holder() {
        for evidence in [Evidence::ProbeReply, Evidence::Use] {
            let own = Claim::sample(1, 10, evidence);
            assert_eq!(after_tests(&mut hearing(&[own, PROXY])).holders, [holder(PROXY)]);
        }
    }

    #[test]
    fn the_last_announcement_of_a_former_holder_is_no_duplicate_beside_a_proxy() {
        let mut claimants = hearing(&[PROXY]);
        claimants.note(at(2), &Claim::sample(2, 10, Evidence::Use));

        assert_eq!(after_tests(&mut claimants).holders, []);
    }

    #[test]
    fn nobody_is_tested_until_the_defence_reports_an_address() {
        assert!(hearing(&[PROXY]).sort(at(2), &BTreeMap::new()).to_test.is_empty());
    }

    #[test]
    fn one_test_serves_all_addresses_of_a_device() {
        let claims: Vec<_> = (1..=200).map(|last| Claim::sample(1, last, Evidence::Reply)).collect();
        let contested = claims.iter().map(|claim| (claim.address, claim.mac)).collect();

        assert_eq!(hearing(&claims).sort(at(2), &contested).to_test.len(), 1);
    }

    #[test]
    fn a_proxy_is_reported_between_announcements_and_then_forgotten() {
        let mut claimants = hearing(&[PROXY]);
        after_tests(&mut claimants);

        for (second, expected) in [(62, 1), (152, 0)] {
            assert_eq!(claimants.sort(at(second), &BTreeMap::new()).responders.proxies.len(), expected);
        }
    }

    #[test]
    fn a_proxy_becomes_a_holder_after_two_failed_tests() {
        let mut claimants = hearing(&[PROXY]);
        after_tests(&mut claimants);

        for (second, expected) in [(33, 0), (63, 1)] {
            claimants.note(at(second), &PROXY);
            let devices = sort(&mut claimants, second).to_test.into_keys();
            claimants.note_tests(at(second), devices, &BTreeMap::new());
            assert_eq!(sort(&mut claimants, second).responders.holders.len(), expected);
        }
    }
}
