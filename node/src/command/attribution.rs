//! Who runs a command, and why: what `drain`, `pause`, `move` and `drill` ask the daemon to record.

use std::env;

use clap::Args;
use nix::unistd::getuid;
use serde_json::Value;
use standin_cluster::{Attribution, NodeStatus, Status, UnfitText};

use super::table;
use crate::os::ownership::user_name;

/// The flag `--reason`.
#[derive(Args, Debug)]
pub(super) struct Reason {
    /// Why you do this, in one line of at most 200 characters. `standin status` shows it with your user name
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    reason: Option<String>,
}

impl Reason {
    /// The user of this command, with this reason.
    pub(super) fn attribution(&self) -> Attribution {
        Attribution::new(&user(), self.reason.as_deref().unwrap_or_default())
    }
}

/// What becomes of an attribution in a cluster that may have older daemons.
pub(super) struct Recording {
    /// What the request may carry. Release 0.8.0 would refuse a request that has any.
    pub(super) by: Option<Attribution>,
    /// Why the user's reason is lost, if there is one and it is.
    loss: Option<String>,
}

impl Recording {
    /// `keeper`: the node that is drained, or gets the address.
    pub(super) fn new(by: &Attribution, status: &Status, keeper: Option<&NodeStatus>) -> Self {
        let obstacle = if status.config_file.is_none() {
            Some("CTDB mode keeps none".to_owned())
        } else if !status.accepts_by {
            Some("the daemon on this host runs release 0.8.0".to_owned())
        } else {
            let old = keeper.filter(|node| node.ignores_by);
            old.map(|node| format!("node {} runs release 0.8.0", node.name()))
        };

        let loss = if by.has_reason() { obstacle } else { None };
        Self { by: status.accepts_by.then(|| by.clone()), loss }
    }

    /// Says so if the reason is lost.
    pub(super) fn warn(&self) {
        if let Some(why) = &self.loss {
            table::item(format_args!("Warning: the reason was not recorded, because {why}."));
        }
    }

    /// The same in a command's JSON object.
    pub(super) fn add_to(&self, object: &mut Value) {
        if let Some(why) = &self.loss {
            object["reason_not_recorded"] = why.as_str().into();
        }
    }
}

/// The user who has called sudo, or else the account that runs this command.
pub(super) fn user() -> String {
    match env::var_os("SUDO_USER") {
        Some(user) if !user.is_empty() => user.to_string_lossy().into_owned(),
        _ => user_name(getuid().as_raw()),
    }
}

fn reason(text: &str) -> Result<String, UnfitText> {
    let text = text.trim();
    Attribution::check_reason(text)?;
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(accepts_by: bool) -> Status {
        Status { config_file: Some("standin.toml".into()), accepts_by, ..Status::default() }
    }

    #[test]
    fn an_old_daemon_is_sent_nothing_and_only_a_lost_reason_is_reported() {
        let with_reason = Recording::new(&Attribution::new("admin", "new kernel"), &status(false), None);
        let without = Recording::new(&Attribution::new("admin", ""), &status(false), None);

        assert_eq!(with_reason.by, None);
        assert!(with_reason.loss.is_some());
        assert_eq!(without.loss, None);
    }

    #[test]
    fn a_reason_for_an_old_node_is_reported_as_lost() {
        let by = Attribution::new("admin", "new kernel");
        for ignores_by in [false, true] {
            let node = NodeStatus { ignores_by, ..NodeStatus::new(1, [10, 0, 0, 2].into()) };

            assert_eq!(Recording::new(&by, &status(true), Some(&node)).loss.is_some(), ignores_by);
        }
    }
}
