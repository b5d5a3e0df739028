//! The file `home_nodes`, which says where the deterministic allocation puts public addresses.

use alloc::boxed::Box;

use standin_base::host::FileError;
use standin_base::text::Problems;

use super::{Daemon, Out};
use crate::files::home_nodes::{self, HomeNodes};
use crate::ipalloc::Algorithm;
use crate::jobs::{FileRead, Purpose};
use crate::notice::{BadFile, FileFault, Notice};

impl Daemon {
    /// Begins to read the file. Returns false if it has no effect, and is not read.
    pub(super) fn read_home_nodes(&mut self, out: Out<'_>, purpose: Purpose) -> bool {
        if self.uses_home_nodes()
            && let Some(name) = &self.config.home_nodes_file
        {
            self.jobs.read_file(out, purpose, name);
            return true;
        }
        false
    }

    /// Any node may come to lead by leases, so each keeps the file's content up to date.
    pub(super) fn refresh_home_nodes(&mut self, out: Out<'_>) {
        if self.rules.timing().is_some() {
            self.read_home_nodes(out, Purpose::HomeNodesForLeases);
        }
    }

    /// Stores the file's content. It is read for every takeover run, so a mistake is logged only when it is new.
    pub(super) fn home_nodes_read(&mut self, out: Out<'_>, read: FileRead) {
        let read = Some(read);
        if self.as_read.home_nodes == read {
            return;
        }
        self.as_read.home_nodes = read;
        self.placement.invalidate();

        let fault = match &self.as_read.home_nodes {
            Some(Err(error)) if *error != FileError::Missing => Some(FileFault::Unreadable(*error)),
            _ => Some(self.homes().1).filter(|problems| !problems.is_empty()).map(FileFault::Wrong),
        };
        if let Some(fault) = fault {
            let name = self.config.home_nodes_file.clone().unwrap_or_default();
            out.notice(Notice::HomeNodesRefused(Box::new(BadFile { name, fault })));
        }
    }

    /// The home of each address that has one, and the mistakes in the file.
    pub(super) fn homes(&self) -> (HomeNodes, Problems) {
        match &self.as_read.home_nodes {
            Some(Ok(text)) if self.uses_home_nodes() => {
                home_nodes::parse(text, self.state.nodes.len() as u32)
            }
            Some(_) | None => (HomeNodes::new(), Problems::new()),
        }
    }

    fn uses_home_nodes(&self) -> bool {
        Algorithm::from_tunable(self.config.tunables.ip_alloc_algorithm()) == Algorithm::Deterministic
    }
}
