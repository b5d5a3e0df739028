//! What a page shows closely, from a second play of its run: messages, and the states of hosts.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use rustc_hash::FxHashMap;
use serde::Serialize;
use standin_base::machine::Machine;

use super::data::Data;
use crate::check::{Checker, Violation};
use crate::kit::Kit;
use crate::outcome::Outcome;
use crate::run::Run;
use crate::trace::debug_text;
use crate::world::ids::HostId;
use crate::world::input_log::with_texts;
use crate::world::kept_messages::{KeptMessages, Message, place_of};
use crate::world::time::Moment;
use crate::world::{News, World};

/// Messages in a page, and those of the run that passes beside it. The simulator's guide states the first.
const MESSAGES_MAX: usize = 40_000;
const PASSING_MESSAGES_MAX: usize = 10_000;
/// Characters of a message.
const TEXT_MAX: usize = 240;
/// States of hosts in a page, and the lines of all together. Those at the cursor may have as many again.
const STATES_MAX: u64 = 160;
const LINES_MAX: usize = 150_000;

/// Sent, from, to, text, when it was read, why it was lost, the message that it answers.
#[cfg_attr(not(feature = "cli"), expect(unreachable_pub))]
pub type Arrow = (Moment, HostId, HostId, usize, Option<Moment>, Option<&'static str>, Option<usize>);

/// The times that a page looks at closely.
#[derive(Clone, Debug)]
pub(super) struct Interest {
    /// What is shown first, and the moment in it that matters most.
    focus: (Moment, Moment),
    cursor: Moment,
    end: Moment,
    /// The messages around these are kept.
    moments: Vec<Moment>,
    messages_max: usize,
}

impl Interest {
    /// The failure, if there is one, and both ends of each outage that the page lists.
    pub(super) fn of(data: &Data<'_>, failed_at: Option<Moment>) -> Self {
        let outages = data.stretches.iter().flat_map(|stretch| [stretch.from, stretch.to]);
        let moments = outages.chain([data.cursor]).chain(failed_at).collect();
        Self { focus: data.focus, cursor: data.cursor, end: data.end, moments, messages_max: MESSAGES_MAX }
    }

    /// The same times, in the run that passes.
    pub(super) fn in_passing_run(self) -> Self {
        Self { messages_max: PASSING_MESSAGES_MAX, ..self }
    }

    fn kept_messages(&self) -> KeptMessages {
        KeptMessages::new(&self.moments, self.messages_max)
    }

    /// When the states of so many hosts are taken, the earliest time last.
    fn state_times(&self, hosts: u64) -> Vec<Moment> {
        let times = STATES_MAX / 2 / hosts;
        let spread = |(from, to): (Moment, Moment)| {
            (1..=times).map(move |at| Moment(from.0 + to.since(from).0 * at / (times + 1)))
        };
        let mut due: Vec<_> = spread(self.focus)
            .chain(spread((Moment::START, self.end)))
            .chain([self.cursor, Moment(self.end.0.saturating_sub(1))])
            .collect();
        due.sort_unstable_by(|one, other| other.cmp(one));
        due.dedup();
        due
    }
}

/// Texts are named by their places in `words`.
#[derive(Debug, Default, Serialize)]
pub(super) struct CloseUp {
    words: Vec<String>,
    messages: Vec<Arrow>,
    messages_max: usize,
    /// Where messages were left out: between which times, and how many.
    left_out: Vec<(Moment, Moment, usize)>,
    /// What hosts are called in messages, if the protocol has names of its own.
    node_ids: BTreeSet<(String, HostId)>,
    /// When, whose, and its lines.
    states: Vec<(Moment, HostId, Vec<usize>)>,
    #[serde(skip)]
    places: FxHashMap<String, usize>,
}

impl CloseUp {
    /// Plays a run, and keeps its messages and states at the times of interest.
    pub(super) fn of<K: Kit>(
        mut run: Run<K>,
        interest: &Interest,
        play: impl FnOnce(Run<K>) -> Outcome,
    ) -> (Self, Outcome) {
        let messages = run.world.log_messages(interest.kept_messages());
        let close_up = Rc::<RefCell<Self>>::default();
        let due = interest.state_times(run.world.members().count() as u64);
        run.checkers.push(Box::new(StateSampler { due, cursor: interest.cursor, kept: close_up.clone() }));

        let outcome = play(run);

        let messages = messages.take();
        let mut close_up = Self { node_ids: messages.node_ids, ..close_up.take() };
        close_up.add_messages(messages.kept, interest, Moment(outcome.simulated.0));
        (close_up, outcome)
    }

    /// Of all messages in order, each with its text, and states that are known already.
    pub(super) fn of_recorded(
        messages: Vec<(Arrow, String)>,
        states: &[(Moment, HostId, String)],
        interest: &Interest,
    ) -> Self {
        let mut kept = interest.kept_messages();
        for (number, ((sent, from, to, _, read, lost, cause), text)) in messages.into_iter().enumerate() {
            let end = read.map(Ok).or(lost.map(Err));
            kept.add(Message { number, sent, from, to, text, end, cause });
        }

        let mut close_up = Self::default();
        close_up.add_messages(kept, interest, interest.end);
        for (at, host, text) in states {
            let lines = text.lines().map(|line| close_up.place(line)).collect();
            close_up.states.push((*at, *host, lines));
        }
        close_up
    }

    /// Adds the messages of a run that lasted until `end`, and notes the gaps between them.
    fn add_messages(&mut self, kept: KeptMessages, interest: &Interest, end: Moment) {
        let count = kept.count();
        let messages = kept.finish();
        self.messages_max = interest.messages_max;

        let mut next_number = 0;
        let mut last_sent = Moment::START;
        for message in &messages {
            if message.number > next_number {
                self.left_out.push((last_sent, message.sent, message.number - next_number));
            }
            next_number = message.number + 1;
            last_sent = message.sent;

            let text = self.place(&shortened(with_texts(&message.text)));
            let read = message.end.and_then(Result::ok);
            let lost = message.end.and_then(Result::err);
            let cause = message.cause.and_then(|number| place_of(&messages, number));
            self.messages.push((message.sent, message.from, message.to, text, read, lost, cause));
        }
        if count > next_number {
            self.left_out.push((last_sent, end, count - next_number));
        }
    }

    fn place(&mut self, text: &str) -> usize {
        *self.places.entry(text.to_owned()).or_insert_with(|| {
            self.words.push(text.to_owned());
            self.words.len() - 1
        })
    }
}

fn shortened(mut text: String) -> String {
    if let Some((length, _)) = text.char_indices().nth(TEXT_MAX) {
        text.replace_range(length.., "…");
    }
    text
}

/// Checks nothing: it is asked at the moments that it names, the last of `due` first.
struct StateSampler {
    due: Vec<Moment>,
    cursor: Moment,
    kept: Rc<RefCell<CloseUp>>,
}

impl<M: Machine> Checker<M> for StateSampler {
    fn name(&self) -> &'static str {
        "states"
    }

    fn news(&mut self, _: &World<M>, _: &News<M>) -> Result<(), Violation> {
        Ok(())
    }

    fn due(&self) -> Option<Moment> {
        self.due.last().copied()
    }

    fn look(&mut self, world: &World<M>) -> Result<(), Violation> {
        // Earlier states must not take the room of those that matter most.
        let limit = if self.due.pop() == Some(self.cursor) { 2 * LINES_MAX } else { LINES_MAX };
        let mut kept = self.kept.borrow_mut();
        for host in world.members() {
            if kept.states.iter().map(|(.., lines)| lines.len()).sum::<usize>() < limit {
                let text = world.host(host).machine().map_or("no daemon runs".to_owned(), debug_text::told);
                let lines = text.lines().map(|line| kept.place(line)).collect();
                kept.states.push((world.now(), host, lines));
            }
        }
        Ok(())
    }
}
