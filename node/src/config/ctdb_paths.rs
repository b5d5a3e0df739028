//! Where everything is: paths as a stock daemon of the same environment would have them.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Debian's compiled-in folders.
const BASE: &str = "/etc/ctdb";
const RUN: &str = "/var/run/ctdb";
const LOG: &str = "/var/log/ctdb/log.ctdb";

/// Where distributions have the helper that knows the paths of CTDB's programs.
const PATH_HELPERS: [&str; 2] = ["/usr/libexec/ctdb/ctdb-path", "/usr/lib/ctdb/ctdb-path"];

/// The folders and files of one daemon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Paths {
    /// Configuration: `ctdb.conf`, `nodes`, `public_addresses`, `ctdb.tunables`, scripts.
    pub base: PathBuf,
    /// The control socket.
    pub socket: PathBuf,
    /// The event socket.
    pub event_socket: PathBuf,
    /// The pid file.
    pub pid_file: PathBuf,
    /// Where a daemon in the background logs unless `ctdb.conf` says otherwise.
    pub log_file: PathBuf,
    /// `CTDB_TEST_MODE`: no address is ever looked for in the kernel, or put there.
    pub test_mode: bool,
}

/// A variable that is set and not empty.
fn set(name: &str) -> Option<OsString> {
    env::var_os(name).filter(|value| !value.is_empty())
}

/// What a program of the installed CTDB prints; none if it is not there, or fails.
fn said_by(program: &str, words: &[&str]) -> Option<String> {
    let mut command = Command::new(program);
    let said = command.args(words).env_remove("CTDB_TEST_MODE").env_remove("CTDB_SOCKET").output().ok()?;
    said.status.success().then(|| String::from_utf8_lossy(&said.stdout).trim().to_owned())
}

/// Where the installed CTDB has a file: 4.25 has moved them, each distribution to other places.
fn installed(helpers: &[&str], asked: [&str; 2], name: &str) -> PathBuf {
    let said = helpers.iter().find_map(|helper| said_by(helper, &asked)).map(PathBuf::from);
    said.filter(|path| path.is_absolute() && !path.starts_with("/run/ctdb"))
        .unwrap_or_else(|| Path::new(RUN).join(name))
}

/// Where the installed `ctdb` tool looks for its daemon.
#[must_use]
pub fn installed_socket() -> PathBuf {
    installed(&PATH_HELPERS, ["socket", "ctdbd"], "ctdbd.socket")
}

impl Paths {
    /// By environment (`CTDB_BASE`, `CTDB_TEST_MODE`, `CTDB_SOCKET`) and the `--base` flag, which
    /// wins. With another base than the compiled-in one, or in test mode, what runs is below
    /// `BASE/run`.
    #[must_use]
    pub fn find(flag: Option<PathBuf>) -> Self {
        let base = flag.or_else(|| set("CTDB_BASE").map(PathBuf::from)).unwrap_or_else(|| BASE.into());
        let test_mode = set("CTDB_TEST_MODE").is_some();
        let own = test_mode || base != Path::new(BASE);
        let find = |asked, name| {
            if own { base.join("run").join(name) } else { installed(&PATH_HELPERS, asked, name) }
        };
        Self {
            socket: set("CTDB_SOCKET")
                .map_or_else(|| find(["socket", "ctdbd"], "ctdbd.socket"), PathBuf::from),
            event_socket: find(["socket", "eventd"], "eventd.socket"),
            pid_file: find(["pidfile", "ctdbd"], "ctdbd.pid"),
            log_file: if own { base.join("log.ctdb") } else { LOG.into() },
            base,
            test_mode,
        }
    }

    /// A warning if the installed `ctdb` tool, which event scripts call, will not find this daemon.
    pub(crate) fn hidden_from_tool(&self) -> Option<String> {
        if self.test_mode || self.socket == installed_socket() {
            return None;
        }
        let version = said_by("ctdb", &["version"])?;
        let numbers: Vec<u32> = version.split('.').map_while(|number| number.parse().ok()).collect();
        let socket = self.socket.display();
        (numbers[..] >= [4, 24][..]).then(|| {
            format!("{socket}: ctdb {version} ignores CTDB_SOCKET, so neither it nor event scripts reach this daemon (expected no --base, CTDB_BASE or CTDB_SOCKET)")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_where_the_installed_helper_says_and_else_where_they_were() {
        let moved = "/run/samba/ctdb/ctdbd.pid";
        assert_eq!(installed(&["/no/helper", "printf"], ["%s", moved], "ctdbd.pid"), Path::new(moved));
        for helper in ["/no/helper", "false", "echo"] {
            assert_eq!(
                installed(&[helper], ["pidfile", "ctdbd"], "ctdbd.pid"),
                Path::new("/var/run/ctdb/ctdbd.pid")
            );
        }
    }
}
