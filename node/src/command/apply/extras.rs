//! What the text of a configuration omits: the bytes and modes of its files, and its scripts.
//!
//! A file is named by its path from the configuration's directory, in which the main file always is `standin.toml`. A script
//! is named by its absolute path.
//!
//! # Modes and owners
//!
//! The *source* is the host on which `apply` runs. A file may hold a password, so a copy keeps the source's mode, and an
//! existing file never becomes more readable.
//!
//! - A new directory gets the mode that it has on the source. A directory that Standin already uses keeps its mode, because
//!   the host's checks may run as other users.
//! - So if `/etc/standin` has mode 700 on the source and 755 on another host, the configuration and any new or changed script
//!   become private on that host instead. An unchanged script keeps its permissions.
//! - A file that is new, or ceases to be public, gets the owner and group that it has on the source, if the host has them. If
//!   the applied file is not the source's own configuration, that owner is root.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::unistd::{Group, User};
use serde::{Deserialize, Serialize};
use standin_core::text::{Problems, decode_strictly};

use super::files::{Files, MAIN, text_of};
use super::versions::History;
use crate::os::instance;
use crate::runtime::jobs::files::read_now;

/// The name of the configuration's directory.
pub(super) const TOP: &str = ".";

/// The settings of the packaged script `notify`. They may hold a secret, and may differ between hosts.
pub(super) const NOTIFY_SETTINGS: &str = "/etc/standin/notify.conf";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Extras {
    /// The files that are not plain UTF-8.
    pub(super) encoded: BTreeMap<String, Vec<u8>>,
    /// Of files, scripts and their directories.
    pub(super) access: BTreeMap<String, Access>,
    /// The scripts to be written.
    pub(super) scripts: BTreeMap<String, Vec<u8>>,
    /// Their histories.
    pub(super) histories: BTreeMap<String, History>,
}

/// Who may use a file or directory. Hosts number their users differently, so owners have names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Access {
    pub(super) mode: u32,
    pub(super) is_directory: bool,
    pub(super) user: Option<String>,
    pub(super) group: Option<String>,
}

impl Access {
    /// That of a file which belongs to root.
    pub(super) fn with_mode(mode: u32) -> Self {
        Self { mode, ..Self::default() }
    }

    pub(super) fn of(file: &Metadata) -> Self {
        Self {
            mode: file.mode() & 0o777,
            is_directory: file.is_dir(),
            user: User::from_uid(file.uid().into()).ok().flatten().map(|user| user.name),
            group: Group::from_gid(file.gid().into()).ok().flatten().map(|group| group.name),
        }
    }

    /// The mode for a file that has the mode `existing`: only its owner may gain the right to read or write.
    pub(super) const fn narrowed(&self, existing: u32) -> u32 {
        // A user who can read a script could run a copy of it.
        let runnable = if self.is_directory { 0 } else { (existing & 0o044) >> 2 };
        self.mode & (existing | 0o700 | runnable)
    }

    /// Whether other users cannot read the file, or enter the directory.
    pub(super) const fn is_private(&self) -> bool {
        self.mode & if self.is_directory { 0o001 } else { 0o004 } == 0
    }
}

/// The directory that holds scripts, and whose mode is Standin's business.
pub(super) fn own_directory() -> &'static Path {
    Path::new(instance::CONFIG).parent().expect("the path is absolute")
}

/// Where a named file or directory is, beside this main file. None for a directory that is not Standin's own.
pub(super) fn path_of(name: &str, main: &Path) -> Option<PathBuf> {
    match name {
        MAIN => Some(main.into()),
        TOP => main.parent().filter(|directory| directory.starts_with(own_directory())).map(PathBuf::from),
        _ => Some(main.with_file_name("").join(name)),
    }
}

/// A directory that the other hosts do not get may protect a file, such as the target of a link. Then its mode has to do that.
pub(super) fn protect_hidden(all: &mut BTreeMap<String, Access>, main: &Path) {
    let real = |name: &str| path_of(name, main)?.canonicalize().ok();
    let directories = all.iter().filter(|(_, access)| access.is_directory).map(|(name, _)| name.as_str());
    let copied: Vec<_> = directories.chain([TOP]).filter_map(real).collect();
    let hides = |directory: &Path| {
        !copied.iter().any(|one| one == directory)
            && fs::metadata(directory).is_ok_and(|it| it.mode() & 0o001 == 0)
    };
    for (name, access) in all {
        if real(name).is_some_and(|path| path.ancestors().skip(1).any(hides)) {
            access.mode &= 0o770;
        }
    }
}

/// The `wanted` modes for a host that has the `existing` ones. Its directories stay as they are, since its checks may run as other
/// users. A file that only a private directory protects gets a private mode instead.
pub(super) fn for_host(
    wanted: &BTreeMap<String, Access>,
    existing: &BTreeMap<String, Access>,
) -> BTreeMap<String, Access> {
    let mut all = wanted.clone();
    for (directory, access) in wanted.iter().filter(|(_, access)| access.is_directory) {
        let Some(theirs) = existing.get(directory) else { continue };
        all.remove(directory);
        let admits_others = theirs.mode & 0o001 != 0;
        let admits_group = theirs.mode & 0o010 != 0;
        let is_same_group = access.mode & 0o010 != 0 && access.group == theirs.group;
        let is_exposed = access.is_private() && (admits_others || admits_group && !is_same_group);
        for (name, inside) in &mut all {
            if is_exposed && (directory == TOP || Path::new(name).starts_with(directory)) {
                inside.mode &= 0o700;
            }
        }
    }
    all
}

impl Extras {
    /// Those of a daemon's files.
    pub(super) fn read(files: &Files, main: &Path) -> Self {
        let mut extras = Self::read_plain(files, main);
        protect_hidden(&mut extras.access, main);
        extras
    }

    /// With the access to the directory that the daemon's files are in, also if these come from elsewhere.
    pub(super) fn in_directory_of(mut self, own: &Self) -> Self {
        self.access.extend(own.access.get(TOP).map(|access| (TOP.into(), access.clone())));
        self
    }

    /// Those of files elsewhere. They are to become root's, and nobody else may change them then.
    pub(super) fn read_draft(files: &Files, main: &Path) -> Self {
        let mut extras = Self::read_plain(files, main);
        extras.access.remove(TOP);
        for access in extras.access.values_mut() {
            *access =
                Access { mode: access.mode & 0o755, is_directory: access.is_directory, ..Access::default() };
        }
        extras
    }

    fn read_plain(files: &Files, main: &Path) -> Self {
        let mut extras = Self::default();
        for (name, text) in files.named() {
            let Some(path) = path_of(&name, main) else { continue };
            if let Ok(bytes) = read_now(&path)
                && bytes != text.as_bytes()
            {
                extras.encoded.insert(name.clone(), bytes);
            }
            let directory = name.rsplit_once('/').map_or(TOP, |(directory, _)| directory);
            for name in [name.as_str(), directory] {
                let file = path_of(name, main).and_then(|path| fs::metadata(path).ok());
                // A pipe has no mode worth copying.
                if let Some(file) = file.filter(|file| file.is_file() || file.is_dir()) {
                    extras.access.entry(name.into()).or_insert_with(|| Access::of(&file));
                }
            }
        }
        extras
    }

    /// Refuses files that the daemon could not decode, if the main file is at `main`. Their texts do not show that.
    pub(super) fn check_encoding(&self, main: &Path) -> Result<(), String> {
        for (name, bytes) in &self.encoded {
            if let Err(problem) = decode_strictly(bytes) {
                let path = path_of(name, main).unwrap_or_default();
                return Err(Problems::from(problem).render(&path.to_string_lossy(), bytes));
            }
        }
        Ok(())
    }

    /// The bytes of a file with this text.
    pub(super) fn bytes<'a>(&'a self, name: &str, text: &'a str) -> &'a [u8] {
        // A temporary option changes the text.
        let original = self.encoded.get(name).filter(|bytes| text_of(bytes) == text);
        original.map_or(text.as_bytes(), Vec::as_slice)
    }

    /// Whether anything is hidden from other users, as a file with a password in a command should be.
    pub(super) fn is_private(&self) -> bool {
        self.access.values().any(Access::is_private)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn an_existing_file_never_becomes_more_readable() {
        for (wanted, existing, is_directory, expected) in [
            (0o600, 0o644, false, 0o600),
            (0o644, 0o600, false, 0o600),
            (0o666, 0o644, false, 0o644),
            (0o755, 0o644, false, 0o755),
            (0o755, 0o640, false, 0o750),
            (0o755, 0o744, true, 0o744),
            (0o700, 0o755, true, 0o700),
        ] {
            let access = Access { is_directory, ..Access::with_mode(wanted) };
            assert_eq!(access.narrowed(existing), expected, "{wanted:o} over {existing:o}");
        }
    }

    #[test]
    fn an_existing_directory_stays_and_its_files_become_private_instead() {
        let directory = |mode| Access { is_directory: true, ..Access::with_mode(mode) };
        let modes = |wanted, existing: Option<u32>| {
            let wanted = [("standin.d", directory(wanted)), ("standin.d/db.toml", Access::with_mode(0o644))];
            let existing = existing.map(|mode| ("standin.d".to_owned(), directory(mode)));
            let all =
                for_host(&wanted.map(|(name, it)| (name.into(), it)).into(), &existing.into_iter().collect());
            Vec::from_iter(all.values().map(|access| access.mode))
        };
        assert_eq!(modes(0o700, None), [0o700, 0o644]);
        assert_eq!(modes(0o700, Some(0o700)), [0o644]);
        assert_eq!(modes(0o700, Some(0o755)), [0o600]);
        assert_eq!(modes(0o700, Some(0o750)), [0o600]);
        assert_eq!(modes(0o750, Some(0o750)), [0o644]);
        assert_eq!(modes(0o750, Some(0o755)), [0o600]);
    }

    #[test]
    fn a_file_that_becomes_private_keeps_its_owner() {
        let owned = |user: &str, mode| Access { user: Some(user.into()), ..Access::with_mode(mode) };
        let directory = |user, mode| ("pg".to_owned(), Access { is_directory: true, ..owned(user, mode) });
        let wanted = [directory("postgres", 0o700), ("pg/hook".into(), owned("root", 0o755))];
        let all = for_host(&wanted.into(), &[directory("root", 0o755)].into());
        assert_eq!(all["pg/hook"], owned("root", 0o700));
    }

    #[test]
    fn bytes_are_kept_and_a_directory_that_is_not_copied_protects_its_file() {
        let root = tempfile::tempdir().unwrap();
        let main = root.path().join("standin.toml");
        let hidden = root.path().join("hidden");
        fs::create_dir(&hidden).unwrap();
        fs::create_dir(root.path().join("standin.d")).unwrap();
        fs::write(&main, b"# gr\xf6\xdfer\n").unwrap();
        fs::write(hidden.join("db.toml"), "# a password").unwrap();
        symlink(hidden.join("db.toml"), root.path().join("standin.d/db.toml")).unwrap();
        for (path, mode) in
            [(root.path(), 0o755), (&hidden, 0o700), (&main, 0o666), (&hidden.join("db.toml"), 0o644)]
        {
            fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
        }
        let files = Files::read(&main).unwrap();
        let extras = Extras::read(&files, &main);
        assert_eq!(extras.bytes(MAIN, &files.main), b"# gr\xf6\xdfer\n");
        assert!(extras.check_encoding(&main).unwrap_err().contains(":1:5: these bytes are not UTF-8"));
        assert_eq!(extras.bytes(MAIN, "# another text"), b"# another text");
        assert_eq!(extras.access["standin.d/db.toml"].mode, 0o640);
        assert!(!extras.access.contains_key(TOP), "the mode of any directory but Standin's own stays");
        assert_eq!(Extras::read_draft(&files, &main).access[MAIN], Access::with_mode(0o644));
    }
}
