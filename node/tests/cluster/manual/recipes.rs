//! Each recipe's file is healthy when all is well, and not while a service is broken on a standby.
//!
//! The daemons and the files are real. The services are imitations that fail while `/run/broken` exists; the tests of the
//! single guides have the real ones.

use super::{Reader, blocks, has_programs, page};

/// HAProxy's, Patroni's and the API server's ports. A host with `/run/primary` is the primary.
const SERVERS: &str = r#"exec python3 -c '
import http.server, os, socketserver, ssl, threading
class Health(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        is_primary = os.path.exists("/run/primary")
        has_role = {"/primary": is_primary, "/replica": not is_primary}.get(self.path.split("?")[0], True)
        self.send_response(200 if has_role and not os.path.exists("/run/broken") else 503)
        self.send_header("Content-Length", "0")
        self.end_headers()
for port in 8404, 8008, 6443:
    server = socketserver.ThreadingTCPServer(("127.0.0.1", port), Health)
    if port == 6443:
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain("/run/shared/server.crt", "/run/shared/server.key")
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever).start()
'"#;

const CERTIFICATES: &str = "cd /run/shared
new='openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256'
$new -subj /CN=ca -keyout ca.key -out ca.crt
$new -subj /CN=server -keyout server.key -out server.crt -CA ca.crt -CAkey ca.key \
    -addext subjectAltName=DNS:kubernetes -addext basicConstraints=CA:FALSE";

/// The programs that checks and hooks run, with their output.
const PROGRAMS: [(&str, &str); 4] = [
    ("dig", "10.0.0.20"),
    ("conntrackd", ""),
    ("birdc", "Established\nEstablished"),
    ("vtysh", "state = Established\nstate = Established"),
];

const PREPARE: &str = "mkdir -p /etc/kubernetes/pki /etc/dnsmasq.d; cp /run/shared/ca.crt /etc/kubernetes/pki
(umask 077; cp /run/shared/key /etc/standin/key)
sysctl -qw net.ipv4.ip_forward=1; cp /bin/sleep /run/keepalived";

const BROKEN: [&str; 2] = ["touch /run/broken", "rm /run/broken"];
const KEEPALIVED: &str =
    "setsid /run/keepalived infinity </dev/null >/dev/null 2>&1 & echo $! >/run/keepalived.pid";

/// Starts a guide's complete file with this number, after one replacement.
fn start(guide: &str, number: usize, (old, new): (&str, &str)) -> Option<Reader> {
    let mut reader = has_programs(&["python3", "openssl"]).then(|| Reader::new("recipe", 3))??;
    for (name, output) in PROGRAMS {
        reader.substitute(name, &format!("test ! -e /run/broken && echo '{output}'"));
    }
    reader.substitute("dnsmasq", "exec sleep infinity");
    reader.substitute("servers", SERVERS);
    reader.on(0, &format!("{CERTIFICATES}; standin key; cp /etc/standin/key key; touch /run/primary"));
    let page = page(&format!("guides/{guide}.md"));
    let mut files =
        blocks(&page).into_iter().filter(|(_, text)| text.starts_with("# /etc/standin/standin.toml"));
    let (_, file) = files.nth(number).unwrap().1.split_once('\n').unwrap();
    assert!(file.contains(old), "{file}");
    for host in 0..3 {
        reader.on(host, &format!("{PREPARE}; {KEEPALIVED}"));
        reader.spawn(host, "servers", "servers");
    }
    reader.configure(&format!("# /etc/standin/standin.toml\ntiming = '3s'\n{}", file.replace(old, new)));
    reader.run("# On every host\nsystemctl start standin", None);
    expect_all_well(&reader);
    Some(reader)
}

fn expect_all_well(reader: &Reader) {
    reader.run("# On every host\nstandin status --nagios", Some("OK: …"));
}

/// Breaks and repairs a service on the second host, while that holds nothing that needs it.
fn expect_broken_standby(reader: &Reader, address: &str, check: &str, [fault, repair]: [&str; 2]) {
    reader.on(0, &format!("standin move {address} 10.0.0.1"));
    reader.on(1, fault);
    reader.run("# On every host\nstandin status --nagios", Some(&format!("WARNING: …check {check}…")));
    let status = reader.on(0, "standin status || true");
    assert!(!status.contains("only-on-holder"), "{status}");
    reader.on(1, repair);
    expect_all_well(reader);
}

fn follow(guide: &str, number: usize, address: &str, faults: &[(&str, [&str; 2])]) {
    let Some(reader) = start(guide, number, ("", "")) else { return };
    faults.iter().for_each(|(check, commands)| expect_broken_standby(&reader, address, check, *commands));
}

#[test]
fn haproxy() {
    follow("haproxy", 0, "10.0.0.10", &[("proxy", BROKEN)]);
}

#[test]
#[ignore = "slow: a move waits for the unit"]
fn slow_dns() {
    let Some(reader) = start("dns", 0, ("", "")) else { return };
    reader.on(0, "standin move 10.0.0.53 10.0.0.2");
    expect_broken_standby(&reader, "10.0.0.53", "dns", BROKEN);
}

#[test]
fn routers() {
    let forwarding = ["sysctl -w net.ipv4.ip_forward=0", "sysctl -w net.ipv4.ip_forward=1"];
    follow("routers", 0, "10.0.0.254", &[("forwarding", forwarding), ("conntrackd", BROKEN)]);
}

#[test]
#[ignore = "slow: the primary is demoted for 15 s"]
fn slow_patroni_on_two_hosts_and_a_witness() {
    let Some(reader) = start("patroni", 0, ("key-file", "witnesses = ['10.0.0.3']\nkey-file")) else {
        return;
    };
    reader.on(0, "rm /run/primary; sleep 15; touch /run/primary");
    expect_all_well(&reader);
    expect_broken_standby(&reader, "10.0.0.10", "readable", BROKEN);
}

#[test]
#[ignore = "slow: the gate has two other recipes"]
fn slow_kubernetes() {
    let Some(reader) = start("kubernetes", 0, (r#"["10.0.0.1"]"#, r#"["10.0.0.1", "10.0.0.2", "10.0.0.3"]"#))
    else {
        return;
    };
    expect_broken_standby(&reader, "10.0.0.10", "apiserver", BROKEN);
}

#[test]
#[ignore = "slow: the gate has two other recipes"]
fn slow_ipvs() {
    follow("ipvs", 0, "192.0.2.10", &[("balancer", ["kill $(cat /run/keepalived.pid)", KEEPALIVED])]);
}

#[test]
#[ignore = "slow: the gate has two other recipes"]
fn slow_bgp_with_bird_and_frr() {
    (0..2).for_each(|number| follow("bgp", number, "192.0.2.10", &[("bgp", BROKEN)]));
}
