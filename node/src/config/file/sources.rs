//! The files of a configuration: `standin.toml`, then the fragments in the directory `standin.d` beside it.

use std::fs;
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use nix::unistd::geteuid;
use standin_core::text::{Problems, decode_strictly};

use super::ClusterFile;
use super::finding::Finding;
use super::key_line::KEY_LINE;
use super::reader::parse_sources;
use crate::os::instance;
use crate::os::launcher::Files;
use crate::os::located_error::LocatedError;
use crate::runtime::jobs::files::read_now;

/// In the run directory: a copy of the active file, for root alone, since commands may hold secrets.
pub const IN_FORCE: &str = "in-force.toml";
/// Beside it: copies of the active fragments.
const IN_FORCE_DIRECTORY: &str = "in-force.d";
const DIRECTORY: &str = "standin.d";

const FRAGMENTS_MAX: usize = 1_000;
/// The most bytes in all files together.
pub(crate) const SIZE_MAX: usize = 16 << 20;

/// The end of the error for a configuration that this user may not read.
const HOW_TO_READ: &str = "\nrun this command with `sudo`, or let one of your groups read the configuration";

/// The end of the error for a missing or empty configuration.
pub(super) fn how_to_create() -> &'static str {
    match instance::name() {
        Some(_) => "\nan instance needs a copy of its cluster's configuration",
        None => {
            "\n`standin init` creates a configuration\n`standind --template` prints a template with every option"
        }
    }
}

/// Whether the main file at `path` is missing, or neither it nor a fragment sets anything. Blocks.
pub(crate) fn is_unconfigured(path: &Path) -> bool {
    matches!(path.try_exists(), Ok(false)) || Sources::read(path).is_ok_and(|sources| sources.set_nothing())
}

/// Whether a file has only comments, blank lines, and the template's `key-file`.
pub(crate) fn sets_nothing(bytes: &[u8]) -> bool {
    let is_blank = |line: &str| line.is_empty() || line.starts_with('#') || line == KEY_LINE;
    decode_strictly(bytes).is_ok_and(|text| text.split(['\r', '\n']).map(str::trim).all(is_blank))
}

/// One file as it was read.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Source {
    pub(crate) path: PathBuf,
    pub(crate) bytes: Vec<u8>,
}

impl Source {
    pub(crate) fn render(&self, problems: &Problems) -> LocatedError {
        LocatedError::of_problems(&self.path.to_string_lossy(), &self.bytes, problems)
    }
}

/// All files of a configuration as they were read.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Sources {
    pub(crate) main: Source,
    fragments: Vec<Source>,
}

impl Sources {
    /// Reads the main file at `path`, and its fragments. Blocks.
    pub(crate) fn read(path: &Path) -> Result<Self, LocatedError> {
        let failed = |path: &Path, error: io::Error| {
            let needs_root = error.kind() == ErrorKind::PermissionDenied && !geteuid().is_root();
            LocatedError::at(path.display(), error).followed_by(if needs_root { HOW_TO_READ } else { "" })
        };
        let bytes = read_now(path).map_err(|error| {
            let advice = if error.kind() == ErrorKind::NotFound { how_to_create() } else { "" };
            failed(path, error).followed_by(advice)
        })?;
        let (directory, mut size) = (directory(path), bytes.len());
        let paths = fragments(&directory).map_err(|error| failed(&directory, error))?;
        if !paths.is_empty() {
            check_owner(path, &directory).map_err(|error| failed(&directory, error))?;
        }
        let mut sources = Self { main: Source { path: path.into(), bytes }, fragments: Vec::new() };
        for path in paths {
            let bytes = read_regular(&path).map_err(|error| failed(&path, error))?;
            size += bytes.len();
            if size > SIZE_MAX {
                return Err(failed(
                    &path,
                    io::Error::other("too large (expected at most 16 MiB in all files)"),
                ));
            }
            sources.fragments.push(Source { path, bytes });
        }
        Ok(sources)
    }

    /// Parses files that are not on disk, the main one first. The paths serve for messages.
    pub(crate) fn parse_texts<'a>(
        files: impl Iterator<Item = (PathBuf, &'a str)>,
    ) -> Result<ClusterFile, String> {
        let sources = Self::from_files(files.map(|(path, text)| (path.into(), text.into())).collect())?;
        Ok(parse_sources(&sources)?)
    }

    /// The form in which the daemon and its launcher exchange them.
    pub(crate) fn to_files(&self) -> Files {
        self.all().map(|one| (one.path.clone().into(), one.bytes.clone())).collect()
    }

    pub(crate) fn from_files(files: Files) -> Result<Self, String> {
        let mut all = files.into_iter().map(|(path, bytes)| Source { path: path.into(), bytes });
        Ok(Self { main: all.next().ok_or("the configuration has no file")?, fragments: all.collect() })
    }

    /// The main file first.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Source> {
        [&self.main].into_iter().chain(&self.fragments)
    }

    /// Whether no file [sets anything](sets_nothing).
    pub(super) fn set_nothing(&self) -> bool {
        self.all().all(|source| sets_nothing(&source.bytes))
    }

    /// The texts of files that have been parsed.
    pub(crate) fn texts(&self) -> Vec<&str> {
        self.all().map(|source| decode_strictly(&source.bytes).unwrap_or_default()).collect()
    }

    /// Replaces the copy in the run directory, which can be read like any configuration. Blocks.
    pub(crate) fn write_copy(&self, run: &Path) -> io::Result<()> {
        let write = |path: PathBuf, bytes: &[u8]| {
            // An existing copy would keep its mode.
            let _ = fs::set_permissions(&path, fs::Permissions::from_mode(0o600));
            fs::File::options()
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(path)?
                .write_all(bytes)
        };
        write(run.join(IN_FORCE), &self.main.bytes)?;
        let directory = run.join(IN_FORCE_DIRECTORY);
        match fs::remove_dir_all(&directory) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ if self.fragments.is_empty() => return Ok(()),
            _ => fs::DirBuilder::new().mode(0o700).create(&directory)?,
        }
        let copy = |one: &Source| write(directory.join(one.path.file_name().unwrap_or_default()), &one.bytes);
        self.fragments.iter().try_for_each(copy)
    }
}

impl ClusterFile {
    /// `FILE:LINE` for a line that is counted through all files, given the main file's path.
    pub(crate) fn place(&self, main: &Path, line: usize) -> String {
        let fragment = self.fragments.range(..=line).next_back();
        let (first, path) = fragment.map_or((1, main), |(first, path)| (*first, path));
        format!("{}:{}", path.display(), line + 1 - first)
    }

    /// A finding as `FILE:LINE: …`, in the same way.
    pub(crate) fn located(&self, main: &Path, finding: &Finding) -> String {
        self.error_of(main, finding).into()
    }

    /// The same as an error that knows its place.
    pub(crate) fn error_of(&self, main: &Path, finding: &Finding) -> LocatedError {
        LocatedError::at(self.place(main, finding.line), finding.describe())
    }
}

/// The directory with the fragments of a main file.
pub(crate) fn directory(main: &Path) -> PathBuf {
    main.with_file_name(if main.ends_with(IN_FORCE) { IN_FORCE_DIRECTORY } else { DIRECTORY })
}

/// The fragments in a directory that need not exist, in the order of their names' bytes. Editors' backups and lock
/// files are hidden, or have other endings.
pub(crate) fn fragments(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(directory) {
        // The target of a link may not be mounted yet.
        Err(error) if error.kind() == ErrorKind::NotFound && !directory.is_symlink() => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut paths = Vec::new();
    for entry in entries {
        let name = entry?.file_name();
        if name.as_bytes().ends_with(b".toml") && !matches!(name.as_bytes(), [b'.' | b'#' | b'~', ..]) {
            paths.push(directory.join(name));
        }
        if paths.len() > FRAGMENTS_MAX {
            return Err(io::Error::other(format!("too many files (expected at most {FRAGMENTS_MAX})")));
        }
    }
    paths.sort();
    Ok(paths)
}

/// A line for each entry of a main file's `standin.d` that is not read, except hidden files and obvious backups.
pub(crate) fn ignored_file_warnings(main: &Path) -> Vec<String> {
    let is_ignored = |entry: &fs::DirEntry| {
        let name = entry.file_name().to_string_lossy().into_owned();
        let endings = [".toml", "~", ".bak", ".orig", ".disabled", ".dpkg-old", ".rpmsave"];
        !name.starts_with(['.', '#', '~']) && !endings.iter().any(|ending| name.ends_with(ending))
    };
    let entries = fs::read_dir(directory(main)).into_iter().flatten().flatten().filter(is_ignored);
    let mut lines: Vec<_> = entries
        .map(|entry| format!("{} is ignored (expected a name that ends in .toml)", entry.path().display()))
        .collect();
    lines.sort();
    lines
}

/// Opening a pipe would block.
fn read_regular(path: &Path) -> io::Result<Vec<u8>> {
    match fs::metadata(path)?.is_file() {
        true => read_now(path),
        false => {
            Err(io::Error::other("not a regular file (expected one, or a name that does not end in .toml)"))
        }
    }
}

/// Beside a file in a place like /tmp, anyone could create the directory, and its commands would run as root.
fn check_owner(main: &Path, directory: &Path) -> io::Result<()> {
    let owner = fs::symlink_metadata(directory)?.uid();
    let is_shared = fs::metadata(directory.with_file_name("."))?.mode() & 0o002 != 0;
    if is_shared && owner != 0 && owner != fs::metadata(main)?.uid() {
        let what = "another user has created it where anyone can (expected root or the main file's owner)";
        return Err(io::Error::other(what));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::super::host::Host;
    use super::super::{parse, read};
    use super::*;

    const MAIN: &str = "nodes = { a = '10.0.0.1', b = '10.0.0.2' }\ntiming = 'fast'\nkey-file = '/key'\n\
                        [[address]]\naddress = '192.0.2.10/24'\ninterface = 'eth0'\ngroup = 'g'\npreempt = true\n\
                        [[check]]\nname = 'web'\ncommand = 'true'\n[commands]\nfit = 'true'";

    /// A directory with [`MAIN`] and these fragments, and the main file's path.
    fn tree(fragments: &[(&str, &str)]) -> (TempDir, PathBuf) {
        let root = tempfile::tempdir().unwrap();
        let main = root.path().join("standin.toml");
        fs::write(&main, MAIN).unwrap();
        fs::create_dir(directory(&main)).unwrap();
        fragments.iter().for_each(|(name, text)| fs::write(directory(&main).join(name), text).unwrap());
        (root, main)
    }

    #[test]
    fn fragments_are_read_in_order_as_part_of_the_file() {
        let first =
            "\u{feff}[[address]]\r\naddress = '192.0.2.20/24'\r\ninterface = 'eth9'\r\nchecks = 'db'\r\n";
        let second = "port = 4000\n[[address]]\naddress = '192.0.2.5/24'\ninterface = 'eth0'\nprefer = 'b'\n\
                      [[check]]\nname = 'db'\ncommand = 'true'\n[commands]\nunfit = 'false'";
        let ignored =
            [".a.toml", ".#a.toml", "#a.toml#", "a.toml~", "a.toml.bak", "a.toml.dpkg-old", "README"];
        let mut all = vec![("20.toml", second), ("100.toml", first), ("empty.toml", "")];
        all.extend(ignored.map(|name| (name, "not TOML")));
        let (root, main) = tree(&all);
        let file = read(&main).unwrap();
        let addresses: Vec<_> = file.addresses.iter().map(|one| one.public.address.to_string()).collect();
        assert_eq!(addresses, ["192.0.2.10", "192.0.2.20", "192.0.2.5"]);
        assert_eq!(
            (file.port, file.checks.len(), &file.addresses[2].prefer[..]),
            (Some(4000), 2, &file.nodes[1..])
        );
        assert!(file.commands.fit.is_some() && file.commands.unfit.is_some());
        let host = Host { interfaces: [("eth0".into(), true)].into(), ..Host::default() };
        assert!(
            file.located(&main, &file.role_of(&host).complaints(&host)[0])
                .contains("standin.d/100.toml:1: there is no interface eth9")
        );

        // The copy has the active fragments, and only those.
        let copy = || {
            Sources::read(&main).unwrap().write_copy(root.path()).unwrap();
            read(&root.path().join(IN_FORCE)).unwrap()
        };
        assert_eq!(copy().to_config(), file.to_config());
        fs::remove_dir_all(directory(&main)).unwrap();
        assert_eq!(copy(), parse(MAIN).unwrap());
    }

    #[test]
    fn a_conflict_names_both_files_and_lines() {
        let address = |address: &str| format!("[[address]]\naddress = '{address}/24'\ninterface = 'eth0'\n");
        let first = format!("\n\n{}", address("192.0.2.20-192.0.2.30"));
        for (text, place, end) in [
            ("\ntiming = 'fast'".into(), "2:1", "`timing` is already set; see standin.toml:2"),
            ("nodes = '10.0.0.1'".into(), "1:1", "`nodes` is already set; see standin.toml:1"),
            ("[commands]\nfit = 'x'".into(), "2:1", "`fit` is already set; see standin.toml:13"),
            ("[[check]]\nname = 'web'\ntcp = 'a:1'".into(), "2:8", "is called `web`; see standin.toml:10"),
            (address("192.0.2.10"), "2:11", "already has a section; see standin.toml:5"),
            (address("192.0.2.25"), "2:11", "already has a section; see standin.d/a.toml:4"),
            (address("10.0.0.2"), "2:11", "a node's own address; see standin.toml:1"),
            (
                address("192.0.2.9") + "group = 'g'\npreempt = false",
                "5:11",
                "serves both; see standin.toml:5",
            ),
            ("\n\nprot = 1".into(), "3:1", "`prot` is not an option"),
            ("port = “1”".into(), "1:8", "typographic quotes"),
        ] {
            let (root, main) = tree(&[("a.toml", &first), ("b.toml", &text)]);
            let error = read(&main).unwrap_err().replace(&format!("{}/", root.path().display()), "");
            let line = error.lines().next().unwrap();
            assert!(
                line.starts_with(&format!("standin.d/b.toml:{place}: ")) && line.ends_with(end),
                "{error}"
            );
        }
    }

    #[test]
    fn a_fragment_that_cannot_be_read_is_an_error() {
        let (_root, main) = tree(&[]);
        let fragment = directory(&main).join("a.toml");
        std::os::unix::fs::symlink("nowhere", &fragment).unwrap();
        assert!(read(&main).unwrap_err().contains("a.toml: No such file"));
        fs::remove_file(&fragment).unwrap();
        fs::create_dir(&fragment).unwrap();
        assert!(read(&main).unwrap_err().contains("a.toml: not a regular file"));
        (0..FRAGMENTS_MAX)
            .for_each(|at| fs::write(fragment.with_file_name(format!("{at}.toml")), "").unwrap());
        assert!(read(&main).unwrap_err().contains("standin.d: too many files"));
    }
}
