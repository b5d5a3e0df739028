//! The cluster of the guide on Hetzner stays within a tenth of that provider's budget of requests.

use std::fs;

use crate::{root, run, temporary};

const MINUTES: usize = 10;
/// A tenth of 3,600 requests an hour. Each `verify` is one request.
const BUDGET: usize = 6 * MINUTES;
/// The share of that for each standby. The holder has the rest, which also covers the first minute after its claims.
const PER_STANDBY: usize = 8;

/// The guide's `standin.toml`.
fn guide_file() -> String {
    let guide = fs::read_to_string(root().join("docs/guides/clouds-hetzner.md")).unwrap();
    let (_, section) = guide.split_once("## Floating IPs").unwrap();
    let (_, block) = section.split_once("```toml\n").unwrap();
    block.split_once("```").unwrap().0.to_owned()
}

#[test]
fn the_hetzner_guide_uses_under_a_tenth_of_the_budget() {
    let file = guide_file();
    let value = |option: &str| file.lines().find_map(|line| line.strip_prefix(option)?.strip_prefix(" = "));
    let nodes = value("nodes").unwrap().split(',').count();
    let addresses: Vec<_> =
        (0..file.matches("\nclaim = ").count()).map(|at| format!("10.1.0.1{at}")).collect();

    let mut lines = vec![
        "protocol cluster".to_owned(),
        format!("nodes {nodes}"),
        format!("set vips {}; set claims all", addresses.len()),
        format!("set groups {}; set prefer 10.1.0.10@n0", addresses.join("+")),
    ];
    for option in ["verify-every", "verify-after-move"] {
        lines.extend(value(option).map(|time| format!("set claim-{option} {}", time.trim_matches('"'))));
    }

    lines.push(format!("at {}s look", MINUTES * 60));
    lines.push("expect holder n0 10.1.0.10 n0".to_owned());
    lines.push(format!("expect not calls n0 verify {}", BUDGET - (nodes - 1) * PER_STANDBY));
    for standby in 1..nodes {
        lines.push(format!("expect calls n{standby} verify 2"));
        lines.push(format!("expect not calls n{standby} verify {PER_STANDBY}"));
    }
    lines.push(format!("end {}s\n", MINUTES * 60 + 1));

    let (_directory, [scenario]) = temporary(["hetzner-budget.scn"]);
    fs::write(&scenario, lines.join("\n")).unwrap();
    let (status, report) = run(&format!("scenario run --no-trace {scenario}"));
    assert_eq!(status, 0, "{report}");
}
