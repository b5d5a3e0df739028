//! A testbed that several faults use at once: its configuration, and a service manager for its daemons.

use std::fs;
use std::io::{self, Write as _};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{self, Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, RwLock, RwLockReadGuard};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use standin_testbed::{CommandOutput, Network, Options, Program, Result, Testbed, comes_true};
use tempfile::NamedTempFile;

use super::journal::Journal;
use super::{Args, audit, ensure, error};
use crate::failure::at;
use crate::shell_status;

/// Each address, with the table of its route and rule. Reloads add and remove the last three.
pub(super) const ADDRESSES: [(&str, Option<u32>); 7] = [
    ("10.78.1.10", Some(110)),
    ("10.78.1.11", None),
    ("fd78::10", Some(112)),
    ("fe80::78", None),
    ("10.78.1.12", Some(114)),
    ("10.78.1.13", None),
    ("fd78::11", Some(116)),
];

/// The longest wait for anything. A busy machine is no failure.
pub(super) const LIMIT: Duration = Duration::from_secs(90);

pub(super) const GUARD: &str = "standind-guard";
pub(super) const LAUNCHER: &str = "standind-launch";

/// The exit status of a daemon that cannot start yet, and which systemd starts again.
const TRY_AGAIN: i32 = 71;

/// Small file systems, which a fault can fill.
const MOUNT: &str =
    "mount -o remount,size=24m /run; mount -t tmpfs -o size=48m,mode=755 none /var/lib/standin
    mkdir -p /var/log/ctdb/disk; cp -a /var/log/ctdb/disk/. /var/lib/standin";
const SAVE_DISK: &str = "rm -r /var/log/ctdb/disk; cp -a /var/lib/standin /var/log/ctdb/disk";

/// Like a router, the client trusts its neighbour cache until an announcement corrects it.
const CLIENT: &str = "ip address add fd78::ff/64 dev eth1 nodad
    for cache in arp_cache ndisc_cache; do
        ip ntable change name $cache dev eth1 base_reachable 3600000 delay_probe 3600000
    done";

pub(super) struct Cluster<'a> {
    pub(super) args: &'a Args,
    pub(super) journal: Journal,
    pub(super) config: Mutex<Config>,
    pub(super) hosts: Vec<Host>,
    standind: PathBuf,
    /// Written only to switch a host's power.
    bed: RwLock<Testbed>,
}

pub(super) struct Config {
    pub(super) wanted: [bool; ADDRESSES.len()],
    pub(super) timing: String,
    pub(super) keys: Vec<u128>,
}

#[derive(Default)]
pub(super) struct Host {
    /// One for each `faults::Part`.
    pub(super) parts: [Mutex<()>; 4],
    pub(super) service: Mutex<Service>,
}

#[derive(Default)]
pub(super) struct Service {
    /// `nsenter`, whose child is a shell, whose child is the daemon. `nsenter` would stop along with its own child.
    child: Option<Child>,
    pub(super) runs: u32,
    pub(super) missed_reload: bool,
    /// The runs whose launcher a fault has killed.
    pub(super) killed_launchers: Vec<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Target {
    Daemon,
    Guard,
    Both,
    Launcher,
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no fault panics")
}

pub(super) fn node_address(node: usize) -> String {
    format!("10.77.0.{}", node + 1)
}

/// The script that gives an interface its own addresses, and sets it up.
pub(super) fn bring_up(node: usize, network: Network) -> String {
    let (name, own) = (network.interface(), network.address(node));
    let ipv4 = format!("ip link set {name} up; ip address replace {own} dev {name}");
    match network {
        Network::Private => ipv4,
        Network::Public => format!("{ipv4}; ip address replace fd78::a:{node}/64 dev {name} nodad"),
    }
}

/// The first word of a field in a process's status, unless the process has ended.
pub(super) fn status_field(pid: u32, name: &str) -> Option<String> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    Some(status.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.into())
}

fn checked(command: &mut Command) -> Result<String> {
    let output = CommandOutput::from(command.output().map_err(error)?);
    ensure(output.ok(), format!("the test's own command failed: {command:?}: {}", output.err))?;
    Ok(output.out)
}

impl<'a> Cluster<'a> {
    pub(super) fn new(args: &'a Args, standind: PathBuf) -> Result<Self> {
        let options =
            Options::new(args.nodes.into(), &Program::Standind { path: standind.clone(), strict: false });
        let keys = vec![fastrand::Rng::with_seed(args.seed).u128(..)];
        let cluster = Self {
            args,
            journal: Journal::default(),
            config: Config { wanted: [true; ADDRESSES.len()], timing: args.timing.clone(), keys }.into(),
            hosts: (0..args.nodes).map(|_| Host::default()).collect(),
            standind,
            bed: Testbed::without_ctdb(&format!("chaos-{}", process::id()), &options)?.into(),
        };
        cluster.outside("client", CLIENT)?;
        for node in cluster.nodes() {
            cluster.power_on(node)?;
            cluster.configure(node, &lock(&cluster.config))?;
        }
        Ok(cluster)
    }

    pub(super) fn nodes(&self) -> Range<usize> {
        0..self.hosts.len()
    }

    pub(super) fn bed(&self) -> RwLockReadGuard<'_, Testbed> {
        self.bed.read().expect("no fault panics")
    }

    /// The output of a script that must succeed. A host without power runs nothing.
    pub(super) fn shell(&self, node: usize, script: &str) -> Result<String> {
        let bed = self.bed();
        bed.command(node, "sh").map_or(Ok(String::new()), |mut shell| checked(shell.args(["-ec", script])))
    }

    pub(super) fn change(&self, node: usize, script: &str) -> Result<()> {
        self.shell(node, script).map(drop)
    }

    /// Runs a script in the network of the `switch` or the `client`.
    pub(super) fn outside(&self, place: &str, script: &str) -> Result<()> {
        let network = format!("--net=/run/netns/{}", self.bed().space(place));
        checked(Command::new("nsenter").args([&network, "sh", "-ec", script])).map(drop)
    }

    /// Runs `standin`, which may fail during a fault, but must neither panic nor hang.
    pub(super) fn standin(&self, node: usize, line: &str) -> Option<CommandOutput> {
        let mut command = self.bed().command(node, "timeout").ok()?;
        command.arg(LIMIT.as_secs().to_string()).arg(self.standind.with_file_name("standin"));
        let output = CommandOutput::from(command.args(line.split_whitespace()).output().ok()?);
        let is_broken = matches!(output.status, 101 | 124 | 134 | 135 | 139);
        self.journal.fail_on(ensure(!is_broken, format!("node {node}: standin {line}: {output:?}")));
        Some(output)
    }

    pub(super) fn reload(&self, node: usize) {
        let reloaded = self.standin(node, "reload").is_some_and(|output| output.ok());
        lock(&self.hosts[node].service).missed_reload = !reloaded;
    }

    pub(super) fn configure(&self, node: usize, config: &Config) -> Result<()> {
        let mut text = format!(
            "nodes = {:?}\nkey-file = '/etc/ctdb/key'\ntiming = '{}'\nfence = '{}'\n\
             [placement]\nreturn-home = {}\nreturn-home-after = '1s'\n\
             [[check]]\nname = 'app'\nevery = '500ms'\ncommand = 'test ! -e /run/sick'\n[commands]\n",
            self.nodes().map(node_address).collect::<Vec<_>>(),
            config.timing,
            self.args.fence,
            self.args.seed % 4 < 2
        );
        for hook in ["address-up", "address-down", "fit", "unfit"] {
            text += &format!(
                "{hook} = 'echo {hook} $STANDIN_ADDRESS $STANDIN_SERIAL $STANDIN_REASON >>$RUN.hooks'\n"
            );
        }
        for ((address, table), _) in ADDRESSES.iter().zip(config.wanted).filter(|(_, wanted)| *wanted) {
            let (bits, gateway) = if address.contains(':') { (64, "fd78::ff") } else { (16, "10.78.255.1") };
            text += &format!("[[address]]\naddress = '{address}/{bits}'\ninterface = 'eth1'\n");
            if let Some(table) = table {
                text += &format!("routes = ['default via {gateway} table {table}']\n");
                text += &format!("rules = ['from {address} table {table}']\n");
            }
            if address.ends_with("10") {
                text += "group = 'both'\n";
            }
        }
        let keys = config.keys.iter().map(|key| format!("{key:032x}{:032x}\n", !key)).collect();
        let directory = self.bed().folder(node).join("etc");
        let write = |(name, text): (&str, String)| -> io::Result<()> {
            // It has the mode 0600, which a key file needs.
            let mut new = NamedTempFile::new_in(&directory)?;
            new.write_all(text.as_bytes())?;
            new.persist(directory.join(name))?;
            Ok(())
        };
        [("key", keys), ("standin.toml", text)]
            .into_iter()
            .try_for_each(write)
            .map_err(at(&directory))
            .map_err(error)
    }

    pub(super) fn power_on(&self, node: usize) -> Result<()> {
        let mut bed = self.bed.write().expect("no fault panics");
        bed.power_on(node)?;
        let script = format!("{MOUNT}; {}", bring_up(node, Network::Public));
        checked(bed.command(node, "sh")?.args(["-ec", &script])).map(drop)
    }

    pub(super) fn power_off(&self, node: usize) -> Result<()> {
        self.outside(
            "switch",
            &format!("ip link set n{node}-eth1 nomaster; ip link set n{node}-eth0 nomaster"),
        )?;
        self.end(node, Target::Both, Signal::SIGKILL)?;
        self.change(node, SAVE_DISK)?;
        self.bed.write().expect("no fault panics").power_off(node)
    }

    /// Starts the daemon as a service, unless it runs.
    pub(super) fn start(&self, node: usize) -> Result<()> {
        if self.runs(node)? {
            return Ok(());
        }
        let mut shell = self.bed().command(node, "sh")?;
        shell
            .args(["-c", "\"$0\" --config /etc/ctdb/standin.toml --log json >$RUN.log 2>&1; exit $?"])
            .arg(&self.standind);
        let mut service = lock(&self.hosts[node].service);
        service.runs += 1;
        self.journal.note(&format!("node {node} starts run {}", service.runs));
        shell.env("RUN", format!("/var/log/ctdb/{}", service.runs)).env("NOTIFY_SOCKET", "/run/notify");
        shell.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        service.child = Some(shell.spawn().map_err(error)?);
        drop(service);
        let started = comes_true(LIMIT, || self.daemon(node).is_some() || self.exit_status(node).is_some());
        ensure(started, format!("node {node}: the daemon's process does not appear"))
    }

    fn exit_status(&self, node: usize) -> Option<i32> {
        lock(&self.hosts[node].service).child.as_mut()?.try_wait().ok()?.map(shell_status)
    }

    /// Fails if the daemon has crashed, or has given up for good.
    fn runs(&self, node: usize) -> Result<bool> {
        if let Some(status) = self.exit_status(node) {
            lock(&self.hosts[node].service).child = None;
            let log = self.read(node, "log");
            let what =
                format!("node {node}: the daemon exited with {status}: {}", log.lines().last().unwrap_or(""));
            self.journal.note(&what);
            ensure(status == TRY_AGAIN, what)?;
        }
        Ok(lock(&self.hosts[node].service).child.is_some())
    }

    /// Ends the daemon with a signal, and waits for that.
    pub(super) fn end(&self, node: usize, target: Target, signal: Signal) -> Result<()> {
        self.keep_recording(node)?;
        if !self.runs(node)? {
            return Ok(());
        }
        if target == Target::Both {
            // Neither may notice the end of the other.
            self.signal(node, target, Signal::SIGSTOP);
        }
        self.signal(node, target, signal);
        let _ = comes_true(LIMIT, || self.exit_status(node).is_some());
        let status = self.exit_status(node);
        lock(&self.hosts[node].service).child = None;
        match status {
            Some(0) => audit::hooks(self, node, &[]),
            // SIGTERM also kills a daemon that has only just started.
            Some(status) if [TRY_AGAIN, 128 + signal as i32].contains(&status) => Ok(()),
            Some(status) => {
                Err(error(format!("node {node}: the daemon exited with {status} after {signal}")))
            }
            None => Err(error(format!("node {node}: the daemon still runs {LIMIT:?} after {signal}"))),
        }
    }

    pub(super) fn signal(&self, node: usize, target: Target, signal: Signal) {
        if target == Target::Launcher {
            let service = &mut *lock(&self.hosts[node].service);
            service.killed_launchers.push(service.runs);
        }
        let helper = if target == Target::Launcher { LAUNCHER } else { GUARD };
        let helpers =
            self.processes(node).into_iter().filter(|(_, name)| name == helper && target != Target::Daemon);
        for pid in self
            .daemon(node)
            .filter(|_| matches!(target, Target::Daemon | Target::Both))
            .into_iter()
            .chain(helpers.map(|(pid, _)| pid))
        {
            // Another fault may have ended it.
            let _ = kill(Pid::from_raw(pid.cast_signed()), signal);
        }
    }

    pub(super) fn daemon(&self, node: usize) -> Option<u32> {
        let nsenter = lock(&self.hosts[node].service).child.as_ref()?.id();
        let parent = |pid| status_field(pid, "PPid:")?.parse().ok();
        self.bed()
            .processes(node)
            .ok()?
            .into_iter()
            .find(|&pid| parent(pid).and_then(parent) == Some(nsenter))
    }

    pub(super) fn processes(&self, node: usize) -> Vec<(u32, String)> {
        let pids = self.bed().processes(node).unwrap_or_default();
        pids.into_iter().filter_map(|pid| Some((pid, status_field(pid, "Name:")?))).collect()
    }

    /// The `log` or the `hooks` of the latest run of a daemon.
    pub(super) fn read(&self, node: usize, extension: &str) -> String {
        self.read_run(node, extension, 0)
    }

    /// The same of so many runs earlier.
    pub(super) fn read_run(&self, node: usize, extension: &str, earlier: u32) -> String {
        let run = lock(&self.hosts[node].service).runs.saturating_sub(earlier);
        let name = format!("log/{run}.{extension}");
        fs::read_to_string(self.bed().folder(node).join(name)).unwrap_or_default()
    }

    fn keep_recording(&self, node: usize) -> Result<()> {
        let run = lock(&self.hosts[node].service).runs;
        self.change(
            node,
            &format!("cp --sparse=always /run/standin/recording /var/log/ctdb/{run}.ring || true"),
        )
    }

    /// Saves what a diagnosis needs.
    pub(super) fn keep(&self, directory: &Path) -> Result<()> {
        fs::create_dir_all(directory).map_err(at(directory)).map_err(error)?;
        fs::write(directory.join("history"), self.journal.history()).map_err(error)?;
        self.nodes().try_for_each(|node| {
            self.keep_recording(node)?;
            let kernel = audit::KERNEL;
            self.change(
                node,
                &format!(
                    "cd /var/log/ctdb; cp /etc/ctdb/standin.toml .; ({kernel}) >kernel; {SAVE_DISK} || true"
                ),
            )?;
            let logs = self.bed().folder(node).join("log");
            checked(Command::new("cp").arg("-r").arg(logs).arg(directory.join(format!("n{node}")))).map(drop)
        })
    }
}
