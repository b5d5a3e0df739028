use std::cell::{Cell, OnceCell};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{IpAddr, Shutdown, SocketAddr};
use std::os::unix::net::UnixStream;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};
use standin_cluster::{Attribution, Connection, Maintenance, Status};

use super::lines::Command;
use super::server::{CLIENTS_MAX, LINE_MAX};
use super::*;

#[test]
fn a_bad_line_is_refused_with_place_and_cause() {
    for (line, reason) in [
        ("status", "column 1: expected value (expected one JSON object on a line)"),
        (r#"{"version":1,}"#, "column 14: trailing comma"),
        ("[1]", "column 1: invalid type: sequence"),
        (r#"{"command":"status"}"#, "missing field `version` (expected 1)"),
        (r#"{"version":2,"command":"status"}"#, "field `version`: 2 is not supported (expected 1)"),
        (r#"{"version":1}"#, "missing field `command`"),
        (r#"{"version":1,"command":0}"#, "field `command`: 0 is not a string"),
        (
            r#"{"version":1,"command":"stats"}"#,
            "field `command`: unknown variant `stats`, expected one of `status`",
        ),
        (r#"{"version":1,"command":"drain"}"#, "missing field `node`"),
        (
            r#"{"version":1,"command":"drain","force":true,"node":-1}"#,
            "field `node`: invalid value: integer `-1`",
        ),
        (r#"{"version":1,"command":"move","node":1,"address":"x"}"#, "field `address`: invalid IP address"),
        (r#"{"version":1,"command":"drain","node":1,"second":9}"#, "unknown field `second` (expected only `"),
        (
            r#"{"version":1,"command":"pause","by":{"user":"a","reson":"b"}}"#,
            "field `by`: unknown field `reson`",
        ),
        (r#"{"version":1,"command":"pause","by":{"reason":"b"}}"#, "field `by`: missing field `user`"),
        (r#"{"version":1,"command":"pause","by":{"user":""}}"#, "field `by`: `user` is empty"),
        (
            r#"{"version":1,"command":"pause","by":{"user":"a","reason":"b\n"}}"#,
            "field `by`: `reason`: it has the control character U+000A",
        ),
        (r#"{"version":1,"command":"watch","node":1}"#, "unknown field `node`"),
    ] {
        let refused = Command::decode(line.as_bytes()).unwrap_err();
        assert!(refused.starts_with(reason), "{line}: {refused}");
    }
    let nested = format!(r#"{{"version":{}"#, "[".repeat(LINE_MAX));
    assert!(Command::decode(nested.as_bytes()).unwrap_err().contains("recursion limit"));
}

fn commands() -> impl Strategy<Value = Command> {
    let state =
        || prop::sample::select(&[Maintenance::Drained, Maintenance::Stopped, Maintenance::Banned][..]);
    let end = || any::<(IpAddr, u16)>().prop_map(SocketAddr::from);
    let by = || {
        let named = any::<(String, String)>()
            .prop_map(|(user, reason)| Attribution::new(&format!("u{user}"), &reason));
        prop::option::of(named)
    };
    let request = prop_oneof![
        Just(Request::Status),
        Just(Request::Reload),
        any::<bool>().prop_map(|force| Request::ReloadEdited { force }),
        Just(Request::ForceReload),
        (any::<Option<u32>>(), by()).prop_map(|(seconds, by)| Request::Pause { seconds, by }),
        any::<(bool, bool)>().prop_map(|(dry_run, no_probe)| Request::ForceQuorum { dry_run, no_probe }),
        (any::<(u32, Option<u32>, bool)>(), state()).prop_map(|((node, seconds, force), state)| {
            Request::Drain { node, state, seconds, force, by: None }
        }),
        any::<(u32, Option<u32>, bool)>().prop_map(|(node, seconds, force)| Request::DrainPersistently {
            node,
            seconds,
            force,
            by: None
        }),
        (any::<u32>(), state()).prop_map(|(node, state)| Request::Undrain { node, state }),
        (any::<(IpAddr, u32)>(), by()).prop_map(|((address, node), by)| Request::Move { address, node, by }),
        any::<(IpAddr, u32)>().prop_map(|(address, node)| Request::Pin { addresses: vec![address], node }),
        any::<(IpAddr, u32)>().prop_map(|(address, node)| Request::Unpin { addresses: vec![address], node }),
        any::<(u32, IpAddr, String)>().prop_map(|(node, address, problem)| Request::DrillFailed {
            node,
            address,
            stage: standin_cluster::DrillStage::Test,
            problem: standin_cluster::Failure::decode(&problem)
        }),
        any::<(u32, IpAddr, bool)>().prop_map(|(node, address, tested)| Request::DrillPassed {
            node,
            addresses: vec![address],
            tested
        }),
        any::<(u32, Option<IpAddr>)>().prop_map(|(node, address)| Request::ForgetDrills { node, address }),
        (end(), end()).prop_map(|(server, client)| Request::AddConnection(Connection::new(server, client))),
        any::<IpAddr>().prop_map(|address| Request::Connections { address }),
    ];
    prop_oneof![1 => Just(Command::Watch), 7 => request.prop_map(Command::Request)]
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(512) })]

    #[test]
    fn a_command_is_read_as_it_was_written(command in commands()) {
        prop_assert_eq!(Command::decode(&command.encode()), Ok(command));
    }

    #[test]
    fn a_damaged_line_is_a_command_or_is_refused_with_its_place(
        command in commands(),
        damage in prop::collection::vec(any::<(prop::sample::Index, Option<u8>)>(), 1..4),
    ) {
        let mut line = command.encode();
        for (at, byte) in damage {
            let at = at.index(line.len());
            line.splice(at..=at, byte);
        }
        match Command::decode(&line) {
            Ok(command) => prop_assert_eq!(Command::decode(&command.encode()), Ok(command)),
            Err(reason) => prop_assert!(reason.starts_with("column ") || reason.contains("field `"), "{}", reason),
        }
    }
}

struct Client(BufReader<UnixStream>);

impl Client {
    fn connect(run_dir: &Path, name: &str) -> Self {
        Self(BufReader::new(UnixStream::connect(run_dir.join(name)).unwrap()))
    }

    /// The next line; null once the server has closed the connection.
    fn receive(&mut self) -> Value {
        let mut line = String::new();
        let _ = self.0.read_line(&mut line);
        serde_json::from_str(&line).unwrap_or_default()
    }

    fn ask(&mut self, line: &str) -> Value {
        self.0.get_mut().write_all(format!("{line}\n").as_bytes()).unwrap();
        self.receive()
    }
}

const STATUS: &str = r#"{"version":1,"command":"status"}"#;
const DRAIN: &str = r#"{"version":1,"command":"drain","node":7}"#;

/// Runs a client beside a mock machine whose leader is the node that was last drained.
fn with_server(client: impl FnOnce(&Path) + Send + 'static) {
    let directory = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    tokio::task::LocalSet::new().block_on(&runtime, async {
        let control = Rc::new(OnceCell::<Control>::new());
        let (weak, leader) = (Rc::downgrade(&control), Cell::new(None));
        let submit = move |id, request| {
            let control = weak.upgrade().unwrap();
            let control = control.get().unwrap();
            if let Request::Drain { node, .. } = request {
                leader.set(Some(node));
                control.status_changed();
                return control.respond(id, Response::Done);
            }
            let mut status = Box::<Status>::default();
            status.leader = leader.get();
            control.respond(id, Response::Status { status });
        };
        control.set(Control::open(directory.path(), submit).unwrap()).unwrap();
        let second = Control::open(directory.path(), |_, _| {});
        assert_eq!(second.unwrap_err().kind(), io::ErrorKind::AddrInUse);
        let path = directory.path().to_owned();
        tokio::task::spawn_blocking(move || client(&path)).await.unwrap();
    });
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0, "the sockets are removed");
}

#[test]
fn a_subscriber_that_has_stopped_sending_still_gets_changes() {
    with_server(|run_dir| {
        let mut watcher = Client::connect(run_dir, READ_ONLY_SOCKET);
        let first = watcher.ask(r#"{"version":1,"command":"watch"}"#);
        assert_eq!((&first["result"], &first["status"]["leader"]), (&json!("status"), &Value::Null));
        watcher.0.get_ref().shutdown(Shutdown::Write).unwrap();
        assert_eq!(Client::connect(run_dir, SOCKET).ask(DRAIN), json!({ "version": 1, "result": "done" }));
        let changed = std::iter::repeat_with(|| watcher.receive()).find(|next| *next != first).unwrap();
        assert_eq!(changed["status"]["leader"], 7);
    });
}

#[test]
fn a_full_read_only_socket_changes_nothing_and_leaves_the_other_free() {
    with_server(|run_dir| {
        let mut clients: Vec<_> =
            (0..=CLIENTS_MAX).map(|_| Client::connect(run_dir, READ_ONLY_SOCKET)).collect();
        let refused = clients[CLIENTS_MAX].receive();
        assert_eq!(refused["reason"], "too many connections (at most 64 on each socket)");
        assert_eq!(
            clients[0].ask(DRAIN)["reason"],
            "permission denied: this socket is read-only, and only root may \
            change the cluster, so use `sudo`"
        );
        let status = Client::connect(run_dir, SOCKET).ask(STATUS);
        assert_eq!((&status["result"], &status["status"]["leader"]), (&json!("status"), &Value::Null));
    });
}

#[test]
fn only_a_line_that_is_too_long_ends_the_connection() {
    with_server(|run_dir| {
        let mut client = Client::connect(run_dir, SOCKET);
        assert_eq!(client.ask("status")["result"], "refused");
        assert_eq!(client.ask(&format!("{STATUS:0$}", LINE_MAX - 1))["result"], "status");
        let refused = client.ask(&format!("{STATUS:LINE_MAX$}"));
        assert_eq!(refused["reason"], "the line is too long (expected at most 4096 bytes)");
        assert_eq!(client.receive(), Value::Null);
    });
}
