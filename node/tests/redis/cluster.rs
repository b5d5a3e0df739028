//! Real `redis-server`s and `standind`s on hosts of their own, and Redis' tool.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use nix::sys::signal::Signal;
use nix::unistd::Pid;
use standin_testbed::{CommandOutput, Error, assert_in_time, comes_true, test_has, usable};

use super::client::{Line, ask, nodes};
use super::common::folder::Folder;
use super::common::process::{Process, kilobytes};
use super::network::{Host, Switch};

/// `cluster-node-timeout` of every node, unless said.
pub(crate) const NODE_TIMEOUT: Duration = Duration::from_secs(2);
/// Longer than anything takes on a busy machine.
pub(crate) const LONG: Duration = Duration::from_secs(60);

/// The line with which a witness takes a slot from servers that have their defaults.
pub(crate) const FULL_COVERAGE: &str = "require-full-coverage = true";

/// Whether there is something to test with. Where `CI` is set, what is missing is a failure.
pub(crate) fn able() -> bool {
    test_has(usable().and_then(|()| {
        for tool in [usual_server(), "redis-cli".into()] {
            if Command::new(&tool).arg("--version").output().is_err() {
                let tool = tool.display();
                return Err(Error::new(format!("`{tool}` is missing: install the package `redis-server`")));
            }
        }
        Ok(())
    }))
}

#[derive(Debug)]
enum Program {
    Redis,
    Standin,
}

/// The server of real nodes, unless a test names another: `STANDIN_REDIS=/path/to/server`.
fn usual_server() -> PathBuf {
    std::env::var_os("STANDIN_REDIS").map_or_else(|| "redis-server".into(), PathBuf::from)
}

/// A node: its host, its folder, and its process while it runs.
#[derive(Debug)]
struct Member {
    host: Host,
    program: Program,
    child: Option<Process>,
}

/// Nodes and a switch; dropped, all is ended and gone.
#[derive(Debug)]
pub(crate) struct Cluster {
    switch: Switch,
    // Ended before their folder goes.
    members: Vec<Member>,
    folder: Folder,
    /// What real nodes run.
    server: PathBuf,
    /// What drives them: `redis-cli`, or Valkey's own beside its server.
    tool: PathBuf,
    /// That of nodes added from now on.
    pub(crate) node_timeout: Duration,
}

impl Cluster {
    /// A switch without a host, if there is something to test with.
    pub(crate) fn new(name: &str) -> Option<Self> {
        able().then(|| Self::of(name, usual_server()))
    }

    /// The same for nodes that run this server.
    pub(crate) fn of(name: &str, server: PathBuf) -> Self {
        let folder = Folder::new(&format!("redis-{name}"));
        let theirs = server.with_file_name("valkey-cli");
        let is_valkey = server.file_name().is_some_and(|name| name.to_string_lossy().starts_with("valkey"));
        let tool = if is_valkey && theirs.exists() { theirs } else { "redis-cli".into() };
        Self { switch: Switch::new(), folder, members: Vec::new(), server, tool, node_timeout: NODE_TIMEOUT }
    }

    fn add(&mut self, program: Program) -> usize {
        let at = self.members.len();
        let host = self.switch.host(at + 1);
        self.members.push(Member { host, program, child: None });
        fs::create_dir_all(self.dir(at)).expect("a folder");
        at
    }

    /// A real node, running. Node 0 is at `10.0.0.1:6379`, and so on.
    pub(crate) fn redis(&mut self) -> usize {
        self.redis_with(|conf| conf)
    }

    /// A real node with another file, running.
    pub(crate) fn redis_with(&mut self, edit: impl Fn(String) -> String) -> usize {
        let at = self.add(Program::Redis);
        let conf = format!(
            "bind {ip} 127.0.0.1\nport 6379\nprotected-mode no\nsave \"\"\ndir {dir}\nlogfile log\n\
             repl-diskless-sync-delay 0\ncluster-enabled yes\ncluster-node-timeout {timeout}\n",
            ip = self.members[at].host.ip,
            dir = self.dir(at).display(),
            timeout = self.node_timeout.as_millis(),
        );
        fs::write(self.dir(at).join("redis.conf"), edit(conf)).expect("a file");
        self.start(at);
        at
    }

    /// Real masters that share the slots, 0 to `masters - 1`, then a replica of each; no tool makes
    /// less than three.
    pub(crate) fn masters_and_replicas(&mut self, masters: usize) -> Vec<usize> {
        let all = self.redises(2 * masters);
        self.pair(&all);
        all
    }

    /// Makes a cluster of these: the first half shares the slots, each of the others replicates one.
    pub(crate) fn pair(&self, all: &[usize]) {
        let masters = all.len() / 2;
        for &at in all {
            self.tell(at, &format!("CLUSTER SET-CONFIG-EPOCH {}", at + 1));
            let (first, next) = (at * 16384 / masters, (at + 1) * 16384 / masters);
            if at < masters {
                self.tell(at, &format!("CLUSTER ADDSLOTSRANGE {first} {}", next - 1));
            }
            if at > 0 {
                self.meet(at, 0);
            }
        }
        self.wait_well(all);
        let replicas = &all[masters..];
        for &at in replicas {
            self.tell(at, &format!("CLUSTER REPLICATE {}", self.id(at - masters)));
        }
        for &at in replicas {
            self.wait_seen("a replica to all", all, at, |line| line.has("slave"));
            self.wait("replicated", |it| it.has_its_data(at));
        }
    }

    /// Whether a real node is no replica, or one that has synchronised once: no other ever stands
    /// for election. Ours have no data.
    fn has_its_data(&self, at: usize) -> bool {
        let text = self.ask(at, "INFO replication").unwrap_or_default();
        let real = matches!(self.members[at].program, Program::Redis);
        !real || !text.contains("role:slave") || text.contains("master_link_status:up")
    }

    /// Real masters that the tool has made a cluster of.
    pub(crate) fn masters(&mut self, count: usize) -> Vec<usize> {
        let all = self.redises(count);
        self.create(&all, 0);
        all
    }

    /// Real nodes, running.
    pub(crate) fn redises(&mut self, count: usize) -> Vec<usize> {
        (0..count).map(|_| self.redis()).collect()
    }

    /// A `standind`, running, with these lines in its file; beside it is a folder `state`.
    pub(crate) fn standin(&mut self, lines: &str) -> usize {
        let at = self.add(Program::Standin);
        fs::create_dir_all(self.dir(at).join("state")).expect("a folder");
        let timeout = self.node_timeout.as_millis();
        let toml = format!("node-timeout = \"{timeout}ms\"\n{lines}\n");
        fs::write(self.dir(at).join("standin.toml"), toml).expect("a file");
        self.start(at);
        at
    }

    /// The same, added to `all` by the tool; returns when all are well.
    pub(crate) fn add_standin(&mut self, all: &mut Vec<usize>, lines: &str) -> usize {
        let at = self.standin(lines);
        all.push(at);
        self.tool(&format!("add-node {} {}", self.address(at), self.address(0)));
        self.wait_well(all);
        at
    }

    /// Starts a node, and waits until it answers.
    pub(crate) fn start(&mut self, at: usize) {
        self.spawn(at);
        self.wait("it answers", |it| it.ask(at, "PING").as_deref() == Some("PONG"));
    }

    /// Starts a node.
    pub(crate) fn spawn(&mut self, at: usize) {
        let dir = self.dir(at);
        let log =
            |name: &str| File::options().create(true).append(true).open(dir.join(name)).expect("a file");
        let is_real = matches!(self.members[at].program, Program::Redis);
        let program: &Path = if is_real { &self.server } else { Path::new(env!("CARGO_BIN_EXE_standind")) };
        let mut command = Command::new(program);
        if is_real {
            command.arg(dir.join("redis.conf")).env("TZ", "UTC").stderr(log("err"));
        } else {
            command.arg("--gossip").arg(dir.join("standin.toml")).stderr(log("log"));
        }
        command.stdin(Stdio::null()).stdout(log("out")).env("STANDIN_LOG", "debug");
        let child = self.members[at].host.within(|| Process::start(&mut command));
        self.members[at].child = Some(child);
    }

    /// A node's folder.
    pub(crate) fn dir(&self, at: usize) -> PathBuf {
        self.folder.file(&(at + 1).to_string())
    }

    /// `10.0.0.1`
    pub(crate) fn ip(&self, at: usize) -> &str {
        &self.members[at].host.ip
    }

    /// A node that does not run has another address from now on: `10.0.0.101` instead of `10.0.0.1`.
    pub(crate) fn move_away(&mut self, at: usize) {
        let file = self.dir(at).join("redis.conf");
        let (former, address) = (self.ip(at).to_owned(), format!("10.0.0.{}", at + 101));
        if let Ok(conf) = fs::read_to_string(&file) {
            fs::write(&file, conf.replace(&former, &address)).expect("it is ours");
        }
        self.members[at].host.move_to(address);
    }

    /// `10.0.0.1:6379`
    pub(crate) fn address(&self, at: usize) -> String {
        format!("{}:6379", self.members[at].host.ip)
    }

    /// A host that no node is on.
    pub(crate) fn bare_host(&self, number: usize) -> Host {
        self.switch.host(number)
    }

    pub(crate) fn host(&self, at: usize) -> &Host {
        &self.members[at].host
    }

    /// Pulls a node's cable, or plugs it in.
    pub(crate) fn cable(&self, at: usize, plugged: bool) {
        self.switch.cable(at + 1, plugged);
    }

    /// Cuts a site's nodes off from all others and from the test, or has them back.
    pub(crate) fn part(&self, site: &[usize], away: bool) {
        let numbers: Vec<usize> = site.iter().map(|at| at + 1).collect();
        self.switch.part(&numbers, away);
    }

    /// What a node answers to a client on its own host.
    pub(crate) fn ask_there(&self, at: usize, command: &str) -> String {
        self.members[at].host.within(|| ask("127.0.0.1:6379", command)).unwrap_or_default()
    }

    pub(crate) fn pid(&self, at: usize) -> Option<Pid> {
        self.members[at].child.as_ref().map(Process::pid)
    }

    /// A node's memory in kB: `RssAnon` or `VmHWM`.
    pub(crate) fn memory(&self, at: usize, kind: &str) -> u64 {
        kilobytes(self.pid(at).expect("it runs"), kind)
    }

    /// Sends a signal to a node's process.
    pub(crate) fn signal(&self, at: usize, signal: Signal) {
        self.members[at].child.as_ref().expect("it runs").signal(signal);
    }

    /// `kill -9`.
    pub(crate) fn kill(&mut self, at: usize) {
        self.members[at].child = None;
    }

    /// Waits for the end of a node that has been told to end.
    pub(crate) fn ended(&mut self, at: usize) -> ExitStatus {
        let mut child = self.members[at].child.take().expect("it runs");
        let ends = comes_true(LONG, || child.try_wait().expect("it is ours").is_some());
        assert_in_time!(ends, "node {at} does not end\n{}", self.log(at));
        child.wait().expect("it has ended")
    }

    /// SIGTERM, upon which it ends in order.
    #[track_caller]
    pub(crate) fn stop(&mut self, at: usize) {
        self.signal(at, Signal::SIGTERM);
        assert_eq!(self.ended(at).code(), Some(0), "{}", self.log(at));
    }

    /// A node's log.
    pub(crate) fn log(&self, at: usize) -> String {
        let bytes = fs::read(self.dir(at).join("log")).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// What a node answers.
    pub(crate) fn ask(&self, at: usize, command: &str) -> Option<String> {
        ask(&self.address(at), command)
    }

    /// What a node answers, which has to be `OK`.
    pub(crate) fn tell(&self, at: usize, command: &str) {
        let said = self.ask(at, command);
        assert_eq!(said.as_deref(), Some("OK"), "{command} at node {at}\n{}", self.told());
    }

    /// `CLUSTER MEET`
    pub(crate) fn meet(&self, by: usize, of: usize) {
        self.tell(by, &format!("CLUSTER MEET {} 6379", self.ip(of)));
    }

    /// `CLUSTER NODES` of a node.
    pub(crate) fn nodes(&self, at: usize) -> Vec<Line> {
        nodes(&self.address(at))
    }

    /// One node as another sees it.
    pub(crate) fn seen(&self, by: usize, of: usize) -> Option<Line> {
        let address = self.address(of);
        self.nodes(by).into_iter().find(|line| line.address == address || by == of && line.has("myself"))
    }

    /// Waits until all of `by` see a node like this.
    #[track_caller]
    pub(crate) fn wait_seen(&self, what: &str, by: &[usize], of: usize, is: impl Fn(Line) -> bool) {
        self.wait(what, |it| by.iter().all(|&by| it.seen(by, of).is_some_and(&is)));
    }

    /// A node's id.
    pub(crate) fn id(&self, at: usize) -> String {
        self.ask(at, "CLUSTER MYID").filter(|id| id.len() == 40).expect("an id")
    }

    /// A line of `CLUSTER INFO`.
    pub(crate) fn info(&self, at: usize, name: &str) -> String {
        let text = self.ask(at, "CLUSTER INFO").unwrap_or_default();
        let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        line.unwrap_or_default().trim_end().into()
    }

    /// Whether a node says that the cluster is well.
    pub(crate) fn is_ok(&self, at: usize) -> bool {
        self.info(at, "cluster_state") == "ok"
    }

    /// Whether all of these know all of these and no other, and are connected to them.
    pub(crate) fn meshed(&self, all: &[usize]) -> bool {
        let is_linked = |line: &Line| {
            line.connected && !["handshake", "noaddr", "fail", "fail?"].iter().any(|flag| line.has(flag))
        };
        all.iter().all(|&by| {
            let lines = self.nodes(by);
            let line = |of: usize| lines.iter().find(|line| line.address == self.address(of));
            lines.len() == all.len() && all.iter().all(|&of| line(of).is_some_and(is_linked))
        })
    }

    /// Waits until all of these are well and connected to one another.
    pub(crate) fn wait_well(&self, all: &[usize]) {
        self.wait("all are well", |it| it.meshed(all) && all.iter().all(|&at| it.is_ok(at)));
    }

    /// The tool with these words, and what it says.
    pub(crate) fn cli(&self, line: &str) -> CommandOutput {
        let mut command = Command::new("timeout");
        command.arg(LONG.as_secs().to_string()).arg(&self.tool).args(line.split_whitespace());
        command.stdin(Stdio::null()).output().expect("it runs").into()
    }

    /// The same with `--cluster`, which has to succeed.
    pub(crate) fn tool(&self, line: &str) -> String {
        let said = self.cli(&format!("--cluster {line}"));
        let told = || format!("redis-cli --cluster {line}: {said:?}\n{}", self.told());
        // The tool does not wait for gossip to spread the previous change.
        assert_in_time!(said.status != 124 && !said.out.contains("Nodes don't agree"), "{}", told());
        assert!(said.status == 0 && !said.out.contains("[ERR]"), "{}", told());
        said.out
    }

    /// Whether the tool has nothing to complain of at a node.
    pub(crate) fn checks(&self, at: usize) -> bool {
        let said = self.cli(&format!("--cluster check {}", self.address(at)));
        said.status == 0
            && said.out.contains("[OK] All nodes agree about slots configuration.")
            && said.out.contains("[OK] All 16384 slots covered.")
            && !said.out.contains("[WARNING]")
            && !said.out.contains("[ERR]")
    }

    /// Waits until it has nothing to complain of at any of these.
    #[track_caller]
    pub(crate) fn wait_checked(&self, all: &[usize]) {
        self.wait("the tool finds nothing wrong", |it| all.iter().all(|&at| it.checks(at)));
    }

    /// A cluster of these by the tool, with so many replicas for each master.
    pub(crate) fn create(&self, all: &[usize], replicas: usize) {
        let hosts: Vec<String> = all.iter().map(|&at| self.address(at)).collect();
        self.tool(&format!("create {} --cluster-replicas {replicas} --cluster-yes", hosts.join(" ")));
        self.wait_well(all);
        self.wait("replicated", |it| all.iter().all(|&at| it.has_its_data(at)));
    }

    /// Moves the first slots of one node to another by the tool.
    pub(crate) fn reshard(&self, from: usize, to: usize, slots: u32) {
        let (host, from, to) = (self.address(to), self.id(from), self.id(to));
        self.tool(&format!(
            "reshard {host} --cluster-from {from} --cluster-to {to} --cluster-slots {slots} --cluster-yes"
        ));
    }

    /// Waits for something.
    #[track_caller]
    pub(crate) fn wait(&self, what: &str, is: impl Fn(&Self) -> bool) {
        assert_in_time!(comes_true(LONG, || is(self)), "not within {LONG:?}: {what}\n{}", self.told());
    }

    /// Waits for something that safety depends on. A timeout is never retried.
    #[track_caller]
    pub(crate) fn wait_safe(&self, what: &str, is: impl Fn(&Self) -> bool) {
        assert!(comes_true(LONG, || is(self)), "not within {LONG:?}: {what}\n{}", self.told());
    }

    /// Each node's table and log, for the message of a failed test.
    pub(crate) fn told(&self) -> String {
        let mut told = String::new();
        for at in 0..self.members.len() {
            let nodes = self.ask(at, "CLUSTER NODES").unwrap_or_else(|| "no answer".into());
            let log = self.log(at);
            let lines: Vec<&str> = log.lines().collect();
            let tail = lines[lines.len().saturating_sub(30)..].join("\n");
            let _ = writeln!(told, "--- node {at}\n{nodes}\n{}\n{tail}", self.info(at, "cluster_state"));
        }
        told
    }

    /// The cluster's folder, for files of the test's own.
    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }
}
