//! Clusters in test mode: three nodes on 127.0.0.1 to 127.0.0.3, in a network of their own, each
//! `standind` or the stock daemon, driven by the stock tool.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::sys::signal::Signal;
use standin_testbed::test_network::ip;
use standin_testbed::verdict::LATE;
use standin_testbed::{CommandOutput, assert_in_time, comes_true, enter_new};

use crate::common::folder::Folder;

/// Debian's package `ctdb`.
const STOCK: &str = "/usr/sbin/ctdbd";
const HELPERS: &str = "/usr/libexec/ctdb";
/// How long a tool may take.
const PATIENCE: Duration = Duration::from_secs(60);

/// Which daemon a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Program {
    /// Ours, under ctdbd's name.
    Ours,
    /// The stock one.
    Stock,
}

/// A cluster; dropped, it is ended and its folder removed.
#[derive(Debug)]
pub(crate) struct Cluster {
    folder: Folder,
    programs: [Program; 3],
    /// What ours are started with.
    arguments: &'static [&'static str],
}

impl Cluster {
    /// Three nodes' files, in a network of this thread's own. Nothing runs yet.
    ///
    /// # Panics
    /// If the stock package is missing, or this is not root.
    pub(crate) fn new(name: &str, programs: [Program; 3]) -> Self {
        assert!(Path::new(STOCK).exists(), "Debian's package `ctdb` is needed for this test");
        enter_new();
        ip("link set lo up");
        let cluster = Self { folder: Folder::new(name), programs, arguments: &[] };
        for node in 0..programs.len() {
            cluster.prepare(node);
        }
        cluster
    }

    fn prepare(&self, node: usize) {
        let base = self.base(node);
        for folder in ["run", "events/legacy", "db/volatile", "db/persistent", "db/state"] {
            fs::create_dir_all(base.join(folder)).expect("a folder");
        }
        let write = |name: &str, text: &str| fs::write(base.join(name), text).expect("a file");
        write("nodes", "127.0.0.1\n127.0.0.2\n127.0.0.3\n");
        let addresses: String =
            (1..=3).map(|at| format!("192.168.100.{at}/24 lo\n192.168.200.{at}/24 lo\n")).collect();
        write("public_addresses", &addresses);
        let db = base.join("db");
        let db = db.display();
        write(
            "ctdb.conf",
            &format!(
                "[logging]\n\tlocation = file:{}\n\tlog level = NOTICE\n[cluster]\n\tnode address = 127.0.0.{}\n\
                 [database]\n\tvolatile database directory = {db}/volatile\n\
                 \tpersistent database directory = {db}/persistent\n\tstate database directory = {db}/state\n",
                base.join("log.ctdb").display(),
                node + 1
            ),
        );
        write("log.ctdb", "");
        self.folder.script(&format!("node.{node}/events/legacy/00.test.script"), "echo event $1\nexit 0");
        self.folder.script(&format!("node.{node}/notify.sh"), "");
    }

    /// Our daemons are started with these arguments.
    pub(crate) fn ours_with(mut self, arguments: &'static [&'static str]) -> Self {
        self.arguments = arguments;
        self
    }

    /// Lets every node use one cluster lock: a file, or `!command`.
    pub(crate) fn lock(&self, lock: &str) {
        for node in 0..self.programs.len() {
            let file = self.base(node).join("ctdb.conf");
            let conf = fs::read_to_string(&file).expect("it was written");
            let conf = conf.replace("[cluster]\n", &format!("[cluster]\n\tcluster lock = {lock}\n"));
            fs::write(&file, conf).expect("it is ours");
        }
    }

    /// A file beside the nodes' folders.
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.folder.file(name)
    }

    /// A node's base folder.
    pub(crate) fn base(&self, node: usize) -> PathBuf {
        self.folder.file(&format!("node.{node}"))
    }

    fn command(&self, node: usize, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.env("CTDB_TEST_MODE", "yes").env("CTDB_BASE", self.base(node)).stdin(Stdio::null());
        for (variable, helper) in [
            ("CTDB_EVENTD", "ctdb-eventd"),
            ("CTDB_EVENT_HELPER", "ctdb-event"),
            ("CTDB_LOCK_HELPER", "ctdb_lock_helper"),
            ("CTDB_RECOVERY_HELPER", "ctdb_recovery_helper"),
            ("CTDB_TAKEOVER_HELPER", "ctdb_takeover_helper"),
            ("CTDB_CLUSTER_MUTEX_HELPER", "ctdb_mutex_fcntl_helper"),
        ] {
            command.env(variable, Path::new(HELPERS).join(helper));
        }
        command
    }

    /// Starts a node; its daemon goes to the background.
    ///
    /// # Panics
    /// If it does not.
    pub(crate) fn start(&self, node: usize) {
        let (program, arguments) = match self.programs[node] {
            Program::Ours => (self.folder.daemon_named("ctdbd"), self.arguments),
            Program::Stock => (PathBuf::from(STOCK), &[][..]),
        };
        let said =
            CommandOutput::from(self.command(node, &program).args(arguments).output().expect("it starts"));
        assert_eq!(said.status, 0, "node {node} starts: {}", said.err);
    }

    /// Starts all nodes and waits until all are well.
    ///
    /// # Panics
    /// If they are not within a minute.
    pub(crate) fn start_all(&self) {
        self.start(0);
        self.start_others();
    }

    /// Starts all nodes but the first and waits until all are well.
    ///
    /// # Panics
    /// If they are not within a minute.
    pub(crate) fn start_others(&self) {
        (1..self.programs.len()).for_each(|node| self.start(node));
        self.wait("all are well", |cluster| cluster.tool(0, "nodestatus all").status == 0);
        let fine = |cluster: &Self| !cluster.tool(0, "status").out.contains("RECOVERY");
        self.wait("no recovery", fine);
    }

    /// Kills a daemon and waits until whatever belonged to it has noticed.
    pub(crate) fn kill(&self, node: usize) {
        let pid = self.pid(node);
        self.signal(node, Signal::SIGKILL);
        // The stock event daemon looks every five seconds; another cannot begin before.
        let Some(pid) = pid else { return };
        let mark = format!("-P\0{pid}\0");
        let lives = |entry: std::io::Result<fs::DirEntry>| {
            let line = entry.and_then(|entry| fs::read(entry.path().join("cmdline"))).unwrap_or_default();
            String::from_utf8_lossy(&line).contains(&mark)
        };
        self.wait("its event daemon ends", |_| !fs::read_dir("/proc").into_iter().flatten().any(lives));
        let _ = fs::remove_file(self.base(node).join("run/ctdbd.pid"));
    }

    /// A daemon's process id.
    pub(crate) fn pid(&self, node: usize) -> Option<i32> {
        fs::read_to_string(self.base(node).join("run/ctdbd.pid")).ok()?.trim().parse().ok()
    }

    /// Sends a signal to a daemon.
    pub(crate) fn signal(&self, node: usize, signal: Signal) {
        if let Some(pid) = self.pid(node) {
            let _ = nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid), signal);
        }
    }

    /// Asks with the stock tool; words are parted by blanks.
    ///
    /// # Panics
    /// If it does not run.
    pub(crate) fn tool(&self, node: usize, line: &str) -> CommandOutput {
        let mut command = self.command(node, Path::new("/usr/bin/timeout"));
        command.arg(PATIENCE.as_secs().to_string()).arg("ctdb").args(line.split_whitespace());
        command.env("CTDB_TIMEOUT", "50").output().expect("the tool runs").into()
    }

    /// The same for a command that has to succeed.
    #[track_caller]
    pub(crate) fn tell(&self, node: usize, line: &str) {
        let said = self.tool(node, line);
        assert_in_time!(said.status != 124, "ctdb {line} on node {node} timed out");
        assert_eq!(said.status, 0, "ctdb {line} on node {node}: {}{}", said.out, said.err);
    }

    /// The leader, as a node tells it.
    pub(crate) fn leader(&self, asked: usize) -> Option<usize> {
        self.tool(asked, "leader").out.trim().parse().ok()
    }

    /// Whether all of `asked` tell the same of six addresses: these nodes serve them, and each of these some.
    pub(crate) fn is_served_by(&self, asked: &[usize], by: &[usize]) -> bool {
        let tells =
            |node| self.tool(node, "ip all").out.lines().skip(1).map(str::to_owned).collect::<Vec<_>>();
        let told = tells(asked[0]);
        let holders: BTreeSet<Option<usize>> =
            told.iter().map(|line| line.rsplit(' ').next()?.parse().ok()).collect();
        told.len() == 6
            && holders == by.iter().copied().map(Some).collect()
            && asked[1..].iter().all(|&node| tells(node) == told)
    }

    /// The generation, as a node tells it.
    pub(crate) fn generation(&self, asked: usize) -> String {
        let status = self.tool(asked, "status").out;
        status.lines().find(|line| line.starts_with("Generation:")).unwrap_or_default().to_owned()
    }

    /// Whether a node says that all are healthy and no recovery runs.
    pub(crate) fn is_well(&self, asked: usize) -> bool {
        self.tool(asked, "nodestatus all").status == 0 && !self.tool(asked, "status").out.contains("RECOVERY")
    }

    /// Waits for something.
    ///
    /// # Panics
    /// If it does not come within a minute.
    pub(crate) fn wait(&self, what: &str, is: impl Fn(&Self) -> bool) {
        if !comes_true(PATIENCE, || is(self)) {
            let logs: String = (0..self.programs.len()).map(|node| self.log_tail(node)).collect();
            let status = self.tool(0, "status");
            panic!("{LATE}not within a minute: {what}\n{}{}\n{logs}", status.out, status.err);
        }
    }

    fn log_tail(&self, node: usize) -> String {
        let log = fs::read_to_string(self.base(node).join("log.ctdb")).unwrap_or_default();
        let lines: Vec<_> = log.lines().collect();
        let from = lines.len().saturating_sub(25);
        format!("--- node {node}\n{}\n", lines[from..].join("\n"))
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for node in 0..self.programs.len() {
            self.signal(node, Signal::SIGCONT);
            self.signal(node, Signal::SIGTERM);
        }
        let have_ended = || (0..self.programs.len()).all(|node| self.pid(node).is_none());
        if !comes_true(Duration::from_secs(10), have_ended) {
            (0..self.programs.len()).for_each(|node| self.signal(node, Signal::SIGKILL));
        }
    }
}
