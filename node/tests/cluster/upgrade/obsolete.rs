//! Release 0.2.0 cannot work with this one. If it is upgraded node by node anyway, no address is duplicated, and the log
//! says what to do.

use std::thread::sleep;
use std::time::Duration;

use standin_testbed::{Client, Observer, Options, Testbed, test_has, usable};

use super::release;
use crate::LIMIT;
use crate::common::bed::{log, served_by_any, standind, unique, wait};

/// Longer than that release waits for a silent node, after which it takes over its addresses.
const MIXED_FOR: Duration = Duration::from_secs(45);

fn upgrade_node_by_node(name: &str, count: usize) {
    if !test_has(usable()) {
        return;
    }
    let mut bed = Testbed::up(&unique(name), &Options::new(count, &release("46ad6a15"))).unwrap();
    bed.go_by(&bed.cluster_file("")).unwrap();
    let (client, observer) = (Client::start(&bed).unwrap(), Observer::start(&bed).unwrap());
    let all: Vec<usize> = (0..count).collect();
    bed.start_all().unwrap();
    served_by_any(&client, &all, LIMIT);
    for node in 0..count {
        bed.stop(node).unwrap();
        bed.set_program(node, standind()).unwrap();
        bed.start(node).unwrap();
        if node + 1 < count {
            wait(LIMIT, || log(&bed, node).contains("Upgrade all remaining nodes"), || log(&bed, node));
            sleep(MIXED_FOR);
        }
        let logs = || all.iter().map(|node| log(&bed, *node)).collect::<Vec<_>>().join("\n");
        assert_eq!(observer.ever_twice(), [], "two hosts answered for one address:\n{}", logs());
    }
    served_by_any(&client, &all, LIMIT);
    assert_eq!(observer.ever_twice(), [], "two hosts answered for one address");
}

#[test]
#[ignore = "slow: needs builds of earlier releases"]
fn slow_three_nodes_stay_safe() {
    upgrade_node_by_node("obs-three", 3);
}

#[test]
#[ignore = "slow: needs builds of earlier releases"]
fn slow_a_pair_stays_safe() {
    upgrade_node_by_node("obs-pair", 2);
}
