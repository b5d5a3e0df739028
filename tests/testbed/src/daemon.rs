//! The daemon of a node: starting, stopping and killing it, whichever it is.

use std::fs;
use std::time::Duration;

use crate::node::Node;
use crate::program::Program;
use crate::recordings::Ring;
use crate::shell::{hear, run};
use crate::{Error, Result, Testbed, comes_true, files, keepalived};

/// Where a daemon that stays in the foreground is noted; one that goes to the background notes
/// itself.
const OUR_PID: &str = "/run/standind.pid";
const OUR_LOG: &str = "/var/log/ctdb/standind.log";
const KEEPALIVED_LOG: &str = "/var/log/ctdb/keepalived.log";
const STOCK_PID: &str = "/run/ctdb/ctdbd.pid";

/// How long a daemon has to stop; ctdbd's own scripts have 60 s.
const STOP_MAX: &str = "30";

/// How long a start waits for the previous daemon: a killed process exists until it has exited and been reaped.
const EXIT_MAX: Duration = Duration::from_secs(5);

impl Testbed {
    /// Starts a node's daemon; returns when it is in the background, not when it is healthy.
    ///
    /// # Errors
    ///
    /// No such node, no power, a daemon runs there already, or it did not start.
    pub fn start(&self, node: usize) -> Result<()> {
        self.node(node)?.start()
    }

    /// Starts every daemon in turn.
    ///
    /// # Errors
    ///
    /// A daemon did not start.
    pub fn start_all(&self) -> Result<()> {
        self.nodes.iter().try_for_each(Node::start)
    }

    /// Stops a node's daemon as its service would, ctdbd by `ctdb shutdown` and the others by
    /// SIGTERM; returns when its process is gone.
    ///
    /// # Errors
    ///
    /// No such node, no daemon runs there, or it is still there after 30 s.
    pub fn stop(&self, node: usize) -> Result<()> {
        let node = self.node(node)?;
        let ask = match node.program {
            // To ctdbd SIGTERM is as good as SIGKILL (4.17.12: addresses stay where they are).
            Program::Ctdbd => "ctdb shutdown >/dev/null || exit 1",
            Program::Standind { .. } | Program::Keepalived { .. } => "kill -s TERM -- \"$1\" || exit 1",
        };
        let script = format!("{ask}; while kill -s 0 -- \"$1\" 2>/dev/null; do sleep 0.02; done");
        node.signal("timeout", &[STOP_MAX, "sh", "-c", &script, "standin-stop"])
    }

    /// SIGKILL to a node's daemon and to nothing else of the node.
    ///
    /// # Errors
    ///
    /// No such node, or no daemon runs there.
    pub fn kill(&self, node: usize) -> Result<()> {
        self.node(node)?.signal("kill", &["-9", "--"])
    }

    /// SIGSTOP to a node's daemon, and to nothing else of the node, or SIGCONT. Its clock runs on, its kernel answers.
    ///
    /// # Errors
    ///
    /// No such node, or no daemon runs there.
    pub fn pause(&self, node: usize, paused: bool) -> Result<()> {
        self.node(node)?.signal("kill", &[if paused { "-STOP" } else { "-CONT" }, "--"])
    }

    /// The same to the daemon and to all that it has started: standind's guard hangs too.
    ///
    /// # Errors
    ///
    /// No such node, or no daemon runs there.
    pub fn pause_all(&self, node: usize, paused: bool) -> Result<()> {
        let signal = if paused { "STOP" } else { "CONT" };
        // Scripts that it runs may have ended by now.
        let each =
            format!("for child in $(pgrep -P \"$1\"); do kill -s {signal} $child 2>/dev/null || :; done");
        let script = format!("kill -s {signal} \"$1\" && {each}");
        self.node(node)?.signal("sh", &["-c", &script, "standin-pause"])
    }

    /// SIGKILL to the daemon and to all that it has started: standind's guard takes nothing off.
    ///
    /// # Errors
    ///
    /// No such node, or no daemon runs there.
    pub fn kill_all(&self, node: usize) -> Result<()> {
        // The daemon goes last: it must not replace its guard, nor the guard act for it.
        self.pause_all(node, true)?;
        let script = "kill -s KILL $(pgrep -P \"$1\") \"$1\"";
        self.node(node)?.signal("sh", &["-c", script, "standin-kill"])
    }

    /// Whether a node's daemon has a living process.
    ///
    /// # Errors
    ///
    /// No such node, or it has no power.
    pub fn runs(&self, node: usize) -> Result<bool> {
        self.node(node)?.runs()
    }
}

impl Node {
    fn start(&self) -> Result<()> {
        if self.runs()? && !comes_true(EXIT_MAX, || matches!(self.runs(), Ok(false))) {
            return Err(Error::new(format!("node {} runs {} already", self.number, self.program.name())));
        }
        self.ring().into_iter().for_each(Ring::keep);
        if self.folder().join("etc/events").exists() {
            files::scripts(&self.folder().join("etc"), &self.program, &self.arguments, &self.scripts)?;
        }
        match &self.program {
            Program::Ctdbd => {
                crate::has_ctdb()?;
                run(&mut self.command("ctdbd")?).map(drop)
            }
            Program::Standind { path, strict } => {
                if !path.is_file() {
                    return Err(Error::new(format!("{} is not there", path.display())));
                }
                let strict = if *strict { "--strict" } else { "" };
                let arguments = &self.arguments;
                // By a file of its own it needs none of ctdbd's, and stays in the foreground.
                let files = if self.goes_by_own_file() { "" } else { "--base /etc/ctdb --foreground" };
                // A daemon that refuses its files does so at once, and says why.
                let script = format!(
                    "\"$0\" {files} {strict} \"$@\" </dev/null >>{OUR_LOG} 2>&1 & \
                     echo $! >{OUR_PID}; sleep 0.1; kill -0 $! || {{ tail -n 3 {OUR_LOG} >&2; exit 1; }}"
                );
                run(self.command("setsid")?.args(["sh", "-c", &script]).arg(path).args(arguments)).map(drop)
            }
            Program::Keepalived { advert_ms } => {
                crate::has_keepalived()?;
                keepalived::configure(&self.folder().join("etc"), self.number, *advert_ms)?;
                // Two processes: what is noted is their group.
                let script = format!(
                    "keepalived --dont-fork --log-console --vrrp --use-file={} --pid=/run/keepalived.pid \
                     --vrrp_pid=/run/vrrp.pid </dev/null >>{KEEPALIVED_LOG} 2>&1 & echo -$$ >{OUR_PID}",
                    keepalived::CONFIGURATION
                );
                run(self.command("setsid")?.args(["sh", "-c", &script])).map(drop)
            }
        }
    }

    /// Whether it has a `standin.toml`, and a socket elsewhere than ctdbd.
    pub(crate) fn goes_by_own_file(&self) -> bool {
        self.arguments.iter().any(|argument| argument.starts_with("--config"))
    }

    /// The end of what the daemon logged, whichever it is.
    pub(crate) fn last_log_lines(&self, count: usize) -> String {
        let name = match self.program {
            Program::Ctdbd => "log/log.ctdb",
            Program::Standind { .. } => "log/standind.log",
            Program::Keepalived { .. } => "log/keepalived.log",
        };
        let text = fs::read(self.folder().join(name)).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(count)..].join("\n")
    }

    /// Whether the daemon's process lives.
    pub(crate) fn runs(&self) -> Result<bool> {
        match self.pid()? {
            Some(pid) => Ok(hear(self.command("kill")?.args(["-0", "--", &pid]))?.ok()),
            None => Ok(false),
        }
    }

    /// Runs a program on the node, with the daemon's process id as its last argument.
    fn signal(&self, program: &str, arguments: &[&str]) -> Result<()> {
        let Some(pid) = self.pid()? else {
            return Err(Error::new(format!("node {} runs no daemon", self.number)));
        };
        run(self.command(program)?.args(arguments).arg(pid)).map(drop)
    }

    /// The daemon as its own pid namespace counts; below zero a group of processes, as `kill` wants it.
    fn pid(&self) -> Result<Option<String>> {
        let file = match self.program {
            Program::Ctdbd => STOCK_PID,
            Program::Standind { .. } | Program::Keepalived { .. } => OUR_PID,
        };
        let text =
            fs::read_to_string(format!("/proc/{}/root{file}", self.running_pid1()?)).unwrap_or_default();
        Ok(text.split_whitespace().next().map(str::to_owned))
    }
}
