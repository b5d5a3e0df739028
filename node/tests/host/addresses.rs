//! What Linux does with addresses, in namespaces: the table to which the simulator's kernel is held, too.

use std::net::{IpAddr, UdpSocket};
use std::time::Duration;
use std::{fs, thread};

use standin_testbed::test_network::{cable, in_namespace, ip, shown, wait_until};

const TABLE: &str = include_str!("../../../tests/kernel_addresses.txt");

#[test]
fn linux_does_with_addresses_what_the_table_says() {
    // Side by side, because most of the time they wait.
    let play = |case| thread::spawn(move || in_namespace(move || play(case)));
    let plays: Vec<_> = TABLE.split("\n== ").skip(1).map(play).collect();
    let results: Vec<_> = plays.into_iter().map(thread::JoinHandle::join).collect();
    if let Some(panic) = results.into_iter().find_map(Result::err) {
        std::panic::resume_unwind(panic);
    }
}

fn play(case: &str) {
    cable();
    let (title, steps) = case.split_once('\n').expect("a title and steps");
    for step in steps.lines().filter(|line| !line.is_empty()) {
        let (verb, rest) = step.split_once(' ').unwrap_or((step, ""));
        let is_so = |so: fn(&str) -> bool| wait_until(&format!("{title}: {step}"), || so(rest));
        match verb {
            "add" | "change" | "del" => drop(ip(&format!("address {verb} {rest} dev left"))),
            "promote" => {
                let value = if rest == "on" { "1" } else { "0" };
                fs::write("/proc/sys/net/ipv4/conf/left/promote_secondaries", value).expect("a setting");
            }
            "wait" => thread::sleep(Duration::from_secs(rest.parse().expect("seconds"))),
            "has" => is_so(|rest| {
                let mut there = shown("left");
                there.sort();
                there.join(" ") == rest
            }),
            "source" => is_so(|rest| {
                let (to, from) = rest.split_once(' ').expect("two addresses");
                source(to.parse().expect("an address")).map_or("none".into(), |ip| ip.to_string()) == from
            }),
            "binds" => is_so(|rest| {
                let (address, binds) = rest.split_once(' ').expect("an address, yes or no");
                let bound = UdpSocket::bind((address, 0)).is_ok();
                bound == (binds == "yes")
            }),
            _ => panic!("{title}: `{verb}` is no step"),
        }
    }
}

/// The address from which this host connects to another. Nothing is sent.
fn source(to: IpAddr) -> Option<IpAddr> {
    let any = if to.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
    let socket = UdpSocket::bind(any).expect("a socket");
    socket.connect((to, 9)).ok()?;
    Some(socket.local_addr().expect("its address").ip())
}
