//! Where ssh logs in.

use std::fmt;
use std::net::IpAddr;
use std::process::{Command, Stdio};

use crate::command::failure::{Failure, Outcome};

/// A host as ssh names it, with or without a user and a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Destination(String);

impl Destination {
    /// Accepts what ssh cannot take for an option, and a `ProxyCommand` cannot take for shell syntax.
    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        let is_plain = |letter: char| letter.is_alphanumeric() || "@._-:/[]+".contains(letter);
        let is_name = |part: &str| !part.is_empty() && !part.starts_with('-');
        if text.chars().all(is_plain) && text.split('@').all(is_name) {
            Ok(Self(text.into()))
        } else {
            Err("expected a name such as `web2`, `admin@web2` or `ssh://web2:2222`")
        }
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// The lines of `ssh -G`, without those that merely repeat the destination.
    pub(crate) fn ssh_settings(&self) -> Vec<String> {
        let output = Command::new("ssh").args(["-G", "-T", "--", &self.0]).stdin(Stdio::null()).output();
        let text = output.map_or_default(|output| String::from_utf8_lossy_owned(output.stdout));
        let repeats_it = |line: &&str| match line.split_once(' ') {
            Some(("host" | "controlpath", _)) => true,
            Some(("hostname", value)) => value.eq_ignore_ascii_case(&self.0),
            _ => false,
        };
        text.lines().filter(|line| !repeats_it(line)).map(String::from).collect()
    }

    /// The host, if it is given as an address.
    fn address(&self) -> Option<IpAddr> {
        let login = self.0.trim_prefix("ssh://");
        let host = login.rsplit_once('@').map_or(login, |(_, host)| host);
        if let Ok(address) = host.parse() {
            return Some(address);
        }

        let without_port = match host.strip_prefix('[') {
            Some(bracketed) => bracketed.split(']').next(),
            None => host.split([':', '/']).next(),
        };
        without_port?.parse().ok()
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<Destination> for String {
    fn from(destination: Destination) -> Self {
        destination.0
    }
}

/// Fails if the connection would break when an address moves. `arrived_at` is the [node's end](super::Login::address) of it.
pub(crate) fn refuse_virtual_ip(
    destination: &Destination,
    arrived_at: Option<IpAddr>,
    virtual_ips: impl IntoIterator<Item = IpAddr>,
) -> Outcome<()> {
    let used = [arrived_at, destination.address()].map(|address| address.as_ref().map(IpAddr::to_canonical));
    match virtual_ips.into_iter().find(|address| used.contains(&Some(*address))) {
        Some(address) => Err(Failure::usage(format!(
            "--host {destination}: {address} is a virtual IP, which may move during this command (expected a \
             node's own name or address)"
        ))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_refused(destination: &str, arrived_at: Option<&str>) -> bool {
        let destination = Destination::parse(destination).unwrap();
        let arrived_at = arrived_at.map(|address| address.parse().unwrap());
        let virtual_ips = ["192.0.2.10", "fd00::10"].map(|address| address.parse().unwrap());
        refuse_virtual_ip(&destination, arrived_at, virtual_ips).is_err()
    }

    #[test]
    fn a_destination_is_neither_an_option_nor_shell_syntax() {
        for text in ["web2", "admin@fd00::2", "ssh://root@[fd00::2]:2222"] {
            assert_eq!(Destination::parse(text).unwrap().as_str(), text);
        }
        for text in ["", "-oProxyCommand=x", "a@-b", "a b", "$(a)", "a;b", "a'b", "@a", "a\nb"] {
            assert!(Destination::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_virtual_ip_is_refused_in_every_spelling() {
        for text in ["192.0.2.10", "admin@fd00::10", "ssh://a@192.0.2.10:2222", "ssh://[fd00:0::10]:22"] {
            assert!(is_refused(text, None), "{text}");
        }
        for text in ["192.0.2.1", "admin@fd00::1", "192.0.2.10@web1", "web1"] {
            assert!(!is_refused(text, None), "{text}");
        }
    }

    #[test]
    fn a_name_is_refused_if_it_leads_to_a_virtual_ip() {
        assert!(is_refused("www", Some("192.0.2.10")));
        assert!(is_refused("www", Some("::ffff:192.0.2.10")));
        assert!(!is_refused("web1", Some("192.0.2.1")));
    }
}
