//! The cluster machine after changes of its host that the simulated world does not have.

use std::net::IpAddr;

use standin_cluster::{AddressConfig, Cluster, Config, Fact, Notice, PEER_PORT, Startup};
use standin_core::host::{self, Placed};
use standin_core::machine::{Depth, Effect, Input, Machine as _, Outbox, Why};
use standin_core::time::Instant;
use standin_ctdb_tools::WithCtdbTools;
use standin_memory_cluster::{Host, SECOND, TestCluster, Wire, address, cluster_config};

/// The first host's notices.
#[derive(Clone, Default)]
struct Log(Vec<Notice>);

impl Wire<WithCtdbTools> for Log {
    const CHECK: Depth = Depth::Quick;
    const CARRIES_DATAGRAMS: bool = true;

    fn sent(&mut self, _: u64, _: usize, _: usize, _: &mut Vec<u8>) -> Option<Vec<u8>> {
        None
    }

    fn noticed(&mut self, _: u64, host: usize, notice: Notice) {
        self.0.extend((host == 0).then_some(notice));
    }
}

fn serving(config: &Config) -> TestCluster<WithCtdbTools, Log> {
    let mut cluster = TestCluster::new(Log::default());
    for node in 0..config.nodes.len() {
        let host = Host { config: config.clone(), beacons: Some(Vec::new()), ..Host::default() };
        cluster.add(host.cluster_machine(address(node)), &[]);
        cluster.hosts[node] = host;
    }
    cluster.run(6 * SECOND);
    cluster
}

#[test]
fn a_link_local_address_stays_fenced_on_a_renamed_interface_until_it_is_removed() {
    let (mut config, floating) = (cluster_config(3, 0), "fe80::1".parse::<IpAddr>().unwrap());
    config.addresses.push(AddressConfig::new(floating, 64, vec!["eth1".into()]));
    let mut cluster = serving(&config);
    let holder = cluster.hosts.iter().position(|host| !host.kernel.is_empty()).unwrap();
    let fenced = |cluster: &TestCluster<WithCtdbTools, Log>| {
        let machine: &Cluster = cluster.machines[holder].as_ref().unwrap().as_ref();
        machine.link_scopes().flat_map(|(_, indices)| indices).collect::<Vec<_>>()
    };
    let on = |name: &str| Placed { interface: name.into(), address: floating, prefix: 64 };
    cluster.hosts[holder].kernel = [on("lan")].into();
    for fact in [
        host::Fact::Vanished(on("eth1")),
        host::Fact::InterfaceGone { name: "eth1".into() },
        host::Fact::Interface { name: "lan".into(), index: 2, up: true },
        host::Fact::Appeared(on("lan")),
    ] {
        cluster.observe(holder, Fact::Host(fact));
        assert_eq!(fenced(&cluster), [2]);
    }
    cluster.run(5 * SECOND);
    assert!(cluster.hosts[holder].kernel.is_empty() && fenced(&cluster).is_empty());
    assert_eq!(cluster.hosts.iter().flat_map(Host::served).count(), 1);
}

#[test]
fn a_new_mac_address_is_announced_at_once_on_its_interface() {
    let mut cluster = serving(&cluster_config(1, 1));
    for (interface, expected) in [("eth1", 0), ("eth0", 1), ("eth0", 1)] {
        (cluster.wire, cluster.hosts[0].beacons) = (Log::default(), Some(Vec::new()));
        cluster.observe(0, Fact::MacChanged(interface.into()));
        cluster.run(2_000);
        let announced = cluster.wire.0.iter().filter(|it| matches!(it, Notice::Announcing { .. }));
        assert_eq!(announced.count(), expected);
        assert!(cluster.hosts[0].beacons.as_ref().unwrap().len() >= expected);
    }
}

/// Starts a node whose first attempts to listen fail. Returns its exit status, or none once it takes part.
fn start_with(why: Why, mut failures: u32) -> Option<u8> {
    let mut machine = Cluster::new(Startup::new(address(0), cluster_config(1, 1)));
    let (mut now, mut out, mut inputs) = (Instant::START, Outbox::new(), vec![Input::Wake]);
    while machine.fence().is_none() {
        if inputs.is_empty() {
            now = machine.next_deadline().unwrap().at;
        }
        machine.handle(now, inputs.pop().unwrap_or(Input::Wake), &mut out);
        for effect in out.take() {
            if let Effect::Exit { status } = effect {
                return Some(status);
            } else if let Effect::Start { job, what } = effect {
                inputs.push(Input::Job(job, Host::default().perform_cluster_job(what).1));
            } else if let Effect::Listen { on, .. } = effect {
                inputs.push(Input::Port(PEER_PORT, if failures > 0 { Err(why) } else { Ok(on) }));
                failures = failures.saturating_sub(1);
            }
        }
    }
    None
}

#[test]
fn a_failure_to_listen_is_retried_and_is_no_configuration_error() {
    for why in [Why::NoAddress, Why::InUse, Why::System] {
        assert_eq!((start_with(why, 12), start_with(why, u32::MAX)), (None, Some(71)));
    }
}
