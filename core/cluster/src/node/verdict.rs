//! Gives the [verdict](crate::verdict) its status and the peers' reports, and passes its report on.

use alloc::vec::Vec;

use standin_base::failure::Failure;
use standin_base::time::Instant;

use super::Node;
use crate::api::host::FailedHook;
use crate::api::status::{Status, Warning};
use crate::context::Context;
use crate::transport::peers::{Peer, Peers};
use crate::verdict::Inputs;
use crate::verdict::opinions::Opinion;

impl Node {
    /// Runs the hook `verdict` if a message is due from this node.
    pub(super) fn poll_verdict(&mut self, cx: &mut Context<'_>) {
        let hooks = &self.settings.config.hooks;
        let Some(command) = &hooks.verdict else { return self.disable_verdict(cx.now) };
        if self.quorum.membership().is_removed() {
            return self.disable_verdict(cx.now);
        }

        let revision = self.status_revision();
        if self.shutdown.has_begun() || !self.verdicts.poll(cx.now, revision) {
            return;
        }

        let status = self.status(cx.now);
        let peers = current_opinions(&self.peers, &status);
        let is_witness = self.own.state().witness;
        self.verdicts
            .assess(cx, Inputs { command, timeout: hooks.timeout, status, revision, is_witness, peers });
        self.report_verdict(cx.now);
    }

    pub(super) fn verdict_finished(&mut self, cx: &mut Context<'_>, failure: Option<Failure>) {
        let time_of_day = u64::try_from(self.host.unix_micros(cx.now)).unwrap_or_default();
        self.verdicts.finished(cx, failure, time_of_day);
        self.report_verdict(cx.now);
    }

    /// The failed hook that the status names. That is `verdict` only if no other has failed, so it hides none from the verdict.
    pub(super) fn failed_hook(&self) -> Option<FailedHook> {
        match (self.hooks.failure(), self.verdicts.failure()) {
            (Some(first), Some(_)) => Some(FailedHook { others: first.others + 1, ..first }),
            (first, verdict) => first.or(verdict),
        }
    }

    fn disable_verdict(&mut self, now: Instant) {
        if self.host.verdict.is_some() {
            self.verdicts.disable();
            self.report_verdict(now);
        }
    }

    fn report_verdict(&mut self, now: Instant) {
        self.changes.record(self.host.set_verdict(self.verdicts.report(now)));
    }
}

/// The reports of the peers that run and stay, and whose changes would arrive.
fn current_opinions<'a>(peers: &'a Peers, status: &Status) -> Vec<Opinion<'a>> {
    let mut opinions = Vec::new();
    for (_, peer) in peers.iter() {
        if peer.up
            && !peer.state.stopping
            && !has_broken_stream(peer, status)
            && let Some((details, _)) = &peer.details
            && let Some(report) = &details.verdict
        {
            let has_quorum = peer.leased && report.has_quorum;
            opinions.push(Opinion {
                number: peer.member.0,
                is_witness: peer.state.witness,
                has_quorum,
                report,
            });
        }
    }
    opinions
}

fn has_broken_stream(peer: &Peer, status: &Status) -> bool {
    peer.is_deaf()
        || status.warnings.iter().any(|warning| {
            let (Warning::TcpBlocked { from, to, .. } | Warning::TcpStalled { from, to }) = warning else {
                return false;
            };
            to.number == status.this_node && from.iter().any(|node| node.number == peer.member.0)
        })
}
