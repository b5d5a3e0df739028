//! `apply` and `reload` take no address from another machine, unless they are forced.

use super::{FILE, Reader};
use crate::common::bed::{has_words, shows};

const NETWORK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/manual/answering_network.py");
const INIT: &str = "standin init --nodes a=10.0.0.1,b=10.0.0.2 --address";

/// The host that is no node.
const STRANGER: usize = 2;

/// Two hosts for a pair. The third is their gateway, 192.0.2.1, and also has 192.0.2.20.
fn beside_a_stranger(name: &str) -> Option<Reader> {
    let reader = Reader::new(name, 3)?;
    reader.on(STRANGER, "ip address add 192.0.2.1/24 dev eth0; ip address add 192.0.2.20/24 dev eth0");
    for host in 0..2 {
        reader.on(host, "ip route replace default via 192.0.2.1");
    }
    reader.start_sshd([1]);
    Some(reader)
}

fn adding(address: &str) -> String {
    format!("printf '[[address]]\\naddress = \"{address}/24\"\\n' >>{FILE}")
}

fn is_refused(reader: &Reader, command: &str, words: &str) {
    let output = reader.execute(0, command);
    let text = output.out + &output.err;
    assert!(output.status == 78 && has_words(&text, words) && text.contains("`--force`"), "{text}");
}

#[test]
fn a_new_cluster_takes_neither_the_gateway_nor_the_address_of_a_host() {
    let Some(reader) = beside_a_stranger("taken-new") else { return };
    reader.on(0, &format!("{INIT} 192.0.2.1/24"));
    is_refused(&reader, "standin apply --yes", "serving 192.0.2.1 would cut the network off");

    reader.on(0, &format!("sed -i 's|192.0.2.1/|192.0.2.20/|' {FILE}"));
    is_refused(&reader, "standin apply --yes", "serving 192.0.2.20 would displace another machine");
    reader.on(1, &format!("test ! -e {FILE}"));

    assert!(reader.on(0, "standin apply --dry-run --force").contains("Steps:"));
}

#[test]
fn a_switch_over_needs_no_force() {
    let Some(reader) = beside_a_stranger("taken-switch") else { return };
    reader.on(0, &format!("{INIT} 192.0.2.20/24; standin apply --yes --no-start"));
    for host in 0..2 {
        reader.on(host, "standin drain");
    }

    let output = reader.execute(0, "standin apply --dry-run");
    assert!(output.ok() && output.out.contains("start the daemon"), "{output:?}");
}

#[test]
fn a_reload_tells_a_stranger_from_a_node_that_was_reloaded_first() {
    let Some(reader) = beside_a_stranger("taken-reload") else { return };
    reader.on(0, &format!("{INIT} 192.0.2.10/24; standin apply --yes; cp {FILE} first.toml"));
    let restore = format!("cp first.toml {FILE}");

    is_refused(&reader, &format!("{}; standin reload", adding("192.0.2.1")), "its gateway");
    is_refused(&reader, &format!("{restore}; {}; standin reload", adding("192.0.2.20")), "another machine");
    assert!(!reader.on(0, "standin addresses").contains("192.0.2.20"));

    reader.on(0, &restore);
    let add_unused = format!("{}; standin reload", adding("192.0.2.30"));
    reader.on(0, &add_unused);
    shows(|| reader.on(0, "ip -o address"), "192.0.2.30/");
    reader.on(1, &add_unused);

    // A drained host asks nobody, so its reload proves nothing.
    let add_taken = format!("{}; standin reload", adding("192.0.2.20"));
    reader.on(1, &format!("standin drain; {add_taken}"));
    is_refused(&reader, &add_taken, "another machine");
}

#[test]
fn a_network_that_answers_for_every_address_needs_no_force() {
    let Some(reader) = beside_a_stranger("taken-proxy") else { return };
    reader.spawn(STRANGER, "proxy", &format!("python3 {NETWORK} 02:00:00:00:77:77 192.0.2.0/24 broadcasts"));
    shows(|| reader.execute(STRANGER, "cat /run/proxy.log").out, "listening");

    let output = reader.on(0, &format!("{INIT} 192.0.2.10/24 >/dev/null; standin apply --dry-run"));
    assert!(has_words(&output, "already answers for 192.0.2.10"), "{output}");
}
