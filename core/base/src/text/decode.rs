//! From a file's bytes to its text.

use alloc::borrow::Cow;
use alloc::string::String;

use super::{Piece, Problem};

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The text of a file whose comments may be in any encoding. A byte order mark is left out, and bytes that are not
/// UTF-8 become U+FFFD.
#[must_use]
pub fn decode(file: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(file.trim_prefix(BYTE_ORDER_MARK))
}

/// The text of a file that must be UTF-8, without a byte order mark.
///
/// # Errors
/// The position of the first byte that is not text. The problem does not quote the file, which may be secret.
#[doc(hidden, alias = "internal")]
pub fn decode_strictly(file: &[u8]) -> Result<&str, Problem> {
    let file = file.trim_prefix(BYTE_ORDER_MARK);
    let text = str::from_utf8(file).map_err(|error| {
        not_text_after(&String::from_utf8_lossy(&file[..error.valid_up_to()]), "these bytes are not UTF-8")
    })?;
    refuse_zero_bytes(text)?;
    Ok(text)
}

/// A zero byte is valid UTF-8, but no text file has one.
///
/// # Errors
/// The position of the first.
#[doc(hidden, alias = "internal")]
pub fn refuse_zero_bytes(text: &str) -> Result<(), Problem> {
    match text.split_once('\0') {
        Some((before, _)) => Err(not_text_after(before, "this is a zero byte")),
        None => Ok(()),
    }
}

fn not_text_after(before: &str, what: &str) -> Problem {
    let line = before.matches('\n').count() + 1;
    let column = before.chars().rev().take_while(|letter| *letter != '\n').count() + 1;
    Piece { text: "", line, column }.problem(what, "a text file saved as UTF-8, not as UTF-16 or Latin-1")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_is_left_out() {
        let file = "\u{feff}# größer\n".as_bytes();
        assert_eq!(decode(file), "# größer\n");
        assert_eq!(decode_strictly(file), Ok("# größer\n"));
    }

    #[test]
    fn the_replacement_character_is_valid_text() {
        assert_eq!(decode_strictly("# \u{fffd}".as_bytes()), Ok("# \u{fffd}"));
    }

    #[test]
    fn lossy_decoding_replaces_other_encodings() {
        assert_eq!(decode(b"# gr\xf6\xdfer"), "# gr\u{fffd}\u{fffd}er");
    }

    #[test]
    fn strict_decoding_names_the_position_and_the_cause() {
        for (file, line, column, what) in [
            (&b"a\r\n\xc3\xa4 \xf6"[..], 2, 3, "these bytes are not UTF-8"),
            (b"\xef\xbb\xbfa\xf6", 1, 2, "these bytes are not UTF-8"),
            (b"\xff\xfea\0", 1, 1, "these bytes are not UTF-8"),
            (b"a\0b\0", 1, 2, "this is a zero byte"),
        ] {
            let problem = decode_strictly(file).unwrap_err();
            assert_eq!((problem.line, problem.column, problem.what.as_str()), (line, column, what));
        }
    }
}
