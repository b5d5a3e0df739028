//! The addresses that a cluster does not serve even without a fault, and the likely cause.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde_json::{Value, json};
use standin_core::time::Duration;

use super::troubles::{HANG, Kind, Trouble, first_fault};
use super::{Cluster, Outage, Rehearsable, Rehearsal};
use crate::world::time::Moment;

/// Takes the place of a kind of fault, for what happens without one.
pub(super) const NO_FAULT: &str = "nothing fails";
/// So many addresses are named in a sentence.
const NAMED_MAX: usize = 4;

/// What a host needs to serve an address, including the needs of its group.
#[derive(Clone, Debug)]
pub(crate) struct Needs {
    pub(super) address: IpAddr,
    /// The hosts that may serve it.
    pub(super) hosts: Vec<u32>,
    /// The checks that must pass, and whether each tests a unit that waits for it.
    pub(super) checks: Vec<(String, bool)>,
    pub(super) has_claim: bool,
}

impl<K: Rehearsable> Rehearsal<K> {
    /// The addresses that no host serves although nothing breaks, each with the likely cause.
    #[must_use]
    pub fn unserved(&self) -> BTreeMap<IpAddr, String> {
        let (has_claims, settles) = (self.profile.claims.is_some(), self.profile.times.settles);
        if !has_claims && self.down_during(0, 1).is_empty() {
            return BTreeMap::new();
        }
        // They may only be slow to start.
        let checks = self.profile.services.iter().filter(|one| one.kind.name != HANG);
        let wait = settles + checks.map(|one| one.takes).max().unwrap_or(0);
        // A host may keep a claimed address for a while before it gives up, so the span must cover that.
        let addresses = self.down_during(wait, if has_claims { 2 * settles } else { 1 });
        addresses.into_iter().map(|address| (address, self.cause(address))).collect()
    }

    /// The addresses with any downtime in a `span` that begins `wait` after the time for faults; in milliseconds.
    fn down_during(&self, wait: u64, span: u64) -> Vec<IpAddr> {
        let at = first_fault(&self.cluster, &self.profile) + wait;
        let calm = Trouble {
            kind: Kind { name: NO_FAULT, single: false },
            what: NO_FAULT.to_owned(),
            steps: format!("at {at}ms look\nend {}ms\n", at + span),
            since: Moment(at * 1_000),
            mended: None,
        };
        let seen = self.rehearse_quickly(&calm).or_else(|| Some(self.rehearse(&calm).ok()?.seen));
        seen.into_iter()
            .flatten()
            .filter(|seen| seen.out > Outage::For(Duration::ZERO))
            .map(|seen| seen.address)
            .collect()
    }

    fn cause(&self, address: IpAddr) -> String {
        let cluster = &self.cluster;
        let needs = self.profile.needs.iter().find(|needs| needs.address == address);
        let checks = || needs.iter().flat_map(|needs| &needs.checks);
        if let Some((check, _)) = checks().find(|(_, tests_units)| *tests_units) {
            return format!(
                "check {check} tests a service in `units`, which starts only after that check has passed. Give the \
                 check `only-on-holder = true`. If it tests something else, use `--independent-check {check}`"
            );
        }
        let mut hosts = cluster.running();
        let (up, all) = (hosts.len(), cluster.setup.nodes as usize);
        if all > 2 && up * 2 <= all && needs.is_some() {
            return format!("{} of {all} nodes are down, so there is no majority", all - up);
        }
        let has_step =
            |step: String| [' ', '\n'].iter().any(|end| cluster.before.contains(&format!(" {step}{end}")));
        hosts.retain(|host| {
            !cluster.witnesses.contains(host)
                && needs.is_none_or(|needs| needs.hosts.contains(host))
                && !["disable", "drain"].iter().any(|verb| has_step(format!("{verb} n{host}")))
        });
        if hosts.is_empty() {
            return "every permitted node is down, drained, unhealthy or a witness".to_owned();
        }
        let failing = |host| checks().find(|(check, _)| has_step(format!("check-fail n{host} {check}")));
        if let Some((check, _)) =
            failing(hosts[0]).filter(|_| hosts.iter().all(|host| failing(*host).is_some()))
        {
            return format!("a required check, such as {check}, is down on every permitted node");
        }
        if needs.is_some_and(|needs| needs.has_claim) {
            return "the `claim` fails or times out on every host (see `--claim-latency`)".to_owned();
        }
        "an option keeps every node from serving, or one of the assumptions is wrong".to_owned()
    }
}

/// What a report begins with; empty if all addresses are served.
#[must_use]
pub fn sentences(cluster: &Cluster, unserved: &BTreeMap<IpAddr, String>) -> String {
    if unserved.is_empty() {
        return String::new();
    }
    let mut by_cause: BTreeMap<&str, Vec<IpAddr>> = BTreeMap::new();
    for (address, cause) in unserved {
        by_cause.entry(cause).or_default().push(*address);
    }
    let what = if unserved.len() == cluster.public.len() {
        "serves no address".to_owned()
    } else {
        format!("does not serve {}", some_of(&Vec::from_iter(unserved.keys().copied())))
    };
    let further = if cluster.before.is_empty() { "" } else { "further " };
    let causes = by_cause.iter().map(|(cause, addresses)| match by_cause.len() {
        1 => format!("Likely cause: {cause}.\n"),
        _ => format!("Likely cause for {}: {cause}.\n", some_of(addresses)),
    });
    format!("Even without a {further}fault, the simulated cluster {what}.\n{}", causes.collect::<String>())
}

/// The same for other programs.
#[must_use]
pub fn json(unserved: &BTreeMap<IpAddr, String>) -> Value {
    unserved.iter().map(|(address, cause)| json!({ "address": address, "cause": cause })).collect()
}

/// The first few addresses, and how many more there are.
pub(super) fn some_of(addresses: &[IpAddr]) -> String {
    let named = Vec::from_iter(addresses.iter().take(NAMED_MAX).map(ToString::to_string)).join(", ");
    match addresses.len().saturating_sub(NAMED_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}
