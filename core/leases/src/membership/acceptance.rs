//! How a node accepts and acknowledges a *proposal*: a list that the leader wants to commit. The leader takes the same steps
//! for its own.
//!
//! This file sets `accepted`, the proposal, and raises `promised`, its version. Only the version is written to disk.
//! `list` is the list in use, which a proposal does not replace until it is committed.
//!
//! An acknowledgement counts towards the commit, so two rules must survive any change:
//!
//! - A node accepts no version below its promise. That is how a new leader supersedes the proposals of earlier ones.
//! - It acknowledges only once its list and its promise are on disk, so that a restart cannot take them back.
//!
//! `accept` runs each time that a proposal arrives. `acknowledge_if_ready` also runs after a write, and in the leader's polls.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;

use super::Membership;
use crate::message::Message;
use crate::node_list::NodeList;
use crate::{Effect, Leases, Plant};

/// A proposal that this node has accepted.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct AcceptedProposal {
    pub(super) list: NodeList,
    /// The leader that is waiting for the acknowledgement. It may be this node.
    proposer: IpAddr,
}

impl Membership {
    /// Accepts a proposal, this node's own too, unless this node has accepted a later one.
    ///
    /// The caller has checked that the proposer uses this node's list.
    pub(super) fn accept(
        &mut self,
        now: Instant,
        proposer: IpAddr,
        proposed: &NodeList,
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) {
        // The promised version itself passes, because the leader repeats a proposal until it is acknowledged.
        let version = proposed.version;
        let is_outdated = version <= self.list.version || version < self.promised;
        if self.is_removed() || leases.voters.is_abstaining() || is_outdated {
            return;
        }

        // If this node leads in an earlier term, it steps down.
        leases.observe_term(version.term);
        if version != self.promised {
            self.promised = version;
            self.storage.invalidate();
        }
        if self.is_blank() {
            // This node has no committed list. It takes the cluster's identity, so that it founds no second cluster should it
            // lead next: the proposer may have committed this one.
            self.list.identity = proposed.identity;
        }
        self.accepted = Some(AcceptedProposal { list: proposed.clone(), proposer });

        // If this starts a write, the acknowledgement follows when the write is done.
        self.store_if_due(now, leases, out);
        self.acknowledge_if_ready(now, leases, out);
    }

    /// Acknowledges the accepted proposal, if this node is ready to.
    pub(super) fn acknowledge_if_ready(&mut self, now: Instant, leases: &Leases, out: &mut Vec<Effect>) {
        let Some(AcceptedProposal { proposer, .. }) = self.accepted else { return };

        // The promise has to survive a restart, so it must be on disk first.
        if !self.storage.is_current() {
            return;
        }
        // During its start-up silence (the quarantine), this node would become a voter that grants nothing. The planted bug,
        // which only tests enable, skips the wait.
        if leases.is_quarantined(now) && !leases.plants.has(Plant::SilentNodeGetsAVote) {
            return;
        }

        if proposer != self.me {
            out.push(Effect::SendToAddress(proposer, Message::ListStored { version: self.promised }));
        } else if let Some(proposal) = &mut self.proposal {
            proposal.record_acknowledgement(self.me, self.promised);
        }
    }
}
