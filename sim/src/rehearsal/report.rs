//! What came of a rehearsal, in words and as JSON.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::IpAddr;

use serde_json::{Value, json};
use standin_core::time::Duration;

use super::troubles::{Kind, SERVICE, Trouble};
use super::{Cluster, Outage, Rehearsed, Seen, stretches};
use crate::outcome::{Outcome, Verdict};
use crate::world::time::Moment;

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
}

impl Report {
    /// Takes in what came of one trouble.
    pub fn add(&mut self, trouble: &Trouble, rehearsed: &Rehearsed) {
        if rehearsed.outcome.verdict != Verdict::Passed {
            self.bugs.push(format!("{}: {}", trouble.what, rehearsed.outcome.verdict.what()));
        }
        let noticed = if trouble.kind.name == SERVICE { self.noticed_after } else { Duration::ZERO };
        let seen = rehearsed.seen.iter().map(|seen| Seen { out: seen.out.delayed_by(noticed), ..*seen });
        let seen: Vec<_> = seen.collect();
        for one in seen.iter().filter(|_| trouble.kind.single) {
            let worst = self.addresses.entry(one.address).or_insert(one.out);
            *worst = one.out.max(*worst);
        }
        let Some(worst) = seen.iter().max_by_key(|seen| seen.out).copied() else { return };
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
        if worst.out > row.worst.out {
            (row.worst, row.trouble) = (worst, trouble.clone());
        }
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
        let Some(worst) = self.worst() else { return "There is no address to serve.\n".into() };
        let mut text = match worst.worst.out {
            Outage::For(span) => {
                format!("After any single fault, every address answers again within {}", rounded(span))
            }
            lasting @ (Outage::UntilMended | Outage::ForGood) => format!(
                "If {} ({}), an address is down {}",
                worst.kind.name,
                cluster.name_hosts(&worst.trouble.what),
                in_words(lasting)
            ),
        };
        let twice = self.rows.iter().filter(|row| row.kind.single && row.twice > Duration::ZERO);
        text += &match twice.max_by_key(|row| row.twice) {
            None => ", with no split brain.\n".to_owned(),
            Some(row) => format!(
                ".\nSplit brain: if {}, two hosts answer for the same address {}.\n",
                row.kind.name,
                row.twice_in_words()
            ),
        };
        text
    }

    /// The table's heading, and a line for each row.
    #[must_use]
    pub fn cells(&self, cluster: &Cluster) -> Vec<[String; 5]> {
        let heading = ["fault", "downtime", "split brain", "moves", "worst case"].map(str::to_owned);
        let rows = self.rows.iter().map(|row| {
            let (name, worst) = (row.kind.name.to_owned(), cluster.name_hosts(&row.trouble.what));
            [name, in_cell(row.worst.out), in_cell(row.split_brain()), row.moves.to_string(), worst]
        });
        [heading].into_iter().chain(rows).collect()
    }

    /// The worst outage of each address; those that fare alike share a line.
    #[must_use]
    pub fn by_address(&self) -> String {
        let mut all: Vec<_> = self.addresses.iter().map(|(address, out)| (in_cell(*out), address)).collect();
        all.sort();
        let lines = all.chunk_by(|one, next| one.0 == next.0).flat_map(|alike| alike.chunks(5));
        let lines = lines.map(|alike| {
            let addresses: Vec<_> = alike.iter().map(|(_, address)| address.to_string()).collect();
            [alike[0].0.clone(), addresses.join(", ")]
        });
        let heading = ["worst downtime after a single fault", "addresses"].map(str::to_owned);
        aligned(&[heading].into_iter().chain(lines).collect::<Vec<_>>())
    }

    /// For other programs; `header` selects the kit in its scenarios.
    pub(crate) fn json_with(&self, cluster: &Cluster, header: &str) -> Value {
        let rows = self.rows.iter().map(|row| {
            json!({
                "fault": row.kind.name,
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
            "faults": rows.collect::<Vec<_>>(),
            "addresses": self.addresses.iter().map(address).collect::<Vec<_>>(),
            "bugs": self.bugs,
            "sampled": self.sampled,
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
    let mut changes: BTreeMap<(u64, String), Vec<IpAddr>> = BTreeMap::new();
    for (address, history) in outcome.recording.iter().flat_map(|recording| &recording.addresses) {
        let mut before = String::new();
        for (at, _, seen) in stretches(history, since, end) {
            let on = |host: crate::world::ids::HostId| cluster.hosts[host.index()];
            let now = match (&seen.answering[..], seen.by) {
                ([_, _, ..], _) => {
                    let hosts: Vec<_> = seen.answering.iter().map(|host| on(*host).to_string()).collect();
                    format!("split brain, answered by {}", hosts.join(" and "))
                }
                (_, Some(host)) => format!("answered by {}", on(host)),
                (_, None) => "no answer".to_owned(),
            };
            if now != before {
                // Addresses that move together are one line.
                let hundredths = at.since(since).as_micros() / 10_000;
                changes.entry((hundredths, now.clone())).or_default().push(*address);
                before = now;
            }
        }
    }
    let mut text = String::new();
    for ((at, what), addresses) in &changes {
        let named: Vec<_> = addresses.iter().take(4).map(ToString::to_string).collect();
        let more =
            if addresses.len() > 4 { format!(" and {} more", addresses.len() - 4) } else { String::new() };
        let _ = writeln!(text, "{:>4}.{:02} s  {what}: {}{more}", at / 100, at % 100, named.join(", "));
    }
    text
}
