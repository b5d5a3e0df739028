//! The default of `data-nodes` for a witness that was upgraded from a release without that option.
//!
//! Those releases sent passwords to every master. The package records the members of that time beside the configuration,
//! which stays valid for a downgrade. The service only reads the list, so a member that joins later is not trusted.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use standin_gossip::data_nodes::AddressRange;
use standin_gossip::nodes_conf::NodesConf;
use standin_gossip::types::NodeFlags;

use super::settings;

const HEADER: &str = "\
# The members of the Redis Cluster when this witness was upgraded from a release before 0.3.0.
# They may be sent passwords. The option `data-nodes` replaces this list.
";

fn path(config: &Path) -> PathBuf {
    config.with_added_extension("data-nodes")
}

/// The list that belongs to this configuration file; empty if there is none.
pub(super) fn read(config: &Path) -> Result<Vec<AddressRange>, String> {
    let path = path(config);
    let text = read_if_present(&path)?;
    let lines = (1..).zip(text.lines().map(str::trim));
    let range = |(number, line): (usize, &str)| {
        AddressRange::parse(line).ok_or_else(|| {
            let expected = "an IP address, an address with a client port, or a network";
            format!("{}:{number}: `{line}` is invalid; expected {expected}", path.display())
        })
    };
    lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')).map(range).collect()
}

/// Records the members of the state file, unless there is a list already or none is needed. Returns a report for the
/// operator, which is empty if nothing was recorded.
pub(crate) fn record(config: &Path) -> Result<String, String> {
    let (settings, data_nodes) = settings::read_all(config)?;
    let path = path(config);
    if path.exists() || !data_nodes.trusted.is_empty() || settings.config.is_tls_cluster() {
        return Ok(String::new());
    }
    let members = members(&settings.state_file())?;
    // These are trusted without a list.
    if members.iter().all(|member| member.ip().is_loopback() && settings.config.listen.is_loopback()) {
        return Ok(String::new());
    }
    let list: String = members.iter().map(|member| format!("{member}\n")).collect();
    write(&path, &format!("{HEADER}{list}")).map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(format!(
        "The witness now sends passwords only to these members of its cluster, recorded in {}:\n{list}\
         Check that they are all yours. To change the list, set data-nodes in {} and restart the witness.\n",
        path.display(),
        config.display()
    ))
}

/// The client addresses of the other members. Replicas and failed nodes count: they can become masters.
fn members(state_file: &Path) -> Result<Vec<SocketAddr>, String> {
    let text = read_if_present(state_file)?;
    if text.is_empty() {
        return Ok(Vec::new());
    }
    let state = NodesConf::parse(text.as_bytes())
        .map_err(|problems| problems.render(&state_file.display().to_string(), &text))?;
    let excluded = NodeFlags::MYSELF | NodeFlags::HANDSHAKE | NodeFlags::NOADDR;
    let others = state.nodes.iter().filter(|node| !node.flags.intersects(excluded));
    let mut members: Vec<_> =
        others.filter_map(|node| Some(SocketAddr::new(node.ip?.to_canonical(), node.port))).collect();
    members.sort_unstable();
    members.dedup();
    Ok(members)
}

fn read_if_present(path: &Path) -> Result<String, String> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
        read => read.map_err(|error| format!("{}: {error}", path.display())),
    }
}

/// Writes all or nothing, because a truncated address could name another host.
fn write(path: &Path, text: &str) -> io::Result<()> {
    let temporary = path.with_added_extension("new");
    let write = || {
        let mut file = File::create(&temporary)?;
        file.set_permissions(Permissions::from_mode(0o644))?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&temporary, path)
    };
    write().inspect_err(|_| drop(fs::remove_file(&temporary)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_of_0_4_0_opens_whole() {
        let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/frozen/files/55affbe2/witness");
        let members = members(&sample.join("nodes.conf")).unwrap();
        let expected: Vec<_> = members.iter().filter_map(|it| AddressRange::parse(&it.to_string())).collect();
        assert_eq!(expected.len(), 4);
        assert_eq!(read(&sample.join("witness.toml")), Ok(expected));
    }
}
