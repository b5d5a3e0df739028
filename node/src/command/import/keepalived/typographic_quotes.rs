//! Typographic quotes, which a file gets when it is copied from a web page.

use super::super::notes::{Notes, Place};

const QUOTES: [char; 9] = ['“', '”', '„', '‘', '’', '‚', '«', '»', '＂'];

/// Whether a text has any.
pub(super) fn are_in(text: &str) -> bool {
    text.contains(QUOTES)
}

/// Names the mistake. All lines share one note.
pub(super) fn report(place: Place, notes: &mut Notes) {
    let what = "typographic quotes, such as “ and ”, are ordinary characters to keepalived, so it never runs a script \
                between them, nor will Standin. Write `\"` instead, and import again";
    notes.mistake(place, what);
}

/// Empties a line whose script keepalived cannot run, because it takes such a quote for a part of the path or of the user.
pub(super) fn review(words: &mut Vec<String>, place: Place, notes: &mut Notes) {
    let Some(at) = words.iter().skip(1).position(|word| word.starts_with(QUOTES)) else { return };
    let keyword = words[0].as_str();
    let is_check = ["script", "misc_path"].contains(&keyword);
    let is_hook = (keyword.starts_with("notify") || keyword.ends_with("_script")) && keyword != "vrrp_script";

    if (is_check && at == 0) || (is_hook && at <= 1) {
        report(place, notes);
        words.clear();
    } else if is_check || ["interface", "process", "file", "state"].contains(&keyword) {
        report(place, notes);
    }
}
