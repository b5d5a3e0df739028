//! Reports the unsafe files of the active configuration, in the log and in this node's status.
//!
//! The files are examined on another thread, by one task. While their disk hangs, the last result stands.

use std::cell::RefCell;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use standin_cluster::{Private, Status};
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::{Executables, of_daemon};
use crate::config::ClusterFile;
use crate::os::blocking::on_file;
use crate::os::instance;

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Clones share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct UnsafeFiles(Rc<RefCell<State>>);

#[derive(Debug, Default)]
struct State {
    active: Option<Arc<Configuration>>,
    findings: Vec<String>,
}

#[derive(Debug)]
struct Configuration {
    main: PathBuf,
    file: Arc<ClusterFile>,
    node: Option<IpAddr>,
    is_witness: bool,
    executables: OnceLock<Executables>,
}

impl Configuration {
    /// Blocks.
    fn findings(&self) -> Vec<String> {
        let executables =
            self.executables.get_or_init(|| Executables::of_node(&self.file, self.node, self.is_witness));
        of_daemon(&self.main, executables)
    }
}

impl UnsafeFiles {
    /// This configuration is active from now on. The first call starts to poll.
    pub(crate) fn activated(
        &self,
        main: &Path,
        file: &Arc<ClusterFile>,
        node: Option<IpAddr>,
        is_witness: bool,
    ) {
        let file = Arc::clone(file);
        let active =
            Configuration { main: main.into(), file, node, is_witness, executables: OnceLock::new() };

        let mut state = self.0.borrow_mut();
        // A reload has just found none.
        state.findings.clear();
        if state.active.replace(Arc::new(active)).is_none() {
            spawn_local(self.clone().poll());
        }
    }

    /// Whether the last examination has found any.
    pub(crate) fn exist(&self) -> bool {
        !self.0.borrow().findings.is_empty()
    }

    /// Adds the last result to a status.
    pub(crate) fn add_to(&self, status: &mut Status) {
        if let Some(own) = status.nodes.iter_mut().find(|node| node.number == status.this_node) {
            own.unsafe_files = match &self.0.borrow().findings[..] {
                [] => None,
                [only] => Some(Private::new(only)),
                [first, more @ ..] => {
                    let check = instance::command("check");
                    Some(Private::new(format!("{first}; {check} shows {} more", more.len())))
                }
            };
        }
    }

    async fn poll(self) {
        loop {
            let Some(active) = self.0.borrow().active.clone() else { return };
            let examined = Arc::clone(&active);
            if let Ok(findings) = on_file(&active.main, move |_| examined.findings()).await {
                self.record(&active, findings);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn record(&self, examined: &Arc<Configuration>, findings: Vec<String>) {
        let mut state = self.0.borrow_mut();
        // A reload in the meantime makes the result obsolete.
        if !state.active.as_ref().is_some_and(|active| Arc::ptr_eq(active, examined)) {
            return;
        }

        for finding in findings.iter().filter(|finding| !state.findings.contains(finding)) {
            tracing::warn!("{finding}");
        }
        state.findings = findings;
    }
}
