//! `standin reload`: the daemon on this host reads its file again, and says what came of it.

use std::fs;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::cluster::host::Host;
use crate::cluster::last_reload::LastReload;
use crate::cluster::{self, RUN};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;

use super::client::Client;
use super::cluster::Cluster;
use super::failure::{CONFIG, Failure, Outcome, well_if};
use super::{table, wait};

/// How long the daemon may take to read it.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long it may take until the file's nodes are in force, before that is told.
const AGREED: Duration = Duration::from_secs(2);

pub(crate) fn reload(client: &mut Client, as_json: bool) -> Outcome {
    let unheard = || {
        Failure::no_daemon(
            "no daemon that goes by standin.toml runs here, or one of an earlier version: restart that",
        )
    };
    // Another daemon may have left its files.
    let before = LastReload::read().ok().filter(|_| client.is_by_cluster_file()).ok_or_else(unheard)?;
    let path = &before.file;
    let file = cluster::read(path).map_err(Failure::config)?;
    let pid = fs::read_to_string(Path::new(RUN).join("standind.pid")).unwrap_or_default();
    let pid = pid.trim().parse().map_err(|_| unheard())?;
    kill(Pid::from_raw(pid), Signal::SIGHUP).map_err(|errno| Failure::no_daemon(errno.desc()))?;
    let begin = Instant::now();
    let LastReload { wrong, needs_restart, .. } = loop {
        match LastReload::read() {
            Ok(now) if now.count != before.count => break now,
            _ if begin.elapsed() >= PATIENCE => {
                return Err(Failure::refused("the daemon does not say whether it has read the file"));
            }
            _ => sleep(Duration::from_millis(20)),
        }
    };
    let leaves = Host::read().is_ok_and(|host| file.role_of(&host).node.is_none());
    let agreed = wrong.is_empty() && !leaves && {
        let same = |cluster: &Cluster| cluster.has_nodes(&file.nodes);
        same(&wait::until(client, AGREED, same)?)
    };
    if as_json {
        table::print_json(
            json!({ "wrong": wrong, "needs_restart": needs_restart, "nodes_in_force": agreed }),
        );
    } else if wrong.is_empty() {
        table::say(format_args!("The daemon goes by {}.", path.display()));
        needs_restart.iter().for_each(|what| table::say(format_args!("But {what}.")));
        if leaves {
            table::say(
                "This host is none of its nodes: others get its addresses, and it serves nothing more.",
            );
        } else if !agreed {
            table::say("Its nodes count as soon as all nodes that run have read the same.");
        }
    } else {
        wrong.iter().for_each(table::say);
        table::say("The daemon goes on as before.");
    }
    Ok(if wrong.is_empty() { well_if(needs_restart.is_empty()) } else { CONFIG })
}
