//! Which host gets an address, as whole daemons decide it. `docs/guides/placement.md` is written from this table.

use standin_sim_engine::outcome::Verdict;
use standin_sim_engine::scenario::command::{Show, run_text};

use crate::ClusterKit;

const ONE: &str =
    "nodes 3; set vips 1; set prefer 10.1.0.10@n0+n1+n2; set checks web every=200ms down-after=1 up-after=1";
/// Only the first address has a route, so a kernel that refuses routes impairs only that.
const GROUP: &str = "nodes 2; set vips 2; set groups 10.1.0.10+10.1.0.11; set prefer 10.1.0.10@n0
    set checks web if-down=serve-last every=200ms down-after=1; set routes 10.1.0.10 192.0.2.0/24 via 10.1.0.1";
/// A host that loses its own IPv4 address is impaired for the first address only.
const FAMILIES: &str = "nodes 3; set vips 1+1; set dual-stack true; set groups 10.1.0.10+fd01::10; set prefer 10.1.0.10@n0+n1+n2";
const FAILBACK: &str = "set return-home true; set return-home-after 1s";
const SLOW_FAILBACK: &str = "set return-home true; set return-home-after 1m";
const RETURNS: &str = "at 4s drain n0\nat 5s undrain n0";
const STARTS_LATE: &str = "set new-cluster true\nat 0s power-off n0\nat 4s power-on n0";
const IMPAIRED_BESIDE_DEGRADED: &str = "at 4s check-fail n1 web\nat 5s routes-refuse n0 and routes-flush n0";

/// A rule, the lines of its scenario, and the holders of the addresses after ten seconds.
const RULES: &[(&str, &[&str], &str)] = &[
    ("the first preferred node serves", &[ONE], "10.1.0.10 n0"),
    ("the next one takes over", &[ONE, "at 4s power-off n0"], "10.1.0.10 n1"),
    ("without `return-home` the holder comes first", &[ONE, RETURNS], "10.1.0.10 n1"),
    ("with it the preferred node does", &[ONE, FAILBACK, RETURNS], "10.1.0.10 n0"),
    ("during the start-up it does anyway", &[ONE, STARTS_LATE], "10.1.0.10 n0"),
    ("a higher score comes before `prefer`", &[ONE, "set priority 10.1.0.10 n2=150"], "10.1.0.10 n2"),
    (
        "a higher score needs no `return-home`",
        &[ONE, "set priority 10.1.0.10 n0=150; set return-home-after 1s", RETURNS],
        "10.1.0.10 n0",
    ),
    (
        "with `preempt = false` the holder comes first",
        &[ONE, FAILBACK, "set priority 10.1.0.10 n0=150; set no-preempt 10.1.0.10", RETURNS],
        "10.1.0.10 n1",
    ),
    (
        "also during the start-up",
        &[ONE, "set priority 10.1.0.10 n0=150; set no-preempt 10.1.0.10", STARTS_LATE],
        "10.1.0.10 n1",
    ),
    ("a failback waits for the delay", &[ONE, SLOW_FAILBACK, RETURNS], "10.1.0.10 n1"),
    (
        "the delay also decides who succeeds a lost holder",
        &[ONE, SLOW_FAILBACK, RETURNS, "at 7s drain n1"],
        "10.1.0.10 n2",
    ),
    (
        "it never leaves an address unserved",
        &[ONE, SLOW_FAILBACK, RETURNS, "at 6s drain n2\nat 7s drain n1"],
        "10.1.0.10 n0",
    ),
    ("`move` overrides it", &[ONE, SLOW_FAILBACK, RETURNS, "at 7s move 10.1.0.10 n0"], "10.1.0.10 n0"),
    (
        "so do better weighted checks",
        &[
            ONE,
            SLOW_FAILBACK,
            "set weights 10.1.0.10 web=20",
            RETURNS,
            "at 7s check-fail n1 web and check-fail n2 web",
        ],
        "10.1.0.10 n0",
    ),
    (
        "a pause keeps an address despite a failed check",
        &[ONE, "at 4s pause-moves n0\nat 5s check-fail n0 web"],
        "10.1.0.10 n0",
    ),
    ("but not behind a dead port", &[ONE, "at 4s pause-moves n0\nat 5s port-dead n0"], "10.1.0.10 n1"),
    ("nor on a drained node", &[ONE, "at 4s pause-moves n0\nat 5s drain n0"], "10.1.0.10 n1"),
    (
        "a group leaves for a fault of one member",
        &[FAMILIES, "at 4s address-del n0 198.18.0.1"],
        "10.1.0.10 n1, fd01::10 n1",
    ),
    (
        "a member that no node offers neither stops nor splits the rest",
        &[
            "nodes 3; set vips 3; set groups 10.1.0.10+10.1.0.11+10.1.0.12; set prefer 10.1.0.10@n1+n2",
            "at 0s edit all remove-vip 10.1.0.12 and edit n0 add-vip 10.1.0.12/16 and reload all",
            "at 4s drain n0 force\nat 5s drain n1",
        ],
        "10.1.0.10 n2, 10.1.0.11 n2",
    ),
    (
        "without scores, an impaired member leaves its group for a `serve-last` node",
        &[GROUP, IMPAIRED_BESIDE_DEGRADED],
        "10.1.0.10 n1, 10.1.0.11 n0",
    ),
    (
        "with scores, the group moves whole",
        &[GROUP, "set priority 10.1.0.10 n0=150", IMPAIRED_BESIDE_DEGRADED],
        "10.1.0.10 n1, 10.1.0.11 n1",
    ),
    (
        "during a rolling reload, a follower's new group moves nothing",
        &[
            "nodes 3; set vips 2; set first-leader n0; set prefer 10.1.0.10@n0,10.1.0.11@n1",
            "at 4s edit n1 groups 10.1.0.10+10.1.0.11 and reload n1",
        ],
        "10.1.0.10 n0, 10.1.0.11 n1",
    ),
    (
        "the leader's does",
        &[
            "nodes 3; set vips 2; set first-leader n0; set prefer 10.1.0.10@n0,10.1.0.11@n1; set return-home true",
            "at 4s edit n0 groups 10.1.0.10+10.1.0.11 and reload n0",
        ],
        "10.1.0.10 n0, 10.1.0.11 n0",
    ),
];

#[test]
fn each_rule_of_placement_holds() {
    for (rule, lines, holders) in RULES {
        let mut text = format!("protocol cluster\n{}\nat 10s look\n", lines.join("\n"));
        for holder in holders.split(", ") {
            text += &format!("expect address {}\n", holder.replace(' ', " on "));
        }
        let outcome = run_text::<ClusterKit>(&format!("{text}end 10s"), Show::Verdict).unwrap().outcome;
        assert_eq!(outcome.verdict, Verdict::Passed, "{rule}:\n{text}");
    }
}
