//! What an import has to say of the files it read: each line that needs a person's eye, and what to do.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;

use serde::Serialize;

/// Where something stands: which of the files that were read, and the line, from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) file: usize,
    pub(super) line: usize,
}

impl Place {
    /// No line. Its note comes last among those of its kind.
    pub(super) const END: Self = Self { file: usize::MAX, line: 0 };
}

/// How much a note matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// The file does not say what was meant: what its own daemon makes of it.
    Mistake,
    /// There is no counterpart: what to do instead.
    Missing,
    /// The setting was taken over, and works in another way, which needs an action or a decision.
    Different,
    /// There is nothing to do. If it explains the new file, it is also a comment there.
    Needless,
    /// The new file cannot do what the original did, and either approximation may do harm.
    Error,
    /// It works in another way, and there is nothing to do about that.
    Minor,
}

impl Kind {
    /// Whether it is a thing to do.
    pub(crate) const fn is_task(self) -> bool {
        matches!(self, Self::Error | Self::Missing | Self::Different)
    }

    /// Its place in a report.
    pub(crate) const fn rank(self) -> u8 {
        match self {
            Self::Error => 0,
            Self::Mistake => 1,
            Self::Missing => 2,
            Self::Different => 3,
            Self::Minor => 4,
            Self::Needless => 5,
        }
    }

    const fn heading(self) -> &'static str {
        match self {
            Self::Mistake => "Errors in the original, and how they were handled:",
            Self::Missing => "Not imported; what to do instead:",
            Self::Different => "Imported, but you need to act:",
            Self::Minor => "Differences that need no action:",
            Self::Needless => "For information; no action needed:",
            Self::Error => "Error: this cannot be converted exactly, and needs your decision:",
        }
    }
}

/// One thing to know, with all the places that it is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Note {
    /// How much it matters.
    pub kind: Kind,
    /// `FILE:LINE`, in order.
    pub places: Vec<String>,
    /// A line of text.
    pub text: String,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut file, mut places) = ("", String::new());
        for place in &self.places {
            let (name, line) = place.rsplit_once(':').unwrap_or((place, ""));
            if !places.is_empty() {
                places += if name == file { "," } else { ", " };
            }
            places.push_str(if name == file { line } else { place });
            file = name;
        }
        if places.is_empty() { f.write_str(&self.text) } else { write!(f, "{places}: {}", self.text) }
    }
}

/// So many notes are kept; of the others only the number is told.
const NOTES_MAX: usize = 500;

/// Notes as they are found. The same text of several lines is one note.
#[derive(Debug, Default)]
pub(super) struct Notes {
    files: Vec<String>,
    found: BTreeMap<(Kind, String), BTreeSet<Place>>,
    more: usize,
    /// The option of the new file that a comment is about, by the comment's text.
    options: BTreeMap<String, &'static str>,
    /// The lines whose program is reported as missing.
    missing_programs: BTreeSet<Place>,
}

impl Notes {
    /// The number of a file of this name.
    pub(super) fn file(&mut self, path: &Path) -> usize {
        let name = path.display().to_string();
        let known = self.files.iter().position(|known| *known == name);
        known.unwrap_or_else(|| {
            self.files.push(name);
            self.files.len() - 1
        })
    }

    pub(super) fn add(&mut self, kind: Kind, place: Place, text: impl Into<String>) {
        let key = (kind, text.into());
        // The verdict must know of a thing to do, however many other notes have come first.
        let is_first_task = || kind.is_task() && !self.found.keys().any(|(other, _)| other.is_task());
        if self.found.len() < NOTES_MAX || self.found.contains_key(&key) || is_first_task() {
            self.found.entry(key).or_default().insert(place);
        } else {
            self.more += 1;
        }
    }

    /// Adds a note that needs no action, and explains an option of the new file.
    pub(super) fn comment(&mut self, option: &'static str, place: Place, text: impl Into<String>) {
        let text = text.into();
        self.options.insert(text.clone(), option);
        self.add(Kind::Needless, place, text);
    }

    /// Adds a note about a setting that means nothing to Standin. The new file does not mention it.
    pub(super) fn irrelevant(&mut self, place: Place, text: impl Into<String>) {
        self.comment("", place, text);
    }

    /// Takes over those of another's notes whose kind `is_wanted`.
    pub(super) fn adopt(&mut self, other: Self, is_wanted: impl Fn(Kind) -> bool) {
        self.options.extend(other.options);
        if is_wanted(Kind::Different) {
            self.missing_programs.extend(other.missing_programs);
        }
        for ((kind, text), places) in other.found.into_iter().filter(|((kind, _), _)| is_wanted(*kind)) {
            places.into_iter().for_each(|place| self.add(kind, place, &text));
        }
    }

    /// Adds the note that this machine lacks the program of a line.
    pub(super) fn missing_program(&mut self, place: Place, text: String) {
        self.missing_programs.insert(place);
        self.add(Kind::Different, place, text);
    }

    /// Whether a line has such a note.
    pub(super) fn has_missing_program(&self, place: Place) -> bool {
        self.missing_programs.contains(&place)
    }

    /// The notes that need no action, each with its option if it has one.
    pub(super) fn comments(&self) -> impl Iterator<Item = (Option<&'static str>, &BTreeSet<Place>, &str)> {
        let all = self.found.iter().filter(|((kind, _), _)| *kind == Kind::Needless);
        all.map(|((_, text), places)| (self.options.get(text).copied(), places, text.as_str()))
    }

    /// The first error or thing to do in the file of this number or a later one, with its place.
    pub(super) fn first_problem_from(&self, file: usize) -> Option<String> {
        let problems = self.found.iter().filter(|((kind, _), _)| kind.is_task() || *kind == Kind::Mistake);
        let placed = problems.filter_map(|((_, text), places)| {
            let place = places.range(Place { file, line: 1 }..Place::END).next()?;
            Some((*place, text))
        });
        placed.min().map(|(place, text)| format!("{}: {text}", self.shown(place)))
    }

    /// The files that were read.
    pub(super) fn files(&self) -> &[String] {
        &self.files
    }

    pub(super) fn mistake(&mut self, place: Place, text: impl Into<String>) {
        self.add(Kind::Mistake, place, text);
    }

    /// `FILE:LINE`.
    pub(super) fn shown(&self, place: Place) -> String {
        format!("{}:{}", self.files[place.file], place.line)
    }

    /// All of them, what matters most first, else in the order of the lines.
    pub(super) fn into_notes(mut self) -> Vec<Note> {
        let mut found: Vec<_> = std::mem::take(&mut self.found).into_iter().collect();
        found.sort_by(|((kind, _), places), ((other, _), others)| {
            (kind.rank(), places.first()).cmp(&(other.rank(), others.first()))
        });
        let note = |((kind, text), places): ((Kind, String), BTreeSet<Place>)| {
            let places =
                places.iter().filter(|place| place.line > 0).map(|place| self.shown(*place)).collect();
            Note { kind, places, text }
        };
        let mut notes: Vec<_> = found.into_iter().map(note).collect();
        if self.more > 0 {
            let text = format!("… and {} more", self.more);
            // Some of them may need an action.
            let at = notes.partition_point(|note| note.kind.rank() < Kind::Minor.rank());
            let kind = notes[..at].last().map_or(Kind::Mistake, |last| last.kind);
            notes.insert(at, Note { kind, places: Vec::new(), text });
        }
        notes
    }
}

/// Notes for a person, under a heading for each kind.
#[must_use]
pub fn report(notes: &[Note]) -> String {
    let mut text = String::new();
    for part in notes.chunk_by(|one, other| one.kind == other.kind) {
        text += part.first().map_or("", |note| note.kind.heading());
        text.push('\n');
        part.iter().for_each(|note| text += &format!("  {note}\n"));
    }
    text
}

/// A word of a file, for a sentence.
pub(super) fn quoted(text: &str) -> String {
    crate::config::words::quoted(text.lines().next().unwrap_or_default())
}
