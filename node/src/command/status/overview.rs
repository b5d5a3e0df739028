//! `standin status` for a person: the verdict, each problem with its next step, then the tables.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_cluster::Status;

use super::last_moves::{self, ShownMove};
use crate::command::{status, table};
use crate::os::instance;
use crate::report::findings::Line;
use crate::report::{OnDisk, beacons, findings, notes, routers, versions};

/// More addresses than this would push the verdict off the screen.
const ADDRESSES_SHOWN: usize = 12;
/// An older move is left to `--verbose` and `standin why`.
const RECENT_SECONDS: u32 = 3_600;

pub(super) fn print(
    now: &Status,
    mut moves: BTreeMap<IpAddr, ShownMove>,
    on_disk: &OnDisk,
    is_verbose: bool,
) {
    status::print_verdict(now);
    let findings = findings::lines(now, on_disk, instance::operator());
    if !findings.is_empty() {
        table::say("");
    }
    for Line { label, tone, text, is_nested } in findings {
        let indent = if is_nested { "  " } else { "" };
        table::labelled(&format!("{indent}{label}"), tone.into(), text);
    }
    table::say("");
    status::print_nodes(now);
    table::say("");
    if is_verbose {
        return print_details(now, &moves);
    }
    let mut short = now.clone();
    if now.addresses.len() > ADDRESSES_SHOWN {
        short.addresses.sort_by_key(standin_cluster::AddressStatus::is_available);
        short.addresses.truncate(ADDRESSES_SHOWN);
        short.addresses.sort_by_key(|one| one.address);
    }
    status::print_addresses(&short, table::print_wrapped);
    if let more @ 1.. = now.addresses.len() - short.addresses.len() {
        table::item(format_args!("and {more} more: see {}", instance::command("addresses")));
    }
    moves.retain(|address, _| {
        let last = short.address(*address).and_then(|one| one.last_move.as_ref());
        last.is_some_and(|last| last.seconds_ago < RECENT_SECONDS)
    });
    if !moves.is_empty() || !now.node_lists.is_empty() {
        table::say("");
    }
    status::print_node_lists(now);
    last_moves::print(now, &moves);
}

/// All addresses, and what is true of a healthy cluster too.
fn print_details(now: &Status, moves: &BTreeMap<IpAddr, ShownMove>) {
    status::print_addresses(now, table::print_wrapped);
    table::say("");
    if last_moves::print(now, moves) {
        table::say("");
    }
    status::print_address_checks(now);
    status::print_node_lists(now);
    table::item(status::NODE_NUMBERS);
    table::item(notes::majority(now));
    beacons::lines(now, instance::operator()).iter().for_each(table::item);
    routers::lines(now).iter().for_each(table::item);
    notes::fences(now, instance::operator()).iter().for_each(table::item);
    versions::agreement(now).iter().for_each(table::item);
}
