//! Faults of a host that no job's result shows for long: stalled TCP connections, a state directory that cannot be written, and
//! a local route to a floating address.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::statvfs::statvfs;
use nix::unistd::{AccessFlags, access};
use standin_cluster::Fact;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::watch;
use tokio::task::{spawn_blocking, spawn_local};
use tokio::time::sleep;

use crate::net::routes::local_routes;
use crate::os::blocking::on_file;
use crate::os::instance;
use crate::runtime::jobs::files;
use crate::runtime::streams::retransmissions;

/// The machine expects to learn of a retransmission within three seconds.
const CONNECTIONS_EVERY: Duration = Duration::from_secs(2);
const DIRECTORY_EVERY: Duration = Duration::from_secs(4);
const ROUTES_EVERY: Duration = Duration::from_secs(8);
/// The kernel may walk a router's million routes to find the local ones. The next pause is then this many times as long.
const ROUTES_PAUSE_FACTOR: u32 = 1_000;

/// Reports the first two to the machine from now on, whenever they change. The other nodes listen on `port`.
pub(super) fn watch(facts: &UnboundedSender<Fact>, port: u16) {
    let of_connections = facts.clone();
    spawn_local(async move {
        let mut last = BTreeMap::new();
        loop {
            sleep(CONNECTIONS_EVERY).await;
            let to_nodes = retransmissions::stalled().into_iter().filter(|(to, _)| to.port() == port);
            let all: BTreeMap<_, _> = to_nodes.map(|(to, attempts)| (to.ip(), attempts)).collect();
            if all != last {
                last.clone_from(&all);
                let _ = of_connections.send(Fact::Retransmissions(all));
            }
        }
    });
    let of_directory = facts.clone();
    spawn_local(async move {
        let mut last = None;
        loop {
            let (directory, had_problem) = (instance::state_directory(), last.is_some());
            let result = on_file(directory, move |directory| try_directory(directory, had_problem)).await;
            let problem = result.ok().and_then(Result::err).map(|error| {
                let cause =
                    error.raw_os_error().map(|code| nix::errno::Errno::from_raw(code).desc().to_lowercase());
                format!("{} ({})", directory.display(), cause.unwrap_or_else(|| error.to_string()))
            });
            if problem != last {
                last.clone_from(&problem);
                let _ = of_directory.send(Fact::CannotStore(problem));
            }
            sleep(DIRECTORY_EVERY).await;
        }
    });
}

/// Reports for which of the configured addresses another program has added a local route. The caller sends those addresses.
pub(super) fn watch_local_routes(facts: UnboundedSender<Fact>) -> watch::Sender<Arc<[IpAddr]>> {
    let (sender, mut configured) = watch::channel(Arc::<[IpAddr]>::default());
    spawn_local(async move {
        let mut last = Vec::new();
        loop {
            let addresses = Arc::clone(&configured.borrow_and_update());
            let look = move || {
                let began = Instant::now();
                (local_routes::covered(addresses.iter().copied()), began.elapsed())
            };
            let Ok((covered, took)) = spawn_blocking(look).await else { return };
            if let Ok(covered) = covered
                && covered != last
            {
                last.clone_from(&covered);
                let _ = facts.send(Fact::LocalRoutes(covered));
            }
            tokio::select! {
                () = sleep((took * ROUTES_PAUSE_FACTOR).clamp(ROUTES_EVERY, ROUTES_EVERY * 4)) => {}
                Ok(()) = configured.changed() => {}
            }
        }
    });
    sender
}

/// Writes a file only if there is reason for doubt, so that a healthy disk may sleep. Blocks.
fn try_directory(directory: &Path, had_problem: bool) -> io::Result<()> {
    access(directory, AccessFlags::W_OK)?;
    let is_full = statvfs(directory)
        .is_ok_and(|disk| disk.blocks_available() == 0 || disk.files() > 0 && disk.files_available() == 0);
    if !(files::take_failure_below(directory) || is_full || had_problem) {
        return Ok(());
    }
    let path = directory.join("probe.standind-new");
    let written =
        File::create(&path).and_then(|mut file| file.write_all(&[0; 4_096]).and_then(|()| file.sync_all()));
    let _ = fs::remove_file(path);
    written
}
