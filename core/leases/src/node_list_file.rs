//! The node list as a node stores it on disk: its version, then one line for each node.
//!
//! ```text
//! made 3 0 17 1 cluster 12 905 promised 4 1 22 0
//! 0 10.0.0.1 votes stays
//! ```
//!
//! A version is a term's number, leader and incarnation, and a count. Format 2 has added the optional `cluster` (the
//! identity), `promised` (the latest proposal accepted) and `forced` (the size of a majority before a quorum was forced,
//! and the nodes that have lost their vote, as in `forced 2 0,1`). Format 3 has added `quorum` for two voters: 1 in a pair,
//! and 2 while they need each other. Readers of an earlier format ignore the rest of that line.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use standin_base::text::{Piece, Problem, lines};

use super::Member;
use super::message::Term;
use super::node_list::{Entry, Forced, Identity, ListVersion, NodeList};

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
    text.push('\n');
    for (member, Entry { address, votes, stays }) in list.iter() {
        let votes = if *votes { " votes" } else { "" };
        let stays = if *stays { " stays" } else { "" };
        text += &format!("{} {address}{votes}{stays}\n", member.0);
    }
    text
}

/// Reads what [`write()`] has written.
///
/// # Errors
/// The first line that it has not.
pub fn parse(text: &str) -> Result<NodeList, Problem> {
    let mut rows = lines(text);
    let first = rows.next().unwrap_or(Piece::START);
    let mut list = parse_header(first.text)
        .ok_or_else(|| first.problem("this does not say who made the list", "made 3 0 17 1"))?;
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
    if list.voters().next().is_none() {
        return Err(first.problem("no node has a vote", "a list as it was written"));
    }
    Ok(list)
}

/// A list without nodes. Words that a later format has appended are ignored.
fn parse_header(line: &str) -> Option<NodeList> {
    let mut words = line.strip_prefix("made ")?.split(' ').peekable();
    let mut list = NodeList::default();
    list.made = version(&mut words)?;
    if words.next_if_eq(&"cluster").is_some() {
        list.identity = Some(Identity { founded: number(words.next())?, first_list: number(words.next())? });
    }
    if words.next_if_eq(&"promised").is_some() {
        list.promised = version(&mut words)?;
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
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_damaged_list_is_refused_with_its_line() {
        let read = |text: &str| parse(text).map_err(|problem| problem.line);
        assert_eq!(read("made 1 2 3 4\n0 10.0.0.1 votes stays\n").map(|list| list.made.number), Ok(4));
        for (text, line) in [
            ("", 1),
            ("made 1 2 3\n0 10.0.0.1 votes\n", 1),
            ("made 1 2 3 4\n", 1),
            ("made 1 2 3 4 cluster 5\n0 10.0.0.1 votes\n", 1),
            ("made 1 2 3 4 promised 5 6 7\n0 10.0.0.1 votes\n", 1),
            ("made 1 2 3 4 quorum 0\n0 10.0.0.1 votes\n", 1),
            ("made 1 2 3 4 forced 2 0,\n0 10.0.0.1 votes\n", 1),
            ("made 1 2 3 4\n0 10.0.0.1 votes\n0 10.0.0.2 votes\n", 3),
            ("made 1 2 3 4\n0 10.0.0.1 votes\n1 10.0.0.1 votes\n", 3),
            ("made 1 2 3 4\n0 10.0.0.1 vot", 2),
        ] {
            assert_eq!(read(text), Err(line), "{text}");
        }
    }

    #[test]
    fn format_2_only_extends_the_first_line_and_keeps_the_name_of_a_list() {
        let nodes = "0 10.0.0.1 votes stays\n1 10.0.0.2 stays\n";
        let texts = ["made 3 0 17 1", "made 3 0 17 1 cluster 12 905 promised 4 1 22 0 forced 2 1,2"];
        let [old, new] = texts.map(|first| {
            let text = format!("{first}\n{nodes}");
            let list = parse(&text).expect("a valid list");
            assert_eq!(write(&list), text);
            list
        });
        assert_eq!((old.identity, old.name()), (None, new.name()));
        assert_eq!((new.identity.map(|identity| identity.founded), new.promised.term.life), (Some(12), 22));
    }

    #[test]
    fn two_voters_are_a_pair_if_the_list_says_so_or_is_complete_and_of_an_earlier_format() {
        for (quorum, joining, is_pair) in [
            ("", "", true),
            ("", "2 10.0.0.3 stays\n", false),
            (" quorum 1", "2 10.0.0.3 stays\n", true),
            (" quorum 2", "", false),
        ] {
            let text =
                format!("made 3 0 17 1{quorum}\n0 10.0.0.1 votes stays\n1 10.0.0.2 votes stays\n{joining}");
            let list = parse(&text).expect("a valid list");
            assert_eq!((list.is_pair(), write(&list)), (is_pair, text));
        }
    }

    proptest! {
        #[test]
        fn what_is_written_is_read(last in proptest::collection::btree_set(any::<u8>(), 1..9), life in any::<u64>()) {
            let nodes: Vec<_> = last.iter().map(|last| [10, 0, 0, *last].into()).collect();
            let mut list = NodeList::from_config(&nodes);
            list.made.term.life = life;
            prop_assert_eq!(parse(&write(&list)).ok(), Some(list));
        }

        #[test]
        fn any_text_is_read_or_refused(text in "(made [0-9 ]{0,9}|[0-9. a-z\n]){0,20}") {
            let _ = parse(&text);
        }
    }
}
