//! `holder-endpoint` never says 200 for an address that has moved on.

use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use standin_testbed::test_network::http_get;
use standin_testbed::{Cluster, Network, Testbed, assert_in_time, comes_true};

use super::{HOLDER, OPTIONS, StalledDriver, on_client, port_of, request};
use crate::common::bed::wait;
use crate::common::process::Process;
use crate::{ALL, LIMIT, NODES, nodes_line, one_address, section, shell, standin, wait_out_start_up};

/// A 200: its node, when the request was sent, and when the answer arrived.
type Success = (usize, Instant, Instant);
/// Takes the address from a node, calls its last argument while the fault lasts, and repairs that.
type Fault = fn(&Testbed, usize, &dyn Fn());

const MOVE: Fault = |bed, holder, moved| {
    standin(bed, holder, &format!("move {} {}", bed.addresses()[0], (holder + 1) % NODES));
    moved();
};
const DRAIN: Fault = |bed, holder, moved| {
    standin(bed, holder, "drain");
    moved();
    standin(bed, holder, "undrain");
};
const PARTITION: Fault = |bed, holder, moved| {
    bed.partition(Network::Private, &[&[holder], &[(holder + 1) % NODES, (holder + 2) % NODES]]).unwrap();
    moved();
    bed.heal(Network::Private).unwrap();
};
const SIGSTOP: Fault = |bed, holder, moved| {
    bed.pause(holder, true).unwrap();
    moved();
    bed.pause(holder, false).unwrap();
};
const STALL: Fault = |bed, holder, moved| {
    let _stalled = StalledDriver::new(bed, holder);
    moved();
    assert_eq!(probe(holder, bed.addresses()[0]), "503 expired");
};
const FAILED_CHECK: Fault = |bed, holder, moved| {
    shell(bed, holder, "touch /run/sick");
    moved();
    shell(bed, holder, "rm /run/sick");
};

fn probe(node: usize, address: Ipv4Addr) -> String {
    let answer = request(port_of(node, HOLDER), &format!("GET /holder/{address}"));
    answer.map(|answer| format!("{} {}", answer.status, answer.body.trim())).unwrap_or_default()
}

fn start(name: &str, nodes: &[usize], rest: &str) -> Option<Cluster> {
    let cluster = one_address(name, nodes.len())?;
    let check = "[[check]]\nname = 'web'\ncommand = 'test ! -e /run/sick'\nevery = '200ms'\n";
    cluster
        .start(&format!(
            "{}{OPTIONS}{}{check}{rest}",
            nodes_line(nodes),
            section(&cluster.bed.addresses()[0])
        ))
        .unwrap();
    wait_out_start_up(&cluster.bed, nodes);
    Some(cluster)
}

/// Probes all nodes every 10 ms through these faults.
fn no_stale_200(name: &str, faults: &[Fault]) {
    let Some(Cluster { bed, .. }) = &start(name, &ALL, "") else { return };
    let (address, successes, has_ended) =
        (bed.addresses()[0], Mutex::new(Vec::<Success>::new()), AtomicBool::new(false));
    let keep_probing = |node| {
        let start = Instant::now();
        // The second condition ends a test that has panicked.
        while !has_ended.load(Ordering::Relaxed) && start.elapsed() < 2 * LIMIT {
            let sent = Instant::now();
            if probe(node, address) == "200 serving" {
                successes.lock().unwrap().push((node, sent, Instant::now()));
            }
            sleep(Duration::from_millis(10));
        }
    };
    let first_since = |start: Instant, except: Option<usize>| {
        let find = || {
            successes
                .lock()
                .unwrap()
                .iter()
                .copied()
                .find(|(node, sent, _)| *sent > start && Some(*node) != except)
        };
        wait(LIMIT, || find().is_some(), || format!("no node other than {except:?} answers 200"));
        find().unwrap()
    };
    let mut stale = Vec::new();
    on_client(&bed.space("client"), || {
        thread::scope(|scope| {
            ALL.into_iter().for_each(|node| drop(scope.spawn(move || keep_probing(node))));
            for (number, fault) in faults.iter().enumerate() {
                let start = Instant::now();
                let (holder, ..) = first_since(start, None);
                fault(bed, holder, &|| _ = first_since(start, Some(holder)));
                // A daemon that wakes has named itself for a second.
                sleep(Duration::from_millis(1_500));
                let (_, _, taken_over) = first_since(start, Some(holder));
                let all = successes.lock().unwrap();
                stale.extend(
                    all.iter().find(|(node, sent, _)| *node == holder && *sent > taken_over).map(|_| number),
                );
            }
            has_ended.store(true, Ordering::Relaxed);
        });
    });
    assert_eq!(stale, [0; 0], "a former holder has answered 200 after these faults");
}

#[test]
fn a_moved_or_stalled_holder_gives_no_stale_200() {
    no_stale_200("holder-quick", &[MOVE, STALL]);
}

#[test]
#[ignore = "slow: twelve faults"]
fn slow_no_fault_gives_a_stale_200() {
    no_stale_200("holder-all", &[MOVE, DRAIN, PARTITION, SIGSTOP, STALL, FAILED_CHECK].repeat(2));
}

#[test]
fn a_holder_without_its_service_or_claim_answers_503_and_silent_clients_block_no_probe() {
    let rest = "[[check]]\nname = 'db'\ncommand = 'test ! -e /run/dead'\nevery = '200ms'\nonly-on-holder = true\n\
        [[address]]\naddress = '10.78.9.9/16'\ninterface = 'eth1'\nclaim = 'sleep 20; true'\n";
    let Some(Cluster { bed, .. }) = &one_address("holder-words", 1) else { return };
    let address = bed.addresses()[0];
    bed.write_files(&format!("{}{OPTIONS}{}{rest}", nodes_line(&[0]), section(&address))).unwrap();
    bed.start(0).unwrap();
    let becomes =
        |address, expected: &str| wait(LIMIT, || probe(0, address) == expected, || probe(0, address));
    on_client(&bed.space("client"), || {
        becomes(address, "200 serving");
        becomes([10, 78, 9, 9].into(), "503 claiming");
        becomes([10, 78, 9, 8].into(), "404 unknown");
        let _silent: Vec<_> = (0..500).map(|_| TcpStream::connect(port_of(0, HOLDER)).unwrap()).collect();
        for (method, status) in [("GET", 200), ("HEAD", 200), ("OPTIONS", 200), ("POST", 405)] {
            let answer = request(port_of(0, HOLDER), &format!("{method} /holder/{address}")).unwrap();
            assert_in_time!(answer.status == status, "{method}: {answer:?}");
        }
        shell(bed, 0, "touch /run/dead");
        becomes(address, "503 unavailable");
    });
}

/// With the backend of the monitoring guide.
#[test]
#[ignore = "slow: a real HAProxy"]
fn slow_haproxy_follows_the_holder_through_a_power_loss() {
    let Some(Cluster { bed, .. }) = &mut start("holder-haproxy", &ALL, "") else { return };
    let (address, directory) = (bed.addresses()[0], tempfile::tempdir().unwrap());
    let guide = include_str!("../../../../docs/guides/monitoring.md");
    let backend = guide
        .split("```")
        .find(|block| block.contains("option httpchk"))
        .unwrap()
        .split_once('\n')
        .unwrap()
        .1;
    // The status page stands in for the service, since it names its host.
    let backend = backend
        .replace("192.0.2.10", &address.to_string())
        .replace("10.0.0.", "10.78.0.")
        .replace(":80 ", ":4381 ");
    let head = "defaults\n mode http\n timeout connect 1s\n timeout client 9s\n timeout server 9s\n\
        frontend in\n bind 127.0.0.1:8080\n default_backend web\n";
    fs::write(directory.path().join("cfg"), [head, &backend].concat()).unwrap();
    on_client(&bed.space("client"), || {
        let _haproxy = Process::start(Command::new("haproxy").arg("-f").arg(directory.path().join("cfg")));
        assert_in_time!(comes_true(LIMIT, || TcpStream::connect("127.0.0.1:8080").is_ok()));
        let reaches_holder = || {
            let status: serde_json::Value =
                serde_json::from_str(&http_get("127.0.0.1:8080", "/status.json")).ok()?;
            status["this_node"].as_u64().filter(|node| status["addresses"][0]["node"] == *node)
        };
        let settle = || {
            wait(
                LIMIT,
                || (0..9).all(|_| reaches_holder().is_some()),
                || "HAProxy reaches other hosts".into(),
            );
            reaches_holder().unwrap() as usize
        };
        let (before, start) = (settle(), Instant::now());
        bed.power_off(before).unwrap();
        assert_ne!(settle(), before);
        println!("HAProxy has followed after {:.1?}", start.elapsed());
    });
}
