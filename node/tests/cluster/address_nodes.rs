//! Addresses that are limited to some nodes, on interfaces that each host finds itself.

use super::common::bed::wait;
use super::{
    ALL, FILE, LIMIT, LONG_LEASES, NODES, Network, STANDIN, hosts, shell, wait_until_healthy, write,
};

#[test]
fn an_address_stays_on_its_nodes_and_finds_their_interfaces() {
    let Some(bed) = hosts("toml-nodes", NODES) else { return };
    let [a, b, c] = ALL.map(|node| Network::Private.address(node));
    let file = |nodes: &str| {
        format!(
            "nodes = {{ a = '{a}', b = '{b}', c = '{c}' }}\n{LONG_LEASES}\
         [[address]]\naddress = '10.79.0.9/24'\nnodes = {nodes}\nchecks = 'web'\n\
         [[check]]\nname = 'web'\nfile = '/run/web'\nalarm = 'any-down'\n"
        )
    };
    let shows = |node, command: &str, wanted: &str| {
        let said = || shell(&bed, node, &format!("{command} 2>&1 || true"));
        wait(LIMIT, || said().contains(wanted), || format!("no {wanted:?} in {}", said()));
    };
    let standin = |node, arguments: &str, wanted| shows(node, &format!("{STANDIN} {arguments}"), wanted);
    let connect = |node| {
        shell(
            &bed,
            node,
            &format!(
                "touch /run/web; ip link set eth1 down; ip link set eth1 name lan{node} up; \
         ip addr add 10.79.0.1{node}/24 dev lan{node}"
            ),
        )
    };
    connect(0);
    connect(1);
    write(&bed, &file("['a', 'b']"));
    bed.start_all().unwrap();
    wait_until_healthy(&bed, &ALL);
    standin(1, &format!("check {FILE}"), "interface: lan1 for 10.79.0.9");
    standin(2, "status", "only on node a or b");
    standin(0, "move 10.79.0.9 c", "is not in the `nodes` of this address");
    standin(0, "move 10.79.0.9 b", "is served by node b");
    shows(1, "ip addr show lan1", "10.79.0.9/24");

    write(&bed, &file("'c'"));
    standin(0, "plan --json", "\"to_name\"");
    standin(
        2,
        "reload",
        "standin.toml:4: no interface is in the network of 10.79.0.9/24: this host has eth0",
    );
    connect(2);
    for node in [2, 1, 0] {
        shell(&bed, node, &format!("{STANDIN} reload"));
    }
    shows(2, "ip addr show lan2", "10.79.0.9/24");
    // The chosen interface is no difference between the active file and the one on disk.
    write(&bed, &(file("'c'") + "# a comment\n"));
    wait_until_healthy(&bed, &ALL);
    assert!(!shell(&bed, 2, &format!("{STANDIN} status")).contains("not reloaded"));

    // The daemon chooses again when that interface no longer exists.
    shell(&bed, 2, "ip link set lan2 down; ip link set lan2 name renamed up");
    shows(2, "ip addr show renamed", "10.79.0.9/24");
    wait_until_healthy(&bed, &ALL);
}
