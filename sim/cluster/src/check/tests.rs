//! Each promise is shown to break: by a planted bug, or by something that is done behind the checkers' back.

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
fn the_checkers_alone_find_each_planted_bug_in_its_scenario() {
    let (split, out) = ("no-split-brain", "served-by-majority");
    let mut missed = Vec::new();
    for (plant, scenario, promise) in [
        ("any-two-voters-are-a-pair", "membership/replacing_a_dead_node_makes_no_pair", split),
        ("failed-write-is-acknowledged", "membership/full_disks_hold_a_change_up", split),
        ("grant-shrinks", "reload/fast_timing_keeps_running_grants", split),
        (
            "one-file-suffices",
            "membership/file_of_the_leader_alone_removes_no_node",
            "status-matches-kernels",
        ),
        ("no-cluster-identity", "membership/repaired_host_brings_an_old_list", "adoption-follows-rules"),
        ("proposal-counts-at-a-start", "membership/restart_activates_no_proposal", "list-is-stored"),
        ("pair-keeps-its-incarnation", "pairs/host_boots_with_an_earlier_time", out),
        ("long-messages-by-udp-only", "network/election_where_fragments_are_dropped", out),
        ("booting-partner-stays", "pairs/host_that_boots_unheard_yields", "address-stays"),
        ("stop-releases-at-once", "shutdown/restart_of_the_only_eligible_node", "served-until-exit"),
        ("silent-node-gets-a-vote", "membership/new_node_votes_after_its_silence", "lease-is-kept"),
        ("first-move-of-a-group-wins", "placement/group_moved_by_its_second_address", "move-arrives"),
        ("clocks-are-not-compared", "network/clock_runs_fast", "clock-drift-is-logged"),
        ("rival-ignores-the-verdict", "membership/second_cluster_yields_to_the_older", split),
        ("outdated-list-is-revived", "membership/outdated_list_is_not_revived", "adoption-follows-rules"),
        ("unrelated-cluster-silences", "membership/unrelated_cluster_silences_no_majority", out),
        ("joining-node-founds", "membership/new_hosts_only_join", "joining-node-waits"),
        ("other-fence-is-ignored", "pairs/different_fences_end_a_split_brain", split),
        ("outdated-report-is-a-move", "failover/outdated_report_records_no_move", "recorded-move-happened"),
        ("tentative-address-is-fatal", "network/own_address_is_still_tentative", "start-waits-for-address"),
        ("incarnation-is-reused", "failover/incarnation_is_not_reused", split),
        ("partner-stays-excluded", "pairs/partner_returns_before_its_lease_expires", out),
        ("needed-node-is-excluded", "network/excluded_node_is_needed_for_the_majority", out),
        ("candidate-counts-as-leader", "network/slow_candidate_is_not_the_leader", out),
        ("placement-outlives-restart", "drain/leader_misses_a_drain_and_a_restart", "drain-survives-restart"),
        ("candidate-counts-as-leader", "deaths/heartbeat_overtakes_a_vote", "death-ends-lease"),
        ("early-query-waits", "deaths/query_overtakes_the_death_notice", "death-ends-lease"),
        ("consent-binds-nobody", "beacons/deaf_holder_without_beacons", "heard-holder-is-respected"),
        (
            "outdated-report-is-a-move",
            "history/delayed_first_heartbeat_records_no_move",
            "recorded-move-happened",
        ),
        ("outdated-report-is-a-move", "history/assignment_overtakes_a_heartbeat", "recorded-move-happened"),
        (
            "outdated-report-is-a-move",
            "history/late_heartbeat_of_the_previous_daemon",
            "recorded-move-happened",
        ),
        ("lease-revives", "lapses/stalled_node_stays_fenced", split),
        ("lease-revives", "membership/second_cluster_excuses_no_other_split_brain", split),
        ("notice-before-fence", "deaths/killed_daemons_fail_over_at_once", split),
        ("long-grants-are-forgotten", "timing/restart_waits_out_long_grants", split),
        ("long-grants-are-forgotten", "fences/restart_waits_out_kernel_fence_grants", split),
        ("restarted-voter-obeys", "failover/restarted_voter_ignores_the_old_leader", split),
        ("clone-is-believed", "failover/clone_frees_no_address", split),
        ("failed-fence-is-trusted", "fences/defeated_fence_falls_back_on_the_guard", split),
        (
            "unannounced-address-is-kept",
            "fences/dropped_announcements_move_the_address",
            "holder-can-announce",
        ),
        ("silence-counts-as-loss", "hooks/node_lost_runs_on_the_majority_only", "lost-node-is-silent"),
        ("stop-counts-as-loss", "hooks/node_lost_ignores_a_graceful_stop", "lost-node-is-silent"),
        ("unreachable-address-is-kept", "routes/failing_route_moves_the_address", "holder-is-reachable"),
        ("unreachable-address-is-kept", "addresses/bridge_without_its_uplink", "holder-is-reachable"),
        ("unreachable-address-is-kept", "addresses/link_local_address_on_two_links", "holder-is-reachable"),
        ("late-peer-gets-no-connections", "clients/restarted_peer", "client-is-reset"),
        ("serial-is-used-unconfirmed", "serials/holder_is_cut_off_as_it_acquires", "serial-rises"),
        ("serial-reserve-is-reused", "serials/all_hosts_lose_power", "serial-rises"),
        ("absent-partner-skips-no-serials", "serials/pair_node_starts_alone", "serial-rises"),
        ("first-path-only", "paths/pair_survives_the_loss_of_its_private_link", split),
        ("pair-leader-keeps-all", "pairs/split_heals_and_addresses_stay", "address-stays"),
        ("holder-ignores-its-checks", "checks/addresses_follow_primary_and_replica", "required-check-is-up"),
        ("paused-holder-obeys-checks", "pause/checks_move_nothing", "paused-address-stays"),
        ("returning-node-revives-pause", "pause/resume_outlasts_an_absent_node", "pause-lasts-as-ordered"),
        ("stored-drain-is-ignored", "drain/persistent_drain", "drain-survives-restart"),
        ("weights-are-ignored", "checks/weights_are_added_up", "highest-score-serves"),
        ("holder-yields-to-deaf-partner", "beacons/deaf_standby_without_beacons", "holder-stays-while-apart"),
        ("pair-does-not-listen", "beacons/holder_hangs_as_a_cable_returns", split),
        ("wants-block-nothing", "beacons/simultaneous_start", split),
        ("both-holders-stay", "beacons/divided_link_heals", split),
        ("other-cluster-is-ignored", "beacons/new_hosts_out_of_reach", "second-cluster-waits"),
        ("other-cluster-is-ignored", "beacons/forced_quorum_waits", "second-cluster-waits"),
        ("dead-port-is-kept", "beacons/dead_port_with_a_second_path", "dead-port-fails-over"),
        ("one-lost-beacon-blames", "beacons/loss_is_no_dead_port", "working-port-is-kept"),
        ("gateway-is-ignored", "beacons/holder_reaches_the_gateway", "working-port-is-kept"),
        ("take-counts-as-verified", "claims/served_only_once_verified", "served-is-verified"),
        ("take-outlives-lease", "claims/late_call_is_repaired", "take-needs-lease"),
        ("claim-is-verified-once", "claims/late_call_is_repaired", "claim-converges"),
        ("unknown-counts-as-refusal", "claims/throttling_moves_nothing", "unknown-moves-nothing"),
        ("refused-claim-is-kept", "claims/refusal_moves_the_group", "refused-claim-moves"),
        ("claims-are-unbounded", "claims/hundred_addresses_fail_over", "calls-are-bounded"),
    ] {
        let path = format!("{}/../../scenarios/cluster/{scenario}.scn", env!("CARGO_MANIFEST_DIR"));
        let text = std::fs::read_to_string(path).expect(scenario);
        let found =
            broken_by(&text.replace("protocol cluster\n", &format!("protocol cluster\nplant {plant}\n")));
        missed.extend((found != Some(promise)).then_some((plant, found)));
    }
    assert_eq!(missed, []);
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
             {early}\nat 18s pause n2\n{late}\nat 19s resume n2\nend 21s"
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
    super::super::clients::start_job(&mut cluster.0.world, HostId(1), tickle);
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
fn a_split_group_is_found() {
    let mut cluster = CalmCluster::new(&[("groups", "10.1.0.10+10.1.0.11"), ("return-home", "true")]);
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
    for (host, action, promise) in
        [(0, "", "holder-runs-units"), (1, "unit n1 web.service start", "unit-needs-address")]
    {
        let (mut cluster, host) = (cluster(), HostId(host));
        let mut config = host::active_config(&cluster.0.world, host).clone();
        config.addresses[0].units.clear();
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
