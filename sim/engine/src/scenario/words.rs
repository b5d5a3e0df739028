//! The words of one statement, taken one by one. What is wrong is said at the exact word.

use standin_base::text::{Piece, Problem, nearest};
use standin_base::time::Duration;

use crate::world::fault::Target;
use crate::world::ids::{HostId, Net};

/// The longest time a scenario may name: a leap year.
pub const SPAN_MAX: Duration = Duration::from_secs(366 * 24 * 3_600);

/// Words not yet taken.
#[derive(Clone, Debug)]
pub struct Words<'s, 't> {
    words: &'s [Piece<'t>],
    next: usize,
    hosts: u32,
}

impl<'s, 't> Words<'s, 't> {
    /// The words of a statement about a cluster of so many hosts.
    ///
    /// # Panics
    /// If there are no words: a statement has at least one.
    #[must_use]
    pub fn new(words: &'s [Piece<'t>], hosts: u32) -> Self {
        assert!(!words.is_empty(), "a statement has words");
        Self { words, next: 0, hosts }
    }

    /// The next word, left where it is.
    #[must_use]
    pub fn peek(&self) -> Option<Piece<'t>> {
        self.words.get(self.next).copied()
    }

    /// The word taken last; the first, if none is.
    pub(super) fn last(&self) -> Piece<'t> {
        self.words[self.next.saturating_sub(1)]
    }

    /// The words not yet taken.
    #[must_use]
    pub fn rest(&self) -> &'s [Piece<'t>] {
        &self.words[self.next..]
    }

    /// How many hosts there are.
    #[must_use]
    pub const fn hosts(&self) -> u32 {
        self.hosts
    }

    /// That a word is missing behind those taken so far.
    #[must_use]
    pub fn missing(&self, expected: impl Into<String>) -> Problem {
        self.last().end().problem("a word is missing here", expected)
    }

    /// Takes the next word.
    ///
    /// # Errors
    /// If there is none.
    pub fn take(&mut self, expected: &str) -> Result<Piece<'t>, Problem> {
        let word = self.peek().ok_or_else(|| self.missing(expected))?;
        self.next += 1;
        Ok(word)
    }

    /// Takes the next word if it is this one.
    pub fn take_if(&mut self, text: &str) -> bool {
        let found = self.peek().is_some_and(|word| word.text == text);
        self.next += usize::from(found);
        found
    }

    /// Takes this word.
    ///
    /// # Errors
    /// If it is not the next.
    pub fn literal(&mut self, text: &'static str) -> Result<(), Problem> {
        let expected = format!("`{text}`");
        let word = self.take(&expected)?;
        if word.text == text {
            return Ok(());
        }
        Err(complaint(word, "does not belong here", expected).or_nearest(nearest(word.text, [text])))
    }

    /// Takes a host: `n3`.
    ///
    /// # Errors
    /// If the next word names no host of the cluster.
    pub fn host(&mut self) -> Result<HostId, Problem> {
        let expected = hosts_in_words(self.hosts);
        let word = self.take(&expected)?;
        host(word, self.hosts)
    }

    /// Takes a host or `all`.
    ///
    /// # Errors
    /// If the next word is neither.
    pub fn who(&mut self) -> Result<Target, Problem> {
        let expected = format!("{}, or `all`", hosts_in_words(self.hosts));
        let word = self.take(&expected)?;
        if word.text == "all" {
            return Ok(Target::All);
        }
        host(word, self.hosts).map(Target::One).map_err(|problem| {
            let nearest = problem.nearest.or_else(|| nearest(word.text, ["all"]).map(str::to_owned));
            Problem { expected, nearest, ..problem }
        })
    }

    /// Takes a network, if one is named; otherwise it is the private one.
    ///
    /// # Errors
    /// If the next word is a network misspelt.
    pub fn net(&mut self) -> Result<Net, Problem> {
        if self.take_if("public") {
            return Ok(Net::Public);
        }
        if self.take_if("private") {
            return Ok(Net::Private);
        }
        let Some(word) = self.peek() else { return Ok(Net::Private) };
        let misspelt = not_a(word, "a network", "`private` or `public`", ["private", "public"]);
        if misspelt.nearest.is_some() { Err(misspelt) } else { Ok(Net::Private) }
    }

    /// Takes a span of time.
    ///
    /// # Errors
    /// If the next word is none, or too long.
    pub fn span(&mut self) -> Result<Duration, Problem> {
        let word = self.take("a time: `5s`, `250ms`")?;
        span(word)
    }

    /// Takes a whole number of this range.
    ///
    /// # Errors
    /// If the next word is none.
    pub fn number(&mut self, from: u64, to: u64) -> Result<u64, Problem> {
        let expected = format!("a whole number from {from} to {to}");
        let word = self.take(&expected)?;
        let plain = word.text.bytes().all(|byte| byte.is_ascii_digit());
        match word.text.parse() {
            Ok(number) if plain && (from..=to).contains(&number) => Ok(number),
            _ if plain && !word.text.is_empty() => Err(complaint(word, "is out of range", expected)),
            _ => Err(complaint(word, "is not a number", expected)),
        }
    }

    /// Takes a word of a table, and answers what it stands for. `what` says what it is: `a flag`.
    ///
    /// # Errors
    /// If the next word is not in the table.
    pub fn one_of<T: Copy>(&mut self, what: &str, table: &[(T, &'static str)]) -> Result<T, Problem> {
        let word = self.take(&listed(what, table))?;
        one_of(word, what, table)
    }

    /// Takes one of a protocol's kinds of notices.
    #[doc(hidden, alias = "internal")]
    pub fn notice_kind(&mut self, kinds: &[&'static str]) -> Result<String, Problem> {
        let table: Vec<_> = kinds.iter().map(|kind| (*kind, *kind)).collect();
        self.one_of("a kind of notice", &table).map(str::to_owned)
    }

    /// There must be no more words.
    ///
    /// # Errors
    /// If there are.
    pub fn end(&self) -> Result<(), Problem> {
        self.peek().map_or(Ok(()), |word| Err(complaint(word, "is one word too many", "the end of the line")))
    }
}

/// What a word of a table stands for.
///
/// # Errors
/// If the word is not in the table.
pub fn one_of<T: Copy>(word: Piece<'_>, what: &str, table: &[(T, &'static str)]) -> Result<T, Problem> {
    let found = table.iter().find(|(_, name)| *name == word.text);
    let names = table.iter().map(|(_, name)| *name);
    found.map(|(value, _)| *value).ok_or_else(|| not_a(word, what, listed(what, table), names))
}

/// The word that a table has for a value.
#[doc(hidden, alias = "internal")]
pub fn word_of<T: PartialEq>(table: &[(T, &'static str)], value: &T) -> &'static str {
    table.iter().find(|(held, _)| held == value).map_or("", |(_, word)| word)
}

/// That a word is none of the known ones. `what` says what these are: `a verb`.
#[doc(hidden, alias = "internal")]
pub fn unknown(word: Piece<'_>, what: &str, known: &[&'static str]) -> Problem {
    not_a(word, what, known.join(", "), known.iter().copied())
}

/// [`unknown`], where what is `expected` is more than a list of the known words.
pub(super) fn not_a<'k>(
    word: Piece<'_>,
    what: &str,
    expected: impl Into<String>,
    known: impl IntoIterator<Item = &'k str>,
) -> Problem {
    complaint(word, &format!("is not {what}"), expected).or_nearest(nearest(word.text, known))
}

/// A problem whose sentence begins with its word: `` `9000h` is too long ``.
pub(super) fn complaint(word: Piece<'_>, rest: &str, expected: impl Into<String>) -> Problem {
    word.problem(format!("{} {rest}", word.quoted()), expected)
}

/// `a flag: ok, stopped, banned`.
fn listed<T>(what: &str, table: &[(T, &'static str)]) -> String {
    let names: Vec<_> = table.iter().map(|(_, name)| *name).collect();
    format!("{what}: {}", names.join(", "))
}

/// The hosts there are, for a sentence: ``a host: `n0` to `n2` ``.
#[must_use]
pub fn hosts_in_words(hosts: u32) -> String {
    match hosts {
        0 | 1 => "the only host, `n0`".to_owned(),
        _ => format!("a host: `n0` to `n{}`", hosts - 1),
    }
}

/// A host by its word: `n3`.
///
/// # Errors
/// If the word names no host of a cluster of so many.
pub fn host(word: Piece<'_>, hosts: u32) -> Result<HostId, Problem> {
    let digits = word.text.strip_prefix('n').unwrap_or_default();
    let shaped = !digits.is_empty()
        && digits.bytes().all(|byte| byte.is_ascii_digit())
        && (digits == "0" || !digits.starts_with('0'));
    if !shaped {
        let named = word.text.parse::<u32>().ok().filter(|number| *number < hosts);
        return Err(complaint(word, "is not a host", hosts_in_words(hosts))
            .or_nearest(named.map(|number| format!("n{number}"))));
    }
    match digits.parse::<u32>() {
        Ok(number) if number < hosts => Ok(HostId(number)),
        _ => Err(word.problem(format!("there is no host {}", word.quoted()), hosts_in_words(hosts))),
    }
}

/// A span of time by its word, at most [`SPAN_MAX`].
///
/// # Errors
/// If the word is none, or too long.
pub fn span(word: Piece<'_>) -> Result<Duration, Problem> {
    let span = word.duration()?;
    if span > SPAN_MAX {
        return Err(complaint(word, "is too long", "at most `8784h`, a year"));
    }
    Ok(span)
}

/// `` `a`, `b` or `c` ``.
pub(super) fn alternatives(names: &[&str]) -> String {
    let quoted: Vec<_> = names.iter().map(|name| format!("`{name}`")).collect();
    match quoted.split_last() {
        Some((last, [])) => last.clone(),
        Some((last, others)) => format!("{} or {last}", others.join(", ")),
        None => String::new(),
    }
}
