//! Where public addresses are at home: what the leader's file `home_nodes` says, read for each takeover run
//! of the deterministic allocation.

use alloc::boxed::Box;

use standin_base::host::FileError;
use standin_base::text::Problems;

use super::super::super::files::home_nodes::{self, HomeNodes};
use super::super::super::ipalloc::Algorithm;
use super::super::super::jobs::{FileRead, Purpose};
use super::super::super::notice::{BadFile, FileFault, Notice};
use super::super::super::pending_requests::Ticket;
use super::{Access, RecoveryDaemon};

impl RecoveryDaemon {
    /// Begins to read the file, if it counts: one more answer that the run waits for.
    pub(super) fn read_home_nodes(&mut self, via: &mut Access<'_>, ticket: Ticket) -> bool {
        let algorithm = Algorithm::from_tunable(via.daemon.config.tunables.ip_alloc_algorithm());
        let counts = algorithm == Algorithm::Deterministic;
        let Some(name) = via.daemon.config.home_nodes_file.as_deref().filter(|_| counts) else {
            return false;
        };
        via.daemon.jobs.read_file(via.out, Purpose::HomeNodes(ticket), name);
        true
    }

    /// The file was read.
    pub(super) fn home_nodes_read(&mut self, via: &mut Access<'_>, read: FileRead) {
        // The file is read for every run, and what is wrong with it told once.
        let read = Some(read);
        if via.daemon.as_read.home_nodes != read {
            via.daemon.as_read.home_nodes = read;
            let fault = match &via.daemon.as_read.home_nodes {
                Some(Err(error)) if *error != FileError::Missing => Some(FileFault::Unreadable(*error)),
                _ => Some(self.homes(via).1).filter(|problems| !problems.is_empty()).map(FileFault::Wrong),
            };
            if let Some(fault) = fault {
                let name = via.daemon.config.home_nodes_file.clone().unwrap_or_default();
                via.out.notice(Notice::HomeNodesRefused(Box::new(BadFile { name, fault })));
            }
        }
    }

    /// Where addresses are at home, and what is wrong with the file that says so.
    pub(super) fn homes(&self, via: &Access<'_>) -> (HomeNodes, Problems) {
        match &via.daemon.as_read.home_nodes {
            Some(Ok(text)) => home_nodes::parse(text, via.daemon.state.nodes.len() as u32),
            Some(Err(_)) | None => (HomeNodes::new(), Problems::new()),
        }
    }
}
