//! A node's files, which are CTDB's own for either daemon.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use crate::Result;
use crate::options::Options;
use crate::program::Program;
use crate::shell::io;
use crate::switch::{Network, private_address};

/// What a node keeps over a power loss.
pub(crate) const KEPT: [&str; 3] = ["etc", "lib", "log"];

/// Copied from the stock package where it is installed.
const STOCK: &[&str] = &["functions", "notify.sh", "debug-hung-script.sh", "script.options"];

/// Where Debian keeps the scripts that `events/legacy` links to.
const SCRIPTS: &str = "/usr/share/ctdb/events/legacy";

/// The lock that all nodes can always reach, as a node sees it.
pub(crate) const LOCK: &str = "/run/shared/lock";

/// Writes everything a program reads before it starts.
pub(crate) fn write(folder: &Path, program: &Program, options: &Options) -> Result<()> {
    for kind in ["volatile", "persistent", "state"] {
        make_folder(&folder.join("lib").join(kind))?;
    }
    let etc = folder.join("etc");
    make_folder(&etc.join("events/notification"))?;
    for name in STOCK {
        let stock = Path::new("/etc/ctdb").join(name);
        if stock.exists() {
            io(&stock, fs::copy(&stock, etc.join(name)))?;
        }
    }
    scripts(&etc, program, &[], &[])?;
    // 10.interface wants a packet filter that this kernel may not have; releasing works without.
    for name in ["iptables", "ip6tables"] {
        stub(&etc, name, "exit 0")?;
    }

    let nodes: String = (0..options.programs.len()).map(|node| private_address(node) + "\n").collect();
    let public: String = options
        .addresses()
        .iter()
        .map(|address| format!("{address}/16 {}\n", Network::Public.interface()))
        .collect();
    let tunables: String = options.tunables.iter().map(|(name, value)| format!("{name}={value}\n")).collect();
    put(&etc.join("ctdb.conf"), &conf(options))?;
    put(&etc.join("nodes"), &nodes)?;
    put(&etc.join("public_addresses"), &public)?;
    put(&etc.join("ctdb.tunables"), &tunables)
}

fn conf(options: &Options) -> String {
    let mut text =
        String::from("[logging]\n\tlocation = file:/var/log/ctdb/log.ctdb\n\tlog level = NOTICE\n");
    if options.lock {
        text += &format!("[cluster]\n\tcluster lock = {LOCK}\n");
    }
    text
}

/// The event scripts a program is meant to run with these arguments. By leases there is also the one that the package
/// `ctdb` has enabled: it must not touch addresses.
pub(crate) fn scripts(etc: &Path, program: &Program, arguments: &[String], more: &[&str]) -> Result<()> {
    let legacy = etc.join("events/legacy");
    if legacy.exists() {
        io(&legacy, fs::remove_dir_all(&legacy))?;
    }
    make_folder(&legacy)?;
    let is_other_mode = |argument: &String| argument == "--no-quorum" || argument.starts_with("--config");
    let by_leases =
        matches!(program, Program::Standind { strict: false, .. }) && !arguments.iter().any(is_other_mode);
    for name in program.scripts().iter().chain(by_leases.then_some(&"10.interface")).chain(more) {
        let link = legacy.join(format!("{name}.script"));
        io(&link, symlink(format!("{SCRIPTS}/{name}.script"), &link))?;
    }
    Ok(())
}

/// A shell script that a node finds by a program's name.
pub(crate) fn stub(etc: &Path, name: &str, body: &str) -> Result<()> {
    make_folder(&etc.join("stubs"))?;
    put_program(&etc.join("stubs").join(name), &format!("#!/bin/sh\n{body}\n"))
}

pub(crate) fn put_program(path: &Path, text: &str) -> Result<()> {
    put(path, text)?;
    io(path, fs::set_permissions(path, fs::Permissions::from_mode(0o755)))
}

pub(crate) fn make_folder(path: &Path) -> Result<()> {
    io(path, fs::create_dir_all(path))
}

pub(crate) fn put(path: &Path, text: &str) -> Result<()> {
    io(path, fs::write(path, text))
}

pub(crate) fn read(path: &Path) -> Result<String> {
    io(path, fs::read_to_string(path))
}
