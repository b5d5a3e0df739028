//! A folder of CTDB's, such as `/etc/ctdb`.

use std::collections::BTreeMap;
use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use standin_base::manual;
use standin_core::text::decode;
use standin_core::time::Duration;
use standin_ctdb::files::public_addresses::{PublicAddress, PublicAddresses};
use standin_ctdb::files::{ctdb_conf, home_nodes, nodes::Nodes, tunables};

use super::draft::{Draft, Section, duration, interfaces, list, name, quoted};
use super::notes::{Kind, Notes, Place, quoted as shown};
use crate::config::words::shell_word;
use crate::runtime::jobs::files::{parsed, parsed_if_there, read_if_there, tunables_files};
use crate::runtime::jobs::scripts::is_enabled;

/// Scripts that only serve CTDB itself.
const OWN: [&str; 4] = ["00.ctdb", "01.reclock", "05.system", "10.interface"];
/// Scripts of services that keep state in CTDB's databases, or are told by them what to do.
const SERVICES: [&str; 7] =
    ["06.nfs", "20.multipathd", "31.clamd", "40.vsftpd", "41.httpd", "60.nfs", "95.database"];

/// Whether this folder has such files.
pub(super) fn is_folder(path: &Path) -> bool {
    ["nodes", "public_addresses", "ctdb.conf"].iter().any(|name| path.join(name).exists())
}

/// Reads the folders of one or more nodes.
///
/// # Errors
/// What is wrong with a file that is needed.
pub(super) fn cluster(folders: &[PathBuf], notes: &mut Notes) -> Result<Draft, String> {
    let mut nodes: Vec<IpAddr> = Vec::new();
    let mut served: Vec<(Place, PublicAddress)> = Vec::new();
    let mut home = BTreeMap::new();
    let mut checks = Vec::new();
    let (mut returns, mut taken) = (true, Vec::new());
    for folder in folders {
        let path = folder.join("nodes");
        let numbered = parsed(&path, Nodes::parse)?;
        let all: Vec<IpAddr> = numbered.iter().filter_map(|(_, address)| address).collect();
        if !nodes.is_empty() && nodes != all {
            return Err(format!("{}: its nodes differ from those in the first directory", path.display()));
        }
        nodes = all;
        let path = folder.join("public_addresses");
        let file = notes.file(&path);
        let with_text = |bytes: &[u8]| Ok((PublicAddresses::parse(bytes)?, decode(bytes).into_owned()));
        match parsed_if_there(&path, with_text)? {
            Some((read, text)) => add(read.entries(), &text, file, &mut served),
            None => {
                let what = "this node serves no address: list it in `witnesses`";
                notes.add(Kind::Missing, Place { file, line: 1 }, what);
            }
        }
        if let Ok(Some(bytes)) = read_if_there(&folder.join("home_nodes")) {
            let (homes, _) = home_nodes::parse(&bytes, numbered.count());
            home.extend(homes.iter().filter_map(|(address, pnn)| Some((*address, numbered.address(*pnn)?))));
        }
        returns &= settings(folder, notes);
        checks.extend(scripts(folder, &mut taken, notes));
    }
    let mut sections: Vec<Section> = served
        .into_iter()
        .map(|(place, one)| {
            Section::new("[[address]]", place)
                .required("address", quoted(&format!("{}/{}", one.address, one.bits)))
                .required("interface", interfaces(&one.interfaces))
                .optional("prefer", home.get(&one.address).map(|node| list(&[node])))
        })
        .collect();
    if returns {
        sections
            .push(Section::new("[placement]", Place::default()).optional("return-home", Some("true".into())));
    }
    sections.extend(checks);
    Ok(Draft { nodes, timing: None, announcement_rate: None, sections })
}

/// Each address once, with all interfaces that nodes have for it.
fn add(entries: &[PublicAddress], text: &str, file: usize, served: &mut Vec<(Place, PublicAddress)>) {
    let lines: BTreeMap<IpAddr, usize> = text
        .lines()
        .zip(1..)
        .filter_map(|(line, number)| Some((line.trim().split('/').next()?.parse().ok()?, number)))
        .collect();
    let known: BTreeMap<IpAddr, usize> =
        served.iter().enumerate().map(|(at, (_, one))| (one.address, at)).collect();
    for entry in entries {
        match known.get(&entry.address) {
            Some(at) => {
                let interfaces = &mut served[*at].1.interfaces;
                let new = entry.interfaces.iter().filter(|name| !interfaces.contains(name));
                let new: Vec<_> = new.cloned().collect();
                interfaces.extend(new);
            }
            None => {
                let line = lines.get(&entry.address).copied().unwrap_or(1);
                served.push((Place { file, line }, entry.clone()));
            }
        }
    }
}

/// Reads tunables and `ctdb.conf`: whether addresses are spread again once a node is back.
fn settings(folder: &Path, notes: &mut Notes) -> bool {
    let mut returns = true;
    for path in tunables_files(folder) {
        let Ok(Some(bytes)) = read_if_there(&path) else { continue };
        let (read, problems) = tunables::parse_lenient(&bytes);
        returns &= read.get("NoIPFailback") != Some(1);
        let file = notes.file(&path);
        for problem in problems.iter() {
            let what = format!("{}: CTDB ignores the line", problem.what);
            notes.mistake(Place { file, line: problem.line }, what);
        }
        for (line, number) in decode(&bytes).lines().zip(1..) {
            let name = line.split('=').next().unwrap_or_default().trim();
            if !name.is_empty() && !name.starts_with('#') && !name.eq_ignore_ascii_case("NoIPFailback") {
                let what = "settings of CTDB's protocol, recoveries and databases";
                notes.irrelevant(Place { file, line: number }, what);
            }
        }
    }
    let path = folder.join("ctdb.conf");
    if let Ok(Some(bytes)) = read_if_there(&path) {
        let file = notes.file(&path);
        let conf = ctdb_conf::read(&bytes).conf;
        let place = |option: &str| {
            let line = decode(&bytes).lines().position(|line| line.trim_start().starts_with(option));
            Place { file, line: line.map_or(1, |line| line + 1) }
        };
        if conf.lock().is_some() {
            let option = if conf.cluster_lock.is_some() { "cluster lock" } else { "recovery lock" };
            notes.add(Kind::Needless, place(option), "a majority of nodes decides, without a lock");
        }
        if conf.nodes_list.is_some() {
            let what = "`nodes list`: the nodes were read from the file `nodes`: write the active ones into `nodes = …`";
            notes.add(Kind::Missing, place("nodes list"), what);
        }
    }
    returns
}

/// Event scripts: of those that are not CTDB's own, the event `monitor` is a check.
fn scripts(folder: &Path, taken: &mut Vec<String>, notes: &mut Notes) -> Vec<Section> {
    let found = fs::read_dir(folder.join("events/legacy")).into_iter().flatten().flatten();
    let mut scripts: Vec<_> = found.map(|entry| entry.path()).collect();
    scripts.retain(|path| {
        let runs = path.metadata().is_ok_and(|script| is_enabled(&script));
        runs && path.extension().is_some_and(|extension| extension == "script")
    });
    scripts.sort_unstable();
    let mut checks = Vec::new();
    for path in scripts {
        let script = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let place = Place { file: notes.file(&path), line: 1 };
        if OWN.contains(&script.as_str()) || taken.contains(&script) {
            continue;
        }
        if ["48.netbios", "49.winbind", "50.samba"].contains(&script.as_str()) {
            let what = "the service queries CTDB: keep ctdbd for its databases, and run Standin beside it \
                (docs/ctdb/samba.md)";
            notes.add(Kind::Missing, place, manual::installed(what));
            continue;
        }
        if SERVICES.contains(&script.as_str()) {
            let what = "the service queries CTDB: keep this cluster on CTDB's files, where `standind` can replace \
                ctdbd (docs/ctdb/replace-ctdbd.md), or add a [[check]] of your own";
            notes.add(Kind::Missing, place, manual::installed(what));
            continue;
        }
        let what = format!(
            "{}: its `monitor` event is now a health check; for `takeip` and `releaseip` set `address-up` and \
             `address-down`",
            shown(&script)
        );
        notes.add(Kind::Different, place, what);
        // The folder may be a copy of a host's.
        let there = format!("/etc/ctdb/events/legacy/{script}.script");
        let command = format!("CTDB_BASE=/etc/ctdb {} monitor", shell_word(&there));
        checks.push(
            Section::new("[[check]]", place)
                .required("name", quoted(&name(&script, taken)))
                .required("command", quoted(&command))
                .optional("every", Some(duration(Duration::from_secs(15))))
                .optional("timeout", Some(duration(Duration::from_secs(30))))
                .optional("down-after", Some("1".to_owned()))
                .optional("up-after", Some("1".to_owned())),
        );
    }
    checks
}
