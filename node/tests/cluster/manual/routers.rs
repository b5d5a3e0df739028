//! The guide "A pair of routers", with the real conntrackd. The third host is a client, and the fourth a server on the uplink.

use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::Duration;

use standin_testbed::Network;

use super::{Reader, blocks, has_programs, section};
use crate::LIMIT;

const GUIDE: &str = "guides/routers.md";
const CLIENT: usize = 2;
const SERVER: usize = 3;
const SERVER_ADDRESS: &str = "198.51.100.4:80";
const PAUSE_BETWEEN_BYTES: Duration = Duration::from_millis(5);

#[test]
#[ignore = "slow: needs conntrackd"]
fn slow_a_download_survives_moves_a_power_loss_and_a_pulled_uplink() {
    if !has_programs(&["conntrackd", "conntrack", "nft"]) {
        return;
    }
    let Some(mut reader) = Reader::new("guide-nat", 4) else { return };
    reader.on(CLIENT, "ip link set eth1 down; ip route add 198.51.100.0/24 via 10.0.0.254");
    reader.on(SERVER, "ip link set eth0 down; ip address add 198.51.100.4/24 dev eth1");
    (0..2).for_each(|router| set_up(&reader, router));
    reader.follow_text(&section(GUIDE, "2. Start Standin"));
    reader.wait_until_healthy();
    reader.assert_no_warnings();
    reader.on(1, "systemctl stop conntrackd");
    reader.run("# On 10.0.0.1\nstandin status --nagios", Some("WARNING: …check conntrackd…"));
    reader.on(1, "systemctl start conntrackd");
    reader.wait_until_healthy();

    let download = Download::start(&reader);
    (0..2).for_each(|router| wait_for_connection(&reader, router));
    // The client runs the drill's test.
    reader.spawn(SERVER, "web", "python3 -m http.server --bind 198.51.100.4 8080");
    reader.on(SERVER, "until ss -ltn | grep -q :8080; do sleep 0.1; done");
    let on_client = "# On 10.0.0.3\nexport no_proxy=198.51.100.4";
    reader.follow_text(&section(GUIDE, "3. Try a failover").replace("# On your machine", on_client));
    download.assert_continues();

    // The download now depends on a router that has only inherited it. That one must pass it on to its rebooted partner.
    reader.on(0, "standin move 10.0.0.254 10.0.0.1");
    reader.bed.power_off(0).unwrap();
    wait_for_addresses(&reader, 1);
    download.assert_continues();
    reader.bed.power_on(0).unwrap();
    reader.prepare(0);
    set_up(&reader, 0);
    reader.on(0, "systemctl start standin");
    reader.wait_until_healthy();
    wait_for_connection(&reader, 0);

    reader.on(1, "standin move 10.0.0.254 10.0.0.2");
    reader.bed.cable(1, Network::Public, false).unwrap();
    wait_for_addresses(&reader, 0);
    download.assert_continues();
}

#[test]
fn the_uplink_reaches_neither_the_clients_nor_the_routers_ports() {
    if !has_programs(&["nft"]) {
        return;
    }
    let Some(reader) = Reader::new("guide-uplink", 4) else { return };
    reader.substitute("conntrackd", "");
    reader.on(CLIENT, "ip link set eth1 down; ip route add 198.51.100.0/24 via 10.0.0.1");
    reader.on(SERVER, "ip link set eth0 down; ip address add 198.51.100.4/24 dev eth1");
    reader.on(SERVER, "ip route add 10.0.0.0/24 via 198.51.100.1");
    set_up(&reader, 0);
    reader.on(0, "ip address add 198.51.100.10/24 dev eth1; sysctl -w net.ipv4.ip_forward=0");
    reader.reload_firewall_as_at_boot(0);
    reader.on(0, "sysctl -p /etc/sysctl.d/router.conf");

    let listen = |host| reader.bed.inside(host, || TcpListener::bind("0.0.0.0:80")).unwrap().unwrap();
    let _listeners = [0, CLIENT, SERVER].map(listen);
    reader.wait_for_port(CLIENT, SERVER_ADDRESS);
    reader.wait_for_port(CLIENT, "10.0.0.1:80");
    let closed = ["10.0.0.3:80", "10.0.0.1:80", "198.51.100.10:80"];
    for target in closed {
        assert!(!reader.reaches(SERVER, target), "the uplink reaches {target}");
    }

    // Only the guide's rules have kept the uplink out.
    reader.on(0, "nft flush ruleset");
    closed.iter().for_each(|target| reader.wait_for_port(SERVER, target));
}

/// The guide's first step, on one router.
fn set_up(reader: &Reader, router: usize) {
    let (own, other) = (router + 1, 2 - router);
    reader.on(router, &format!("ip address add 198.51.100.{own}/24 dev eth1"));
    for (language, text) in blocks(&section(GUIDE, "1. Forward, and copy the connections")) {
        if language == "conf" {
            let pair = |own, other| {
                format!("IPv4_address 10.0.0.{own}\n        IPv4_Destination_Address 10.0.0.{other}")
            };
            reader.install(router, &text.replace(&pair(1, 2), &pair(own, other)));
        } else {
            reader.on(router, text);
        }
    }
}

fn wait_for_addresses(reader: &Reader, router: usize) {
    for address in ["10.0.0.254/", "198.51.100.10/"] {
        reader.on(router, &format!("until ip address | grep -F {address}; do sleep 0.1; done"));
    }
}

fn wait_for_connection(reader: &Reader, router: usize) {
    reader.on(router, "until conntrack -L -p tcp --dport 80 | grep ESTABLISHED; do sleep 0.1; done");
}

/// A busy connection through the NAT. Only the server sends, so it stalls at a router that does not know it.
struct Download {
    reads: Receiver<io::Result<()>>,
}

impl Download {
    fn start(reader: &Reader) -> Self {
        let listener = reader.bed.inside(SERVER, || TcpListener::bind(SERVER_ADDRESS)).unwrap().unwrap();
        let mut client = reader.bed.inside(CLIENT, || TcpStream::connect(SERVER_ADDRESS)).unwrap().unwrap();
        let (mut server, source) = listener.accept().unwrap();
        assert_eq!(source.ip().to_string(), "198.51.100.10");
        server.set_nodelay(true).unwrap();
        client.set_read_timeout(Some(LIMIT)).unwrap();

        let (sender, reads) = mpsc::channel();
        thread::spawn(move || {
            while server.write_all(b"x").is_ok() {
                thread::sleep(PAUSE_BETWEEN_BYTES);
            }
        });
        thread::spawn(move || {
            loop {
                let read = client.read_exact(&mut [0]);
                let has_ended = read.is_err();
                if sender.send(read).is_err() || has_ended {
                    break;
                }
            }
        });
        Self { reads }
    }

    /// Waits for more bytes than can have been on their way.
    #[track_caller]
    fn assert_continues(&self) {
        let earlier = self.reads.try_iter().count();
        let later = self.reads.iter().take(200).take_while(Result::is_ok).count();
        assert_eq!(later, 200, "the download has ended after {earlier} bytes");
    }
}
