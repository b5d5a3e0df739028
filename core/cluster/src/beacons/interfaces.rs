//! Opens the interfaces that carry beacons, and follows whether they work.
//!
//! This file owns these fields of `Beacons`: `requested` (the interfaces that the host was asked to open), the keys of
//! `links` (those that it has opened), `failures` (why it could not open the others), and `followed.working`.
//!
//! The rule to keep: this node has missed the beacons on an interface that is new or works again. So before it acquires an
//! address there, it *listens*, which in a pair treats the address as the partner's for a while, and it waits for the answers
//! of *rivals*, the hosts that its leases do not bind.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::time::Instant;

use super::link::Link;
use super::{Beacons, Parts, update, witnesses};
use crate::api::host::Job;
use crate::changes::Changed;
use crate::context::Context;

impl Beacons {
    /// Asks the host to open the interfaces that need beacons, if they have changed.
    pub(super) fn request_links(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>) {
        let config = &parts.settings.config;
        let mut names = BTreeSet::new();
        if config.beacons {
            names.extend(parts.local.interfaces().into_iter().map(|interface| interface.name));
            // A witness has no virtual IP whose interface it could use.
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

        // The order is: no carrier (`None`), a problem (`Some(false)`), no problem (`Some(true)`).
        let before = &self.followed.working;
        let recovered: Vec<&String> =
            working.keys().filter(|name| working.get(*name) > before.get(*name)).collect();
        if !recovered.is_empty() {
            self.interfaces_recovered(now, &recovered, parts);
        }

        if let Some(partner) = &mut self.partner {
            partner.rule.follow_carriers(|address| {
                let Some(config) = parts.local.configured(address) else { return false };
                !config.interfaces.iter().any(|name| working.contains_key(name))
            });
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
                link.problem_ended();
            }
        }
    }

    /// Whether some link is open, or is still being opened.
    pub(super) fn expects_link(&self) -> bool {
        self.failures.len() < self.requested.len()
    }

    /// The host reports on which interfaces it sends and receives beacons.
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

        self.followed.links = None;
        self.followed.lists = None;
        Changed::STATUS
    }
}
