//! Errors about files. Their text may quote a file, but everybody may know their places.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use standin_core::text::Problems;

/// The text of one or more errors, and the places with which its lines begin: `FILE`, `FILE:LINE` or `FILE:LINE:COLUMN`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LocatedError {
    text: String,
    /// By the index of the line.
    places: BTreeMap<usize, String>,
}

/// One line of it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocatedLine<'a> {
    pub(crate) place: Option<&'a str>,
    /// What follows the place and its colon.
    pub(crate) what: &'a str,
}

impl LocatedError {
    /// `PLACE: WHAT`.
    pub(crate) fn at(place: impl fmt::Display, what: impl fmt::Display) -> Self {
        Self { text: format!("{place}: {what}"), places: [(0, place.to_string())].into() }
    }

    /// Each problem of a file with these bytes, with its line.
    pub(crate) fn of_problems(file: &str, bytes: &[u8], problems: &Problems) -> Self {
        let mut places = BTreeMap::new();
        let mut index = 0;
        for problem in problems.iter() {
            places.insert(index, format!("{file}:{}:{}", problem.line, problem.column));
            // An empty line follows each.
            index += Problems::from(problem.clone()).render(file, bytes).lines().count() + 1;
        }

        Self { text: problems.render(file, bytes), places }
    }

    /// Several errors with a line break between them; none if there is none.
    pub(crate) fn join(errors: impl IntoIterator<Item = Self>) -> Option<Self> {
        errors.into_iter().reduce(|mut all, next| {
            all.text.push('\n');
            let offset = all.text.matches('\n').count();
            all.places.extend(next.places.into_iter().map(|(index, place)| (offset + index, place)));
            all.followed_by(&next.text)
        })
    }

    /// Appends text that has no place.
    pub(crate) fn followed_by(mut self, text: &str) -> Self {
        self.text.push_str(text);
        self
    }

    /// The same without a line break at its end.
    pub(crate) fn trimmed(mut self) -> Self {
        self.text.truncate(self.text.trim_end().len());
        self
    }

    pub(crate) fn lines(&self) -> impl Iterator<Item = &str> {
        self.text.lines()
    }

    /// Its lines, each apart from its place.
    pub(crate) fn parts(&self) -> impl Iterator<Item = LocatedLine<'_>> {
        self.lines().enumerate().map(|(index, line)| {
            let place = self.places.get(&index).map(String::as_str);
            let start = place.map_or(0, |place| place.len() + ": ".len());
            LocatedLine { place, what: line.get(start..).unwrap_or_default() }
        })
    }

    /// The place of each of its [lines](Self::lines).
    pub(crate) fn places(&self) -> Vec<Option<String>> {
        self.parts().map(|line| line.place.map(Into::into)).collect()
    }
}

impl fmt::Display for LocatedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// An error without a place.
impl From<String> for LocatedError {
    fn from(text: String) -> Self {
        Self { text, places: BTreeMap::new() }
    }
}

impl From<LocatedError> for String {
    fn from(error: LocatedError) -> Self {
        error.text
    }
}

#[cfg(test)]
mod tests {
    use standin_core::text::Problem;

    use super::*;

    #[test]
    fn each_place_belongs_to_the_line_that_begins_with_it() {
        let mut problems = Problems::new();
        for (line, nearest) in [(1, Some("a".into())), (2, None)] {
            problems.push(Problem {
                line,
                column: 1,
                width: 1,
                what: "w".into(),
                expected: "e".into(),
                nearest,
            });
        }
        let of_file = LocatedError::of_problems("f", b"x\ny\n", &problems);
        let all =
            LocatedError::join([of_file, "no place".to_owned().into(), LocatedError::at("g", "w")]).unwrap();

        let placed: Vec<_> =
            all.places().into_iter().zip(all.lines()).filter_map(|(at, line)| Some((at?, line))).collect();
        assert_eq!(
            placed,
            [("f:1:1".into(), "f:1:1: w"), ("f:2:1".into(), "f:2:1: w"), ("g".to_owned(), "g: w")]
        );
    }
}
