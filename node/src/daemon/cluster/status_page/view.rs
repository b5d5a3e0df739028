//! The query of `/page.json`: which part of the cluster a viewer looks at.

use std::collections::BTreeSet;

/// A longer query is refused. The page's own are shorter.
pub(super) const QUERY_BYTES_MAX: usize = 4_096;
/// So many lists of addresses can be open at once. `view.js` has the same limit.
const OPEN_MAX: usize = 10;

/// The default is what a viewer sees first.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct View {
    /// The search, as it was typed.
    pub(super) search: Option<String>,
    /// The address whose history is shown instead of the overview, as the link spells it.
    pub(super) address: Option<String>,
    /// How many pages of rows are skipped.
    pub(super) skipped_pages: usize,
    /// The keys of the lists of addresses that are shown whole.
    pub(super) open: BTreeSet<String>,
}

impl View {
    /// Ignores what it does not know, such as a parameter that a proxy has added.
    pub(super) fn parse(query: &str) -> Self {
        let mut view = Self::default();
        for (name, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
            let value = decode(value).trim().to_owned();
            match name {
                _ if value.is_empty() => {}
                "search" => view.search = Some(value),
                "address" => view.address = Some(value),
                "page" => view.skipped_pages = value.parse::<usize>().unwrap_or(1).saturating_sub(1),
                "open" if view.open.len() < OPEN_MAX => {
                    view.open.insert(value);
                }
                _ => {}
            }
        }
        view
    }
}

/// Undoes the encoding of a form's value. A `%` without two hexadecimal digits stands for itself.
fn decode(value: &str) -> String {
    let value = value.replace('+', " ");
    let mut parts = value.split('%');

    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        match part.get(..2).and_then(|digits| hex::decode(digits).ok()) {
            Some(byte) => bytes.extend(byte.into_iter().chain(part.bytes().skip(2))),
            None => bytes.extend(b"%".iter().copied().chain(part.bytes())),
        }
    }
    String::from_utf8_lossy_owned(bytes)
}

#[cfg(test)]
mod tests {
    use super::super::tests::odd_text;
    use super::*;

    #[test]
    fn it_reads_what_a_browser_sends() {
        let view = View::parse("search=+%5B2001%3Adb8%3A%3A1%5D+x&page=3&open=a&open=b&other=1&address=");

        let search = Some("[2001:db8::1] x".into());
        let open = ["a".into(), "b".into()].into();
        assert_eq!(view, View { search, address: None, skipped_pages: 2, open });
    }

    #[test]
    fn a_broken_value_is_text_or_the_default() {
        assert_eq!(View::parse("search=%zz%4%").search.unwrap(), "%zz%4%");
        assert_eq!(View::parse("page=0&page=-1&page=99999999999999999999999&search"), View::default());
    }

    #[test]
    fn only_so_many_lists_open() {
        let query: String = (0..99).map(|key| format!("open={key}&")).collect();

        assert_eq!(View::parse(&query).open.len(), OPEN_MAX);
    }

    #[test]
    fn any_text_survives_its_encoding() {
        for seed in 0..500 {
            let text = odd_text(seed);
            let encoded: String = text.bytes().map(|byte| format!("%{byte:02X}")).collect();

            assert_eq!(decode(&encoded), text);
            assert!(decode(&text).chars().count() <= text.chars().count(), "{text}");
        }
    }
}
