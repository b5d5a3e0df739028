//! A daemon's folder and the daemon itself, in test mode on 127.0.0.1 unless told otherwise.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use nix::sys::signal::Signal;
use nix::unistd::Pid;
use standin_testbed::test_network::{cable, in_namespace, ip, wait_until};
use standin_testbed::{CommandOutput, comes_true};

use crate::common::folder::Folder;
use crate::common::process::{Process, kilobytes};

/// Resident memory of a daemon that was attacked, in kB; idle it holds about 8 MB.
const MEMORY_MAX_KB: u64 = 64 * 1024;

/// Runs a test with such a folder, in a network namespace that has the loopback interface.
pub(crate) fn on_loopback(dir: fn() -> TestDir, test: impl FnOnce(TestDir) + Send + 'static) {
    in_namespace(move || {
        ip("link set lo up");
        test(dir());
    });
}

/// A base folder, gone with its test.
#[derive(Debug)]
pub(crate) struct TestDir {
    folder: Folder,
    pub(crate) test_mode: bool,
}

impl TestDir {
    /// Files that are right: three nodes, of which this is the first, and one script.
    pub(crate) fn new() -> Self {
        let dir = Self { folder: Folder::new("attack"), test_mode: true };
        dir.write("nodes", "127.0.0.1\n127.0.0.2\n127.0.0.3\n");
        dir.write("public_addresses", "192.168.100.1/24 lo\n");
        dir.configure("");
        dir.script("events/legacy/00.test.script", "exit 0");
        dir.script("notify.sh", "exit 0");
        dir
    }

    /// The files of a node that is alone in its cluster.
    pub(crate) fn alone() -> Self {
        let dir = Self::new();
        dir.write("nodes", "127.0.0.1\n");
        dir
    }

    /// The same outside of test mode, with this public address on the interfaces of a [`cable`].
    pub(crate) fn for_real(public_addresses: &str) -> Self {
        ip("link set lo up");
        cable();
        let dir = Self { test_mode: false, ..Self::alone() };
        dir.write("public_addresses", public_addresses);
        dir.write("ctdb.tunables", "MonitorInterval=1\nRerecoveryTimeout=1\nElectionTimeout=1\n");
        dir
    }

    pub(crate) fn base(&self) -> PathBuf {
        self.folder.file("base")
    }

    pub(crate) fn write(&self, name: &str, text: &str) -> PathBuf {
        self.folder.write(&format!("base/{name}"), text)
    }

    /// Writes a `ctdb.conf` that is right, with these further lines.
    pub(crate) fn configure(&self, lines: &str) {
        // The tool waits for a leader before it tells the status.
        self.write("ctdb.conf", &format!("[cluster]\nnode address = 127.0.0.1\nleader timeout = 2\n{lines}"));
    }

    pub(crate) fn script(&self, name: &str, body: &str) {
        self.folder.script(&format!("base/{name}"), body);
    }

    /// Everything logged so far, by all daemons of this site.
    pub(crate) fn log(&self) -> String {
        let read = |name: &str| fs::read(self.folder.file(name)).unwrap_or_default();
        let both = [read("stderr"), read("base/log.ctdb")].concat();
        String::from_utf8_lossy(&both).into_owned()
    }

    /// The daemon's program under another name, or its own.
    pub(crate) fn program(&self, name: &str) -> PathBuf {
        self.folder.daemon_named(name)
    }

    /// A program with this site's environment.
    pub(crate) fn command(&self, program: impl AsRef<Path>) -> Command {
        let mut command = Command::new(program.as_ref());
        command.env("CTDB_BASE", self.base()).stdin(Stdio::null());
        command.env("CTDB_SOCKET", self.base().join("run/ctdbd.socket"));
        match self.test_mode {
            true => command.env("CTDB_TEST_MODE", "yes"),
            false => command.env_remove("CTDB_TEST_MODE"),
        };
        command
    }

    /// The daemon's command for the foreground.
    pub(crate) fn foreground(&self) -> Command {
        let mut command = self.command(env!("CARGO_BIN_EXE_standind"));
        command.arg("--foreground");
        command
    }

    /// The daemon in the foreground, to its end.
    pub(crate) fn refusal(&self) -> CommandOutput {
        self.foreground().output().unwrap().into()
    }

    /// A daemon in the foreground that is left to itself.
    pub(crate) fn spawn(&self) -> Daemon<'_> {
        self.spawn_as(&mut self.foreground())
    }

    pub(crate) fn spawn_as(&self, command: &mut Command) -> Daemon<'_> {
        let log = fs::OpenOptions::new().create(true).append(true).open(self.folder.file("stderr")).unwrap();
        Daemon { child: Process::start(command.stderr(log)), dir: self }
    }

    /// A daemon that answers.
    pub(crate) fn start(&self) -> Daemon<'_> {
        let daemon = self.spawn();
        daemon.wait_up();
        daemon
    }

    /// The same, started by another program: `prlimit --nofile=64`.
    pub(crate) fn start_by(&self, line: &str) -> Daemon<'_> {
        let mut words = line.split_whitespace();
        let mut command = self.command(words.next().expect("a program"));
        let daemon =
            self.spawn_as(command.args(words).args([env!("CARGO_BIN_EXE_standind"), "--foreground"]));
        daemon.wait_up();
        daemon
    }

    /// The program under ctdbd's name, until it has gone to the background or has refused to start.
    pub(crate) fn as_ctdbd(&self) -> CommandOutput {
        self.command(self.program("ctdbd")).output().unwrap().into()
    }

    /// Starts a daemon in the background, and waits until it answers.
    pub(crate) fn start_in_background(&self) {
        let said = self.as_ctdbd();
        assert_eq!((said.status, said.err.as_str()), (0, ""));
        wait_until("it answers", || self.tool("pnn").status == 0);
    }

    /// Has the stock tool end a daemon, and waits for that.
    pub(crate) fn shut_down(&self) {
        let _ = self.tool("shutdown");
        wait_until("it ends", || !self.base().join("run/ctdbd.pid").exists());
    }

    /// Asks with the stock tool.
    pub(crate) fn tool(&self, line: &str) -> CommandOutput {
        let mut command = self.command("timeout");
        command.args(["20", "ctdb"]).args(line.split_whitespace());
        command.output().expect("the tool runs").into()
    }
}

/// A running daemon; dropped, it is ended.
#[derive(Debug)]
pub(crate) struct Daemon<'s> {
    pub(crate) child: Process,
    pub(crate) dir: &'s TestDir,
}

impl Daemon<'_> {
    pub(crate) fn pid(&self) -> Pid {
        self.child.pid()
    }

    pub(crate) fn wait_up(&self) {
        let dir = self.dir;
        wait_until("the daemon answers", || {
            let answers = dir.base().join("run/ctdbd.socket").exists() && dir.tool("pnn").status == 0;
            answers || !Path::new(&format!("/proc/{}/fd", self.pid())).exists()
        });
        assert_eq!(dir.tool("pnn").status, 0, "{}", dir.log());
    }

    /// Whatever happened, it answers the stock tool, and its memory is bounded.
    pub(crate) fn still_serves(&self) {
        let pnn = self.dir.tool("pnn");
        assert_eq!((pnn.status, pnn.out.trim()), (0, "0"), "{}\n{}", pnn.err, self.dir.log());
        wait_until("its status", || self.dir.tool("status").out.contains("pnn:0 127.0.0.1"));
        // Memory that is given back to the system goes a moment later.
        wait_until(&format!("less than {MEMORY_MAX_KB} kB"), || self.memory() < MEMORY_MAX_KB);
        assert!(!self.dir.log().contains("panicked"), "{}", self.dir.log());
    }

    pub(crate) fn signal(&self, signal: Signal) {
        self.child.signal(signal);
    }

    /// SIGTERM, upon which it ends in order.
    #[track_caller]
    pub(crate) fn stop(&mut self) {
        self.signal(Signal::SIGTERM);
        assert_eq!(self.ended().code(), Some(0), "{}", self.dir.log());
    }

    /// Waits until the daemon ends by itself.
    pub(crate) fn ended(&mut self) -> ExitStatus {
        wait_until("the daemon ends", || self.child.try_wait().unwrap().is_some());
        self.child.wait().unwrap()
    }

    /// Resident memory in kB.
    pub(crate) fn memory(&self) -> u64 {
        kilobytes(self.pid(), "VmRSS")
    }

    /// The most it ever was, in kB.
    pub(crate) fn memory_peak(&self) -> u64 {
        kilobytes(self.pid(), "VmHWM")
    }
}

impl Drop for Daemon<'_> {
    fn drop(&mut self) {
        if !matches!(self.child.try_wait(), Ok(None)) {
            return;
        }
        // Outside of test mode a guard would outlive a daemon that is killed.
        self.signal(Signal::SIGTERM);
        let _ = comes_true(Duration::from_secs(3), || !matches!(self.child.try_wait(), Ok(None)));
    }
}
