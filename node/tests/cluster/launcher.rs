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
fn roots_checks_get_a_home_although_the_daemon_has_none() {
    let Some(bed) = hosts("home", 1) else { return };
    let check = "[[check]]\nname = 'home'\ncommand = 'echo $HOME >/run/events'\n";
    write(&bed, &(nodes_line(&[0]) + &section(&bed.addresses()[0]) + check));
    let standind = env!("CARGO_BIN_EXE_standind");
    shell(&bed, 0, &format!("env -u HOME setsid -f {standind} --config {} >/dev/null 2>&1", crate::FILE));
    expect_events(&bed, shell(&bed, 0, "getent passwd 0 | cut -d : -f 6").trim());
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

#[test]
fn a_timeout_ends_commands_in_other_sessions_but_no_daemon_in_the_background() {
    let hooks = r#"address-up = """
        setsid sleep 701 &
        (setsid sleep 702 & exec sleep 601) &
        setsid sleep 602 | cat &
        setsid -w sh -c 'trap "" TERM; sleep 603' | cat &
        su nobody -s /bin/sh -c 'setsid -f sleep 703; sleep 604 | cat'
        """
        [commands]
        timeout = '5s'
    "#;
    let Some(bed) = start("sessions", hooks) else { return };
    let running = || bed.shell(0, "pgrep -af '^sleep [67]0' | cut -d' ' -f3 | sort | xargs").unwrap().out;
    wait(LIMIT, || running().trim() == "601 602 603 604 701 702 703", running);
    wait(LIMIT, || !running().contains("60"), running);
    assert_eq!(running().trim(), "701 702 703");
}

#[test]
fn all_threads_are_confined_and_hooks_are_not() {
    const FIELDS: &str = "grep -hE \"^(Cap(Prm|Eff|Bnd)|NoNewPrivs|Seccomp):\"";
    let hook = format!("address-up = '{FIELDS} /proc/self/status >/run/events'\n");
    let Some(bed) = start("confined", &hook) else { return };
    expect_events(&bed, shell(&bed, 0, &format!("{FIELDS} /proc/self/status | xargs")).trim());
    let expect = |process: &str, allowed: &[u8]| {
        let allowed: u64 = allowed.iter().map(|bit| 1 << bit).sum();
        let read =
            || bed.shell(0, &format!("{FIELDS} /proc/$({process})/task/*/status | sort -u")).unwrap().out;
        let is_right = |line: &str| match line.split_once(":\t").unwrap() {
            ("NoNewPrivs", value) => value == "1",
            ("Seccomp", value) => value == "2",
            (_, set) => u64::from_str_radix(set, 16).unwrap() & !allowed == 0,
        };
        wait(LIMIT, || read().lines().map(is_right).eq([true; 5]), || read() + &log(&bed, 0));
    };
    // Before Linux 5.8, CAP_SYS_ADMIN stands for CAP_BPF.
    let bpf = if shell(&bed, 0, "cat /proc/sys/kernel/cap_last_cap").trim().parse::<u8>().unwrap() < 39 {
        21
    } else {
        39
    };
    expect("cat /run/standin/standind.pid", &[0, 2, 10, 12, 13, 14, 23, bpf]);
    let guard = "pgrep -x standind-guard -P $(cat /run/standin/standind.pid)";
    expect(guard, &[10, 12, 14, 23, bpf]);
    let first = shell(&bed, 0, guard);
    shell(&bed, 0, &format!("kill -KILL {first}"));
    expect(&format!("{guard} | grep -vx {}", first.trim()), &[10, 12, 14, 23, bpf]);
}

#[test]
fn a_daemon_without_its_launcher_releases_its_address_and_fails() {
    let hooks = "address-up = 'echo up >>/run/events'\naddress-down = 'echo down >>/run/events'\n";
    let Some(bed) = start("no-launcher", hooks) else { return };
    expect_events(&bed, "up");
    // Started again by a shell that reports its status.
    let command = shell(&bed, 0, "xargs -0 </proc/$(cat /run/standin/standind.pid)/cmdline");
    bed.stop(0).unwrap();
    shell(&bed, 0, &format!("setsid -f sh -c '{}; echo $? >>/run/events' >/run/output 2>&1", command.trim()));
    expect_events(&bed, "up down up");
    let addresses = || shell(&bed, 0, "ip -o -4 address").lines().count();
    let before = addresses();
    shell(&bed, 0, "kill -KILL $(pgrep -x standind-launch -P $(cat /run/standin/standind.pid))");
    expect_events(&bed, "up down up 71");
    assert_eq!(addresses(), before - 1);
    assert!(shell(&bed, 0, "cat /run/output").contains("the launcher process has failed"));
    bed.start(0).unwrap();
    expect_events(&bed, "up down up 71 down up");
}
