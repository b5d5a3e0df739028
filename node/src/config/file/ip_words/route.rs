//! `default via 192.0.2.1 table 100`.

use std::net::IpAddr;

use netlink_packet_route::AddressFamily;
use netlink_packet_route::route::{
    RouteAttribute, RouteFlags, RouteMessage, RouteMetric, RouteMetricLock, RouteNextHop,
    RouteNextHopAttribute, RouteNextHopFlags, RoutePreference, RouteScope, RouteType,
};

use super::{Prefix, Words, number};
use crate::config::toml_value::{InvalidValue, Value};
use crate::config::words::quoted;
use crate::net::routes::{Interface, OWN, Route};

const TYPES: [(&str, RouteType); 6] = [
    ("unicast", RouteType::Unicast),
    ("local", RouteType::Local),
    ("blackhole", RouteType::BlackHole),
    ("unreachable", RouteType::Unreachable),
    ("prohibit", RouteType::Prohibit),
    ("throw", RouteType::Throw),
];

type Metric = fn(u32) -> RouteMetric;

/// What is measured of a route, and the number that stands for it in the list of what is not to change by itself.
const METRICS: [(&str, Metric, u32); 9] = [
    ("mtu", RouteMetric::Mtu, 2),
    ("window", RouteMetric::Window, 3),
    ("ssthresh", RouteMetric::SsThresh, 6),
    ("cwnd", RouteMetric::Cwnd, 7),
    ("advmss", RouteMetric::AdvMss, 8),
    ("reordering", RouteMetric::Reordering, 9),
    ("hoplimit", RouteMetric::HopLimit, 10),
    ("initcwnd", RouteMetric::InitCwnd, 11),
    ("initrwnd", RouteMetric::InitRwnd, 14),
];

/// With the names of the [`TYPES`]: what a misspelt word may have been meant as.
const WORDS: [&str; 16] = [
    "default", "to", "via", "dev", "src", "table", "metric", "scope", "onlink", "nexthop", "pref", "tos",
    "mtu", "advmss", "hoplimit", "initcwnd",
];

/// What has been read of a route.
#[derive(Debug, Default)]
struct Read {
    to: Option<Option<Prefix>>,
    via: Option<IpAddr>,
    interface: Interface,
    source: Option<IpAddr>,
    kind: Option<RouteType>,
    table: Option<u32>,
    metric: Option<u32>,
    follows_serial: bool,
    /// The floating address.
    own: Option<IpAddr>,
    scope: Option<RouteScope>,
    onlink: bool,
    tos: u8,
    preference: Option<RoutePreference>,
    metrics: Vec<RouteMetric>,
    locked: u32,
    next_hops: Vec<(Option<IpAddr>, RouteNextHop, Interface)>,
}

/// Reads a route for this address, whose family counts where the route names none.
pub(in super::super) fn route(value: &Value<'_>, address: IpAddr) -> Result<Route, InvalidValue> {
    let mut words = Words::of(value.text()?);
    let mut read = Read { own: Some(address), ..Read::default() };
    while let Some(word) = words.next() {
        read.word(&mut words, word)?;
    }
    read.finish(value, address.is_ipv4())
}

/// Whether a word is `$NAME` or `${NAME}`.
fn is_variable(word: &str, name: &str) -> bool {
    word.strip_prefix('$').is_some_and(|rest| {
        rest.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or(rest) == name
    })
}

impl Read {
    fn word(&mut self, words: &mut Words<'_>, word: &str) -> Result<(), InvalidValue> {
        match word {
            "to" => {
                let word = words.value()?;
                return self.destination(words, word);
            }
            "via" => {
                let via = words.read("gateway address")?;
                *self.next_hops.last_mut().map_or(&mut self.via, |(of, ..)| of) = Some(via);
            }
            "dev" | "oif" => {
                let named = Interface::Named(words.interface()?);
                *self.next_hops.last_mut().map_or(&mut self.interface, |(.., of)| of) = named;
            }
            "onlink" => match self.next_hops.last_mut() {
                Some((_, hop, _)) => hop.flags |= RouteNextHopFlags::OnLink,
                None => self.onlink = true,
            },
            "nexthop" => self.next_hops.push((None, RouteNextHop::default(), Interface::Unsaid)),
            "weight" => {
                let weight: u8 = words.number()?;
                let (Some((_, hop, _)), Some(less)) = (self.next_hops.last_mut(), weight.checked_sub(1))
                else {
                    return Err(words.wrong("a weight must be from 1 to 255 and follow `nexthop`"));
                };
                hop.hops = less;
            }
            "src" => self.source = Some(words.read("address")?),
            "table" => self.table = Some(words.table()?),
            "metric" | "priority" | "preference" => {
                let word = words.value()?;
                self.follows_serial = is_variable(word, "STANDIN_METRIC");
                // No other route has this metric; the real one is set when the route is installed.
                let metric = if self.follows_serial { Some(0xfeff_ffff) } else { number(word) };
                let expected = "(expected a number or $STANDIN_METRIC)";
                let wrong = || words.wrong(format!("{} is not a valid number {expected}", quoted(word)));
                self.metric = Some(metric.ok_or_else(wrong)?);
            }
            "tos" | "dsfield" => self.tos = words.tos()?,
            "scope" => {
                self.scope = Some(match words.value()? {
                    "global" | "universe" => RouteScope::Universe,
                    "site" => RouteScope::Site,
                    "link" => RouteScope::Link,
                    "host" => RouteScope::Host,
                    other => return Err(words.unknown(other, ["global", "site", "link", "host"])),
                });
            }
            "pref" => {
                self.preference = Some(match words.value()? {
                    "low" => RoutePreference::Low,
                    "medium" => RoutePreference::Medium,
                    "high" => RoutePreference::High,
                    other => return Err(words.unknown(other, ["low", "medium", "high"])),
                });
            }
            "proto" | "protocol" => {
                return Err(words.wrong("Standin sets the protocol of its routes itself"));
            }
            _ => {
                if let Some((_, kind)) = TYPES.iter().find(|(name, _)| *name == word) {
                    self.kind = Some(*kind);
                } else if let Some((_, metric, number)) = METRICS.iter().find(|(name, ..)| *name == word) {
                    let mut after = Words { last: words.last.clone(), ..*words };
                    if after.next() == Some("lock") {
                        *words = after;
                        self.locked |= 1 << number;
                    }
                    self.metrics.push(metric(words.number()?));
                } else {
                    return self.destination(words, word);
                }
            }
        }
        Ok(())
    }

    fn destination(&mut self, words: &Words<'_>, word: &str) -> Result<(), InvalidValue> {
        let to = match word {
            "default" | "any" | "all" => None,
            _ if is_variable(word, "STANDIN_ADDRESS") => {
                self.own.map(|own| (own, if own.is_ipv4() { 32 } else { 128 }))
            }
            _ if word.starts_with('$') => {
                let expected = "(expected a network or $STANDIN_ADDRESS)";
                return Err(words.wrong(format!("{} is not a destination {expected}", quoted(word))));
            }
            _ if word.contains(['.', ':', '/']) || word.starts_with(|first: char| first.is_ascii_digit()) => {
                Some(words.prefix(word)?)
            }
            _ => return Err(words.unknown(word, WORDS.into_iter().chain(TYPES.map(|(name, _)| name)))),
        };
        if self.to.replace(to).is_some() {
            return Err(words.wrong("a route can have only one destination"));
        }
        Ok(())
    }

    fn finish(self, value: &Value<'_>, for_ipv4: bool) -> Result<Route, InvalidValue> {
        let to = self.to.ok_or_else(|| value.wrong("has no destination"))?;
        let gateways = self.next_hops.iter().filter_map(|(via, ..)| *via);
        let mut all =
            to.map(|(network, _)| network).into_iter().chain(self.via).chain(self.source).chain(gateways);
        let is_ipv4 = all.next().map_or(for_ipv4, |first| first.is_ipv4());
        if all.any(|other| other.is_ipv4() != is_ipv4) {
            return Err(value.wrong("mixes IPv4 and IPv6"));
        }
        let kind = self.kind.unwrap_or(RouteType::Unicast);
        let leads_on = matches!(kind, RouteType::Unicast | RouteType::Local);
        let has_way = self.via.is_some() || self.interface != Interface::Unsaid || !self.next_hops.is_empty();
        if !leads_on && has_way {
            return Err(value.wrong("drops packets, so it cannot have a gateway or an interface"));
        }
        if !self.next_hops.is_empty() && (self.via.is_some() || self.interface != Interface::Unsaid) {
            return Err(value.wrong("has a gateway or an interface in addition to those after `nexthop`"));
        }

        let mut message = RouteMessage::default();
        let header = &mut message.header;
        header.address_family = if is_ipv4 { AddressFamily::Inet } else { AddressFamily::Inet6 };
        header.destination_prefix_length = to.map_or(0, |(_, bits)| bits);
        (header.tos, header.protocol, header.kind) = (self.tos, OWN, kind);
        let is_direct = self.via.is_none() && self.next_hops.is_empty();
        header.scope = self.scope.unwrap_or(if is_ipv4 && kind == RouteType::Local {
            RouteScope::Host
        } else if is_ipv4 && kind == RouteType::Unicast && is_direct {
            RouteScope::Link
        } else {
            RouteScope::Universe
        });
        if self.onlink {
            header.flags |= RouteFlags::OnLink;
        }
        let attributes = &mut message.attributes;
        attributes.push(RouteAttribute::Table(self.table.unwrap_or(254)));
        attributes.extend(to.map(|(network, _)| RouteAttribute::Destination(network.into())));
        attributes.extend(self.via.map(|via| RouteAttribute::Gateway(via.into())));
        attributes.extend(self.source.map(|source| RouteAttribute::PrefSource(source.into())));
        attributes.extend(self.metric.map(RouteAttribute::Priority));
        attributes.extend(self.preference.map(RouteAttribute::Preference));
        let mut metrics = self.metrics;
        if self.locked != 0 {
            metrics.push(RouteMetric::Lock(RouteMetricLock::from_bits_retain(self.locked)));
        }
        if !metrics.is_empty() {
            attributes.push(RouteAttribute::Metrics(metrics));
        }
        let next_hop = |(via, mut hop, interface): (Option<IpAddr>, RouteNextHop, Interface)| {
            hop.attributes.extend(via.map(|via| RouteNextHopAttribute::Gateway(via.into())));
            let onlink = hop.flags.contains(RouteNextHopFlags::OnLink);
            (hop, with_default(interface, via.filter(|_| !onlink)))
        };
        let interface = if leads_on && self.next_hops.is_empty() {
            with_default(self.interface, self.via.filter(|_| !self.onlink))
        } else {
            Interface::Unsaid
        };
        let next_hops = self.next_hops.into_iter().map(next_hop).collect();
        Ok(Route {
            text: value.text()?.into(),
            message,
            interface,
            next_hops,
            follows_serial: self.follows_serial,
        })
    }
}

/// Without a gateway that the kernel could look up, packets leave by the interface that the address is on. It does
/// not look up an `onlink` gateway.
fn with_default(interface: Interface, via: Option<IpAddr>) -> Interface {
    let is_found = via.is_some_and(|via| !matches!(via, IpAddr::V6(six) if six.is_unicast_link_local()));
    if interface == Interface::Unsaid && !is_found { Interface::OfAddress } else { interface }
}
