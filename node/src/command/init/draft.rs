//! Turns the command line into a configuration, and validates that before anything is written.

use std::fmt;
use std::net::IpAddr;

use standin_core::text::Problem;

use super::Init;
use crate::command::failure::{Failure, Outcome};
use crate::command::import::draft::quoted;
use crate::config::ClusterFile;
use crate::config::file::reader::parse_arguments;
use crate::config::host::Host;
use crate::config::words::joined;
use crate::os::instance;

/// An entry of `--nodes`.
#[derive(Clone, Debug)]
pub(super) struct Node {
    name: Option<String>,
    address: IpAddr,
}

impl Node {
    pub(super) fn parse(text: &str) -> Result<Self, &'static str> {
        let (name, address) = text.split_once('=').map_or((None, text), |(name, rest)| (Some(name), rest));
        let expected = "\n  expected an IP address or NAME=ADDRESS; host names are not resolved";
        let address = address.trim().parse().map_err(|_| expected)?;
        Ok(Self { name: name.map(|name| name.trim().to_owned()), address })
    }

    fn to_toml(&self) -> String {
        match &self.name {
            Some(name) => format!("{{ name = {}, address = \"{}\" }}", quoted(name), self.address),
            None => format!("\"{}\"", self.address),
        }
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "{name}={}", self.address),
            None => write!(f, "{}", self.address),
        }
    }
}

/// A valid configuration that fits this host.
pub(super) struct Draft {
    pub(super) text: String,
    pub(super) file: ClusterFile,
    /// This host's node.
    pub(super) own: IpAddr,
}

impl Draft {
    pub(super) fn new(arguments: &Init) -> Outcome<Self> {
        let text = text(arguments);
        let mut file = parse_arguments(&text).map_err(|problems| {
            let mut messages: Vec<_> = problems.iter().map(|problem| explain(problem, &text)).collect();
            messages.dedup();
            Failure::usage(messages.join("\n"))
        })?;
        let own = fit_to_host(&mut file).map_err(Failure::config)?;
        Ok(Self { text, file, own })
    }
}

/// Depends only on the command line, so that all hosts get the same bytes.
fn text(Init { nodes, address, interface, .. }: &Init) -> String {
    let nodes = joined(nodes.iter().map(Node::to_toml), ", ");
    let mut text = format!("nodes = [{nodes}]\nkey-file = \"{}\"\n", instance::KEY);
    for address in address {
        text += &format!("[[address]]\naddress = {}\n", quoted(address.trim()));
        text.extend(interface.iter().map(|name| format!("interface = {}\n", quoted(name))));
    }
    text
}

/// Names the flag that has caused a problem, since the user has seen no file.
fn explain(problem: &Problem, text: &str) -> String {
    let option = text.lines().take(problem.line).filter_map(|line| line.split([' ', ']']).next()).last();
    let (flag, expected) = match option {
        Some("nodes") => ("--nodes", "each host's own address, as in 10.0.0.1,web2=10.0.0.2"),
        Some("interface") => ("--interface", "a name such as eth0"),
        Some("address") => ("--address", "an unused address with its prefix length, as in 192.0.2.10/24"),
        _ => ("--address", problem.expected.as_str()),
    };
    format!("{flag}: {} (expected {expected})", problem.what)
}

/// Finds this host's node, and its interface for each address.
fn fit_to_host(file: &mut ClusterFile) -> Result<IpAddr, String> {
    let host = Host::read().map_err(|error| format!("cannot list this host's addresses: {error}"))?;
    let own = file.role_of(&host).node.ok_or_else(|| {
        let own = host.addresses.keys().filter(|own| !own.is_loopback());
        format!("--nodes: this host is not listed (expected one of its addresses: {})", joined(own, ", "))
    })?;
    if let Some(unchosen) = file.choose_interfaces(&host, []).first() {
        let what = &unchosen.finding.what;
        return Err(format!("--address: {what} (expected another address, or `--interface NAME`)"));
    }
    match file.role_of(&host).complaints(&host).first() {
        Some(complaint) => Err(format!("--interface: {}", complaint.describe())),
        None => Ok(own),
    }
}
