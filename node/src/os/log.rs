//! Notices and our own words as log lines: text on a terminal or in a file, fields in systemd's
//! journal, bare text in the system's log, JSON by flag.
//!
//! A thread of its own writes them, so that logging never blocks.

mod journal;
mod json;
mod queue;
pub(crate) mod stderr;
#[cfg(test)]
mod surface;
mod targets;

use std::env;
use std::fs::{File, OpenOptions};
use std::io::{self, IsTerminal as _, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use clap::ValueEnum;
use nix::sys::stat::fstat;
use serde::Serialize;
use standin_core::machine::{Level, Noticed};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt;
use tracing_subscriber::fmt::format::{Writer, debug_fn};
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};
use tracing_subscriber::layer::{Layered, SubscriberExt as _};
use tracing_subscriber::reload::{self, Handle};
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{Layer, Registry};

use self::journal::{Entries, Journal};
use self::queue::{DROPPED, Queue};
use self::targets::Filter;
use crate::os::syslog::Syslog;

/// How long an exiting process waits for its last lines to be written.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Set once logging has begun.
static QUEUE: OnceLock<Queue> = OnceLock::new();

/// Where lines go.
#[derive(Debug)]
pub(crate) enum To {
    /// Standard error.
    Stderr,
    /// The end of a file. What cannot be written to it, the disk being full, is lost.
    File(LogFile),
    /// systemd's journal, with fields.
    Journal,
    /// The system's log, which knows by itself when a line came and how bad it is.
    Syslog(Syslog),
}

impl To {
    /// The end of a file, which is made if it is missing.
    ///
    /// # Errors
    /// If it cannot be opened.
    pub(crate) fn file(path: &Path) -> io::Result<Self> {
        LogFile::open(path).map(Self::File)
    }

    /// Standard error, or where it leads.
    #[must_use]
    pub(crate) fn terminal(form: Form) -> Self {
        if is_journal() && form == Form::Text { Self::Journal } else { Self::Stderr }
    }
}

/// A file that lines go to the end of, until it is opened anew: what rotates logs moves it away
/// under our hands.
#[derive(Clone, Debug)]
pub struct LogFile {
    path: PathBuf,
    held: Arc<Mutex<File>>,
}

impl LogFile {
    fn open(path: &Path) -> io::Result<Self> {
        // Found again from wherever we are by then.
        let path = std::path::absolute(path)?;
        let held = Arc::new(Mutex::new(Self::at(&path)?));
        Ok(Self { path, held })
    }

    fn at(path: &Path) -> io::Result<File> {
        OpenOptions::new().create(true).append(true).open(path)
    }

    /// Opens what is at its path by now, or makes it. Where that cannot be, lines go where they
    /// went, and say so. It blocks while the file system does.
    pub fn reopen(&self) {
        match Self::at(&self.path) {
            Ok(file) => *self.held.lock().unwrap_or_else(PoisonError::into_inner) = file,
            Err(error) => {
                tracing::error!(%error, "cannot reopen the log file {}; still writing to the old one", self.path.display());
            }
        }
    }
}

impl Write for &LogFile {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner).write(line)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// How lines look.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Form {
    /// Readable lines
    #[default]
    Text,
    /// One JSON object per line
    Json,
}

/// Changes the log level while the daemon runs.
#[derive(Debug)]
pub struct LevelControl {
    filter: Handle<Filter, Registry>,
    level: Level,
    file: Option<LogFile>,
}

impl LevelControl {
    /// The file that lines go to, if it is one.
    #[must_use]
    pub fn file(&self) -> Option<LogFile> {
        self.file.clone()
    }

    /// Logs as much as this level wants, from now on. `STANDIN_LOG` holds until another level
    /// is asked for.
    pub fn set(&mut self, level: Level) {
        if std::mem::replace(&mut self.level, level) == level {
            return;
        }
        if let Err(error) = self.filter.reload(Filter(only(level))) {
            tracing::warn!(%error, "cannot change the log level");
        }
    }
}

fn only(level: Level) -> Targets {
    Targets::new().with_default(match level {
        Level::Error => tracing::Level::ERROR,
        Level::Warn => tracing::Level::WARN,
        Level::Info => tracing::Level::INFO,
        Level::Debug => tracing::Level::DEBUG,
        Level::Trace => tracing::Level::TRACE,
    })
}

/// Begins to log; `STANDIN_LOG`, in tracing's words, overrules the level. It starts a thread, so a daemon has to go to
/// the background before.
#[must_use]
pub(crate) fn begin(to: To, form: Form, level: Level) -> LevelControl {
    let told = env::var("STANDIN_LOG").ok();
    let filter = told.as_deref().map(str::parse::<Targets>);
    let wrong = matches!(filter, Some(Err(_)));
    let filter = filter.and_then(Result::ok).unwrap_or_else(|| only(level));
    let (filter, handle) = reload::Layer::new(Filter(filter));
    let file = if let To::File(file) = &to { Some(file.clone()) } else { None };
    let lines = match to {
        To::Stderr => to_stderr(form),
        // A journal that cannot be reached reads standard error.
        To::Journal => match Journal::open() {
            Ok(journal) => Entries::new(start_queue(move |_, entry| journal.send(entry))).boxed(),
            Err(_) => to_stderr(form),
        },
        To::File(file) => lines(form, Decoration::Plain, start_queue(move |_, line| (&file).write_all(line))),
        To::Syslog(log) => {
            let write = move |level, line: &[u8]| {
                // Syslog reports its own losses.
                DROPPED.fetch_add(log.write(level, line), Ordering::Relaxed);
                Ok(())
            };
            lines(form, Decoration::Bare, start_queue(write))
        }
    };
    tracing_subscriber::registry().with(filter).with(lines).init();
    tracing::info!("standind {}", crate::VERSION);
    if wrong {
        tracing::warn!(STANDIN_LOG = told, "ignored (expected a level or a list of TARGET=LEVEL)");
    }
    LevelControl { filter: handle, level, file }
}

fn start_queue(write: impl FnMut(tracing::Level, &[u8]) -> io::Result<()> + Send + 'static) -> Queue {
    extern "C" fn flush_at_exit() {
        flush();
    }
    // SAFETY: the function takes no arguments, does not unwind, and uses only a static that is never dropped.
    unsafe { nix::libc::atexit(flush_at_exit) };
    QUEUE.get_or_init(|| Queue::start(write, report_dropped)).clone()
}

/// An error, so that no log level hides the gap.
fn report_dropped(lines: u64) {
    let message = format!("log-dropped {lines} lines: the log was not read, or could not be written");
    event(Level::Error, "log-dropped", &serde_json::json!({ "lines": lines }), About::default(), &message);
}

/// How many lines this process has dropped or failed to write.
pub(crate) fn dropped_lines() -> u64 {
    DROPPED.load(Ordering::Relaxed)
}

/// Has the log's thread call a function, after it has written the lines that wait now.
pub(crate) fn on_log_thread(function: impl FnOnce() + Send + 'static) {
    if let Some(queue) = QUEUE.get() {
        queue.call(function);
    }
}

fn flush() {
    if let Some(queue) = QUEUE.get() {
        queue.flush(FLUSH_TIMEOUT);
    }
}

/// What writes lines, behind the filter.
type Lines = Box<dyn Layer<Layered<reload::Layer<Filter, Registry>, Registry>> + Send + Sync>;

fn to_stderr(form: Form) -> Lines {
    let decoration = if io::stderr().is_terminal() { Decoration::Coloured } else { Decoration::Plain };
    lines(form, decoration, start_queue(|_, line| stderr::write_all(line)))
}

/// What a readable line has besides its text.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Decoration {
    /// Time and level, in colours.
    Coloured,
    /// The same without colours.
    Plain,
    /// Nothing: syslog adds both.
    Bare,
}

fn lines(form: Form, decoration: Decoration, queue: Queue) -> Lines {
    // The words are in the line already.
    let words = debug_fn(|line, field, value| match field.name() {
        "message" => write!(line, "{value:?}"),
        "kind" | "facts" => Ok(()),
        name => write!(line, " {name}={value:?}"),
    });
    // A complaint about the log would go to standard error, and where that cannot be written
    // either, panic.
    let layer = fmt::layer().with_target(false).log_internal_errors(false).with_writer(queue);
    match form {
        Form::Text if decoration == Decoration::Bare => {
            layer.fmt_fields(words).with_ansi(false).without_time().with_level(false).boxed()
        }
        Form::Text => layer.fmt_fields(words).with_ansi(decoration == Decoration::Coloured).boxed(),
        Form::Json => layer.event_format(json::Lines).boxed(),
    }
}

/// Whether standard error is the journal's: systemd names its device and inode.
#[must_use]
pub(crate) fn is_journal() -> bool {
    let Ok(named) = env::var("JOURNAL_STREAM") else { return false };
    fstat(io::stderr()).is_ok_and(|stream| named == format!("{}:{}", stream.st_dev, stream.st_ino))
}

/// The target of notices and script output, which `STANDIN_LOG` and the journal's field `TARGET` name.
const TARGET: &str = "standin_node::log";

/// An event of a level that is known at run time only.
macro_rules! at {
    ($level:expr, $($event:tt)+) => {
        match $level {
            Level::Trace => tracing::trace!(target: TARGET, $($event)+),
            Level::Debug => tracing::debug!(target: TARGET, $($event)+),
            Level::Info => tracing::info!(target: TARGET, $($event)+),
            Level::Warn => tracing::warn!(target: TARGET, $($event)+),
            Level::Error => tracing::error!(target: TARGET, $($event)+),
        }
    };
}

/// The time now, in the form that lines have it in.
#[must_use]
pub(crate) fn timestamp() -> String {
    let mut text = String::new();
    // A text can always be written to.
    let _ = SystemTime.format_time(&mut Writer::new(&mut text));
    text
}

/// One notice, one line.
pub(crate) fn notice<N: Noticed + Serialize>(notice: &N) {
    notice_as(notice.level(), notice);
}

/// One notice, one line of another level than its own.
pub(crate) fn notice_as<N: Noticed + Serialize>(level: Level, notice: &N) {
    notice_in(level, notice, &notice.to_string());
}

/// One notice, one line in other words than its own.
pub(crate) fn notice_in<N: Noticed + Serialize>(level: Level, notice: &N, words: &str) {
    let kind = N::KINDS.get(notice.kind()).copied().unwrap_or("?");
    at!(level, kind, facts = %json::Facts(notice), "{kind} {words}");
}

/// What a notice tells, as the JSON log has it.
pub(crate) fn facts_of(notice: &impl Serialize) -> serde_json::Value {
    json::facts(serde_json::to_value(notice).unwrap_or_default())
}

/// What an [`event`] is about.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct About<'a> {
    pub(crate) check: Option<&'a str>,
    pub(crate) address: Option<&'a str>,
}

/// Whether events of this level may be written, so that their text is worth making.
pub(crate) fn is_enabled(level: Level) -> bool {
    match level {
        Level::Trace => tracing::enabled!(target: TARGET, tracing::Level::TRACE),
        Level::Debug => tracing::enabled!(target: TARGET, tracing::Level::DEBUG),
        Level::Info | Level::Warn | Level::Error => true,
    }
}

/// An event with its own facts and message. The `check` or `address` that it is about is a field of its own, too.
pub(crate) fn event(level: Level, kind: &str, facts: &serde_json::Value, about: About<'_>, message: &str) {
    at!(level, kind, %facts, check = about.check, address = about.address, "{message}");
}

/// A line that a script printed.
pub(crate) fn printed(level: Level, script: &str, event: &str, line: &str) {
    at!(level, script, event, "{line}");
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_rotated_log_file_gets_no_lines_after_reopening() {
        let folder = tempfile::tempdir().unwrap();
        let (path, moved) = (folder.path().join("log"), folder.path().join("log.1"));
        let log = LogFile::open(&path).unwrap();
        (&log).write_all(b"one\n").unwrap();
        fs::rename(&path, &moved).unwrap();
        (&log).write_all(b"two\n").unwrap();
        log.reopen();
        (&log).write_all(b"three\n").unwrap();
        assert_eq!(fs::read_to_string(&moved).unwrap(), "one\ntwo\n");
        assert_eq!(fs::read_to_string(&path).unwrap(), "three\n");
        // Where it cannot be opened, the old one is better than none.
        fs::remove_file(&path).unwrap();
        fs::create_dir(&path).unwrap();
        log.reopen();
        (&log).write_all(b"four\n").unwrap();
    }
}
