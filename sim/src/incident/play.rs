//! Replays one run of a daemon, and compares each decision with the recorded one.

use std::fmt;

use standin_cluster::Cluster;
use standin_core::machine::{Datagram, Depth, Effect, Machine as _};
use standin_core::time::Instant;
use standin_recording::file::Part;
use standin_recording::player::{Daemon, Given, Player};
use standin_recording::record::{Record, records};
use standin_recording::{decisions, printable};

use super::trace::{datagram_in_words, effect_in_words, input_in_words};
use standin_sim_engine::panics::guarded;

/// One input, and what has come of it.
pub(crate) struct Turn<'t, 'a> {
    pub(super) at: u64,
    pub(super) record: &'t Record<'a>,
    pub(super) given: &'t Given<'a>,
    pub(super) effects: &'t [Effect<Daemon>],
    pub(super) datagrams: &'t [Datagram],
    /// Afterwards.
    pub(super) cluster: &'t Cluster,
}

/// How a replay has gone.
#[derive(Debug, Default)]
pub(crate) struct Played {
    pub(crate) inputs: u64,
    /// How many were compared, and are identical.
    pub(crate) decisions: u64,
    /// The time of the last input.
    pub(super) reached: u64,
    pub(crate) stop: Option<Stop>,
    /// Why a recording of another build was not replayed.
    pub(super) skipped: Option<String>,
}

impl Played {
    pub(super) fn skipped(why: String) -> Self {
        Self { skipped: Some(why), ..Self::default() }
    }
}

/// Why a replay has stopped early.
#[derive(Debug)]
pub(crate) enum Stop {
    Difference { input: String, recorded: String, replayed: String },
    Panic(String),
    Undecodable(String),
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Difference { input, recorded, replayed } => {
                write!(
                    f,
                    "a decision differs\n  input:    {input}\n  recorded: {recorded}\n  replayed: {replayed}"
                )
            }
            Self::Panic(said) => write!(f, "the machine panics: {}", printable(said)),
            Self::Undecodable(why) => f.write_str(&printable(why)),
        }
    }
}

/// The machine at the last snapshot at or before a time, or else at the first.
pub(super) fn restore(part: &Part<'_>, at: u64) -> Result<Player, String> {
    let Ok((Record::Snapshot { state, .. }, _)) = Record::read(&part.frames[part.snapshot_before(at)..])
    else {
        unreachable!("a part knows where its snapshots are");
    };
    Player::restore(state).map_err(|why| printable(&why))
}

/// Replays from `player`, which is the state at the last snapshot before `from`, up to the last input at or before `until`.
///
/// It continues from each later snapshot, so that an incomplete one would show as a difference.
pub(crate) fn play<'a>(
    part: &Part<'a>,
    player: &mut Player,
    (from, until): (u64, u64),
    each: &mut dyn FnMut(Turn<'_, 'a>),
) -> Played {
    let mut played = Played { reached: part.first, ..Played::default() };
    let panicked = guarded(|| {
        played.stop =
            play_records(&part.frames[part.snapshot_before(from)..], player, until, &mut played, each).err();
        if part.crashed && played.stop.is_none() && played.reached == part.last {
            // The daemon checks its invariants after an input.
            player.machine().check(Depth::Whole);
        }
    });
    played.stop = panicked.err().map(Stop::Panic).or(played.stop);
    played
}

fn play_records<'a>(
    frames: &'a [u8],
    player: &mut Player,
    until: u64,
    played: &mut Played,
    each: &mut dyn FnMut(Turn<'_, 'a>),
) -> Result<(), Stop> {
    let is_relevant = |record: &Record<'_>| !matches!(record, Record::Mark { .. } | Record::End { .. });
    let mut all = records(frames).skip(1).map(|(_, record)| record).filter(is_relevant);
    let mut decided = Vec::new();
    while let Some(record) = all.next() {
        if let Record::Snapshot { state, .. } = record {
            *player = Player::restore(state).map_err(Stop::Undecodable)?;
            continue;
        }
        let at = record
            .input_time()
            .ok_or_else(|| Stop::Undecodable("decisions are recorded without an input".into()))?;
        if at > until {
            break;
        }
        let given = Given::of(&record).map_err(Stop::Undecodable)?;
        played.reached = at;
        let (effects, datagrams) = player.play(Instant(at), given.clone());
        decisions::encode(player.machine(), &effects, &datagrams, &mut decided);
        match all.next() {
            Some(Record::Decisions(recorded)) => {
                if let Some(place) = decisions::first_difference(recorded, &decided) {
                    let mut asked = effects
                        .iter()
                        .map(effect_in_words)
                        .chain(datagrams.iter().map(|one| datagram_in_words("to", one)));
                    let words = asked.nth(place).map(|words| format!(": {words}")).unwrap_or_default();
                    let (recorded, replayed) =
                        (decisions::describe(recorded, place), decisions::describe(&decided, place) + &words);
                    return Err(Stop::Difference { input: input_in_words(&given), recorded, replayed });
                }
                played.decisions += decisions::count(recorded) as u64;
            }
            Some(_) => return Err(Stop::Undecodable("an input is recorded without its decisions".into())),
            // The recording ends before the daemon had decided.
            None => {}
        }
        played.inputs += 1;
        each(Turn {
            at,
            record: &record,
            given: &given,
            effects: &effects,
            datagrams: &datagrams,
            cluster: player.machine().as_ref(),
        });
    }
    Ok(())
}
