//! `PORT` or `ADDRESS:PORT`, as people write it, and the sockets that it stands for.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::listener::Binding;
use crate::config::toml_value::{InvalidValue, Value};

/// What is expected.
pub(crate) const TAKES: &str = "a port on loopback and the node's own addresses, or an address and a port: \"0.0.0.0:4380\" for all IPv4 addresses of the host";

/// For examples: no other program is known for it.
const PORT: u16 = 4380;

/// Where a server listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListenAddress {
    /// A port on loopback and on the node's own addresses.
    Port(u16),
    /// Exactly this address.
    Socket(SocketAddr),
}

impl ListenAddress {
    pub(crate) const fn port(self) -> u16 {
        match self {
            Self::Port(port) => port,
            Self::Socket(address) => address.port(),
        }
    }

    /// The sockets that a node with these addresses listens on.
    pub(crate) fn bindings(self, own: impl IntoIterator<Item = IpAddr>) -> Vec<Binding> {
        let port = match self {
            Self::Port(port) => port,
            Self::Socket(address) => return vec![Binding::required(address)],
        };
        let mut all: BTreeSet<IpAddr> = own.into_iter().collect();
        // A wildcard includes loopback, and the kernel would refuse a second socket there.
        if !all.iter().any(IpAddr::is_unspecified) {
            all.extend([IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()]);
        }
        all.into_iter().map(|address| Binding::optional((address, port).into())).collect()
    }
}

/// Reads the value of an option.
pub(crate) fn read(value: &Value<'_>) -> Result<ListenAddress, InvalidValue> {
    if value.value.is_integer() {
        return Ok(ListenAddress::Port(value.number(1..=65_535)? as u16));
    }
    read_text(text_of(value))
}

fn text_of<'a>(value: &Value<'a>) -> &'a str {
    value.value.as_str().unwrap_or(value.written)
}

fn lacks_port(text: &str) -> bool {
    text.trim().parse::<IpAddr>().is_ok()
}

/// The same for an option whose port alone stands for that port at `default`.
pub(crate) fn read_or_port(value: &Value<'_>, default: IpAddr) -> Result<SocketAddr, InvalidValue> {
    match read(value) {
        Ok(ListenAddress::Port(port)) => Ok(SocketAddr::new(default, port)),
        Ok(ListenAddress::Socket(address)) => Ok(address),
        // The guess would add the port of the metrics to an address that has none.
        Err(invalid) if lacks_port(text_of(value)) => Err(InvalidValue::says(invalid.what)),
        Err(invalid) => Err(invalid),
    }
}

fn read_text(text: &str) -> Result<ListenAddress, InvalidValue> {
    let text = text.trim();
    if let Ok(port @ 1..) = text.parse::<u16>() {
        return Ok(ListenAddress::Port(port));
    }
    if let Some(address) = address_with_port(text) {
        return Ok(ListenAddress::Socket(address));
    }
    let what = if lacks_port(text) { "has no port" } else { "is not an address with a port" };
    let invalid = InvalidValue::says(format!("`{}` {what}", text.escape_debug()));
    Err(invalid.or_meant(meant(text).map(|meant| format!("\"{meant}\""))))
}

fn address_with_port(text: &str) -> Option<SocketAddr> {
    text.parse().ok().filter(|address: &SocketAddr| address.port() != 0)
}

/// Reads a port, or an address and a port, of a command line.
///
/// # Errors
/// What is wrong, and what is expected instead.
pub fn parse(text: &str) -> Result<ListenAddress, String> {
    read_text(text).map_err(|InvalidValue { what, nearest, .. }| match nearest {
        Some(nearest) => format!("{what} (did you mean {nearest}?)"),
        None => format!("{what} (expected {TAKES})"),
    })
}

/// What a text probably stands for: the link to the page, `:PORT`, an address alone, IPv6 without brackets.
fn meant(text: &str) -> Option<SocketAddr> {
    let text = text.strip_prefix("http://").unwrap_or(text);
    let text = text.split('/').next()?;
    let (address, port) = text.rsplit_once(':').unwrap_or(("", text));
    let address: Option<IpAddr> = match address {
        "" | "*" => Some([0; 4].into()),
        "localhost" => Some([127, 0, 0, 1].into()),
        _ => address.parse().ok(),
    };
    let port = port.parse().ok().filter(|port| *port != 0);
    let whole = text.parse().ok().map(|address| SocketAddr::new(address, PORT));
    address_with_port(text).or_else(|| Some(SocketAddr::new(address?, port?))).or(whole)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_port_and_what_was_meant_is_guessed() {
        for right in ["10.0.0.1:9100", "0.0.0.0:1", "[::]:4380", " [fd00::1]:65535 "] {
            assert_eq!(parse(right), Ok(ListenAddress::Socket(right.trim().parse().unwrap())));
        }
        for (wrong, meant) in [
            (":9100", "0.0.0.0:9100"),
            ("*:9100", "0.0.0.0:9100"),
            ("10.0.0.1", "10.0.0.1:4380"),
            ("::", "[::]:4380"),
            ("fd00::1:9100", "[fd00::1]:9100"),
            ("localhost:9100", "127.0.0.1:9100"),
            ("http://10.0.0.1:9100/metrics", "10.0.0.1:9100"),
        ] {
            let told = parse(wrong).unwrap_err();
            assert!(told.ends_with(&format!(" (did you mean \"{meant}\"?)")), "{wrong}: {told}");
        }
        for wrong in ["", "yes", "10.0.0.1:0", "host:9100", "10.0.0.1:99999", "10.0.0:9100", "0", "a\nb"] {
            assert!(parse(wrong).unwrap_err().contains(" (expected a port on loopback"), "{wrong}");
        }
    }

    #[test]
    fn a_port_alone_stands_for_loopback_and_the_own_addresses() {
        for (text, own, expected) in [
            ("4380", "10.0.0.1", "10.0.0.1:4380 127.0.0.1:4380 [::1]:4380"),
            ("4380", "127.0.0.1", "127.0.0.1:4380 [::1]:4380"),
            ("4380", "0.0.0.0", "0.0.0.0:4380"),
            ("10.0.0.9:4380", "10.0.0.1", "10.0.0.9:4380"),
        ] {
            let bindings = parse(text).unwrap().bindings([own.parse().unwrap()]);
            let addresses: Vec<_> = bindings.iter().map(|binding| binding.address.to_string()).collect();
            assert_eq!(addresses.join(" "), expected);
        }
    }
}
