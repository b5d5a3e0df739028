//! The table of faults, the file of exceptions with its scenarios, and the page that is generated from it.

use std::{env, fs};

use proptest::prelude::*;
use standin_base::time::Duration;
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::ids::HostId;

use super::burst::{Burst, Fault, steps};
use super::exceptions::{self, Entry};
use super::shrink::Shrinker;
use super::table::KINDS;
use crate::ClusterKit;
use crate::oracle::Harm;

const SCENARIOS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/bursts/exceptions");
const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/limits.md");

/// The burst that a scenario was printed from.
fn burst_of(text: &str) -> Burst {
    let scenario = parse::<ClusterKit>(text).unwrap();
    let nodes = scenario.setup.nodes;
    let mut faults: Vec<Fault> = Vec::new();
    for step in &scenario.steps[1..] {
        let is_step =
            |fault: &Fault, template| steps(nodes, &fault.line(step.at, template, nodes))[0] == *step;
        let mut lasting = faults.iter_mut().filter(|fault| fault.end.is_none());
        if let Some(fault) = lasting.find(|fault| fault.kind.end.is_some_and(|end| is_step(fault, end))) {
            fault.end = Some(step.at);
            continue;
        }
        let mut candidates = Vec::new();
        for kind in &KINDS {
            for peer in (0..nodes).map(HostId) {
                let hosts = (0..nodes).map(HostId).filter(|host| *host != peer).map(Target::One);
                let hosts = hosts.chain(kind.can_strike_all().then_some(Target::All));
                candidates.extend(hosts.map(|host| Fault { kind, host, peer, begin: step.at, end: None }));
            }
        }
        let fault = candidates.into_iter().find(|fault| is_step(fault, fault.kind.begin));
        faults.push(fault.unwrap_or_else(|| panic!("`{}` is not in the table of faults", step.deed)));
    }
    Burst { setup: scenario.setup, faults, end: scenario.end }
}

#[test]
fn every_exception_has_a_scenario_that_still_shows_its_harm() {
    for entry in exceptions::all() {
        let name = entry.exception.name;
        let path = format!("{SCENARIOS}/{name}.scn");
        let mut burst =
            burst_of(&fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}")));
        // Other seeds too, so that a shift of timing does not pass for a fix.
        let shows_harm = (burst.setup.seed..).take(20).any(|seed| {
            burst.setup.seed = seed;
            burst.run().unwrap().iter().any(|original| {
                let (smaller, finding) = Shrinker::default().shrink(&burst, original);
                exceptions::find(original, &smaller, &finding) == Some(entry.exception)
            })
        });
        assert!(shows_harm, "{path} no longer shows its harm: remove it, and `{name}` from exceptions.txt");
    }
    assert_eq!(fs::read_dir(SCENARIOS).unwrap().count(), exceptions::all().len(), "a scenario has no entry");
}

#[test]
fn an_entry_matches_only_its_cluster_faults_and_bound() {
    let burst = burst_of(
        "nodes 2; set vips 1; set prefer 10.1.0.10@n0\nat 4s look\nat 8s reload n1\n\
         at 9s beacons-drop n0\nat 10s cut private n0 -> n1\nend 13s\n",
    );
    let original = burst.run().unwrap().into_iter().find(|finding| finding.harm == Harm::Split).unwrap();
    let (smaller, finding) = Shrinker::default().shrink(&burst, &original);
    assert_eq!(smaller.faults, burst.faults[1..]);
    for (cluster, faults, harm, matches) in [
        ("pair", "beacons@holder, peers", "split lasting", true),
        ("any", "beacons, link|one-way", "move, split 3s", true),
        ("pair", "one-way, also peers", "split lasting", true),
        ("pair", "one-way, peers", "split lasting", false),
        ("majority", "beacons, peers", "split lasting", false),
        ("pair", "beacons@other, peers", "split lasting", false),
        ("pair", "beacons, reload", "split lasting", false),
        ("pair", "beacons, peers", "split 1s", false),
        ("pair", "beacons, peers", "outage lasting", false),
    ] {
        let text =
            format!("\u{feff}limit a\r\ncluster {cluster}\r\nfaults {faults}\r\nharm {harm}\r\ntext A.")
                .leak();
        assert_eq!(exceptions::parse(text).unwrap()[0].matches(&smaller, &finding), matches, "{text}");
    }
}

proptest! {
    #[test]
    fn a_damaged_entry_is_reported_with_its_line(index in 1..4_usize, noise in "[A-Z@|,é0-9]{1,8}") {
        let mut lines = ["limit a", "cluster any", "faults power", "harm move", "text A."].map(String::from);
        lines[index] += &noise;
        let error = exceptions::parse(lines.join("\n").leak()).unwrap_err();
        prop_assert!(error.starts_with(&format!("{}: ", index + 1)) && error.contains("expected"), "{}", error);
    }
}

fn row(entry: &Entry) -> String {
    let describe = |(harm, bound): &(Harm, Option<Duration>)| match bound {
        None => format!("lasting {}", harm.name()),
        Some(Duration::ZERO) => harm.name().to_owned(),
        Some(bound) => format!("{} of {bound}", harm.name()),
    };
    let harms: Vec<_> = entry.harms.iter().map(describe).collect();
    format!("| {} | {} | `{}` |\n", entry.exception.sentence, harms.join(", "), entry.exception.name)
}

#[test]
fn the_manual_lists_the_exceptions() {
    let page = fs::read_to_string(PAGE).unwrap();
    let mut generated = page.split("\n## ").next().unwrap().to_owned();
    for (heading, is_defect) in [("Accepted limits", false), ("Known defects", true)] {
        let entries = exceptions::all().iter().filter(|entry| entry.exception.is_defect == is_defect);
        let rows: String = entries.map(row).collect();
        let table = format!("| what happens | at worst | name |\n|---|---|---|\n{rows}");
        generated +=
            &format!("\n## {heading}\n\n{}", if rows.is_empty() { "None is open.\n" } else { &table });
    }
    if env::var_os("STANDIN_RECORD").is_some() {
        fs::write(PAGE, generated).unwrap();
    } else {
        assert!(page == generated, "run `STANDIN_RECORD=1 cargo xtask test the_manual_lists_the_exceptions`");
    }
}
