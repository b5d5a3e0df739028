//! `watch-router` on real pairs, with a Linux router between them and the client: faults that it reports, and working setups
//! that it leaves alone. A row takes a minute or two, so those of a test run side by side.

use std::io::{BufRead as _, BufReader, ErrorKind, Write as _};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use serde_json::Value;
use standin_testbed::{CommandOutput, Testbed};

use super::common::bed::{has_words, log, status, wait};
use super::{FILE, LIMIT, LONG_LEASES, hosts, nodes_line, prefer, shell, standin, wait_out_start_up, write};

/// Scripts get the router as `$GW`, the address as `$VIP`, and on a host its number from 1 as `$N`. `rule FAMILY HOOK RULE` adds
/// a chain. On the switch, `n0-eth1` is the first host's port.
const PRELUDE: &str = r#"GW=10.78.255.1
rule() { nft "table $1 test_$2 { chain c { type ${4:-filter} hook $2 priority 0; $3; }; }"; }
table() { ip route add default via $GW table 7; ip route add 10.78.0.0/16 dev eth1 table 7; }
bogons() { for net in 192.0.2.0/24 198.51.100.0/24 203.0.113.0/24; do ip route add blackhole $net; done; }
tunnel() { ip tuntap add mode tun tun0; ip link set tun0 up; ip route add 0.0.0.0/1 dev tun0; ip route add 128.0.0.0/1 dev tun0; }
"#;

#[derive(Clone, Copy, Debug)]
enum Step {
    Hosts(&'static str),
    On(usize, &'static str),
    Router(&'static str),
    Switch(&'static str),
    MoveTo(usize),
}
use Step::{Hosts, MoveTo, On, Router, Switch};

const NO_ROUTE: Step = Hosts("ip route del default; ip -6 route del default");
const BOUNCE: Step = On(0, "ip link set eth1 down; ip link set eth1 up; sleep 6");
const DEAD_PORT: Step = Switch("ip link set n0-eth1 nomaster");
const OTHER_UPLINK: Step = On(0, "ip route add default via 10.77.0.249");
const TO_FIRST: Step = Router("ip route replace $VIP via 10.78.0.1");
const FOLLOWING: &[Step] = &[MoveTo(1), Router("ip route replace $VIP via 10.78.0.2")];
const IPV6: &str = "fd78::100/64";
const ROUTED: &str = "10.55.0.1/32";

#[derive(Clone, Copy, Debug)]
struct Row {
    name: &'static str,
    address: &'static str,
    interface: &'static str,
    /// Lines above the address's section, and in it.
    options: [&'static str; 2],
    /// Before the daemons start.
    first: &'static [Step],
    /// After the first host has served for long enough to expect its route.
    later: &'static [Step],
    /// The client is on the link.
    is_local: bool,
    /// With the option unset, it is reported as `no_route`.
    is_lost_route: bool,
    /// Only `true` reports it, since the holder has never had a route.
    needs_true: bool,
}

const fn row(name: &'static str, first: &'static [Step], later: &'static [Step]) -> Row {
    Row {
        name,
        address: "10.78.1.1/16",
        interface: "eth1",
        options: ["", ""],
        first,
        later,
        is_local: false,
        is_lost_route: false,
        needs_true: false,
    }
}

const fn steady(name: &'static str, first: &'static [Step]) -> Row {
    row(name, first, &[MoveTo(1)])
}

const fn local(name: &'static str, first: &'static [Step]) -> Row {
    Row { is_local: true, ..steady(name, first) }
}

/// The faults of "Network faults that go unnoticed" in their order, apart from a dead port without a gateway; then others.
const FAULTS: &[Row] = &[
    Row { is_lost_route: true, ..row("route", &[], &[On(0, "ip route del default")]) },
    Row { is_lost_route: true, address: IPV6, ..row("IPv6 route", &[], &[On(0, "ip -6 route del default")]) },
    row(
        "rule",
        &[Hosts("ip route replace default via 10.77.0.249; table; ip rule add from 10.78.0.0/16 table 7")],
        &[On(0, "ip rule del from 10.78.0.0/16 table 7")],
    ),
    row("beside another", &[Hosts("ip route add default via 10.77.0.249 metric 200")], &[BOUNCE, MoveTo(0)]),
    Row { needs_true: true, ..row("missing at the start", &[On(0, "ip route del default")], &[]) },
    Row {
        is_lost_route: true,
        options: ["", "address-up = 'mkdir /run/once && ip route add default via 10.78.255.1; true'"],
        ..row("late route", &[NO_ROUTE], &[BOUNCE, MoveTo(0)])
    },
    Row {
        is_lost_route: true,
        address: IPV6,
        ..row(
            "autoconfigured",
            &[Hosts(
                "ip address del fd78::$N/64 dev eth1; ip -6 route replace default via fe80::ffff dev eth1
                ip address add fd55::$N/64 dev eth1 nodad valid_lft 900 preferred_lft 900",
            )],
            &[On(
                0,
                "ip address change fd55::1/64 dev eth1 valid_lft 1 preferred_lft 1; ip -6 route del default",
            )],
        )
    },
    Row { options: ["beacons = false", ""], ..row("port without beacons", &[], &[DEAD_PORT]) },
    Row {
        options: ["", "routes = ['default via 10.78.255.1']"],
        ..row(
            "gateway in routes",
            &[NO_ROUTE, Switch("rule bridge forward 'ether type 0x88b5 drop'")],
            &[DEAD_PORT],
        )
    },
    row(
        "wrong VLAN",
        &[],
        &[Switch(
            "ip link add wrong up type bridge; ip address add $GW/16 dev wrong; ip link set n0-eth1 master wrong",
        )],
    ),
    row("IP filter", &[], &[Switch("rule bridge forward 'oifname n0-eth1 ether type ip drop'")]),
    row("stale ARP", &[], &[Router("ip neigh replace $VIP dev eth1 lladdr 02:00:00:00:00:99 nud permanent")]),
    row("stale ARP after a move", &[], &[Router("ip neigh change $VIP dev eth1 nud permanent"), MoveTo(1)]),
    Row { needs_true: true, ..row("move without a route", &[On(1, "ip route del default")], &[MoveTo(1)]) },
    Row { is_lost_route: true, ..row("beside bogons", &[Hosts("bogons")], &[On(0, "ip route del default")]) },
    Row {
        is_lost_route: true,
        address: ROUTED,
        interface: "lo",
        ..row("BGP", &[TO_FIRST], &[On(0, "ip route del default")])
    },
    row("VPN takes replies", &[], &[On(0, "tunnel")]),
];

/// Clients are served throughout, and the option is unset.
const WORKING: &[Row] = &[
    steady("plain", &[]),
    Row { address: IPV6, ..steady("IPv6", &[]) },
    Row {
        options: ["", "routes = ['default via 10.78.255.1']"],
        ..steady("no own address", &[Hosts("ip -4 address flush dev eth1")])
    },
    Row {
        options: [
            "",
            "group = 'r'\n[[address]]\naddress = '10.77.1.1/16'\ninterface = 'eth0'\ngroup = 'r'\nroutes = ['default via 10.77.0.249']",
        ],
        ..local("inner side of a router", &[NO_ROUTE])
    },
    Row {
        options: ["", "routes = ['default via 10.78.255.1 table 100']\nrules = ['from 10.78.1.1 table 100']"],
        ..steady("routes and rules", &[NO_ROUTE])
    },
    Row {
        options: [
            "",
            "address-up = 'sleep 3; ip route replace default via 10.78.255.1'\naddress-down = 'sleep 3; ip route del default'",
        ],
        ..steady("route by hooks", &[NO_ROUTE])
    },
    steady("policy by address", &[NO_ROUTE, Hosts("table; ip rule add from $VIP table 7")]),
    steady(
        "policy by subnet",
        &[Hosts("ip route replace default via 10.77.0.249; table; ip rule add from 10.78.0.0/16 table 7")],
    ),
    Row {
        options: [
            "",
            "routes = ['10.80.0.0/24 via 10.78.255.1 table 100', 'unreachable default table 100']\nrules = ['from 10.78.1.1 table 100']",
        ],
        ..steady("policy confines", &[])
    },
    Row {
        options: [
            "",
            "address-up = 'sleep 3; ip rule add from 10.78.1.1 table 7'\naddress-down = 'ip rule del from 10.78.1.1 table 7'",
        ],
        ..steady(
            "hook confines",
            &[Hosts("ip route add 10.80.0.0/24 via $GW table 7; ip route add unreachable default table 7")],
        )
    },
    steady(
        "policy by mark",
        &[Hosts(
            "ip route replace default via 10.77.0.249; table; ip rule add fwmark 7 table 7
            rule ip output 'tcp sport 9 meta mark set 7' route",
        )],
    ),
    local("isolated", &[NO_ROUTE]),
    local("second uplink", &[NO_ROUTE, OTHER_UPLINK]),
    local("host is gateway", &[NO_ROUTE, OTHER_UPLINK, On(1, "ip route add default via 10.78.0.1")]),
    local("one has a gateway", &[On(1, "ip route del default")]),
    steady("specific routes", &[On(1, "ip route del default; ip route add 10.80.0.0/16 via $GW")]),
    Row { address: IPV6, ..local("IPv6 without a router", &[NO_ROUTE]) },
    Row {
        address: IPV6,
        ..local(
            "one takes advertisements",
            &[NO_ROUTE, On(0, "ip -6 route add default via fe80::ffff dev eth1 proto ra")],
        )
    },
    steady("bogons on all", &[Hosts("bogons")]),
    steady("bogons on one", &[On(1, "bogons")]),
    Row {
        address: ROUTED,
        interface: "lo",
        ..row(
            "BGP",
            &[
                TO_FIRST,
                Hosts(
                    "ip route replace default nexthop via $GW nexthop via 10.77.0.249; ip route add 10.80.0.0/24 via $GW",
                ),
            ],
            FOLLOWING,
        )
    },
    Row {
        address: ROUTED,
        ..row("silent cloud", &[TO_FIRST, Router("rule ip output 'ip protocol icmp drop'")], FOLLOWING)
    },
    steady("masquerade on one", &[On(1, "rule ip postrouting 'oifname eth1 masquerade' nat")]),
    steady("VPN on one", &[On(1, "tunnel; ip route add 10.80.0.0/24 via $GW")]),
    row("bogons later", &[], &[Hosts("bogons")]),
    steady("one host is answered", &[Switch("rule bridge prerouting 'iifname n1-eth1 ip ttl 1 drop'")]),
    row("short loss", &[], &[On(0, "ip route del default; sleep 10; ip route add default via $GW")]),
];

/// The same with `true`.
const WORKING_WITH_PINGS: &[Row] = &[
    steady("plain", &[]),
    Row { address: IPV6, ..steady("IPv6", &[]) },
    steady("bogons", &[Hosts("bogons")]),
    steady("masquerade", &[On(1, "rule ip postrouting 'oifname eth1 masquerade' nat")]),
    row("router without a route", &[Router("ip route del default")], &[]),
    row("half of ICMP is lost", &[], &[Router("rule ip output 'ip protocol icmp numgen inc mod 2 0 drop'")]),
    row("egress firewall", &[], &[On(0, "rule ip output 'ip protocol icmp drop'")]),
];

/// Gives the sites of one process different names.
static SITES: AtomicUsize = AtomicUsize::new(0);

struct Site {
    bed: Testbed,
    row: Row,
    address: IpAddr,
}

impl Site {
    /// Starts a pair whose first host serves, and applies the row's later steps once the route is known.
    fn run(row: Row, option: &str) -> Option<Self> {
        let (bed, address) = (
            hosts(&format!("w{}", SITES.fetch_add(1, Ordering::Relaxed)), 2)?,
            row.address.split('/').next()?.parse().unwrap(),
        );
        bed.add_router().unwrap();
        let site = Self { bed, row, address };
        site.apply(&[
            Router(
                "sysctl -qw net.ipv6.conf.all.disable_ipv6=0 net.ipv6.conf.all.forwarding=1
                for net in fd78 fe80; do ip address add $net::ffff/64 dev eth1 nodad; done; ip address add fd80::1/64 dev eth0 nodad
                ip route add default via 10.80.0.2",
            ),
            Hosts(
                "ip route flush table default; ip route add default via $GW
                ip address add fd78::$N/64 dev eth1 nodad; ip route add default via fd78::ffff",
            ),
        ]);
        let client = "sysctl -qw net.ipv6.conf.all.disable_ipv6=0; ip address add fd80::2/64 dev eth1 nodad; ip route add default via fd80::1";
        site.in_namespace("client", client);
        site.apply(row.first);
        site.write_file(option);
        site.bed.start_all().unwrap();
        wait_out_start_up(&site.bed, &[0, 1]);
        let is_known = |one: &Value| {
            one["node"] == 0 && one["router"]["state"].as_str().is_some_and(|state| state != "new_route")
        };
        site.wait(|| is_known(&site.entry()));
        if option.is_empty() && !row.later.is_empty() && site.entry()["router"]["state"] == "answers" {
            // The state does not show when the answers have lasted.
            sleep(Duration::from_secs(34));
        }
        site.apply(row.later);
        Some(site)
    }

    fn write_file(&self, option: &str) {
        let Row { address, interface, options: [above, within], .. } = self.row;
        let section = format!(
            "[[address]]\naddress = '{address}'\ninterface = '{interface}'\n{}{option}\n{within}\n",
            prefer(0)
        );
        write(&self.bed, &format!("{}{LONG_LEASES}{above}\n{section}", nodes_line(&[0, 1])));
    }

    fn apply(&self, steps: &[Step]) {
        let on = |host, script| {
            shell(&self.bed, host, &format!("set -e; N={} VIP={} {PRELUDE}{script}", host + 1, self.address))
        };
        for step in steps {
            match *step {
                Hosts(script) => (0..2).for_each(|host| drop(on(host, script))),
                On(host, script) => drop(on(host, script)),
                Router(script) => drop(self.in_namespace("router", script)),
                Switch(script) => drop(self.in_namespace("switch", script)),
                MoveTo(host) => self.wait(|| {
                    standin(&self.bed, 1, &format!("move {} {host}", self.address));
                    self.entry()["node"] == host
                }),
            }
        }
    }

    fn in_namespace(&self, name: &str, script: &str) -> String {
        let script = format!("VIP={} {PRELUDE}{script}", self.address);
        let output =
            Command::new("ip").args(["netns", "exec", &self.bed.space(name), "sh", "-ec", &script]).output();
        let output = CommandOutput::from(output.unwrap());
        assert!(output.ok(), "{}: {output:?}", self.row.name);
        output.out
    }

    /// The address in the second host's status.
    fn entry(&self) -> Value {
        let status = status(&self.bed, 1);
        let mut all = status["addresses"].as_array().into_iter().flatten();
        all.find(|one| one["address"] == self.address.to_string()).cloned().unwrap_or_default()
    }

    /// A refused connection is an answer.
    fn is_served(&self) -> bool {
        let connect =
            || TcpStream::connect_timeout(&SocketAddr::new(self.address, 9), Duration::from_secs(2));
        let result =
            if self.row.is_local { self.bed.inside_router(connect) } else { self.bed.inside_client(connect) };
        result.unwrap().is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
    }

    fn risk(&self, host: usize) -> Option<String> {
        let status = status(&self.bed, host);
        let mut kinds = status["risk_kinds"].as_array()?.iter().filter_map(Value::as_str);
        kinds.find(|kind| ["no_route", "router_silent"].contains(kind)).map(str::to_owned)
    }

    #[track_caller]
    fn wait(&self, test: impl Fn() -> bool) {
        // Dozens of rows share the CPU.
        let is_done = || {
            sleep(Duration::from_millis(500));
            test()
        };
        wait(LIMIT, is_done, || {
            format!("{}: {}\n{}", self.row.name, status(&self.bed, 1), log(&self.bed, 0))
        });
    }

    /// Waits for the risk on both hosts, and returns its kind.
    fn expect_risk(&self) -> String {
        let (began, holder) = (Instant::now(), self.entry()["node"].clone());
        self.wait(|| self.risk(1).is_some() && self.risk(0).is_some());
        println!("{}: reported after {:.0?}", self.row.name, began.elapsed());
        assert!(!self.is_served(), "{}: the fault does no harm", self.row.name);
        assert_eq!(self.entry()["node"], holder, "{}: the address has moved", self.row.name);
        self.risk(1).unwrap()
    }

    fn expect_no_risk(&self) {
        sleep(Duration::from_secs(40));
        self.wait(|| self.is_served());
        for host in 0..2 {
            let log = log(&self.bed, host);
            assert!(
                !log.contains(" no-route ") && !log.contains(" router-silent "),
                "{}: {log}",
                self.row.name
            );
            assert_eq!(self.risk(host), None, "{}", self.row.name);
        }
    }
}

fn for_each(rows: impl IntoIterator<Item = &'static Row>, option: &str, test: impl Fn(&Site) + Sync) {
    thread::scope(|scope| {
        for row in rows {
            let thread = thread::Builder::new().name(row.name.into());
            thread.spawn_scoped(scope, || Site::run(*row, option).iter().for_each(&test)).unwrap();
            // Setting up is what takes the CPU.
            sleep(Duration::from_secs(1));
        }
    });
}

#[test]
#[ignore = "slow: a risk takes 30 s"]
fn slow_with_true_every_fault_is_reported() {
    for_each(FAULTS, "watch-router = true", |site| drop(site.expect_risk()));
}

#[test]
#[ignore = "slow: a route is expected after 30 s"]
fn slow_unset_a_lost_route_or_router_is_reported_until_a_reload() {
    for_each(FAULTS.iter().filter(|row| !row.needs_true), "", |site| {
        assert_eq!(site.expect_risk(), if site.row.is_lost_route { "no_route" } else { "router_silent" });
        let verdict = format!("AT RISK: clients in other networks may not reach {}.", site.address);
        assert!(has_words(&standin(&site.bed, 1, "status --verbose"), &verdict));
        // This is how `standin apply` reloads hosts that nobody has looked at.
        let holder = usize::from(site.entry()["node"] == 1);
        let socket = site.bed.root(holder).unwrap().join("run/standin/control.socket");
        let mut stream = UnixStream::connect(socket).unwrap();
        writeln!(stream, r#"{{"version":1,"command":"reload-edited"}}"#).unwrap();
        assert!(BufReader::new(stream).lines().next().unwrap().unwrap().contains("reloaded"));
        assert!(site.risk(holder).is_some());
        standin(&site.bed, holder, "reload");
        site.wait(|| site.risk(1).is_none());
    });
}

#[test]
#[ignore = "slow: a route is expected after 30 s"]
fn slow_unset_no_working_setup_raises_a_risk() {
    for_each(WORKING, "", Site::expect_no_risk);
}

#[test]
#[ignore = "slow: a risk would take 30 s"]
fn slow_with_true_a_router_that_answers_raises_no_risk() {
    for_each(WORKING_WITH_PINGS, "watch-router = true", Site::expect_no_risk);
}

#[test]
fn the_status_says_what_is_watched() {
    let Some(site) = Site::run(row("states", &[], &[]), "watch-router = true") else { return };
    let shows = |words: &str| site.wait(|| has_words(&standin(&site.bed, 1, "status --verbose"), words));
    shows("Route of 10.78.1.1: router answers.");
    site.apply(&[NO_ROUTE]);
    site.write_file("");
    (0..2).for_each(|host| drop(standin(&site.bed, host, "reload")));
    shows("Note: node 0 (10.77.0.1) has no route from 10.78.1.1 to other networks.");
    assert!(standin(&site.bed, 1, "status --nagios").starts_with("OK"));
}

#[test]
fn check_warns_of_setups_that_can_hide_an_outage_and_strict_passes() {
    const LATER: &[Step] = &[Switch("rule bridge forward 'ether type 0x88b5 drop'")];
    let row =
        Row { options: ["", "routes = ['default via 10.78.255.1']"], ..row("check", &[NO_ROUTE], LATER) };
    let Some(site) = Site::run(row, "watch-router = false") else { return };
    let check = |host| site.bed.run_standin(host, &format!("check --strict {FILE}")).unwrap();
    let phrases = [
        "warning: no beacons pass on eth1, and only `routes` names its gateway",
        "advice: all heartbeats use eth0, and none the clients' link (eth1)",
        "warning: this host's route to 10.78.0.0/16 through eth0 beats that of 10.78.1.1",
    ];
    site.wait(|| check(0).out.contains(phrases[0]));
    assert_eq!(phrases.map(|phrase| check(0).out.contains(phrase)), [true, true, false], "{:?}", check(0));
    site.apply(&[On(1, "ip route add default via $GW")]);
    assert!(!check(1).out.contains(phrases[0]));
    site.apply(&[On(1, "ip -4 address flush dev eth1; ip route add 10.78.0.0/16 dev eth0")]);
    assert!(check(1).out.contains(phrases[2]) && check(1).ok() && check(0).ok(), "{:?}", check(1));
}
