//! Which of two copies of a script is the later version. Pure.
//!
//! A history lists the hashes of a script's versions, the oldest first. A hash recurs after a revert, so only sequences tell.

use std::cmp::Ordering;

use ring::digest::{SHA256, digest};

/// How many versions a host remembers.
pub(super) const HISTORY_MAX: usize = 32;

pub(super) type History = Vec<String>;

pub(super) fn hash(bytes: &[u8]) -> String {
    hex::encode(digest(&SHA256, bytes))
}

/// Adds a version, unless it is the last one already.
pub(super) fn continued(mut history: History, hash: String) -> History {
    history.push(hash);
    history.dedup();
    history
}

/// Whether one version is earlier or later than another; none if neither descends from the other.
///
/// Either history may lack its beginning, so they are aligned where they agree for longest. If that leaves a doubt, it is none.
pub(super) fn compare(one: &[String], other: &[String]) -> Option<Ordering> {
    let in_one = (0..one.len()).map(|start| (&one[start..], other));
    let in_other = (1..other.len()).map(|start| (one, &other[start..]));
    let judge = |(one, other): (&[String], &[String])| {
        let common = one.iter().zip(other).take_while(|(ours, theirs)| ours == theirs).count();
        (common, (common == one.len().min(other.len())).then(|| one.len().cmp(&other.len())))
    };
    let alignments = Vec::from_iter(in_one.chain(in_other).map(judge));
    let &(longest, order) = alignments.iter().max().filter(|(common, _)| *common > 0)?;
    let is_certain = alignments.iter().all(|other| other.0 < longest || other.1 == order);
    if is_certain { order } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_earlier_only_if_the_other_continues_its_history() {
        let history = |letters: &str| History::from_iter(letters.chars().map(String::from));
        for (one, other, is_earlier) in [
            ("a", "ab", true),
            ("b", "abc", true),
            ("ab", "aba", true),
            ("aba", "abab", true),
            ("a", "abac", true),
            ("ab", "bc", true),
            ("a", "b", false),
            ("ab", "ac", false),
            ("aba", "abc", false),
            ("ab", "ba", false),
            ("", "a", false),
        ] {
            let expected = is_earlier.then_some(Ordering::Less);
            assert_eq!(compare(&history(one), &history(other)), expected, "{one}, {other}");
            assert_eq!(
                compare(&history(other), &history(one)),
                expected.map(Ordering::reverse),
                "{other}, {one}"
            );
        }
    }
}
