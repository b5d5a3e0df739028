//! The file of the guides on GCP and Azure, behind an imitation of each load balancer.

use std::cell::Cell;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Instant;

use super::routed_clients::CLIENT;
use super::{Reader, blocks, page};
use crate::LIMIT;
use crate::common::bed::{has_words, shows, wait};

const BALANCER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/manual/pass_through_balancer.py");
const NETWORK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/manual/answering_network.py");
const FRONT_END: IpAddr = IpAddr::V4(Ipv4Addr::new(198, 51, 100, 10));

fn follow_the_guide(name: &str) -> Option<Reader> {
    let mut reader = Reader::new(name, 4)?;
    reader.share_key();
    reader.follow_text(&page("guides/clouds-gcp.md"));
    reader.wait_until_healthy();
    Some(reader)
}

/// The other tests follow only the guide on GCP.
#[test]
fn the_guide_on_azure_has_the_same_file_and_commands() {
    assert_eq!(blocks(&page("guides/clouds-azure.md")), blocks(&page("guides/clouds-gcp.md")));
}

#[test]
fn local_routes_of_other_programs_are_reported() {
    let Some(reader) = follow_the_guide("gcp-agent") else { return };
    let check = |host| reader.execute(host, "standin check");
    let risks = |expected: &str| {
        reader.run("# On every host\nstandin status --json | jq -c '[.risk_kinds[]?]'", Some(expected));
    };
    // As in the IPVS guide; and the agent's route to an address that is not ours.
    reader.on(0, "ip route append local 198.51.100.10 dev lo table local");
    reader.on(0, "ip route add local 198.51.100.11 dev eth0 proto 66");
    // One of Standin's own `routes`.
    reader.on(0, "ip route add local 198.51.100.0/25 dev eth0 proto 83");
    reader.on(1, "ip route append local 198.51.100.10 dev eth0 scope host proto 66");
    // As nm-cloud-setup adds it.
    reader.on(2, "ip route add local 198.51.100.0/24 dev eth0 proto static metric 100");
    risks(r#"["local_route","local_route"]"#);

    for host in 0..3 {
        let output = check(host);
        let text = output.out + &output.err;
        assert_eq!(has_words(&text, "`ip_forwarding = false`"), host > 0, "{text}");
        assert!(output.status == 0 && !has_words(&text, "none of its networks"), "{text}");
    }
    let status = reader.execute(0, "standin status").out;
    assert!(
        has_words(&status, "node 1 (10.0.0.2) answers for 198.51.100.10 even without a lease"),
        "{status}"
    );
    assert!(has_words(&status, "`ip_forwarding = false`") && !status.contains("HEALTHY"), "{status}");

    reader.on(1, "ip route flush table local proto 66");
    reader.on(2, "ip route flush table local proto static");
    risks("[]");

    for protocol in ["boot", "kernel", "dhcp"] {
        let route = format!("local {FRONT_END} dev eth0 proto {protocol} metric 7");
        let text = reader.on(0, &format!("ip route add {route}; standin check 2>&1; ip route del {route}"));
        assert!(has_words(&text, "has added a local route"), "{protocol}: {text}");
    }
}

#[test]
fn a_network_that_answers_arp_is_no_other_holder_but_a_host_is() {
    let Some(mut reader) = Reader::new("arp-network", 2) else { return };
    reader.configure_with_key(&format!(
        "nodes = [\"10.0.0.1\"]\nholder-endpoint = 4382\n[[address]]\naddress = '{FRONT_END}/32'\ninterface = 'eth0'\n"
    ));
    // Azure's network is known by its hardware address, and any other by its behaviour.
    let networks = [("azure", "12:34:56:78:9a:bc", "broadcasts"), ("other", "02:00:00:00:77:77", "all")];
    let log = |name: &str| reader.execute(1, &format!("cat /run/{name}.log")).out;
    for (name, mac, frames) in networks {
        reader.spawn(1, name, &format!("python3 {NETWORK} {mac} {FRONT_END} {frames}"));
        shows(|| log(name), "listening");
        let text = reader.on(0, "standin check 2>&1");
        assert!(!has_words(&text, "already answers"), "{text}");
        shows(|| log(name), "answered");
    }

    // On a LAN, the same answers come from a switch that suppresses ARP, on behalf of a real host.
    let text = reader.on(0, "umask 077; grep -v holder-endpoint /etc/standin/standin.toml >lan.toml; standin check lan.toml 2>&1 || true");
    assert!(has_words(&text, "another machine (02:00:00:00:77:77) already answers"), "{text}");

    reader.on(1, &format!("ip address add {FRONT_END}/32 dev eth0"));
    let mac = reader.on(1, "ip -brief link show eth0 | awk '{ print $3 }'");
    let text = reader.on(0, "standin check 2>&1");
    assert!(has_words(&text, &format!("another machine ({}) already answers", mac.trim())), "{text}");

    reader.on(0, "systemctl start standin");
    shows(|| reader.execute(0, "standin status").out, &format!("another device, {}, answers", mac.trim()));
    reader.on(1, &format!("ip address del {FRONT_END}/32 dev eth0"));
    let troubles = || reader.execute(0, "standin status --json | jq -c .trouble_kinds").out;
    wait(LIMIT, || !troubles().contains("other_holder"), troubles);
}

#[test]
#[ignore = "slow: waits for the balancer's probes, and measures the downtime"]
fn slow_behind_gcps_load_balancer() {
    measure("gcp", 1, 2);
}

#[test]
#[ignore = "slow: waits for the balancer's probes, and measures the downtime"]
fn slow_behind_gcps_load_balancer_with_its_default_probes() {
    measure("gcp", 5, 2);
}

#[test]
#[ignore = "slow: waits for the balancer's probes, and measures the downtime"]
fn slow_behind_azures_load_balancer() {
    measure("azure", 5, 1);
}

/// Prints the time from each fault until the balancer uses only the new holder.
fn measure(cloud: &str, interval: u32, threshold: u32) {
    let Some(mut reader) = follow_the_guide(&format!("{cloud}-{interval}")) else { return };
    reader.assert_no_warnings();
    reader.start_routed_service();
    let probe = format!("4382 /holder/{FRONT_END} {interval} {threshold}");
    reader.spawn(CLIENT, "balancer", &format!("python3 {BALANCER} {cloud} {FRONT_END} {probe}"));
    let follow = |reader: &Reader, old: Option<usize>, began: Instant| {
        let log =
            || std::fs::read_to_string(reader.bed.root(CLIENT).unwrap().join("run/balancer.log")).unwrap();
        let only_target = || {
            let number: usize = log().lines().last()?.strip_prefix("healthy: ")?.parse().ok()?;
            Some(number - 1)
                .filter(|&host| Some(host) != old && reader.answering_host(FRONT_END) == Some(host))
        };
        let found = Cell::new(None);
        let is_found = || {
            found.set(only_target());
            found.get().is_some()
        };
        wait(LIMIT, is_found, log);
        (found.get().unwrap(), began.elapsed().as_secs_f64())
    };
    let (first, _) = follow(&reader, None, Instant::now());

    let began = Instant::now();
    reader.on(first, &format!("standin move {FRONT_END} 10.0.0.{}", (first + 1) % 3 + 1));
    let (second, moved) = follow(&reader, Some(first), began);

    let began = Instant::now();
    reader.on(second, "kill -STOP $(cat /run/standin.pid)");
    let (_, frozen) = follow(&reader, Some(second), began);
    reader.on(second, "kill -CONT $(cat /run/standin.pid)");
    reader.wait_until_healthy();

    let holds = |host: &usize| !reader.on(*host, &format!("ip -o address show to {FRONT_END}")).is_empty();
    let holder = (0..3).find(holds).unwrap();
    wait(LIMIT, || follow(&reader, None, began).0 == holder, || "the balancer uses another host".into());
    let began = Instant::now();
    reader.bed.power_off(holder).unwrap();
    let (_, lost) = follow(&reader, Some(holder), began);
    println!(
        "{cloud}, {threshold} × {interval} s: move {moved:.1} s, frozen daemon {frozen:.1} s, power loss {lost:.1} s"
    );
}
