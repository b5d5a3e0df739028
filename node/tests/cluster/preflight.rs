//! `standin check` and `standin plan` against real checks, networks and firewalls.

use standin_testbed::Testbed;

use super::common::bed::{log, shows};
use super::{FILE, LONG_LEASES, STANDIN, hosts, nodes_line, section, shell, wait_until_healthy, write};

/// Runs a command on node 0. Its output, followed by `exit STATUS`, must have all these texts.
#[track_caller]
fn prints(bed: &Testbed, command: &str, wanted: &[&str]) {
    let output = shell(bed, 0, &format!("{STANDIN} {command} 2>&1; echo exit $?"));
    for text in wanted {
        assert!(output.contains(text), "`{command}` lacks {text:?}:\n{output}");
    }
}

#[test]
fn mistakes_are_warnings_and_commands_run_only_on_request() {
    let Some(bed) = hosts("pre-checks", 1) else { return };
    let (address, check) = (bed.addresses()[0], format!("check {FILE}"));
    let base = nodes_line(&[0]) + LONG_LEASES + "reset-clients = false\n" + &section(&address);
    let with =
        |options: &str| write(&bed, &format!("{base}[[check]]\nname = 'web'\ntimeout = '30s'\n{options}\n"));
    write(&bed, &base);
    bed.start(0).unwrap();
    wait_until_healthy(&bed, &[0]);

    with("command = 'echo $PWD >>/run/ran'");
    prints(&bed, &format!("{check} --strict"), &["check web: not run", "exit 0"]);
    prints(&bed, "plan", &["check web: not run", "No address would move"]);
    shell(&bed, 0, "test ! -e /run/ran");
    for command in [&check, "plan"] {
        prints(&bed, &format!("{command} --run-checks"), &["check web: passes"]);
    }
    assert_eq!(shell(&bed, 0, "cat /run/ran"), "/\n/\n");

    for (options, why) in [
        ("command = '/no/such --flag'", "/no/such is missing"),
        ("command = ['timeout', '2', 'sh', '/no/such']", "/no/such is missing"),
        ("command = 'true &&'", "syntax error"),
        ("http = 'http://127.0.0.1:9/'", "cannot connect to 127.0.0.1:9"),
        ("process = 'no-such'", "no such process"),
        ("file = '/run'\ninvert = true", "has `invert`"),
    ] {
        with(options);
        prints(&bed, &check, &["warning: check web", why, "exit 0"]);
        prints(&bed, "plan", &[why, "  not served", "exit 0"]);
    }
    prints(&bed, &format!("{check} --strict --json"), &["\"right\":false", "\"up\":false", "exit 78"]);
    with("process = 'standind'");
    prints(&bed, &check, &["check web: passes"]);
    // The process gets its name only after it has left the host's namespace.
    shell(
        &bed,
        0,
        "cp /bin/sleep /var/lib/boxed; setsid unshare --net /var/lib/boxed 600 </dev/null >/dev/null 2>&1 &",
    );
    with("process = 'boxed'\nany-namespace = true");
    shows(|| shell(&bed, 0, &format!("{STANDIN} {check}")), "check web: passes");
    with("process = 'boxed'");
    prints(&bed, &check, &["warning: check web", "any-namespace", "exit 0"]);

    with(&format!("tcp = '{address}:9'\ninvert = true\n{}", section(&[10, 79, 0, 9].into())));
    let warnings = ["tests the floating address", "none of its networks contains 10.79.0.9"];
    for command in [&check, "plan", "reload"] {
        prints(&bed, command, &warnings);
    }
    for warning in warnings {
        shows(|| log(&bed, 0), warning);
    }
}

#[test]
fn each_protocol_is_tried_with_and_without_daemons() {
    let Some(bed) = hosts("pre-peers", 2) else { return };
    write(
        &bed,
        &format!(
            "{}{LONG_LEASES}reset-clients = false\n{}",
            nodes_line(&[0, 1]),
            section(&bed.addresses()[0])
        ),
    );
    let check = format!("check {FILE} --strict");
    let blocked = |rule: &str, wanted: &str| {
        let chain = "type filter hook input priority 0; udp sport 4379 accept";
        shell(&bed, 1, &format!("nft 'table inet host {{ chain input {{ {chain}; {rule}; }}; }}'"));
        prints(
            &bed,
            &check,
            &[wanted, "ufw allow from 10.77.0.1 to any port 4379", "firewall-cmd", "exit 78"],
        );
        shell(&bed, 1, "nft delete table inet host");
    };
    prints(&bed, &check, &["no daemon runs on it yet", "exit 0"]);
    blocked("udp dport 4379 drop", "does not answer at UDP port");
    blocked("tcp dport 4379 reject", "TCP port 4379 (a firewall rejects it)");

    bed.start_all().unwrap();
    wait_until_healthy(&bed, &[0, 1]);
    let connections = || shell(&bed, 0, "ss -Htn state established dport = :4379 | awk '{ print $3 }'");
    shows(connections, "10.77.0.1:");
    let before = connections();
    prints(&bed, &check, &["this host is ready", "exit 0"]);
    assert_eq!(connections(), before, "the probe has displaced the daemon's connection");
    blocked("udp dport 4379 reject", "refuses UDP port");
    blocked("tcp flags == syn drop", "does not answer at TCP port");
    bed.stop(1).unwrap();
    prints(&bed, &check, &["no daemon runs on it yet", "exit 0"]);
}

#[test]
fn leftovers_of_keepalived_are_warnings() {
    let Some(bed) = hosts("pre-vrrp", 1) else { return };
    let (address, check) = (bed.addresses()[0], format!("check {FILE}"));
    shell(
        &bed,
        0,
        &format!("ip link set eth1 address 00:00:5e:00:01:33 && ip address add {address}/32 dev lo"),
    );
    write(&bed, &(nodes_line(&[0]) + &section(&address)));
    prints(&bed, &check, &["eth1 has a VRRP MAC address", "an IPVS real server needs a local route"]);
    write(&bed, &(nodes_line(&[0]) + "beacons = false\n" + &section(&address)));
    let output = shell(&bed, 0, &format!("{STANDIN} {check} 2>&1; true"));
    assert!(!output.contains("VRRP MAC"), "{output}");
}
