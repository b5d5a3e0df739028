//! Rolling reloads that bring a mistyped check, or new addresses.

use super::script::{Script, joined};

pub(super) const MISTYPE: &str = "mistype-check";
pub(super) const ADD: &str = "add-addresses";

/// A new or changed check cannot run. The operator may rename it or force it, and at last restores the files.
pub(super) fn mistype_check(it: &mut Script<'_>) {
    let (config, nodes) = (it.config(), it.nodes.clone());
    let name = config.checks.first().filter(|_| it.chance(60)).map_or("proxy", |check| &check.name);
    let mut edits = vec![format!("checks {name} mistyped down-after={}", it.pick(&[1, 2, 10]))];
    if let Some(first) = config.addresses.first().filter(|_| it.chance(40)) {
        edits.push(format!("address-checks {} {name}", first.address));
    }
    it.wait(4_000, 6_000);
    it.roll_out(&nodes, &edits);
    it.wait(1_000, 5_000);
    match it.rng.below(3) {
        0 => it.say("reload all force"),
        1 => it.roll_out(&nodes, &["checks renamed mistyped".to_owned()]),
        _ => {}
    }
    it.wait(500, 4_000);
    it.roll_out(&nodes, &["original".to_owned()]);
}

/// Some addresses are added, of which one prefers a node.
pub(super) fn add_addresses(it: &mut Script<'_>) {
    let mut edits: Vec<_> =
        (1..=it.rng.between(1, 6)).map(|last| format!("add-vip 10.1.99.{last}/16")).collect();
    let preferred = format!("10.1.99.1@{}", it.pick(&it.servers()));
    let others = it
        .config()
        .addresses
        .iter()
        .filter(|one| !one.prefer.is_empty())
        .map(|one| format!("{}@{}", one.address, joined(&one.prefer, "+")));
    edits.push(format!("prefer {}", joined(others.chain([preferred]), ",")));
    it.wait(7_000, 9_000);
    it.roll_out(&it.hosts(), &edits);
    it.wait(3_500, 4_500);
}
