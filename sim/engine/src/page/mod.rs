//! One HTML file about a run: who served what and what was done to which host, over time, to zoom into.
//!
//! The file needs nothing else: `data` becomes JSON in it, and the styles and scripts beside this file are
//! copied into it. `summary` is the verdict, `reported` and `service` have the figures, `stretches` finds what a reader should see
//! first, and `trace_lines` chooses what of a long trace is kept.

mod close_up;
mod data;
mod operations;
#[cfg(feature = "cli")]
mod recorded;
mod reported;
mod service;
mod stretches;
mod summary;
mod trace_lines;

use std::io::{self, Write};

#[cfg(feature = "cli")]
#[doc(hidden, alias = "internal")]
pub use self::close_up::Arrow;
use self::close_up::{CloseUp, Interest};
use self::data::{Data, Downtime};
#[cfg(feature = "cli")]
#[doc(hidden, alias = "internal")]
pub use self::recorded::{Recorded, write_recorded};
#[doc(hidden, alias = "internal")]
pub use self::reported::{Interval, Reported, ServiceFigures};
#[doc(hidden, alias = "internal")]
pub use self::stretches::Stretch;
#[doc(hidden, alias = "internal")]
pub use self::summary::Summary;
#[doc(hidden, alias = "internal")]
pub use self::summary::Tone;
use crate::branches::explore;
use crate::kit::Kit;
use crate::outcome::Outcome;
use crate::plan::Plan;
use crate::recording::Recording;
use crate::run::{Run, play_in};
use crate::world::time::Moment;

/// The page around styles, data and scripts; each goes where its name stands between `{{` and `}}`.
const FRAME: &str = include_str!("page.html");
#[doc(hidden, alias = "internal")]
pub const STYLE: &str = include_str!("page.css");
/// In the order in which they need each other.
const SCRIPTS: &[&str] = &[
    include_str!("run.js"),
    include_str!("names.js"),
    include_str!("view.js"),
    include_str!("location.js"),
    include_str!("paint.js"),
    include_str!("figures.js"),
    include_str!("lanes.js"),
    include_str!("operations.js"),
    include_str!("history.js"),
    include_str!("filter.js"),
    include_str!("input.js"),
    include_str!("events.js"),
    include_str!("states.js"),
    include_str!("arrows.js"),
    include_str!("start.js"),
];

/// What a page tells besides the run itself.
#[derive(Clone, Copy, Debug, serde::Serialize)]
pub struct Heading<'a> {
    /// What the run is called: `seed 42`, or a scenario's title.
    pub title: &'a str,
    /// The command that runs it again.
    pub again: &'a str,
    /// The one that prints its whole trace.
    pub traced: &'a str,
}

/// Writes the page about a run.
///
/// # Errors
/// If `out` takes no more.
pub fn write(
    heading: Heading<'_>,
    outcome: &Outcome,
    recording: &Recording,
    out: &mut dyn Write,
) -> io::Result<()> {
    fill(heading, &Data::new(heading, outcome, recording, &Reported::of_scenario(outcome)), out)
}

/// What the page of a rehearsal has in addition.
#[derive(Debug, serde::Serialize)]
#[doc(hidden, alias = "internal")]
pub struct ForOperators<'a> {
    /// What to call each host instead of `n0`, `n1` and so on.
    pub hosts: Vec<String>,
    /// Of `table`.
    pub caption: String,
    /// The figures of this run, under a heading.
    pub table: Vec<[String; 4]>,
    /// Other pages, and what to call them.
    pub links: Vec<(String, String)>,
    pub assumed: &'a [String],
    /// Where the initial view begins.
    pub begin: Option<Moment>,
}

/// [`write()`] for operators, with the caller's verdict and figures.
#[doc(hidden, alias = "internal")]
pub fn write_with(
    heading: Heading<'_>,
    summary: Summary,
    rehearsal: ForOperators<'_>,
    reported: &Reported,
    outcome: &Outcome,
    out: &mut dyn Write,
) -> io::Result<()> {
    let recording = outcome.recording.as_ref().ok_or_else(|| io::Error::other("the run was not recorded"))?;
    let mut data = Data::new(heading, outcome, recording, reported);
    data.focus = rehearsal.begin.map_or(data.focus, |begin| (begin, data.end));
    (data.summary, data.rehearsal) = (summary, Some(rehearsal));
    fill(heading, &data, out)
}

/// [`write()`] for the recorded `outcome` of a plan, which is played again for its messages, states and branches.
///
/// # Errors
/// If `out` takes no more, or the outcome has no recording.
pub fn write_plan<K: Kit>(
    heading: Heading<'_>,
    outcome: &Outcome,
    plan: &Plan<K::Action>,
    out: &mut dyn Write,
) -> io::Result<()> {
    let kit = K::new(&plan.setup).map_err(io::Error::other)?;
    let reported = Reported::of_seed(&kit, plan);
    write_replayed::<K>(heading, outcome, &reported, Some(plan), |run| play_in(run, plan, Moment::NEVER), out)
}

/// The same for a scenario that `play` repeats; without a plan it has no branches.
pub(crate) fn write_closely<K: Kit>(
    heading: Heading<'_>,
    outcome: &Outcome,
    plan: Option<&Plan<K::Action>>,
    play: impl FnOnce(Run<K>) -> Outcome,
    out: &mut dyn Write,
) -> io::Result<()> {
    write_replayed::<K>(heading, outcome, &Reported::of_scenario(outcome), plan, play, out)
}

fn write_replayed<K: Kit>(
    heading: Heading<'_>,
    outcome: &Outcome,
    reported: &Reported,
    plan: Option<&Plan<K::Action>>,
    play: impl FnOnce(Run<K>) -> Outcome,
    out: &mut dyn Write,
) -> io::Result<()> {
    let recording = outcome.recording.as_ref().ok_or_else(|| io::Error::other("the run was not recorded"))?;
    let (setup, kit) = (&recording.setup, || K::new(&recording.setup).map_err(io::Error::other));
    let (branches, passed) = (plan.and_then(|plan| explore::<K>(plan, outcome)), &mut None);
    let mut data = Data::new(heading, outcome, recording, reported);
    if let Some(branches) = &branches {
        (data.certain, data.cursor) = (Some((branches.avoidable, branches.certain)), branches.certain);
        if data.cursor < data.focus.0 || data.focus.1 < data.end {
            data.focus = stretches::around(data.cursor, data.end);
        }
    }
    let Data { focus, cursor, end, .. } = data;
    let interest = Interest::of(&data, outcome.failed_at);
    let mut run = Run::new(kit()?, setup, false);
    let explanation = run.explain();
    data.close_up = CloseUp::of(run, &interest, play).0;
    let explanation = explanation.take();
    data.summary = Summary::of(outcome, &explanation);
    data.downtime = Downtime::of(&explanation, reported.length);
    data.operations = operations::nearest(explanation.operations, outcome.failed_at.unwrap_or(cursor));
    data.focus = operations::focus(&data.operations, end).unwrap_or(focus);
    if let Some((title, plan)) = branches.as_ref().and_then(|it| it.passing.as_ref()) {
        let (close_up, outcome) =
            CloseUp::of(Run::recorded(kit()?, setup), &interest.in_passing_run(), |run| {
                play_in(run, plan, Moment::NEVER)
            });
        let outcome = &*passed.insert(outcome);
        data.passing = outcome.recording.as_ref().map(|recording| {
            let mut passing = Data::new(Heading { title, ..heading }, outcome, recording, reported);
            passing.close_up = close_up;
            Box::new(passing)
        });
    }
    fill(heading, &data, out)
}

fn fill(heading: Heading<'_>, data: &Data<'_>, out: &mut dyn Write) -> io::Result<()> {
    let data = serde_json::to_string(data)?;
    let mut rest = FRAME;
    while let Some((before, after)) = rest.split_once("{{") {
        let (name, after) = after.split_once("}}").unwrap_or((after, ""));
        out.write_all(before.as_bytes())?;
        match name {
            "title" => out.write_all(escaped(heading.title).as_bytes())?,
            "style" => out.write_all(STYLE.as_bytes())?,
            // Inside JSON's strings alone stands a `<`, which could end the script.
            "data" => out.write_all(data.replace('<', "\\u003c").as_bytes())?,
            _ => SCRIPTS.iter().try_for_each(|script| out.write_all(script.as_bytes()))?,
        }
        rest = after;
    }
    out.write_all(rest.as_bytes())
}

/// Text as HTML shows it.
#[doc(hidden, alias = "internal")]
pub fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
