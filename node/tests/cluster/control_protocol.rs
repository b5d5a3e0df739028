//! The control protocol of `docs/reference/control-protocol.md`, spoken to real daemons.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use serde_json::{Value, json};
use standin_testbed::Testbed;

use super::common::bed::wait;
use super::{FILE, LIMIT, NODES, STANDIN, hosts, shell, write};

const SOCKET: &str = "control.socket";
const READ_ONLY: &str = "control-read-only.socket";

fn path(bed: &Testbed, node: usize, socket: &str) -> PathBuf {
    bed.root(node).unwrap().join("run/standin").join(socket)
}

struct Connection(BufReader<UnixStream>);

impl Connection {
    fn open(bed: &Testbed, node: usize, socket: &str) -> Self {
        let stream = UnixStream::connect(path(bed, node, socket)).unwrap();
        stream.set_read_timeout(Some(LIMIT)).unwrap();
        Self(BufReader::new(stream))
    }

    fn receive(&mut self) -> Value {
        let mut line = String::new();
        self.0.read_line(&mut line).unwrap();
        assert!(line.starts_with(r#"{"version":1,"result":""#), "{line}");
        serde_json::from_str(&line).unwrap()
    }

    fn send_line(&mut self, line: &str) -> Value {
        self.0.get_mut().write_all(format!("{line}\n").as_bytes()).unwrap();
        self.receive()
    }

    fn ask(&mut self, mut request: Value) -> Value {
        request["version"] = 1.into();
        self.send_line(&request.to_string())
    }

    /// Reads a subscription until a status meets the condition.
    fn until(&mut self, condition: impl Fn(&Value) -> bool) -> Value {
        let mut statuses = std::iter::repeat_with(|| self.receive()["status"].take()).take(40);
        statuses.find(condition).expect("the status changes as expected")
    }
}

/// Sends one request to a node as root, and returns the response.
pub(crate) fn ask(bed: &Testbed, node: usize, request: Value) -> Value {
    Connection::open(bed, node, SOCKET).ask(request)
}

fn all_served_without(status: &Value, node: usize) -> bool {
    status["addresses"].as_array().unwrap().iter().all(|one| one["node"].is_u64() && one["node"] != node)
}

#[test]
fn programs_read_watch_and_command_a_cluster_through_its_sockets() {
    let Some(mut bed) = hosts("toml-control", NODES) else { return };
    write(&bed, &bed.cluster_file("status-group = 'games'"));
    bed.start_all().unwrap();
    let text = |bed: &Testbed| bed.shell(0, &format!("{STANDIN} status")).unwrap();
    wait(LIMIT, || text(&bed).ok(), || format!("{:?}", text(&bed)));
    // A healthy node may not offer its addresses yet.
    let addresses = || {
        Connection::open(&bed, 0, SOCKET).ask(json!({ "command": "status" }))["status"]["addresses"].take()
    };
    wait(LIMIT, || addresses()[0]["eligible"] == json!([0, 1, 2]), || addresses().to_string());
    let done = json!({ "version": 1, "result": "done" });

    let mut root = Connection::open(&bed, 0, SOCKET);
    let status = root.ask(json!({ "command": "status" }))["status"].take();
    assert_eq!([&status["this_node"], &status["majority"]], [&json!(0), &json!(true)]);
    assert_eq!((&status["config_file"], &status["warnings"]), (&json!(FILE), &json!([])));
    let expected = json!({
        "number": 2, "address": "10.77.0.3", "up": true, "witness": false, "votes": true, "healthy": true,
        "problems": [], "checks": [], "interfaces": [{ "name": "eth1", "up": true, "problem": null }],
        "fence": "packets", "fence_fallback": null, "paths": [], "version": env!("CARGO_PKG_VERSION"),
    });
    assert_eq!(status["nodes"][2], expected);
    let address = bed.addresses()[0].to_string();
    assert_eq!(status["addresses"][0]["address"], address);

    // A bad line is answered, changes nothing, and leaves the connection open.
    for (line, reason) in [
        ("drain 1", "column 1: expected value"),
        (r#"{"version":2,"command":"drain","node":1}"#, "field `version`"),
        (r#"{"version":1,"command":"drain","node":"1"}"#, "field `node`"),
        (r#"{"version":1,"command":"drain","node":1,"for":5}"#, "unknown field `for`"),
        (r#"{"version":1,"command":"drain","node":9}"#, "there is no node 9"),
        (r#"{"version":1,"command":"move","node":1,"address":"192.0.2.1"}"#, "does not have this address"),
    ] {
        let response = root.send_line(line);
        assert!(response["reason"].as_str().is_some_and(|text| text.contains(reason)), "{line}: {response}");
    }

    let modes = [SOCKET, READ_ONLY].map(|name| fs::metadata(path(&bed, 0, name)).unwrap());
    assert_eq!(modes.map(|file| (file.mode() & 0o077, file.gid())), [(0, 0), (0o060, 60)]);
    let mut watcher = Connection::open(&bed, 0, READ_ONLY);
    for request in [json!({ "command": "drain", "node": 1 }), json!({ "command": "reload" })] {
        assert_eq!(
            watcher.ask(request)["reason"],
            "permission denied: this socket is read-only, and only root may \
            change the cluster, so use `sudo`"
        );
    }
    assert_eq!(watcher.ask(json!({ "command": "watch" }))["status"]["nodes"][1]["problems"], json!([]));

    // Commands reach other nodes, and the subscriber sees their effect.
    assert_eq!(root.ask(json!({ "command": "drain", "node": 1 })), done);
    let drained = json!([{ "kind": "drained", "seconds_left": null }]);
    watcher.until(|status| status["nodes"][1]["problems"] == drained && all_served_without(status, 1));
    assert_eq!(root.ask(json!({ "command": "undrain", "node": 1 })), done);
    watcher.until(|status| status["addresses"][0]["eligible"] == json!([0, 1, 2]));
    assert_eq!(root.ask(json!({ "command": "move", "address": address, "node": 2 })), done);
    watcher.until(|status| {
        status["addresses"][0]["node"] == 2 && status["addresses"][0]["moved_by_hand"] == true
    });
    let reloaded = json!({ "version": 1, "result": "reloaded", "errors": [], "needs_restart": [] });
    assert_eq!(root.ask(json!({ "command": "reload" })), reloaded);
    let connection = json!({ "server": format!("{address}:445"), "client": "192.0.2.7:50000" });
    for (command, registered) in [("add-connection", json!([connection])), ("remove-connection", json!([]))] {
        let mut request = connection.clone();
        request["command"] = command.into();
        assert_eq!(root.ask(request), done);
        assert_eq!(
            root.ask(json!({ "command": "connections", "address": address }))["connections"],
            registered
        );
    }
    bed.power_off(2).unwrap();
    watcher.until(|status| {
        status["nodes"][2]["problems"] == json!([{ "kind": "lost" }]) && all_served_without(status, 2)
    });

    // The command finds the control socket beside each of the older ones, and keeps to its rights.
    let expected = text(&bed).out;
    assert!(
        expected.ends_with("Cluster degraded: 1 of 3 nodes has a problem. All addresses are served.\n"),
        "{expected}"
    );
    for (socket, may_change) in
        [(SOCKET, true), (READ_ONLY, false), ("ctdbd.socket", true), ("status.socket", false)]
    {
        let standin = format!("{STANDIN} --socket /run/standin/{socket}");
        assert!(shell(&bed, 0, &format!("{standin} status || true")).contains("lost: it does not answer"));
        let said = bed.shell(0, &format!("{standin} reload")).unwrap();
        assert_eq!(said.status, if may_change { 0 } else { 69 }, "{socket}: {said:?}");
    }
    bed.stop(0).unwrap();
    assert!(!path(&bed, 0, SOCKET).exists() && !path(&bed, 0, READ_ONLY).exists());
}
