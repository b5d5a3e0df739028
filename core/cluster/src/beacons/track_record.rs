//! Whether the beacons of a pair's other node have ever arrived on each interface, and what follows if they have not.
//!
//! The [pair rule](super::pair_rule) takes an address when the partner's beacons have stopped naming it. That is safe only
//! where beacons pass. So each interface gets a *verdict*, which is stored until the partner changes:
//!
//! - **Passed.** A beacon of the partner has arrived. Silence means that the partner is down.
//! - **Never.** None has arrived although both nodes were up. Silence means nothing, so this node takes a group without the
//!   partner's consent only as [`last_held`](super::last_held) allows.
//!
//! An interface without a verdict restricts nothing: a host that has never met its partner must be able to serve.
//!
//! The verdicts are the `Passage`s of a `BeaconRecord`, which the host stores and returns at the next start. The rule to keep:
//! `Never` may become `Passed`, but not the reverse, since the silence of a dead partner must not block its takeover.
//!
//! A *pair* is a cluster of two voters, each the other's *partner*. *Consent* is a heartbeat of the partner that echoes a
//! recent one of this node. `pairing.rs` calls `poll` and `withhold_unprotected`.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::Leases;
use standin_leases::ranks::Rank;

use super::Parts;
use super::groups::GroupKey;
use super::last_held::LastHeld;
use super::pair_rule::{PairRule, Times};
use crate::api::beacon_types::{BeaconRecord, Passage};
use crate::api::config::{AddressConfig, Config};
use crate::api::host::Job;
use crate::api::startup::Startup;
use crate::api::status::Warning;
use crate::changes::Changed;
use crate::context::Context;
use crate::reachability::withholding::with_interfaces_of;
use crate::transport::peers::Peer;

/// Beacons have never passed if none has arrived during so much time with heartbeats, and with both links up.
const VERDICT_AFTER: Duration = Duration::from_secs(5);
/// The most time that one poll counts. During a longer gap this node has stalled, and could not receive anything.
const POLL_GAP_MAX: Duration = Duration::from_millis(250);

/// The verdicts on the interfaces, and the groups that they leave unprotected.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct TrackRecord {
    /// The partner and the verdicts; `None` if the host keeps no record.
    record: Option<BeaconRecord>,
    /// `record` has changed since it was stored.
    is_unsaved: bool,
    /// The addresses that both nodes may serve, by interface.
    shared: BTreeMap<String, Vec<IpAddr>>,
    /// For how long beacons should have arrived on each interface without a verdict.
    silences: BTreeMap<String, Duration>,
    /// The time of the last poll.
    polled: Instant,
    /// All configured groups, if the beacons of any interface have never passed.
    groups: Vec<Group>,
    /// The interfaces that leave a group unprotected.
    silent_interfaces: BTreeSet<String>,
    /// Which groups this node may take from a silent partner, although they are unprotected.
    last_held: LastHeld,
    /// `groups`, or what `last_held` knows of the partner, has changed since the pair rule was last told what to withhold.
    has_changed: bool,
    /// The status had the warning at the last poll.
    has_warned: bool,
}

/// Addresses that move together.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Group {
    addresses: Vec<IpAddr>,
    /// Both nodes may serve one of them, and no beacon has ever passed on its interfaces.
    is_unprotected: bool,
}

impl TrackRecord {
    pub(super) fn new(startup: &Startup) -> Self {
        Self {
            record: startup.beacon_record.clone(),
            last_held: LastHeld::new(&startup.last_held),
            ..Self::default()
        }
    }

    /// Follows the configuration, and forgets all verdicts if the partner has changed.
    pub(super) fn configure(&mut self, partner: Option<IpAddr>, parts: &Parts<'_>) {
        let Some(record) = &mut self.record else { return };
        if record.partner != partner {
            self.is_unsaved |= !record.interfaces.is_empty();
            *record = BeaconRecord { partner, interfaces: BTreeMap::new() };
            self.silences.clear();
        }

        self.shared.clear();
        let config = &parts.settings.config;
        if let Some(partner) = partner
            && config.beacons
        {
            for partner_config in config.addresses_for(partner) {
                let Some(own) = parts.local.configured(partner_config.address) else { continue };
                for name in &own.interfaces {
                    self.shared.entry(name.clone()).or_default().push(own.address);
                }
            }
        }
        self.rebuild_groups(parts);
    }

    fn verdict(&self, interface: &str) -> Option<Passage> {
        self.record.as_ref()?.interfaces.get(interface).copied()
    }

    /// A beacon of the partner has arrived on this interface.
    pub(super) fn beacon_arrived(&mut self, interface: &str, parts: &Parts<'_>) {
        if self.verdict(interface) != Some(Passage::Passed) {
            self.record_verdict(interface, Passage::Passed, parts);
        }
    }

    /// Records a verdict, and finds which groups are unprotected now.
    fn record_verdict(&mut self, interface: &str, passage: Passage, parts: &Parts<'_>) {
        let Some(record) = &mut self.record else { return };
        record.interfaces.insert(interface.into(), passage);
        self.is_unsaved = true;
        self.silences.remove(interface);
        self.rebuild_groups(parts);
    }

    /// Counts the silence on the interfaces without a verdict, and stores new verdicts. `has_carrier` tests an interface.
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        parts: &Parts<'_>,
        has_carrier: impl Fn(&String) -> bool,
    ) -> Changed {
        let elapsed = cx.now.since(self.polled).min(POLL_GAP_MAX);
        self.polled = cx.now;

        if let Some(peer) = self.partner_peer(parts)
            && peer.up
        {
            for name in self.awaited_interfaces(peer, parts, has_carrier) {
                let silence = self.silences.entry(name.clone()).or_default();
                *silence = *silence + elapsed;
                if *silence >= VERDICT_AFTER {
                    self.record_verdict(&name, Passage::Never, parts);
                }
            }
        }

        self.store_verdicts(cx);
        // While there are groups, `withhold_unprotected` stores these addresses. But nothing calls it once the pair has ended.
        if self.groups.is_empty() {
            self.last_held.store(cx);
        }

        let had_warning = self.has_warned;
        self.has_warned = !self.silent_interfaces.is_empty();
        Changed::STATUS.when(self.has_warned != had_warning)
    }

    /// The interfaces without a verdict on which beacons should arrive, because both nodes have a carrier there.
    fn awaited_interfaces(
        &self,
        peer: &Peer,
        parts: &Parts<'_>,
        has_carrier: impl Fn(&String) -> bool,
    ) -> Vec<String> {
        let mut awaited = Vec::new();
        for (name, addresses) in &self.shared {
            if self.verdict(name).is_some() || !has_carrier(name) {
                continue;
            }

            let mut configs = addresses.iter().filter_map(|address| parts.local.configured(*address));
            if configs.any(|config| partner_has_carrier(peer, config, name)) {
                awaited.push(name.clone());
            }
        }
        awaited
    }

    fn store_verdicts(&mut self, cx: &mut Context<'_>) {
        if self.is_unsaved
            && let Some(record) = &self.record
        {
            cx.run(Job::StoreBeaconRecord(record.clone()));
        }
        self.is_unsaved = false;
    }

    /// What the partner's heartbeats have shown.
    fn partner_peer<'a>(&self, parts: &Parts<'a>) -> Option<&'a Peer> {
        parts.peers.get(self.record.as_ref()?.partner?)
    }

    /// Rebuilds `groups` and `silent_interfaces` from the configuration and the verdicts.
    fn rebuild_groups(&mut self, parts: &Parts<'_>) {
        let mut groups = self.groups_to_follow(&parts.settings.config);

        let mut silent_interfaces = BTreeSet::new();
        for (name, addresses) in &self.shared {
            if self.verdict(name) != Some(Passage::Never) {
                continue;
            }
            for address_config in addresses.iter().filter_map(|address| parts.local.configured(*address)) {
                // The beacons on each of an address's interfaces list it, so one on which they pass is enough.
                let is_protected =
                    address_config.interfaces.iter().any(|name| self.verdict(name) == Some(Passage::Passed));
                if !is_protected && let Some(group) = groups.get_mut(&GroupKey::of(address_config)) {
                    group.is_unprotected = true;
                    silent_interfaces.insert(name.clone());
                }
            }
        }
        self.silent_interfaces = silent_interfaces;

        let groups: Vec<Group> = groups.into_values().collect();
        let followed: BTreeSet<&IpAddr> = groups.iter().flat_map(|group| &group.addresses).collect();
        self.last_held.retain(|address| followed.contains(address));
        self.has_changed |= !groups.is_empty() || !self.groups.is_empty();
        self.groups = groups;
    }

    /// The configured groups, none of them marked as unprotected yet. There are none unless some interface has failed.
    fn groups_to_follow<'c>(&self, config: &'c Config) -> BTreeMap<GroupKey<'c>, Group> {
        let mut verdicts = self.record.iter().flat_map(|record| record.interfaces.values());
        let has_failed_interface = verdicts.any(|verdict| *verdict == Passage::Never);

        // All groups are followed, whatever their interfaces, because a host may not have those yet when it boots.
        let mut groups: BTreeMap<GroupKey<'_>, Group> = BTreeMap::new();
        if config.beacons && has_failed_interface {
            for address_config in &config.addresses {
                let group = groups.entry(GroupKey::of(address_config)).or_default();
                group.addresses.push(address_config.address);
            }
        }
        groups
    }

    /// Tells the pair rule which addresses it may acquire only with consent. It also updates and stores `last_held`. To be
    /// called before the rule's poll, which resets `PairRule::is_due`.
    pub(super) fn withhold_unprotected(
        &mut self,
        cx: &mut Context<'_>,
        rule: &mut PairRule,
        times: &Times,
        parts: &Parts<'_>,
        leases: &Leases,
    ) {
        if self.groups.is_empty() && !self.has_changed {
            return;
        }
        let Some(peer) = self.partner_peer(parts) else { return };

        let is_echoed = rule.has_recent_echo(cx.now, times);
        let has_partner_changed = self.last_held.follow_partner(peer, is_echoed, parts.is_stopping);
        self.has_changed |= has_partner_changed;

        // The rule is due whenever the addresses of either node change.
        if !self.has_changed && !rule.is_due(cx.now) {
            return;
        }
        self.has_changed = false;

        let mut withheld = Vec::new();
        for group in &self.groups {
            self.last_held.follow_group(&group.addresses, peer, leases);
            if group.is_unprotected && !self.last_held.may_take(&group.addresses) {
                withheld.extend(&group.addresses);
            }
        }
        rule.follow_consent_only(&withheld.into_iter().collect());

        self.store_verdicts(cx);
        self.last_held.store(cx);
    }

    /// Whether the guard, the process that outlives the daemon, must not report its death to the partner. With that report it
    /// would delete the stored addresses, which the next daemon needs in order to serve again.
    pub(super) fn withholds_death_notice(&self) -> bool {
        self.last_held.withholds_death_notice()
    }

    /// The warning for the status, if beacons leave a group unprotected.
    pub(super) fn warning(&self) -> Option<Warning> {
        let interfaces: Vec<String> = self.silent_interfaces.iter().cloned().collect();
        (!interfaces.is_empty()).then_some(Warning::NoBeacons { interfaces })
    }
}

/// Whether the partner has a carrier on the link that this node reaches by `interface`, and on which it serves an address.
fn partner_has_carrier(peer: &Peer, config: &AddressConfig, interface: &String) -> bool {
    // The partner's list of interfaces is among its details, which need TCP. Without them, its offer to serve the address
    // shows that it has a link.
    let Some((details, _)) = &peer.details else { return peer.lists.rank(config.address) != Rank::None };

    // If the partner's interfaces have other names, any of those for the address may be on this link.
    let partner_config = with_interfaces_of(config, Some(details));
    let mut with_carrier = details.interfaces.iter().filter(|candidate| candidate.up);
    if partner_config.interfaces.contains(interface) {
        with_carrier.any(|candidate| candidate.name == *interface)
    } else {
        with_carrier.any(|candidate| partner_config.interfaces.contains(&candidate.name))
    }
}
