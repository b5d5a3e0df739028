use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::LazyLock;

use proptest::prelude::*;
use standin_base::time::Duration;

use super::*;
use crate::campaign::{Totals, run_seed};
use crate::check::Violation;
use crate::cli::campaign_file::Runs;
use crate::cli::tests::{PROGRAM, sim};
use crate::explanation::Evidence;
use crate::outcome::{AddressOutcome, Outcome, Verdict};
use crate::plan::Overrides;
use crate::test_protocol::TickerKit;
use crate::world::availability::Spans;
use crate::world::time::Moment;

/// A seed's outcome, made up: everything that a report tells differs from seed to seed.
fn outcome(seed: u64) -> Outcome {
    static REAL: LazyLock<Outcome> = LazyLock::new(|| {
        let overrides = Overrides { hours: Some(Duration::from_secs(60)), ..Overrides::default() };
        run_seed::<TickerKit>(1, &overrides, false).expect("nothing is set")
    });
    let drawn = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let samples = |shift: u32| (0..seed % 7).map(|n| (drawn >> shift) / (n + 1)).collect::<Vec<u64>>();
    let spans = |longest| Spans::of(&[longest], Moment(seed));
    let address = AddressOutcome {
        address: IpAddr::from([10, 0, 0, (seed % 250) as u8]),
        served_after: (!seed.is_multiple_of(5)).then_some(Duration(seed)),
        out: spans(drawn >> 60),
        stale: Spans::default(),
        twice: spans(drawn >> 61),
    };
    let verdict = match drawn >> 59 {
        0..3 => Verdict::Broken(Violation::safety("a", format!("seed {seed}"))),
        3..6 => Verdict::Broken(Violation::liveness("b", "late".into())),
        6 => Verdict::Crash("a.rs:7: no".into()),
        _ => Verdict::Passed,
    };
    Outcome {
        seed,
        hash: drawn,
        failed_at: (verdict != Verdict::Passed).then_some(Moment(seed)),
        verdict,
        kinds: vec![("zebra", drawn >> 63), ("ant", seed / 30)],
        checks: vec![("second", seed), ("first", 1)],
        faults: BTreeMap::from([(format!("fault {}", seed % 3), 1)]),
        figures: BTreeMap::from([("long", samples(35)), ("short", samples(50))]),
        addresses: vec![address],
        ..REAL.clone()
    }
}

/// Every second seed breaks an assumption, which every fourth needs as an excuse.
fn evidence(seed: u64) -> Evidence {
    let every = |nth| Vec::from_iter(seed.is_multiple_of(nth).then_some("a clock jumped"));
    Evidence {
        assumptions: &[("clocks", "a clock jumped"), ("fence", "a fence failed")],
        broken: every(2),
        exceptions: every(4),
        coverage: vec![("served", Duration(seed), Duration(seed + 1))],
    }
}

/// The file of a campaign, or of a part of it, that ended after `ran` seeds.
fn file(campaign: Seeds, protocols: &[&'static str], part: Option<Part>, ran: u64) -> CampaignFile {
    let args = sim("--seeds 1");
    let seeds = part.map_or(campaign, |part| campaign.part(part).expect("there are enough seeds"));
    let overrides = Overrides::default();
    let result = |(place, &protocol): (usize, &&'static str)| {
        let (mut totals, mut hashes, mut assumptions) = (Totals::new(), Vec::new(), None);
        for seed in (seeds.from..=seeds.last()).take(ran as usize) {
            if turn(seed, protocols.len()) == place {
                hashes.push(outcome(seed).hash);
                totals.add(outcome(seed));
                Assumptions::append(
                    &mut assumptions,
                    Assumptions::of(&outcome(seed), &evidence(seed)).as_ref(),
                );
            }
        }
        let runs = Runs { program: PROGRAM, args: &args, protocol, overrides: &overrides };
        ProtocolResult {
            assumptions,
            ..ProtocolResult::new(&runs, seeds.from, &totals, part.is_some().then_some(&hashes[..]))
        }
    };
    CampaignFile::new(RunKind::Seeds, campaign, part, protocols.iter().enumerate().map(result).collect())
}

fn written(file: &CampaignFile) -> Vec<u8> {
    let mut text = Vec::new();
    file.write(&mut text).expect("memory takes it");
    text
}

fn report(file: &CampaignFile) -> String {
    let report = Report { program: PROGRAM, paint: Paint::PLAIN, file, verbose: true };
    file.protocols.iter().map(|protocol| report.protocol(protocol, &[])).collect()
}

fn parts(campaign: Seeds, of: u32) -> Vec<Vec<u8>> {
    let part = |number| file(campaign, &["ctdb", "gossip"], Some(Part { number, of }), u64::MAX);
    (1..=of).map(|number| written(&part(number))).collect()
}

fn merged(texts: &[Vec<u8>]) -> Result<CampaignFile, Refusal> {
    let texts: Vec<_> =
        texts.iter().enumerate().map(|(place, text)| (format!("{place}.json"), text.clone())).collect();
    common_series(&texts)?;
    merge(texts.iter().map(|(name, text)| PartFile::read(name, text)).collect::<Result<_, _>>()?)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn parts_in_any_order_report_the_campaign_in_one_piece(
        from in 0_u64..1_000,
        seeds in 1_u64..60,
        of in 1_u32..12,
        both in any::<bool>(),
        order in any::<u64>(),
    ) {
        let campaign = Seeds { from, seeds: seeds.max(of.into()) };
        let protocols: &[_] = if both { &["ctdb", "gossip"] } else { &["ctdb"] };
        let whole = file(campaign, protocols, None, u64::MAX);
        let part = |number| written(&file(campaign, protocols, Some(Part { number, of }), u64::MAX));
        let mut parts: Vec<_> = (1..=of).map(part).collect();
        parts.sort_by_key(|text| (text.len() as u64).wrapping_mul(order | 1));
        let merged = merged(&parts).expect("all parts are there");
        prop_assert_eq!(report(&merged), report(&whole));
        for (merged, whole) in merged.protocols.iter().zip(&whole.protocols) {
            let figures_us = whole.figures_us.clone();
            prop_assert_eq!(&ProtocolResult { figures_us, ..merged.clone() }, whole, "but for rounded figures");
        }
    }

    #[test]
    fn a_damaged_part_is_refused_or_harmless(at in any::<prop::sample::Index>(), byte in any::<u8>()) {
        let mut parts = parts(Seeds { from: 1, seeds: 9 }, 2);
        let at = at.index(parts[1].len());
        let cut = parts[1][..at].to_vec();
        if at < parts[1].len() - 1 {
            let refused = PartFile::<ProtocolResult>::read("cut.json", &cut).unwrap_err();
            prop_assert!(refused.status == 65 && refused.said.starts_with("cut.json: "), "{}", refused);
        }
        parts[1][at] = byte;
        if let Ok(merged) = merged(&parts) {
            report(&merged);
        }
    }
}

#[test]
fn a_part_that_ended_early_counts_as_far_as_it_went() {
    let campaign = Seeds { from: 1, seeds: 20 };
    let part = |number, ran| file(campaign, &["ctdb", "gossip"], Some(Part { number, of: 2 }), ran);
    let merged = merged(&[written(&part(1, 3)), written(&part(2, 0))]).unwrap();
    assert_eq!(report(&merged), report(&file(campaign, &["ctdb", "gossip"], None, 3)));
    let total = Report { program: PROGRAM, paint: Paint::PLAIN, file: &merged, verbose: false }.total(20);
    assert!(total.ends_with(" of 3 seeds passed (stopped after 3 of 20 seeds)\n"), "{total}");
}

#[test]
fn parts_of_earlier_releases_merge_with_each_other() {
    let mut old = parts(Seeds { from: 1, seeds: 9 }, 2);
    for text in &mut old {
        let mut part: Value = serde_json::from_slice(text).unwrap();
        part.as_object_mut().unwrap().remove("program").expect("a part names its program");
        part["commit"] = Value::Null;
        *text = part.to_string().into_bytes();
    }
    assert_eq!(merged(&old).unwrap().ran(), 9);
}

#[test]
fn what_is_no_whole_campaign_is_refused_with_its_cause() {
    let campaign = Seeds { from: 1, seeds: 9 };
    let good = parts(campaign, 3);
    let changed = |from: &str, to: &str| {
        let text = String::from_utf8(good[1].clone()).unwrap();
        assert!(text.contains(from), "{text}");
        [good[0].clone(), text.replacen(from, to, 1).into_bytes(), good[2].clone()]
    };
    let other_seeds = parts(Seeds { from: 1, seeds: 10 }, 3);
    for (files, said) in [
        (vec![], "there is no file"),
        (good[..2].to_vec(), "missing: 3/3"),
        ([&good[..], &good[..1]].concat(), "3.json: this is part 1/3, and so is 0.json"),
        (vec![good[0].clone(), other_seeds[1].clone()], "1.json: `campaign.seeds` is 10, but 9 in 0.json"),
        (vec![written(&file(campaign, &["ctdb"], None, 9))], "0.json: this is not a shard"),
        (vec![good[0][..999].to_vec()], "0.json: the file is cut short"),
        (vec![b"[]".to_vec()], "0.json: "),
        (changed("\"commit\":\"", "\"commit\":\"f00").into(), "1.json: `commit` is \"f00"),
        (changed("\"program\":\"", "\"program\":\"f00").into(), "1.json: `program` is \"f00"),
        (changed("\"tuned\":false", "\"tuned\":true").into(), "options.tuned` is true, but false in 0.json"),
        (changed("\"format\":1", "\"format\":2").into(), "1.json: format is 2; this program reads 1"),
        (changed("\"hashes\":\"", "\"hashes\":\"0123456789abcdef").into(), "1.json: the file is damaged"),
        (changed("\"number\":2", "\"number\":4").into(), "1.json: the file is damaged"),
    ] {
        let refused = merged(&files).expect_err(said);
        assert!(refused.said.contains(said), "{said}: {refused}");
        assert!(refused.status == 65 || files.is_empty(), "{refused}");
    }
}

#[test]
fn a_reader_of_the_first_files_still_reads_every_file() {
    const FIELDS: [&str; 16] = [
        "addresses",
        "checks",
        "counts",
        "failures",
        "faults",
        "figures_us",
        "from",
        "hash",
        "kinds",
        "never_noticed",
        "notices",
        "passed",
        "protocol",
        "seeds",
        "simulated_us",
        "status",
    ];
    // One protocol was a bare object, and several stood in a list: readers ask for either first.
    let list_first = |file: &Value| file["protocols"].as_array().cloned().unwrap_or(vec![file.clone()]);
    let bare_first = |file: &Value| match file.get("hash") {
        Some(_) => vec![file.clone()],
        None => file["protocols"].as_array().cloned().expect("it has one of the two"),
    };
    for protocols in [&["ctdb"][..], &["ctdb", "gossip"]] {
        let written = written(&file(Seeds { from: 1, seeds: 50 }, protocols, None, 50));
        let file: Value = serde_json::from_slice(&written).unwrap();
        for read in [list_first(&file), bare_first(&file)] {
            let names: Vec<_> = read.iter().map(|one| one["protocol"].as_str().unwrap()).collect();
            assert_eq!(names, protocols);
            for one in &read {
                assert!(FIELDS.iter().all(|field| one.get(field).is_some()), "{one}");
                let failure = &one["failures"][0];
                for field in ["seed", "nodes", "signature", "what", "status", "again"] {
                    assert!(failure.get(field).is_some(), "{field}: {failure}");
                }
            }
        }
    }
}

#[test]
fn seeds_are_counted_by_assumption_unless_an_earlier_release_ran_them() {
    let [mut earlier, later] = [1, 2]
        .map(|number| file(Seeds { from: 1, seeds: 8 }, &["ctdb"], Some(Part { number, of: 2 }), u64::MAX));
    earlier.protocols[0].assumptions = None;
    let text = report(&merged(&[written(&earlier), written(&later)]).expect("both parts are there"));
    for line in [
        "all held     2 seeds, but SPLIT BRAIN in 1 seed (7)\n",
        "some broken  2 seeds\n",
        "unknown      4 seeds, run by an earlier release\n",
        "clocks      2 seeds, excused a split brain in 1\n",
        "served      86.6% of the time",
    ] {
        assert!(text.contains(line), "{line}: {text}");
    }
}
