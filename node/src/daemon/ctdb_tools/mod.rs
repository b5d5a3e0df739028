//! Support for CTDB's own tools on a `standin.toml` cluster: their sockets, and a directory with the nodes and addresses
//! in ctdbd's formats. The daemon reads none of these files.

mod log_events;

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use standin_cluster::Cluster;
use standin_core::machine::{Effect, Input};
use standin_core::time::Instant;
use standin_ctdb_tools::ToolEvent;
use standin_ctdb_tools::WithCtdbTools;

use self::log_events::LogEvents;
use crate::config::{Address, ClusterFile};
use crate::daemon::cluster::start::{self, Extension};
use crate::daemon::ctdb::log_level;
use crate::os::daemon::remove_at_exit;
use crate::os::instance;
use crate::os::log::{self, Form, LevelControl};
use crate::os::run_files;
use crate::os::startup_error::StartupError;
use crate::os::syscalls;

/// The socket for CTDB's tools that only answers questions, next to the daemon's.
const STATUS_SOCKET: &str = "status.socket";
const SOCKET: &str = "ctdbd.socket";
const EVENT_SOCKET: &str = "eventd.socket";

/// The event script under whose name `ctdb scriptstatus` shows the health checks.
const SCRIPT: &str = "50.standin.script";

/// Runs the daemon that this file describes, in the foreground, and returns its exit status.
///
/// # Errors
/// Why it does not start.
pub(crate) fn begin(file: &Path, log: Form) -> Result<u8, StartupError> {
    start::run(file, log, CtdbTools::default())
}

#[derive(Default)]
struct CtdbTools {
    level: Option<LevelControl>,
    events: LogEvents,
}

impl Extension for CtdbTools {
    type Machine = WithCtdbTools;

    fn wrap(&self, cluster: Cluster) -> Self::Machine {
        let [socket, status_socket] = [SOCKET, STATUS_SOCKET].map(|name| in_run(name).display().to_string());
        WithCtdbTools::new(cluster, &socket, &status_socket, std::process::id())
    }

    fn activated(&self, file: &ClusterFile, is_witness: bool) {
        let (new, base) = (in_run("base.new"), in_run("base"));
        let addresses: &[Address] = if is_witness { &[] } else { &file.addresses };
        let nodes: String = file.nodes.iter().map(|node| format!("{node}\n")).collect();
        let placed = addresses.iter().filter(|address| !address.public.interfaces.is_empty());
        let addresses: String = placed.map(|address| format!("{}\n", address.public)).collect();
        let mut has_warned = false;
        run_files::keep("base", vec![base.join("nodes"), base.join("public_addresses")], move || {
            if let Err(error) = write_base(&new, &nodes, &addresses).and_then(|()| replace(&new, &base))
                && !std::mem::replace(&mut has_warned, true)
            {
                tracing::warn!(
                    "{}: {error}: CTDB's tools may see outdated nodes and addresses",
                    base.display()
                );
            }
        });
    }

    fn read_only_socket(&self) -> PathBuf {
        in_run(STATUS_SOCKET)
    }

    fn log_began(&mut self, level: LevelControl) {
        self.level = Some(level);
    }

    fn giving(&mut self, input: &Input<'_, WithCtdbTools>) {
        self.events.of_input(input).iter().for_each(log::notice);
    }

    fn decided(&mut self, machine: &WithCtdbTools, effects: &[Effect<WithCtdbTools>]) {
        for event in machine.tool_events() {
            if let (ToolEvent::LogLevelSet(level), Some(control)) = (event, &mut self.level) {
                control.set(log_level(*level));
            }
        }
        self.events.of_decisions(machine, effects).iter().for_each(log::notice);
    }

    fn poll(&mut self, cluster: &Cluster, now: Instant) {
        self.events.conflicts(cluster, now).iter().for_each(log::notice);
    }

    fn ended(&self) {
        remove_at_exit([SOCKET, STATUS_SOCKET, EVENT_SOCKET].map(in_run));
    }
}

fn in_run(name: &str) -> PathBuf {
    instance::run_directory().join(name)
}

fn write_base(base: &Path, nodes: &str, addresses: &str) -> io::Result<()> {
    remove(base)?;
    let events = base.join("events/legacy");
    DirBuilder::new().recursive(true).mode(0o755).create(&events)?;
    fs::write(base.join("nodes"), nodes)?;
    fs::write(base.join("public_addresses"), addresses)?;
    let script = events.join(SCRIPT);
    fs::write(&script, "#!/bin/sh\n# standind itself runs what standin.toml says for each event.\n")?;
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755))
}

/// Puts a directory in another's place, at once for programs that read there.
fn replace(new: &Path, old: &Path) -> io::Result<()> {
    match syscalls::exchange(new, old) {
        Ok(()) => remove(new),
        Err(Errno::ENOENT) => fs::rename(new, old),
        // Not every file system can.
        Err(Errno::EINVAL | Errno::ENOSYS) => remove(old).and_then(|()| fs::rename(new, old)),
        Err(errno) => Err(errno.into()),
    }
}

fn remove(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
