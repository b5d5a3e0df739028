//! Checks before a daemon goes to the background: the files that the machine reads itself later, and the
//! addresses and sockets that another daemon may have.
//!
//! A complaint is one line, `file:line:column: what (expected …)`, without line and column where
//! a whole file or folder is meant.

use std::fs;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::net::UnixStream;
use std::path::Path;

use nix::net::if_::{if_indextoname, if_nametoindex};
use standin_core::text::{Problems, decode};
use standin_ctdb::config::Config;
use standin_ctdb::files::home_nodes;
use standin_ctdb::files::nodes::Nodes;
use standin_ctdb::files::public_addresses::PublicAddresses;

use crate::config::ctdb_paths::Paths;
use crate::net::{local_addresses, try_to_listen};
use crate::runtime::jobs::files;

/// Bytes a unix socket's path may have.
const SOCKET_PATH_MAX: usize = 107;

/// Where an option's value stands in a `ctdb.conf`: line and column, from 1. The last one counts.
pub(super) fn place_of(conf: &str, option: &str) -> Option<(usize, usize)> {
    let found = conf.lines().enumerate().filter_map(|(at, line)| {
        let (name, value) = line.split_once('=')?;
        let same = name.split_whitespace().eq(option.split_whitespace());
        let blanks = value.chars().take_while(|letter| letter.is_whitespace()).count();
        same.then(|| (at + 1, name.chars().count() + 1 + blanks + 1))
    });
    found.last()
}

/// The nodes file, or what is printed in its stead: there, readable, right, and with the address that
/// `ctdb.conf` names.
pub(super) fn nodes(paths: &Paths, config: &Config, conf: &str) -> Result<Nodes, String> {
    let path = Path::new(config.nodes_file.as_ref());
    let file = match config.nodes_file.strip_prefix('!') {
        Some(command) => files::printed(command, files::PRINTING_MAX),
        None => fs::read(path),
    };
    let file = file.map_err(|error| {
        format!("{}: {error} (expected a file with the address of each node on a line)", path.display())
    })?;
    let nodes = Nodes::parse(&file).map_err(|problems| lines(path, &problems))?;
    if let Some(address) = config.listen.filter(|&address| nodes.find(address).is_none()) {
        let at = located(&paths.base.join("ctdb.conf"), place_of(conf, "node address"));
        let path = path.display();
        return Err(format!("{at}: {address} is not one of the nodes (expected an address of {path})"));
    }
    Ok(nodes)
}

/// Lines of a nodes file that look like comments: each counts as a deleted node, and the nodes below it
/// have higher numbers than where the file lacks it.
pub(super) fn comments(config: &Config) -> Vec<String> {
    if config.nodes_file.starts_with('!') {
        return Vec::new();
    }
    let path = Path::new(config.nodes_file.as_ref());
    let text = fs::read(path).unwrap_or_default();
    let text = decode(&text);
    let is_comment = |line: &str| {
        let behind = line.trim().strip_prefix('#').map(str::trim);
        behind.is_some_and(|behind| !behind.is_empty() && behind.parse::<IpAddr>().is_err())
    };
    let found = text.lines().enumerate().filter(|(_, line)| is_comment(line));
    let told = found.map(|(at, line)| {
        let (here, line) = (located(path, Some((at + 1, 1))), line.trim());
        format!(
            "{here}: `{line}` is not a comment but a deleted node, and takes up a node number (expected `#` \
             and an address, and the same file on all nodes)"
        )
    });
    told.collect()
}

/// What is wrong with the file that says where addresses are at home.
pub(super) fn home_nodes(paths: &Paths, nodes: &Nodes) -> Vec<String> {
    let path = paths.base.join("home_nodes");
    match if_there(&path) {
        Ok(file) => each_line(&path, &home_nodes::parse(&file.unwrap_or_default(), nodes.count()).1),
        Err(what) => vec![what],
    }
}

fn if_there(path: &Path) -> Result<Option<Vec<u8>>, String> {
    files::read_if_there(path)
        .map_err(|error| format!("{}: {error} (expected a file, or none)", path.display()))
}

/// The public addresses file, if there is one: right, without a node's own address, and outside of test
/// mode with interfaces that are there. What is passed over of it, a line each.
pub(super) fn public_addresses(paths: &Paths, nodes: Option<&Nodes>) -> Result<Vec<String>, String> {
    let path = paths.base.join("public_addresses");
    let Some(file) = if_there(&path)? else { return Ok(Vec::new()) };
    let read = PublicAddresses::parse_warned(&file).map_err(|problems| lines(&path, &problems))?;
    let (addresses, warnings) = read;
    let text = decode(&file);
    let said = text.lines().enumerate().filter(|(_, line)| {
        let line = line.trim();
        !line.is_empty() && !line.starts_with('#')
    });
    let mut wrong = Vec::new();
    for ((at, line), entry) in said.zip(addresses.entries()) {
        let start = line.len() - line.trim_start().len();
        let here = |byte: usize| located(&path, Some((at + 1, line[..byte].chars().count() + 1)));
        // The address would leave its node, and the cluster fall apart.
        if nodes.is_some_and(|nodes| nodes.find(entry.address).is_some()) {
            let (here, address) = (here(start), entry.address);
            wrong.push(format!("{here}: {address} is a node's own address (expected one that may move)"));
        }
        let list = start + line[start..].find([' ', '\t']).unwrap_or(0);
        for name in entry.interfaces.iter().filter(|_| !paths.test_mode) {
            let here = here(list + line[list..].find(name.as_str()).unwrap_or(0));
            let found = if_nametoindex(name.as_str()).and_then(if_indextoname);
            match found.as_ref().map(|found| found.to_string_lossy()) {
                Ok(found) if found == name.as_str() => {}
                Ok(found) => {
                    wrong.push(format!("{here}: `{name}` is another name of `{found}` (expected `{found}`)"));
                }
                Err(_) => wrong.push(format!("{here}: no interface `{name}` (expected one of this host's)")),
            }
        }
    }
    if wrong.is_empty() { Ok(each_line(&path, &warnings)) } else { Err(wrong.join("\n")) }
}

/// How many public addresses this node has, if they are few enough for leases. What else is wrong with them is told before.
pub(super) fn served_by_leases(config: &Config) -> Result<usize, String> {
    let path = Path::new(&*config.public_addresses_file);
    let file = fs::read(path).unwrap_or_default();
    let all = PublicAddresses::parse_for_leases(&file).map_err(|problems| lines(path, &problems))?;
    Ok(all.entries().len())
}

/// This node's address, if it can be listened on, as the machine will: the configured one, or
/// the first of this host's in the nodes file that can. If not, whether the host may have it later.
pub(crate) fn own_address(
    paths: &Paths,
    config: &Config,
    nodes: &Nodes,
    conf: &str,
) -> Result<IpAddr, (String, bool)> {
    let (mut taken, mut tried) = (None, Vec::new());
    // With `net.ipv4.ip_nonlocal_bind` every address can be bound, other hosts' too.
    let local = (!paths.test_mode && config.listen.is_none()).then(local_addresses).transpose();
    let local = local.map_err(|error| (format!("cannot list this host's addresses: {error}"), false))?;
    let may_be_ours = |address: &IpAddr| match (config.listen, &local) {
        (Some(own), _) => own.to_canonical() == *address,
        (None, Some(local)) => address.is_loopback() || local.contains(address),
        (None, None) => true,
    };
    for address in nodes.iter().filter_map(|(_, address)| address) {
        if !may_be_ours(&address) {
            tried.push(format!("{address}: on no interface"));
            continue;
        }
        match try_to_listen(SocketAddr::new(address, config.port)) {
            Ok(()) => return Ok(address),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => taken = Some(address),
            Err(error) => tried.push(format!("{address}: {error}")),
        }
    }
    if let Some(address) = taken {
        let at = SocketAddr::new(address, config.port);
        return Err((format!("another daemon runs here: it listens on {at}"), false));
    }
    let what = match config.listen {
        Some(address) => {
            let at = located(&paths.base.join("ctdb.conf"), place_of(conf, "node address"));
            format!("{at}: {address} cannot be listened on (expected an address of this host)")
        }
        None => {
            let (file, tried) = (&config.nodes_file, tried.join("; "));
            format!(
                "{file}: this host has none of the nodes' addresses (expected one on an interface); {tried}"
            )
        }
    };
    Err((what, true))
}

/// The sockets: paths that the system can take, and on which no daemon answers.
pub(crate) fn sockets(paths: &Paths) -> Result<(), String> {
    for path in [&paths.socket, &paths.event_socket] {
        let length = path.as_os_str().len();
        if length > SOCKET_PATH_MAX {
            let path = path.display();
            return Err(format!(
                "{path}: {length} bytes are too long for a socket (expected at most {SOCKET_PATH_MAX})"
            ));
        }
    }
    if UnixStream::connect(&paths.socket).is_ok() {
        return Err(format!("another daemon runs here: it answers on {}", paths.socket.display()));
    }
    Ok(())
}

/// The base: a folder that is there.
pub(super) fn base(base: &Path) -> Result<(), String> {
    let expected = "expected the directory of ctdb.conf, nodes and public_addresses";
    match fs::metadata(base) {
        Ok(found) if found.is_dir() => Ok(()),
        Ok(_) => Err(format!("{}: not a directory ({expected})", base.display())),
        Err(error) => Err(format!("{}: {error} ({expected})", base.display())),
    }
}

/// `file:line:column`, or the file alone.
pub(super) fn located(path: &Path, at: Option<(usize, usize)>) -> String {
    match at {
        Some((line, column)) => format!("{}:{line}:{column}", path.display()),
        None => path.display().to_string(),
    }
}

/// The problems of a file that were kept, each behind the file's name.
pub(super) fn each_line(path: &Path, problems: &Problems) -> Vec<String> {
    problems.iter().map(|problem| format!("{}:{problem}", path.display())).collect()
}

/// All problems of a file, a line each.
pub(super) fn lines(path: &Path, problems: &Problems) -> String {
    let mut told = each_line(path, problems);
    let more = problems.len() - told.len();
    if more > 0 {
        told.push(format!("{}: {more} more errors", path.display()));
    }
    told.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_found_by_its_options_name() {
        let conf = "[cluster]\n\tnode  address = 10.0.0.1\n# node address = no\nleader timeout=5\n";
        assert_eq!(place_of(conf, "node address"), Some((2, 18)));
        assert_eq!(place_of(conf, "leader timeout"), Some((4, 16)));
        assert_eq!(place_of(conf, "cluster lock"), None);
    }
}
