//! Lines of `virtual_ipaddress`, `virtual_routes` and `virtual_rules`.

use std::net::IpAddr;

use super::super::notes::{Kind, Notes, Place, quoted};
use super::blocks::Statement;
use super::values;

/// An address that moves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) struct Address {
    pub(in super::super) place: Place,
    pub(in super::super) address: IpAddr,
    pub(in super::super) bits: u8,
    pub(in super::super) interface: String,
    pub(in super::super) label: Option<String>,
}

/// Reads an address; none if keepalived leaves it out.
pub(super) fn address(line: &Statement, interface: &str, notes: &mut Notes) -> Option<Address> {
    let (address, bits) = values::address(line, line.keyword(), notes)?;
    let mut read = Address { place: line.place, address, bits, interface: interface.to_owned(), label: None };
    let mut words = line.words[1..].iter();
    while let Some(word) = words.next() {
        match word.as_str() {
            "dev" => read.interface = words.next().cloned().unwrap_or_default(),
            "label" => read.label = words.next().cloned(),
            "brd" | "broadcast" | "preferred_lft" => {
                words.next();
            }
            "use_vmac" | "-nodad" | "nodad" | "home" => {}
            "scope" if words.clone().next().is_some_and(|scope| scope == "global") => {
                words.next();
            }
            "no_track" => {
                let what = "`no_track`: an address that vanishes is always restored";
                notes.add(Kind::Different, line.place, what);
            }
            "mngtmpaddr" | "noprefixroute" | "autojoin" | "scope" | "peer" | "track_group" => {
                if matches!(word.as_str(), "scope" | "peer" | "track_group") {
                    words.next();
                }
                let what =
                    format!("`{word}`: set it in `address-up` under [commands], with `ip address change`");
                notes.add(Kind::Missing, line.place, what);
            }
            _ => {
                let is_number = word.starts_with(|first: char| first.is_ascii_digit());
                let several = if is_number { " (one address a line)" } else { "" };
                let what =
                    format!("{} is not an address option: keepalived ignores it{several}", quoted(word));
                notes.mistake(line.place, what);
            }
        }
    }
    Some(read)
}

/// A route as `ip route` takes it.
pub(super) fn route(line: &Statement, notes: &mut Notes) -> String {
    let mut words = kernel_words(&line.words).into_iter();
    let mut route: Vec<&str> = Vec::new();
    let mut source = None;
    while let Some(word) = words.next() {
        match word {
            "src" if route.is_empty() => source = words.next(),
            "to" => {}
            "gw" => route.push("via"),
            "or" => {
                words.next();
                let what = "`or`: only the first gateway is imported; write several as \
                            `nexthop via … nexthop via …`";
                notes.add(Kind::Different, line.place, what);
            }
            "0.0.0.0/0" | "::/0" if route.is_empty() => route.push("default"),
            word => route.push(word),
        }
    }
    route.extend(source.into_iter().flat_map(|source| ["src", source]));
    route.join(" ")
}

/// A rule as `ip rule` takes it.
pub(super) fn rule(line: &Statement) -> String {
    kernel_words(&line.words).join(" ")
}

/// The words that are not keepalived's own.
fn kernel_words(words: &[String]) -> Vec<&str> {
    let mut words = words.iter().map(String::as_str);
    let mut kept = Vec::new();
    while let Some(word) = words.next() {
        match word {
            "no_track" => {}
            "track_group" => {
                words.next();
            }
            word => kept.push(word),
        }
    }
    kept
}
