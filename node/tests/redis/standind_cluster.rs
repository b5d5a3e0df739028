//! A cluster of ours alone, under Redis' own tool.

use super::cluster::{Cluster, FULL_COVERAGE};

fn three(name: &str) -> Option<(Cluster, Vec<usize>)> {
    let mut cluster = Cluster::new(name)?;
    let all: Vec<usize> = (0..3).map(|_| cluster.standin("")).collect();
    cluster.create(&all, 0);
    cluster.wait_checked(&all);
    Some((cluster, all))
}

#[test]
fn the_tool_makes_a_cluster_of_us_and_asks_about_it() {
    let Some((cluster, all)) = three("alone") else { return };
    let info = cluster.tool(&format!("info {}", cluster.address(0)));
    for at in &all {
        assert!(info.contains(&cluster.address(*at)), "{info}");
    }
    assert!(info.contains("0 keys in 3 "), "{info}");
    cluster.wait("the log warns of its share", |it| it.log(0).contains("slots-without-keys"));
    let called = cluster.tool(&format!("call {} CLUSTER MYID", cluster.address(1)));
    for at in &all {
        assert!(called.contains(&cluster.id(*at)), "{called}");
    }
    let fixed = cluster.tool(&format!("fix {}", cluster.address(2)));
    assert!(fixed.contains("[OK] All 16384 slots covered."), "{fixed}");
    for section in ["CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER LINKS", "COMMAND", "INFO", "ROLE", "DBSIZE"] {
        let said = cluster.ask(0, section).unwrap_or_else(|| panic!("{section}: no answer"));
        assert!(!said.starts_with('-'), "{section}: {said}");
    }
    assert_eq!(cluster.ask(0, "CLUSTER KEYSLOT {a}b").as_deref(), Some("15495"));
}

#[test]
fn nodes_are_added_and_deleted_by_the_tool() {
    let Some((mut cluster, mut all)) = three("added") else { return };
    let [next, fresh] = [(); 2].map(|()| cluster.add_standin(&mut all, FULL_COVERAGE));
    cluster.reshard(0, fresh, 1);
    cluster.wait_checked(&all);
    // A node with slots is not deleted.
    let id = cluster.id(fresh);
    let refused = cluster.cli(&format!("--cluster del-node {} {id}", cluster.address(0)));
    assert!(refused.out.contains("is not empty"), "{refused:?}");
    cluster.reshard(fresh, next, 1);
    cluster.wait_checked(&all);
    cluster.tool(&format!("del-node {} {id}", cluster.address(0)));
    // As at servers that pass it on: the command may come after the gossip.
    cluster.tell(1, &format!("CLUSTER FORGET {id}"));
    cluster.wait_well(&all[..4]);
    cluster.wait("it is alone", |it| it.nodes(fresh).len() == 1);
    assert_eq!(cluster.id(fresh), id, "a soft reset keeps the name");
    cluster.wait_checked(&[0]);
}

#[test]
fn a_rebalance_ends_at_the_second_slot_and_leaves_none_open() {
    let Some((mut cluster, mut all)) = three("balance") else { return };
    let fresh = cluster.add_standin(&mut all, FULL_COVERAGE);
    let said =
        cluster.cli(&format!("--cluster rebalance {} --cluster-use-empty-masters", cluster.address(0)));
    assert_ne!(said.status, 0, "{said:?}");
    cluster.wait_checked(&all);
    let slots = cluster.seen(0, fresh).expect("it is known").count();
    assert_eq!(slots, 1);
}

#[test]
fn one_of_us_that_dies_is_failed_by_the_others_and_comes_back() {
    let Some((mut cluster, all)) = three("dies") else { return };
    cluster.kill(1);
    cluster.wait("it failed", |it| {
        [0, 2].iter().all(|&by| it.seen(by, 1).is_some_and(|line| line.has("fail")) && !it.is_ok(by))
    });
    let check = cluster.cli(&format!("--cluster check {}", cluster.address(0)));
    assert!(
        check.status != 0 || check.out.contains("[ERR]") || check.err.contains("Could not connect"),
        "{check:?}"
    );
    cluster.start(1);
    cluster.wait_well(&all);
    cluster.wait_checked(&all);
}
