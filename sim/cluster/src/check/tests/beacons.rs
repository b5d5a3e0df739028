//! Beacons are false, missing or too many, or a node does not act on them.

use standin_base::time::Instant;
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::world::fault::Target;

use super::*;
use crate::beacons::capture::Capture;

pub(super) const PROOFS: &[Proof] = &[
    ("beacon-is-true", || capture_is_edited(|it| it.rounds.iter_mut().for_each(|round| round.founded += 1))),
    ("beacon-is-true", || capture_is_edited(|it| it.malformed = Some(b"SBCN".into()))),
    ("beacons-are-bounded", || {
        capture_is_edited(|it| {
            let last = it.rounds[0].clone();
            it.rounds.push_front(last);
        })
    }),
    ("life-cycle-holds", beacons_omit_a_served_address),
    ("beacons-are-regular", daemon_sends_no_beacons),
    ("beacon-is-answered", || node_reads_no_beacons("beacon-is-answered")),
    ("status-follows-beacons", || node_reads_no_beacons("status-follows-beacons")),
    ("protected-is-true", || node_reads_no_beacons("protected-is-true")),
    ("pair-waits", deaf_standby_takes_over),
    ("pair-does-not-guess", standby_ignores_its_record),
    ("pair-takes-over", standby_stays_idle),
    ("pair-takes-over", holder_forgets_its_address),
    ("impaired-holder-yields", last_resort_keeps_its_address),
    ("isolated-host-takes-no-clients", isolated_host_announces),
    ("gateway-probes-are-bounded", gateway_is_probed_six_times_at_once),
    // Two checkers report this one: by the gateway, and by the other nodes.
    ("dead-port-fails-over", || dead_port_is_kept("nodes 2")),
    ("dead-port-fails-over", || dead_port_is_kept("nodes 3; set gateway false")),
];

/// Edits the record of what n0 has sent, before each of the checkers' ticks.
fn capture_is_edited(edit: fn(&mut Capture)) -> Option<&'static str> {
    edit_capture(CalmCluster::new(&[]), edit)
}

fn beacons_omit_a_served_address() -> Option<&'static str> {
    edit_capture(CalmCluster::new(&[("invariants", "life-cycle-holds")]), |capture| {
        capture.rounds.iter_mut().flat_map(|round| &mut round.sections).for_each(|section| section.2.clear());
    })
}

fn edit_capture(mut cluster: CalmCluster, edit: fn(&mut Capture)) -> Option<&'static str> {
    (0..12).find_map(|_| {
        edit(&mut host::activity_mut(&mut cluster.0.world, HostId(0)).beacons);
        cluster.0.until(cluster.0.world.now() + TICK, |_| true);
        cluster.broken_within(0)
    })
}

/// A pair that is judged by one invariant.
fn pair(invariant: &str, settings: &[(&str, &str)]) -> CalmCluster {
    CalmCluster::of(2, &[&[("invariants", invariant)], settings].concat())
}

fn daemon_sends_no_beacons() -> Option<&'static str> {
    let mut cluster = pair("beacons-are-regular", &[]);
    cluster.configure_secretly(HostId(0), |config| config.beacons = false);
    cluster.broken_within(3)
}

/// The checkers know of no fault, so they expect the daemon to read each beacon.
fn close_beacon_socket(cluster: &mut CalmCluster, host: u32) {
    host::activity_mut(&mut cluster.0.world, HostId(host)).beacon_interfaces.clear();
}

fn node_reads_no_beacons(invariant: &str) -> Option<&'static str> {
    let mut cluster = pair(invariant, &[]);
    close_beacon_socket(&mut cluster, 1);
    // The status is checked only for a while after a step.
    cluster.act("status n0");
    cluster.broken_within(10)
}

fn deaf_standby_takes_over() -> Option<&'static str> {
    let mut cluster = pair("pair-waits", &[]);
    cluster.inject(cut_heartbeats());
    assert_eq!(cluster.broken_within(2), None);
    close_beacon_socket(&mut cluster, 1);
    cluster.broken_within(2)
}

/// A pair whose disks say that beacons have never passed, unknown to its daemons.
fn pair_with_forged_records(invariant: &'static str) -> CalmCluster {
    let mut cluster = pair(invariant, &[]);
    cluster.act("beacons-drop all");
    for host in [HostId(0), HostId(1)] {
        for verdict in host::files_mut(&mut cluster.0.world, host).beacon_record.interfaces.values_mut() {
            *verdict = standin_cluster::Passage::Never;
        }
    }
    cluster
}

fn standby_ignores_its_record() -> Option<&'static str> {
    let mut cluster = pair_with_forged_records("pair-does-not-guess");
    assert_eq!(cluster.broken_within(5), None);
    cluster.inject(cut_heartbeats());
    cluster.broken_within(2)
}

fn holder_forgets_its_address() -> Option<&'static str> {
    pair_with_forged_records("pair-takes-over").broken_within(5)
}

fn cut_heartbeats() -> Fault {
    let scenario = parse::<ClusterKit>("nodes 2; at 1s cut private n0 <-> n1").unwrap();
    let StepAction::Fault(cut) = &scenario.steps[0].deed else { panic!("a cut is a fault") };
    cut.clone()
}

fn standby_stays_idle() -> Option<&'static str> {
    let mut cluster = pair("pair-takes-over", &[]);
    cluster.configure_secretly(HostId(1), |config| config.addresses[0].nodes = vec![config.nodes[0]]);
    cluster.inject(Fault::PowerOff(Target::One(HostId(0))));
    cluster.broken_within(6)
}

fn last_resort_keeps_its_address() -> Option<&'static str> {
    let mut cluster = pair(
        "impaired-holder-yields",
        &[("checks", "web every=200ms timeout=200ms down-after=1 if-down=serve-last")],
    );
    cluster.ask_secretly_on(
        HostId(1),
        Request::Drain { node: 1, state: Maintenance::Drained, seconds: None, force: true, by: None },
    );
    assert_eq!(cluster.broken_within(1), None);
    cluster.inject(cut_heartbeats());
    cluster.act("service-stop n0 web");
    cluster.broken_within(8)
}

fn isolated_host_announces() -> Option<&'static str> {
    let mut cluster = CalmCluster::of(2, &[("networks", "1")]);
    cluster.act("port-dead n0");
    assert_eq!(cluster.broken_within(8), None);
    let soon = cluster.0.world.now() + TICK;
    host::activity_mut(&mut cluster.0.world, HostId(0)).announced = soon;
    cluster.broken_within(1)
}

fn gateway_is_probed_six_times_at_once() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    let now = Instant::START + Duration::from_secs(10);
    host::activity_mut(&mut cluster.0.world, HostId(0)).gateway_probes = [Some(now); 6];
    cluster.broken_within(1)
}

fn dead_port_is_kept(header: &str) -> Option<&'static str> {
    broken_by(&format!(
        "{header}; plant dead-port-is-kept; set vips 1; set prefer 10.1.0.10@n0\nat 6s port-dead n0\nend 11s"
    ))
}
