//! What a node tells of itself beyond CTDB's own controls: the answer to
//! [`NODE_REPORT`](super::super::types::Opcode::NODE_REPORT), which only this daemon gives.

use alloc::vec::Vec;

use standin_base::bytes::layout::{By, Form, layouts};

use super::super::types::Pnn;
use super::list::List;
use super::public_ips::PublicIpList;
use super::text::{Counted, Text};

/// A node as it sees itself. Later versions may append to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeReport {
    /// The leader, which says which node serves which address.
    pub leader: Option<Pnn>,
    /// Whether a majority lets this node have addresses; none by CTDB's rules, which ask for no majority.
    pub majority: Option<bool>,
    /// After so many seconds a drained node takes addresses again; none if it waits for an operator.
    pub drained_for: Option<u32>,
    /// The script that the last health check failed at.
    pub failed_check: Option<Text>,
    /// The interfaces for public addresses that have no link.
    pub links_down: Vec<Text>,
    /// What that script printed: its first line, shortened.
    pub check_output: Option<Text>,
    /// Where operators have moved addresses, which stay there while that node can serve them. The leader's list
    /// counts.
    pub moved: PublicIpList,
    /// Nodes whose nodes file differs from this one's: they do not work together.
    pub other_nodes: Vec<Pnn>,
    /// Nodes that are connected, and whose heartbeats do not arrive by UDP.
    pub unheard: Vec<Pnn>,
}

layouts! {
    NodeReport {
        leader: LEADER, majority: MAJORITY, drained_for: NUMBER, failed_check: Counted("failed check"),
        links_down: LINKS, check_output: Counted("output of a check"), moved, other_nodes: List(4), unheard: LAST
    }
}

/// A number, or `u32::MAX` for none.
const NUMBER: By<Option<u32>> = By(
    |out, number| out.u32_le(number.unwrap_or(u32::MAX)),
    |from| Ok(Some(from.u32_le()?).filter(|number| *number != u32::MAX)),
);

const LEADER: By<Option<Pnn>> =
    By(|out, leader| NUMBER.put(out, &leader.map(|pnn| pnn.0)), |from| Ok(NUMBER.take(from)?.map(Pnn)));

const MAJORITY: By<Option<bool>> =
    By(|out, yes| NUMBER.put(out, &yes.map(u32::from)), |from| Ok(NUMBER.take(from)?.map(|yes| yes != 0)));

const LINKS: By<Vec<Text>> = By(
    |out, links| {
        out.count_le(links.len());
        links.iter().for_each(|link| Counted("interface").put(out, link));
    },
    |from| {
        let count = from.u32_le()?;
        (0..from.room_for(count, 4)?).map(|_| Form::<Text>::take(&Counted("interface"), from)).collect()
    },
);

/// The last list of nodes. What later releases append to it is ignored.
const LAST: By<Vec<Pnn>> = By(
    |out, nodes| List(4).put(out, nodes),
    |from| {
        let nodes = List(4).take(from)?;
        from.rest();
        Ok(nodes)
    },
);

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use standin_base::bytes::Wire as _;
    use standin_test_codecs::{any_bytes, few, round_trip, survives};

    use super::super::{PublicIp, WireAddr};
    use super::*;

    #[test]
    fn a_report_round_trips_and_may_grow() {
        let address = WireAddr::public("192.0.2.10".parse().unwrap());
        let report = NodeReport {
            leader: Some(Pnn(2)),
            majority: Some(false),
            drained_for: Some(600),
            failed_check: Some(Text::from("50.standin")),
            links_down: [Text::from("eth0")].into(),
            check_output: Some(Text::from("disk full")),
            moved: PublicIpList { ips: [PublicIp { pnn: Pnn(1), address }].into() },
            other_nodes: [Pnn(3)].into(),
            unheard: [Pnn(2)].into(),
        };
        round_trip(&report).unwrap();
        let grown = [report.to_bytes(), [1, 2, 3].into()].concat();
        assert_eq!(NodeReport::from_bytes(&grown), Ok(report));
        let bare = NodeReport {
            leader: None,
            majority: None,
            drained_for: None,
            failed_check: None,
            links_down: Vec::new(),
            check_output: None,
            moved: PublicIpList { ips: Vec::new() },
            other_nodes: Vec::new(),
            unheard: Vec::new(),
        };
        round_trip(&bare).unwrap();
    }

    proptest! {
        #![proptest_config(few())]

        #[test]
        fn any_bytes_are_a_report_or_an_error(bytes in any_bytes()) {
            survives::<NodeReport>(&bytes)?;
        }
    }
}
