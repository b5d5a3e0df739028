//! The machine's notices as log lines.

use std::net::IpAddr;

use serde_json::{Value, json};
use standin_cluster::{Cluster, Notice};
use standin_core::machine::{Level, Noticed as _};

use crate::config::ClusterFile;
use crate::os::instance;
use crate::os::log::{About, event, facts_of, is_enabled};

/// Logs notices. Follows the node list, because `nodes-reloaded` reports its changes by node number.
#[derive(Debug, Default)]
pub(crate) struct Log {
    nodes: Vec<(u32, IpAddr)>,
    nodes_before: Vec<(u32, IpAddr)>,
    status_revision: Option<u64>,
}

impl Log {
    /// Call this after each input, before its notices are logged.
    pub(super) fn follow(&mut self, cluster: &Cluster) {
        let Some(list) = cluster.node_list() else { return };
        let nodes = || list.iter().map(|(member, entry)| (member.0, entry.address));
        let revision = cluster.status_revision();
        if self.status_revision.replace(revision) != Some(revision) && !nodes().eq(self.nodes.iter().copied())
        {
            self.nodes_before = std::mem::replace(&mut self.nodes, nodes().collect());
        }
    }

    /// Logs a notice. Each line of a failed reload's errors comes first.
    #[expect(clippy::wildcard_enum_match_arm, reason = "most notices are logged alike")]
    pub(crate) fn notice(&self, notice: &Notice, level: Level, file: &ClusterFile) {
        if !is_enabled(level) {
            return;
        }
        let kind = Notice::KINDS[notice.kind()];
        let (mut check, mut address, mut separator) = (None, None, " ");
        match notice {
            Notice::ReloadFailed { errors, .. } => errors.iter().for_each(|line| tracing::error!("{line}")),
            Notice::CheckUp { check: name } | Notice::CheckDown { check: name, .. } => {
                check = Some(name.as_str());
            }
            Notice::HookFailed { address: of, .. } => address = of.map(|of| of.to_string()),
            Notice::FenceChosen { .. } => separator = ": ",
            _ => {}
        }
        let about = About { check, address: address.as_deref() };
        let mut facts = facts(notice);
        if let Notice::NodesChanged { .. } = notice {
            self.add_node_changes(&mut facts);
        }
        file.name_subject(&mut facts);

        let text = notice.describe_named(instance::operator(), &|address| file.name_at(address));
        event(level, kind, &facts, about, &format!("{kind}{separator}{text}"));
    }

    /// Counts the numbers that have become a gap in the list, were one, or belong to another address now.
    fn add_node_changes(&self, facts: &mut Value) {
        let last = |nodes: &[(u32, IpAddr)]| nodes.iter().map(|(number, _)| *number).max();
        let find =
            |nodes: &[(u32, IpAddr)], number| nodes.iter().find(|one| one.0 == number).map(|one| one.1);
        let (before, now) = (&self.nodes_before[..], &self.nodes[..]);
        let is_gap = |nodes, number| find(nodes, number).is_none() && Some(number) < last(nodes);
        facts["deleted"] = before.iter().filter(|(number, _)| is_gap(now, *number)).count().into();
        facts["undeleted"] = now.iter().filter(|(number, _)| is_gap(before, *number)).count().into();
        let changed = now.iter().filter(|(number, at)| find(before, *number).is_some_and(|was| was != *at));
        facts["changed"] = changed.count().into();
    }
}

/// The `facts` of the JSON log. `cause` and `what` never vary, but the manual of 0.8.0 promises them.
#[expect(clippy::wildcard_enum_match_arm, reason = "most notices are logged with exactly their own fields")]
fn facts(notice: &Notice) -> Value {
    let mut facts = facts_of(notice);
    let Some(fields) = facts.as_object_mut() else { return facts };
    match notice {
        Notice::Moved { .. }
        | Notice::Outage { .. }
        | Notice::HolderUnknown { .. }
        | Notice::HolderKnown { .. } => drop(fields.remove("text")),
        Notice::NodeDown { .. } => drop(fields.insert("cause".into(), json!("Silence"))),
        Notice::Stopping => drop(fields.insert("what".into(), json!("Ordered"))),
        _ => {}
    }
    facts
}

#[cfg(test)]
mod tests {
    use standin_cluster::{Cause, Downtime, MoveEvent, MoveLine};
    use standin_core::time::Duration;

    use super::*;

    #[test]
    fn changes_of_the_node_list_are_counted_by_number() {
        // The last byte of each node's address, or 0 for a gap.
        let list = |hosts: [u8; 4]| {
            (0..)
                .zip(hosts)
                .filter(|(_, host)| *host > 0)
                .map(|(at, host)| (at, [10, 0, 0, host].into()))
                .collect()
        };
        for (before, now, [deleted, undeleted, changed]) in [
            ([1, 2, 3, 0], [1, 2, 3, 4], [0, 0, 0]),
            ([1, 2, 3, 4], [1, 0, 3, 0], [1, 0, 0]),
            ([1, 0, 3, 0], [1, 5, 6, 0], [0, 1, 1]),
        ] {
            let mut facts = json!({});
            Log { nodes: list(now), nodes_before: list(before), ..Log::default() }
                .add_node_changes(&mut facts);
            assert_eq!(facts, json!({ "deleted": deleted, "undeleted": undeleted, "changed": changed }));
        }
    }

    #[test]
    fn json_facts_have_the_documented_fields() {
        let at = IpAddr::from([10, 0, 0, 3]);
        let dead = facts(&Notice::NodeDown { node: 2, at, up: 2, all: 3 });
        assert_eq!(dead, json!({ "node": 2, "at": at, "up": 2, "all": 3, "cause": "Silence" }));
        assert_eq!(facts(&Notice::Stopping), json!({ "what": "Ordered" }));
        let why = Cause::of_stored("moved by hand", None);
        let unserved = Duration::from_millis(3);
        let line = MoveLine {
            addresses: vec![at],
            from: None,
            to: None,
            why: why.clone(),
            event: MoveEvent::Moved,
            unserved,
            downtime: Downtime::Measured,
            has_left: false,
        };
        let moved = Notice::Moved {
            addresses: vec![at],
            from: Some(0),
            to: None,
            from_address: Some(at),
            to_address: None,
            unserved,
            why,
            line: line.into(),
        };
        let released = json!({
            "addresses": [at], "from": 0, "to": null, "unserved": 3000, "why": "moved by hand",
            "from_address": at, "to_address": null,
        });
        assert_eq!(facts(&moved), released);
    }
}
