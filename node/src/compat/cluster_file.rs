//! What `cluster_file` had in earlier releases.

use std::net::IpAddr;
use std::path::Path;
use std::{fs, io};

use crate::cluster::checks::{CheckState, STATES};
use crate::cluster::{Address, ClusterFile};
use crate::net::fence::Fence;

#[deprecated(note = "read the JSON of the file `STATES` in that folder")]
pub fn states(run: &Path) -> io::Result<Vec<CheckState>> {
    serde_json::from_slice(&fs::read(run.join(STATES))?).map_err(io::Error::other)
}

#[doc(hidden)]
impl ClusterFile {
    /// Sets `fence`, and the field that it has replaced.
    #[expect(deprecated, reason = "programs still read it")]
    pub(crate) fn set_fence(&mut self, fence: Fence) {
        (self.fence, self.kernel_fence) = (Some(fence), fence == Fence::Kernel);
    }

    /// What the file says, as the files of ctdbd by their names.
    #[deprecated(note = "the machine takes a `ClusterConfig`, and no files")]
    #[must_use]
    pub fn machine_files(&self, witness: bool) -> Vec<(&'static str, String)> {
        let addresses: &[Address] = if witness { &[] } else { &self.addresses };
        let failback = u8::from(!self.return_home);
        vec![
            ("nodes", self.nodes.iter().map(|node| format!("{node}\n")).collect()),
            ("public_addresses", addresses.iter().map(|address| format!("{}\n", address.public)).collect()),
            ("placement", addresses.iter().map(|address| placement(address, &self.nodes)).collect()),
            ("ctdb.conf", "[legacy]\n\tscript log level = DEBUG\n".into()),
            ("ctdb.tunables", format!("MonitorInterval=1\nNoIPFailback={failback}\n")),
            ("script.options", "CTDB_PARTIALLY_ONLINE_INTERFACES=yes\n".into()),
        ]
    }
}

/// `192.0.2.10 nodes=0,2 group=web`
fn placement(address: &Address, nodes: &[IpAddr]) -> String {
    let number = |node| Some(nodes.iter().position(|other| other == node)?.to_string());
    let numbers: Vec<String> = address.prefer.iter().filter_map(number).collect();
    let nodes = if numbers.is_empty() { String::new() } else { format!(" nodes={}", numbers.join(",")) };
    let group = address.group.as_ref().map_or_else(String::new, |group| format!(" group={group}"));
    format!("{}{nodes}{group}\n", address.public.address)
}
