//! The names of nodes in messages, log events and the environment of hooks. Nothing is decided by a name.

use std::net::{IpAddr, SocketAddr};

use serde_json::{Value, json};
use standin_cluster::HostName;

use super::ClusterFile;

impl ClusterFile {
    /// The node with this name.
    pub(super) fn node_named(&self, text: &str) -> Option<IpAddr> {
        self.names.iter().find(|(_, name)| name.matches(text)).map(|(node, _)| *node)
    }

    /// `web1 (10.0.0.1)` for any address of a node with a name, and otherwise the address alone.
    pub(crate) fn describe_node(&self, address: IpAddr) -> String {
        match self.name_at(address) {
            Some(name) => format!("{name} ({address})"),
            None => address.to_string(),
        }
    }

    /// Adds the variables that identify this node, and the name of a lost node, to a command's environment.
    pub(crate) fn add_node_variables(&self, own: IpAddr, environment: &mut Vec<(String, String)>) {
        let name = |node: IpAddr| self.names.get(&node).map_or_else(|| node.to_string(), ToString::to_string);
        let lost = environment.iter().find(|(variable, _)| variable == "STANDIN_LOST_NODE");
        if let Some(lost) = lost.and_then(|(_, node)| node.parse().ok()) {
            environment.push(("STANDIN_LOST_NODE_NAME".into(), name(lost)));
        }
        // A claim has this one already.
        environment.retain(|(variable, _)| variable != "STANDIN_NODE");
        environment.push(("STANDIN_NODE".into(), own.to_string()));
        environment.push(("STANDIN_NODE_NAME".into(), name(own)));
    }

    /// The name of the node that has this address on any path.
    pub(crate) fn name_at(&self, address: IpAddr) -> Option<HostName> {
        self.names.get(&self.node_at(address)?).copied()
    }

    /// Adds the name of the node in the field `at`, an address with or without a port, to the facts of a log event.
    pub(crate) fn name_subject(&self, facts: &mut Value) {
        let Some(at) = facts["at"].as_str() else { return };
        let address = at.parse().or_else(|_| at.parse().map(|at: SocketAddr| at.ip()));
        if let Some(name) = address.ok().and_then(|address| self.name_at(address)) {
            facts["node_name"] = json!(name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::parse;
    use super::*;

    const NODES: &str = "nodes = [{ name = 'web1', address = ['10.0.0.1', '10.1.0.1'] }, '10.0.0.2']";

    #[test]
    fn a_log_event_gets_the_name_of_the_node_that_it_is_about() {
        let file = parse(NODES).unwrap();
        for (at, name) in [("10.0.0.1", Some("web1")), ("10.1.0.1:4379", Some("web1")), ("10.0.0.2", None)] {
            let mut facts = json!({ "at": at });
            file.name_subject(&mut facts);
            assert_eq!(facts["node_name"].as_str(), name);
        }
    }

    #[test]
    fn a_hook_gets_the_address_of_a_node_without_a_name() {
        let mut environment = vec![("STANDIN_LOST_NODE".to_owned(), "10.0.0.1".to_owned())];
        parse(NODES).unwrap().add_node_variables([10, 0, 0, 2].into(), &mut environment);
        let lines: Vec<_> = environment[1..].iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(
            lines,
            ["STANDIN_LOST_NODE_NAME=web1", "STANDIN_NODE=10.0.0.2", "STANDIN_NODE_NAME=10.0.0.2"]
        );
    }
}
