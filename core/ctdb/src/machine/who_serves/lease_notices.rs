//! What the log says of the leases.

use alloc::vec::Vec;

use standin_leases::{Leases, Member};

use super::super::super::notice::Notice;
use super::super::super::types::Pnn;
use super::super::Out;

/// How the leases stand, to be held against how they stood.
pub(super) struct Seen {
    lease: bool,
    leads: bool,
    /// The nodes whose lease has surely ended, as the leader knows.
    gone: Vec<Member>,
}

impl Seen {
    pub(super) fn of(leases: &Leases) -> Self {
        // A node that comes later than the first has lost nothing.
        let gone = leases.others().filter(|other| leases.is_expired(*other) && leases.has_seen(*other));
        let gone = if leases.leads() { gone.collect() } else { Vec::new() };
        Self { lease: leases.lease_end().is_some(), leads: leases.leads(), gone }
    }

    pub(super) fn tell_since(&self, before: &Self, out: Out<'_>) {
        if self.lease != before.lease {
            out.notice(if self.lease { Notice::LeaseTaken } else { Notice::LeaseLost });
        }
        if self.leads && !before.leads {
            out.notice(Notice::LeasesLed);
        }
        for member in self.gone.iter().filter(|member| !before.gone.contains(member)) {
            out.notice(Notice::LeaseEnded { pnn: Pnn(member.0) });
        }
    }
}
