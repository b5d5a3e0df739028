//! Slots with keys on their way to one of ours, by Redis' own tool: refused, and no key is lost.

use super::cluster::{Cluster, FULL_COVERAGE};

/// Keys in slots 0, 1 and 2.
const KEYS: [&str; 3] = ["3560", "22179", "48756"];

/// Two real masters and a witness with these first slots; the first has keys in its first three.
fn with_keys(name: &str, firsts: [u32; 3]) -> Option<(Cluster, usize)> {
    let mut cluster = Cluster::new(name)?;
    let mut all = cluster.redises(2);
    let witness = cluster.standin(FULL_COVERAGE);
    all.push(witness);
    for (at, (first, end)) in firsts.iter().zip(firsts[1..].iter().chain([&16384])).enumerate() {
        cluster.tell(at, &format!("CLUSTER SET-CONFIG-EPOCH {}", at + 1));
        cluster.tell(at, &format!("CLUSTER ADDSLOTSRANGE {first} {}", end - 1));
        cluster.meet(at, 0);
    }
    cluster.wait_well(&all);
    cluster.wait_checked(&[0]);
    KEYS.iter().for_each(|key| cluster.tell(0, &format!("SET {key} value")));
    Some((cluster, witness))
}

/// Every key is where it was and can be written; slot 0 is open for new ones.
fn all_is_well(cluster: &Cluster) {
    for key in KEYS {
        assert_eq!(cluster.ask(0, &format!("GET {key}")).as_deref(), Some("value"), "{}", cluster.told());
        cluster.tell(0, &format!("SET {key} value"));
    }
    cluster.tell(0, "SET {3560}new value");
    assert_eq!(cluster.ask(0, "DEL {3560}new").as_deref(), Some("1"));
    cluster.wait_checked(&[0]);
}

#[test]
fn a_slot_with_keys_is_refused_before_it_is_open() {
    let Some((cluster, witness)) = with_keys("refused", [0, 5461, 16383]) else { return };
    cluster.reshard(witness, 1, 1);
    cluster.wait("it has no slot", |it| it.checks(0));
    let (from, to) = (cluster.id(0), cluster.id(witness));
    let said = cluster.cli(&format!(
        "--cluster reshard {} --cluster-from {from} --cluster-to {to} --cluster-slots 2 --cluster-yes",
        cluster.address(1)
    ));
    assert!(said.status != 0 && format!("{said:?}").contains("it has keys"), "{said:?}");
    all_is_well(&cluster);
    // A slot that a mistaken tool gives away without its keys stays with the node that has them.
    let refused = cluster.ask(0, &format!("CLUSTER SETSLOT 0 NODE {to}")).unwrap_or_default();
    assert!(
        refused.starts_with("-ERR Can't assign hashslot 0 to a different node while I still"),
        "{refused}"
    );
    all_is_well(&cluster);
}

#[test]
fn a_witness_that_cannot_count_the_keys_refuses_them_when_they_arrive() {
    let Some((cluster, witness)) = with_keys("uncounted", [0, 5461, 16383]) else { return };
    cluster.reshard(witness, 1, 1);
    cluster.wait("it has no slot", |it| it.checks(0));
    cluster.tell(0, "ACL SETUSER default -cluster|countkeysinslot");

    let (from, to) = (cluster.id(0), cluster.id(witness));
    let said = cluster.cli(&format!(
        "--cluster reshard {} --cluster-from {from} --cluster-to {to} --cluster-slots 1 --cluster-yes",
        cluster.address(1)
    ));
    assert!(said.status != 0 && format!("{said:?}").contains("stores no keys"), "{said:?}");
    // A key that is there is served; another may be at the witness.
    assert_eq!(cluster.ask(0, "GET 3560").as_deref(), Some("value"));
    let asked = cluster.ask(0, "SET {3560}new value").unwrap_or_default();
    assert_eq!(asked, format!("-ASK 0 {}", cluster.address(witness)));

    for at in [0, witness] {
        cluster.tell(at, "CLUSTER SETSLOT 0 STABLE");
    }
    all_is_well(&cluster);
}

#[test]
fn a_rebalance_leaves_a_witness_the_one_slot_it_weighs() {
    let Some((cluster, witness)) = with_keys("weighed", [0, 7992, 16383]) else { return };
    let id = cluster.id(witness);
    let counts = || [0, 1, witness].map(|at| cluster.seen(at, at).map_or(0, |line| line.count()));
    let rebalance = |more: &str| cluster.tool(&format!("rebalance {}{more}", cluster.address(0)));
    // Without a weight it would get a third.
    let plan = rebalance(" --cluster-simulate");
    let gets = |line: &&str| line.ends_with(&format!("to {}", cluster.address(witness)));
    let moves = plan.lines().filter(gets).filter_map(|line| line.split(' ').nth(1)?.parse::<u32>().ok());
    assert!(moves.sum::<u32>() > 5000, "{plan}");
    // Weights that are slots, and are 16384 together, leave no remainder that could fall to it.
    let weights = format!(" --cluster-weight {}=8192 {}=8191 {id}=1", cluster.id(0), cluster.id(1));
    rebalance(&weights);
    assert_eq!(counts(), [8192, 8191, 1]);
    assert!(rebalance(&weights).contains("No rebalancing needed!"));
    all_is_well(&cluster);
    // With none it gets none, and has no vote.
    rebalance(&format!(" --cluster-weight {id}=0"));
    assert_eq!((counts()[2], counts().iter().sum()), (0, 16384));
    cluster.wait("two votes", |it| it.info(0, "cluster_size") == "2");
    all_is_well(&cluster);
}
