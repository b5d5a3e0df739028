//! What other programs see of a daemon: its files, JSON log, metrics, messages to systemd and exit statuses.

use std::cell::RefCell;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::net::UnixDatagram;

use serde_json::{Value, json};
use standin_testbed::Testbed;

use super::common::bed::wait;
use super::{FILE, LIMIT, STANDIN, hosts, nodes_line, section, shell, write};

const STANDIND: &str = env!("CARGO_BIN_EXE_standind");
const PID: &str = "$(cat /run/standin/standind.pid)";

/// Waits until a command's output contains this.
#[track_caller]
fn shows(bed: &Testbed, command: &str, wanted: &str) {
    let output = || bed.shell(0, command).unwrap().out;
    wait(LIMIT, || output().contains(wanted), || format!("`{command}` lacks {wanted:?}: {}", output()));
}

/// Waits until the metrics have this line.
#[track_caller]
fn has_metric(bed: &Testbed, line: &str) {
    let fetch = || -> std::io::Result<String> {
        let (mut server, mut page) = (TcpStream::connect("127.0.0.1:4380")?, String::new());
        server.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
        server.read_to_string(&mut page).map(|_| page)
    };
    let page = || bed.inside(0, fetch).unwrap().unwrap_or_default();
    wait(LIMIT, || page().lines().any(|one| one == line), || format!("no `{line}` in {}", page()));
}

/// The fields of the last log event of a kind.
#[track_caller]
fn logged(bed: &Testbed, kind: &str) -> Value {
    let log = shell(bed, 0, "cat /run/log.json");
    let mut events =
        log.lines().map(|line| serde_json::from_str::<Value>(line).expect(line)["fields"].take());
    events.rfind(|fields| fields["kind"] == kind).unwrap_or_else(|| panic!("no {kind} in {log}"))
}

#[test]
fn files_log_metrics_and_systemd_show_the_daemons_state() {
    let Some(bed) = hosts("toml-views", 1) else { return };
    let address = bed.addresses()[0];
    let head = nodes_line(&[0]) + "metrics = \"127.0.0.1:4380\"\n";
    let rest = section(&address) + "[[check]]\nname = \"web\"\ncommand = \"test $STANDIN_CHECK = web\"\n";
    write(&bed, &format!("{head}status-group = \"daemon\"\n{rest}"));
    let systemd = UnixDatagram::bind(bed.folder(0).join("etc/notify")).unwrap();
    systemd.set_nonblocking(true).unwrap();
    let received = RefCell::new(String::new());
    let systemd_hears = |wanted: &str| {
        let has_heard = || {
            let mut message = [0; 512];
            while let Ok(length) = systemd.recv(&mut message) {
                received.borrow_mut().push_str(&String::from_utf8_lossy(&message[..length]));
            }
            received.borrow().contains(wanted)
        };
        wait(LIMIT, has_heard, || format!("no {wanted} in {}", received.borrow()));
    };

    // A package upgrade has left the marker of a drain.
    let daemon = format!("NOTIFY_SOCKET=/etc/ctdb/notify {STANDIND} --config {FILE} --log json");
    shell(&bed, 0, "mkdir -p /run/standin && touch /run/standin/drained");
    shell(&bed, 0, &format!("setsid sh -c '{daemon}; echo exit $? >/run/exit' >/run/log.json 2>&1 &"));
    has_metric(&bed, "standin_check_up{check=\"web\"} 1");
    has_metric(&bed, "standin_node_state{state=\"drained\"} 1");
    has_metric(&bed, "standin_addresses_unserved 1");
    systemd_hears("STATUS=serves 0 of 1 addresses");
    systemd_hears("READY=1");
    shell(&bed, 0, &format!("test ! -e /run/standin/drained && {STANDIN} undrain 0"));
    systemd_hears("STATUS=serves 1 of 1 addresses");
    has_metric(&bed, &format!("standin_address_able{{address=\"{address}\"}} 1"));
    has_metric(&bed, "standin_address_moves_total{cause=\"node_ready\"} 1");
    assert_eq!(logged(&bed, "listening")["facts"]["node"], 0);
    assert_eq!(logged(&bed, "check-up")["check"], "web");
    assert_eq!(logged(&bed, "moved")["facts"]["addresses"], json!([address]));
    shows(&bed, "cat /run/standin/base/public_addresses", &format!("{address}/16 eth1\n"));
    let modes = "cd /run/standin; stat -c '%a %G' control-read-only.socket status.socket in-force.toml";
    shows(&bed, modes, "660 daemon\n660 daemon\n600 root\n");

    // A reload with an error changes nothing; a valid one changes what concerns only the host, too.
    write(&bed, &format!("{head}fense = \"guard\"\n{rest}"));
    shell(&bed, 0, &format!("kill -HUP {PID}"));
    shows(
        &bed,
        "cat /run/standin/reload-private.json",
        "\"count\":1,\"wrong\":[\"/etc/ctdb/standin.toml:4:1: `fense`",
    );
    shows(&bed, "cat /run/standin/reload.json", "\"count\":1,\"wrong\":[\"/etc/ctdb/standin.toml:4:1: [");
    shows(&bed, "cat /run/standin/in-force.toml", "status-group");
    write(&bed, &format!("{head}fence = \"guard\"\n{rest}"));
    shell(&bed, 0, &format!("kill -HUP {PID}"));
    shows(
        &bed,
        "cat /run/standin/reload.json",
        "\"count\":2,\"wrong\":[],\"needs_restart\":[\"changing `fence`",
    );
    shows(&bed, modes, "600 root\n600 root\n600 root\n");

    // The history of moves outlives the daemon; its sockets do not.
    shell(&bed, 0, &format!("kill {PID}"));
    shows(&bed, "cat /run/exit", "exit 0");
    systemd_hears("STOPPING=1");
    let last: Value = serde_json::from_str(&shell(&bed, 0, "tail -n 1 /var/lib/standin/moves.json")).unwrap();
    assert_eq!((&last["address"], &last["from"], &last["to"]), (&json!(address), &Value::Null, &json!(0)));
    assert_eq!(shell(&bed, 0, "find /run/standin -type s -o -name '*.pid'"), "");

    // Starts that are refused.
    let start = format!("{STANDIND} --config {FILE} 2>&1; echo exit $?");
    shell(&bed, 0, "echo garbage >/var/lib/standin/nodes");
    let refused = shell(&bed, 0, &start);
    assert!(refused.contains("/var/lib/standin/nodes") && refused.ends_with("exit 78\n"), "{refused}");
    write(&bed, &(nodes_line(&[1]) + &rest));
    let refused = shell(&bed, 0, &start);
    assert!(
        refused.contains("this host has none of the nodes' addresses") && refused.ends_with("exit 78\n"),
        "{refused}"
    );
}
