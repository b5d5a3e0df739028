//! Seeds give the cluster machine every kind of `Fact` that a real host reports, or the reason is listed here.

use std::collections::BTreeSet;

use standin_sim_cluster::ClusterKit;
use standin_sim_engine::campaign::prepare;
use standin_sim_engine::plan::Overrides;
use standin_sim_engine::run::play_logged;
use standin_sim_engine::world::time::Moment;

/// A variant, its text in a trace, and words of the plans that are worth searching for it.
const PRODUCED: &[(&str, &str, &[&str])] = &[
    ("OtherHolders", "other hosts answer for 1", &["; nodes 2\n", "beacons false", " cut "]),
    ("ProvisionalClaimed", "provisional claimed", &["; nodes 2\n", "beacons false", " cut "]),
    ("GuardedUnitsStopped", "guarded units stopped", &["units", " pause "]),
    ("ProcessExited", "the process of check", &["process", "service-stop"]),
    ("Connections", " opened, ", &["clients-connect"]),
    ("RoutesChanged", "routes changed", &["routes-flush"]),
    ("InterfaceProblems", "no interface problems", &["uplink-up"]),
    ("LogLinesDropped", "log lines dropped: ", &["log-stall"]),
    ("PacketFence", "the packet fence has failed: ", &["fence-defeat"]),
    ("GuardMissing", "guard missing", &["kill-guard"]),
    ("EndpointFailure", "the endpoint does not listen: ", &["endpoint-block"]),
    ("CannotRestart", "could not start again", &[" broken"]),
    ("BeaconInterfaces", "open beacons on eth1: ", &[]),
    ("InterfacesChosen", "interfaces chosen", &["omit-interface", "address-del", "readdress", " stop "]),
    ("HistoryDigest", "history digest", &[]),
    ("Beacons", " (eth1)", &[]),
    ("Host", "the kernel has ", &[]),
];

const NOT_PRODUCED: &[(&str, &str)] = &[
    ("Key", "the driver seals datagrams outside the machine, so simulated hosts have no key"),
    ("Retransmissions", "simulated TCP does not count them, and only the status depends on this"),
    (
        "CannotStore",
        "the driver probes its state directory outside the machine, and only the status depends on this",
    ),
    ("RecorderStopped", "the flight recorder runs outside the machine, and only the status depends on this"),
    ("LocalRoutes", "the simulated kernel has no local routes, and only the status depends on this"),
    ("Files", "the driver compares files outside the machine, and only the status depends on this"),
    ("Responders", "the simulated network has no proxy ARP, and only the status depends on this"),
    ("OtherVrfs", "the simulated kernel has no VRFs"),
    ("MacChanged", "the simulated client's neighbour entries name hosts, not MAC addresses"),
    ("StateCleanedUp", "the launcher process, which runs that hook for a hung daemon, is not modelled"),
    ("AddressCleanedUp", "the launcher process, which runs that hook for a hung daemon, is not modelled"),
];

#[test]
fn every_fact_is_listed() {
    // The enum is non-exhaustive, so a `match` here would not notice a new variant.
    let source = include_str!("../../core/cluster/src/api/host.rs");
    let body = source.lines().skip_while(|line| *line != "pub enum Fact {").take_while(|line| *line != "}");
    let words = body.filter_map(|line| line.strip_prefix("    ")?.split(['(', ',', ' ']).next());
    let variants: BTreeSet<_> = words.filter(|word| word.starts_with(char::is_uppercase)).collect();
    let listed = PRODUCED.iter().map(|row| row.0).chain(NOT_PRODUCED.iter().map(|row| row.0));
    assert_eq!(variants, listed.collect());
}

#[test]
fn seeds_produce_the_listed_facts() {
    let mut missing = PRODUCED.to_vec();
    // Few mixed plans have units.
    let choices = [None, Some(vec!["services".to_owned()])]
        .map(|families| Overrides { families, ..Overrides::default() });
    for (seed, overrides) in
        (1..=1_000).flat_map(|seed| choices.iter().map(move |overrides| (seed, overrides)))
    {
        let (kit, plan) = prepare::<ClusterKit>(seed, overrides).expect("the family exists");
        let text = plan.to_string();
        let is_promising = missing.iter().any(|(.., words)| words.iter().all(|word| text.contains(word)));
        if is_promising && plan.setup.nodes <= 3 {
            for line in play_logged(kit, &plan, true, Moment::START).lines {
                let line = line.to_string();
                missing.retain(|(_, text, _)| !(line.contains(text) && line.contains(" input ")));
            }
        }
        if missing.is_empty() {
            return;
        }
    }
    panic!("no seed produces {missing:?}");
}
