//! Scenarios on the command line. What the words do is the library's side
//! ([`crate::scenario::command`]).

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::ValueEnum as _;

use super::option_values::within;
use super::options::quoted;
use super::output_file::AtomicFile;
use super::trace_view::{TraceView, Traced};
use super::{BAD_FILE, Program, Refusal, print, shrink};
use crate::fan_out::fan_out;
use crate::kit::Kit;
use crate::page;
use crate::run::Run;
use crate::scenario::command::{
    FOLDER, Protocol, Show, Verb, accept_as, carry_out, draw, open, prepare, ran, run_seeds, scenarios,
};
use crate::scenario::report::report_on;
use crate::scenario::snapshot::Form;
use crate::snapshots::Snapshots;

/// Run, check, list, accept or draw scenarios.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = super::EXIT_STATUS)]
pub struct Scenario {
    #[command(subcommand)]
    word: Word,
}

/// What to do with them.
#[derive(Clone, Debug, clap::Subcommand)]
enum Word {
    /// Run scenarios, and print when each expectation was met, the trace and the verdict.
    #[command(after_help = super::EXIT_STATUS)]
    Run {
        #[command(flatten)]
        files: Files,
        /// Run each scenario with N seeds, from its own on, and print details only of failures.
        #[arg(long, value_name = "N", value_parser = within(1, SEEDS_MAX),
              conflicts_with_all = ["trace", "trace_from", "only", "hide", "state", "html", "shrink"])]
        seeds: Option<u64>,
        #[command(flatten)]
        closely: Closely,
    },
    /// Run scenarios and compare each run with the snapshot beside it.
    #[command(after_help = super::EXIT_STATUS)]
    Check(Files),
    /// List scenarios with their titles.
    List(Files),
    /// Run scenarios and write their snapshots. Review the differences that it prints.
    #[command(after_help = super::EXIT_STATUS)]
    Accept {
        /// Store the whole trace from now on instead of a summary. To switch back, delete the snapshot.
        #[arg(long)]
        trace: bool,
        /// Store only which host took and released which address, and the kinds of warnings, from now on.
        #[arg(long, conflicts_with = "trace")]
        holders: bool,
        /// Scenario files, or directories of them.
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
    },
    /// Draw scenarios as one SVG picture: which hosts answer for the first address, around the first fault.
    #[command(after_help = super::EXIT_STATUS)]
    Draw {
        /// Scenario files; each becomes a panel.
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
        /// The picture to write.
        #[arg(long, value_name = "PICTURE")]
        svg: PathBuf,
    },
    /// Print scenarios and their results as JSON lines, for programs that replay them elsewhere.
    #[command(hide = true)]
    Tell(Files),
}

/// Which scenarios.
#[derive(Clone, Debug, clap::Args)]
struct Files {
    /// Scenario files, or directories of them; by default all in `scenarios`.
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
}

/// What is shown of a run: all but `--no-trace` is about the one scenario that is named.
#[derive(Clone, Debug, clap::Args)]
#[command(mut_arg("trace", |arg| arg.help(TRACE).value_parser(traced)))]
pub(super) struct Closely {
    /// Omit the trace.
    #[arg(long, conflicts_with_all = ["trace", "trace_from", "only", "hide", "state"],
          help_heading = "Output")]
    no_trace: bool,
    #[command(flatten)]
    view: TraceView,
    /// Write an HTML page with a timeline of addresses, hosts and faults. With `--trace inputs` it also
    /// has every input and effect.
    #[arg(long, value_name = "PAGE", conflicts_with = "state", help_heading = "Output")]
    html: Option<PathBuf>,
    /// Reduce a failing scenario to the steps, hosts and settings that the failure needs, and print them as a scenario.
    #[arg(long, conflicts_with_all = ["trace", "trace_from", "only", "hide", "state", "html"],
          help_heading = "Output")]
    shrink: bool,
}

const SEEDS_MAX: u64 = 1_000_000;

const TRACE: &str = "With `inputs`, the trace also has each input of a daemon and each effect it requested";

/// What `--trace` shows. Its value may be left out, but not before a file: that would be the value.
fn traced(text: &str) -> Result<Traced, String> {
    Traced::from_str(text, false)
        .map_err(|_| format!("expected `inputs` or `notices`; or name the file first: {text} --trace"))
}

impl Closely {
    /// The option that asks for more than many scenarios can show; none, if none does.
    fn option(&self) -> Option<&'static str> {
        let Self { view, html, shrink, .. } = self;
        let given = [
            ("--trace", view.trace.is_some()),
            ("--trace-from", view.trace_from.is_some()),
            ("--only", !view.only.is_empty()),
            ("--hide", !view.hide.is_empty()),
            ("--state", !view.state.is_empty()),
            ("--html", html.is_some()),
            ("--shrink", *shrink),
        ];
        given.into_iter().find_map(|(option, given)| given.then_some(option))
    }
}

/// Does what `scenario` was asked for. The status is that of the first file that failed.
pub(super) fn run(program: Program<'_>, played: &[Protocol], args: &Scenario) -> Result<u8, Refusal> {
    if let Word::Run { files, seeds: Some(seeds), .. } = &args.word {
        return run_with_seeds(played, &files.files, *seeds);
    }
    if let Word::Run { closely, files, .. } = &args.word
        && let Some(option) = closely.option()
    {
        return run_closely(program, played, &files.files, closely, option);
    }
    let (verb, files) = match &args.word {
        Word::Run { closely, files, .. } => {
            (Verb::Run(if closely.no_trace { Show::Verdict } else { Show::Trace }), &files.files)
        }
        Word::Check(files) => (Verb::Check, &files.files),
        Word::List(files) => (Verb::List, &files.files),
        Word::Accept { files, .. } => (Verb::Accept, files),
        Word::Tell(files) => (Verb::Tell, &files.files),
        Word::Draw { files, svg } => {
            let picture = draw(files, played).map_err(refused)?;
            return AtomicFile::begin(svg)?.finish(|out| out.write_all(picture.as_bytes())).map(|()| 0);
        }
    };
    let mut out: Box<dyn Write> =
        if cfg!(test) { Box::new(io::sink()) } else { Box::new(io::stdout().lock()) };
    let done = match args.word {
        Word::Accept { trace: true, .. } => accept_as(Some(Form::Trace), files, played, &mut *out),
        Word::Accept { holders: true, .. } => accept_as(Some(Form::Holders), files, played, &mut *out),
        Word::Accept { .. }
        | Word::Run { .. }
        | Word::Check(_)
        | Word::List(_)
        | Word::Draw { .. }
        | Word::Tell(_) => carry_out(verb, files, played, &mut *out),
    };
    match done {
        Ok(status) => Ok(status),
        // The reader has gone: `scenario run | head`.
        Err(why) if why.kind() == io::ErrorKind::BrokenPipe => Ok(0),
        Err(why) => {
            let at = if files.is_empty() { format!("{FOLDER}: ") } else { String::new() };
            Err(Refusal { status: BAD_FILE, said: format!("{at}{why}") })
        }
    }
}

/// `run --seeds`, with a file on each core.
fn run_with_seeds(played: &[Protocol], given: &[PathBuf], seeds: u64) -> Result<u8, Refusal> {
    let default = [PathBuf::from(FOLDER)];
    let files = scenarios(if given.is_empty() { &default } else { given })
        .map_err(|why| refused((BAD_FILE, why.to_string())))?;
    if files.is_empty() {
        return Err(refused((BAD_FILE, "no scenario was found".to_owned())));
    }
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let mut failed = Vec::new();
    let work = |place: u64| run_seeds(&files[place as usize], seeds, played);
    let show = |(status, text): (u8, String)| {
        print(&text);
        failed.extend((status != 0).then_some(status));
        true
    };
    fan_out(files.len() as u64, cores, || false, work, show);
    print(&format!("{} passed, {} failed\n", files.len() - failed.len(), failed.len()));
    Ok(failed.first().copied().unwrap_or_default())
}

fn refused((status, said): (u8, String)) -> Refusal {
    Refusal { status, said: said.trim_end().to_owned() }
}

/// Runs the one scenario that is named as `asked` says.
fn run_closely(
    program: Program<'_>,
    played: &[Protocol],
    files: &[PathBuf],
    asked: &Closely,
    option: &str,
) -> Result<u8, Refusal> {
    let file = match files {
        [file] if !file.is_dir() => file,
        _ => {
            return Err(Refusal::usage(format!("{option} requires exactly one scenario file")));
        }
    };
    let (protocol, text) = open(file, played).map_err(refused)?;
    (program.protocol(protocol.name)?.closely)(program, file, &text, asked)
}

/// [`run_closely`], once the scenario's protocol is known.
pub(super) fn closely<K: Kit>(
    program: Program<'_>,
    file: &Path,
    text: &str,
    asked: &Closely,
) -> Result<u8, Refusal> {
    let name = file.display().to_string();
    let (kit, scenario) = prepare::<K>(text).map_err(|problems| Refusal {
        status: BAD_FILE,
        said: problems.render(&name, text).trim_end().to_owned(),
    })?;
    if asked.shrink {
        return Ok(shrink::scenario(program, &name, kit, &scenario));
    }
    let (setup, view) = (&scenario.setup, &asked.view);
    view.check::<K>(setup.nodes)?;
    if !view.state.is_empty() {
        let nodes = setup.nodes;
        return view.states(&Snapshots::of_scenario(kit, &scenario), nodes, &mut io::stdout().lock());
    }
    let html = asked.html.as_deref().map(AtomicFile::begin).transpose()?;
    let mut run =
        if html.is_some() { Run::recorded(kit, setup) } else { Run::new(kit, setup, !asked.no_trace) };
    run.world.log_inputs_from(view.inputs_from());
    let mut report = report_on(run, scenario.clone(), text);
    if let Some(html) = html {
        let again = format!("{} scenario run {}", program.name, quoted(&name));
        let title = report.title.as_deref().unwrap_or(&name);
        let heading = page::Heading { title, again: &again, traced: &again };
        let (plan, play) = (scenario.as_plan(), |run| crate::scenario::run::play_in(run, &scenario).outcome);
        html.finish(|out| page::write_closely::<K>(heading, &report.outcome, plan.as_ref(), play, out))?;
    }
    report.outcome.lines.retain(|line| !asked.no_trace && view.shows(line));
    print(&ran(file, &report));
    Ok(report.outcome.verdict.exit_status())
}
