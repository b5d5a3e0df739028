//! The node list as a node stores it on disk: a header line, then one row for each node.
//!
//! ```text
//! made 3 0 17 1 cluster 12 905 promised 4 1 22 0 sum 0123456789abcdef
//! 0 10.0.0.1 votes stays
//! ```
//!
//! The header has these fields, in this order. Readers of an earlier format ignore the rest of the line.
//!
//! | field | since format | values |
//! |---|---|---|
//! | `made` | 1 | the list's version: a term's number, leader and incarnation, and a count |
//! | `cluster` | 2, optional | the cluster's identity |
//! | `promised` | 2, optional | the version of the latest proposal that the node has accepted |
//! | `forced` | 2, optional | the majority before a quorum was forced, and the nodes that lost their vote: `forced 2 0,1` |
//! | `quorum` | 3, for two voters | 1 in a pair, and 2 while they need each other |
//! | `sum` | 4 | a checksum of the rest of the file; it must stay the last field |
//!
//! A file that has lost rows has fewer voters, and its node could take itself for a quorum. So a damaged file is refused.
//! Without a checksum only some such cuts show here, and the [membership](crate::membership) deals with the others.
//!
//! A row has a node's number and address, `votes` if it is a voter, and `stays` unless it is leaving. A *pair* is two voters of
//! which either is a quorum, and a list's *name* is the digest of its version and nodes.
//!
//! A new field goes just before `sum`, in both `format_fields` and `parse_fields`, so that earlier releases can still read the file.
//!
//! This file does no I/O. The cluster machine calls `open` when it starts, and `write` whenever it has to store a list.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::iter::Peekable;
use core::net::IpAddr;
use core::str::{FromStr, Split};

use standin_base::reader::Reader;
use standin_base::text::{Piece, Problem, lines};

use super::Member;
use super::lists::digest;
use super::message::Term;
use super::node_list::{Entry, Forced, Identity, ListVersion, NodeList};

/// Separates the checksum from the other fields of the header.
const SUM: &str = " sum ";

/// What an error expects instead of a damaged file.
const EXPECTED_WHOLE: &str = "a list as it was written";

/// The remaining words of a line.
type Words<'a> = Peekable<Split<'a, char>>;

/// The text of a list's file, in the latest format.
#[must_use]
pub fn write(list: &NodeList) -> String {
    let fields = format_fields(list);
    let rows: String = list.iter().map(|(member, entry)| format_row(member, entry)).collect();
    let sum = checksum(&fields, &rows);
    format!("{fields}{SUM}{sum}\n{rows}")
}

/// The header without its checksum.
fn format_fields(list: &NodeList) -> String {
    let mut fields = format!("made {}", format_version(list.version));
    if let Some(Identity { founded, first_list }) = list.identity {
        fields += &format!(" cluster {founded} {first_list}");
    }
    if list.promised != ListVersion::default() {
        fields += &format!(" promised {}", format_version(list.promised));
    }
    if let Some(Forced { lost, majority }) = &list.forced
        && !lost.is_empty()
    {
        let numbers: Vec<String> = lost.iter().map(|member| member.0.to_string()).collect();
        fields += &format!(" forced {majority} {}", numbers.join(","));
    }
    if let Some(is_pair) = list.two_node_rule {
        fields += if is_pair { " quorum 1" } else { " quorum 2" };
    }
    fields
}

fn format_version(version: ListVersion) -> String {
    let term = version.term;
    format!("{} {} {} {}", term.number, term.leader.0, term.incarnation, version.number)
}

fn format_row(member: Member, entry: &Entry) -> String {
    let votes = if entry.votes { " votes" } else { "" };
    let stays = if entry.stays { " stays" } else { "" };
    format!("{} {}{votes}{stays}\n", member.0, entry.address)
}

/// The checksum of the header's other `fields`, and of the `rows` after the header.
fn checksum(fields: &str, rows: &str) -> String {
    let covered = format!("{fields}\n{rows}");
    format!("{:016x}", digest(covered.as_bytes()))
}

/// The text of a file without its checksum, as a release with format 3 would have written it.
///
/// `core/recording` uses it for the recordings of such releases.
#[must_use]
pub fn without_checksum(text: &str) -> String {
    let Some((fields, from_sum)) = text.split_once(SUM) else { return text.into() };
    let after_sum = from_sum.trim_start_matches(|digit: char| digit.is_ascii_hexdigit());
    format!("{fields}{after_sum}")
}

/// Reads the list that a host has stored. The `configured` nodes help to notice a cut in a file without a checksum. Such a list
/// has `lacks_checksum` set, so that the membership does not rely on it being whole.
///
/// # Errors
/// If the file is damaged.
pub fn open(file: &[u8], configured: &[IpAddr]) -> Result<NodeList, Damage> {
    read(&String::from_utf8_lossy(file), configured).map_err(Damage)
}

/// Why a stored list cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage(Problem);

impl Damage {
    /// Where and how the file is damaged, with the remedy.
    #[must_use]
    pub fn describe(&self, reader: Reader<'_>) -> String {
        let Problem { line, what, .. } = &self.0;
        let directory = reader.state_directory();
        // The remedy is not to copy another node's file. That has the other node's promises, and may name it under a list
        // that this node has left.
        format!(
            "the stored node list ({directory}/nodes) is damaged in line {line}: {what}. Make sure that `nodes` in \
             standin.toml is the same as on the other hosts, run `rm {directory}/nodes` as root, and restart the daemon. It \
             then gets the list from the other nodes"
        )
    }
}

/// Reads what [`write()`] has written, in any format. Unlike [`open`], it does not mark a list without a
/// checksum as possibly cut.
///
/// # Errors
/// The first line that is damaged.
pub fn parse(text: &str) -> Result<NodeList, Problem> {
    let mut list = read(text, &[])?;
    list.lacks_checksum = false;
    Ok(list)
}

/// Reads a file of any format, and sets `lacks_checksum` if it has none.
fn read(text: &str, configured: &[IpAddr]) -> Result<NodeList, Problem> {
    // Every format ends each line with a newline.
    if !text.ends_with('\n') {
        return Err(cut_short(text));
    }

    let mut list = read_header(text)?;
    for row in lines(text).skip(1) {
        let added = parse_row(row.text).and_then(|row| list.add(row.member, row.entry));
        if added.is_none() {
            return Err(
                row.problem("this is no node, or one that is there already", "0 10.0.0.1 votes stays")
            );
        }
    }

    if list.voters().next().is_none() {
        return Err(first_line(text).problem("no node has a vote", EXPECTED_WHOLE));
    }
    if list.lacks_checksum && (lacks_named_nodes(&list) || is_part_of_first_list(&list, configured)) {
        return Err(cut_short(text));
    }
    Ok(list)
}

/// Verifies the checksum of a file, if it has one, and reads its header into a list without nodes.
fn read_header(text: &str) -> Result<NodeList, Problem> {
    let first_line = first_line(text);
    let (header, rows) = text.split_once('\n').unwrap_or_default();

    let mut fields = first_line.text;
    let mut lacks_checksum = true;
    if let Some((covered_fields, sum)) = header.rsplit_once(SUM) {
        if sum != checksum(covered_fields, rows) {
            let what = "its checksum shows that the file was cut short or changed";
            return Err(first_line.problem(what, EXPECTED_WHOLE));
        }
        fields = covered_fields;
        lacks_checksum = false;
    }

    let mut words = fields.split(' ').peekable();
    let Some(mut list) = parse_fields(&mut words) else { return Err(bad_header(text)) };

    // Only a later format appends fields, and it has a checksum. Without one, further words are the remains of a damaged sum.
    if lacks_checksum && words.peek().is_some() {
        return Err(bad_header(text));
    }
    list.lacks_checksum = lacks_checksum;
    Ok(list)
}

/// The first line with its position. `Piece::problem` makes an error there, from what is wrong and what was expected.
fn first_line(text: &str) -> Piece<'_> {
    lines(text).next().unwrap_or(Piece::START)
}

fn bad_header(text: &str) -> Problem {
    first_line(text).problem("this does not say who made the list", "made 3 0 17 1")
}

fn cut_short(text: &str) -> Problem {
    let last_line = lines(text).last().unwrap_or(Piece::START);
    last_line.problem("the file is cut short there", EXPECTED_WHOLE)
}

/// Whether the header speaks of nodes that no row has: of two voters, or of nodes that have lost their vote.
fn lacks_named_nodes(list: &NodeList) -> bool {
    let lacks_voter = list.two_node_rule.is_some() && list.voters().count() < 2;
    let lacks_lost_node = list.lost().any(|member| list.get(member).is_none());
    lacks_voter || lacks_lost_node
}

/// Whether the list is the beginning of its cluster's first list.
///
/// The identity has the name of that first list. If appending the missing configured nodes leads to that name, they were cut off.
fn is_part_of_first_list(list: &NodeList, configured: &[IpAddr]) -> bool {
    let Some(identity) = list.identity else { return false };

    let unlisted = configured.iter().filter(|address| list.find(**address).is_none());
    let mut longer = list.clone();
    for &address in unlisted {
        // A first list is made from the configuration: all nodes vote, and are numbered in that order.
        let member = longer.admit(address);
        longer.promote(member);
        if longer.name() == identity.first_list {
            return true;
        }
    }
    false
}

/// Parses the header's fields into a list without nodes. Words that a later format has appended stay in `words`.
fn parse_fields(words: &mut Words<'_>) -> Option<NodeList> {
    if !take_keyword(words, "made") {
        return None;
    }
    let mut list = NodeList::default();
    list.version = parse_version(words)?;

    if take_keyword(words, "cluster") {
        list.identity = Some(Identity { founded: parse_word(words)?, first_list: parse_word(words)? });
    }
    if take_keyword(words, "promised") {
        list.promised = parse_version(words)?;
    }
    if take_keyword(words, "forced") {
        list.forced = Some(parse_forced(words)?);
    }
    if take_keyword(words, "quorum") {
        let is_pair = match parse_word::<u64>(words)? {
            1 => true,
            2 => false,
            _ => return None,
        };
        list.two_node_rule = Some(is_pair);
    }
    Some(list)
}

fn parse_version(words: &mut Words<'_>) -> Option<ListVersion> {
    let number = parse_word(words)?;
    let leader = Member(parse_word(words)?);
    let incarnation = parse_word(words)?;
    let term = Term { number, leader, incarnation };
    Some(ListVersion { term, number: parse_word(words)? })
}

fn parse_forced(words: &mut Words<'_>) -> Option<Forced> {
    let majority = parse_word(words)?;
    let numbers = words.next()?.split(',');
    let lost = numbers.map(|number| number.parse().ok().map(Member)).collect::<Option<_>>()?;
    Some(Forced { lost, majority })
}

/// A line after the header.
struct Row {
    member: Member,
    entry: Entry,
}

fn parse_row(line: &str) -> Option<Row> {
    let mut words = line.split(' ').peekable();
    let member = Member(parse_word(&mut words)?);
    let address = parse_word(&mut words)?;

    let mut entry = Entry { address, votes: false, stays: false };
    for flag in words {
        match flag {
            "votes" => entry.votes = true,
            "stays" => entry.stays = true,
            _ => return None,
        }
    }
    Some(Row { member, entry })
}

/// Consumes `keyword` if it is the next word, and returns whether it did.
fn take_keyword(words: &mut Words<'_>, keyword: &str) -> bool {
    words.next_if(|word| *word == keyword).is_some()
}

/// Consumes the next word; `None` if there is none, or it is no `T`.
fn parse_word<T: FromStr>(words: &mut Words<'_>) -> Option<T> {
    words.next()?.parse().ok()
}

#[cfg(test)]
mod tests;
