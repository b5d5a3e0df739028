//! Spaces that are not ASCII, as in text that was pasted from a web page. keepalived takes them for letters.

use super::super::notes::{Notes, Place};

/// If keepalived misses one of these, the instance serves nothing.
const ESSENTIAL: [&str; 4] = ["vrrp_instance", "interface", "virtual_router_id", "virtual_ipaddress"];

/// Whether keepalived ends a word there.
pub(super) fn is_space(letter: char) -> bool {
    letter.is_ascii() && letter.is_whitespace()
}

/// The file with ordinary spaces, if its own keep an instance from working. Such a file has been damaged on its way
/// from the host, or has never run.
pub(super) fn repaired(text: &str, file: usize, notes: &mut Notes) -> Option<String> {
    let index = text.lines().position(hides_essential_keyword)?;

    let what = "keepalived takes a no-break or other unusual space for a letter, so it cannot run this instance: the \
                import reads all such spaces in this file as ordinary ones";
    notes.mistake(Place { file, line: index + 1 }, what);
    Some(text.replace(is_unusual, " "))
}

/// Reports a line with an unusual space, and removes its words if keepalived ignores it.
pub(super) fn review(words: &mut Vec<String>, written: &str, place: Place, notes: &mut Notes) {
    // Alone in a line, or after its values, they change nothing.
    while words.pop_if(|word| !word.is_empty() && word.chars().all(is_unusual)).is_some() {}

    let Some(index) = words.iter().position(|word| word.contains(is_unusual)) else { return };
    let result = if index == 0 {
        words.clear();
        "it ignores the line"
    } else if written.contains(['"', '\'']) {
        return;
    } else {
        "the space is part of the value"
    };

    let what = format!(
        "keepalived takes a no-break or other unusual space for a letter, so {result}. The import does the same: to \
         change that, retype the line and import again"
    );
    notes.mistake(place, what);
}

fn hides_essential_keyword(line: &str) -> bool {
    let read = line.split(is_space).find(|word| !word.is_empty());
    let meant = line.split(|letter| is_space(letter) || is_unusual(letter)).find(|word| !word.is_empty());

    read != meant && meant.is_some_and(|keyword| ESSENTIAL.contains(&keyword.trim_end_matches('{')))
}

fn is_unusual(letter: char) -> bool {
    let has_no_width = matches!(letter, '\u{200b}' | '\u{2060}' | '\u{feff}');

    has_no_width || (letter.is_whitespace() && !letter.is_ascii())
}
