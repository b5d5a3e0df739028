//! Published messages between a witness and real nodes, with the light header where the server has it.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use standin_testbed::assert_in_time;

use super::client::ask_all;
use super::cluster::{Cluster, LONG};

const COUNT: usize = 500;

/// Passes messages in both directions, and compares what they cost on the bus.
pub(crate) fn exchange(cluster: &Cluster, master: usize, witness: usize) {
    let is_valkey = cluster.ask(master, "INFO server").expect("it answers").contains("valkey_version");
    for (from, to, counter) in [(master, witness, "received"), (witness, master, "sent")] {
        let bytes = || -> usize {
            let info = cluster.ask(witness, "INFO stats").expect("it answers");
            let name = format!("standin_bus_bytes_{counter}:");
            info.lines().find_map(|line| line.strip_prefix(&name)?.trim().parse().ok()).expect("a counter")
        };
        cluster.wait("the header is as light as the server allows", |_| {
            let before = bytes();
            deliver(cluster, from, to);
            // Pings count too, and a full header has 2,256 bytes.
            ((bytes() - before) / COUNT < 1_000) == is_valkey
        });
    }
}

/// Publishes at one node; a subscriber at the other has to receive every message.
fn deliver(cluster: &Cluster, from: usize, to: usize) {
    let mut subscriber = TcpStream::connect(cluster.address(to)).expect("it listens");
    subscriber.set_read_timeout(Some(LONG)).expect("it is ours");
    subscriber.write_all(b"SUBSCRIBE news\r\n").expect("it is open");
    let mut expect = |wanted: &str| {
        let mut got = vec![0; wanted.len()];
        assert_in_time!(subscriber.read_exact(&mut got).is_ok(), "messages from node {from} are missing");
        assert_eq!(String::from_utf8_lossy(&got), wanted);
    };
    expect("*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n");
    ask_all(&cluster.address(from), &["PUBLISH news hello"; COUNT]).expect("it answers");
    expect(&"*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$5\r\nhello\r\n".repeat(COUNT));
}
