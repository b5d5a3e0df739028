//! A standby's packet fence passes the floating address while the node has a lease, since the standby may route that
//! address's traffic to the holder, or be a real server for it.

use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use standin_testbed::Network;
use standin_testbed::test_network::{ip, wait_until_safe};

use crate::common::bed::{status, wait};
use crate::{LIMIT, hosts, nodes_line, prefer, section, shell, wait_until_healthy, write};

const HOLDER: usize = 0;
const STANDBY: usize = 1;
const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);

#[test]
fn the_standby_of_a_pair_is_a_router_or_a_real_server_while_it_has_a_lease() {
    try_both_roles("roles-pair", &[0, 1]);
}

#[test]
fn a_standby_among_three_is_a_router_or_a_real_server_while_it_has_a_lease() {
    try_both_roles("roles-three", &[0, 1, 2]);
}

fn try_both_roles(name: &str, nodes: &[usize]) {
    let Some(bed) = hosts(name, nodes.len()) else { return };
    let address = bed.addresses()[0];
    let failback = "[placement]\nreturn-home = true\nreturn-home-after = '0s'\n";
    write(&bed, &(nodes_line(nodes) + &section(&address) + &prefer(HOLDER) + failback));
    bed.add_router().unwrap();
    // The router sends the address's packets to the standby's MAC address, as an IPVS director does.
    let next_hop = Network::Public.address(STANDBY).replace("/16", "");
    bed.inside_router(|| ip(&format!("route add {address} via {next_hop}"))).unwrap();
    bed.start_all().unwrap();
    wait_until_healthy(&bed, nodes);
    assert_eq!(status(&bed, STANDBY)["fence"]["uses"], "packets");

    // Without redirects, the packets keep going through the standby.
    let router = "cd /proc/sys/net/ipv4 && echo 1 >ip_forward && echo 0 | tee conf/*/send_redirects";
    // As in docs/guides/ipvs.md.
    let real_server = format!(
        "sysctl -w net.ipv4.ip_forward=0 net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2 && \
         ip route add local {address} dev lo metric 100"
    );
    for (role, setup, server) in [("router", router, HOLDER), ("real server", &real_server, STANDBY)] {
        shell(&bed, STANDBY, setup);
        // No other host listens on that port.
        let listener = bed.inside(server, || TcpListener::bind("0.0.0.0:0")).unwrap().unwrap();
        let target = (address, listener.local_addr().unwrap().port()).into();
        listener.set_nonblocking(true).unwrap();
        let connects = || {
            // A full accept queue would drop new connections, as the fence does.
            while listener.accept().is_ok() {}
            bed.inside_router(|| TcpStream::connect_timeout(&target, CONNECT_TIMEOUT).is_ok()).unwrap()
        };
        let works = || bed.reachable_on(HOLDER).unwrap() == [address] && connects();
        wait(LIMIT, works, || format!("the standby does not work as a {role}"));

        bed.pause(STANDBY, true).unwrap();
        wait_until_safe(&format!("the {role} is fenced"), || !connects());
        bed.pause(STANDBY, false).unwrap();
        wait(LIMIT, works, || format!("the standby does not work as a {role} with its new lease"));
    }
}
