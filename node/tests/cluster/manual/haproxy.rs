//! The guide "HAProxy or nginx on two hosts", with the real HAProxy. The fourth host has the backends and the client.

use std::fs;

use super::{Reader, blocks, has_programs, page};

/// Answers each request with the address of the proxy that forwarded it.
const BACKENDS: &str = r#"defaults
    mode http
    maxconn 100
    timeout client 5s
frontend app
    bind 10.0.0.11:8080,10.0.0.12:8080
    http-request return status 200 content-type text/plain lf-string "through %[src]"
"#;

#[test]
fn clients_are_served_when_a_proxy_stops_or_hangs_or_loses_power() {
    if !has_programs(&["haproxy", "curl"]) {
        return;
    }
    let Some(mut reader) = Reader::new("guide-proxy", 4) else { return };
    let page = page("guides/haproxy.md");
    let proxy = blocks(&page)[0].1;
    for (host, text) in [(0, proxy), (1, proxy), (3, BACKENDS)] {
        fs::write(reader.bed.root(host).unwrap().join("etc/haproxy/haproxy.cfg"), text).unwrap();
    }
    reader.on(
        3,
        "for last in 11 12; do ip address add 10.0.0.$last/24 dev eth0; done; systemctl start haproxy",
    );

    reader.follow_text(&page);
    reader.wait_until_healthy();
    expect_answer_through(&reader, "10.0.0.2");

    reader.on(1, "kill -STOP $(cat /run/haproxy.pid)");
    expect_answer_through(&reader, "10.0.0.1");
    reader.on(1, "kill -CONT $(cat /run/haproxy.pid)");
    reader.wait_until_healthy();

    reader.bed.power_off(0).unwrap();
    expect_answer_through(&reader, "10.0.0.2");
}

fn expect_answer_through(reader: &Reader, proxy: &str) {
    let request = "# On 10.0.0.4\ncurl -fsS --noproxy '*' --max-time 1 http://10.0.0.10/";
    reader.run(request, Some(&format!("through {proxy}")));
}
