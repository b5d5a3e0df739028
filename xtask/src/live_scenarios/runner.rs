//! Plays a scenario on a bed: its actions at their times, its expectations followed all the while.

use std::sync::RwLock;
use std::thread;
use std::time::{Duration, Instant};

use standin_testbed::{Client, Error, Observer, Options, Testbed};

use super::action::shared;
use super::outcome::{Outcome, Played};
use super::report;
use super::scenario::{Expectation, Figures, Scenario, Step, When};
use super::state_poller::{Observation, StatePoller};

/// How often expectations are looked at.
const TICK: Duration = Duration::from_millis(4);

/// How long after its time an answer may still come that decides an expectation.
const GRACE: Duration = Duration::from_secs(4);

/// Two questions without an answer are an outage; one may have been late.
const SILENT: Duration = Duration::from_millis(45);

/// An action that is later than this is said to be.
const LATE: Duration = Duration::from_millis(50);

/// When a step began, and from when on it counts as done.
#[derive(Clone, Copy)]
struct Begun {
    at: Instant,
    settled: Option<Instant>,
}

pub(super) fn play(
    name: &str,
    scenario: &Scenario,
    options: &Options,
    slack: Duration,
) -> Result<Played, Error> {
    if Testbed::exists(name) {
        return Err(Error::new(format!("a cluster {name} is up already: choose another --name")));
    }
    let bed = Testbed::up(name, options)?;
    let addresses = bed.addresses().to_vec();
    let (client, observer) = (Client::start(&bed)?, Observer::start(&bed)?);
    let bed = RwLock::new(bed);
    let poller = StatePoller::new(&bed, &client);
    let start = Instant::now();
    let status = thread::scope(|scope| {
        poller.open(scope);
        let played = follow(&bed, &poller, scenario, start, slack);
        poller.close();
        played
    })?;
    let end = Instant::now();
    let figures = |address| {
        let first = client.first_answer(address);
        let gaps = first.map_or(Vec::new(), |first| client.silences(address, first, end, SILENT));
        Figures {
            address: String::new(),
            first: first.map(|first| first.saturating_duration_since(start)),
            out: gaps.iter().map(standin_testbed::Outage::length).sum(),
            longest: gaps.iter().map(standin_testbed::Outage::length).max().unwrap_or_default(),
            twice: observer.twice_for(address, start, end),
        }
    };
    Ok(Played { status, addresses: addresses.into_iter().map(figures).collect() })
}

fn follow<'s>(
    bed: &RwLock<Testbed>,
    poller: &StatePoller<'_>,
    scenario: &'s Scenario,
    start: Instant,
    slack: Duration,
) -> Result<i32, Error> {
    thread::scope(|scope| {
        let mut begun = vec![Begun { at: start, settled: Some(start) }];
        let mut open: Vec<OpenExpectation<'_>> = Vec::new();
        let mut workers: Vec<(usize, thread::ScopedJoinHandle<'_, Result<Instant, Error>>)> = Vec::new();
        let mut status = 0;
        if scenario.starts {
            let start = move |node| shared(bed).start(node).map(|()| Instant::now());
            workers.extend((0..scenario.nodes).map(|node| (0, scope.spawn(move || start(node)))));
        }
        let take_up = |open: &mut Vec<OpenExpectation<'s>>, steps: usize| {
            let here = scenario.expectations.iter().filter(|one| one.steps == steps);
            open.extend(here.map(|one| OpenExpectation { one, held: None }));
            poller.want(open.iter().map(|open| &open.one.condition));
        };
        take_up(&mut open, 0);
        let mut steps = scenario.steps.iter();
        let mut next: Option<&Step> = steps.next();
        loop {
            let now = Instant::now();
            while let Some(step) = next.filter(|step| start + step.at <= now) {
                let late = now - (start + step.at);
                let (place, after) = (begun.len(), step.actions.iter().map(|it| it.counts_after).max());
                let settled = after.unwrap_or(Some(Duration::ZERO)).map(|after| now + after);
                begun.push(Begun { at: now, settled });
                workers.extend(
                    step.actions.iter().map(|action| {
                        (place, scope.spawn(move || (action.work)(bed).map(|()| Instant::now())))
                    }),
                );
                println!("{}", report::action(step, late.saturating_sub(LATE)));
                take_up(&mut open, place);
                next = steps.next();
            }
            for (place, worker) in workers.extract_if(.., |(_, worker)| worker.is_finished()) {
                let ended = worker.join().expect("an action does not panic")?;
                let settled = &mut begun[place].settled;
                *settled = settled.or(Some(ended));
            }
            let before = open.len();
            open.retain_mut(|open| {
                let one = open.one;
                let Some(settled) = begun[one.steps].settled else { return true };
                let outcome = open.outcome(begun[one.steps].at, settled, slack, poller.see(&one.condition));
                let Some(outcome) = outcome else { return true };
                println!("{}", report::outcome(one, &outcome));
                if let (0, Outcome::Broken { late, .. }) = (status, outcome) {
                    status = if late { 2 } else { 1 };
                }
                false
            });
            if open.len() < before {
                poller.want(open.iter().map(|open| &open.one.condition));
            }
            if now >= start + scenario.end && open.is_empty() && workers.is_empty() {
                return Ok(status);
            }
            thread::sleep(TICK);
        }
    })
}

/// An expectation that is not decided yet.
struct OpenExpectation<'s> {
    one: &'s Expectation,
    /// Since when it holds, if it has to last.
    held: Option<Duration>,
}

impl OpenExpectation<'_> {
    /// What becomes of it, if that is decided: first it has to hold, then to go on.
    fn outcome(
        &mut self,
        since: Instant,
        settled: Instant,
        slack: Duration,
        seen: Option<Observation>,
    ) -> Option<Outcome> {
        let one = self.one;
        let Some(held) = self.held else {
            return match outcome(one, since, settled, slack, seen)? {
                Outcome::Kept(after) if one.lasting > Duration::ZERO => {
                    self.held = Some(after);
                    None
                }
                decided @ (Outcome::Kept(_) | Outcome::Broken { .. }) => Some(decided),
            };
        };
        let seen = seen?;
        let (asked, known) =
            (seen.asked.saturating_duration_since(since), seen.known.saturating_duration_since(since));
        if asked >= held + one.lasting {
            return Some(Outcome::Kept(held));
        }
        if seen.holds != one.holds {
            self.held = None;
            let late = known > one.until + slack;
            return late.then_some(Outcome::Broken { late, after: known, why: "no longer so" });
        }
        None
    }
}

/// What becomes of an expectation, if that is decided. What was asked in time counts, though it
/// was known later; what was known before a time was so before it.
fn outcome(
    one: &Expectation,
    since: Instant,
    settled: Instant,
    slack: Duration,
    seen: Option<Observation>,
) -> Option<Outcome> {
    let after = |at: Instant| at.saturating_duration_since(since);
    let until = match one.when {
        When::Now | When::Throughout => since + one.until,
        When::Within | When::Between => since + one.until + slack,
    };
    let unknown = || {
        let over = Instant::now() > until.max(settled) + GRACE;
        over.then(|| Outcome::Broken { late: true, after: after(Instant::now()), why: "no answer" })
    };
    let Some(seen) = seen.filter(|seen| seen.asked >= settled) else { return unknown() };
    let so = seen.holds == one.holds;
    let broken = |late, why| Some(Outcome::Broken { late, after: after(seen.known), why });
    match one.when {
        When::Now if so => Some(Outcome::Kept(after(seen.known))),
        When::Now => broken(false, "not so"),
        When::Between if so && seen.known < since + one.from => broken(false, "too early"),
        When::Within | When::Between if seen.asked > until => broken(true, "not in time"),
        When::Within | When::Between if so => Some(Outcome::Kept(after(seen.known))),
        When::Throughout if seen.asked > until => Some(Outcome::Kept(one.until)),
        When::Throughout if !so && seen.known <= until => broken(false, "no longer so"),
        When::Within | When::Between | When::Throughout => None,
    }
}

#[cfg(test)]
mod tests {
    use super::super::condition::Condition;
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// An answer to a question asked at these milliseconds.
    fn decided(when: When, from: u32, until: u32, asked: u32, holds: bool) -> Option<Outcome> {
        let since = Instant::now();
        let (from, until) = (MS * from, MS * until);
        let (steps, text, simulated) = (0, String::new(), None);
        let one = Expectation {
            text,
            steps,
            when,
            from,
            until,
            lasting: Duration::ZERO,
            holds: true,
            condition: Condition::AllServed,
            simulated,
        };
        let seen = Observation { holds, asked: since + MS * asked, known: since + MS * (asked + 10) };
        outcome(&one, since, since + MS * 5, Duration::ZERO, Some(seen))
    }

    #[test]
    fn an_answer_asked_for_in_time_counts() {
        let kept = Some(Outcome::Kept(MS * 110));
        assert_eq!(decided(When::Within, 0, 100, 100, true), kept);
        assert_eq!(decided(When::Within, 0, 100, 100, false), None);
        assert!(matches!(decided(When::Within, 0, 100, 101, true), Some(Outcome::Broken { late: true, .. })));
        assert_eq!(decided(When::Within, 0, 100, 4, true), None, "before it was done");
        assert_eq!(decided(When::Between, 110, 200, 100, true), kept);
        assert!(matches!(
            decided(When::Between, 120, 200, 100, true),
            Some(Outcome::Broken { late: false, .. })
        ));
        assert_eq!(decided(When::Throughout, 0, 100, 101, false), Some(Outcome::Kept(MS * 100)));
        assert_eq!(decided(When::Throughout, 0, 100, 95, false), None, "it may have ended after its time");
        assert!(matches!(
            decided(When::Throughout, 0, 100, 50, false),
            Some(Outcome::Broken { late: false, .. })
        ));
        assert!(matches!(decided(When::Now, 0, 0, 50, false), Some(Outcome::Broken { late: false, .. })));
        assert_eq!(decided(When::Now, 0, 0, 100, true), kept);
    }

    #[test]
    fn what_has_to_last_is_kept_once_it_has() {
        let since = Instant::now();
        let one = Expectation {
            text: String::new(),
            steps: 0,
            when: When::Within,
            from: Duration::ZERO,
            until: MS * 100,
            lasting: MS * 50,
            holds: true,
            condition: Condition::AllServed,
            simulated: None,
        };
        let told = |answers: &[(u32, bool)]| {
            let mut open = OpenExpectation { one: &one, held: None };
            answers.iter().find_map(|&(at, holds)| {
                let seen = Observation { holds, asked: since + MS * at, known: since + MS * at };
                open.outcome(since, since, Duration::ZERO, Some(seen))
            })
        };
        assert_eq!(told(&[(40, true), (80, true), (90, true)]), Some(Outcome::Kept(MS * 40)));
        assert_eq!(told(&[(10, true), (50, false), (90, true), (145, true)]), Some(Outcome::Kept(MS * 90)));
        assert!(matches!(told(&[(90, true), (120, false)]), Some(Outcome::Broken { late: true, .. })));
    }
}
