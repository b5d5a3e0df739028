//! keepalived's escapes. It reads them twice: within quotes when it cuts a line into words, and anywhere in a script's text when
//! it cuts that into arguments.

use std::str::Chars;

use super::super::notes::{Kind, Notes, Place};

/// A word that is being read. An escape can stand for a part of a character.
#[derive(Default)]
pub(super) struct Word(Vec<u8>);

impl Word {
    pub(super) fn push(&mut self, letter: char) {
        self.0.extend(letter.encode_utf8(&mut [0; 4]).bytes());
    }

    /// Reads what follows a backslash.
    pub(super) fn push_escape(&mut self, rest: &mut Chars<'_>) {
        if let Some(byte) = number(rest, 8, 3) {
            return self.0.push(byte);
        }
        let Some(letter) = rest.next() else { return };
        let byte = match letter {
            'a' => Some(0x07),
            'b' => Some(0x08),
            'E' => Some(0x1b),
            'f' => Some(0x0c),
            'n' => Some(b'\n'),
            'r' => Some(b'\r'),
            't' => Some(b'\t'),
            'v' => Some(0x0b),
            'x' => number(rest, 16, usize::MAX),
            'c' => rest.next().map(|next| next as u8 & 0x1f),
            _ => None,
        };
        match byte {
            Some(byte) => self.0.push(byte),
            None => self.push(letter),
        }
    }

    /// keepalived's strings end at a zero.
    pub(super) fn finish(mut self, place: Place, notes: &mut Notes) -> String {
        self.0.truncate(self.0.iter().position(|byte| *byte == 0).unwrap_or(self.0.len()));
        String::from_utf8(self.0).unwrap_or_else(|error| {
            let what = "its escapes give bytes that are not UTF-8, which standin.toml cannot hold: put the command into a script";
            notes.add(Kind::Missing, place, what);
            String::from_utf8_lossy(error.as_bytes()).into()
        })
    }
}

/// The lowest byte of a number with at most so many digits; none without a digit.
fn number(rest: &mut Chars<'_>, radix: u32, most: usize) -> Option<u8> {
    let digits: Vec<_> = rest.clone().take(most).map_while(|letter| letter.to_digit(radix)).collect();
    rest.nth(digits.len().checked_sub(1)?);
    Some(digits.into_iter().fold(0_u32, |value, digit| value.wrapping_mul(radix).wrapping_add(digit)) as u8)
}
