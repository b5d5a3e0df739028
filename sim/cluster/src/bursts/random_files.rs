//! The hosts and the file of a random burst: what operators configure, and what `standin import` writes.

use standin_base::rng::Rng;
use standin_sim_engine::kit_helpers;
use standin_sim_engine::plan::Setup;
use standin_sim_engine::plan::fault_families::pick;

use super::random::chance;
use super::table::{CHECK, UNIT};

/// So many consecutive bursts share a cluster.
const PER_CLUSTER: u64 = 25;
/// Random streams beyond those of the world.
const STREAM: u64 = 20_000;
const CHECK_STREAM: u64 = 20_002;
/// The import keeps keepalived's default wait.
const IMPORTED_TIMING: (&str, &str) = ("timing", "3s");

const FIRST: &str = "10.1.0.10";

pub(super) fn cluster(number: u64) -> Setup {
    let seed = number / PER_CLUSTER;
    let rng = &mut Rng::new(seed, STREAM);
    let nodes = pick(rng, &[2, 2, 2, 3, 3]);
    let (vips, addresses): (_, &[_]) = match rng.below(5) {
        0 | 1 => ("1", &[FIRST]),
        2 | 3 => ("2", &[FIRST, "10.1.0.11"]),
        _ => ("1+1", &[FIRST, "fd01::10"]),
    };
    let group = addresses.join("+");
    let router = [("interfaces", "2"), ("address-interface", "10.1.0.10 eth1,10.1.0.11 eth2")];
    let options: [(u32, &[_]); 10] = [
        (if nodes == 3 { 50 } else { 0 }, &[("witnesses", "n2")]),
        (55, &[("networks", "1")]),
        (if vips == "2" { 50 } else { 0 }, &router),
        (if vips == "1" { 0 } else { 40 }, &[("groups", &group)]),
        (if vips == "1+1" { 75 } else { 20 }, &[("dual-stack", "true")]),
        (10, &[("fence", "guard")]),
        (15, &[IMPORTED_TIMING]),
        (40, &[CHECK]),
        (25, &[UNIT]),
        (25, &[("hooks", "all")]),
    ];
    let mut settings = vec![("vips", vips)];
    for (percent, option) in options {
        if chance(rng, percent) {
            settings.extend(option);
        }
    }
    let placement = placement(rng, addresses, settings.contains(&CHECK));
    settings.extend(placement.iter().map(|(name, value)| (*name, value.as_str())));
    let check = check(&mut Rng::new(seed, CHECK_STREAM));
    settings.iter_mut().filter(|setting| **setting == CHECK).for_each(|(_, value)| *value = &check);
    kit_helpers::setup(seed, nodes, &settings)
}

/// How quickly the check follows its service, and what it means.
fn check(rng: &mut Rng) -> String {
    let plain = CHECK.1;
    let check = pick(
        rng,
        &[plain, plain, "web every=400ms down-after=3 up-after=2", "web every=1s down-after=2 up-after=2"],
    );
    format!("{check}{}", if chance(rng, 40) { " if-down=serve-last" } else { "" })
}

/// The options that say where the addresses belong, and whether they fail back.
fn placement(rng: &mut Rng, addresses: &[&str], has_check: bool) -> Vec<(&'static str, String)> {
    let each =
        |value: &str| Vec::from_iter(addresses.iter().map(|address| format!("{address}{value}"))).join(",");
    let [best, second] = pick(rng, &[["n0", "n1"], ["n1", "n0"]]);
    let mut settings = Vec::new();
    let has_scores = chance(rng, 40);
    if has_scores {
        settings.push(("priority", each(&format!(" {best}=150 {second}=120"))));
        if has_check && chance(rng, 50) {
            settings.push(("weights", each(pick(rng, &[" web=-60", " web=60"]))));
        }
        if chance(rng, 20) {
            settings.push(("no-preempt", each("")));
        }
    } else if chance(rng, 65) {
        settings.push(("prefer", format!("{FIRST}@{best}")));
    }
    let returns_home = !has_scores && chance(rng, 40);
    settings.extend(returns_home.then(|| ("return-home", "true".to_owned())));
    // The others have the default delay.
    if (has_scores || returns_home) && chance(rng, 65) {
        settings.push(("return-home-after", pick(rng, &["0s", "0s", "1s", "3s"]).to_owned()));
    }
    settings
}
