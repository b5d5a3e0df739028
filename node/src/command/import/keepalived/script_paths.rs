//! What a path in a script most likely is: the operator's script, installed software, or data.

use std::io;
use std::path::Path;

use super::script_calls::{base_name, is_in};
use super::scripts::{find_program, is_executable};

/// Programs that are often installed by hand, and so are found among an operator's scripts.
const CLIENTS: &str = "redis-cli valkey-cli mysql mysqladmin mariadb mariadb-admin psql pg_isready pg_ctl mongo mongosh \
                       etcdctl kubectl docker-compose consul aws hcloud doctl nginx haproxy conntrackd curl jq";
/// Directories in which a file without a suffix is most likely a program.
const SCRIPT_DIRECTORIES: &str = "bin sbin libexec script scripts hooks";
/// The distribution's programs call much that is optional or computed, which is not worth a note.
const SYSTEM: [&str; 7] = ["/bin", "/sbin", "/usr/bin", "/usr/sbin", "/lib/lsb", "/etc/init.d", "/etc/rc.d"];

pub(super) fn has_script_suffix(word: &str) -> bool {
    word.rsplit_once('.').is_some_and(|(_, end)| is_in("sh bash py pl rb", end))
}

/// Whether a word names an executable file that is not the distribution's.
pub(super) fn is_own_program(word: &str) -> bool {
    find_program(word).is_some_and(|path| is_executable(&path) && !is_system_file(&path))
}

pub(super) fn is_system_file(path: &Path) -> bool {
    let is_program = SYSTEM.iter().any(|directory| path.starts_with(directory)) && path.extension().is_none();
    is_program || is_shell_setup(path)
}

/// Whether a path is like those of installed software, such as `/opt/mysql/bin/mysqladmin`, and unlike an operator's script.
pub(super) fn is_tool_path(word: &str) -> bool {
    // A variable often ends with a slash of its own.
    let directory = word.rsplit_once('/').map_or("", |(directory, _)| directory.trim_end_matches('/'));
    let is_client = is_in(CLIENTS, base_name(word));
    let is_operators = ["/usr/local/bin", "/usr/local/sbin", "/opt/bin", "/root", "/home", "~", "$HOME", "."]
        .iter()
        .any(|start| directory.starts_with(start));
    is_in("bin sbin init.d", base_name(directory)) && (is_client || !is_operators) && !has_script_suffix(word)
}

/// Whether an argument may be an operator's program, such as `/etc/keepalived/demote`, and is unlike a path of data.
pub(super) fn may_be_operators_program(word: &str, caller: Option<&Path>) -> bool {
    let path = Path::new(word);
    let Some((directory, _)) = word.rsplit_once('/') else { return false };
    if is_tool_path(word) || word.contains([':', '=']) || path.is_dir() {
        return false;
    }
    if path.extension().is_some() {
        return is_in("bin sbin", base_name(directory));
    }

    let is_among_scripts = is_in(SCRIPT_DIRECTORIES, base_name(directory))
        || directory.contains("/etc/keepalived")
        || caller.and_then(Path::parent) == Some(Path::new(directory));
    let is_hidden = path.metadata().is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied);
    is_among_scripts || is_hidden
}

/// Whether a file only prepares a shell, with variables and functions.
pub(super) fn is_shell_setup(path: &Path) -> bool {
    let ends = "etc/profile etc/bashrc etc/bash.bashrc .profile .bash_profile .bashrc init.d/functions lsb/init-functions";
    ends.split(' ').any(|end| path.ends_with(end))
}

/// Whether a word only looks like a program's path: a pattern of awk, a fraction, or a connection that bash makes.
pub(super) fn is_no_file(word: &str) -> bool {
    let is_fraction = word.split('/').all(|part| part.parse::<u64>().is_ok());
    is_fraction || word.ends_with('/') || word.contains("/dev/tcp/") || word.contains("/dev/udp/")
}
