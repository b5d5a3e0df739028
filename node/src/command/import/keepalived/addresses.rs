//! Lines of `virtual_ipaddress`, `virtual_routes` and `virtual_rules`.

use std::net::{IpAddr, Ipv4Addr};

use super::super::notes::{Kind, Notes, Place, quoted};
use super::blocks::Statement;
use super::keywords::VIRTUAL_MAC;
use super::values;

/// An address that moves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) struct Address {
    pub(in super::super) place: Place,
    pub(in super::super) address: IpAddr,
    pub(in super::super) bits: u8,
    pub(in super::super) interface: String,
    pub(in super::super) label: Option<String>,
    /// It is an IPv6 address that keepalived does not deprecate.
    pub(in super::super) is_preferred: bool,
}

/// Reads an address; none if keepalived leaves it out.
pub(super) fn address(line: &Statement, interface: &str, notes: &mut Notes) -> Option<Address> {
    let (address, bits) = values::address(line, line.keyword(), notes)?;
    let is_preferred = address.is_ipv6() && bits < 128;
    let mut read = Address {
        place: line.place,
        address,
        bits,
        interface: interface.to_owned(),
        label: None,
        is_preferred,
    };
    let mut words = line.words[1..].iter();
    while let Some(word) = words.next() {
        match word.as_str() {
            "dev" => read.interface = words.next().cloned().unwrap_or_default(),
            "label" => read.label = words.next().cloned(),
            "preferred_lft" => {
                let value = words.next().map_or("", String::as_str);
                read.is_preferred = address.is_ipv6() && value != "0";
                if read.is_preferred && value != "forever" {
                    notes.add(
                        Kind::Minor,
                        line.place,
                        "`preferred_lft`: the address stays preferred, without a time limit",
                    );
                }
            }
            "brd" | "broadcast" => {
                let value = words.next().map_or("", String::as_str);
                // The kernel gives every subnet its usual broadcast address.
                if value != "+" && value.parse().ok() != usual_broadcast(address, bits) {
                    let what = format!("`{word}` is omitted: set it in `address-up` with `ip address`");
                    notes.add(Kind::Missing, line.place, what);
                }
            }
            "-nodad" | "nodad" => {}
            "use_vmac" => notes.add(Kind::Minor, line.place, VIRTUAL_MAC),
            "scope" if words.clone().next().is_some_and(|scope| has_scope_anyway(address, scope)) => {
                _ = words.next();
            }
            "track_group" => _ = words.next(),
            "no_track" => {
                let what = "`no_track`: an address that vanishes is always restored";
                notes.add(Kind::Minor, line.place, what);
            }
            "home" | "mngtmpaddr" | "noprefixroute" | "autojoin" | "scope" | "peer" => {
                if matches!(word.as_str(), "scope" | "peer") {
                    words.next();
                }
                let what =
                    format!("`{word}`: set it in `address-up` under [commands], with `ip address change`");
                notes.add(Kind::Missing, line.place, what);
            }
            _ => {
                let is_number = word.starts_with(|first: char| first.is_ascii_digit());
                let several = if is_number { " (one address a line)" } else { "" };
                let what = format!(
                    "{} is not an address option that the import knows{several}: keepalived 2.2.7 ignores it",
                    quoted(word)
                );
                notes.mistake(line.place, what);
            }
        }
    }
    if read.is_preferred {
        let what = "`deprecated = false` keeps this address preferred, as keepalived does: it can be the source of the host's own \
                    connections, which a move breaks";
        notes.comment("deprecated", line.place, what);
    }
    Some(read)
}

fn usual_broadcast(address: IpAddr, bits: u8) -> Option<Ipv4Addr> {
    let IpAddr::V4(address) = address else { return None };
    Some(Ipv4Addr::from_bits(address.to_bits() | u32::MAX.checked_shr(bits.into()).unwrap_or(0)))
}

/// The kernel derives an IPv6 address's scope from the address, whatever is asked for.
fn has_scope_anyway(address: IpAddr, scope: &str) -> bool {
    address.is_ipv6() || scope == "global"
}

/// A route as `ip route` takes it, for an address of this family.
pub(super) fn route(line: &Statement, is_v4: bool, notes: &mut Notes) -> String {
    let mut words = kernel_words(line, notes).into_iter();
    let mut route: Vec<&str> = Vec::new();
    let mut source = None;
    let has_gateway = line.words.iter().any(|word| word == "via" || word == "gw");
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
            // `default` takes the family of the gateway, else that of the address.
            "0.0.0.0/0" | "::/0" if route.is_empty() && (has_gateway || is_v4 == (word != "::/0")) => {
                route.push("default");
            }
            "default6" => route.push(if has_gateway || !is_v4 { "default" } else { "::/0" }),
            "inet" | "inet6" if route.last() == Some(&"via") => {}
            word => route.push(word),
        }
    }
    route.extend(source.into_iter().flat_map(|source| ["src", source]));
    route.join(" ")
}

/// A rule as `ip rule` takes it.
pub(super) fn rule(line: &Statement, notes: &mut Notes) -> String {
    kernel_words(line, notes).join(" ")
}

/// The words that Standin passes to the kernel.
fn kernel_words<'a>(line: &'a Statement, notes: &mut Notes) -> Vec<&'a str> {
    let mut words = line.words.iter().map(String::as_str);
    let mut kept = Vec::new();
    while let Some(word) = words.next() {
        match word {
            "no_track" => {
                notes.add(
                    Kind::Minor,
                    line.place,
                    "`no_track`: a route or rule that vanishes is always restored",
                );
            }
            "track_group" => {
                words.next();
            }
            "proto" | "protocol" => {
                words.next();
                let what =
                    "`protocol` is omitted: Standin marks its routes and rules with a protocol of its own";
                notes.add(Kind::Needless, line.place, what);
            }
            word => kept.push(word),
        }
    }
    kept
}
