//! Tests of what each node records of a move, before any history is shared.

use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{Cause, CauseNode, LastMove, MoveRecord, MoveStage, Reader, Silence};
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::player::Player;
use crate::{ClusterKit, host};

const ADDRESS: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 1, 0, 10));
/// The address starts on n0, and fails over to n1.
const ONE_ADDRESS: &str = "set vips 1; set prefer 10.1.0.10@0+1; set first-leader n0";

/// A scenario that has run for some time.
struct Run(Player);

impl Run {
    fn of(nodes: u32, lines: &[&str], seconds: u64) -> Self {
        let text = format!("nodes {nodes}; {ONE_ADDRESS}\n{}\nend {seconds}s", lines.join("\n"));
        let scenario = parse::<ClusterKit>(&text).unwrap();
        let mut player = Player::start(&scenario.setup).unwrap();
        player.play(&scenario.steps);
        player.run_until(Moment::START + Duration::from_secs(seconds));
        Self(player)
    }

    fn records(&self, node: u32) -> &[MoveRecord] {
        &host::files(self.0.world(), HostId(node)).moves
    }

    fn last(&self, node: u32) -> &MoveRecord {
        self.records(node).last().unwrap()
    }

    fn last_move(&self, node: u32) -> LastMove {
        let status = host::status(self.0.world(), HostId(node)).unwrap();
        status.address(ADDRESS).unwrap().last_move.clone().unwrap()
    }

    /// The serial in the status of a node.
    fn serial(&self, node: u32) -> Option<u64> {
        host::status(self.0.world(), HostId(node)).unwrap().address(ADDRESS).unwrap().serial
    }

    fn reason_of_address_down(&self, node: u32) -> &str {
        let runs = &host::activity(self.0.world(), HostId(node)).unwrap().hook_log.runs;
        &runs.iter().rfind(|run| run.name == "address-down").unwrap().reason
    }
}

fn node_address(node: u8) -> IpAddr {
    IpAddr::from([10, 0, 0, node + 1])
}

fn silence_of(record: &MoveRecord) -> &Silence {
    let Cause::NoQuorum { silence: Some(silence), .. } = &record.why else { panic!("{record:#?}") };
    silence
}

fn unheard(silence: &Silence) -> Vec<IpAddr> {
    silence.unheard.iter().filter_map(CauseNode::address).collect()
}

#[test]
fn the_nodes_that_see_a_move_give_it_the_same_serials() {
    let first = Run::of(3, &["at 3s look"], 4).serial(0).unwrap();

    for step in ["move 10.1.0.10 n1", "drain n0", "stop n0", "power-off n0", "pause n0"] {
        let run = Run::of(3, &[&format!("at 4s {step}")], 9);

        for node in [1, 2] {
            let record = run.last(node);
            assert_eq!(record.from_serial, Some(first), "{step}: {record:#?}");
            assert_eq!(record.to_serial, run.serial(1), "{step}: {record:#?}");
            assert!(record.to_serial > record.from_serial, "{step}: {record:#?}");
            assert!(record.had_quorum, "{step}: {record:#?}");
        }
    }
}

#[test]
fn a_repair_keeps_its_serial() {
    let run = Run::of(3, &["at 4s address-del n0 10.1.0.10"], 8);

    let record = run.last(0);
    assert_eq!(record.from_serial, Some(run.serial(0).unwrap()));
    assert_eq!(record.to_serial, record.from_serial);
}

#[test]
fn a_holder_that_was_cut_off_has_the_serials_of_the_others_but_had_no_quorum() {
    let run = Run::of(3, &["at 4s partition private n0 | n1 n2", "at 10s heal"], 15);

    let own = run.last(0);
    let seen = run.last(1);
    assert_eq!(own.stage, MoveStage::Resolved);
    assert_eq!((own.from_serial, own.to_serial), (seen.from_serial, seen.to_serial));
    assert!(!own.had_quorum);
}

#[test]
fn a_lost_quorum_names_the_nodes_that_were_not_heard() {
    let steps = ["at 4s power-off n2", "at 6s cable-pull n1 private", "at 12s cable-plug n1 private"];
    let run = Run::of(3, &steps, 17);

    assert_eq!(unheard(silence_of(run.last(0))), [node_address(1), node_address(2)]);
    assert_eq!(unheard(silence_of(run.last(1))), [node_address(0), node_address(2)]);
    assert_eq!(run.last(1).why.blamed_node(), None);

    let provisional = run.records(0).iter().rfind(|record| record.stage == MoveStage::Provisional).unwrap();
    assert!(provisional.why.describe(Reader::OPERATOR).ends_with("but not node 10.0.0.2 or node 10.0.0.3"));
}

#[test]
fn a_node_without_a_link_does_not_blame_the_holder() {
    let steps = [
        "at 4s cable-pull n1 private and cable-pull n1 public",
        "at 6s power-off n2",
        "at 8s power-off n0",
        "at 10s power-on n0",
        "at 14s cable-plug n1 private and cable-plug n1 public",
    ];
    let run = Run::of(3, &steps, 20);

    let record = run.last(1);
    assert_eq!(silence_of(record).without_link, ["eth1"]);
    assert_eq!(record.why.blamed_node(), None);
}

#[test]
fn a_holder_that_has_rebooted_is_blamed_for_the_lost_quorum() {
    let run = Run::of(3, &["at 4s power-off n2", "at 6s power-off n0", "at 12s power-on n0"], 18);

    assert_eq!(run.last(1).why.blamed_node(), Some(node_address(0)));
}

#[test]
fn a_returning_node_does_not_take_the_stored_holder_for_one_without_a_service() {
    let steps = [
        "set units 10.1.0.10 web.service",
        "at 6s power-off n4",
        "at 8s partition private n0 n4 | n1 n2 n3",
        "at 12s power-on n4",
        "at 20s stop n0",
        "at 25s heal",
    ];
    let run = Run::of(5, &steps, 32);

    let is_service_down = |record: &&MoveRecord| matches!(record.why, Cause::ServiceDown { .. });
    assert_eq!(run.records(4).iter().find(is_service_down), None);
    assert_eq!(run.last(4).to_address, Some(node_address(1)));
}

#[test]
fn the_status_dates_a_missed_move_only_as_before_its_discovery() {
    let was_off = ["at 4s power-off n2", "at 8s move 10.1.0.10 n1 on n0", "at 14s power-on n2"];
    let was_cut_off = ["at 4s partition private n0 n1 | n2", "at 8s move 10.1.0.10 n1 on n0", "at 14s heal"];

    for steps in [was_off, was_cut_off] {
        let run = Run::of(3, &steps, 20);

        let seen = run.last_move(1);
        let found = run.last_move(2);
        assert!(!seen.before, "{seen:#?}");
        assert!(found.before, "{found:#?}");
        assert!(found.unix_micros > seen.unix_micros, "{found:#?}");
        assert!(!run.last(2).had_quorum);
        assert_eq!(run.last(2).to_serial, run.last(1).to_serial);
    }
}

#[test]
fn a_holder_that_resumes_tells_its_hook_of_the_stall() {
    for stop in ["300ms", "8s"] {
        let steps = [
            "set units 10.1.0.10 web.service; set hooks address-down",
            &format!("at 5s unit n0 web.service slow-stop {stop}"),
            "at 6s pause n0",
            "at 11s resume n0",
        ];
        let run = Run::of(3, &steps, 25);

        let reason = run.reason_of_address_down(0);
        assert!(reason.contains("stalled for") || reason.contains("lost the majority"), "{stop}: {reason}");
    }
}

#[test]
fn a_failback_does_not_tell_the_hook_that_no_node_took_the_address() {
    let steps = [
        "set hooks address-down; set return-home true; set return-home-after 1s",
        "at 4s stop n0",
        "at 8s start n0",
    ];
    let run = Run::of(3, &steps, 15);

    assert_eq!(run.reason_of_address_down(1), "it is no longer assigned to this node");
}

#[test]
fn the_downtime_after_all_hosts_have_crashed_is_a_lower_bound() {
    let run = Run::of(3, &["at 4s power-off all", "at 20s power-on n0", "at 27s power-on n1"], 32);

    for node in [0, 1] {
        let record = run.last(node);
        assert_eq!(record.why, Cause::UnservedAtStart);
        assert!(record.at_least && !record.at_most, "{record:#?}");
        assert!(!record.had_quorum);
        assert!(run.last_move(node).before);
    }

    // n0 cannot know what happened while it waited for a quorum.
    assert!(run.last(0).downtime.unwrap() < Duration::from_secs(1));
    assert!(run.last(1).downtime.unwrap() > Duration::from_millis(500));
}

#[test]
fn an_outage_that_begins_at_the_first_start_is_recorded() {
    let steps = [
        "set checks web; set address-checks 10.1.0.10 web",
        "at 0s service-stop all web",
        "at 20s service-start all web",
    ];
    let run = Run::of(3, &steps, 26);

    for node in 0..3 {
        let [start, end] = run.records(node) else { panic!("{:#?}", run.records(node)) };
        assert_eq!((&start.why, start.to), (&Cause::UnservedAtStart, None));
        assert!(end.at_least);
        assert!((20..23).contains(&end.downtime.unwrap().as_secs()), "{end:#?}");
        assert_eq!(end.to_serial, Some(run.serial(node).unwrap()));
    }
}

#[test]
fn an_outage_that_outlasts_the_daemons_has_a_lower_bound() {
    let steps = [
        "set checks web; set address-checks 10.1.0.10 web",
        "at 4s service-stop all web",
        "at 10s crash all",
        "at 12s start all",
        "at 30s service-start all web",
    ];
    let run = Run::of(3, &steps, 36);

    let [.., start, end] = run.records(1) else { panic!("{:#?}", run.records(1)) };
    assert_eq!(start.why.failed_check(), Some("web"));
    assert!(end.at_least);
    assert!((18..21).contains(&end.downtime.unwrap().as_secs()), "{end:#?}");
}

#[test]
fn an_ordinary_first_start_is_no_outage() {
    let run = Run::of(3, &["at 3s look"], 15);

    assert!(run.records(0).iter().all(|record| !record.is_outage && !record.at_least));
}
