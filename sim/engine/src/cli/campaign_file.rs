//! A campaign for other programs, and for `sim merge`, which reads it again. `docs/simulator/reference.md` explains
//! every field.

use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::io::{self, Write};
use std::sync::LazyLock;
use std::{env, fs};

use rustc_hash::FxBuildHasher;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use standin_base::time::Duration;

use super::assumptions::Assumptions;
use super::option_values::Part;
use super::options::Sim;
use super::report::{as_shown, grouped};
use super::shrunk_failures::ShrunkFailure;
use super::{INTERRUPTED, Program, Refusal};
use crate::campaign::{Addresses, Failure, Percentiles, Totals, worst_status};
use crate::plan::Overrides;
use crate::world::Counts;

/// What readers can tell a later shape by. It stays as long as fields are only added.
pub(super) const FORMAT: u32 = 1;

/// A whole campaign, or a part of one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct CampaignFile<R = ProtocolResult> {
    pub(super) format: u32,
    pub(super) version: String,
    pub(super) commit: Option<String>,
    /// A hash of the executable; earlier releases wrote none.
    #[serde(default)]
    pub(super) program: Option<String>,
    #[serde(default, skip_serializing_if = "RunKind::is_seeds")]
    pub(super) series: RunKind,
    pub(super) campaign: Seeds,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) part: Option<Part>,
    pub(super) interrupted: bool,
    pub(super) protocols: Vec<R>,
}

/// What a campaign runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum RunKind {
    #[default]
    Seeds,
    Bursts,
    Pairs,
    Triples,
}

impl RunKind {
    fn is_seeds(&self) -> bool {
        *self == Self::Seeds
    }

    /// The name of one run.
    pub(super) const fn noun(self) -> &'static str {
        match self {
            Self::Seeds => "seed",
            Self::Bursts => "burst",
            Self::Pairs => "pair",
            Self::Triples => "triple",
        }
    }

    /// A number of runs: `1 burst`, `1,000 bursts`.
    pub(super) fn count(self, runs: u64) -> String {
        format!("{} {}{}", grouped(runs), self.noun(), if runs == 1 { "" } else { "s" })
    }
}

/// One protocol's results in a campaign: of seeds, or of bursts or pairs.
pub(super) trait Results: Clone + Serialize + DeserializeOwned {
    fn summary(&self) -> Summary<'_>;

    /// Adds up consecutive results, one at least. The sum gets the trace `hashes` if it is to be merged again.
    fn join(results: &[&Self], from: u64, hash: String, hashes: Option<String>) -> Self;
}

/// What all [`Results`] have.
pub(super) struct Summary<'a> {
    pub(super) protocol: &'a str,
    pub(super) options: &'a Value,
    pub(super) runs: u64,
    pub(super) passed: u64,
    /// How many runs are listed as failures.
    pub(super) failed: u64,
    pub(super) status: u8,
    pub(super) hash: &'a str,
    /// Only of a part: the hash of each run, in 16 digits.
    pub(super) hashes: Option<&'a str>,
}

/// Seeds in a row, one at least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Seeds {
    pub(super) from: u64,
    pub(super) seeds: u64,
}

impl Seeds {
    /// As the options say; refused if there are no such seeds.
    pub(super) fn new(from: u64, seeds: u64) -> Result<Self, Refusal> {
        let room = seeds > 0 && from.checked_add(seeds - 1).is_some();
        room.then_some(Self { from, seeds }).ok_or_else(|| {
            Refusal::usage(format!("--from {from} leaves no room for {seeds} seeds below {}", u64::MAX))
        })
    }

    pub(super) const fn last(self) -> u64 {
        self.from + (self.seeds - 1)
    }

    /// The seeds of a part. Parts are alike in size, to within a seed; `None` if they outnumber the seeds.
    pub(super) fn part(self, part: Part) -> Option<Self> {
        let before = |parts: u32| {
            let seeds = u128::from(self.seeds) * u128::from(parts) / u128::from(part.of);
            u64::try_from(seeds).unwrap_or(self.seeds)
        };
        (self.seeds >= u64::from(part.of)).then(|| {
            let (begin, end) = (before(part.number - 1), before(part.number));
            Self { from: self.from + begin, seeds: end - begin }
        })
    }
}

/// Which of several protocols a seed is run with: they take turns, and of two the first has the odd seeds.
pub(super) const fn turn(seed: u64, protocols: usize) -> usize {
    (seed.wrapping_sub(1) % protocols as u64) as usize
}

/// What came of one protocol's seeds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct ProtocolResult {
    pub(super) protocol: String,
    pub(super) options: Value,
    pub(super) from: u64,
    pub(super) seeds: u64,
    pub(super) passed: u64,
    pub(super) status: u8,
    pub(super) hash: String,
    pub(super) simulated_us: u64,
    /// How many clusters began with how many nodes.
    #[serde(default)]
    pub(super) sizes: Vec<ClusterSize>,
    pub(super) counts: Counts,
    pub(super) notices: u64,
    pub(super) kinds: BTreeMap<String, u64>,
    pub(super) never_noticed: Vec<String>,
    pub(super) faults: BTreeMap<String, u64>,
    pub(super) checks: BTreeMap<String, u64>,
    pub(super) figures_us: BTreeMap<String, Percentiles>,
    pub(super) addresses: Addresses,
    /// Only of kits that name assumptions; earlier releases wrote none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) assumptions: Option<Assumptions>,
    pub(super) failures: Vec<FailureEntry>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) merge: Option<MergeData>,
    /// The checks' names, in the order of reports.
    #[serde(skip)]
    pub(super) check_order: Vec<String>,
}

/// How many seeds have a cluster of one size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClusterSize {
    pub(super) nodes: u32,
    pub(super) seeds: u64,
}

impl ClusterSize {
    /// Adds to a list that is in order of size.
    pub(super) fn add_to(self, all: &mut Vec<Self>) {
        match all.binary_search_by_key(&self.nodes, |size| size.nodes) {
            Ok(at) => all[at].seeds = all[at].seeds.saturating_add(self.seeds),
            Err(at) => all.insert(at, self),
        }
    }
}

/// A failure with its commands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FailureEntry {
    #[serde(flatten)]
    pub(super) failure: Failure,
    pub(super) again: String,
    pub(super) cut_down: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) shrunk: Option<ShrunkFailure>,
}

/// What `sim merge` needs besides. Its size hardly grows with the number of samples.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MergeData {
    /// The trace hashes in the order of the seeds, 16 digits each.
    pub(super) hashes: String,
    pub(super) check_order: Vec<String>,
    /// Samples and how often each was taken, rounded as reports show them.
    pub(super) samples_us: BTreeMap<String, Vec<(u64, u64)>>,
}

impl MergeData {
    fn new(totals: &Totals, hashes: &[u64], check_order: &[String]) -> Self {
        let counted = |samples: &Vec<u64>| {
            let mut counts = BTreeMap::new();
            samples.iter().for_each(|&sample| *counts.entry(as_shown(sample)).or_default() += 1);
            counts.into_iter().collect()
        };
        let samples = totals.figures.iter().filter(|(_, samples)| !samples.is_empty());
        Self {
            hashes: hashes.iter().map(|hash| format!("{hash:016x}")).collect(),
            check_order: check_order.to_vec(),
            samples_us: samples.map(|(&what, samples)| (what.to_owned(), counted(samples))).collect(),
        }
    }
}

/// The program, options and protocol of some runs.
pub(super) struct Runs<'a> {
    pub(super) program: Program<'a>,
    pub(super) args: &'a Sim,
    pub(super) protocol: &'static str,
    pub(super) overrides: &'a Overrides,
}

impl ProtocolResult {
    /// The result of the seeds from `from` on; with each one's hash if it is to be merged.
    pub(super) fn new(runs: &Runs<'_>, from: u64, totals: &Totals, hashes: Option<&[u64]>) -> Self {
        let Runs { program, args, protocol, overrides } = *runs;
        let args = args.bare();
        let entry = |failure: &Failure| FailureEntry {
            failure: failure.clone(),
            again: args.again_with(program, protocol, failure.seed),
            cut_down: args.less_with(program, protocol, failure.seed),
            shrunk: None,
        };
        let named = |all: &[(&'static str, u64)]| -> BTreeMap<String, u64> {
            all.iter().map(|&(name, times)| (name.to_owned(), times)).collect()
        };
        let figures = totals.figures.iter();
        let check_order: Vec<_> = totals.checks.iter().map(|(name, _)| (*name).to_owned()).collect();
        Self {
            protocol: protocol.to_owned(),
            options: options(overrides, args.check_determinism),
            from,
            seeds: totals.runs,
            passed: totals.passed(),
            status: totals.exit_status(),
            hash: format!("{:016x}", totals.hash()),
            simulated_us: totals.simulated.as_micros(),
            sizes: Vec::new(),
            counts: totals.counts,
            notices: totals.notices,
            kinds: named(&totals.kinds),
            never_noticed: totals.never_noticed().into_iter().map(str::to_owned).collect(),
            faults: totals.faults.clone(),
            checks: named(&totals.checks),
            figures_us: figures
                .filter_map(|(&what, samples)| Some((what.to_owned(), Percentiles::of(samples)?)))
                .collect(),
            addresses: totals.addresses.clone(),
            assumptions: None,
            failures: totals.failures.iter().map(entry).collect(),
            merge: hashes.map(|hashes| MergeData::new(totals, hashes, &check_order)),
            check_order,
        }
    }

    /// Adds `--protocol` to the failures' commands that lack it. Files up to 0.8.0 leave it out for CTDB, which was the default.
    pub(super) fn name_protocol_in_commands(&mut self) {
        for entry in &mut self.failures {
            let unnamed = format!(" sim --seed {}", entry.failure.seed);
            let named = format!("{unnamed} --protocol {}", self.protocol);
            if entry.again.contains(&named) {
                continue;
            }

            // A comment in the scenario has the command too.
            let scenario = entry.shrunk.as_mut().map(|shrunk| &mut shrunk.scenario);
            for text in [&mut entry.again, &mut entry.cut_down].into_iter().chain(scenario) {
                *text = text.replacen(&unnamed, &named, 1);
            }
        }
    }
}

/// What was fixed of every seed, whether an option said so or a file that it named.
fn options(overrides: &Overrides, check_determinism: bool) -> Value {
    // `strict` changes only the exit status, so shards with and without it may be merged.
    let Overrides { nodes, hours, families, faults, settings, tuned, plant, dense, sparse, strict: _ } =
        overrides;
    let settings: Vec<_> = settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let mut options = json!({
        "nodes": nodes,
        "healed_after_us": hours.map(Duration::as_micros),
        "families": families,
        "faults_max": faults,
        "settings": settings,
        "tuned": tuned,
        "dense": dense,
        "plant": plant,
        "check_determinism": check_determinism,
    });
    // Otherwise absent, so that the options equal those in the shards of earlier releases.
    if *sparse {
        options["sparse"] = true.into();
    }
    options
}

/// How `commit` begins if it is not known. The hash of the program follows.
pub(super) const UNKNOWN_COMMIT: &str = "unknown-";

/// A hash of the running executable, which covers a user's protocol as well as this library.
static PROGRAM: LazyLock<Option<String>> = LazyLock::new(|| {
    // Linux still has the running file there after it was replaced.
    let bytes = fs::read("/proc/self/exe").or_else(|_| fs::read(env::current_exe()?)).ok()?;
    Some(format!("{:016x}", FxBuildHasher.hash_one(bytes)))
});

/// The commit this program was built from, if `STANDIN_COMMIT` named it at the build or the start: `cargo xtask`
/// sets that.
fn commit() -> Option<String> {
    let built = option_env!("STANDIN_COMMIT").map(str::to_owned);
    let named = built.or_else(|| env::var("STANDIN_COMMIT").ok()).filter(|commit| !commit.is_empty());
    named.or_else(|| PROGRAM.as_ref().map(|program| format!("{UNKNOWN_COMMIT}{program}")))
}

impl<R: Results> CampaignFile<R> {
    /// Of this program's runs.
    pub(super) fn new(series: RunKind, campaign: Seeds, part: Option<Part>, protocols: Vec<R>) -> Self {
        let version = env!("CARGO_PKG_VERSION").to_owned();
        let (commit, program) = (commit(), PROGRAM.clone());
        Self {
            format: FORMAT,
            version,
            commit,
            program,
            series,
            campaign,
            part,
            interrupted: false,
            protocols,
        }
    }

    /// How many seeds were run.
    pub(super) fn ran(&self) -> u64 {
        self.protocols.iter().fold(0, |sum, protocol| sum.saturating_add(protocol.summary().runs))
    }

    /// What a verdict ends with if fewer runs were made than `planned`.
    pub(super) fn shortfall(&self, planned: u64) -> String {
        match self.ran() {
            ran if ran < planned => {
                format!(" (stopped after {} of {})", grouped(ran), self.series.count(planned))
            }
            _ => String::new(),
        }
    }

    /// The worst failure's; without one, whether the campaign was interrupted.
    pub(super) fn exit_status(&self) -> u8 {
        let worst = worst_status(self.protocols.iter().map(|protocol| protocol.summary().status));
        if worst == 0 && self.interrupted { INTERRUPTED } else { worst }
    }

    /// Writes the file. A single protocol's fields stand at the top too, for readers that know no list.
    pub(super) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut told = serde_json::to_value(self)?;
        if let [only] = &self.protocols[..]
            && let Value::Object(fields) = serde_json::to_value(only)?
        {
            for (name, value) in fields.into_iter().filter(|(name, _)| name != "merge") {
                told[name] = value;
            }
        }
        // A part has thousands of numbers, and only programs read it.
        if self.part.is_some() { writeln!(out, "{told}") } else { writeln!(out, "{told:#}") }
    }
}
