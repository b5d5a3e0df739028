//! The text files CTDB reads, turned into values.
//!
//! Read whole: [`ctdb_conf`] (how a daemon is set up) and, a line an entry, [`nodes`] (which nodes belong to
//! the cluster), [`tunables`] (its values), [`public_addresses`] (what it serves), [`home_nodes`] (where,
//! if anywhere). A comment has a line of its own in each but two: a `#` in a nodes file is a deleted node,
//! and [`home_nodes`] has no comments. These are read strictly and reported completely, see
//! [`standin_base::text`]. [`script_options`] belongs to event scripts, and only one option matters here.

pub mod ctdb_conf;
pub mod home_nodes;
pub mod node_list;
pub mod nodes;
pub mod public_addresses;
pub mod script_options;
pub mod tunables;

use alloc::borrow::Cow;
use alloc::format;

use standin_base::address_syntax::{address_of, is_host, no_address};
use standin_base::text::{Piece, Problem, decode, refuse_zero_bytes};

/// A larger file is none of ours, whatever is in it. (Our limit: CTDB has none.)
pub const FILE_BYTES_MAX: usize = 1 << 20;

/// The text of a file that is refused as a whole if it is not text.
pub(crate) fn text_of(file: &[u8]) -> Result<Cow<'_, str>, Problem> {
    let text = any_text_of(file)?;
    refuse_zero_bytes(&text)?;
    Ok(text)
}

/// The text of a file that is not too large to be one. CTDB reads bytes, so a comment may be in any encoding.
fn any_text_of(file: &[u8]) -> Result<Cow<'_, str>, Problem> {
    if file.len() > FILE_BYTES_MAX {
        let what = format!("the file has {} bytes", file.len());
        return Err(Piece::START.problem(what, format!("at most {FILE_BYTES_MAX} bytes")));
    }
    Ok(decode(file))
}

/// From the beginning of `word`, a part of `line`, to the end of the line.
fn from_here<'a>(line: Piece<'a>, word: Piece<'a>) -> Piece<'a> {
    let skipped = word.column - line.column;
    let start = line.text.char_indices().nth(skipped).map_or(line.text.len(), |(at, _)| at);
    line.part(start, line.text.len())
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use alloc::vec::Vec;

    use super::*;

    /// The text as editors on other systems write it.
    fn as_saved(text: &str) -> [Vec<u8>; 2] {
        [text.replace('\n', "\r\n").into(), ["\u{feff}", text].concat().into()]
    }

    #[test]
    fn a_comment_may_be_in_another_encoding() {
        assert!(public_addresses::PublicAddresses::parse(b"# gr\xf6\xdfer\n10.0.0.9/24 eth0\n").is_ok());
    }

    #[test]
    fn utf_16_is_refused_with_its_cause() {
        let file: Vec<u8> = "\u{feff}10.0.0.1\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let error = format!("{}", nodes::Nodes::parse(&file).unwrap_err());
        assert!(error.contains("saved as UTF-8"), "{error}");
    }

    #[test]
    fn each_file_is_read_as_it_is_meant_however_it_was_saved() {
        type Read = fn(&[u8]) -> String;
        let read: [(&str, Read); 5] = [
            ("[cluster]\ncluster lock = /a\n", |file| format!("{:?}", ctdb_conf::read(file))),
            ("10.0.0.1\n#10.0.0.2\n10.0.0.3\n", |file| format!("{:?}", nodes::Nodes::parse(file))),
            ("10.0.0.9/24 eth0\n", |file| {
                format!("{:?}", public_addresses::PublicAddresses::parse_warned(file))
            }),
            ("MonitorInterval = 3\n", |file| format!("{:?}", tunables::parse_lenient(file))),
            ("10.0.0.9 1\n", |file| format!("{:?}", home_nodes::parse(file, 3))),
        ];
        for (text, read) in read {
            let meant = read(text.as_bytes());
            assert!(!meant.contains("what:"), "{meant}");
            for file in as_saved(text) {
                assert_eq!(read(&file), meant, "{file:x?}");
            }
        }
    }
}
