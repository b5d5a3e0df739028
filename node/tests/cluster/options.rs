//! What comes with an address, what runs beside it, and what a node does whose service has failed.

use std::time::{Duration, Instant};

use standin_testbed::{Client, Network, Testbed};

use super::common::bed::{out_less_than, served_by_any, wait};
use super::{
    ALL, LIMIT, LONG_LEASES, NODES, STANDIN, hosts, nodes_line, prefer, section, served_by, shell,
    wait_out_start_up, write,
};

const COMMANDS: [&str; 5] = ["start", "fit", "unfit", "address-up", "address-down"];

/// One address wants to be on node 1 and brings a route, a rule and a label along. `more`: options of its own.
fn file(bed: &Testbed, more: &str) -> String {
    let [first, second, third] = [0, 1, 2].map(|at| section(&bed.addresses()[at]));
    let mut text = format!("{}{LONG_LEASES}{first}{}{more}\n{second}{third}", nodes_line(&ALL), prefer(1));
    text += "[[check]]\nname = \"daemon\"\nprocess = \"servant\"\n";
    text += "[[check]]\nname = \"base\"\ncommand = \"test ! -e /run/sick\"\nif-down = \"serve-last\"\n[commands]\n";
    let command =
        |name| format!("{name} = 'echo {name} $STANDIN_ADDRESS: $STANDIN_REASON >>/run/commands'\n");
    text + &COMMANDS.map(command).concat()
}

/// Waits until a command on a node prints this, or does not.
fn shows(bed: &Testbed, node: usize, command: &str, wanted: &str, is_there: bool) {
    let said = || shell(bed, node, command);
    let instead = || format!("`{command}` on node {node}, {wanted:?} {is_there}: {}", said());
    wait(LIMIT, || said().contains(wanted) == is_there, instead);
}

#[test]
fn what_comes_with_an_address_follows_it_and_a_stopped_service_costs_seconds() {
    let Some(bed) = hosts("toml-options", NODES) else { return };
    let (home, interface) = (bed.addresses()[0], Network::Public.interface());
    let with = |gateway: &str, label: &str| {
        let routes = format!("routes = [\"default via {gateway} table 100\", \"blackhole 198.51.100.0/24\"]");
        format!("{routes}\nrules = \"from {home} table 100\"\nlabel = \"{interface}:{label}\"")
    };
    write(&bed, &file(&bed, &with("10.78.1.250", "web")));
    for node in ALL {
        shell(&bed, node, "cp /bin/sleep /run/servant && (setsid /run/servant 1000 >/dev/null 2>&1 &)");
    }
    let client = Client::asking(&bed, &bed.addresses()[..3]).unwrap();
    bed.start_all().unwrap();
    served_by(&client, &ALL);
    let (route, rule) = ("ip route show table 100 2>&1 || true", format!("from {home} lookup 100"));
    shows(&bed, 1, route, "default via 10.78.1.250", true);
    shows(&bed, 1, "ip rule", &rule, true);
    shows(&bed, 1, "ip address", &format!("{interface}:web"), true);
    shows(&bed, 1, "ip route", "blackhole 198.51.100.0/24", true);

    // What something else removes is put on again.
    let remove = format!("ip route flush table 100; ip rule del from {home} table 100");
    shell(&bed, 1, &format!("{remove}; ip route del blackhole 198.51.100.0/24"));
    shows(&bed, 1, route, "default via 10.78.1.250", true);
    shows(&bed, 1, "ip rule", &rule, true);
    shows(&bed, 1, "ip route", "blackhole 198.51.100.0/24", true);

    // A reload changes all of it.
    write(&bed, &file(&bed, &with("10.78.1.251", "new")));
    for node in ALL {
        shell(&bed, node, &format!("{STANDIN} reload"));
    }
    shows(&bed, 1, route, "default via 10.78.1.251", true);
    shows(&bed, 1, "ip address", &format!("{interface}:new"), true);

    // A second daemon is refused, and what the first goes by stays on record.
    let second = env!("CARGO_BIN_EXE_standind");
    shell(&bed, 1, "sed s/:new/:other/ /etc/ctdb/standin.toml >/run/other.toml");
    shows(
        &bed,
        1,
        &format!("{second} --config /run/other.toml 2>&1 || true"),
        "another daemon runs here",
        true,
    );
    shows(&bed, 1, "cat /run/standin/in-force.toml", ":new", true);

    // A service ends.
    wait_out_start_up(&bed, &ALL);
    let begin = Instant::now();
    shell(&bed, 1, "kill -9 $(pgrep -x servant)");
    served_by(&client, &[0, 2]);
    let (_, outage) = client.worst_gap(&[home], begin, Instant::now()).unwrap();
    println!("noticed and moved after {:?}, out for {:?}", begin.elapsed(), outage.length());
    shows(&bed, 1, "ip -4 route show table all; ip -4 rule", "100", false);
    shows(&bed, 1, "cat /run/commands", ": check daemon is down: no such process is running", true);
    let node = Network::Private.address(1).replace("/24", "");
    shows(&bed, 1, "cat /run/commands", &format!("address-down {home}: node {node} was unhealthy"), true);
    shows(&bed, 1, "cat /run/commands", "start : the daemon has started\nfit : node ", true);

    // A check that lets nodes serve on fails on all of them.
    let begin = Instant::now();
    for node in ALL {
        shell(&bed, node, "touch /run/sick");
    }
    let says = "check base is down, so this node serves only what no other can";
    shows(&bed, 0, &format!("{STANDIN} status || true"), says, true);
    shows(&bed, 2, "cat /run/standin/checks.json", "\"name\":\"base\",\"up\":false", true);
    std::thread::sleep(Duration::from_secs(2));
    served_by_any(&client, &[0, 2], LIMIT);
    out_less_than(&client, begin, Duration::from_secs(2));

    // Nothing is left of a daemon that is killed.
    let holder = ALL.into_iter().find(|&node| bed.addresses_on(node).unwrap().contains(&home)).unwrap();
    shows(&bed, holder, "ip rule", &rule, true);
    bed.kill(holder).unwrap();
    shows(&bed, holder, "ip -4 route show table all; ip -4 rule", "100", false);
}
