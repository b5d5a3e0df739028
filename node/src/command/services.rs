//! How the commands show the units and holder's checks of an address, and wait for them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use standin_cluster::{
    AddressStatus, CheckStatus, Config, NodeStatus, START_PROVEN_AFTER, ServiceState, ServiceStatus, Status,
};

use super::client::Client;
use super::failure::Outcome;
use super::{nodes, table};
use crate::config::words::joined;

/// The longest `stop-timeout`.
const STOP_MAX: Duration = Duration::from_secs(600);
/// The time from a release until the next holder has reported.
const ARRIVAL: Duration = Duration::from_secs(3);
/// How long a command waits for services that are still starting.
pub(super) const START_MAX: Duration = Duration::from_secs(3_600);
/// How long it waits while nothing starts or stops. After this time it also says what it waits for.
const IDLE_MAX: Duration = Duration::from_secs(10);
/// A failure counts once it has been seen for this long: the report of a new start may be on its way.
pub(super) const FAILURE_CONFIRMED: Duration = Duration::from_millis(300);
/// How long a service must be available before its start counts. By then its node has reported that too.
pub(super) const PROOF: Duration = Duration::from_micros(START_PROVEN_AFTER.0 + 300_000);

/// Their states, if the address has any.
pub(super) fn note(status: &Status, address: &AddressStatus) -> Option<String> {
    let describe = |one: &ServiceStatus| match address.node == Some(one.node) {
        true => Some(one.to_string()),
        // It may run there for another address.
        false => matches!(one.state, ServiceState::Stopping | ServiceState::Failed)
            .then(|| format!("{one} on node {}", nodes::name(status, one.node))),
    };
    Some(joined(address.services.iter().filter_map(describe), ", ")).filter(|text| !text.is_empty())
}

/// The end of a sentence that names the holder of an address, if its service is missing there.
pub(super) fn reservation(status: &Status, address: IpAddr) -> String {
    let outage = status.address(address).and_then(|one| one.service_outage.as_ref());
    outage.map(|outage| format!(", but is NOT AVAILABLE: {}", outage.why)).unwrap_or_default()
}

fn is_stopping(service: &ServiceStatus) -> bool {
    service.state == ServiceState::Stopping && service.problem.is_none()
}

/// If the release of one of these addresses waits for a unit, waits until they have moved.
pub(super) fn outwait(client: &mut Client, now: Status, addresses: &[IpAddr]) -> Outcome<Status> {
    let waits = |now: &Status| {
        addresses.iter().filter_map(|one| now.address(*one)).flat_map(|one| &one.services).any(is_stopping)
    };
    if addresses.iter().filter_map(|one| now.address(*one)).all(|one| one.services.is_empty()) {
        return Ok(now);
    }
    client.wait_until(STOP_MAX, |now| !waits(now))?;
    client.wait_until(ARRIVAL, |now| addresses.iter().all(|one| now.holder(*one).is_some()))
}

/// How far the service of an address has come. Of several addresses, the greatest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Progress {
    Available,
    /// It is available, but may yet turn out to have a broken configuration.
    Unproven,
    /// No node can serve it, for another reason than its service.
    Unserved,
    /// Its service has failed on all nodes that could serve it.
    Failed,
    /// A node is about to get it.
    Moving,
    /// A unit starts or stops, or a check has yet to pass.
    Working,
}

/// The nodes on which the service of each address has failed during a command. Their back-off may end before the others have
/// tried, and the address would then go round for many minutes.
type Failures = BTreeSet<(IpAddr, u32)>;

impl Progress {
    fn of(status: &Status, one: &AddressStatus, failures: &Failures) -> Self {
        let is_starting =
            |it: &ServiceStatus| it.state == ServiceState::Starting && Some(it.node) == one.node;
        let has_failed = one.service_outage.as_ref().map(|outage| outage.failed);
        let has_failed_on = |node: &u32| failures.contains(&(one.address, *node));
        let is_down = |check: &CheckStatus| {
            check.makes_unhealthy() || check.up == Some(false) && one.checks.contains(&check.name)
        };
        let is_kept_off = |node: &NodeStatus| {
            one.permits(node.number) && node.drained().is_none() && node.checks.iter().any(is_down)
        };
        let candidates = || one.eligible.iter().chain(&one.last_resort);
        if one.is_available() {
            Self::Available
        } else if one.node.as_ref().is_some_and(has_failed_on) && candidates().all(has_failed_on) {
            Self::Failed
        } else if has_failed == Some(false)
            || one.services.iter().any(|it| is_starting(it) || is_stopping(it))
        {
            Self::Working
        } else if candidates().any(|node| Some(*node) != one.node) {
            Self::Moving
        } else if has_failed.is_some() {
            Self::Failed
        } else if !one.last_resort.is_empty()
            || one.services.iter().any(|it| it.state == ServiceState::Failed)
        {
            Self::Moving
        } else if status.nodes.iter().any(is_kept_off) {
            Self::Failed
        } else {
            Self::Unserved
        }
    }
}

fn failures_in<'a>(addresses: impl Iterator<Item = &'a AddressStatus>) -> Failures {
    let of_address = |one: &'a AddressStatus| {
        one.services.iter().filter(|it| it.problem.is_some()).map(|it| (one.address, it.node))
    };
    addresses.flat_map(of_address).collect()
}

/// Since when each address has been available on its present node.
#[derive(Default)]
struct Proofs(BTreeMap<IpAddr, (u32, Instant)>);

impl Proofs {
    /// Whether an address has a service that has only just been seen to come up on a node that `is_target`.
    fn is_pending(&mut self, status: &Status, one: &AddressStatus, is_target: impl Fn(u32) -> bool) -> bool {
        let has_service = |node: &u32| one.services.iter().any(|it| it.node == *node);
        let Some(node) = one.node.filter(|node| one.is_available() && has_service(node) && is_target(*node))
        else {
            self.0.remove(&one.address);
            return false;
        };
        if self.0.get(&one.address).is_none_or(|(known, _)| *known != node) {
            // A range of addresses shares one service.
            if self.0.values().all(|(known, _)| *known != node) {
                table::error(&format!(
                    "waiting {} s to see that the service of {} keeps running on node {}",
                    PROOF.as_secs(),
                    one.address,
                    nodes::name(status, node)
                ));
            }
            self.0.insert(one.address, (node, Instant::now()));
        }
        self.0[&one.address].1.elapsed() < PROOF
    }
}

/// Waits until these addresses are available, or cannot become so. `before` is the status when the command began. On a node that
/// `is_target`, their services must also keep running for ten seconds.
pub(super) fn await_available(
    client: &mut Client,
    before: &Status,
    addresses: &[IpAddr],
    limit: Duration,
    is_target: impl Fn(u32) -> bool,
) -> Outcome<(Status, Progress)> {
    let (start, has_told) = (Instant::now(), Cell::new(false));
    let last = Cell::new((Progress::Working, start));
    let earlier = failures_in(before.addresses.iter());
    let (failures, holders) = (RefCell::new(Failures::new()), RefCell::new(Failures::new()));
    let proofs = RefCell::new(Proofs::default());
    let now = client.wait_until(limit, |now| {
        let all = || addresses.iter().filter_map(|address| now.address(*address));
        holders.borrow_mut().extend(all().filter_map(|one| Some((one.address, one.node?))));
        // A node that reported a failure beforehand has failed anew once the address has been there, and has left again.
        let is_new_failure = |failure @ (address, node): &(IpAddr, u32)| {
            !earlier.contains(failure)
                || holders.borrow().contains(failure) && now.holder(*address) != Some(*node)
        };
        failures.borrow_mut().extend(failures_in(all()).into_iter().filter(is_new_failure));
        let progress_of = |one| {
            let is_unproven = proofs.borrow_mut().is_pending(now, one, &is_target);
            if is_unproven { Progress::Unproven } else { Progress::of(now, one, &failures.borrow()) }
        };
        let progress = all().map(progress_of).max().unwrap_or(Progress::Available);
        if progress != last.get().0 {
            last.set((progress, Instant::now()));
        }
        if start.elapsed() >= IDLE_MAX && !has_told.replace(true) {
            for (address, outage) in all().filter_map(|one| Some((one.address, one.service_outage.as_ref()?)))
            {
                table::error(&format!("still waiting for {address}: {}", outage.why));
            }
        }
        match progress {
            Progress::Available | Progress::Unserved => true,
            Progress::Failed => last.get().1.elapsed() >= FAILURE_CONFIRMED,
            Progress::Moving => last.get().1.elapsed() >= IDLE_MAX,
            Progress::Unproven | Progress::Working => false,
        }
    })?;
    Ok((now, last.get().0))
}

/// The units that run now, each with its node's number, and that no address needs there under `config`. `holder` gives the
/// node address of each address's holder then.
pub(super) fn stopping_units(
    status: &Status,
    config: &Config,
    holder: impl Fn(IpAddr) -> Option<IpAddr>,
) -> BTreeSet<(u32, String)> {
    let with_units = config.addresses.iter().filter(|one| !one.units.is_empty());
    let needed: BTreeSet<_> =
        with_units.flat_map(|one| one.units.iter().map(|unit| (holder(one.address), unit))).collect();
    let is_stopped = |one: &&ServiceStatus| {
        let runs = !one.is_check && matches!(one.state, ServiceState::Starting | ServiceState::Up);
        runs && status.node(one.node).is_some_and(|node| !needed.contains(&(Some(node.address), &one.name)))
    };
    let all = status.addresses.iter().flat_map(|one| &one.services);
    all.filter(is_stopped).map(|one| (one.node, one.name.clone())).collect()
}

/// The units that run on this host, and that its daemon takes charge of when it loads `config`.
pub(super) fn running_new_units(status: &Status, config: &Config) -> Vec<String> {
    let Some(own) = status.node(status.this_node) else { return Vec::new() };
    let known: BTreeSet<_> =
        status.addresses.iter().flat_map(|one| &one.services).map(|it| &it.name).collect();
    let named: BTreeSet<_> = config.addresses_for(own.address).flat_map(|one| &one.units).collect();
    named.difference(&known).filter(|unit| unit_state(unit) == "active").map(|unit| (*unit).clone()).collect()
}

/// What `systemctl is-active` prints; nothing without systemd.
pub(super) fn unit_state(unit: &str) -> String {
    let output = Command::new("systemctl").args(["is-active", "--", unit]).stdin(Stdio::null()).output();
    output.map(|output| String::from_utf8_lossy(&output.stdout).trim().into()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_round_of_starts_is_a_failure() {
        let mut one: AddressStatus = serde_json::from_value(serde_json::json!({
            "address": "192.0.2.10", "node": 1, "moved_by_hand": false, "eligible": [1, 2], "last_resort": [],
            "service_outage": { "why": "unit db.service is starting", "failed": false, "seconds": 90 },
        }))
        .unwrap();
        for (failed, eligible, expected) in [
            (&[2][..], &[1][..], Progress::Working),
            (&[1], &[1, 2], Progress::Working),
            (&[1, 2], &[1, 2], Progress::Failed),
        ] {
            one.eligible = eligible.into();
            let failures = failed.iter().map(|node| (one.address, *node)).collect();
            assert_eq!(Progress::of(&Status::default(), &one, &failures), expected, "{failed:?}");
        }
    }
}
