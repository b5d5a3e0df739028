//! The file that remembers which checks have passed on several nodes at once, and so mark no role.
//!
//! Each line has a hexadecimal digest of a check's name and of what it tests. A line that fits no check is ignored, so a changed
//! check is observed anew. The file is private, because a digest lets its reader test guesses of a password in a command.

use std::path::PathBuf;

use standin_cluster::{CheckConfig, Done};
use standin_leases::lists::digest;

use super::newest_text::NewestText;
use crate::config::ClusterFile;
use crate::os::instance;
use crate::runtime::jobs::files;

fn path() -> PathBuf {
    instance::state_directory().join("shared-checks")
}

fn line(check: &CheckConfig) -> String {
    let identity = serde_json::to_vec(&(&check.name, &check.probe, check.invert)).unwrap_or_default();
    format!("{:016x}", digest(&identity))
}

/// The names of the checks that the file has. Makes it private if it is not. Blocks.
pub(super) fn read(checks: &[CheckConfig]) -> Vec<String> {
    files::make_private(&path());
    named_in(&String::from_utf8_lossy(&files::read_now(&path()).unwrap_or_default()), checks)
}

fn named_in(text: &str, checks: &[CheckConfig]) -> Vec<String> {
    let stored = checks.iter().filter(|check| text.split_whitespace().any(|word| word == line(check)));
    stored.map(|check| check.name.clone()).collect()
}

/// Replaces the file.
pub(super) fn store(names: &[String], file: &ClusterFile) -> impl Future<Output = Done> + use<> {
    static NEWEST: NewestText = NewestText::new();

    let checks = file.to_config().checks;
    let text: String =
        checks.iter().filter(|check| names.contains(&check.name)).map(|check| line(check) + "\n").collect();
    NEWEST.set(text);
    NEWEST.write(|text| async move { Done::Written(files::write_private(&path(), text.as_bytes()).await) })
}

#[cfg(test)]
mod tests {
    use standin_cluster::Probe;

    use super::*;

    #[test]
    fn the_file_of_0_5_0_is_read() {
        let text = include_str!("../../../../tests/frozen/incidents/6d48baaa/state/shared-checks");
        let probe = Probe::Command("test ! -e /run/sick || { echo private text; false; }".into());
        assert_eq!(named_in(text, &[CheckConfig::new("web".into(), probe)]), ["web"]);
    }

    #[test]
    fn a_check_is_remembered_until_its_probe_changes() {
        let check = |server: &str| CheckConfig::new("web".into(), Probe::Tcp(server.into()));
        let text = format!("damaged\r\n{}\r\n", line(&check("127.0.0.1:80")));
        assert_eq!(named_in(&text, &[check("127.0.0.1:80")]), ["web"]);
        assert!(named_in(&text, &[check("127.0.0.1:81")]).is_empty());
    }
}
