//! `standin force-quorum` on real hosts.

use std::time::Duration;

use serde_json::{Value, json};
use standin_testbed::{Client, Network, Observer, Testbed};

use super::common::bed::{has_words, log, shows, wait};
use super::{ALL, LIMIT, NODES, STANDIN, hosts, nodes_line, section, served_by, shell, write};

/// Runs `standin` on node 0 without a terminal: what it prints, and its exit status.
fn standin(bed: &Testbed, arguments: &str) -> (String, i32) {
    let said = bed.shell(0, &format!("{STANDIN} {arguments} 2>&1 </dev/null")).unwrap();
    (said.out, said.status)
}

fn wait_for_status(bed: &Testbed, words: &str) {
    wait(LIMIT, || has_words(&standin(bed, "status").0, words), || standin(bed, "status").0);
}

fn is_refused(bed: &Testbed, arguments: &str, words: &str) {
    let refusal = || {
        let (said, status) = standin(bed, arguments);
        assert_eq!(status, 1, "{said}");
        said
    };
    shows(refusal, words);
}

#[test]
fn the_last_host_serves_once_no_other_answers_and_the_lost_ones_rejoin() {
    let Some(mut bed) = hosts("toml-force", NODES) else { return };
    let addresses = bed.addresses()[..NODES].to_vec();
    let six = "[[address]]\naddress = \"fd89:1::10/64\"\ninterface = \"eth1\"\n";
    write(&bed, &(nodes_line(&ALL) + &addresses.iter().map(section).collect::<String>() + six));
    let (client, observer) = (Client::asking(&bed, &addresses).unwrap(), Observer::start(&bed).unwrap());
    bed.start_all().unwrap();
    wait_for_status(&bed, "Cluster healthy.");
    is_refused(&bed, "force-quorum --yes", "a majority of the nodes is reachable");

    // The others are only cut off, and answer for all four addresses.
    bed.partition(Network::Private, &[&[1, 2], &[0]]).unwrap();
    served_by(&client, &[1, 2]);
    wait_for_status(&bed, "beacons show that other hosts are running");
    assert!(!standin(&bed, "status").0.contains("force-quorum"));
    is_refused(&bed, "force-quorum --yes", &format!("still answers for {} (and 3 more)", addresses[0]));

    bed.power_off(1).unwrap();
    bed.power_off(2).unwrap();
    bed.heal(Network::Private).unwrap();
    wait_for_status(&bed, "run `standin force-quorum`");
    is_refused(&bed, "force-quorum", "Risk of split brain");
    let (said, status) = standin(&bed, "force-quorum --yes --json");
    let result: Value = serde_json::from_str(&said).unwrap();
    assert!(status == 0 && result["voters"] == json!([0]) && result["stored"] == true, "{said}");
    served_by(&client, &[0]);
    wait_for_status(&bed, "(split brain)");
    shows(|| log(&bed, 0), "quorum-forced");

    bed.stop(0).unwrap();
    bed.start(0).unwrap();
    wait_for_status(&bed, "All addresses are served");
    assert!(standin(&bed, "force-quorum").0.starts_with("The quorum was forced already."));
    let on_terminal =
        format!("SHELL=/bin/sh script -qec 'stty cols 80; {STANDIN} force-quorum' /dev/null </dev/null");
    let shown = shell(&bed, 0, &on_terminal);
    assert!(shown.contains("Note:") && shown.lines().all(|line| line.len() <= 80), "{shown}");

    // Together they are a majority of the list that they have stored.
    for node in [1, 2] {
        bed.power_on(node).unwrap();
    }
    std::thread::scope(|threads| {
        for node in [1, 2] {
            let bed = &bed;
            threads.spawn(move || bed.start(node).unwrap());
        }
    });
    wait_for_status(&bed, "Cluster healthy.");
    let list = || shell(&bed, 1, "cat /var/lib/standin/nodes");
    wait(
        Duration::from_secs(10),
        || list().matches(" votes ").count() == NODES && !list().contains("forced"),
        list,
    );
    assert_eq!(observer.ever_twice(), [], "two hosts answered for one address");
}
