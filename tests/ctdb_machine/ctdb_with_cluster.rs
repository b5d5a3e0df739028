//! A `Ctdb` that is built with the deprecated `Config::cluster` still serves addresses and fails them over.

#![expect(deprecated, reason = "these are the items under test")]

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};

use standin_core::ctdb::config::{ClusterConfig, Config, Preference, Timing};
use standin_core::ctdb::files::public_addresses::PublicAddresses;
use standin_core::ctdb::notice::Notice;
use standin_core::ctdb::types::{NodeFlags, Pnn, RunState};
use standin_core::ctdb::{Ctdb, Order, SERVES_LAST};
use standin_core::host::{Done, Fact, FileError, Job, Placed, Script, ScriptEnd};
use standin_core::machine::{Datagram, Depth, Effect, Input, Machine, Outbox};
use standin_core::time::{Duration, Instant};

fn node(number: usize) -> IpAddr {
    [10, 0, 0, number as u8 + 1].into()
}

fn vip(number: u8) -> IpAddr {
    [10, 1, 0, number].into()
}

fn cluster(nodes: usize, addresses: u8) -> Box<ClusterConfig> {
    let file: String = (0..addresses).map(|number| format!("{}/16 eth0\n", vip(number + 1))).collect();
    Box::new(ClusterConfig {
        nodes: (0..nodes).map(node).collect(),
        addresses: PublicAddresses::parse(file.as_bytes()).expect("a valid file"),
        placement: vec![Preference { address: vip(1), nodes: vec![node(nodes - 1)], group: None }],
        return_home: true,
        return_home_after: Duration::ZERO,
    })
}

/// A host whose jobs end at once, and that has UDP only.
struct Host {
    machine: Ctdb,
    powered: bool,
    inputs: VecDeque<Input<'static, Ctdb>>,
    addresses: BTreeSet<IpAddr>,
    files: BTreeMap<String, Vec<u8>>,
    monitor: ScriptEnd,
    /// The events that its script has run for, with their arguments.
    events: Vec<String>,
    notices: Vec<Notice>,
}

struct Hosts {
    now: Instant,
    all: Vec<Host>,
}

impl Hosts {
    fn start(nodes: usize) -> Self {
        let host = |number| {
            let (cluster, node_list_file) = (Some(cluster(nodes, 3)), Some("list".into()));
            let config =
                Config { cluster, node_list_file, quorum: Some(Timing::NORMAL), ..Config::default() };
            let facts = [
                Fact::TimeOfDay { offset: 1 },
                Fact::Interface { name: "eth0".into(), index: 2, up: true },
                Fact::Appeared(Placed { interface: "eth0".into(), address: node(number), prefix: 24 }),
            ];
            let inputs = [Input::Wake].into_iter().chain(facts.map(Input::Fact)).collect();
            let (addresses, files, events, notices) = Default::default();
            let machine = Ctdb::new(config, 1);
            Host { machine, powered: true, inputs, addresses, files, monitor: ScriptEnd::Ok, events, notices }
        };
        let mut hosts = Self { now: Instant::START, all: (0..nodes).map(host).collect() };
        hosts.run(3);
        hosts
    }

    /// Runs for so many seconds, in which no address may be on two hosts.
    fn run(&mut self, seconds: u64) {
        let mut in_flight: Vec<(IpAddr, Datagram)> = Vec::new();
        for _ in 0..seconds * 1_000 {
            self.now += Duration::from_millis(1);
            let arriving = std::mem::take(&mut in_flight);
            for (number, host) in self.all.iter_mut().enumerate().filter(|(_, host)| host.powered) {
                let mut out = Outbox::new();
                for (from, Datagram { peer, bytes }) in
                    arriving.iter().filter(|(_, one)| one.peer.ip() == node(number))
                {
                    let datagram =
                        Datagram { peer: SocketAddr::new(*from, peer.port()), bytes: bytes.clone() };
                    host.machine.datagram(self.now, &datagram, &mut out);
                }
                if host.machine.next_deadline().is_some_and(|deadline| deadline.at <= self.now) {
                    host.inputs.push_back(Input::Wake);
                }
                while let Some(input) = host.inputs.pop_front() {
                    host.machine.handle(self.now, input, &mut out);
                    host.machine.check(Depth::Whole);
                }
                in_flight.extend(out.take_datagrams().into_iter().map(|datagram| (node(number), datagram)));
                out.take().into_iter().for_each(|effect| host.carry_out(effect));
            }
            let held: Vec<_> = self.all.iter().flat_map(|host| &host.addresses).collect();
            assert_eq!(held.len(), held.iter().collect::<BTreeSet<_>>().len(), "split brain at {}", self.now);
        }
    }

    fn power_off(&mut self, number: usize) {
        self.all[number].powered = false;
        self.all[number].addresses.clear();
    }

    fn counts(&self) -> Vec<usize> {
        self.all.iter().map(|host| host.addresses.len()).collect()
    }

    fn monitor(&mut self, number: usize, end: ScriptEnd) {
        self.all[number].monitor = end;
        self.all[number].inputs.push_back(Input::Order(Order::Monitor));
        self.run(1);
    }
}

impl Host {
    #[expect(clippy::wildcard_enum_match_arm, reason = "connections are never opened")]
    fn carry_out(&mut self, effect: Effect<Ctdb>) {
        match effect {
            Effect::Listen { port, on } => self.inputs.push_back(Input::Port(port, Ok(on))),
            Effect::Start { job, what } => {
                let done = self.run(what);
                self.inputs.push_back(Input::Job(job, done));
            }
            Effect::Notice(notice) => self.notices.push(notice),
            Effect::Exit { .. } => self.powered = false,
            _ => {}
        }
    }

    fn run(&mut self, job: Job) -> Done {
        match job {
            Job::ReadFile { name } => Done::Read(self.files.get(&name).cloned().ok_or(FileError::Missing)),
            Job::WriteFile { name, content } => {
                self.files.insert(name, content);
                Done::Wrote(Ok(()))
            }
            Job::ListScripts { .. } => {
                Done::Scripts(Ok(vec![Script { name: "50.web.script".into(), enabled: true }]))
            }
            Job::RunScript { event, arguments, .. } => {
                self.events.push(format!("{event} {}", arguments.join(" ")));
                Done::Script(if event == "monitor" { self.monitor } else { ScriptEnd::Ok })
            }
            Job::AddAddress(place) => {
                self.addresses.insert(place.address);
                self.inputs.push_back(Input::Fact(Fact::Appeared(place)));
                Done::Address(Ok(()))
            }
            Job::DropAddress(place) => {
                self.addresses.remove(&place.address);
                self.inputs.push_back(Input::Fact(Fact::Vanished(place)));
                Done::Address(Ok(()))
            }
            Job::Announce { .. } | Job::Tickle { .. } => Done::Announced,
            Job::KeepSettings { .. } | Job::HoldLock { .. } => panic!("{job:?} is no job of a cluster"),
        }
    }
}

#[test]
fn three_nodes_serve_and_fail_over() {
    let mut hosts = Hosts::start(3);
    assert_eq!(hosts.counts(), [1, 1, 1]);
    let Host { machine, events, notices, files, .. } = &hosts.all[2];
    assert_eq!(
        (machine.pnn(), machine.runstate(), machine.node_count()),
        (Some(Pnn(2)), RunState::Running, 3)
    );
    assert!(machine.goes_by_leases() && machine.may_serve() && !machine.is_one_of_a_pair());
    assert_eq!(machine.leased_addresses().collect::<Vec<_>>(), [vip(1)]);
    assert!(machine.lease_end().is_some_and(|end| end > hosts.now));
    assert!(events.contains(&"takeip eth0 10.1.0.1 16".to_owned()), "{events:?}");
    assert!(notices.contains(&Notice::Taken { address: vip(1), interface: "eth0".into() }));
    assert!(files["list"].starts_with(b"made "), "the node list is stored");
    assert_eq!(hosts.all[0].machine.holder_of(vip(1)), Some(Pnn(2)));

    // The failover happens in a machine that was written and read back.
    let written = serde_json::to_string(&hosts.all[0].machine).expect("every part is plain data");
    hosts.all[0].machine = serde_json::from_str(&written).expect("what was written");
    hosts.power_off(2);
    hosts.run(1);
    assert_eq!(hosts.counts().iter().sum::<usize>(), 3);
    let survivor = &hosts.all[0].machine;
    assert!(!survivor.hears(hosts.now, Pnn(2)) && survivor.hears(hosts.now, Pnn(1)));
    assert!(survivor.public_addresses().all(|one| one.holder.is_some_and(|holder| holder != Pnn(2))));
    let leader = survivor.leader().expect("a survivor leads");
    assert!(hosts.all[leader.0 as usize].notices.contains(&Notice::LeaseEnded { pnn: Pnn(2) }));

    hosts.power_off(1);
    hosts.run(1);
    assert_eq!(hosts.counts(), [0, 0, 0], "a minority serves nothing");
}

#[test]
fn a_pair_follows_monitor_scripts_a_new_configuration_and_a_stop() {
    let mut hosts = Hosts::start(2);
    assert!(hosts.all[0].machine.is_one_of_a_pair());
    hosts.monitor(0, ScriptEnd::Failed(SERVES_LAST));
    assert_eq!(hosts.counts(), [0, 3]);
    hosts.monitor(1, ScriptEnd::Failed(1));
    assert_eq!(hosts.counts(), [3, 0]);
    assert_eq!(hosts.all[0].machine.flags(Pnn(1)), Some(NodeFlags::UNHEALTHY));
    hosts.monitor(0, ScriptEnd::Ok);
    hosts.monitor(1, ScriptEnd::Ok);

    hosts.all.iter_mut().for_each(|host| host.inputs.push_back(Input::Order(Order::Follow(cluster(2, 4)))));
    hosts.run(1);
    assert_eq!(hosts.counts().iter().sum::<usize>(), 4);

    hosts.all[1].inputs.push_back(Input::Order(Order::Stop));
    hosts.run(2);
    assert_eq!((hosts.counts(), hosts.all[1].powered), (vec![4, 0], false));
}
