//! "Probe the virtual IP" in the monitoring guide, with the real blackbox exporter and Prometheus on the fourth host.

use std::fs;

use serde_json::Value;

use super::{Reader, blocks, has_programs, section};
use crate::LIMIT;
use crate::common::bed::wait;

const PROMETHEUS: &str = "127.0.0.1:9090";

/// Answers with 503 while `/run/no-backend` exists.
const PROXY: &str = r#"exec python3 -c '
import http.server, os, socketserver
class Proxy(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(503 if os.path.exists("/run/no-backend") else 200)
        self.end_headers()
socketserver.TCPServer(("", 80), Proxy).serve_forever()
'"#;

#[test]
#[ignore = "slow: it waits for Prometheus to scrape and to raise two alerts"]
fn slow_the_probe_alerts_on_an_outage_that_the_status_does_not_show() {
    if !has_programs(&["prometheus", "promtool", "prometheus-blackbox-exporter", "curl", "nft", "python3"]) {
        return;
    }
    let Some(reader) = Reader::with_cluster("guide-probe", 4) else { return };
    let page = section("guides/monitoring.md", "Probe the virtual IP");
    let [(_, defaults), (_, config), (_, rules)] = blocks(&page)[..] else {
        panic!("expected three blocks in:\n{page}")
    };
    let directory = reader.bed.root(3).unwrap().join("etc/prometheus");
    let write = |config: &str, rules: &str| {
        fs::write(directory.join("prometheus.yml"), config).unwrap();
        fs::write(directory.join("virtual-ip.yml"), rules).unwrap();
    };
    write(config, rules);
    reader.on(3, "promtool check config /etc/prometheus/prometheus.yml");

    // Only the times differ from the guide. A probe gets half a second less than the interval.
    let config = config.replace("15s", "1s") + "global: { evaluation_interval: 200ms }\n";
    write(&config, &rules.replace("for: 1m", "for: 1s").replace("for: 5m", "for: 1s"));
    reader.substitute("web-proxy", PROXY);
    for host in 0..3 {
        reader.spawn(host, "web", "web-proxy");
    }
    // As the package starts it, with its modules.
    let exporter = "prometheus-blackbox-exporter --config.file /etc/prometheus/blackbox.yml";
    let arguments = reader.on(3, &format!("{defaults}echo $ARGS"));
    reader.spawn(3, "blackbox", &format!("{exporter} {}", arguments.trim()));
    let files = "--config.file /etc/prometheus/prometheus.yml --storage.tsdb.path /run/prometheus";
    reader.spawn(3, "prometheus", &format!("prometheus {files} --web.listen-address {PROMETHEUS}"));
    wait_for(&reader, "probe_success == 1 unless on() ALERTS");
    let by_tcp = "curl -sS --noproxy '*' '127.0.0.1:9115/probe?module=tcp_connect&target=10.0.0.10:80'";
    reader.run(&format!("# On 10.0.0.4\n{by_tcp}"), Some("probe_success 1"));
    assert!(!reader.reaches(0, "10.0.0.4:9115"), "other hosts can use the exporter");

    reader.run("# On every host\ntouch /run/no-backend", None);
    wait_for(&reader, "ALERTS{alertname='VirtualIPUnreachable', alertstate='firing'}");
    reader.run("# On every host\nrm /run/no-backend", None);
    wait_for(&reader, "probe_success == 1 unless on() ALERTS");

    let firewall = "table ip t { chain c { type filter hook input priority 0; tcp dport 80 reject; }; }";
    reader.run(&format!("# On every host\nnft '{firewall}'"), None);
    wait_for(&reader, "ALERTS{alertname='VirtualIPUnreachable', alertstate='firing'}");
    reader.wait_until_healthy();

    reader.on(3, "kill $(cat /run/blackbox.pid)");
    wait_for(&reader, "ALERTS{alertname='VirtualIPNotProbed', alertstate='firing'}");
}

/// Waits until the query has a result for the guide's target.
#[track_caller]
fn wait_for(reader: &Reader, query: &str) {
    let request =
        format!("curl -sS --noproxy '*' {PROMETHEUS}/api/v1/query --data-urlencode \"query={query}\"");
    let has_result = || {
        let answer: Value = serde_json::from_str(&reader.execute(3, &request).out).unwrap_or_default();
        answer["data"]["result"][0]["metric"]["instance"] == "http://10.0.0.10/"
    };
    wait(LIMIT, has_result, || format!("{:?}", reader.execute(3, &format!("tail /run/*.log; {request}"))));
}
