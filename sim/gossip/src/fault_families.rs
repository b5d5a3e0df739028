//! What a seed may draw of a gossip cluster's own.

use standin_base::rng::Rng;
use standin_gossip::slots::SLOTS;
use standin_sim_engine::plan::fault_families::{self, host, s, settings_on};
use standin_sim_engine::plan::{Family, Setup, StepAction, Tuning};
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::ids::HostId;

use super::verbs::{Action, FailoverMode, Write};

/// Slots that are written; those that change hands by command are others.
const WRITTEN: u64 = 8;

/// Two of one cluster.
fn two(rng: &mut Rng, setup: &Setup) -> Option<(HostId, HostId)> {
    let is_one = !setup.settings.iter().any(|(name, value)| name == "clusters" && value != "1");
    if is_one { fault_families::two(rng, setup) } else { None }
}

fn step(action: Action) -> Option<StepAction<Action>> {
    Some(StepAction::Protocol(action))
}

/// Append only: a family's place is its stream.
pub(super) const FAMILIES: &[Family<Action>] = &[
    Family::new("write", (s(0), s(5)), |rng, setup| {
        let slot = (rng.below(WRITTEN) * u64::from(SLOTS) / WRITTEN) as u16;
        let (value, times, at) = (rng.below(1_000), rng.between(1, 30) as u32, host(rng, setup));
        step(Action::Write(Write { slot, value, times, at: Some(at) }))
    }),
    Family::new("failover", (s(1), s(30)), |rng, setup| {
        let host = host(rng, setup);
        let how = [FailoverMode::Default, FailoverMode::Default, FailoverMode::Force, FailoverMode::Takeover]
            [rng.below(4) as usize];
        step(Action::Failover(host, how))
    }),
    Family::new("meet", (s(0), s(0)), |rng, setup| {
        let (one, other) = two(rng, setup)?;
        step(Action::Meet(one, other))
    }),
    Family::new("forget", (s(5), s(90)), |rng, setup| {
        let everywhere = rng.chance(300_000);
        let (one, whom) = two(rng, setup)?;
        step(Action::Forget(if everywhere { Target::All } else { Target::One(one) }, whom))
    }),
    Family::new("retire", (s(5), s(90)), |rng, setup| {
        let (host, hard) = (host(rng, setup), rng.chance(300_000));
        step(Action::Retire(host, hard))
    }),
    Family::new("import", (s(1), s(20)), |rng, setup| {
        let (slot, to) = (rng.between(100, 120) * 111 + 3, host(rng, setup));
        step(Action::Import(slot as u16, to))
    }),
    Family::new("bumpepoch", (s(0), s(0)), |rng, setup| step(Action::BumpEpoch(host(rng, setup)))),
    Family::new("clean-stop", (s(10), s(60)), |rng, setup| step(Action::Stop(Target::One(host(rng, setup))))),
];

/// Node timeouts from a second to the usual fifteen, two masters to five, a witness now and
/// then, one cluster in four begun from nothing.
pub(super) fn draw_settings(rng: &mut Rng) -> Vec<(String, String)> {
    let mut settings = settings_on([
        (
            true,
            "node-timeout",
            [1_000, 2_000, 2_000, 5_000, 5_000, 15_000][rng.below(6) as usize].to_string(),
        ),
        (true, "masters", [2, 3, 3, 3, 4, 5][rng.below(6) as usize].to_string()),
        (rng.chance(200_000), "witnesses", "1".into()),
        (rng.chance(250_000), "start", "fresh".into()),
        (rng.chance(500_000), "names", "random".into()),
        (rng.chance(70_000), "clusters", "2".into()),
        (rng.chance(200_000), "full-coverage", "0".into()),
    ]);
    let stays = rng.chance(200_000);
    settings.extend(settings_on([
        (stays, "migration", "0".into()),
        (rng.chance(200_000) && !stays, "migration-barrier", "0".into()),
        (rng.chance(250_000), "validity-factor", "0".into()),
        (true, "repl-ping", rng.between(1, 10).to_string()),
    ]));
    // From a copy, so that later draws stay as they were.
    let mut rng = rng.clone();
    let timeout = ["same", "adopted", "adopted", "15000"][rng.below(4) as usize];
    let has_witness = settings.iter().any(|(name, _)| name == "witnesses");
    settings.extend(settings_on([
        (has_witness && timeout != "same", "witness-timeout", timeout.into()),
        (has_witness && rng.chance(400_000), "witness-slot", "none".into()),
        (has_witness && rng.chance(400_000), "witness-coverage", "adopted".into()),
    ]));
    settings
}

/// Options as operators have them.
pub(super) const TUNING: Tuning = &[
    ("full-coverage", &["0", "1"]),
    ("migration", &["0", "1"]),
    ("migration-barrier", &["0", "2"]),
    ("node-timeout", &["500", "3000", "30000", "60000"]),
    ("repl-ping", &["1", "30"]),
    ("sparing-from", &["1"]),
    ("validity-factor", &["0", "1", "50"]),
    ("witnesses", &["0", "1", "2"]),
];
