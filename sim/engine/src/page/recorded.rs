//! The page of an incident that real daemons have recorded.

use std::io::{self, Write};
use std::net::IpAddr;

use super::close_up::{Arrow, CloseUp, Interest};
use super::data::Data;
use super::{Heading, Reported, Stretch, Summary, fill, stretches};
use crate::outcome::Outcome;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// What such a page has beyond an outcome.
pub struct Recorded {
    /// What to call each host.
    pub hosts: Vec<String>,
    /// Time 0, in microseconds since 1970.
    pub began: i64,
    /// From when to when an address was not configured. That is no downtime.
    pub removed: Vec<(IpAddr, Moment, Moment)>,
    /// The figures of the text report.
    pub reported: Reported,
    /// All of its outages and split brains.
    pub stretches: Vec<Stretch>,
    /// What is shown first.
    pub focus: (Moment, Moment),
    /// The moment in it that matters most.
    pub cursor: Moment,
    /// All messages in the order of time, each with its text.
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
    let mut data = Data::new(heading, outcome, recording, &recorded.reported);
    (data.summary, data.focus, data.cursor) = (summary, recorded.focus, recorded.cursor);
    (data.recorded, data.began) = (Some(recorded.hosts), Some(recorded.began));
    for (address, from, to) in recorded.removed {
        let name = address.to_string();
        data.services.iter_mut().filter(|it| it.name == name).for_each(|it| it.removed.push((from, to)));
    }
    data.stretches = stretches::worst(recorded.stretches);
    data.close_up = CloseUp::of_recorded(recorded.messages, &recorded.states, &Interest::of(&data, None));
    fill(heading, &data, out)
}
