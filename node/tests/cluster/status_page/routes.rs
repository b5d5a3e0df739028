//! What the page's routes say, and what they keep to themselves.

use std::net::{SocketAddr, TcpListener};
use std::thread::sleep;
use std::time::Duration;

use standin_testbed::Testbed;

use super::{HOLDER, OPTIONS, PAGE, get_json, on_client, port_of, request};
use crate::common::bed::{shows, status, wait};
use crate::frozen::{Entries, List, json, verify};
use crate::{
    FILE, LIMIT, LONG_LEASES, hosts, reload_by_signal, section, shell, standin, wait_until_healthy, write,
};

const SECRET: &str = "hunter2";
const NODES: &str = "nodes = { web1 = '10.77.0.1', web2 = '10.77.0.2' }\n";

/// Waits until the JSON has this level, and the page has the same words as the command.
#[track_caller]
fn agree_on(bed: &Testbed, level: &str) {
    let command = || standin(bed, 0, "status --verbose").split_whitespace().collect::<Vec<_>>().join(" ");
    let agrees = || {
        let (stable, page, command) = (get_json(0, "/status.json"), get_json(0, "/page.json"), command());
        let text = |field: &str| page["verdict"][field].as_str().unwrap_or_default();
        stable["verdict"]["level"] == level
            && stable["verdict"]["sentence"] == text("sentence")
            && command.starts_with(&format!("{}: {}", text("label"), text("sentence")))
            && ["well", "trouble_kinds", "risk_kinds", "unserved"]
                .iter()
                .all(|field| stable[field] == status(bed, 0)[field])
    };
    wait(LIMIT, agrees, || format!("expected {level}: {}\n{}", get_json(0, "/status.json"), command()));
}

#[test]
fn page_json_and_command_agree_and_no_route_has_a_secret() {
    let Some(bed) = &hosts("page-routes", 2) else { return };
    let fails = format!("'test ! -e /run/sick || ! echo /{SECRET}'");
    let rest = format!(
        "{LONG_LEASES}{}watch-router = false\n[[check]]\nname = 'db'\ncommand = {fails}\nevery = '200ms'\n[commands]\nunfit = {fails}\n",
        section(&bed.addresses()[0])
    );
    write(bed, &format!("{NODES}{OPTIONS}{rest}"));
    bed.start_all().unwrap();
    let mut fields = Entries::new();
    on_client(&bed.space("client"), || {
        agree_on(bed, "healthy");
        let has_since = || get_json(0, "/status.json")["addresses"][0]["since"].is_string();
        wait(LIMIT, has_since, || get_json(0, "/page.json").to_string());
        json::add_fields(&mut fields, "status.json", &get_json(0, "/status.json"), &[]);
        standin(bed, 0, "drain");
        agree_on(bed, "maintenance");
        standin(bed, 0, "undrain");
        shell(bed, 1, "touch /run/sick");
        agree_on(bed, "risk");
        shell(bed, 0, &format!("touch /run/sick; echo '{SECRET} = 1' >>{FILE}"));
        reload_by_signal(bed, 0);
        agree_on(bed, "outage");
        shows(|| get_json(0, "/page.json")["moves"].to_string(), "check db is down: exited with status 1");
        shows(|| get_json(0, "/status.json")["trouble_kinds"].to_string(), "hook_failed");
        assert!(status(bed, 0).to_string().contains(SECRET));
        let history = format!("/page.json?address={}", bed.addresses()[0]);
        shows(|| get_json(0, &history)["moves"].to_string(), "check db is down: exited with status 1");
        assert_eq!(get_json(0, &format!("/page.json?search={SECRET}"))["found"]["addresses"], 0);
        for path in ["/", "/page.json", &history, "/page.json?search=web1", "/status.json"] {
            let answer = request(port_of(0, PAGE), &format!("GET {path}")).unwrap();
            assert!(![SECRET, "/etc/", "/run/"].iter().any(|text| answer.body.contains(text)), "{answer:?}");
            let has = |header| answer.head.contains(header);
            assert!(has("Cache-Control: no-store") && has("nosniff") && has("no-referrer"), "{answer:?}");
            assert!(has("X-Frame-Options: SAMEORIGIN"), "{answer:?}");
            assert_eq!(has("default-src 'none'") && has("frame-ancestors 'self'"), path == "/");
        }
    });
    verify([List::open("status-page.json").compare(&fields)]);
}

#[test]
fn a_reload_opens_the_page_on_loopback_and_it_costs_no_copy_without_a_viewer() {
    let Some(bed) = &hosts("page-reload", 1) else { return };
    let configure = |options: &str| {
        write(bed, &format!("nodes = ['10.77.0.1']\n{options}\n{}", section(&bed.addresses()[0])));
    };
    let local = |path: &str| {
        bed.inside(0, || request(([127, 0, 0, 1], PAGE).into(), &format!("GET {path}"))).unwrap()
    };
    configure("");
    bed.start(0).unwrap();
    wait_until_healthy(bed, &[0]);
    assert!(local("/").is_err());

    configure("status-page = 4381\nholder-endpoint = '4381'");
    assert!(standin(bed, 0, &format!("check {FILE}")).contains("has the same port as `status-page`"));
    configure("status-page = 4381\nholder-endpoint = 4382");
    let _other_program = bed.inside(0, || TcpListener::bind("0.0.0.0:4382")).unwrap().unwrap();
    reload_by_signal(bed, 0);
    wait(LIMIT, || local("/").is_ok(), || "no page".into());
    let findings = standin(bed, 0, &format!("check {FILE}"));
    assert!(
        findings.contains("cannot serve `holder-endpoint`") && !findings.contains("`status-page`"),
        "{findings}"
    );
    assert!(on_client(&bed.space("client"), || request(port_of(0, PAGE), "GET /")).is_err());
    assert_eq!(local("http://other.example/status.json").unwrap().status, 403);
    for copies in 1..=2 {
        sleep(Duration::from_millis(1_200 * copies));
        let answer = local("/page.json").unwrap();
        assert!(answer.body.contains(&format!("\"sequence\":{copies},")), "{answer:?}");
    }
    configure("");
    reload_by_signal(bed, 0);
    wait(LIMIT, || local("/").is_err(), || "the page stays".into());
}

#[test]
fn a_host_whose_endpoint_cannot_listen_leaves_the_address_to_one_that_listens_on_it() {
    let Some(bed) = &hosts("endpoint-down", 2) else { return };
    let address = bed.addresses()[0];
    let endpoint = SocketAddr::from((address, HOLDER));
    let options = format!("{NODES}{LONG_LEASES}holder-endpoint = '{endpoint}'\n");
    write(bed, &format!("{options}{}prefer = ['web1']\n", section(&address)));
    let other_program = bed.inside(0, || TcpListener::bind(("0.0.0.0", HOLDER))).unwrap().unwrap();
    let is_found = || {
        let answer = on_client(&bed.space("client"), || request(endpoint, &format!("GET /holder/{address}")));
        answer.is_ok_and(|answer| answer.status == 200)
    };

    bed.start(0).unwrap();
    bed.start(1).unwrap();
    shows(|| status(bed, 1)["trouble_kinds"].to_string(), "endpoint_down");
    wait(LIMIT, is_found, || standin(bed, 1, "status"));

    // A standby listens although it lacks the address.
    drop(other_program);
    wait_until_healthy(bed, &[0, 1]);
    for node in [0, 1] {
        let findings = standin(bed, node, &format!("check {FILE}"));
        assert!(!findings.contains("cannot serve"), "{findings}");
    }
    standin(bed, 1, "drain");
    wait(
        LIMIT,
        || bed.addresses_on(0).unwrap().contains(&address) && is_found(),
        || standin(bed, 1, "status"),
    );
}

#[test]
fn metrics_on_a_bare_port_follow_the_own_addresses_and_avoid_the_virtual_ip() {
    let Some(bed) = &hosts("metrics-port", 1) else { return };
    let virtual_ip = bed.addresses()[0].to_string();
    let configure = |metrics: &str| {
        let nodes = "nodes = [['10.77.0.1', '10.79.0.1']]";
        write(bed, &format!("{nodes}\nmetrics = {metrics}\n{}", section(&bed.addresses()[0])));
    };
    let answers = |address: &str| {
        let server = format!("{address}:4380").parse().unwrap();
        bed.inside(0, || request(server, "GET /metrics")).unwrap().is_ok_and(|answer| answer.status == 200)
    };
    configure("'0.0.0.0:4380'");
    bed.start(0).unwrap();
    wait(LIMIT, || answers(&virtual_ip), || "no metrics on all addresses".into());

    configure("4380");
    let check = || standin(bed, 0, &format!("check {FILE}"));
    assert!(!check().contains("cannot serve metrics"), "{}", check());
    reload_by_signal(bed, 0);
    wait(LIMIT, || !answers(&virtual_ip) && answers("10.77.0.1"), || "the sockets stay".into());
    assert!(answers("127.0.0.1"));
    assert!(!check().contains("cannot serve metrics"), "{}", check());

    shell(bed, 0, "ip address add 10.79.0.1/32 dev lo");
    assert!(answers("10.79.0.1"));
}
