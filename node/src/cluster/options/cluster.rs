//! Options that stand above all sections.

use super::super::option_values::{name, node, path};
use super::super::{NODES_MAX, Profile};
use super::{Spec, one_of_the_nodes};
use crate::config::toml_value::InvalidValue;
use crate::net::fence::Fence;
use crate::runtime::metrics;

pub(super) const CLUSTER: &[Spec] = &[
    Spec::new("nodes")
        .takes_list("the private address of each node: [\"10.0.0.1\", \"10.0.0.2\", \"10.0.0.3\"]")
        .required("[\"10.0.0.1\", \"10.0.0.2\", \"10.0.0.3\"]")
        .says(&[
            "All nodes, 250 at most. With three or more no address is ever on two hosts. They reach each other at",
            "port 4379, by TCP and UDP.",
        ])
        .read(|value, parsed| {
            let node = node(value)?;
            if parsed.file.nodes.contains(&node) {
                return Err(InvalidValue::says(format!("{node} is named twice")));
            }
            if let Some(first) = parsed.file.nodes.first().filter(|first| first.is_ipv4() != node.is_ipv4()) {
                let what = format!("{node} cannot reach {first}: one is IPv4, the other IPv6");
                return Err(InvalidValue::says(what));
            }
            if parsed.file.nodes.len() == NODES_MAX {
                return Err(InvalidValue::says(format!("{node} is one too many: at most {NODES_MAX} nodes")));
            }
            parsed.file.nodes.push(node);
            Ok(())
        }),
    Spec::new("witnesses")
        .takes_list("addresses out of `nodes`")
        .unset("all nodes serve", "[\"10.0.0.3\"]")
        .says(&[
            "Nodes that vote, serve no address and run no check: a small third machine beside two that serve.",
        ])
        .read(|value, parsed| one_of_the_nodes(value, parsed).map(|node| parsed.file.witnesses.push(node))),
    Spec::new("key-file")
        .takes("the path of a file that `standin key` has made")
        .unset(
            "no key: who can send from a node's address can command the nodes",
            "\"/etc/standin/key\""
        )
        .says(&[
            "The secret that nodes know each other by, the same file on all of them. What they say is encrypted then, and",
            "nothing else is heard.",
        ])
        .read(|value, parsed| path(value).map(|path| parsed.file.key_file = Some(path))),
    Spec::new("accept-without-key")
        .takes("true or false")
        .default("false")
        .says(&[
            "Whether nodes without a key are heard, too: only while the nodes of a running cluster get one.",
        ])
        .read(|value, parsed| value.yes_no().map(|yes| parsed.file.accept_without_key = yes)),
    Spec::new("status-group")
        .takes("a group of this host")
        .unset("only root", "\"adm\"")
        .says(&["Whose members may run `standin status` and all else that changes nothing."])
        .read(|value, parsed| name(value).map(|name| parsed.file.status_group = Some(name))),
    Spec::new("timing")
        .takes("\"normal\" or \"fast\"")
        .default("\"normal\"")
        .says(&[
            "How soon others serve the addresses of a node that is lost:",
            "  normal  within a second; hosts may stand still for 150 ms now and then",
            "  fast    in half that time, on one local network, if no host ever stands still for 50 ms",
        ])
        .read(|value, parsed| {
            let profiles = [("normal", Profile::Normal), ("fast", Profile::Fast)];
            value.one_of(&profiles).map(|profile| parsed.file.timing = profile)
        }),
    Spec::new("fence")
        .takes("\"packets\", \"guard\" or \"kernel\"")
        .unset("packets where the kernel can, else guard", "\"packets\"")
        .says(&[
            "What keeps addresses off the network when a node may not have them any more:",
            "  packets  the kernel drops their packets, even if all processes hang",
            "  guard    a process beside the daemon takes them off; if that hangs too, they can be on two nodes",
            "  kernel   the kernel takes them off as well; those of a lost node are out for 2.5 s longer",
        ])
        .read(|value, parsed| {
            let fences = [Fence::Packets, Fence::Guard, Fence::Kernel].map(|fence| (fence.name(), fence));
            value.one_of(&fences).map(|fence| parsed.file.set_fence(fence))
        }),
    Spec::new("metrics")
        .takes(metrics::TAKES)
        .unset("no metrics", "\"0.0.0.0:4380\"")
        .says(&[
            "Where Prometheus finds the metrics of each node, at /metrics. Any host that reaches it can read them.",
        ])
        .read(|value, parsed| metrics::read_address(value).map(|address| parsed.file.metrics = Some(address))),
];
