//! Reads `exceptions.txt`, whose first lines describe its format, and matches findings against it.

use std::sync::LazyLock;

use standin_base::text::parse_duration;
use standin_base::time::Duration;
use standin_sim_engine::bursts::Exception;
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::ids::HostId;

use super::burst::{Burst, Fault};
use super::table::{CLIENTS, KINDS, Kind, PEERS};
use crate::oracle::{AT_ONCE, Finding, Harm, Socket};

/// The words of `cluster`, each with its test.
type Condition = (&'static str, fn(&Burst, &Finding) -> bool);
const CONDITIONS: [Condition; 16] = [
    ("any", |_, _| true),
    ("pair", |burst, _| burst.setup.nodes == 2),
    ("majority", |burst, _| burst.setup.nodes > 2),
    ("one-network", |burst, _| has(burst, "networks", "1")),
    ("two-networks", |burst, _| !has(burst, "networks", "1")),
    ("failback", |burst, _| has(burst, "return-home", "true")),
    ("instant-failback", |burst, _| {
        has(burst, "return-home", "true") && has(burst, "return-home-after", "0s")
    }),
    ("no-failback", |burst, _| !has(burst, "return-home", "true")),
    ("planned-move", |burst, _| {
        has(burst, "return-home", "true") || burst.faults.iter().any(|fault| fault.kind.name == "move")
    }),
    ("guard", |burst, _| has(burst, "fence", "guard")),
    ("socket-intact", |_, finding| finding.socket == Some(Socket::Intact)),
    ("socket-closed", |_, finding| finding.socket == Some(Socket::Closed)),
    ("socket-superseded", |_, finding| finding.socket == Some(Socket::Superseded)),
    ("fault-follows-repair", |burst, _| follows_a_repair(burst, JUST_REPAIRED)),
    ("fault-follows-return", |burst, _| follows_a_repair(burst, JUST_RETURNED)),
    ("brief-gap", |_, finding| finding.evident.since(finding.time.start) <= AT_ONCE),
];
/// Within this time a repaired host has exchanged heartbeats, and probed its gateway.
const JUST_REPAIRED: Duration = Duration::from_millis(250);
/// Within this time a repaired voter has also granted a lease.
const JUST_RETURNED: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) exception: Exception,
    conditions: Vec<Condition>,
    faults: Vec<Pattern>,
    /// Each with its longest duration. Without one, it may last until the repair.
    pub(super) harms: Vec<(Harm, Option<Duration>)>,
}

/// One fault of an entry.
#[derive(Debug)]
struct Pattern {
    /// Names of faults, or of what they take.
    words: Vec<&'static str>,
    /// Whether it strikes the holder, or another host; none for either.
    on_holder: Option<bool>,
    /// It may be a fault that an earlier pattern has matched.
    may_repeat: bool,
}

pub(super) fn all() -> &'static [Entry] {
    static ALL: LazyLock<Vec<Entry>> = LazyLock::new(|| {
        parse(include_str!("exceptions.txt")).unwrap_or_else(|error| panic!("exceptions.txt:{error}"))
    });
    &ALL
}

/// The first entry that describes a shrunk burst's finding, and whose bound the `original` has kept too.
pub(super) fn find(original: &Finding, burst: &Burst, finding: &Finding) -> Option<Exception> {
    let entry = all().iter().find(|entry| entry.allows(original) && entry.matches(burst, finding))?;
    Some(entry.exception)
}

/// A fault as an entry would name it.
pub(super) fn describe(fault: &Fault, holder: Option<HostId>) -> String {
    let role = match (fault.host, holder) {
        (Target::All, _) | (_, None) => "",
        (Target::One(host), Some(holder)) if host == holder => "@holder",
        (Target::One(_), Some(_)) => "@other",
    };
    format!("{}{role}", fault.kind.name)
}

impl Entry {
    /// Whether a finding is within its bound.
    fn allows(&self, finding: &Finding) -> bool {
        self.harms
            .iter()
            .any(|(harm, bound)| *harm == finding.harm && bound.is_none_or(|bound| finding.length() <= bound))
    }

    /// Whether it describes the finding of a shrunk burst. That may need further faults, for example to choose the holder.
    pub(super) fn matches(&self, burst: &Burst, finding: &Finding) -> bool {
        self.allows(finding)
            && self.conditions.iter().all(|(_, holds)| holds(burst, finding))
            && are_present(&self.faults, burst, finding.holder, &[])
    }
}

/// Whether each pattern has a fault of its own, apart from those that are `taken`.
fn are_present(patterns: &[Pattern], burst: &Burst, holder: Option<HostId>, taken: &[&Fault]) -> bool {
    let Some((pattern, rest)) = patterns.split_first() else { return true };
    burst.faults.iter().any(|fault| {
        let is_free = pattern.may_repeat || fault.host == Target::All || !taken.contains(&fault);
        is_free
            && pattern.matches(burst, fault, holder)
            && are_present(rest, burst, holder, &[taken, &[fault]].concat())
    })
}

impl Pattern {
    fn matches(&self, burst: &Burst, fault: &Fault, holder: Option<HostId>) -> bool {
        let is_placed = match self.on_holder {
            None => true,
            Some(true) => holder.is_some_and(|holder| fault.strikes(holder)),
            Some(false) => holder.is_some_and(|holder| fault.host != Target::One(holder)),
        };
        // Heartbeats then share the clients' link, and come from the host's own address.
        let takes_the_link = has(burst, "networks", "1")
            && (fault.kind.takes.contains(&CLIENTS) || fault.kind.name == "own-address");
        // Without UDP, heartbeats have only TCP.
        let takes_the_stream = fault.kind.name == "udp"
            && burst.faults.iter().any(|other| ["tcp", "loss"].contains(&other.kind.name));
        let also_takes_peers = takes_the_link || takes_the_stream;
        is_placed
            && self.words.iter().any(|word| is_called(fault.kind, word) || *word == PEERS && also_takes_peers)
    }

    fn parse(text: &'static str) -> Result<Self, String> {
        let may_repeat = text.starts_with("also ");
        let text = text.trim_start_matches("also ");
        let (words, on_holder) = match text.split_once('@') {
            None => (text, None),
            Some((words, "holder")) => (words, Some(true)),
            Some((words, "other")) => (words, Some(false)),
            Some((_, role)) => return Err(format!("unknown role `{role}`; expected `holder` or `other`")),
        };
        let words: Vec<_> = words.split('|').collect();
        match words.iter().find(|word| !KINDS.iter().any(|kind| is_called(kind, word))) {
            Some(word) => Err(format!("unknown fault `{word}`; expected a name in table.rs")),
            None => Ok(Self { words, on_holder, may_repeat }),
        }
    }
}

fn is_called(kind: &Kind, word: &str) -> bool {
    kind.name == word || kind.takes.contains(&word)
}

fn follows_a_repair(burst: &Burst, within: Duration) -> bool {
    let mut repairs = burst.faults.iter().filter_map(|fault| fault.end);
    repairs.any(|repair| burst.faults.iter().any(|fault| (repair..repair + within).contains(&fault.begin)))
}

fn has(burst: &Burst, name: &str, value: &str) -> bool {
    burst.setup.settings.iter().any(|setting| setting.0 == name && setting.1 == value)
}

/// An error begins with the number of its line.
pub(super) fn parse(text: &'static str) -> Result<Vec<Entry>, String> {
    let lines = (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim));
    let lines: Vec<_> = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')).collect();
    lines.chunks(5).map(parse_entry).collect()
}

fn parse_entry(lines: &[(usize, &'static str)]) -> Result<Entry, String> {
    let is_defect = lines[0].1.starts_with("defect");
    let name = field(lines, 0, if is_defect { "defect" } else { "limit" }, Ok)?;
    let conditions = field(lines, 1, "cluster", |text| list(text, parse_condition))?;
    let faults = field(lines, 2, "faults", |text| list(text, Pattern::parse))?;
    let harms = field(lines, 3, "harm", |text| list(text, parse_harm))?;
    let sentence = field(lines, 4, "text", Ok)?;
    Ok(Entry { exception: Exception { name, is_defect, sentence }, conditions, faults, harms })
}

fn field<T>(
    lines: &[(usize, &'static str)],
    index: usize,
    key: &str,
    parse: fn(&'static str) -> Result<T, String>,
) -> Result<T, String> {
    let (number, line) = lines.get(index).copied().unwrap_or((lines[lines.len() - 1].0 + 1, ""));
    let result = match line.split_once(char::is_whitespace) {
        Some((found, value)) if found == key => parse(value.trim()),
        _ => Err(format!("expected `{key}` and a value")),
    };
    result.map_err(|error| format!("{number}: {error}"))
}

fn list<T>(text: &'static str, parse: fn(&'static str) -> Result<T, String>) -> Result<Vec<T>, String> {
    text.split(',').map(str::trim).map(parse).collect()
}

fn parse_condition(word: &str) -> Result<Condition, String> {
    let found = CONDITIONS.into_iter().find(|(name, _)| *name == word);
    found.ok_or_else(|| {
        format!("unknown cluster `{word}`; expected one of {:?}", CONDITIONS.map(|(name, _)| name))
    })
}

fn parse_harm(text: &str) -> Result<(Harm, Option<Duration>), String> {
    let (name, bound) = text.split_once(' ').unwrap_or((text, "0s"));
    let harm = Harm::ALL.into_iter().find(|harm| harm.name() == name);
    let harm = harm
        .ok_or_else(|| format!("unknown harm `{name}`; expected one of {:?}", Harm::ALL.map(Harm::name)))?;
    if bound == "lasting" {
        return Ok((harm, None));
    }
    let bound = parse_duration(bound)
        .map_err(|_| format!("invalid bound `{bound}`; expected a time or `lasting`"))?;
    Ok((harm, Some(bound)))
}
