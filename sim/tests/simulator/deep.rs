//! `rehearse --deep`: what it finds, that its scenarios agree, and that it keeps to its budget.

use serde_json::{Value, json};
use standin_sim::rehearsal::deep::{Budget, Deep};
use standin_sim::rehearsal::{Outage, Rehearsal, play, seen};
use standin_sim::world::time::Moment;
use standin_sim_cluster::ClusterKit;

const PAIR: &str = "protocol cluster\nnodes 2\nset node-names web1,<i>\nset vips 1\n";
const REFUSAL: &str = "kernel refuses addresses";

fn search(first: &str, jobs: usize, with_remedies: bool, budget: u64) -> Deep {
    let (rehearsal, _) = Rehearsal::read(PAIR).unwrap();
    Deep::search_within(&rehearsal, jobs, with_remedies, |name| name == first, budget)
}

/// The row that has this second fault.
fn row_with(report: &Value, second: &Value) -> Value {
    let mut rows = report["rows"].as_array().unwrap().iter();
    let row = rows.find(|row| row["second"].as_array().unwrap().contains(second));
    row.unwrap_or_else(|| panic!("no row has {second}: {report}")).clone()
}

#[test]
fn a_pair_without_beacons_splits_with_its_heartbeats() {
    let deep = search("beacons are dropped", 2, false, u64::MAX);
    let report = deep.json();
    assert_eq!(report["bugs"], json!([]));
    let row = row_with(&report, &json!({ "fault": "all heartbeats are lost", "on": "a holder" }));
    assert_eq!(row["harm"], "split brain");
    assert_eq!(row["status_shows_first"], "everywhere");

    let outcome = play::<ClusterKit>(row["scenario"].as_str().unwrap()).unwrap();
    assert!(seen(&outcome, Moment::START, None)[0].twice.as_micros() > 20_000_000, "{row}");

    assert!(deep.html().contains("<td class=\"failed\" title=\"beacons are dropped, then"));
    let pages = deep.timelines("pair").unwrap();
    assert_eq!(pages.len(), report["rows"].as_array().unwrap().len());
    for (file, page) in pages {
        assert!(deep.html().contains(&format!("href=\"{file}\"")));
        assert!(!String::from_utf8(page).unwrap().contains("<i>: "), "a host's name is not escaped");
    }
    assert!(deep.text().lines().all(|line| line.len() <= 80), "{}", deep.text());
}

#[test]
fn a_fault_that_status_cannot_show_is_reported_even_if_no_host_is_left() {
    let deep = search(REFUSAL, 2, false, u64::MAX);
    assert!(deep.text().contains("to notice it, run `standin drill`\n"), "{}", deep.text());
    let report = deep.json();
    let row = row_with(&report, &json!({ "fault": "power loss", "on": "a holder" }));
    assert_eq!(row["first"], json!([{ "fault": REFUSAL, "on": "a standby" }]));
    assert_eq!(row["harm"], "outage");
    assert_eq!(row["status_shows_first"], "nowhere");

    let outcome = play::<ClusterKit>(row["scenario"].as_str().unwrap()).unwrap();
    let mended = Moment(outcome.simulated.0 - report["distance_us"].as_u64().unwrap());
    assert_eq!(seen(&outcome, Moment(5_000_000), Some(mended))[0].out, Outage::UntilMended);
}

/// The data of the timeline of the first row with this harm.
fn timeline_of(deep: &Deep, harm: &str) -> Value {
    let report = deep.json();
    let row = report["rows"].as_array().unwrap().iter().position(|row| row["harm"] == harm);
    let row = row.unwrap_or_else(|| panic!("no row has {harm}: {report}"));

    let (_, page) = deep.timelines("cluster").unwrap().swap_remove(row);
    let page = String::from_utf8(page).unwrap();
    let (_, rest) = page.split_once("id=\"data\">").unwrap();
    serde_json::from_str(rest.split_once("</script>").unwrap().0).unwrap()
}

#[test]
fn the_timeline_of_a_routed_outage_shows_it_from_the_lost_route_to_the_repair() {
    let (rehearsal, _) = Rehearsal::read("protocol cluster\nnodes 1\nset vips 1\n").unwrap();
    let wanted = |name: &str| name == "link restart drops the default route";
    let deep = Deep::search_within(&rehearsal, 2, false, wanted, u64::MAX);

    let page = timeline_of(&deep, "routed outage");

    let lane = &page["services"][0];
    assert_eq!(lane["outages"], json!([{ "from": 6_000_000, "to": 36_000_000, "lasted": "until repaired" }]));
    assert_eq!(lane["totals"], "Downtime: until repaired. Split brain: none. Moves: 0.");
    assert_eq!(page["summary"]["result"], lane["totals"]);
    assert_eq!(page["rehearsal"]["table"][1][0], "until repaired");
}

#[test]
#[ignore = "slow: long runs of many pairs"]
fn slow_the_timeline_of_a_flapping_address_counts_it_as_down_even_if_it_answers_at_the_repair() {
    // The check's interval puts the repair into the second for which the unit runs.
    let file = "protocol cluster\nnodes 2\nset vips 1\nset units 10.1.0.10 db.service\n\
                set checks web every=2850ms down-after=1\n";
    let (rehearsal, _) = Rehearsal::read(file).unwrap();
    let wanted = |name: &str| name == "db.service dies after each start";
    let deep = Deep::search_within(&rehearsal, 2, false, wanted, u64::MAX);

    let page = timeline_of(&deep, "outage");

    let caption = page["rehearsal"]["caption"].as_str().unwrap();
    assert!(caption.contains("10.1.0.10 flaps, and counts as down"), "{caption}");
    assert_eq!(page["summary"]["verdict"], "stays down");
    assert_eq!(page["rehearsal"]["table"][1][0], "until repaired");
    assert!(page["services"][0]["outages"].as_array().unwrap().len() > 3, "{}", page["services"]);
}

#[test]
fn what_exceeds_the_budget_is_named_and_does_not_depend_on_the_cores() {
    let deep = search(REFUSAL, 1, false, 1);
    assert_eq!(deep.json()["simulated"], 0);
    assert_eq!(deep.json()["left_out"].as_array().unwrap().len(), 2);
    assert!(deep.text().contains("The budget was used up"), "{}", deep.text());
    assert_eq!(deep.json(), search(REFUSAL, 4, false, 1).json());
}

#[test]
fn rows_say_which_of_two_holders_a_fault_strikes() {
    let (rehearsal, _) = Rehearsal::read("protocol cluster\nnodes 2\nset vips 2\n").unwrap();
    let text = Deep::search_within(&rehearsal, 2, false, |name| name == REFUSAL, u64::MAX).text();
    assert!(text.contains("first   on one host: kernel refuses addresses\n"), "{text}");
    assert!(text.contains(" on the other: ") && !text.contains("a holder"), "{text}");
}

#[test]
fn remedies_that_exceed_the_budget_are_not_called_useless() {
    // The smallest of these budgets that has room for the pairs has none for all remedies.
    let budgets = (0..).scan(10_000, |budget, _| Some(std::mem::replace(budget, *budget * 5 / 4)));
    let mut reports = budgets.take(30).map(|budget| search(REFUSAL, 2, true, budget));
    let deep = reports.find(|deep| deep.json()["rows"] != json!([])).unwrap();
    assert!(deep.text().contains("not all changes were tried"), "{}", deep.text());
    assert!(!deep.text().contains("none of the simulated changes"), "{}", deep.text());
}

#[test]
fn a_large_table_is_sampled_with_every_kind_and_the_holder_of_each_unit() {
    let head =
        "protocol cluster\nnodes 20\nset vips 2\nset prefer 10.1.0.11@17\nset units 10.1.0.11 a.service\n";
    let (rehearsal, _) = Rehearsal::read(head).unwrap();
    let (all, _) = rehearsal.troubles(false);
    let (mut budget, mut sample) = (Budget::new(&rehearsal), all.clone());
    budget.sample(&mut sample);
    assert!(sample.len() < all.len() / 2, "{} of {}", sample.len(), all.len());
    assert!(all.iter().all(|one| sample.iter().any(|kept| kept.kind == one.kind)));
    assert!(sample.iter().any(|kept| kept.steps.contains("service-stop n17 a.service") && kept.kind.single));

    let (small, _) = Rehearsal::read(PAIR).unwrap();
    assert!(Budget::new(&small).pay(&small.troubles(false).0));
}

#[test]
fn a_single_node_has_no_peer_to_lose() {
    let (rehearsal, _) = Rehearsal::read("protocol cluster\nnodes 1\nset vips 1\n").unwrap();
    let deep = Deep::search_within(&rehearsal, 1, false, |name| name.contains("heartbeats"), u64::MAX);
    assert_eq!(deep.json()["bugs"], json!([]));
}

#[test]
fn a_quick_run_sees_what_a_checked_one_does() {
    for before in ["", "at 10s power-off n1\n"] {
        let (rehearsal, _) =
            Rehearsal::<ClusterKit>::read(&format!("{PAIR}set checks web\n{before}")).unwrap();
        let (mut troubles, _) = rehearsal.troubles(false);
        troubles.dedup_by_key(|trouble| trouble.kind);
        troubles.truncate(if before.is_empty() { usize::MAX } else { 1 });
        for trouble in &troubles {
            let checked = rehearsal.rehearse(trouble).unwrap().seen;
            assert_eq!(rehearsal.rehearse_quickly(trouble), Some(checked), "{}", trouble.what);
        }
    }
}
