//! Hooks, units and resets of clients do not follow their addresses.

use standin_base::machine::JobId;
use standin_cluster::{Done, Failure, Job, MissingService, ServiceOutage, Warning};
use standin_sim_engine::kit_helpers::usual_vip4;

use super::*;
use crate::check::rules::service_status::judge_level;
use crate::host::systemd::{self, UnitEvent};

pub(super) const PROOFS: &[Proof] = &[
    ("hooks-run-in-order", || {
        hooks_start_together(&[("address-up", "10.1.0.10"), ("address-down", "10.1.0.10")])
    }),
    ("hooks-keep-their-limit", || {
        hooks_start_together(&[("address-up", "10.1.0.10"), ("address-up", "10.1.0.11")])
    }),
    ("own-hook-has-cleanup", || hooks_start_together(&[("address.address-up", "10.1.0.10")])),
    ("failed-hook-is-shown", || hooks_start_together(&[("fit", "")])),
    ("reported-state-is-true", state_is_false),
    ("unit-stops-first", address_leaves_before_its_unit),
    ("available-needs-units", || daemon_runs_another_unit(0, None, None)),
    ("failed-service-is-an-outage", grace_hides_a_failure),
    ("holder-runs-units", || daemon_runs_another_unit(0, Some("slow.service"), None)),
    ("unit-needs-address", || daemon_runs_another_unit(1, None, Some("unit n1 web.service start"))),
    ("resets-can-be-disabled", forbidden_tickle_is_sent),
];

const UNITS: &[(&str, &str)] = &[("units", "10.1.0.10 web.service")];

/// The daemon knows nothing of these hooks.
fn hooks_start_together(hooks: &[(&str, &str)]) -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("hooks-at-once", "1"), ("address-hooks", "all")]);
    let (now, log) =
        (cluster.0.world.now(), &mut host::activity_mut(&mut cluster.0.world, HostId(0)).hook_log);
    *log = Default::default();
    for &(name, address) in hooks {
        log.record(
            name.into(),
            &[("STANDIN_ADDRESS".into(), address.into())],
            now..now + TICK,
            &Done::Finished,
        );
    }
    cluster.broken_within(3)
}

fn state_is_false() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("state-hooks", "all")]);
    let states = host::activity_mut(&mut cluster.0.world, HostId(0)).hook_log.states.values_mut();
    states.filter(|calls| calls.last == "BACKUP").for_each(|calls| calls.last = "FAULT".into());
    cluster.broken_within(5)
}

fn address_leaves_before_its_unit() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(UNITS);
    cluster.act("drain n0");
    cluster.forge(HostId(0), Notice::Releasing { address: usual_vip4(0) });
    cluster.broken_within(1)
}

fn daemon_runs_another_unit(host: u32, unit: Option<&str>, action: Option<&str>) -> Option<&'static str> {
    let (mut cluster, host) = (CalmCluster::new(UNITS), HostId(host));
    if let Some(unit) = unit {
        systemd::act(&mut cluster.0.world, host, unit, UnitEvent::SlowStart(Duration::from_secs(60)));
    }
    cluster.configure_secretly(host, |config| {
        config.addresses[0].units = unit.into_iter().map(String::from).collect();
    });
    if let Some(action) = action {
        cluster.act(action);
    }
    cluster.broken_within(10)
}

/// The status reports that the unit has failed on n1, but treats its start on the holder as a first one.
fn grace_hides_a_failure() -> Option<&'static str> {
    let cluster = CalmCluster::new(UNITS);
    let file = host::active_config(&cluster.0.world, HostId(0));
    let mut status = host::status(&cluster.0.world, HostId(0)).expect("the daemon runs");
    assert!(judge_level(&status, file).is_ok());

    let unit = String::from("web.service");
    let why = MissingService::UnitStarting(unit.clone());
    status.addresses[0].service_outage = Some(ServiceOutage { why, failed: false, seconds: 0 });
    status.warnings.push(Warning::UnitFailed {
        node: status.nodes[1].name(),
        unit,
        problem: Failure::default(),
    });

    judge_level(&status, file).err().map(|violation| violation.checker)
}

fn forbidden_tickle_is_sent() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("reset-clients", "false")]);
    cluster.act("clients-connect 10.1.0.10 1");
    let connections = host::clients(&cluster.0.world).all.keys().copied().collect();
    let tickle = Job::Tickle { interface: "eth1".into(), connections };
    crate::clients::start_job(&mut cluster.0.world, (HostId(1), JobId(0)), tickle);
    cluster.broken_within(1)
}
