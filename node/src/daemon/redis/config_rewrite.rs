//! What CONFIG SET changed, written back into the daemon's file (CONFIG REWRITE).
//!
//! A value is replaced where it stands, a missing line is added at the end, and everything else
//! (comments, order, spelling) is left as it is. The file may have been edited since the start:
//! it is read anew, and one that a daemon could not start from is not touched, nor is a value
//! written that none would read.

use std::fs::{self, Metadata, Permissions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use nix::errno::Errno;
use tokio::sync::Mutex;
use toml::de::DeTable;
use toml_writer::{ToTomlValue as _, TomlStringBuilder};

use super::options::{self, Spec};
use super::settings;
use crate::config::toml_options::DefaultValue;
use crate::os::atomic_file::{self, Durability};
use crate::os::blocking::on_file;
use crate::runtime::jobs::files;

/// How long a client waits for the file system.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The widest mode that the file keeps, because it may hold passwords.
const MODE_MAX: u32 = 0o640;

/// The daemon's file.
#[derive(Debug)]
pub(super) struct ConfigRewriter {
    file: PathBuf,
    /// What the file is known to say, by Redis' names; one at a time writes it.
    said: Arc<Mutex<Vec<(String, String)>>>,
    timeout: Duration,
}

impl ConfigRewriter {
    /// For a file that a daemon has started from, with these options.
    pub(super) fn new(file: PathBuf, said: Vec<(String, String)>) -> Self {
        Self { file, said: Arc::new(Mutex::new(said)), timeout: TIMEOUT }
    }

    /// Brings the file up to date with those of these options, by Redis' names and in Redis' words,
    /// that have changed since the start or were last brought up to date. The error is for a person
    /// to read; the file is as it was then, except that a write which has timed out may still complete.
    pub(super) async fn keep(&self, told: &[(String, String)]) -> Result<(), String> {
        tokio::time::timeout(self.timeout, self.update(told)).await.unwrap_or_else(|_| {
            let (file, limit) = (self.file.display(), self.timeout);
            Err(format!("no answer from the file system of {file} within {limit:?}"))
        })
    }

    async fn update(&self, told: &[(String, String)]) -> Result<(), String> {
        let mut said = Arc::clone(&self.said).lock_owned().await;
        let changed: Vec<_> = told.iter().filter(|option| !said.contains(option)).cloned().collect();
        // A link stays one.
        let found = on_file(&self.file, |file| Ok((fs::canonicalize(file)?, fs::metadata(file)?))).await;
        let (file, before) = found.flatten().map_err(|error| reason(&error))?;
        let bytes = files::read(&file).await.map_err(|error| error.to_string())?;
        let text = String::from_utf8(bytes).map_err(|error| format!("the file is not UTF-8: {error}"))?;
        // Names in it are below the folder it was asked for in, wherever a link leads.
        let folder = self.file.parent().filter(|folder| !folder.as_os_str().is_empty());
        // Parsing looks at the state directory and reads the certificates, which can block.
        let old = text.clone();
        let new = on_file(folder.unwrap_or(Path::new(".")), move |folder| rewrite(&old, folder, &changed));
        let new = new.await.map_err(|error| reason(&error))??;
        if new == text {
            if before.mode() & 0o777 & !MODE_MAX != 0 {
                // This fails if another user owns the file, which is then up to date all the same.
                let narrower = Permissions::from_mode(before.mode() & MODE_MAX);
                let _ = on_file(&file, move |file| fs::set_permissions(file, narrower)).await;
            }
            *said = told.to_vec();
            return Ok(());
        }
        // The thread keeps the lock, so that a write which has timed out cannot overwrite a later one.
        let told = told.to_vec();
        let write = move |file: &Path| {
            replace(file, &new, &before).map(|()| *said = told).map_err(|error| files::told(file, &error))
        };
        on_file(&file, write).await.map_err(|error| reason(&error))?.map_err(|error| error.to_string())?;
        tracing::info!(file = %file.display(), "CONFIG REWRITE: brought up to date");
        Ok(())
    }
}

/// Replaces the file durably, and keeps its owner, its group, and its mode within [`MODE_MAX`]. Blocks.
fn replace(file: &Path, text: &str, before: &Metadata) -> io::Result<()> {
    // It may hold a password, so no one else may open it before it has its final mode.
    let new = atomic_file::prepare(file, text.as_bytes(), 0o600)?;

    // Without the right to change the owner, the file stays the daemon's.
    let _ = fchown(&new, None, Some(before.gid()));
    let _ = fchown(&new, Some(before.uid()), None);
    // Another group must not inherit the access of the old one.
    let widest = if new.as_file().metadata()?.gid() == before.gid() { MODE_MAX } else { 0o600 };
    new.as_file().set_permissions(Permissions::from_mode(before.mode() & widest))?;

    atomic_file::commit(new, file, Durability::Durable)
}

/// The text with these options in it.
fn rewrite(text: &str, folder: &Path, told: &[(String, String)]) -> Result<String, String> {
    let before = settings::parse(text, folder).map_err(|problems| first(&problems))?;
    let table = DeTable::parse(text).map_err(|error| error.message().to_owned())?;
    let mut edits: Vec<(Range<usize>, String)> = Vec::new();
    let mut added = String::new();
    for (name, value) in told {
        let choice = options::CHOICES.iter().find(|choice| choice.redis == name);
        let choice = choice.ok_or_else(|| format!("{name} has no place in this file"))?;
        let line = table.get_ref().get_key_value(choice.name);
        // A port of 0 is Redis' word for none.
        if (value.is_empty() || value == "0" && name.ends_with("port"))
            && matches!(choice.default, DefaultValue::Unset { .. })
        {
            edits.extend(
                line.map(|(name, value)| (whole(text, name.span().start..value.span().end), String::new())),
            );
            continue;
        }
        let value = toml(choice, value);
        let alone = format!("{} = {value}\n", choice.name);
        let here =
            line.map_or(String::new(), |(_, value)| format!("{} = {}\n", choice.name, &text[value.span()]));
        // As often as it means the same, it is left as it is spelt.
        let meant = settings::parse(&alone, folder).map_err(|problems| {
            problems.iter().next().map_or_else(String::new, |it| {
                format!("{name} cannot be {}: {}, expected {}", value.trim_matches('"'), it.what, it.expected)
            })
        })?;
        if settings::parse(&here, folder).is_ok_and(|meant_here| meant_here == meant) {
            continue;
        }
        match line {
            Some((_, old)) => edits.push((old.span(), value)),
            None => added.push_str(&alone),
        }
    }
    edits.sort_by_key(|(place, _)| std::cmp::Reverse(place.start));
    let mut new = text.to_owned();
    for (place, value) in edits {
        new.replace_range(place, &value);
    }
    let end = if new.trim_end_matches('\n').ends_with('\r') { "\r\n" } else { "\n" };
    if !added.is_empty() && !new.is_empty() && !new.ends_with('\n') {
        new.push_str(end);
    }
    new.push_str(&added.replace('\n', end));
    let after = settings::parse(&new, folder).map_err(|problems| first(&problems))?;
    assert!(after.dir == before.dir && after.config.port == before.config.port, "only what was told changes");
    Ok(new)
}

/// As the system says it.
fn reason(error: &io::Error) -> String {
    let errno = error.raw_os_error().map(Errno::from_raw);
    errno.map_or_else(|| error.to_string(), |errno| errno.desc().into())
}

/// The first thing that is wrong.
fn first(problems: &standin_core::text::Problems) -> String {
    problems.iter().next().map_or_else(String::new, ToString::to_string)
}

/// A line's own bytes, its end too if nothing else is in it.
fn whole(text: &str, place: Range<usize>) -> Range<usize> {
    let start = text[..place.start].rfind('\n').map_or(0, |at| at + 1);
    let end = text[place.end..].find('\n').map_or(text.len(), |at| place.end + at + 1);
    let rest = [&text[start..place.start], &text[place.end..end]];
    if rest.iter().all(|rest| rest.trim().is_empty()) { start..end } else { place }
}

/// A value of Redis' as our files have it.
fn toml(choice: &Spec, value: &str) -> String {
    match (choice.name, value) {
        ("node-timeout", _) => match value.strip_suffix("000") {
            Some(seconds) if !seconds.is_empty() => format!("\"{seconds}s\""),
            _ => format!("\"{value}ms\""),
        },
        ("repl-ping-period", _) => format!("\"{value}s\""),
        ("preferred-endpoint", "unknown-endpoint") => "\"unknown\"".into(),
        ("announce-hostname" | "availability-zone" | "requirepass", _) => quoted(value),
        (_, "yes") => "true".into(),
        (_, "no") => "false".into(),
        _ if value.bytes().all(|byte| byte.is_ascii_digit()) => value.into(),
        _ => quoted(value),
    }
}

/// A string on one line, because errors mask a password line by line.
fn quoted(text: &str) -> String {
    TomlStringBuilder::new(text).as_basic().to_toml_value()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(changed: &[(&str, &str)]) -> Vec<(String, String)> {
        let usual = [
            ("cluster-node-timeout", "15000"),
            ("cluster-replica-validity-factor", "10"),
            ("repl-ping-replica-period", "10"),
            ("cluster-require-full-coverage", ""),
            ("protected-mode", ""),
            ("cluster-preferred-endpoint-type", ""),
            ("cluster-announce-hostname", ""),
        ];
        let now = |name: &str, usual: &str| {
            let found = changed.iter().find(|(changed, _)| *changed == name);
            found.map_or(usual, |(_, value)| value).to_owned()
        };
        usual.map(|(name, value)| (name.to_owned(), now(name, value))).into()
    }

    fn written(text: &str, changed: &[(&str, &str)]) -> Result<String, String> {
        rewrite(text, Path::new("/"), &told(changed))
    }

    #[test]
    fn config_rewrite_changes_values_in_place_only() {
        let text = "# mine\nport = 7000 # its\r\n\"node-timeout\" = \"15000ms\"# as told\n\nrequire-full-coverage=true";
        let same = [("cluster-require-full-coverage", "yes")];
        assert_eq!(written(text, &same).unwrap(), text, "what means the same stays as it is spelt");
        assert_eq!(
            written(
                text,
                &[
                    ("cluster-node-timeout", "20000"),
                    ("cluster-require-full-coverage", "no"),
                    ("repl-ping-replica-period", "3"),
                    ("cluster-preferred-endpoint-type", "unknown-endpoint"),
                    ("cluster-announce-hostname", "yes"),
                ]
            )
            .unwrap(),
            "# mine\nport = 7000 # its\r\n\"node-timeout\" = \"20s\"# as told\n\nrequire-full-coverage=false\n\
             repl-ping-period = \"3s\"\npreferred-endpoint = \"unknown\"\nannounce-hostname = \"yes\"\n"
        );
        assert_eq!(written("", &[("cluster-node-timeout", "1500")]).unwrap(), "node-timeout = \"1500ms\"\n");
        assert_eq!(
            written("port = 1\r\n", &[("cluster-node-timeout", "1500")]).unwrap(),
            "port = 1\r\nnode-timeout = \"1500ms\"\r\n"
        );
    }

    #[test]
    fn config_rewrite_removes_the_line_of_an_unset_option() {
        let text = "announce-hostname = \"a\"\nport = 1\n";
        assert_eq!(written(text, &[]).unwrap(), "port = 1\n");
        assert_eq!(written("port = 1\nannounce-hostname = \"a\" # why", &[]).unwrap(), "port = 1\n # why");
        assert_eq!(written(text, &[("cluster-announce-hostname", "a")]).unwrap(), text);
    }

    #[test]
    fn every_option_of_the_template_can_be_written() {
        let text = options::template();
        assert_eq!(written(&text, &[]).unwrap(), text);
        let changed = written(&text, &[("cluster-node-timeout", "30000")]).unwrap();
        assert_eq!(changed, format!("{text}node-timeout = \"30s\"\n"));
        let changed = written(&text, &[("protected-mode", "no")]).unwrap();
        assert_eq!(changed, format!("{text}protected-mode = false\n"));
    }

    #[test]
    fn config_rewrite_refuses_a_file_that_a_daemon_could_not_start_from() {
        for (text, changed, says) in [
            ("port = \n", ("", ""), "1:8: "),
            ("", ("cluster-node-timeout", "0"), "`0ms` is too short"),
            ("node-timeout = \"1s\"", ("cluster-node-timeout", "9223372036854775807"), "is not a duration"),
            ("", ("cluster-replica-validity-factor", "2147483647"), "2147483647"),
        ] {
            let refused = written(text, &[changed]).unwrap_err();
            assert!(refused.contains(says), "{text}: {refused}");
        }
    }

    #[test]
    fn config_rewrite_is_atomic_and_keeps_the_mode() {
        let folder = tempfile::tempdir().unwrap();
        let (file, link) = (folder.path().join("w.toml"), folder.path().join("link.toml"));
        fs::write(&file, "port = 7000\n").unwrap();
        fs::set_permissions(&file, Permissions::from_mode(0o640)).unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let keep = |file: &Path, changed: &[(&str, &str)]| {
            runtime.block_on(ConfigRewriter::new(file.into(), told(&[])).keep(&told(changed)))
        };
        assert_eq!(keep(&link, &[("cluster-node-timeout", "5000")]), Ok(()));
        assert_eq!(fs::read_to_string(&file).unwrap(), "port = 7000\nnode-timeout = \"5s\"\n");
        assert_eq!(fs::metadata(&file).unwrap().mode() & 0o777, 0o640);
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        // The place of the new one is taken.
        fs::create_dir(folder.path().join(".standin-new.w.toml")).unwrap();
        assert!(keep(&file, &[("cluster-node-timeout", "6000")]).is_err());
        assert_eq!(fs::read_to_string(&file).unwrap(), "port = 7000\nnode-timeout = \"5s\"\n");
        fs::remove_file(&file).unwrap();
        assert!(keep(&file, &[]).unwrap_err().starts_with("No such file or directory"));
    }

    #[tokio::test]
    async fn config_rewrite_takes_the_access_of_other_users_away() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("w.toml");
        for changed in [told(&[("requirepass", "hunter2")]), told(&[])] {
            for (before, after) in [(0o644, 0o640), (0o666, 0o640), (0o604, 0o600), (0o600, 0o600)] {
                fs::write(&file, "").unwrap();
                fs::set_permissions(&file, Permissions::from_mode(before)).unwrap();
                ConfigRewriter::new(file.clone(), told(&[])).keep(&changed).await.unwrap();
                assert_eq!(fs::metadata(&file).unwrap().mode() & 0o777, after, "{before:o}");
            }
        }
    }

    #[tokio::test]
    async fn config_rewrite_answers_although_the_file_hangs() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("w.toml");
        // Reading it blocks while it has a writer.
        nix::unistd::mkfifo(&file, nix::sys::stat::Mode::S_IRWXU).unwrap();
        let writer = fs::File::options().read(true).write(true).open(&file).unwrap();
        let mut rewriter = ConfigRewriter::new(file.clone(), told(&[]));
        rewriter.timeout = Duration::from_millis(200);
        let changed = told(&[("cluster-node-timeout", "5000")]);
        assert!(rewriter.keep(&changed).await.unwrap_err().starts_with("no answer from the file system"));

        fs::remove_file(&file).unwrap();
        fs::write(&file, "").unwrap();
        drop(writer);
        rewriter.timeout = Duration::from_secs(60);
        assert_eq!(rewriter.keep(&changed).await, Ok(()));
        assert_eq!(fs::read_to_string(&file).unwrap(), "node-timeout = \"5s\"\n");
    }

    #[test]
    fn config_rewrite_leaves_unchanged_options_alone() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir_all(folder.path().join("there/state")).unwrap();
        fs::create_dir_all(folder.path().join("here/state")).unwrap();
        let (file, link) = (folder.path().join("there/w.toml"), folder.path().join("here/w.toml"));
        std::os::unix::fs::symlink(&file, &link).unwrap();
        // Below the link, and not below where it leads.
        fs::remove_dir(folder.path().join("there/state")).unwrap();
        let text = "dir = \"state\"\nrepl-ping-period = \"1.5s\"\n";
        fs::write(&file, text).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let rewriter = ConfigRewriter::new(link, told(&[("repl-ping-replica-period", "1")]));
        let keep = |changed: &[(&str, &str)]| runtime.block_on(rewriter.keep(&told(changed)));
        let told_so = [("repl-ping-replica-period", "1"), ("cluster-node-timeout", "5000")];
        assert_eq!(keep(&told_so), Ok(()));
        assert_eq!(fs::read_to_string(&file).unwrap(), format!("{text}node-timeout = \"5s\"\n"));
        // Edited for the next start: only what changes from here on is written over it.
        fs::write(&file, "dir = \"state\"\nnode-timeout = \"9s\"\n").unwrap();
        assert_eq!(keep(&told_so), Ok(()));
        assert_eq!(fs::read_to_string(&file).unwrap(), "dir = \"state\"\nnode-timeout = \"9s\"\n");
        assert_eq!(keep(&[("repl-ping-replica-period", "1")]), Ok(()));
        assert_eq!(fs::read_to_string(&file).unwrap(), "dir = \"state\"\nnode-timeout = \"15s\"\n");
    }
}
