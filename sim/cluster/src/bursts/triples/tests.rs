//! The enumeration of triples, and the causes of their outages.

use std::collections::BTreeSet;

use super::*;
use crate::bursts::tests::burst_of;

#[test]
fn the_ranks_have_every_set_once() {
    let sets = BTreeSet::from_iter((0..choose(9, 3)).map(nth_set));

    assert_eq!(sets.len(), 84);
    assert!(sets.iter().all(|[first, second, third]| first < second && second < third && *third < 9));
}

/// The stride is a prime, so it reaches every rank unless it divides their number.
#[test]
fn consecutive_numbers_have_every_rank() {
    assert!(!count().is_multiple_of(STRIDE));
}

#[test]
fn every_lasting_kind_strikes_every_cluster() {
    for cluster in CLUSTERS.iter() {
        for kind in table::all().filter(|kind| kind.end.is_some()) {
            assert!(cluster.faults.iter().any(|fault| fault.kind == kind), "{}", kind.name);
        }
    }
}

/// The name of what explains the lasting outage of a pair with these further settings and steps.
fn cause_of(lines: &str) -> Option<&'static str> {
    let burst = burst_of(&format!("nodes 2; set vips 1; set prefer 10.1.0.10@n0\n{lines}\nend 100s\n"));
    let findings = burst.run().unwrap();
    let outage = findings.iter().find(|finding| finding.is_lasting()).expect("its outage lasts");
    explain(&burst, outage).map(|exception| exception.name)
}

#[test]
fn a_dead_port_is_a_limit_if_no_host_hears_the_gateway() {
    let cause = cause_of("at 8s gateway-ignore n1\nat 9s port-dead n0");

    assert_eq!(cause, Some("dead-port-without-evidence"));
}

#[test]
fn a_dead_port_is_no_limit_if_the_standby_hears_the_gateway() {
    let mut burst = burst_of("nodes 2; set vips 1; set prefer 10.1.0.10@n0\nat 8s port-dead n0\nend 100s\n");
    burst.setup.plant = Some("dead-port-is-kept".to_owned());

    let findings = burst.run().unwrap();
    let outage = findings.iter().find(|finding| finding.is_lasting()).expect("its outage lasts");
    assert_eq!(explain(&burst, outage), None);
}
