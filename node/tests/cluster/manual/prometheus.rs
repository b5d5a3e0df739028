//! "Prometheus" in the monitoring guide: the real server on the fourth host scrapes real daemons, and each alert rule fires
//! for a real fault.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;

use super::{FILE, Reader, blocks, has_programs, page, section};
use crate::LIMIT;
use crate::common::bed::wait;

const SERVER: &str = "127.0.0.1:9090";
const INSTALLED_RULES: &str = "/usr/share/standin/metrics-alerts.yml";

/// Stops only the main thread of the daemon, as a call that never returns would. The thread for metrics still answers.
const HANG: &str = r#"exec python3 -c '
import ctypes, signal
PTRACE_ATTACH = 16
assert ctypes.CDLL(None).ptrace(PTRACE_ATTACH, int(open("/run/standin.pid").read()), 0, 0) == 0
signal.pause()
'"#;

#[test]
#[ignore = "slow: it waits for Prometheus to raise each alert"]
fn slow_every_alert_fires_for_a_real_fault() {
    if !has_programs(&["prometheus", "promtool", "curl", "nft", "python3", "redis-server", "redis-cli"]) {
        return;
    }
    let Some(mut reader) = Reader::with_cluster("guide-alerts", 4) else { return };
    // The long timing keeps a busy test machine from raising alerts of its own.
    reader.configure(&format!("# In {FILE}\nmetrics = 4380\ntiming = '3s'\n"));
    reader.run("# On every host\nstandin reload", None);
    let mut prometheus = Prometheus::start(&reader);
    prometheus.wait_for_only(&[]);

    // A closed port says nothing about the addresses, even if only one other node could serve them.
    reader.on(0, "standin drain 10.0.0.2");
    prometheus.wait_for_only(&["StandinMaintenanceForgotten drained"]);
    reader.on(
        2,
        "nft 'table ip fault { chain input { type filter hook input priority 0; tcp dport 4380 drop; }; }'",
    );
    prometheus.wait_for_only(&["StandinMaintenanceForgotten drained", "StandinTargetDown"]);
    reader.on(2, "nft delete table ip fault");

    reader.spawn(1, "intruder", "sh -c 'while :; do ip address add 10.0.0.10/24 dev eth0; sleep 0.2; done'");
    prometheus.wait_for("StandinClientsAffected address_readded");
    reader.on(1, "kill $(cat /run/intruder.pid)");

    reader.run(
        &format!(
            "# On every host\nip route flush default; echo 'watch-router = true' >>{FILE}; standin reload"
        ),
        None,
    );
    prometheus.wait_for("StandinRouterUnreachable no_route");

    // The first risk lasts, and does not hide the second.
    reader.on(0, &format!("sed -i 's/^timing = .*/timing = \"4s\"/' {FILE}"));
    prometheus.wait_for("StandinAtRisk not_reloaded");
    reader.substitute("hang", HANG);
    reader.spawn(1, "hang", "hang");
    prometheus.wait_for("StandinAtRisk lost");
    prometheus.wait_for("StandinAtRisk not_reloaded");
    prometheus.wait_for("StandinQuorumAtRisk no_spare_vote");
    prometheus.wait_for("StandinDaemonHangs");

    // The daemon that hangs still claims that the address is served.
    reader.on(2, "kill -9 $(cat /run/standin.pid)");
    prometheus.wait_for("StandinNoQuorum no_majority");
    prometheus.wait_for("StandinAddressUnserved");
    reader.on(0, "kill -9 $(cat /run/standin.pid)");
    prometheus.wait_for("StandinClusterSilent");

    raise_alerts_of_redis(&reader, &mut prometheus);

    let rules = page("reference/metrics-alerts.yml");
    let names = rules.split("- alert: ").skip(1).filter_map(|rule| rule.split_whitespace().next());
    assert_eq!(prometheus.seen, names.collect(), "each rule needs a fault in this test");
}

fn raise_alerts_of_redis(reader: &Reader, prometheus: &mut Prometheus<'_>) {
    reader.on(3, r#"mkdir /run/witness; printf 'metrics = 4380\ndir = "/run/witness"\n' >/run/witness.toml"#);
    reader.spawn(3, "witness", "standind --gossip /run/witness.toml");
    prometheus.watch_witness("10.0.0.4:4380");
    prometheus.wait_for("StandinWitnessCannotVote");

    reader.spawn(0, "redis", "redis-server --cluster-enabled yes --protected-mode no --dir /run");
    reader.on(0, "until redis-cli -e cluster addslotsrange 0 16382; do sleep 0.2; done");
    reader.on(3, "redis-cli -e cluster addslots 16383; redis-cli -e cluster meet 10.0.0.1 6379");
    prometheus.wait_for("StandinRedisFailoverAtRisk full-coverage");
}

/// The server on the fourth host. An alert is written as its name, and then its label `kind` if it has one.
struct Prometheus<'a> {
    reader: &'a Reader,
    /// The rules for which the test has waited.
    seen: BTreeSet<&'a str>,
}

impl<'a> Prometheus<'a> {
    /// Only the times and the path of the rules differ from the guide.
    fn start(reader: &'a Reader) -> Self {
        let guide = section("guides/monitoring.md", "Prometheus");
        let (_, config) = blocks(&guide).into_iter().find(|(language, _)| *language == "yaml").unwrap();
        assert!(config.contains(INSTALLED_RULES), "{config}");
        let config = config.replace(INSTALLED_RULES, "rules.yml").replace("15s", "1s");

        let mut rules = String::new();
        for line in page("reference/metrics-alerts.yml").replace("interval: 15s", "interval: 500ms").lines() {
            rules += if line.trim().starts_with("for: ") { "        for: 1s" } else { line };
            rules += "\n";
        }

        let directory = reader.bed.root(3).unwrap().join("etc/prometheus");
        fs::write(directory.join("prometheus.yml"), config).unwrap();
        fs::write(directory.join("rules.yml"), rules).unwrap();
        reader.on(3, "promtool check config /etc/prometheus/prometheus.yml");
        let files = "--config.file /etc/prometheus/prometheus.yml --storage.tsdb.path /run/prometheus";
        reader.spawn(3, "prometheus", &format!("prometheus {files} --web.listen-address {SERVER}"));

        let prometheus = Self { reader, seen: BTreeSet::new() };
        wait(LIMIT, || prometheus.query("up == 1").len() == 3, || prometheus.report());
        prometheus
    }

    fn watch_witness(&self, target: &str) {
        let job = format!(
            "  - {{ job_name: standin-redis, scrape_interval: 1s, static_configs: [targets: ['{target}']] }}"
        );
        self.reader.on(
            3,
            &format!("echo \"{job}\" >>/etc/prometheus/prometheus.yml; kill -HUP $(cat /run/prometheus.pid)"),
        );
    }

    #[track_caller]
    fn wait_for(&mut self, alert: &'a str) {
        wait(LIMIT * 2, || self.alerts("ALERTS{alertstate='firing'}").contains(alert), || self.report());
        self.seen.extend(alert.split(' ').next());
    }

    /// Waits until these fire, and no other is even pending.
    #[track_caller]
    fn wait_for_only(&mut self, alerts: &[&'a str]) {
        for alert in alerts {
            self.wait_for(alert);
        }
        wait(LIMIT * 2, || self.alerts("ALERTS").iter().eq(alerts), || self.report());
    }

    fn alerts(&self, query: &str) -> BTreeSet<String> {
        let mut alerts = BTreeSet::new();
        for sample in self.query(query) {
            let labels = ["alertname", "kind"].iter().filter_map(|label| sample["metric"][label].as_str());
            alerts.insert(labels.collect::<Vec<_>>().join(" "));
        }
        alerts
    }

    fn query(&self, query: &str) -> Vec<Value> {
        let request =
            format!("curl -sS --noproxy '*' {SERVER}/api/v1/query --data-urlencode \"query={query}\"");
        let answer: Value = serde_json::from_str(&self.reader.execute(3, &request).out).unwrap_or_default();
        answer["data"]["result"].as_array().cloned().unwrap_or_default()
    }

    fn report(&self) -> String {
        let status = self.reader.execute(0, "standin status").out;
        let logs = self.reader.execute(3, "tail /run/*.log").out;
        format!("alerts: {:?}\n{status}\n{logs}", self.alerts("ALERTS"))
    }
}
