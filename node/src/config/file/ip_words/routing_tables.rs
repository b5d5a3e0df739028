//! The names of routing tables, which each host defines in the files of `ip`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use super::number;

const DIRECTORIES: [&str; 3] = ["/etc/iproute2", "/usr/share/iproute2", "/usr/lib/iproute2"];

static OTHER_HOST: OnceLock<OtherHost> = OnceLock::new();

struct OtherHost {
    name: String,
    tables: BTreeMap<String, u32>,
}

/// The number of each name. The first definition counts.
pub(crate) fn of_this_host() -> BTreeMap<String, u32> {
    let mut tables = BTreeMap::new();
    for file in DIRECTORIES.iter().flat_map(|directory| files_in(Path::new(directory))) {
        for line in fs::read_to_string(file).unwrap_or_default().lines() {
            let mut words = line.split('#').next().unwrap_or_default().split_whitespace();
            if let Some(table) = words.next().and_then(number)
                && let Some(name) = words.next()
            {
                tables.entry(name.into()).or_insert(table);
            }
        }
    }
    tables
}

/// From now on, this process reads a configuration with the tables of another host. To be called once.
pub(crate) fn use_those_of(host: &str, tables: BTreeMap<String, u32>) {
    OTHER_HOST.get_or_init(|| OtherHost { name: host.into(), tables });
}

pub(super) fn number_of(name: &str) -> Option<u32> {
    match OTHER_HOST.get() {
        Some(other) => other.tables.get(name).copied(),
        None => of_this_host().remove(name),
    }
}

/// What a message calls the host whose tables count.
pub(super) fn host() -> &'static str {
    OTHER_HOST.get().map_or("this host", |other| &other.name)
}

fn files_in(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory.join("rt_tables.d")).into_iter().flatten().flatten();
    let parts =
        entries.map(|entry| entry.path()).filter(|path| path.extension().is_some_and(|it| it == "conf"));
    parts.chain([directory.join("rt_tables")]).collect()
}
