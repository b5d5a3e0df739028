//! The file `drained` in the state directory, by which a drain outlasts the daemon.
//!
//! In format 1 it counts by being there. Format 2 is a JSON object with the drain's times. Release 0.8.0 takes that for
//! a drain without an end, and so does this release if the content is damaged.
//!
//! Everybody may read that file. `drained-private.json`, which is only for root, has the same object with `by`: who has ordered
//! the drain, and why. It counts only while the rest of the two is equal, since release 0.8.0 changes only the first.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use standin_cluster::{Attribution, DrainEnd, DrainRecord};
use standin_core::host::FileError;
use standin_core::time::Duration;

use super::maintenance_files::is_missing;
use crate::os::atomic_file::{self, Durability};
use crate::os::blocking::on_file;
use crate::os::instance;
use crate::runtime::jobs::files;
use crate::runtime::private_files::private_path;

const VERSION: u32 = 2;

/// The content of the file.
#[derive(Deserialize, Serialize)]
struct Content {
    version: u32,
    since_unix_micros: Option<i64>,
    end: Option<End>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    by: Option<Attribution>,
}

#[derive(Deserialize, Serialize)]
struct End {
    unix_micros: i64,
    micros_left: u64,
}

pub(crate) fn path() -> PathBuf {
    instance::state_directory().join("drained")
}

/// The stored drain. In doubt the node stays drained. Blocks.
pub(crate) fn read() -> Option<DrainRecord> {
    let metadata = fs::symlink_metadata(path());
    if metadata.as_ref().is_err_and(is_missing) {
        return None;
    }

    let record = read_both(&path());
    let written = metadata.and_then(|metadata| metadata.modified()).ok().and_then(unix_micros);
    Some(record.unwrap_or(DrainRecord { since: written, end: None, by: None }))
}

/// Stores a drain or removes it, durably.
pub(crate) async fn store(record: Option<DrainRecord>) -> Result<(), FileError> {
    if let Some(record) = record {
        return files::write_with(&path(), move |path| write_both(path, &record)).await;
    }
    let remove = |path: &Path| remove_now().map_err(|error| files::told(path, &error));
    on_file(&path(), remove).await.unwrap_or(Err(FileError::Other))
}

/// Stores a drain that begins now, on a host whose daemon does not run. Blocks.
pub(crate) fn begin_now(length: Option<Duration>, by: Attribution) -> io::Result<()> {
    let now = unix_micros(SystemTime::now()).unwrap_or(0);
    let record = DrainRecord {
        since: Some(now),
        end: length.map(|length| DrainEnd::after(now, length)),
        by: Some(by),
    };

    fs::create_dir_all(instance::state_directory())?;
    write_both(&path(), &record)
}

/// Removes the file durably, if there is one. Blocks.
pub(crate) fn remove_now() -> io::Result<()> {
    // A read-only file system refuses to remove even a missing file.
    if fs::symlink_metadata(path()).is_err_and(|error| is_missing(&error)) {
        return Ok(());
    }
    fs::remove_file(path())?;
    // A leftover belongs to no drain.
    _ = fs::remove_file(private_path(&path()));
    File::open(instance::state_directory())?.sync_all()
}

fn read_both(path: &Path) -> Option<DrainRecord> {
    let read = |path: &Path| decode(&files::read_now(path).ok()?);
    let public = read(path)?;

    let private = read(&private_path(path))
        .filter(|private| private.since == public.since && private.end == public.end);
    Some(private.unwrap_or(public))
}

/// The drain comes first, and is stored even if its attribution cannot be.
fn write_both(path: &Path, record: &DrainRecord) -> io::Result<()> {
    let public = DrainRecord { by: None, ..*record };
    atomic_file::replace(path, &encode(&public), 0o666, Durability::Durable)?;

    let private = private_path(path);
    if record.by.is_none()
        || atomic_file::replace(&private, &encode(record), 0o600, Durability::Durable).is_err()
    {
        // It may name the user of an earlier command.
        _ = fs::remove_file(private);
    }
    Ok(())
}

fn encode(record: &DrainRecord) -> Vec<u8> {
    let end = record.end.map(|end| End { unix_micros: end.unix_micros, micros_left: end.left.as_micros() });
    let content = Content { version: VERSION, since_unix_micros: record.since, end, by: record.by.clone() };
    let mut bytes = serde_json::to_vec(&content).expect("the content has only numbers and text");
    bytes.push(b'\n');
    bytes
}

fn decode(bytes: &[u8]) -> Option<DrainRecord> {
    let content: Content = serde_json::from_slice(bytes).ok()?;
    let end = content
        .end
        .map(|end| DrainEnd { unix_micros: end.unix_micros, left: Duration::from_micros(end.micros_left) });
    (content.version == VERSION).then_some(DrainRecord {
        since: content.since_unix_micros,
        end,
        by: content.by,
    })
}

fn unix_micros(time: SystemTime) -> Option<i64> {
    time.duration_since(UNIX_EPOCH).ok()?.as_micros().try_into().ok()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn format_2_keeps_its_spelling() {
        let text = br#"{"version":2,"since_unix_micros":5,"end":{"unix_micros":9,"micros_left":4}}"#;
        let record =
            DrainRecord { since: Some(5), end: Some(DrainEnd::after(5, Duration::from_micros(4))), by: None };
        assert_eq!(decode(text), Some(record));
    }

    fn by_admin() -> DrainRecord {
        DrainRecord { since: Some(5), end: None, by: Some(Attribution::new("admin", "\"new\" kernel")) }
    }

    #[test]
    fn only_the_private_file_names_the_user() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("drained");
        write_both(&file, &by_admin()).unwrap();

        assert_eq!(read_both(&file), Some(by_admin()));
        assert!(!fs::read_to_string(&file).unwrap().contains("admin"));
        assert_eq!(fs::metadata(private_path(&file)).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn a_later_drain_does_not_inherit_the_user() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("drained");
        let later = DrainRecord { since: Some(6), end: None, by: None };
        let anonymous = DrainRecord { by: None, ..by_admin() };
        write_both(&file, &by_admin()).unwrap();

        fs::write(&file, "").unwrap();
        assert_eq!(read_both(&file), None, "release 0.8.0 has drained the node again");
        fs::write(&file, encode(&later)).unwrap();
        assert_eq!(read_both(&file), Some(later));
        write_both(&file, &anonymous).unwrap();
        assert_eq!(read_both(&file), Some(anonymous));
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::with_cases(64)
        })]

        #[test]
        fn a_record_is_read_whole_or_not_at_all(since: Option<i64>, end: Option<(i64, u64)>) {
            let end = end.map(|(unix_micros, left)| DrainEnd { unix_micros, left: Duration::from_micros(left) });
            let record = DrainRecord { since, end, by: by_admin().by };
            let bytes = encode(&record);
            prop_assert_eq!(decode(&bytes), Some(record));
            for length in 0..bytes.len() - 1 {
                prop_assert_eq!(decode(&bytes[..length]), None);
            }
        }
    }
}
