//! A rehearsal as HTML: an index with the table, and a timeline for each of its figures. Verdicts, figures and names
//! come from the [`Report`], as do those of the text and the JSON.

use std::cmp::Reverse;
use std::fmt::Write as _;
use std::io;

use standin_core::time::Duration;
use standin_sim_engine::explanation::Explanation;

use super::report::{COLUMNS, Figures, Rating, Report, Row};
use super::troubles::Trouble;
use super::{Cluster, Rehearsable, Rehearsal, Rehearsed, Seen, seen, timeline};
use crate::outcome::{Outcome, Verdict};
use crate::world::time::Moment;
use standin_sim_engine::page::{self, ForOperators, Heading, STYLE, Summary, Tone, escaped};

const COMMAND: &str = "standin rehearse";
pub(super) const INDEX: &str = "index.html";
const INDEX_STYLE: &str = include_str!("index.css");
/// A timeline opens this long before the fault.
const LEAD_IN: Duration = Duration::from_secs(1);

/// What the index says beside the table of faults.
#[derive(Clone, Copy, Debug)]
pub struct Index<'a> {
    name: &'a str,
    advice: &'a [[String; 3]],
    notes: &'a str,
    pairs: &'a str,
}

impl<'a> Index<'a> {
    /// From the cluster's name, a table of advice with its heading, and one note per line.
    #[must_use]
    pub const fn new(name: &'a str, advice: &'a [[String; 3]], notes: &'a str) -> Self {
        Self { name, advice, notes, pairs: "" }
    }

    /// With the HTML of a section about pairs of faults.
    #[must_use]
    pub const fn with_pairs(self, pairs: &'a str) -> Self {
        Self { pairs, ..self }
    }
}

/// A run that gets a page.
struct Drawn<'t> {
    trouble: &'t Trouble,
    outcome: Outcome,
    /// Of the page's name.
    suffix: &'static str,
    /// Why it was chosen.
    has: &'static str,
}

/// The page of one run.
pub(super) struct Timeline {
    pub(super) title: String,
    /// The verdict at its top, and the number of runs that it is a verdict on.
    pub(super) figures: Figures,
    pub(super) runs: usize,
    /// Which run is drawn.
    pub(super) caption: String,
    pub(super) links: Vec<(String, String)>,
    pub(super) since: Moment,
    pub(super) mended: Option<Moment>,
    /// The figures of each address in the run that is drawn.
    pub(super) seen: Vec<Seen>,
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
        let (cluster, table) = (self.cluster(), report.table(self.cluster()));
        let (mut pages, mut rows) = (Vec::new(), String::new());
        for ((number, row), cells) in (1..).zip(&report.rows).zip(&table[1..]) {
            let (figures, runs) = (report.figures(row), self.runs_to_draw(troubles, report, row)?);
            let link = |run: &Drawn<'_>| {
                (format!("{number}{}.html", run.suffix), format!("The run with {}", run.has))
            };
            let mut links: Vec<_> = runs.iter().map(link).collect();
            let mut cells = cells.each_ref().map(|cell| escaped(cell));
            let anchor = |(file, _): &(String, String), text: &str| format!("<a href=\"{file}\">{text}</a>");
            cells[0] = anchor(&links[0], &cells[0]);
            if figures.rating != Rating::Ok {
                cells[1] = format!("<strong>{}</strong>", anchor(&links[links.len() - 1], &cells[1]));
            }
            rows += &html_row(&format!(" class=\"{}\"", tone(figures.rating).class()), &table[0], &cells);
            links.push((INDEX.to_owned(), format!("All faults of {}", index.name)));
            for (place, Drawn { trouble, mut outcome, has, .. }) in runs.into_iter().enumerate() {
                let (mut links, wait) = (links.clone(), report.unsimulated(row.kind));
                let (file, _) = links.remove(place);
                timeline::insert_wait(&mut outcome, trouble.since, wait);
                let mended = trouble.mended.map(|mended| mended + wait);
                let page = Timeline {
                    title: capitalised(row.kind.name),
                    figures,
                    runs: row.runs,
                    caption: format!("The run with {has}: {}", cluster.name_hosts(&trouble.what)),
                    links,
                    since: trouble.since,
                    mended,
                    seen: seen(&outcome, trouble.since, mended),
                };
                pages.push((file, page.write(cluster, &[], outcome)?));
            }
        }
        let faults = html_table("faults", &table[0], &rows);
        pages.push((INDEX.to_owned(), self.index_page(report, index, &faults).into_bytes()));
        Ok(pages)
    }

    /// The only page of a rehearsal of one scenario, whose faults begin at `since`.
    ///
    /// # Errors
    /// If the run was not recorded.
    pub fn page(
        &self,
        title: &str,
        figures: Figures,
        since: Moment,
        outcome: &Outcome,
    ) -> io::Result<(String, Vec<u8>)> {
        let (title, caption) = (title.to_owned(), "What clients see".to_owned());
        let page = Timeline {
            title,
            figures,
            runs: 1,
            caption,
            links: Vec::new(),
            since,
            mended: None,
            seen: seen(outcome, since, None),
        };
        Ok((INDEX.to_owned(), page.write(self.cluster(), self.assumed(), outcome.clone())?))
    }

    /// The run with a row's downtime, and then those that show the reason for its verdict, if that one does not.
    fn runs_to_draw<'t>(
        &self,
        troubles: &'t [Trouble],
        report: &'t Report,
        row: &'t Row,
    ) -> io::Result<Vec<Drawn<'t>>> {
        let play = |trouble| self.rehearse(trouble).map_err(|why| io::Error::other(why.to_string()));
        let split_brain = report.figures(row).split_brain;
        let has_split_brain = |run: &Rehearsed| Figures::of(&run.seen, true, None).split_brain == split_brain;
        let first = play(&row.trouble)?;
        let has_both = has_split_brain(&first);
        let has = if has_both { "the worst result" } else { "the longest downtime" };
        let mut all = vec![Drawn { trouble: &row.trouble, outcome: first.outcome, suffix: "", has }];
        for trouble in troubles.iter().filter(|trouble| !has_both && trouble.kind == row.kind) {
            let run = play(trouble)?;
            if has_split_brain(&run) {
                all.push(Drawn {
                    trouble,
                    outcome: run.outcome,
                    suffix: "-split-brain",
                    has: "the longest split brain",
                });
                break;
            }
        }
        if let Some(trouble) = report.failed.iter().find(|trouble| trouble.kind == row.kind) {
            all.push(Drawn { trouble, outcome: play(trouble)?.outcome, suffix: "-bug", has: "the bug" });
        }
        Ok(all)
    }

    fn index_page(&self, report: &Report, index: Index<'_>, faults: &str) -> String {
        let mut page = format!(
            "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
             <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
             <title>Rehearsal of {name}</title>\n<style>\n{STYLE}{INDEX_STYLE}</style>\n\
             <script>if (matchMedia('(prefers-color-scheme: dark)').matches) document.documentElement.dataset.theme = 'dark'</script>\n\
             <h1>Rehearsal of {name}</h1>\n\
             <p>What clients would see after each fault, simulated for the hosts {}.\n",
            escaped(&self.cluster().host_names().join(", ")),
            name = escaped(index.name),
        );
        let summary = [(report.rating(), report.summary(self.cluster()))];
        for (place, (rating, text)) in summary.into_iter().chain(report.exceptions()).enumerate() {
            let (class, text) = (tone(rating).class(), escaped(text.trim_end()));
            let _ = match (place, rating) {
                (1.., Rating::Ok) => writeln!(page, "<p>{text}"),
                _ => writeln!(page, "<p class=\"{class}\"><strong>{text}</strong>"),
            };
        }
        let _ = write!(page, "<h2>Faults</h2>\n<p>Each link opens the timeline of the worst case.\n{faults}");
        if let [heading, rows @ ..] = index.advice {
            let rows =
                rows.iter().map(|row| html_row("", heading, &row.each_ref().map(|cell| with_code(cell))));
            let _ =
                write!(page, "<h2>Advice</h2>\n{}", html_table("advice", heading, &rows.collect::<String>()));
        }
        page += index.pairs;
        let assumed = self.assumed().iter().map(|assumed| capitalised(assumed));
        let notes = index.notes.lines().filter(|line| !line.is_empty()).map(str::to_owned);
        for (heading, items) in [("Notes", Vec::from_iter(notes)), ("Assumptions", assumed.collect())] {
            if !items.is_empty() {
                let items: String = items.iter().map(|item| format!("<li>{}\n", with_code(item))).collect();
                let _ = write!(page, "<h2>{heading}</h2>\n<ul>\n{items}</ul>\n");
            }
        }
        page
    }
}

impl Timeline {
    pub(super) fn write(
        self,
        cluster: &Cluster,
        assumed: &[String],
        mut outcome: Outcome,
    ) -> io::Result<Vec<u8>> {
        let Self { title, figures, runs, caption, links, since, mended, seen } = self;
        let table = by_address(&seen);
        let reported = timeline::lane_figures(&outcome, &seen, since, mended);

        let begin = timeline::split_downtime(&mut outcome, since);
        timeline::reword(cluster, &mut outcome);
        let scope = if runs > 1 { format!(" These are the worst of {runs} runs.") } else { String::new() };
        let summary = Summary {
            verdict: figures.rating.words().to_owned(),
            tone: tone(figures.rating),
            caveat: (figures.rating == Rating::SplitBrain)
                .then(|| "Two hosts answer for the same address, and clients reach either.".to_owned()),
            result: figures.in_words() + &scope,
            invariants: Vec::new(),
            ..Summary::of(&outcome, &Explanation::default())
        };
        let begin = (outcome.verdict == Verdict::Passed).then_some(Moment(begin.0.saturating_sub(LEAD_IN.0)));
        let extra = ForOperators { hosts: cluster.host_names(), caption, table, links, assumed, begin };
        let mut html = Vec::new();
        let heading = Heading { title: &title, again: COMMAND, traced: COMMAND };
        page::write_with(heading, summary, extra, &reported, &outcome, &mut html)?;
        Ok(html)
    }
}

/// The figures of one run under a heading, the worst first. Addresses with the same figures share a line.
fn by_address(seen: &[Seen]) -> Vec<[String; 4]> {
    let mut all: Vec<_> = seen.iter().map(|one| (Figures::of(&[*one], true, None), one.address)).collect();
    all.sort_by_key(|(figures, _)| Reverse((figures.downtime, figures.split_brain, figures.moves)));
    let line =
        |[downtime, split_brain, moves]: [String; 3], addresses| [downtime, split_brain, moves, addresses];
    let mut table = vec![line(COLUMNS.map(str::to_owned), "addresses".to_owned())];
    for (figures, address) in all {
        let cells = figures.cells();
        match table.iter_mut().find(|line| line[..3] == cells) {
            Some(line) => line[3] += &format!(", {address}"),
            None => table.push(line(cells, address.to_string())),
        }
    }
    table
}

const fn tone(rating: Rating) -> Tone {
    match rating {
        Rating::Ok => Tone::Good,
        Rating::TooSlow | Rating::StaysDown => Tone::Caution,
        Rating::SplitBrain | Rating::Bug => Tone::Failed,
    }
}

pub(super) fn html_table(id: &str, heading: &[String], rows: &str) -> String {
    let heading: String = heading.iter().map(|cell| format!("<th>{}", escaped(cell))).collect();
    format!("<table id=\"{id}\">\n<thead><tr>{heading}</thead>\n{rows}</table>\n")
}

/// `cells` are HTML. On a narrow screen each has its column's name beside it.
pub(super) fn html_row(attributes: &str, heading: &[String], cells: &[String]) -> String {
    let cell = |(column, cell): (&String, &String)| format!("<td data-column=\"{}\">{cell}", escaped(column));
    format!("<tr{attributes}>{}\n", heading.iter().zip(cells).map(cell).collect::<String>())
}

/// A text as HTML, with what is between backticks as code.
pub(super) fn with_code(text: &str) -> String {
    let parts = text.split('`').map(escaped).enumerate();
    parts.map(|(place, part)| if place % 2 == 1 { format!("<code>{part}</code>") } else { part }).collect()
}

pub(crate) fn capitalised(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect()
}
