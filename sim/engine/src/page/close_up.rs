//! What a page shows closely, from a second play of its run: messages, and the states of hosts.

use std::cell::RefCell;
use std::rc::Rc;

use rustc_hash::FxHashMap;
use serde::Serialize;
use standin_base::machine::Machine;

use crate::check::{Checker, Violation};
use crate::kit::Kit;
use crate::outcome::Outcome;
use crate::run::Run;
use crate::trace::debug_text;
use crate::world::ids::HostId;
use crate::world::input_log::with_texts;
use crate::world::time::Moment;
use crate::world::{News, World};

/// Messages in a page, and characters of each.
const MESSAGES_MAX: usize = 4_000;
const TEXT_MAX: usize = 160;
/// States of hosts in a page, and the lines of all together.
const STATES_MAX: u64 = 160;
const LINES_MAX: usize = 150_000;

/// Sent, from, to, text, when it was read, why it was lost, the message that it answers.
#[cfg_attr(not(feature = "cli"), expect(unreachable_pub))]
pub type Arrow = (Moment, HostId, HostId, usize, Option<Moment>, Option<&'static str>, Option<usize>);

/// Texts are named by their places in `words`.
#[derive(Debug, Default, Serialize)]
pub(super) struct CloseUp {
    words: Vec<String>,
    messages: Vec<Arrow>,
    /// When, whose, and its lines.
    states: Vec<(Moment, HostId, Vec<usize>)>,
    #[serde(skip)]
    places: FxHashMap<String, usize>,
}

impl CloseUp {
    /// Plays a run that lasts until `end`, and keeps of the time `shown` the messages nearest to `moment`.
    pub(super) fn of<K: Kit>(
        mut run: Run<K>,
        shown: (Moment, Moment),
        moment: Moment,
        end: Moment,
        play: impl FnOnce(Run<K>) -> Outcome,
    ) -> (Self, Outcome) {
        let (messages, kept) = (run.world.log_messages(shown), Rc::<RefCell<Self>>::default());
        let hosts = run.world.members().count() as u32;
        let times = STATES_MAX / 2 / u64::from(hosts);
        let spread = |(from, to): (Moment, Moment)| {
            (1..=times).map(move |at| Moment(from.0 + to.since(from).0 * at / (times + 1)))
        };
        let mut due: Vec<_> = spread(shown)
            .chain(spread((Moment::START, end)))
            .chain([moment, Moment(end.0.saturating_sub(1))])
            .collect();
        due.sort_unstable_by(|one, other| other.cmp(one));
        due.dedup();
        run.checkers.push(Box::new(StateSampler { due, kept: kept.clone() }));
        let outcome = play(run);
        let (mut kept, all) = (kept.take(), messages.take().all);
        let first = all
            .partition_point(|it| it.sent < moment)
            .saturating_sub(MESSAGES_MAX / 2)
            .min(all.len().saturating_sub(MESSAGES_MAX));
        for it in all.iter().skip(first).take(MESSAGES_MAX) {
            let text = kept.place(&with_texts(&it.text).chars().take(TEXT_MAX).collect::<String>());
            let cause = it.cause.and_then(|cause| cause.checked_sub(first));
            let (read, lost) = (it.end.and_then(Result::ok), it.end.and_then(Result::err));
            kept.messages.push((it.sent, it.from, it.to, text, read, lost, cause));
        }
        (kept, outcome)
    }

    /// Of messages, each with its text, and states that are known already.
    pub(super) fn of_recorded(messages: Vec<(Arrow, String)>, states: &[(Moment, HostId, String)]) -> Self {
        let mut kept = Self::default();
        for (mut arrow, text) in messages {
            arrow.3 = kept.place(&text.chars().take(TEXT_MAX).collect::<String>());
            kept.messages.push(arrow);
        }
        for (at, host, text) in states {
            let lines = text.lines().map(|line| kept.place(line)).collect();
            kept.states.push((*at, *host, lines));
        }
        kept
    }

    fn place(&mut self, text: &str) -> usize {
        *self.places.entry(text.to_owned()).or_insert_with(|| {
            self.words.push(text.to_owned());
            self.words.len() - 1
        })
    }
}

/// Checks nothing: it is asked at the moments that it names, the last of `due` first.
struct StateSampler {
    due: Vec<Moment>,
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
        self.due.pop();
        let mut kept = self.kept.borrow_mut();
        for host in world.members() {
            if kept.states.iter().map(|(.., lines)| lines.len()).sum::<usize>() < LINES_MAX {
                let text = world.host(host).machine().map_or("no daemon runs".to_owned(), debug_text::told);
                let lines = text.lines().map(|line| kept.place(line)).collect();
                kept.states.push((world.now(), host, lines));
            }
        }
        Ok(())
    }
}
