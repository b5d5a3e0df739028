//! `sim merge`: puts the parts of a campaign together, as if it had run in one piece.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use serde::Deserialize;
use serde_json::{Value, json};
use standin_base::text::decode;

use super::assumptions::Assumptions;
use super::campaign::{Report, header};
use super::campaign_file::{CampaignFile, FORMAT, MergeData, ProtocolResult, Seeds, UNKNOWN_COMMIT, turn};
use super::option_values::Part;
use super::output_file::AtomicFile;
use super::report::Paint;
use super::{BAD_FILE, Program, Refusal, print};
use crate::campaign::{CampaignHash, Percentiles, add_counts, add_up, worst_status};

/// Merge the shards of a campaign into the report and hash of an unsharded run.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Merge {
    /// The files written by `sim --seeds N --shard I/N --json FILE`: each shard once, in any order.
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Write the totals and every failure as one JSON object.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Accept shards of different executables, such as builds of the same source for different processors.
    #[arg(long)]
    any_build: bool,
    /// Also print measured times, and the counts of checks, faults and events.
    #[arg(long, short)]
    verbose: bool,
}

/// Merges and reports; the answer is the worst failure's exit status.
pub(super) fn run(program: Program<'_>, args: &Merge) -> Result<u8, Refusal> {
    let mut parts = Vec::new();
    for file in &args.files {
        let text = fs::read(file).map_err(|why| Refusal::file(file, &why.to_string()))?;
        parts.push(PartFile::read(&file.display().to_string(), decode(&text).as_bytes())?);
    }
    if args.any_build {
        parts.iter_mut().for_each(|part| part.file.program = None);
    }
    let count = parts.len();
    let whole = merge(parts)?;
    if let Some(json) = &args.json {
        AtomicFile::begin(json)?.finish(|out| whole.write(out))?;
    }
    let paint = Paint::stdout();
    let names: Vec<_> = whole.protocols.iter().map(|protocol| protocol.protocol.as_str()).collect();
    print(&header(paint, &names, whole.campaign, &format!("merged from {count} parts")));
    let report = Report { program, paint, file: &whole, verbose: args.verbose };
    for protocol in &whole.protocols {
        print(&report.protocol(protocol, &[]));
    }
    print(&report.total(whole.campaign.seeds));
    Ok(whole.exit_status())
}

/// A part, and the name of its file.
#[derive(Clone, Debug)]
pub(super) struct PartFile {
    name: String,
    part: Part,
    file: CampaignFile,
    /// Each protocol's seeds and their trace hashes.
    runs: Vec<Vec<(u64, u64)>>,
}

fn refuse(name: &str, why: &str) -> Refusal {
    Refusal { status: BAD_FILE, said: format!("{name}: {why}") }
}

/// Missing parts that are named.
const SHOWN: usize = 10;
const A_PART: &str = "expected a part of a campaign, as `sim --seeds N --shard I/N --json FILE` writes it";

impl PartFile {
    /// Reads a file and checks that it agrees with itself.
    fn read(name: &str, text: &[u8]) -> Result<Self, Refusal> {
        #[derive(Deserialize)]
        struct Head {
            format: Option<u32>,
            part: Option<Value>,
        }
        let not_json = |why: serde_json::Error| {
            let said = if why.is_eof() {
                format!(
                    "the file is cut short: {why}\n  expected the rest of it: copy it again, or run the part again"
                )
            } else {
                format!("{why}\n  {A_PART}")
            };
            refuse(name, &said)
        };
        let head: Head = serde_json::from_slice(text).map_err(not_json)?;
        match head {
            Head { format: Some(format), .. } if format != FORMAT => {
                return Err(refuse(name, &format!("format is {format}; this program reads {FORMAT}")));
            }
            Head { format: Some(_), part: Some(_) } => {}
            _ => return Err(refuse(name, &format!("this is not a shard\n  {A_PART}"))),
        }
        let file: CampaignFile = serde_json::from_slice(text).map_err(not_json)?;
        let damaged = |what: String| refuse(name, &format!("the file is damaged: {what}\n  {A_PART}"));
        let Some(part) = file.part.filter(|part| (1..=part.of).contains(&part.number)) else {
            return Err(damaged("there is no such part".to_owned()));
        };
        let share = Seeds::new(file.campaign.from, file.campaign.seeds).ok().and_then(|all| all.part(part));
        let share = share.ok_or_else(|| damaged("there are no such seeds".to_owned()))?;
        let ran = file.ran();
        if file.protocols.is_empty() || ran > share.seeds {
            return Err(damaged(format!("it has {ran} of {} seeds", share.seeds)));
        }
        let mut runs = Vec::new();
        for (place, protocol) in file.protocols.iter().enumerate() {
            let seeds = (share.from..=share.last()).take(usize::try_from(ran).unwrap_or(usize::MAX));
            let seeds = seeds.filter(|&seed| turn(seed, file.protocols.len()) == place);
            let hashes = protocol.merge.as_ref().and_then(|merge| trace_hashes(&merge.hashes));
            let hashes = hashes.ok_or_else(|| damaged("a trace hash is not one".to_owned()))?;
            let of_protocol: Vec<_> = seeds.clone().zip(hashes.iter().copied()).collect();
            let (found, told) = (hash_of([&of_protocol]), &protocol.hash);
            let count = hashes.len() as u64;
            if count != protocol.seeds || count != seeds.count() as u64 || found != *told {
                let which = &protocol.protocol;
                return Err(damaged(format!("{which}'s {count} trace hashes make {found}, and not {told}")));
            }
            runs.push(of_protocol);
        }
        Ok(Self { name: name.to_owned(), part, file, runs })
    }

    /// Reads a file that the shard which `later` describes may continue.
    pub(super) fn resumable(name: &str, text: &[u8], later: &CampaignFile) -> Result<Self, Refusal> {
        let earlier = Self::read(name, text)?;
        let number = |file: &CampaignFile| json!(file.part.map(|part| part.number));
        let places = [
            ("", common(&earlier.file), common(later)),
            ("part.number", number(&earlier.file), number(later)),
        ];
        match places.iter().find_map(|(place, there, here)| difference(place, there, here)) {
            Some((place, there, here)) => Err(refuse(name, &format!("`{place}` is {there}, but {here} now"))),
            None => Ok(earlier),
        }
    }

    /// How many seeds it has.
    pub(super) fn ran(&self) -> u64 {
        self.file.ran()
    }

    /// This part, followed by the results of its next seeds.
    pub(super) fn continued(&self, later: CampaignFile) -> CampaignFile {
        let share = self.file.campaign.part(self.part).expect("it was checked when it was read");
        let both = self.file.protocols.iter().zip(&later.protocols).enumerate();
        let protocols = both.map(|(place, (earlier, next))| {
            let (results, mut joined) = ([earlier, next], join(&[earlier, next]));
            let hashes: String =
                results.iter().flat_map(|it| &it.merge).map(|it| it.hashes.as_str()).collect();
            let seeds =
                (share.from..=share.last()).filter(|&seed| turn(seed, later.protocols.len()) == place);
            joined.hash = hash_of([&seeds.zip(trace_hashes(&hashes).unwrap_or_default()).collect()]);
            let samples = samples(&results).into_iter();
            let samples_us =
                samples.map(|(what, counted)| (what.to_owned(), counted.into_iter().collect())).collect();
            joined.merge = Some(MergeData { hashes, check_order: joined.check_order.clone(), samples_us });
            joined
        });
        let protocols = protocols.collect();
        CampaignFile { protocols, ..later }
    }
}

/// What parts of one campaign have in common.
fn common(file: &CampaignFile) -> Value {
    let CampaignFile { version, commit, program, campaign, part, protocols, .. } = file;
    let protocols: Vec<_> = protocols
        .iter()
        .map(|protocol| json!({ "protocol": protocol.protocol, "options": protocol.options }))
        .collect();
    json!({
        "version": version,
        "commit": commit.as_ref().filter(|commit| !commit.starts_with(UNKNOWN_COMMIT)),
        "program": program,
        "campaign": campaign,
        "part": { "of": part.map(|part| part.of) },
        "protocols": protocols,
    })
}

/// Trace hashes, 16 digits each.
fn trace_hashes(digits: &str) -> Option<Vec<u64>> {
    let (hashes, []) = digits.as_bytes().as_chunks::<16>() else { return None };
    let hash = |digits: &[u8; 16]| u64::from_str_radix(str::from_utf8(digits).ok()?, 16).ok();
    hashes.iter().map(hash).collect()
}

/// The campaign hash of these runs.
fn hash_of<'a>(runs: impl IntoIterator<Item = &'a Vec<(u64, u64)>>) -> String {
    let mut hash = CampaignHash::default();
    runs.into_iter().flatten().for_each(|&(seed, trace)| hash.add(seed, trace));
    format!("{:016x}", hash.get())
}

/// Where two values differ first, and what stands there.
fn difference<'a>(place: &str, one: &'a Value, other: &'a Value) -> Option<(String, &'a Value, &'a Value)> {
    let below = |name: &str| if place.is_empty() { name.to_owned() } else { format!("{place}.{name}") };
    match (one, other) {
        (Value::Object(one), Value::Object(other)) if one.keys().eq(other.keys()) => {
            one.iter().find_map(|(name, value)| difference(&below(name), value, &other[name]))
        }
        (Value::Array(one), Value::Array(other)) if one.len() == other.len() => {
            let mut pairs = one.iter().zip(other).enumerate();
            pairs.find_map(|(at, (one, other))| difference(&format!("{place}[{at}]"), one, other))
        }
        _ => (one != other).then(|| (place.to_owned(), one, other)),
    }
}

/// The campaign in one piece.
fn merge(mut parts: Vec<PartFile>) -> Result<CampaignFile, Refusal> {
    let Some(first) = parts.first() else {
        return Err(Refusal::usage(format!("there is no file\n  {A_PART}")));
    };
    let expected = common(&first.file);
    for other in &parts {
        if let Some((place, here, there)) = difference("", &common(&other.file), &expected) {
            let hint =
                if place == "program" { "; for builds of the same source, pass --any-build" } else { "" };
            let why = format!(
                "`{place}` is {here}, but {there} in {}\n  expected parts of one campaign: the same program, \
                 seeds and options{hint}",
                first.name
            );
            return Err(refuse(&other.name, &why));
        }
    }
    parts.sort_by_key(|part| part.part.number);
    if let Some([one, other]) = parts.array_windows().find(|[one, other]| one.part == other.part) {
        let Part { number, of } = one.part;
        let why = format!("this is part {number}/{of}, and so is {}; expected each part once", one.name);
        return Err(refuse(&other.name, &why));
    }
    let of = parts[0].part.of;
    let missing: Vec<_> = (1..=of)
        .filter(|number| parts.binary_search_by_key(number, |part| part.part.number).is_err())
        .map(|number| format!("{number}/{of}"))
        .collect();
    if !missing.is_empty() {
        let shown = missing.iter().take(SHOWN).map(String::as_str).collect::<Vec<_>>().join(", ");
        let more = if missing.len() > SHOWN { ", ..." } else { "" };
        let said = format!("parts are missing: {shown}{more}\n  expected all {of}, found {}", parts.len());
        return Err(Refusal { status: BAD_FILE, said });
    }
    let CampaignFile { format, version, commit, program, campaign, ref protocols, .. } =
        parts[0].file.clone();
    let joined = |place: usize| {
        let results: Vec<_> = parts.iter().map(|part| &part.file.protocols[place]).collect();
        let hash = hash_of(parts.iter().map(|part| &part.runs[place]));
        ProtocolResult { from: campaign.from, hash, ..join(&results) }
    };
    let protocols = (0..protocols.len()).map(joined).collect();
    let interrupted = parts.iter().any(|part| part.file.interrupted);
    Ok(CampaignFile { format, version, commit, program, campaign, part: None, interrupted, protocols })
}

/// One protocol's results in a row, added up.
fn join(results: &[&ProtocolResult]) -> ProtocolResult {
    let names = |of: fn(&ProtocolResult) -> &[String]| {
        let mut all: Vec<String> = Vec::new();
        for name in results.iter().flat_map(|result| of(result)) {
            if !all.contains(name) {
                all.push(name.clone());
            }
        }
        all
    };
    let mut all = ProtocolResult { figures_us: figures(results), merge: None, ..results[0].clone() };
    for later in &results[1..] {
        all.seeds = all.seeds.saturating_add(later.seeds);
        all.passed = all.passed.saturating_add(later.passed);
        all.simulated_us = all.simulated_us.saturating_add(later.simulated_us);
        all.notices = all.notices.saturating_add(later.notices);
        later.sizes.iter().for_each(|size| size.add_to(&mut all.sizes));
        add_counts(&mut all.counts, later.counts);
        add_up(&mut all.kinds, later.kinds.clone());
        add_up(&mut all.faults, later.faults.clone());
        add_up(&mut all.checks, later.checks.clone());
        all.addresses.append(&later.addresses);
        Assumptions::append(&mut all.assumptions, later.assumptions.as_ref());
        all.failures.extend_from_slice(&later.failures);
    }
    all.status = worst_status(all.failures.iter().map(|entry| entry.failure.status));
    all.never_noticed = names(|result| &result.never_noticed);
    all.never_noticed.retain(|kind| all.kinds.get(kind) == Some(&0));
    all.check_order = names(|result| result.merge.as_ref().map_or(&[], |merge| &merge.check_order));
    all
}

/// How often each sample of each figure was taken.
fn samples<'a>(results: &[&'a ProtocolResult]) -> BTreeMap<&'a str, BTreeMap<u64, u64>> {
    let mut samples: BTreeMap<&str, BTreeMap<u64, u64>> = BTreeMap::new();
    for (what, counted) in results.iter().flat_map(|&result| &result.merge).flat_map(|it| &it.samples_us) {
        add_up(samples.entry(what).or_default(), counted.iter().copied());
    }
    samples
}

/// The percentiles of all samples: number, least and most exactly, the others as reports show them.
fn figures(results: &[&ProtocolResult]) -> BTreeMap<String, Percentiles> {
    let exact = |what: &str| {
        let parts = results.iter().filter_map(|result| result.figures_us.get(what));
        Some((parts.clone().map(|it| it.min).min()?, parts.map(|it| it.max).max()?))
    };
    let merged = samples(results).into_iter().filter_map(|(what, counted)| {
        let rounded = Percentiles::of_counted(&counted)?;
        let (min, max) = exact(what).filter(|(min, max)| min <= max)?;
        let [median, p99] = [rounded.median, rounded.p99].map(|it| it.clamp(min, max));
        Some((what.to_owned(), Percentiles { n: rounded.n, min, median, p99, max }))
    });
    merged.collect()
}

#[cfg(test)]
mod tests;
