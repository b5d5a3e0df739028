//! The guide on Hetzner, and its script. The fourth host imitates the API, and is the client.
//! No host has a route to anything else.

use std::fs;
use std::net::IpAddr;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::routed_clients::CLIENT;
use super::{Reader, blocks, has_programs, section};
use crate::LIMIT;
use crate::common::bed::wait;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../xtask/package/claim-hetzner");
const API: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/manual/hetzner_api.py");
const SETTINGS: &str = "/etc/standin/hetzner";
const ENDPOINT: &str = "http://127.0.0.1:8900/v1";

/// The script accepts plain HTTP only on loopback, so each host forwards a port there to the imitation.
const FORWARD: &str = "sysctl -qw net.ipv4.conf.eth0.route_localnet=1
nft 'table ip api {
    chain outgoing { type nat hook output priority -100; ip daddr 127.0.0.1 tcp dport 8900 dnat to 10.0.0.4; }
    chain leaving { type nat hook postrouting priority 100; ip saddr 127.0.0.1 ip daddr 10.0.0.4 masquerade; }
}'";

/// Addresses with the script's arguments for them.
type Claim<'a> = (&'a str, &'a str);
const IPV4: Claim<'_> = ("198.51.100.10", "floating-ip 10");
const IPV6: Claim<'_> = ("2001:db8:0:f::1", "floating-ip 64");
const ALIASES: [Claim<'_>; 3] =
    [("10.0.1.10", "alias-ip 7"), ("10.0.1.11", "alias-ip 7"), ("10.0.1.12", "alias-ip 7")];

#[test]
fn the_script_and_hetzners_own_client_read_each_others_changes() {
    let Some(cloud) = Hetzner::quick("hz-client") else { return };
    cloud.expect(0, IPV4, "verify", 1, "floating IP 10 is not assigned");
    cloud.hcloud("floating-ip assign 10 2");
    cloud.expect(0, IPV4, "verify", 1, "is assigned to server 2");
    cloud.expect(1, IPV4, "verify", 0, "");
    cloud.expect(0, IPV4, "take", 0, "");
    cloud.expect(0, IPV4, "release", 0, "");
    assert_eq!(cloud.hcloud("floating-ip describe 10 -o 'format={{.Server.ID}}'").trim(), "1");
    assert_eq!(cloud.requests_during(|| cloud.expect(0, IPV4, "verify", 0, "")).lines().count(), 1);

    cloud.expect(2, ("2001:0DB8::f:0:0:0:1", IPV6.1), "take", 0, "");
    cloud.expect(2, IPV6, "verify", 0, "");
    cloud.expect(2, ("2001:db8:0:f0::1", IPV6.1), "verify", 1, "is 2001:db8:0:f::/64 (expected the ID of");
    cloud.expect(2, ("198.51.100.1", IPV4.1), "take", 1, "is 198.51.100.10 (expected the ID of");

    // Its owner is on the second page, and both servers have an alias that Standin does not manage.
    cloud.hcloud("server change-alias-ips 2 --network 7 --alias-ips 10.0.1.10,10.0.1.98");
    cloud.hcloud("server change-alias-ips 1 --network 7 --alias-ips 10.0.1.99");
    cloud.expect(1, ALIASES[0], "verify", 0, "");
    cloud.expect(0, ALIASES[0], "verify", 1, "is not an alias IP of server 1");
    cloud.expect(0, ALIASES[0], "take", 0, "");
    assert_eq!([cloud.aliases(1), cloud.aliases(2)], ["[10.0.1.99 10.0.1.10]", "[10.0.1.98]"]);
    cloud.expect(0, (ALIASES[0].0, "alias-ip 8"), "take", 1, "server 1 is not in network 8");
}

#[test]
fn the_script_judges_hetzners_errors_by_their_code() {
    let Some(cloud) = Hetzner::quick("hz-errors") else { return };
    cloud.expect(0, IPV4, "verify", 1, "not assigned");
    let refusals =
        "unauthorized forbidden not_found invalid_input resource_limit_exceeded resource_locked protected";
    let unknown = [
        ("rate_limit_exceeded", "rate_limit_exceeded"),
        ("server_error", "server_error"),
        ("a_new_code", "a_new_code"),
        ("html", "unexpected answer with HTTP status 200"),
        ("empty", "unexpected answer with HTTP status 200"),
        ("redirect", "unexpected answer with HTTP status 302"),
        ("drop", "curl: (52)"),
        ("echo", "bad token (token)"),
    ];
    let all =
        refusals.split(' ').map(|code| (code, code, 1)).chain(unknown.map(|(fault, text)| (fault, text, 75)));
    for (fault, text, status) in all {
        cloud.fault(fault, "POST", 1);
        cloud.expect(0, IPV4, "take", status, text);
        cloud.fault(fault, "GET", 1);
        cloud.expect(0, IPV4, "verify", 75, text);
    }
    assert!(!cloud.requests().contains("/redirected"));

    for (code, claim) in [("locked", IPV4), ("conflict", IPV6), ("ip_not_available", ALIASES[0])] {
        cloud.fault(code, "POST", 1);
        cloud.expect(0, claim, "take", 0, "");
        cloud.fault(code, "GET", 1);
        cloud.expect(0, claim, "verify", 75, code);
        cloud.expect(0, claim, "verify", 0, "");
    }

    cloud.set(&json!({ "needs_unassigning": true }));
    assert!(cloud.requests_during(|| cloud.expect(1, IPV4, "take", 0, "")).contains("/unassign"));
    cloud.expect(1, IPV4, "verify", 0, "");
    cloud.fault("html", "/v1/actions/", 1);
    cloud.expect(1, ALIASES[0], "take", 0, "");
    // Only the last step of a move counts as accepted.
    cloud.fault("rate_limit_exceeded", "/v1/actions/", 2);
    cloud.expect(1, IPV6, "take", 75, "unassign was accepted, but");
    cloud.expect(1, ("198.51.100.11", "floating-ip 11"), "take", 0, "assign was accepted, but");

    cloud.set(&json!({ "needs_unassigning": false, "actions_fail": true }));
    cloud.expect(0, IPV4, "take", 1, "failed: action_failed");
    cloud.set(&json!({ "blocked": true }));
    cloud.expect(1, IPV4, "verify", 1, "Hetzner has blocked");
    cloud.set(&json!({ "budget": -60 }));
    for action in ["take", "verify"] {
        assert_eq!(
            cloud.requests_during(|| cloud.expect(0, IPV4, action, 75, "rate_limit")).lines().count(),
            1
        );
    }
}

#[test]
fn the_script_refuses_wrong_settings_for_hetzner_and_hides_the_token() {
    let Some(cloud) = Hetzner::quick("hz-settings") else { return };
    let with = |change: &str, status, text| {
        cloud.write_settings(0);
        cloud.reader.on(0, &format!("{change} {SETTINGS}"));
        cloud.requests_during(|| cloud.expect(0, IPV4, "take", status, text))
    };
    assert!(!with("sed -i s/SERVER_ID=1/SERVER_ID=2/", 1, "is not this host").contains("POST"));
    with("sed -i /TOKEN/s/w/r/g", 1, "forbidden");
    with("sed -i /TOKEN/s/w/x/g", 1, "unauthorized");
    for (change, text) in [
        ("chmod 604", "expected owner root and mode 600"),
        ("chmod 640", "expected owner root and mode 600"),
        ("chown 1", "expected owner root and mode 600"),
        ("sed -i /SERVER_ID/d", "expected SERVER_ID="),
        ("sed -i s/HCLOUD_TOKEN=//", "line 2 is no setting"),
        ("sed -i s/127.0.0.1/10.0.0.4/", "would expose the token"),
        ("sed -i s/8900/1@10.0.0.4:8900/", "would expose the token"),
    ] {
        assert_eq!(with(change, 1, text), "");
    }
    with(r#"sed -i -e 's/=\(.*\)/ = "\1" # note\r/' -e '1s/^/\xef\xbb\xbf\r\nexport /'"#, 0, "");
    cloud.expect(0, (IPV4.0, "floating-ip ten"), "take", 64, "ten is not a number");

    cloud.set(&json!({ "hold": "10.0.0.1" }));
    scope(|scope| {
        scope.spawn(|| cloud.expect(0, IPV6, "take", 0, ""));
        wait(LIMIT, || cloud.requests().contains("held"), || cloud.requests());
        let processes = cloud.reader.on(0, "cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ || true");
        cloud.set(&json!({ "hold": "" }));
        assert!(processes.contains("/actions/assign") && !processes.contains(&token()));
    });
}

#[test]
fn the_guides_test_of_the_settings_needs_a_token_that_may_write_and_moves_nothing() {
    let Some(cloud) = Hetzner::quick("hz-check") else { return };
    let guide = section("guides/clouds-hetzner.md", "Floating IPs");
    let step = blocks(&guide).into_iter().find(|block| block.0 == "sh").unwrap().1;
    let step = step.replace("/usr/lib/standin/", "/run/shared/").replace("4711", "10");

    cloud.reader.on(0, &step);
    cloud.expect(0, ALIASES[0], "check", 0, "server 1 can take 10.0.1.10");
    cloud.expect(0, (IPV4.0, "floating-ip 11"), "check", 1, "(expected the ID of");
    assert!(!cloud.requests().contains("POST"), "{}", cloud.requests());

    // On the server that has the address, even `take` would write nothing.
    cloud.expect(0, IPV4, "take", 0, "");
    cloud.reader.on(0, &format!("sed -i /TOKEN/s/w/r/g {SETTINGS}"));
    let output = cloud.reader.execute(0, &step);
    assert!(output.status == 1 && output.err.contains("cannot write with this token"), "{output:?}");
    cloud.expect(0, ALIASES[0], "check", 1, "forbidden");
}

#[test]
#[ignore = "slow: waits for many actions, and for the script's deadline"]
fn slow_concurrent_and_slow_actions_at_hetzner() {
    let Some(cloud) = Hetzner::new("hz-actions") else { return };
    let take_all = |takes: &[(usize, Claim<'_>)]| {
        let cloud = &cloud;
        scope(|scope| {
            for &(host, claim) in takes {
                scope.spawn(move || cloud.expect(host, claim, "take", 0, ""));
            }
        });
        takes.iter().for_each(|&(host, claim)| cloud.expect(host, claim, "verify", 0, ""));
    };
    take_all(&ALIASES.map(|claim| (0, claim)));
    // Two hosts edit the list of the same former holder.
    take_all(&[(1, ALIASES[0]), (2, ALIASES[1])]);
    assert_eq!(cloud.aliases(1), "[10.0.1.12]");

    cloud.set(&json!({ "assigning_locks_server": true }));
    take_all(&[(0, IPV4), (0, IPV6), (0, ("198.51.100.11", "floating-ip 11"))]);
    assert!(cloud.requests().contains(" locked"));

    cloud.set(&json!({ "action_seconds": 6 }));
    take_all(&[(1, IPV4)]);
    cloud.set(&json!({ "action_seconds": 600 }));
    scope(|scope| {
        scope.spawn(|| cloud.expect(1, IPV6, "take", 0, "is still running"));
        cloud.expect(2, ALIASES[2], "take", 75, "is still running");
    });
    cloud.expect(1, IPV6, "verify", 1, "is assigned to server 1");
}

#[test]
#[ignore = "slow: measures a failover"]
fn slow_floating_ips_at_hetzner_survive_a_power_loss() {
    let Some(mut cloud) = Hetzner::new("guide-hz") else { return };
    cloud.follow("Floating IPs");
    cloud.reader.assert_no_warnings();
    let seen = cloud.reader.on(0, "standin status --verbose; standin status --json; journalctl");
    assert!(!seen.contains(&token()));
    let seconds = cloud.power_loss(&[IPV4.0.into(), IPV6.0.into()]);
    println!("an IPv4 and an IPv6 floating IP answered again after {seconds:.1} s");
}

#[test]
#[ignore = "slow: measures a failover"]
fn slow_twenty_floating_ips_at_hetzner_survive_a_power_loss() {
    let Some(mut cloud) = Hetzner::new("hz-twenty") else { return };
    let addresses = cloud.start_with_floating_ips(20);
    let seconds = cloud.power_loss(&addresses);
    println!("twenty floating IPs answered again after {seconds:.1} s");
}

#[test]
#[ignore = "slow: counts the requests of four minutes"]
fn slow_five_quiet_addresses_use_under_a_tenth_of_hetzners_budget() {
    let Some(mut cloud) = Hetzner::new("hz-budget") else { return };
    let addresses = cloud.start_with_floating_ips(5);
    // The first minute after a move is not quiet.
    sleep(Duration::from_secs(75));
    let hourly = cloud.requests_during(|| sleep(Duration::from_secs(240))).lines().count() * 15;
    assert!((1..360).contains(&hourly), "{hourly} requests an hour");
    cloud.set(&json!({ "budget": 0 }));
    let seconds = cloud.power_loss(&addresses);
    println!(
        "five addresses: {hourly} requests an hour; with an empty budget they answered again after {seconds:.1} s"
    );
}

#[test]
#[ignore = "slow: measures a failover, and the repair of a late write"]
fn slow_a_holder_repairs_an_alias_that_a_late_write_has_erased() {
    let Some(mut cloud) = Hetzner::new("guide-alias") else { return };
    cloud.follow("Floating IPs");
    cloud.follow("Alias IPs");
    let address = ALIASES[0].0.parse().unwrap();
    cloud.reader.seconds_until_answered(&[address], CLIENT, Instant::now());
    let holder = cloud.holder(address);

    // Another host's request with a list that it read before the address came.
    cloud.hcloud(&format!("server change-alias-ips {} --network 7 --clear", holder + 1));
    let repaired = cloud.reader.seconds_until_answered(&[address], CLIENT, Instant::now());
    assert_eq!(cloud.aliases(holder + 1), "[10.0.1.10]");
    let moved = cloud.power_loss(&[ALIASES[0].0.into()]);
    println!("an alias IP was repaired after {repaired:.1} s, and answered {moved:.1} s after a power loss");
}

/// The section `[claims]` of the guide's file.
fn claim_options() -> String {
    let guide = section("guides/clouds-hetzner.md", "Floating IPs");
    let (_, rest) = guide.split_once("\n[claims]\n").unwrap();
    let (options, _) = rest.split_once("[[address]]").unwrap();
    format!("[claims]\n{options}")
}

fn token() -> String {
    "w".repeat(64)
}

/// Three servers and the imitation of the API.
struct Hetzner {
    reader: Reader,
}

impl Hetzner {
    fn new(name: &str) -> Option<Self> {
        let reader = has_programs(&["hcloud", "jq", "curl", "nft"]).then(|| Reader::new(name, 4))??;
        reader.share_key();
        // Without that line the script would use the real API.
        let guard = format!("grep -q 'HCLOUD_ENDPOINT.*http://' {SETTINGS} || exit 70");
        reader.substitute("claim-hetzner", &format!("{guard}\nexec {SCRIPT} \"$@\""));
        reader.on(CLIENT, "ip address add fd00::4/64 dev eth0 nodad");
        reader.spawn(CLIENT, "api", &format!("python3 {API}"));
        let cloud = Self { reader };
        for (host, number) in (0..3).zip(1..) {
            cloud.reader.on(
                host,
                &format!("mkdir -p /run/standin; ip address add fd00::{number}/64 dev eth0 nodad; {FORWARD}"),
            );
            cloud.write_settings(host);
        }
        let listens = || cloud.reader.on(CLIENT, "ss -Hltn").contains(":8900");
        wait(LIMIT, listens, || cloud.requests());
        Some(cloud)
    }

    /// With actions that have ended when the script first asks.
    fn quick(name: &str) -> Option<Self> {
        Self::new(name).inspect(|cloud| cloud.set(&json!({ "action_seconds": 0 })))
    }

    /// The guide's file, with the imitation's values.
    fn write_settings(&self, host: usize) {
        let guide = section("guides/clouds-hetzner.md", "Floating IPs");
        let text = blocks(&guide).into_iter().find(|block| block.0 == "ini").unwrap().1;
        let text = text.replace("1234567", &(host + 1).to_string()).replace("YourToken", &token());
        let file = self.reader.bed.root(host).unwrap().join(&SETTINGS[1..]);
        fs::write(file, format!("{text}HCLOUD_ENDPOINT={ENDPOINT}\n")).unwrap();
        self.reader.on(host, &format!("chown 0 {SETTINGS}; chmod 600 {SETTINGS}"));
    }

    /// Follows a section of the guide, with the imitation's IDs.
    fn follow(&mut self, heading: &str) {
        if self.reader.file.is_empty() {
            self.reader.start_routed_service();
        }
        let guide = section("guides/clouds-hetzner.md", heading).replace("/usr/lib/standin/", "/run/shared/");
        self.reader.follow_text(
            &guide.replace("4711", "10").replace("4712", "64").replace("4713", "7").replace("enp7s0", "eth0"),
        );
    }

    /// Starts a cluster with the guide's settings and many addresses. One host serves them all.
    fn start_with_floating_ips(&mut self, count: usize) -> Vec<String> {
        let section = |id| {
            let claim = format!("/run/shared/claim-hetzner floating-ip {id}");
            format!(
                "[[address]]\naddress = '198.51.100.{id}/32'\ninterface = 'eth0'\ngroup = 'all'\nclaim = '{claim}'\n"
            )
        };
        let sections: String = (1..=count).map(section).collect();
        let nodes = r#"nodes = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]"#;
        self.reader.start_routed_service();
        self.reader.configure_with_key(&format!("{nodes}\n{}{sections}", claim_options()));
        self.reader.run("# On every host\nsystemctl start standin", None);
        self.reader.wait_until_healthy();
        (1..=count).map(|id| format!("198.51.100.{id}")).collect()
    }

    /// Cuts the power of the host that serves these addresses, and returns the seconds until the last one answers again.
    fn power_loss(&mut self, addresses: &[String]) -> f64 {
        let addresses: Vec<IpAddr> = addresses.iter().map(|address| address.parse().unwrap()).collect();
        self.reader.wait_until_healthy();
        let holder = self.holder(addresses[0]);
        assert!(addresses.iter().all(|&address| self.holder(address) == holder));
        let began = Instant::now();
        self.reader.bed.power_off(holder).unwrap();
        self.reader.seconds_until_answered(&addresses, holder, began)
    }

    fn holder(&self, address: IpAddr) -> usize {
        let mut answers = (0..100).map(|_| self.reader.answering_host(address));
        answers
            .find_map(|host| host)
            .unwrap_or_else(|| panic!("{address} does not answer:\n{}", self.requests()))
    }

    /// Runs the script, and asserts its exit status and a part of its last line.
    #[track_caller]
    fn expect(&self, host: usize, (address, arguments): Claim<'_>, action: &str, status: i32, text: &str) {
        let output = self
            .reader
            .execute(host, &format!("STANDIN_ADDRESS={address} claim-hetzner {arguments} {action}"));
        let last = output.err.lines().last().unwrap_or_default();
        assert!(
            output.status == status && last.contains(text),
            "{arguments} {action}: {output:?}\n{}",
            self.requests()
        );
        assert!(output.out.is_empty() && !output.err.contains(&token()), "{output:?}");
    }

    fn hcloud(&self, arguments: &str) -> String {
        let variables =
            format!("HOME=/run/home NO_PROXY='*' HCLOUD_ENDPOINT={ENDPOINT} HCLOUD_TOKEN={}", token());
        self.reader.on(2, &format!("{variables} hcloud --poll-interval 50ms {arguments}"))
    }

    fn aliases(&self, server: usize) -> String {
        self.hcloud(&format!("server describe {server} -o 'format={{{{(index .PrivateNet 0).Aliases}}}}'"))
            .trim()
            .into()
    }

    fn set(&self, switches: &Value) {
        self.reader.on(CLIENT, &format!("curl -fsS --noproxy '*' -d '{switches}' 10.0.0.4:8900/switches"));
    }

    /// Has the next requests that contain `part` fail.
    fn fault(&self, fault: &str, part: &str, count: u32) {
        self.set(&json!({ "fault": fault, "fault_in": part, "fault_count": count }));
    }

    fn requests(&self) -> String {
        fs::read_to_string(self.reader.bed.root(CLIENT).unwrap().join("run/api.log")).unwrap()
    }

    fn requests_during(&self, work: impl FnOnce()) -> String {
        let before = self.requests().len();
        work();
        self.requests().split_off(before)
    }
}
