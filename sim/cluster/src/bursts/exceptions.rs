//! Matches findings against `exceptions.txt`, and tests the bounds that it states.

use std::sync::LazyLock;

use standin_base::time::Duration;
use standin_sim_engine::bursts::Exception;
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::ids::HostId;

use super::burst::{Burst, Fault};
use super::exceptions_file::parse;
use super::table::{CLIENTS, Kind, PEERS};
use crate::oracle::{Evidence, Finding, Harm};

/// The words of `cluster`, each with its test.
pub(super) type Condition = (&'static str, fn(&Burst, &Finding) -> bool);
pub(super) const CONDITIONS: &[Condition] = &[
    ("any", |_, _| true),
    ("pair", |burst, _| burst.setup.nodes == 2),
    ("majority", |burst, _| burst.setup.nodes > 2),
    ("one-network", |burst, _| burst.has("networks", "1")),
    ("two-networks", |burst, _| !burst.has("networks", "1")),
    ("two-interfaces", |burst, _| burst.has("interfaces", "2")),
    ("two-families", |burst, _| burst.has("vips", "1+1")),
    ("two-addresses", |burst, _| !burst.has("vips", "1")),
    ("group", |burst, _| burst.sets("groups")),
    ("weights", |burst, _| burst.sets("weights")),
    ("serve-last", |burst, _| burst.setup.settings.iter().any(|(_, value)| value.ends_with("serve-last"))),
    ("instant-failback", |burst, _| burst.has("return-home-after", "0s")),
    ("long-timing", |burst, _| burst.has("timing", "3s")),
    ("units", |burst, _| burst.sets("units")),
    ("return-home", |burst, _| burst.has("return-home", "true")),
    ("guard", |burst, _| burst.has("fence", "guard")),
    ("socket-closed", |_, finding| finding.evidence.contains(Evidence::CLOSED)),
    ("socket-superseded", |_, finding| finding.evidence.contains(Evidence::SUPERSEDED)),
    ("assigned-elsewhere", |_, finding| finding.evidence.contains(Evidence::ASSIGNED)),
    ("slightly-slow-move", |_, finding| finding.evidence.contains(Evidence::SLIGHTLY_SLOW)),
    ("runs-unknown", |_, finding| finding.evidence.contains(Evidence::RUNS_UNKNOWN)),
    // Units and `prefer` belong to the first address.
    ("second-address", |burst, finding| {
        !burst.sets("groups") && finding.address != Some([10, 1, 0, 10].into())
    }),
];
/// A harm is watched for so long beyond its bound.
const BEYOND_BOUND: Duration = Duration::from_secs(5);

/// One cause.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) exception: Exception,
    /// Of a limit, why no cluster could do better or what that would cost. Of a defect, its cause.
    #[cfg_attr(not(test), expect(dead_code, reason = "it is for the test of the manual"))]
    pub(super) reason: &'static str,
    pub(super) cases: Vec<Case>,
}

/// One way in which a cause shows.
#[derive(Debug)]
pub(super) struct Case {
    /// Also the name of its scenario.
    #[cfg_attr(not(test), expect(dead_code, reason = "it is for the test of the scenarios"))]
    pub(super) name: &'static str,
    pub(super) conditions: Vec<Condition>,
    pub(super) faults: Vec<Pattern>,
    /// Each with its longest duration. Without one, it may last until the repair.
    pub(super) harms: Vec<(Harm, Option<Duration>)>,
}

/// One fault of a case.
#[derive(Debug)]
pub(super) struct Pattern {
    /// Names of faults, or of what they take.
    pub(super) words: Vec<&'static str>,
    /// Whether it strikes the holder, or another host; none for either.
    pub(super) on_holder: Option<bool>,
    /// It may be a fault that an earlier pattern has matched.
    pub(super) may_repeat: bool,
}

/// What the list says of a finding.
pub(super) struct Judgement {
    pub(super) known: Option<(Exception, &'static Case)>,
    /// The shrunk burst, or the longer run of it in which its harm has exceeded a bound.
    pub(super) burst: Burst,
    pub(super) finding: Finding,
}

pub(super) fn all() -> &'static [Entry] {
    static ALL: LazyLock<Vec<Entry>> = LazyLock::new(|| {
        parse(include_str!("exceptions.txt")).unwrap_or_else(|error| panic!("exceptions.txt:{error}"))
    });
    &ALL
}

/// Finds the first case that describes a shrunk burst's finding, and whose bound holds: for the `original` too, and also if
/// nothing cuts the harm short.
pub(super) fn judge(original: &Finding, burst: Burst, finding: Finding) -> Judgement {
    let mut judgement = Judgement { known: None, burst, finding };
    for (entry, case) in all().iter().flat_map(|entry| entry.cases.iter().map(move |case| (entry, case))) {
        if !case.allows(original) || !case.matches(&judgement.burst, &judgement.finding) {
            continue;
        }
        match case.exceeded(&judgement.burst, &judgement.finding) {
            Some((burst, finding)) => judgement = Judgement { known: None, burst, finding },
            None => return Judgement { known: Some((entry.exception, case)), ..judgement },
        }
    }
    judgement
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

impl Case {
    /// A longer run without the later steps, if the finding exceeds its bound there.
    pub(super) fn exceeded(&self, burst: &Burst, finding: &Finding) -> Option<(Burst, Finding)> {
        let bound = self.harms.iter().find(|(harm, _)| *harm == finding.harm)?.1?;
        let start = finding.time.start;
        let ends = burst.faults.iter().flat_map(|fault| [Some(fault.begin), fault.end]).flatten();
        let is_cut_short = ends.chain([burst.end]).any(|at| start < at && at <= finding.over);
        if bound == Duration::ZERO || !is_cut_short {
            return None;
        }
        let longer = Burst { end: start + bound + BEYOND_BOUND, ..burst.until(start) };
        let is_same = |other: &Finding| {
            other.harm == finding.harm && other.address == finding.address && other.time.end > start
        };
        // A run that crashes shows no bound. Its scenario is reported, and repeats the crash.
        let Ok(all) = longer.run() else { return Some((longer, finding.clone())) };
        let longest = all.into_iter().filter(is_same).max_by_key(Finding::length)?;
        (longest.length() > bound).then_some((longer, longest))
    }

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
        let takes_the_link = burst.has("networks", "1")
            && (fault.kind.takes.contains(&CLIENTS) || fault.kind.name == "own-address");
        // Without UDP, heartbeats have only TCP.
        let takes_the_stream = fault.kind.name == "udp"
            && burst.faults.iter().any(|other| ["tcp", "loss"].contains(&other.kind.name));
        let also_takes_peers = takes_the_link || takes_the_stream;
        is_placed
            && self.words.iter().any(|word| is_called(fault.kind, word) || *word == PEERS && also_takes_peers)
    }
}

pub(super) fn is_called(kind: &Kind, word: &str) -> bool {
    kind.name == word || kind.takes.contains(&word)
}
