//! Lists of every format, whole and damaged.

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

const FORMAT_1: &str =
    "made 3 0 17 1\n0 10.0.0.1 votes stays\n1 10.0.0.2 votes stays\n2 10.0.0.3 votes stays\n";
const FORCED: &str = "made 3 0 17 1 cluster 12 905 promised 4 1 22 0 forced 2 1,2\n\
                      0 fd00::1 votes stays\n1 fd00::2 stays\n2 fd00::3 stays\n";

fn addresses(text: &str) -> Vec<IpAddr> {
    parse(text).expect("a valid list").iter().map(|(_, entry)| entry.address).collect()
}

/// Lists with every field, in format 4.
fn with_checksums() -> impl Iterator<Item = String> {
    RELEASED.into_iter().chain([FORMAT_1, FORCED]).map(|text| write(&parse(text).expect("a valid list")))
}

#[test]
fn a_list_that_is_cut_at_any_byte_is_refused() {
    for text in with_checksums() {
        for length in 0..text.len() {
            assert!(parse(&text[..length]).is_err(), "{:?}", &text[..length]);
        }
    }
}

#[test]
fn a_list_with_a_changed_lost_or_repeated_byte_is_refused() {
    for text in with_checksums() {
        let whole = text.as_bytes();
        for (at, byte) in whole.iter().copied().enumerate() {
            let flipped = (0..8).map(|bit| Vec::from([byte ^ (1 << bit)]));
            let others = [&[][..], &[byte, byte], b"\0", b"\n", b" "].map(Vec::from);
            for replacement in flipped.chain(others).filter(|replacement| *replacement != [byte]) {
                let damaged = [&whole[..at], &replacement, &whole[at + 1..]].concat();
                assert!(open(&damaged, &[]).is_err(), "{:?}", String::from_utf8_lossy(&damaged));
            }
        }
    }
}

#[test]
fn a_list_that_has_lost_or_gained_a_line_is_refused() {
    for text in with_checksums() {
        for line in text.split_inclusive('\n') {
            assert!(parse(&text.replace(line, "")).is_err(), "{line}");
        }
        assert!(parse(&format!("{text}9 10.0.0.9 votes stays\n")).is_err(), "{text}");
    }
}

#[test]
fn a_released_list_that_is_cut_at_any_byte_is_refused() {
    for text in RELEASED.into_iter().chain([FORCED]) {
        for length in 0..text.len() {
            assert!(open(&text.as_bytes()[..length], &addresses(text)).is_err(), "{:?}", &text[..length]);
        }
    }
}

/// The membership deals with those cuts.
#[test]
fn a_list_in_format_1_opens_only_if_it_is_cut_after_a_node() {
    let opens = |length: &usize| open(&FORMAT_1.as_bytes()[..*length], &addresses(FORMAT_1)).is_ok();
    let ends_of_nodes = FORMAT_1.match_indices('\n').skip(1).map(|(at, _)| at + 1);
    assert!((0..=FORMAT_1.len()).filter(opens).eq(ends_of_nodes));
}

#[test]
fn a_whole_older_list_opens_although_the_configuration_adds_nodes() {
    for text in RELEASED.into_iter().chain([FORMAT_1, FORCED]) {
        let configured = [addresses(text), Vec::from([IpAddr::from([10, 9, 9, 9])])].concat();
        assert!(open(text.as_bytes(), &configured).is_ok_and(|list| list.lacks_checksum), "{text}");
    }
}

#[test]
fn format_4_only_extends_the_first_line() {
    for text in RELEASED {
        assert_eq!(without_checksum(&write(&parse(text).expect("a valid list"))), text);
    }
}

#[test]
fn format_4_keeps_its_checksum() {
    let text = FORMAT_1.replacen('\n', " sum 2a1fa2ddc7f62e63\n", 1);
    assert_eq!(write(&parse(FORMAT_1).expect("a valid list")), text);
}

#[test]
fn a_later_format_may_add_fields_before_the_checksum() {
    let (fields, rows) = FORMAT_1.split_once('\n').expect("a first line");
    let fields = format!("{fields} colour 7");
    assert_eq!(parse(&format!("{fields}{SUM}{}\n{rows}", checksum(&fields, rows))), parse(FORMAT_1));
}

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
    let nodes = "0 10.0.0.1 votes stays\n1 10.0.0.2 stays\n2 10.0.0.3 stays\n";
    let texts = ["made 3 0 17 1", "made 3 0 17 1 cluster 12 905 promised 4 1 22 0 forced 2 1,2"];
    let [old, new] = texts.map(|first| {
        let text = format!("{first}\n{nodes}");
        let list = parse(&text).expect("a valid list");
        assert_eq!(without_checksum(&write(&list)), text);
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
        assert_eq!((list.is_pair(), without_checksum(&write(&list))), (is_pair, text));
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
