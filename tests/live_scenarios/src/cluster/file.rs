//! A host's `standin.toml`, from the options that a scenario sets.

use std::collections::BTreeMap;

use standin_testbed::Network;

use super::{METRICS, host, is_true, parse, unsupported, words};

/// A check fails while a file of its name is in this directory of the host, which outlasts a power loss.
pub(super) const FAILING_CHECKS: &str = "/var/lib/standin/failing-checks";

#[derive(Clone, Default)]
pub(super) struct File {
    pub(super) vips: usize,
    /// TOML values by their dotted keys.
    options: BTreeMap<String, String>,
    /// The preferred nodes of each simulated address.
    prefer: BTreeMap<String, String>,
    checks: String,
    one_network: bool,
}

impl File {
    pub(super) fn new(nodes: usize, one_network: bool) -> Self {
        let mut file = Self { vips: 2 * nodes, one_network, ..Self::default() };
        file.insert("nodes", file.node_list(0..nodes));
        file
    }

    /// Sets an option whose value the simulator has accepted.
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let entries = value.split(',').map(str::trim).filter(|entry| *entry != "none");
        match name {
            "vips" => self.vips = parse(value)?,
            "prefer" => {
                self.prefer = entries.map(|entry| self.preference(entry)).collect::<Result<_, _>>()?;
            }
            "checks" => self.checks = entries.map(check).collect::<Result<_, _>>()?,
            "witnesses" => self.insert(name, self.hosts(entries)?),
            "fence" if value == "auto" => _ = self.options.remove(name),
            "timing" | "fence" => self.insert(name, format!("'{value}'")),
            "beacons" | "reset-clients" => self.insert(name, is_true(value).to_string()),
            "announcement-rate" => self.insert(name, value.to_owned()),
            "keep-connections" => self.insert(name, time(value)),
            "return-home" => self.insert("placement.return-home", is_true(value).to_string()),
            "return-home-after" => self.insert("placement.return-home-after", time(value)),
            _ => return Err(unsupported(name)),
        }
        Ok(())
    }

    fn insert(&mut self, key: &str, value: String) {
        self.options.insert(key.into(), value);
    }

    pub(super) fn text(&self) -> String {
        let mut text = format!("metrics = '{METRICS}'\n");
        for (key, value) in &self.options {
            text += &format!("{key} = {value}\n");
        }
        for index in 0..self.vips {
            text += &format!("[[address]]\naddress = '10.78.1.{}/16'\ninterface = 'eth1'\n", 1 + index);
            if let Some(nodes) = self.prefer.get(&format!("10.1.0.{}", 10 + index)) {
                text += &format!("prefer = {nodes}\n");
            }
        }
        text + &self.checks
    }

    /// Reads `10.1.0.10@n0+n1`.
    fn preference(&self, entry: &str) -> Result<(String, String), String> {
        let (address, nodes) = entry.split_once('@').ok_or_else(|| unsupported(entry))?;
        Ok((address.into(), self.hosts(nodes.split('+'))?))
    }

    fn hosts<'a>(&self, names: impl Iterator<Item = &'a str>) -> Result<String, String> {
        names.map(host).collect::<Result<Vec<_>, _>>().map(|nodes| self.node_list(nodes))
    }

    fn node_list(&self, nodes: impl IntoIterator<Item = usize>) -> String {
        let network = if self.one_network { Network::Public } else { Network::Private };
        let addresses: Vec<_> = nodes.into_iter().map(|node| network.address(node)).collect();
        format!("{addresses:?}")
    }
}

/// The section for `web every=1s`.
fn check(entry: &str) -> Result<String, String> {
    let (name, options) = entry.split_once(' ').unwrap_or((entry, ""));
    let mut text = format!("[[check]]\nname = '{name}'\ncommand = 'test ! -e {FAILING_CHECKS}/{name}'\n");
    for option in words(options) {
        text += &match option.split_once('=') {
            Some((key @ ("every" | "timeout"), value)) => format!("{key} = {}\n", time(value)),
            Some((key @ ("down-after" | "up-after"), value)) => format!("{key} = {value}\n"),
            _ => return Err(unsupported(option)),
        };
    }
    Ok(text)
}

/// In a scenario, a bare number means seconds.
fn time(value: &str) -> String {
    if value.parse::<u32>().is_ok() { format!("'{value}s'") } else { format!("'{value}'") }
}
