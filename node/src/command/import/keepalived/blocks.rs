//! Lines and braces → blocks. An unknown keyword costs only itself and its own block.

use std::iter::Peekable;
use std::vec::IntoIter;

use standin_core::text::nearest;

use super::super::notes::{Kind, Notes, Place, quoted};
use super::keywords::{Meaning, NEWEST, Section};
use super::source::Token;
use super::{protocol, virtual_mac};

/// A line, and the lines of its block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Statement {
    pub(super) place: Place,
    /// At least one: the keyword.
    pub(super) words: Vec<String>,
    pub(super) block: Vec<Self>,
}

impl Statement {
    pub(super) fn keyword(&self) -> &str {
        &self.words[0]
    }

    /// What the keyword is given, as one text.
    pub(super) fn value(&self) -> String {
        self.words[1..].join(" ")
    }

    /// The line of its block that counts for a keyword.
    pub(super) fn last(&self, keyword: &str) -> Option<&Self> {
        self.block.iter().rfind(|line| line.keyword() == keyword)
    }

    /// The first line of its block with a keyword, where keepalived ignores later ones.
    pub(super) fn find(&self, keyword: &str) -> Option<&Self> {
        self.block.iter().find(|line| line.keyword() == keyword)
    }

    /// All lines of its block with a keyword.
    pub(super) fn all(&self, keyword: &'static str) -> impl Iterator<Item = &Self> {
        self.block.iter().filter(move |line| line.keyword() == keyword)
    }

    /// The first word behind the keyword.
    pub(super) fn first(&self) -> &str {
        self.words.get(1).map_or("", String::as_str)
    }
}

/// Reads all blocks; what has no counterpart is told.
pub(super) fn blocks(tokens: Vec<Token>, notes: &mut Notes) -> Vec<Statement> {
    let mut parser =
        Parser { tokens: tokens.into_iter().peekable(), notes, ignored: 0, last: Place::default() };
    parser.section(Section::Top, "")
}

struct Parser<'a> {
    tokens: Peekable<IntoIter<Token>>,
    notes: &'a mut Notes,
    /// Opening braces that were not taken for any: so many closing ones are too many. What is wrong until then follows
    /// from the first of them.
    ignored: usize,
    last: Place,
}

impl Parser<'_> {
    fn section(&mut self, section: Section, name: &str) -> Vec<Statement> {
        let mut statements = Vec::new();
        while let Some(token) = self.tokens.next() {
            match token {
                Token::Close(_) if section != Section::Top => return statements,
                Token::Close(place) => {
                    self.mistake(place, "one `}` too many: it is ignored");
                    self.ignored = self.ignored.saturating_sub(1);
                }
                Token::Open(place) => {
                    let what = "a `{` that belongs to no keyword: it is ignored, and a `}` is then too many";
                    self.mistake(place, what);
                    self.ignored += 1;
                }
                Token::Line(place, words, _) => {
                    self.last = place;
                    statements.extend(self.line(section, name, place, words));
                }
            }
        }
        if section != Section::Top {
            let what =
                format!("the `}}` of {name} is missing: keepalived closes the block at the end of the file");
            self.mistake(self.last, what);
        }
        statements
    }

    fn line(&mut self, section: Section, name: &str, place: Place, words: Vec<String>) -> Option<Statement> {
        if section == Section::List {
            return Some(Statement { place, words, block: Vec::new() });
        }
        let keyword = words[0].clone();
        let opens = matches!(self.tokens.peek(), Some(Token::Open(_)));
        let Some(meaning) = section.meaning(&keyword) else {
            self.unknown(section, name, place, &keyword, opens);
            return None;
        };
        if meaning == Meaning::Line && words.len() == 1 {
            let what = format!("`{keyword}` has no value: keepalived exits at startup and serves nothing");
            self.mistake(place, what);
            return None;
        }
        let inner = match meaning {
            Meaning::Block(inner) => Some(inner),
            Meaning::Without(kind, what, inner) => {
                self.notes.add(kind, place, what);
                inner
            }
            Meaning::Irrelevant(what, inner) => {
                self.notes.irrelevant(place, what);
                inner
            }
            Meaning::Line | Meaning::Flag => None,
        };
        let block = match inner {
            None => Vec::new(),
            Some(_) if !opens => {
                self.mistake(place, format!("`{keyword}` is not followed by `{{`: it is ignored"));
                return None;
            }
            Some(Section::Skipped) => {
                self.skip();
                Vec::new()
            }
            // A `virtual_server` has real servers, which have checkers, which have URLs.
            Some(Section::Unchecked) => self.unchecked(3),
            Some(inner) => {
                self.tokens.next();
                self.section(inner, &words.join(" "))
            }
        };
        let is_read = !matches!(meaning, Meaning::Without(..) | Meaning::Irrelevant(..))
            || virtual_mac::KEYWORDS.contains(&keyword.as_str())
            || protocol::KEYWORDS.contains(&keyword.as_str());
        is_read.then_some(Statement { place, words, block })
    }

    /// Reads a block by its braces alone, with so many levels of blocks in it.
    fn unchecked(&mut self, levels: usize) -> Vec<Statement> {
        self.tokens.next();
        let mut lines: Vec<Statement> = Vec::new();
        loop {
            if matches!(self.tokens.peek(), Some(Token::Open(_))) {
                match lines.last_mut().filter(|_| levels > 0) {
                    Some(line) => line.block = self.unchecked(levels - 1),
                    None => self.skip(),
                }
            } else if let Some(Token::Line(place, words, _)) = self.tokens.next() {
                lines.push(Statement { place, words, block: Vec::new() });
            } else {
                return lines;
            }
        }
    }

    /// Leaves a block out, with those in it.
    fn skip(&mut self) {
        let mut depth = 0_usize;
        for token in self.tokens.by_ref() {
            match token {
                Token::Open(_) => depth += 1,
                Token::Close(_) => depth -= 1,
                Token::Line(..) => {}
            }
            if depth == 0 {
                break;
            }
        }
    }

    fn unknown(&mut self, section: Section, name: &str, place: Place, keyword: &str, opens: bool) {
        let within = if name.is_empty() { String::new() } else { format!(" of {}", quoted(name)) };
        let meant = nearest(keyword, section.names())
            .map_or(String::new(), |meant| format!(" (did you mean `{meant}`?)"));
        let costs_later_lines = opens && !name.is_empty();
        if Section::any_has(keyword) && !costs_later_lines {
            self.mistake(place, format!("{} does not belong here: keepalived ignores it", quoted(keyword)));
        } else if costs_later_lines {
            let what = format!(
                "{} is not a keyword{within} that the import knows{meant}: it is omitted with its block. Correct it, or see \
                 what your keepalived does with it; 2.2.7 also skips the lines after that, which the import has read",
                quoted(keyword)
            );
            self.notes.add(Kind::Missing, place, what);
        } else {
            let ignored = if opens { "it and its block" } else { "it" };
            let what = format!(
                "{} is not a keyword{within}{meant}: keepalived up to {NEWEST} ignores {ignored}, and so does the import",
                quoted(keyword)
            );
            self.notes.mistake(place, what);
        }
        if opens {
            self.skip();
        }
    }

    fn mistake(&mut self, place: Place, what: impl Into<String>) {
        if self.ignored == 0 {
            self.notes.mistake(place, what);
        }
    }
}
