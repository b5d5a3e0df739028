//! The stored node list, numbered as CTDB's protocol needs it.

use standin_leases::Member;
use standin_leases::node_list::NodeList;
pub use standin_leases::node_list_file::{parse, write};

use super::nodes::Nodes;

/// Its nodes by number, as CTDB's protocol has them.
#[must_use]
pub fn numbered(list: &NodeList) -> Nodes {
    let count = list.iter().last().map_or(0, |(last, _)| last.0 + 1);
    Nodes::of((0..count).map(|number| list.get(Member(number)).map(|entry| entry.address)))
}
