//! Addresses, prefix lengths and interface names as configuration files write them, with an explanation of each mistake.
//! Shared by the readers of `standin.toml` and of CTDB's files.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::text::{Piece, Problem};

/// Bytes of an interface's name.
pub const INTERFACE_NAME_MAX: usize = 15;

const EXPECTED_ADDRESS: &str = "an IPv4 or IPv6 address, as `10.0.0.1` or `fd00::1`";

/// One address and where it may be served.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct PublicAddress {
    /// The address.
    pub address: IpAddr,
    /// Network bits, 0–32 or 0–128.
    pub bits: u8,
    /// The interfaces that may carry it, in the order of the file: at least one, each once.
    pub interfaces: Vec<String>,
}

/// The address `piece` is, if it is one host's.
///
/// # Errors
/// Why it is not.
pub fn address_of(piece: Piece<'_>) -> Result<IpAddr, Problem> {
    let address: IpAddr = piece.text.parse().map_err(|_| no_address(piece))?;
    if !is_host(address) {
        return Err(piece.quoted_problem("is not a unicast address", EXPECTED_ADDRESS));
    }
    Ok(address)
}

/// Whether `address` could be one host's.
#[doc(hidden, alias = "internal")]
pub fn is_host(address: IpAddr) -> bool {
    let address = address.to_canonical();
    !address.is_unspecified() && !address.is_multicast()
}

/// Why `piece` is not an address, as well as can be guessed.
#[doc(hidden, alias = "internal")]
pub fn no_address(piece: Piece<'_>) -> Problem {
    if piece.text.is_empty() {
        return piece.problem("the address is missing", EXPECTED_ADDRESS);
    }
    let word = piece.quoted();
    if let Some((address, behind)) = with_port(piece) {
        return behind
            .problem(format!("{word} has a port"), "the address alone")
            .or_nearest(Some(address.to_string()));
    }
    if let Some((address, behind)) = piece.split_once('/')
        && address.text.parse::<IpAddr>().is_ok()
    {
        return with_mark(piece, behind)
            .problem(format!("{word} has a prefix length"), "the address alone")
            .or_nearest(Some(address.text));
    }
    if let Some((address, behind)) = piece.split_once('%')
        && address.text.parse::<Ipv6Addr>().is_ok()
    {
        return with_mark(piece, behind).problem(format!("{word} has a zone"), "an address without a zone");
    }
    if piece.text.contains('.') && piece.text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        return no_ipv4(piece);
    }
    let named = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    if piece.text.bytes().all(named) && piece.text.bytes().any(|byte| byte.is_ascii_alphabetic()) {
        let expected = format!("{EXPECTED_ADDRESS}; host names are not resolved");
        return piece.quoted_problem("is a name, not an address", expected);
    }
    piece.quoted_problem("is not an IP address", EXPECTED_ADDRESS)
}

/// Digits and points that are still no address.
fn no_ipv4(piece: Piece<'_>) -> Problem {
    let numbers = piece.split('.').count();
    if numbers != 4 || piece.split('.').any(|number| number.text.is_empty()) {
        return piece.quoted_problem("is not an IPv4 address", "four numbers separated by dots");
    }
    let is_part = |text: &str| (text.len() == 1 || !text.starts_with('0')) && text.parse::<u8>().is_ok();
    let Some(number) = piece.split('.').find(|number| !is_part(number.text)) else {
        return piece.quoted_problem("is not an IP address", EXPECTED_ADDRESS);
    };
    number.problem(
        format!("{} in {} is not part of an address", number.quoted(), piece.quoted()),
        "a number from 0 to 255 without leading zeros",
    )
}

/// `10.0.0.1:4379`, `[fd00::1]:4379` or `[fd00::1]`: the address, and what is too much.
fn with_port(piece: Piece<'_>) -> Option<(IpAddr, Piece<'_>)> {
    if let Some((address, behind)) = piece.split_once(':')
        && let Ok(address) = address.text.parse::<Ipv4Addr>()
    {
        return Some((address.into(), with_mark(piece, behind)));
    }
    let (address, _) = piece.text.strip_prefix('[')?.split_once(']')?;
    Some((address.parse::<Ipv6Addr>().ok()?.into(), piece))
}

/// `behind` with the one-byte mark before it.
fn with_mark<'a>(piece: Piece<'a>, behind: Piece<'a>) -> Piece<'a> {
    piece.part(piece.text.len() - behind.text.len() - 1, piece.text.len())
}

/// An address and its prefix length: `192.0.2.10/24`.
///
/// # Errors
/// What is wrong with either.
pub fn address_and_bits(word: Piece<'_>) -> Result<(IpAddr, u8), Problem> {
    let Some((address_piece, bits_piece)) = word.split_once('/') else {
        let address = address_of(word)?;
        let expected = format!("`/` and a prefix length, 0 to {}", bits_max(address));
        return Err(word.end().problem(format!("{} has no prefix length", word.quoted()), expected));
    };
    let address = address_of(address_piece)?;
    if address != address.to_canonical() {
        return Err(address_piece
            .quoted_problem("is an IPv4 address written as IPv6", "the IPv4 address")
            .or_nearest(Some(address.to_canonical().to_string())));
    }
    Ok((address, bits_of(bits_piece, address)?))
}

const fn bits_max(address: IpAddr) -> u8 {
    if address.is_ipv4() { 32 } else { 128 }
}

fn bits_of(piece: Piece<'_>, address: IpAddr) -> Result<u8, Problem> {
    let most = bits_max(address);
    let family = if address.is_ipv4() { "IPv4" } else { "IPv6" };
    let plain = !piece.text.is_empty() && piece.text.bytes().all(|byte| byte.is_ascii_digit());
    let bits = piece.text.parse::<u8>().ok().filter(|&bits| plain && bits <= most);
    bits.ok_or_else(|| {
        let what = match piece.text.parse::<Ipv4Addr>() {
            _ if piece.text.is_empty() => "the prefix length is missing".into(),
            Ok(_) => format!("{} is a netmask, not a prefix length", piece.quoted()),
            Err(_) => format!("prefix length {} is invalid for an {family} address", piece.quoted()),
        };
        piece.problem(what, format!("0 to {most}")).or_nearest(bits_of_mask(piece.text))
    })
}

/// `24` for `255.255.255.0`.
fn bits_of_mask(text: &str) -> Option<String> {
    let mask = u32::from(text.parse::<Ipv4Addr>().ok()?);
    (mask.leading_ones() + mask.trailing_zeros() == u32::BITS).then(|| mask.leading_ones().to_string())
}

/// An interface's name.
///
/// # Errors
/// Why Linux would not accept it.
pub fn interface(name: Piece<'_>) -> Result<&str, Problem> {
    if name.text.len() > INTERFACE_NAME_MAX {
        let expected = format!("at most {INTERFACE_NAME_MAX} characters");
        return Err(name.quoted_problem("is too long for an interface name", expected));
    }
    let possible = |byte: u8| byte.is_ascii_graphic() && !b"/:".contains(&byte);
    if !name.text.bytes().all(possible) || matches!(name.text, "." | "..") {
        let expected = "visible ASCII characters except `/` and `:`";
        return Err(name.quoted_problem("is not a valid interface name", expected));
    }
    Ok(name.text)
}

/// As a line of CTDB's file: `10.0.0.10/24 eth0,eth1`.
impl fmt::Display for PublicAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { address, bits, interfaces } = self;
        write!(f, "{address}/{bits} {}", interfaces.join(","))
    }
}
