//! The defence of a page on loopback against DNS rebinding.
//!
//! A web site can point its own name at 127.0.0.1, and then read the page through a visitor's browser. The browser still
//! sends that name in the header `Host`.

use std::net::{Ipv4Addr, Ipv6Addr};

/// The body of the refusal.
pub(crate) const REFUSAL: &str = "403 Forbidden: a page on loopback answers only for `localhost` and IP addresses. \
    A proxy must send one of these as `Host`; in nginx: proxy_set_header Host localhost;\n";

/// Whether the value of a `Host` header is `localhost` or an IP address, with or without a port. No web site owns those.
pub(crate) fn is_local_or_numeric(value: &str) -> bool {
    let host = match value.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => value,
    };
    match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => {
            let name = host.strip_suffix('.').unwrap_or(host);
            name.eq_ignore_ascii_case("localhost") || host.parse::<Ipv4Addr>().is_ok()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACCEPTED: [&str; 6] = ["localhost", "LocalHost.", "127.0.0.1", "192.0.2.1", "[::1]", "[fd00::1]"];

    #[test]
    fn localhost_and_addresses_are_accepted_with_any_port() {
        for host in ACCEPTED {
            for port in ["", ":", ":4381"] {
                assert!(is_local_or_numeric(&format!("{host}{port}")), "{host}{port}");
            }
        }
    }

    #[test]
    fn a_name_that_only_contains_one_of_them_is_refused() {
        for host in ACCEPTED {
            for pattern in
                ["*.example", "*.example:4381", "example.*", "*:80@example", "*:example", "*, example"]
            {
                let value = pattern.replace('*', host);
                assert!(!is_local_or_numeric(&value), "{value}");
            }
        }
    }
}
