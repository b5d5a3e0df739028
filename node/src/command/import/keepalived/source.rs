//! The text: files that include others, comments, conditions, definitions; and what is left of it, word by word.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use standin_core::text::decode;

use super::super::notes::{Kind, Notes, Place, quoted};
use super::escapes::Word;
use super::spaces::{self, is_space};
use super::{repeats, typographic_quotes};
use crate::runtime::jobs::files::read_now;

/// The most files that a configuration may be made of.
const FILES_MAX: usize = 1_000;
/// How deep files may include each other.
const DEPTH_MAX: usize = 16;
/// How deep definitions may name each other.
const NESTING_MAX: usize = 32;
/// The most lines and bytes, once definitions and repetitions are filled in.
const LINES_MAX: usize = 500_000;
const BYTES_MAX: usize = 32 * 1024 * 1024;
/// The most hosts that one file may speak of.
const HOSTS_MAX: usize = 250;
/// After these, keepalived takes `'` for a letter.
const WITHOUT_SINGLE_QUOTES: [&str; 12] = [
    "advert_int",
    "auth_pass",
    "auth_type",
    "interface",
    "preempt_delay",
    "priority",
    "state",
    "strict_mode",
    "version",
    "virtual_router_id",
    "vrrp_version",
    "weight",
];

/// What a configuration is made of. A brace ends a line, wherever it stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token {
    /// A keyword and what it is given, without their quotes; and the same as it was written.
    Line(Place, Vec<String>, String),
    Open(Place),
    Close(Place),
}

/// Reads a file as each host does that it speaks of: once, or once for each name behind an `@`.
///
/// # Errors
/// What cannot be read, or is beyond a limit.
pub(super) fn read(path: &Path, notes: &mut Notes) -> Result<Vec<Vec<Token>>, String> {
    let (tokens, mut names) = read_as(path, "", notes)?;
    match names.len() {
        HOSTS_MAX.. => return Err(format!("{}: it names too many hosts after `@`", path.display())),
        0 => return Ok(vec![tokens]),
        // `@web1 …` and a line for the others: two hosts.
        1 => names.push(String::new()),
        _ => {}
    }
    names.iter().map(|name| read_as(path, name, notes).map(|(tokens, _)| tokens)).collect()
}

/// Reads a file as the host of this name, and finds all names that the file has.
fn read_as(path: &Path, host: &str, notes: &mut Notes) -> Result<(Vec<Token>, Vec<String>), String> {
    let mut source = Source {
        notes,
        host,
        names: Vec::new(),
        definitions: BTreeMap::new(),
        tokens: Vec::new(),
        files: 0,
        depth: 0,
        lines: 0,
        bytes: 0,
        folder: PathBuf::new(),
    };
    source.file(path)?;
    Ok((source.tokens, source.names))
}

pub(super) struct Source<'a> {
    pub(super) notes: &'a mut Notes,
    /// The name of the host that reads it, as `--config-id` gives it.
    host: &'a str,
    /// Names behind an `@`, in the order in which they come.
    names: Vec<String>,
    pub(super) definitions: BTreeMap<String, String>,
    tokens: Vec<Token>,
    files: usize,
    depth: usize,
    lines: usize,
    bytes: usize,
    folder: PathBuf,
}

impl Source<'_> {
    fn file(&mut self, path: &Path) -> Result<(), String> {
        let shown = path.display();
        self.files += 1;
        if self.files > FILES_MAX {
            return Err(format!("{shown}: too many files are included (expected at most {FILES_MAX})"));
        }
        let bytes = read_now(path).map_err(|error| format!("{shown}: {error}"))?;
        let text = decode(&bytes);
        if text.contains('\0') {
            return Err(format!("{shown}: this is not a text file (expected UTF-8, not UTF-16)"));
        }
        if text.lines().map(|line| line.trim().matches('\r').count()).sum::<usize>()
            > text.matches('\n').count()
        {
            return Err(format!(
                "{shown}: its lines end with CR, so keepalived reads them as one line (expected LF or CR LF)"
            ));
        }
        let file = self.notes.file(path);
        let first_line = without_comment(text.lines().next().unwrap_or_default());
        if bytes.starts_with("\u{feff}".as_bytes()) && !first_line.trim().is_empty() {
            let what = "after a byte order mark, keepalived ignores the first line with its block: the import reads them";
            self.notes.mistake(Place { file, line: 1 }, what);
        }
        let text = spaces::repaired(&text, file, self.notes).unwrap_or_else(|| text.into_owned());
        let folder = path.parent().unwrap_or(Path::new("")).to_owned();
        let folder = std::mem::replace(&mut self.folder, folder);
        let mut lines = text.lines().map(|line| without_comment(line).trim_matches(is_space)).zip(1..);
        while let Some((first, line)) = lines.next() {
            let mut whole = first.to_owned();
            // Only definitions have several lines.
            while definition(condition(first).map_or(first, |(.., rest)| rest)).is_some()
                && whole.ends_with('\\')
            {
                whole.pop();
                whole.push('\n');
                whole += lines.next().map_or("", |(more, _)| more);
            }
            self.line(&whole, Place { file, line }, 0)?;
        }
        self.folder = folder;
        Ok(())
    }

    /// Reads a line, or what a definition stands for.
    pub(super) fn line(&mut self, text: &str, place: Place, nesting: usize) -> Result<(), String> {
        let text = text.trim_matches(is_space);
        self.lines += 1;
        self.bytes += text.len();
        if self.lines > LINES_MAX || self.bytes > BYTES_MAX {
            let what = "the configuration is too large (expected at most 500,000 lines and 32 MiB, with all \
                        definitions expanded)";
            return Err(format!("{}: {what}", self.notes.shown(place)));
        }
        if let Some((name, is_negative, rest)) = condition(text) {
            if !name.is_empty() && !self.names.iter().any(|known| known == name) {
                self.names.push(name.to_owned());
            }
            return if (name == self.host) == is_negative { Ok(()) } else { self.line(rest, place, nesting) };
        }
        if let Some((name, value)) = definition(text) {
            self.definitions.insert(name.to_owned(), value.to_owned());
            return Ok(());
        }
        if text.starts_with('~') {
            return repeats::line(self, text, place, nesting);
        }
        if let Some(pattern) = included(text) {
            return self.include(pattern, place);
        }
        match self.filled(text) {
            Some(_) if nesting == NESTING_MAX => {
                self.notes.mistake(place, "definitions are circular: the line is omitted");
                Ok(())
            }
            Some(filled) => filled.lines().try_for_each(|line| self.line(line, place, nesting + 1)),
            None => {
                self.words(text, place);
                Ok(())
            }
        }
    }

    /// Reads the files that a pattern stands for, in order.
    fn include(&mut self, pattern: &str, place: Place) -> Result<(), String> {
        if self.depth == DEPTH_MAX {
            let what = format!("files include each other too deeply (expected at most {DEPTH_MAX} levels)");
            return Err(format!("{}: {what}", self.notes.shown(place)));
        }
        let path = self.folder.join(pattern);
        let found = glob::glob(&path.to_string_lossy());
        let mut files: Vec<_> = found.into_iter().flatten().flatten().filter(|path| path.is_file()).collect();
        files.sort_unstable();
        if files.is_empty() && pattern.contains(['*', '?']) && path.parent().is_some_and(Path::is_dir) {
            let what = format!("no file of this machine matches {}, so nothing is included", quoted(pattern));
            self.notes.add(Kind::Minor, place, what);
        } else if files.is_empty() {
            let what = format!(
                "this machine has no file {}: copy it here and import again, or delete this line",
                quoted(&path.to_string_lossy())
            );
            self.notes.add(Kind::Missing, place, what);
        } else if pattern.starts_with('/') {
            let what = "this path is read on this machine. If the hosts' files differ there, import a copy of each host's \
                        directory, with a relative path in this line";
            self.notes.add(Kind::Different, place, what);
        }
        self.depth += 1;
        files.iter().try_for_each(|file| self.file(file))?;
        self.depth -= 1;
        Ok(())
    }

    /// The text with what its definitions stand for; none if it has none.
    fn filled(&self, text: &str) -> Option<String> {
        let mut filled = String::new();
        let mut rest = text;
        let mut found = false;
        while let Some((before, behind)) = rest.split_once('$') {
            filled += before;
            let (name, after) = match behind.strip_prefix('{').and_then(|behind| behind.split_once('}')) {
                Some(inner) => inner,
                None => behind.split_at(behind.find(is_space).unwrap_or(behind.len())),
            };
            match self.definitions.get(name).cloned().or_else(|| self.predefined(name)) {
                Some(value) if filled.len() <= BYTES_MAX => {
                    filled += &value;
                    found = true;
                    rest = after;
                }
                _ => {
                    filled.push('$');
                    rest = behind;
                }
            }
        }
        found.then(|| filled + rest)
    }

    fn predefined(&self, name: &str) -> Option<String> {
        match name.split_whitespace().next()? {
            "_PWD" => Some(self.folder.display().to_string()),
            "_INSTANCE" => Some(self.host.to_owned()),
            "_HASH" => Some("#".to_owned()),
            "_BANG" => Some("!".to_owned()),
            "_RANDOM" => Some(name.split_whitespace().nth(1).unwrap_or("0").to_owned()),
            _ => None,
        }
    }

    /// Cuts a line into words and braces.
    fn words(&mut self, text: &str, place: Place) {
        let mut words: Vec<String> = Vec::new();
        let mut word: Option<Word> = None;
        let mut quote = None;
        let (mut letters, mut rest) = (text.chars(), text);
        while let Some(letter) = letters.next() {
            match (quote, letter) {
                (Some(open), _) if open == letter => quote = None,
                (Some(_), '\\') => word.get_or_insert_default().push_escape(&mut letters),
                (Some(_), _) => word.get_or_insert_default().push(letter),
                (None, '\'')
                    if words.first().is_some_and(|first| WITHOUT_SINGLE_QUOTES.contains(&first.as_str())) =>
                {
                    word.get_or_insert_default().push(letter);
                }
                (None, '"' | '\'') => {
                    quote = Some(letter);
                    word.get_or_insert_default();
                }
                (None, '$') if letters.as_str().starts_with('{') => {
                    let name: String = letters.by_ref().take_while(|letter| *letter != '}').skip(1).collect();
                    self.undefined(&name, words.first(), place);
                    format!("${name}").chars().for_each(|letter| word.get_or_insert_default().push(letter));
                }
                (None, '{' | '}') => {
                    words.extend(word.take().map(|word| word.finish(place, self.notes)));
                    self.end_line(&mut words, &rest[..rest.len() - letters.as_str().len() - 1], place);
                    rest = letters.as_str();
                    self.tokens.push(if letter == '{' { Token::Open(place) } else { Token::Close(place) });
                }
                (None, _) if is_space(letter) => {
                    words.extend(word.take().map(|word| word.finish(place, self.notes)));
                }
                (None, _) => word.get_or_insert_default().push(letter),
            }
        }
        words.extend(word.map(|word| word.finish(place, self.notes)));
        if quote.is_some() && typographic_quotes::are_in(text) {
            typographic_quotes::report(place, self.notes);
            words.clear();
        } else if quote.is_some() {
            let what = format!("the quotes of {} are not closed: keepalived ignores it", quoted(&words[0]));
            self.notes.mistake(place, what);
            words.clear();
        }
        self.end_line(&mut words, rest, place);
    }

    /// Reports `${name}` in the line of a keyword.
    fn undefined(&mut self, name: &str, keyword: Option<&String>, place: Place) {
        let what = match name.strip_prefix("_ENV ") {
            // VRRP's secrets are not imported.
            Some(_) if keyword.is_some_and(|keyword| ["auth_pass", "key"].contains(&keyword.as_str())) => {
                return;
            }
            Some(variable) => format!(
                "{} comes from keepalived's environment: write its value here, and import again",
                quoted(variable.trim())
            ),
            None => format!(
                "{} is not defined in the file: write its value here, and import again. keepalived 2.2.7 mistakes its \
                 braces for a block, and skips lines",
                quoted(name)
            ),
        };
        self.notes.add(Kind::Missing, place, what);
    }

    fn end_line(&mut self, words: &mut Vec<String>, written: &str, place: Place) {
        spaces::review(words, written, place, self.notes);
        typographic_quotes::review(words, place, self.notes);
        if !words.is_empty() {
            self.tokens.push(Token::Line(
                place,
                std::mem::take(words),
                written.trim_matches(is_space).to_owned(),
            ));
        }
    }
}

/// A line up to its comment, which begins anywhere outside of quotes.
fn without_comment(line: &str) -> &str {
    let (mut quote, mut escaped) = (None, false);
    let is_comment = |(_, letter): &(usize, char)| {
        let skipped = escaped;
        escaped = *letter == '\\' && !skipped;
        match quote {
            Some(open) if open == *letter && !skipped => quote = None,
            None if matches!(letter, '"' | '\'') => quote = Some(*letter),
            Some(_) => {}
            None => return matches!(letter, '#' | '!'),
        }
        false
    };
    line.char_indices().find(is_comment).map_or(line, |(at, _)| &line[..at])
}

/// `@name rest` or `@^name rest`: the name, whether it is to be another, the rest.
fn condition(text: &str) -> Option<(&str, bool, &str)> {
    let text = text.strip_prefix('@')?;
    let (name, rest) = text.split_once(is_space).unwrap_or((text, ""));
    Some((name.strip_prefix('^').unwrap_or(name), name.starts_with('^'), rest.trim_start_matches(is_space)))
}

/// `$NAME=value`.
fn definition(text: &str) -> Option<(&str, &str)> {
    let (name, value) = text.strip_prefix('$')?.split_once('=')?;
    let fits = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    (!name.is_empty() && name.chars().all(fits)).then(|| (name, value.trim_start_matches(is_space)))
}

/// The pattern behind `include`, or another of its names.
fn included(text: &str) -> Option<&str> {
    let (keyword, pattern) = text.split_once(is_space)?;
    let is_include =
        ["include", "includer", "includem", "includew", "includeb", "includea"].contains(&keyword);
    is_include.then(|| pattern.trim().trim_matches('"'))
}
