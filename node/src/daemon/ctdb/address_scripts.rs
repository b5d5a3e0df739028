//! Finds an operator's event script that adds public addresses itself.
//!
//! With leases the daemon adds an address before `takeip`. Such a script would then fail on every node, and an edited
//! `10.interface` would not be run for that event at all. CTDB's rules keep both working.

use std::fs;
use std::path::{Path, PathBuf};

use crate::runtime::jobs::scripts::{is_enabled, stem};

/// Where CTDB's own scripts are, below the prefix of its installation.
const STOCK_DIRECTORY: &str = "share/ctdb/events/legacy";
const PREFIXES: [&str; 2] = ["/usr", "/usr/local"];

/// The first such script that is enabled.
pub(super) fn find(events: &Path) -> Option<PathBuf> {
    let entries = fs::read_dir(events).ok()?.flatten();
    entries.map(|entry| entry.path()).filter(|path| adds_addresses(path)).min()
}

fn adds_addresses(path: &Path) -> bool {
    let Some(name) = path.file_name().and_then(|name| stem(name.to_str()?)) else { return false };
    if !path.metadata().is_ok_and(|found| found.is_file() && is_enabled(&found)) {
        return false;
    }
    let Ok(content) = fs::read(path) else { return false };
    if is_stock(path, &content) {
        return false;
    }

    let text = String::from_utf8_lossy(&content);
    let code = || text.lines().filter(|line| !line.trim_start().starts_with('#'));
    code().any(|line| line.contains("takeip")) && (name == "10.interface" || code().any(is_addition))
}

/// Whether a script is a link to one of CTDB's, or an exact copy.
fn is_stock(path: &Path, content: &[u8]) -> bool {
    let is_link = path
        .canonicalize()
        .is_ok_and(|target| target.parent().is_some_and(|directory| directory.ends_with(STOCK_DIRECTORY)));
    let is_copy_from = |prefix: &str| {
        let original = Path::new(prefix).join(STOCK_DIRECTORY).join(path.file_name().unwrap_or_default());
        fs::read(original).is_ok_and(|original| original == content)
    };
    is_link || PREFIXES.into_iter().any(is_copy_from)
}

/// Whether a line has `ip address add`, however abbreviated, or calls CTDB's shell function for that.
fn is_addition(line: &str) -> bool {
    let words: Vec<&str> = line
        .split(|letter: char| !letter.is_alphanumeric() && !matches!(letter, '_' | '-'))
        .filter(|word| !word.is_empty() && !word.starts_with('-'))
        .collect();
    let is_ip_command = |[program, object, action]: &[&str; 3]| {
        program.eq_ignore_ascii_case("ip") && "address".starts_with(object) && "add".starts_with(action)
    };
    words.contains(&"add_ip_to_iface") || words.array_windows().any(is_ip_command)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    const ADDS: &str = "case $1 in takeip) ip addr add $3/$4 dev $2 || exit 1 ;; esac";

    fn write(path: &Path, text: &str, mode: u32) {
        fs::write(path, text).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    }

    #[test]
    fn only_an_enabled_script_that_would_break_is_found() {
        for (name, text, mode, expected) in [
            ("20.own.script", ADDS, 0o755, true),
            ("20.own.script", "takeip)\n/sbin/ip -6 a a $3/$4 dev $2", 0o755, true),
            ("20.own.script", "takeip) add_ip_to_iface $2 $3 $4", 0o755, true),
            ("10.interface.script", "takeip) cloud assign $3", 0o755, true),
            ("20.own.script", ADDS, 0o644, false),
            ("20.own.script~", ADDS, 0o755, false),
            ("20.own.script", "takeip) ip addr replace $3/$4 dev $2", 0o755, false),
            ("20.own.script", "takeip) ip route add default via $3; ip addr show", 0o755, false),
            ("20.own.script", "takeip) logger $3\n  # ip addr add is not needed", 0o755, false),
            ("20.own.script", "startup) ip addr add 192.0.2.1/32 dev lo", 0o755, false),
        ] {
            let events = tempfile::tempdir().unwrap();
            write(&events.path().join(name), text, mode);
            assert_eq!(find(events.path()).is_some(), expected, "{name}, mode {mode:o}: {text}");
        }
    }

    #[test]
    fn a_link_to_a_script_of_ctdb_is_not_found() {
        let root = tempfile::tempdir().unwrap();
        let stock = root.path().join(STOCK_DIRECTORY);
        fs::create_dir_all(&stock).unwrap();
        write(&stock.join("10.interface.script"), ADDS, 0o755);
        symlink(stock.join("10.interface.script"), root.path().join("10.interface.script")).unwrap();

        assert_eq!(find(root.path()), None);
    }
}
