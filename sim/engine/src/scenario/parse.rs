//! A scenario from its text. All that is wrong with it is said at once; nothing of it is used
//! unless all of it is right.

use standin_base::text::{Piece, Problem, Problems, lines, nearest};
use standin_base::time::Duration;

use super::words::{Words, complaint, not_a, span};
use super::{Expectation, Scenario, When, parse_fault};
use crate::kit::Kit;
use crate::plan::{NODES_MAX, Setup, Step, StepAction};
use crate::world::fault::{ANY_EVENT, Fault};
use crate::world::time::Moment;

/// Bytes a scenario may have.
pub const SIZE_MAX: usize = 1 << 20;
/// Hosts of a cluster that does not say.
pub const NODES_DEFAULT: u32 = 3;
/// The seed of a run that does not say.
pub const SEED_DEFAULT: u64 = 1;
/// How long a run goes on after its last step, if nothing asks for more.
pub const AFTERMATH: Duration = Duration::from_secs(60);

const HEADERS: &[&str] = &["protocol", "nodes", "seed", "set", "plant", "start", "exits"];
const STORY: &[&str] = &["at", "expect", "end"];
/// The words that may stand between `expect` and its fact.
const OF_EXPECT: &[&str] = &["within", "after", "throughout", "for", "not"];
/// Where a problem of the whole text is shown.
const BEGINNING: Piece<'_> = Piece { text: "", line: 1, column: 1 };

/// Reads a scenario of a kit's protocol.
///
/// # Errors
/// Everything that is wrong with it.
pub fn parse<K: Kit>(text: &str) -> Result<Scenario<K::Action, K::Fact>, Problems> {
    if text.len() > SIZE_MAX {
        return Err(BEGINNING.problem("this is too long for a scenario", "at most 1 MiB").into());
    }
    let mut reader = Reader::<K>::new(title(text));
    reader.former_protocol = K::FORMERLY.filter(|(_, setting)| sets(text, *setting)).map(|(name, _)| name);
    for statement in statements(text) {
        let words: Vec<_> = statement.words().collect();
        if !words.is_empty()
            && let Err(problem) = reader.statement(statement.trim(), &words)
        {
            reader.problems.push(problem);
        }
    }
    reader.finish()
}

/// What stands between line ends and semicolons, without comments.
fn statements(text: &str) -> impl Iterator<Item = Piece<'_>> {
    lines(text).map(without_comment).flat_map(|line| line.split(';'))
}

/// A line without its comment: `#` at the beginning or behind a blank, and what follows.
fn without_comment(line: Piece<'_>) -> Piece<'_> {
    let mut blank = true;
    for (at, c) in line.text.char_indices() {
        if c == '#' && blank {
            return line.part(0, at);
        }
        blank = c.is_ascii_whitespace();
    }
    line
}

/// The protocol a scenario names in its head.
#[must_use]
pub fn protocol(text: &str) -> Option<&str> {
    statements(text).map(Piece::words).find_map(|mut words| {
        (words.next()?.text == "protocol").then(|| words.next().map(|word| word.text))?
    })
}

/// Whether a scenario has the statement `set NAME VALUE`.
#[doc(hidden, alias = "internal")]
pub fn sets(text: &str, (name, value): (&str, &str)) -> bool {
    statements(text).any(|statement| {
        let words: Vec<_> = statement.words().take(4).map(|word| word.text).collect();
        matches!(words[..], ["set", one, is] if one.eq_ignore_ascii_case(name) && is == value)
    })
}

/// The first comment that says something.
#[must_use]
pub fn title(text: &str) -> Option<String> {
    let comments = text.lines().filter_map(|line| line.trim().strip_prefix('#'));
    comments
        .map(|comment| comment.trim_matches(['#', ' ', '\t']))
        .find(|said| !said.is_empty())
        .map(str::to_owned)
}

/// A `set`: its name, and both name and value.
struct Setting<'t> {
    name: Piece<'t>,
    both: Piece<'t>,
}

struct Reader<'t, K: Kit> {
    /// As far as it is read. While the number of its hosts is unclear it has the most there can be.
    scenario: Scenario<K::Action, K::Fact>,
    problems: Vec<Problem>,
    /// Headers seen, with their lines.
    headers: Vec<(&'static str, usize)>,
    settings: Vec<Setting<'t>>,
    plant: Option<Piece<'t>>,
    /// Another name that the header `protocol` may have.
    former_protocol: Option<&'static str>,
    story: bool,
    /// The last `at`, and its line.
    last: (Moment, usize),
    /// Of each expectation, the word that says when it is over.
    deadlines: Vec<Piece<'t>>,
    end: Option<(Moment, Piece<'t>)>,
}

impl<'t, K: Kit> Reader<'t, K> {
    const fn new(title: Option<String>) -> Self {
        let scenario = Scenario {
            title,
            setup: Setup { seed: SEED_DEFAULT, nodes: NODES_DEFAULT, settings: Vec::new(), plant: None },
            starts: true,
            may_exit: true,
            steps: Vec::new(),
            lines: Vec::new(),
            expectations: Vec::new(),
            end: Moment::START,
        };
        Self {
            scenario,
            problems: Vec::new(),
            headers: Vec::new(),
            settings: Vec::new(),
            plant: None,
            former_protocol: None,
            story: false,
            last: (Moment::START, 0),
            deadlines: Vec::new(),
            end: None,
        }
    }

    fn statement(&mut self, whole: Piece<'t>, words: &[Piece<'t>]) -> Result<(), Problem> {
        let mut rest = Words::new(words, self.scenario.setup.nodes);
        let first = rest.take("a statement")?;
        if let Some(header) = HEADERS.iter().copied().find(|word| *word == first.text) {
            return self.header(header, whole, rest);
        }
        if !STORY.contains(&first.text) {
            let known = HEADERS.iter().chain(STORY).copied();
            let is_verb = parse_fault::VERBS.iter().chain(K::VERBS).any(|verb| *verb == first.text);
            let expected = if is_verb {
                format!("a time before it: `at 20s {}`", first.text)
            } else if self.story {
                "`at`, `expect` or `end`".to_owned()
            } else {
                "`protocol`, `nodes`, `seed`, `set`, `plant`, `start`, `exits`, `at`, `expect` or `end`"
                    .to_owned()
            };
            return Err(complaint(first, "begins no line", expected)
                .or_nearest(nearest(first.text, known).filter(|_| !is_verb)));
        }
        if let Some((_, end)) = self.end {
            let expected = format!("nothing after the `end` of line {}", end.line);
            return Err(complaint(first, "stands after the end", expected));
        }
        match first.text {
            "at" => self.at(rest),
            "expect" => self.expect(whole, rest),
            _ => self.end(rest),
        }
    }

    fn header(
        &mut self,
        header: &'static str,
        whole: Piece<'t>,
        mut rest: Words<'_, 't>,
    ) -> Result<(), Problem> {
        let first = rest.last();
        if self.story {
            return Err(complaint(first, "comes too late", "it before the first `at` or `expect`"));
        }
        if let Some((_, line)) = self.headers.iter().find(|(name, _)| *name == header && header != "set") {
            return Err(complaint(first, "is said twice", format!("only that of line {line}")));
        }
        self.headers.push((header, first.line));
        let Scenario { setup, starts, may_exit, .. } = &mut self.scenario;
        match header {
            "nodes" => {
                setup.nodes = NODES_MAX;
                setup.nodes = rest.number(1, NODES_MAX.into())? as u32;
            }
            "seed" => setup.seed = rest.number(0, u64::MAX)?,
            "start" => *starts = any_or_none(&mut rest, "all", "a way to start")?,
            "exits" => *may_exit = any_or_none(&mut rest, "any", "a rule for exits")?,
            "plant" => self.plant = Some(rest.take("the name of a planted bug")?),
            "protocol" => {
                let word = rest.take("the name of a protocol")?;
                if word.text != K::NAME && Some(word.text) != self.former_protocol {
                    let what = format!("this is played as a story of {}", K::NAME);
                    return Err(word.problem(what, format!("`{}`", K::NAME)));
                }
            }
            _ => return self.setting(whole, rest),
        }
        rest.end()
    }

    /// `set NAME VALUE`; the value is everything behind the name.
    fn setting(&mut self, whole: Piece<'t>, mut words: Words<'_, 't>) -> Result<(), Problem> {
        let name = words.take("the name of a setting and its value")?;
        if words.rest().is_empty() {
            return Err(words.missing(format!("the value of {}", name.quoted())));
        }
        let both = whole.part("set".len(), whole.text.len()).trim();
        let value = both.part(name.text.len(), both.text.len()).trim();
        if let Some(before) = self.settings.iter().find(|one| one.name.text.eq_ignore_ascii_case(name.text)) {
            let line = before.name.line;
            return Err(complaint(name, "is set twice", format!("only the value of line {line}")));
        }
        self.scenario.setup.settings.push((name.text.to_owned(), value.text.to_owned()));
        self.settings.push(Setting { name, both });
        Ok(())
    }

    fn at(&mut self, mut rest: Words<'_, 't>) -> Result<(), Problem> {
        self.story = true;
        let time = rest.take("a time since the start: `20s`")?;
        let at = self.moment(time).map_err(|problem| self.problems.push(problem)).unwrap_or(self.last.0);
        // Kept even if it cannot be read: what follows belongs to it.
        self.last = (at, time.line);
        self.scenario.steps.push(Step { at, deed: Self::action(rest)?, family: None });
        self.scenario.lines.push(time.line);
        Ok(())
    }

    /// A time since the start, not before the last `at`.
    fn moment(&self, word: Piece<'_>) -> Result<Moment, Problem> {
        let at = Moment::START + span(word)?;
        let (last, line) = self.last;
        if at < last {
            let expected = format!("`{}` or later", last.since(Moment::START));
            return Err(complaint(word, &format!("lies before the `at` of line {line}"), expected));
        }
        Ok(at)
    }

    fn action(mut rest: Words<'_, 't>) -> Result<StepAction<K::Action>, Problem> {
        let (words, hosts) = (rest.rest(), rest.hosts());
        let verb = rest.take("what is done: `power-off n0`, `look`")?;
        if verb.text == "look" {
            return rest.end().map(|()| StepAction::Look);
        }
        if parse_fault::VERBS.contains(&verb.text) {
            let fault = parse_fault::read(words, hosts)?;
            if let Fault::Script(_, Some(_), ..) | Fault::ScriptFine(_, Some(_)) = fault {
                // The verb, whom, the event.
                known_event::<K>(words[2])?;
            }
            return Ok(StepAction::Fault(fault));
        }
        if K::VERBS.contains(&verb.text) || K::FORMER_VERBS.contains(&verb.text) {
            return K::parse_action(words, hosts).map(StepAction::Protocol);
        }
        let known = parse_fault::VERBS.iter().chain(K::VERBS).copied().chain(["look"]);
        Err(not_a(verb, "a verb", format!("a fault, or {}'s {}", K::NAME, listed(K::VERBS)), known))
    }

    fn expect(&mut self, whole: Piece<'t>, mut rest: Words<'_, 't>) -> Result<(), Problem> {
        self.story = true;
        let (when, lasting) = when(&mut rest)?;
        let over = rest.last();
        let holds = !rest.take_if("not");
        let expected = format!("a fact: {}", listed(K::FACTS));
        let Some(first) = rest.peek() else { return Err(rest.missing(expected)) };
        if !K::FACTS.contains(&first.text) && !K::FORMER_FACTS.contains(&first.text) {
            if OF_EXPECT.contains(&first.text) {
                let expected = "the time first: `expect within 30s not …`";
                return Err(complaint(first, "stands in the wrong place", expected));
            }
            return Err(not_a(first, "a fact", expected, K::FACTS.iter().chain(OF_EXPECT).copied()));
        }
        let fact = K::parse_fact(rest.rest(), rest.hosts())?;
        let text = whole.words().map(|word| word.text).collect::<Vec<_>>().join(" ");
        let (line, steps, since) = (whole.line, self.scenario.steps.len(), self.last.0);
        self.scenario.expectations.push(Expectation { line, text, steps, since, when, lasting, holds, fact });
        self.deadlines.push(over);
        Ok(())
    }

    fn end(&mut self, mut rest: Words<'_, 't>) -> Result<(), Problem> {
        let time = rest.take("a time since the start: `300s`")?;
        self.end = Some((self.last.0, time));
        let end = self.moment(time)?;
        self.end = Some((end, time));
        rest.end()
    }

    fn finish(mut self) -> Result<Scenario<K::Action, K::Fact>, Problems> {
        if !self.story {
            self.problems.push(BEGINNING.problem("nothing happens", "at least one `at` or `expect`"));
        }
        self.plant();
        let settles = self.settles();
        self.scenario.end = self.ends(settles);
        self.problems.sort_by_key(|problem| (problem.line, problem.column));
        let mut problems = Problems::new();
        self.problems.into_iter().for_each(|problem| problems.push(problem));
        problems.into_result(self.scenario)
    }

    /// Takes the planted bug that is named, if the kit has it.
    fn plant(&mut self) {
        let Some(word) = self.plant else { return };
        let known: Vec<_> = K::PLANTS.iter().map(|(name, _)| name).chain(K::RARE_PLANTS).copied().collect();
        if known.contains(&word.text) || K::FORMER_PLANTS.contains(&word.text) {
            self.scenario.setup.plant = Some(word.text.to_owned());
        } else {
            let expected = if known.is_empty() { "none: there are none".into() } else { listed(&known) };
            let problem = word.problem(format!("there is no planted bug {}", word.quoted()), expected);
            self.problems.push(problem.or_nearest(nearest(word.text, known)));
        }
    }

    /// Asks the kit what it thinks of the settings, one by one until it has no complaint.
    /// Answers how long a healed cluster has until it must be whole.
    fn settles(&mut self) -> Duration {
        let mut trial = self.scenario.setup.clone();
        let mut left: Vec<_> = self.settings.iter().collect();
        loop {
            let wrong = match K::new(&trial) {
                Ok(kit) => return kit.settles_within(),
                Err(wrong) => wrong,
            };
            let at = left.iter().position(|one| one.name.text.eq_ignore_ascii_case(&wrong.name));
            let word = match at {
                // A name nearly right is the culprit alone; otherwise it may be either.
                Some(at) if wrong.nearest.is_some() => left[at].name,
                Some(at) => left[at].both,
                None => BEGINNING,
            };
            self.problems.push(word.problem(wrong.what, wrong.expected).or_nearest(wrong.nearest));
            let Some(at) = at else { return Duration::ZERO };
            left.remove(at);
            trial.settings.remove(at);
        }
    }

    /// When the run is over. An expectation that would outlive it cannot be kept.
    fn ends(&mut self, settles: Duration) -> Moment {
        let Scenario { steps, expectations, .. } = &self.scenario;
        let latest = expectations.iter().map(Expectation::deadline).max().unwrap_or_default();
        let healed = steps.last().is_some_and(|step| step.deed == StepAction::Fault(Fault::Heal));
        let Some((end, _)) = self.end else {
            // As long as a seed's own run, so that its text leaves the same trace.
            let aftermath = if healed { settles } else { AFTERMATH };
            return latest.max(self.last.0 + aftermath);
        };
        for (one, word) in expectations.iter().zip(&self.deadlines).filter(|(one, _)| one.deadline() > end) {
            let (since, end) = (one.since.since(Moment::START), end.since(Moment::START));
            let takes = one.deadline().since(one.since);
            let what = format!("the run ends at {end}, before this is over ({since} + {takes})");
            self.problems.push(word.problem(what, "a later `end`, or none"));
        }
        end
    }
}

/// The time of an expectation, and how long it has to last.
fn when(words: &mut Words<'_, '_>) -> Result<(When, Duration), Problem> {
    let when = if words.take_if("within") {
        When::Within(words.span()?)
    } else if words.take_if("throughout") {
        When::Throughout(words.span()?)
    } else if words.take_if("after") {
        let after = words.span()?;
        words.literal("within")?;
        let within = words.span()?;
        if after >= within {
            let expected = format!("more than `{after}`: both count from the same moment");
            return Err(complaint(words.last(), &format!("leaves no time after {after}"), expected));
        }
        When::Between(after, within)
    } else {
        When::Now
    };
    let lasts = matches!(when, When::Within(_) | When::Between(..)) && words.take_if("for");
    let lasting = if lasts { words.span()? } else { Duration::ZERO };
    Ok((when, lasting))
}

/// `none`, or the word that is its contrary.
fn any_or_none(words: &mut Words<'_, '_>, any: &'static str, kind: &str) -> Result<bool, Problem> {
    let expected = format!("`{any}` or `none`");
    let word = words.take(&expected)?;
    if word.text == any || word.text == "none" {
        return Ok(word.text == any);
    }
    Err(not_a(word, kind, expected, [any, "none"]))
}

/// Refuses an event that the protocol runs no scripts for: a fault of it would do nothing.
fn known_event<K: Kit>(word: Piece<'_>) -> Result<(), Problem> {
    if K::EVENTS.contains(&word.text) {
        return Ok(());
    }
    if K::EVENTS.is_empty() {
        return Err(word.problem(format!("{} runs no scripts", K::NAME), "`any`, which then is none"));
    }
    let known = K::EVENTS.iter().copied().chain([ANY_EVENT]);
    Err(not_a(word, "an event", format!("`{ANY_EVENT}`, or an event: {}", listed(K::EVENTS)), known))
}

/// `` `a`, `b` or `c` ``.
fn listed(names: &[&str]) -> String {
    let quoted: Vec<_> = names.iter().map(|name| format!("`{name}`")).collect();
    match quoted.split_last() {
        Some((last, [])) => last.clone(),
        Some((last, others)) => format!("{} or {last}", others.join(", ")),
        None => String::new(),
    }
}
