//! Splits a text for the shell into its simple commands, without expanding or running anything.

use std::iter::Peekable;
use std::mem::take;
use std::str::Chars;

/// Deeper substitutions are read as text.
const DEPTH_MAX: usize = 16;

/// The words of each simple command, also of those in substitutions. Quotes, comments and redirections are removed, and a `$`
/// stands for the output of a substitution.
pub(super) fn simple_commands(text: &str) -> Vec<Vec<String>> {
    let mut reader = Reader { letters: text.chars().peekable(), commands: Vec::new(), depth: 0 };
    reader.read_list(None);
    reader.commands
}

struct Reader<'a> {
    letters: Peekable<Chars<'a>>,
    commands: Vec<Vec<String>>,
    depth: usize,
}

impl Reader<'_> {
    /// Reads commands up to the letter that ends a substitution, or to the end of the text.
    fn read_list(&mut self, end: Option<char>) {
        let mut words = Vec::new();
        let mut here_documents = Vec::new();
        let mut open_parentheses = 0_usize;

        while let Some(&letter) = self.letters.peek() {
            match letter {
                _ if Some(letter) == end && open_parentheses == 0 => break,
                ' ' | '\t' => _ = self.letters.next(),
                '#' => while self.letters.next_if(|letter| *letter != '\n').is_some() {},
                '<' | '>' => here_documents.extend(self.read_redirection(end)),
                // It ends a pattern of `case`.
                ')' if open_parentheses == 0 => {
                    self.letters.next();
                    words.clear();
                }
                ';' | '&' | '|' | '(' | ')' | '\n' => {
                    self.letters.next();
                    self.commands.push(take(&mut words));
                    match letter {
                        '(' => open_parentheses += 1,
                        ')' => open_parentheses -= 1,
                        '\n' => self.skip_here_documents(take(&mut here_documents)),
                        _ => {}
                    }
                }
                _ => {
                    let word = self.read_word(end);
                    let is_descriptor =
                        word.parse::<u8>().is_ok() && matches!(self.letters.peek(), Some('<' | '>'));
                    if !word.is_empty() && !is_descriptor {
                        words.push(word);
                    }
                    if end == Some('`') && self.letters.peek() == Some(&'`') {
                        break;
                    }
                }
            }
        }

        self.letters.next();
        self.commands.push(words);
    }

    /// Reads an operator and its file. Returns the word that ends a here-document, if it begins one.
    fn read_redirection(&mut self, end: Option<char>) -> Option<String> {
        let mut operator = String::new();
        while let Some(letter) = self.letters.next_if(|letter| "<>&|-".contains(*letter)) {
            operator.push(letter);
        }
        if operator.ends_with("&-") {
            return None;
        }

        while self.letters.next_if(|letter| [' ', '\t'].contains(letter)).is_some() {}
        let word = self.read_word(end);
        ["<<", "<<-"].contains(&operator.as_str()).then_some(word)
    }

    fn skip_here_documents(&mut self, last_lines: Vec<String>) {
        for last_line in last_lines {
            while self.letters.peek().is_some() {
                let line: String = self.letters.by_ref().take_while(|letter| *letter != '\n').collect();
                if line.trim_start_matches('\t') == last_line {
                    break;
                }
            }
        }
    }

    fn read_word(&mut self, end: Option<char>) -> String {
        let mut word = String::new();
        let mut is_quoted = false;
        let ends_word = |letter: char| " \t\n;&|()<>".contains(letter) || Some(letter) == end;

        while let Some(letter) = self.letters.next_if(|letter| is_quoted || !ends_word(*letter)) {
            match letter {
                '"' => is_quoted = !is_quoted,
                '\'' if !is_quoted => word.extend(self.letters.by_ref().take_while(|letter| *letter != '\'')),
                '\\' => match self.letters.next() {
                    None | Some('\n') => {}
                    Some(next) if is_quoted && !"$`\"\\".contains(next) => word.extend(['\\', next]),
                    Some(next) => word.push(next),
                },
                '`' => word.push(self.read_substitution('`')),
                '$' if self.letters.next_if_eq(&'(').is_some() => word.push(self.read_substitution(')')),
                _ => word.push(letter),
            }
        }
        word
    }

    /// Returns what stands for its output.
    fn read_substitution(&mut self, end: char) -> char {
        if self.depth < DEPTH_MAX {
            self.depth += 1;
            self.read_list(Some(end));
            self.depth -= 1;
        }
        '$'
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::config::words::{joined, shell_word};

    const TEXT: &str = "[a/2 \n\t;&|()<>#$`'\"\\\\ä-]{1,40}";

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn quoted_words_are_read_back(words in prop::collection::vec(TEXT, 1..5)) {
            let text = joined(words.iter().map(shell_word), " ");
            prop_assert_eq!(simple_commands(&text), [words]);
        }

        #[test]
        fn any_text_is_read_to_its_end_and_gains_nothing(text in TEXT) {
            prop_assert!(simple_commands(&text).concat().concat().len() <= text.len());
        }
    }
}
