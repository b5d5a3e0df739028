//! Claims with real daemons. A shell script plays the provider: each address is a file that names its owner.

use std::cell::Cell;
use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_testbed::test_network::wait_until_safe;
use standin_testbed::{Network, Testbed, assert_in_time};

use crate::common::bed::{has_words, log, wait};
use crate::{
    ALL, LIMIT, LONG_LEASES, NODES, STANDIN, hosts, nodes_line, prefer, shell, wait_until_healthy, write,
};

/// `/run/fault` has shell code that runs first on that host.
const PROVIDER: &str = r#"[ ! -e /run/fault ] || . /run/fault
case $1 in
    take) echo "$STANDIN_NODE" >"/run/shared/$STANDIN_ADDRESS" ;;
    verify) read -r owner <"/run/shared/$STANDIN_ADDRESS"; [ "$owner" = "$STANDIN_NODE" ] ;;
esac
"#;

const ADDRESS: &str = "198.51.100.1";

/// Hosts with so many routed addresses, which prefer the first node.
fn cloud(name: &str, count: usize, more: &str) -> Option<Testbed> {
    let bed = hosts(name, NODES + 1)?;
    // Like a cloud's router, the last host answers ARP for the first address.
    shell(&bed, NODES, &format!("ip address add {ADDRESS}/32 dev eth1"));
    fs::write(bed.root(0).unwrap().join("run/shared/provider"), PROVIDER).unwrap();
    let mut file = nodes_line(&ALL) + "metrics = '127.0.0.1:4380'\n" + more;
    for number in 1..=count {
        file +=
            &format!("[[address]]\naddress = '198.51.100.{number}/32'\ninterface = 'eth1'\n{}", prefer(0));
        file += "claim = 'sh /run/shared/provider'\n";
    }
    write(&bed, &file);
    Some(bed)
}

fn fault(bed: &Testbed, nodes: &[usize], code: &str) {
    for run in nodes.iter().map(|&node| bed.root(node).unwrap().join("run")) {
        fs::write(run.join("next-fault"), code).unwrap();
        fs::rename(run.join("next-fault"), run.join("fault")).unwrap();
    }
}

#[track_caller]
fn prints(bed: &Testbed, node: usize, command: &str, expected: &str) {
    let output = || bed.shell(node, &command.replacen("standin", STANDIN, 1)).unwrap().out;
    wait(
        LIMIT,
        || has_words(&output(), expected),
        || format!("expected {expected} in\n{}{}", output(), log(bed, node)),
    );
}

#[test]
fn a_running_take_does_not_outlive_its_lease() {
    let Some(bed) = cloud("claim-kill", 1, "") else { return };
    // `setsid` leaves the process group and the session.
    fault(&bed, &ALL, "trap '' TERM; [ $1 != take ] || { sleep 601 & setsid -f sleep 602; wait; }");
    ALL.iter().for_each(|&node| bed.start(node).unwrap());
    let runs =
        |node: usize, seconds: u32| bed.shell(node, &format!("pgrep -fx 'sleep {seconds}'")).unwrap().ok();
    let taker = || {
        let found = Cell::new(None);
        let find = || {
            found.set(ALL.into_iter().find(|&node| runs(node, 601) && runs(node, 602)));
            found.get().is_some()
        };
        wait(LIMIT, find, || log(&bed, 0));
        found.get().unwrap()
    };
    let ends = |node: usize, what: &str| wait_until_safe(what, || !runs(node, 601) && !runs(node, 602));

    let node = taker();
    prints(&bed, (node + 1) % NODES, "standin status", "claiming on node");
    bed.cable(node, Network::Private, false).unwrap();
    ends(node, "the end of a take on a host that is cut off");
    bed.cable(node, Network::Private, true).unwrap();

    let node = taker();
    bed.pause(node, true).unwrap();
    ends(node, "the end of a frozen daemon's take");
    bed.pause(node, false).unwrap();

    let node = taker();
    bed.kill(node).unwrap();
    ends(node, "the end of a killed daemon's take");
    bed.start(node).unwrap();

    let node = taker();
    bed.kill_all(node).unwrap();
    ends(node, "the end of a take whose launcher was killed too");
}

#[test]
fn status_why_and_metrics_show_how_a_claim_fails() {
    let Some(bed) = cloud("claim-status", 1, &format!("{LONG_LEASES}[claims]\ntimeout = '3s'\n")) else {
        return;
    };
    fault(
        &bed,
        &ALL,
        "echo first line; echo \"no $1 of $STANDIN_ADDRESS/$STANDIN_PREFIX on $STANDIN_INTERFACE\" >&2; exit 1",
    );
    let refusal = format!("no take of {ADDRESS}/32 on eth1");
    ALL.iter().for_each(|&node| bed.start(node).unwrap());
    let metric =
        |node: usize, line: &str| prints(&bed, node, "curl -s --noproxy '*' 127.0.0.1:4380/metrics", line);
    prints(&bed, 2, "standin status", &refusal);
    prints(&bed, 2, &format!("standin why {ADDRESS}"), &refusal);
    prints(&bed, 2, "standin status --json", "\"state\":\"failing\"");
    prints(&bed, 2, "standin status --nagios", "CRITICAL");
    metric(2, &format!("standin_claim_state{{address=\"{ADDRESS}\",state=\"failing\"}} 1"));
    assert_eq!(bed.shell(2, &format!("{STANDIN} status")).unwrap().status, 1);

    fault(&bed, &ALL, "[ $1 != take ] || sleep 0.5");
    prints(&bed, 2, "standin addresses; echo exit $?", "claim verified\nexit 0");
    assert!(ALL.iter().any(|&node| log(&bed, node).contains(&refusal)));

    wait_until_healthy(&bed, &ALL);

    // A drain waits until the next holder is verified.
    let owner = || shell(&bed, 0, &format!("cat /run/shared/{ADDRESS}"));
    let holder = || ALL.into_iter().find(|node| owner().ends_with(&format!(".{}\n", node + 1))).unwrap();
    let old = holder();
    let drained = bed.shell(2, &format!("{STANDIN} drain {old} --force")).unwrap().out;
    assert_in_time!(drained.contains(&format!("{ADDRESS} is served by node")), "{drained}");
    let new = holder();
    assert_ne!(old, new, "the provider still points to the drained node");

    // A verification that hangs is killed, and moves nothing.
    fault(&bed, &[new], "echo waiting for the API; sleep 600");
    prints(&bed, old, "standin addresses", "waiting for the API");
    let unknown =
        "curl -s --noproxy '*' 127.0.0.1:4380/metrics | grep -c 'action=.verify.,result=.unknown.. [1-9]'";
    prints(&bed, new, unknown, "1");
    prints(&bed, old, "standin addresses; echo exit $?", "exit 0");
    assert_eq!(holder(), new, "the address has moved");
    assert!(!shell(&bed, new, &format!("{STANDIN} status || true")).contains("another device"));
}

#[test]
fn a_failover_of_a_hundred_claimed_addresses_runs_few_calls_at_once() {
    let Some(mut bed) = cloud("claim-many", 100, &format!("{LONG_LEASES}[claims]\nat-once = 4\n")) else {
        return;
    };
    // Each call locks the first free slot until it exits, so the highest slot tells how many have run at once.
    fault(
        &bed,
        &[1, 2],
        "for slot in 1 2 3 4 5; do exec 9>/run/slot$slot; flock -n 9 && break; done
        echo $slot >>/run/calls; [ $1 != take ] || sleep 0.1",
    );
    ALL.iter().for_each(|&node| bed.start(node).unwrap());
    prints(&bed, 0, "standin status; echo exit $?", "exit 0");
    let left = |bed: &Testbed| shell(bed, 1, "cat /run/shared/198.* | grep -cx 10.77.0.1 || true");
    wait_until_healthy(&bed, &ALL);
    // Calls that were cancelled during the start-up do not count.
    for node in [1, 2] {
        shell(&bed, node, "rm -f /run/calls");
    }
    bed.power_off(0).unwrap();
    wait(LIMIT, || left(&bed) == "0\n", || left(&bed));
    prints(&bed, 1, "standin addresses; echo exit $?", "exit 0");
    let counts = [1, 2].map(|node| shell(&bed, node, "touch /run/calls; cat /run/calls")).concat();
    let most = counts.lines().map(|count| count.parse::<u32>().unwrap()).max().unwrap();
    assert!((2..=4).contains(&most), "{most} calls at once");
}

#[test]
#[ignore = "slow: measures how soon late calls are corrected"]
fn slow_late_calls_are_corrected() {
    let Some(bed) = cloud("claim-late", 1, "") else { return };
    fault(&bed, &ALL, "sleep 0.5; trap 'sleep 0.5' EXIT");
    ALL.iter().for_each(|&node| bed.start(node).unwrap());
    prints(&bed, 0, "standin addresses", "claim verified");
    shell(&bed, 0, &format!("{STANDIN} move {ADDRESS} 1"));
    let moved = Instant::now();
    let owner = bed.root(0).unwrap().join("run/shared").join(ADDRESS);
    let late_call = || {
        let start = Instant::now();
        fs::write(&owner, "10.77.0.1\n").unwrap();
        wait(LIMIT, || fs::read_to_string(&owner).unwrap() == "10.77.0.2\n", || log(&bed, 1));
        start.elapsed().as_secs_f64()
    };
    let mut times = Vec::new();
    while moved.elapsed() < Duration::from_secs(55) {
        times.push(late_call());
        sleep(Duration::from_millis(700) * u32::try_from(times.len()).unwrap());
    }
    println!("with calls of 1 s, late calls in the first minute were corrected in {times:.1?} s");
    sleep(Duration::from_secs(65));
    println!("and a later one in {:.1} s", late_call());
}

#[test]
#[ignore = "slow: the provider takes longer than the control socket waits"]
fn slow_a_move_waits_for_a_slow_provider() {
    let Some(bed) = cloud("claim-move", 1, "[claims]\ntimeout = '1m'\n") else { return };
    fault(&bed, &[1], "[ $1 != take ] || sleep 40");
    ALL.iter().for_each(|&node| bed.start(node).unwrap());
    prints(&bed, 2, "standin status; echo exit $?", "exit 0");
    assert!(shell(&bed, 2, &format!("{STANDIN} move {ADDRESS} 1")).contains("is served by node"));
    assert_eq!(shell(&bed, 2, &format!("cat /run/shared/{ADDRESS}")), "10.77.0.2\n");
}
