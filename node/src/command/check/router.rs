//! `standin check --router`: reports whether the first router reaches the addresses that this host holds.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::path::Path;

use serde_json::{Value, json};
use standin_cluster::{Status, summarise};

use super::router_text;
use crate::command::client::Client;
use crate::command::failure::{Failure, Outcome, well_if};
use crate::command::table;
use crate::net::neighbours::router_probe::{self, Doubt, Finding, Verdict};
use crate::os::instance;

/// Tests the addresses that this host holds, or `only` one of them.
pub(super) fn check(only: Option<IpAddr>, socket: Option<&Path>, as_json: bool) -> Outcome {
    let before = Client::open(socket)?.status()?;
    let held = Vec::from_iter(held(&before).into_keys().filter(|one| only.is_none_or(|only| only == *one)));
    if held.is_empty() {
        return Err(Failure::refused(why_nothing_to_test(&before, only)));
    }
    let floating = before.addresses.iter().map(|one| one.address).collect();
    let mut findings = router_probe::run(&held, &floating).map_err(|error| failure(&error))?;
    excuse_moves(&mut findings, &before, &Client::open(socket)?.status()?);
    let right = !findings.iter().any(|one| matches!(one.verdict, Verdict::NoRoute | Verdict::Unanswered));
    if as_json {
        table::print_json(
            json!({ "right": right, "addresses": Vec::from_iter(findings.iter().map(to_json)) }),
        );
    } else {
        router_text::print(&findings);
    }
    Ok(well_if(right))
}

/// The addresses that this host serves, each with the serial number of its last move.
fn held(status: &Status) -> BTreeMap<IpAddr, Option<u64>> {
    let here = status.addresses.iter().filter(|one| one.node == Some(status.this_node));
    here.map(|one| (one.address, one.serial)).collect()
}

fn why_nothing_to_test(status: &Status, only: Option<IpAddr>) -> String {
    let what = match only {
        Some(address) if status.address(address).is_none() => {
            return format!(
                "{address} is not a floating address.\nNext step: {} lists them.",
                instance::command("addresses")
            );
        }
        Some(address) => format!("this host does not hold {address}"),
        None => "this host holds no address".to_owned(),
    };
    let meant = status.addresses.iter().filter(|one| only.is_none_or(|only| only == one.address));
    let Some(holder) = meant.clone().find_map(|one| status.node(one.node?)) else {
        return format!("{what}, and no other does.\nNext step: {} shows why.", instance::command("status"));
    };
    let there = meant.filter(|one| one.node == Some(holder.number)).map(|one| one.address);
    let (name, there) = (holder.name(), summarise(there).unwrap_or_default());
    format!("{what}: node {name} holds {there}.\nNext step: run this command there.")
}

fn failure(error: &io::Error) -> Failure {
    if error.kind() == ErrorKind::PermissionDenied {
        // The status of every command whose user lacks permission.
        return Failure::no_daemon("permission denied: `--router` sends raw packets, so run it with `sudo`");
    }
    Failure::refused(format!("cannot test the router: {error}"))
}

/// An address that has moved meanwhile loses its routes and its answers, which is no fault of the router.
fn excuse_moves(findings: &mut [Finding], before: &Status, after: &Status) {
    let (before, after) = (held(before), held(after));
    for finding in findings.iter_mut().filter(|one| before.get(&one.address) != after.get(&one.address)) {
        finding.verdict = Verdict::CannotTell(Doubt::Moved);
    }
}

fn to_json(finding: &Finding) -> Value {
    let (result, reason) = match finding.verdict {
        Verdict::Answered => ("answered", None),
        Verdict::Unanswered => ("unanswered", None),
        Verdict::NoRoute => ("no_route", None),
        Verdict::TooMany => ("not_tested", Some("too_many")),
        Verdict::LinkLocal => ("not_tested", Some("link_local")),
        Verdict::CannotTell(doubt) => ("cannot_tell", Some(name(doubt))),
    };
    let path = finding.path.as_ref();
    json!({
        "address": finding.address,
        "result": result,
        "reason": reason,
        "destination": finding.destination,
        "interface": path.map(|path| &path.interface),
        "router": path.and_then(|path| path.router),
        "mac": path.and_then(|path| path.mac.as_ref()),
        "own_address": path.and_then(|path| path.own_address),
    })
}

const fn name(doubt: Doubt) -> &'static str {
    match doubt {
        Doubt::SilentRouter => "silent_router",
        Doubt::NoOwnAddress => "no_own_address",
        Doubt::RateLimit => "rate_limit",
        Doubt::NotSent => "not_sent",
        Doubt::Translated => "translated",
        Doubt::OtherInterface => "other_interface",
        Doubt::Moved => "moved",
        Doubt::NullRouted => "null_routed",
    }
}
