//! The trace of an incident, and a daemon's state at a moment: as for a seed.

use standin_cluster::Notice;
use standin_core::machine::{Datagram, Effect, Noticed as _};
use standin_leases::message::text::Names;
use standin_recording::events::Event;
use standin_recording::player::{Daemon, Given};
use standin_recording::printable;
use standin_sim_cluster::text;

use super::observe::Source;
use super::play::{play, restore};
use super::{Incident, timeline};
use crate::trace::{Line, debug_text};
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// The most characters of an input or effect.
const TEXT_MAX: usize = 400;

impl Incident<'_> {
    /// Faults and notices in the order of time, and from `inputs_from` on each input and effect too.
    pub(crate) fn trace(&self, inputs_from: Moment) -> Vec<Line> {
        let mut lines = Vec::new();
        for fault in &self.faults {
            for (at, step) in [(fault.at, fault.step())].into_iter().chain(fault.undoing()) {
                lines.push((at, None, step.verb, printable(&step.arguments)));
            }
        }
        for run in &self.runs {
            let of_notice = |at: u64, notice: &Notice| {
                (
                    run.clock.moment(at),
                    Some(run.host),
                    Notice::KINDS[notice.kind()],
                    printable(&notice.to_string()),
                )
            };
            let has_inputs = inputs_from <= run.end() && run.played.skipped.is_none();
            let from = if has_inputs { run.clock.local(inputs_from) } else { u64::MAX };
            for (at, event) in
                run.seen.events.iter().filter(|(at, _)| !(from..=run.played.reached).contains(at))
            {
                if let Event::Logged(line) = event {
                    lines.push((
                        run.clock.moment(*at),
                        Some(run.host),
                        &line.kind[..],
                        printable(&line.text),
                    ));
                }
            }
            let Some(mut player) = (from < u64::MAX).then(|| restore(&run.part, from).ok()).flatten() else {
                continue;
            };
            play(&run.part, &mut player, (from, run.played.reached), &mut |turn| {
                if turn.at < from {
                    return;
                }
                let line = |kind, text| (run.clock.moment(turn.at), Some(run.host), kind, text);
                lines.push(line("input", input_in_words(turn.given)));
                lines.extend(turn.effects.iter().map(|effect| {
                    if let Effect::Notice(notice) = effect {
                        of_notice(turn.at, notice)
                    } else {
                        line("effect", effect_in_words(effect))
                    }
                }));
                lines.extend(
                    turn.datagrams.iter().map(|datagram| line("effect", datagram_in_words("to", datagram))),
                );
            });
        }
        lines.sort_by_key(|(at, ..)| *at);
        let states = timeline::states(self);
        let line = |(at, host, kind, text): (Moment, _, &str, _)| Line {
            at,
            host,
            columns: columns(&states, at),
            kind: printable(kind),
            text,
            hash: 0,
        };
        lines.into_iter().map(line).collect()
    }

    /// All that a host's daemon knew at a moment.
    pub(crate) fn state(&self, host: HostId, at: Moment) -> String {
        let Some(run) = self
            .runs_of(host)
            .filter(|run| {
                run.start() <= at && at <= run.end() + standin_core::time::Duration(run.seen.gap_max)
            })
            .last()
        else {
            return "no recording of this time".into();
        };
        if run.seen.source != Source::Replay && run.clock.local(at) >= run.played.reached {
            return "this time was not replayed: use the build that recorded it".into();
        }
        let until = run.clock.local(at).min(run.played.reached);
        restore(&run.part, until).map_or_else(std::convert::identity, |mut player| {
            play(&run.part, &mut player, (until, until), &mut |_| ());
            debug_text::told(player.machine().as_ref())
        })
    }
}

/// One character for each host.
pub(super) fn columns(states: &[Vec<(Moment, char)>], at: Moment) -> String {
    states
        .iter()
        .map(|changes| changes[changes.partition_point(|(since, _)| *since <= at).saturating_sub(1)].1)
        .collect()
}

pub(super) fn input_in_words(given: &Given<'_>) -> String {
    match given {
        Given::Datagram(datagram) => datagram_in_words("from", datagram),
        Given::Input(input) => shortened(&text::input(input)),
    }
}

pub(super) fn effect_in_words(effect: &Effect<Daemon>) -> String {
    shortened(&text::effect(effect))
}

pub(super) fn datagram_in_words(direction: &str, datagram: &Datagram) -> String {
    format!("datagram {direction} {}: {}", datagram.peer, message_in_words(&datagram.bytes, &|_| None))
}

pub(super) fn message_in_words(bytes: &[u8], names: Names<'_>) -> String {
    shortened(&text::message_with_names(bytes, names))
}

fn shortened(text: &str) -> String {
    printable(&text.chars().take(TEXT_MAX).collect::<String>())
}
