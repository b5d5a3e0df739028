//! The record of the stable items: its text, and which of its facts no longer hold.

use std::collections::BTreeSet;
use std::fmt;

use super::facts::{Api, Facts};

/// The words that stand before the name of a member in a fact.
const KINDS: &[&str] =
    &["async", "const", "constructor", "field", "fn", "macro", "static", "type", "unsafe", "use", "variant"];

/// The facts that a release has promised.
pub(super) struct Record {
    facts: Facts,
}

/// A recorded fact that no longer holds.
pub(super) struct Break {
    /// `core::Type`, `core::Type::member`, `core::Type impl Trait` or `core::Type literal`.
    pub(super) item: String,
    was: String,
    /// What is true of the item instead.
    now: Vec<String>,
}

impl Record {
    pub(super) fn of(api: &Api) -> Self {
        Self { facts: api.stated.clone() }
    }

    /// Reads what [`fmt::Display`] wrote.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let (mut facts, mut owner) = (Facts::new(), None);
        for (index, line) in text.lines().enumerate().filter(|(_, line)| !line.starts_with('#')) {
            let Some(fact) = line.strip_prefix(' ') else {
                owner = Some(line);
                continue;
            };
            let owner = owner.ok_or(format!("line {}: expected a path before the first fact", index + 1))?;
            let facts = facts.entry(owner.into()).or_default();
            match fact.strip_prefix("impls ") {
                Some(traits) => facts.extend(traits.split(' ').map(|name| format!("impl {name}"))),
                None => facts.extend([fact.into()]),
            }
        }
        Ok(Self { facts })
    }

    pub(super) fn len(&self) -> usize {
        self.facts.values().map(BTreeSet::len).sum()
    }

    /// The facts that do not hold for `api`.
    pub(super) fn breaks(&self, api: &Api) -> Vec<Break> {
        let mut breaks = Vec::new();
        for (owner, facts) in &self.facts {
            let mut report = |item, was: &str, now| {
                breaks.push(Break { item, was: was.into(), now });
            };
            let Some(stated) = api.stated.get(api.main_path(owner)) else {
                report(owner.clone(), "", Vec::new());
                continue;
            };
            let offered = || stated.iter().chain(api.implied.get(api.main_path(owner)).into_iter().flatten());
            for fact in facts {
                let needed = api.translate(owner, fact);
                if !stated.contains(&needed) && !offered().any(|offer| satisfies(offer, &needed, stated)) {
                    let now = stated.iter().filter(|other| member(other) == member(&needed));
                    report(format!("{owner}{}", member(fact)), fact, now.cloned().collect());
                }
            }
        }
        breaks
    }
}

/// Each path, and its facts indented below it. Plain trait implementations share a line.
impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# The stable Rust items. `cargo xtask api --record RELEASE` writes this file.")?;
        for (owner, facts) in &self.facts {
            writeln!(f, "{owner}")?;
            let mut traits = Vec::new();
            for fact in facts {
                match fact.strip_prefix("impl ").filter(|name| !name.contains(' ')) {
                    Some(name) => traits.push(name),
                    None => writeln!(f, " {fact}")?,
                }
            }
            if !traits.is_empty() {
                writeln!(f, " impls {}", traits.join(" "))?;
            }
        }
        Ok(())
    }
}

/// Whether `offer` says the same as `needed`, on no further condition. A bound that the type always meets is none.
fn satisfies(offer: &str, needed: &str, stated: &BTreeSet<String>) -> bool {
    let is_met = |bound: &str| {
        bound.strip_prefix("Self: ").is_some_and(|name| stated.contains(&format!("impl {name}")))
    };
    let (offer, conditions) = offer.split_once(" where ").unwrap_or((offer, ""));
    let (needed, accepted) = needed.split_once(" where ").unwrap_or((needed, ""));
    offer == needed
        && conditions
            .split_terminator(" and ")
            .all(|it| is_met(it) || accepted.split(" and ").any(|other| it == other))
}

/// What a fact adds to the path of its owner to name the item that it is about.
fn member(fact: &str) -> String {
    let mut words = fact.split([' ', '(', '<']).map(|word| word.trim_end_matches(':'));
    match words.next().unwrap_or_default() {
        "impl" => format!(" impl {}", words.next().unwrap_or_default()),
        word @ ("literal" | "implementable" | "dyn") => format!(" {word}"),
        word if KINDS.contains(&word) => {
            format!("::{}", words.find(|word| !KINDS.contains(word)).unwrap_or(word))
        }
        _ => String::new(),
    }
}

impl Break {
    fn remedy(&self) -> &'static str {
        let is_closed = self.now.iter().any(|now| now.starts_with("non_exhaustive"));
        match self.was.split(' ').next().unwrap_or_default() {
            "" => "keep the path, and do not hide or deprecate it",
            "struct" | "enum" if is_closed => "take `#[non_exhaustive]` off: only new types may have it",
            "literal" => "programs build this struct: add only public fields, and only if it had `Default`",
            "implementable" => "give the trait's new items a default",
            "dyn" => "give the trait's new generic methods `where Self: Sized`",
            "impl" => "implement the trait again; a private field can cost a type an auto trait",
            _ => "keep it as it was, and give the new form a new name",
        }
    }
}

impl fmt::Display for Break {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let how = if self.now.is_empty() { "is gone" } else { "has changed" };
        writeln!(f, "`{}` {how}", self.item)?;
        if !self.was.is_empty() {
            writeln!(f, "    was: {}", self.was)?;
        }
        self.now.iter().try_for_each(|now| writeln!(f, "    now: {now}"))?;
        write!(f, "    help: {}", self.remedy())
    }
}
