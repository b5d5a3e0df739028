//! [foca](https://crates.io/crates/foca) 2.0, a SWIM membership protocol, in the simulator.
//!
//! A member that has lost all others goes idle and stops its timers, the one that looks for lost members too.
//! Once all have, they stay apart on a healed network. Mended, a member goes on announcing itself to the hosts
//! that it misses.

use std::num::NonZero;
use std::time::Duration;

use foca::{
    Codec, Config, Foca, Identity, NoCustomBroadcast, Notification, OwnedNotification, PostcardCodec, Runtime,
};
use rand::{SeedableRng, rngs::Xoshiro256PlusPlus};
use standin_sim::peer::{Host, HostId, Peer, PeerKit};

/// What the simulator runs.
pub type FocaKit = PeerKit<Member>;

/// A host, and a number that grows whenever it starts or was declared dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Id(u32, u64);

impl Identity for Id {
    type Addr = u32;
    fn renew(&self) -> Option<Self> {
        Some(Self(self.0, self.1 + 1))
    }
    fn addr(&self) -> u32 {
        self.0
    }
    fn win_addr_conflict(&self, other: &Self) -> bool {
        self.1 > other.1
    }
}

/// One member.
pub struct Member {
    foca: Foca<Id, PostcardCodec, Xoshiro256PlusPlus, NoCustomBroadcast>,
    others: Vec<HostId>,
    has_joined: bool,
}

impl Member {
    fn missing(&self) -> Vec<HostId> {
        let is_missing = |host: &HostId| self.foca.iter_members().all(|member| member.id().0 != host.0);
        self.others.iter().copied().filter(is_missing).collect()
    }
}

/// foca leaves it to its user to keep damaged datagrams out.
fn checksum(bytes: &[u8]) -> [u8; 8] {
    siphasher::sip::SipHasher13::new().hash(bytes).to_le_bytes()
}

impl Peer for Member {
    /// One of foca's, or none for our own.
    type Timer = Option<foca::Timer<Id>>;
    type Event = OwnedNotification<Id>;
    const NAME: &str = "foca";
    const SETTINGS: &[(&str, &[&str])] = &[("mended", &["no", "yes"])];
    const SETTLES_WITHIN: Duration = Duration::from_secs(300);

    fn start(host: &mut Host<Self>) -> Self {
        let id = Id(host.me().0, host.time_of_day().as_millis() as u64);
        let config = Config::new_lan(NonZero::new(host.all().len() as u32).expect("this host is one"));
        let foca = Foca::new(id, config, SeedableRng::seed_from_u64(host.rng().bits()), PostcardCodec);
        host.after(Duration::ZERO, None);
        Self { foca, others: host.all().filter(|other| *other != host.me()).collect(), has_joined: false }
    }

    // foca's errors say that it has ignored something.
    fn datagram(&mut self, _: Option<HostId>, bytes: &[u8], host: &mut Host<Self>) {
        if let Some((data, _)) = bytes.split_last_chunk().filter(|(data, sum)| checksum(data) == **sum) {
            let _ = self.foca.handle_data(data, Simulated(host));
            self.has_joined = self.has_joined || self.is_well();
        }
    }

    fn timer(&mut self, timer: Self::Timer, host: &mut Host<Self>) {
        if let Some(timer) = timer {
            let _ = self.foca.handle_timer(timer, Simulated(host));
        } else if !self.has_joined || host.setting("mended") == "yes" {
            for other in self.missing() {
                let _ = self.foca.announce(Id(other.0, 0), Simulated(host));
            }
            host.after(Duration::from_secs(10), None);
        }
    }

    fn in_the_end(members: &[(HostId, &Self)]) -> Result<(), String> {
        let apart = members.iter().filter(|(_, member)| !member.is_well());
        match apart.map(|(host, member)| (member.foca.num_members(), host)).min() {
            Some((0, host)) => Err(format!("{host} has lost all others, and stays alone")),
            Some((known, host)) => Err(format!("{host} knows only {known} of the others")),
            None => Ok(()),
        }
    }

    fn is_well(&self) -> bool {
        self.missing().is_empty()
    }

    fn state(&self) -> String {
        format!("{:?} knows {:#?}", self.foca.identity(), Vec::from_iter(self.foca.iter_membership_state()))
    }

    fn describe(bytes: &[u8]) -> String {
        Codec::<Id>::decode_header(&mut PostcardCodec, bytes)
            .map_or("garbage".into(), |it| format!("{:?}", it.message))
    }
}

/// What foca asks for is done by the simulated host.
struct Simulated<'a, 'h>(&'a mut Host<'h, Member>);

impl Runtime<Id> for Simulated<'_, '_> {
    fn notify(&mut self, notification: Notification<Id>) {
        self.0.report(notification.to_owned());
    }
    fn send_to(&mut self, to: Id, data: &[u8]) {
        self.0.send(HostId(to.0), [data, &checksum(data)].concat());
    }
    fn submit_after(&mut self, timer: foca::Timer<Id>, after: Duration) {
        self.0.after(after, Some(timer));
    }
}

#[test]
#[should_panic = "has lost all others, and stays alone"]
fn as_published_members_stay_apart() {
    standin_sim::test::seeds::<FocaKit>(1..=10);
}

#[test]
fn mended_they_find_each_other_again() {
    let settings = vec![("mended".into(), "yes".into())];
    standin_sim::test::seeds_with::<FocaKit>(
        1..=10,
        &standin_sim::plan::Overrides { settings, ..Default::default() },
    );
}
