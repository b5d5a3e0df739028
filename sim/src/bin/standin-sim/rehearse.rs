//! `rehearse`: what clients of one cluster meet when something breaks there.

use std::fs;
use std::path::{Path, PathBuf};

use standin_core::text::{Problems, decode, parse_duration};
use standin_core::time::Duration;
use standin_sim::cli::output_file::AtomicFile;
use standin_sim::cli::{BAD_FILE, Refusal, print};
use standin_sim::cluster::ClusterKit;
use standin_sim::ctdb::CtdbKit;
use standin_sim::outcome::Outcome;
use standin_sim::page;
use standin_sim::rehearsal::report::{self, Report, aligned, in_words, rounded};
use standin_sim::rehearsal::{Cluster, Outage, Rehearsable, Rehearsal, advice, is_for, play, seen, troubles};
use standin_sim::world::time::Moment;

/// Break everything in one cluster, and say what its clients meet.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = LONG)]
pub(crate) struct Rehearse {
    /// The cluster as the head of a scenario; `-` reads standard input. If it has steps from 60s on, those happen and
    /// nothing else
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Exit with 1 if a single fault takes an address out for longer, or puts one on two hosts
    #[arg(long, value_name = "TIME", value_parser = time)]
    at_most: Option<Duration>,
    /// How long the event `monitor` takes to find out that a service has stopped; without it only the services of the
    /// cluster's own `checks` stop
    #[arg(long, value_name = "TIME", value_parser = time)]
    service_noticed_after: Option<Duration>,
    /// Try no changes of the cluster
    #[arg(long)]
    no_advice: bool,
    /// Write a page for each row of the table into this folder, and one that leads to them
    #[arg(long, value_name = "DIR")]
    html: Option<PathBuf>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

const LONG: &str = "\
`standin rehearse` makes such a file from the cluster's own.

Exit status:
  0   done; with --at-most: no single fault costs more
  1   with --at-most: one does
  64  this command line is not understood
  65  the file cannot be read or understood";

fn time(text: &str) -> Result<Duration, String> {
    parse_duration(text).map_err(|error| error.to_string())
}

/// Does what `rehearse` was asked for.
pub(crate) fn run(args: &Rehearse) -> Result<u8, Refusal> {
    let bytes = crate::read_input(&args.file).map_err(|why| Refusal::file(&args.file, &why.to_string()))?;
    let text = decode(&bytes);
    if is_for::<ClusterKit>(&text) {
        run_on::<ClusterKit>(&text, args)
    } else {
        run_on::<CtdbKit>(&text, args)
    }
}

fn run_on<K: Rehearsable>(text: &str, args: &Rehearse) -> Result<u8, Refusal> {
    let name = args.file.display().to_string();
    let refuse = |problems: Problems| Refusal {
        status: BAD_FILE,
        said: problems.render(&name, text).trim_end().to_owned(),
    };
    let (rehearsal, asked) = Rehearsal::<K>::read(text).map_err(refuse)?;
    if let Some(since) = asked {
        let outcome = play::<K>(text).map_err(refuse)?;
        return one_question(rehearsal.cluster(), text, &outcome, since, args);
    }
    let (all, sampled) = rehearsal.troubles(args.service_noticed_after.is_some());
    let report = Report { sampled, ..played(&rehearsal, &all, args.service_noticed_after) };
    let helps = if args.no_advice { Vec::new() } else { what_helps(&rehearsal, &report, args) };
    if let Some(folder) = &args.html {
        write_pages(folder, &rehearsal, &report)?;
    }
    if args.json {
        let mut json = rehearsal.json(&report);
        json["helps"] = helps
            .iter()
            .map(|(what, gain, then)| {
                let out = then.worst().map(|row| in_words(row.worst.out));
                let twice = if then.twice() == Duration::ZERO { "never".into() } else { rounded(then.twice()) };
                serde_json::json!({ "change": what, "fault": gain.when, "gain": gain.how, "out": out, "twice": twice })
            })
            .collect();
        print(&format!("{json}\n"));
    } else {
        print(&told(&rehearsal, &report, &helps, args));
    }
    let fails = args.at_most.is_some_and(|most| {
        report.twice() > Duration::ZERO || report.worst().is_some_and(|row| row.worst.out > Outage::For(most))
    });
    Ok(fails.into())
}

fn played<K: Rehearsable>(
    rehearsal: &Rehearsal<K>,
    all: &[troubles::Trouble],
    noticed_after: Option<Duration>,
) -> Report {
    let mut report = Report { noticed_after: noticed_after.unwrap_or_default(), ..Report::default() };
    let play = |trouble: &troubles::Trouble| {
        // The head has been read, and the steps are ours.
        let mut rehearsed = rehearsal.rehearse(trouble).expect("what we write can be played");
        (rehearsed.outcome.lines, rehearsed.outcome.recording) = (Vec::new(), None);
        rehearsed
    };
    crate::side_by_side(all, play, |trouble, rehearsed| report.add(trouble, &rehearsed));
    report
}

/// A change that was tried, what it does best, and all that came of it.
type Help = (&'static str, advice::Gain, Report);

/// Each change that makes a single fault cost less, the best first. With many hosts it is tried on the faults that it is
/// meant for, and on the worst.
fn what_helps<K: Rehearsable>(rehearsal: &Rehearsal<K>, now: &Report, args: &Rehearse) -> Vec<Help> {
    let Some(worst) = now.worst().map(|row| row.kind) else { return Vec::new() };
    let few = rehearsal.cluster().setup.nodes <= troubles::ALL_HOSTS;
    let tried = rehearsal.changes(args.service_noticed_after).into_iter().filter_map(|change| {
        let changed = Rehearsal::<K>::of(change.cluster).ok()?;
        let (mut all, _) = changed.troubles(change.noticed_after.is_some());
        all.retain(|one| {
            one.kind.single && (few || one.kind == worst || change.against.contains(&one.kind.name))
        });
        let then = played(&changed, &all, change.noticed_after);
        Some((change.what, advice::gain(now, &then, change.against)?, then))
    });
    let mut helps: Vec<_> = tried.collect();
    helps.sort_by(|one, other| other.1.cmp(&one.1));
    helps
}

fn told<K: Rehearsable>(
    rehearsal: &Rehearsal<K>,
    report: &Report,
    helps: &[Help],
    args: &Rehearse,
) -> String {
    let cluster = rehearsal.cluster();
    let mut text = [report.summary(cluster), aligned(&report.cells(cluster)), report.by_address()].join("\n");
    let runs: usize = report.rows.iter().map(|row| row.runs).sum();
    text += &format!("\n{runs} faults were simulated, each on every host or link that it can meet");
    text += if report.sampled { "; of links, partitions and pairs of faults a part.\n" } else { ".\n" };
    if args.service_noticed_after.is_none() && !rehearsal.has_checks() {
        text += "No check looks at a service: one that stops stays out unnoticed.\n";
    }
    if report.worst().is_some_and(|row| row.kind.name == troubles::SERVICE) {
        text += "Most of the worst outage is the time that a check needs to notice (`every` times `down-after`).\n";
    }
    if !helps.is_empty() {
        let heading = ["what would help most (tried)", "if this happens", "an address"].map(str::to_owned);
        let rows = helps.iter().map(|(what, gain, _)| [*what, gain.when, &gain.how].map(str::to_owned));
        text += &format!("\n{}", aligned(&[heading].into_iter().chain(rows).collect::<Vec<_>>()));
    } else if !args.no_advice {
        text += "No change that was tried helps.\n";
    }
    for bug in &report.bugs {
        text += &format!("\nPlease report this, it is a mistake of Standin's: {}\n", cluster.name_hosts(bug));
    }
    text
}

/// Says what clients saw in a scenario from `since` on.
fn one_question(
    cluster: &Cluster,
    text: &str,
    outcome: &Outcome,
    since: Moment,
    args: &Rehearse,
) -> Result<u8, Refusal> {
    let seen = seen(outcome, since, None);
    if let Some(folder) = &args.html {
        fs::create_dir_all(folder).map_err(|why| Refusal::file(folder, &why.to_string()))?;
        write_page(&folder.join("index.html"), "What was asked", outcome)?;
    }
    if args.json {
        let addresses = seen.iter().map(|seen| {
            let (out, twice) = (report::outage_json(seen.out), seen.twice.as_micros());
            serde_json::json!({ "address": seen.address, "out": out, "twice_us": twice })
        });
        let json =
            serde_json::json!({ "version": 1, "addresses": Vec::from_iter(addresses), "scenario": text });
        print(&format!("{json}\n"));
    } else {
        print(&format!("{}\nThe scenario:\n\n{text}", report::what_clients_saw(cluster, outcome, since)));
    }
    let too_long = |most| seen.iter().any(|seen| seen.twice > Duration::ZERO || seen.out > Outage::For(most));
    Ok(args.at_most.is_some_and(too_long).into())
}

fn write_page(file: &Path, title: &str, outcome: &Outcome) -> Result<(), Refusal> {
    let Some(recording) = &outcome.recording else { return Ok(()) };
    let heading = page::Heading { title, again: "standin rehearse", traced: "standin rehearse" };
    AtomicFile::begin(file)?.finish(|out| page::write(heading, outcome, recording, out))
}

/// A page for the worst run of each row, and one that leads to them.
fn write_pages<K: Rehearsable>(
    folder: &Path,
    rehearsal: &Rehearsal<K>,
    report: &Report,
) -> Result<(), Refusal> {
    let cluster = rehearsal.cluster();
    fs::create_dir_all(folder).map_err(|why| Refusal::file(folder, &why.to_string()))?;
    let cells = report.cells(cluster);
    let mut links = format!("<tr><th>{}\n", cells[0].join("<th>"));
    for (place, row) in report.rows.iter().enumerate() {
        let rehearsed = rehearsal.rehearse(&row.trouble).expect("it was played before");
        let (title, page) = (cluster.name_hosts(&row.trouble.what), format!("{}.html", place + 1));
        write_page(&folder.join(&page), &title, &rehearsed.outcome)?;
        let (name, cells) = (row.kind.name, cells[place + 1][1..].join("<td>"));
        links += &format!("<tr><td><a href=\"{page}\">{name}</a><td>{cells}\n");
    }
    let summary = report.summary(cluster);
    let index = format!(
        "<!doctype html><meta charset=\"utf-8\"><title>Rehearsal</title>\n\
         <style>body{{font:16px sans-serif;margin:2em}}th,td{{text-align:left;padding:.3em 1.5em .3em 0}}</style>\n\
         <p>{summary}\n<table>\n{links}</table>\n"
    );
    AtomicFile::begin(&folder.join("index.html"))?.finish(|out| out.write_all(index.as_bytes()))
}
