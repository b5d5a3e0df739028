//! The drills that have failed on a node, as it stores and reports them.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use core::net::IpAddr;

use standin_base::failure::Failure;
use standin_base::reader::Reader;

use super::risks::Risk;
use super::status::{AddressStatus, NodeName, NodeStatus, Status, summarise};

/// What has failed in a drill.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum DrillStage {
    /// The host has not got or kept the address, or a unit, check or hook has failed. Any drill can show a repair.
    Takeover,
    /// The operator's test has failed. Only a drill with a test can show a repair.
    Test,
}

/// The last drill that an address has failed on this host.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct FailedDrill {
    /// The address. The failure counts for its whole group.
    pub address: IpAddr,
    /// When the host was told, in microseconds since 1970 by its clock.
    pub unix_micros: i64,
    /// What has failed.
    pub stage: DrillStage,
    /// How the test has ended and its last line, or why the takeover has failed.
    pub problem: Failure,
}

/// A [`FailedDrill`] in a [`Status`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct FailedDrillStatus {
    /// The address. The failure counts for its whole group.
    pub address: IpAddr,
    /// When it has failed, in microseconds since 1970 by the failing host's clock.
    pub unix_micros: i64,
    /// How long ago that is by the clock of the node that took the snapshot.
    pub seconds_ago: u32,
    /// What has failed.
    pub stage: DrillStage,
    /// How it has failed.
    pub problem: Failure,
}

impl FailedDrill {
    /// The most characters that are kept of a problem's details.
    pub const DETAILS_MAX: usize = 200;

    /// Its status at the time of day `now`.
    pub(crate) fn status(&self, now: i64) -> FailedDrillStatus {
        let seconds = now.saturating_sub(self.unix_micros).max(0) / 1_000_000;

        FailedDrillStatus {
            address: self.address,
            unix_micros: self.unix_micros,
            seconds_ago: u32::try_from(seconds).unwrap_or(u32::MAX),
            stage: self.stage,
            problem: self.problem.clone(),
        }
    }
}

impl Status {
    /// Whether this daemon can have a node remember a failed drill. Release 0.8.0 and CTDB mode know no such requests.
    #[must_use]
    pub fn remembers_drills(&self, node: u32) -> bool {
        // Both abilities have come with the release after 0.8.0.
        self.accepts_by && self.node(node).is_some_and(|node| !node.ignores_by)
    }

    /// Whether an address, or another of its group, has failed a drill on a node.
    #[must_use]
    pub fn has_failed_drill(&self, node: u32, address: IpAddr) -> bool {
        self.node(node).is_some_and(|node| self.addresses_with_failed_drill(node).contains(&address))
    }

    /// The addresses that have failed a drill on a node, and the others of their groups.
    #[must_use]
    pub fn addresses_with_failed_drill(&self, node: &NodeStatus) -> BTreeSet<IpAddr> {
        let mut addresses: BTreeSet<IpAddr> = node.failed_drills.iter().map(|drill| drill.address).collect();
        let groups: BTreeSet<&String> =
            addresses.iter().filter_map(|address| self.address(*address)?.group.as_ref()).collect();

        if !groups.is_empty() {
            let is_member =
                |entry: &&AddressStatus| entry.group.as_ref().is_some_and(|group| groups.contains(group));
            addresses.extend(self.addresses.iter().filter(is_member).map(|entry| entry.address));
        }
        addresses
    }

    /// The addresses of a `holder` that have failed a drill on all other nodes that could take them, but not on the holder.
    pub(super) fn only_after_failed_drills(&self, holder: u32) -> impl Iterator<Item = IpAddr> {
        let failed: BTreeSet<(u32, IpAddr)> = self
            .nodes
            .iter()
            .flat_map(|node| {
                self.addresses_with_failed_drill(node).into_iter().map(|address| (node.number, address))
            })
            .collect();

        let would_suffer = move |entry: &&AddressStatus| {
            let has_failed_on = |node: u32| failed.contains(&(node, entry.address));
            let candidates = entry.eligible.iter().chain(&entry.last_resort).copied();
            let mut others = candidates.filter(|node| *node != holder).peekable();

            !has_failed_on(holder) && others.peek().is_some() && others.all(has_failed_on)
        };
        let held = self.addresses.iter().filter(move |entry| entry.assigned_to() == Some(holder));
        held.filter(would_suffer).map(|entry| entry.address)
    }
}

impl NodeStatus {
    /// One risk for all its failed drills, which describes the newest.
    pub(super) fn drill_risk(&self) -> Option<Risk> {
        let newest = self.failed_drills.first()?;

        Some(Risk::FailedDrill {
            node: self.name(),
            addresses: self.failed_drills.iter().map(|drill| drill.address).collect(),
            seconds_ago: newest.seconds_ago,
            stage: newest.stage,
            problem: newest.problem.clone(),
        })
    }
}

/// The text of [`Risk::FailedDrill`].
pub(super) fn describe_risk(
    node: &NodeName,
    addresses: &[IpAddr],
    seconds_ago: u32,
    stage: DrillStage,
    problem: &Failure,
    reader: Reader<'_>,
) -> String {
    let which = summarise(addresses.iter().copied()).unwrap_or_default();
    let last = if addresses.len() > 1 { "most recently " } else { "" };
    let cause = match stage {
        DrillStage::Test if problem.ending.is_some() => format!("the test {}", problem.show(reader)),
        DrillStage::Test => format!("the test did not pass{}", problem.after_colon(reader)),
        DrillStage::Takeover => format!("the takeover failed{}", problem.after_colon(reader)),
    };

    format!("{which} failed a drill on node {node}, {last}{} ago ({cause})", age(seconds_ago))
}

/// Rounded down.
fn age(seconds: u32) -> String {
    const HOUR: u32 = 3_600;
    const DAY: u32 = 24 * HOUR;

    if seconds >= 2 * DAY {
        format!("{} days", seconds / DAY)
    } else if seconds >= 2 * HOUR {
        format!("{} h", seconds / HOUR)
    } else if seconds >= 120 {
        format!("{} min", seconds / 60)
    } else {
        format!("{seconds} s")
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;
    use alloc::vec::Vec;

    use standin_base::failure::Ending;

    use super::*;
    use crate::api::level::Level;

    fn floating(number: u8) -> IpAddr {
        [192, 0, 2, number].into()
    }

    fn drill(number: u8) -> FailedDrill {
        let problem = Ending::Exited(7).into();
        FailedDrill { address: floating(number), unix_micros: 5_000_000, stage: DrillStage::Test, problem }
    }

    /// Three nodes. Node 0 serves three addresses, of which the first two form a group.
    fn cluster() -> Status {
        let mut status = Status { majority: Some(true), ..Status::default() };
        for number in 0..3 {
            status.nodes.push(NodeStatus {
                up: true,
                ..NodeStatus::new(number.into(), [10, 0, 0, number + 1].into())
            });
            status.addresses.push(AddressStatus {
                node: Some(0),
                eligible: vec![0, 1, 2],
                group: (number < 2).then(|| "web".into()),
                ..AddressStatus::new(floating(number))
            });
        }
        status
    }

    #[test]
    fn a_failed_drill_is_a_risk_with_its_age_and_cause() {
        let mut status = cluster();
        status.nodes[1].failed_drills.push(drill(2).status(7_300_000_000));

        let texts: Vec<_> = status.risks().iter().map(|risk| risk.describe(Reader::OPERATOR)).collect();

        assert_eq!(
            texts,
            ["192.0.2.2 failed a drill on node 1 (10.0.0.2), 2 h ago (the test exited with status 7)"]
        );
        assert_eq!(status.level(), Level::Risk);
    }

    #[test]
    fn the_failed_drills_of_a_node_share_one_risk() {
        let mut status = cluster();
        status.nodes[1].failed_drills = vec![drill(2).status(0), drill(0).status(0)];

        assert_eq!(status.risks().len(), 1);
    }

    #[test]
    fn a_clock_that_is_behind_gives_an_age_of_zero() {
        assert_eq!(drill(0).status(i64::MIN).seconds_ago, 0);
    }

    #[test]
    fn a_failed_drill_counts_for_its_group_and_its_node_only() {
        let mut status = cluster();
        status.nodes[1].failed_drills.push(drill(0).status(0));

        assert!(status.has_failed_drill(1, floating(1)));
        assert!(!status.has_failed_drill(1, floating(2)));
        assert!(!status.has_failed_drill(2, floating(0)));
    }

    #[test]
    fn a_drain_is_refused_if_only_hosts_with_a_failed_drill_are_left() {
        let mut status = cluster();
        status.nodes[1].failed_drills.push(drill(2).status(0));
        assert_eq!(status.drain_refusal(0), None);

        status.addresses[2].eligible = vec![0];
        status.addresses[2].last_resort = vec![1];
        assert!(status.drain_refusal(0).is_some_and(|why| why.contains("192.0.2.2")));
    }

    #[test]
    fn a_holder_that_has_failed_the_drill_too_may_be_drained() {
        let mut status = cluster();
        for node in &mut status.nodes {
            node.failed_drills.push(drill(2).status(0));
        }

        assert_eq!(status.drain_refusal(0), None);
    }
}
