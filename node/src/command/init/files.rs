//! Installs the configuration and the key: both or neither, and never over one that may be in use.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use crate::config::sources;
use crate::os::atomic_file::{self, Durability};
use crate::os::instance;
use crate::runtime::cluster_key::key_file::{self, Existing};
use crate::runtime::jobs::files::read_now;

/// Which files were written. The others already had the right content.
pub(super) struct Written {
    pub(super) config: bool,
    pub(super) key: bool,
}

/// Without `secrets`, keeps the existing key or generates one.
pub(super) fn install(text: &str, secrets: Option<&[[u8; 32]]>, has_daemon: bool) -> Result<Written, String> {
    let (config, key) = (instance::config_file(), instance::key_file());
    let directory = config.parent().expect("the path is absolute");
    if !directory.exists() {
        fs::create_dir(directory).map_err(at(directory))?;
        fs::set_permissions(directory, Permissions::from_mode(0o755)).map_err(at(directory))?;
    }
    let locked = File::open(directory).map_err(at(directory))?;
    locked.try_lock().map_err(|error| {
        format!("cannot lock {}: {error} (is another `standin init` running?)", directory.display())
    })?;
    let written = Written { config: needs_config(config, text)?, key: needs_key(key, secrets)? };
    if has_daemon && (written.config || written.key) {
        return Err(
            "a Standin daemon is running on this host: stop it before you set up a new cluster".into()
        );
    }
    if written.key {
        secrets
            .map_or_else(|| key_file::make(key, Existing::None), |secrets| key_file::store(key, secrets))?;
    }
    // The configuration comes last. After a crash, the next run reuses the key.
    if written.config
        && let Err(error) = replace(config, text)
    {
        // If only the last sync has failed, the new configuration is there and needs its key.
        let is_installed = fs::read(config).is_ok_and(|bytes| bytes == text.as_bytes());
        if written.key && !is_installed {
            let _ = fs::remove_file(key);
        }
        return Err(at(config)(error));
    }
    Ok(written)
}

fn needs_config(path: &Path, text: &str) -> Result<bool, String> {
    let in_use = |path: &Path| {
        format!("{} already has a configuration: edit it, or move it away to start again", path.display())
    };
    match read(path) {
        Ok(existing) if existing == text.as_bytes() => return Ok(false),
        _ if path.is_symlink() => {
            return Err(format!("{} is a symbolic link: edit its target, or remove it", path.display()));
        }
        Ok(existing) if sources::sets_nothing(&existing) => {}
        Ok(_) => return Err(in_use(path)),
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(at(path)(error)),
    }
    let directory = sources::directory(path);
    for fragment in sources::fragments(&directory).map_err(at(&directory))? {
        if !sources::sets_nothing(&read(&fragment).map_err(at(&fragment))?) {
            return Err(in_use(&fragment));
        }
    }
    Ok(true)
}

fn needs_key(path: &Path, secrets: Option<&[[u8; 32]]>) -> Result<bool, String> {
    if path.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound) {
        return Ok(true);
    }
    require_regular(path).map_err(at(path))?;
    key_file::read(path)?;
    match secrets {
        Some(secrets) if key_file::secrets(path)? != secrets => {
            Err(format!("{} already has a different key: move it away if no cluster uses it", path.display()))
        }
        _ => Ok(false),
    }
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    require_regular(path).and_then(|()| read_now(path))
}

/// Opening a pipe would block.
fn require_regular(path: &Path) -> io::Result<()> {
    if fs::metadata(path)?.is_file() { Ok(()) } else { Err(io::Error::other("not a regular file")) }
}

/// Replaces a file atomically. Only its owner may read it, because checks often have passwords.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    let new = atomic_file::prepare(path, text.as_bytes(), 0o600)?;
    keep_original(path)?;
    atomic_file::commit(new, path, Durability::Durable)
}

/// The comments in a template may be the user's own.
fn keep_original(path: &Path) -> io::Result<()> {
    if path.exists() { fs::copy(path, path.with_added_extension("orig")).map(drop) } else { Ok(()) }
}

fn at(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}
