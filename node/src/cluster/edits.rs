//! Notices a configuration that was changed on disk and not reloaded.
//!
//! The files are read on another thread, by one task at a time. While their disk hangs, the last result stands.

use std::cell::{Cell, RefCell};
use std::fs;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use standin_core::cluster::Warning;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, timeout};

use super::ClusterFile;
use super::reader::parse_sources;
use super::sources::{self, Source, Sources};
use crate::os::blocking::on_file;
use crate::runtime::mutex::lock;

/// How often the files are read for the metrics.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long a status waits for the files.
const READ_TIMEOUT: Duration = Duration::from_millis(300);

/// Compares the files with the active configuration. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(super) struct Edits(Rc<State>);

#[derive(Debug, Default)]
struct State {
    active: RefCell<Option<Arc<Baseline>>>,
    warning: RefCell<Option<Warning>>,
    turn: tokio::sync::Mutex<()>,
    /// When the comparison that is under way began.
    began: Cell<Option<Instant>>,
}

impl Edits {
    /// Starts to poll whenever the active configuration has `metrics`. Otherwise only a status has the files read.
    pub(super) fn start() -> Self {
        let edits = Self::default();
        let polled = edits.clone();
        spawn_local(async move {
            loop {
                sleep(POLL_INTERVAL).await;
                if polled.0.active.borrow().as_ref().is_some_and(|active| active.file.metrics.is_some()) {
                    polled.refresh().await;
                }
            }
        });
        edits
    }

    /// This configuration is active from now on.
    pub(super) fn activated(&self, file: &Arc<ClusterFile>, sources: &Arc<Sources>) {
        let baseline =
            Baseline { file: Arc::clone(file), sources: Arc::clone(sources), last: Mutex::default() };
        self.0.active.replace(Some(Arc::new(baseline)));
        self.0.warning.take();
    }

    /// The result of the last comparison.
    pub(super) fn warning(&self) -> Option<Warning> {
        self.0.warning.borrow().clone()
    }

    /// Compares again. Waits briefly for that, and not at all while the disk is known to hang.
    pub(super) async fn refresh(&self) {
        if self.0.began.get().is_none_or(|began| began.elapsed() < READ_TIMEOUT) {
            let _ = timeout(READ_TIMEOUT, spawn_local(self.clone().compare())).await;
        }
    }

    async fn compare(self) {
        let _turn = self.0.turn.lock().await;
        let Some(baseline) = self.0.active.borrow().clone() else { return };
        self.0.began.set(Some(Instant::now()));
        let moved = Arc::clone(&baseline);
        let found = on_file(&baseline.sources.main.path, move |_| moved.compare()).await;
        self.0.began.set(None);
        // A reload in the meantime makes the result obsolete.
        if self.0.active.borrow().as_ref().is_some_and(|active| Arc::ptr_eq(active, &baseline)) {
            self.0.warning.replace(found.unwrap_or_default());
        }
    }
}

#[derive(Debug)]
struct Baseline {
    file: Arc<ClusterFile>,
    sources: Arc<Sources>,
    /// The edited files that were parsed last, and the result. Only the comparing thread locks it.
    last: Mutex<Option<(Sources, Option<Warning>)>>,
}

impl Baseline {
    /// Blocks.
    fn compare(&self) -> Option<Warning> {
        let main = &self.sources.main.path;
        let warning = |file: &Path, valid| Warning::NotReloaded { file: file.display().to_string(), valid };
        // A pipe cannot be read twice.
        if fs::metadata(main).is_ok_and(|it| !it.is_file() && !it.is_dir()) {
            return None;
        }
        let Ok(now) = Sources::read(main) else { return Some(warning(&self.unreadable(), false)) };
        let mut last = lock(&self.last);
        if let Some((_, found)) = last.as_ref().filter(|(sources, _)| *sources == now) {
            return found.clone();
        }
        let changed = first_change(&self.sources, &now)?;
        let found = match parse_sources(&now) {
            Ok(file) if meaning(&file) == meaning(&self.file) => None,
            parsed => Some(warning(changed, parsed.is_ok())),
        };
        *last = Some((now, found.clone()));
        found
    }

    /// The main file if that is what cannot be read, or else the directory of fragments.
    fn unreadable(&self) -> PathBuf {
        let main = &self.sources.main.path;
        if fs::File::open(main).is_ok() && main.is_file() { sources::directory(main) } else { main.clone() }
    }
}

/// The first file that was changed, added or removed.
fn first_change<'a>(before: &'a Sources, now: &'a Sources) -> Option<&'a Path> {
    let not_in = |other: &Sources, one: &Source| !other.all().any(|same| same == one);
    let changed = now.all().find(|one| not_in(before, one));
    changed.or_else(|| before.all().find(|one| not_in(now, one))).map(|one| one.path.as_path())
}

/// A configuration without the places of its parts.
fn meaning(file: &ClusterFile) -> ClusterFile {
    let mut file = file.clone();
    file.fragments.clear();
    file.addresses.iter_mut().for_each(|address| address.line = 0);
    file
}

#[cfg(test)]
mod tests {
    use super::super::reader::read_with_sources;
    use super::*;

    const MAIN: &str = "nodes = ['10.0.0.1']\n[[address]]\naddress = '192.0.2.10/24'\ninterface = 'eth0'\n";

    #[test]
    fn only_an_edit_that_changes_the_meaning_is_reported() {
        let root = tempfile::tempdir().unwrap();
        let (main, fragment) = (root.path().join("standin.toml"), root.path().join("standin.d/a.toml"));
        fs::create_dir(fragment.parent().unwrap()).unwrap();
        fs::write(&main, MAIN).unwrap();
        fs::write(&fragment, "port = 4000").unwrap();
        let (file, sources) = read_with_sources(&main).unwrap();
        let baseline = Baseline { file: file.into(), sources: sources.into(), last: Mutex::default() };
        let changed =
            |path: &Path, valid| Some(Warning::NotReloaded { file: path.display().to_string(), valid });
        for (path, text, expected) in [
            (&main, Some(MAIN.to_owned()), None),
            (&main, Some(format!("# ours\n\n{}", MAIN.replace('\'', "\"").replace('\n', " # x\r\n"))), None),
            (&main, Some(MAIN.replace("eth0", "eth1")), changed(&main, true)),
            (&main, Some(MAIN.replace("['10.0.0.1']", "{ a = '10.0.0.1' }")), changed(&main, true)),
            (&main, Some(MAIN.replace("/24", "")), changed(&main, false)),
            (&main, None, changed(&main, false)),
            (&main, Some(MAIN.to_owned()), None),
            (&fragment, Some("port = 4001".to_owned()), changed(&fragment, true)),
            (&fragment, None, changed(&fragment, true)),
            (&fragment.with_file_name("renamed.toml"), Some("port=4000".to_owned()), None),
        ] {
            text.as_ref().map_or_else(|| fs::remove_file(path), |text| fs::write(path, text)).unwrap();
            assert_eq!([baseline.compare(), baseline.compare()], [expected.clone(), expected], "{text:?}");
        }
    }
}
