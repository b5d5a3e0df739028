//! A witness takes its slot only if that harms nothing, and reports the settings with which it would.

use standin_testbed::test_network::http_get;

use super::client::ask_all;
use super::cluster::{Cluster, FULL_COVERAGE};

const METRICS: &str = "metrics = \"0.0.0.0:4380\"";
/// The key `3560` is in slot 0.
const SET_KEY: &str = "SET 3560 value";

fn import(cluster: &Cluster, witness: usize, slot: u16) -> String {
    let command = format!("-h {} CLUSTER SETSLOT {slot} IMPORTING {}", cluster.ip(witness), cluster.id(0));
    cluster.cli(&command).out.trim().into()
}

fn take(cluster: &Cluster, witness: usize, slot: u16) -> String {
    let command = format!("-h {} CLUSTER SETSLOT {slot} NODE {}", cluster.ip(witness), cluster.id(witness));
    cluster.cli(&command).out.trim().into()
}

/// Waits until both INFO and the metrics have this problem, or neither has.
#[track_caller]
fn wait_problem(cluster: &Cluster, witness: usize, kind: &str, is_expected: bool) {
    let address = cluster.address(witness).replace(":6379", ":4380");
    let field = format!("standin_problem_{}:", kind.replace('-', "_"));
    let sample = format!("standin_witness_problem{{kind=\"{kind}\"}} {}", u8::from(is_expected));
    cluster.wait(kind, |it| {
        it.ask(witness, "INFO").is_some_and(|info| info.contains(&field) == is_expected)
            && http_get(&address, "/metrics").contains(&sample)
    });
}

/// A story of `server_versions`: the servers have their defaults, and the first master has two replicas.
pub(crate) fn refuses_a_harmful_slot(mut cluster: Cluster) {
    let redises = cluster.masters_and_replicas(2);
    cluster.tell(3, &format!("CLUSTER REPLICATE {}", cluster.id(0)));
    cluster.tell(0, SET_KEY);
    let mut all = redises.clone();
    let witness = cluster.add_standin(&mut all, METRICS);
    let set_on_all = |cluster: &Cluster, setting: &str| {
        for &at in &redises {
            cluster.tell(at, &format!("CONFIG SET {setting}"));
        }
    };

    for setting in ["cluster-require-full-coverage no", "cluster-allow-replica-migration no"] {
        let reply = import(&cluster, witness, 1);
        assert!(reply.contains(setting), "{reply}");
        assert!(take(&cluster, witness, 1).starts_with("ERR"));
        set_on_all(&cluster, setting);
    }
    assert!(import(&cluster, witness, 0).contains("it has keys"));
    assert_eq!(import(&cluster, witness, 1), "OK");
    assert_eq!(take(&cluster, witness, 1), "OK");
    cluster.wait_seen("all know its slot", &all, witness, |line| line.count() == 1);

    cluster.stop(witness);
    cluster.wait_seen("it has failed", &redises, witness, |line| line.has("fail"));
    cluster.tell(0, SET_KEY);

    set_on_all(&cluster, "cluster-require-full-coverage yes cluster-allow-replica-migration yes");
    cluster.start(witness);
    wait_problem(&cluster, witness, "full-coverage", true);
    wait_problem(&cluster, witness, "stray-replica", true);
}

#[test]
fn a_key_that_is_written_between_the_steps_survives() {
    let Some(mut cluster) = Cluster::new("between") else { return };
    let mut all = cluster.masters(3);
    let witness = cluster.add_standin(&mut all, FULL_COVERAGE);

    assert_eq!(import(&cluster, witness, 0), "OK");
    cluster.tell(0, SET_KEY);
    cluster.tell(0, &format!("CLUSTER SETSLOT 0 MIGRATING {}", cluster.id(witness)));
    assert!(take(&cluster, witness, 0).contains("it has keys"));

    let fixed = cluster.cli(&format!("--cluster fix {}", cluster.address(0)));
    assert_eq!(fixed.status, 0, "{fixed:?}");
    cluster.wait_checked(&[0, witness]);
    assert_eq!(cluster.ask(0, "GET 3560").as_deref(), Some("value"));
}

#[test]
fn masters_that_cannot_be_asked_are_reported() {
    let Some(mut cluster) = Cluster::new("unasked") else { return };
    let mut all = cluster.masters(3);
    for &at in &all {
        cluster.tell(at, "ACL SETUSER witness on >own +acl|dryrun +cluster|slots +cluster|countkeysinslot");
    }
    let options = format!("{METRICS}\ndata-nodes = '10.0.0.0/24'\ndata-node-user = 'witness'");
    let witness = cluster.add_standin(&mut all, &options);
    let (owner, id) = (cluster.id(0), cluster.id(witness));
    cluster.tell(witness, "CONFIG SET requirepass own");

    for words in [format!("IMPORTING {owner}"), format!("NODE {id}")] {
        let command = format!("-h {} --pass own CLUSTER SETSLOT 1 {words}", cluster.ip(witness));
        assert_eq!(cluster.cli(&command).out, "OK\n");
    }
    assert!(cluster.log(witness).contains("slot-unchecked"));

    let reports = |it: &Cluster, field: &str| {
        let replies = ask_all(&it.address(witness), &["AUTH own", "INFO cluster"]).unwrap_or_default();
        replies.concat().contains(field)
    };
    cluster.wait("it cannot tell", |it| reports(it, "standin_problem_settings_unknown"));
    for at in 0..witness {
        cluster.tell(at, "ACL SETUSER witness +config|get");
    }
    cluster.wait("it can tell", |it| {
        reports(it, "standin_problem_full_coverage") && !reports(it, "standin_problem_settings_unknown")
    });
}
