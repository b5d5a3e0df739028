//! Three daemons in test mode, on 127.0.0.1 to 127.0.0.3 of the test's own network.

use std::fs;
use std::io::{BufRead as _, BufReader, Lines};
use std::path::PathBuf;
use std::process::{ChildStdout, Command, Stdio};

use serde_json::Value;
use standin_testbed::CommandOutput;
use standin_testbed::test_network::{ip, wait_until};

use crate::common::folder::Folder;
use crate::common::process::Process;

/// The daemons and their folder, gone with their test.
#[derive(Debug)]
pub(crate) struct Cluster {
    // Ended before their folder goes.
    daemons: Vec<Process>,
    folder: Folder,
}

impl Cluster {
    /// Starts all and waits until all is well.
    pub(crate) fn start(name: &str, arguments: &[&str]) -> Self {
        Self::start_with(name, arguments, &[])
    }

    /// The same with these environment variables.
    pub(crate) fn start_with(name: &str, arguments: &[&str], variables: &[(&str, &str)]) -> Self {
        ip("link set lo up");
        let mut cluster = Self { folder: Folder::new(&format!("command-{name}")), daemons: Vec::new() };
        for node in 0..3 {
            let base = cluster.base(node);
            let write = |name: &str, text: &str| cluster.folder.write(&format!("{node}/{name}"), text);
            write("nodes", "127.0.0.1\n127.0.0.2\n127.0.0.3\n");
            write("public_addresses", "192.168.100.1/24 lo\n192.168.100.2/24 lo\n192.168.100.3/24 lo\n");
            let address = format!("node address = 127.0.0.{}", node + 1);
            write("ctdb.conf", &format!("[cluster]\n{address}\nleader timeout = 2\n"));
            write("ctdb.tunables", "MonitorInterval=1\n");
            cluster.folder.script(&format!("{node}/events/legacy/50.disk.script"), "exit 0");
            let mut command = Command::new(env!("CARGO_BIN_EXE_standind"));
            command.env("CTDB_TEST_MODE", "yes").env("CTDB_BASE", &base).env_remove("CTDB_SOCKET");
            command.arg("--foreground").args(arguments).envs(variables.iter().copied()).stdin(Stdio::null());
            command.arg("--metrics").arg(format!("127.0.0.{}:4380", node + 1));
            command.stderr(fs::File::create(base.join("log")).unwrap());
            let daemon = Process::start(&mut command);
            // Test mode has no real-time scheduling. A daemon that waits 260 ms for a processor can lose its lease,
            // and with it its addresses and the manual moves to it.
            daemon.prefer_to_other_programs();
            cluster.daemons.push(daemon);
        }
        wait_until("all is well", || cluster.standin(0, "status").status == 0);
        let log = |node| fs::read_to_string(cluster.base(node).join("log")).unwrap();
        let knows_all = |node| log(node).matches("UNHEALTHY to OK").count() >= 3;
        wait_until("each node knows it of the others", || (0..3).all(knows_all));
        // Until each node has an address, one may move between two commands.
        wait_until("the addresses are spread", || {
            let held = cluster.json(1, "addresses")["addresses"].take();
            (0..3).all(|node| (0..3).any(|at| held[at]["node"] == node))
        });
        cluster
    }

    pub(crate) fn base(&self, node: usize) -> PathBuf {
        self.folder.file(&node.to_string())
    }

    fn command(&self, node: usize, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_standin"));
        command.args(line.split_whitespace()).env("CTDB_SOCKET", self.base(node).join("run/ctdbd.socket"));
        command
    }

    /// What the command prints on a node's host.
    pub(crate) fn standin(&self, node: usize, line: &str) -> CommandOutput {
        self.command(node, line).output().unwrap().into()
    }

    /// The same with `--json`.
    pub(crate) fn json(&self, node: usize, line: &str) -> Value {
        let said = self.standin(node, &format!("{line} --json"));
        serde_json::from_str(&said.out).unwrap_or_else(|error| panic!("{error}: {}{}", said.out, said.err))
    }

    /// `watch --json`, once it watches.
    pub(crate) fn watch(&self, node: usize) -> Watch {
        let mut child = Process::start(self.command(node, "watch --json").stdout(Stdio::piped()));
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let first = lines.next().unwrap().unwrap();
        assert!(first.contains("\"kind\":\"begin\""), "{first}");
        Watch { _command: child, lines }
    }

    /// Ends a daemon without a word.
    pub(crate) fn kill(&mut self, node: usize) {
        self.daemons[node].end();
    }
}

/// A command that goes on printing; dropped, it is ended.
#[derive(Debug)]
pub(crate) struct Watch {
    _command: Process,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Watch {
    /// The next line with this in it.
    pub(crate) fn wait_for(&mut self, part: &str) -> String {
        self.lines.by_ref().map(Result::unwrap).find(|line| line.contains(part)).expect("it goes on")
    }
}
