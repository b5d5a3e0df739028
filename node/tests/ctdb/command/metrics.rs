//! What Prometheus makes of three daemons' metrics, with the alert rules and the dashboard of docs/reference/metrics.md.

use std::fs;
use std::io::Write as _;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;
use standin_testbed::test_network::{http_get, wait_until};
use standin_testbed::{has_prometheus, test_has};

use super::cluster::Cluster;
use crate::common::process::Process;

const SERVER: &str = "127.0.0.1:9090";

fn manual(page: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference").join(page)
}

/// The metrics of a node.
pub(crate) fn page(node: usize) -> String {
    http_get(&format!("127.0.0.{}:4380", node + 1), "/metrics")
}

/// Reads the metrics of all nodes every second; ended when it is dropped.
pub(crate) struct Prometheus {
    _server: Process,
}

impl Prometheus {
    /// None if it is not installed.
    pub(crate) fn start(cluster: &Cluster) -> Option<Self> {
        if !test_has(has_prometheus()) {
            return None;
        }
        let folder = cluster.base(0).join("prometheus");
        fs::create_dir_all(&folder).unwrap();
        let rules = fs::read_to_string(manual("metrics-alerts.yml"))
            .unwrap()
            .replace("interval: 15s", "interval: 1s");
        let soon =
            |line: &str| if line.trim().starts_with("for: ") { "        for: 1s\n" } else { line }.to_owned();
        fs::write(folder.join("rules.yml"), rules.split_inclusive('\n').map(soon).collect::<String>())
            .unwrap();
        let config = "global: { scrape_interval: 1s, evaluation_interval: 1s }\nrule_files: [rules.yml]\n\
                      scrape_configs:\n  - job_name: standin\n    static_configs:\n      \
                      - targets: ['127.0.0.1:4380', '127.0.0.2:4380', '127.0.0.3:4380']\n";
        fs::write(folder.join("prometheus.yml"), config).unwrap();
        let mut command = Command::new("prometheus");
        command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=data", "--log.level=error"]);
        command.arg(format!("--web.listen-address={SERVER}")).current_dir(folder).stdin(Stdio::null());
        let prometheus = Self { _server: Process::start(&mut command) };
        let is_ready = || http_get(SERVER, "/-/ready").contains("is Ready");
        wait_until("Prometheus answers", || TcpStream::connect(SERVER).is_ok() && is_ready());
        wait_until("it reads all nodes", || prometheus.query("up == 1").len() == 3);
        Some(prometheus)
    }

    /// The samples of an expression now.
    pub(crate) fn query(&self, expression: &str) -> Vec<Value> {
        let expression: String = expression.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let said = http_get(SERVER, &format!("/api/v1/query?query={expression}"));
        let mut said: Value = serde_json::from_str(&said).unwrap();
        assert_eq!(said["status"], "success", "{said}");
        said["data"]["result"].take().as_array().unwrap().clone()
    }

    /// Every panel of the dashboard shows something.
    pub(crate) fn try_dashboard(&self) {
        let dashboard = fs::read(manual("metrics-dashboard.json")).unwrap();
        let dashboard: Value = serde_json::from_slice(&dashboard).unwrap();
        let panels = dashboard["panels"].as_array().unwrap();
        assert!(panels.len() > 5);
        for target in panels.iter().flat_map(|panel| panel["targets"].as_array().unwrap()) {
            let expression = target["expr"].as_str().unwrap();
            let query = expression.replace("$job", ".*").replace("$__rate_interval", "1m");
            // These list what is wrong, and `cli/dashboard.rs` sees them do so.
            if expression.ends_with("> 0") || expression.ends_with("== 1") {
                self.query(&query);
                continue;
            }
            // There is no witness here, and CTDB's mode counts no downtime: those panels are empty.
            let is_empty = expression.contains("standin_witness_") || expression.contains("_downtime_");
            wait_until(expression, || self.query(&query).is_empty() == is_empty);
        }
    }
}

/// Runs `promtool` over a text.
pub(crate) fn promtool(arguments: &[&str], input: &str) {
    if !test_has(has_prometheus()) {
        return;
    }
    let mut command = Command::new("promtool");
    let command = command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
}
