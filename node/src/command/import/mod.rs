//! `standin import`: a `standin.toml` from what keepalived or CTDB went by, and what has no counterpart there.
//!
//! Reading order: this file, `keepalived` (its language), `ctdb`, `cluster` (the hosts' files → one cluster), `nodes`,
//! `units` (addresses that move together), `scores`, `timing`, `checks`, `probe`, `commands`, `draft` (the new file, which is always
//! accepted), `notes` (what a person has to know), `comments`.

mod checks;
mod cluster;
mod commands;
mod comments;
mod ctdb;
pub(super) mod draft;
mod keepalived;
mod nodes;
mod notes;
pub(super) mod probe;
mod scores;
mod timing;
mod units;

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use self::keepalived::host::Host;
use self::notes::Notes;

pub use self::notes::{Kind, Note, report};

/// The most files or folders at once: each is a host's.
const PATHS_MAX: usize = 250;

/// What came of an import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Imported {
    /// A `standin.toml` that `standin check --no-host` accepts.
    pub toml: String,
    /// What it does not say, or says otherwise.
    pub notes: Vec<Note>,
}

/// What the command's flags change.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Options {
    /// The extra files will be written. Otherwise the notes say what those must contain.
    pub(crate) writes_files: bool,
}

/// A file that the new configuration needs beside itself.
pub(crate) struct ExtraFile {
    pub(crate) name: String,
    pub(crate) text: String,
    /// What to do if it is not written.
    pub(crate) otherwise: String,
    /// False if an existing file of that name has the operator's own settings.
    pub(crate) is_replaceable: bool,
}

/// An import, with what only the command needs.
pub(crate) struct Conversion {
    pub(crate) imported: Imported,
    pub(crate) extra_files: Vec<ExtraFile>,
    /// The files that were read, also the included ones.
    pub(crate) inputs: Vec<PathBuf>,
    /// How many hosts ran keepalived; none for CTDB.
    pub(crate) keepalived_hosts: Option<usize>,
}

/// Makes one file of those of all hosts: of each its `keepalived.conf`, or its folder of CTDB's.
///
/// `nodes` are the hosts' own addresses in the order of the files, where these do not say them.
///
/// # Errors
/// A file cannot be read, or they do not make a cluster.
pub fn import(paths: &[PathBuf], nodes: &[IpAddr]) -> Result<Imported, String> {
    convert(paths, nodes, Options::default()).map(|conversion| conversion.imported)
}

pub(crate) fn convert(paths: &[PathBuf], nodes: &[IpAddr], options: Options) -> Result<Conversion, String> {
    if paths.len() > PATHS_MAX {
        return Err(format!("{} files are too many (expected at most {PATHS_MAX})", paths.len()));
    }
    let mut notes = Notes::default();
    let folders = paths.iter().filter(|path| ctdb::is_folder(path)).count();
    let (draft, extra_files) = if folders == paths.len() {
        (ctdb::cluster(paths, &mut notes)?, Vec::new())
    } else if folders > 0 {
        return Err(
            "these files belong to two programs (expected either CTDB directories or keepalived.conf files)"
                .to_owned(),
        );
    } else {
        let mut hosts = Vec::new();
        for path in paths {
            hosts.extend(keepalived::no_instance::hosts_with_instances(&file_of(path)?, &mut notes)?);
        }
        cluster::cluster(&mut hosts, nodes, options, &mut notes)?
    };
    let text = draft.write(&mut notes)?;
    let from: Vec<_> =
        paths.iter().map(|path| path.display().to_string().replace(char::is_control, "?")).collect();
    let toml = format!("# From {}, by `standin import`.\n{text}", from.join(", "));
    Ok(Conversion {
        inputs: notes.files().iter().map(PathBuf::from).chain(paths.iter().cloned()).collect(),
        imported: Imported { toml, notes: notes.into_notes() },
        extra_files,
        keepalived_hosts: (folders == 0).then_some(draft.nodes.len()),
    })
}

/// The addresses that a `keepalived.conf` has hosts serve; none if it cannot be read.
#[must_use]
pub fn addresses_of_keepalived(path: &Path) -> Vec<IpAddr> {
    let hosts = keepalived::host::hosts(path, &mut Notes::default()).unwrap_or_default();
    hosts.iter().flat_map(Host::addresses).map(|(_, address)| address.address).collect()
}

/// The file itself, or that in a folder of keepalived's.
fn file_of(path: &Path) -> Result<PathBuf, String> {
    let inside = path.join("keepalived.conf");
    match (path.is_dir(), inside.is_file()) {
        (true, true) => Ok(inside),
        (true, false) => Err(format!(
            "{}: there is neither keepalived.conf nor a CTDB file (expected /etc/keepalived or /etc/ctdb)",
            path.display()
        )),
        (false, _) => Ok(path.to_owned()),
    }
}
