//! What any bytes may do to a reader, tried with those that were worth keeping: every input of
//! `tests/fuzz/corpus`, by the very function that libFuzzer feeds. One that breaks it is named.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use standin_core::rng::Rng;
use standin_fuzz::{TARGETS, Target};
use xtask_tools::fuzz;

/// Bytes all corpora may have together.
const BYTES_MAX: usize = 1 << 20;

/// A target's corpus, each input with its place.
fn inputs(target: &Target) -> Vec<(String, Vec<u8>)> {
    fuzz::corpus(&target.corpus()).unwrap_or_else(|why| panic!("{why}"))
}

/// Reads a target's corpus, and names each input that breaks it.
fn replay(target: &Target) {
    let inputs = inputs(target);
    assert!(!inputs.is_empty(), "{} has no corpus: nothing was tried", target.name);
    let broken = inputs.iter().filter(|(place, bytes)| {
        assert!(bytes.len() <= target.bytes_max, "{place} is longer than any that is tried");
        catch_unwind(AssertUnwindSafe(|| (target.read)(bytes))).is_err()
    });
    let broken: Vec<&str> = broken.map(|(place, _)| place.as_str()).collect();
    assert!(broken.is_empty(), "{} breaks on:\n{}", target.name, broken.join("\n"));
}

/// A test a target, named like it.
macro_rules! replayed {
    ($($name:ident)*) => {
        $(#[test]
        fn $name() {
            replay(standin_fuzz::find(stringify!($name)).expect("a target of this name"));
        })*

        #[test]
        fn every_target_is_replayed_and_no_other_has_a_corpus() {
            let replayed: BTreeSet<&str> = [$(stringify!($name)),*].into();
            let targets: BTreeSet<&str> = TARGETS.iter().map(|target| target.name).collect();
            assert_eq!(replayed, targets);
            let folder = TARGETS[0].corpus();
            let corpora = fuzz::targets(folder.parent().expect("corpora lie side by side")).expect("a folder");
            assert_eq!(corpora.iter().map(String::as_str).collect::<BTreeSet<_>>(), targets);
        }
    };
}

replayed! {
    ctdb_stream ctdb_payload ctdb_eventd ctdb_cluster
    nodes_file public_addresses_file home_nodes_file tunables_file ctdb_conf
    allocation_problem scenario
    gossip_stream resp_requests resp_replies nodes_conf gossip_options gossip_cluster gossip_commands
    kernel_news
    lease_datagram node_list_file sealed_datagrams cluster_file cluster beacons recording
}

/// Runs a target on seeded mutations of its corpus: changed bytes, cuts, and pieces of other inputs.
fn mutate(name: &str, cases: u64) {
    let target = standin_fuzz::find(name).expect("a target of this name");
    let corpus = inputs(target);
    for seed in 0..cases {
        let mut rng = Rng::new(seed, 0);
        let mut below = |limit: usize| rng.index(limit).unwrap_or(0);
        let mut bytes = corpus[below(corpus.len())].1.clone();
        for _ in 0..=below(3) {
            let start = below(bytes.len());
            let end = bytes.len().min(start + 1 + below(8));
            let other = &corpus[below(corpus.len())].1;
            let (replaced, by) = match below(4) {
                0 => (start..end.min(start + 1), vec![below(256) as u8]),
                1 => (start..end, vec![[0, 0xff][below(2)]; end - start]),
                2 => (start..end, Vec::new()),
                _ => (start..start, other.iter().skip(below(other.len())).take(below(40)).copied().collect()),
            };
            bytes.splice(replaced, by);
        }
        let passed = catch_unwind(AssertUnwindSafe(|| (target.read)(&bytes))).is_ok();
        assert!(passed, "{name} fails with seed {seed} on \"{}\"", bytes.escape_ascii());
    }
}

#[test]
fn mutated_lease_datagrams_keep_their_properties() {
    mutate("lease_datagram", 5_000);
}

#[test]
fn mutated_node_list_files_keep_their_properties() {
    mutate("node_list_file", 5_000);
}

#[test]
fn mutated_sealed_datagram_runs_keep_their_properties() {
    mutate("sealed_datagrams", 300);
}

#[test]
fn mutated_cluster_files_keep_their_properties() {
    mutate("cluster_file", 1_000);
}

#[test]
fn mutated_beacon_runs_keep_their_properties() {
    mutate("beacons", 100);
}

#[test]
fn the_corpora_are_small() {
    let bytes: usize = TARGETS.iter().flat_map(inputs).map(|(_, bytes)| bytes.len()).sum();
    assert!(bytes < BYTES_MAX, "{bytes} bytes; `cargo xtask fuzz --keep` adds what is worth it alone");
}
