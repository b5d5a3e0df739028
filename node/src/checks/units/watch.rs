//! Answers the machine's queries about units, mostly without asking systemd.
//!
//! `systemctl show` costs more CPU time than the whole daemon, and loads an inactive unit again, which repeats its warnings in
//! the journal. So an answer is reused while nothing hints at a change: systemd keeps a link for each invocation of a unit
//! that has run a process, the main process lives, and the directories of unit files are the same.
//!
//! A standby thus asks systemd every 30 s. A socket, timer, path or plain target leaves no such hints, so a standby asks about
//! it every 5 s, and the holder twice a second.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime};

use nix::errno::Errno;
use nix::sys::signal::kill;
use nix::unistd::Pid;
use standin_cluster::dead_service::{Answers, Related, Service, Unit};
use standin_cluster::{Done, UnitState};

use super::{related, show, unknown_parts};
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
/// Any other is too: the hints are systemd's private files, and may miss something.
const INACTIVE_TRUSTED: Duration = Duration::from_secs(30);

/// The real name of a unit or of one of its parts, with the process whose exit is a hint.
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
pub(crate) struct UnitWatch {
    answers: Rc<RefCell<BTreeMap<String, Answer>>>,
    /// The last invocation in which each service has been seen with processes.
    runs: Rc<RefCell<BTreeMap<String, String>>>,
}

const fn is_active(state: &UnitState) -> bool {
    matches!(state, UnitState::Active(_) | UnitState::ActiveWith { .. })
}

/// Only an active service gets a remark. So a standby does not ask about related units.
fn is_up(service: &Service<'_>) -> bool {
    is_active(&service.state(|_| false))
}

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
    /// The state depends on the first `judged` members alone.
    fn cover(&self, state: &UnitState, judged: usize) -> bool {
        let has_link = self.invocations.iter().take(judged).any(Option::is_some);
        let has_service = self.members.iter().take(judged).any(|(name, _)| name.ends_with(".service"));
        let is_down = matches!(
            state,
            UnitState::Inactive(_) | UnitState::Unavailable(_) | UnitState::StartFailed { is_down: true, .. }
        );
        self.directories.is_some()
            && (is_active(state) && has_link && self.are_alive || is_down && !has_link && has_service)
    }
}

impl UnitWatch {
    /// Runs a start or a stop of a unit, after which systemd is asked in any case.
    pub(crate) async fn changing(self, unit: String, job: impl Future<Output = Done>) -> Done {
        self.answers.borrow_mut().remove(&unit);
        let done = job.await;
        self.answers.borrow_mut().remove(&unit);
        done
    }

    /// The state of each unit, without those for which systemd does not answer.
    pub(crate) async fn query(self, launcher: Launcher, units: Vec<String>) -> Done {
        self.answers.borrow_mut().retain(|name, _| units.contains(name));
        let members_of = |name: &String| {
            self.answers
                .borrow()
                .get(name)
                .map_or_else(|| vec![(name.clone(), None)], |it| it.members.clone())
        };
        let known = units.iter().map(|name| (name.clone(), members_of(name))).collect();
        let mut hints = on_file(Path::new(INVOCATIONS), |_| Hints::read_all(known)).await.unwrap_or_default();
        let trusted = ACTIVE_TRUSTED + Duration::from_secs(units.len() as u64);
        let is_valid = |name: &String, it: &Answer| {
            let trusted = if is_active(&it.state) { trusted } else { INACTIVE_TRUSTED };
            it.hints.is_some() && it.hints.as_ref() == hints.get(name) && it.at.elapsed() < trusted
        };
        self.answers.borrow_mut().retain(|name, it| is_valid(name, it));
        let outdated: Vec<_> =
            units.iter().filter(|name| !self.answers.borrow().contains_key(*name)).cloned().collect();
        // One call of `systemctl` suffices while the parts stay the same.
        let known_parts =
            outdated.iter().filter_map(|name| hints.get(name)).flat_map(|it| it.members.iter().skip(1));
        let first = outdated.iter().chain(known_parts.map(|(name, _)| name)).cloned().collect();
        let shown = show_with_parts(&launcher, &outdated, &units, first).await;
        for name in outdated {
            if let Ok(service) = Service::of(&name, &shown) {
                let related = related(&service, &units, &shown).ok().filter(|_| is_up(&service));
                let answer = self.answer(&service, related, hints.remove(&name)).await;
                self.answers.borrow_mut().insert(name, answer);
            }
        }
        let answers = self.answers.borrow();
        Done::Units(answers.iter().map(|(name, it)| (name.clone(), it.state.clone())).collect())
    }

    /// `hints` are from just before systemd was asked.
    async fn answer(
        &self,
        service: &Service<'_>,
        related: Option<Related<'_>>,
        hints: Option<Hints>,
    ) -> Answer {
        let (mut members, mut is_watched) = (Vec::new(), true);
        for one in service.members() {
            let mut pid = one.main_pid();
            if let Some(group) = one.group_without_main() {
                pid = first_process(group).await;
                is_watched &= pid.is_some();
            }
            members.push((one.id().to_owned(), pid));
            if one.get("SubState") == "running" {
                self.runs.borrow_mut().insert(one.id().into(), one.get("InvocationID").into());
            }
        }
        let has_run =
            |one: &Unit| self.runs.borrow().get(one.id()).is_some_and(|run| run == one.get("InvocationID"));
        let (mut state, judged) = (service.state(has_run), members.len());
        if let Some(related) = related {
            state = related.remarked(state);
            members.extend(related.consulted.iter().map(|one| (one.id().to_owned(), one.main_pid())));
        }
        let hints = hints.filter(|it| is_watched && it.members == members && it.cover(&state, judged));
        Answer { state, members, hints, at: Instant::now() }
    }
}

/// Asks systemd about the units in `wanted`, and then about all further parts of `units` and their related units, for as long
/// as it answers.
async fn show_with_parts(
    launcher: &Launcher,
    units: &[String],
    listed: &[String],
    mut wanted: Vec<String>,
) -> Answers {
    let mut answers = Answers::new();
    while let Some(shown) = show(launcher, &wanted).await.filter(|shown| !shown.is_empty()) {
        answers.extend(wanted.into_iter().zip(shown));
        wanted = unknown_parts(units, &answers);
        if wanted.is_empty() {
            let active = units.iter().filter_map(|name| Service::of(name, &answers).ok()).filter(is_up);
            let unknown = active.filter_map(|service| related(&service, listed, &answers).err()).flatten();
            wanted.extend(unknown.collect::<BTreeSet<_>>());
        }
    }
    answers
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
