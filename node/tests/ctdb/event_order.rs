//! With leases, real event scripts see `releaseip` end on one node before `takeip` starts on another.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use standin_testbed::{Options, Testbed, has_ctdb, test_has, usable};

use crate::common::bed::{standind, unique, wait};

const NODES: usize = 3;
const LIMIT: Duration = Duration::from_secs(90);

/// A cluster whose nodes append their events to one journal. `releaseip` lasts while the file `hold` exists.
struct Cluster {
    bed: Testbed,
    journal: PathBuf,
    hold: PathBuf,
}

impl Cluster {
    fn up(name: &str) -> Option<Self> {
        if !test_has(usable().and_then(|()| has_ctdb())) {
            return None;
        }
        let bed = Testbed::up(&unique(name), &Options::new(NODES, &standind())).unwrap();
        bed.start_all().unwrap();
        let journal = bed.root(0).unwrap().join("run/shared/journal");
        let hold = journal.with_file_name("hold");

        for node in 0..NODES {
            let install = format!(
                r#"cat >/etc/ctdb/events/legacy/70.journal.script <<'END'
#!/bin/sh
case $1 in
    releaseip) sleep 0.3; while [ -e /run/shared/hold ]; do sleep 0.05; done ;;
    takeip | ipreallocated) ;;
    *) exit 0 ;;
esac
echo {node} $1 $3 >>/run/shared/journal
END
chmod +x /etc/ctdb/events/legacy/70.journal.script"#
            );
            assert!(bed.shell(node, &install).unwrap().ok());
        }
        bed.wait_healthy(NODES, LIMIT).unwrap();

        let cluster = Self { bed, journal, hold };
        cluster.until(|| {
            (0..NODES).all(|node| cluster.held(node).len() * NODES == cluster.bed.addresses().len())
        });
        cluster.ctdb(&["ipreallocate"]);
        fs::write(&cluster.journal, "").unwrap();
        Some(cluster)
    }

    #[track_caller]
    fn ctdb(&self, arguments: &[&str]) {
        let output = self.bed.tool(0, arguments).unwrap();
        assert!(output.ok(), "{output:?}");
    }

    fn held(&self, node: usize) -> Vec<String> {
        self.bed.addresses_on(node).unwrap().iter().map(ToString::to_string).collect()
    }

    fn events(&self) -> Vec<String> {
        fs::read_to_string(&self.journal).unwrap_or_default().lines().map(String::from).collect()
    }

    /// The events of one address, without the address.
    fn events_of(&self, address: &str) -> Vec<String> {
        let suffix = format!(" {address}");
        self.events().iter().filter_map(|line| line.strip_suffix(&suffix)).map(String::from).collect()
    }

    fn holder(&self, address: &str) -> Option<usize> {
        (0..NODES).find(|node| self.held(*node).iter().any(|held| held == address))
    }

    fn until(&self, is_so: impl Fn() -> bool) {
        wait(LIMIT, is_so, || self.events().join("\n"));
    }
}

#[test]
fn moveip_returns_after_releaseip_and_then_takeip() {
    let Some(cluster) = Cluster::up("o-move") else { return };
    let address = &cluster.held(1)[0];

    cluster.ctdb(&["moveip", address, "2"]);
    assert_eq!(cluster.events_of(address), ["1 releaseip", "2 takeip"]);
}

#[test]
fn disable_returns_after_releaseip_takeip_and_ipreallocated() {
    let Some(cluster) = Cluster::up("o-disable") else { return };
    let addresses = cluster.held(1);

    cluster.ctdb(&["-n", "1", "disable"]);
    let events = cluster.events();
    for address in &addresses {
        let holder = cluster.holder(address).unwrap();
        assert_eq!(cluster.events_of(address), ["1 releaseip".to_owned(), format!("{holder} takeip")]);
        let last = events.iter().rfind(|line| line.starts_with(&format!("{holder} ")));
        assert_eq!(last, Some(&format!("{holder} ipreallocated")), "{events:?}");
    }
}

#[test]
fn a_shutdown_moves_the_address_during_releaseip_and_runs_takeip_after_it() {
    let Some(cluster) = Cluster::up("o-stop") else { return };
    let address = &cluster.held(1)[0];

    fs::write(&cluster.hold, "").unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| cluster.bed.stop(1).unwrap());
        cluster.until(|| cluster.holder(address).is_some_and(|holder| holder != 1));
        // Longer than a heartbeat counts, so the node must go on sending them while it stops.
        std::thread::sleep(Duration::from_secs(1));
        fs::remove_file(&cluster.hold).unwrap();
    });

    cluster.until(|| cluster.events_of(address).len() >= 2);
    let holder = cluster.holder(address).unwrap();
    assert_eq!(cluster.events_of(address), ["1 releaseip".to_owned(), format!("{holder} takeip")]);
}
