//! What keepalived watches to know whether a host may serve: scripts, processes, files, interfaces.

use std::collections::BTreeMap;

use standin_core::time::Duration;

use super::super::notes::{Kind, Notes, Place, quoted};
use super::blocks::Statement;
use super::shell_lines::{as_user, tell_of_operators, word};
use super::values::{number, seconds};
use crate::cluster::Test;

/// A check of a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) struct Check {
    pub(in super::super) place: Place,
    pub(in super::super) name: String,
    pub(in super::super) test: Test,
    pub(in super::super) every: Duration,
    pub(in super::super) timeout: Duration,
    pub(in super::super) fall: i64,
    pub(in super::super) rise: i64,
    /// By how much it changes the priority; 0 if a host on which it fails serves nothing.
    pub(in super::super) weight: i64,
    /// The instances that it counts for.
    pub(in super::super) instances: Vec<String>,
}

impl Check {
    /// With keepalived's defaults.
    fn new(place: Place, name: String, test: Test) -> Self {
        let (every, timeout) = (SECOND, SECOND);
        Self { place, name, test, every, timeout, fall: 1, rise: 1, weight: 0, instances: Vec::new() }
    }
}

/// What is defined, and what of it is used.
#[derive(Debug, Default)]
pub(super) struct Tracked {
    /// The user that scripts run as, if it is not root.
    pub(super) user: Option<String>,
    /// By the keyword that tracks them, and their names.
    defined: BTreeMap<(&'static str, String), (Check, bool)>,
    used: Vec<Check>,
}

const SECOND: Duration = Duration::from_secs(1);

const SCRIPT: &str = "track_script";
const PROCESS: &str = "track_process";
const FILE: &str = "track_file";
const INTERFACE: &str = "track_interface";

impl Tracked {
    /// Reads a `vrrp_script`, `vrrp_track_process` or `vrrp_track_file`.
    pub(super) fn define(&mut self, block: &Statement, notes: &mut Notes) {
        let mut check = Check::new(block.place, block.first().to_owned(), Test::Command(String::new()));
        let (mut timeout, mut is_reverse) = (None, false);
        let (mut least, mut most) = (1, None);
        let mut user = self.user.clone();
        let mut words: Vec<String> = Vec::new();
        for line in &block.block {
            match line.keyword() {
                "script" | "process" | "file" => words = line.words[1..].to_vec(),
                "interval" => check.every = whole_seconds(line, SECOND, notes),
                "timeout" => timeout = Some(whole_seconds(line, check.every, notes)),
                "fall" => check.fall = number(line, 1..=i64::from(u32::MAX), 1, notes),
                "rise" => check.rise = number(line, 1..=i64::from(u32::MAX), 1, notes),
                "weight" => {
                    check.weight = number(line, -254..=254, 0, notes);
                    is_reverse = line.words.iter().any(|word| word == "reverse");
                }
                "user" => user = Some(line.first().to_owned()),
                "quorum" => least = number(line, 0..=65_535, 1, notes),
                "quorum_max" => most = Some(number(line, 0..=65_535, 65_535, notes)),
                "delay" | "terminate_delay" => {
                    let delay = seconds(line.first()).unwrap_or(Duration::ZERO);
                    check.fall = i64::try_from(delay.as_secs()).unwrap_or(1).max(1);
                }
                _ => {}
            }
        }
        check.timeout = timeout.unwrap_or(check.every);
        if words.is_empty() || words[0].trim().is_empty() {
            let what = format!("{} specifies nothing to check: keepalived ignores it", quoted(&check.name));
            return notes.mistake(block.place, what);
        }
        let (tracked_by, test) = match block.keyword() {
            "vrrp_script" => {
                let text = words.join(" ");
                tell_of_operators(&text, block.place, notes);
                (SCRIPT, of_script(&text, user.as_deref()))
            }
            "vrrp_track_process" => (PROCESS, of_process(&words, least, most)),
            _ => (FILE, Test::Command(format!("test \"$(cat {})\" = 0", word(&words[0])))),
        };
        check.test = if is_reverse { reversed(test) } else { test };
        self.defined.insert((tracked_by, check.name.clone()), (check, false));
    }

    /// Reads what an instance or a group tracks. In a group, weights of its instances do not count.
    pub(super) fn by(&mut self, block: &Statement, in_group: bool, notes: &mut Notes) {
        for (list, line) in
            block.block.iter().flat_map(|list| list.block.iter().map(move |line| (list, line)))
        {
            let keyword =
                [SCRIPT, PROCESS, FILE, INTERFACE].into_iter().find(|keyword| *keyword == list.keyword());
            let Some(keyword) = keyword else { continue };
            let name = line.keyword();
            if keyword == INTERFACE {
                self.defined
                    .entry((INTERFACE, name.to_owned()))
                    .or_insert_with(|| (of_interface(line), false));
            }
            let Some((check, is_used)) = self.defined.get_mut(&(keyword, name.to_owned())) else {
                let what =
                    format!("{} is not defined above this line: keepalived does not watch it", quoted(name));
                notes.mistake(line.place, what);
                continue;
            };
            let weight =
                line.words.iter().position(|word| word == "weight").and_then(|at| line.words.get(at + 1));
            let weight = weight.and_then(|weight| weight.parse().ok()).unwrap_or(check.weight);
            *is_used = true;
            if in_group && weight != 0 {
                let what = "keepalived ignores weighted tracking in an instance of a group";
                notes.mistake(line.place, format!("{}: {what}", quoted(name)));
                continue;
            }
            let instance = block.first().to_owned();
            match self.used.iter_mut().find(|used| used.name == check.name && used.test == check.test) {
                // Without a weight it counts for more.
                Some(used) => {
                    used.weight = if weight == 0 { 0 } else { used.weight };
                    used.instances.push(instance);
                }
                None => self.used.push(Check { weight, instances: vec![instance], ..check.clone() }),
            }
        }
    }

    /// All that is watched.
    pub(super) fn checks(self, notes: &mut Notes) -> Vec<Check> {
        for (check, _) in self.defined.values().filter(|(_, is_used)| !is_used) {
            let what = format!("{} is tracked by no instance: keepalived never runs it", quoted(&check.name));
            notes.add(Kind::Needless, check.place, what);
        }
        self.used
    }
}

/// This version of keepalived counts these in whole seconds, later ones do not.
fn whole_seconds(line: &Statement, otherwise: Duration, notes: &mut Notes) -> Duration {
    seconds(line.first()).filter(|time| *time > Duration::ZERO).unwrap_or_else(|| {
        let (keyword, value, instead) = (line.keyword(), quoted(line.first()), otherwise.as_secs());
        let what = format!("`{keyword}` takes seconds, not {value}: keepalived uses {instead}");
        notes.mistake(line.place, what);
        otherwise
    })
}

/// Most scripts only look for a process.
fn of_script(text: &str, user: Option<&str>) -> Test {
    let words: Vec<&str> = text.split_whitespace().collect();
    let program = words.first().map_or("", |program| program.rsplit('/').next().unwrap_or(program));
    let process = match (program, &words[1..]) {
        ("killall" | "pkill", ["-0", name]) | ("pidof", [name]) | ("pgrep", ["-x", name]) => Some(*name),
        _ => None,
    };
    let is_name =
        |name: &&str| name.chars().all(|letter| letter.is_ascii_alphanumeric() || "_-.".contains(letter));
    match process.filter(is_name) {
        Some(name) => Test::Process(name.to_owned()),
        // Only bash knows such files.
        None if text.contains("/dev/tcp/") && program != "bash" => {
            Test::Command(as_user(&format!("bash -c {}", word(text)), user))
        }
        None => Test::Command(as_user(text, user)),
    }
}

fn of_process(words: &[String], least: i64, most: Option<i64>) -> Test {
    let name = words[0].rsplit('/').next().unwrap_or(&words[0]);
    if words.len() == 1 && least == 1 && most.is_none() {
        return Test::Process(name.to_owned());
    }
    let found = if words.len() == 1 {
        format!("$(pgrep -cx {})", word(name))
    } else {
        format!("$(pgrep -cfx {})", word(&words.join(" ")))
    };
    let most = most.map_or(String::new(), |most| format!(" && test \"{found}\" -le {most}"));
    Test::Command(format!("test \"{found}\" -ge {least}{most}"))
}

fn of_interface(line: &Statement) -> Check {
    let name = line.keyword();
    let command = format!("grep -qx 1 {}", word(&format!("/sys/class/net/{name}/carrier")));
    Check::new(line.place, format!("link-{name}"), Test::Command(command))
}

fn reversed(test: Test) -> Test {
    Test::Command(match test {
        Test::Command(command) => format!("! ( {command} )"),
        Test::Process(name) => format!("! pgrep -x {}", word(&name)),
        Test::Other(_) => return test,
    })
}
