//! `standin pause` and `standin resume`: checks and failback stop moving addresses, and begin again.

use serde_json::json;
use standin_cluster::{Attribution, Request, rounded_up};

use super::attribution::Recording;
use super::client::Client;
use super::failure::{Outcome, WELL};
use super::{nodes, table};
use crate::os::instance;
use crate::report::is_paused;

/// Pauses the cluster for so many seconds, or until it is resumed.
pub(crate) fn pause(client: &mut Client, seconds: Option<u32>, by: &Attribution, as_json: bool) -> Outcome {
    let before = client.status()?;
    let recording = Recording::new(by, &before, None);
    client.request(&Request::Pause { seconds, by: recording.by.clone() }, "cannot pause the cluster")?;
    if as_json {
        let mut object = json!({ "paused": true, "was_paused": is_paused(&before), "seconds": seconds });
        recording.add_to(&mut object);
        table::print_json(object);
    } else {
        let until = seconds.map_or_else(
            || format!("until {}", instance::command("resume")),
            |all| format!("for {}", rounded_up(all)),
        );
        table::sentence(format_args!(
            "The cluster is paused {until}: checks and failback move no addresses. A lost host still fails over."
        ));
        recording.warn();
    }
    Ok(WELL)
}

/// Ends a pause.
pub(crate) fn resume(client: &mut Client, as_json: bool) -> Outcome {
    let before = client.status()?;
    client.request(&Request::Resume, "cannot resume")?;
    if as_json {
        table::print_json(json!({ "paused": false, "was_paused": is_paused(&before) }));
    } else if is_paused(&before) {
        table::sentence("The pause is over: checks and failback move addresses again.");
        for node in before.nodes.iter().filter(|node| node.healthy == Some(false)) {
            table::sentence(format_args!(
                "Node {} is {}.",
                node.name(),
                nodes::state(&before, node, instance::operator())
            ));
        }
    } else {
        table::sentence("The cluster was not paused.");
    }
    Ok(WELL)
}
