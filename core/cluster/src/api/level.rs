//! How urgent the state of a cluster is. The verdict, its JSON, the Nagios code and the page all follow from this.

use alloc::collections::BTreeSet;
use core::net::IpAddr;

use super::risks::Risk;
use super::status::{NodeStatus, Problem, Status, Warning};

/// The state of a cluster in one word, from the least urgent to the most.
///
/// The serialised names are part of the released interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
pub enum Level {
    /// All addresses are available, and there is no problem or risk.
    Healthy,
    /// Healthy, but a service has yet to come up.
    Starting,
    /// All that is not as usual has been ordered by an operator.
    Maintenance,
    /// Clients are served, but something has failed, or would after one more fault.
    Risk,
    /// This node has no quorum, and others have one.
    Unknown,
    /// Clients get no service at an address, or two devices have it.
    Outage,
}

impl Status {
    /// How urgent this state is.
    #[must_use]
    pub fn level(&self) -> Level {
        if self.is_split() || self.duplicates().next().is_some() {
            return Level::Outage;
        }

        if self.unserved().next().is_some() {
            let others_may_serve =
                self.majority == Some(false) && !self.knows_holders() && self.others_have_quorum();
            return if others_may_serve { Level::Unknown } else { Level::Outage };
        }

        let risks = self.risks();
        if risks.is_empty() && self.is_healthy() {
            return if self.unavailable().next().is_some() { Level::Starting } else { Level::Healthy };
        }

        if self.without_service().next().is_some() {
            Level::Outage
        } else if self.is_only_maintenance(&risks) {
            Level::Maintenance
        } else {
            Level::Risk
        }
    }

    /// Whether another host serves an address that this node serves too.
    #[must_use]
    pub fn is_split(&self) -> bool {
        self.warnings.iter().any(|warning| matches!(warning, Warning::SplitBrain { .. }))
    }

    /// The served addresses that another device has too. A proxy does not count.
    pub fn duplicates(&self) -> impl Iterator<Item = IpAddr> {
        self.warnings.iter().filter_map(|warning| {
            let Warning::OtherHolder { address, .. } = warning else { return None };
            Some(*address)
        })
    }

    /// The served addresses that [lack their service](super::status::AddressStatus::lacks_service).
    pub fn without_service(&self) -> impl Iterator<Item = IpAddr> {
        self.addresses.iter().filter(|entry| entry.lacks_service()).map(|entry| entry.address)
    }

    /// Whether a node without a quorum has evidence that others serve. `quorum_lost` alone does not tell, because not every
    /// daemon reports it.
    #[must_use]
    pub fn others_have_quorum(&self) -> bool {
        !self.quorum_lost
            && self.nodes.iter().any(|node| node.number != self.this_node && node.suggests_quorum())
    }

    /// The kinds of the findings that account for `level`, which is this status's own. What an operator has ordered accounts
    /// only for [`Level::Maintenance`].
    pub(crate) fn finding_kinds(&self, level: Level) -> BTreeSet<&'static str> {
        let wants_planned = level == Level::Maintenance;
        let has_planned_node = self.nodes.iter().any(NodeStatus::is_in_maintenance);
        let mut kinds = BTreeSet::new();

        let nodes = self.nodes.iter().filter(|node| node.is_in_maintenance() == wants_planned);
        kinds.extend(nodes.flat_map(|node| &node.problems).map(Problem::kind));

        let warnings = self.warnings.iter().filter(|warning| self.is_planned(warning) == wants_planned);
        kinds.extend(warnings.map(Warning::kind));

        let risks = self.risks();
        let unplanned = risks.iter().filter(|risk| !(has_planned_node && follows_from_maintenance(risk)));
        kinds.extend(unplanned.map(Risk::kind));

        if self.unserved().next().is_some() {
            kinds.insert("unserved");
        }
        kinds
    }

    fn is_only_maintenance(&self, risks: &[Risk]) -> bool {
        let has_planned_node = self.nodes.iter().any(NodeStatus::is_in_maintenance);

        self.majority != Some(false)
            && self.nodes.iter().all(|node| node.problems.is_empty() || node.is_in_maintenance())
            && self.warnings.iter().all(|warning| self.is_planned(warning))
            && risks.iter().all(|risk| has_planned_node && follows_from_maintenance(risk))
    }

    const fn is_planned(&self, warning: &Warning) -> bool {
        matches!(warning, Warning::Paused { .. })
            || (self.reload_expected && matches!(warning, Warning::NotReloaded { .. }))
    }
}

impl NodeStatus {
    /// Whether it has problems, and all are an operator's doing.
    #[must_use]
    pub fn is_in_maintenance(&self) -> bool {
        let all_are_planned = self.problems.iter().all(|problem| {
            matches!(problem, Problem::Drained { .. } | Problem::Stopped | Problem::ShuttingDown)
        });
        let is_shut_down = self.shut_down_unix_micros.is_some() && !self.back_without_daemon;

        is_shut_down || (!self.problems.is_empty() && all_are_planned)
    }

    /// Whether it has a lease, or is one for which other nodes stand back.
    fn suggests_quorum(&self) -> bool {
        self.has_any(&[Problem::OtherNodeList, Problem::ObsoleteVersion])
            || (self.answers()
                && !self.has_any(&[Problem::NoMajority, Problem::Starting, Problem::ShuttingDown]))
    }

    fn has_any(&self, problems: &[Problem]) -> bool {
        problems.iter().any(|problem| self.problems.contains(problem))
    }
}

/// A node in maintenance is no standby, and after a shutdown no voter.
const fn follows_from_maintenance(risk: &Risk) -> bool {
    matches!(risk, Risk::NoSpareVote { .. })
        || matches!(risk, Risk::NoStandby { failing, .. } if failing.is_empty())
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use standin_base::private::Private;

    use super::*;
    use crate::api::responders::{ArpProxy, Responders};
    use crate::api::status::{AddressStatus, OtherHolder};

    /// A healthy pair whose node 0 serves.
    fn pair() -> Status {
        let nodes =
            (0..2).map(|at| NodeStatus { up: true, ..NodeStatus::new(at.into(), [10, 0, 0, at + 1].into()) });
        let address = AddressStatus {
            node: Some(0),
            eligible: vec![0, 1],
            ..AddressStatus::new([192, 0, 2, 10].into())
        };
        Status {
            majority: Some(true),
            pair: Some(true),
            nodes: nodes.collect(),
            addresses: vec![address],
            ..Status::default()
        }
    }

    #[test]
    fn levels_are_ordered_by_urgency() {
        use Level::{Healthy, Maintenance, Outage, Risk, Starting, Unknown};

        assert!([Healthy, Starting, Maintenance, Risk, Unknown, Outage].is_sorted());
    }

    #[test]
    fn maintenance_hides_only_the_risks_that_follow_from_it() {
        let mut status = pair();
        assert_eq!(status.level(), Level::Healthy);

        status.nodes[1].problems = vec![Problem::Drained { seconds_left: None }];
        status.addresses[0].eligible = vec![0];
        assert_eq!(status.level(), Level::Maintenance);

        status.nodes[0].cannot_restart = Some(Private::new("its key is missing"));
        assert_eq!(status.level(), Level::Risk);
    }

    #[test]
    fn split_brain_is_an_outage() {
        let mut status = pair();
        status.warnings.push(Warning::SplitBrain { holder: [10, 0, 0, 2].into(), addresses: vec![] });

        assert_eq!(status.level(), Level::Outage);
    }

    #[test]
    fn a_duplicate_address_is_an_outage() {
        let mut status = pair();
        let (address, node) = (status.addresses[0].address, status.nodes[0].name());
        status.warnings.push(Warning::OtherHolder { address, mac: "02:00:00:00:00:01".into(), node });

        assert_eq!(status.level(), Level::Outage);
    }

    #[test]
    fn a_proxy_is_a_risk_and_hides_no_duplicate() {
        let mut status = pair();
        let (address, node) = (status.addresses[0].address, status.nodes[0].name());
        let router = [OtherHolder::new(address, "02:00:00:00:00:01".into())];
        let proxies = vec![ArpProxy { mac: router[0].mac.clone(), addresses: vec![address] }];
        let holders = vec![OtherHolder::new(address, "02:00:00:00:00:02".into())];

        for (tested, expected) in [
            (Some(Responders::default()), Level::Healthy),
            (Some(Responders { holders: vec![], proxies: proxies.clone() }), Level::Risk),
            (Some(Responders { holders, proxies }), Level::Outage),
            // Release 0.8.0 tests nobody.
            (None, Level::Outage),
        ] {
            status.warnings = Responders::warnings(tested.as_ref(), &router, node);
            assert_eq!(status.level(), expected, "{tested:?}");
        }
    }

    #[test]
    fn no_quorum_is_an_outage_unless_others_are_known_to_have_one() {
        for (problem, quorum_lost, expected) in [
            (Problem::Lost, false, Level::Outage),
            (Problem::OtherNodeList, true, Level::Outage),
            (Problem::OtherNodeList, false, Level::Unknown),
        ] {
            let mut status = Status { majority: Some(false), quorum_lost, ..pair() };
            status.addresses[0].node = None;
            status.nodes[1].up = false;
            status.nodes[1].problems.push(problem);

            assert_eq!(status.level(), expected, "{status:?}");
        }
    }
}
