//! Addresses follow checks of their own, and a check that passes on one host raises no alarm.

use standin_testbed::{Network, Observer};

use crate::common::bed::{log, wait};
use crate::{ALL, LIMIT, NODES, STANDIN, hosts, nodes_line, section, shell, write};

#[test]
fn addresses_follow_the_primary_and_the_highest_score() {
    let Some(bed) = hosts("roles", NODES) else { return };
    let [writes, reads] = [0, 1].map(|at| bed.addresses()[at]);
    let check = |name: &str, more: &str| {
        format!("[[check]]\nname = '{name}'\ncommand = 'test -e /run/primary'\nevery = '100ms'\n{more}")
    };
    let priority =
        [(0, 104), (1, 102)].map(|(node, it)| format!("'{}' = {it}", Network::Private.address(node)));
    let file = [
        nodes_line(&ALL) + "metrics = '127.0.0.1:4380'\n",
        section(&writes) + "checks = ['primary']\n",
        section(&reads)
            + &format!("priority = {{ {} }}\nweights = {{ replica = 10 }}\n", priority.join(", ")),
        check("primary", "role = true\n"),
        check("replica", "invert = true\nalarm = 'all-down'\n"),
    ];
    write(&bed, &file.concat());
    let observer = Observer::start(&bed).unwrap();
    bed.start_all().unwrap();
    let prints = |node: usize, command: &str, expected: &str| {
        let output = || bed.shell(node, command).unwrap().out;
        wait(LIMIT, || output().contains(expected), || format!("expected {expected} in\n{}", output()));
    };
    let status = format!("{STANDIN} status; echo exit $?");
    let nagios = format!("{STANDIN} status --nagios");
    let metrics = "bash -c 'exec 3<>/dev/tcp/127.0.0.1/4380; printf \"GET /metrics HTTP/1.0\\r\\n\\r\\n\" >&3; cat <&3'";

    for (primary, replica) in [(0, 1), (1, 0)] {
        shell(&bed, replica, "rm -f /run/primary");
        shell(&bed, primary, "touch /run/primary");
        prints(primary, "ip address", &format!("{writes}/"));
        prints(replica, "ip address", &format!("{reads}/"));
        prints(2, &status, "Cluster healthy.\nexit 0");
        prints(2, &nagios, "OK: ");
        // Only a move that has settled is recorded.
        prints(
            2,
            &format!("{STANDIN} why {writes}"),
            Network::Private.address(primary).split('/').next().unwrap(),
        );
    }
    prints(
        0,
        &format!("{STANDIN} why {writes}"),
        "could not serve it: check primary is down: exited with status 1",
    );
    prints(0, &format!("{STANDIN} why {reads}"), "had a lower score than");
    prints(2, &format!("{STANDIN} move {writes} 2 2>&1"), "cannot serve it: check primary is down");
    prints(2, metrics, &format!("standin_address_standby{{address=\"{writes}\"}} 1"));
    prints(2, metrics, "standin_check_alarm{check=\"primary\"} 0");
    assert!(!log(&bed, 2).contains(" check-down "), "{}", log(&bed, 2));

    shell(&bed, 1, "rm /run/primary");
    prints(
        2,
        &nagios,
        &format!("CRITICAL: not served: {writes}; check primary, used by {writes}, is up on no node"),
    );
    prints(2, &status, "exit 1");
    prints(2, metrics, "standin_check_alarm{check=\"primary\"} 1");
    assert_eq!(observer.ever_twice(), [], "two hosts answered for one address");
}
