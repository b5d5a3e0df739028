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
        match self.node_at(address).and_then(|node| self.names.get(&node)) {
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

    /// Adds names to a log event for the nodes in its fields `at` and `voters`: to the first mention of each in its
    /// message, and for `at` to its facts.
    pub(crate) fn name_subject(&self, facts: &mut Value, message: &mut String) {
        for voter in facts["voters"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            self.name_mention(voter, message);
        }
        if let Some(name) = facts["at"].as_str().and_then(|at| self.name_mention(at, message)) {
            facts["node_name"] = json!(name);
        }
    }

    /// `at` is an address, with or without a port. Returns the name of its node.
    fn name_mention(&self, at: &str, message: &mut String) -> Option<HostName> {
        let address: IpAddr = at.parse().or_else(|_| at.parse().map(|at: SocketAddr| at.ip())).ok()?;
        let name = *self.names.get(&self.node_at(address)?)?;
        let mention = |text: String| {
            let is_whole = |start: &usize| {
                message[..*start].ends_with(' ')
                    && !message[start + text.len()..].starts_with(|next: char| next.is_ascii_alphanumeric())
            };
            let start = message.match_indices(&text).map(|(start, _)| start).find(is_whole)?;
            Some((start..start + text.len(), format!("{name} ({text})")))
        };
        if !message.contains(&format!("{name} ({address})"))
            && let Some((range, named)) = mention(at.to_owned()).or_else(|| mention(address.to_string()))
        {
            message.replace_range(range, &named);
        }
        Some(name)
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
        for (at, before, after) in [
            ("10.0.0.1", "node 10.0.0.1: from 10.0.0.1", "node web1 (10.0.0.1): from 10.0.0.1"),
            ("10.0.0.1", "took 10.0.0.10 from 10.0.0.1", "took 10.0.0.10 from web1 (10.0.0.1)"),
            ("10.1.0.1:4379", "to 10.1.0.1:4379 for 5s", "to web1 (10.1.0.1:4379) for 5s"),
            ("10.0.0.1:4379", "of node 10.0.0.1 arrive", "of node web1 (10.0.0.1) arrive"),
            ("10.0.0.2", "node 10.0.0.2 says 10.0.0.1", "node 10.0.0.2 says 10.0.0.1"),
        ] {
            let (mut facts, mut message) = (json!({ "at": at }), before.to_owned());
            file.name_subject(&mut facts, &mut message);
            assert_eq!(message, after);
            assert_eq!(facts["node_name"].as_str(), (before != after).then_some("web1"));
        }
        let mut message = "the voters are 10.0.0.2, 10.0.0.1".to_owned();
        file.name_subject(&mut json!({ "voters": ["10.0.0.2", "10.0.0.1"] }), &mut message);
        assert_eq!(message, "the voters are 10.0.0.2, web1 (10.0.0.1)");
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
