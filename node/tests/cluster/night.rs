//! A night of faults on two hosts and a witness. In the morning, the history agrees with what a client has measured, and
//! the webhook has had one message for each lasting change of the verdict.
//!
//! The night takes minutes, in which three failovers of one address would count as flapping. So each fault gets an address of
//! its own, which is first moved to the host that will suffer it.

use std::fs;
use std::net::Ipv4Addr;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use serde_json::Value;
use standin_testbed::{Client, Network, Observer, Testbed};

use super::common::bed::{assert_unless_stalled, served_by_any, wait};
use super::shared_history::same_history;
use super::{ALL, LIMIT, NODES, STANDIN, hosts, nodes_line, section, shell, wait_until_healthy, write};

const HOLDER: usize = 0;
const STANDBY: usize = 1;
const WITNESS: usize = 2;
/// One for each fault.
const ADDRESSES: usize = 5;
/// The history and the client may differ by this much for one fault.
const TOLERANCE_SECONDS: f64 = 1.0;
/// A change that is no outage is reported after 30 s, and the second sender's turn comes 15 s later.
const QUIET: Duration = Duration::from_secs(47);

/// Gives a host `notify.conf` in an `/etc` of its own, and a webhook that a pulled cable does not cut off.
const PREPARE: &str = r#"set -e
cp -a /etc /run/etc
mkdir -p /run/etc/standin
printf 'URL=http://127.0.0.1:8080/\nunset http_proxy all_proxy ALL_PROXY\n' >/run/etc/standin/notify.conf
mount --bind /etc/ctdb /run/etc/ctdb
mount --rbind /run/etc /etc
setsid python3 -c '
import http.server, json, socketserver, sys
class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        text = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["text"]
        with open("/run/shared/webhook", "a") as file:
            file.write(json.dumps({"node": int(sys.argv[1]), "text": text}) + "\n")
        self.send_response(204)
        self.end_headers()
socketserver.TCPServer(("127.0.0.1", 8080), Hook).serve_forever()
' "$1" </dev/null >/dev/null 2>&1 &
"#;

/// The service no longer answers the client, and its check hangs.
const HANG: &str = "nft 'add table inet hang; add chain inet hang in { type filter hook input priority 0; }; \
                    add rule inet hang in udp dport 7077 drop' && touch /run/hung";

#[test]
#[ignore = "slow: messages are due after 30 s"]
fn slow_a_night_of_faults_gives_one_history_and_one_message_for_each_change() {
    let Some(bed) = hosts("night", NODES) else { return };
    let mut night = Night::begin(bed);
    night.expect_messages(&["HEALTHY"]);

    night.fault("the holder stalls", |night| {
        night.bed.pause(HOLDER, true).unwrap();
        night.wait_for_failover();
        sleep(Duration::from_secs(2));
        night.bed.pause(HOLDER, false).unwrap();
    });
    night.fault("its service hangs", |night| {
        shell(&night.bed, HOLDER, HANG);
        night.wait_for_failover();
        shell(&night.bed, HOLDER, "nft delete table inet hang && rm /run/hung");
    });
    night.fault("the witness goes off, and the holder's cable is pulled", |night| {
        night.bed.power_off(WITNESS).unwrap();
        night.expect_messages(&["AT RISK"]);

        night.plug(HOLDER, false);
        let senders = night.expect_messages(&["OUTAGE", "OUTAGE"]);
        assert_ne!(senders[0], senders[1], "each side of the partition sends");
        sleep(Duration::from_secs(5));

        night.plug(HOLDER, true);
        night.boot(WITNESS);
    });
    night.expect_messages(&["HEALTHY"]);
    night.fault("the holder reboots", |night| {
        night.bed.power_off(HOLDER).unwrap();
        night.wait_for_failover();
        night.boot(HOLDER);
    });
    night.fault("all daemons restart in turn", |night| {
        for node in ALL {
            night.bed.stop(node).unwrap();
            night.bed.start(node).unwrap();
            wait_until_healthy(&night.bed, &ALL);
        }
    });
    sleep(QUIET);

    println!("{}", same_history(&night.bed, "why"));
    night.assert_history_agrees_with_the_client();
    night.expect_messages(&[]);
    assert_eq!(night.observer.ever_twice(), [], "two hosts answered for one address");
}

struct Night {
    client: Client,
    observer: Observer,
    bed: Testbed,
    addresses: Vec<Ipv4Addr>,
    faults: Vec<Fault>,
    /// How many messages have been expected so far.
    expected: usize,
}

/// A fault, until the cluster was healthy again.
struct Fault {
    name: &'static str,
    address: Ipv4Addr,
    began: SystemTime,
    ended: SystemTime,
    /// What the client has measured.
    down_seconds: f64,
}

impl Night {
    fn begin(bed: Testbed) -> Self {
        let addresses = bed.addresses()[..ADDRESSES].to_vec();
        let notify = bed.install_script("notify").unwrap();
        let witness = Network::Private.address(WITNESS);
        let file = format!(
            "{}witnesses = ['{witness}']\n{}\
             [[check]]\nname = 'web'\ncommand = 'test ! -e /run/hung || sleep 5'\nevery = '500ms'\ntimeout = '400ms'\n\
             [commands]\nverdict = '{notify} verdict'\n",
            nodes_line(&ALL),
            addresses.iter().map(section).collect::<String>(),
        );
        write(&bed, &file);

        let client = Client::asking(&bed, &addresses).unwrap();
        let observer = Observer::start(&bed).unwrap();
        let mut night = Self { client, observer, bed, addresses, faults: Vec::new(), expected: 0 };
        for node in ALL {
            night.boot(node);
        }
        night.recover();
        night
    }

    fn boot(&mut self, node: usize) {
        self.bed.power_on(node).unwrap();
        shell(&self.bed, node, &format!("set -- {node}; {PREPARE}"));
        self.bed.start(node).unwrap();
    }

    fn plug(&self, node: usize, is_plugged: bool) {
        for network in [Network::Private, Network::Public] {
            self.bed.cable(node, network, is_plugged).unwrap();
        }
    }

    fn wait_for_failover(&self) {
        served_by_any(&self.client, &[STANDBY], LIMIT);
    }

    /// Waits until all is well, and the last move is recorded.
    fn recover(&self) {
        wait_until_healthy(&self.bed, &ALL);
        served_by_any(&self.client, &[HOLDER, STANDBY], LIMIT);
        sleep(Duration::from_secs(4));
    }

    /// Runs `cause` while the holder has only the next address, and measures its downtime until the cluster has recovered.
    fn fault(&mut self, name: &'static str, cause: impl FnOnce(&mut Self)) {
        let address = self.addresses[self.faults.len()];
        for other in &self.addresses {
            let node = if *other == address { HOLDER } else { STANDBY };
            shell(&self.bed, WITNESS, &format!("{STANDIN} move {other} {node}"));
        }
        self.recover();

        let start = Instant::now();
        let began = SystemTime::now();
        // The history may count from the last heartbeat before the fault.
        sleep(Duration::from_secs(1));
        cause(self);
        self.recover();

        let silences = self.client.silences(address, start, Instant::now(), Duration::from_millis(100));
        let down_seconds = silences.iter().map(|silence| silence.length().as_secs_f64()).sum();
        println!("{name}: {address} was down for {down_seconds:.1} s");
        self.faults.push(Fault { name, address, began, ended: SystemTime::now(), down_seconds });
    }

    fn messages(&self) -> Vec<Value> {
        let lines = fs::read_to_string(self.bed.folder(0).with_file_name("shared").join("webhook"));
        let lines = lines.unwrap_or_default();
        let complete = lines.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        complete.map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// Waits for messages with these verdicts, which must be the only new ones. Returns their senders.
    #[track_caller]
    fn expect_messages(&mut self, verdicts: &[&str]) -> Vec<u64> {
        let all =
            || format!("expected {verdicts:?} after the first {}: {:#?}", self.expected, self.messages());
        wait(2 * LIMIT, || self.messages().len() >= self.expected + verdicts.len(), all);

        let new = self.messages().split_off(self.expected);
        assert_unless_stalled(&self.bed, new.len() == verdicts.len(), &all());
        let mut senders = Vec::new();
        for (message, verdict) in new.iter().zip(verdicts) {
            let text = message["text"].as_str().unwrap();
            println!("from node {}: {text}", message["node"]);
            assert_unless_stalled(&self.bed, text.starts_with(verdict), &all());
            senders.push(message["node"].as_u64().unwrap());
        }

        self.expected += verdicts.len();
        senders
    }

    fn assert_history_agrees_with_the_client(&self) {
        for Fault { name, address, began, ended, down_seconds } in &self.faults {
            let why = same_history(&self.bed, &format!("why {address} --json"));
            let why: Value = serde_json::from_str(&why).unwrap();
            let mut moves = why["moves"].as_array().unwrap().clone();
            moves.retain(|entry| {
                (*began..*ended).contains(&humantime::parse_rfc3339(entry["time"].as_str().unwrap()).unwrap())
            });
            assert!(!moves.is_empty(), "{name}: the history has nothing: {why:#}");

            let recorded: f64 = moves.iter().filter_map(|entry| entry["down_seconds"].as_f64()).sum();
            let is_upper_bound = moves.iter().any(|entry| entry["at_most"] == true);
            let is_too_short = recorded < down_seconds - TOLERANCE_SECONDS;
            let is_too_long = recorded > down_seconds + TOLERANCE_SECONDS && !is_upper_bound;
            let report = format!("{name}: the client was down for {down_seconds:.1} s: {moves:#?}");
            assert_unless_stalled(&self.bed, !is_too_short && !is_too_long, &report);
        }
    }
}
