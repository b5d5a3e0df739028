//! Layouts of masters and replicas in which a single loss is not followed by a failover.

use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use super::super::notice::VoteProblem;
use super::super::table::{Ix, Node, Table};
use super::super::types::NodeFlags;

/// The risks in the table of a witness that has a slot. A replica that `is_cut` off from its master does not count.
pub(super) fn find(table: &Table, is_cut: impl Fn(&Node) -> bool) -> impl Iterator<Item = VoteProblem> {
    let voters: Vec<&Node> = table.iter().map(|(_, node)| node).filter(|node| node.is_owner()).collect();
    let no_replica = without_replica(table, is_cut).map(|master| VoteProblem::NoReplica { master });
    concentration(&voters).into_iter().chain(no_replica)
}

/// Whether the loss of one master, host or zone leaves no majority of the votes.
fn concentration(voters: &[&Node]) -> Option<VoteProblem> {
    let all = voters.len() as u32;
    if all < 3 {
        return Some(VoteProblem::TooFewMasters);
    }
    if let Some((host, votes)) = indispensable(voters, |node| node.address.ip) {
        return Some(VoteProblem::HostMajority { host, votes, all });
    }
    let (host, votes) = indispensable(voters, |node| node.zone.as_deref())?;
    Some(VoteProblem::ZoneMajority { host, votes, all })
}

/// A host in a place that has at least half of the votes, and the number of those votes.
fn indispensable<'a, P: Ord>(voters: &[&'a Node], place: fn(&'a Node) -> Option<P>) -> Option<(IpAddr, u32)> {
    let mut places: Vec<_> =
        voters.iter().filter_map(|node| Some((place(node)?, node.address.ip?))).collect();
    places.sort_unstable();
    let group = places.chunk_by(|one, next| one.0 == next.0).find(|group| 2 * group.len() >= voters.len())?;
    Some((group[0].1, group.len() as u32))
}

/// A master that no replica could replace if its host were lost. A master with one slot is taken for a witness.
fn without_replica(table: &Table, is_cut: impl Fn(&Node) -> bool) -> Option<SocketAddr> {
    let candidate_for = |(_, node): (Ix, &Node)| {
        let stands = !node.flags.intersects(NodeFlags::FAIL | NodeFlags::NOFAILOVER | NodeFlags::NOADDR)
            && !is_cut(node);
        node.replicates().filter(|master| stands && table.get(*master).address.ip != node.address.ip)
    };
    let mut covered: Vec<Ix> = table.iter().filter_map(candidate_for).collect();
    covered.sort_unstable();
    table
        .iter()
        .filter(|(at, node)| *at != Ix::ME && node.is_owner() && covered.binary_search(at).is_err())
        .filter(|(_, node)| node.slots().len() > 1)
        .find_map(|(_, node)| Some(SocketAddr::new(node.address.ip?, node.address.port)))
}

#[cfg(test)]
mod tests {
    use standin_base::time::Instant;

    use super::*;
    use crate::table::Address;
    use crate::types::NodeId;

    #[test]
    fn half_of_the_votes_in_one_place_are_a_risk() {
        let voter = |(host, zone): (u8, char)| {
            let address = Address { ip: Some([10, 0, 0, host].into()), ..Address::default() };
            let mut node =
                Node::new(NodeId::new(&[b'a'; 40]).unwrap(), NodeFlags::MASTER, address, Instant::START);
            node.zone = (zone != '-').then(|| alloc::format!("{zone}").into());
            node
        };
        for (hosts, zones, expected) in [
            ("19", "--", Some("too-few-masters")),
            ("129", "---", None),
            ("292", "---", Some("host-majority")),
            ("1129", "----", Some("host-majority")),
            ("11229", "aabbc", None),
            ("129", "aa-", Some("zone-majority")),
        ] {
            let voters: Vec<_> = hosts.bytes().zip(zones.chars()).map(voter).collect();
            let found = concentration(&Vec::from_iter(&voters));
            assert_eq!(found.map(|problem| problem.kind()), expected, "{hosts} {zones}");
        }
    }
}
