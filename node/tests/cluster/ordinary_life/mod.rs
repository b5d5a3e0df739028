//! Ordinary life on real daemons: one cluster of each layout lives through all harmless events that suit it, and then fails over.
//!
//! After each event nothing has moved, no hook has run on the holder, the open connections work, and the status is as before.

mod advertiser;
mod events;
mod faults;
mod flow;
mod layouts;
mod managers;
mod site;
mod upgrades;

use std::time::Duration;

use standin_testbed::{assert_in_time, comes_true, test_has, usable};

use self::events::{EVENTS, Event};
use self::flow::Flow;
use self::layouts::Layout;
use self::site::{HOLDER, STANDBY, Site};
use crate::common::bed::assert_unless_stalled;
use crate::{LIMIT, STANDIN, wait_out_start_up, wait_until_healthy};

/// How long a cluster is watched after an event. Its slowest reaction, to a silent gateway, takes 3.5 s.
const OBSERVATION: Duration = Duration::from_secs(4);
/// How much longer its status may take to be as before.
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

#[test]
fn one_interface() {
    live(&layouts::ONE_INTERFACE);
}

#[test]
fn dual_stack() {
    live(&layouts::DUAL_STACK);
}

#[test]
fn masquerading_gateway() {
    live(&layouts::MASQUERADING_GATEWAY);
}

#[test]
#[ignore = "slow: waits for over a minute"]
fn slow_heartbeat_network() {
    live(&layouts::HEARTBEAT_NETWORK);
}

#[test]
#[ignore = "slow: waits for over a minute"]
fn slow_unnumbered_link() {
    live(&layouts::UNNUMBERED_LINK);
}

#[test]
#[ignore = "slow: waits for over a minute"]
fn slow_policy_routing() {
    live(&layouts::POLICY_ROUTING);
}

#[test]
#[ignore = "slow: waits for over a minute"]
fn slow_route_from_hooks() {
    live(&layouts::ROUTE_FROM_HOOKS);
}

#[test]
#[ignore = "slow: waits for over a minute"]
fn slow_route_from_hooks_with_failback() {
    live(&layouts::ROUTE_FROM_HOOKS_WITH_FAILBACK);
}

#[test]
#[ignore = "slow: waits for over a minute"]
fn slow_distant_witness() {
    live(&layouts::DISTANT_WITNESS);
}

#[test]
#[ignore = "slow: waits for over a minute"]
fn slow_unequal_routes() {
    live(&layouts::UNEQUAL_ROUTES);
}

#[test]
#[ignore = "slow: waits for over a minute"]
fn slow_ignored_by_the_gateway() {
    live(&layouts::IGNORED_BY_THE_GATEWAY);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Harm {
    Move,
    Hook,
    BrokenConnection,
    ChangedStatus,
}

fn live(layout: &'static Layout) {
    if !test_has(usable()) {
        return;
    }
    let mut site = Site::start(layout);
    settle(&mut site);
    for event in EVENTS.iter().filter(|event| (event.suits)(layout)) {
        run_cell(&mut site, event);
    }
    if layout.fails_back {
        site.on(HOLDER, &format!("{STANDIN} drain"));
        site.connect_to(STANDBY);
        site.on(HOLDER, &format!("{STANDIN} undrain"));
        settle(&mut site);
    }
    fail_over(&mut site);
}

/// Waits for a healthy cluster whose preferred node serves, and knows of its connections.
fn settle(site: &mut Site) {
    wait_out_start_up(&site.bed, &Vec::from_iter(site.nodes()));
    site.connect_to(HOLDER);
    site.use_connections_for(Duration::from_secs(2));
}

fn run_cell(site: &mut Site, event: &Event) {
    let layout = site.layout.name;
    let harms = harms_of(site, event);
    let cell = format!("{layout}, {}", event.name);
    assert_unless_stalled(&site.bed, harms.is_empty(), &format!("{cell}: {harms:?}"));
    println!("{cell}: no harm");
}

fn harms_of(site: &mut Site, event: &Event) -> Vec<Harm> {
    let mut status_before = Vec::new();
    let is_ready = comes_true(LIMIT, || {
        status_before = statuses(site);
        let is_sound = |status: &String| {
            status.starts_with("healthy true")
                && status.contains("risks []")
                && !status.contains("protected Some(false)")
        };
        status_before.iter().all(is_sound) && site.hooks(HOLDER).contains("address-up")
    });
    assert_in_time!(is_ready, "before {}: {status_before:#?}, hooks {:?}", event.name, site.hooks(HOLDER));
    let placement_before = placement(site);
    let hooks_before = site.hooks(HOLDER);
    (event.run)(site);
    site.use_connections_for(OBSERVATION);

    let mut harms = Vec::new();
    if !comes_true(STATUS_TIMEOUT, || statuses(site) == status_before) {
        println!("  status before: {status_before:#?}\n  status now: {:#?}", statuses(site));
        harms.push(Harm::ChangedStatus);
    }
    if placement(site) != placement_before {
        harms.push(Harm::Move);
    }
    let new_hooks = site.hooks(HOLDER).split_off(hooks_before.len());
    if !new_hooks.is_empty() {
        println!("  hooks on the holder: {}", new_hooks.replace('\n', " "));
        harms.push(Harm::Hook);
    }
    if site.has_broken_connection() {
        harms.push(Harm::BrokenConnection);
    }
    harms
}

/// What each kernel has, and how often a standby has acquired an address, which may have returned since.
fn placement(site: &Site) -> (Vec<Vec<&'static str>>, usize) {
    let held = site.nodes().map(|node| site.held(node));
    let acquisitions = site.nodes().skip(STANDBY).map(|node| site.hooks(node).matches("address-up").count());
    (held.collect(), acquisitions.sum())
}

/// What each node's status tells a monitor.
fn statuses(site: &Site) -> Vec<String> {
    let summary = |node| {
        let Ok(status) = site.bed.status(node) else { return "no answer".to_owned() };
        let holders: Vec<_> = status.addresses.iter().map(|address| address.node).collect();
        let nodes: Vec<_> = status.nodes.iter().map(|node| (node.up, &node.problem_kinds)).collect();
        format!(
            "healthy {}, protected {:?}, problems {:?}, risks {:?}, holders {holders:?}, nodes {nodes:?}",
            status.well, status.protected, status.trouble_kinds, status.risk_kinds
        )
    };
    site.nodes().map(summary).collect()
}

/// The holder loses power and returns, and then the standby loses power.
fn fail_over(site: &mut Site) {
    let idle = std::mem::take(&mut site.inbound);
    site.bed.power_off(HOLDER).unwrap();
    site.connect_to(STANDBY);
    assert_in_time!(idle.iter().all(Flow::is_reset_while_idle), "an idle client was not reset");

    site.boot(HOLDER);
    wait_until_healthy(&site.bed, &Vec::from_iter(site.nodes()));
    if site.layout.fails_back {
        site.connect_to(HOLDER);
    }
    site.use_connections_for(OBSERVATION);
    let is_broken = site.has_broken_connection();
    assert_unless_stalled(&site.bed, !is_broken, "a connection broke after the failover");

    site.bed.power_off(STANDBY).unwrap();
    // The holder's `return-home-after` still runs, so a third host may come first.
    let survivors: Vec<_> = site.nodes().filter(|node| *node != STANDBY).collect();
    let mut successor = None;
    let has_moved = comes_true(LIMIT, || {
        successor = survivors.iter().copied().find(|node| !site.held(*node).is_empty());
        successor.is_some()
    });
    assert_in_time!(has_moved, "no host has taken over from the standby");
    site.connect_to(successor.unwrap());
    println!("{}: the failover works", site.layout.name);
}
