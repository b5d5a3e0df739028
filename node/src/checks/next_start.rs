//! What would keep this daemon from returning to its cluster after a restart or a reboot.
//!
//! All nodes show these texts, so they name files and never quote them.

mod hindrance;

use std::fs;
use std::path::Path;

pub(crate) use self::hindrance::Hindrance;
use super::unsafe_files;
use crate::config::ClusterFile;
use crate::config::file::host::Host;
use crate::config::file::sources::Sources;
use crate::net::fence::packet_fence;
use crate::os::instance;
use crate::runtime::cluster_key::{Key, Label, key_file};

/// Where `systemctl enable` and packages link the units that a target starts.
const UNIT_DIRECTORIES: [&str; 3] = ["/etc/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"];

/// The text for a configuration that cannot be read, or has errors.
pub(crate) fn invalid_files() -> String {
    "its configuration on disk is invalid or incomplete; `standin check` there shows why".into()
}

/// What the start would refuse on this host, although the files are valid. Blocks, and may read all CA certificates.
pub(crate) fn of_host(sources: &Sources, on_disk: &ClusterFile, active: &ClusterFile) -> Option<String> {
    let host = Host::read().ok()?;
    let role = on_disk.role_of(&host);
    if role.node.is_none() {
        // A node that has been removed is not expected back.
        return active.role_of(&host).node.map(|_| "the `nodes` on its disk omit it".into());
    }
    let is_unmet = !role.is_witness && sources.check_requirements(&on_disk.own_part(role.node)).is_err();
    (is_unmet || role.instance_refusal().is_some()).then(invalid_files)
}

/// Whether the key file has only other keys than the `active` ones, whatever its mode and owner are. Blocks.
pub(crate) fn of_replaced_key(path: &Path, active: &[Label]) -> Option<String> {
    let secrets = key_file::secrets_of_any_mode(path);
    let is_active = |secret| active.contains(&Key::new(secret).label);
    let is_replaced = !secrets.is_empty() && !secrets.iter().any(is_active);
    is_replaced.then(|| Hindrance::KeyReplaced { file: path.display().to_string() }.encode())
}

/// Whether a start would refuse the key file. Blocks.
pub(crate) fn of_key(path: &Path) -> Option<String> {
    key_file::read(path).is_err().then(|| {
        format!("{} is missing, invalid or not private; `standin check` there shows why", path.display())
    })
}

/// Whether the packaged service runs this daemon, and would not be started at boot. Blocks.
pub(crate) fn of_service() -> Option<String> {
    let unit = format!("{}.service", instance::unit());
    let groups = fs::read_to_string("/proc/self/cgroup").ok()?;
    let is_own = groups.lines().any(|line| line.ends_with(&format!("/{unit}")));
    (is_own && !is_enabled(&unit, &UNIT_DIRECTORIES))
        .then(|| Hindrance::NotEnabled { service: instance::unit() }.encode())
}

fn is_enabled(unit: &str, directories: &[impl AsRef<Path>]) -> bool {
    let is_masked =
        |directory| fs::read_link(Path::join(directory, unit)).is_ok_and(|to| to == Path::new("/dev/null"));
    let starts_it = |entry: fs::DirEntry| {
        let path = entry.path();
        path.extension().is_some_and(|kind| kind == "wants" || kind == "requires")
            && path.join(unit).is_symlink()
    };
    let mut entries = directories.iter().flat_map(fs::read_dir).flatten().flatten();
    !directories.iter().map(AsRef::as_ref).any(is_masked) && entries.any(starts_it)
}

/// Whether a daemon that starts now may fall back on the guard. A member has to survive a reboot into a kernel without the
/// packet fence. But a first start, or a missing capability, is a mistake of the set-up. Blocks.
pub(crate) fn may_fall_back() -> bool {
    !unsafe_files::is_first_start() && packet_fence::is_permitted()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;
    use crate::runtime::cluster_key::key_file::Existing;

    #[test]
    fn a_key_file_must_be_private_and_share_a_key_with_the_daemon() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("key");
        key_file::make(&path, Existing::None).unwrap();
        let active = [key_file::read(&path).unwrap()[0].label];
        key_file::make(&path, Existing::Kept).unwrap();
        assert_eq!(of_key(&path), None);
        assert_eq!(of_replaced_key(&path, &active), None);
        key_file::make(&path, Existing::Replaced).unwrap();
        let replaced = Hindrance::KeyReplaced { file: path.display().to_string() };
        assert_eq!(of_replaced_key(&path, &active), Some(replaced.encode()));
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        assert!(of_key(&path).unwrap().contains("not private"));
        assert!(of_replaced_key(&path, &active).is_some());
    }

    #[test]
    fn a_unit_is_enabled_if_a_target_wants_it_and_it_is_not_masked() {
        let root = tempfile::tempdir().unwrap();
        let wants = root.path().join("multi-user.target.wants");
        fs::create_dir(&wants).unwrap();
        symlink("/lib/systemd/system/standin@.service", wants.join("standin@web.service")).unwrap();
        assert!(!is_enabled("standin.service", &[&root]));
        assert!(is_enabled("standin@web.service", &[&root]));
        symlink("/dev/null", root.path().join("standin@web.service")).unwrap();
        assert!(!is_enabled("standin@web.service", &[&root]));
    }
}
