//! Parts of sentences for people: lists, and quoted words of a file.

use std::fmt::Display;

use standin_core::text::Piece;

/// The items as one text, with a separator between them.
pub(crate) fn joined(items: impl IntoIterator<Item: ToString>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

/// A word of a file in backticks, shortened if it is long.
pub(crate) fn quoted(text: &str) -> String {
    Piece { text, line: 1, column: 1 }.quoted()
}

/// `1 address` or `2 addresses`.
pub(crate) fn counted(count: usize, one: &str, several: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { several })
}

/// A word that a shell reads as this text.
///
/// # Panics
/// If it has a zero byte. Paths and arguments have none, and an imported string ends before the first.
pub(crate) fn shell_word(word: impl Display) -> String {
    shlex::try_quote(&word.to_string()).expect("the word has no zero byte").into_owned()
}
