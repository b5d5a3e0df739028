//! Plays a scenario on a testbed: its steps at their times, its expectations followed all the while.

use std::thread;
use std::time::{Duration, Instant};

use standin_core::time::Duration as Span;
use standin_sim::kit::Kit;
use standin_sim::scenario::judge::{Breach, Observation};
use standin_sim::scenario::{Expectation, When};
use standin_sim::world::time::Moment;
use standin_testbed::{Client, Error, Observer, Options, Outage, Testbed};

use crate::action::{SharedBed, shared};
use crate::report::{self, Figures};
use crate::scenario::LiveScenario;
use crate::state_poller::StatePoller;

/// How often expectations are looked at.
const TICK: Duration = Duration::from_millis(4);

/// How long after its time an answer may still come that decides an expectation.
const GRACE: Duration = Duration::from_secs(4);

/// Two questions without an answer are an outage; one may have been late.
const SILENT: Duration = Duration::from_millis(45);

/// A step that is later than this is said to be.
const LATE: Duration = Duration::from_millis(50);

/// Whether a fact is true, when that was asked, and when the answer was known.
pub(crate) type Sample = (bool, Instant, Instant);

/// Evaluates a fact, using no observation from before the given time.
type See<'a, F> = &'a dyn Fn(&F, Instant) -> Option<Sample>;

/// When steps begin.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Pace {
    /// At their times.
    Fixed,
    /// Not before the previous action and the expectations that are due have ended. The first failure ends the run.
    Waiting,
}

/// When a step began, and from when on it counts as done.
#[derive(Clone, Copy)]
struct Begun {
    at: Instant,
    settled: Option<Instant>,
}

/// Plays and prints. The status is 1 if an expectation is broken, else 2 if one came too late, else 0.
pub(crate) fn play(
    name: &str,
    scenario: &LiveScenario,
    options: &Options,
    slack: Span,
) -> Result<i32, Error> {
    announce(name, scenario, options, slack)?;
    let mut bed = Testbed::up(name, options)?;
    // These scenarios use CTDB's rules.
    bed.set_arguments(&["--no-quorum"])?;
    let (client, observer) = (Client::start(&bed)?, Observer::allowing_split_brain(&bed)?);
    let bed = SharedBed::new(bed);
    let poller = StatePoller::new(&bed, &client, scenario);
    let start = Instant::now();
    let see = |fact: &_, since| poller.see(fact, since);
    let status = poller.during(|| follow(&bed, &see, scenario, start, slack, Pace::Fixed))?;
    print_figures(scenario, options, status, &client, &observer, start);
    Ok(status)
}

/// Prints the heading, and fails if the testbed's name is in use.
pub(crate) fn announce(
    name: &str,
    scenario: &LiveScenario<impl Kit>,
    options: &Options,
    slack: Span,
) -> Result<(), Error> {
    println!("{}", report::heading(scenario, options, slack));
    if Testbed::exists(name) {
        return Err(Error::new(format!("a cluster {name} is up already: choose another --name")));
    }
    Ok(())
}

pub(crate) fn print_figures(
    scenario: &LiveScenario<impl Kit>,
    options: &Options,
    status: i32,
    client: &Client,
    observer: &Observer,
    start: Instant,
) {
    let end = Instant::now();
    let figures = options.addresses().into_iter().map(|address| -> Figures {
        let first = client.first_answer(address);
        let gaps = first.map_or(Vec::new(), |first| client.silences(address, first, end, SILENT));
        let (total, longest) = (gaps.iter().map(Outage::length).sum(), gaps.iter().map(Outage::length).max());
        let twice = observer.twice_for(address, start, end);
        [first.map(|first| first - start), Some(total), Some(longest.unwrap_or_default()), Some(twice)]
            .map(|time| time.map(span))
    });
    println!("{}", report::figures(scenario, options, status, figures));
}

pub(crate) fn follow<K: Kit>(
    bed: &SharedBed,
    see: See<'_, K::Fact>,
    scenario: &LiveScenario<K>,
    start: Instant,
    slack: Span,
    pace: Pace,
) -> Result<i32, Error> {
    let written = &scenario.written;
    let mut begun = vec![Begun { at: start, settled: Some(start) }];
    let mut open: Vec<_> = written.expectations.iter().map(|one| (one, None)).collect();
    let mut steps = written.steps.iter().zip(&scenario.steps).peekable();
    let mut status = 0;
    // By how much waiting has postponed the remaining steps.
    let mut delay = Duration::ZERO;
    thread::scope(|scope| {
        let started = move |node| shared(bed).start(node).map(|()| Instant::now());
        let nodes = (0..scenario.nodes()).filter(|_| written.starts);
        let mut workers: Vec<_> = nodes.map(|node| (0, scope.spawn(move || started(node)))).collect();
        loop {
            let now = Instant::now();
            let passed = span(now - start - delay);
            let may_begin = |at| {
                pace == Pace::Fixed
                    || (workers.is_empty()
                        && !open.iter().any(|(one, held)| one.steps < begun.len() && is_due(one, *held, at)))
            };
            if let Some((step, all)) = steps.next_if(|(step, _)| step.at.0 <= passed.0 && may_begin(step.at))
            {
                let after = all.iter().map(|work| work.counts_after).max().unwrap_or(Some(Duration::ZERO));
                for work in all {
                    workers.push((begun.len(), scope.spawn(|| (work.run)(bed).map(|()| Instant::now()))));
                }
                begun.push(Begun { at: now, settled: after.map(|after| now + after) });
                let late = Duration::from_micros(passed.0 - step.at.0).saturating_sub(LATE);
                println!("{}", report::step(step, span(late)));
                if pace == Pace::Waiting {
                    delay += late;
                }
                continue;
            }
            for (step, worker) in workers.extract_if(.., |(_, worker)| worker.is_finished()) {
                let ended = worker.join().expect("an action does not panic")?;
                begun[step].settled.get_or_insert(ended);
            }
            open.retain_mut(|(one, held)| {
                let decided = begun
                    .get(one.steps)
                    .and_then(|step| decide(see, &tolerant(one, slack), *step, held, pace));
                let Some((after, breach)) = decided else { return true };
                println!("{}", report::expectation(scenario, one, after, breach.map(|(_, why)| why)));
                if let (0 | 2, Some((broken, _))) = (status, breach) {
                    status = broken;
                }
                false
            });
            let is_over =
                passed.0 >= written.end.0 && steps.peek().is_none() && open.is_empty() && workers.is_empty();
            if is_over || (pace == Pace::Waiting && status != 0) {
                return Ok(status);
            }
            thread::sleep(TICK);
        }
    })
}

/// Whether an open expectation should have become true, or have ended, before a step at this time.
fn is_due<F>(one: &Expectation<F>, held: Option<Span>, at: Moment) -> bool {
    let lasting = if held.is_some() { one.lasting } else { Span::ZERO };
    one.since + one.when.deadline() + lasting <= at
}

/// The expectation with so much more time to come true.
fn tolerant<F: Clone>(one: &Expectation<F>, slack: Span) -> Expectation<F> {
    let when = match one.when {
        When::Within(until) => When::Within(until + slack),
        When::Between(from, until) => When::Between(from, until + slack),
        When::Now | When::Throughout(_) => one.when,
    };
    Expectation { when, ..one.clone() }
}

/// When an expectation was decided, after its step; if it is broken, the exit status and the reason too.
fn decide<F>(
    see: See<'_, F>,
    one: &Expectation<F>,
    step: Begun,
    held: &mut Option<Span>,
    pace: Pace,
) -> Option<(Span, Option<(i32, &'static str)>)> {
    let settled = step.settled?;
    // A slow action must not use up the time for which a fact is watched.
    let is_watched = pace == Pace::Waiting && matches!(one.when, When::Throughout(_));
    let origin = if is_watched { settled } else { step.at };
    let after = |at: Instant| span(at - origin);
    let Some((holds, asked, known)) = see(&one.fact, settled) else {
        let until = origin + Duration::from_micros((one.when.deadline() + one.lasting).0);
        let over = Instant::now() > until.max(settled) + GRACE;
        return over.then(|| (after(Instant::now()), Some((2, "no answer"))));
    };
    let breach =
        match one.judge(Observation { holds, asked: after(asked), known: after(known), over: true }, held)? {
            Ok(kept) => return Some((kept, None)),
            Err(breach) => breach,
        };
    let why = match breach {
        Breach::False => "not so",
        Breach::TooEarly => "too early",
        Breach::TooLate => "not in time",
        Breach::Interrupted | Breach::DidNotLast(_) => "no longer so",
    };
    Some((after(known), Some((if breach.is_liveness() { 2 } else { 1 }, why))))
}

fn span(time: Duration) -> Span {
    Span::from_micros(time.as_micros().try_into().unwrap_or(u64::MAX))
}
