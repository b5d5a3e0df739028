//! A stored node list that is damaged.

use standin_leases::node_list_file::without_checksum;
use standin_testbed::Testbed;

use super::common::bed::shows;
use super::{ALL, FILE, NODES, STANDIN, hosts, shell, wait_until_healthy, write};

const LIST: &str = "/var/lib/standin/nodes";

/// Runs a command on node 0 that must refuse the list, and returns what it has printed, on one line.
fn refusal(bed: &Testbed, command: &str) -> String {
    let said = bed.shell(0, &format!("{command} 2>&1")).unwrap();
    let text = Vec::from_iter(said.out.split_whitespace()).join(" ");
    assert_eq!(said.status, 78, "{text}");
    assert!(text.contains(&format!("({LIST}) is damaged")), "{text}");
    text
}

#[test]
fn a_list_that_is_cut_is_refused_and_the_printed_remedy_works() {
    let Some(bed) = hosts("cut-list", NODES) else { return };
    write(&bed, &bed.cluster_file("timing = '1s'"));
    bed.start_all().unwrap();
    wait_until_healthy(&bed, &ALL);
    let stored = || bed.shell(0, &format!("cat {LIST}")).unwrap().out;
    // The first list is stored as a proposal, with version 0, just before it is committed.
    let committed = || {
        let list = stored();
        if list.starts_with("made 0 ") { String::new() } else { list }
    };
    shows(committed, " cluster ");
    bed.stop(0).unwrap();

    let whole = stored();
    let mut remedy = String::new();
    for list in [whole.clone(), without_checksum(&whole)] {
        shell(&bed, 0, &format!("printf %s '{list}' | head -n 2 >{LIST}"));
        refusal(&bed, &format!("{STANDIN} check {FILE}"));
        let text = refusal(&bed, &format!("timeout 30 {} --config {FILE}", env!("CARGO_BIN_EXE_standind")));
        remedy = text.split_once("run `").unwrap().1.split_once('`').unwrap().0.to_owned();
    }

    shell(&bed, 0, &remedy);
    bed.start(0).unwrap();
    shows(stored, &whole);
    wait_until_healthy(&bed, &ALL);
}
