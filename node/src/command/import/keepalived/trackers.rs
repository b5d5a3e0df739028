//! What keepalived can track: `vrrp_script`, `vrrp_track_process`, `track_file` and interfaces.

use standin_core::time::Duration;

use super::super::notes::{Kind, Notes, Place, quoted};
use super::super::probe::{Check, Probe, literal_pattern};
use super::blocks::Statement;
use super::scripts::{self, Defaults};
use super::values::{leading_number, number, seconds};
use crate::checks::unsafe_files::Caller;
use crate::config::words::shell_word;

const SECOND: Duration = Duration::from_secs(1);
/// How often files and links are read. keepalived is notified of their changes.
const POLL: Duration = Duration::from_millis(500);
/// The longest process name that the kernel keeps.
const NAME_MAX: usize = 15;

/// The lists of an instance or a sync group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum List {
    Script,
    Process,
    File,
    Interface,
}

/// How a tracker changes the priority. With 0 it causes the state FAULT instead.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Weight {
    pub(super) value: i64,
    pub(super) is_reverse: bool,
}

/// A definition that instances can track.
#[derive(Clone, Debug)]
pub(super) struct Tracker {
    pub(super) place: Place,
    pub(super) list: List,
    /// For a file, the bounds are still missing: they depend on the weight.
    pub(super) check: Check,
    pub(super) weight: Weight,
    /// The shell line for `init_file`.
    pub(super) init: Option<String>,
}

impl Tracker {
    /// Reads a definition; none if keepalived ignores it.
    pub(super) fn read(block: &Statement, defaults: &Defaults, notes: &mut Notes) -> Option<Self> {
        let (list, check, weight, limit) = match block.keyword() {
            "vrrp_script" => (List::Script, script(block, defaults, notes), 0, 253),
            "vrrp_track_process" => (List::Process, process(block, notes), 0, 254),
            _ => (List::File, block.find("file").map(|line| file(block.first(), line.first(), None)), 1, 254),
        };
        let Some(check) = check else {
            let what = format!("{} specifies nothing to check: keepalived ignores it", quoted(block.first()));
            notes.mistake(block.place, what);
            return None;
        };
        let line = if list == List::Script { block.last("weight") } else { block.find("weight") };
        let weight = Weight {
            value: line.map_or(weight, |line| {
                // keepalived complains about a script's weight that is out of range, and uses it.
                let otherwise = if list == List::Script { leading_number(line.first()) } else { weight };
                number(line, -limit..=limit, otherwise, notes)
            }),
            is_reverse: line.is_some_and(|line| line.words.get(2).is_some_and(|word| word == "reverse")),
        };
        let init =
            block.last("init_file").zip(block.find("file")).map(|(init, file)| init_file(init, file.first()));
        Some(Self { place: block.place, list, check, weight, init })
    }

    /// The link of an interface.
    pub(super) fn interface(name: &str, place: Place) -> Self {
        let check = file(&format!("link-{name}"), &format!("/sys/class/net/{name}/carrier"), Some(1));
        Self { place, list: List::Interface, check, weight: Weight::default(), init: None }
    }
}

fn script(block: &Statement, defaults: &Defaults, notes: &mut Notes) -> Option<Check> {
    let line = block.last("script")?;
    if line.words.len() > 2 {
        let what =
            "a script and its arguments belong in one pair of quotes: keepalived ignores the arguments";
        notes.mistake(line.place, what);
    }
    let probe = scripts::program(line.first(), line.place, notes)?;
    scripts::report_if_missing(&probe, line.place, notes);
    let named = block.last("user").and_then(|line| scripts::user(&line.words[1..]));
    let every = block.last("interval").map_or(SECOND, |line| time(line, 3_600, notes));
    let timeout = block.last("timeout").map(|line| time(line, 60, notes));
    if let Some(line) =
        block.last("interval").filter(|_| timeout.is_none() && every > Duration::from_secs(60))
    {
        let what = "keepalived uses the interval as the timeout; in Standin a run fails after 60 s";
        notes.add(Kind::Minor, line.place, what);
    }
    let mut count = |keyword: &str| {
        block.last(keyword).map_or(1, |line| {
            let count = number(line, 1..=i64::from(u32::MAX), 1, notes);
            at_most_1000(count, line, notes)
        })
    };
    let (down_after, up_after) = (count("fall"), count("rise"));
    let user = defaults.user(named, line.place, notes);
    if user.is_none() {
        scripts::report_if_unsafe(&Caller::Check(block.first().into()), &probe, line.place, notes);
    }
    Some(Check {
        user,
        timeout: Some(timeout.unwrap_or(every.min(Duration::from_secs(60)))),
        down_after,
        up_after,
        ..Check::new(block.first(), probe, every)
    })
}

fn at_most_1000(count: i64, line: &Statement, notes: &mut Notes) -> i64 {
    if count > 1_000 {
        notes.add(Kind::Minor, line.place, format!("`{}` is limited to 1000 runs", line.keyword()));
    }
    count.min(1_000)
}

/// An interval or a timeout, within Standin's limits.
fn time(line: &Statement, seconds_max: u64, notes: &mut Notes) -> Duration {
    let (keyword, value) = (line.keyword(), quoted(line.first()));
    let time = seconds(line.first()).filter(|time| *time > Duration::ZERO).unwrap_or_else(|| {
        let used = leading_number(line.first()).max(1).unsigned_abs();
        notes.mistake(line.place, format!("`{keyword}` takes seconds, not {value}: keepalived uses {used}"));
        Duration::from_secs(used)
    });
    let limited = time.clamp(Duration::from_millis(100), Duration::from_secs(seconds_max));
    if limited != time {
        notes.add(
            Kind::Minor,
            line.place,
            format!("`{keyword}` is limited to between 0.1 and {seconds_max} s"),
        );
    } else if !time.as_micros().is_multiple_of(1_000_000) {
        let what = format!("`{keyword}` {value} is used as it is; keepalived 2.2.7 takes only whole seconds");
        notes.add(Kind::Needless, line.place, what);
    }
    limited
}

fn process(block: &Statement, notes: &mut Notes) -> Option<Check> {
    let line = block.find("process").filter(|line| !line.first().trim().is_empty())?;
    let most = block.last("quorum_max").map(|line| number(line, 0..=65_535, 65_535, notes));
    let least =
        block.last("quorum").map_or(i64::from(most != Some(0)), |line| number(line, 1..=65_535, 1, notes));
    if let Some(line) = block.last("quorum_max").filter(|_| most < Some(least)) {
        notes.mistake(
            line.place,
            "`quorum_max` is below `quorum`: keepalived ignores one of them, Standin `quorum`",
        );
    }
    let least = least.min(most.unwrap_or(least));
    let pattern = command_line_pattern(block, line, notes);
    let name = line.first().rsplit('/').next().unwrap_or_default();
    if pattern.is_none() && (name != line.first() || name.len() > NAME_MAX) {
        let what = format!(
            "without `full_command`, keepalived never finds a path or a name of more than {NAME_MAX} characters: \
             Standin looks for the process {}",
            quoted(name)
        );
        notes.mistake(line.place, what);
    }
    let short: String = name.chars().take(NAME_MAX).collect();
    let probe = match (pattern, least, most) {
        (None, 1, None) => Probe::Process(name.to_owned()),
        (Some(pattern), 1, None) => Probe::Program(vec!["pgrep".into(), "-f".into(), pattern]),
        (pattern, ..) => {
            let (flag, pattern) = pattern.map_or(("-x", literal_pattern(&short)), |pattern| ("-f", pattern));
            let most = most.map_or(String::new(), |most| format!(" && test \"$n\" -le {most}"));
            Probe::Shell(format!(
                "n=$(pgrep -c {flag} {}); test \"$n\" -ge {least}{most}",
                shell_word(&pattern)
            ))
        }
    };
    let is_watched = matches!(probe, Probe::Process(_));
    let what = if is_watched {
        "a process that is stopped (SIGSTOP) fails the check, and a new one is noticed up to a second later"
    } else {
        "Standin looks for this process with `pgrep` every second; keepalived notices its start and exit at once"
    };
    notes.add(Kind::Needless, line.place, what);
    // The first run sees the change, and each further one stands for a second of delay.
    let mut runs = |keyword: &str| {
        let line = block.block.iter().rfind(|line| [keyword, "delay"].contains(&line.keyword()));
        line.map_or(1, |line| {
            let delay = seconds(line.first()).unwrap_or(Duration::ZERO).as_micros().div_ceil(1_000_000);
            at_most_1000(delay as i64 + 1, line, notes)
        })
    };
    let (down_after, up_after) = (runs("terminate_delay"), runs("fork_delay"));
    Some(Check { down_after, up_after, ..Check::new(block.first(), probe, SECOND) })
}

/// The pattern for `pgrep -f`; none if keepalived compares only the name.
fn command_line_pattern(block: &Statement, process: &Statement, notes: &mut Notes) -> Option<String> {
    let mut matching = block.last("param_match");
    if let Some(line) = matching.take_if(|line| !["", "initial", "partial"].contains(&line.first())) {
        notes.mistake(line.place, "`param_match` takes `initial` or `partial`: keepalived ignores it");
    }
    let end = match (matching.map(Statement::first), process.words.len() > 2) {
        (None, false) => block.last("full_command").map(|_| "( |$)")?,
        (Some("initial"), true) => "",
        (Some("initial" | "partial"), _) => "( |$)",
        _ => "$",
    };
    Some(format!("^{}{end}", literal_pattern(&process.value())))
}

fn file(name: &str, path: &str, least: Option<i64>) -> Check {
    Check::new(name, Probe::File { path: path.to_owned(), least, most: None }, POLL)
}

/// `init_file [VALUE] [overwrite]`.
fn init_file(line: &Statement, path: &str) -> String {
    let (path, value) =
        (shell_word(path), line.words.iter().find_map(|word| word.parse::<i32>().ok()).unwrap_or(0));
    let overwrites = line.words.iter().any(|word| word == "overwrite");
    if overwrites {
        format!("echo {value} >{path}")
    } else {
        format!("test -e {path} || echo {value} >{path}")
    }
}
