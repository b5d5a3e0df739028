//! A peer's settings, and the two that every peer has.

use siphasher::sip::SipHasher13;
use standin_base::host::Fact;
use standin_base::rng::Rng;
use standin_base::text::parse_duration;
use standin_base::time::Duration;

use super::{Peer, simulated};
use crate::kit::WrongSetting;
use crate::kit_helpers::switch;
use crate::plan::Setup;
use crate::plan::fault_families::pick;
use crate::world::disk::Disk;

/// `off`, `on`, or the names of the points to enable, with commas between them.
const BUGGIFY: &str = "buggify";
/// The longest time that a sync takes.
const SYNC_TIME: &str = "sync-time";
const SYNC_TIME_MAX: Duration = Duration::from_secs(60);

/// The value that was given or drawn.
pub(super) fn given<'s>(setup: &'s Setup, name: &str) -> Option<&'s str> {
    setup.settings.iter().rfind(|it| it.0 == name).map(|it| it.1.as_str())
}

/// The value of a setting that every peer has, unless this one uses its name for its own.
fn built_in<'s, P: Peer>(setup: &'s Setup, name: &str) -> Option<&'s str> {
    given(setup, name).filter(|_| P::SETTINGS.iter().all(|it| it.0 != name))
}

pub(super) fn validate<P: Peer>(setup: &Setup) -> Result<(), WrongSetting> {
    for (name, value) in &setup.settings {
        let expected = match P::SETTINGS.iter().find(|it| it.0 == name) {
            Some((_, values)) => (!values.contains(&value.as_str())).then(|| values.join(" or ")),
            None if name == BUGGIFY => None,
            None if name == SYNC_TIME => {
                let is_valid = parse_duration(value).is_ok_and(|time| time <= SYNC_TIME_MAX);
                (!is_valid).then(|| format!("a duration of at most {SYNC_TIME_MAX}"))
            }
            None => {
                let names: Vec<_> = P::SETTINGS.iter().map(|it| it.0).chain([BUGGIFY, SYNC_TIME]).collect();
                return Err(WrongSetting::unknown(name, &names));
            }
        };
        expected.map_or(Ok(()), |expected| Err(WrongSetting::value(name, value, &expected)))?;
    }
    if setup.nodes <= P::CLIENTS {
        let expected = format!("more than {}, the number of client hosts", P::CLIENTS);
        return Err(WrongSetting::value("nodes", &setup.nodes.to_string(), &expected));
    }
    let unknown = setup.plant.as_deref().filter(|plant| P::PLANTS.iter().all(|it| it.0 != *plant));
    unknown.map_or(Ok(()), |plant| Err(WrongSetting::plant(plant)))
}

/// Draws every setting, and leaves out those that have their default.
pub(super) fn draw<P: Peer>(rng: &mut Rng) -> Vec<(String, String)> {
    let mut drawn = Vec::new();
    if rng.chance(500_000) {
        drawn.push((BUGGIFY, "on".to_owned()));
    }
    if let Some(place @ 1..) = rng.index(P::SYNC_TIMES.len()) {
        drawn.push((SYNC_TIME, simulated(P::SYNC_TIMES[place]).to_string()));
    }
    for (name, values) in P::SETTINGS.iter().filter(|it| !it.1.is_empty()) {
        drawn.retain(|(built_in, _)| built_in != name);
        let value = pick(rng, values);
        drawn.extend((value != values[0]).then(|| (*name, value.to_owned())));
    }
    drawn.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// The shortest and the longest time that a sync takes, unless the world's default applies.
pub(super) fn sync_time<P: Peer>(setup: &Setup) -> Option<(Duration, Duration)> {
    let set = built_in::<P>(setup, SYNC_TIME).and_then(|time| parse_duration(time).ok());
    let longest = set.or(P::SYNC_TIMES.first().copied().map(simulated))?;
    Some((Duration(longest.0 / 12), longest))
}

/// Whether buggify points may still fire. It is attached to each disk, where a daemon that starts finds it.
#[derive(Clone, Copy)]
pub(super) struct Buggify(pub(super) bool);

impl Buggify {
    /// Tells a running daemon that its points are off. The world never reports a sleep of no length.
    pub(super) const ENDS: Fact = Fact::Woke { slept: Duration::ZERO };

    pub(super) fn of<P: Peer>(setup: &Setup) -> Self {
        Self(built_in::<P>(setup, BUGGIFY).is_some_and(|value| switch(value) != Some(false)))
    }

    pub(super) fn is_on(disk: &Disk) -> bool {
        disk.typed.get::<Self>().0
    }

    /// Whether a run enables a point.
    pub(super) fn enables(setup: &Setup, point: &str) -> bool {
        match given(setup, BUGGIFY) {
            Some(value) if switch(value) == Some(true) => {
                SipHasher13::new_with_keys(setup.seed, 0).hash(point.as_bytes()) & 1 == 1
            }
            names => names.is_some_and(|names| names.split(',').any(|name| name == point)),
        }
    }
}
