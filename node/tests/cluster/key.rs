//! A cluster by `standin.toml` needs a key, and gets another one while it serves; then what is forged, recorded or sent with a
//! wrong key changes nothing.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::socket::{setsockopt, sockopt};
use socket2::{Domain, Protocol, Socket, Type};
use standin_testbed::{Cluster, Options, assert_in_time, test_has, usable};

use crate::common::bed::{assert_unless_stalled, log, out_less_than, shows, standind, unique, wait};
use crate::{ALL, LIMIT, NODES, status, status_shows, wait_out_start_up, wait_until_healthy};

const PORT: u16 = 4379;
/// The folder of a node's files, as the node sees it.
const FILES: &str = "/etc/ctdb";

fn private(node: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 77, 0, node as u8 + 1)
}

/// The status and what is said by a script that finds `standin`.
fn shell(cluster: &Cluster, node: usize, script: &str) -> (i32, String) {
    let folder = Path::new(env!("CARGO_BIN_EXE_standin")).parent().expect("it is in a folder").display();
    let script = format!("exec 2>&1; PATH={folder}:$PATH; {script}");
    let said = cluster.bed.shell(node, &script).unwrap();
    (said.status, said.out)
}

fn copy_key(cluster: &Cluster, from: usize, to: usize) {
    let key = |node: usize| cluster.bed.folder(node).join("etc/key");
    // With its mode.
    fs::copy(key(from), key(to)).unwrap();
}

/// Runs a script that has to succeed.
#[track_caller]
fn run(cluster: &Cluster, node: usize, script: &str) {
    let (status, said) = shell(cluster, node, script);
    assert_eq!(status, 0, "{script}: {said}");
}

fn reload(cluster: &Cluster, node: usize) {
    run(cluster, node, "standin reload");
}

/// Waits until `standin status` on node 0 has these words.
#[track_caller]
fn tells(cluster: &Cluster, words: &str) {
    shows(|| shell(cluster, 0, "standin status").1, words);
}

/// Nothing has moved since, and no address was out for long.
fn nothing_happened(cluster: &Cluster, since: Instant, what: &str) {
    assert_eq!(cluster.observer.ever_twice(), [], "{what}: two hosts answered for one address");
    println!("{what}: worst outage {:?}", out_less_than(&cluster.client, since, Duration::from_secs(1)));
    // A host that stalls loses its lease, and with it its addresses.
    assert_unless_stalled(&cluster.bed, moves(cluster, since) == 0, &format!("{what}: an address has moved"));
}

fn moves(cluster: &Cluster, since: Instant) -> usize {
    cluster.bed.addresses().iter().map(|address| cluster.client.moves(*address, since)).sum()
}

/// IP packets that come to a node while something happens.
fn record(cluster: &Cluster, node: usize, meanwhile: impl FnOnce()) -> Vec<Vec<u8>> {
    const IP: i32 = 0x0800;
    let socket = cluster.bed.inside(node, || {
        Socket::new(Domain::PACKET, Type::DGRAM, Some(Protocol::from(i32::from((IP as u16).to_be()))))
    });
    let mut socket = socket.unwrap().unwrap();
    // Beyond `rmem_max`, which holds only a few seconds of packets.
    setsockopt(&socket, sockopt::RcvBufForce, &(16 << 20)).unwrap();
    meanwhile();
    socket.set_nonblocking(true).unwrap();
    let (mut packets, mut buffer) = (Vec::new(), vec![0; 65_536]);
    while let Ok(length) = socket.read(&mut buffer) {
        packets.push(buffer[..length].to_vec());
    }
    // To the port of nodes.
    packets.retain(|packet| packet.len() > 28 && packet[22..24] == PORT.to_be_bytes());
    packets
}

/// Sends whole IP packets from another host, whatever source they name.
fn play(cluster: &Cluster, from: usize, packets: &[Vec<u8>]) {
    let sent = cluster.bed.inside(from, || {
        let socket = Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::from(255))).unwrap();
        for packet in packets {
            let to = Ipv4Addr::new(packet[16], packet[17], packet[18], packet[19]);
            let _ = socket.send_to(packet, &SocketAddr::new(to.into(), 0).into());
        }
    });
    sent.unwrap();
}

/// Says this on a connection from one node's address to another. Fails if that node does not listen.
fn say(cluster: &Cluster, from: usize, to: usize, bytes: &[u8]) -> std::io::Result<()> {
    let said = cluster.bed.inside(from, || {
        let mut stream = TcpStream::connect((private(to), PORT))?;
        stream.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
        let _ = stream.write_all(bytes);
        let _ = stream.read_to_end(&mut Vec::new());
        Ok(())
    });
    said.unwrap()
}

/// The frame by which one node asks another to drain itself.
fn drain_command() -> Vec<u8> {
    const COMMAND: u8 = 3;
    // Drain, as drained, and without a duration.
    const DRAIN: [u8; 3] = [1, 1, 0];
    let id = 7_u64;
    let expires = 1_u64 << 50;

    let fields = [&[COMMAND][..], &id.to_le_bytes(), &DRAIN, &expires.to_le_bytes()].concat();
    let length = 8 + fields.len() as u32;
    [&b"STDN"[..], &length.to_le_bytes(), &fields].concat()
}

/// Whether a node reports itself as drained.
fn is_drained(cluster: &Cluster, node: usize) -> bool {
    status(&cluster.bed, node)["nodes"][node]["drained"] == true
}

/// What was sent on the connections of recorded packets, one each.
fn streams(packets: &[Vec<u8>]) -> Vec<Vec<u8>> {
    // By the sender's address and port.
    let mut streams: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
    for packet in packets.iter().filter(|packet| packet[9] == 6) {
        let from = [&packet[12..16], &packet[20..22]].concat();
        let data = 20 + usize::from(packet[32] >> 4) * 4;
        let length = usize::from(u16::from_be_bytes([packet[2], packet[3]]));
        streams.entry(from).or_default().extend(&packet[data..length]);
    }
    streams.into_values().filter(|bytes| !bytes.is_empty()).collect()
}

#[test]
fn only_nodes_with_the_key_have_a_say() {
    if !test_has(usable()) {
        return;
    }
    let cluster = Cluster::up(&unique("key"), &Options::new(NODES, &standind())).unwrap();
    let Cluster { bed, .. } = &cluster;
    cluster.start(&bed.cluster_file("status-group = 'games'")).unwrap();
    cluster.served_by(&ALL);
    wait_out_start_up(bed, &ALL);

    // A running daemon keeps its key, whatever the file says.
    let file = format!("{FILES}/standin.toml");
    run(&cluster, 0, &format!("cp {file} /run/saved.toml"));
    for (edit, why) in
        [("/key-file/d", "there is no `key-file`"), ("1i accept-without-key = true", "remove it")]
    {
        let (status, said) =
            shell(&cluster, 0, &format!("sed '{edit}' /run/saved.toml >{file}; standin reload"));
        assert!(status == 78 && said.contains(why), "{said}");
    }
    run(&cluster, 0, &format!("cp /run/saved.toml {file}"));

    let begin = Instant::now();
    run(&cluster, 0, &format!("standin key --next {FILES}/key"));
    reload(&cluster, 0);
    tells(&cluster, "Key: still missing on node 1 (10.77.0.2), 2 (10.77.0.3).");
    for node in [1, 2] {
        copy_key(&cluster, 0, node);
        reload(&cluster, node);
    }
    for node in 0..NODES {
        run(&cluster, node, &format!("sed -i 2d {FILES}/key"));
        reload(&cluster, node);
    }
    sleep(Duration::from_secs(6));
    nothing_happened(&cluster, begin, "another key");
    wait_until_healthy(bed, &[0]);

    // A user that only asks needs no root; what changes something is for root alone.
    let install = "install -m 755 $(command -v standin) /run/standin-for-all";
    run(&cluster, 0, install);
    let as_games = |what: &str| {
        shell(
            &cluster,
            0,
            &format!("setpriv --reuid=65534 --regid=60 --clear-groups /run/standin-for-all {what}"),
        )
    };
    wait(LIMIT, || as_games("status") == shell(&cluster, 0, "standin status"), || as_games("status").1);
    let (status, said) = as_games("drain 1");
    assert!(status != 0 && said.contains("permission denied"), "{said}");
    let (status, said) =
        shell(&cluster, 0, "setpriv --reuid=65534 --regid=65534 --clear-groups /run/standin-for-all status");
    assert!(status == 69 && said.contains("permission denied"), "{said}");

    // A command in plain text.
    say(&cluster, 2, 1, &drain_command()).unwrap();
    assert!(!is_drained(&cluster, 1), "a forged command has drained a node that has a key");

    // A node with another key is out and named, and the others serve on.
    let recorded = record(&cluster, 1, || {
        bed.stop(2).unwrap();
        bed.start(2).unwrap();
        wait_until_healthy(bed, &ALL);
        // Some heartbeats of the complete cluster.
        sleep(Duration::from_secs(1));
    });
    wait_until_healthy(bed, &[0]);
    run(&cluster, 2, &format!("cp -p {FILES}/key {FILES}/right; standin key --replace {FILES}/key"));
    reload(&cluster, 2);
    cluster.served_by(&[0, 1]);
    status_shows(bed, 0, |status| {
        let problems = status["nodes"][2]["problems"].to_string();
        problems.contains("has a different key from this node") && problems.contains("standin reload")
    });
    let (status, said) = shell(
        &cluster,
        2,
        &format!("chmod 644 {FILES}/key; standin reload; standin check {FILES}/standin.toml"),
    );
    assert!(status == 78 && said.matches("mode 644, expected 600").count() == 2, "{said}");

    // From the address of a node whose daemon does not run.
    bed.stop(2).unwrap();
    let lost = |node: usize| log(bed, node).matches("lease-lost").count();
    let (begin, leases) = (Instant::now(), [0, 1].map(lost));
    let streams = streams(&recorded);
    assert!(
        streams.iter().any(|bytes| bytes.starts_with(&[0xff, 0xff, 0xff, b'K'])),
        "{} streams",
        streams.len()
    );
    streams.iter().for_each(|bytes| say(&cluster, 2, 1, bytes).unwrap());
    (0..3).for_each(|_| play(&cluster, 2, &recorded));
    assert!([0, 1].iter().all(|&node| bed.runs(node).unwrap()), "a daemon was stopped");
    assert!(!bed.status(0).unwrap().nodes[2].up);

    // Many of them cost no lease.
    let sealed = recorded.iter().rfind(|packet| packet[9] == 17 && packet.len() > 100).expect("a heartbeat");
    let mut forged = vec![sealed.clone(); 100];
    forged.iter_mut().for_each(|packet| *packet.last_mut().unwrap() ^= 1);
    let (flood, before) = (Instant::now(), bed.usage(1).unwrap().processor);
    let mut count = 0;
    while flood.elapsed() < Duration::from_secs(3) {
        play(&cluster, 2, &forged);
        count += forged.len();
        sleep(Duration::from_millis(5));
    }
    let (took, lasted) = (bed.usage(1).unwrap().processor - before, flood.elapsed());
    println!("{count} forged datagrams in {lasted:?} took {took:?} of a processor");
    let kept_leases = [0, 1].map(lost) == leases;
    assert!(!kept_leases || moves(&cluster, begin) == 0, "forged or recorded packets moved an address");
    nothing_happened(&cluster, begin, "forged and recorded packets");
    assert_in_time!(kept_leases, "a lease was lost");

    run(&cluster, 2, &format!("mv {FILES}/right {FILES}/key"));
    bed.start(2).unwrap();
    wait_until_healthy(bed, &[0]);
}
