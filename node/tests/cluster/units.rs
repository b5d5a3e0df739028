//! Units follow their address. A shell script plays `systemctl`: a unit is active while its file exists.

use std::fs;

use crate::common::bed::{has_words, log, wait};
use crate::{
    ALL, LIMIT, LONG_LEASES, NODES, STANDIN, hosts, nodes_line, prefer, shell, wait_until_healthy, write,
};

const SYSTEMCTL: &str = r#"#!/bin/sh
verb=$1
while [ "$1" != -- ]; do shift; done; shift
for unit; do
    case $verb in
        start) : >"/run/$unit" ;;
        stop) rm -f "/run/$unit" ;;
        show) [ "$unit" != unknown.service ] || echo LoadState=not-found
            if [ -e "/run/$unit" ]; then echo ActiveState=active; else echo ActiveState=inactive; fi; echo; continue ;;
        *) continue ;;
    esac
    printf '%s %s, ' "$verb" "${unit%.*}" >>/run/calls
done
"#;

#[test]
fn units_follow_their_address_through_a_crash_and_a_killed_daemon() {
    let Some(bed) = hosts("units", NODES) else { return };
    fs::write(bed.root(0).unwrap().join("run/shared/systemctl"), SYSTEMCTL).unwrap();
    for node in ALL {
        shell(
            &bed,
            node,
            "mount -t tmpfs tmpfs /usr/local/sbin && install /run/shared/systemctl /usr/local/sbin",
        );
        shell(&bed, node, "test $(command -v systemctl) = /usr/local/sbin/systemctl");
    }
    let configure = |unit: &str| {
        let address = format!(
            "[[address]]\naddress = '198.51.100.1/32'\ninterface = 'eth1'\nunits = ['db.service', '{unit}']\n"
        );
        let check = "[[check]]\nname = 'web'\nfile = '/run/web.service'\nonly-on-holder = true\n";
        write(&bed, &format!("{}{LONG_LEASES}{address}{}{check}", nodes_line(&ALL), prefer(0)));
    };
    let prints = |node: usize, command: &str, expected: &str| {
        let output = || bed.shell(node, &(command.replacen("standin", STANDIN, 1) + " 2>&1")).unwrap().out;
        wait(
            LIMIT,
            || has_words(&output(), expected),
            || format!("expected {expected} in\n{}{}", output(), log(&bed, node)),
        );
    };
    configure("web.service");
    ALL.iter().for_each(|&node| bed.start(node).unwrap());
    wait_until_healthy(&bed, &ALL);
    prints(0, "cat /run/calls", "start db, start web,");
    prints(2, "standin status", "unit web.service up, check web up");

    shell(&bed, 2, &format!("{STANDIN} drain"));
    shell(&bed, 1, ": >/run/calls");
    shell(&bed, 0, "rm /run/web.service");
    prints(1, "cat /run/calls", "start db, start web,");
    prints(0, "cat /run/calls", "stop web, stop db,");
    prints(2, "standin status", "web.service has failed on node");
    bed.kill(1).unwrap();
    prints(1, "cat /run/calls", "start web, stop web, stop db,");

    for (unit, error) in [
        ("unknown.service", "systemd does not know it"),
        ("--help.service", "is not a unit name:"),
        ("$(true).service", "is not a unit name:"),
        ("*.service", "is not a unit name:"),
        ("web", "does not end in a type"),
        ("web@.service", "is a template,"),
    ] {
        configure(unit);
        prints(0, "standin reload", error);
    }
}
