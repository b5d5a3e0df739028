//! The values of the options `http` and `tcp`.

use std::net::{Ipv4Addr, Ipv6Addr};

use hyper::Uri;

/// A URL that a check can request.
#[derive(Debug)]
pub(crate) struct Url {
    pub(crate) is_https: bool,
    pub(crate) server: Server,
    pub(crate) authority: String,
    /// The path and the query.
    pub(crate) target: String,
}

impl Url {
    /// An error continues a sentence about the text.
    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        let (is_https, port) = match text.split_once("://") {
            Some((scheme, _)) if scheme.eq_ignore_ascii_case("http") => (false, 80),
            Some((scheme, _)) if scheme.eq_ignore_ascii_case("https") => (true, 443),
            _ => return Err("does not start with http:// or https://"),
        };
        let uri: Uri = text.parse().or(Err("is not a valid URL"))?;
        let authority = uri.authority().ok_or("has no host")?.as_str();
        if authority.contains('@') {
            return Err("has a user name, which is not supported");
        }
        let target = uri.query().map_or_else(|| uri.path().into(), |query| format!("{}?{query}", uri.path()));
        Ok(Self {
            is_https,
            server: Server::parse(authority, Some(port))?,
            authority: authority.into(),
            target,
        })
    }
}

/// A host and a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Server {
    /// A name, or an address without brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl Server {
    /// Parses `host:port`, or `host` if there is a default port. An error continues a sentence about the text.
    pub(crate) fn parse(text: &str, default_port: Option<u16>) -> Result<Self, &'static str> {
        let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
            Some((host, port)) => {
                let port = port.parse().ok().filter(|number| *number > 0 && !port.starts_with('+'));
                (host, port.ok_or("has an invalid port")?)
            }
            None => (text, default_port.ok_or("has no port")?),
        };
        let in_name = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
        let is_label = |label: &str| (1..=63).contains(&label.len()) && label.chars().all(in_name);
        let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(inner) => inner.parse::<Ipv6Addr>().map(|_| inner).or(Err("has an invalid IPv6 address"))?,
            None if host.is_empty() => return Err("has no host"),
            None if host.parse::<Ipv6Addr>().is_ok() => return Err("has an IPv6 address without brackets"),
            None if host.chars().all(|letter| letter.is_ascii_digit() || letter == '.') => {
                host.parse::<Ipv4Addr>().map(|_| host).or(Err("has an invalid IPv4 address"))?
            }
            None if host.len() <= 253 && host.strip_suffix('.').unwrap_or(host).split('.').all(is_label) => {
                host
            }
            None => return Err("has an invalid host name"),
        };
        Ok(Self { host: host.to_owned(), port })
    }
}
