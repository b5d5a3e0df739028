//! What a dense seed of CTDB draws differently.

use standin_base::rng::Rng;
use standin_sim_engine::kit::Configured;
use standin_sim_engine::plan::fault_families::{pick, settings_on};

/// Faults that start a failover or disturb one are frequent.
pub(super) const WEIGHTS: &[(&str, u64)] = &[
    ("power", 3),
    ("hang", 3),
    ("pause", 2),
    ("partition", 3),
    ("one-way", 2),
    ("scripts", 5),
    ("address-del", 2),
    ("address-add", 2),
    ("lock-stall", 2),
    ("operator", 2),
    ("ban", 2),
    ("bad-moment", 3),
];

/// Seven of eight clusters are small and have short timeouts, which makes a failover cheap to simulate. Databases and the
/// cluster lock are more frequent than in other seeds.
pub(super) fn draw_cluster(rng: &mut Rng) -> Configured {
    if rng.chance(125_000) {
        return Configured::default();
    }
    let nodes = pick(rng, &[2, 2, 3, 3, 3, 3, 3, 4]);
    let (databases, has_stub, stub) = (rng.chance(400_000), rng.chance(400_000), rng.below(nodes.into()));
    let keepers =
        (0..u64::from(nodes)).filter(|host| !has_stub || *host != stub).map(|host| host.to_string());
    let settings = settings_on([
        (true, "KeepaliveInterval", "1".into()),
        (true, "KeepaliveLimit", rng.between(2, 3).to_string()),
        (true, "leader-timeout", "2".into()),
        (true, "ElectionTimeout", "1".into()),
        (true, "RerecoveryTimeout", "1".into()),
        (true, "RecoveryBanPeriod", "5".into()),
        (true, "RecoveryDropAllIPs", pick(rng, &["2", "10"]).into()),
        (true, "MonitorInterval", "2".into()),
        (true, "EventScriptTimeout", "5".into()),
        (true, "TakeoverTimeout", pick(rng, &["1", "5"]).into()),
        (rng.chance(200_000), "lock", "1".into()),
        (databases, "databases", keepers.collect::<Vec<_>>().join(",")),
        (databases, "stub", if has_stub { stub.to_string() } else { "none".into() }),
    ]);
    Configured { nodes: Some(nodes), settings, ..Configured::default() }
}
