//! `standin force-quorum`: serves from the surviving nodes after a majority was lost.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;
use standin_cluster::{NodeStatus, Request, Status, Warning};

use super::client::Client;
use super::failure::{Failure, Outcome, well_if};
use super::terminal::confirm;
use super::{nodes, table};
use crate::config::words::joined;
use crate::os::instance;
use crate::report::forced_quorum;

/// How long the survivors may take to elect a leader, and then to acquire the addresses.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);
const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(10);

const REFUSED: &str = "no quorum was forced";

/// The command's options.
#[derive(Debug, clap::Args)]
pub(crate) struct ForceQuorum {
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    /// Do not ask the clients' network whether another host answers for an address. For networks that answer for every
    /// address, such as clouds
    #[arg(long)]
    no_probe: bool,
}

/// `connect` opens a connection to the daemon, which would close one while the operator is thinking.
pub(crate) fn force_quorum(
    connect: impl Fn() -> Outcome<Client>,
    &ForceQuorum { yes, no_probe }: &ForceQuorum,
    as_json: bool,
) -> Outcome {
    let mut client = connect()?;
    let before = client.status()?;
    if before.config_file.is_none() {
        return Err(Failure::refused(format!(
            "{REFUSED}: the daemon on this host does not use a standin.toml"
        )));
    } else if client.is_read_only() {
        return Err(Failure::no_daemon("permission denied: only root may force a quorum, so use `sudo`"));
    }
    let was_forced = before.majority == Some(true) && forced_quorum(&before).is_some();
    if !was_forced {
        if !yes {
            client.request(&Request::ForceQuorum { dry_run: true, no_probe }, REFUSED)?;
            explain(&client.status()?);
            confirm("Force the quorum?", REFUSED)?;
            client = connect()?;
        }
        client.request(&Request::ForceQuorum { dry_run: false, no_probe }, REFUSED)?;
    }
    client.wait_until(ELECTION_TIMEOUT, |now| now.leader.is_some())?;
    let now = client.wait_until(ACQUIRE_TIMEOUT, |now| {
        // An address that no node can serve is not worth waiting for.
        let mut unserved = now.addresses.iter().filter(|one| one.node.is_none());
        now.leader.is_none() || unserved.all(|one| one.eligible.is_empty() && one.last_resort.is_empty())
    })?;
    report(&now, was_forced, as_json);
    Ok(well_if(now.majority == Some(true) && now.unserved().next().is_none()))
}

fn explain(status: &Status) {
    // Hosts with another list run, although they do not count as up.
    let mut surviving: BTreeMap<_, _> =
        status.node_lists.iter().map(|host| (host.address, host.address.to_string())).collect();
    let (up, lost): (Vec<_>, Vec<_>) =
        status.nodes.iter().partition(|node| node.up || surviving.contains_key(&node.address));
    surviving.extend(up.iter().map(|node| (node.address, node.name().to_string())));
    table::indented_aside(&format!(
        "This makes the surviving nodes serve the addresses without a majority.\n\
         \n  surviving: {}\n  lost:      {}\n\n\
         Risk of split brain: if lost hosts run, now or later, form a majority and cannot reach the \
         survivors, they serve the same addresses. Make sure that they are down.\n\
         A lost host that can reach a survivor when it returns rejoins safely by itself.\n\n",
        joined(surviving.values(), ", "),
        if lost.is_empty() {
            "none that this host knows".into()
        } else {
            joined(lost.iter().map(|node| node.name()), ", ")
        },
    ));
}

fn report(status: &Status, was_forced: bool, as_json: bool) {
    let voters = || status.nodes.iter().filter(|node| node.votes);
    let is_stored =
        !status.warnings.iter().any(|warning| matches!(warning, Warning::NodeListNotStored { .. }));
    if as_json {
        return table::print_json(json!({
            "already_forced": was_forced,
            "voters": Vec::from_iter(voters().map(|node| node.number)),
            "unserved": Vec::from_iter(status.unserved()),
            "stored": is_stored,
            "troubles": Vec::from_iter(status.warnings.iter().map(|warning| warning.describe(instance::operator()))),
        }));
    }
    let done = if was_forced { "The quorum was forced already" } else { "The quorum is forced" };
    table::sentence(format_args!("{done}. Voting nodes: {}.", joined(voters().map(NodeStatus::name), ", ")));
    for one in &status.addresses {
        match one.node {
            Some(node) => {
                table::sentence(format_args!(
                    "{} is served by node {}",
                    one.address,
                    nodes::name(status, node)
                ));
            }
            None => table::sentence(format_args!(
                "{} is NOT SERVED: see {}",
                one.address,
                instance::command("status")
            )),
        }
    }
    if let Some(warning) = forced_quorum(status) {
        table::sentence(format_args!("Note: {}.", warning.describe(instance::operator())));
    }
    if !is_stored {
        table::sentence(format_args!(
            "Warning: the node list in {} cannot be written. Free space there: until then lost hosts do not get \
             their votes back, and after a restart this command may be needed again.",
            instance::state_directory().display()
        ));
    }
}
