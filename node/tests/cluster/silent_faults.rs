//! Faults that move nothing and fail no request, so that only the status or `standin check` can show them.

use std::process::Command;

use serde_json::{Value, json};
use standin_testbed::Testbed;

use super::common::bed::{has_words, log, status};
use super::{
    FILE, LONG_LEASES, STANDIN, hosts, nodes_line, section, shell, standin, status_shows, wait_out_start_up,
    write,
};

const PAIR: [usize; 2] = [0, 1];

fn pair(name: &str) -> Option<Testbed> {
    let bed = hosts(name, 2)?;
    write(&bed, &(nodes_line(&PAIR) + LONG_LEASES + &section(&bed.addresses()[0])));
    bed.start_all().unwrap();
    wait_out_start_up(&bed, &PAIR);
    Some(bed)
}

fn on_switch(bed: &Testbed, rules: &str) {
    let status = Command::new("ip").args(["netns", "exec", &bed.space("switch"), "nft", rules]).status();
    assert!(status.unwrap().success(), "{rules}");
}

#[test]
fn both_nodes_show_a_connection_on_which_nothing_gets_through() {
    let Some(bed) = pair("tcp-stalled") else { return };
    let rule = "ip saddr 10.77.0.1 tcp dport 4379 ip length > 60 drop";
    on_switch(
        &bed,
        &format!("table bridge stall {{ chain c {{ type filter hook forward priority 0; {rule}; }}; }}"),
    );
    // Something to send.
    let connection = json!({ "version": 1, "command": "add-connection", "server": "10.78.1.1:80", "client": "10.78.9.9:5000" });
    let send = "import socket, sys; s = socket.socket(socket.AF_UNIX); s.connect('/run/standin/control.socket'); \
        s.sendall(sys.stdin.buffer.read()); print(s.recv(999))";
    assert!(shell(&bed, 0, &format!("echo '{connection}' | python3 -c \"{send}\"")).contains("done"));
    for node in PAIR {
        status_shows(&bed, node, |status| status["trouble_kinds"] == json!(["tcp_stalled"]));
        let text = standin(&bed, node, "status");
        assert!(has_words(&text, "nothing gets through by TCP from node 0 (10.77.0.1) to node 1"), "{text}");
    }
    on_switch(&bed, "delete table bridge stall");
    PAIR.iter().for_each(|node| status_shows(&bed, *node, |status| status["well"] == true));
}

#[test]
fn a_read_only_state_directory_is_a_risk_and_one_line_for_each_file() {
    let Some(bed) = pair("read-only") else { return };
    let remount = |mode: &str| shell(&bed, 1, &format!("mount -o remount,bind,{mode} /var/lib/standin"));
    bed.stop(1).unwrap();
    remount("ro");
    bed.start(1).unwrap();
    let has_risk = |status: &Value| {
        status["risk_kinds"].as_array().is_some_and(|all| all.contains(&json!("cannot_store")))
    };
    PAIR.iter().for_each(|node| status_shows(&bed, *node, has_risk));
    assert_eq!(status(&bed, 0)["nodes"][1]["cannot_store"], "/var/lib/standin (read-only file system)");
    for _ in 0..2 {
        let refusal = standin(&bed, 1, "drain --persist --force");
        assert!(refusal.contains("(read-only file system)"), "{refusal}");
    }
    let log = log(&bed, 1);
    assert_eq!(log.matches("cannot read or write a file path=/var/lib/standin/drained").count(), 1, "{log}");
    remount("rw");
    PAIR.iter().for_each(|node| status_shows(&bed, *node, |status| !has_risk(status)));
}

#[test]
fn check_fails_for_an_ipv6_address_on_an_interface_without_ipv6() {
    let Some(bed) = hosts("no-ipv6", 1) else { return };
    let check = |interface: &str| {
        write(
            &bed,
            &format!("{}[[address]]\naddress = 'fd78::100/64'\ninterface = {interface}\n", nodes_line(&[0])),
        );
        let output = bed.shell(0, &format!("{STANDIN} check {FILE}")).unwrap();
        println!("{}", output.out);
        (output.status, output.out.contains("IPv6 is switched off on eth1, so fd78::100 cannot be added"))
    };
    assert_eq!(check("'eth1'"), (0, false));
    shell(&bed, 0, "echo 1 >/proc/sys/net/ipv6/conf/eth1/disable_ipv6");
    assert_eq!(check("'eth1'"), (78, true));
    assert_eq!(check("['eth1', 'eth0']"), (0, true), "the address can use its other interface");
    shell(&bed, 0, "echo 0 >/proc/sys/net/ipv6/conf/eth1/disable_ipv6; ip link set eth1 mtu 1200");
    assert_eq!(check("'eth1'"), (78, true));
    bed.start(0).unwrap();
    status_shows(&bed, 0, |status| status["addresses"][0]["address"] == "fd78::100");
    assert_eq!(check("'eth1'"), (0, true), "the package must be able to restart this daemon");
}
