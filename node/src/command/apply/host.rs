//! `standin apply-host`: does the work of `apply` on one host, as root. It decides nothing.
//!
//! It completes a request even if the connection breaks, so an interruption falls between two steps.

use std::io::{self, BufRead as _, ErrorKind, Write as _};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::sync_channel;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};
use std::{fs, iter};

use nix::sys::signal::{SigSet, Signal};
use serde_json::{Value, json};
use standin_cluster::{self as machine, Response, Status};
use standin_leases::node_list_file;

use super::disk::{self, Disk};
use super::extras::{Access, Extras};
use super::files::Files;
use super::protocol::{GREETING, HostState, Reload, Request, StoredRun, Unfinished, label, release};
use super::script_store::hash_file;
use super::sealing::Recipient;
use super::staging::{Staging, at};
use super::{previous, trial, undo};
use crate::checks::unsafe_files::{self, Executables};
use crate::command::client::Client;
use crate::command::failure::{Failure, OUT, Outcome, WELL};
use crate::command::remote::SILENCE_MAX;
use crate::command::services;
use crate::config::host::Host;
use crate::config::{self, effective_port, routing_tables};
use crate::control::SOCKET;
use crate::os::instance::{self, Instance};
use crate::os::{lockfile, privileges};
use crate::runtime::cluster_key::key_file;
use crate::runtime::jobs::files::read_json;
use crate::state_files::last_reload::IN_FORCE;
use crate::state_files::{founders, unfinished_apply};

/// How long a daemon may take to answer after its start.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a daemon may lack a quorum just after a start, or while the nodes change.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a daemon may take to begin stopping a unit that has left its file.
const UNIT_STOP_DELAY: Duration = Duration::from_secs(6);
/// How long the stops may take: systemd's default.
const UNIT_STOP_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Answers the requests on standard input until that ends, or falls silent.
pub(crate) fn serve() -> Outcome {
    privileges::forbid_core_dumps();
    let _ = SigSet::from_iter([Signal::SIGHUP, Signal::SIGINT]).thread_block();
    let recipient = Recipient::new().map_err(Failure::refused)?;
    let mut disk = None;
    // A login script may have left its last line unfinished.
    let _ = writeln!(io::stdout(), "\n{GREETING}");
    let (sender, lines) = sync_channel(1);
    let read =
        move || io::stdin().lock().lines().map_while(Result::ok).try_for_each(|line| sender.send(line));
    thread::Builder::new().spawn(read).map_err(Failure::refused)?;
    for line in iter::from_fn(|| lines.recv_timeout(SILENCE_MAX).ok()).filter(|line| !line.is_empty()) {
        // The parser's message could quote a key.
        let request = serde_json::from_str(&line)
            .map_err(|_| "it runs another release: finish the upgrade first".to_owned());
        let reply = request.and_then(|request| carry_out(request, &mut disk, &recipient));
        let _ = writeln!(io::stdout(), "{}", json!(reply));
    }
    Ok(WELL)
}

fn carry_out(request: Request, disk: &mut Option<Disk>, recipient: &Recipient) -> Result<Value, String> {
    match (request, disk) {
        (Request::Open { addresses, instance, port, seals_keys, .. }, disk @ None) => {
            let host = Host::read().map_err(|error| format!("cannot list its addresses: {error}"))?;
            require_address(&host, &addresses)?;
            select_instance(instance.as_deref(), port)?;
            let (opened, state) = open(host, recipient)?;
            if state.keys.is_empty() && !seals_keys {
                return Err("it needs the key, which your release would expose to sudo's log: finish the upgrade first, or copy \
                            the key file there with `scp -p`"
                    .into());
            }
            *disk = Some(opened);
            serde_json::to_value(state).map_err(|error| error.to_string())
        }
        (Request::Open { .. }, Some(_)) | (_, None) => Err("the requests are out of order".into()),
        (Request::Check { files, with_moves, trial }, Some(disk)) => {
            Ok(json!(trial::check(disk, &files, with_moves, &trial, &socket(), status()?.as_ref())?))
        }
        (
            Request::Install { files, is_private, sealed_keys, labels, extras, reload: how, .. },
            Some(disk),
        ) => {
            for sealed in &sealed_keys {
                disk.learn(recipient.open(sealed)?);
            }
            disk.install(&files, &extras, is_private, &labels)?;
            Ok(json!(reload(how)?))
        }
        (Request::Start { forget_list }, Some(disk)) => {
            if forget_list {
                disk.put_aside(&node_list())?;
            }
            start().map(|()| Value::Null)
        }
        (Request::Stop, Some(_)) => stop().map(|()| Value::Null),
        (Request::RestartUnits(units), Some(_)) => restart_units(&units).map(|()| Value::Null),
        (Request::Status, Some(_)) => Ok(json!(status()?)),
        (Request::Store(unfinished), Some(disk)) => {
            let run = unfinished.map(|unfinished| StoredRun { unfinished, undo: disk.undo.clone() });
            store(run.as_ref()).map(|()| Value::Null)
        }
        (Request::GenerateKey, Some(disk)) => {
            let secret = key_file::generate()?;
            disk.learn(secret);
            Ok(json!(label(&secret)))
        }
        (Request::ReadSealedKey { key, recipient }, Some(disk)) => {
            Ok(json!(recipient.seal(&disk.secret(key)?)?))
        }
        (Request::ReadScripts(paths), Some(disk)) => Ok(json!(disk.scripts.read(&paths))),
        (Request::RecordHistories(histories), Some(disk)) => {
            disk.scripts.record(&histories).map(|()| Value::Null)
        }
        (Request::ReadNodeList, Some(_)) => Ok(json!(committed_list()?)),
        (Request::IsFile(path), Some(_)) => Ok(json!(Path::new(&path).is_file())),
        (Request::HashScript(path), Some(_)) => Ok(json!(hash_file(Path::new(&path))?)),
        (Request::ListRuns, Some(_)) => Ok(json!(undo::list_runs()?)),
        (Request::ReadRun(name), Some(_)) => Ok(json!(undo::read_run(&name)?)),
        (Request::MarkUndo(choice), Some(disk)) => {
            disk.undo = Some(choice);
            Ok(Value::Null)
        }
        (Request::RestoreScripts, Some(disk)) => disk.scripts.restore().map(|()| Value::Null),
        (Request::Finish { has_changed_key, founders }, Some(_)) => {
            mark_founders(&founders)?;
            finish(has_changed_key).map(|()| Value::Null)
        }
    }
}

fn store(run: Option<&StoredRun>) -> Result<(), String> {
    let path = unfinished_apply::path();
    let mut staging = Staging::default();
    match run {
        Some(run) => staging.secret(&path, json!(run).to_string().as_bytes())?,
        None if path.exists() => staging.remove(path),
        None => {}
    }
    staging.commit()
}

fn mark_founders(nodes: &[IpAddr]) -> Result<(), String> {
    if nodes.is_empty() {
        return Ok(());
    }

    let mut staging = Staging::default();
    staging.file(&founders::path(), founders::text(nodes).as_bytes(), &Access::with_mode(0o644))?;
    staging.commit()
}

fn finish(has_changed_key: bool) -> Result<(), String> {
    if has_changed_key {
        previous::remove_keys()?;
    }
    // A run that began on this host has been completed from another.
    if read_json(&unfinished_apply::path()).is_ok_and(|it: Unfinished| it.is_reversible) {
        store(None)?;
    }
    Ok(())
}

fn require_address(host: &Host, addresses: &[IpAddr]) -> Result<(), String> {
    match addresses.first() {
        Some(first) if !addresses.iter().any(|one| host.addresses.contains_key(one)) => {
            Err(format!("ssh leads to a host that does not have {first} (expected another `--ssh`)"))
        }
        _ => Ok(()),
    }
}

fn select_instance(name: Option<&str>, port: Option<u16>) -> Result<(), String> {
    let has_port = |one: &Instance| {
        config::read(one.config_file()).is_ok_and(|file| Some(effective_port(file.port)) == port)
    };
    let found = || instance::configured().iter().flat_map(|name| Instance::parse(name)).find(has_port);
    name.map(Instance::parse).transpose()?.or_else(found).iter().for_each(Instance::select);
    Ok(())
}

fn socket() -> PathBuf {
    instance::run_directory().join(SOCKET)
}

fn node_list() -> PathBuf {
    instance::state_directory().join("nodes")
}

/// Fails if a daemon runs and does not answer, or replaces ctdbd.
fn status() -> Result<Option<Status>, String> {
    let pid_file = instance::run_directory().join("standind.pid");
    match Client::open(Some(&socket())).and_then(|mut client| client.status()) {
        Ok(status) => Ok(Some(status)),
        Err(failure) if pid_file.exists() && lockfile::has_writer(&pid_file) => Err(failure.what),
        Err(_) => Ok(None),
    }
}

/// The first status that meets the condition, or the last result before the timeout.
fn await_status(
    timeout: Duration,
    condition: impl Fn(Option<&Status>) -> bool,
) -> Result<Option<Status>, String> {
    let start = Instant::now();
    loop {
        let now = status();
        if now.as_ref().is_ok_and(|now| condition(now.as_ref())) || start.elapsed() >= timeout {
            return now;
        }
        sleep(POLL_INTERVAL);
    }
}

fn open(host: Host, recipient: &Recipient) -> Result<(Disk, HostState), String> {
    let lock = disk::lock()?;
    let status = await_status(SETTLE_TIMEOUT, |now| now.is_none_or(|now| now.majority == Some(true)))?;
    let config_file = status.as_ref().and_then(|now| now.config_file.as_ref()).map(PathBuf::from);
    let config_file = config_file.unwrap_or_else(|| instance::config_file().into());
    let active = status.as_ref().and_then(|_| Files::read(&instance::run_directory().join(IN_FORCE)).ok());
    let active_key = status.as_ref().and_then(|now| now.key.as_ref()?.file.as_ref()).map(Path::new);
    let disk = Disk::open(lock, config_file, active.clone(), active_key)?;
    let extras = Extras::read(disk.files(), disk.config_file());
    let trusted = unsafe_files::trusted_by_daemon();
    let executables = disk.files().parse(disk.config_file()).map(|file| Executables::of_this_host(&file));
    let state = HostState {
        release: release(),
        config_file: disk.config_file().into(),
        on_disk: disk.files().clone(),
        is_private: extras.is_private(),
        active,
        status,
        node_list: committed_list()?,
        keys: disk.secrets().iter().map(label).collect(),
        secrets: [],
        public_key: Some(recipient.public_key()),
        is_key_usable: disk.is_key_usable(),
        has_systemctl: which::which("systemctl").is_ok(),
        unfinished: read_json(&unfinished_apply::path()).ok(),
        extras,
        modified: disk.modified(),
        directory_modified: disk.directory_modified(),
        is_instance: instance::name().is_some(),
        unsafe_files: unsafe_files::of_configuration(disk.config_file(), &trusted),
        unsafe_commands: executables.unwrap_or_default().findings(&trusted),
        host_name: Some(fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().into()),
        addresses: host.addresses,
        routing_tables: routing_tables::of_this_host(),
        remote_name: None,
    };
    trial::adopt_environment(state.runs());
    Ok((disk, state))
}

fn committed_list() -> Result<Option<String>, String> {
    let path = node_list();
    let file = match fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        file => file.map_err(at(&path))?,
    };
    let list = node_list_file::open(&file, &[]).map_err(|damage| damage.describe(instance::operator()))?;
    Ok(list.is_committed().then(|| String::from_utf8_lossy_owned(file)))
}

/// Returns why the daemon has refused, if it has. An error leaves that open.
fn reload(how: Reload) -> Result<Option<String>, String> {
    if how == Reload::No {
        return Ok(None);
    }

    let mut client = Client::open(Some(&socket())).map_err(|failure| failure.what)?;
    let request = machine::Request::ReloadEdited { force: how == Reload::Forced };
    match client.request(&request, "the reload was refused") {
        Ok(Response::Reloaded { errors, .. }) if !errors.is_empty() => {
            Ok(Some(format!("the reload was refused: {}", errors.join("\n"))))
        }
        Ok(_) => Ok(None),
        Err(failure) if failure.status == OUT => Ok(Some(failure.what)),
        Err(failure) => Err(failure.what),
    }
}

fn systemctl(verb: &str) -> Command {
    let mut command = Command::new("systemctl");
    command
        .args([verb, "--now", &instance::unit()])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    command
}

/// Returns when the daemon answers. `systemctl` goes on to wait for a majority, which needs the next hosts.
fn start() -> Result<(), String> {
    let mut enabling = systemctl("enable").spawn().map_err(|error| format!("systemctl: {error}"))?;
    let start = Instant::now();
    while !status().is_ok_and(|now| now.is_some_and(|now| !now.nodes.is_empty())) {
        let has_failed = enabling.try_wait().is_ok_and(|ended| ended.is_some_and(|status| !status.success()));
        if has_failed || start.elapsed() >= START_TIMEOUT {
            return Err(format!(
                "the daemon has not started: see `systemctl status {}` there",
                instance::unit()
            ));
        }
        sleep(POLL_INTERVAL);
    }
    Ok(())
}

fn stop() -> Result<(), String> {
    let ended = systemctl("disable").status().map_err(|error| format!("systemctl: {error}"))?;
    match await_status(SETTLE_TIMEOUT, |now| now.is_none()) {
        Ok(None) if ended.success() => Ok(()),
        _ => Err(format!(
            "`systemctl disable --now {}` has failed, or has not stopped the daemon",
            instance::unit()
        )),
    }
}

/// Waits until the daemon has stopped the units, or it would undo their start.
fn restart_units(units: &[String]) -> Result<(), String> {
    let start = Instant::now();
    // It stops them one after another.
    let mut last_stop = start;
    while start.elapsed() < UNIT_STOP_TIMEOUT && last_stop.elapsed() < UNIT_STOP_DELAY {
        let states: Vec<_> = units.iter().map(|unit| services::unit_state(unit)).collect();
        if states.iter().all(|state| state == "inactive" || state == "failed") {
            break;
        } else if states.iter().any(|state| state == "deactivating") {
            last_stop = Instant::now();
        }
        sleep(POLL_INTERVAL);
    }
    let mut command = Command::new("systemctl");
    match command.args(["start", "--"]).args(units).stdin(Stdio::null()).output() {
        Ok(output) if output.status.success() => Ok(()),
        _ => Err(format!("`systemctl start {}` has failed", units.join(" "))),
    }
}
