//! Finds enabled event scripts of services that keep records in CTDB's databases, which this daemon would drop.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use standin_base::manual;
use standin_core::host::Script;

use crate::os::mutex::lock;
use crate::os::worker::Worker;
use crate::runtime::jobs::scripts::{is_enabled, stem};

/// The variable that does the same as `--without-records`.
pub(crate) const VARIABLE: &str = "STANDIN_WITHOUT_RECORDS";

/// CTDB's scripts, and what their services store. `xtask/package/preinst` has the same list.
const SERVICES: [(&str, &str); 3] = [
    ("49.winbind.script", "Winbind keeps its secrets and ID mappings"),
    ("50.samba.script", "clustered Samba keeps its locks and sessions"),
    ("60.nfs.script", "NFSv3 keeps the clients that hold locks"),
];

/// An enabled script whose service needs databases.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Found {
    path: PathBuf,
    /// Its name for `ctdb event script`.
    name: String,
    records: &'static str,
}

/// Checks the directory of event scripts before a start.
///
/// # Errors
/// Each such script and the remedies, a line each.
pub(super) fn check(events: &Path) -> Result<(), String> {
    let found = find(events);
    if found.is_empty() { Ok(()) } else { Err(explain(&found)) }
}

/// A directory that cannot be read is reported by the first event.
fn find(events: &Path) -> Vec<Found> {
    let entries = fs::read_dir(events).into_iter().flatten().flatten();
    let mut found: Vec<Found> = entries.filter_map(|entry| examine(entry.path())).collect();
    found.sort();
    found
}

/// As for ctdbd, a script is enabled if its owner may execute it. A link to one of CTDB's scripts counts under any name.
fn examine(path: PathBuf) -> Option<Found> {
    let name = stem(path.file_name()?.to_str()?)?.to_owned();
    let target = path.canonicalize().ok()?;
    let (_, records) =
        SERVICES.iter().find(|(script, _)| path.ends_with(script) || target.ends_with(script))?;
    is_enabled(&target.metadata().ok()?).then_some(Found { path, name, records })
}

fn explain(found: &[Found]) -> String {
    let cause = |Found { path, records, .. }: &Found| {
        format!(
            "{}: this script is enabled, but {records} in CTDB's databases, and standind stores none",
            path.display()
        )
    };
    let disable = |Found { name, .. }: &Found| {
        format!("if this host does not run that service: ctdb event script disable legacy {name}")
    };

    let mut lines: Vec<String> = found.iter().map(cause).collect();
    lines.push(manual::installed(
        "keep ctdbd on this host; for Samba, Standin can run beside it: see docs/ctdb/samba.md",
    ));
    lines.extend(found.iter().map(disable));
    lines.push(format!(
        "if it needs no such records, as with NFSv4 alone: put {VARIABLE}=1 into /etc/default/standin-ctdb, or use --without-records"
    ));
    lines.join("\n")
}

/// The names of such scripts that were enabled after the start.
pub(super) type LateScripts = Arc<Mutex<Vec<String>>>;

/// Reports such a script that is enabled while the daemon runs.
///
/// The node goes on serving. Scripts are usually enabled on all nodes at once, so anything else would take all addresses down.
#[derive(Debug)]
pub(super) struct Watch {
    events: PathBuf,
    /// What the last event found in that directory.
    listed: Vec<Script>,
    late: LateScripts,
}

impl Watch {
    pub(super) const fn new(events: PathBuf, late: LateScripts) -> Self {
        Self { events, listed: Vec::new(), late }
    }

    /// An event has listed the scripts. If they have changed, another thread examines them.
    pub(super) fn listed(&mut self, scripts: &[Script]) {
        static READER: Worker = Worker::new("scripts");
        if self.listed == scripts {
            return;
        }
        self.listed = scripts.to_vec();

        let events = self.events.clone();
        let late = Arc::clone(&self.late);
        READER.submit("records", move || {
            let found = find(&events);
            let names: Vec<String> = found.iter().map(|script| script.name.clone()).collect();
            let before = std::mem::replace(&mut *lock(&late), names);
            if found.iter().any(|script| !before.contains(&script.name)) {
                tracing::error!("records are being dropped, and this daemon would not start again:");
                for line in explain(&found).lines() {
                    tracing::error!("{line}");
                }
            }
        });
    }
}
