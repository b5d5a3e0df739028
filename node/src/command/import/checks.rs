//! What the instances of all hosts track → `[[check]]` sections, and the `checks` and `weights` of addresses.

use std::net::IpAddr;

use super::draft::{Section, duration, name, quoted};
use super::keepalived::tracking::Track;
use super::notes::{Kind, Notes, Place};
use super::probe::{Check, Effects, Probe, is_one_of};
use super::scores::Scores;
use super::units::{Member, Unit};

/// The most checks that a file may have.
const CHECKS_MAX: usize = 100;

/// What the first address of a unit names.
#[derive(Debug, Default)]
pub(super) struct Named {
    pub(super) required: Vec<String>,
    pub(super) weights: Vec<(String, i64)>,
}

/// A check of the new file.
struct Planned {
    place: Place,
    check: Check,
    /// The index of each unit that it counts for, and its weight there.
    units: Vec<(usize, i64)>,
}

/// The sections, and what each unit names. A check that all units require counts for the host, unless it may test a
/// role, such as that of a primary, which would leave the other hosts unhealthy. No check gets a name that is `taken`.
///
/// # Errors
/// There are too many checks.
pub(super) fn checks(
    (units, scores): (&[Unit<'_>], &[Scores]),
    nodes: &[IpAddr],
    mut taken: Vec<String>,
    notes: &mut Notes,
) -> Result<(Vec<Section>, Vec<Named>), String> {
    let mut planned: Vec<Planned> = Vec::new();
    for (at, unit) in units.iter().enumerate() {
        for track in unit.hosts.iter().flat_map(tracks) {
            if scores[at].ignores_weights && track.weight != 0 && track.check.effects == Effects::None {
                notes.add(
                    Kind::Needless,
                    track.place,
                    "this check is omitted: beside priority 255 its weight changes nothing",
                );
                continue;
            }
            let mut check = on_its_hosts(track, unit, notes);
            if track.weight != 0 {
                wait_for_adverts(&mut check, track.place, unit, notes);
            }
            match planned.iter_mut().find(|known| known.check == check) {
                Some(known) if known.units.last() == Some(&(at, track.weight)) => {}
                Some(known) => known.units.push((at, track.weight)),
                None => planned.push(Planned { place: track.place, check, units: vec![(at, track.weight)] }),
            }
            if planned.len() > CHECKS_MAX {
                let place = notes.shown(track.place);
                return Err(format!("{place}: there are too many checks (expected at most {CHECKS_MAX})"));
            }
        }
    }
    let mut named: Vec<Named> = units.iter().map(|_| Named::default()).collect();
    let mut sections = Vec::new();
    for Planned { place, check, units: users } in planned {
        let name = name(&check.name, &mut taken);
        let section = section(&check, &name, place);
        if let Some(why) = section.problem(nodes) {
            notes.add(Kind::Missing, place, format!("the check is omitted: {why}"));
            continue;
        }
        let may_be_role = check.invert || !check.probe.tests_presence();
        let all_require = users.len() == units.len() && users.iter().all(|(_, weight)| *weight == 0);
        if all_require && !may_be_role {
            sections.push(section);
            continue;
        }
        // A notify script may start the service on the holder only.
        let runs_everywhere = |unit: &Unit<'_>| {
            unit.nodes.len() == nodes.len() && unit.instances().all(|one| one.notify.is_empty())
        };
        let alarm = if check.is_flag {
            Some("never")
        } else if !may_be_role && users.iter().all(|(at, _)| runs_everywhere(&units[*at])) {
            Some("any-down")
        } else {
            let what = "if this check should pass on one host only, as for a primary, add `role = true`: otherwise it is \
                        a risk that it is down on the standbys";
            notes.comment("name", place, what);
            None
        };
        for (at, weight) in users {
            if weight == 0 {
                named[at].required.push(name.clone());
            } else {
                named[at].weights.push((name.clone(), weight));
            }
        }
        sections.push(section.linked("alarm", alarm.map(quoted)));
    }
    Ok((sections, named))
}

/// In VRRP a changed priority moves nothing until the backup's timer has run out, so a shorter change has no effect.
fn wait_for_adverts(check: &mut Check, place: Place, unit: &Unit<'_>, notes: &mut Notes) {
    let wait = unit.instances().map(|one| one.protocol.master_down.as_micros()).max().unwrap_or(0);
    let runs = (wait / check.every.as_micros()) as i64;
    for count in [&mut check.down_after, &mut check.up_after] {
        *count = (*count + runs).min(1_000);
    }
    if runs > 0 {
        let what = format!(
            "`down-after` and `up-after` are raised by {runs}, for the time that keepalived waits before a weight moves \
             an address: lower them to fail over sooner"
        );
        notes.comment("down-after", place, what);
    }
}

/// A fault of any instance of a sync group is a fault of all; the weights are those of the first.
fn tracks<'a>(host: &Member<'a>) -> impl Iterator<Item = &'a Track> {
    let required = host.instances.iter().flat_map(|one| &one.tracks).filter(|track| track.weight == 0);
    required.chain(host.first.tracks.iter().filter(|track| track.weight != 0))
}

/// The check of a track. On hosts whose files lack it, it must change nothing.
fn on_its_hosts(track: &Track, unit: &Unit<'_>, notes: &mut Notes) -> Check {
    let is_same = |other: &Track| (&other.check, other.weight) == (&track.check, track.weight);
    let others: Vec<_> =
        unit.hosts.iter().filter(|host| !tracks(host).any(is_same)).map(|host| host.node).collect();
    if others.is_empty() {
        return track.check.clone();
    }
    let what = "this is not tracked in the same way on all hosts: its check runs `ip address` to find out whether it \
                applies to the host";
    notes.comment("command", track.place, what);
    // A positive weight changes nothing while its check is down, any other while it is up.
    let status = u8::from((track.weight > 0) != track.check.invert);
    let line = format!("{} && exit {status}\n{}", is_one_of(&others), track.check.probe.shell_line());
    Check {
        probe: Probe::Shell(line),
        is_flag: track.check.is_flag || track.weight > 0,
        ..track.check.clone()
    }
}

fn section(check: &Check, name: &str, place: Place) -> Section {
    let mut section = check.probe.write(Section::new("[[check]]", place).required("name", quoted(name)));
    if let Some(user) = &check.user {
        section = section.required("user", quoted(user));
    }
    section
        .optional("invert", check.invert.then(|| "true".to_owned()))
        .optional("every", Some(duration(check.every)))
        .optional("timeout", check.timeout.map(duration))
        .optional("down-after", Some(check.down_after.to_string()))
        .optional("up-after", Some(check.up_after.to_string()))
}
