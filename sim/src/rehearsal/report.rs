//! What came of a rehearsal, in words and as JSON.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::IpAddr;

use serde_json::{Value, json};
use standin_core::time::Duration;

use super::columns::{fitted, wrapped};
use super::troubles::{DEAD_PORT, HANG, Kind, NO_CONTACT, SERVICE, Trouble};
use super::unserved::{self, some_of};
use super::{Cluster, Outage, Rehearsed, Seen, stretches};
use crate::outcome::{Outcome, Verdict};
use crate::world::time::Moment;

/// The verdict on a fault, the most harmless first. The table, the JSON and the pages all show this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rating {
    /// Every address answers again while the fault lasts, and only from one host.
    Ok,
    /// The downtime exceeds the limit.
    TooSlow,
    /// An address does not fail over.
    StaysDown,
    /// Two hosts answer for one address.
    SplitBrain,
    /// An invariant broke, so the figures are incomplete.
    Bug,
}

impl Rating {
    /// Its name in every report.
    #[must_use]
    pub const fn words(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::TooSlow => "too slow",
            Self::StaysDown => "stays down",
            Self::SplitBrain => "split brain",
            Self::Bug => "bug",
        }
    }
}

/// The worst that clients saw in one or several runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Figures {
    /// The longest time without an answer.
    pub downtime: Outage,
    /// The longest time that an address was on two hosts.
    pub split_brain: Outage,
    /// How often an address went to another host, at most.
    pub moves: usize,
    /// The verdict.
    pub rating: Rating,
}

impl Figures {
    /// Of these addresses, in a run that has `passed` or not. A downtime above `limit` is too slow.
    #[must_use]
    pub fn of(seen: &[Seen], passed: bool, limit: Option<Duration>) -> Self {
        let none = Outage::For(Duration::ZERO);
        let split =
            |seen: &Seen| if seen.twice_until_mended { Outage::UntilMended } else { Outage::For(seen.twice) };
        let downtime = seen.iter().map(|seen| seen.out).max().unwrap_or(none);
        let split_brain = seen.iter().map(split).max().unwrap_or(none);
        let rating = match () {
            () if !passed => Rating::Bug,
            () if split_brain > none => Rating::SplitBrain,
            () if downtime >= Outage::UntilMended => Rating::StaysDown,
            () if limit.is_some_and(|limit| downtime > Outage::For(limit)) => Rating::TooSlow,
            () => Rating::Ok,
        };
        Self { downtime, split_brain, moves: seen.iter().map(|seen| seen.moves).max().unwrap_or(0), rating }
    }

    /// Downtime, split brain and moves, under the headings of [`COLUMNS`].
    pub(super) fn cells(self) -> [String; 3] {
        [in_cell(self.downtime), in_cell(self.split_brain), self.moves.to_string()]
    }

    /// The figures as short sentences.
    #[must_use]
    pub fn in_words(self) -> String {
        let [downtime, split_brain, moves] = self.cells();
        format!("Downtime: {downtime}. Split brain: {split_brain}. Moves: {moves}.")
    }
}

pub(super) const COLUMNS: [&str; 3] = ["downtime", "split brain", "moves"];

/// What came of one kind of trouble.
#[derive(Clone, Debug)]
pub struct Row {
    /// The kind.
    pub kind: Kind,
    /// How many examples of it were played.
    pub runs: usize,
    /// The worst address of the worst example.
    pub worst: Seen,
    /// That example.
    pub trouble: Trouble,
    /// The longest time that an address was on two hosts.
    pub twice: Duration,
    /// An address was on two hosts until the fault was mended.
    pub twice_until_mended: bool,
    /// How often an address went to another host, at most.
    pub moves: usize,
}

impl Row {
    /// How long an address was on two hosts, in a few words.
    #[must_use]
    pub fn twice_in_words(&self) -> String {
        if self.twice == Duration::ZERO { "never".into() } else { in_words(self.split_brain()) }
    }

    const fn split_brain(&self) -> Outage {
        if self.twice_until_mended { Outage::UntilMended } else { Outage::For(self.twice) }
    }
}

/// What came of all troubles.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// In the order in which they were played.
    pub rows: Vec<Row>,
    /// The worst outage of each address under a single fault.
    pub addresses: BTreeMap<IpAddr, Outage>,
    /// Promises of the simulator that broke: a mistake of Standin's.
    pub bugs: Vec<String>,
    /// How long a check needs to find out that its service has stopped.
    pub noticed_after: Duration,
    /// Of some kinds of trouble only a part was played.
    pub sampled: bool,
    /// The most downtime that a single fault may cause.
    pub limit: Option<Duration>,
    /// The troubles whose runs ended with one of the `bugs`.
    pub failed: Vec<Trouble>,
    /// The addresses that are not served even without a fault, with the likely cause. Set it before adding troubles.
    pub unserved: BTreeMap<IpAddr, String>,
    /// How many troubles did not fit into the budget of `--deep`.
    pub left_out: usize,
}

impl Report {
    /// Takes in what came of one trouble.
    pub fn add(&mut self, trouble: &Trouble, rehearsed: &Rehearsed) {
        self.add_verdict(trouble, &rehearsed.outcome.verdict);
        self.add_seen(trouble, &rehearsed.seen);
    }

    /// Takes in only whether its invariants held.
    pub fn add_verdict(&mut self, trouble: &Trouble, verdict: &Verdict) {
        if *verdict != Verdict::Passed {
            self.bugs.push(format!("{}: {}", trouble.what, verdict.what()));
            self.failed.push(trouble.clone());
        }
    }

    /// Takes in only what clients saw.
    pub fn add_seen(&mut self, trouble: &Trouble, seen: &[Seen]) {
        let noticed = self.unsimulated(trouble.kind);
        let seen = seen.iter().map(|seen| Seen { out: seen.out.delayed_by(noticed), ..*seen });
        let mut seen: Vec<_> = seen.collect();
        for one in seen.iter().filter(|_| trouble.kind.single) {
            let worst = self.addresses.entry(one.address).or_insert(one.out);
            *worst = one.out.max(*worst);
        }
        // An address that is never served would be the worst of every row, and hide what a fault does to the others.
        if seen.len() > self.unserved.len() {
            seen.retain(|one| !self.unserved.contains_key(&one.address));
        }
        let Some(worst) = seen.iter().max_by_key(|seen| (seen.out, seen.twice)).copied() else { return };
        let kind = trouble.kind;
        let place = self.rows.iter().position(|row| row.kind == kind).unwrap_or_else(|| {
            let (trouble, twice) = (trouble.clone(), Duration::ZERO);
            self.rows.push(Row { kind, runs: 0, worst, trouble, twice, twice_until_mended: false, moves: 0 });
            self.rows.len() - 1
        });
        let row = &mut self.rows[place];
        row.runs += 1;
        for seen in &seen {
            row.twice = row.twice.max(seen.twice);
            row.twice_until_mended |= seen.twice_until_mended;
            row.moves = row.moves.max(seen.moves);
        }
        if (worst.out, worst.twice) > (row.worst.out, row.worst.twice) {
            (row.worst, row.trouble) = (worst, trouble.clone());
        }
    }

    /// The time between a fault and the point at which its run begins.
    pub(super) fn unsimulated(&self, kind: Kind) -> Duration {
        if kind.name == SERVICE { self.noticed_after } else { Duration::ZERO }
    }

    /// The verdict and the figures of a row.
    #[must_use]
    pub fn figures(&self, row: &Row) -> Figures {
        let Row { twice, twice_until_mended, moves, .. } = *row;
        let passed = self.failed.iter().all(|trouble| trouble.kind != row.kind);
        let limit = self.limit.filter(|_| row.kind.single);
        Figures::of(&[Seen { twice, twice_until_mended, moves, ..row.worst }], passed, limit)
    }

    /// The worst verdict on a single fault; a bug counts wherever it was found.
    #[must_use]
    pub fn rating(&self) -> Rating {
        let single = self.rows.iter().filter(|row| row.kind.single).map(|row| self.figures(row).rating);
        let calm = if self.unserved.is_empty() { Rating::Ok } else { Rating::StaysDown };
        if self.bugs.is_empty() { single.fold(calm, Rating::max) } else { Rating::Bug }
    }

    /// Whether there are addresses, and none is served even without a fault. The rows then say nothing.
    #[must_use]
    pub fn serves_nothing(&self) -> bool {
        !self.unserved.is_empty() && self.addresses.keys().all(|address| self.unserved.contains_key(address))
    }

    /// The worst that a single fault does.
    #[must_use]
    pub fn worst(&self) -> Option<&Row> {
        self.rows.iter().filter(|row| row.kind.single).max_by_key(|row| row.worst.out)
    }

    /// The longest time that a single fault leaves an address on two hosts.
    #[must_use]
    pub fn twice(&self) -> Duration {
        self.rows.iter().filter(|row| row.kind.single).map(|row| row.twice).max().unwrap_or_default()
    }

    /// The worst outage and double hosting in a sentence or two.
    #[must_use]
    pub fn summary(&self, cluster: &Cluster) -> String {
        let mut text = unserved::sentences(cluster, &self.unserved);
        if self.serves_nothing() {
            return text;
        }
        let Some(worst) = self.worst() else { return "There is no address to serve.\n".into() };
        let other = if self.unserved.is_empty() { "" } else { "other " };
        text += &match worst.worst.out {
            Outage::For(span) => {
                format!("After a single fault, every {other}address answers again within {}", rounded(span))
            }
            lasting @ (Outage::UntilMended | Outage::ForGood) => format!(
                "If {} ({}), an address is down {}",
                worst.kind.name,
                cluster.name_hosts(&worst.trouble.what),
                in_words(lasting)
            ),
        };
        text += &match self.worst_split_brain() {
            None => ", with no split brain.\n".to_owned(),
            Some(row) => format!(
                ".\nSplit brain: if {}, two hosts answer for the same address {}{}.\n",
                row.kind.name,
                row.twice_in_words(),
                if row.kind.name == DEAD_PORT && !row.twice_until_mended { " after its repair" } else { "" }
            ),
        };
        if self.left_out > 0 {
            let _ = writeln!(
                text,
                "That is only a sample: the budget of `--deep` has left out {} faults of this table. Without `--deep`, \
                 all are simulated.",
                self.left_out
            );
        }
        if let Some(limit) = self.limit.filter(|limit| worst.worst.out > Outage::For(*limit)) {
            let _ = writeln!(text, "The downtime exceeds the limit of {limit}.");
        }
        if !self.bugs.is_empty() {
            text += "These figures are incomplete: a simulation ended early because of a bug in Standin.\n";
        }
        text
    }

    /// The single fault that leaves an address on two hosts for longest, if any does.
    #[must_use]
    pub fn worst_split_brain(&self) -> Option<&Row> {
        let all = self.rows.iter().filter(|row| row.kind.single && row.twice > Duration::ZERO);
        all.max_by_key(|row| row.split_brain())
    }

    /// A sentence for each failure of a service, or of beacons, that the [summary](Self::summary) leaves out, after its verdict.
    pub fn exceptions(&self) -> impl Iterator<Item = (Rating, String)> {
        let services =
            self.rows.iter().filter(|row| !row.kind.single && matches!(row.kind.name, SERVICE | HANG)).map(
                |row| {
                    let text = format!(
                        "Not included: if {}, an address is down {}.",
                        row.kind.name,
                        in_words(row.worst.out)
                    );
                    (self.figures(row).rating, text)
                },
            );
        let splits = self.rows.iter().filter(|row| row.kind.name == NO_CONTACT && row.twice_until_mended);
        let splits =
            splits.map(|_| (Rating::SplitBrain, format!("Not included: if {NO_CONTACT}, both hosts serve.")));
        services.chain(splits).filter(|_| !self.serves_nothing())
    }

    /// The table's heading, and a line for each row.
    #[must_use]
    pub fn table(&self, cluster: &Cluster) -> Vec<[String; 6]> {
        let [downtime, split_brain, moves] = COLUMNS;
        let heading = ["fault", "verdict", downtime, split_brain, moves, "worst case"].map(str::to_owned);
        let rows = self.rows.iter().map(|row| {
            let (figures, worst) = (self.figures(row), cluster.name_hosts(&row.trouble.what));
            let [downtime, split_brain, moves] = figures.cells();
            [row.kind.name.to_owned(), figures.rating.words().to_owned(), downtime, split_brain, moves, worst]
        });
        [heading].into_iter().chain(rows).collect()
    }

    /// The [table](Self::table) without its verdicts.
    #[must_use]
    pub fn cells(&self, cluster: &Cluster) -> Vec<[String; 5]> {
        let rows = self.table(cluster).into_iter();
        rows.map(|[fault, _, downtime, split_brain, moves, worst]| {
            [fault, downtime, split_brain, moves, worst]
        })
        .collect()
    }

    /// The worst outage of each address; those that fare alike share a line.
    #[must_use]
    pub fn by_address(&self) -> String {
        let mut all: Vec<_> = self.addresses.iter().map(|(address, out)| (in_cell(*out), address)).collect();
        all.sort();
        let lines = all.chunk_by(|one, next| one.0 == next.0).map(|alike| {
            let addresses: Vec<_> = alike.iter().map(|(_, address)| address.to_string()).collect();
            [alike[0].0.clone(), addresses.join(", ")]
        });
        let heading = ["worst downtime after a single fault", "addresses"].map(str::to_owned);
        fitted(&[heading].into_iter().chain(lines).collect::<Vec<_>>(), 1).concat()
    }

    /// For other programs; `header` selects the kit in its scenarios.
    pub(crate) fn json_with(&self, cluster: &Cluster, header: &str) -> Value {
        let rows = self.rows.iter().map(|row| {
            json!({
                "fault": row.kind.name,
                "verdict": self.figures(row).rating.words(),
                "single": row.kind.single,
                "runs": row.runs,
                "out": outage_json(row.worst.out),
                "twice_us": row.twice.as_micros(),
                "twice_until_mended": row.twice_until_mended,
                "moves": row.moves,
                "address": row.worst.address,
                "worst": cluster.name_hosts(&row.trouble.what),
                "scenario": cluster.scenario_with(header, &row.trouble),
            })
        });
        let address = |(address, out): (_, &Outage)| json!({ "address": address, "out": outage_json(*out) });
        json!({
            "version": 1,
            "verdict": self.rating().words(),
            "hosts": cluster.host_names(),
            "faults": rows.collect::<Vec<_>>(),
            "addresses": self.addresses.iter().map(address).collect::<Vec<_>>(),
            "bugs": self.bugs.iter().map(|bug| cluster.name_hosts(bug)).collect::<Vec<_>>(),
            "sampled": self.sampled,
            "unserved": unserved::json(&self.unserved),
        })
    }
}

/// An outage for other programs.
#[must_use]
pub fn outage_json(out: Outage) -> Value {
    match out {
        Outage::For(span) => json!({ "us": span.as_micros(), "until": "served elsewhere" }),
        Outage::UntilMended => json!({ "us": null, "until": "mended" }),
        Outage::ForGood => json!({ "us": null, "until": "never" }),
    }
}

/// An outage in a few words.
#[must_use]
pub fn in_words(out: Outage) -> String {
    match out {
        Outage::For(Duration::ZERO) => "not at all".into(),
        Outage::For(span) => format!("for {}", rounded(span)),
        Outage::UntilMended => "until the fault is repaired".into(),
        Outage::ForGood => "permanently".into(),
    }
}

/// An outage under a column's heading.
pub(super) fn in_cell(out: Outage) -> String {
    match out {
        Outage::For(Duration::ZERO) => "none".into(),
        Outage::For(span) => rounded(span),
        Outage::UntilMended => "until repaired".into(),
        Outage::ForGood => "permanent".into(),
    }
}

/// `0.42 s`: to two digits, never less than it is.
#[must_use]
pub fn rounded(span: Duration) -> String {
    let hundredths = span.as_micros().div_ceil(10_000);
    if hundredths < 1_000 {
        format!("{}.{:02} s", hundredths / 100, hundredths % 100)
    } else {
        format!("{} s", hundredths.div_ceil(100))
    }
}

/// Columns of one width each; the first row is the heading.
#[must_use]
pub fn aligned<const N: usize>(rows: &[[String; N]]) -> String {
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<_> = (0..N).map(width).collect();
    let line = |row: &[String; N]| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}  "));
        format!("{}\n", cells.collect::<String>().trim_end())
    };
    rows.iter().map(line).collect()
}

/// What clients saw in a scenario from `since` on, a line whenever that changed.
#[must_use]
pub fn what_clients_saw(cluster: &Cluster, outcome: &Outcome, since: Moment) -> String {
    let end = Moment(outcome.simulated.0);
    let names = cluster.host_names();
    // In order of time, also within a hundredth of a second.
    let mut changes: BTreeMap<(u64, usize, String), Vec<IpAddr>> = BTreeMap::new();
    for (address, history) in outcome.recording.iter().flat_map(|recording| &recording.addresses) {
        let (mut before, mut last) = (String::new(), None);
        for (at, _, seen) in stretches(history, since, end) {
            let on = |host: crate::world::ids::HostId| &*names[host.index()];
            let now = match (&seen.answering[..], seen.by) {
                ([_, _, ..], _) => {
                    let hosts: Vec<_> = seen.answering.iter().map(|host| on(*host)).collect();
                    format!("split brain, answered by {}", hosts.join(" and "))
                }
                (_, Some(host)) => format!("answered by {}", on(host)),
                (_, None) => "no answer".to_owned(),
            };
            if now != before {
                // Addresses that move together are one line.
                let hundredths = at.since(since).as_micros().div_ceil(10_000);
                let place = last.filter(|(then, _)| *then == hundredths).map_or(0, |(_, place)| place + 1);
                changes.entry((hundredths, place, now.clone())).or_default().push(*address);
                (before, last) = (now, Some((hundredths, place)));
            }
        }
    }
    let line = |((at, _, what), addresses): (&(u64, usize, String), &Vec<IpAddr>)| {
        let time = format!("{:>4}.{:02} s  ", at / 100, at % 100);
        wrapped(&time, time.len() + 2, &format!("{what}: {}", some_of(addresses)))
    };
    changes.iter().map(line).collect()
}
