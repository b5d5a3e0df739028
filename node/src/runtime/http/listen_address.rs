//! `ADDRESS:PORT`, as people write it.

use std::net::{IpAddr, SocketAddr};

use crate::config::toml_value::{InvalidValue, Value};

/// What is expected.
pub(crate) const TAKES: &str =
    "an address of this host and a port: \"0.0.0.0:4380\" or \"[::]:4380\" for all its addresses";

/// For examples: no other program is known for it.
const PORT: u16 = 4380;

const NO_PORT: &str = "has no port";

/// Reads the value of an option.
pub(crate) fn read(value: &Value<'_>) -> Result<SocketAddr, InvalidValue> {
    // A port alone has no quotes.
    read_text(value.value.as_str().unwrap_or(value.written))
}

/// The same for an option that also takes a port alone, which then stands for that port at `default`.
pub(crate) fn read_or_port(value: &Value<'_>, default: IpAddr) -> Result<SocketAddr, InvalidValue> {
    let quoted_port =
        value.value.as_str().and_then(|text| text.trim().parse().ok()).filter(|port| *port != 0);
    let port = match quoted_port {
        Some(port) => port,
        None if value.value.is_integer() => value.number(1..=65_535)? as u16,
        // The guess would add the port of the metrics to an address that has none.
        None => {
            return read(value).map_err(|invalid| match invalid.what.ends_with(NO_PORT) {
                true => InvalidValue::says(invalid.what),
                false => invalid,
            });
        }
    };
    Ok(SocketAddr::new(default, port))
}

fn read_text(text: &str) -> Result<SocketAddr, InvalidValue> {
    let text = text.trim();
    if let Some(address) = address_with_port(text) {
        return Ok(address);
    }
    let what = if text.parse::<IpAddr>().is_ok() { NO_PORT } else { "is not an address with a port" };
    let invalid = InvalidValue::says(format!("`{}` {what}", text.escape_debug()));
    Err(invalid.or_meant(meant(text).map(|meant| format!("\"{meant}\""))))
}

fn address_with_port(text: &str) -> Option<SocketAddr> {
    text.parse().ok().filter(|address: &SocketAddr| address.port() != 0)
}

/// Reads an address and a port of a command line.
///
/// # Errors
/// What is wrong, and what is expected instead.
pub fn parse(text: &str) -> Result<SocketAddr, String> {
    read_text(text).map_err(|InvalidValue { what, nearest, .. }| match nearest {
        Some(nearest) => format!("{what} (did you mean {nearest}?)"),
        None => format!("{what} (expected {TAKES})"),
    })
}

/// What a text probably stands for: the link to the page, a port alone, an address alone, IPv6 without brackets.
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
            assert_eq!(read_text(right).map(|read| read.to_string()), Ok(right.trim().to_owned()));
        }
        for (wrong, meant) in [
            ("4380", "0.0.0.0:4380"),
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
            assert!(parse(wrong).unwrap_err().contains(" (expected an address of this host"), "{wrong}");
        }
    }
}
