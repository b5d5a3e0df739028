//! The table of faults, the file of exceptions with its scenarios, and the manual's mentions of them.

use std::fs;

use proptest::prelude::*;
use standin_base::time::Duration;
use standin_sim_engine::bursts::Exception;
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::ids::HostId;

use super::burst::{Burst, Fault, settled_at, steps};
use super::delays::is_delay;
use super::exceptions::{self, Entry, Judgement};
use super::exceptions_file;
use super::shrink::Shrinker;
use super::table;
use crate::ClusterKit;
use crate::oracle::{Evidence, Finding, Harm};

const SCENARIOS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/bursts/exceptions");
const ACCEPTED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/oracle/accepted");
const MANUAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs");
const LIMITS_PAGE: &str = "reference/limits.md";
/// The other pages that may state a limit, beside the setting that it concerns.
const SUBJECT_PAGES: [&str; 4] =
    ["reference/fences.md", "guides/health-checks.md", "guides/placement.md", "guides/reachability.md"];

/// The burst that a scenario was printed from.
pub(super) fn burst_of(text: &str) -> Burst {
    let scenario = parse::<ClusterKit>(text).unwrap();
    let nodes = scenario.setup.nodes;
    let mut faults: Vec<Fault> = Vec::new();
    for step in scenario.steps.iter().skip_while(|step| step.at < settled_at(&scenario.setup)) {
        let is_step =
            |fault: &Fault, template| steps(nodes, &fault.line(step.at, template, nodes))[0] == *step;
        let mut lasting = faults.iter_mut().filter(|fault| fault.end.is_none());
        if let Some(fault) = lasting.find(|fault| fault.kind.end.is_some_and(|end| is_step(fault, end))) {
            fault.end = Some(step.at);
            continue;
        }
        let mut candidates = Vec::new();
        for kind in table::all() {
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

fn saved(directory: &str, name: &str) -> Burst {
    let path = format!("{directory}/{name}.scn");
    burst_of(&fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}")))
}

fn judgements(burst: &Burst) -> Vec<Judgement> {
    let judge = |original: &Finding| {
        let (smaller, finding) = Shrinker::default().shrink(burst, original);
        exceptions::judge(original, smaller, finding)
    };
    burst.run().unwrap().iter().map(judge).collect()
}

#[test]
fn every_case_has_a_scenario_that_still_shows_its_harm() {
    let cases = Vec::from_iter(exceptions::all().iter().flat_map(|entry| &entry.cases));
    let shows_harm = |name: &&str| {
        let mut burst = saved(SCENARIOS, name);
        // Other seeds too, so that a shift of timing does not pass for a fix.
        (burst.setup.seed..).take(20).any(|seed| {
            burst.setup.seed = seed;
            judgements(&burst).iter().any(|one| one.known.is_some_and(|(_, case)| case.name == *name))
        })
    };
    let harmless = Vec::from_iter(cases.iter().map(|case| case.name).filter(|name| !shows_harm(name)));
    assert!(harmless.is_empty(), "{harmless:?} no longer show their harm: remove them from exceptions.txt");
    assert_eq!(fs::read_dir(SCENARIOS).unwrap().count(), cases.len(), "a scenario has no case");
}

/// Each shows what one of the rules loss, repair, target and policy accepts, or a defect that has been fixed.
#[test]
fn the_rules_accept_their_scenarios() {
    let mut findings = Vec::new();
    for file in fs::read_dir(ACCEPTED).unwrap() {
        let name = file.unwrap().path().file_stem().unwrap().to_string_lossy().into_owned();
        let burst = saved(ACCEPTED, &name);
        let text = fs::read_to_string(format!("{ACCEPTED}/{name}.scn")).unwrap();
        let all = burst.run().unwrap().into_iter();
        let meant = all.filter(|finding| text.contains(&format!("set oracle {}", finding.harm.invariant())));
        findings.extend(meant.map(|finding| format!("{name}: {}", finding.what)));
    }
    assert!(findings.is_empty(), "{findings:#?}");
}

#[test]
fn a_harm_that_a_repair_has_cut_short_is_matched_with_its_whole_length() {
    let burst = outage_until("14s");
    let finding = burst.run().unwrap().into_iter().find(|finding| finding.harm == Harm::Outage).unwrap();
    let text = "limit a\ntext A.\nwhy B.\ncase a\ncluster any\nfaults service\nharm outage 8s";
    let case = &exceptions_file::parse(text).unwrap()[0].cases[0];
    assert!(case.matches(&burst, &finding));
    let (longer, whole) = case.exceeded(&burst, &finding).unwrap();
    assert!(
        whole.length() > Duration::from_secs(12) && longer.faults.iter().all(|fault| fault.end.is_none())
    );
}

/// Neither outage ends without a repair, although a short run makes it look like a late retry.
#[test]
fn permanent_outages_are_known_defects_without_a_bound() {
    for name in ["rank-comes-before-weights", "deaf-holder"] {
        let burst = saved(SCENARIOS, name);
        let last = judgements(&burst).into_iter().rfind(|one| one.finding.harm == Harm::Outage).unwrap();
        let (exception, case) = last.known.unwrap();
        assert!(exception.is_defect && case.harms.contains(&(Harm::Outage, None)), "{}", case.name);
    }
}

/// The standby is impaired, and so gets nothing from a `serve-last` holder until its repair.
fn outage_until(repair: &str) -> Burst {
    burst_of(&format!(
        "nodes 2; set vips 1; set prefer 10.1.0.10@n0; set checks web every=200ms down-after=1 up-after=1 if-down=serve-last\n\
         at 4s look\nat 8s address-del n1 198.18.0.2\nat 9s service-stop n0 web\nat {repair} readdress n1\nend 16s\n"
    ))
}

#[test]
fn an_outage_that_only_a_repair_has_kept_short_is_no_delay() {
    let burst = outage_until("12.5s");
    let findings = burst.run().unwrap();
    let is_short =
        |finding: &Finding| finding.harm == Harm::Outage && finding.missed_by < Duration::from_secs(1);
    assert!(!findings.is_empty() && findings.iter().all(is_short), "{findings:#?}");

    assert!(!is_delay(&burst, &findings));
}

#[test]
fn a_delay_is_the_only_finding_and_misses_its_budget_by_less_than_a_second() {
    // Its holder returns just as its lease ends.
    let burst = burst_of(
        "nodes 3; seed 77600189; set vips 1; set networks 1; set fence guard; set units 10.1.0.10 db.service; set hooks all\n\
         set prefer 10.1.0.10@n1; set return-home true; set return-home-after 0s\n\
         at 4s look\nat 8.127s cable-pull n1 public\nat 8.721388s cable-plug n1 public\nend 12s\n",
    );
    // The finding is made up, so that the test outlives this delay.
    let other = outage_until("12.5s").run().unwrap().remove(0);
    let start = burst.faults[0].begin;
    let end = start + Duration::from_millis(800);
    let late = Finding { time: start..end, over: end, missed_by: Duration::from_millis(999), ..other };

    assert!(is_delay(&burst, std::slice::from_ref(&late)));
    assert!(!is_delay(&burst, &[Finding { missed_by: Duration::from_secs(1), ..late.clone() }]));
    assert!(!is_delay(&burst, &[Finding { harm: Harm::Reset, ..late.clone() }, late]));
    assert!(!is_delay(&burst, &[]));
}

#[test]
fn a_shared_failure_is_excused_only_while_the_runs_are_unknown() {
    let burst = saved(SCENARIOS, "pair-apart-shares-a-failure");
    let Judgement { known, finding, burst } =
        judgements(&burst).into_iter().find(|one| one.finding.harm == Harm::Shared).unwrap();
    let (_, case) = known.unwrap();

    assert!(!case.matches(&burst, &Finding { evidence: Evidence::empty(), ..finding }));
}

#[test]
fn a_failback_must_wait_for_its_delay() {
    let early = |fault: &str, repair: &str| {
        let text = format!(
            "nodes 2; set vips 1; set networks 1; set priority 10.1.0.10 n0=150; set return-home-after 3s\n\
             at 4s look\nat 8s {fault}\nat 11s {repair}\nend 18s\n"
        );
        burst_of(&text).run().unwrap().iter().filter(|finding| finding.harm == Harm::Early).count()
    };
    assert_eq!(early("drain n0", "undrain n0"), 0);
    assert_eq!(early("cable-pull n0 public", "cable-plug n0 public"), 0);
    let findings = saved(SCENARIOS, "ignored-holder-delays-nobody").run().unwrap();
    assert!(findings.iter().any(|finding| finding.harm == Harm::Early));
}

#[test]
fn a_case_matches_only_its_cluster_faults_and_bound() {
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
        let text = format!(
            "\u{feff}limit a\r\ntext A.\r\nwhy B.\r\ncase a\r\ncluster {cluster}\r\nfaults {faults}\r\nharm {harm}"
        );
        let entries = exceptions_file::parse(text.clone().leak()).unwrap();
        assert_eq!(entries[0].cases[0].matches(&smaller, &finding), matches, "{text}");
    }
}

#[test]
fn a_limit_needs_its_argument() {
    let text = "limit a\ntext A.\ncase a\ncluster any\nfaults power\nharm move";
    assert_eq!(exceptions_file::parse(text).unwrap_err(), "3: expected `why` and a value");
}

proptest! {
    #[test]
    fn a_damaged_entry_is_reported_with_its_line(index in 4..7_usize, noise in "[A-Z@|,é0-9]{1,8}") {
        let mut lines =
            ["limit a", "text A.", "why B.", "case a", "cluster any", "faults power", "harm move"].map(String::from);
        lines[index] += &noise;
        let error = exceptions_file::parse(lines.join("\n").leak()).unwrap_err();
        prop_assert!(error.starts_with(&format!("{}: ", index + 1)) && error.contains("expected"), "{}", error);
    }
}

/// Whether the entry has a harm, with its bound, that passes `test`.
fn has_harm(entry: &Entry, test: fn(Harm, Option<Duration>) -> bool) -> bool {
    entry.cases.iter().flat_map(|case| &case.harms).any(|(harm, bound)| test(*harm, *bound))
}

/// The names in the comments of a page.
fn names_in(text: &str) -> impl Iterator<Item = &str> {
    text.split("<!--").skip(1).flat_map(|comment| comment.split("-->").next().unwrap().split_whitespace())
}

/// The pages are written by hand. A paragraph or a table's cell ends with the names of its entries, in a comment.
#[test]
fn the_manual_lists_the_exceptions() {
    let read = |page: &str| fs::read_to_string(format!("{MANUAL}/{page}")).unwrap();
    let (limits_page, subject_pages) = (read(LIMITS_PAGE), SUBJECT_PAGES.map(read));
    let (before, rest) = limits_page.split_once("\n## Known defects\n").unwrap();
    let (defects, after) = rest.split_once("\n## ").unwrap_or((rest, ""));
    let limits = [before, after].into_iter().chain(subject_pages.iter().map(String::as_str));
    let mut named = Vec::from_iter(limits.flat_map(names_in).map(|name| (name, false)));
    named.extend(names_in(defects).map(|name| (name, true)));
    named.sort_unstable();

    let mut expected = Vec::new();
    for entry in exceptions::all() {
        let Exception { name, is_defect, .. } = entry.exception;
        if !is_defect || has_harm(entry, |harm, bound| harm == Harm::Split || bound.is_none()) {
            expected.push((name, is_defect));
        }
        if has_harm(entry, |harm, bound| harm == Harm::Split || (harm == Harm::Outage && bound.is_none())) {
            let is_named = names_in(&limits_page).any(|other| other == name);
            assert!(is_named, "{LIMITS_PAGE} must name and explain `{name}`: {}", entry.reason);
        }
    }
    expected.sort_unstable();
    assert_eq!(named, expected, "expected each name once, and only the defects under \"Known defects\"");
}
