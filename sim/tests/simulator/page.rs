//! The HTML page of a run.

use std::process::Command;
use std::{env, fs};

use serde_json::{Value, json};
use standin_sim::outcome::Outcome;
use standin_sim::run::Run;
use standin_sim::scenario::command::prepare;
use standin_sim::scenario::run::play_in;
use standin_sim::world::time::Moment;
use standin_sim_ctdb::CtdbKit;
use standin_sim_engine::page::{
    Heading, Recorded, Reported, ServiceFigures, Stretch, Summary, write, write_recorded,
};

use crate::browser::{Browser, Key, Screen};
use crate::temporary;

/// A follower loses power for a while; a nodes file is no such thing.
const STORY: &str = "nodes 3; seed 7; set public 3
at 50s write-nodes n2 </script><b>'\"&
at 60s power-off n1
at 110s power-on n1
end 140s";

const HEADING: Heading<'_> =
    Heading { title: "</script> & \"<b>'", again: "run '</title><!--'", traced: "run --trace" };

fn story() -> Outcome {
    let (kit, scenario) = prepare::<CtdbKit>(STORY).unwrap();
    play_in(Run::recorded(kit, &scenario.setup), &scenario).outcome
}

fn page(outcome: &Outcome) -> String {
    let mut page = Vec::new();
    let recording = outcome.recording.as_ref().expect("it was recorded");
    write(HEADING, outcome, recording, &mut page).expect("memory takes everything");
    String::from_utf8(page).expect("it is text")
}

#[test]
fn a_page_knows_hosts_faults_leaders_and_what_clients_saw() {
    let outcome = story();
    let page = page(&outcome);
    let data = page.split_once("id=\"data\">").and_then(|(_, rest)| rest.split_once("</script>"));
    let data: Value = serde_json::from_str(data.expect("the page has its data").0).expect("it is JSON");
    let second = 1_000_000;

    let power = json!({"at": 60 * second, "until": 110 * second, "lasted": "for 50s", "text": "power-off n1", "hosts": [1]});
    assert_eq!(data["faults"][1], power);
    assert_eq!(data["faults"].as_array().map(Vec::len), Some(2), "what ends a fault is no other");
    let off = json!([60 * second, "#"]);
    assert!(data["hosts"][1].as_array().is_some_and(|states| states.contains(&off)), "{}", data["hosts"][1]);

    let names: Vec<&Value> =
        data["services"].as_array().into_iter().flatten().map(|one| &one["name"]).collect();
    assert_eq!(names, ["10.1.0.10", "10.1.0.11", "10.1.0.12", "leader"]);
    // The client's books and its history agree on the longest time without an answer.
    let worst = &data["stretches"][0];
    let longest = outcome.addresses.iter().map(|one| one.out.longest.0).max();
    assert_eq!(worst["to"].as_u64().zip(worst["from"].as_u64()).map(|(to, from)| to - from), longest);
    assert_eq!(worst["from"], 60 * second);
    // A scenario's page is as exact as its report.
    let line = outcome.addresses.iter().max_by_key(|seen| seen.out.longest).unwrap().to_string();
    assert!(
        line.contains(&format!(" {} at 60.000000", worst["length"].as_str().unwrap())),
        "{line}\n{worst}"
    );
    let focus: Vec<u64> = data["focus"].as_array().into_iter().flatten().filter_map(Value::as_u64).collect();
    assert!(focus[0] < 60 * second && focus[1] - focus[0] == 60 * second, "{focus:?}");
}

#[test]
fn recording_a_run_changes_nothing_in_it() {
    let (kit, scenario) = prepare::<CtdbKit>(STORY).unwrap();
    let plain = play_in(Run::new(kit, &scenario.setup, false), &scenario).outcome;
    assert_eq!(plain.hash, story().hash);
    assert!(plain.recording.is_none());
}

#[test]
fn texts_of_a_run_are_no_markup() {
    let page = page(&story());
    assert_eq!(page.matches("</script>").count(), 2, "its own two");
    assert_eq!(page.matches("<!--").count(), 0);
    assert!(page.contains("<title>&lt;/script&gt; &amp; &quot;&lt;b&gt;'</title>"));
    assert!(!page.contains("{{") && !page.contains("http"), "nothing is missing, nothing is fetched");
}

/// Whether each lane has some colour.
const ARE_LANES_PAINTED: &str = "[...document.querySelectorAll('.lane canvas')]
  .every(canvas => canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height).data.some(Boolean))";

/// The labels of an axis of 250 pixels.
const TICKS: &str = "{
  const ticks = [];
  paintAxis({ fillRect() {}, measureText: () => ({ width: 0 }), fillText: it => ticks.push(it) }, scaleOf(view.from, view.to, 250));
  ticks;
}";

/// The story as if it was recorded around midnight, and all addresses were removed when the power failed.
fn incident_page(outcome: &Outcome) -> String {
    let at = |seconds: u64| Moment(seconds * 1_000_000);
    let mut reported = Reported::new(|length| length.to_string());
    reported.addresses.extend((10..13).map(|last| (format!("10.1.0.{last}"), ServiceFigures::default())));
    let split_brain = Stretch {
        from: at(25),
        to: at(26),
        at: "25.000 (23:59:24.500 UTC)".into(),
        length: "1.000 s".into(),
        services: "10.1.0.11".into(),
        holders: Some("web1, web2, <b>".into()),
    };
    let recorded = Recorded {
        reported,
        stretches: vec![split_brain],
        hosts: ["web1", "web2", "<b>"].map(String::from).into(),
        began: 20_000 * 86_400_000_000 - 60_500_000,
        removed: (10..13).map(|last| ([10, 1, 0, last].into(), at(60), at(140))).collect(),
        focus: (at(58), at(62)),
        cursor: at(60),
        messages: Vec::new(),
        states: Vec::new(),
    };
    let (mut page, summary) = (Vec::new(), Summary::of(outcome, &Default::default()));
    write_recorded(HEADING, summary, recorded, outcome, &mut page).expect("memory takes everything");
    String::from_utf8(page).expect("it is text")
}

#[test]
fn a_browser_draws_the_page_without_an_error() {
    if Command::new("chromium").arg("--version").output().is_err() {
        let in_ci = env::var("CI").is_ok_and(|value| !matches!(value.as_str(), "" | "0" | "false"));
        assert!(!in_ci, "chromium is not installed");
        // `cargo xtask` lists the lines of this file. Without it the test would count as passed.
        let report = env::var_os("STANDIN_TEST_REPORT").expect("chromium is not installed");
        let mut report = fs::File::options().create(true).append(true).open(report).expect("it is writable");
        let line = b"skipped: a_browser_draws_the_page_without_an_error: chromium is not installed\n";
        std::io::Write::write_all(&mut report, line).expect("it is writable");
        return;
    }
    let outcome = story();
    let (_directory, [run_file, incident_file]) = temporary(["run.html", "incident.html"]);
    fs::write(&run_file, page(&outcome)).unwrap();
    fs::write(&incident_file, incident_page(&outcome)).unwrap();

    let screen = Screen { width: 1_400, height: 1_000, has_touch: false };
    let browser = &mut Browser::open(&format!("file://{run_file}"), screen);
    browser.wait_until(ARE_LANES_PAINTED);
    assert_eq!(browser.texts(".lane canvas").len(), 8, "times, three addresses, the leader and three hosts");
    assert_eq!(browser.text("#title"), HEADING.title);
    assert_eq!(browser.text("#span"), "Worst minute: 60 s from 42.6 s");

    // The outage has parts, since the client learns of the new holder late. Its figure is that of the whole.
    let longest = outcome.addresses.iter().map(|seen| seen.out.longest).max().unwrap();
    assert_eq!(browser.texts("#stretches b")[0], longest.to_string());
    assert!(browser.text("#in-view").contains(&format!(" for {longest}")));
    for words in [format!("no answer for {longest}"), format!("; it was down for {longest}")] {
        browser.wait_until(&format!("document.getElementById('messages').textContent.includes('{words}')"));
    }

    browser.press(Key::Char('0'));
    browser.wait_until("location.hash === '#t=0s..140s'");
    browser.evaluate("location.hash = '#t=58s..62s'");
    browser.find_text("#span", "4 s from 58 s");
    browser.wait_until("document.getElementById('messages').textContent.includes('power-off n1')");
    browser.back();
    browser.find_text("#span", "2 min 20 s from 0 s");

    browser.go_to(&format!("file://{incident_file}"));
    assert_eq!(browser.text("#span"), "The incident: 4 s from 23:59:57.5");
    assert_eq!(browser.texts(".heads button"), ["web1", "web2", "<b>"]);
    assert_eq!(browser.text("#stretches b"), "1.000 s");
    assert_eq!(
        browser.text("#stretches p"),
        "split brain: 10.1.0.11 on web1, web2, <b> at 25.000 (23:59:24.500 UTC)"
    );
    assert_eq!(browser.text("#in-view"), "");
    assert_eq!(browser.evaluate(TICKS), json!(["23:59:58", "00:00:00"]));
}
