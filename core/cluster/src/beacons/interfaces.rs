//! Opens the interfaces that carry beacons, and follows whether they work.
//!
//! This file owns these fields of `Beacons`: `requested` (the interfaces that the host was asked to open), the keys of
//! `links` (those that it has opened), `failures` (why it could not open the others), and `followed.working`.
//! `Beacons::follow` calls it when the configuration or an interface has changed, and the node passes the host's answer
//! to `opened`.
//!
//! The rule to keep: this node has missed the beacons on an interface that is new or works again. So before it acquires an
//! address there, it *listens*, which in a pair treats the address as the partner's for a while, and it waits for the answers
//! of *rivals*, the hosts that its leases do not bind.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::time::Instant;

use super::following::Followed;
use super::link::Link;
use super::{Beacons, Parts, update, witnesses};
use crate::api::host::Job;
use crate::changes::Changed;
use crate::context::Context;

/// How well an interface works, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Condition {
    NoCarrier,
    /// It has a carrier, but the status shows a problem with it.
    HasProblem,
    Sound,
}

/// Looks an interface up in a map of those that have a carrier, whose values say whether they also have no problem.
fn condition(working: &BTreeMap<String, bool>, interface: &str) -> Condition {
    match working.get(interface) {
        None => Condition::NoCarrier,
        Some(false) => Condition::HasProblem,
        Some(true) => Condition::Sound,
    }
}

impl Followed {
    /// Whether an interface had a carrier and no problem.
    pub(super) fn is_interface_sound(&self, interface: &str) -> bool {
        condition(&self.working, interface) == Condition::Sound
    }
}

impl Beacons {
    /// Asks the host to open the interfaces that need beacons, if they have changed.
    pub(super) fn request_links(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>) {
        let config = &parts.settings.config;
        let mut names = BTreeSet::new();
        if config.beacons {
            names.extend(parts.local.interfaces().into_iter().map(|interface| interface.name));
            // A node that only votes serves on no interface. It uses those that the file names for the virtual IPs, and
            // those that have its own node addresses.
            if config.only_votes(parts.settings.endpoint.ip()) {
                names.extend(config.addresses.iter().flat_map(|address| &address.interfaces).cloned());
                names.extend(witnesses::node_interfaces(parts).map(String::from));
            }
        }

        if update(&mut self.requested, names.into_iter().collect()) {
            cx.run(Job::OpenBeacons { interfaces: self.requested.clone() });
            self.links.retain(|name, _| self.requested.contains(name));
            self.failures.retain(|name, _| self.requested.contains(name));
        }
    }

    /// Follows which interfaces have a carrier, and which have a problem.
    #[inline(never)]
    pub(super) fn follow_interfaces(&mut self, now: Instant, parts: &Parts<'_>) {
        let with_carrier = parts.local.interfaces().into_iter().filter(|interface| interface.up);
        let working: BTreeMap<String, bool> =
            with_carrier.map(|interface| (interface.name, interface.problem.is_none())).collect();
        for (name, link) in &mut self.links {
            link.follow_carrier(working.contains_key(name));
        }

        let before = &self.followed.working;
        let recovered: Vec<&String> =
            working.keys().filter(|name| condition(&working, name) > condition(before, name)).collect();
        if !recovered.is_empty() {
            self.interfaces_recovered(now, &recovered, parts);
        }

        if let Some(partner) = &mut self.partner {
            let has_no_carrier = |address| {
                let Some(config) = parts.local.configured(address) else { return false };
                !config.interfaces.iter().any(|name| working.contains_key(name))
            };
            partner.rule.follow_carriers(has_no_carrier);
        }
        self.followed.working = working;
    }

    /// This node has missed the beacons on the `recovered` interfaces, so it listens and asks before it acquires anything.
    fn interfaces_recovered(&mut self, now: Instant, recovered: &[&String], parts: &Parts<'_>) {
        self.listen(now, parts, |address| {
            let Some(config) = parts.local.configured(address) else { return false };
            config.interfaces.iter().any(|name| recovered.contains(&name))
        });
        self.rivals.wait_for_answers(now);

        for link in self.links.values_mut() {
            if recovered.contains(&&link.name) {
                link.reopen_probation_if_route_in_doubt();
            }
        }
    }

    /// Whether some link is open, or is still being opened.
    pub(super) fn expects_link(&self) -> bool {
        self.failures.len() < self.requested.len()
    }

    /// Takes in the host's answer to `Job::OpenBeacons`: for each interface, success or the reason for the failure.
    pub(crate) fn opened(&mut self, mut results: BTreeMap<String, Result<(), String>>) -> Changed {
        // The report may answer an earlier request.
        results.retain(|name, _| self.requested.contains(name));
        self.links.retain(|name, _| results.get(name) == Some(&Ok(())));
        self.failures.clear();

        for (name, result) in results {
            if let Err(reason) = result {
                self.failures.insert(name, reason);
            } else if !self.links.contains_key(&name) {
                // This makes the new link count as recovered, so that this node listens on it first.
                self.followed.working.remove(&name);
                self.links.insert(name.clone(), Link::new(name));
            }
        }

        // A new link has yet to learn of its carrier, and to get its frames.
        self.followed.outdate_interfaces_and_lists();
        Changed::STATUS
    }
}
