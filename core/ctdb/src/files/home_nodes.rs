//! The file `home_nodes`: the nodes that public addresses are at home on, for the deterministic allocation.
//!
//! A line is `ADDR PNN`. What counts is what counts for ctdbd, or addresses would move with the leader: a
//! line of one word, a second line of an address and a node that there is not are passed over, and **a
//! word that cannot be read makes the whole file count for nothing**. There are no comments.

use alloc::format;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::text::{Piece, Problem, Problems, lines};

use super::{no_address, text_of};

/// An address and the number of its home, each address once.
pub type HomeNodes = Vec<(IpAddr, u32)>;

/// Reads the file of a cluster with so many nodes: what counts, and what is wrong with the rest.
#[must_use]
pub fn parse(file: &[u8], nodes: u32) -> (HomeNodes, Problems) {
    let text = match text_of(file) {
        Ok(text) => text,
        Err(problem) => return (HomeNodes::new(), problem.into()),
    };
    let expected = format!("an address and the number of its node, 0 to {}", nodes.saturating_sub(1));
    let (mut homes, mut problems, mut seen) = (HomeNodes::new(), Problems::new(), SortedMap::new());
    let mut counts = true;
    for line in lines(&text).map(Piece::trim).filter(|line| !line.text.is_empty()) {
        let mut words = line.words();
        let (Some(word), Some(number)) = (words.next(), words.next()) else {
            problems.push(line.end().problem("the node is missing", &expected));
            continue;
        };
        let (address, home) = match home(word, number, &expected) {
            Ok(home) => home,
            Err(problem) => {
                let what = format!("{}, so the whole file counts for nothing", problem.what);
                problems.push(Problem { what, ..problem });
                counts = false;
                continue;
            }
        };
        if let Some(first) = seen.get(&address) {
            let what = format!("{} stands in line {first} already", word.quoted());
            problems.push(word.problem(what, "each address once"));
            continue;
        }
        seen.insert(address, line.line);
        match home.filter(|home| *home < nodes) {
            Some(home) => homes.push((address, home)),
            None => problems.push(number.problem(format!("there is no node {}", number.text), &expected)),
        }
    }
    if !counts {
        homes.clear();
    }
    (homes, problems)
}

/// An address and its home; none if the number is beyond all nodes.
fn home(word: Piece<'_>, number: Piece<'_>, expected: &str) -> Result<(IpAddr, Option<u32>), Problem> {
    if word.text.starts_with('#') {
        return Err(word.problem("there are no comments in this file", expected));
    }
    let address: IpAddr = word.text.parse().map_err(|_| no_address(word))?;
    if !number.text.trim_start_matches('+').bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(number.quoted_problem("is no node's number", expected));
    }
    Ok((address.to_canonical(), number.text.parse().ok()))
}

#[cfg(test)]
mod tests {
    use alloc::string::{String, ToString};

    use super::*;

    fn read(file: &str) -> (Vec<String>, Vec<String>) {
        let (homes, problems) = parse(file.as_bytes(), 3);
        let homes = homes.iter().map(|(address, home)| format!("{address} {home}")).collect();
        (homes, problems.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn what_is_no_home_is_passed_over_and_told() {
        let file =
            "10.1.0.10 2\n\n  fd01::10\t0 new\n10.1.0.11\n10.1.0.12 3\n10.1.0.10 1\n10.1.0.13 99999999999\n";
        let (homes, told) = read(file);
        assert_eq!(homes, ["10.1.0.10 2", "fd01::10 0"]);
        let expected = "(expected an address and the number of its node, 0 to 2)";
        let wanted = [
            format!("4:10: the node is missing {expected}"),
            format!("5:11: there is no node 3 {expected}"),
            "6:1: `10.1.0.10` stands in line 1 already (expected each address once)".into(),
            format!("7:11: there is no node 99999999999 {expected}"),
        ];
        assert_eq!(told, wanted);
    }

    /// As measured with ctdbd 4.22.
    #[test]
    fn a_word_that_cannot_be_read_costs_the_whole_file() {
        for (line, what) in [
            ("# ours, all", "2:1: there are no comments in this file"),
            ("10.1.0.11/16 1", "2:10: `10.1.0.11/16` has a prefix length"),
            ("10.1.0.11 -1", "2:11: `-1` is no node's number"),
            ("10.1.0.11 n1", "2:11: `n1` is no node's number"),
        ] {
            let (homes, told) = read(&format!("10.1.0.10 2\n{line}\n"));
            assert!(homes.is_empty(), "{line}: {homes:?}");
            let wanted = format!("{what}, so the whole file counts for nothing (expected ");
            assert!(told.len() == 1 && told[0].starts_with(&wanted), "{line}: {told:?}");
        }
    }
}
