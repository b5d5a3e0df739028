//! Texts as editors save them.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;

/// The text of a file: UTF-8, or UTF-16 as some editors and shells write it. The mark before it is left out, and bytes
/// that are no text become U+FFFD.
#[must_use]
pub fn decode(file: &[u8]) -> Cow<'_, str> {
    // No text has a zero byte in UTF-8, and a Latin letter has one in UTF-16.
    match file {
        [0xef, 0xbb, 0xbf, text @ ..] => String::from_utf8_lossy(text),
        [0xff, 0xfe, text @ ..] | text @ [1..=u8::MAX, 0, ..] => utf_16(text, u16::from_le_bytes),
        [0xfe, 0xff, text @ ..] | text @ [0, 1..=u8::MAX, ..] => utf_16(text, u16::from_be_bytes),
        text => String::from_utf8_lossy(text),
    }
}

fn utf_16(text: &[u8], unit: fn([u8; 2]) -> u16) -> Cow<'_, str> {
    let units: Vec<u16> = text.chunks(2).map(|pair| unit([pair[0], *pair.get(1).unwrap_or(&0)])).collect();
    String::from_utf16_lossy(&units).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_the_same_however_it_was_saved() {
        let text = "10.0.0.1\n# größer\n";
        let pairs = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        let (little, big) = (pairs(u16::to_le_bytes), pairs(u16::to_be_bytes));
        let marked = |mark: &[u8], text: &[u8]| [mark, text].concat();
        for file in [
            text.as_bytes().to_vec(),
            marked(b"\xef\xbb\xbf", text.as_bytes()),
            marked(b"\xff\xfe", &little),
            marked(b"\xfe\xff", &big),
            little,
            big,
        ] {
            assert_eq!(decode(&file), text, "{file:x?}");
        }
        assert_eq!((&*decode(b""), &*decode(b"\xff"), &*decode(b"a\0b")), ("", "\u{fffd}", "ab"));
    }
}
