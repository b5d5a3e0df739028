//! Where ssh logs in for each node: as a flag says, as it has worked before, or as ssh's own configuration suggests.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::{env, fs};

use super::session::parse_destination;
use crate::runtime::jobs::files::read_json;

/// A name that no entry is meant for.
const UNKNOWN_HOST: &str = "standin.invalid";

/// The destinations that flags have given. They belong to the user, since a colleague logs in under another name.
pub(super) struct Remembered(BTreeMap<IpAddr, String>);

fn file() -> Option<PathBuf> {
    let given = env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let directory = given.or_else(|| Some(env::home_dir()?.join(".local/state")))?;
    Some(directory.join("standin/destinations.json"))
}

impl Remembered {
    pub(super) fn read() -> Self {
        let mut all: BTreeMap<IpAddr, String> =
            file().and_then(|path| read_json(&path).ok()).unwrap_or_default();
        all.retain(|_, destination| parse_destination(destination).is_ok());
        Self(all)
    }

    pub(super) fn get(&self, node: IpAddr) -> Option<String> {
        self.0.get(&node).cloned()
    }

    /// Remembers a destination, or forgets one. Without a writable home, the flag is needed each time.
    pub(super) fn set(&mut self, node: IpAddr, destination: Option<&str>) {
        if self.get(node).as_deref() == destination {
            return;
        }
        match destination {
            Some(destination) => self.0.insert(node, destination.into()),
            None => self.0.remove(&node),
        };
        if let Some(path) = file() {
            let _ = fs::create_dir_all(path.with_file_name(""));
            let _ = fs::write(path, format!("{:#}\n", serde_json::json!(self.0)));
        }
    }
}

/// The hosts to try for a node. Its name comes first if ssh has an entry for that, and none for its address.
pub(super) fn hosts(node: IpAddr, name: Option<&str>) -> Vec<String> {
    let address = node.to_string();
    let Some(name) = name.filter(|name| parse_destination(name).is_ok()) else { return vec![address] };
    let defaults = settings(UNKNOWN_HOST);
    if settings(name) == defaults {
        vec![address]
    } else if settings(&address) == defaults {
        vec![name.into(), address]
    } else {
        vec![address, name.into()]
    }
}

/// Whether ssh's configuration has a command of its own for a destination. ssh before 7.6 refuses the option that undoes it.
pub(super) fn has_remote_command(destination: &str) -> bool {
    settings(destination).iter().any(|line| line.starts_with("remotecommand "))
}

/// The lines of `ssh -G`, without those that merely repeat the destination.
fn settings(destination: &str) -> Vec<String> {
    let output = Command::new("ssh").args(["-G", "-T", "--", destination]).stdin(Stdio::null()).output();
    let text = output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
    let repeats_it = |line: &&str| match line.split_once(' ') {
        Some(("host" | "controlpath", _)) => true,
        Some(("hostname", value)) => value.eq_ignore_ascii_case(destination),
        _ => false,
    };
    text.lines().filter(|line| !repeats_it(line)).map(String::from).collect()
}
