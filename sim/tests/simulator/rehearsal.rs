//! Rehearsals: what they predict and advise, and that the table, the JSON and the pages agree.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use standin_core::time::Duration;
use standin_sim::rehearsal::pages::Index;
use standin_sim::rehearsal::report::{Rating, Report, rounded};
use standin_sim::rehearsal::troubles::{SERVICE, Trouble};
use standin_sim::rehearsal::{Outage, Rehearsal, advice, text};
use standin_sim_cluster::ClusterKit;

use crate::{output, temporary};

const PAIR: &str =
    "protocol cluster\nnodes 2\nset node-addresses 192.0.2.1,192.0.2.2\nset vips 1\nset prefer 10.1.0.10@0\n";
const CABLE: &str = "a cable to the clients is pulled";
const DEAD_PORT: &str = "a switch port dies but keeps its carrier";
const HANG: &str = "a service hangs";

fn pair(settings: &str) -> Rehearsal<ClusterKit> {
    Rehearsal::read(&format!("{PAIR}{settings}\n")).unwrap().0
}

/// The first example of each kind of fault.
fn examples(rehearsal: &Rehearsal<ClusterKit>, monitor: bool, kinds: &[&str]) -> Vec<Trouble> {
    let (all, _) = rehearsal.troubles(monitor);
    kinds.iter().filter_map(|kind| all.iter().find(|one| one.kind.name == *kind).cloned()).collect()
}

fn played(rehearsal: &Rehearsal<ClusterKit>, troubles: &[Trouble], mut report: Report) -> Report {
    troubles.iter().for_each(|trouble| report.add(trouble, &rehearsal.rehearse(trouble).unwrap()));
    assert_eq!(report.bugs, [""; 0]);
    report
}

fn report_on(rehearsal: &Rehearsal<ClusterKit>, kinds: &[&str]) -> Report {
    played(rehearsal, &examples(rehearsal, false, kinds), Report::default())
}

#[test]
fn downtimes_follow_the_cabling_and_the_kind_of_check() {
    let millis = |range: std::ops::Range<u64>| {
        Outage::For(Duration::from_millis(range.start))..=Outage::For(Duration::from_millis(range.end))
    };
    let lasting = || Outage::UntilMended..=Outage::UntilMended;
    for (settings, kind, expected) in [
        ("set cables 2", CABLE, millis(0..30)),
        // One grant after the last heartbeat, which may be 100 ms old.
        ("set cables 1", CABLE, millis(320..520)),
        ("set checks web process", SERVICE, millis(990..1_020)),
        ("set checks web", SERVICE, millis(1_990..2_030)),
        ("set checks web", HANG, millis(6_990..7_030)),
        ("set checks web tcp", HANG, lasting()),
        ("set cables 1", DEAD_PORT, millis(320..520)),
        ("set cables 2", DEAD_PORT, millis(1_000..3_500)),
        ("set cables 2\nset gateway false", DEAD_PORT, lasting()),
        ("", SERVICE, lasting()),
        ("set holder-checks app every=5s down-after=4", SERVICE, millis(19_950..20_100)),
        ("set holder-checks app", HANG, millis(6_950..7_100)),
        ("set units 10.1.0.10 app.service", SERVICE, millis(1..600)),
        ("set units 10.1.0.10 app.service", HANG, lasting()),
    ] {
        let downtime = report_on(&pair(settings), &[kind]).rows[0].worst.out;
        assert!(expected.contains(&downtime), "{settings}: {kind}: {downtime:?}");
    }
}

#[test]
fn a_pair_has_split_brain_only_without_beacons() {
    let report = report_on(&pair(""), &["the nodes' network splits", "heartbeats and beacons both fail"]);
    assert_eq!([0, 1].map(|row| report.rows[row].twice > Duration::ZERO), [false, true]);
    let (_, witness) = pair("").changes(None).into_iter().find(|(what, _)| what.contains("witness")).unwrap();
    let then = report_on(&Rehearsal::of(witness.cluster).unwrap(), witness.against);
    assert!(advice::gain(&report, &then, witness.against).unwrap().how.starts_with("no split brain"));
}

#[test]
fn a_heartbeat_cable_is_not_advised_where_it_hides_a_dead_port() {
    let rehearsal = pair("set cables 1\nset gateway false");
    let (_, change) =
        rehearsal.changes(None).into_iter().find(|(what, _)| what.contains("separate cable")).unwrap();
    let changed = Rehearsal::of(change.cluster).unwrap();
    let gain = |kinds: &[&str]| {
        advice::gain(&report_on(&rehearsal, kinds), &report_on(&changed, kinds), change.against)
    };
    assert!(gain(&[CABLE]).is_some() && gain(&[CABLE, DEAD_PORT]).is_none());
}

#[test]
fn a_claimed_address_waits_for_its_provider() {
    let head = "protocol cluster\nnodes 3\nset vips 1\nset prefer 10.1.0.10@0+1\nset claims all\nset provider-latency 1s\n";
    let (rehearsal, _) = Rehearsal::read(head).unwrap();
    let between =
        |least, most| Outage::For(Duration::from_millis(least))..=Outage::For(Duration::from_millis(most));
    for (kind, expected) in [
        ("a host loses power", between(1_300, 1_600)),
        ("the provider's API is down", between(0, 0)),
        ("a host fails while the provider's API is down", Outage::UntilMended..=Outage::UntilMended),
        // Three refusals, with pauses between them, and then the third host's call.
        ("a host fails and the provider refuses another", between(5_500, 7_000)),
        ("a former holder's call arrives late", between(1_000, 5_000)),
    ] {
        let downtime = report_on(&rehearsal, &[kind]).rows[0].worst.out;
        assert!(expected.contains(&downtime), "{kind}: {downtime:?}");
    }
}

#[test]
fn changes_to_checks_are_advised_with_their_gain() {
    for (checks, change, gain) in [
        ("none", "a `[[check]]` of the service", "s instead of until repaired"),
        ("none\nset gateway false", "a `[[check]]` named `gateway`", "s instead of until repaired"),
        ("web process", "a `[[check]]` that sends a request", "s instead of until repaired"),
        ("web process", "`down-after = 1` in check web", "0.01 s instead of 1.0"),
        ("web", "`every = \"250ms\"` in check web", "s instead of 2.0"),
        ("web", "`timeout = \"1s\"` in check web", "s instead of 7.0"),
        ("web, db every=3s", "`every = \"1s\"`, `down-after = 2` in check db", "s instead of 6.0"),
        ("none\nset holder-checks app", "`down-after = 1` in check app", "s instead of 2.0"),
        ("none\nset units 10.1.0.10 a.service", "a `[[check]]` with `only-on-holder", "of until repaired"),
    ] {
        let rehearsal = pair(&format!("set checks {checks}"));
        let (_, found) =
            rehearsal.changes(None).into_iter().find(|(what, _)| what.starts_with(change)).expect(change);
        let now = report_on(&rehearsal, found.against);
        let then = report_on(&Rehearsal::of(found.cluster).unwrap(), found.against);
        let how = advice::gain(&now, &then, found.against).expect(change).how;
        assert!(how.contains(gain), "{change}: {how}");
    }
}

#[test]
fn only_on_holder_is_advised_although_a_served_address_can_have_split_brain() {
    let rehearsal = pair("set units 10.1.0.10 a.service\nset checks a\nset checks-need-units a");
    let (_, change) =
        rehearsal.changes(None).into_iter().find(|(what, _)| what.contains("only-on-holder")).unwrap();
    let kinds = ["a host loses power", "heartbeats and beacons both fail"];
    let now = report_on(&rehearsal, &kinds);
    let then = report_on(&Rehearsal::of(change.cluster).unwrap(), &kinds);
    assert!(then.rows[1].twice > Duration::ZERO);
    assert!(advice::gain(&now, &then, change.against).unwrap().how.ends_with("s instead of permanent"));
}

#[test]
fn an_address_that_is_never_served_has_a_likely_cause() {
    let three = "protocol cluster\nnodes 3\nset vips 1\n";
    let down = "at 1s check-fail n0 db\nat 1s check-fail n1 db";
    for (head, cause) in [
        (
            format!("{PAIR}set units 10.1.0.10 a.service\nset checks a\nset checks-need-units a"),
            "check a tests",
        ),
        (format!("{three}at 10s power-off n1\nat 10s power-off n2"), "2 of 3 nodes are down"),
        (format!("{PAIR}at 10s drain n0 force\nat 10s drain n1 force"), "every permitted node is down"),
        (format!("{PAIR}set checks db\nset address-checks 10.1.0.10 db\n{down}"), "such as db"),
        (format!("{PAIR}set claims all\nat 0s provider-throttle all"), "`claim` fails"),
    ] {
        let unserved = Rehearsal::<ClusterKit>::read(&format!("{head}\n")).unwrap().0.unserved();
        assert!(unserved.values().next().is_some_and(|found| found.contains(cause)), "{head}: {unserved:?}");
    }
    // Calls that time out on all hosts still take effect, and the address stays with its first holder.
    for served in [
        "at 10s power-off n0",
        "set claims all\nset provider-latency 20s\nat 10s power-off n0",
        "set claims all\nset provider-latency 60s",
    ] {
        assert_eq!(pair(served).unserved().len(), 0, "{served}");
    }
}

#[test]
fn an_unserved_address_comes_first_and_does_not_condemn_the_others() {
    let head = "protocol cluster\nnodes 2\nset vips 2\nset units 10.1.0.11 a.service\nset checks a\n\
                set address-checks 10.1.0.11 a\nset checks-need-units a\n";
    let (rehearsal, _) = Rehearsal::read(head).unwrap();
    let calm = Report { unserved: rehearsal.unserved(), ..Report::default() };
    let report = played(&rehearsal, &examples(&rehearsal, false, &["a host loses power"]), calm);
    let summary = report.summary(rehearsal.cluster());
    let first =
        "Even without a fault, the simulated cluster does not serve 10.1.0.11.\nLikely cause: check a ";
    assert!(summary.starts_with(first) && summary.contains("every other address answers"), "{summary}");
    assert_eq!((report.figures(&report.rows[0]).rating, report.rating()), (Rating::Ok, Rating::StaysDown));
    assert_eq!(rehearsal.json(&report)["unserved"][0]["address"], "10.1.0.11");
}

#[test]
fn tables_fit_80_columns_whatever_the_names() {
    let (host, unit) = ("h".repeat(30), "u".repeat(120));
    let addresses =
        Vec::from_iter((1..=3).map(|last| format!("2001:db8:1111:2222:3333:4444:5555:666{last}/64")));
    let head = format!(
        "protocol cluster\nnodes 2\nset node-names {host}1,{host}2\nset vips {}\nset claims all\n\
         set units 2001:db8:1111:2222:3333:4444:5555:6661 {unit}.service\n",
        addresses.join(",")
    );
    let (rehearsal, _) = Rehearsal::read(&head).unwrap();
    let report = report_on(&rehearsal, &[SERVICE, "a host fails while the provider's API is down"]);
    let advice = [["what would help", "", ""], [&unit, DEAD_PORT, &unit]].map(|row| row.map(str::to_owned));
    let tables = text::faults(&report, rehearsal.cluster()) + &report.by_address() + &text::advice(&advice);
    assert!(tables.lines().all(|line| line.len() <= 80), "{tables}");
    assert!(tables.replace("\n    ", "").contains(&format!("{unit}.service)")), "{tables}");
}

#[test]
fn only_a_terminal_gets_progress_and_wrapped_sentences() {
    let (_directory, [file]) = temporary(["nothing-served.scn"]);
    let head = "protocol cluster\nnodes 1\nset vips 1\nset units 10.1.0.10 a.service\nset checks a\n";
    fs::write(&file, format!("{head}set checks-need-units a\n")).unwrap();
    let line = format!("rehearse {file} --no-advice");
    let on_terminal = |more: &str| {
        let line = format!("'{}' {line} {more}", env!("CARGO_BIN_EXE_standin-sim"));
        let output = Command::new("script").args(["-qec", &line, "/dev/null"]).env("TERM", "xterm").output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    let (shown, json, piped) = (on_terminal(""), on_terminal("--json"), on_terminal("| cat"));
    let report = output(&line);

    assert!(
        report.starts_with("Even without a fault, the simulated cluster serves no address.\n"),
        "{report}"
    );
    assert!(!report.contains("permanent"), "{report}");
    assert!(shown.contains("single faults: "), "{shown}");
    let (_, left) = shown.split_once("Even without").unwrap();
    assert!(left.lines().all(|line| line.len() <= 80), "{left}");
    assert_eq!(piped.replace('\r', ""), report);
    assert_eq!(serde_json::from_str::<Value>(&json).unwrap()["verdict"], "stays down");
}

/// HTML without its tags.
fn text_of(html: &str) -> String {
    let text: String =
        html.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text)).collect();
    text.replace("&lt;", "<").replace("&gt;", ">").replace("&quot;", "\"").replace("&amp;", "&")
}

#[test]
fn the_table_the_json_and_every_page_agree() {
    // One name is markup, and the other is what scenarios call the first host.
    let rehearsal = pair(
        "set node-names <i>&,n0\nset beacons false\nset cables 1\nset checks web process\n# Assumed: <b> is text.",
    );
    let kinds = [
        "a host loses power",
        SERVICE,
        CABLE,
        "a daemon is killed",
        "the nodes' network splits",
        "two hosts fail together",
        "all hosts lose power: once it is back",
    ];
    let troubles = examples(&rehearsal, true, &kinds);
    let (noticed_after, limit) = (Duration::from_secs(90), Some(Duration::from_secs(2)));
    let report = played(&rehearsal, &troubles, Report { noticed_after, limit, ..Report::default() });
    let (table, json) = (report.table(rehearsal.cluster()), rehearsal.json(&report));
    let verdicts: Vec<_> = table[1..].iter().map(|row| &*row[1]).collect();
    // Whether a pair has a moment of split brain when a host returns depends on the timing.
    assert_eq!([0, 1, 4].map(|row| verdicts[row]), ["ok", "too slow", "split brain"], "{table:?}");
    assert_eq!((report.rating(), &json["verdict"]), (Rating::SplitBrain, &json!("split brain")));
    assert_eq!(table[1][5], "<i>& loses power");

    let advice = [["change", "fault", "effect"], ["`a` <u>", "b", "c"]].map(|row| row.map(str::to_owned));
    let pages = rehearsal.pages(&troubles, &report, Index::new("<s>.toml", &advice, "")).unwrap();
    let pages: Vec<_> =
        pages.into_iter().map(|(name, page)| (name, String::from_utf8(page).unwrap())).collect();
    let index = &pages.iter().find(|(name, _)| name == "index.html").unwrap().1;
    for part in ["<h1>Rehearsal of &lt;s&gt;.toml</h1>", "<code>a</code> &lt;u&gt;", "<li>&lt;b&gt; is text."]
    {
        assert!(index.contains(part), "{part} is not in\n{index}");
    }
    for (name, page) in &pages {
        assert!(["<i>&", "<s>", "<u>", "<b> is"].iter().all(|markup| !page.contains(markup)), "{name}");
    }
    let rows: Vec<_> = index.lines().filter(|line| line.starts_with("<tr class=")).collect();
    assert_eq!((rows.len(), pages.len()), (kinds.len(), kinds.len() + 1));
    for (place, (html, row)) in rows.iter().zip(&table[1..]).enumerate() {
        let [fault, verdict, downtime, split_brain, moves, worst] = row;
        assert_eq!(html.split("<td").skip(1).map(text_of).collect::<Vec<_>>(), row);
        assert_eq!(html.contains("<strong>"), verdict != "ok", "marked not by colour alone: {html}");

        let of_json = &json["faults"][place];
        let cell = |micros: &Value, lasts: bool| match micros.as_u64() {
            _ if lasts => "until repaired".to_owned(),
            Some(0) => "none".to_owned(),
            micros => rounded(Duration(micros.unwrap())),
        };
        assert!(
            of_json["fault"] == *fault && of_json["verdict"] == *verdict && of_json["worst"] == *worst,
            "{of_json}"
        );
        assert_eq!(cell(&of_json["out"]["us"], of_json["out"]["until"] == "mended"), *downtime);
        assert_eq!(cell(&of_json["twice_us"], of_json["twice_until_mended"] == true), *split_brain);
        assert_eq!(of_json["moves"].to_string(), *moves);

        let (name, page) = &pages[place];
        assert!(html.contains(&format!("href=\"{name}\"")), "{html}");
        let data = page.split_once("id=\"data\">").unwrap().1.split_once("</script>").unwrap().0;
        let data: Value = serde_json::from_str(data).unwrap();
        let (summary, shown) = (&data["summary"], &data["rehearsal"]);
        assert!(
            summary["verdict"] == *verdict && (summary["tone"] == "good") == (verdict == "ok"),
            "{summary}"
        );
        assert_eq!(
            summary["result"],
            format!("Downtime: {downtime}. Split brain: {split_brain}. Moves: {moves}.")
        );
        // These come from the timeline that is drawn.
        assert_eq!(shown["table"][1], json!([downtime, split_brain, moves, "10.1.0.10"]), "{fault}");
        assert!(
            shown["hosts"] == json["hosts"] && shown["caption"].as_str().unwrap().ends_with(worst),
            "{shown}"
        );
        let words = format!("{} {}", data["trace"]["words"], data["faults"]);
        for term in
            ["n1", "pnn", "192.0.2.", "script", "monitor", "private", "power-o", "cable-p", "crash", "eth1"]
        {
            assert!(!words.contains(term), "{fault}: `{term}` is in {words}");
        }
    }
}
