//! `standin reload`: the daemon on this host reads its file again, and reports the result.

use std::path::Path;
use std::time::Duration;

use serde_json::json;
use standin_cluster::{CheckStatus, Config, Problem, Request, Response, Status};

use super::client::Client;
use super::failure::{CONFIG, Failure, Outcome, well_if};
use super::preflight::other_holders::{self, Occupied, Owner};
use super::read_timeout::read_config;
use super::{drain, nodes, services, table};
use crate::config::ClusterFile;
use crate::config::host::Host;
use crate::os::instance;
use crate::report::node_lists;
use crate::state_files::last_reload::pending_renumbering;

/// How long to wait for the cluster to commit the file's nodes.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) fn reload(client: &mut Client, force: bool, as_json: bool) -> Outcome {
    let before = client.status()?;
    let Some(path) = &before.config_file else {
        return Err(Failure::no_daemon("the daemon on this host does not use a standin.toml"));
    };
    let file = read_config(Path::new(path))?;
    let mut address_warnings = super::preflight::address_warnings(Path::new(path), &file, &before);
    if client.is_read_only() {
        return Err(Failure::no_daemon("permission denied: only root may reload, so use `sudo`"));
    }
    let objections = if force { Objections::default() } else { find_objections(client, &file, &before)? };
    let Objections { refusals, warnings } = objections;
    address_warnings.extend(warnings);
    let (errors, needs_restart) = if refusals.is_empty() {
        let request = if force { Request::ForceReload } else { Request::Reload };
        let Response::Reloaded { errors, needs_restart } = client.request(&request, "not reloaded")? else {
            return Err(Failure::refused("the daemon does not report the result of the reload"));
        };
        (errors, needs_restart)
    } else {
        (refusals, Vec::new())
    };
    let leaves = Host::read().is_ok_and(|host| file.role_of(&host).node.is_none());
    let is_committed = |status: &Status| nodes::are_exactly(status, &file.nodes);
    let committed =
        errors.is_empty() && !leaves && is_committed(&client.wait_until(COMMIT_TIMEOUT, is_committed)?);
    let status = client.status()?;
    let quorum_lost = errors.is_empty() && !leaves && status.quorum_lost;
    let failing = if errors.is_empty() { newly_failing(&before, &status) } else { Vec::new() };
    let stopping = if errors.is_empty() { stopping_units(&before, &file.to_config()) } else { Vec::new() };
    let still_lost = without_own_address(&status);
    let mut accepted = without_own_address(&before);
    accepted.retain(|name| errors.is_empty() && !still_lost.contains(name));
    if as_json {
        let mut object =
            json!({ "wrong": errors, "needs_restart": needs_restart, "nodes_in_force": committed });
        if quorum_lost {
            object["quorum_lost"] = true.into();
        }
        if !failing.is_empty() {
            object["failing_checks"] =
                failing.iter().map(|check| json!({ "name": check.name, "failure": check.failure.show(instance::operator()) })).collect();
        }
        if !stopping.is_empty() {
            object["units_stopped"] = json!(stopping);
        }
        if !accepted.is_empty() {
            object["accepted_address_losses"] = json!(accepted);
        }
        table::print_json(object);
    } else if errors.is_empty() {
        table::sentence(format_args!("The daemon now uses {path}."));
        address_warnings.iter().for_each(|warning| table::sentence(format_args!("warning: {warning}")));
        needs_restart.iter().for_each(|change| table::paragraph(&format!("Note: {change}.")));
        failing.iter().for_each(|check| table::paragraph(&warning(check)));
        for unit in &stopping {
            table::sentence(format_args!(
                "Unit {unit} stops on this host: no address here has it in `units` any more."
            ));
        }
        for name in &accepted {
            table::paragraph(&format!(
                "Note: {name} had lost the host's own address. That now counts as intended, so this host may serve there again."
            ));
        }
        for name in &still_lost {
            table::paragraph(&format!(
                "Note: {name} still lacks the host's own address. If that is intended, reload once more without changing the file."
            ));
        }
        if leaves {
            table::sentence(
                "This host is not in its `nodes`: it hands its addresses over and leaves the cluster.",
            );
        } else if quorum_lost {
            if !committed {
                table::sentence("Its `nodes` cannot take effect without a quorum.");
            }
            node_lists::advice(&status).iter().for_each(|advice| table::paragraph(advice));
        } else if !committed && pending_renumbering(&status).is_none() {
            table::sentence("Its `nodes` take effect once all running nodes have reloaded the same list.");
        }
    } else {
        errors.iter().for_each(table::sentence_or_quotation);
        table::sentence("The reload failed; the daemon keeps its previous configuration.");
    }
    Ok(if errors.is_empty() { well_if(needs_restart.is_empty()) } else { CONFIG })
}

/// What speaks against serving the file's new addresses.
#[derive(Debug, Default)]
struct Objections {
    refusals: Vec<String>,
    warnings: Vec<String>,
}

/// Asks the network for the file's new addresses. A drained host takes none, and so may prepare a switch-over.
fn find_objections(client: &mut Client, file: &ClusterFile, before: &Status) -> Outcome<Objections> {
    if drain::is_own_node_drained(before) {
        return Ok(Objections::default());
    }

    let occupied = super::preflight::occupied_new_addresses(file, before, true);
    if occupied.is_empty() {
        return Ok(Objections::default());
    }
    // Another node may have been reloaded during the search.
    Ok(judge_owners(&occupied, &client.status()?))
}

/// The machine that answers for an address may be a node that was reloaded first.
fn judge_owners(occupied: &[Occupied], status: &Status) -> Objections {
    let has_silent_node = status
        .nodes
        .iter()
        .any(|node| !node.witness && (!node.up || node.problems.contains(&Problem::NoAnswer)));

    let mut refused = Vec::new();
    let mut warnings = Vec::new();
    for one in occupied {
        match &one.owner {
            Owner::Machine(_) if status.holder(one.address).is_some() => {}
            Owner::Machine(mac) if has_silent_node => warnings.push(format!(
                "another machine ({mac}) already answers for {}: unless that is a node that is out of contact, choose an \
                 unused address",
                one.address
            )),
            Owner::Machine(_) | Owner::Gateway => refused.push(one),
        }
    }
    Objections { refusals: other_holders::refusals(refused), warnings }
}

/// The interfaces of this host that have lost an own address.
fn without_own_address(status: &Status) -> Vec<String> {
    let interfaces = status.node(status.this_node).into_iter().flat_map(|node| &node.interfaces);
    interfaces.filter(|one| one.has_lost_own_address()).map(|one| one.name.clone()).collect()
}

/// The units that run on this host, and that none of its addresses names in `config`.
fn stopping_units(before: &Status, config: &Config) -> Vec<String> {
    let holder = |address| Some(before.node(before.holder(address)?)?.address);
    let all = services::stopping_units(before, config, holder).into_iter();
    all.filter(|(node, _)| *node == before.this_node).map(|(_, unit)| unit).collect()
}

/// The checks that fail on this host, but for checks of addresses that did so before: on a standby that is normal.
fn newly_failing(before: &Status, after: &Status) -> Vec<CheckStatus> {
    let down = |status: &Status| -> Vec<CheckStatus> {
        let checks = status.node(status.this_node).into_iter().flat_map(|node| &node.checks);
        checks.filter(|check| check.up == Some(false) && check.failures > 0).cloned().collect()
    };
    let ineligible = |status: &Status| {
        status.addresses.iter().filter(|one| !one.eligible.contains(&status.this_node)).count()
    };
    let (known, mut failing) = (down(before), down(after));
    if ineligible(after) <= ineligible(before) {
        failing.retain(|check| !check.for_addresses || !known.contains(check));
    }
    failing
}

fn warning(CheckStatus { name, failure, for_addresses, serves_last, .. }: &CheckStatus) -> String {
    let failure = failure.show(instance::operator());
    let effect = match (for_addresses, serves_last) {
        (true, _) => "That affects the addresses that name it",
        (false, true) => "This host serves only what no other can",
        (false, false) => "This host serves no address until it passes",
    };
    format!(
        "warning: check {name} fails on this host: {failure}. {effect}. If the check is wrong, correct it before you \
         reload other hosts."
    )
}

#[cfg(test)]
mod tests {
    use standin_cluster::{AddressStatus, NodeStatus};

    use super::*;

    #[test]
    fn an_answer_is_refused_unless_it_may_be_that_of_a_node() {
        let address = [192, 0, 2, 20].into();
        // The numbers of refusals and warnings.
        let judge = |owner: Owner, status: &Status| {
            let Objections { refusals, warnings } = judge_owners(&[Occupied { address, owner }], status);
            (refusals.len(), warnings.len())
        };
        let machine = || Owner::Machine("02:00:00:00:00:01".into());
        let mut peer = NodeStatus::new(1, [10, 0, 0, 2].into());
        peer.up = true;
        let mut status = Status { nodes: vec![peer], ..Status::default() };
        assert_eq!(judge(machine(), &status), (1, 0));

        status.nodes[0].up = false;
        assert_eq!(judge(machine(), &status), (0, 1));
        assert_eq!(judge(Owner::Gateway, &status), (1, 0));

        status.nodes[0].witness = true;
        assert_eq!(judge(machine(), &status), (1, 0));

        status.addresses.push(AddressStatus::new(address));
        status.addresses[0].node = Some(2);
        assert_eq!(judge(machine(), &status), (0, 0));
    }
}
