//! `standin unpin`: ends the pins that `standin move` has left, and says whether a failback follows.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;

use serde_json::{Value, json};
use standin_cluster::{PlannedWait, Status, Warning, plan, planned_waits, rounded_up, summarise};

use super::client::Client;
use super::failure::{Failure, Outcome, WELL};
use super::{nodes, pins, table};
use crate::config;
use crate::os::instance;
use crate::report::is_paused;

/// The command's arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Unpin {
    /// The address, with or without its prefix length. Its group is unpinned with it [default: all]
    #[arg(value_parser = super::main::address)]
    address: Option<IpAddr>,
    /// Keep the pins of these addresses
    #[arg(long, value_name = "ADDRESS,…", value_delimiter = ',', value_parser = super::main::address, conflicts_with = "address")]
    except: Vec<IpAddr>,
}

/// Where an address goes without its pin, and what that move waits for.
type Failbacks = BTreeMap<IpAddr, (u32, Option<PlannedWait>)>;

pub(crate) fn unpin(client: &mut Client, arguments: &Unpin, as_json: bool) -> Outcome {
    let before = client.status()?;
    let mut meant = match arguments.address {
        Some(address) => pins::with_groups(&before, &[address])?,
        None => before.addresses.iter().map(|one| one.address).collect(),
    };
    let kept = pins::with_groups(&before, &arguments.except)?;
    meant.retain(|address| kept.binary_search(address).is_err());
    let pinned: Vec<_> = meant.iter().copied().filter(|address| pins::is_pinned(&before, *address)).collect();
    let holders: Vec<_> = pinned.iter().filter_map(|address| before.holder(*address)).collect();
    let refused = |what| Failure::refused(format!("nothing was unpinned: {what}"));
    pins::require_support(&before).map_err(|failure| refused(failure.what))?;
    if !before.knows_holders() {
        return Err(refused(format!(
            "this node cannot know who serves the addresses; see {}",
            instance::command("status")
        )));
    }
    // The target of a move that is under way has a pin too, which the status does not show yet.
    let is_moving =
        meant.iter().any(|address| before.address(*address).is_some_and(|one| !one.is_available()));
    for node in before.nodes.iter().filter(|node| node.answers() && !node.witness) {
        if holders.contains(&node.number) {
            pins::unpin(client, node, &meant)?;
        } else if is_moving {
            let _ = pins::unpin(client, node, &meant);
        }
    }
    let remaining = |now: &Status| summarise(pinned.iter().copied().filter(|one| pins::is_pinned(now, *one)));
    let after = client.wait_until(pins::SHOWN_WITHIN, |now| remaining(now).is_none())?;
    if let Some(remaining) = remaining(&after) {
        return Err(Failure::refused(format!("the status still shows a pin of {remaining}")));
    }
    let failbacks = planned(&before, &pinned).ok_or_else(|| reported(&before, &after, &pinned));
    if as_json {
        print_json(&before, &pinned, &failbacks.unwrap_or_else(|known| known));
    } else if pinned.is_empty() {
        table::sentence(match arguments.address {
            Some(address) => format!("{address} was not pinned."),
            None if kept.is_empty() => "No address was pinned.".into(),
            None => "No other address was pinned.".into(),
        });
    } else {
        let is_exact = failbacks.is_ok();
        print(&before, &pinned, &failbacks.unwrap_or_else(|known| known), is_exact);
    }
    Ok(WELL)
}

/// The moves that the leader's placement makes without these pins; none if the active configuration cannot be read.
fn planned(before: &Status, unpinned: &[IpAddr]) -> Option<Failbacks> {
    if before
        .warnings
        .iter()
        .any(|one| matches!(one, Warning::NotReloaded { .. } | Warning::ConfigDiffers { .. }))
    {
        return None;
    }
    let config = config::read(Path::new(before.config_file.as_ref()?)).ok()?.to_config();
    let mut status = before.clone();
    status
        .addresses
        .iter_mut()
        .for_each(|one| one.moved_by_hand &= unpinned.binary_search(&one.address).is_err());
    let holders = plan(&config, &status);
    let waits = planned_waits(&config, &status, &holders);
    let failback = |(address, holder): (&IpAddr, &Option<IpAddr>)| {
        let target = status.nodes.iter().find(|node| Some(node.address) == *holder)?.number;
        (status.holder(*address)? != target).then(|| (*address, (target, waits.get(address).copied())))
    };
    Some(holders.iter().filter_map(failback).collect())
}

/// The failbacks that the daemon has made or announced. It does not announce moves that only even out the numbers.
fn reported(before: &Status, after: &Status, unpinned: &[IpAddr]) -> Failbacks {
    let failback = |address: &IpAddr| {
        let one = after.address(*address)?;
        let target = one.fails_back_to.or(one.node).filter(|node| Some(*node) != before.holder(*address))?;
        let delay = after.held_back.iter().find(|it| it.delays(*address, target));
        let wait = match is_paused(after) {
            true => Some(PlannedWait::Resume),
            false => delay.map(|it| PlannedWait::ReturnHomeAfter(Some(it.seconds_left))),
        };
        Some((*address, (target, wait)))
    };
    unpinned.iter().filter_map(failback).collect()
}

fn print(before: &Status, unpinned: &[IpAddr], failbacks: &Failbacks, is_exact: bool) {
    table::sentence(format_args!("Unpinned {}.", summarise(unpinned.iter().copied()).unwrap_or_default()));
    let mut alike: BTreeMap<_, Vec<IpAddr>> = BTreeMap::new();
    failbacks.iter().for_each(|(address, failback)| alike.entry(*failback).or_default().push(*address));
    for ((target, wait), addresses) in alike {
        let when = match wait {
            Some(PlannedWait::Resume) => format!(" after {}", instance::command("resume")),
            Some(PlannedWait::ReturnHomeAfter(Some(seconds))) => {
                format!(" in {} (`return-home-after`)", rounded_up(seconds))
            }
            Some(PlannedWait::SharedFailure(seconds)) => format!(" within {}", rounded_up(seconds)),
            Some(PlannedWait::ReturnHomeAfter(None)) | None => String::new(),
        };
        let (addresses, node) =
            (summarise(addresses.into_iter()).unwrap_or_default(), nodes::name(before, target));
        table::sentence(format_args!("A failback of {addresses} to node {node} follows{when}."));
    }
    if !is_exact {
        table::sentence(
            "With `return-home`, other moves may follow: the configuration file could not be used to tell.",
        );
    } else if failbacks.is_empty() {
        table::sentence("No failback follows: all addresses stay where they are.");
    }
}

fn print_json(before: &Status, unpinned: &[IpAddr], failbacks: &Failbacks) {
    let failback = |(address, (target, wait)): (&IpAddr, &(u32, Option<PlannedWait>))| {
        let mut object = json!({ "address": address, "from": before.holder(*address), "to": target });
        if let Some(wait) = wait.filter(|wait| *wait != PlannedWait::ReturnHomeAfter(None)) {
            super::plan::add_wait(&mut object, wait);
        }
        nodes::with_names(before, &["from", "to"], object)
    };
    table::print_json(
        json!({ "unpinned": unpinned, "failbacks": Value::from_iter(failbacks.iter().map(failback)) }),
    );
}
