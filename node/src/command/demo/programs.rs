//! Finds the programs that the demo runs.

use std::env;
use std::path::{Path, PathBuf};

use crate::command::failure::{Failure, Outcome};

/// Searched after the `PATH`, which often lacks `sbin`.
const SYSTEM: [&str; 6] = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];
/// What `hosts.sh` needs besides coreutils, and the package of each.
const TOOLS: [(&str, &str); 6] = [
    ("bash", "bash"),
    ("ip", "iproute2 or iproute"),
    ("mount", "mount or util-linux"),
    ("nsenter", "util-linux"),
    ("setsid", "util-linux"),
    ("unshare", "util-linux"),
];

pub(super) struct Programs {
    /// Standin's programs by name.
    pub(super) own: Vec<(&'static str, PathBuf)>,
    /// The directories of all others, without symbolic links: those may lead through `/run`, which the demo hides.
    pub(super) path: Vec<PathBuf>,
}

pub(super) fn find() -> Outcome<Programs> {
    let inherited = env::var_os("PATH").unwrap_or_default();
    let path = env::split_paths(&inherited).filter(|one| one.is_absolute()).chain(SYSTEM.map(PathBuf::from));
    let path: Vec<_> = path.filter_map(|directory| directory.canonicalize().ok()).collect();
    let standin = env::current_exe()
        .map_err(|error| Failure::config(format!("cannot find this program in /proc: {error}")))?;
    // Cargo puts all programs into one directory. The packages and the tarball have `bin` and `sbin`.
    let beside = standin.parent().unwrap_or(Path::new("/"));
    let nearest_first = [&[beside.to_owned(), beside.with_file_name("sbin")][..], &path].concat();
    let mut own = vec![("standin", standin)];
    let mut missing = String::new();
    match search(&nearest_first, "standind") {
        Some(standind) => own.push(("standind", standind)),
        None => missing += "\n  standind: expected beside this program, in ../sbin, or in the PATH",
    }
    own.extend(search(&nearest_first, "standin-sim").map(|simulator| ("standin-sim", simulator)));
    for (tool, package) in TOOLS.into_iter().filter(|(tool, _)| search(&path, tool).is_none()) {
        missing += &format!("\n  {tool}: install the package {package}");
    }
    if !missing.is_empty() {
        return Err(Failure::config(format!("the demo needs programs that are missing:{missing}")));
    }
    Ok(Programs { own, path })
}

fn search(directories: &[PathBuf], name: &str) -> Option<PathBuf> {
    directories.iter().find_map(|directory| which::which(directory.join(name)).ok())
}
