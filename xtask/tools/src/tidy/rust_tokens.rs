//! The names and punctuation of Rust source, without its comments and literals.

use proc_macro2::{Delimiter, Span, TokenStream, TokenTree};

/// The source with each token on its original line, followed by a space. It is empty if the source has unbalanced
/// delimiters or quotes, which the compiler reports. A doc comment becomes an empty `doc` attribute.
pub(super) fn code(text: &str) -> String {
    let mut lines = vec![String::new(); text.lines().count()];
    write(text.parse().unwrap_or_default(), &mut lines);
    lines.join("\n").replace(": :", "::")
}

fn write(stream: TokenStream, lines: &mut [String]) {
    let line = |span: Span| span.start().line - 1;
    for tree in stream {
        let first = line(tree.span());
        match tree {
            TokenTree::Ident(name) => lines[first] += &format!("{name} "),
            TokenTree::Punct(mark) => lines[first] += &format!("{mark} "),
            TokenTree::Literal(_) => {}
            TokenTree::Group(group) => {
                let (open, close) = match group.delimiter() {
                    Delimiter::Parenthesis => ("( ", ") "),
                    Delimiter::Brace => ("{ ", "} "),
                    Delimiter::Bracket => ("[ ", "] "),
                    Delimiter::None => ("", ""),
                };
                lines[first] += open;
                write(group.stream(), lines);
                lines[line(group.span_close())] += close;
            }
        }
    }
}

/// Whether a character can be part of a name.
pub(super) fn in_word(char: char) -> bool {
    char.is_alphanumeric() || char == '_'
}

/// A word or a mark of the code, and its line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Token<'a> {
    /// A name, `::`, or one other character.
    pub(super) text: &'a str,
    /// From 1.
    pub(super) line: usize,
}

/// Splits [`code`] into words and marks.
pub(super) fn tokens(code: &str) -> Vec<Token<'_>> {
    let lines = code.lines().zip(1..);
    lines.flat_map(|(words, line)| words.split_whitespace().map(move |text| Token { text, line })).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_and_strings_are_dropped_and_lines_kept() {
        let text = "a // b\n/* c /* d */ e */ f \"g \\\" // h\" i\nr#\"j \" k\"# l b\"m\" '\\'' n '\"' o<'p>";
        let code = code(text);
        let words: String = code.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(words, "a f i l n o < ' p >");
        assert_eq!(code.lines().count(), text.lines().count());
    }

    #[test]
    fn tokens_know_their_line() {
        let code = code("use a::b;\n{ç}");
        let tokens = tokens(&code);
        let texts: Vec<_> = tokens.iter().map(|token| (token.text, token.line)).collect();
        assert_eq!(
            texts,
            [("use", 1), ("a", 1), ("::", 1), ("b", 1), (";", 1), ("{", 2), ("ç", 2), ("}", 2)]
        );
    }
}
