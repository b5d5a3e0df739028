//! `pause`, `resume` and `drain`, and what commands say when they cannot do their work.

use std::fs;

use serde_json::{Value, json};
use standin_testbed::{Network, Testbed};

use super::common::bed::{log, shows, wait};
use super::{
    ALL, FILE, LIMIT, LONG_LEASES, NODES, STANDIN, hosts, nodes_line, prefer, section, shell, status_shows,
    write,
};

/// One address that prefers node 0 and returns there at once. Node 2 is a witness.
fn cluster(name: &str) -> Option<Testbed> {
    let bed = hosts(name, NODES)?;
    let witness = format!("witnesses = {:?}\n", Network::Private.address(2));
    let rest = "[placement]\nreturn-home = true\nreturn-home-after = \"0s\"\n\
                [[check]]\nname = \"web\"\ncommand = \"test ! -e /run/sick\"\nevery = \"200ms\"\n";
    write(
        &bed,
        &(nodes_line(&ALL) + LONG_LEASES + &witness + &section(&bed.addresses()[0]) + &prefer(0) + rest),
    );
    bed.start_all().unwrap();
    ALL.iter().for_each(|node| status_shows(&bed, *node, |it| it["well"] == true && holder(it) == 0));
    let has_standby = |it: &Value| !it["risk_kinds"].to_string().contains("no_standby");
    ALL.iter().for_each(|node| status_shows(&bed, *node, has_standby));
    Some(bed)
}

fn holder(status: &Value) -> &Value {
    &status["addresses"][0]["node"]
}

fn standin(bed: &Testbed, node: usize, arguments: &str) -> String {
    shell(bed, node, &format!("{STANDIN} {arguments}"))
}

fn fails(bed: &Testbed, node: usize, arguments: &str, (status, words): (i32, &str)) {
    let said = bed.shell(node, &format!("{STANDIN} {arguments}")).unwrap();
    assert!(said.status == status && said.err.contains(words), "{arguments}: {said:?}");
}

#[test]
fn a_pause_keeps_an_address_on_a_failing_host_and_commands_give_reasons() {
    let Some(bed) = cluster("toml-pause") else { return };
    let address = bed.addresses()[0];
    assert!(standin(&bed, 2, "pause --for 1h").contains("paused for 60 min"));
    shell(&bed, 0, "touch /run/sick");
    status_shows(&bed, 1, |it| it["nodes"][0]["healthy"] == false);
    let status = bed.shell(1, &format!("{STANDIN} status --json")).unwrap().out;
    let status: Value = serde_json::from_str(&status).unwrap();
    assert!(holder(&status) == 0 && bed.addresses_on(0).unwrap() == [address], "{status}");
    assert!(status["pause"]["by"] == 2 && status["pause"]["seconds_left"].as_u64() > Some(3_000), "{status}");
    fails(&bed, 1, &format!("move {address} 0"), (1, "check web is down"));
    fails(&bed, 1, &format!("move {address} 2"), (1, "is a witness"));
    assert!(standin(&bed, 1, "resume").contains("is unhealthy"));
    status_shows(&bed, 2, |it| it["paused"] == false && holder(it) == 1);
    assert!(log(&bed, 0).contains("the pause is over"));

    // A stopped daemon is not one that is gone, and without it there is no quorum for a pause.
    bed.stop(2).unwrap();
    fails(&bed, 2, "status", (69, "standind is not running"));
    bed.pause(0, true).unwrap();
    fails(&bed, 0, "pause", (69, "the daemon is hung: its process"));
    // The lease ends before the hung node counts as lost. Until then a move is refused because of its check.
    status_shows(&bed, 1, |it| it["majority"] == false && it["nodes"][0]["healthy"] != false);
    fails(&bed, 1, "pause", (1, "this node has no quorum"));
    fails(&bed, 1, &format!("move {address} 0"), (1, "this node has no quorum"));
    bed.pause(0, false).unwrap();
}

#[test]
fn a_drain_names_an_unserved_address_that_its_node_did_not_have() {
    let Some(bed) = cluster("toml-unserved") else { return };
    standin(&bed, 2, "drain 1");
    let line = format!("{} is NOT SERVED", bed.addresses()[0]);
    for node in [0, 1] {
        let said = bed.shell(2, &format!("{STANDIN} drain {node} --force")).unwrap();
        assert!(said.status == 1 && said.out.contains(&line), "{node}: {said:?}");
    }
}

/// Restarts node 0, and waits until it has a lease.
fn restart(bed: &Testbed) {
    bed.stop(0).unwrap();
    bed.start(0).unwrap();
    status_shows(bed, 0, |it| it["majority"] == true);
}

#[test]
fn a_drain_outlasts_a_restart_with_its_beginning_and_its_end() {
    let Some(bed) = cluster("toml-persist") else { return };
    let mark = bed.folder(0).join("moves/drained");
    for (options, has_end) in [("", false), ("--for 1h", true)] {
        assert!(standin(&bed, 1, &format!("drain 0 {options}")).contains("also across restarts"));
        status_shows(&bed, 1, |it| it["nodes"][0]["drained_since"].is_string());
        let before: Value = serde_json::from_str(&crate::standin(&bed, 1, "status --json")).unwrap();

        restart(&bed);
        for node in [0, 1] {
            status_shows(&bed, node, |it| {
                let drained = &it["nodes"][0];
                drained["drained"] == true
                    && drained["drained_since"] == before["nodes"][0]["drained_since"]
                    && drained["drained_seconds_left"].is_number() == has_end
                    && holder(it) == 1
            });
        }
        let log = log(&bed, 0);
        let (_, since_start) = log.rsplit_once("this node stays drained").expect("it is logged");
        assert!(!since_start.contains(" taking "), "{since_start}");

        standin(&bed, 2, "undrain 0");
        assert!(!mark.exists());
        status_shows(&bed, 1, |it| it["nodes"][0]["drain_persists"].is_null() && holder(it) == 0);
    }
}

#[test]
fn every_node_says_who_has_drained_paused_and_moved_and_why() {
    let Some(bed) = cluster("toml-who") else { return };
    let as_admin = |arguments: &str| shell(&bed, 2, &format!("SUDO_USER=admin {STANDIN} {arguments}"));
    let all_print = |arguments: &str, wanted: &str| {
        for node in ALL {
            shows(|| crate::standin(&bed, node, arguments), wanted);
        }
    };

    fails(&bed, 2, &format!("drain 0 --reason {}", "x".repeat(201)), (64, "expected at most 200"));
    fails(&bed, 2, "pause --reason 'two\nlines'", (64, "expected one line"));

    as_admin(r#"drain 0 --reason 'the "new" kernel'"#);
    all_print("why", r#"was drained by admin (the "new" kernel)"#);
    shell(&bed, 1, &format!("env -u SUDO_USER {STANDIN} pause --reason deployment"));
    restart(&bed);
    for node in ALL {
        status_shows(&bed, node, |it| {
            it["nodes"][0]["drained_by"] == json!({ "user": "admin", "reason": r#"the "new" kernel"# })
                && it["paused_by"] == json!({ "user": "root", "reason": "deployment" })
        });
    }
    all_print("status", "The cluster was paused by root (deployment).");
    all_print("status --verbose", r#"Ordered by: admin (the "new" kernel)."#);

    as_admin("undrain 0");
    as_admin(&format!("move {} 0 --reason closer", bed.addresses()[0]));
    all_print("status", "moved manually by admin (closer)");
    all_print("why", "moved by admin (closer)");
}

#[test]
fn a_drills_moves_say_whose_drill_it_was() {
    let Some(bed) = cluster("toml-who-drill") else { return };
    shell(&bed, 2, &format!("SUDO_USER=admin {STANDIN} drill --yes"));

    for node in ALL {
        let why = || crate::standin(&bed, node, "why");
        wait(LIMIT, || why().matches("moved by a drill of admin").count() == 2, why);
    }
}

#[test]
fn a_drain_that_cannot_be_stored_moves_the_address_and_says_so() {
    let Some(bed) = cluster("toml-unstored") else { return };
    fs::create_dir(bed.folder(0).join("moves/.standin-new.drained")).unwrap();
    for options in ["", "--for 1h"] {
        let said = standin(&bed, 1, &format!("drain 0 {options}"));
        assert!(said.contains("is served by node 1"), "{said}");
        assert!(
            Vec::from_iter(said.split_whitespace()).join(" ").contains("will not outlast a restart"),
            "{said}"
        );

        standin(&bed, 1, "undrain 0");
        status_shows(&bed, 1, |it| holder(it) == 0);
    }
    fails(&bed, 1, "drain 0 --persist", (1, "cannot write /var/lib/standin/drained"));
}

#[test]
fn a_timed_drain_is_stored_without_a_daemon_and_removed_when_it_ends() {
    let Some(bed) = cluster("toml-timed") else { return };
    let mark = bed.folder(0).join("moves/drained");
    bed.stop(0).unwrap();
    shell(&bed, 0, crate::instances::PRIVATE_ETC);
    shell(&bed, 0, &format!("install -D {FILE} /etc/standin/standin.toml"));
    assert!(standin(&bed, 0, "drain --for 2s --reason repair").contains("will start drained"));
    assert!(mark.exists());
    assert!(fs::read_to_string(mark.with_file_name("drained-private.json")).unwrap().contains("repair"));

    bed.start(0).unwrap();
    status_shows(&bed, 1, |it| holder(it) == 0 && !mark.exists());
}
