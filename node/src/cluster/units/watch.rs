//! Answers the machine's queries about units, mostly without asking systemd.
//!
//! `systemctl show` costs more CPU time than the whole daemon, and loads an inactive unit again, which repeats its warnings in
//! the journal. So an answer is reused while nothing hints at a change: systemd keeps a link for each invocation of a unit
//! that has run a process, the main process lives, and the directories of unit files are the same.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime};

use nix::errno::Errno;
use nix::sys::signal::kill;
use nix::unistd::Pid;
use standin_core::cluster::{Done, UnitState};

use super::show;
use super::states::{Shown, combined};
use crate::os::blocking::on_file;
use crate::os::launcher::Launcher;

const INVOCATIONS: &str = "/run/systemd/units";
/// Installing or masking a unit changes one of these. The first has the generators' output, which every reload replaces.
const UNIT_DIRECTORIES: [&str; 5] = [
    "/run/systemd",
    "/run/systemd/system",
    "/etc/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];
/// Where systemd's hierarchy of control groups may be mounted.
const CONTROL_GROUPS: [&str; 2] = ["/sys/fs/cgroup", "/sys/fs/cgroup/systemd"];
/// An active unit is shown again after this time, and a second more for each unit: a slow stop leaves no hint.
const ACTIVE_TRUSTED: Duration = Duration::from_secs(10);
/// How deep wrappers may be nested.
const DEPTH_MAX: usize = 4;

/// A unit or one that it wraps, with the process whose exit is a hint.
type Member = (String, Option<i32>);

/// What can be seen of a unit and its parts without systemd's help.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Hints {
    members: Vec<Member>,
    invocations: Vec<Option<PathBuf>>,
    are_alive: bool,
    /// None if this systemd keeps no links.
    directories: Option<[Option<SystemTime>; 5]>,
}

/// The last answer for a unit.
#[derive(Debug)]
struct Answer {
    state: UnitState,
    members: Vec<Member>,
    /// As they were just before it, if they would show its end.
    hints: Option<Hints>,
    at: Instant,
}

/// The answers that may be reused.
#[derive(Clone, Debug, Default)]
pub(in crate::cluster) struct UnitWatch(Rc<RefCell<BTreeMap<String, Answer>>>);

impl Hints {
    /// Blocks.
    fn read_all(units: BTreeMap<String, Vec<Member>>) -> BTreeMap<String, Self> {
        let modified = |path| fs::metadata(path).and_then(|it| it.modified()).ok();
        let directories = Path::new(INVOCATIONS).is_dir().then(|| UNIT_DIRECTORIES.map(modified));
        let invocation = |(name, _): &Member| fs::read_link(format!("{INVOCATIONS}/invocation:{name}")).ok();
        let is_alive =
            |(_, pid): &Member| pid.is_none_or(|pid| kill(Pid::from_raw(pid), None) != Err(Errno::ESRCH));
        let read = |members: Vec<Member>| Self {
            invocations: members.iter().map(invocation).collect(),
            are_alive: members.iter().all(is_alive),
            directories,
            members,
        };
        units.into_iter().map(|(name, members)| (name, read(members))).collect()
    }

    /// Whether they change when this state ends. Only a service is sure to get a link when it starts.
    fn cover(&self, state: &UnitState) -> bool {
        let has_link = self.invocations.iter().any(Option::is_some);
        let has_service = self.members.iter().any(|(name, _)| name.ends_with(".service"));
        let is_active = matches!(state, UnitState::Active(_));
        let is_down = matches!(state, UnitState::Inactive(_) | UnitState::Unavailable(_));
        self.directories.is_some()
            && (is_active && has_link && self.are_alive || is_down && !has_link && has_service)
    }
}

impl UnitWatch {
    /// Runs a start or a stop of a unit, after which systemd is asked in any case.
    pub(in crate::cluster) async fn changing(self, unit: String, job: impl Future<Output = Done>) -> Done {
        self.0.borrow_mut().remove(&unit);
        let done = job.await;
        self.0.borrow_mut().remove(&unit);
        done
    }

    /// The state of each unit, without those for which systemd does not answer.
    pub(in crate::cluster) async fn query(self, launcher: Launcher, units: Vec<String>) -> Done {
        self.0.borrow_mut().retain(|name, _| units.contains(name));
        let members_of = |name: &String| {
            self.0.borrow().get(name).map_or_else(|| vec![(name.clone(), None)], |it| it.members.clone())
        };
        let known = units.iter().map(|name| (name.clone(), members_of(name))).collect();
        let mut hints = on_file(Path::new(INVOCATIONS), |_| Hints::read_all(known)).await.unwrap_or_default();
        let trusted = ACTIVE_TRUSTED + Duration::from_secs(units.len() as u64);
        self.0.borrow_mut().retain(|name, it| {
            let is_old = matches!(it.state, UnitState::Active(_)) && it.at.elapsed() >= trusted;
            it.hints.is_some() && it.hints.as_ref() == hints.get(name) && !is_old
        });
        let outdated: Vec<_> = units.into_iter().filter(|name| !self.0.borrow().contains_key(name)).collect();
        for unit in show(&launcher, &outdated).await {
            let Some(parts) = parts_of(&launcher, &unit).await else { continue };
            let state = combined(&unit, &parts);
            let (mut members, mut is_watched) = (Vec::new(), true);
            for one in [&unit].into_iter().chain(&parts) {
                let mut pid = one.main_pid();
                if let Some(group) = one.group_without_main() {
                    pid = first_process(group).await;
                    is_watched &= pid.is_some();
                }
                members.push((one.name.clone(), pid));
            }
            let hints =
                hints.remove(&unit.name).filter(|it| is_watched && it.members == members && it.cover(&state));
            self.0.borrow_mut().insert(unit.name, Answer { state, members, hints, at: Instant::now() });
        }
        let answers = self.0.borrow();
        Done::Units(answers.iter().map(|(name, it)| (name.clone(), it.state.clone())).collect())
    }
}

/// The lowest process number in a control group. systemd ends a service without a main process when all have exited.
async fn first_process(group: &str) -> Option<i32> {
    let group = group.strip_prefix('/')?.to_owned();
    let read = move |_: &Path| {
        let list = CONTROL_GROUPS
            .iter()
            .find_map(|root| fs::read_to_string(format!("{root}/{group}/cgroup.procs")).ok())?;
        list.lines().filter_map(|line| line.parse().ok()).filter(|pid| *pid > 0).min()
    };
    on_file(Path::new(CONTROL_GROUPS[0]), read).await.ok()?
}

/// All units that a unit wraps, also through others; none if systemd does not answer.
async fn parts_of(launcher: &Launcher, unit: &Shown) -> Option<Vec<Shown>> {
    let (mut parts, mut names) = (Vec::<Shown>::new(), Vec::from_iter(unit.wrapped()));
    for _ in 0..DEPTH_MAX {
        names.retain(|name| *name != unit.name && parts.iter().all(|part| part.name != *name));
        let shown = show(launcher, &names).await;
        if shown.len() != names.len() {
            return None;
        }
        names = shown.iter().flat_map(Shown::wrapped).collect();
        parts.extend(shown);
    }
    Some(parts)
}
