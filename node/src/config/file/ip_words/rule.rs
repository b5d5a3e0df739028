//! `from 192.0.2.10 table 100`.

use netlink_packet_route::rule::{
    RuleAction, RuleAttribute, RuleFlags, RuleMessage, RulePortRange, RuleUidRange,
};
use netlink_packet_route::{AddressFamily, IpProtocol};

use super::{Prefix, Words, number, quoted};
use crate::config::toml_value::{InvalidValue, Value};
use crate::net::routes::{OWN, Rule};

const WORDS: [&str; 18] = [
    "not",
    "from",
    "to",
    "table",
    "lookup",
    "priority",
    "pref",
    "fwmark",
    "iif",
    "oif",
    "tos",
    "ipproto",
    "sport",
    "dport",
    "uidrange",
    "blackhole",
    "unreachable",
    "prohibit",
];

/// Reads a rule for an address of this family, which counts where the rule names none.
pub(in super::super) fn rule(value: &Value<'_>, for_ipv4: bool) -> Result<Rule, InvalidValue> {
    let mut words = Words::of(value.text()?);
    let mut message = RuleMessage::default();
    let (mut family, mut table) = (None, None);
    while let Some(word) = words.next() {
        let RuleMessage { header, attributes, .. } = &mut message;
        match word {
            "not" => header.flags |= RuleFlags::Invert,
            "from" | "to" => {
                let Some((address, bits)) = network_or_all(&mut words)? else { continue };
                if family.replace(address.is_ipv4()).is_some_and(|before| before != address.is_ipv4()) {
                    return Err(words.wrong("a rule cannot mix IPv4 and IPv6"));
                }
                if word == "from" {
                    header.src_len = bits;
                    attributes.push(RuleAttribute::Source(address));
                } else {
                    header.dst_len = bits;
                    attributes.push(RuleAttribute::Destination(address));
                }
            }
            "table" | "lookup" => table = Some(words.table()?),
            "priority" | "pref" | "preference" | "order" => {
                attributes.push(RuleAttribute::Priority(words.number()?));
            }
            "fwmark" => {
                let text = words.value()?;
                let (mark, mask) = text.split_once('/').unwrap_or((text, "0xffffffff"));
                let (Some(mark), Some(mask)) = (number(mark), number(mask)) else {
                    return Err(words.wrong(format!("{} is not a firewall mark", quoted(text))));
                };
                attributes.extend([RuleAttribute::FwMark(mark), RuleAttribute::FwMask(mask)]);
            }
            "iif" | "dev" => attributes.push(RuleAttribute::IifName(words.interface()?)),
            "oif" => attributes.push(RuleAttribute::OifName(words.interface()?)),
            "tos" | "dsfield" => header.tos = words.tos()?,
            "ipproto" => {
                let protocol = words.value()?;
                attributes.push(RuleAttribute::IpProtocol(match protocol {
                    "tcp" => IpProtocol::Tcp,
                    "udp" => IpProtocol::Udp,
                    _ => {
                        let wrong = || words.wrong(format!("{} is not a protocol number", quoted(protocol)));
                        IpProtocol::from(number::<u8>(protocol).ok_or_else(wrong)?)
                    }
                }));
            }
            "sport" => attributes.push(RuleAttribute::SourcePortRange(ports(&mut words)?)),
            "dport" => attributes.push(RuleAttribute::DestinationPortRange(ports(&mut words)?)),
            "uidrange" => {
                let (start, end) = range(&mut words)?;
                attributes.push(RuleAttribute::UidRange(RuleUidRange::new(start, end)));
            }
            "suppress_prefixlength" | "sup_pl" => {
                attributes.push(RuleAttribute::SuppressPrefixLen(words.number()?));
            }
            "blackhole" => header.action = RuleAction::BlackHole,
            "unreachable" => header.action = RuleAction::Unreachable,
            "prohibit" => header.action = RuleAction::Prohibit,
            _ => return Err(words.unknown(word, WORDS)),
        }
    }
    let family = if family.unwrap_or(for_ipv4) { AddressFamily::Inet } else { AddressFamily::Inet6 };
    message.header.family = family;
    match (message.header.action, table) {
        (RuleAction::Unspec, Some(table)) => {
            message.header.action = RuleAction::ToTable;
            message.attributes.push(RuleAttribute::Table(table));
        }
        (RuleAction::Unspec, None) => return Err(value.wrong("names no table")),
        (_, Some(_)) => return Err(value.wrong("drops packets and names a table")),
        (_, None) => {}
    }
    message.attributes.push(RuleAttribute::Protocol(OWN));
    Ok(Rule { text: value.text()?.into(), message })
}

/// The next word as a network; none if it stands for all addresses.
fn network_or_all(words: &mut Words<'_>) -> Result<Option<Prefix>, InvalidValue> {
    match words.value()? {
        "all" | "any" | "default" => Ok(None),
        word => Ok(Some(words.prefix(word)?).filter(|(_, bits)| *bits > 0)),
    }
}

fn ports(words: &mut Words<'_>) -> Result<RulePortRange, InvalidValue> {
    let (start, end) = range(words)?;
    Ok(RulePortRange::new(start, end))
}

/// `80` or `8000-8080`.
fn range<T: TryFrom<u64> + PartialOrd + Copy>(words: &mut Words<'_>) -> Result<(T, T), InvalidValue> {
    let text = words.value()?;
    let (start, end) = text.split_once('-').unwrap_or((text, text));
    let both = number::<T>(start).zip(number::<T>(end)).filter(|(start, end)| start <= end);
    both.ok_or_else(|| words.wrong(format!("{} is not a valid range", quoted(text))))
}
