//! A cluster that strains the page: 200 addresses in 80 groups, IPv6, and names of the greatest length.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use serde_json::Value;
use standin_testbed::{Network, Testbed, assert_in_time};

use super::{OPTIONS, PAGE, get_json, on_client, port_of};
use crate::browser::Browser;
use crate::common::bed::{status, wait};
use crate::{ALL, LIMIT, LONG_LEASES, NODES, hosts, shell, standin, write};

pub(super) const GROUPS: usize = 80;
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(300);

/// Starts the first three of so many nodes, and waits until they serve every address.
pub(super) fn start(name: &str, nodes: usize) -> Option<Testbed> {
    let bed = hosts(name, NODES)?;
    write(&bed, &configuration(nodes));
    bed.start_all().unwrap();
    if nodes > NODES {
        force_quorum(&bed);
    }
    on_client(&bed.space("client"), wait_until_served);
    Some(bed)
}

fn force_quorum(bed: &Testbed) {
    let all_are_up = || {
        let status = status(bed, 0);
        ALL.iter().all(|node| status["nodes"][node]["up"] == true)
    };
    wait(LIMIT, all_are_up, || status(bed, 0).to_string());

    let arguments = "force-quorum --yes --no-probe";
    wait(LIMIT, || bed.run_standin(0, arguments).unwrap().ok(), || standin(bed, 0, arguments));

    // The other two connect anew when they adopt the forced node list.
    wait(LIMIT, all_are_up, || status(bed, 0).to_string());
}

fn configuration(nodes: usize) -> String {
    let nodes =
        (0..nodes).map(|node| format!("'{}' = '{}'", node_name(node), Network::Private.address(node)));
    let nodes = Vec::from_iter(nodes).join(", ");
    let check = check_name();
    let mut file = format!("nodes = {{ {nodes} }}\n{LONG_LEASES}{OPTIONS}");

    for group in 0..GROUPS {
        for address in addresses_of(group) {
            let prefix_length = if address.is_ipv4() { 16 } else { 64 };
            file += &format!(
                "[[address]]\naddress = '{address}/{prefix_length}'\ninterface = 'eth1'\nwatch-router = false\n\
                group = '{}'\nchecks = ['{check}']\n",
                group_name(group)
            );
        }
    }
    file += "[placement]\nreturn-home = false\n";
    file + &format!(
        "[[check]]\nname = '{check}'\ncommand = 'test ! -e /run/sick'\nevery = '{CHECK_INTERVAL:?}'\n"
    )
}

/// Of every eight groups, the second has two short IPv6 addresses, and the fifth six long ones. The others are in
/// `10.78.GROUP+1.0/24`.
pub(super) fn addresses_of(group: usize) -> Vec<IpAddr> {
    let size = [6, 2, 1, 1][group % 4];
    let address = |member: u8| match group % 8 {
        1 => format!("fd78::{group}:{member}").parse().unwrap(),
        4 => format!("fd78:1234:5678:9abc:def0:1234:{}:100{member}", 1_000 + group).parse().unwrap(),
        _ => Ipv4Addr::new(10, 78, u8::try_from(group + 1).unwrap(), member).into(),
    };
    (1..=size).map(address).collect()
}

pub(super) fn node_name(node: usize) -> String {
    longest(&format!("lb{node:02}.fra1.example.net-"))
}

pub(super) fn group_name(group: usize) -> String {
    longest(&format!("shop{group}-"))
}

/// Every address requires this check.
pub(super) fn check_name() -> String {
    longest("database-")
}

/// A name of 63 characters, most of which offer no place for a line break.
fn longest(beginning: &str) -> String {
    format!("{beginning:x<63}")
}

pub(super) fn fail_check(bed: &Testbed, node: usize) {
    shell(bed, node, "touch /run/sick");
}

pub(super) fn repair_check(bed: &Testbed, node: usize) {
    shell(bed, node, "rm /run/sick");
}

/// The addresses of the first node's `/status.json`.
fn addresses() -> Vec<Value> {
    get_json(0, "/status.json")["addresses"].as_array().cloned().unwrap_or_default()
}

pub(super) fn holder_of(address: IpAddr) -> Option<usize> {
    let known = addresses().into_iter().find(|known| known["address"] == address.to_string())?;
    serde_json::from_value(known["node"].clone()).unwrap()
}

pub(super) fn count_held_by(node: usize) -> usize {
    addresses().iter().filter(|known| known["node"] == node).count()
}

/// Waits until every address has a holder, and the first node's history says so.
#[track_caller]
pub(super) fn wait_until_served() {
    let is_served = |known: &&Value| known["node"].is_number() && known["since"].is_string();
    let all_are_served = || addresses().iter().filter(is_served).count() == 200;
    wait(LIMIT, all_are_served, || get_json(0, "/status.json").to_string());
}

pub(super) fn page_of(node: usize) -> String {
    format!("http://{}/", port_of(node, PAGE))
}

/// Waits until the page has drawn the daemon's answer for the present view.
#[track_caller]
pub(super) fn wait_for_answer(browser: &mut Browser) {
    let is_drawn = browser.comes_true("document.getElementById('cluster').ariaBusy === 'false'");
    assert_in_time!(is_drawn, "{}", browser.text("body"));
}

#[track_caller]
pub(super) fn search(browser: &mut Browser, text: &str) {
    browser.fill("#search", text);
    wait_for_answer(browser);
}

/// Nothing lies outside the screen, its panel or its card.
#[track_caller]
pub(super) fn assert_fits(browser: &mut Browser, picture: &str) {
    browser.screenshot(picture);
    assert_eq!(browser.overflowing("html, .panel, #nodes > li"), [""; 0], "{picture}");
}
