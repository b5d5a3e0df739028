//! The machine's notices as log lines.

use serde_json::{Value, json};
use standin_core::cluster::Notice;
use standin_core::machine::{Level, Noticed as _};

use super::ClusterFile;
use crate::os::log::{About, event, facts_of};

/// Logs a notice. Each line of a failed reload's errors comes first.
#[expect(clippy::wildcard_enum_match_arm, reason = "most notices are logged alike")]
pub(super) fn notice(notice: &Notice, level: Level, file: &ClusterFile) {
    let kind = Notice::KINDS[notice.kind()];
    let (mut check, mut address, mut separator) = (None, None, " ");
    match notice {
        Notice::ReloadFailed { errors } => errors.iter().for_each(|line| tracing::error!("{line}")),
        Notice::CheckUp { check: name } | Notice::CheckDown { check: name, .. } => {
            check = Some(name.as_str());
        }
        Notice::HookFailed { address: of, .. } => address = of.map(|of| of.to_string()),
        Notice::FenceChosen { .. } => separator = ": ",
        _ => {}
    }
    let about = About { check, address: address.as_deref() };
    let (mut facts, mut message) = (facts(notice), format!("{kind}{separator}{notice}"));
    file.name_subject(&mut facts, &mut message);
    event(level, kind, &facts, about, &message);
}

/// The `facts` of the JSON log, including the names that earlier releases used.
#[expect(clippy::wildcard_enum_match_arm, reason = "most notices have kept their fields")]
fn facts(notice: &Notice) -> Value {
    let mut facts = facts_of(notice);
    let Some(fields) = facts.as_object_mut() else { return facts };
    if let Some(node) = fields.get("node").cloned() {
        fields.insert("pnn".into(), node);
    }
    match notice {
        Notice::Moved { .. }
        | Notice::Outage { .. }
        | Notice::HolderUnknown { .. }
        | Notice::HolderKnown { .. } => drop(fields.remove("text")),
        Notice::NodeDown { .. } => drop(fields.insert("cause".into(), json!("Silence"))),
        // With leases a node never knows the next holder when it releases an address.
        Notice::Released { .. } => drop(fields.insert("holder".into(), Value::Null)),
        // Only CTDB's scripts had other statuses; -1 is the kernel's refusal.
        Notice::AcquireFailed { .. } => drop(fields.insert("status".into(), json!(-1))),
        Notice::AddressMissing { .. } => drop(fields.insert("fault".into(), json!("Missing"))),
        Notice::Stopping => drop(fields.insert("what".into(), json!("Ordered"))),
        _ => {}
    }
    facts
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use standin_core::time::Duration;

    use super::*;

    #[test]
    fn json_facts_keep_the_released_field_names() {
        let at = IpAddr::from([10, 0, 0, 3]);
        let dead = facts(&Notice::NodeDown { node: 2, at, up: 2, all: 3 });
        assert_eq!((&dead["pnn"], &dead["node"], &dead["cause"]), (&json!(2), &json!(2), &json!("Silence")));
        assert_eq!(facts(&Notice::Stopping), json!({ "what": "Ordered" }));
        let (why, text, unserved) = ("moved by hand".into(), "text".into(), Duration::from_millis(3));
        let moved = Notice::Moved {
            addresses: vec![at],
            from: Some(0),
            to: None,
            from_address: Some(at),
            to_address: None,
            unserved,
            why,
            text,
        };
        let released = json!({
            "addresses": [at], "from": 0, "to": null, "unserved": 3000, "why": "moved by hand",
            "from_address": at, "to_address": null,
        });
        assert_eq!(facts(&moved), released);
    }
}
