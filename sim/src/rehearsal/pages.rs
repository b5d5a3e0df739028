//! A rehearsal as HTML: an index with the table, and a timeline for each of its figures. Both use the same words, the
//! same figures and the hosts' own addresses.

use std::fmt::Write as _;
use std::io;

use standin_core::time::Duration;

use super::report::{Report, Row, in_cell, in_words, rounded};
use super::troubles::{SERVICE, Trouble};
use super::{Cluster, Outage, Rehearsable, Rehearsal, Rehearsed, Seen};
use crate::explanation::Explanation;
use crate::outcome::{Outcome, Verdict};
use crate::page::{self, Heading, STYLE, Summary, Tone, escaped};

const COMMAND: &str = "standin rehearse";

const INDEX_STYLE: &str = "\
body { max-width: 72rem; } h2 { margin-top: 2rem; } body > p { margin-top: 0.75rem; }
table { margin-top: 0.75rem; width: 100%; border-collapse: collapse; }
th, td { text-align: left; vertical-align: top; padding: 0.375rem 0.75rem; border-bottom: 1px solid var(--line); }
th { color: var(--soft); font-weight: 500; }
td.good, td.caution, td.failed { white-space: nowrap; } td a { color: inherit; }
.good { color: var(--good); }
.caution { color: var(--caution); background: var(--caution-wash); }
.failed { color: var(--on-bad); background: var(--bad); }
p.good, p.caution, p.failed { padding: 0.625rem 0.875rem; border: 1px solid currentColor; border-radius: 0.375rem; }
";

/// What the index says beside the table of faults.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Index<'a> {
    name: &'a str,
    advice: &'a [[String; 3]],
    notes: &'a str,
}

impl<'a> Index<'a> {
    /// From the cluster's name, a table of advice with its heading, and one note per line.
    #[must_use]
    pub const fn new(name: &'a str, advice: &'a [[String; 3]], notes: &'a str) -> Self {
        Self { name, advice, notes }
    }
}

impl<K: Rehearsable> Rehearsal<K> {
    /// The name and the content of each page of a report on `troubles`.
    ///
    /// # Errors
    /// If one of them cannot be simulated.
    pub fn pages(
        &self,
        troubles: &[Trouble],
        report: &Report,
        index: Index<'_>,
    ) -> io::Result<Vec<(String, Vec<u8>)>> {
        let (cluster, cells) = (self.cluster(), report.cells(self.cluster()));
        let play = |trouble| self.rehearse(trouble).map_err(|why| io::Error::other(why.to_string()));
        let mut pages = Vec::new();
        let mut table = format!("<tr><th>{}\n", cells[0].join("<th>"));
        for (place, (row, [name, downtime, split_brain, moves, worst])) in
            report.rows.iter().zip(&cells[1..]).enumerate()
        {
            let mut add = |file: String, trouble: &Trouble, run: &Rehearsed| {
                let unseen = if row.kind.name == SERVICE { report.noticed_after } else { Duration::ZERO };
                let page =
                    timeline(cluster, &cluster.name_hosts(&trouble.what), &run.seen, unseen, &run.outcome)?;
                pages.push((file.clone(), page));
                io::Result::Ok(file)
            };
            let run = play(&row.trouble)?;
            let link = add(format!("{}.html", place + 1), &row.trouble, &run)?;
            // The longest split brain need not be in the run with the longest downtime.
            let mut split_link = link.clone();
            if !has_split_brain_of(row, &run) {
                for trouble in troubles.iter().filter(|trouble| trouble.kind == row.kind) {
                    let run = play(trouble)?;
                    if has_split_brain_of(row, &run) {
                        split_link = add(format!("{}-split-brain.html", place + 1), trouble, &run)?;
                        break;
                    }
                }
            }
            let split_brain = match row.twice {
                Duration::ZERO => format!("<td class=\"good\">{split_brain}"),
                _ => format!("<td class=\"failed\"><a href=\"{split_link}\">{split_brain}</a>"),
            };
            let _ = writeln!(
                table,
                "<tr><td><a href=\"{link}\">{name}</a><td class=\"{}\">{downtime}{split_brain}<td>{moves}<td>{}",
                tone(row.worst.out, Duration::ZERO).class(),
                escaped(worst)
            );
        }
        pages.push(("index.html".to_owned(), index_page(cluster, report, index, &table).into_bytes()));
        Ok(pages)
    }
}

fn has_split_brain_of(row: &Row, run: &Rehearsed) -> bool {
    run.seen.iter().any(|seen| seen.twice == row.twice)
}

fn tone(downtime: Outage, split_brain: Duration) -> Tone {
    match downtime {
        _ if split_brain > Duration::ZERO => Tone::Failed,
        Outage::For(_) => Tone::Good,
        Outage::UntilMended | Outage::ForGood => Tone::Caution,
    }
}

fn index_page(cluster: &Cluster, report: &Report, index: Index<'_>, table: &str) -> String {
    // Every other part was between backticks.
    let html = |text: &str| -> String {
        let parts = text.split('`').map(escaped).enumerate();
        parts
            .map(|(place, part)| if place % 2 == 1 { format!("<code>{part}</code>") } else { part })
            .collect()
    };
    let worst = report.worst().map_or(Outage::For(Duration::ZERO), |row| row.worst.out);
    let mut page = format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>Rehearsal of {name}</title>\n<style>\n{STYLE}{INDEX_STYLE}</style>\n\
         <script>if (matchMedia('(prefers-color-scheme: dark)').matches) document.documentElement.dataset.theme = 'dark'</script>\n\
         <h1>Rehearsal of {name}</h1>\n\
         <p>What clients would see after each fault, simulated for the hosts {}.\n\
         <p class=\"{}\">{}\n<h2>Faults</h2>\n<p>Each link opens the timeline of the worst case.\n<table>\n{table}</table>\n",
        cluster.host_names().join(", "),
        tone(worst, report.twice()).class(),
        html(&report.summary(cluster)),
        name = escaped(index.name),
    );
    if let [heading, rows @ ..] = index.advice {
        let _ = writeln!(page, "<h2>What would help</h2>\n<table>\n<tr><th>{}", heading.join("<th>"));
        for row in rows {
            let _ = writeln!(page, "<tr><td>{}", row.each_ref().map(|cell| html(cell)).join("<td>"));
        }
        page += "</table>\n";
    }
    for note in index.notes.lines().filter(|line| !line.is_empty()) {
        let _ = writeln!(page, "<p>{}", html(note));
    }
    page
}

/// The page of one run, with a verdict on what clients have `seen`. `unseen` is the time that a check needs to notice a
/// stopped service, if the run begins only then.
///
/// # Errors
/// If the run was not recorded.
pub fn timeline(
    cluster: &Cluster,
    title: &str,
    seen: &[Seen],
    unseen: Duration,
    outcome: &Outcome,
) -> io::Result<Vec<u8>> {
    let mut summary = Summary { invariants: Vec::new(), ..Summary::of(outcome, &Explanation::default()) };
    if outcome.verdict == Verdict::Passed {
        let downtime = seen.iter().map(|seen| seen.out).max().unwrap_or(Outage::For(Duration::ZERO));
        let downtime = downtime.delayed_by(unseen);
        let split_brain = seen.iter().map(|seen| seen.twice).max().unwrap_or_default();
        let lasts = seen.iter().any(|seen| seen.twice_until_mended);
        let split = if lasts { Outage::UntilMended } else { Outage::For(split_brain) };
        summary.tone = tone(downtime, split_brain);
        summary.verdict = match downtime {
            _ if split_brain > Duration::ZERO => "Split brain".to_owned(),
            Outage::For(Duration::ZERO) => "No downtime".to_owned(),
            Outage::For(_) | Outage::UntilMended | Outage::ForGood => format!("Down {}", in_words(downtime)),
        };
        summary.caveat = (split_brain > Duration::ZERO).then(|| {
            format!("Two hosts answer for the same address {}. Clients reach either.", in_words(split))
        });
        summary.result = format!("Longest downtime: {}. Split brain: {}.", in_cell(downtime), in_cell(split));
        if unseen > Duration::ZERO {
            let unseen = rounded(unseen);
            summary.result +=
                &format!(" The downtime includes {unseen} before the check fails, which is not drawn.");
        }
    }
    let mut html = Vec::new();
    let heading = Heading { title, again: COMMAND, traced: COMMAND };
    page::write_with(heading, summary, &cluster.host_names(), outcome, &mut html)?;
    Ok(html)
}
