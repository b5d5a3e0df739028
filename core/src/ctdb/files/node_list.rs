//! The stored node list, numbered as CTDB's protocol needs it.

use super::nodes::Nodes;
use crate::leases::Member;
use crate::leases::node_list::NodeList;
pub use crate::leases::node_list_file::{parse, write};

/// Its nodes by number, as CTDB's protocol has them.
#[must_use]
pub fn numbered(list: &NodeList) -> Nodes {
    let count = list.iter().last().map_or(0, |(last, _)| last.0 + 1);
    Nodes::of((0..count).map(|number| list.get(Member(number)).map(|entry| entry.address)))
}
