//! One node in virtual time, beside a scripted peer of some release.

use alloc::collections::VecDeque;
use alloc::string::{String, ToString as _};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::host::{self, FileError};
use standin_base::machine::{
    Datagram, Depth, Effect, Endpoint, Input, LinkId, LinkInput, Machine as _, Outbox, Why,
};
use standin_base::time::{Duration, Instant};
use standin_leases::Member;
use standin_leases::message::{Lists, Message, Report, Term};

use crate::api::config::Fence;
use crate::api::host::{Done, Fact, Job};
use crate::api::status::Problem;
use crate::testing::{ADDRESS, startup};
use crate::transport::datagram;
use crate::transport::heartbeat::NodeState;
use crate::transport::releases::Releases;
use crate::transport::wire::{self, Details};
use crate::{Cluster, PEER_PORT, PORT};

/// The node list of a pair of 0.5.0, and its heartbeats.
const PAIR_OF_0_5_0: (&[u8], &[u8]) = (
    include_bytes!("../../../../tests/frozen/files/6d48baaa/pair/state/nodes"),
    include_bytes!("../../../../tests/frozen/files/6d48baaa/pair/heartbeats.pcap"),
);
const TICK: Duration = Duration::from_millis(100);
const REMEDY: &str = "upgrade it to 0.8.0 first, or stop all nodes";

fn node(number: u8) -> IpAddr {
    IpAddr::from([10, 89, 0, number])
}

/// The first node, on a host where every job succeeds. The second is the peer.
struct Host {
    machine: Cluster,
    now: Instant,
    stored_list: Option<&'static [u8]>,
    log: String,
    holds: bool,
    has_held: bool,
    has_granted: bool,
    last_link: u64,
    /// The last link that it has dialled.
    dialled: Option<(LinkId, SocketAddr)>,
}

impl Host {
    fn start(nodes: u8, stored_list: Option<&'static [u8]>) -> Self {
        let mut startup = startup();
        startup.address = node(1);
        startup.config.nodes = (1..=nodes).map(node).collect();
        startup.config.fence = Some(Fence::Guard);
        // Otherwise a node of three would be silent for the lack of its peers alone.
        startup.config.new_cluster = Some(true);
        let mut host = Self {
            machine: Cluster::new(startup),
            now: Instant::START,
            stored_list,
            log: String::new(),
            holds: false,
            has_held: false,
            has_granted: false,
            last_link: 1,
            dialled: None,
        };

        host.input(Input::Fact(Fact::Host(host::Fact::Interface {
            name: "eth0".into(),
            index: 2,
            up: true,
        })));
        host.input(Input::Wake);
        host
    }

    /// A node of a pair that has never heard its partner, and serves.
    fn serving_alone() -> Self {
        let mut host = Self::start(2, None);
        host.run(30, |_| {});
        assert!(host.holds, "{}", host.log);
        host
    }

    fn input(&mut self, input: Input<'_, Cluster>) {
        let mut out = Outbox::new();
        self.machine.handle(self.now, input, &mut out);
        self.carry_out(out);
    }

    fn carry_out(&mut self, mut out: Outbox<Cluster>) {
        self.machine.check(Depth::Whole);
        for sent in out.take_datagrams() {
            let (envelope, ..) = datagram::open(&sent.bytes).expect("a node sends only what it can read");
            self.has_granted |= matches!(envelope.message, Message::Grant { .. } | Message::Vote { .. });
        }

        let mut results = VecDeque::new();
        for effect in out.take() {
            if let Effect::Notice(notice) = &effect {
                self.log += &(notice.to_string() + "\n");
            } else if let Effect::Dial { link, to, .. } = effect {
                self.dialled = Some((link, to));
            } else if let Effect::Listen { port, on } = effect {
                results.push_back(Input::Port(port, Ok(on)));
            } else if let Effect::Start { job, what } = effect {
                let done = self.carry_out_job(what, &mut results);
                results.extend(done.map(|done| Input::Job(job, done)));
            }
        }
        for input in results {
            self.input(input);
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the other jobs may stay unanswered")]
    fn carry_out_job(&mut self, job: Job, facts: &mut VecDeque<Input<'_, Cluster>>) -> Option<Done> {
        match job {
            Job::ReadNodeList => {
                Some(Done::Read(self.stored_list.map(<[u8]>::to_vec).ok_or(FileError::Missing)))
            }
            Job::WriteNodeList(_) => Some(Done::Written(Ok(()))),
            Job::AddAddress(place) => {
                self.holds = true;
                self.has_held = true;
                facts.push_back(Input::Fact(Fact::Host(host::Fact::Appeared(place))));
                Some(Done::Address(Ok(())))
            }
            Job::RemoveAddress(place) | Job::DetachAddress(place) => {
                self.holds = false;
                facts.push_back(Input::Fact(Fact::Host(host::Fact::Vanished(place))));
                Some(Done::Address(Ok(())))
            }
            _ => None,
        }
    }

    fn tick(&mut self) {
        self.now += TICK;
        self.input(Input::Wake);
    }

    /// Lets time pass. `peer` acts ten times a second.
    fn run(&mut self, seconds: u64, mut peer: impl FnMut(&mut Self)) {
        for _ in 0..seconds * 10 {
            peer(self);
            self.tick();
        }
    }

    fn receive(&mut self, bytes: &[u8]) {
        let datagram = Datagram { peer: SocketAddr::new(node(2), PORT), bytes: bytes.into() };
        let mut out = Outbox::new();
        self.machine.datagram(self.now, &datagram, &mut out);
        self.carry_out(out);
    }

    /// The peer dials, and writes these bytes.
    fn receive_on_stream(&mut self, bytes: &[u8]) {
        self.last_link += 2;
        let link = LinkId(self.last_link);
        let from = Endpoint::Tcp(SocketAddr::new(node(2), 40_000));
        let accepted =
            LinkInput::Accepted { port: PEER_PORT, from: from.clone(), local: from, peer_pid: None };
        self.input(Input::Link(link, accepted));
        self.input(Input::Link(link, LinkInput::Bytes(bytes)));
    }

    /// The peer's daemon of this incarnation sends a heartbeat as 0.8.0 does.
    fn receive_heartbeat(&mut self, incarnation: u64) {
        let state = NodeState { file: 1, ..NodeState::default() };
        let name = self.machine.node_list().expect("it has started").name();
        let mut bytes = heartbeat(name, (incarnation, self.now.0 / TICK.0 + 1), state.word(), &[]);
        let mut fields = state.trailer(self.now, Default::default()).to_vec();
        Releases::default().put_field(&mut fields);
        datagram::finish(&mut bytes, &fields);
        self.receive(&bytes);
    }

    fn receive_version(&mut self, version: &str) {
        let details = Details { version: version.into(), ..Details::default() };
        let mut frame = Vec::new();
        wire::Message::Details { details: details.into() }.encode(&mut frame);
        self.receive_on_stream(&frame);
    }

    /// How often the peer was logged as obsolete, and whether the status shows it so.
    fn reports(&self) -> (usize, bool) {
        let problems = &self.machine.status(self.now).nodes[1].problems;
        (self.log.matches(REMEDY).count(), problems.contains(&Problem::ObsoleteVersion))
    }
}

/// A heartbeat without anything after the message.
fn heartbeat(voters: u64, (life, number): (u64, u64), word: u64, holds: &[IpAddr]) -> Vec<u8> {
    let lists = Lists { holds: holds.iter().copied().collect(), ..Lists::default() };
    let report = Report { incarnation: life, flags: word, lists: Some(Arc::new(lists)), ..Report::default() };
    let asks = Duration::from_millis(600);
    let mut bytes = Vec::new();
    Message::Heartbeat {
        number,
        requested: asks,
        term: Term::default(),
        report,
        excluded: Default::default(),
    }
    .encode(Member(1), voters, &mut bytes);
    bytes
}

fn heartbeat_without_checksum(holds: &[IpAddr]) -> Vec<u8> {
    heartbeat(5, (1, 1), NodeState { file: 1, ..NodeState::default() }.word(), holds)
}

fn heartbeat_of_version_1(voters: u64, held: u8) -> Vec<u8> {
    let header = [b"AELS\x01\0\0\0\x01\0\0\0", &voters.to_le_bytes()[..], b"\x01\0\0\0"].concat();
    [&header[..], &[0; 52], &[held, 0, 0, 0], &[9; 16].repeat(held.into()), &[0; 8]].concat()
}

/// The header of a CTDB packet.
const CTDB_PACKET: &[u8] = b"\x20\0\0\0BDTC\x01\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0";

/// What each kind of unreadable partner does: 0.2.0 in a pair and in a larger cluster, and the build 908dc854.
const UNREADABLE: [fn(&mut Host); 3] = [
    |host| host.receive_on_stream(CTDB_PACKET),
    |host| host.receive(&heartbeat_of_version_1(5, 0)),
    |host| host.receive(&heartbeat_without_checksum(&[])),
];

#[test]
fn a_node_of_a_pair_serves_only_once_its_unreadable_partner_is_gone() {
    for partner in UNREADABLE {
        let mut host = Host::start(2, None);
        host.run(60, partner);
        assert!(!host.has_held, "{}", host.log);
        assert!(!host.has_granted);
        assert_eq!(host.reports(), (1, true));

        host.run(30, |_| {});
        assert!(host.holds, "{}", host.log);
        assert_eq!(host.reports(), (1, false));
    }
}

#[test]
fn a_node_of_a_pair_releases_its_address_when_an_unreadable_partner_starts() {
    for partner in UNREADABLE {
        let mut host = Host::serving_alone();
        for _ in 0..2 {
            partner(&mut host);
            host.tick();
        }
        assert!(!host.holds, "{}", host.log);
    }
}

/// Such a partner closes each stream at its first frame, and dials only a second after its last attempt.
#[test]
fn a_node_of_a_pair_waits_long_enough_to_hear_a_partner_that_only_speaks_ctdb() {
    for stored_list in [None, Some(PAIR_OF_0_5_0.0)] {
        let mut host = Host::start(2, stored_list);
        for _ in 0..12 {
            if let Some((link, to)) = host.dialled.take() {
                host.input(Input::Link(link, LinkInput::Opened { local: Endpoint::Tcp(to) }));
                host.input(Input::Link(link, LinkInput::Closed(Why::Eof)));
            }
            host.tick();
        }
        host.run(10, UNREADABLE[0]);
        assert!(!host.has_held, "{}", host.log);
    }
}

#[test]
fn a_node_of_three_waits_only_while_an_unreadable_peer_serves() {
    for (datagram, waits) in [
        (heartbeat_of_version_1(5, 1), true),
        (heartbeat_of_version_1(5, 0), false),
        (heartbeat_without_checksum(&[ADDRESS]), true),
        (heartbeat_without_checksum(&[]), false),
    ] {
        let mut host = Host::start(3, None);
        host.run(10, |host| host.receive(&datagram));
        assert_eq!(host.log.contains("this node waits"), waits, "{}", host.log);
        assert!(!host.has_granted);
        assert_eq!(host.reports(), (1, true));
    }
}

#[test]
fn ctdb_mode_is_avoided_but_not_reported() {
    let mut warning = Vec::new();
    Message::ServedElsewhere { by_sender: true }.encode(Member(1), 0, &mut warning);
    for datagram in [heartbeat(5, (1, 1), 0, &[ADDRESS]), warning] {
        let mut host = Host::start(2, None);
        host.run(30, |host| {
            host.receive_on_stream(CTDB_PACKET);
            host.receive(&datagram);
            host.receive(&heartbeat_of_version_1(5, 1));
        });
        assert!(!host.has_held, "{}", host.log);
        assert_eq!(host.reports(), (0, false));
    }
}

#[test]
fn probes_damaged_datagrams_and_garbage_change_nothing() {
    let mut host = Host::serving_alone();
    let log = host.log.len();
    let cut_in_its_end = [&heartbeat_without_checksum(&[ADDRESS])[..], &[0; 3]].concat();
    host.receive(&heartbeat_without_checksum(&[ADDRESS]));
    host.run(10, |host| {
        host.receive(&heartbeat_of_version_1(0, 1));
        host.receive(&cut_in_its_end);
    });
    assert_eq!(&host.log[log..], "");

    host.run(10, |host| host.receive_on_stream(b"GET / HTTP/1.1\r\n\r\n"));
    assert!(host.holds);
    assert_eq!(host.reports(), (0, false));
}

#[test]
fn a_peer_is_reported_by_the_version_in_its_details() {
    for (version, is_obsolete) in [
        ("", true),
        ("0.7.0", true),
        ("0.7.0 (21261796a)", true),
        ("0.8.0", false),
        ("0.8.0 (aa9f721d0)", false),
        ("0.10.0", false),
        ("1.0.0", false),
        ("unknown", false),
    ] {
        let mut host = Host::start(3, None);
        host.receive_version(version);
        host.run(10, |host| host.receive_heartbeat(1));
        assert_eq!(host.reports(), (is_obsolete.into(), is_obsolete), "{version}");
    }
}

#[test]
fn an_upgraded_peer_is_not_reported_although_its_details_do_not_arrive() {
    let mut host = Host::start(3, None);
    host.receive_version("0.7.0");
    host.run(5, |host| host.receive_heartbeat(1));
    host.run(5, |_| {});
    host.run(10, |host| host.receive_heartbeat(10_000_000));
    assert!(host.machine.status(host.now).nodes[1].up);
    assert_eq!(host.reports(), (1, false));
}

/// Starts the first node of a captured pair, and gives it the datagrams of the second.
fn beside_capture((stored_list, capture): (&'static [u8], &[u8])) -> Host {
    let mut host = Host::start(2, Some(stored_list));
    for start in (0..capture.len()).filter(|at| capture[*at..].starts_with(b"AELS")) {
        // The IP header ends with the two addresses. The UDP header's length includes its own 8 bytes.
        if capture[start - 16..start - 12] == [10, 89, 0, 2] {
            let length = usize::from(u16::from_be_bytes([capture[start - 4], capture[start - 3]])) - 8;
            host.receive(&capture[start..][..length]);
            host.tick();
        }
    }
    assert!(host.machine.status(host.now).nodes[1].up, "{}", host.log);
    host
}

#[test]
fn a_captured_peer_of_0_5_0_is_reported_and_gets_grants() {
    let host = beside_capture(PAIR_OF_0_5_0);
    assert_eq!(host.reports(), (1, true));
    assert!(host.has_granted);
}
