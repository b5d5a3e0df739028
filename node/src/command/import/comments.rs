//! The notes that need no action, as comments in the new file: above their options, or else at its end.

use std::collections::BTreeSet;

use textwrap::{Options, WordSplitter};

use super::notes::{Notes, Place};

const WIDTH: usize = 100;

struct Comment {
    option: Option<&'static str>,
    /// The sections that it is about. Without any, it stands at the first use of its option.
    sections: BTreeSet<Place>,
    text: String,
    is_written: bool,
}

pub(super) struct Comments(Vec<Comment>);

impl Comments {
    /// `sections` are the places that the sections come from.
    pub(super) fn new(notes: &Notes, sections: &BTreeSet<Place>) -> Self {
        let mut all: Vec<_> = notes.comments().collect();
        all.sort_by_key(|(_, places, _)| places.first());
        let comments = all.into_iter().map(|(option, places, text)| Comment {
            option,
            sections: places & sections,
            text: text.into(),
            is_written: false,
        });
        Self(comments.collect())
    }

    /// An option's line in the section from that place, below its comments.
    pub(super) fn explained(&mut self, line: &str, section: Place) -> String {
        let mut text = String::new();
        for one in self.0.iter_mut().filter(|one| one.option == line.split(' ').next()) {
            if one.sections.contains(&section) || one.sections.is_empty() && !one.is_written {
                one.is_written = true;
                text += &wrapped(&one.text);
            }
        }
        text + line + "\n"
    }

    /// The end of the file. It cites no lines, because the original may soon be gone.
    pub(super) fn others(self) -> String {
        let others = self.0.iter().filter(|one| !one.is_written && one.option != Some(""));
        let text: String = others.map(|one| wrapped(&one.text)).collect();
        if text.is_empty() {
            text
        } else {
            format!("\n# Notes on the original, which need no action:\n{text}")
        }
    }
}

fn wrapped(text: &str) -> String {
    let options = Options::new(WIDTH)
        .initial_indent("# ")
        .subsequent_indent("#   ")
        .word_splitter(WordSplitter::NoHyphenation)
        .break_words(false);
    textwrap::fill(&text.replace(char::is_control, "?"), options) + "\n"
}
