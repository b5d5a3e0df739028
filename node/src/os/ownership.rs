//! Whether only trusted users can change what a path leads to.
//!
//! A file is *controlled* if it and each directory on the way to it belong to a trusted user, and nobody else can write to
//! them. The way includes the targets of symbolic links. An access control list needs no test of its own: if it lets anyone
//! else write, the group's bits of the mode show that.

use std::fmt;
use std::fs::{self, Metadata};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{self, Component, Path, PathBuf};

use nix::sys::statvfs::{FsFlags, statvfs};
use nix::unistd::{Uid, User};

/// The kernel follows no more links in one path.
const LINKS_MAX: usize = 40;
const STICKY: u32 = 0o1000;
/// The sticky directories in which all users create files. A name that is free there is anybody's.
const TEMPORARY_DIRECTORIES: [&str; 4] = ["/tmp", "/var/tmp", "/dev/shm", "/run/lock"];

/// How another user could change a file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Flaw {
    /// A file, directory or link belongs to that user.
    Owner { path: PathBuf, user: u32, is_link: bool },
    /// The group or all users can write to a file or directory.
    Mode { path: PathBuf, mode: u32 },
    /// A file or directory does not exist, and any user can create it.
    Unclaimed { path: PathBuf },
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Owner { path, user, .. } => {
                write!(f, "{} belongs to the user {}", path.display(), user_name(*user))
            }
            Self::Mode { path, mode } => {
                write!(f, "other users can write to {} (mode {mode:o})", path.display())
            }
            Self::Unclaimed { path } => write!(f, "any user can create {}", path.display()),
        }
    }
}

/// A user's name, or else the number. Blocks.
pub(crate) fn user_name(user: u32) -> String {
    User::from_uid(Uid::from_raw(user)).ok().flatten().map_or_else(|| user.to_string(), |user| user.name)
}

/// The users who may own what the daemon runs.
#[derive(Clone, Debug)]
pub(crate) struct TrustedUsers(Vec<u32>);

impl TrustedUsers {
    /// Root and the daemon's user.
    pub(crate) fn with(daemon: Uid) -> Self {
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        let outsiders = outsiders(&read("/proc/self/uid_map"), &read("/proc/sys/kernel/overflowuid"));
        Self([0, daemon.as_raw()].into_iter().chain(outsiders).collect())
    }

    fn contains(&self, user: u32) -> bool {
        self.0.contains(&user)
    }

    /// What keeps a file or directory from being controlled, from the root downwards. The search ends at a part that is
    /// missing or that this process cannot see. Blocks.
    pub(crate) fn flaws(&self, path: &Path) -> Vec<Flaw> {
        let mut flaws = Vec::new();
        let mut rest = path::absolute(path).unwrap_or_default();
        let mut reached = PathBuf::new();
        let mut links = 0;

        loop {
            let mut components = rest.components();
            let Some(component) = components.next() else { break };
            let next = match component {
                Component::ParentDir => reached.parent().unwrap_or(&reached).to_owned(),
                Component::CurDir => reached.clone(),
                Component::Prefix(_) | Component::RootDir | Component::Normal(_) => reached.join(component),
            };
            rest = components.as_path().to_owned();

            let Ok(file) = fs::symlink_metadata(&next) else {
                if TEMPORARY_DIRECTORIES.iter().any(|directory| reached == Path::new(directory)) {
                    flaws.push(Flaw::Unclaimed { path: next });
                }
                break;
            };
            let is_last = rest.as_os_str().is_empty();
            for flaw in self.flaws_of_entry(&next, &file, is_last) {
                if !flaws.contains(&flaw) {
                    flaws.push(flaw);
                }
            }

            match fs::read_link(&next) {
                Ok(_) if links == LINKS_MAX => break,
                Ok(target) => {
                    links += 1;
                    rest = target.join(rest);
                }
                Err(_) => reached = next,
            }
        }
        flaws
    }

    fn flaws_of_entry(&self, path: &Path, file: &Metadata, is_last: bool) -> Vec<Flaw> {
        let mut flaws = Vec::new();
        let is_link = file.is_symlink();

        // Owning a link permits nothing, except to replace it in a sticky directory.
        let is_sticky = |directory| fs::metadata(directory).is_ok_and(|found| found.mode() & STICKY != 0);
        if !self.contains(file.uid()) && (!is_link || path.parent().is_some_and(is_sticky)) {
            flaws.push(Flaw::Owner { path: path.into(), user: file.uid(), is_link });
        }

        if file.mode() & 0o022 != 0 && !is_harmless_to_write(path, file, is_last) {
            flaws.push(Flaw::Mode { path: path.into(), mode: file.mode() & 0o7777 });
        }
        flaws
    }
}

/// Whether the permission to write does not let a user change what the path leads to.
fn is_harmless_to_write(path: &Path, file: &Metadata, is_last: bool) -> bool {
    if !file.is_dir() {
        return file.is_symlink() || file.file_type().is_char_device();
    }

    // Others cannot replace the next entry in a sticky directory, but they can add to it.
    let protects_next_entry = file.mode() & STICKY != 0 && !is_last;
    // Kubernetes mounts a ConfigMap read-only, in a directory with mode 777.
    protects_next_entry || statvfs(path).is_ok_and(|mount| mount.flags().contains(FsFlags::ST_RDONLY))
}

/// In a user namespace, the one user to whom all files of outside users seem to belong, including the real root's.
fn outsiders(uid_map: &str, overflow_uid: &str) -> Option<u32> {
    let counts = uid_map.lines().filter_map(|line| line.split_whitespace().nth(2)?.parse::<u64>().ok());
    let is_partial = (1..u64::from(u32::MAX)).contains(&counts.sum());
    is_partial.then(|| overflow_uid.trim().parse().unwrap_or(65_534))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use nix::unistd::geteuid;

    use super::*;

    /// The flaws of `path` after a script has run in a new directory, which has the file `a/b/run`.
    fn flaws_after(script: &str, path: &str) -> String {
        let top = tempfile::tempdir().unwrap();
        let script = format!("umask 022; chmod 755 .; mkdir -p a/b; touch a/b/run; {script}");
        assert!(Command::new("sh").args(["-ec", &script]).current_dir(&top).status().unwrap().success());

        let flaws = TrustedUsers::with(geteuid()).flaws(&top.path().join(path));
        let texts: Vec<_> = flaws.iter().map(Flaw::to_string).collect();
        texts.join("; ").replace(&format!("{}/", top.path().canonicalize().unwrap().display()), "")
    }

    #[test]
    fn nobody_else_may_write_to_a_file_or_to_a_directory_on_the_way() {
        let open_directory = "other users can write to a (mode 777)";
        for (script, path, expected) in [
            ("true", "a/b/run", ""),
            ("true", "a/missing/run", ""),
            ("chmod 1777 a a/b", "a/b/run", ""),
            ("ln -s loop loop", "loop", ""),
            ("ln -s /dev/null null", "null", ""),
            ("chmod 664 a/b/run", "a/b/run", "other users can write to a/b/run (mode 664)"),
            ("chmod 1777 a/b", "a/b", "other users can write to a/b (mode 1777)"),
            ("chmod 777 a", "a/b/run", open_directory),
            ("chmod 777 a", "a/missing/run", open_directory),
            ("chmod 777 a", "a/../a/b/run", open_directory),
            ("chmod 777 a; ln -s ./a/b/run link", "link", open_directory),
            ("chmod 777 a; ln -s $PWD/a/b link", "link/run", open_directory),
            ("chmod 777 a; ln -s a/missing link", "link", open_directory),
            (
                "chmod 777 a; touch safe; ln -s ../safe a/second; ln -s a/second first",
                "first",
                open_directory,
            ),
            (
                "chmod 777 a/b/run; ln -s a/b link",
                "link/../b/run",
                "other users can write to a/b/run (mode 777)",
            ),
        ] {
            assert_eq!(flaws_after(script, path), expected, "{script}: {path}");
        }
    }

    #[test]
    fn nobody_else_may_own_them() {
        let top = tempfile::tempdir().unwrap();
        let script = top.path().canonicalize().unwrap().join("run");
        fs::write(&script, "").unwrap();

        let flaws = TrustedUsers(Vec::new()).flaws(&script);
        assert!(flaws.contains(&Flaw::Owner { path: script, user: geteuid().as_raw(), is_link: false }));
    }

    #[test]
    fn a_free_name_in_a_temporary_directory_is_anybodys() {
        let flaws = TrustedUsers::with(geteuid()).flaws(Path::new("/tmp/standin-no-such-directory/run"));
        assert_eq!(flaws, [Flaw::Unclaimed { path: "/tmp/standin-no-such-directory".into() }]);
    }

    #[test]
    fn nobody_is_trusted_only_in_a_user_namespace() {
        assert_eq!(outsiders("0 0 4294967295\n", "65534\n"), None);
        assert_eq!(outsiders("", ""), None);
        assert_eq!(outsiders("0 1000 1\n1 100000 65536\n", "65534\n"), Some(65_534));
    }
}
