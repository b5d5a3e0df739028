//! The node list as a node stores it on disk: its version, then one line for each node.
//!
//! ```text
//! made 3 0 17 1 cluster 12 905 promised 4 1 22 0 sum 0123456789abcdef
//! 0 10.0.0.1 votes stays
//! ```
//!
//! A version is a term's number, leader and incarnation, and a count. Format 2 has added the optional `cluster` (the
//! identity), `promised` (the latest proposal accepted) and `forced` (the size of a majority before a quorum was forced,
//! and the nodes that have lost their vote, as in `forced 2 0,1`). Format 3 has added `quorum` for two voters: 1 in a pair,
//! and 2 while they need each other. Format 4 has added `sum`, a checksum of the rest of the file, which must stay the last
//! field of that line. Readers of an earlier format ignore the rest of the line.
//!
//! A list without a checksum may have lost whole lines. Some such cuts show here, and the
//! [membership](crate::membership) deals with the others.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::iter::Peekable;
use core::net::IpAddr;
use core::str::Split;

use standin_base::text::{Piece, Problem, lines};

use super::Member;
use super::lists::digest;
use super::message::Term;
use super::node_list::{Entry, Forced, Identity, ListVersion, NodeList};

/// Precedes the checksum.
const SUM: &str = " sum ";

/// The file of a list.
#[must_use]
pub fn write(list: &NodeList) -> String {
    let version = |ListVersion { term: Term { number, leader, life }, number: lists }| {
        format!("{number} {} {life} {lists}", leader.0)
    };
    let mut text = format!("made {}", version(list.made));
    if let Some(Identity { founded, first_list }) = list.identity {
        text += &format!(" cluster {founded} {first_list}");
    }
    if list.promised != ListVersion::default() {
        text += &format!(" promised {}", version(list.promised));
    }
    if let Some(Forced { lost, majority }) = list.forced.as_ref().filter(|_| list.is_forced()) {
        let lost: Vec<String> = lost.iter().map(|member| member.0.to_string()).collect();
        text += &format!(" forced {majority} {}", lost.join(","));
    }
    if let Some(applies) = list.two_node_rule {
        text += if applies { " quorum 1" } else { " quorum 2" };
    }

    let mut rows = String::new();
    for (member, Entry { address, votes, stays }) in list.iter() {
        let votes = if *votes { " votes" } else { "" };
        let stays = if *stays { " stays" } else { "" };
        rows += &format!("{} {address}{votes}{stays}\n", member.0);
    }
    format!("{text}{SUM}{}\n{rows}", checksum(&text, &rows))
}

/// A file as format 3 has it.
#[must_use]
pub fn without_checksum(text: &str) -> String {
    let Some((fields, rest)) = text.split_once(SUM) else { return text.into() };
    format!("{fields}{}", rest.trim_start_matches(|digit: char| digit.is_ascii_hexdigit()))
}

/// Reads the list that a host has stored, given the `nodes` of its configuration.
///
/// # Errors
/// Where and how the file is damaged, with the remedy.
pub fn open(file: &[u8], configured: &[IpAddr]) -> Result<NodeList, String> {
    read(&String::from_utf8_lossy(file), configured).map_err(|Problem { line, what, .. }| {
        // Another node's file has that node's promises, and may name it under a list that this one has left.
        format!(
            "the stored node list (/var/lib/standin/nodes) is damaged in line {line}: {what}. Make sure that `nodes` in \
             standin.toml is the same as on the other hosts, run `rm /var/lib/standin/nodes` as root, and restart the daemon. It \
             then gets the list from the other nodes"
        )
    })
}

/// Reads what [`write()`] has written, in any format.
///
/// # Errors
/// The first line that it has not.
pub fn parse(text: &str) -> Result<NodeList, Problem> {
    let mut list = read(text, &[])?;
    list.lacks_checksum = false;
    Ok(list)
}

fn read(text: &str, configured: &[IpAddr]) -> Result<NodeList, Problem> {
    let first = lines(text).next().unwrap_or(Piece::START);
    let last = lines(text).last().unwrap_or(Piece::START);
    let cut_short = || last.problem("the file is cut short there", "a list as it was written");
    if !text.ends_with('\n') {
        return Err(cut_short());
    }
    let (header, rows) = text.split_once('\n').unwrap_or_default();

    let (fields, lacks_checksum) = match header.rsplit_once(SUM) {
        Some((fields, sum)) if sum == checksum(fields, rows) => (fields, false),
        Some(_) => {
            let what = "its checksum shows that the file was cut short or changed";
            return Err(first.problem(what, "a list as it was written"));
        }
        None => (first.text, true),
    };

    let bad_header = || first.problem("this does not say who made the list", "made 3 0 17 1");
    let mut words = fields.split(' ').peekable();
    let mut list = parse_header(&mut words).ok_or_else(bad_header)?;
    // Only a later format appends fields, and it has a checksum. These are the remains of a damaged one.
    if lacks_checksum && words.next().is_some() {
        return Err(bad_header());
    }

    list.lacks_checksum = lacks_checksum;
    add_nodes(&mut list, lines(text).skip(1))?;
    if list.voters().next().is_none() {
        return Err(first.problem("no node has a vote", "a list as it was written"));
    }
    if lacks_checksum && (lacks_named_nodes(&list) || is_part_of_first_list(&list, configured)) {
        return Err(cut_short());
    }
    Ok(list)
}

/// The checksum of the first line's other `fields`, and of the `rows` after that line.
fn checksum(fields: &str, rows: &str) -> String {
    format!("{:016x}", digest(format!("{fields}\n{rows}").as_bytes()))
}

/// Whether the first line speaks of nodes that no later line has: two voters, or those that have lost their vote.
fn lacks_named_nodes(list: &NodeList) -> bool {
    let lacks_voter = list.two_node_rule.is_some() && list.voters().count() < 2;
    lacks_voter || list.lost().any(|member| list.get(member).is_none())
}

/// Whether the list becomes its cluster's first, whose name the identity has, if the missing configured nodes are appended.
fn is_part_of_first_list(list: &NodeList, configured: &[IpAddr]) -> bool {
    let Some(identity) = list.identity else { return false };
    let mut longer = list.clone();
    for &address in configured.iter().filter(|address| list.find(**address).is_none()) {
        let member = longer.admit(address);
        longer.promote(member);
        if longer.name() == identity.first_list {
            return true;
        }
    }
    false
}

fn add_nodes<'a>(list: &mut NodeList, rows: impl Iterator<Item = Piece<'a>>) -> Result<(), Problem> {
    for row in rows {
        let node = || {
            let mut words = row.text.split(' ');
            let member = Member(number(words.next())?.try_into().ok()?);
            let mut entry = Entry { address: words.next()?.parse().ok()?, votes: false, stays: false };
            for word in words {
                match word {
                    "votes" => entry.votes = true,
                    "stays" => entry.stays = true,
                    _ => return None,
                }
            }
            Some((member, entry))
        };
        let added = node().and_then(|(member, entry)| list.add(member, entry));
        added.ok_or_else(|| {
            row.problem("this is no node, or one that is there already", "0 10.0.0.1 votes stays")
        })?;
    }
    Ok(())
}

/// A list without nodes. It leaves the words that a later format has appended.
fn parse_header(words: &mut Peekable<Split<'_, char>>) -> Option<NodeList> {
    words.next_if_eq(&"made")?;
    let mut list = NodeList::default();
    list.made = version(words)?;
    if words.next_if_eq(&"cluster").is_some() {
        list.identity = Some(Identity { founded: number(words.next())?, first_list: number(words.next())? });
    }
    if words.next_if_eq(&"promised").is_some() {
        list.promised = version(words)?;
    }
    if words.next_if_eq(&"forced").is_some() {
        let majority = words.next()?.parse().ok()?;
        let lost =
            words.next()?.split(',').map(|word| word.parse().ok().map(Member)).collect::<Option<_>>()?;
        list.forced = Some(Forced { lost, majority });
    }
    if words.next_if_eq(&"quorum").is_some() {
        list.two_node_rule = Some(number(words.next()).filter(|quorum| matches!(quorum, 1 | 2))? == 1);
    }
    Some(list)
}

fn version<'a>(words: &mut impl Iterator<Item = &'a str>) -> Option<ListVersion> {
    let mut next = || number(words.next());
    let term = Term { number: next()?, leader: Member(next()?.try_into().ok()?), life: next()? };
    Some(ListVersion { term, number: next()?.try_into().ok()? })
}

fn number(word: Option<&str>) -> Option<u64> {
    word?.parse().ok()
}

#[cfg(test)]
mod tests;
