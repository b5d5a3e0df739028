//! The versions of the nodes' daemons. They affect no verdict.

use std::collections::BTreeMap;

use standin_cluster::Status;

use super::nodes;
use crate::config::words::joined;

fn by_version(status: &Status) -> BTreeMap<&str, Vec<u32>> {
    let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for node in &status.nodes {
        if let Some(version) = node.version.as_deref() {
            all.entry(version).or_default().push(node.number);
        }
    }
    all
}

fn list(status: &Status) -> String {
    let describe = |(version, nodes): (&str, Vec<u32>)| {
        let noun = if nodes.len() == 1 { "node" } else { "nodes" };
        format!("{version} on {noun} {}", joined(nodes.iter().map(|node| nodes::short(status, *node)), ", "))
    };
    joined(by_version(status).into_iter().map(describe), "; ")
}

/// A sentence if the nodes run different versions.
pub(crate) fn difference(status: &Status) -> Option<String> {
    (by_version(status).len() > 1).then(|| format!("The versions differ: {}.", list(status)))
}

/// A sentence if they all run the same.
pub(crate) fn agreement(status: &Status) -> Option<String> {
    (by_version(status).len() == 1).then(|| format!("Version: {}.", list(status)))
}

#[cfg(test)]
mod tests {
    use standin_cluster::NodeStatus;

    use super::*;

    #[test]
    fn a_node_of_unknown_version_is_no_difference() {
        let mut status = Status::default();
        status.nodes.extend((0..3).map(|at| NodeStatus::new(at.into(), [10, 0, 0, at + 1].into())));
        status.nodes[..2].iter_mut().for_each(|node| node.version = Some("0.9.0".into()));
        assert_eq!(
            (agreement(&status).unwrap(), difference(&status)),
            ("Version: 0.9.0 on nodes 0, 1.".into(), None)
        );
        status.nodes[2].version = Some("0.8.0".into());
        let expected = "The versions differ: 0.8.0 on node 2; 0.9.0 on nodes 0, 1.";
        assert_eq!((agreement(&status), difference(&status).unwrap()), (None, expected.into()));
    }
}
