//! Two sites of real nodes, and one of ours at a third: `docs/redis/witness.md` as a picture, with real cables.

use std::thread::sleep;

use super::client::ask_all;
use super::cluster::{Cluster, FULL_COVERAGE, NODE_TIMEOUT};

/// In slots 0 and 9842: of the first master's, and of the second's.
const KEYS: [&str; 2] = ["3560", "1"];

/// Each site has a master and the replica of the other's: nodes 0 and 3, and nodes 1 and 2.
const CUT: [usize; 2] = [0, 3];
const WELL: [usize; 2] = [1, 2];

/// Two such sites whose masters have a key each.
fn sites(name: &str) -> Option<(Cluster, Vec<usize>)> {
    let mut cluster = Cluster::new(name)?;
    let all = cluster.masters_and_replicas(2);
    for (at, key) in KEYS.iter().enumerate() {
        cluster.tell(at, &format!("SET {key} before"));
        cluster.wait("it is copied", |it| has(it, at + 2, key, "before"));
    }
    Some((cluster, all))
}

/// Whether a node, replica or not, has this.
fn has(cluster: &Cluster, at: usize, key: &str, value: &str) -> bool {
    let both = ["READONLY", &format!("GET {key}")];
    ask_all(&cluster.address(at), &both).is_some_and(|said| said == ["OK", value])
}

#[test]
fn a_site_that_is_cut_off_loses_and_the_other_goes_on_with_the_witness() {
    let Some((mut cluster, mut all)) = sites("sites") else { return };
    let witness = cluster.add_standin(&mut all, FULL_COVERAGE);
    // The witness's slot is the last, which has no key.
    let (from, to) = (cluster.id(1), cluster.id(witness));
    let import = format!("-h {} CLUSTER SETSLOT 16383 IMPORTING {from}", cluster.ip(witness));
    assert_eq!(cluster.cli(&import).out, "OK\n");
    for at in [witness, 1, 0] {
        cluster.tell(at, &format!("CLUSTER SETSLOT 16383 NODE {to}"));
    }
    cluster.wait_checked(&[0, witness]);
    cluster.wait("three votes", |it| it.info(2, "cluster_size") == "3");

    cluster.part(&CUT, true);
    cluster.wait("the other site goes on", |it| {
        [1, 2, witness].iter().all(|&by| {
            it.is_ok(by)
                && it.seen(by, 2).is_some_and(|line| line.has("master") && line.count() == 8192)
                && CUT.iter().all(|&of| it.seen(by, of).is_some_and(|line| line.has("fail")))
        })
    });
    assert!(cluster.log(witness).contains(&format!("votes for {}", &cluster.id(2)[..8])));
    cluster.wait_safe("the cut site knows that it is alone", |it| {
        CUT.iter().all(|&at| it.ask_there(at, "CLUSTER INFO").contains("cluster_state:fail"))
    });
    for (at, key) in [(2, KEYS[0]), (1, KEYS[1])] {
        assert_eq!(cluster.ask(at, &format!("GET {key}")).as_deref(), Some("before"));
        cluster.tell(at, &format!("SET {key} meanwhile"));
    }
    // The cut site has a master, a replica of the other one, and no majority, however long it waits.
    sleep(NODE_TIMEOUT * 4);
    let refused = cluster.ask_there(0, &format!("SET {} alone", KEYS[0]));
    assert!(refused.starts_with("-CLUSTERDOWN"), "{refused}");
    assert!(cluster.ask_there(3, "ROLE").starts_with("slave"), "no vote, no master");

    cluster.part(&CUT, false);
    cluster.wait_well(&all);
    cluster.wait_seen("the lost master follows", &all, 0, |line| line.is_replica_of(&cluster.id(2)));
    for (master, replica, key) in [(2, 0, KEYS[0]), (1, 3, KEYS[1])] {
        assert_eq!(cluster.ask(master, &format!("GET {key}")).as_deref(), Some("meanwhile"));
        cluster.wait("what was written meanwhile is copied", |it| has(it, replica, key, "meanwhile"));
    }
    cluster.wait_checked(&[witness]);
}

#[test]
fn without_a_witness_both_sites_lose() {
    let Some((cluster, all)) = sites("tied") else { return };
    cluster.part(&CUT, true);
    cluster.wait_safe("no site serves clients", |it| {
        WELL.iter().all(|&at| !it.is_ok(at))
            && CUT.iter().all(|&at| it.ask_there(at, "CLUSTER INFO").contains("cluster_state:fail"))
    });
    sleep(NODE_TIMEOUT * 4);
    assert!(
        cluster.ask(2, "ROLE").is_some_and(|said| said.starts_with("slave")),
        "one of two is no majority"
    );
    assert!(cluster.ask_there(3, "ROLE").starts_with("slave"), "nor is the other");
    cluster.part(&CUT, false);
    cluster.wait_well(&all);
    cluster.tell(0, &format!("SET {} after", KEYS[0]));
}
