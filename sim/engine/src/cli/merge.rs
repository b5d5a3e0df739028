//! `sim merge`: puts the parts of a campaign together, as if it had run in one piece.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use serde::Deserialize;
use serde_json::{Value, json};
use standin_base::text::decode_strictly;

use super::assumptions::Assumptions;
use super::burst_results::{self, BurstResult};
use super::campaign::Report;
use super::campaign_file::{
    CampaignFile, FORMAT, MergeData, ProtocolResult, Results, RunKind, Seeds, Summary, UNKNOWN_COMMIT, turn,
};
use super::checkpoint::{self, header};
use super::option_values::Part;
use super::report::Paint;
use super::{BAD_FILE, Program, Refusal, print, shrunk_failures};
use crate::campaign::{CampaignHash, Percentiles, add_counts, add_up, worst_status};

/// Merge the shards of a campaign into the report and hash of an unsharded run.
///
/// The shards may be of seeds, of bursts or of pairs. Failures are grouped by the faults that remain after shrinking.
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
    /// Also print every group's scenario, measured times, and the counts of checks, faults and events.
    #[arg(long, short)]
    verbose: bool,
}

/// Merges and reports; the answer is the worst failure's exit status.
pub(super) fn run(program: Program<'_>, args: &Merge) -> Result<u8, Refusal> {
    let mut texts = Vec::new();
    for file in &args.files {
        let text = fs::read(file).map_err(|why| Refusal::file(file, &why.to_string()))?;
        let text = decode_strictly(&text).map_err(|problem| Refusal::file(file, &problem.to_string()))?;
        texts.push((file.display().to_string(), text.as_bytes().to_vec()));
    }
    let paint = Paint::stdout();
    if common_series(&texts)? != RunKind::Seeds {
        let whole = merge_files::<BurstResult>(args, &texts)?;
        save_and_announce(args, &whole)?;
        print(&burst_results::report(paint, &whole, whole.campaign.seeds, &[], args.verbose));
        return Ok(whole.exit_status());
    }
    let mut whole = merge_files::<ProtocolResult>(args, &texts)?;
    for result in &mut whole.protocols {
        if !program.is_implied_in_commands(&result.protocol) {
            result.name_protocol_in_commands();
        }
    }
    save_and_announce(args, &whole)?;

    let report = Report { program, paint, file: &whole, verbose: args.verbose };
    for protocol in &whole.protocols {
        print(&report.protocol(protocol, &[]));
    }
    print(&report.total(whole.campaign.seeds));
    Ok(whole.exit_status())
}

/// What the named files are parts of.
fn common_series(texts: &[(String, Vec<u8>)]) -> Result<RunKind, Refusal> {
    let mut first = None;
    for (name, text) in texts {
        let here = series(name, text)?;
        let (first_name, there) = *first.get_or_insert((name, here));
        if here != there {
            let (here, there) = (here.noun(), there.noun());
            let why =
                format!("this is a shard of {here}s, but {first_name} is one of {there}s\n  {ONE_CAMPAIGN}");
            return Err(refuse(name, &why));
        }
    }
    Ok(first.map(|(_, series)| series).unwrap_or_default())
}

/// Merges the named files.
fn merge_files<R: Results>(args: &Merge, texts: &[(String, Vec<u8>)]) -> Result<CampaignFile<R>, Refusal> {
    let parts = texts.iter().map(|(name, text)| PartFile::read(name, text));
    let mut parts = parts.collect::<Result<Vec<_>, _>>()?;
    if args.any_build {
        parts.iter_mut().for_each(|part| part.file.program = None);
    }
    merge(parts)
}

/// Writes the result if asked to, and prints the report's first line.
fn save_and_announce<R: Results>(args: &Merge, whole: &CampaignFile<R>) -> Result<(), Refusal> {
    if let Some(json) = &args.json {
        checkpoint::replace(json, whole)?;
    }
    print(&header(
        Paint::stdout(),
        whole,
        whole.campaign,
        &format!("merged from {} parts", args.files.len()),
    ));
    Ok(())
}

/// A part, and the name of its file.
#[derive(Clone, Debug)]
pub(super) struct PartFile<R = ProtocolResult> {
    name: String,
    part: Part,
    file: CampaignFile<R>,
    /// Each protocol's seeds and their trace hashes.
    runs: Vec<Vec<(u64, u64)>>,
}

fn refuse(name: &str, why: &str) -> Refusal {
    Refusal { status: BAD_FILE, said: format!("{name}: {why}") }
}

/// Missing parts that are named.
const SHOWN: usize = 10;
const A_PART: &str = "expected a part of a campaign, as `sim --seeds N --shard I/N --json FILE` writes it";
const ONE_CAMPAIGN: &str = "expected parts of one campaign: the same program, seeds and options";

fn not_json(name: &str, why: &serde_json::Error) -> Refusal {
    let said = if why.is_eof() {
        format!(
            "the file is cut short: {why}\n  expected the rest of it: copy it again, or run the part again"
        )
    } else {
        format!("{why}\n  {A_PART}")
    };
    refuse(name, &said)
}

/// What a file is a part of; refused if it is no part.
fn series(name: &str, text: &[u8]) -> Result<RunKind, Refusal> {
    #[derive(Deserialize)]
    struct Head {
        format: Option<u32>,
        part: Option<Value>,
        #[serde(default)]
        series: RunKind,
    }
    match serde_json::from_slice(text).map_err(|why| not_json(name, &why))? {
        Head { format: Some(format), .. } if format != FORMAT => {
            Err(refuse(name, &format!("format is {format}; this program reads {FORMAT}")))
        }
        Head { format: Some(_), part: Some(_), series } => Ok(series),
        _ => Err(refuse(name, &format!("this is not a shard\n  {A_PART}"))),
    }
}

impl<R: Results> PartFile<R> {
    /// Reads a file whose [`series`] is known, and checks that it agrees with itself.
    fn read(name: &str, text: &[u8]) -> Result<Self, Refusal> {
        let file: CampaignFile<R> = serde_json::from_slice(text).map_err(|why| not_json(name, &why))?;
        let damaged = |what: String| refuse(name, &format!("the file is damaged: {what}\n  {A_PART}"));
        let Some(part) = file.part.filter(|part| (1..=part.of).contains(&part.number)) else {
            return Err(damaged("there is no such part".to_owned()));
        };
        let share = Seeds::new(file.campaign.from, file.campaign.seeds).ok().and_then(|all| all.part(part));
        let share = share.ok_or_else(|| damaged("there are no such seeds".to_owned()))?;
        let ran = file.ran();
        if file.protocols.is_empty() || ran > share.seeds {
            return Err(damaged(format!("it has {ran} of {}", file.series.count(share.seeds))));
        }
        let mut runs = Vec::new();
        for (place, result) in file.protocols.iter().enumerate() {
            let Summary { protocol, runs: told, passed, failed, hash, hashes, .. } = result.summary();
            let seeds = (share.from..=share.last()).take(usize::try_from(ran).unwrap_or(usize::MAX));
            let seeds = seeds.filter(|&seed| turn(seed, file.protocols.len()) == place);
            let hashes = hashes.and_then(trace_hashes);
            let hashes = hashes.ok_or_else(|| damaged("a trace hash is not one".to_owned()))?;
            let of_protocol: Vec<_> = seeds.clone().zip(hashes.iter().copied()).collect();
            let (found, count) = (hash_of([&of_protocol]), hashes.len() as u64);
            if count != told || count != seeds.count() as u64 || found != hash {
                return Err(damaged(format!(
                    "{protocol}'s {count} trace hashes make {found}, and not {hash}"
                )));
            }
            if passed.checked_add(failed) != Some(count) {
                let all = file.series.count(count);
                return Err(damaged(format!(
                    "of {protocol}'s {all}, {passed} have passed and {failed} failed"
                )));
            }
            runs.push(of_protocol);
        }
        Ok(Self { name: name.to_owned(), part, file, runs })
    }

    /// Reads a file that the shard which `later` describes may continue.
    pub(super) fn resumable(name: &str, text: &[u8], later: &CampaignFile<R>) -> Result<Self, Refusal> {
        let there = series(name, text)?;
        if there != later.series {
            return Err(refuse(name, &format!("it has {}s, not {}s", there.noun(), later.series.noun())));
        }
        let earlier = Self::read(name, text)?;
        let number = |file: &CampaignFile<R>| json!(file.part.map(|part| part.number));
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
    pub(super) fn continued(&self, later: CampaignFile<R>) -> CampaignFile<R> {
        let share = self.file.campaign.part(self.part).expect("it was checked when it was read");
        let both = self.file.protocols.iter().zip(&later.protocols).enumerate();
        let protocols = both.map(|(place, (earlier, next))| {
            let hashes: String = [earlier, next].into_iter().filter_map(|it| it.summary().hashes).collect();
            let seeds =
                (share.from..=share.last()).filter(|&seed| turn(seed, later.protocols.len()) == place);
            let hash = hash_of([&seeds.zip(trace_hashes(&hashes).unwrap_or_default()).collect()]);
            R::join(&[earlier, next], share.from, hash, Some(hashes))
        });
        let protocols = protocols.collect();
        CampaignFile { protocols, ..later }
    }
}

/// What parts of one campaign have in common.
fn common<R: Results>(file: &CampaignFile<R>) -> Value {
    let CampaignFile { version, commit, program, campaign, part, protocols, .. } = file;
    let protocols: Vec<_> = protocols
        .iter()
        .map(R::summary)
        .map(|Summary { protocol, options, .. }| json!({ "protocol": protocol, "options": options }))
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
fn merge<R: Results>(mut parts: Vec<PartFile<R>>) -> Result<CampaignFile<R>, Refusal> {
    let Some(first) = parts.first() else {
        return Err(Refusal::usage(format!("there is no file\n  {A_PART}")));
    };
    let expected = common(&first.file);
    for other in &parts {
        if let Some((place, here, there)) = difference("", &common(&other.file), &expected) {
            let hint =
                if place == "program" { "; for builds of the same source, pass --any-build" } else { "" };
            let why = format!("`{place}` is {here}, but {there} in {}\n  {ONE_CAMPAIGN}{hint}", first.name);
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
    let first = &parts[0].file;
    let joined = |place: usize| {
        let results: Vec<_> = parts.iter().map(|part| &part.file.protocols[place]).collect();
        let hash = hash_of(parts.iter().map(|part| &part.runs[place]));
        R::join(&results, first.campaign.from, hash, None)
    };
    let protocols = (0..first.protocols.len()).map(joined).collect();
    let interrupted = parts.iter().any(|part| part.file.interrupted);
    Ok(CampaignFile { part: None, interrupted, protocols, ..parts.swap_remove(0).file })
}

impl Results for ProtocolResult {
    fn summary(&self) -> Summary<'_> {
        Summary {
            protocol: &self.protocol,
            options: &self.options,
            runs: self.seeds,
            passed: self.passed,
            failed: self.failures.len() as u64,
            status: self.status,
            hash: &self.hash,
            hashes: self.merge.as_ref().map(|merge| merge.hashes.as_str()),
        }
    }

    fn join(results: &[&Self], from: u64, hash: String, hashes: Option<String>) -> Self {
        let all = sum(results);
        let merge = hashes.map(|hashes| {
            let samples = samples(results).into_iter();
            let samples_us =
                samples.map(|(what, counted)| (what.to_owned(), counted.into_iter().collect())).collect();
            MergeData { hashes, check_order: all.check_order.clone(), samples_us }
        });
        Self { from, hash, merge, ..all }
    }
}

/// One protocol's results in a row, added up.
fn sum(results: &[&ProtocolResult]) -> ProtocolResult {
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
    shrunk_failures::keep_first(&mut all.failures);
    // A listed failure fails the campaign, whatever status a damaged file gives it.
    all.status = worst_status(all.failures.iter().map(|entry| entry.failure.status.clamp(1, 3)));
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
mod burst_tests;
#[cfg(test)]
mod tests;
