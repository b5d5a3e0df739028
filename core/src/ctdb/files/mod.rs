//! The text files CTDB reads, turned into values.
//!
//! Read whole: [`ctdb_conf`] (how a daemon is set up) and, a line an entry, [`nodes`] (which nodes belong to
//! the cluster), [`tunables`] (its values), [`public_addresses`] (what it serves), [`home_nodes`] (where,
//! if anywhere). A comment has a line of its own in each but two: a `#` in a nodes file is a deleted node,
//! and [`home_nodes`] has no comments. These are read strictly and reported completely, see
//! [`crate::text`]. [`script_options`] belongs to event scripts, and only one option matters here.

pub mod ctdb_conf;
pub mod home_nodes;
pub mod node_list;
pub mod nodes;
pub mod public_addresses;
pub mod script_options;
pub mod tunables;

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::ToString as _;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::text::{Piece, Problem, decode};

#[doc(hidden)]
pub use crate::compat::placement;

/// A larger file is none of ours, whatever is in it. (Our limit: CTDB has none.)
pub const FILE_BYTES_MAX: usize = 1 << 20;

const EXPECTED_ADDRESS: &str = "an IPv4 or IPv6 address, as `10.0.0.1` or `fd00::1`";

/// The text of a file that is not too large to be one. A no-break space is the blank that it looks like; what is no
/// text becomes U+FFFD, which is right nowhere but in a comment.
pub(crate) fn text_of(file: &[u8]) -> Result<Cow<'_, str>, Problem> {
    if file.len() > FILE_BYTES_MAX {
        let what = format!("the file has {} bytes", file.len());
        return Err(Piece::START.problem(what, format!("at most {FILE_BYTES_MAX} bytes")));
    }
    let text = decode(file);
    Ok(if text.contains('\u{a0}') { text.replace('\u{a0}', " ").into() } else { text })
}

/// The address `piece` is, if it is one host's.
fn address_of(piece: Piece<'_>) -> Result<IpAddr, Problem> {
    let address: IpAddr = piece.text.parse().map_err(|_| no_address(piece))?;
    if !is_host(address) {
        return Err(piece.quoted_problem("is not the address of one host", EXPECTED_ADDRESS));
    }
    Ok(address)
}

/// Whether `address` could be one host's.
fn is_host(address: IpAddr) -> bool {
    let address = address.to_canonical();
    !address.is_unspecified() && !address.is_multicast()
}

/// Why `piece` is not an address, as well as can be guessed.
pub(crate) fn no_address(piece: Piece<'_>) -> Problem {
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
        return with_mark(piece, behind).problem(format!("{word} has a zone"), "an address that needs none");
    }
    if piece.text.contains('.') && piece.text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        return no_ipv4(piece);
    }
    let named = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    if piece.text.bytes().all(named) && piece.text.bytes().any(|byte| byte.is_ascii_alphabetic()) {
        let expected = format!("{EXPECTED_ADDRESS}; names are not looked up");
        return piece.quoted_problem("is a name, not an address", expected);
    }
    piece.quoted_problem("is not an IP address", EXPECTED_ADDRESS)
}

/// Digits and points that are still no address.
fn no_ipv4(piece: Piece<'_>) -> Problem {
    let numbers = piece.split('.').count();
    if numbers != 4 || piece.split('.').any(|number| number.text.is_empty()) {
        return piece.quoted_problem("is not an IPv4 address", "four numbers with points between");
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

/// From the beginning of `word`, a part of `line`, to the end of the line.
fn from_here<'a>(line: Piece<'a>, word: Piece<'a>) -> Piece<'a> {
    let skipped = word.column - line.column;
    let start = line.text.char_indices().nth(skipped).map_or(line.text.len(), |(at, _)| at);
    line.part(start, line.text.len())
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use alloc::vec::Vec;

    use super::*;

    /// The text in each way that editors, shells and web pages write it.
    fn as_saved(text: &str) -> [Vec<u8>; 5] {
        let pairs = |mark: [u8; 2], bytes: fn(u16) -> [u8; 2]| {
            mark.into_iter().chain(text.encode_utf16().flat_map(bytes)).collect::<Vec<u8>>()
        };
        [
            text.replace('\n', "\r\n").into(),
            ["\u{feff}", text].concat().into(),
            pairs([0xff, 0xfe], u16::to_le_bytes),
            pairs([0xfe, 0xff], u16::to_be_bytes),
            text.replace(' ', "\u{a0}").into(),
        ]
    }

    #[test]
    fn each_file_is_read_as_it_is_meant_however_it_was_saved() {
        type Read = fn(&[u8]) -> String;
        let read: [(&str, Read); 5] = [
            ("[cluster]\ncluster lock = /a\n", |file| format!("{:?}", ctdb_conf::read(file))),
            ("10.0.0.1\n#10.0.0.2\n10.0.0.3\n", |file| format!("{:?}", nodes::Nodes::parse(file))),
            ("10.0.0.9/24 eth0\n", |file| {
                format!("{:?}", public_addresses::PublicAddresses::parse_warned(file))
            }),
            ("MonitorInterval = 3\n", |file| format!("{:?}", tunables::parse_lenient(file))),
            ("10.0.0.9 1\n", |file| format!("{:?}", home_nodes::parse(file, 3))),
        ];
        for (text, read) in read {
            let meant = read(text.as_bytes());
            assert!(!meant.contains("what:"), "{meant}");
            for file in as_saved(text) {
                assert_eq!(read(&file), meant, "{file:x?}");
            }
        }
    }
}
