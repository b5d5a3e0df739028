//! Other programs on this host that manage floating addresses, and those that they serve here.

use std::collections::BTreeSet;
use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use standin_ctdb::files::public_addresses::PublicAddresses;

use crate::command::import::addresses_of_keepalived;

const KEEPALIVED_FILE: &str = "/etc/keepalived/keepalived.conf";

/// Such a program, which runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OtherProgram {
    /// As people call it.
    pub name: &'static str,
    /// The addresses in its configuration, served here or not; none if that cannot be read.
    pub addresses: BTreeSet<IpAddr>,
}

/// The other programs that run in this host's network.
#[must_use]
pub fn running() -> Vec<OtherProgram> {
    let mut found: Vec<OtherProgram> = Vec::new();
    for (process, command) in processes() {
        let (name, addresses) = match command.as_str() {
            "keepalived" => ("keepalived", addresses_of_keepalived(&configuration(&process))),
            "pacemakerd" | "corosync" => {
                ("Pacemaker", of_pacemaker(Path::new("/var/lib/pacemaker/cib/cib.xml")))
            }
            "ctdbd" => ("ctdbd", of_ctdb(Path::new("/etc/ctdb/public_addresses"))),
            _ => continue,
        };
        match found.iter_mut().find(|known| known.name == name) {
            Some(known) => known.addresses.extend(addresses),
            None => found.push(OtherProgram { name, addresses: addresses.into_iter().collect() }),
        }
    }
    found.sort_by_key(|program| program.name);
    found
}

/// The directory in `/proc` and the name of each process in this host's network.
fn processes() -> impl Iterator<Item = (PathBuf, String)> {
    let all = fs::read_dir("/proc").into_iter().flatten().flatten().map(|entry| entry.path());
    let network = |process: &Path| fs::read_link(process.join("ns/net")).ok();
    let own = network(Path::new("/proc/self"));
    all.filter(move |process| own.is_some() && network(process) == own).map(|process| {
        let command = fs::read_to_string(process.join("comm")).unwrap_or_default().trim().to_owned();
        (process, command)
    })
}

/// Whether [`running`] has read the file of each keepalived. One in a container has another file at the same path.
pub(super) fn can_read_keepalived() -> bool {
    processes().filter(|(_, command)| command == "keepalived").all(|(process, _)| {
        let file = configuration(&process);
        let in_its_root = process.join("root").join(file.strip_prefix("/").unwrap_or(&file));
        fs::read(&file).is_ok_and(|ours| fs::read(in_its_root).is_ok_and(|its| its == ours))
    })
}

/// The addresses of the keepalived that systemd starts at boot, if it is enabled.
pub(super) fn of_enabled_keepalived() -> BTreeSet<IpAddr> {
    let units = Path::new("/etc/systemd/system");
    let is_masked =
        fs::read_link(units.join("keepalived.service")).is_ok_and(|to| to == Path::new("/dev/null"));
    match units.join("multi-user.target.wants/keepalived.service").exists() && !is_masked {
        true => addresses_of_keepalived(Path::new(KEEPALIVED_FILE)).into_iter().collect(),
        false => BTreeSet::new(),
    }
}

/// The file that a keepalived was started with.
fn configuration(process: &Path) -> PathBuf {
    let line = fs::read(process.join("cmdline")).unwrap_or_default();
    let line = String::from_utf8_lossy(&line).into_owned();
    let words: Vec<&str> = line.split('\0').collect();
    let named = words.iter().enumerate().find_map(|(at, word)| match *word {
        "-f" | "--use-file" => words.get(at + 1).copied(),
        word => word.strip_prefix("--use-file=").or_else(|| word.strip_prefix("-f")),
    });
    let file = named.filter(|file| !file.is_empty()).unwrap_or(KEEPALIVED_FILE);
    fs::read_link(process.join("cwd")).unwrap_or_default().join(file)
}

/// Each address that is a whole value there: `<nvpair name="ip" value="192.0.2.10"/>`.
fn of_pacemaker(file: &Path) -> Vec<IpAddr> {
    let text = fs::read_to_string(file).unwrap_or_default();
    text.split('"').filter_map(|value| value.parse().ok()).collect()
}

fn of_ctdb(file: &Path) -> Vec<IpAddr> {
    let read = PublicAddresses::parse(&fs::read(file).unwrap_or_default()).unwrap_or_default();
    read.entries().iter().map(|entry| entry.address).collect()
}
