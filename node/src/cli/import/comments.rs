//! The notes that need no action, as comments in the new file: above their options, or else at its end.

use std::collections::BTreeSet;

use super::notes::{Kind, Note, Notes, Place};

const WIDTH: usize = 100;
/// A comment at the end names so many lines of the first file that it is about.
const PLACES_MAX: usize = 8;

struct Comment {
    option: Option<&'static str>,
    /// The sections that it is about. Without any, it stands at the first use of its option.
    sections: BTreeSet<Place>,
    note: Note,
    is_written: bool,
}

pub(super) struct Comments(Vec<Comment>);

impl Comments {
    /// `sections` are the places that the sections come from.
    pub(super) fn new(notes: &Notes, sections: &BTreeSet<Place>) -> Self {
        let mut all: Vec<_> = notes.comments().collect();
        all.sort_by_key(|(_, places, _)| places.first());
        let comments = all.into_iter().map(|(option, places, text)| {
            let file = places.first().map(|first| first.file);
            let shown = places.iter().filter(|one| one.line > 0 && Some(one.file) == file).take(PLACES_MAX);
            let note = Note {
                kind: Kind::Needless,
                places: shown.map(|one| notes.shown(*one)).collect(),
                text: text.into(),
            };
            Comment { option, sections: places & sections, note, is_written: false }
        });
        Self(comments.collect())
    }

    /// An option's line in the section from that place, below its comments.
    pub(super) fn explained(&mut self, line: &str, section: Place) -> String {
        let mut text = String::new();
        for one in self.0.iter_mut().filter(|one| one.option == line.split(' ').next()) {
            if one.sections.contains(&section) || one.sections.is_empty() && !one.is_written {
                one.is_written = true;
                text += &wrapped(&one.note.text);
            }
        }
        text + line + "\n"
    }

    /// The end of the file.
    pub(super) fn others(self) -> String {
        let others = self.0.iter().filter(|one| !one.is_written);
        let text: String = others.map(|one| wrapped(&one.note.to_string())).collect();
        if text.is_empty() {
            text
        } else {
            format!("\n# These lines of the original need no action:\n{text}")
        }
    }
}

fn wrapped(text: &str) -> String {
    let (mut all, mut length) = ("#".to_owned(), 1);
    for word in text.replace(char::is_control, "?").split(' ') {
        if length > 1 && length + word.len() >= WIDTH {
            all += "\n#  ";
            length = 3;
        }
        all.extend([" ", word]);
        length += word.len() + 1;
    }
    all + "\n"
}
