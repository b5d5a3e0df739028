//! `replay`: recordings of real daemons, run again and compared.

use std::fs;
use std::io::{self, BufWriter, IsTerminal, Write as _};
use std::path::{Path, PathBuf};

use standin_sim_engine::cli::output_file::AtomicFile;
use standin_sim_engine::cli::trace_view::TraceView;
use standin_sim_engine::cli::{BAD_FILE, CRASH, Refusal, print};

use crate::incident::Incident;
use crate::incident::load::{Input, load};
use crate::incident::play::{Stop, play};
use crate::rehearsal::columns::paragraphs;
use standin_sim_cluster::ClusterKit;

/// A wrapped row of the account continues behind the column of times.
const ROW_INDENT: usize = 11;

/// Run a recorded incident again, compare each decision with the recorded one, and tell what happened.
///
/// Exits with 1 if a decision differs, and with 65 if a file is damaged, or is of another cluster or build.
#[derive(Debug, clap::Args)]
pub struct Replay {
    /// A file of `standin incident save`; several files of one cluster are joined.
    #[arg(required_unless_present = "each", value_name = "FILE")]
    files: Vec<PathBuf>,
    /// What to call each file in messages. `standin replay ID` hands over files that have no name.
    #[arg(long, value_name = "NAME", hide = true)]
    called: Vec<PathBuf>,
    /// Only compare the decisions, of each file in this directory by itself.
    #[arg(long, value_name = "DIR", exclusive = true)]
    each: Option<PathBuf>,
    /// Replay a recording of another build, up to the first difference.
    #[arg(long)]
    other_build: bool,
    /// Write a page with all nodes on one timeline.
    #[arg(long, value_name = "PAGE", help_heading = "Output")]
    html: Option<PathBuf>,
    /// Write a scenario with the same cluster and faults.
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    into_scenario: Option<PathBuf>,
    /// Print the account as JSON.
    #[arg(long, conflicts_with_all = ["trace", "state"], help_heading = "Output")]
    json: bool,
    #[command(flatten)]
    view: TraceView,
}

impl Replay {
    /// Replays, and returns the exit status.
    ///
    /// # Errors
    /// If a file cannot be read or written, or nothing in the files can be replayed.
    pub fn run(&self) -> Result<u8, Refusal> {
        if let Some(directory) = &self.each {
            return compare_each(directory);
        }
        for output in self.html.iter().chain(&self.into_scenario) {
            let Ok(target) = fs::canonicalize(output) else { continue };
            if self.files.iter().any(|file| fs::canonicalize(file).is_ok_and(|file| file == target)) {
                return Err(Refusal::file(output, "this would overwrite the recording"));
            }
        }
        let mut inputs = Vec::new();
        for (file, name) in self.files.iter().zip(self.names()) {
            inputs.push(Input::read(file, name).map_err(|error| Refusal::file(name, &error.to_string()))?);
        }
        let loaded = load(&inputs, self.other_build);
        for problem in &loaded.problems {
            eprint!("{}", fitted(&format!("error: {problem}\n"), &io::stderr()));
        }
        if loaded.parts.is_empty() {
            return Err(Refusal { status: BAD_FILE, said: "there is nothing to replay".into() });
        }
        let incident = Incident::replay(loaded);
        self.view.check::<ClusterKit>(incident.len())?;
        let written = self.write_files(&incident)?;
        if self.json {
            print(&format!("{}\n", incident.to_json()));
        } else if self.view.state.is_empty() {
            self.print_trace(&incident);
            print(&(fitted(&incident.account(), &io::stdout()) + &written));
        } else {
            self.view.states_of(
                incident.len(),
                incident.end,
                &|host, at| incident.state(host, at),
                &mut io::stdout(),
            )?;
        }
        Ok(status(incident.stops(), &incident.problems))
    }

    /// What the user calls each of the files.
    fn names(&self) -> &[PathBuf] {
        if self.called.len() == self.files.len() { &self.called } else { &self.files }
    }

    fn print_trace(&self, incident: &Incident<'_>) {
        if self.view.trace.is_some() {
            let (lines, mut out) =
                (incident.trace(self.view.inputs_from()), BufWriter::new(io::stdout().lock()));
            // A reader that has gone away wants no more.
            let _ = lines
                .iter()
                .filter(|line| self.view.shows(line))
                .try_for_each(|line| writeln!(out, "{line}"));
            let _ = writeln!(out);
        }
    }

    /// Writes the page and the scenario, and returns a line about each.
    fn write_files(&self, incident: &Incident<'_>) -> Result<String, Refusal> {
        let mut written = String::new();
        if let Some(page) = &self.html {
            let files = self.names().iter().map(|file| format!(" {}", file.display()));
            let command = format!(
                "standin replay{}{}",
                files.collect::<String>(),
                if self.other_build { " --other-build" } else { "" }
            );
            // The page has the addresses of clients.
            AtomicFile::begin_private(page)?.finish(|out| incident.write_page(&command, out))?;
            written += &fitted(&format!("Wrote the page {}.\n", page.display()), &io::stdout());
        }
        if let Some(path) = &self.into_scenario {
            let unknown =
                "this build cannot read all of the recorded configuration: use the build that recorded it";
            let (text, result) = incident.scenario().ok_or_else(|| Refusal::file(path, unknown))?;
            let file = AtomicFile::begin(path)?;
            file.finish(|out| out.write_all(text.as_bytes()))?;
            let sentence = format!("Wrote the scenario {}; in the simulator {result}.\n", path.display());
            written += &fitted(&sentence, &io::stdout());
            written += &format!("Run it with: standin-sim scenario run {}\n", path.display());
        }
        Ok(written)
    }
}

/// Wraps lines for a terminal. A pipe gets them whole, so that they can be searched.
fn fitted(text: &str, stream: &impl IsTerminal) -> String {
    if !stream.is_terminal() {
        return text.to_owned();
    }

    let wrap = |line: &str| paragraphs(line, if line.starts_with(' ') { ROW_INDENT } else { 2 });
    text.split_inclusive('\n').map(wrap).collect()
}

fn read(file: &Path) -> Result<Input, Refusal> {
    Input::read(file, file).map_err(|error| Refusal::file(file, &error.to_string()))
}

fn status<'a>(stops: impl Iterator<Item = &'a Stop>, problems: &[String]) -> u8 {
    let of_stop = |stop: &Stop| match stop {
        Stop::Difference { .. } => 1,
        Stop::Panic(_) => CRASH,
        Stop::Undecodable(_) => BAD_FILE,
    };
    stops.map(of_stop).min().unwrap_or(if problems.is_empty() { 0 } else { BAD_FILE })
}

fn compare_each(directory: &Path) -> Result<u8, Refusal> {
    let entries = fs::read_dir(directory).map_err(|error| Refusal::file(directory, &error.to_string()))?;
    let mut files: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
    files.sort();
    let (mut stops, mut problems, mut count, mut decisions) = (Vec::new(), Vec::new(), 0, 0);
    for file in files {
        let inputs = [read(&file)?];
        // Its daemon was killed before the first snapshot, or the snapshots fell behind.
        if inputs[0].bytes.is_empty() {
            eprintln!("warning: {}: skipped, because it has no usable snapshot", file.display());
            continue;
        }
        let loaded = load(&inputs, false);
        loaded.problems.iter().for_each(|problem| eprintln!("error: {problem}"));
        problems.extend(loaded.problems);
        for (part, start) in loaded.parts {
            let Ok(mut player) = start.player else { continue };
            let played = play(&part, &mut player, (0, u64::MAX), &mut |_| ());
            (count, decisions) = (count + 1, decisions + played.decisions);
            played.stop.iter().for_each(|stop| {
                eprintln!("error: {}: after {} inputs: {stop}", file.display(), played.inputs);
            });
            stops.extend(played.stop);
        }
    }
    print(&format!(
        "{count} recordings replayed: {decisions} decisions are identical, {} replays stopped early\n",
        stops.len()
    ));
    Ok(status(stops.iter(), &problems))
}
