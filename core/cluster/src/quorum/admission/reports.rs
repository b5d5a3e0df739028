//! Reports trouble with permits to the log, the status and the peers. No decision about an address is made here.
//!
//! An address has a *permit* while a majority of the voters has reserved it for this node. Two things can go wrong:
//!
//! - A *refusal*: a voter does not reserve an address that is assigned to this node. That is normal during a handover, so only
//!   a lasting one is reported. `Admission::refusers` has the voters for which that has been done.
//! - A *withdrawal*: this node releases an address because its permit is about to end. `Admission::lately_withdrawn` has those.
//!
//! This file changes only those two fields. It reads `waiting`, the assigned addresses without a permit, and `waiting_since`.
//! `node/settle.rs` reports and polls. `Changed::STATUS` refreshes the status, and `Changed::STATE` what the peers are sent.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::lists::Addresses;
use standin_leases::timing::Timing;

use super::Admission;
use crate::api::notice::Notice;
use crate::api::status::Warning;
use crate::changes::Changed;
use crate::context::Context;
use crate::quorum::Quorum;

/// A refusal is reported once it has lasted this much longer than a grant, which the previous holder's reservation may take.
const REFUSAL_GRACE: Duration = Duration::from_secs(1);
/// How long a withdrawal is reported to the peers. Their histories look for the cause of a release within half of that.
const WITHDRAWAL_REPORTED: Duration = Duration::from_secs(1);

/// The addresses that have lost their permits lately, which this node reports to its peers.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct RecentWithdrawals {
    addresses: Addresses,
    /// When the last one was withdrawn.
    last_at: Instant,
}

impl RecentWithdrawals {
    /// Forgets all addresses once the last withdrawal has been reported for long enough.
    fn expire(&mut self, now: Instant) -> Changed {
        if self.addresses.is_empty() || now.since(self.last_at) < WITHDRAWAL_REPORTED {
            return Changed::NOTHING;
        }

        self.addresses.clear();
        Changed::STATE
    }
}

impl Admission {
    /// Updates `refusers`, and logs the first of them unless a refusal has been logged and still lasts.
    fn log_lasting_refusal(&mut self, cx: &mut Context<'_>, timing: &Timing) -> Changed {
        let has_waited_long =
            !self.waiting.is_empty() && cx.now.since(self.waiting_since) > timing.grant() + REFUSAL_GRACE;
        let refusers = if has_waited_long { self.permits.refusers(&self.waiting) } else { Vec::new() };

        let is_logged = !self.refusers.is_empty();
        if !is_logged && let Some(&voter) = refusers.first() {
            cx.notice(Notice::PermitRefused { addresses: self.waiting.clone(), at: voter });
        }

        let refusers_changed = refusers != self.refusers;
        self.refusers = refusers;
        Changed::STATUS.when(refusers_changed)
    }
}

impl Quorum {
    /// Logs that addresses have lost their permits, and keeps that for the histories of all nodes.
    pub(crate) fn report_withdrawal(&mut self, cx: &mut Context<'_>, addresses: Vec<IpAddr>) -> Changed {
        let recent = &mut self.admission.lately_withdrawn;
        recent.addresses.extend(addresses.iter().copied());
        recent.last_at = cx.now;

        cx.notice(Notice::PermitLost { addresses });
        Changed::STATE
    }

    /// The addresses that have lost their permits lately.
    pub(crate) const fn lately_withdrawn(&self) -> &Addresses {
        &self.admission.lately_withdrawn.addresses
    }

    /// Logs a refusal once it has lasted, and forgets old withdrawals.
    pub(crate) fn poll_refusals(&mut self, cx: &mut Context<'_>, timing: &Timing) -> Changed {
        let withdrawals_changed = self.admission.lately_withdrawn.expire(cx.now);
        let refusers_changed = self.admission.log_lasting_refusal(cx, timing);
        refusers_changed.and(withdrawals_changed)
    }

    /// A warning for the status while a logged refusal lasts.
    pub(crate) fn refusal_warning(&self) -> Option<Warning> {
        let Admission { waiting, refusers, .. } = &self.admission;
        if waiting.is_empty() || refusers.is_empty() {
            return None;
        }
        Some(Warning::PermitRefused { addresses: waiting.clone(), voters: refusers.clone() })
    }
}
