//! Commands: keepalived starts a program with its arguments, Standin gives a line to the shell.

use super::super::notes::{Kind, Notes, Place, quoted};
use super::blocks::Statement;

/// The command behind a keyword, run as the user that may stand behind it, or as another.
pub(super) fn command(line: &Statement, user: Option<&str>, notes: &mut Notes) -> String {
    let text = line.first();
    tell_of_operators(text, line.place, notes);
    as_user(text, line.words.get(2).map(String::as_str).or(user))
}

/// What a shell makes of `||` and the like, keepalived gives to the program.
pub(super) fn tell_of_operators(text: &str, place: Place, notes: &mut Notes) {
    if has_operators(text) && !text.starts_with('<') {
        let what = format!(
            "{}: Standin runs this in a shell; keepalived passes characters like `|`, `;` and `>` to the program as \
             arguments",
            quoted(text)
        );
        notes.add(Kind::Different, place, what);
    }
}

/// A command, run as this user.
pub(super) fn as_user(command: &str, user: Option<&str>) -> String {
    match user.filter(|user| *user != "root") {
        None => command.to_owned(),
        Some(user) if has_operators(command) => {
            format!("runuser -u {} -- sh -c {}", word(user), word(command))
        }
        Some(user) => format!("runuser -u {} -- {command}", word(user)),
    }
}

/// Whether a shell does more with it than cut it into words.
fn has_operators(text: &str) -> bool {
    let mut quote = None;
    text.chars().any(|letter| {
        match quote {
            Some(open) if open == letter => quote = None,
            None if matches!(letter, '"' | '\'') => quote = Some(letter),
            Some('"') => return matches!(letter, '$' | '`'),
            Some(_) => {}
            None => return "|&;<>()$`*?[~".contains(letter),
        }
        false
    })
}

/// A word for the shell, in quotes if it needs them.
pub(in super::super) fn word(text: &str) -> String {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || "_-./:=@%+,".contains(letter);
    if !text.is_empty() && text.chars().all(plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
