//! Finds the profiles of NetworkManager that give up on DHCP. It would then take a floating address for a manual configuration,
//! and stop configuring that interface.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use standin_base::manual;

use crate::config::ClusterFile;

/// How `nmcli` prints a timeout of `infinity`.
const INFINITY: &str = "2147483647";

pub(super) fn warnings(file: &ClusterFile) -> Vec<String> {
    if !Path::new("/run/NetworkManager").exists() {
        return Vec::new();
    }
    let interfaces: BTreeSet<&str> =
        file.addresses.iter().flat_map(|one| &one.public.interfaces).map(String::as_str).collect();
    let active = show("UUID,DEVICE", &["--active"]);
    let profiles = active.lines().filter_map(|line| line.split_once(':'));
    let exposed = profiles.filter(|(uuid, interface)| {
        interfaces.contains(interface) && gives_up(&show("ipv4.method,ipv4.dhcp-timeout", &["uuid", uuid]))
    });
    let warning = |(uuid, interface)| {
        format!(
            "NetworkManager would stop configuring {interface} if its DHCP server is late: run `nmcli connection modify {uuid} \
             ipv4.dhcp-timeout infinity`, and set `keep-configuration=no`, as {} explains",
            manual::installed("docs/guides/network.md")
        )
    };
    exposed.map(warning).collect()
}

/// The values of these fields; empty if NetworkManager does not answer.
fn show(fields: &str, profiles: &[&str]) -> String {
    let mut command = Command::new("timeout");
    command
        .args(["5", "nmcli", "--get-values", fields, "connection", "show"])
        .args(profiles)
        .env("LC_ALL", "C");
    command.output().map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default()
}

fn gives_up(method_and_timeout: &str) -> bool {
    let mut values = method_and_timeout.split_whitespace();
    values.next() == Some("auto") && values.next().is_some_and(|timeout| timeout != INFINITY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_profile_with_dhcp_and_a_timeout_gives_up() {
        assert!(["auto\n0\n", "auto\n45\n"].into_iter().all(gives_up));
        assert!(
            !["auto\n2147483647\n", "auto\n2147483647 (infinity)\n", "manual\n0\n", ""]
                .into_iter()
                .any(gives_up)
        );
    }
}
