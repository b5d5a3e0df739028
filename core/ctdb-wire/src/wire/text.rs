//! Text as C writes it: bytes up to a NUL.

use alloc::boxed::Box;
use alloc::string::String;
use core::fmt;

use standin_base::bytes::layout::Form;
use standin_base::bytes::{DecodeError, Reader, Wire, Writer};

/// A text without NUL. UTF-8 in all but the output of scripts and hostile names, so not required.
///
/// As a [`Wire`] value it is the rest of a payload: the text and its final NUL.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Text(Box<[u8]>);

impl Text {
    /// The bytes before the NUL.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The text, if it is UTF-8.
    #[must_use]
    pub fn as_str(&self) -> Option<&str> {
        core::str::from_utf8(&self.0).ok()
    }

    fn terminated(bytes: &[u8], field: &'static str) -> Result<Self, DecodeError> {
        match bytes.split_last() {
            Some((0, text)) if !text.contains(&0) => Ok(Self(text.into())),
            _ => Err(DecodeError::BadText { field }),
        }
    }
}

impl Wire for Text {
    fn encode(&self, out: &mut Writer<'_>) {
        let Self(text) = self;
        out.bytes(text);
        out.u8(0);
    }

    fn decode(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Self::terminated(from.rest(), "text")
    }
}

/// A text behind its length (u32, the NUL included, 0 for no text), and the field's name for errors.
pub(super) struct Counted(pub(super) &'static str);

impl Form<Option<Text>> for Counted {
    fn put(&self, out: &mut Writer<'_>, text: &Option<Text>) {
        match text {
            Some(text) => self.put(out, text),
            None => out.u32_le(0),
        }
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<Option<Text>, DecodeError> {
        match from.counted_le()? {
            [] => Ok(None),
            bytes => Text::terminated(bytes, self.0).map(Some),
        }
    }
}

/// Here no text is an error.
impl Form<Text> for Counted {
    fn put(&self, out: &mut Writer<'_>, text: &Text) {
        out.count_le(text.0.len() + 1);
        text.encode(out);
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<Text, DecodeError> {
        let text: Option<Text> = self.take(from)?;
        text.ok_or(DecodeError::BadText { field: self.0 })
    }
}

/// Ends at the first NUL, as C would.
impl From<&[u8]> for Text {
    fn from(bytes: &[u8]) -> Self {
        Self(bytes.split(|byte| *byte == 0).next().unwrap_or_default().into())
    }
}

/// Ends at the first NUL, as C would.
impl From<&str> for Text {
    fn from(text: &str) -> Self {
        Self::from(text.as_bytes())
    }
}

impl PartialEq<str> for Text {
    fn eq(&self, other: &str) -> bool {
        *self.0 == *other.as_bytes()
    }
}

/// What is not UTF-8 prints as replacement characters.
impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.0))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use proptest::prelude::*;
    use standin_test_codecs::{any_bytes, few, fixture, round_trip, survives};

    use super::*;

    pub(in super::super) fn texts() -> impl Strategy<Value = Text> {
        proptest::collection::vec(1u8.., 0..20).prop_map(|bytes| Text::from(&bytes[..]))
    }

    #[test]
    fn a_text_ends_with_its_one_nul() {
        fixture(&Text::from("lo"), b"lo\0");
        fixture(&Text::from(""), b"\0");
        for bad in [&b""[..], b"lo", b"l\0o\0"] {
            assert_eq!(Text::from_bytes(bad), Err(DecodeError::BadText { field: "text" }));
        }
        assert_eq!(&Text::from("eth0\0eth1"), "eth0");
    }

    proptest! {
        #![proptest_config(few())]

        #[test]
        fn texts_round_trip(text in texts()) { round_trip(&text)?; }

        #[test]
        fn any_bytes_are_a_text_or_an_error(bytes in any_bytes()) { survives::<Text>(&bytes)?; }
    }
}
