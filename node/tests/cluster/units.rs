//! Units follow their address. A shell script plays `systemctl`: a unit is active while its file exists, and does not
//! start while `/run/broken` does. If `/run/slow` exists, a stop waits for `/run/may-stop`.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use standin_testbed::test_network::wait_until_safe;
use standin_testbed::{Network, Observer, Testbed, comes_true};

use crate::common::bed::{assert_unless_stalled, has_words, log, wait};
use crate::{
    ALL, LIMIT, LONG_LEASES, NODES, STANDIN, hosts, nodes_line, prefer, reload_by_signal, section, shell,
    wait_until_healthy, write,
};

const SYSTEMCTL: &str = r#"#!/bin/sh
verb=$1
if [ "$verb" = stop ] && [ -e /run/slow ]; then
    [ "$2" != --no-block ] || exit 0
    : >/run/stopping
    until [ -e /run/may-stop ]; do sleep 0.1; done
fi
while [ "$1" != -- ]; do shift; done; shift
for unit; do
    case $verb in
        start) [ -e /run/broken ] || : >"/run/$unit" ;;
        stop) rm -f "/run/$unit" ;;
        show) [ "$unit" != unknown.service ] && [ ! -e /run/unknown ] || echo LoadState=not-found
            if [ -e "/run/$unit" ]; then echo ActiveState=active; else echo ActiveState=inactive; fi; echo; continue ;;
        *) continue ;;
    esac
    printf '%s %s, ' "$verb" "${unit%.*}" >>/run/calls
done
"#;

fn hosts_with_systemctl(name: &str) -> Option<Testbed> {
    let bed = hosts(name, NODES)?;
    fs::write(bed.root(0).unwrap().join("run/shared/systemctl"), SYSTEMCTL).unwrap();
    for node in ALL {
        shell(
            &bed,
            node,
            "mount -t tmpfs tmpfs /usr/local/sbin && install /run/shared/systemctl /usr/local/sbin",
        );
        shell(&bed, node, "test $(command -v systemctl) = /usr/local/sbin/systemctl");
    }
    Some(bed)
}

#[test]
fn units_follow_their_address_through_a_crash_and_a_killed_daemon() {
    let Some(bed) = hosts_with_systemctl("units") else { return };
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

#[test]
fn a_drain_is_undone_if_the_service_fails_everywhere_else() {
    let Some(bed) = hosts_with_systemctl("undone") else { return };
    let address = "[[address]]\naddress = '198.51.100.1/32'\ninterface = 'eth1'\n";
    let file = format!("{}{LONG_LEASES}{address}{}", nodes_line(&ALL), prefer(0));
    write(&bed, &format!("{file}units = ['web.service']\n"));
    // Exit statuses follow the output.
    let run =
        |arguments: &str| bed.shell(0, &format!("{STANDIN} {arguments} 2>&1; echo status $?")).unwrap().out;
    let prints = |arguments: &str, expected: &[&str]| {
        let output = run(arguments);
        assert!(
            expected.iter().all(|words| has_words(&output, words)),
            "{arguments}: {output}{}",
            log(&bed, 0)
        );
    };
    shell(&bed, 1, ": >/run/broken");
    // A daemon starts although systemd does not know its unit.
    shell(&bed, 2, ": >/run/broken; : >/run/unknown");
    ALL.iter().for_each(|&node| bed.start(node).unwrap());
    let is_ready = || {
        let status = run("status");
        ["unit web.service up", "systemd does not know it", "3 of 3 nodes are up"]
            .iter()
            .all(|it| has_words(&status, it))
            && !status.contains("only node")
    };
    wait(LIMIT, is_ready, || run("status"));

    prints("drain", &["is not drained: the drain was undone", "is served by node 0", "status 1"]);
    shell(&bed, 0, "test -e /run/web.service");
    prints("drain --force", &["is drained until", "NOT AVAILABLE: unit web.service has failed", "status 1"]);
    prints("status --nagios", &["CRITICAL: not available: 198.51.100.1", "status 2"]);
    prints("undrain", &["status 0"]);
    wait(LIMIT, || has_words(&run("status"), "unit web.service up"), || run("status"));

    write(&bed, &file);
    prints("plan", &["Unit web.service would stop on node 0"]);
    prints("reload", &["Unit web.service stops on this host"]);
}

/// Each node gives up one address, for another reason.
#[test]
fn the_kernel_fence_keeps_an_address_until_its_unit_has_stopped() {
    /// Longer than the 2.25 s for which the kernel may keep an address that is not renewed.
    const STOP_TIME: Duration = Duration::from_secs(3);
    /// Several renewals.
    const OBSERVATION: Duration = Duration::from_secs(1);
    const REASONS: [&str; NODES] = ["drain", "graceful stop", "reload"];

    let Some(bed) = hosts_with_systemctl("slow-units") else { return };
    let observer = Observer::start(&bed).unwrap();
    let service = |node: usize, eligible: &[usize]| {
        let eligible = Vec::from_iter(eligible.iter().map(|&node| Network::Private.address(node)));
        let options = format!("nodes = {eligible:?}\nunits = ['app{node}.service']\nstop-timeout = '2m'\n");
        section(&bed.addresses()[node]) + &prefer(node) + &options
    };
    let settings = "fence = 'kernel'\n[placement]\nreturn-home = true\nreturn-home-after = '0s'\n";
    let remaining = nodes_line(&ALL) + LONG_LEASES + settings + &service(0, &[0, 2]) + &service(1, &[1]);
    write(&bed, &(remaining.clone() + &service(2, &[2])));
    let has_file = |node: usize, name: &str| bed.root(node).unwrap().join("run").join(name).exists();
    let has_address = |node: usize| bed.reachable_on(node).unwrap().contains(&bed.addresses()[node]);
    let runs_unit = |node: usize| has_file(node, &format!("app{node}.service"));
    bed.start_all().unwrap();
    let is_settled = || ALL.into_iter().all(runs_unit) && !has_file(2, "app0.service");
    wait(LIMIT, is_settled, || "the units do not run on their preferred nodes".into());
    wait_until_healthy(&bed, &ALL);

    let wait_for_stop = |node: usize| {
        wait(LIMIT, || has_file(node, "stopping"), || format!("the {} stops no unit", REASONS[node]));
    };
    ALL.into_iter().for_each(|node| drop(shell(&bed, node, ": >/run/slow")));
    write(&bed, &remaining);
    ALL.into_iter().for_each(|node| reload_by_signal(&bed, node));
    wait_for_stop(2);
    shell(&bed, 0, &format!("setsid {STANDIN} drain </dev/null >/dev/null 2>&1 &"));
    wait_for_stop(0);
    shell(&bed, 1, "kill -s TERM $(cat /run/standin/standind.pid)");
    wait_for_stop(1);

    let mut expired = BTreeSet::new();
    let _ = comes_true(STOP_TIME, || {
        expired.extend(ALL.into_iter().filter(|&node| !has_address(node)).map(|node| REASONS[node]));
        expired.len() == NODES
    });
    assert!(ALL.into_iter().all(runs_unit));
    let message = format!("the address was removed before its unit had stopped, in: {expired:?}");
    assert_unless_stalled(&bed, expired.is_empty(), &message);

    ALL.into_iter().for_each(|node| drop(shell(&bed, node, ": >/run/may-stop")));
    wait_until_safe("the addresses are removed", || !ALL.into_iter().any(has_address));
    wait(LIMIT, || has_file(2, "app0.service"), || "the drained node's service has not moved".into());
    wait(LIMIT, || !bed.runs(1).unwrap(), || "the stopping daemon has not exited".into());
    assert!(!comes_true(OBSERVATION, || ALL.into_iter().any(has_address)), "an address was restored");
    assert_eq!(observer.ever_twice(), [], "two hosts answered for one address");
}

#[test]
fn a_drill_finds_a_unit_that_does_not_start_and_tries_it_again() {
    let Some(bed) = hosts_with_systemctl("units-drill") else { return };
    let address = "[[address]]\naddress = '198.51.100.1/32'\ninterface = 'eth1'\nunits = ['web.service']\n";
    let hosts = [0, 1].map(|node| Network::Private.address(node).to_string());
    write(&bed, &format!("{}{LONG_LEASES}{address}nodes = {hosts:?}\n{}", nodes_line(&ALL), prefer(0)));
    bed.start_all().unwrap();
    crate::wait_out_start_up(&bed, &ALL);
    let drill = |exit_status: i32, phrases: &[&str]| {
        let output = bed.shell(2, &format!("{STANDIN} drill --yes")).unwrap();
        println!("{}", output.out);
        assert_eq!(output.status, exit_status, "{output:?}");
        assert!(phrases.iter().all(|phrase| has_words(&output.out, phrase)), "{}", output.out);
        assert_eq!(
            [0, 1].map(|node| bed.shell(node, "test -e /run/web.service").unwrap().ok()),
            [true, false]
        );
    };
    shell(&bed, 1, "touch /run/broken");
    drill(
        1,
        &[
            "stops and starts web.service",
            "FAILED  unit web.service has failed",
            "`systemctl status web.service`",
        ],
    );
    shell(&bed, 1, "rm /run/broken");
    drill(0, &["PASSED", "No client was asked"]);
}
