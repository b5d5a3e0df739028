//! Beside stock daemons with databases. We lead, and two of them keep the databases: what their
//! programs wrote is on both after every recovery, also when one of them has died and come back.
//! Or we follow, and no stock node waits for an answer of ours.

use super::cluster::{Cluster, Program};

const STOCK: [usize; 2] = [1, 2];

/// A recovery that we lead.
fn recover(cluster: &Cluster) {
    let before = cluster.generation(1);
    cluster.wait("we lead", |it| it.leader(1) == Some(0));
    cluster.tell(2, "recover");
    cluster.wait("another generation", |it| it.is_well(1) && it.generation(1) != before);
}

/// The keys and data of a database on a node's disk, in the order of the keys.
fn contents(cluster: &Cluster, node: usize, database: &str) -> Vec<(String, String)> {
    let dumped = cluster.tool(node, &format!("cattdb {database}")).out;
    let said = |line: &str| Some(line.split_once(" = \"")?.1.trim_end_matches('"').to_owned());
    let keys = dumped.lines().filter(|line| line.starts_with("key(")).filter_map(said);
    let data = dumped.lines().filter(|line| line.starts_with("data(")).filter_map(said);
    let mut all: Vec<_> = keys.zip(data).filter(|(_, data)| !data.is_empty()).collect();
    all.sort();
    all
}

fn assert_holds(cluster: &Cluster, database: &str, wanted: &[(&str, &str)]) {
    let wanted: Vec<_> = wanted.iter().map(|(key, data)| ((*key).to_owned(), (*data).to_owned())).collect();
    for node in STOCK {
        let mut held = contents(cluster, node, database);
        held.retain(|(key, _)| !key.starts_with("__db"));
        assert_eq!(held, wanted, "{database} on node {node}");
    }
}

#[test]
fn databases_of_stock_nodes_survive_recoveries_led_by_standind() {
    let programs = [Program::Ours, Program::Stock, Program::Stock];
    let cluster = Cluster::new("databases", programs).ours_with(&["--recover-databases"]);
    cluster.start(0);
    // Without a lock the oldest leads.
    cluster.wait("we are up", |it| it.tool(0, "pnn").status == 0);
    cluster.start_others();
    for node in 0..3 {
        cluster.tell(node, "setvar RerecoveryTimeout 1");
    }
    for (node, line) in [
        (1, "attach vol.tdb"),
        (1, "attach pers.tdb persistent"),
        (2, "attach repl.tdb replicated"),
        (2, "attach alone.tdb"),
    ] {
        cluster.tell(node, line);
    }
    // Whatever the key: a node that can say where its record is.
    for key in ["a", "b", "c", "d", "e", "f", "g", "h"] {
        cluster.tell(1, &format!("writekey vol.tdb {key} {key}1"));
    }
    for key in ["b", "c", "d"] {
        cluster.tell(2, &format!("writekey vol.tdb {key} {key}2"));
    }
    // Changed at its master, with no new sequence number, and deleted there.
    cluster.tell(2, "writekey vol.tdb b b3");
    cluster.tell(2, "deletekey vol.tdb d");
    cluster.tell(2, "writekey alone.tdb x y");
    cluster.tell(1, "pstore pers.tdb p one");
    cluster.tell(2, "pstore pers.tdb q two");
    cluster.tell(2, "pstore repl.tdb r three");
    let volatile =
        [("a", "a1"), ("b", "b3"), ("c", "c2"), ("e", "e1"), ("f", "f1"), ("g", "g1"), ("h", "h1")];
    for _ in 0..2 {
        recover(&cluster);
        for node in STOCK {
            cluster.wait("all nodes are OK", |it| it.tool(node, "status").out.matches(" OK").count() == 3);
        }
        assert_holds(&cluster, "vol.tdb", &volatile);
        assert_holds(&cluster, "alone.tdb", &[("x", "y")]);
        assert_holds(&cluster, "pers.tdb", &[("p", "one"), ("q", "two")]);
        assert_holds(&cluster, "repl.tdb", &[("r", "three")]);
    }
    // Programs go on: records move to where they are wanted.
    cluster.tell(2, "writekey vol.tdb a a4");
    assert!(cluster.tool(1, "readkey vol.tdb a").out.contains("[a4]"));
    // One stock node dies, the other goes on alone, and the first comes back with old data on disk.
    let before = cluster.generation(1);
    cluster.kill(2);
    cluster.wait("without the dead", |it| {
        it.generation(1) != before && !it.tool(1, "status").out.contains("RECOVERY")
    });
    assert!(cluster.tool(1, "readkey vol.tdb c").out.contains("[c2]"));
    cluster.tell(1, "writekey vol.tdb c c5");
    cluster.tell(1, "pstore pers.tdb s four");
    cluster.start(2);
    cluster.wait("with the dead", |it| it.is_well(1));
    let volatile =
        [("a", "a4"), ("b", "b3"), ("c", "c5"), ("e", "e1"), ("f", "f1"), ("g", "g1"), ("h", "h1")];
    assert_holds(&cluster, "vol.tdb", &volatile);
    assert_holds(&cluster, "pers.tdb", &[("p", "one"), ("q", "two"), ("s", "four")]);
    assert!(cluster.tool(2, "readkey vol.tdb c").out.contains("[c5]"));
    // We go, a stock node leads; we come back and follow. Nothing of it costs a record.
    cluster.kill(0);
    cluster.wait("a stock node leads", |it| {
        matches!(it.leader(1), Some(1 | 2)) && !it.tool(1, "status").out.contains("RECOVERY")
    });
    assert_holds(&cluster, "vol.tdb", &volatile);
    cluster.start(0);
    cluster.wait("all are well", |it| it.is_well(1));
    assert_holds(&cluster, "vol.tdb", &volatile);
    cluster.tell(1, "writekey vol.tdb h h6");
    assert!(cluster.tool(2, "readkey vol.tdb h").out.contains("[h6]"));
}

/// Only the stock node can say where a record is.
fn locates_alone(cluster: &Cluster) -> bool {
    let status = cluster.tool(1, "status").out;
    cluster.is_well(1) && status.contains("Size:1\n") && status.contains("hash:0 lmaster:1")
}

#[test]
fn clients_of_a_volatile_database_do_not_wait_for_standind() {
    let cluster = Cluster::new("stubs", [Program::Ours, Program::Stock, Program::Ours]);
    cluster.start(0);
    cluster.wait("we are up", |it| it.tool(0, "pnn").status == 0);
    cluster.start_others();
    cluster.wait("served by all", |it| it.is_well(1) && it.is_served_by(&[1], &[0, 1, 2]));
    cluster.wait("we lead while there is nothing to recover", |it| it.leader(1) == Some(0));
    cluster.tell(1, "attach vol.tdb");
    cluster.tell(1, "attach pers.tdb persistent");
    cluster.wait("the stock node leads", |it| it.leader(0) == Some(1) && locates_alone(it));
    let keys = ["a", "b", "c", "d", "e", "f", "g", "h"];
    for key in keys {
        cluster.tell(1, &format!("writekey vol.tdb {key} {key}1"));
    }
    cluster.tell(1, "pstore pers.tdb p one");
    // The leader does not miss a node that is no location master; the other of ours does.
    cluster.kill(2);
    cluster.wait("served without the dead", |it| it.is_served_by(&[1], &[0, 1]));
    cluster.start(2);
    cluster.wait("served by all again", |it| it.is_served_by(&[1], &[0, 1, 2]));
    // The restarted node may have been a location master until it heard of the databases.
    cluster.wait("the stock node alone says where records are", locates_alone);
    for key in keys {
        assert!(cluster.tool(1, &format!("readkey vol.tdb {key}")).out.contains(&format!("[{key}1]")));
    }
    // The node that could recover the databases is gone: addresses are served all the same.
    cluster.kill(1);
    cluster.wait("served by ours", |it| it.is_served_by(&[0], &[0, 2]));
    cluster.start(1);
    cluster.wait("all are well", |it| locates_alone(it) && it.is_served_by(&[1], &[0, 1, 2]));
    cluster.tell(1, "pstore pers.tdb p two");
}

#[test]
fn stock_nodes_use_databases_beside_standind_as_without_it() {
    let cluster = Cluster::new("in-use", [Program::Stock, Program::Stock, Program::Ours]);
    cluster.start_all();
    for node in 0..2 {
        cluster.tell(node, "setvar VacuumInterval 1");
        // The tool does not wait for so long: a node that does not answer makes it fail.
        cluster.tell(node, "setvar TraverseTimeout 600");
    }
    cluster.tell(0, "attach vol.tdb");
    let keys = ["a", "b", "c", "d", "e", "f"];
    for (node, key) in [0, 1].into_iter().cycle().zip(keys) {
        cluster.tell(node, &format!("writekey vol.tdb {key} {key}1"));
    }
    let walked = cluster.tool(1, "catdb vol.tdb");
    assert!(walked.status == 0 && walked.out.contains("Dumped 6 records"), "{walked:?}");
    for key in &keys[..3] {
        cluster.tell(1, &format!("deletekey vol.tdb {key}"));
    }
    let on_disk = |it: &Cluster, node| it.tool(node, "cattdb vol.tdb").out.matches("key(").count();
    let kept = |it: &Cluster| (0..2).all(|node| on_disk(it, node) <= 3);
    cluster.wait("deleted records are removed", kept);

    let backup = cluster.file("backup");
    let backup = backup.display();
    cluster.tell(0, &format!("backupdb vol.tdb {backup}"));
    cluster.tell(0, "writekey vol.tdb e e2");
    cluster.tell(0, &format!("restoredb {backup}"));
    for node in 0..2 {
        let read = cluster.tool(node, "readkey vol.tdb e");
        assert!(read.out.contains("[e1]"), "{read:?}");
    }
    cluster.tell(1, "wipedb vol.tdb");
    assert!(cluster.tool(0, "catdb vol.tdb").out.contains("Dumped 0 records"));
}
