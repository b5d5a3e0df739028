//! The demo's cluster: its configuration, the commands of `hosts.sh`, and what its daemons report.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::net::Ipv4Addr;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, io};

use standin_cluster::Status;

use super::sandbox::DIRECTORY;
use crate::command::client::Client;
use crate::command::failure::{Failure, Outcome};
use crate::control::SOCKET;
use crate::net::fence::packet_fence;
use crate::os::instance;
use crate::runtime::cluster_key::key_file::{self, Existing};

pub(super) const NAMES: [&str; 3] = ["a", "b", "c"];
pub(super) const VIRTUAL_IP: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 10);
const COMMANDS: [&str; 9] =
    ["switches", "host-init", "boot", "crash", "partition", "heal", "on", "standin", "client"];

pub(super) struct Hosts {
    pub(super) names: &'static [&'static str],
    path: OsString,
}

impl Hosts {
    /// Boots the hosts. To be called inside the sandbox.
    pub(super) fn start(count: usize, path: &[PathBuf], has_page: bool) -> Outcome<Self> {
        let own = ["commands", "programs"].map(|name| Path::new(DIRECTORY).join(name));
        let path = env::join_paths(own.iter().chain(path)).map_err(Failure::refused)?;
        let hosts = Self { names: &NAMES[..count], path };
        hosts
            .write_files(&own[0], has_page)
            .map_err(|error| Failure::refused(format!("cannot write the demo's files: {error}")))?;
        key_file::make(instance::key_file(), Existing::None).map_err(Failure::refused)?;
        let started = hosts.run("switches", &[]);
        started.and_then(|()| hosts.names.iter().try_for_each(|name| hosts.run("boot", &[name]))).map_err(
            |failure| {
                Failure::config(format!(
                    "{}\nThe demo needs a kernel with the modules bridge and veth.",
                    failure.what
                ))
            },
        )?;
        Ok(hosts)
    }

    fn write_files(&self, commands: &Path, has_page: bool) -> io::Result<()> {
        fs::create_dir(commands)?;
        let script = commands.join("hosts.sh");
        fs::write(&script, include_str!("hosts.sh"))?;
        fs::set_permissions(&script, Permissions::from_mode(0o755))?;
        COMMANDS.iter().try_for_each(|name| symlink(&script, commands.join(name)))?;
        let nodes = self.names.iter().zip(1..).map(|(name, number)| format!("{name} = \"10.0.0.{number}\""));
        let (nodes, key) = (Vec::from_iter(nodes).join(", "), instance::KEY);
        let page = if has_page {
            format!("status-page = \"0.0.0.0:{}\"\n", super::page::PORT)
        } else {
            String::new()
        };
        // The packet fence needs real root, and a kernel that supports it.
        let has_packet_fence = packet_fence::inspect(&BTreeSet::new()).is_ok();
        let fence = if has_packet_fence { "" } else { "fence = \"guard\"\n" };
        let text = format!(
            "nodes = {{ {nodes} }}\nkey-file = \"{key}\"\n{fence}{page}\n\
             [[address]]\naddress = \"{VIRTUAL_IP}/24\"\ninterface = \"eth0\"\nprefer = [\"a\"]\nwatch-router = false\n"
        );
        fs::write(instance::CONFIG, text)
    }

    /// A command without the user's environment, which could name the sockets of a real daemon or of systemd.
    pub(super) fn command(&self, program: &str) -> Command {
        let kept =
            ["TERM", "LANG", "NO_COLOR"].into_iter().filter_map(|name| Some((name, env::var_os(name)?)));
        let mut command = Command::new(program);
        command.env_clear().envs(kept).env("PATH", &self.path).env("HOSTS", self.names.join(" "));
        command.envs(["DEMO", "HOME", "TMPDIR"].map(|name| (name, DIRECTORY)));
        command
    }

    /// Runs a command of `hosts.sh`, and shows its output only if it fails.
    pub(super) fn run(&self, program: &str, arguments: &[&str]) -> Outcome<()> {
        let why = match self.command(program).args(arguments).output() {
            Ok(output) if output.status.success() => return Ok(()),
            Ok(output) => String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
            Err(error) => error.to_string(),
        };
        let line = [&[program], arguments].concat().join(" ");
        Err(Failure::refused(format!("the demo's command `{line}` failed:\n{}", why.trim_end())))
    }

    /// Whether every daemon reports a healthy cluster that could lose a node.
    pub(super) fn are_ready(&self) -> bool {
        let is_ready = |status: Status| {
            status.is_healthy()
                && status.protected != Some(false)
                && status.addresses.iter().all(|address| address.eligible.len() == self.names.len())
        };
        self.names.iter().all(|name| status(name).is_ok_and(is_ready))
    }

    /// The end of each daemon's log, which vanishes with the demo.
    pub(super) fn last_log_lines(&self) -> String {
        let mut text = String::new();
        for name in self.names {
            let log = fs::read_to_string(format!("{DIRECTORY}/{name}.log")).unwrap_or_default();
            let lines: Vec<_> = log.lines().collect();
            text += &format!("\nLog of {name}:\n  {}", lines[lines.len().saturating_sub(8)..].join("\n  "));
        }
        text
    }
}

pub(super) fn status(host: &str) -> Outcome<Status> {
    Client::open(Some(Path::new(&format!("{DIRECTORY}/{host}/run/{SOCKET}"))))?.status()
}
