//! Reading and writing files of every format, whole and damaged. Formats 1 to 3 have no checksum.
//!
//! The header of `node_list_file.rs` describes the formats. `open` is the daemon's reader: it uses the configured nodes to notice
//! a cut, and marks a list that has no checksum. `parse` does neither. The files in `tests/frozen` were written by releases.

use proptest::prelude::*;

use super::*;

/// The first list of a cluster of three, as release 0.8.0 has stored it.
const FIRST_OF_THREE: &str = include_str!("../../../../tests/frozen/files/aa9f721d/1/state/nodes");

/// What the releases have stored, in formats 2 and 3.
const RELEASED: [&str; 8] = [
    include_str!("../../../../tests/frozen/files/231268b9-state/nodes"),
    include_str!("../../../../tests/frozen/files/55affbe2/pair/state/nodes"),
    include_str!("../../../../tests/frozen/files/55affbe2/instance/state/instances/web/nodes"),
    include_str!("../../../../tests/frozen/files/6d48baaa/pair/state/nodes"),
    include_str!("../../../../tests/frozen/files/6d48baaa/apply/1/state/nodes"),
    include_str!("../../../../tests/frozen/files/b17b3e73/1/state/nodes"),
    include_str!("../../../../tests/frozen/files/21261796/1/state/nodes"),
    FIRST_OF_THREE,
];

/// Three voters, with a header that has only the version.
const FORMAT_1: &str =
    "made 3 0 17 1\n0 10.0.0.1 votes stays\n1 10.0.0.2 votes stays\n2 10.0.0.3 votes stays\n";

/// A forced list in format 2, with all of its fields.
const FORCED: &str = "made 3 0 17 1 cluster 12 905 promised 4 1 22 0 forced 2 1,2\n\
                      0 fd00::1 votes stays\n1 fd00::2 stays\n2 fd00::3 stays\n";

fn parse_valid(text: &str) -> NodeList {
    parse(text).expect("a valid list")
}

/// The addresses of all nodes in a file.
fn addresses(text: &str) -> Vec<IpAddr> {
    parse_valid(text).iter().map(|(_, entry)| entry.address).collect()
}

/// A file as it is written again after it has been read, which is in format 4.
fn rewritten(text: &str) -> String {
    write(&parse_valid(text))
}

/// Files of formats 1 to 3, which together have every field.
fn without_checksums() -> impl Iterator<Item = &'static str> {
    RELEASED.into_iter().chain([FORMAT_1, FORCED])
}

/// The lists of [`without_checksums`], in format 4.
fn with_checksums() -> impl Iterator<Item = String> {
    without_checksums().map(rewritten)
}

/// What damage may leave in place of a byte: nothing, the byte twice, the byte with one bit flipped, or a separator.
fn damaged_forms(byte: u8) -> Vec<Vec<u8>> {
    let mut forms = Vec::from([Vec::new(), Vec::from([byte, byte])]);
    for bit in 0..8 {
        forms.push(Vec::from([byte ^ (1 << bit)]));
    }
    for separator in *b"\0\n " {
        if separator != byte {
            forms.push(Vec::from([separator]));
        }
    }
    forms
}

#[test]
fn a_list_that_is_cut_at_any_byte_is_refused() {
    for text in with_checksums() {
        for length in 0..text.len() {
            let cut = &text[..length];
            assert!(parse(cut).is_err(), "{cut:?}");
        }
    }
}

#[test]
fn a_list_with_a_changed_lost_or_repeated_byte_is_refused() {
    for text in with_checksums() {
        let whole = text.as_bytes();
        for (position, byte) in whole.iter().enumerate() {
            for replacement in damaged_forms(*byte) {
                let damaged = [&whole[..position], &replacement, &whole[position + 1..]].concat();
                assert!(open(&damaged, &[]).is_err(), "{:?}", String::from_utf8_lossy(&damaged));
            }
        }
    }
}

#[test]
fn a_list_that_has_lost_or_gained_a_line_is_refused() {
    for text in with_checksums() {
        for line in text.split_inclusive('\n') {
            let shorter = text.replace(line, "");
            assert!(parse(&shorter).is_err(), "{shorter}");
        }

        let longer = format!("{text}9 10.0.0.9 votes stays\n");
        assert!(parse(&longer).is_err(), "{longer}");
    }
}

#[test]
fn a_released_list_that_is_cut_at_any_byte_is_refused() {
    for text in RELEASED.into_iter().chain([FORCED]) {
        let configured = addresses(text);
        for length in 0..text.len() {
            let cut = &text[..length];
            assert!(open(cut.as_bytes(), &configured).is_err(), "{cut:?}");
        }
    }
}

/// Nothing in the file shows such a cut, so the membership has to deal with it.
#[test]
fn a_list_in_format_1_opens_only_if_it_is_cut_after_a_node() {
    let configured = addresses(FORMAT_1);

    for length in 0..=FORMAT_1.len() {
        let cut = &FORMAT_1[..length];
        let ends_after_node = cut.ends_with("stays\n");
        assert_eq!(open(cut.as_bytes(), &configured).is_ok(), ends_after_node, "{cut:?}");
    }
}

#[test]
fn a_whole_older_list_opens_although_the_configuration_adds_nodes() {
    for text in without_checksums() {
        let mut configured = addresses(text);
        configured.push(IpAddr::from([10, 9, 9, 9]));

        let list = open(text.as_bytes(), &configured).expect(text);

        assert!(list.lacks_checksum, "{text}");
    }
}

#[test]
fn format_4_only_extends_the_first_line() {
    for text in RELEASED {
        assert_eq!(without_checksum(&rewritten(text)), text);
    }
}

#[test]
fn format_4_keeps_its_checksum() {
    let expected = FORMAT_1.replacen('\n', " sum 2a1fa2ddc7f62e63\n", 1);

    assert_eq!(rewritten(FORMAT_1), expected);
}

#[test]
fn a_later_format_may_add_fields_before_the_checksum() {
    let (known_fields, rows) = FORMAT_1.split_once('\n').expect("a first line");
    let fields = format!("{known_fields} colour 7");
    let text = format!("{fields}{SUM}{}\n{rows}", checksum(&fields, rows));

    assert_eq!(parse(&text), parse(FORMAT_1));
}

#[test]
fn a_version_is_a_term_and_a_count() {
    let list = parse_valid("made 1 2 3 4\n0 10.0.0.1 votes stays\n");

    let term = Term { number: 1, leader: Member(2), incarnation: 3 };
    assert_eq!(list.version, ListVersion { term, number: 4 });
}

#[test]
fn a_damaged_list_is_refused_with_its_line() {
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
        let problem = parse(text).expect_err(text);
        assert_eq!(problem.line, line, "{text}");
    }
}

#[test]
fn format_2_only_extends_the_first_line_and_keeps_the_name_of_a_list() {
    let rows = "0 10.0.0.1 votes stays\n1 10.0.0.2 stays\n2 10.0.0.3 stays\n";
    let format_1 = format!("made 3 0 17 1\n{rows}");
    let format_2 = format!("made 3 0 17 1 cluster 12 905 promised 4 1 22 0 forced 2 1,2\n{rows}");

    assert_eq!(without_checksum(&rewritten(&format_1)), format_1);
    assert_eq!(without_checksum(&rewritten(&format_2)), format_2);
    assert_eq!(parse_valid(&format_1).name(), parse_valid(&format_2).name());
}

#[test]
fn format_1_has_no_identity() {
    assert_eq!(parse_valid(FORMAT_1).identity, None);
}

#[test]
fn format_2_has_the_identity_and_the_promise() {
    let list = parse_valid(FORCED);

    assert_eq!(list.identity, Some(Identity { founded: 12, first_list: 905 }));
    assert_eq!(list.promised.term, Term { number: 4, leader: Member(1), incarnation: 22 });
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

        assert_eq!(parse_valid(&text).is_pair(), is_pair, "{text}");
        assert_eq!(without_checksum(&rewritten(&text)), text);
    }
}

proptest! {
    #[test]
    fn what_is_written_is_read(
        hosts in proptest::collection::btree_set(any::<u8>(), 1..9),
        incarnation in any::<u64>(),
    ) {
        let nodes: Vec<IpAddr> = hosts.iter().map(|host| [10, 0, 0, *host].into()).collect();
        let mut list = NodeList::from_config(&nodes);
        list.version.term.incarnation = incarnation;

        prop_assert_eq!(parse(&write(&list)).ok(), Some(list));
    }

    /// Either result is fine: the parser must only not panic.
    #[test]
    fn any_text_is_read_or_refused(text in "(made [0-9 ]{0,9}|[0-9. a-z\n]){0,20}") {
        let _ = parse(&text);
    }
}
