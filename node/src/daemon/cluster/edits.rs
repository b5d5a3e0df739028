//! Tells the machine of a configuration that was changed on disk and not reloaded, of an `apply` or a drill that was killed,
//! and whether the next start would fail.
//!
//! The files are read on another thread, by one task at a time. While their disk hangs, the last result stands.

use std::cell::{Cell, RefCell};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use standin_cluster::{Fact, FileFindings, Private, Status, UnloadedEdit};
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, timeout};

use crate::checks::next_start;
use crate::checks::unsafe_files::watch::UnsafeFiles;
use crate::config::ClusterFile;
use crate::config::file::reader::parse_sources;
use crate::config::file::sources::{self, Source, Sources};
use crate::os::blocking::on_file;
use crate::os::mutex::lock;
use crate::runtime::cluster_key::Label;
use crate::state_files::unfinished_apply;
use crate::state_files::unfinished_drill::UnfinishedDrill;

/// The coarsest times that a file system keeps.
const TIME_GRANULARITY: Duration = Duration::from_secs(2);
/// How often the files are compared, for the metrics and for the other nodes.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How often the users and certificates that checks need are looked up.
const HOST_INTERVAL: Duration = Duration::from_secs(60);
/// How long a status waits for the files.
const READ_TIMEOUT: Duration = Duration::from_millis(300);
/// How long a valid edit may wait for its reload before the cluster counts as degraded.
const GRACE_PERIOD: Duration = Duration::from_secs(60);

/// Compares the files with the active configuration. Clones share their state.
#[derive(Clone, Debug)]
pub(super) struct Edits(Rc<State>);

#[derive(Debug)]
struct State {
    active: RefCell<Option<Arc<Baseline>>>,
    edit: RefCell<Option<Edit>>,
    is_apply_abandoned: Cell<bool>,
    /// A drill that was killed, and whether the operator has undone it since.
    drill: RefCell<Option<UnfinishedDrill>>,
    is_drill_undone: Cell<bool>,
    turn: tokio::sync::Mutex<()>,
    /// What the machine has last been told as [`Fact::CannotRestart`].
    obstacle: RefCell<Option<String>>,
    /// The same for [`Fact::Files`].
    reported: RefCell<FileFindings>,
    unsafe_files: UnsafeFiles,
    facts: UnboundedSender<Fact>,
    /// When the comparison that is under way began.
    began: Cell<Option<Instant>>,
}

impl Edits {
    /// Starts to poll.
    pub(super) fn start(facts: UnboundedSender<Fact>) -> Self {
        let (active, edit, is_apply_abandoned, drill, is_drill_undone, turn, obstacle, began) =
            Default::default();
        let edits = Self(Rc::new(State {
            active,
            edit,
            is_apply_abandoned,
            drill,
            is_drill_undone,
            turn,
            obstacle,
            reported: RefCell::default(),
            unsafe_files: UnsafeFiles::default(),
            facts,
            began,
        }));
        let polled = edits.clone();
        spawn_local(async move {
            loop {
                sleep(POLL_INTERVAL).await;
                polled.refresh().await;
            }
        });
        edits
    }

    /// This configuration is active from now on.
    pub(super) fn activated(&self, file: &Arc<ClusterFile>, sources: &Arc<Sources>, keys: Vec<Label>) {
        let baseline = Baseline {
            file: Arc::clone(file),
            sources: Arc::clone(sources),
            keys,
            last: Mutex::default(),
            compared: Mutex::default(),
            on_host: Mutex::default(),
        };
        self.0.active.replace(Some(Arc::new(baseline)));
        self.0.edit.take();
        self.report();
    }

    /// The watch on who can change the files, whose result is added to a status too.
    pub(super) fn unsafe_files(&self) -> &UnsafeFiles {
        &self.0.unsafe_files
    }

    /// Brings a status up to date with the last comparison, whose facts the machine may not have got yet.
    pub(super) fn add_to(&self, status: &mut Status) {
        self.findings().apply_to(status);
        self.0.unsafe_files.add_to(status);
        if let Some(own) = status.nodes.iter_mut().find(|node| node.number == status.this_node) {
            own.cannot_restart = self.0.obstacle.borrow().as_ref().map(Private::new);
        }
    }

    /// Forgets a killed drill whose pins are gone, so that the operator's later ones are not taken for its.
    pub(super) fn follow_drill(&self, status: impl FnOnce() -> Status) {
        if self.0.drill.borrow_mut().take_if(|drill| drill.is_undone(&status())).is_some() {
            self.0.is_drill_undone.set(true);
            self.report();
        }
    }

    /// Compares again. Waits briefly for that, and not at all while the disk is known to hang.
    pub(super) async fn refresh(&self) {
        if self.0.began.get().is_none_or(|began| began.elapsed() < READ_TIMEOUT) {
            let _ = timeout(READ_TIMEOUT, spawn_local(self.clone().compare())).await;
        }
    }

    fn findings(&self) -> FileFindings {
        FileFindings {
            edit: self.0.edit.borrow().as_ref().map(|edit| edit.finding(SystemTime::now())),
            is_apply_unfinished: self.0.is_apply_abandoned.get(),
            drill: self.0.drill.borrow().as_ref().map(UnfinishedDrill::pins),
            has_unsafe_files: self.0.unsafe_files.exist(),
        }
    }

    /// Tells the machine if the findings have changed.
    fn report(&self) {
        let findings = self.findings();
        if self.0.reported.replace(findings.clone()) != findings {
            let _ = self.0.facts.send(Fact::Files(findings));
        }
    }

    async fn compare(self) {
        let _turn = self.0.turn.lock().await;
        let Some(baseline) = self.0.active.borrow().clone() else { return };
        self.0.began.set(Some(Instant::now()));
        let moved = Arc::clone(&baseline);
        let is_undone = self.0.is_drill_undone.take();
        let read = move |_: &Path| {
            (
                moved.compare(),
                moved.obstacle(),
                unfinished_apply::is_abandoned(),
                UnfinishedDrill::abandoned(is_undone),
            )
        };
        let found = on_file(&baseline.sources.main.path, read).await;
        self.0.began.set(None);
        // A reload in the meantime makes the result obsolete.
        if self.0.active.borrow().as_ref().is_some_and(|active| Arc::ptr_eq(active, &baseline)) {
            let (edit, obstacle, is_apply_abandoned, drill) = found.unwrap_or_default();
            self.0.drill.replace(drill);
            self.0.is_apply_abandoned.set(is_apply_abandoned);
            self.0.edit.replace(edit);
            self.report();
            if self.0.obstacle.replace(obstacle.clone()) != obstacle {
                let _ = self.0.facts.send(Fact::CannotRestart(obstacle));
            }
        }
    }
}

/// A difference between the files and the active configuration.
#[derive(Clone, Debug)]
struct Edit {
    difference: Difference,
    /// When the files last changed.
    at: Option<SystemTime>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Difference {
    /// The first file that differs.
    file: PathBuf,
    is_valid: bool,
}

impl Edit {
    fn finding(&self, now: SystemTime) -> UnloadedEdit {
        // A file server's clock may be ahead.
        let age = self.at.map(|at| now.duration_since(at).unwrap_or_else(|ahead| ahead.duration()));
        UnloadedEdit {
            file: Private::new(self.difference.file.display().to_string()),
            is_valid: self.difference.is_valid,
            is_recent: age.is_some_and(|age| age < GRACE_PERIOD),
        }
    }
}

#[derive(Debug)]
struct Baseline {
    file: Arc<ClusterFile>,
    sources: Arc<Sources>,
    keys: Vec<Label>,
    /// None while the files are the active ones. Only the comparing thread locks it.
    last: Mutex<Option<Edited>>,
    /// The files as they were before the last comparison, and its result.
    compared: Mutex<Option<(Vec<Stamp>, Option<Edit>)>>,
    /// When the files were last checked against this host, and the result.
    on_host: Mutex<Option<(Instant, Option<String>)>>,
}

/// What the files on disk amount to.
#[derive(Debug)]
struct Edited {
    /// None if they cannot be read.
    sources: Option<Sources>,
    /// None if they are invalid.
    file: Option<ClusterFile>,
    difference: Option<Difference>,
}

impl Baseline {
    /// Reads the files only if one may have changed. Blocks.
    fn compare(&self) -> Option<Edit> {
        let stamps = settled_stamps(&self.sources.main.path);
        let mut compared = lock(&self.compared);
        if let Some((known, edit)) = &*compared
            && stamps.as_ref() == Some(known)
        {
            return edit.clone();
        }
        let edit = self.read_and_compare();
        // A file that could not be read may be readable next time.
        let was_read = lock(&self.last).as_ref().is_none_or(|last| last.sources.is_some());
        *compared = match stamps {
            Some(stamps) if was_read => Some((stamps, edit.clone())),
            _ => None,
        };
        edit
    }

    fn read_and_compare(&self) -> Option<Edit> {
        let main = &self.sources.main.path;
        // A pipe cannot be read twice.
        if fs::metadata(main).is_ok_and(|it| !it.is_file() && !it.is_dir()) {
            return None;
        }
        let mut last = lock(&self.last);
        let Ok(now) = Sources::read(main) else {
            let difference = Difference { file: self.unreadable(), is_valid: false };
            *last = Some(Edited { sources: None, file: None, difference: Some(difference.clone()) });
            return Some(Edit { difference, at: None });
        };
        let at = changes(&self.sources, &now).filter_map(changed_at).max();
        if last.as_ref().is_none_or(|last| last.sources.as_ref() != Some(&now)) {
            let changed = changes(&self.sources, &now).next().map(Path::to_owned);
            if last.is_some() || changed.is_some() {
                lock(&self.on_host).take();
            }
            *last = changed.map(|changed| {
                let file = parse_sources(&now).ok();
                let differs = file.as_ref().is_none_or(|file| meaning(file) != meaning(&self.file));
                Edited {
                    difference: differs.then(|| Difference { file: changed, is_valid: file.is_some() }),
                    file,
                    sources: Some(now),
                }
            });
        }
        Some(Edit { difference: last.as_ref()?.difference.clone()?, at })
    }

    /// Why the next start would fail, given the last comparison. Blocks.
    fn obstacle(&self) -> Option<String> {
        // No other obstacle may hide this one, or `apply` would take a restored file for the cluster's key.
        let replaced_key =
            |file: &ClusterFile| next_start::of_replaced_key(file.key_file.as_ref()?, &self.keys);
        let last = lock(&self.last);
        let (sources, file) = match &*last {
            None => (&*self.sources, &*self.file),
            Some(Edited { sources: Some(sources), file: Some(file), .. }) => (sources, file),
            Some(_) => return replaced_key(&self.file).or_else(|| Some(next_start::invalid_files())),
        };
        if let Some(why) = replaced_key(file) {
            return Some(why);
        }

        let mut on_host = lock(&self.on_host);
        on_host.take_if(|(checked, _)| checked.elapsed() >= HOST_INTERVAL);
        let (_, of_host) =
            on_host.get_or_insert_with(|| (Instant::now(), next_start::of_host(sources, file, &self.file)));
        of_host
            .clone()
            .or_else(|| next_start::of_key(file.key_file.as_ref()?))
            .or_else(next_start::of_service)
    }

    /// The main file if that is what cannot be read, or else the directory of fragments.
    fn unreadable(&self) -> PathBuf {
        let main = &self.sources.main.path;
        if fs::File::open(main).is_ok() && main.is_file() { sources::directory(main) } else { main.clone() }
    }
}

/// What changes whenever a file is written or replaced: its device, inode, size and change time.
type Stamp = (u64, u64, u64, SystemTime);

/// The stamps of a main file, its directory of fragments and those. None if one is so new that a second change could have the
/// same time.
fn settled_stamps(main: &Path) -> Option<Vec<Stamp>> {
    let directory = sources::directory(main);
    let mut paths = sources::fragments(&directory).ok()?;
    paths.push(main.into());
    if directory.exists() {
        paths.push(directory);
    }
    let stamp = |path: &PathBuf| {
        let inode = fs::metadata(path).ok()?;
        let since_1970 = Duration::new(inode.ctime().try_into().ok()?, inode.ctime_nsec().try_into().ok()?);
        let changed = UNIX_EPOCH.checked_add(since_1970)?;
        let is_settled = changed.elapsed().is_ok_and(|age| age > TIME_GRANULARITY);
        is_settled.then(|| (inode.dev(), inode.ino(), inode.len(), changed))
    };
    paths.iter().map(stamp).collect()
}

/// The files that were changed or added, then those that were changed or removed.
fn changes<'a>(before: &'a Sources, now: &'a Sources) -> impl Iterator<Item = &'a Path> {
    let not_in = |other: &Sources, one: &Source| !other.all().any(|same| same == one);
    let changed = now.all().filter(move |one| not_in(before, one));
    changed.chain(before.all().filter(move |one| not_in(now, one))).map(|one| one.path.as_path())
}

/// When a file, or a symbolic link in its path, last changed. For a removed file, when its directory did. This is the
/// inode's change time, because copying tools preserve the modification time.
fn changed_at(path: &Path) -> Option<SystemTime> {
    let file = path.ancestors().find_map(|path| fs::metadata(path).ok());
    let links =
        path.ancestors().filter_map(|path| fs::symlink_metadata(path).ok()).filter(fs::Metadata::is_symlink);
    let seconds = links.chain(file).map(|inode| inode.ctime()).max()?;
    UNIX_EPOCH.checked_add(Duration::from_secs(seconds.try_into().ok()?))
}

/// A configuration without the places of its parts.
fn meaning(file: &ClusterFile) -> ClusterFile {
    let mut file = file.clone();
    file.fragments.clear();
    for address in &mut file.addresses {
        address.line = 0;
        // The active file has the interfaces that this host has chosen.
        if address.node_interfaces.is_some() {
            address.public.interfaces.clear();
        }
    }
    file
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::file::reader::read_with_sources;
    use crate::runtime::cluster_key::key_file::{self, Existing};

    #[test]
    fn only_an_edit_that_changes_the_meaning_is_reported_and_a_valid_one_has_a_grace_period() {
        let root = tempfile::tempdir().unwrap();
        let key = root.path().join("key");
        key_file::make(&key, Existing::None).unwrap();
        let content = format!(
            "nodes = ['10.0.0.1']\nkey-file = '{}'\n[[address]]\naddress = '192.0.2.10/24'\ninterface = 'eth0'\n",
            key.display()
        );
        let (main, fragment) = (root.path().join("standin.toml"), root.path().join("standin.d/a.toml"));
        fs::create_dir(fragment.parent().unwrap()).unwrap();
        fs::write(&main, &content).unwrap();
        fs::write(&fragment, "port = 4000").unwrap();
        let (file, sources) = read_with_sources(&main).unwrap();
        let baseline = Baseline {
            file: file.into(),
            sources: sources.into(),
            keys: vec![key_file::read(&key).unwrap()[0].label],
            last: Mutex::default(),
            compared: Mutex::default(),
            on_host: Mutex::default(),
        };
        let changed = |path: &Path, is_valid| Some(Difference { file: path.into(), is_valid });
        for (path, text, expected) in [
            (&main, Some(content.clone()), None),
            (
                &main,
                Some(format!("# ours\n\n{}", content.replace('\'', "\"").replace('\n', " # x\r\n"))),
                None,
            ),
            (&main, Some(content.replace("eth0", "eth1")), changed(&main, true)),
            (&main, Some(content.replace("['10.0.0.1']", "{ a = '10.0.0.1' }")), changed(&main, true)),
            (&main, Some(content.replace("/24", "")), changed(&main, false)),
            (&main, None, changed(&main, false)),
            (&main, Some(content.clone()), None),
            (&fragment, Some("port = 4001".to_owned()), changed(&fragment, true)),
            (&fragment, None, changed(&fragment, true)),
            (&fragment.with_file_name("renamed.toml"), Some("port=4000".to_owned()), None),
        ] {
            text.as_ref().map_or_else(|| fs::remove_file(path), |text| fs::write(path, text)).unwrap();
            let compare = || baseline.compare().map(|edit| edit.difference);
            assert_eq!([compare(), compare()], [expected.clone(), expected.clone()], "{text:?}");

            assert_eq!(baseline.obstacle().is_some(), expected == changed(path, false), "{text:?}");

            // An old modification time, as `cp -p` leaves it, does not shorten the grace period.
            let _ = fs::File::open(path).and_then(|file| file.set_modified(UNIX_EPOCH));
            let Some(edit) = baseline.compare() else { continue };
            let healthy = [0, 61].map(|seconds| {
                let mut status = Status::default();
                let edit = Some(edit.finding(SystemTime::now() + Duration::from_secs(seconds)));
                FileFindings { edit, ..FileFindings::default() }.apply_to(&mut status);
                status.is_healthy()
            });
            assert_eq!(healthy, [expected == changed(path, true), false], "{text:?}");
        }
    }
}
