//! Changes of a cluster that might help. Each is tried; those that help are told.

use std::cmp::Reverse;
use std::net::IpAddr;

use standin_core::time::Duration;

use super::report::{Report, Row, in_cell};
use super::troubles::{BOTH_PATHS, CABLE, DEAD_PORT, HANG, LOOSE_CABLE, NO_CONTACT, POWER, SERVICE, SPLIT};
use super::unserved::{NO_FAULT, some_of};
use super::{Cluster, Outage, Profile};

/// What a check with the default `every` and `down-after` needs to notice.
pub(crate) const SOON: Duration = Duration::from_secs(2);
pub(crate) const FASTER_CHECKS: &str = "`every = \"1s\"`, `down-after = 2`";

/// A cluster that differs in one thing.
#[derive(Clone, Debug)]
pub struct Change {
    /// What to change.
    pub what: &'static str,
    /// The kinds of trouble that the change is meant for.
    pub against: &'static [&'static str],
    /// The cluster with the change.
    pub cluster: Cluster,
    /// How long its checks take to find that a service has stopped.
    pub noticed_after: Option<Duration>,
}

/// A change that a kit proposes.
#[derive(Clone, Debug)]
pub(crate) struct Suggestion {
    pub(crate) what: &'static str,
    /// Follows `what`, and says where.
    pub(crate) place: String,
    pub(crate) against: &'static [&'static str],
    pub(crate) adds_host: bool,
    pub(crate) settings: Vec<(&'static str, String)>,
}

impl Suggestion {
    pub(crate) fn new(
        what: &'static str,
        against: &'static [&'static str],
        settings: &[(&'static str, &str)],
    ) -> Self {
        let settings = settings.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
        Self { what, place: String::new(), against, adds_host: false, settings }
    }

    pub(crate) fn fast_timing(setting: &'static str) -> Self {
        Self::new("`timing = \"fast\"`, on quiet hosts", &[POWER], &[(setting, "fast")])
    }

    pub(crate) fn second_link(settings: &[(&'static str, &str)]) -> Self {
        Self::new("a second link to the clients", &[CABLE, LOOSE_CABLE], settings)
    }
}

/// Each change, after its full description.
pub(super) fn list(
    cluster: &Cluster,
    profile: &Profile,
    noticed_after: Option<Duration>,
) -> Vec<(String, Change)> {
    let (addresses, witnesses) = profile.settings;
    let more = |what, against| Suggestion { adds_host: true, ..Suggestion::new(what, against, &[]) };
    let mut all = Vec::new();
    if cluster.setup.nodes.is_multiple_of(2) {
        let numbers: Vec<_> =
            cluster.witnesses.iter().chain([&cluster.setup.nodes]).map(u32::to_string).collect();
        let settings = vec![(witnesses, numbers.join(","))];
        all.push(Suggestion {
            settings,
            ..more("a witness: one more node, elsewhere, that only votes", &[SPLIT, NO_CONTACT, BOTH_PATHS])
        });
    }
    all.push(more("one more node that serves addresses", &[SPLIT, POWER, DEAD_PORT]));
    all.extend(profile.suggestions.iter().cloned());
    let change = |Suggestion { what, place, against, adds_host, settings }| {
        let mut cluster = cluster.clone();
        if adds_host {
            let host = cluster.add_host(addresses);
            cluster.witnesses.extend(settings.iter().any(|(name, _)| *name == witnesses).then_some(host));
        }
        settings.iter().for_each(|(name, value)| cluster.set(name, value));
        (format!("{what}{place}"), Change { what, against, cluster, noticed_after })
    };
    let mut all: Vec<_> = all.into_iter().map(change).collect();
    // Only a cluster with checks on a fixed schedule has that option.
    if noticed_after > Some(SOON) && profile.times.monitor_every.is_some() {
        let cluster = cluster.clone();
        let change = Change { what: FASTER_CHECKS, against: &[SERVICE], cluster, noticed_after: Some(SOON) };
        all.push((format!("{FASTER_CHECKS} in all checks"), change));
    }
    all
}

/// Whether a change that is meant for these kinds of trouble is one to health checks, and so leaves the others alone.
#[must_use]
pub fn is_about_checks(against: &[&str]) -> bool {
    against.iter().all(|kind| matches!(*kind, SERVICE | HANG))
}

/// What got better; the greater one matters more.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Gain {
    /// Whether no address is on two hosts any more, the outage that is shorter, the moves that are spared, and the
    /// outage that is left.
    weight: ((bool, Option<Outage>, usize), Reverse<Outage>),
    /// Under which kind of trouble.
    pub when: &'static str,
    /// How, in words.
    pub how: String,
}

/// What a change does best against what it is meant for. None if it does nothing worth a word, or puts an address on two hosts or out for as long as a
/// fault lasts that was not.
#[must_use]
pub fn gain(now: &Report, then: &Report, against: &[&str]) -> Option<Gain> {
    if then.unserved.len() < now.unserved.len() {
        let weight = ((true, Some(Outage::ForGood), 0), Reverse(then.worst()?.worst.out));
        let served =
            Vec::from_iter(now.unserved.keys().filter(|one| !then.unserved.contains_key(one)).copied());
        return Some(Gain { weight, when: NO_FAULT, how: format!("a host serves {}", some_of(&served)) });
    }
    let both = || {
        then.rows
            .iter()
            .filter_map(|new| Some((now.rows.iter().find(|old| old.kind.name == new.kind.name)?, new)))
    };
    let is_twice = |row: &Row| row.twice > Duration::ZERO;
    let lasts = |row: &Row| row.worst.out >= Outage::UntilMended;
    // An address that is never served has no split brain, which is no reason to leave it so.
    let was_safe = |row: &Row| !is_twice(row) && row.worst.out != Outage::ForGood;
    if both().any(|(old, new)| was_safe(old) && (is_twice(new) || lasts(new) && !lasts(old))) {
        return None;
    }
    let gains = both().filter(|(old, _)| against.contains(&old.kind.name)).filter_map(|(old, new)| {
        let is_shorter = match (old.worst.out, new.worst.out) {
            // Less than a quarter may be the moment at which a fault came.
            (Outage::For(old), Outage::For(new)) => new.0 + 20_000 < old.0 * 3 / 4,
            (old, new) => new < old,
        };
        let (before, after) = (in_cell(old.worst.out), in_cell(new.worst.out));
        let (weight, how) = if is_twice(old) && !is_twice(new) {
            ((true, Some(Outage::For(old.twice)), 0), format!("no split brain; downtime: {after}"))
        } else if is_shorter {
            ((false, Some(old.worst.out), 0), format!("downtime: {after} instead of {before}"))
        } else if matches!(old.kind.name, CABLE | LOOSE_CABLE) && new.moves * 2 < old.moves {
            ((false, None, old.moves - new.moves), format!("moves: {} instead of {}", new.moves, old.moves))
        } else {
            return None;
        };
        Some(Gain { weight: (weight, Reverse(new.worst.out)), when: old.kind.name, how })
    });
    let mut best = gains.max()?;
    // Heartbeats on a cable of their own no longer notice that fault.
    if let Some((old, new)) = both().find(|(old, _)| old.kind.name == DEAD_PORT)
        && new.worst.out > old.worst.out.delayed_by(Duration::from_millis(250))
    {
        if lasts(new) {
            return None;
        }
        best.how += &format!("; but {} after a dead switch port", in_cell(new.worst.out));
    }
    Some(best)
}

impl Cluster {
    /// Another host, with an address that nothing in the cluster has. Answers with its number.
    fn add_host(&mut self, setting: &str) -> u32 {
        let (number, known) = (self.setup.nodes, self.head());
        let is_ipv4 = self.hosts.first().is_none_or(IpAddr::is_ipv4);
        // Of the networks that are kept for examples.
        let all = (1..=u8::MAX).map(|last| match is_ipv4 {
            true => IpAddr::from([203, 0, 113, last]),
            false => IpAddr::from([0x2001, 0xdb8, 0xffff, 0, 0, 0, 0, last.into()]),
        });
        let free = all.into_iter().find(|one| !known.contains(&one.to_string()));
        self.setup.nodes += 1;
        if let Some(free) = free {
            self.hosts.push(free);
            let addresses: Vec<_> = self.hosts.iter().map(ToString::to_string).collect();
            self.set(setting, &addresses.join(","));
        }
        number
    }

    pub(super) fn set(&mut self, name: &str, value: &str) {
        self.setup.settings.retain(|(known, _)| known != name);
        self.setup.settings.push((name.to_owned(), value.to_owned()));
    }
}
