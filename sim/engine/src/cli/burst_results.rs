//! The results of a campaign of bursts or pairs, as its JSON file has them, and the report on them.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use siphasher::sip::SipHasher13;

use super::campaign_file::{CampaignFile, Results, Summary};
use super::report::{Paint, facts, grouped, section};
use super::shrunk_failures::{self, Member, ShrunkFailure};
use crate::bursts::{Report, Shrunk};
use crate::campaign::{CampaignHash, worst_status};

/// The results of one protocol's bursts or pairs. Fields that the results of seeds also have mean the same.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BurstResult {
    protocol: String,
    options: Value,
    from: u64,
    pub(super) seeds: u64,
    pub(super) passed: u64,
    status: u8,
    hash: String,
    exceptions: BTreeMap<String, Matches>,
    /// How many runs have passed with a short delay. Releases up to 0.8.0 did not count them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    delays: Option<u64>,
    /// The numbers of those runs.
    #[serde(default)]
    delayed: Vec<u64>,
    /// One for each finding that fails its run.
    failures: Vec<BurstFailure>,
    #[serde(skip_serializing_if = "Option::is_none")]
    merge: Option<RunHashes>,
}

/// The runs that have matched an exception.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Matches {
    is_defect: bool,
    seeds: u64,
    first: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct BurstFailure {
    seed: u64,
    signature: String,
    what: String,
    status: u8,
    again: String,
    cut_down: String,
    shrunk: ShrunkFailure,
}

/// What `sim merge` needs besides.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct RunHashes {
    hashes: String,
}

/// Adds up runs, which must arrive in order.
pub(super) struct BurstTally {
    pub(super) result: BurstResult,
    hash: CampaignHash,
}

impl BurstTally {
    pub(super) fn new(protocol: &str, plant: Option<&str>, from: u64, is_shard: bool) -> Self {
        let hash = CampaignHash::default();
        let result = BurstResult {
            protocol: protocol.to_owned(),
            options: json!({ "plant": plant }),
            from,
            hash: format!("{:016x}", hash.get()),
            delays: Some(0),
            merge: is_shard.then(RunHashes::default),
            ..BurstResult::default()
        };
        Self { result, hash }
    }

    /// Adds the run that the command `again` repeats.
    pub(super) fn add(&mut self, seed: u64, again: &str, report: &Report) {
        let (result, hash) = (&mut self.result, hash_of(report));
        self.hash.add(seed, hash);
        result.hash = format!("{:016x}", self.hash.get());
        if let Some(merge) = &mut result.merge {
            merge.hashes += &format!("{hash:016x}");
        }
        result.seeds += 1;
        result.passed += u64::from(report.failure().is_none());
        if report.is_delay() {
            result.delayed.push(seed);
            result.delays = Some(result.delayed.len() as u64);
        }
        for exception in BTreeSet::from_iter(report.findings.iter().filter_map(|finding| finding.exception)) {
            result.count(exception.name, Matches { is_defect: exception.is_defect, seeds: 1, first: seed });
        }
        for finding in report.findings.iter().filter(|finding| finding.fails()) {
            let mut faults = finding.faults.clone();
            faults.sort();
            let status = finding.verdict.exit_status();
            result.status = worst_status([result.status, status].into_iter());
            result.failures.push(BurstFailure {
                seed,
                signature: finding.verdict.signature(),
                what: finding.verdict.what().to_owned(),
                status,
                again: again.to_owned(),
                cut_down: format!("{again} --shrink"),
                shrunk: ShrunkFailure { faults, scenario: as_scenario(finding, again) },
            });
        }
    }
}

/// A hash of a run's steps, with their times, and of its findings.
fn hash_of(report: &Report) -> u64 {
    let mut hasher = SipHasher13::new();
    let findings = report.findings.iter().flat_map(|Shrunk { verdict, scenario, exception, .. }| {
        [verdict.what(), scenario, exception.map_or("", |exception| exception.name)]
    });
    for text in [report.scenario.as_str()].into_iter().chain(findings) {
        hasher.write(text.as_bytes());
        // No text has this byte.
        hasher.write(&[0xff]);
    }
    hasher.finish()
}

/// A finding's scenario, after comments on how it fails and on the command `again` that has found it.
pub(super) fn as_scenario(finding: &Shrunk, again: &str) -> String {
    let Shrunk { verdict, faults, scenario, .. } = finding;
    let (signature, what, faults) = (verdict.signature(), verdict.what().trim_end(), faults.join(", "));
    let heading = format!("{signature}: {what}\nfaults: {faults}\nfrom: {again}");
    heading.lines().flat_map(|line| ["# ", line, "\n"]).chain([scenario.as_str()]).collect()
}

impl BurstResult {
    fn count(&mut self, name: &str, later: Matches) {
        let all = self.exceptions.entry(name.to_owned()).or_insert(Matches { seeds: 0, ..later });
        all.seeds = all.seeds.saturating_add(later.seeds);
    }
}

impl Results for BurstResult {
    fn summary(&self) -> Summary<'_> {
        Summary {
            protocol: &self.protocol,
            options: &self.options,
            runs: self.seeds,
            passed: self.passed,
            failed: self.failures.chunk_by(|one, next| one.seed == next.seed).count() as u64,
            status: self.status,
            hash: &self.hash,
            hashes: self.merge.as_ref().map(|merge| merge.hashes.as_str()),
        }
    }

    fn join(results: &[&Self], from: u64, hash: String, hashes: Option<String>) -> Self {
        let mut all =
            Self { from, hash, merge: hashes.map(|hashes| RunHashes { hashes }), ..results[0].clone() };
        for later in &results[1..] {
            all.seeds += later.seeds;
            all.passed += later.passed;
            later.exceptions.iter().for_each(|(name, matches)| all.count(name, *matches));
            all.delays = all.delays.zip(later.delays).map(|(sum, more)| sum.saturating_add(more));
            all.delayed.extend_from_slice(&later.delayed);
            all.failures.extend_from_slice(&later.failures);
        }
        // A listed failure fails the campaign, whatever status a damaged file gives it.
        all.status = worst_status(all.failures.iter().map(|failure| failure.status.clamp(1, 3)));
        all
    }
}

/// The report on a campaign that was to have `planned` runs. `totals` are printed before its hash.
pub(super) fn report(
    paint: Paint,
    file: &CampaignFile<BurstResult>,
    planned: u64,
    totals: &[(&str, String)],
    verbose: bool,
) -> String {
    let mut text = String::new();
    for result in &file.protocols {
        for is_defect in [false, true] {
            let rows = result.exceptions.iter().filter(|(_, matches)| matches.is_defect == is_defect);
            let rows = rows.map(|(name, Matches { seeds, first, .. })| {
                (name.as_str(), format!("{:>6}  first: {first}", grouped(*seeds)))
            });
            text +=
                &section(paint, &format!("runs with {}s", kind(is_defect)), &facts(&Vec::from_iter(rows)));
        }
        if let Some(delays) = result.delays {
            let first = result.delayed.first().map_or_default(|seed| format!("  first: {seed}"));
            let row = ("delays", format!("{:>6}{first}", grouped(delays)));
            text += &section(paint, "runs with only a short delay", &facts(&[row]));
        }
        let members =
            result.failures.iter().map(|BurstFailure { seed, signature, again, shrunk, .. }| Member {
                seed: *seed,
                signature,
                again,
                shrunk,
            });
        text += &shrunk_failures::groups(paint, file.series, &Vec::from_iter(members), verbose);
        text += &section(paint, "totals", &facts(totals));
        let failed = result.seeds - result.passed;
        let verdict = if failed == 0 { paint.good("PASSED") } else { paint.bad("FAILED") };
        text += &format!("\ncampaign hash {}\n", result.hash);
        text += &format!("{verdict}  {} passed, {} failed", grouped(result.passed), grouped(failed));
        text += &(file.shortfall(planned) + "\n");
    }
    text
}

/// What an exception is called.
pub(super) const fn kind(is_defect: bool) -> &'static str {
    if is_defect { "known defect" } else { "accepted limit" }
}
