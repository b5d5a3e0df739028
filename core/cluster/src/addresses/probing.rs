//! How the [probes of claims](super::claims) meet the rest of the node: when they start, and for which addresses their
//! results make it impaired.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Placed;
use standin_base::reader::Reader;
use standin_base::time::Instant;

use super::Addresses;
use super::claiming::claim_environment;
use super::claims::HolderReports;
use crate::api::config::AddressConfig;
use crate::changes::Changed;
use crate::context::Context;
use crate::quorum::Quorum;
use crate::settings::Settings;
use crate::transport::peers::Peers;
use crate::transport::wire::ClaimFailure;

/// What this node reports because the provider does not answer it, or has not yet.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Unproven {
    /// The addresses for which it is impaired, with their groups.
    pub(super) addresses: BTreeSet<IpAddr>,
    /// The last unknown result, if there are such addresses and no answer has followed.
    failure: Option<ClaimFailure>,
    computed_from: Option<Revisions>,
}

/// Everything that [`Unproven`] depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Revisions {
    /// Follows the peers' heartbeats and details.
    status: u64,
    probes: u64,
    assigned: u64,
    held: u64,
}

impl Addresses {
    /// Starts a probe if one is due. To be called after the other calls have started, since they come first.
    pub(crate) fn poll_probe(&mut self, cx: &mut Context<'_>, settings: &Settings, quorum: &Quorum) {
        let leases = quorum.leases();
        if !self.claims.is_probe_due(cx.now) || leases.lease_end().is_none_or(|end| cx.now >= end) {
            return;
        }

        let local = &self.local;
        let may_serve = |address| local.configured(address).is_some() && !leases.serves(address);
        let environment = |address| {
            let place = local.target(address).or_else(|| local.configured(address).map(first_place));
            place.map_or_default(|place| claim_environment(&place, settings.endpoint.ip()))
        };
        self.claims.start_probe(cx, may_serve, environment);
    }

    /// Brings up to date for which addresses the probes make this node impaired. `revision` is that of the status.
    #[inline]
    pub(crate) fn follow_probes(
        &mut self,
        now: Instant,
        revision: u64,
        settings: &Settings,
        peers: &Peers,
        quorum: &Quorum,
    ) -> Changed {
        if !self.claims.has_any() && self.unproven.addresses.is_empty() {
            return Changed::NOTHING;
        }
        let revisions = Some(Revisions {
            status: revision,
            probes: self.claims.probe_revision(now),
            assigned: quorum.leases().changes(),
            held: self.local.held_revision(),
        });
        if self.unproven.computed_from == revisions {
            return Changed::NOTHING;
        }

        self.claims.follow_holders(now, &self.holder_reports(peers));
        let unproven =
            Unproven { computed_from: revisions, ..self.find_unproven(now, settings, peers, quorum) };
        let before = core::mem::replace(&mut self.unproven, unproven);
        Changed::OFFERS
            .when(before.addresses != self.unproven.addresses || before.failure != self.unproven.failure)
    }

    fn holder_reports(&self, peers: &Peers) -> HolderReports {
        let mut reports = HolderReports::default();
        for (_, peer) in peers.iter() {
            let Some((details, _)) = &peer.details else { continue };
            // Release 0.8.0 reports only failures, from the second unknown result on.
            let failing = details.claims.iter().map(|failure| failure.address);
            let unknown = details.doubted_claims.iter().copied().chain(failing);
            let doubted: Vec<IpAddr> = unknown
                .filter(|address| peer.serves(*address) && self.local.configured(*address).is_some())
                .collect();
            if !doubted.is_empty() {
                reports.doubted.extend(doubted);
                reports.unknown_verifies = reports.unknown_verifies.wrapping_add(details.unknown_verifies);
            }
        }
        reports
    }

    #[inline(never)]
    fn find_unproven(&self, now: Instant, settings: &Settings, peers: &Peers, quorum: &Quorum) -> Unproven {
        let mut unproven = Unproven::default();
        if !self.claims.may_be_impaired() {
            return unproven;
        }

        let is_here =
            |address: &IpAddr| quorum.leases().serves(*address) || self.local.kept_place(*address).is_some();
        let has_holder = |address: IpAddr| {
            peers.iter().any(|(_, peer)| peer.lists.holds.contains(&address) && peer.can_take(address))
        };
        for group in self.servable_groups(settings).filter(|group| !group.iter().any(is_here)) {
            if group.iter().any(|address| self.claims.is_impaired(now, *address, has_holder(*address))) {
                unproven.addresses.extend(group);
            }
        }

        if !unproven.addresses.is_empty() {
            unproven.failure = self.claims.unanswered();
        }
        unproven
    }

    /// The addresses that this node may serve, by group. An address without a group forms its own.
    fn servable_groups(&self, settings: &Settings) -> impl Iterator<Item = Vec<IpAddr>> {
        let mut single = Vec::new();
        let mut groups: BTreeMap<&String, Vec<IpAddr>> = BTreeMap::new();
        for config in &settings.config.addresses {
            if self.local.configured(config.address).is_none() {
                continue;
            }
            match &config.group {
                Some(name) => groups.entry(name).or_default().push(config.address),
                None => single.push(Vec::from([config.address])),
            }
        }
        groups.into_values().chain(single)
    }

    /// What other nodes are told of failing calls.
    pub(crate) fn claim_failures(&self) -> Vec<ClaimFailure> {
        let mut failures = self.claims.failures();
        if let Some(probe) = &self.unproven.failure
            && !self.claims.holds(probe.address)
            && failures.iter().all(|failure| failure.address != probe.address)
        {
            failures.push(probe.clone());
        }
        failures
    }

    /// Whether this node will offer an address as soon as its running probe is answered.
    pub(crate) fn awaits_probe(&self, address: IpAddr) -> bool {
        self.unproven.failure.is_none() && self.unproven.addresses.contains(&address)
    }

    /// Why the probes keep an address from this node, in words that follow the node's name.
    pub(super) fn probe_refusal(&self, address: IpAddr) -> Option<String> {
        if !self.unproven.addresses.contains(&address) {
            return None;
        }
        Some(match &self.unproven.failure {
            Some(ClaimFailure { address, problem, .. }) => {
                let problem = problem.show(Reader::OPERATOR);
                format!("gets no answer from the provider for {address} ({problem})")
            }
            None => "is still waiting for an answer from the provider: try again".into(),
        })
    }
}

/// Where an address would be if its first interface had a link.
fn first_place(config: &AddressConfig) -> Placed {
    let interface = config.interfaces.first().cloned().unwrap_or_default();
    Placed { interface, address: config.address, prefix: config.prefix }
}
