//! Hooks while the daemon or its launcher is killed or frozen, and what they leave in the background.

use standin_testbed::Testbed;

use crate::common::bed::{log, wait};
use crate::{LIMIT, LONG_LEASES, STANDIN, hosts, nodes_line, section, shell, wait_until_healthy, write};

/// Starts one node with one address, whose section ends with these options.
fn start(name: &str, options: &str) -> Option<Testbed> {
    let bed = hosts(name, 1)?;
    write(&bed, &(nodes_line(&[0]) + LONG_LEASES + &section(&bed.addresses()[0]) + options));
    bed.start(0).unwrap();
    Some(bed)
}

#[track_caller]
fn expect_events(bed: &Testbed, expected: &str) {
    let events = || bed.shell(0, "xargs </run/events").unwrap().out;
    wait(
        LIMIT,
        || events().trim() == expected,
        || format!("expected {expected}, found {}{}", events(), log(bed, 0)),
    );
}

#[test]
fn address_down_runs_once_and_in_order_if_the_daemon_is_killed_or_frozen() {
    let hooks = "address-up = 'echo up >>/run/events'\n\
                 address-down = 'while [ -e /run/slow ]; do sleep 0.1; done; echo down >>/run/events'\n\
                 [commands]\ntimeout = '1h'\n";
    let Some(bed) = start("own-hooks", hooks) else { return };
    expect_events(&bed, "up");
    wait_until_healthy(&bed, &[0]);

    // The next launcher must learn of the cleanup.
    let launcher = shell(&bed, 0, "sleep 0.5; pgrep -x standind-launch -P $(cat /run/standin/standind.pid)");
    shell(&bed, 0, &format!("kill -KILL {launcher}"));
    wait(LIMIT, || log(&bed, 0).contains("the launcher process has failed"), || log(&bed, 0));
    shell(&bed, 0, "sleep 1");
    bed.pause(0, true).unwrap();
    expect_events(&bed, "up down");
    bed.pause(0, false).unwrap();
    expect_events(&bed, "up down up");

    shell(&bed, 0, "touch /run/slow");
    bed.kill(0).unwrap();
    bed.start(0).unwrap();
    wait_until_healthy(&bed, &[0]);
    shell(&bed, 0, "sleep 0.5; rm /run/slow");
    expect_events(&bed, "up down up down up");

    bed.stop(0).unwrap();
    wait(LIMIT, || !bed.shell(0, "pgrep -f ^standind-launch").unwrap().ok(), || log(&bed, 0));
    expect_events(&bed, "up down up down up down");
}

#[test]
fn a_daemon_that_a_hook_has_started_survives_its_timeout_and_may_print() {
    let hooks = "address-up = 'setsid -f sh -c \"until [ -e /run/go ]; do sleep 0.1; done; echo; echo alive >/run/events\"; \
                 echo stuck; timeout 700 sleep 603'\n[commands]\ntimeout = '2s'\n";
    let Some(bed) = start("detached", hooks) else { return };
    let status = || bed.shell(0, &format!("{STANDIN} status --json")).unwrap().out;
    wait(LIMIT, || status().contains("timed out: stuck"), status);
    bed.kill(0).unwrap();
    let left = || bed.shell(0, "pgrep -af '^(sleep 603|standind-launch)'").unwrap().out;
    wait(LIMIT, || left().is_empty(), left);
    shell(&bed, 0, "touch /run/go");
    expect_events(&bed, "alive");
}
