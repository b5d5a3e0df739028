//! Keeps lines of the configuration and the output of commands from users other than root and `status-group`.
//!
//! A file that everybody may read, such as `checks.json`, has [`WITHHELD`] in place of such text. Its private counterpart,
//! `checks-private.json`, has the text. Everything here that touches a file blocks.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use serde::Serialize;

use super::jobs::files::write_json;
use crate::os::atomic_file::{self, Durability};
use crate::os::mutex::lock;

/// Stands for private text.
pub(crate) const WITHHELD: &str = "[details only for root and status-group]";

/// The ID of `status-group`.
static GROUP: Mutex<Option<u32>> = Mutex::new(None);

/// Sets the group for the files that are written or [shared](share) from now on.
pub(crate) fn set_group(group: Option<u32>) {
    *lock(&GROUP) = group;
}

/// The private counterpart of a public JSON file.
pub(crate) fn private_path(public: &Path) -> PathBuf {
    let mut name = public.file_stem().unwrap_or_default().to_owned();
    name.push("-private.json");
    public.with_file_name(name)
}

/// Lets the current group read a private file, and no other.
pub(crate) fn share(path: &Path) -> io::Result<()> {
    loop {
        let group = *lock(&GROUP);
        let is_shared = group.is_some() && chown(path, None, group).is_ok();
        fs::set_permissions(path, Permissions::from_mode(if is_shared { 0o640 } else { 0o600 }))?;
        // A reload may have changed it meanwhile. The lock is not held, because a disk may hang.
        if group == *lock(&GROUP) {
            return Ok(());
        }
    }
}

/// Replaces a private file atomically.
pub(crate) fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let new = atomic_file::prepare(path, content, 0o600)?;
    share(new.path())?;
    atomic_file::commit(new, path, Durability::Volatile)?;
    share(path)
}

/// Replaces the private counterpart of a file, and then the file.
pub(crate) fn write_both<T: Serialize>(path: &Path, public: &T, private: &T) {
    let (counterpart, text) = (private_path(path), serde_json::to_vec(private).map_err(io::Error::other));
    if let Err(error) = text.and_then(|text| replace(&counterpart, &text)) {
        tracing::debug!(path = %counterpart.display(), "cannot be written: {error}");
    }
    write_json(path, public);
}

/// Why a check has failed, without its output, and without messages that may quote a command, a path or a URL.
pub(crate) fn public_failure(failure: &str) -> String {
    const HARMLESS: [&str; 6] = [
        "",
        "exited with status ",
        "ended by signal ",
        "timed out",
        "no such process is running",
        "it is recovering, successes in a row: ",
    ];
    let is_harmless = |text: &str| {
        let words = text.trim_end_matches(|c: char| c.is_ascii_digit());
        HARMLESS.contains(&if words.ends_with(' ') { words } else { text })
    };
    match failure.split_once(": ") {
        _ if is_harmless(failure) => failure.into(),
        Some((end, _)) if is_harmless(end) => format!("{end}: {WITHHELD}"),
        _ => WITHHELD.into(),
    }
}

/// The reason for a move, as any release has worded it, without the output of a check or a claim.
pub(crate) fn public_reason(why: &str) -> String {
    const BEFORE_DETAILS: [&str; 3] = [" was unhealthy: ", " could not serve it: ", " could not claim "];
    let start = BEFORE_DETAILS.iter().filter_map(|words| Some(why.find(words)? + words.len())).min();
    // The details name the check or the address, and then say how it has failed.
    let failure = start.and_then(|start| why[start..].split_once(": ")).map_or("", |(_, failure)| failure);
    format!("{}{}", &why[..why.len() - failure.len()], public_failure(failure))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_keeps_only_how_the_command_has_ended() {
        for (failure, expected) in [
            ("", ""),
            ("timed out", "timed out"),
            ("exited with status 1: no: hunter2", "exited with status 1: *"),
            ("cannot be run: hunter2", "*"),
            ("http://app:hunter2@db: refused", "*"),
            ("1234", "*"),
        ] {
            assert_eq!(public_failure(failure).replace(WITHHELD, "*"), expected);
        }
    }

    #[test]
    fn no_reason_for_a_move_quotes_output() {
        let check = "check db is down: exited with status 1: hunter2 was unhealthy: hunter2";
        for (why, kept) in [
            (format!("node a was unhealthy: {check}"), "check db is down: exited with status 1: "),
            (format!("node a could not serve it: {check}"), "check db is down"),
            ("node a could not claim fd00::: hunter2".into(), "claim fd00::: "),
            ("node a could not serve it: an event script failed there".into(), "failed there"),
            ("node a was lost: last heard at 04:00:25.783".into(), "04:00:25.783"),
        ] {
            let public = public_reason(&why);
            assert!(public.contains(kept) && !public.contains("hunter2"), "{public}");
            assert_eq!(public_reason(&public), public);
        }
    }
}
