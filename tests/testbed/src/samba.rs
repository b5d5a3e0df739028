//! Clustered Samba on three nodes: Debian's smbd and ctdbd, with the settings that `docs/ctdb/samba.md` gives.

use std::io::{BufRead as _, BufReader};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use crate::shell::{io, run};
use crate::{Error, Options, Program, Result, Testbed, comes_true, files};

const NODES: usize = 3;
/// Debian's own interpreter, which has Samba's modules.
const PYTHON: &str = "/usr/bin/python3";
/// How long the cluster may take to become healthy on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);
/// ctdbd's default `RerecoveryTimeout`: it delays a recovery that follows another within this time.
const RERECOVERY: Duration = Duration::from_secs(10);

/// What the guide leaves to its reader: a share, and who may use it.
const SHARE: &str = "map to guest = bad user\nload printers = no\ndisable spoolss = yes\n\
                     log file = /var/log/ctdb/log.smbd\n\
                     [files]\npath = /run/shared/files\nguest ok = yes\nread only = no\nforce user = root\n";

/// Gives a node its own directories for Samba, and starts smbd.
const START_SMBD: &str = "for directory in /var/lib/samba /var/cache/samba /var/log/samba; do
    mount -t tmpfs tmpfs $directory || exit
done
mkdir -p /var/lib/samba/private /run/samba && smbd --daemon --configfile=/etc/ctdb/smb.conf";

/// What moves the floating addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failover {
    /// ctdbd with its default timeouts.
    StockCtdbd,
    /// ctdbd with the shortest timeouts that it works with.
    TunedCtdbd,
    /// This `standind`, beside a ctdbd without public addresses.
    Standin(PathBuf),
}

/// A running cluster that exports the share `files`.
#[derive(Debug)]
pub struct Samba {
    /// Its hosts. Their daemon, for [`Testbed::kill`] and the like, is the one that moves the addresses.
    pub bed: Testbed,
}

/// Whether Samba and its client library are installed.
///
/// # Errors
///
/// Something is missing; the error names the package.
pub fn has_samba() -> Result<()> {
    crate::has_ctdb()?;
    let is_there =
        Path::new("/usr/sbin/smbd").exists() && Path::new("/usr/lib/python3/dist-packages/samba").exists();
    is_there.then_some(()).ok_or_else(|| Error::new("smbd is missing: install the package `samba`"))
}

impl Samba {
    /// Starts a cluster, and waits until it [is settled](Self::settle).
    ///
    /// # Errors
    ///
    /// A program is missing or does not start, or the cluster does not become healthy.
    pub fn up(name: &str, failover: &Failover) -> Result<Self> {
        has_samba()?;
        let program = match failover {
            Failover::Standin(path) => Program::Standind { path: path.clone(), strict: false },
            Failover::StockCtdbd | Failover::TunedCtdbd => Program::Ctdbd,
        };
        // ctdbd's start waits for this timeout too. It gets its default back once the cluster is up.
        let mut tunables = vec![("RerecoveryTimeout".to_owned(), 0)];
        if *failover == Failover::TunedCtdbd {
            tunables.extend([("KeepaliveInterval".to_owned(), 1), ("KeepaliveLimit".to_owned(), 2)]);
        }
        let options = Options { public: NODES, tunables, ..Options::new(NODES, &program) };
        let mut samba = Self { bed: Testbed::up(name, &options)? };
        samba.configure(failover)?;
        let bed = &samba.bed;
        bed.start_all()?;
        if matches!(failover, Failover::Standin(_)) {
            let firewall = guide("/etc/nftables.d/samba.nft")?;
            for node in 0..NODES {
                run(bed.command(node, "nft")?.arg(&firewall))?;
                run(&mut bed.command(node, "ctdbd")?)?;
            }
        }
        samba.wait_for_ctdbd()?;
        for node in 0..NODES {
            run(bed.command(node, "sh")?.args(["-c", START_SMBD]))?;
        }
        samba.wait_for_addresses()?;
        for node in 0..NODES {
            samba.ctdb(node, &["setvar", "RerecoveryTimeout", &RERECOVERY.as_secs().to_string()])?;
        }
        Ok(samba)
    }

    fn configure(&mut self, failover: &Failover) -> Result<()> {
        files::make_folder(&self.share())?;
        let mut cluster = guide("/etc/ctdb/ctdb.conf")?;
        if *failover == Failover::StockCtdbd {
            cluster = cluster.replace("leader timeout", "# leader timeout");
        }
        for node in 0..NODES {
            let etc = self.bed.folder(node).join("etc");
            let conf = files::read(&etc.join("ctdb.conf"))?;
            files::put(&etc.join("ctdb.conf"), &(conf + &cluster))?;
            files::put(&etc.join("smb.conf"), &(guide("/etc/samba/smb.conf")? + SHARE))?;
            if matches!(failover, Failover::Standin(_)) {
                io(&etc, std::fs::remove_file(etc.join("public_addresses")))?;
            }
        }
        match failover {
            Failover::Standin(_) => {
                let hook = self.bed.install_script("ctdb-node-lost")?;
                self.bed.go_by(
                    &guide("/etc/standin/standin.toml")?.replace("/usr/lib/standin/ctdb-node-lost", &hook),
                )
            }
            Failover::StockCtdbd | Failover::TunedCtdbd => Ok(()),
        }
    }

    /// The shared directory, as this process sees it.
    #[must_use]
    pub fn share(&self) -> PathBuf {
        self.bed.folder(0).with_file_name("shared").join("files")
    }

    /// Waits until ctdbd is healthy on all nodes, and would begin a recovery without delay.
    ///
    /// # Errors
    ///
    /// That takes too long.
    pub fn settle(&self) -> Result<()> {
        self.wait_for_ctdbd()?;
        thread::sleep(RERECOVERY);
        self.wait_for_ctdbd()
    }

    /// Waits until every ctdbd shows all nodes as healthy, and no recovery.
    ///
    /// # Errors
    ///
    /// That takes too long.
    pub fn wait_for_ctdbd(&self) -> Result<()> {
        let status = |node| self.ctdb(node, &["status"]).unwrap_or_else(|error| error.to_string());
        let is_healthy =
            |status: String| status.matches(" OK").count() == NODES && status.contains("mode:NORMAL");
        match comes_true(TIMEOUT, || (0..NODES).map(status).all(is_healthy)) {
            true => Ok(()),
            false => Err(Error::late(format!("ctdbd is not healthy: {}", status(0)))),
        }
    }

    /// Waits until each node has one floating address.
    ///
    /// # Errors
    ///
    /// That takes too long.
    pub fn wait_for_addresses(&self) -> Result<()> {
        let has_one = |node| self.bed.reachable_on(node).is_ok_and(|addresses| addresses.len() == 1);
        let is_spread = comes_true(TIMEOUT, || (0..NODES).all(has_one));
        is_spread.then_some(()).ok_or_else(|| Error::late("the addresses are not spread over the nodes"))
    }

    /// The node whose ctdbd leads, and so holds the cluster lock.
    ///
    /// # Errors
    ///
    /// Node 0 knows none.
    pub fn leader(&self) -> Result<usize> {
        let answer = self.ctdb(0, &["leader"])?;
        answer.trim().parse().map_err(|_| Error::late(format!("ctdbd has no leader: {answer}")))
    }

    fn ctdb(&self, node: usize, arguments: &[&str]) -> Result<String> {
        run(self.bed.command(node, "timeout")?.args(["30", "ctdb"]).args(arguments))
    }

    /// Starts a client that opens and closes a file 20 times a second, and reconnects after an error.
    ///
    /// # Errors
    ///
    /// It does not start.
    pub fn opener(&self, address: Ipv4Addr, file: &str) -> Result<SmbClient> {
        self.client(&["open", &address.to_string(), file])
    }

    /// Starts a client that waits until it can open a file exclusively. It then writes a growing number to the file's
    /// u64 with the index `slot`, until its connection breaks.
    ///
    /// # Errors
    ///
    /// It does not start.
    pub fn writer(&self, address: Ipv4Addr, file: &str, slot: usize) -> Result<SmbClient> {
        self.client(&["write", &address.to_string(), file, &slot.to_string()])
    }

    fn client(&self, arguments: &[&str]) -> Result<SmbClient> {
        let mut command = Command::new("ip");
        command.args([
            "netns",
            "exec",
            &self.bed.space("client"),
            PYTHON,
            "-c",
            include_str!("smb_client.py"),
        ]);
        let mut process = io(PYTHON.as_ref(), command.args(arguments).stdout(Stdio::piped()).spawn())?;
        let (output, (sender, attempts)) = (process.stdout.take().expect("piped above"), channel());
        thread::spawn(move || {
            let mut lines = BufReader::new(output).lines().map_while(std::io::Result::ok);
            lines.try_for_each(|line| sender.send((Instant::now(), line == "opened")))
        });
        Ok(SmbClient { process, attempts })
    }
}

/// A client process, which is killed when this is dropped.
#[derive(Debug)]
pub struct SmbClient {
    process: Child,
    /// When the server has answered an open, and whether it has granted it.
    attempts: Receiver<(Instant, bool)>,
}

impl SmbClient {
    /// Waits for the server's next answer to an open, and returns whether the file was opened.
    ///
    /// # Errors
    ///
    /// None comes in time.
    pub fn next_open(&self) -> Result<bool> {
        self.next_attempt().map(|(_, opened)| opened)
    }

    /// Waits until the client opens its file at `until` or later. Returns the longest time without a successful open
    /// since `from`.
    ///
    /// # Errors
    ///
    /// The client waits for too long.
    pub fn longest_wait(&self, from: Instant, until: Instant) -> Result<Duration> {
        let (mut last, mut longest) = (from, Duration::ZERO);
        while last < until {
            if let (at, true) = self.next_attempt()? {
                (longest, last) = (longest.max(at.saturating_duration_since(last)), last.max(at));
            } else if last.elapsed() > TIMEOUT {
                return Err(Error::late("the server keeps refusing the client's file"));
            }
        }
        Ok(longest)
    }

    fn next_attempt(&self) -> Result<(Instant, bool)> {
        self.attempts
            .recv_timeout(TIMEOUT)
            .map_err(|why| Error::late(format!("an SMB client has no answer: {why}")))
    }
}

impl Drop for SmbClient {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// The guide's code block for a file, with the testbed's addresses and paths.
fn guide(file: &str) -> Result<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let text = files::read(&root.join("docs/ctdb/samba.md"))?;
    let block = text.split_once(&format!(" {file}\n")).and_then(|(_, rest)| rest.split_once("```"));
    let (block, _) = block.ok_or_else(|| Error::new(format!("the Samba guide has no block for {file}")))?;
    Ok(block
        .replace("10.0.0.", "10.77.0.")
        .replace("192.0.2.1", "10.78.1.")
        .replace("/24", "/16")
        .replace("/clusterfs", "/run/shared"))
}
