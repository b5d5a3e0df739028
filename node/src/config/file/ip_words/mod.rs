//! Routes and rules in the words of `ip route` and `ip rule`.

mod route;
pub(crate) mod routing_tables;
mod rule;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::Range;
use std::str::FromStr;

use standin_core::text::nearest;

pub(super) use self::route::route;
pub(super) use self::rule::rule;
use crate::config::toml_value::InvalidValue;
use crate::config::words::quoted;

/// An address and how many bits of it count.
type Prefix = (IpAddr, u8);

/// The words of a text, one after the other.
#[derive(Debug)]
struct Words<'a> {
    text: &'a str,
    /// Where the last one stands.
    last: Range<usize>,
}

impl<'a> Words<'a> {
    const fn of(text: &'a str) -> Self {
        Self { text, last: 0..0 }
    }

    fn next(&mut self) -> Option<&'a str> {
        let rest = &self.text[self.last.end..];
        let begin = self.last.end + (rest.len() - rest.trim_start().len());
        let word = self.text[begin..].split(char::is_whitespace).next().filter(|word| !word.is_empty())?;
        self.last = begin..begin + word.len();
        Some(word)
    }

    /// What stands behind the last word.
    fn value(&mut self) -> Result<&'a str, InvalidValue> {
        let name = &self.text[self.last.clone()];
        let missing = self.wrong(format!("{} has no value", quoted(name)));
        self.next().ok_or(missing)
    }

    /// The last word is wrong.
    fn wrong(&self, what: impl Into<String>) -> InvalidValue {
        InvalidValue::says(what).within(self.last.clone())
    }

    fn unknown(&self, word: &str, known: impl IntoIterator<Item = &'static str>) -> InvalidValue {
        let wrong = self.wrong(format!("{} is not supported here", quoted(word)));
        wrong.or_meant(nearest(word, known))
    }

    fn read<T: FromStr>(&mut self, kind: &str) -> Result<T, InvalidValue> {
        let word = self.value()?;
        word.parse().map_err(|_| self.wrong(format!("{} is not a valid {kind}", quoted(word))))
    }

    /// A number, which may be written in hexadecimal.
    fn number<T: TryFrom<u64>>(&mut self) -> Result<T, InvalidValue> {
        let word = self.value()?;
        number(word).ok_or_else(|| self.wrong(format!("{} is not a valid number", quoted(word))))
    }

    /// A type of service. `ip` reads it as hexadecimal even without `0x`. Existing files have it in decimal, so that
    /// reading wins wherever the kernel can use it: the two low bits are ECN's and must be zero.
    fn tos(&mut self) -> Result<u8, InvalidValue> {
        let word = self.value()?;
        let (decimal, hexadecimal) = (number::<u8>(word), u8::from_str_radix(word, 16).ok());
        let usable = [decimal, hexadecimal].into_iter().flatten().find(|tos| tos.is_multiple_of(4));
        let wrong =
            || self.wrong(format!("{} is not a type of service (expected 0x00 to 0xfc)", quoted(word)));
        usable.or(decimal).ok_or_else(wrong)
    }

    fn interface(&mut self) -> Result<String, InvalidValue> {
        let word = self.value()?;
        let fits = word.len() < 16 && !word.contains(['/', ':']) && word != "." && word != "..";
        let wrong = || self.wrong(format!("{} is not an interface name", quoted(word)));
        fits.then(|| word.to_owned()).ok_or_else(wrong)
    }

    /// A table's number, or its name.
    fn table(&mut self) -> Result<u32, InvalidValue> {
        let word = self.value()?;
        let found = number(word).or_else(|| match word {
            "default" => Some(253),
            "main" => Some(254),
            "local" => Some(255),
            _ => routing_tables::number_of(word),
        });
        let host = routing_tables::host();
        let wrong = || self.wrong(format!("{} is not a routing table of {host}", quoted(word)));
        found.filter(|table| *table != 0).ok_or_else(wrong)
    }

    /// The last word as an address, or as a network.
    fn prefix(&self, word: &str) -> Result<Prefix, InvalidValue> {
        let wrong = |what: &str| self.wrong(format!("{} {what}", quoted(word)));
        let all = if word.contains(':') { 128 } else { 32 };
        let (address, bits) = match word.split_once('/') {
            Some((address, bits)) => (address, bits.parse().ok().filter(|bits| *bits <= all)),
            None => (word, Some(all)),
        };
        let (address, bits) = short_address(address).zip(bits).ok_or_else(|| wrong("is not a network"))?;
        let network = masked(address, bits);
        if network != address {
            return Err(wrong("has bits set beyond its prefix length").meant(format!("{network}/{bits}")));
        }
        Ok((address, bits))
    }
}

fn number<T: TryFrom<u64>>(word: &str) -> Option<T> {
    let hexadecimal = word.strip_prefix("0x").map(|digits| u64::from_str_radix(digits, 16));
    hexadecimal.unwrap_or_else(|| word.parse()).ok()?.try_into().ok()
}

/// `10.1` is `10.1.0.0`, as for `ip`.
fn short_address(text: &str) -> Option<IpAddr> {
    if text.contains(':') {
        return text.parse().ok();
    }
    let parts: Vec<u8> = text.split('.').map(str::parse).collect::<Result<_, _>>().ok()?;
    let mut octets = [0; 4];
    octets.get_mut(..parts.len())?.copy_from_slice(&parts);
    Some(octets.into())
}

fn masked(address: IpAddr, bits: u8) -> IpAddr {
    let bits = u32::from(bits);
    match address {
        IpAddr::V4(four) => {
            Ipv4Addr::from_bits(four.to_bits() & u32::MAX.checked_shl(32 - bits).unwrap_or(0)).into()
        }
        IpAddr::V6(six) => {
            Ipv6Addr::from_bits(six.to_bits() & u128::MAX.checked_shl(128 - bits).unwrap_or(0)).into()
        }
    }
}

#[cfg(test)]
mod tests;
