//! Connections survive while their address goes nowhere else, and are silent while another node serves it.

use std::io::{Read as _, Write as _};
use std::net::{IpAddr, Ipv6Addr, TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;

use nix::sys::socket::{setsockopt, sockopt};
use standin_testbed::{Network, Testbed};

use crate::common::bed::wait;
use crate::{ALL, LIMIT, STANDIN, hosts, nodes_line, prefer, shell, wait_out_start_up, write};

const PLAIN: &str = "10.78.1.1";
const TRANSLATED: &str = "10.78.1.2";
const IPV6: &str = "fd78::1";
/// How long a client listens for data that must not come. The first retransmission is due after 200 ms.
const SILENCE: Duration = Duration::from_millis(700);

/// Both ends of a connection to node 0.
struct Ends {
    name: &'static str,
    client: TcpStream,
    server: TcpStream,
}

impl Ends {
    fn open(bed: &Testbed, name: &'static str, address: &str) -> Self {
        let address: IpAddr = address.parse().unwrap();
        let listener = bed.inside(0, || TcpListener::bind((Ipv6Addr::UNSPECIFIED, 0))).unwrap().unwrap();
        setsockopt(&listener, sockopt::IpTransparent, &(name == "transparent")).unwrap();
        let to = (address, listener.local_addr().unwrap().port()).into();
        let client = bed.inside_client(|| TcpStream::connect_timeout(&to, LIMIT)).unwrap().unwrap();
        Self { name, client, server: listener.accept().unwrap().0 }
    }

    /// Whether a byte of the server reaches the client in this time.
    fn delivers(&mut self, limit: Duration) -> bool {
        self.client.set_read_timeout(Some(limit)).unwrap();
        self.server.write_all(b"!").is_ok() && self.client.read(&mut [0]).is_ok_and(|count| count == 1)
    }
}

/// Node 0 serves, node 1 stands by, and node 2 is a witness. No tickle interferes.
fn cluster(name: &str, fence: &str) -> Option<(Testbed, [Ends; 4])> {
    let bed = hosts(name, 3)?;
    let section = |address| format!("[[address]]\naddress = '{address}'\ninterface = 'eth1'\n{}", prefer(0));
    let addresses = [format!("{PLAIN}/16"), format!("{TRANSLATED}/16"), format!("{IPV6}/64")];
    let witness = nodes_line(&[2]).replace("nodes", "witnesses");
    let options = format!("{witness}fence = '{fence}'\nreset-clients = false\nbeacons = false\n");
    write(&bed, &(nodes_line(&ALL) + &options + &addresses.map(section).concat()));
    let address = "ip address add fd78::fa/64 dev eth1 nodad";
    assert!(
        bed.inside_client(|| Command::new("sh").args(["-c", address]).status()).unwrap().unwrap().success()
    );
    let translate = format!(
        "ip address add 192.0.2.7/32 dev lo && nft 'table ip t {{ chain n {{ type nat hook prerouting priority -100;
        ip daddr {TRANSLATED} meta l4proto tcp dnat to 192.0.2.7; }}; }}'"
    );
    shell(&bed, 0, &translate);
    bed.start_all().unwrap();
    wait_out_start_up(&bed, &ALL);
    wait_for_addresses(&bed, 0, 3);
    let all = [("plain", PLAIN), ("transparent", PLAIN), ("translated", TRANSLATED), ("IPv6", IPV6)];
    let ends = all.map(|(name, address)| Ends::open(&bed, name, address));
    Some((bed, ends))
}

fn wait_for_addresses(bed: &Testbed, node: usize, count: usize) {
    let shown = || shell(bed, node, "ip -brief address show eth1");
    let found = |shown: String| {
        [PLAIN, TRANSLATED, IPV6].iter().filter(|address| shown.contains(&format!(" {address}/"))).count()
    };
    wait(LIMIT, || found(shown()) == count, shown);
}

/// The names of the connections that still work.
fn survivors(all: &mut [Ends]) -> Vec<&'static str> {
    all.iter_mut().filter_map(|ends| ends.delivers(LIMIT).then_some(ends.name)).collect()
}

/// Takes both servers out of service, and node 0 back in.
fn outage(bed: &Testbed) {
    shell(bed, 1, &format!("{STANDIN} drain 1"));
    let mut drain = bed.command(0, STANDIN).unwrap().args(["drain", "--force", "0"]).spawn().unwrap();
    wait_for_addresses(bed, 0, 0);
    // It would wait for a successor.
    drain.kill().unwrap();
    drain.wait().unwrap();
    std::thread::sleep(SILENCE);
    shell(bed, 0, &format!("{STANDIN} undrain 0"));
    wait_for_addresses(bed, 0, 3);
}

#[test]
fn connections_survive_an_outage_and_plain_ones_a_restart() {
    let Some((bed, mut all)) = cluster("kept", "packets") else { return };
    outage(&bed);
    assert_eq!(survivors(&mut all), ["plain", "transparent", "translated", "IPv6"]);

    bed.stop(0).unwrap();
    bed.start(0).unwrap();
    wait_for_addresses(&bed, 0, 3);
    assert_eq!(survivors(&mut all), ["plain"]);
}

#[test]
fn a_restart_of_all_daemons_causes_no_failback_but_a_reboot_does() {
    let Some(bed) = hosts("started", 2) else { return };
    let address = format!("[[address]]\naddress = '{PLAIN}/16'\ninterface = 'eth1'\n{}", prefer(0));
    write(&bed, &(nodes_line(&[0, 1]) + &address));
    bed.start_all().unwrap();
    let mark = "/var/lib/standin/started";
    let is_marked =
        |node| bed.shell(node, &format!("cmp {mark} /proc/sys/kernel/random/boot_id")).unwrap().ok();
    wait(LIMIT, || is_marked(0) && is_marked(1), || format!("{mark} does not have the boot ID"));

    for (has_rebooted, holder) in [(false, 1), (true, 0)] {
        for node in [0, 1] {
            bed.stop(node).unwrap();
            if has_rebooted {
                shell(&bed, node, &format!("cat /proc/sys/kernel/random/uuid >{mark}"));
            }
        }
        bed.start(1).unwrap();
        wait_for_addresses(&bed, 1, 1);
        bed.start(0).unwrap();
        wait_out_start_up(&bed, &[0, 1]);
        wait_for_addresses(&bed, holder, 1);
    }
}

#[test]
fn without_the_packet_fence_only_connections_that_fall_silent_are_kept() {
    let Some((bed, mut all)) = cluster("kept-guard", "guard") else { return };
    outage(&bed);
    assert_eq!(survivors(&mut all), ["plain"]);
}

/// Node 0 cannot know that node 1 serves, and learns of that only afterwards.
fn old_connections_are_silent_and_stay_dead(fence: &str) {
    let Some((bed, mut all)) = cluster(&format!("cut-{fence}"), fence) else { return };
    bed.partition(Network::Private, &[&[0], &[1, 2]]).unwrap();
    wait_for_addresses(&bed, 1, 3);
    wait_for_addresses(&bed, 0, 0);
    for ends in &mut all {
        assert!(!ends.delivers(SILENCE), "the {} connection sends while another node serves", ends.name);
    }
    let sockets = || shell(&bed, 0, &format!("ss -Htn state established src {PLAIN}"));
    assert!(!sockets().is_empty(), "a node that cannot know keeps its sockets");

    let mut drain = bed.command(1, STANDIN).unwrap().args(["drain", "--force", "1"]).spawn().unwrap();
    wait_for_addresses(&bed, 1, 0);
    drain.kill().unwrap();
    drain.wait().unwrap();
    bed.heal(Network::Private).unwrap();
    wait_for_addresses(&bed, 0, 3);
    assert_eq!(sockets(), "");
    assert_eq!(survivors(&mut all), [""; 0]);
}

#[test]
fn old_connections_are_silent_behind_the_packet_fence() {
    old_connections_are_silent_and_stay_dead("packets");
}

#[test]
fn old_connections_are_silent_with_the_guard() {
    old_connections_are_silent_and_stay_dead("guard");
}

#[test]
#[ignore = "slow: the kernel fence makes each start and failover take seconds"]
fn slow_old_connections_are_silent_with_the_kernel_fence() {
    old_connections_are_silent_and_stay_dead("kernel");
}
