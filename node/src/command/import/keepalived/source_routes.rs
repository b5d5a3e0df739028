//! Routes that make a virtual IP the source of outgoing packets.
//!
//! keepalived puts such a route in front of the host's equal one. Standin does not, since other programs would then edit the
//! wrong route. Two routes of half the size need no such trick.

use std::net::IpAddr;

use standin_base::manual;

use super::super::notes::{Kind, Notes, Place};
use crate::net::routes::halves;

/// The routes that have the effect of this one, which is as `ip route` takes it.
pub(super) fn convert(route: String, place: Place, notes: &mut Notes) -> Vec<String> {
    let words: Vec<&str> = route.split(' ').collect();
    let value = |name: &str| words.iter().skip_while(|word| **word != name).nth(1).copied();
    let Some(source) = value("src").and_then(|text| text.parse::<IpAddr>().ok()) else { return vec![route] };
    if value("table").is_some_and(|table| table != "main" && table != "254") {
        return vec![route];
    }
    if words[0] == "default" {
        let any: IpAddr = if source.is_ipv4() { [0; 4].into() } else { [0; 16].into() };
        let what = format!(
            "unless the hosts' own default routes have a higher metric, this one cannot take their place: then write it \
             twice, with {} instead of `default`, as {} explains",
            halves(any, 0).unwrap_or_default().join(" and "),
            manual::installed("docs/guides/addresses.md")
        );
        notes.add(Kind::Missing, place, what);
        return vec![route];
    }
    // The kernel's route to a subnet has the metric 0, or 256 for IPv6.
    let has_other_metric =
        value("metric").is_some_and(|metric| metric != "0" && (source.is_ipv4() || metric != "256"));
    let is_direct = value("via").is_none() && !words.contains(&"nexthop");
    let Some((at, halves)) =
        words.iter().enumerate().find_map(|(at, word)| Some((at, own_subnet(word, source)?)))
    else {
        return vec![route];
    };
    if has_other_metric || !is_direct {
        return vec![route];
    }
    let what =
        format!("this route is written as its two halves, because the host has one to {} already", words[at]);
    notes.comment("routes", place, what);
    halves.iter().map(|half| [&words[..at], &[half.as_str()], &words[at + 1..]].concat().join(" ")).collect()
}

/// The halves of a network, if it contains the address.
fn own_subnet(word: &str, address: IpAddr) -> Option<[String; 2]> {
    let (network, bits) = word.split_once('/')?;
    let bits = bits.parse().ok()?;
    let own = halves(address, bits)?;
    (halves(network.parse().ok()?, bits)? == own).then_some(own)
}
