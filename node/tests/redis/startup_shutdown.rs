//! Start and stop: wrong files, second daemons, ports in use, signals.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::sys::signal::Signal;
use standin_testbed::CommandOutput;

use super::cluster::Cluster;
use super::common::process::{Process, run_standind};

#[test]
fn a_state_file_has_one_daemon_and_a_wrong_one_none() {
    let Some(mut cluster) = Cluster::new("second") else { return };
    let at = cluster.standin("");
    let dir = cluster.dir(at);
    let toml = dir.join("standin.toml").display().to_string();
    let id = cluster.id(at);
    cluster.tell(at, "CLUSTER SAVECONFIG");
    let said = run_standind(&["--gossip", &toml]);
    assert_eq!(said.status, 78, "{said:?}");
    let pid = cluster.pid(at).expect("it runs");
    assert!(said.err.contains(&format!("process {pid} holds the state file")), "{}", said.err);
    // A redis-server of the same file keeps out too, and we of one of its.
    let conf = dir.join("redis.conf");
    fs::write(&conf, format!("port 7999\ncluster-enabled yes\ndir {}\n", dir.display())).expect("a file");
    let theirs = Command::new("timeout").args(["20", "redis-server"]).arg(&conf).output().expect("it runs");
    let theirs = CommandOutput::from(theirs);
    assert!(
        theirs.status == 1 && theirs.out.contains("already used by a different Redis Cluster node"),
        "{theirs:?}"
    );
    assert_eq!(cluster.id(at), id);
    let real = cluster.redis();
    let other = dir.join("other.toml");
    fs::write(&other, format!("dir = \"{}\"\n", cluster.dir(real).display())).expect("a file");
    let said = run_standind(&["--gossip", &other.display().to_string()]);
    assert!(said.status == 78 && said.err.contains("holds the state file"), "{said:?}");

    // Once it has ended, another process may take its file: the same node.
    cluster.stop(at);
    cluster.start(at);
    assert_eq!(cluster.id(at), id);
    cluster.stop(at);
    let mut text = fs::read_to_string(dir.join("nodes.conf")).expect("it was saved");
    text.push_str("nonsense\n");
    fs::write(dir.join("nodes.conf"), text).expect("it is ours");
    cluster.spawn(at);
    assert_eq!(cluster.ended(at).code(), Some(78), "{}", cluster.log(at));
    assert!(cluster.log(at).contains("cannot start: state file, line 3"), "{}", cluster.log(at));
}

#[test]
fn a_port_that_is_taken_is_told() {
    let Some(mut cluster) = Cluster::new("port") else { return };
    let at = cluster.standin("");
    cluster.stop(at);
    let taken = cluster.host(at).within(|| TcpListener::bind("0.0.0.0:16379").expect("it is free"));
    cluster.spawn(at);
    assert_eq!(cluster.ended(at).code(), Some(78), "{}", cluster.log(at));
    assert!(cluster.log(at).contains("cannot start: port 16379: address-in-use"), "{}", cluster.log(at));
    drop(taken);
    cluster.start(at);
}

#[test]
fn signals_end_it_in_order_and_a_hangup_does_not() {
    let Some(mut cluster) = Cluster::new("signals") else { return };
    let at = cluster.standin("");
    let id = cluster.id(at);
    for signal in [Signal::SIGTERM, Signal::SIGINT] {
        cluster.signal(at, Signal::SIGHUP);
        cluster.wait("it is told", |it| it.log(at).contains("SIGHUP"));
        assert_eq!(cluster.id(at), id);
        cluster.signal(at, signal);
        assert_eq!(cluster.ended(at).code(), Some(0), "{}", cluster.log(at));
        let saved = fs::read_to_string(cluster.dir(at).join("nodes.conf")).expect("it is saved");
        assert!(saved.contains(&id) && saved.contains("vars currentEpoch"), "{saved}");
        cluster.start(at);
    }
}

#[test]
fn a_log_can_be_json() {
    let Some(mut cluster) = Cluster::new("json") else { return };
    let at = cluster.standin("");
    cluster.stop(at);
    let toml = cluster.dir(at).join("standin.toml").display().to_string();
    let mut child = cluster.host(at).within(|| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_standind"));
        Process::start(
            command.args(["--gossip", &toml, "--log", "json"]).stdin(Stdio::null()).stderr(Stdio::piped()),
        )
    });
    cluster.wait("it answers", |it| it.ask(at, "PING").is_some());
    child.signal(Signal::SIGTERM);
    assert_eq!(child.wait().expect("it is ours").code(), Some(0));
    let log = std::io::read_to_string(child.stderr.take().expect("piped")).expect("text");
    let line = log.lines().find(|line| line.contains("\"listening\"")).unwrap_or_else(|| panic!("{log}"));
    assert!(line.starts_with('{') && line.ends_with('}') && line.contains("\"level\":\"INFO\""), "{line}");
    assert!(line.contains("\"facts\":{\"address\":\"0.0.0.0:16379\""), "{line}");
}

#[test]
fn a_change_is_not_confirmed_until_it_is_saved() {
    let Some(mut cluster) = Cluster::new("full") else { return };
    let at = cluster.standin("dir = \"state\"");
    let state = cluster.dir(at).join("state");
    let aside = cluster.dir(at).join("aside");
    let id = cluster.id(at);
    fs::rename(&state, &aside).expect("it is ours");
    // A promise that is not durable is not made, and further changes are refused.
    let address = cluster.address(at);
    let promised = std::thread::spawn(move || super::client::ask(&address, "CLUSTER BUMPEPOCH"));
    cluster.wait("it is told", |it| it.log(at).contains("save-failed"));
    assert_eq!(promised.join().expect("it waits in vain"), None);
    assert!(cluster.ask(at, "CLUSTER ADDSLOTS 1").is_some_and(|said| said.starts_with("-MISCONF")));
    assert_eq!(cluster.ask(at, "PING").as_deref(), Some("PONG"));
    fs::rename(&aside, &state).expect("it is ours");
    cluster.wait("it is logged", |it| it.log(at).contains("save-recovered"));
    let saved = fs::read_to_string(state.join("nodes.conf")).expect("it is saved");
    assert!(saved.contains(&id) && saved.contains("currentEpoch 1"), "{saved}");
    cluster.stop(at);
}

#[test]
fn idle_clients_do_not_silence_a_node() {
    let Some(mut cluster) = Cluster::new("idle") else { return };
    let at = cluster.standin("dir = \"state\"");
    let limit = format!("prlimit --pid {} --nofile=128:128", cluster.pid(at).expect("it runs"));
    let limited = Command::new("sh").args(["-c", &limit]).status().expect("a shell");
    assert!(limited.success(), "{limit}");
    let address: std::net::SocketAddr = cluster.address(at).parse().expect("an address");
    let mut asks = TcpStream::connect(address).expect("it listens");
    let idle: Vec<_> = (0..300).map(|_| TcpStream::connect(address).expect("it listens")).collect();
    cluster.wait("it is told", |it| it.log(at).contains("too many open files: new connections are closed"));
    // A promise that is saved in a file.
    asks.set_read_timeout(Some(Duration::from_secs(5))).expect("a timeout");
    asks.write_all(b"CLUSTER BUMPEPOCH\r\n").expect("it reads");
    let mut answer = [0; 7];
    asks.read_exact(&mut answer).expect("it answers");
    assert_eq!(&answer, b"+BUMPED");
    assert!(!cluster.log(at).contains("save-failed"), "{}", cluster.log(at));
    drop(idle);
    cluster.wait("it takes new clients", |it| it.ask(at, "PING").as_deref() == Some("PONG"));
    // A client that closes its side behind its question is answered.
    for _ in 0..20 {
        let mut asks = TcpStream::connect(address).expect("it listens");
        asks.set_read_timeout(Some(Duration::from_secs(5))).expect("a timeout");
        asks.write_all(b"PING\r\n").expect("it reads");
        asks.shutdown(Shutdown::Write).expect("half of it");
        let mut answer = String::new();
        asks.read_to_string(&mut answer).expect("it answers");
        assert_eq!(answer, "+PONG\r\n");
    }
}

#[test]
fn what_the_tool_sets_is_kept_in_the_file_and_over_a_restart() {
    let Some(mut cluster) = Cluster::new("kept") else { return };
    let mut all = cluster.redises(2);
    let standin = cluster.standin("# said by us\nrequire-full-coverage = true # here");
    all.push(standin);
    cluster.create(&all, 0);
    let said = cluster.tool(&format!("set-timeout {} 3500", cluster.address(0)));
    assert!(said.contains("New node timeout set. 3 OK, 0 ERR."), "{said}");
    let file = cluster.dir(standin).join("standin.toml");
    let text = || fs::read_to_string(&file).expect("it is there");
    let told = "node-timeout = \"3500ms\"\n# said by us\nrequire-full-coverage = true # here\n";
    assert_eq!(text(), told);
    cluster.tell(standin, "CONFIG SET cluster-require-full-coverage no cluster-replica-validity-factor 3");
    cluster.tell(standin, "CONFIG REWRITE");
    let told = told.replace("true # here", "false # here") + "replica-validity-factor = 3\n";
    assert_eq!(text(), told);
    cluster.stop(standin);
    cluster.start(standin);
    let is = |name: &str| cluster.ask(standin, &format!("CONFIG GET {name}")).unwrap_or_default();
    assert_eq!(is("cluster-node-timeout"), "cluster-node-timeout\n3500");
    assert_eq!(is("cluster-require-full-coverage"), "cluster-require-full-coverage\nno");

    let refused = |why: &str| {
        let said = cluster.ask(standin, "CONFIG REWRITE").unwrap_or_default();
        assert!(said.starts_with(&format!("-ERR Rewriting config file: {why}")), "{said}");
    };
    // A value that no file may have; a file that is none; none at all.
    cluster.tell(standin, "CONFIG SET cluster-node-timeout 1");
    refused("cluster-node-timeout cannot be 1ms: `1ms` is too short, expected a duration from");
    assert_eq!(text(), told);
    cluster.tell(standin, "CONFIG SET cluster-node-timeout 4000");
    fs::write(&file, "port = \n").expect("it is ours");
    refused("1:8: ");
    assert_eq!(text(), "port = \n");
    fs::remove_file(&file).expect("it is ours");
    refused("No such file or directory");
    fs::write(&file, told).expect("it is ours");
    // The new one cannot be made beside it.
    let name = file.file_name().expect("it has a name").display();
    fs::create_dir(file.with_file_name(format!(".standin-new.{name}"))).expect("a folder");
    refused("input/output error");
}
