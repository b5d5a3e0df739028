//! The hook `verdict` on real daemons: its variables, its own queue, and that one node sends.

use standin_testbed::Testbed;

use crate::common::bed::wait;
use crate::{ALL, LIMIT, LONG_LEASES, hosts, nodes_line, section, shell, wait_until_healthy, write};

/// The hook `start` blocks the node's queue throughout.
const HOOKS: &str = r#"[commands]
timeout = '5m'
start = 'sleep 200'
verdict = 'printf "%s|%s|%s\n" "$STANDIN_VERDICT" "$STANDIN_REASON" "$STANDIN_MESSAGE" >>/run/messages'
"#;

fn messages(bed: &Testbed, node: usize) -> String {
    shell(bed, node, "cat /run/messages")
}

#[test]
#[ignore = "slow: a daemon reports no outage in its first minute"]
fn slow_the_start_and_a_lost_quorum_are_reported_once() {
    let Some(mut bed) = hosts("verdict", 3) else { return };
    let address = bed.addresses()[0];
    write(&bed, &(nodes_line(&ALL) + LONG_LEASES + &section(&address) + HOOKS));
    for node in ALL {
        shell(&bed, node, ": >/run/messages");
    }
    bed.start_all().unwrap();
    wait_until_healthy(&bed, &ALL);

    let of_all = || ALL.map(|node| messages(&bed, node)).concat();
    wait(LIMIT, || !of_all().is_empty(), || "no message".into());
    let started = format!("HEALTHY: the cluster has started; {address} is served, and 3 nodes are up.");
    assert_eq!(of_all(), format!("HEALTHY|{started}|{started}\n"));

    shell(&bed, 2, ": >/run/messages");
    bed.power_off(0).unwrap();
    bed.power_off(1).unwrap();
    wait(2 * LIMIT, || !messages(&bed, 2).is_empty(), || "no message of the outage".into());
    let message = messages(&bed, 2);
    assert!(message.starts_with("OUTAGE|OUTAGE: no quorum"), "{message}");
    assert!(message.contains("hears no other node") && message.contains("\n  Next step: "), "{message}");
}
