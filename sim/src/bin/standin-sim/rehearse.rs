//! `rehearse`: what clients of one cluster meet when something breaks there.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal as _};
use std::path::PathBuf;

use standin_core::text::{Problems, decode_strictly, parse_duration};
use standin_core::time::Duration;
use standin_sim::kit::Kit;
use standin_sim::outcome::{Outcome, Verdict};
use standin_sim::rehearsal::columns::paragraphs;
use standin_sim::rehearsal::deep::{Budget, Deep};
use standin_sim::rehearsal::pages::Index;
use standin_sim::rehearsal::progress::Workers;
use standin_sim::rehearsal::report::{self, Figures, Rating, Report, Row, in_words};
use standin_sim::rehearsal::troubles::{self, Trouble};
use standin_sim::rehearsal::{
    ASSUMED, Outage, Rehearsable, Rehearsal, Rehearsed, advice, play, seen, text, unserved,
};
use standin_sim::scenario::parse::{protocol, title};
use standin_sim::world::time::Moment;
use standin_sim_cluster::ClusterKit;
use standin_sim_ctdb::CtdbKit;
use standin_sim_engine::cli::{BAD_FILE, Refusal, print};

use crate::page_directory::write_pages;

/// Simulate every kind of fault in one cluster, and report what its clients would see.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = LONG)]
pub(crate) struct Rehearse {
    /// The cluster as the head of a scenario; `-` reads standard input. If it has steps at 60s or later, only
    /// those are simulated
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Exit with 1 if a single fault causes more downtime than this, or split brain
    #[arg(long, value_name = "TIME", value_parser = time)]
    at_most: Option<Duration>,
    /// How long the event `monitor` takes to notice a stopped service; without it, only the services of the
    /// cluster's own `checks` are stopped
    #[arg(long, value_name = "TIME", value_parser = time)]
    service_noticed_after: Option<Duration>,
    /// Also try pairs of faults, and report those that cause split brain or a lasting outage
    #[arg(long)]
    deep: bool,
    /// Do not try changes to the cluster that might help
    #[arg(long)]
    no_advice: bool,
    /// Write an HTML index and a timeline for each kind of fault into this directory
    #[arg(long, value_name = "DIR")]
    html: Option<PathBuf>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

const LONG: &str = "\
To rehearse a standin.toml, run `standin rehearse`, which calls this command.

Exit status:
  0   done; with --at-most: every single fault is within the limit
  1   with --at-most: a single fault exceeds the limit
  64  invalid command line
  65  the file cannot be read or parsed";

const BUG: &str = "This is a bug in Standin; please report it";

fn time(text: &str) -> Result<Duration, String> {
    parse_duration(text).map_err(|error| error.to_string())
}

/// Does what `rehearse` was asked for.
pub(crate) fn run(args: &Rehearse) -> Result<u8, Refusal> {
    let bytes = crate::read_input(&args.file).map_err(|why| Refusal::file(&args.file, &why.to_string()))?;
    let text = decode_strictly(&bytes).map_err(|problem| Refusal::file(&args.file, &problem.to_string()))?;
    if args.file.extension().is_some_and(|extension| extension == "toml") {
        let why =
            format!("expected a scenario; for a standin.toml run `standin rehearse {}`", args.file.display());
        return Err(Refusal::file(&args.file, &why));
    }
    if protocol(text) == Some(ClusterKit::NAME) {
        let search =
            |rehearsal: &_, budget: &_| Deep::search(rehearsal, args.workers(), !args.no_advice, budget);
        run_on::<ClusterKit>(text, args, args.deep.then_some(Pairs { budget: Budget::new, search: &search }))
    } else if args.deep {
        Err(Refusal::usage("--deep needs a standin.toml cluster, but this one is CTDB's".to_owned()))
    } else {
        run_on::<CtdbKit>(text, args, None)
    }
}

impl Rehearse {
    fn workers(&self) -> Workers {
        Workers { jobs: crate::cores(), shows_progress: !self.json }
    }
}

/// What `--deep` does, for the kit that has it.
struct Pairs<'s, K> {
    budget: fn(&Rehearsal<K>) -> Budget,
    search: &'s dyn Fn(&Rehearsal<K>, &Budget) -> Deep,
}

fn run_on<K: Rehearsable>(text: &str, args: &Rehearse, pairs: Option<Pairs<'_, K>>) -> Result<u8, Refusal> {
    let name = args.file.display().to_string();
    let refuse = |problems: Problems| Refusal {
        status: BAD_FILE,
        said: problems.render(&name, text).trim_end().to_owned(),
    };
    let workers = args.workers();
    let (rehearsal, asked) = Rehearsal::<K>::read(text).map_err(refuse)?;
    if let Some(since) = asked {
        if args.deep {
            let why = "--deep chooses its own faults; expected a scenario without steps at 60s or later";
            return Err(Refusal::usage(why.to_owned()));
        }
        let outcome = workers.once("simulating the fault", || play::<K>(text)).map_err(refuse)?;
        return one_question(&rehearsal, text, &outcome, since, args);
    }
    let (unserved, (mut all, sampled), mut budget) = workers.once("starting the cluster", || {
        let troubles = rehearsal.troubles(args.service_noticed_after.is_some());
        (rehearsal.unserved(), troubles, pairs.as_ref().map(|pairs| (pairs.budget)(&rehearsal)))
    });
    let left_out = budget.as_mut().map_or(0, |budget| keep_to(budget, &mut all, args));
    let noticed_after = args.service_noticed_after.unwrap_or_default();
    let sampled = sampled || left_out > 0;
    let mut report =
        Report { noticed_after, sampled, limit: args.at_most, unserved, left_out, ..Report::default() };
    let unchecked = play_all(&rehearsal, &all, &mut report, workers, "single faults");
    if left_out == 0 {
        check_invariants(&rehearsal, &unchecked, &mut report, workers);
    }
    let (helps, untried) = if args.no_advice {
        Default::default()
    } else {
        what_helps(&rehearsal, &report, args, budget.as_mut())
    };
    let (advice, notes) = (advice_table(&helps), notes(&rehearsal, &report, &helps, untried, args));
    let deep = pairs.zip(budget).map(|(pairs, budget)| (pairs.search)(&rehearsal, &budget));
    if let Some(directory) = &args.html {
        let name = title(text).unwrap_or_else(|| name.clone());
        let pairs = deep.as_ref().map(Deep::html).unwrap_or_default();
        let index = Index::new(&name, &advice, &notes).with_pairs(&pairs);
        let draw = || {
            let mut pages = workers.once("drawing the faults", || rehearsal.pages(&all, &report, index))?;
            if let Some(deep) = &deep {
                pages.extend(workers.once("drawing the pairs", || deep.timelines(&name))?);
            }
            Ok(pages)
        };
        write_pages(directory, draw())?;
    }
    if args.json {
        let mut json = rehearsal.json(&report);
        json["assumed"] = rehearsal.assumed().into();
        json["helps"] = helps
            .iter()
            .map(|(what, gain, then)| {
                let out = then.worst().map(|row| in_words(row.worst.out));
                let twice = then.worst_split_brain().map_or_else(|| "never".into(), Row::twice_in_words);
                serde_json::json!({ "change": what, "fault": gain.when, "gain": gain.how, "out": out, "twice": twice })
            })
            .collect();
        if let Some(deep) = &deep {
            json["pairs"] = deep.json();
            json["left_out"] = serde_json::json!({ "faults": left_out, "changes": untried });
        }
        print(&format!("{json}\n"));
    } else {
        let cluster = rehearsal.cluster();
        let exceptions: String = report.exceptions().map(|(_, text)| text + "\n").collect();
        let mut parts = vec![prose(&(report.summary(cluster) + &exceptions))];
        if !report.serves_nothing() {
            parts.push(text::faults(&report, cluster));
            // A sample spares most addresses, which would only seem to fare better.
            parts.extend((left_out == 0).then(|| report.by_address()));
        }
        parts.extend([prose(&(notes + &assumptions(&rehearsal))), text::advice(&advice)]);
        print(&format!("{}\n", parts.join("\n").trim_end()));
        if let Some(deep) = &deep {
            print(&format!("\n{}", deep.text()));
        }
    }
    Ok((args.at_most.is_some() && report.rating() != Rating::Ok).into())
}

fn assumptions<K: Rehearsable>(rehearsal: &Rehearsal<K>) -> String {
    rehearsal.assumed().iter().map(|assumed| format!("Assumed: {assumed}\n")).collect()
}

/// Sentences are wrapped for a terminal. A pipe gets each on one line, where it can be searched for.
fn prose(text: &str) -> String {
    if io::stdout().is_terminal() { paragraphs(text, 2) } else { text.to_owned() }
}

/// Removes the troubles that exceed the budget, and returns how many.
fn keep_to(budget: &mut Budget, all: &mut Vec<Trouble>, args: &Rehearse) -> usize {
    let count = all.len();
    if args.at_most.is_none() {
        budget.sample(all);
    } else if !budget.pay(all) {
        // A limit that passes for a sample would promise too much.
        budget.use_up_table();
    }
    count - all.len()
}

/// Adds what clients saw to the report. Returns the worst case of each row if its invariants have not been checked.
fn play_all<K: Rehearsable>(
    rehearsal: &Rehearsal<K>,
    all: &[Trouble],
    report: &mut Report,
    workers: Workers,
    what: &str,
) -> Vec<Trouble> {
    let mut checked = BTreeSet::new();
    let play = |trouble: &Trouble| match rehearsal.rehearse_quickly(trouble) {
        Some(seen) => (seen, None),
        None => {
            let rehearsed = rehearse(rehearsal, trouble);
            (rehearsed.seen, Some(rehearsed.outcome.verdict))
        }
    };
    workers.run(what, all, play, |trouble, (seen, verdict)| {
        report.add_seen(trouble, &seen);
        if let Some(verdict) = verdict {
            report.add_verdict(trouble, &verdict);
            checked.insert(trouble.steps.clone());
        }
        true
    });
    let worst = report.rows.iter().map(|row| row.trouble.clone());
    worst.filter(|trouble| !checked.contains(&trouble.steps)).collect()
}

fn check_invariants<K: Rehearsable>(
    rehearsal: &Rehearsal<K>,
    troubles: &[Trouble],
    report: &mut Report,
    workers: Workers,
) {
    let verdict = |trouble: &Trouble| rehearse(rehearsal, trouble).outcome.verdict;
    workers.run("checking invariants", troubles, verdict, |trouble, verdict| {
        report.add_verdict(trouble, &verdict);
        true
    });
}

fn rehearse<K: Rehearsable>(rehearsal: &Rehearsal<K>, trouble: &Trouble) -> Rehearsed {
    // The head has been read, and the steps are ours.
    rehearsal.rehearse(trouble).expect("what we write can be played")
}

/// A change that was tried, what it does best, and all that came of it.
type Help = (String, advice::Gain, Report);

/// Each change that makes a single fault cost less, the best first. A change to a check is tried on the faults that it is
/// meant for. With many hosts so is any other change, and on the worst fault.
/// Also returns how many changes did not fit into the budget.
fn what_helps<K: Rehearsable>(
    rehearsal: &Rehearsal<K>,
    now: &Report,
    args: &Rehearse,
    mut budget: Option<&mut Budget>,
) -> (Vec<Help>, usize) {
    let Some(worst) = now.worst().map(|row| row.kind) else { return Default::default() };
    let few = rehearsal.cluster().setup.nodes <= troubles::ALL_HOSTS;
    let changes = rehearsal.changes(args.service_noticed_after);
    let (count, workers, mut untried) = (changes.len(), args.workers(), 0);
    if now.left_out > 0 {
        return (Vec::new(), count);
    }
    let tried = (1..).zip(changes).filter_map(|(number, (what, change))| {
        let changed = Rehearsal::<K>::of(change.cluster).ok()?;
        let (mut all, _) = changed.troubles(change.noticed_after.is_some());
        let is_local = advice::is_about_checks(change.against) || change.against == [troubles::DEAD_PORT];
        all.retain(|one| {
            change.against.contains(&one.kind.name)
                || !is_local
                    && one.kind.single
                    && (few || one.kind == worst || one.kind.name == troubles::DEAD_PORT)
        });
        if budget.as_mut().is_some_and(|budget| !budget.pay(&all)) {
            untried += 1;
            return None;
        }
        let mut then =
            Report { noticed_after: change.noticed_after.unwrap_or_default(), ..Report::default() };
        if !now.unserved.is_empty() {
            then.unserved = changed.unserved();
        }
        let step = format!("change {number} of {count}, faults");
        let mut unchecked = play_all(&changed, &all, &mut then, workers, &step);
        let gain = advice::gain(now, &then, change.against)?;
        unchecked.retain(|trouble| trouble.kind.name == gain.when);
        check_invariants(&changed, &unchecked, &mut then, workers);
        if !then.bugs.is_empty() {
            return None;
        }
        let is_unchanged = |row: &&Row| all.iter().all(|one| one.kind.name != row.kind.name);
        then.rows.extend(now.rows.iter().filter(is_unchanged).cloned());
        Some((what, gain, then))
    });
    let mut helps: Vec<_> = tried.collect();
    helps.sort_by(|one, other| other.1.cmp(&one.1));
    (helps, untried)
}

/// What was simulated, and what a reader should know about the figures: one sentence per line.
fn notes<K: Rehearsable>(
    rehearsal: &Rehearsal<K>,
    report: &Report,
    helps: &[Help],
    untried: usize,
    args: &Rehearse,
) -> String {
    let runs: usize = report.rows.iter().map(|row| row.runs).sum();
    let mut text = format!("{runs} faults were simulated, ");
    text += match () {
        () if report.left_out > 0 => {
            "each kind on a few hosts or links, and without a check of invariants.\n"
        }
        () if report.sampled => {
            "each kind on every host or link that it can affect; links, partitions and pairs of faults were sampled.\n"
        }
        () => "each kind on every host or link that it can affect.\n",
    };
    if args.service_noticed_after.is_none() && !rehearsal.has_checks() {
        text += "No health check is configured: if a service stops, its addresses do not fail over.\n";
    }
    let has_probes = rehearsal.has_probes() || args.service_noticed_after.is_some();
    if has_probes
        && !report.serves_nothing()
        && report.worst().is_some_and(|row| row.kind.name == troubles::SERVICE)
    {
        text += "Most of the worst downtime is the time that a health check needs (`every` times `down-after`).\n";
    }
    if helps.iter().any(|(_, gain, _)| advice::is_about_checks(&[gain.when])) && rehearsal.has_probes() {
        text +=
            "A check that fails sooner also causes a failover when its service is only slow for a moment.\n";
    }
    if untried > 0 {
        text += &format!("Changes to the cluster that the budget of `--deep` has left out: {untried}.\n");
    } else if helps.is_empty() && !args.no_advice {
        text += "None of the simulated changes to the cluster would help.\n";
    }
    for bug in &report.bugs {
        text += &format!("{BUG}: {}\n", rehearsal.cluster().name_hosts(bug));
    }
    text
}

/// The changes that help, under a heading; empty if there are none.
fn advice_table(helps: &[Help]) -> Vec<[String; 3]> {
    let heading = (!helps.is_empty()).then_some(["what would help most (simulated)", "fault", "effect"]);
    let rows = helps.iter().map(|(what, gain, _)| [&**what, gain.when, &gain.how]);
    heading.into_iter().chain(rows).map(|row| row.map(str::to_owned)).collect()
}

/// Says what clients saw in a scenario from `since` on.
fn one_question<K: Rehearsable>(
    rehearsal: &Rehearsal<K>,
    text: &str,
    outcome: &Outcome,
    since: Moment,
    args: &Rehearse,
) -> Result<u8, Refusal> {
    let (seen, passed) = (seen(outcome, since, None), outcome.verdict == Verdict::Passed);
    let figures = Figures::of(&seen, passed, args.at_most);
    let mut unserved = BTreeMap::new();
    if figures.downtime > Outage::For(Duration::ZERO) {
        unserved = args.workers().once("simulating no fault", || rehearsal.unserved());
    }
    if let Some(directory) = &args.html {
        let name = title(text).map_or_else(|| "Rehearsal".to_owned(), |name| format!("Rehearsal of {name}"));
        write_pages(directory, rehearsal.page(&name, figures, since, outcome).map(|page| vec![page]))?;
    }
    if args.json {
        let addresses = seen.iter().map(|seen| {
            let (out, twice) = (report::outage_json(seen.out), seen.twice.as_micros());
            serde_json::json!({ "address": seen.address, "out": out, "twice_us": twice })
        });
        let json = serde_json::json!({
            "version": 1,
            "verdict": figures.rating.words(),
            "addresses": Vec::from_iter(addresses),
            "assumed": rehearsal.assumed(),
            "scenario": text,
            "unserved": unserved::json(&unserved),
        });
        print(&format!("{json}\n"));
    } else {
        let saw = report::what_clients_saw(rehearsal.cluster(), outcome, since);
        let bug = if passed { String::new() } else { format!("{BUG}: {}\n", outcome.verdict.what()) };
        let scenario: String = text.split_inclusive('\n').filter(|line| !line.starts_with(ASSUMED)).collect();
        let verdict = format!("Verdict: {}. {}", figures.rating.words(), figures.in_words());
        if !unserved.is_empty() {
            print(&prose(&(unserved::sentences(rehearsal.cluster(), &unserved) + "\n")));
        }
        let result = prose(&format!("{verdict}\n{bug}{}", assumptions(rehearsal)));
        print(&format!("{saw}\n{result}\nThe scenario:\n\n{scenario}"));
    }
    Ok((args.at_most.is_some() && figures.rating != Rating::Ok).into())
}
