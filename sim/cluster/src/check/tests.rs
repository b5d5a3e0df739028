//! Each promise is shown to break: by a planted bug, or by something that is done behind the checkers' back.

use standin_base::machine::JobId;
use standin_base::text::{Piece, lines};
use standin_cluster::{Job, Maintenance, Order, Request, RequestId};
use standin_sim_engine::kit::Kit;
use standin_sim_engine::kit_helpers::{pass, setup, usual_vip4};
use standin_sim_engine::outcome::Verdict as Outcome;
use standin_sim_engine::plan::StepAction;
use standin_sim_engine::run::Run;
use standin_sim_engine::scenario::command::{Show, run_text};
use standin_sim_engine::world::fault::{Fault, Target};

use super::super::{ClusterKit, host};
use super::*;
use crate::host::systemd::UnitEvent;

/// The promise that breaks in a scenario, without its own expectations.
fn broken_by(text: &str) -> Option<&'static str> {
    let text = text.lines().filter(|line| !line.starts_with("expect")).collect::<Vec<_>>().join("\n");
    let played = run_text::<ClusterKit>(&text, Show::Verdict);
    match played.unwrap_or_else(|why| panic!("{}", why.render("test", &text))).outcome.verdict {
        Outcome::Passed => None,
        Outcome::Broken(violation) => Some(violation.checker),
        Outcome::Crash(crash) => panic!("{text}: {crash:?}"),
    }
}

#[test]
fn hosts_without_a_list_that_are_cut_off_may_found_a_second_cluster() {
    let text = "nodes 6\nset nodes n0 n1 n2; set vips 1; set beacons false\nat 4s partition private n0 n1 n2 | n3 n4 n5\n\
                at 5s edit n3 nodes n2 n3 n4 and edit n4 nodes n2 n3 n4\nat 5s start all\n\
                expect within 3s address 10.1.0.10 twice\nend 9s";
    let played = run_text::<ClusterKit>(text, Show::Verdict)
        .unwrap_or_else(|why| panic!("{}", why.render("test", text)));
    assert_eq!(played.outcome.verdict, Outcome::Passed);
}

#[test]
fn a_fault_that_has_not_caused_a_split_brain_does_not_excuse_it() {
    for fault in [
        "at 18.9s clock-jump n3 5s",
        "at 18.9s clock-jump n0 1ms",
        "at 18.9s clock-jump n0 100ms",
        "at 18.9s fence-defeat n1",
        "at 4s cut private n3 | n0 n1 n2\nat 4s clone n0 n3",
        "at 15s clock-jump n0 200ms",
        "at 5s clock-rate n0 +2%",
        "at 17s fence-defeat n0",
        "at 3s partition private n0 n1 n2 | n3 n4\nat 4s edit n3 nodes n2 n3 n4 and edit n4 nodes n2 n3 n4\n\
         at 4s start all\nat 6s power-off n3\nat 6s power-off n4\nat 10s disk-full n1",
    ] {
        let (early, late) = if fault.contains("18.9s") { ("", fault) } else { (fault, "") };
        let text = format!(
            "nodes 5; set nodes n0 n1 n2; set vips 1; set prefer 10.1.0.10@2+1; plant lease-revives\n\
             set keep-connections 0s\n{early}\nat 18s pause n2\n{late}\nat 19s resume n2\nend 21s"
        );
        assert_eq!(broken_by(&text), Some("no-split-brain"), "{fault}");
    }
}

/// Three nodes that have run for ten seconds. The first address is on n0.
struct CalmCluster(Run<ClusterKit>);

impl CalmCluster {
    fn new(settings: &[(&str, &str)]) -> Self {
        let setup =
            setup(1, 3, &[&[("vips", "2"), ("prefer", "10.1.0.10@0,10.1.0.11@1")][..], settings].concat());
        let mut run = Run::new(ClusterKit::new(&setup).expect("valid settings"), &setup, false);
        run.start();
        let mut cluster = Self(run);
        assert_eq!(cluster.broken_within(10), None);
        cluster
    }

    fn act(&mut self, text: &str) {
        let words: Vec<_> = lines(text).flat_map(Piece::words).collect();
        self.0.apply(&StepAction::Protocol(ClusterKit::parse_action(&words, 3).expect(text)));
    }

    /// A request to n0 that the checkers do not learn of.
    fn ask_secretly(&mut self, request: Request) {
        host::activity_mut(&mut self.0.world, HostId(0)).unanswered.insert(RequestId(1_000));
        self.0.world.order(HostId(0), Order::Request(RequestId(1_000), request));
    }

    /// Lets time pass, and withholds the news from the checkers.
    fn pass_secretly(&mut self) {
        pass(&mut self.0.world, Duration::from_secs(3));
    }

    fn broken_within(&mut self, seconds: u64) -> Option<&'static str> {
        self.0.until(self.0.world.now() + Duration::from_secs(seconds), |_| true);
        self.0.broken().map(|violation| violation.checker)
    }

    fn broken_at_the_end(&mut self) -> Option<&'static str> {
        self.0.finish(true);
        self.0.broken().map(|violation| violation.checker)
    }
}

const DRAIN: Request = Request::Drain { node: 0, state: Maintenance::Drained, seconds: None, force: true };

#[test]
fn an_address_that_leaves_its_node_without_a_reason_is_found() {
    for (return_home, promise) in [("false", "address-stays"), ("true", "preferred-node-serves")] {
        let mut cluster = CalmCluster::new(&[("return-home", return_home), ("return-home-after", "1s")]);
        cluster.ask_secretly(DRAIN);
        assert_eq!(cluster.broken_within(3), Some(promise));
    }
}

#[test]
fn a_move_that_is_given_up_early_is_found() {
    let mut cluster = CalmCluster::new(&[("claims", "10.1.0.10")]);
    cluster.act("provider-refuse n0");
    cluster.act("provider-point 10.1.0.10 n2");
    // The checker sees the first `take` accepted again, and the daemon does not.
    let calls = &mut host::provider_mut(&mut cluster.0.world).calls;
    calls.push(calls[0]);
    assert_eq!(cluster.broken_within(6), Some("slow-move-is-awaited"));
}

#[test]
fn a_drained_node_that_serves_is_found() {
    let mut cluster = CalmCluster::new(&[("return-home", "true"), ("return-home-after", "0s")]);
    cluster.act("drain n0");
    assert_eq!(cluster.broken_within(5), None);
    cluster.ask_secretly(Request::Undrain { node: 0, state: Maintenance::Drained });
    assert_eq!(cluster.broken_within(3), Some("ineligible-node-is-idle"));
}

#[test]
fn a_tickle_that_the_file_forbids_is_found() {
    let mut cluster = CalmCluster::new(&[("reset-clients", "false")]);
    cluster.act("clients-connect 10.1.0.10 1");
    let connections = host::clients(&cluster.0.world).all.keys().copied().collect();
    let tickle = Job::Tickle { interface: "eth1".into(), connections };
    super::super::clients::start_job(&mut cluster.0.world, (HostId(1), JobId(0)), tickle);
    assert_eq!(cluster.broken_within(1), Some("resets-can-be-disabled"));
}

#[test]
fn an_address_outside_its_nodes_is_found() {
    let mut cluster = CalmCluster::new(&[("address-nodes", "10.1.0.10@0+1")]);
    cluster.act("edit all address-nodes 10.1.0.10@2 and sighup all");
    cluster.pass_secretly();
    cluster.act("status n0");
    assert_eq!(cluster.broken_within(1), Some("address-on-its-nodes"));
}

#[test]
fn a_hook_that_starts_too_early_or_fails_unseen_is_found() {
    for (hooks, promise) in [
        (&[("address-up", "10.1.0.10"), ("address-down", "10.1.0.10")][..], "hooks-run-in-order"),
        (&[("address-up", "10.1.0.10"), ("address-up", "10.1.0.11")], "hooks-keep-their-limit"),
        (&[("address.address-up", "10.1.0.10")], "own-hook-has-cleanup"),
        (&[("fit", "")], "failed-hook-is-shown"),
    ] {
        let mut cluster = CalmCluster::new(&[("hooks-at-once", "1"), ("address-hooks", "all")]);
        let (now, log) =
            (cluster.0.world.now(), &mut host::activity_mut(&mut cluster.0.world, HostId(0)).hook_log);
        *log = Default::default();
        for &(name, address) in hooks {
            log.record(
                name.into(),
                &[("STANDIN_ADDRESS".into(), address.into())],
                now..now + TICK,
                &standin_cluster::Done::Finished,
            );
        }
        assert_eq!(cluster.broken_within(3), Some(promise));
    }
}

#[test]
fn a_false_state_is_found() {
    let mut cluster = CalmCluster::new(&[("state-hooks", "all")]);
    let states = host::activity_mut(&mut cluster.0.world, HostId(0)).hook_log.states.values_mut();
    states.filter(|calls| calls.last == "BACKUP").for_each(|calls| calls.last = "FAULT".into());
    assert_eq!(cluster.broken_within(5), Some("reported-state-is-true"));
}

#[test]
fn a_split_group_is_found() {
    // After a secret move, destroyed sockets would be found first.
    let settings = [("groups", "10.1.0.10+10.1.0.11"), ("return-home", "true"), ("keep-connections", "0s")];
    let mut cluster = CalmCluster::new(&settings);
    cluster.act("edit all groups none and sighup all");
    cluster.pass_secretly();
    cluster.act("status n0");
    assert_eq!(cluster.broken_within(3), Some("group-on-one-node"));
}

#[test]
fn a_status_that_differs_from_the_hosts_is_found() {
    let mut cluster = CalmCluster::new(&[]);
    cluster.act("status n0");
    cluster.0.world.inject(&Fault::PowerOff(Target::One(HostId(2))));
    cluster.pass_secretly();
    assert_eq!(cluster.broken_within(1), Some("status-matches-kernels"));
}

#[test]
fn a_healthy_status_is_found_wrong_if_a_holder_or_all_standbys_do_not_answer() {
    for (broken, promise) in [(0, "healthy-means-served"), (1, "no-risk-means-redundant")] {
        let mut cluster = CalmCluster::new(&[]);
        cluster.act("firewall n2 stateful udp");
        for host in [broken, 2] {
            cluster.0.world.set_addresses_without_service(HostId(host), vec![usual_vip4(0)]);
        }
        assert_eq!(cluster.broken_within(10), Some(promise));
    }
}

#[test]
fn a_mistyped_check_that_every_node_accepts_is_found() {
    let mut cluster = CalmCluster::new(&[]);
    cluster.act("edit all checks web mistyped and reload n1 and reload n2");
    assert_eq!(cluster.broken_within(2), None);
    cluster.ask_secretly(Request::ForceReload);
    assert_eq!(cluster.broken_within(3), Some("reload-leaves-a-server"));
}

/// A report about the first address.
fn moved(from: Option<u32>, to: Option<u32>, why: &str, unserved: Duration) -> Notice {
    let [from_address, to_address] =
        [from, to].map(|node| node.map(|node| [10, 0, 0, node as u8 + 1].into()));
    let (addresses, why, text) = (vec![usual_vip4(0)], why.into(), String::new());
    Notice::Moved { addresses, from, to, from_address, to_address, unserved, why, text }
}

#[test]
fn a_downtime_without_the_detection_time_or_with_too_much_is_found() {
    for (why, fault) in [("was lost", None), ("was unhealthy: check web", Some("check-fail n0 web"))] {
        for (seconds, promise) in [
            (None, None),
            (Some(0), Some("reported-downtime-is-true")),
            (Some(9), Some("reported-downtime-is-true")),
        ] {
            let mut cluster = CalmCluster::new(&[("checks", "web")]);
            match fault {
                Some(fault) => cluster.act(fault),
                None => cluster.0.apply(&StepAction::Fault(Fault::PowerOff(Target::One(HostId(0))))),
            }
            assert_eq!(cluster.broken_within(if fault.is_some() { 3 } else { 2 }), None);
            let to = cluster.0.world.public_holders(usual_vip4(0)).next().unwrap();
            let report = seconds.map(|seconds| moved(Some(0), Some(to.0), why, Duration::from_secs(seconds)));
            cluster.0.world.news.extend(report.map(|report| News::Notice(HostId(1), report)));
            assert_eq!(cluster.broken_within(3), promise, "{why}, {seconds:?}");
        }
    }
}

#[test]
fn a_recorded_move_that_has_not_happened_is_found() {
    for (from, to) in [(Some(0), Some(2)), (Some(2), Some(0)), (None, Some(0)), (Some(0), None)] {
        let mut cluster = CalmCluster::new(&[]);
        cluster.0.world.news.push(News::Notice(HostId(1), moved(from, to, "", Duration::ZERO)));
        assert_eq!(cluster.broken_within(1), Some("recorded-move-happened"), "{from:?} to {to:?}");
    }
}

#[test]
fn what_healing_has_not_restored_is_found() {
    for (action, promise) in [
        ("edit all add-vip 10.1.0.77/16", "served-after-heal"),
        ("edit all nodes n0 n1", "nodes-follow-files"),
        ("edit all routes 10.1.0.10 default via 10.1.0.1", "routes-follow-address"),
        ("reload n0", "request-is-answered"),
    ] {
        let mut cluster = CalmCluster::new(&[]);
        cluster.act(action);
        assert_eq!(cluster.broken_at_the_end(), Some(promise));
    }
}

#[test]
fn a_unit_that_does_not_follow_its_address_is_found() {
    let cluster = || CalmCluster::new(&[("units", "10.1.0.10 web.service")]);
    let mut early = cluster();
    early.act("drain n0");
    early.0.world.news.push(News::Notice(HostId(0), Notice::Releasing { address: usual_vip4(0) }));
    assert_eq!(early.broken_within(1), Some("unit-stops-first"));
    for (host, unit, action, promise) in [
        (0, None, "", "available-needs-units"),
        (0, Some("slow.service"), "", "holder-runs-units"),
        (1, None, "unit n1 web.service start", "unit-needs-address"),
    ] {
        let (mut cluster, host) = (cluster(), HostId(host));
        let mut config = host::active_config(&cluster.0.world, host).clone();
        config.addresses[0].units = unit.into_iter().map(String::from).collect();
        for unit in &config.addresses[0].units {
            host::systemd::act(
                &mut cluster.0.world,
                host,
                unit,
                UnitEvent::SlowStart(Duration::from_secs(60)),
            );
        }
        cluster.0.world.order(host, Order::Configure(config.into()));
        if !action.is_empty() {
            cluster.act(action);
        }
        assert_eq!(cluster.broken_within(10), Some(promise));
    }
}

#[test]
fn faults_that_end_or_recur_by_themselves_are_followed() {
    for fault in [
        "flap private n1 | n0 n2 down 1s up 6s",
        "flap private n1 | n0 n2 down 100ms up 6s",
        "network-restart n1 private 200ms",
        "network-restart n1 private 330ms",
    ] {
        let text = format!("protocol cluster\nseed 1; nodes 3\nat 6s {fault}\nat 15s heal");
        assert_eq!(broken_by(&text), None, "{fault}");
    }
}
