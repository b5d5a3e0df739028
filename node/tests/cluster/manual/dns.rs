//! The guide "DNS and DHCP on two hosts", with the real unbound and dnsmasq. The third host is the client, with dig and
//! dhclient. No host has a route to other name servers.

use super::{Reader, blocks, has_programs, page};

const GUIDE: &str = "guides/dns.md";
const PROGRAMS: [&str; 4] = ["unbound", "dnsmasq", "dig", "dhclient"];
const CLIENT: usize = 2;
const QUERY: &str = "dig +short +time=1 +tries=1 nas.home.arpa";
const ANSWER: &str = "10.0.0.20";

/// Gives the servers private state. unbound's unit would fetch its trust anchor.
const PRIVATE_STATE: &str = "mount -t tmpfs tmpfs /var/lib/misc
rm -f /etc/unbound/unbound.conf.d/root-auto-trust-anchor-file.conf";

/// Renews within seconds, where the guide's lease would take half an hour.
const DHCLIENT_CONF: &str = "# /etc/dhcp/dhclient.conf
supersede dhcp-renewal-time 3;
supersede dhcp-rebinding-time 6;
initial-interval 1;
backoff-cutoff 2;
";

/// Records the latest lease: its address, name server and DHCP server.
const DHCLIENT_SCRIPT: &str = r#"[ -n "$new_ip_address" ] || exit 0
ip address replace "$new_ip_address/24" dev "$interface"
echo "$new_ip_address $new_domain_name_servers $new_dhcp_server_identifier" >/run/lease
"#;

#[test]
#[ignore = "slow: needs unbound, dnsmasq, dig and dhclient"]
fn slow_a_client_keeps_its_name_server_and_lease_when_unbound_stops_or_hangs_or_loses_power() {
    let Some(mut reader) = servers("guide-dns") else { return };
    // Debian starts the server when it is installed.
    reader.run("# On 10.0.0.1 and 10.0.0.2\nmkdir -p /etc/dnsmasq.d; systemctl start dnsmasq", None);
    reader.follow(GUIDE);
    reader.wait_until_healthy();
    reader.assert_no_warnings();

    reader.install(CLIENT, DHCLIENT_CONF);
    reader.substitute("record-lease", DHCLIENT_SCRIPT);
    let files = "-sf /run/shared/record-lease -lf /run/dhclient.leases --no-pid";
    reader.spawn(CLIENT, "dhclient", &format!("dhclient -d {files} eth0"));
    let address = reader.on(CLIENT, "until grep -o '^[0-9.]*' /run/lease; do sleep 0.1; done");
    let expect_service_from = |reader: &Reader, holder: usize| {
        let lease = format!("{} 10.0.0.53 10.0.0.{}", address.trim(), holder + 1);
        reader.run("# On 10.0.0.3\ncat /run/lease", Some(&lease));
        expect_answer(reader);
    };
    let expect_no_dhcp_on = |host| reader.on(host, "while pgrep -x dnsmasq; do sleep 0.1; done");
    expect_service_from(&reader, 1);
    expect_no_dhcp_on(0);

    reader.on(1, "kill -STOP $(cat /run/unbound.pid)");
    expect_service_from(&reader, 0);
    expect_no_dhcp_on(1);
    reader.on(1, "kill -CONT $(cat /run/unbound.pid)");
    reader.wait_until_healthy();

    reader.bed.power_off(0).unwrap();
    expect_service_from(&reader, 1);
}

/// The rows of "Other UDP services" that have a setting. The address arrives after the server has started.
#[test]
#[ignore = "slow: needs unbound, dnsmasq, dig and dhclient"]
fn slow_name_servers_answer_on_a_virtual_ip_with_the_settings_of_the_table() {
    let Some(reader) = servers("guide-udp") else { return };
    let guide = page(GUIDE);
    let unbound = blocks(&guide)[0].1;
    let dnsmasq = "# /etc/dnsmasq.d/dns.conf\nno-resolv\ninterface=eth0\nbind-dynamic\nhost-record=nas.home.arpa,10.0.0.20\n";
    for (server, file, right, wrong) in [
        ("unbound", unbound, "interface-automatic: yes", "interface: 0.0.0.0"),
        ("dnsmasq", dnsmasq, "bind-dynamic", "bind-interfaces"),
    ] {
        for setting in [wrong, right] {
            assert!(guide.contains(&format!("`{setting}`")), "the guide does not name {setting}");
            reader.install(0, &file.replace(right, setting));
            reader.on(0, &format!("systemctl start {server}"));
            reader.run(&format!("# On 10.0.0.1\n{QUERY} @127.0.0.1"), Some(ANSWER));
            reader.on(0, "ip address add 10.0.0.53/24 dev eth0");
            if setting == right {
                expect_answer(&reader);
            } else {
                let output = reader.execute(CLIENT, &format!("{QUERY} @10.0.0.53"));
                assert!(output.out.contains("no servers could be reached"), "{setting}: {output:?}");
            }
            reader.on(0, &format!("systemctl stop {server}; ip address del 10.0.0.53/24 dev eth0"));
        }
    }
}

fn servers(name: &str) -> Option<Reader> {
    let reader = has_programs(&PROGRAMS).then(|| Reader::new(name, 3))??;
    reader.run(&format!("# On 10.0.0.1 and 10.0.0.2\n{PRIVATE_STATE}"), None);
    // As on the guide's hosts, the interface has one address.
    for host in 0..3 {
        reader.on(
            host,
            &format!("ip -4 address flush dev eth0; ip address add 10.0.0.{}/24 dev eth0", host + 1),
        );
    }
    Some(reader)
}

fn expect_answer(reader: &Reader) {
    reader.run(&format!("# On 10.0.0.3\n{QUERY} @10.0.0.53"), Some(ANSWER));
}
