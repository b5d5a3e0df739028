//! A scenario from its text. All that is wrong with it is said at once; nothing of it is used
//! unless all of it is right.

use standin_base::text::{Piece, Problem, Problems, lines, nearest};
use standin_base::time::Duration;

use super::variants::{Catches, Part, RUNS_MAX, StepTime, Variants};
use super::words::{SPAN_MAX, Words, alternatives, complaint, not_a, span};
use super::{Expectation, Scenario, When, parse_action, parse_fault};
use crate::check::OF_EVERY_RUN;
use crate::kit::Kit;
use crate::plan::{NODES_MAX, Setup, Step, StepAction};
use crate::world::fault::Fault;
use crate::world::time::Moment;

/// Bytes a scenario may have.
pub const SIZE_MAX: usize = 1 << 20;
/// Hosts of a cluster that does not say.
pub const NODES_DEFAULT: u32 = 3;
/// The seed of a run that does not say.
pub const SEED_DEFAULT: u64 = 1;
/// How long a run goes on after its last step, if nothing asks for more.
pub const AFTERMATH: Duration = Duration::from_secs(60);

const HEADERS: &[&str] = &["protocol", "nodes", "seed", "set", "plant", "catches", "start", "exits"];
const STORY: &[&str] = &["at", "expect", "end"];
/// The words that may stand between `expect` and its fact.
const OF_EXPECT: &[&str] = &["within", "after", "throughout", "for", "not"];
/// Where a problem of the whole text is shown.
const BEGINNING: Piece<'_> = Piece { text: "", line: 1, column: 1 };

/// Reads a scenario of a kit's protocol.
///
/// # Errors
/// Everything that is wrong with it. A sweep is refused, because it is more than one scenario.
pub fn parse<K: Kit>(text: &str) -> Result<Scenario<K::Action, K::Fact>, Problems> {
    let (scenario, variants) = parse_variants::<K>(text)?;
    match variants.first_range {
        Some(range) => {
            Err(complaint(range, "is a sweep, but only one run is possible here", "one time").into())
        }
        None => Ok(scenario),
    }
}

pub(super) type ScenarioOf<K> = Scenario<<K as Kit>::Action, <K as Kit>::Fact>;

/// Whether a scenario says `seed N only`.
pub(crate) fn needs_its_seed<K: Kit>(text: &str) -> bool {
    parse_variants::<K>(text).is_ok_and(|(_, variants)| variants.needs_its_seed)
}

/// Refuses more than [`SIZE_MAX`] bytes.
pub(super) fn check_size(bytes: &[u8]) -> Result<(), Problems> {
    if bytes.len() > SIZE_MAX {
        return Err(BEGINNING.problem("this is too long for a scenario", "at most 1 MiB").into());
    }
    Ok(())
}

/// Reads a scenario's first run, and how the others differ from it.
#[inline(never)]
pub(super) fn parse_variants<K: Kit>(text: &str) -> Result<(ScenarioOf<K>, Variants<'_>), Problems> {
    check_size(text.as_bytes())?;
    let mut reader = Reader::<K>::new(title(text));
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
pub(super) fn statements(text: &str) -> impl Iterator<Item = Piece<'_>> {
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
    variants: Variants<'t>,
    /// How much later the last step can be in other runs of a sweep, and the latest time of any step.
    delay_max: Duration,
    latest_step: Moment,
    problems: Vec<Problem>,
    /// Headers seen, with their lines.
    headers: Vec<(&'static str, usize)>,
    settings: Vec<Setting<'t>>,
    story: bool,
    /// The last `at`, and its line.
    last: (Moment, usize),
    /// Of each expectation, the word that says when it is over, and how much later that can be in a sweep.
    deadlines: Vec<(Piece<'t>, Duration)>,
    end: Option<(Moment, Piece<'t>)>,
}

impl<'t, K: Kit> Reader<'t, K> {
    fn new(title: Option<String>) -> Self {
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
            variants: Variants::default(),
            delay_max: Duration::ZERO,
            latest_step: Moment::START,
            problems: Vec::new(),
            headers: Vec::new(),
            settings: Vec::new(),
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
                "`protocol`, `nodes`, `seed`, `set`, `plant`, `catches`, `start`, `exits`, `at`, `expect` or `end`"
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
            "expect" => {
                self.variants.keep(whole);
                self.expect(whole, rest)
            }
            _ => {
                self.variants.end = Some(whole);
                self.end(rest)
            }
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
        let may_repeat = matches!(header, "set" | "catches");
        if !may_repeat && let Some((_, line)) = self.headers.iter().find(|(name, _)| *name == header) {
            return Err(complaint(first, "is said twice", format!("only that of line {line}")));
        }
        self.headers.push((header, first.line));
        if !matches!(header, "protocol" | "seed" | "catches") {
            self.variants.keep(whole);
        }
        let Scenario { setup, starts, may_exit, .. } = &mut self.scenario;
        match header {
            "nodes" => {
                setup.nodes = NODES_MAX;
                setup.nodes = rest.number(1, NODES_MAX.into())? as u32;
            }
            "seed" => {
                setup.seed = rest.number(0, u64::MAX)?;
                self.variants.needs_its_seed = rest.take_if("only");
            }
            "catches" => {
                let plant = known_plant::<K>(rest.take("the name of a planted bug")?)?;
                let invariant = rest.take("the invariant that it violates, or `expect`")?;
                let known = K::PROMISES.iter().chain(OF_EVERY_RUN).map(|(name, ..)| *name);
                // A kit need not list its invariants.
                if !K::PROMISES.is_empty() && known.clone().all(|name| name != invariant.text) {
                    return Err(not_a(invariant, "an invariant", "a name that `checks` lists", known));
                }
                self.variants.catches.push(Catches { plant, invariant });
            }
            "start" => *starts = any_or_none(&mut rest, "all", "a way to start")?,
            "exits" => *may_exit = any_or_none(&mut rest, "any", "a rule for exits")?,
            "plant" => {
                setup.plant =
                    Some(known_plant::<K>(rest.take("the name of a planted bug")?)?.text.to_owned());
            }
            "protocol" => {
                let word = rest.take("the name of a protocol")?;
                if word.text != K::NAME {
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
        let word = rest.take("a time since the start: `20s`")?;
        let time = match word.text.find("..") {
            Some(dots) => Ok(self.range(word, dots, &mut rest)?),
            None if word.text.starts_with('+') => span(word.part(1, word.text.len())).map(StepTime::After),
            None => self.moment(word).map(StepTime::Fixed),
        };
        // Kept even if it cannot be read: what follows belongs to it.
        let time =
            time.map_err(|problem| self.problems.push(problem)).unwrap_or(StepTime::Fixed(self.last.0));
        let at = time.in_run(0, self.last.0);
        self.delay_max = time.in_run(time.count() - 1, self.last.0 + self.delay_max).since(at);
        self.latest_step = self.latest_step.max(at + self.delay_max);
        self.last = (at, word.line);
        if (at + self.delay_max).since(Moment::START) > SPAN_MAX {
            return Err(complaint(word, "is too late", "at most `8784h` after the start"));
        }
        let action = rest.rest();
        rest.take("what is done: `power-off n0`, `look`")?;
        self.scenario.steps.push(Step {
            at,
            deed: parse_action::read::<K>(action, rest.hosts())?,
            family: None,
        });
        self.scenario.lines.push(word.line);
        self.variants.steps.push(Part { time, action: action.to_vec(), expectations: Vec::new() });
        Ok(())
    }

    /// `5s..6s every 50ms`, of which the first word has been taken.
    fn range(&mut self, word: Piece<'t>, dots: usize, rest: &mut Words<'_, 't>) -> Result<StepTime, Problem> {
        let first = self.moment(word.part(0, dots))?;
        let last = Moment::START + span(word.part(dots + 2, word.text.len()))?;
        if last < first {
            return Err(complaint(word, "ends before it begins", "the earlier time first: `5s..6s`"));
        }
        if !rest.take_if("every") {
            return Err(rest.missing("the interval of the sweep: `every 50ms`"));
        }
        let every = rest.span()?;
        let Some(intervals) = last.since(first).0.checked_div(every.0) else {
            return Err(complaint(rest.last(), "is no interval", "a time above zero"));
        };
        let runs = self.variants.count().saturating_mul(intervals + 1);
        if runs > RUNS_MAX {
            let expected = format!("at most {RUNS_MAX}: a longer interval, or a shorter range");
            return Err(complaint(word, &format!("makes a sweep of {runs} runs"), expected));
        }
        self.variants.first_range.get_or_insert(word);
        Ok(StepTime::Range { first, every, count: intervals + 1 })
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

    fn expect(&mut self, whole: Piece<'t>, mut rest: Words<'_, 't>) -> Result<(), Problem> {
        self.story = true;
        let (when, lasting) = when(&mut rest)?;
        let over = rest.last();
        let holds = !rest.take_if("not");
        let expected = format!("a fact: {}", alternatives(K::FACTS));
        let Some(first) = rest.peek() else { return Err(rest.missing(expected)) };
        if !K::FACTS.contains(&first.text) {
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
        self.deadlines.push((over, self.delay_max));
        Ok(())
    }

    fn end(&mut self, mut rest: Words<'_, 't>) -> Result<(), Problem> {
        let time = rest.take("a time since the start: `300s`")?;
        self.end = Some((self.last.0, time));
        let end = self.moment(time)?;
        self.end = Some((end, time));
        if end < self.latest_step {
            let expected = format!("`{}` or later", self.latest_step.since(Moment::START));
            return Err(complaint(time, "lies before the last step of the sweep", expected));
        }
        rest.end()
    }

    fn finish(mut self) -> Result<(ScenarioOf<K>, Variants<'t>), Problems> {
        if !self.story {
            self.problems.push(BEGINNING.problem("nothing happens", "at least one `at` or `expect`"));
        }
        let settles = self.settles();
        self.scenario.end = self.ends(settles);
        self.problems.sort_by_key(|problem| (problem.line, problem.column));
        let mut problems = Problems::new();
        self.problems.into_iter().for_each(|problem| problems.push(problem));
        problems.into_result((self.scenario, self.variants))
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
        for (one, &(word, delay)) in expectations.iter().zip(&self.deadlines) {
            if one.deadline() + delay <= end {
                continue;
            }
            let since = one.since.since(Moment::START) + delay;
            let end = end.since(Moment::START);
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

fn known_plant<K: Kit>(word: Piece<'_>) -> Result<Piece<'_>, Problem> {
    let known: Vec<_> = K::PLANTS.iter().map(|(name, _)| name).chain(K::RARE_PLANTS).copied().collect();
    if known.contains(&word.text) {
        return Ok(word);
    }
    let expected = if known.is_empty() { "none: there are none".into() } else { alternatives(&known) };
    let problem = word.problem(format!("there is no planted bug {}", word.quoted()), expected);
    Err(problem.or_nearest(nearest(word.text, known)))
}
