//! The options of CTDB's event scripts (`script.options`): simple assignments of the shell,
//! `NAME=value`, of which the last one counts. What else a shell could do there is passed over.

use standin_base::text::{Piece, Problems, decode, lines};

/// Whether a node with one interface up is healthy, though others are down:
/// `CTDB_PARTIALLY_ONLINE_INTERFACES=yes`.
#[must_use]
pub fn partially_online(file: &[u8]) -> bool {
    value(&decode(file), PARTIALLY_ONLINE).map(|value| value.text) == Some("yes")
}

const PARTIALLY_ONLINE: &str = "CTDB_PARTIALLY_ONLINE_INTERFACES";

/// What scripts do not read as it is meant: they take a word as it stands, and the file as the shell does.
#[must_use]
pub fn problems(file: &[u8]) -> Problems {
    let mut problems = Problems::new();
    let text = decode(file);
    if text.as_bytes() != file {
        let what = "the shell reads this file, and not as it is saved";
        problems.push(Piece::START.problem(what, "UTF-8 without a mark before it, and plain blanks"));
    }
    if let Some(value) =
        value(&text, PARTIALLY_ONLINE).filter(|value| !["yes", "no", ""].contains(&value.text))
    {
        problems.push(value.quoted_problem("means no to the script that reads it", "`yes` or `no`"));
    }
    problems
}

fn value<'t>(text: &'t str, name: &str) -> Option<Piece<'t>> {
    let said = lines(text).filter_map(|line| {
        let line = line.trim();
        let exported = line.text.strip_prefix("export ").map(str::len);
        let line = exported.map_or(line, |left| line.part(line.text.len() - left, line.text.len()).trim());
        line.split_once('=').filter(|(said, _)| said.text == name).map(|(_, value)| value)
    });
    let said = said.last()?;
    match said.text.chars().next() {
        Some(quote @ ('"' | '\'')) => said.part(1, said.text.len()).split(quote).next(),
        _ => Some(said.before_comment(&[' ', '\t', ';'])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partially_online_is_what_the_last_assignment_says() {
        for (file, partially) in [
            ("", false),
            ("CTDB_PARTIALLY_ONLINE_INTERFACES=yes\n", true),
            ("  export CTDB_PARTIALLY_ONLINE_INTERFACES=\"yes\" # one is enough\n", true),
            ("CTDB_PARTIALLY_ONLINE_INTERFACES='yes'; CTDB_X=no\r\n", true),
            ("CTDB_PARTIALLY_ONLINE_INTERFACES=yes\nCTDB_PARTIALLY_ONLINE_INTERFACES=no\n", false),
            ("#CTDB_PARTIALLY_ONLINE_INTERFACES=yes\n", false),
            ("CTDB_PARTIALLY_ONLINE_INTERFACES_TOO=yes\n", false),
            ("CTDB_PARTIALLY_ONLINE_INTERFACES = yes\n", false),
            ("CTDB_PARTIALLY_ONLINE_INTERFACES=\n", false),
            ("CTDB_PARTIALLY_ONLINE_INTERFACES=\"", false),
        ] {
            assert_eq!(partially_online(file.as_bytes()), partially, "{file}");
            assert!(problems(file.as_bytes()).is_empty(), "{file}");
        }
    }

    #[test]
    fn a_word_that_the_script_does_not_know_is_told() {
        let told = |file: &[u8]| {
            problems(file).iter().map(alloc::string::ToString::to_string).collect::<alloc::vec::Vec<_>>()
        };
        assert_eq!(
            told(b"A=b\n CTDB_PARTIALLY_ONLINE_INTERFACES=Yes\n"),
            ["2:35: `Yes` means no to the script that reads it (expected `yes` or `no`)"]
        );
        assert_eq!(
            told(b"\xef\xbb\xbfCTDB_PARTIALLY_ONLINE_INTERFACES=yes\n"),
            [
                "1:1: the shell reads this file, and not as it is saved (expected UTF-8 without a mark before it, and \
              plain blanks)"
            ]
        );
    }
}
