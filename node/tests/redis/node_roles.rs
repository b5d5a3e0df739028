//! The roles beside the witness.

use super::cluster::Cluster;

#[test]
fn an_observer_and_a_replica_without_data_are_known_and_own_nothing() {
    let Some(mut cluster) = Cluster::new("roles") else { return };
    let mut all = cluster.masters(3);
    let observer = cluster.standin("role = \"observer\"");
    let replica = cluster.standin("role = \"replica\"");
    for at in [observer, replica] {
        all.push(at);
        cluster.meet(at, 0);
        cluster.wait("it is in", |it| it.meshed(&all));
    }
    cluster.wait("it can be told", |it| it.seen(replica, 0).is_some_and(|line| line.count() > 0));
    cluster.tell(replica, &format!("CLUSTER REPLICATE {}", cluster.id(0)));
    let master = cluster.id(0);
    cluster.wait_seen("a replica to all", &all, replica, |line| {
        line.has("slave") && line.is_replica_of(&master)
    });
    let refused = cluster.ask(observer, &format!("CLUSTER REPLICATE {}", cluster.id(0)));
    assert!(refused.is_some_and(|said| said.starts_with("-ERR")), "an observer stays one");
    cluster.wait_checked(&[0, observer]);

    // The master dies: its replica does not stand, so none is promoted; the master comes back.
    cluster.kill(0);
    cluster.wait("it failed", |it| it.seen(replica, 0).is_some_and(|line| line.has("fail")));
    std::thread::sleep(super::cluster::NODE_TIMEOUT * 2);
    assert!(cluster.seen(1, replica).is_some_and(|line| line.has("slave")), "{}", cluster.told());
    cluster.wait("it logs why", |it| it.log(replica).contains("election-barred"));
    cluster.start(0);
    cluster.wait_well(&all);
}

#[test]
fn a_replica_that_stands_takes_the_slots_and_serves_nothing_until_data_take_them_back() {
    let Some(mut cluster) = Cluster::new("stands") else { return };
    let mut all = cluster.masters(3);
    // Keys of node 0, which has the lowest slots: `b` is in 3300.
    cluster.tell(0, "SET b kept");
    let replica = cluster.standin("role = \"replica\"\nstands = true");
    all.push(replica);
    cluster.meet(replica, 0);
    cluster.wait_well(&all);
    cluster.wait("it can be told", |it| it.seen(replica, 0).is_some_and(|line| line.count() > 0));
    cluster.tell(replica, &format!("CLUSTER REPLICATE {}", cluster.id(0)));
    cluster.wait_seen("a replica to all", &all, replica, |line| line.has("slave"));
    cluster.cable(0, false);
    cluster.wait("it wins", |it| {
        [1, 2, replica].iter().all(|&by| {
            it.seen(by, replica).is_some_and(|line| line.has("master") && line.count() > 5000) && it.is_ok(by)
        })
    });
    let said = cluster.ask(replica, "GET b").unwrap_or_default();
    assert!(said.starts_with("-CLUSTERDOWN") && said.contains("stores no keys"), "{said}");
    // The old master comes back, follows, and still has what it had: it takes its slots again.
    cluster.cable(0, true);
    cluster.wait_seen("it follows", &all, 0, |line| line.has("slave") && line.connected);
    cluster.tell(0, "CLUSTER FAILOVER TAKEOVER");
    cluster.wait("the keys are back", |it| it.ask(0, "GET b").as_deref() == Some("kept"));
    cluster.wait_seen("it is a replica again", &all, replica, |line| line.has("slave"));
    cluster.wait_well(&all);
    cluster.wait_checked(&[1]);
}
