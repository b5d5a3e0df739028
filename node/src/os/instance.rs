//! `--instance NAME`: which of a host's daemons this process is or talks to, and where that one keeps its files.
//!
//! A named instance is always a witness. The packet fence and Standin's routes exist once in a network namespace, and
//! belong to the default instance.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock};

use standin_cluster::{Audience, Reader, Suggested};

/// The default instance's configuration file.
pub(crate) const CONFIG: &str = "/etc/standin/standin.toml";
/// Its usual key file.
pub(crate) const KEY: &str = "/etc/standin/key";
/// Its run directory.
pub(crate) const RUN: &str = "/run/standin";
const STATE: &str = "/var/lib/standin";
const INSTANCES: &str = "/etc/standin/instances";
/// The paths of its sockets must fit into 107 bytes.
const NAME_BYTES_MAX: usize = 32;

static SELECTED: OnceLock<Instance> = OnceLock::new();
/// The `--host` of the commands that this process suggests.
static SUGGESTED_HOST: Mutex<Option<String>> = Mutex::new(None);

/// A named instance.
#[derive(Clone, Debug)]
pub(crate) struct Instance {
    name: String,
    config: PathBuf,
    key: PathBuf,
    run: PathBuf,
    state: PathBuf,
}

impl Instance {
    /// Validates a name, which becomes part of paths and of a unit's name.
    pub(crate) fn parse(name: &str) -> Result<Self, String> {
        let is_valid = name.len() <= NAME_BYTES_MAX
            && name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        if !is_valid {
            return Err(format!(
                "expected 1 to {NAME_BYTES_MAX} ASCII letters, digits, `-` and `_`, beginning with a letter or a digit"
            ));
        }
        Ok(Self {
            name: name.into(),
            config: format!("{INSTANCES}/{name}/standin.toml").into(),
            key: format!("{INSTANCES}/{name}/key").into(),
            // Not below `RUN`, which systemd removes when the default instance stops.
            run: format!("{RUN}@{name}").into(),
            state: format!("{STATE}/instances/{name}").into(),
        })
    }

    /// Its configuration file.
    pub(crate) fn config_file(&self) -> &Path {
        &self.config
    }

    /// Makes it this process's instance. To be called once, before any path is used.
    pub(crate) fn select(&self) {
        SELECTED.get_or_init(|| self.clone());
    }
}

/// The selected instance's name; none for the default instance.
pub(crate) fn name() -> Option<&'static str> {
    SELECTED.get().map(|instance| instance.name.as_str())
}

/// A member of an audience who uses the selected instance.
pub(crate) fn reader(audience: Audience) -> Reader<'static> {
    Reader { audience, instance: name() }
}

/// The reader of the log, and of what `standin` prints.
pub(crate) fn operator() -> Reader<'static> {
    reader(Audience::Operator)
}

/// Suggests `standin ARGUMENTS` for the selected instance on this host, or on that of [`suggest_host`].
pub(crate) fn command(arguments: impl Display) -> Suggested<'static> {
    match SUGGESTED_HOST.lock().ok().and_then(|host| host.clone()) {
        Some(host) => operator().command(format_args!("--host {host} {arguments}")),
        None => operator().command(arguments),
    }
}

/// From now on, a suggested [`command`] has this `--host`.
pub(crate) fn suggest_host(destination: Option<&str>) {
    if let Ok(mut host) = SUGGESTED_HOST.lock() {
        *host = destination.map(String::from);
    }
}

/// The name of its systemd service, without `.service`.
pub(crate) fn unit() -> String {
    name().map_or_else(|| "standin".into(), |name| format!("standin@{name}"))
}

/// Its configuration file, unless the command line names another.
pub(crate) fn config_file() -> &'static Path {
    SELECTED.get().map_or(Path::new(CONFIG), |instance| &instance.config)
}

/// What [`KEY`] stands for, so that a witness can use its cluster's file unchanged.
pub(crate) fn key_file() -> &'static Path {
    SELECTED.get().map_or(Path::new(KEY), |instance| &instance.key)
}

/// Where its sockets, its pid file and its recording are.
pub(crate) fn run_directory() -> &'static Path {
    SELECTED.get().map_or(Path::new(RUN), |instance| &instance.run)
}

/// Where it keeps what outlives a reboot.
pub(crate) fn state_directory() -> &'static Path {
    SELECTED.get().map_or(Path::new(STATE), |instance| &instance.state)
}

/// The names of the instances that are configured on this host, in order.
pub(crate) fn configured() -> Vec<String> {
    let entries = std::fs::read_dir(INSTANCES).into_iter().flatten().flatten();
    let mut names: Vec<_> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.retain(|name| Instance::parse(name).is_ok_and(|instance| instance.config.exists()));
    names.sort();
    names
}

/// The name of the instance to which a configuration file belongs, if it is at the usual place.
pub(crate) fn name_in(config_file: &Path) -> Option<&str> {
    config_file.strip_prefix(INSTANCES).ok()?.parent()?.iter().next()?.to_str()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_path_of_a_configuration_names_its_instance() {
        assert_eq!(name_in(Instance::parse("web").unwrap().config_file()), Some("web"));
        assert_eq!(name_in(Path::new(CONFIG)), None);
    }

    #[test]
    fn a_name_cannot_leave_its_directory() {
        for name in ["", "..", "a/b", "-a", "a b", "a@b", "é", &"a".repeat(33)] {
            assert!(Instance::parse(name).is_err(), "{name}");
        }
        assert!(!Instance::parse("db-2_a").unwrap().run.starts_with(RUN));
    }
}
