use proptest::prelude::*;
use standin_base::text::lines;
use standin_base::time::Duration;
use standin_cluster::{Cause, MoveStage};
use standin_leases::addresses::reason::{Obstacle, Reason};
use standin_sim_engine::campaign::prepare;
use standin_sim_engine::kit_helpers::setup;
use standin_sim_engine::outcome::{Outcome, Verdict};
use standin_sim_engine::plan::Overrides;
use standin_sim_engine::scenario::command::{Show, run_text};
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::world::time::Moment;

use super::settings::HOST_SETTINGS;
use super::*;
use crate::player::Player;

const MANUAL: &str = include_str!("../../../scenarios/README.md");

fn play(text: &str) -> Outcome {
    run_text::<ClusterKit>(text, Show::Trace)
        .unwrap_or_else(|why| panic!("{}", why.render("test", text)))
        .outcome
}

fn refusal(text: &str) -> String {
    run_text::<ClusterKit>(text, Show::Verdict).expect_err(text).render("test", text)
}

fn action(text: &str) -> Result<Action, Problem> {
    ClusterKit::parse_action(&lines(text).flat_map(Piece::words).collect::<Vec<_>>(), 3)
}

#[test]
fn actions_and_what_undoes_them_are_read_as_they_print() {
    let all = [
        "stop leader",
        "restart-gracefully n1",
        "start-as n1 drained",
        "edit all nodes n0 n1 10.0.0.9",
        "edit n0 broken and restart n0",
        "reconfigure n0 checks web process every=2s, db",
        "reload n0 and sighup n1 and delete-node-list n2 and mark-founder n2 and status n0",
        "clone n0 n1 and unclone n1",
        "copy-node-list n0 n1 and save-node-list all and restore-node-list n2 and downgrade-node-list n0",
        "cut-node-list n1 2",
        "drain leader as banned for 30s force on n1",
        "undrain all",
        "force-quorum n0 and force-quorum all no-probe",
        "drain-persistently leader force on n1 and pause-moves n0 for 30s and pause-moves n1 and resume-moves n2",
        "move 10.1.0.10 n1 on n0",
        "pin all all on n0 and unpin 10.1.0.11 n1",
        "add-connection n0 10.1.0.10:445 10.2.0.1:5000",
        "remove-connection n0 [fd01::10]:445 [fd02::1]:5000",
        "list-connections n0 10.1.0.10",
        "clients-connect 10.1.0.10 3 and clients-connect fd01::10 1 unlisted and clients-close 10.1.0.10 2",
        "check-fail n0 web and check-hang n0 web and check-slow n0 web 2s and check-fine n0 web",
        "hook-fail n0 fit and hook-hang n0 start and hook-slow n0 address-up 2s and hook-fine n0 unfit",
        "service-stop n0 web and service-hang n2 web and service-start n1 web",
        "routes-refuse n0 and routes-accept n1 and routes-flush all",
        "removals-refuse n0 and removals-accept all",
        "kill-guard n0 and udp all off",
        "firewall n0 stateful and firewall n1 in udp and firewall all out tcp and firewall n2 off",
        "unit n0 web.service start",
        "unit n0 web.service slow-start 20s",
        "uplink-down n0 and uplink-up all",
        "endpoint-block n0 and endpoint-free all",
        "interface-rename n0 and interface-rename-back all",
        "gateway-ignore n0 and gateway-answer all",
        "gateway-stale n0 and gateway-fresh all",
        "default-route-del n0 and default-route-add all",
        "port-dead n0 n1 and port-fine n2",
        "beacons-drop n0 in and beacons-drop n1 out and beacons-drop all and beacons-pass n0",
        "beacons-drop n0 eth1",
        "log-stall n0 and log-resume all",
        "provider-refuse n0 and provider-throttle n1 and provider-hang all and provider-fine n0",
        "provider-slow n0 2s and provider-late n1 500ms and provider-busy n2 50s and provider-point 10.1.0.10 n2",
        "pause-moves n0 for 30s and resume-moves n1 and drain-persistently n1 for 9s force on n0",
        "fence-defeat n0 and fence-restore all and announcements-drop n1 and announcements-pass all",
        "drill-fail 10.1.0.10 n1 and drill-fail fd01::10 all takeover on n0",
        "drill-pass 10.1.0.10 n1 and drill-pass 10.1.0.10 all untested on n0",
        "drill-forget 10.1.0.10 n1 and drill-forget all all on n0",
        "message-cost n0 2ms and message-cost all off",
    ];
    for text in all {
        let read = action(text).unwrap_or_else(|why| panic!("{text}: {why:?}"));
        assert_eq!(read.to_string(), text);
        assert_eq!(read.undo().map(|undo| action(&undo.to_string())), read.undo().map(Ok), "{text}");
    }
    for verb in verbs::VERBS {
        assert!(all.iter().any(|text| text.split(' ').any(|word| word == *verb)), "{verb}");
    }
}

#[test]
fn a_node_may_be_drained_in_several_ways_at_once() {
    let scenario = "at 2s drain n1 as stopped force and drain n1 as banned for 9s force\n\
                    expect within 1s problem n0 n1 stopped\nexpect within 1s problem n0 n1 banned\nend 3s";
    assert_eq!(play(scenario).verdict, Verdict::Passed);
}

#[test]
fn the_words_of_ctdb_are_refused() {
    for (text, problem) in [
        ("set public 3\nat 1s look", "there is no setting `public`"),
        ("at 1s disable n0", "`disable` is not a verb"),
        ("expect pnn n0 0", "`pnn` is not a fact"),
    ] {
        assert!(refusal(text).contains(problem), "{}", refusal(text));
    }
}

#[test]
fn a_wrong_setting_is_refused_with_the_reason() {
    assert!(refusal("set witneses n1\nat 1s look").contains("did you mean `witnesses`?"));
    assert!(refusal("set witnesses 7\nat 1s look").contains("`witnesses` cannot be `7`"));
    assert!(refusal("at 1s edit n0 timing slow").contains("`normal`, `fast`, or a time"));
}

#[test]
fn every_setting_verb_and_fact_is_in_the_manual() {
    let manual =
        MANUAL.split("<!-- cluster -->").nth(1).and_then(|rest| rest.split("<!-- /cluster -->").next());
    let manual = manual.expect("the manual has a part on this kit");
    let settings = HOST_SETTINGS.iter().chain(options::OPTIONS).map(|(name, _)| name);
    for word in settings.chain(verbs::VERBS).chain(facts::FACTS) {
        assert!(manual.contains(&format!("`{word} ")) || manual.contains(&format!("`{word}`")), "{word}");
    }
}

#[test]
fn split_brain_is_found_unless_the_manual_names_the_exception() {
    let unguarded = "at 2s kill-guard n0\nat 2s crash n0\nend 4s";
    let split = "at 2s partition private n0 | n1\nend 4s";
    for (text, is_twice, is_excused) in [
        (format!("nodes 2\n{split}"), false, true),
        (format!("nodes 2; set beacons false\n{split}"), true, true),
        (format!("set fence guard\n{unguarded}"), true, true),
        (format!("set fence packets\n{unguarded}"), false, true),
        ("plant lease-without-margin\nset fence guard\nat 2s hang n1\nend 4s".to_owned(), true, false),
    ] {
        let outcome = play(&text);
        assert_eq!(outcome.verdict == Verdict::Passed, is_excused, "{text}: {:?}", outcome.verdict);
        let seen_twice = outcome.addresses.iter().any(|address| address.twice.count > 0);
        assert_eq!(seen_twice, is_twice, "{text}");
    }
}

#[test]
fn healing_restarts_a_daemon_that_was_still_shutting_down() {
    let text = "at 2s pause n0\nat 2s stop n0\nat 3s heal\nat 5s look\nexpect status-ok n0\n\
                at 5s stop n1\nexpect within 1s for 1s not running n1\nend 7s";
    assert_eq!(play(text).verdict, Verdict::Passed);
}

#[test]
fn the_remedy_is_applied_once_and_only_where_the_cluster_does_not_recover() {
    for (text, count) in [
        (include_str!("../../../scenarios/cluster/membership/last_voter_founds_another_cluster.scn"), None),
        (include_str!("../../../scenarios/cluster/membership/lost_list_strands_a_change.scn"), Some(&1)),
    ] {
        let outcome = play(text);
        assert_eq!((&outcome.verdict, outcome.faults.get("force-quorum")), (&Verdict::Passed, count));
    }
}

#[test]
fn a_node_logs_the_fault_that_made_an_address_move() {
    // What happens to n0, which has the address; what n0 logs, and what the others do.
    for (fault, own, others) in [
        ("power-off n0", "", "was lost: last heard at"),
        ("crash n0", "", "was lost: last heard at"),
        ("hang n0", "", "was lost: last heard at"),
        // Without a quorum it cannot know where the address has gone.
        ("cable-pull n0 private", "", "was lost: last heard at"),
        ("cable-pull n0 public", "had no link on eth1", "had no link on eth1"),
        ("check-fail n0 web", "was unhealthy: check web", "was unhealthy: check web"),
        ("drain n0", "was drained", "was drained"),
        ("stop n0", "was shutting down", "was shutting down"),
        ("address-del n0 10.1.0.10", "vanished from eth1, and was restored", "vanished from eth1"),
        ("move 10.1.0.10 n1", "moved by hand", "moved by hand"),
    ] {
        let head = "set vips 1; set prefer 10.1.0.10@0; set checks web every=200ms";
        let outcome = play(&format!("{head}\nat 4s look\nexpect holds n0 1\nat 4s {fault}\nend 7s"));
        assert_eq!(outcome.verdict, Verdict::Passed, "{fault}");
        for (host, wanted) in [(0, own), (1, others), (2, others)] {
            let lines = outcome.lines.iter().filter(|line| line.at.0 >= 4_000_000 && line.kind == "moved");
            let lines: Vec<_> =
                lines.filter(|line| line.host == Some(HostId(host))).map(ToString::to_string).collect();
            assert_eq!(lines.is_empty(), wanted.is_empty(), "{fault}, at n{host}: {lines:?}");
            assert!(lines.iter().all(|line| line.contains(wanted)), "{fault}, at n{host}: {lines:?}");
        }
    }
}

#[test]
fn the_history_names_a_stall_an_outage_of_all_hosts_and_a_preference() {
    let stall = "at 4s pause n0\nat 4.6s resume n0\nend 8s";
    let restart = "at 4s stop all\nat 19s start all\nend 24s";
    let power_loss = "at 4s power-off all\nat 19s power-on all\nend 24s";
    let preference = "set return-home true; set return-home-after 0s\nat 4s pause-moves n0\n\
                      at 5s edit all prefer 10.1.0.10@n1 and reload all\nat 65s resume-moves n0\nend 68s";
    for (nodes, steps, wanted) in [
        (2, stall, "node 10.0.0.1 stalled for 0."),
        (3, stall, "; `timing` tolerates 0.2"),
        (2, restart, "when the daemon on this node started; down for 1"),
        (3, restart, "s at most"),
        (3, power_loss, "no node served it when the daemon on this node started"),
        (2, preference, "it failed back to node 10.0.0.2, which it prefers"),
    ] {
        let outcome = play(&format!("nodes {nodes}; set vips 1; set prefer 10.1.0.10@0\n{steps}"));
        assert_eq!(outcome.verdict, Verdict::Passed, "{steps}");
        for host in (0..nodes).map(HostId) {
            let lines = outcome.lines.iter().filter(|line| line.host == Some(host));
            let lines: Vec<_> = lines
                .filter(|line| line.kind == "moved" || line.kind == "outage")
                .map(ToString::to_string)
                .collect();
            assert!(lines.iter().any(|line| line.contains(wanted)), "{steps}, at {host}: {lines:#?}");
        }
    }
}

/// A daemon starts after a long absence. Once it has heard the holder, the address moves at each stage of its start-up.
#[test]
fn a_returning_node_invents_no_outage() {
    let is_manual = |cause: &Cause| matches!(cause.reason(), Some(Reason::Manual));
    let is_lost = |cause: &Cause| matches!(cause.obstacle(), Some(Obstacle::Lost { .. }));
    for at in (20_110..21_200).step_by(180) {
        for (step, is_crash) in [("move 10.1.0.10 n1 on n0", false), ("crash n0", true)] {
            let steps =
                format!("at 3s stop n4\nat 20s start n4\nat {at}ms {step}\nat 30s move 10.1.0.10 n2 on n1");
            let text = format!("nodes 5; set vips 1; set prefer 10.1.0.10@0+1\n{steps}\nend 34s");
            let outcome = play(&text);
            assert_eq!(outcome.verdict, Verdict::Passed, "{steps}");
            let lines = outcome.lines.iter().filter(|line| line.host == Some(HostId(4)));
            let moves: Vec<_> = lines.filter(|line| line.kind == "moved" || line.kind == "outage").collect();
            assert_eq!(moves.len(), 3, "{steps}: {moves:#?}");

            let causes = recorded_causes(&text, outcome.simulated, HostId(4));
            let [.., early, late] = &causes[..] else { panic!("{steps}: {causes:#?}") };
            let is_true = if is_crash { is_lost(early) } else { is_manual(early) };
            assert!(is_true && is_manual(late), "{steps}: {causes:#?}");
        }
    }
}

/// The causes in a host's history when a scenario has run for some time.
fn recorded_causes(text: &str, time: Duration, host: HostId) -> Vec<Cause> {
    let scenario = parse::<ClusterKit>(text).unwrap();
    let mut player = Player::start(&scenario.setup).unwrap();
    player.play(&scenario.steps);
    player.run_until(Moment::START + time);

    let records = host::files(player.world(), host).moves.iter();
    let settled = records.filter(|record| matches!(record.stage, MoveStage::Final | MoveStage::Resolved));
    settled.map(|record| record.why.clone()).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn no_value_of_a_setting_panics(
        name in proptest::sample::select([HOST_SETTINGS, options::OPTIONS].concat()),
        value in "(n?[0-9]{1,4}|10\\.1\\.0\\.1[01]|fd01::10|/16|/64|[@+, =]|none|web|every=|process|ms|s|é){0,7}",
    ) {
        if let Err(wrong) = ClusterKit::new(&setup(1, 3, &[(name.0, &value)])) {
            prop_assert_eq!((wrong.name.as_str(), wrong.expected.as_str()), name);
        }
    }
}

#[test]
fn settings_give_the_configuration_that_they_were_made_of() {
    let given = [
        ("nodes", "n2 n0 n1"),
        ("witnesses", "n1"),
        ("timing", "100ms"),
        ("fence", "guard"),
        ("vips", "3+1"),
        ("prefer", "10.1.0.10@2+0"),
        ("groups", "10.1.0.11+10.1.0.12"),
        ("return-home", "true"),
        ("return-home-after", "90s"),
        ("checks", "web tcp every=2s, db invert"),
        ("address-checks", "10.1.0.10 db web"),
        ("priority", "10.1.0.10 n0=150 n2=90"),
        ("weights", "10.1.0.10 web=-20"),
        ("no-preempt", "10.1.0.10"),
        ("hooks", "fit,node-lost"),
        ("claims", "10.1.0.10"),
        ("claims-at-once", "3"),
        ("units", "10.1.0.10 db.service,10.1.0.10 app.service"),
        ("start-timeout", "10.1.0.10 20s"),
        ("stop-timeout", "10.1.0.10 3s"),
        ("holder-checks", "app tcp start-within=30s every=5s, api"),
        ("address-holder-checks", "10.1.0.10 app api,10.1.0.11 api"),
    ];
    assert!(round_trip(&Layout::draft(&setup(1, 4, &given)).unwrap()));
}

#[test]
fn the_configurations_of_seeds_survive_their_translation() {
    let calm = Overrides { families: Some(Vec::new()), ..Overrides::default() };
    let kits = (0..500).map(|seed| prepare::<ClusterKit>(seed, &calm).unwrap().0);
    assert!(kits.filter(|kit| round_trip(&kit.layout)).count() > 450);
}

/// Compares the first host's file with its translation. False if that lists an option as not simulated.
fn round_trip(layout: &Layout) -> bool {
    // Groups are named by their position, and a command of an address that the file lacks never runs.
    let normalised = |file: &standin_cluster::Config| {
        let mut config = file.clone();
        config.sections.clear();
        for one in config.addresses.iter_mut().filter(|one| one.group.is_some()) {
            one.group = options::members_of_group(file, one.address).next().map(|it| it.address.to_string());
        }
        for hooks in [&mut config.hooks.own_up, &mut config.hooks.own_down, &mut config.hooks.on_state] {
            hooks.retain(|address, _| file.addresses.iter().any(|one| one.address == *address));
        }
        config
    };
    let translated = layout.files[0].scenario_settings(&layout.hosts, usize::MAX);
    let settings: Vec<_> = translated.settings.iter().map(|(name, value)| (*name, value.as_str())).collect();
    let copy = Layout::draft(&setup(1, layout.hosts.len() as u32, &settings)).unwrap();
    let is_complete = translated.not_simulated.is_empty();
    if is_complete {
        assert_eq!(normalised(&copy.files[0]), normalised(&layout.files[0]));
    }
    is_complete
}

#[test]
fn a_scenario_has_at_most_200_units() {
    for count in [200, 201] {
        let units: Vec<_> = (0..count).map(|unit| format!("10.1.0.10 u{unit}.service")).collect();
        assert_eq!(Layout::draft(&setup(1, 2, &[("units", &units.join(","))])).is_ok(), count == 200);
    }
}
