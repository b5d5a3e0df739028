//! The page of an incident that real daemons have recorded.

use std::io::{self, Write};

use super::close_up::{Arrow, CloseUp};
use super::data::Data;
use super::{Heading, Summary, fill};
use crate::outcome::Outcome;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// What such a page has beyond an outcome.
pub struct Recorded {
    /// What to call each host.
    pub hosts: Vec<String>,
    /// What is shown first.
    pub focus: (Moment, Moment),
    /// The moment in it that matters most.
    pub cursor: Moment,
    /// Each with its text.
    pub messages: Vec<(Arrow, String)>,
    /// The states of machines, as text.
    pub states: Vec<(Moment, HostId, String)>,
}

/// Writes the page of a recorded incident.
pub fn write_recorded(
    heading: Heading<'_>,
    summary: Summary,
    recorded: Recorded,
    outcome: &Outcome,
    out: &mut dyn Write,
) -> io::Result<()> {
    let recording = outcome.recording.as_ref().ok_or_else(|| io::Error::other("there is no timeline"))?;
    let mut data = Data::new(heading, outcome, recording);
    (data.summary, data.focus, data.cursor) = (summary, recorded.focus, recorded.cursor);
    data.close_up = CloseUp::of_recorded(recorded.messages, &recorded.states);
    data.recorded = Some(recorded.hosts);
    fill(heading, &data, out)
}
