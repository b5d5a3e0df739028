//! What a node's report says about why clients cannot reach an interface.

pub(crate) use standin_leases::addresses::link_problem::{LinkProblem, Verdict};

use crate::api::status::InterfaceStatus;

impl InterfaceStatus {
    /// Its problem, if that is a verdict which this release knows.
    pub(crate) fn verdict(&self) -> Option<Verdict> {
        self.problem.as_ref()?.verdict()
    }

    /// Whether its problem is that it has lost an own address of the host.
    #[must_use]
    pub fn has_lost_own_address(&self) -> bool {
        matches!(self.verdict(), Some(Verdict::LostAddress(_)))
    }
}
