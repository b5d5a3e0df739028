//! `standin reload`: the daemon on this host reads its file again, and reports the result.

use std::path::Path;
use std::time::Duration;

use serde_json::json;
use standin_core::cluster::{Request, Response, Status};

use super::client::Client;
use super::failure::{CONFIG, Failure, Outcome, well_if};
use super::read_timeout::read_config;
use super::{node_lists, nodes, table};
use crate::cluster::host::Host;
use crate::cluster::last_reload::pending_renumbering;

/// How long to wait for the cluster to commit the file's nodes.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) fn reload(client: &mut Client, as_json: bool) -> Outcome {
    let Some(path) = client.status()?.config_file else {
        return Err(Failure::no_daemon(
            "the daemon on this host does not use a standin.toml, or is too old to reload it",
        ));
    };
    let file = read_config(Path::new(&path))?;
    let address_warnings = super::preflight::address_warnings(&file, &client.status()?);
    if client.is_read_only() {
        return Err(Failure::no_daemon("permission denied: only root may reload"));
    }
    let Response::Reloaded { errors, needs_restart } = client.request(&Request::Reload, "reloading")? else {
        return Err(Failure::refused("the daemon does not report the result of the reload"));
    };
    let leaves = Host::read().is_ok_and(|host| file.role_of(&host).node.is_none());
    let is_committed = |status: &Status| nodes::are_exactly(status, &file.nodes);
    let committed =
        errors.is_empty() && !leaves && is_committed(&client.wait_until(COMMIT_TIMEOUT, is_committed)?);
    let status = client.status()?;
    let quorum_lost = errors.is_empty() && !leaves && status.quorum_lost;
    if as_json {
        let mut object =
            json!({ "wrong": errors, "needs_restart": needs_restart, "nodes_in_force": committed });
        if quorum_lost {
            object["quorum_lost"] = true.into();
        }
        table::print_json(object);
    } else if errors.is_empty() {
        table::say(format_args!("The daemon now uses {path}."));
        address_warnings.iter().for_each(|warning| table::say(format_args!("warning: {warning}")));
        needs_restart.iter().for_each(|change| table::paragraph(&format!("Note: {change}.")));
        if leaves {
            table::say(
                "This host is not in its `nodes`: it hands its addresses over and leaves the cluster.",
            );
        } else if quorum_lost {
            if !committed {
                table::say("Its `nodes` cannot take effect without a quorum.");
            }
            node_lists::advice(&status).iter().for_each(|advice| table::paragraph(advice));
        } else if !committed && pending_renumbering(&status).is_none() {
            table::say("Its `nodes` take effect once all running nodes have reloaded the same list.");
        }
    } else {
        errors.iter().for_each(table::say);
        table::say("The reload failed; the daemon keeps its previous configuration.");
    }
    Ok(if errors.is_empty() { well_if(needs_restart.is_empty()) } else { CONFIG })
}
