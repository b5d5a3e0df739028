//! Changes of a cluster that might help. Each is tried; those that help are told.

use std::net::IpAddr;

use standin_core::time::Duration;

use super::report::{Report, Row, in_words};
use super::troubles::{CABLE, LOOSE_CABLE, POWER, SERVICE, SPLIT};
use super::{Cluster, Outage};

/// What a check with the default `every` and `down-after` needs to notice.
const SOON: Duration = Duration::from_secs(2);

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

/// The changes that this cluster can have.
#[must_use]
pub fn changes(cluster: &Cluster, noticed_after: Option<Duration>) -> Vec<Change> {
    let mut all = Vec::new();
    let mut add = |what, against, change: &dyn Fn(&mut Cluster)| {
        let mut cluster = cluster.clone();
        change(&mut cluster);
        all.push(Change { what, against, cluster, noticed_after });
    };
    if cluster.setup.nodes.is_multiple_of(2) {
        add("one more node, elsewhere, that only votes", &[SPLIT][..], &|cluster| {
            let witness = cluster.add_host();
            cluster.witnesses.push(witness);
            let all: Vec<_> = cluster.witnesses.iter().map(ToString::to_string).collect();
            cluster.set("publicless", &all.join(","));
        });
    }
    add("one more node that serves addresses", &[SPLIT, POWER], &|cluster| _ = cluster.add_host());
    if !cluster.has_leases() {
        let two = cluster.setup.nodes == 2;
        let what = if two { "a third node, and leases (`--quorum`)" } else { "leases (`--quorum`)" };
        add(what, &[POWER, SPLIT], &|cluster| {
            if two {
                cluster.add_host();
            }
            cluster.set("quorum", "1");
        });
    } else if cluster.setting("quorum") != Some("fast") {
        add("`timing = \"fast\"`, on quiet hosts", &[POWER], &|cluster| cluster.set("quorum", "fast"));
    }
    if cluster.setting("public-interfaces") != Some("2") {
        add("a second link to the clients", &[CABLE, LOOSE_CABLE], &|cluster| {
            cluster.set("public-interfaces", "2");
            cluster.set("partial", "1");
        });
    }
    if cluster.goes_by_one_file() {
        let delay = cluster.setting("return-home-after").and_then(|seconds| seconds.parse::<u32>().ok());
        if cluster.setting("NoIPFailback") != Some("1") && delay < Some(40) {
            add("`return-home-after = \"40s\"`", &[LOOSE_CABLE], &|cluster| {
                cluster.set("return-home-after", "40");
            });
        }
        if noticed_after > Some(SOON) {
            let what = "checks with `every = \"1s\"`, `down-after = 2`";
            let cluster = cluster.clone();
            all.push(Change { what, against: &[SERVICE], cluster, noticed_after: Some(SOON) });
        }
    }
    // There is a limit to nodes.
    all.retain(|change| Cluster::read(&change.cluster.head()).is_ok());
    all
}

/// What got better; the greater one matters more.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Gain {
    /// Whether no address is on two hosts any more, the outage that is shorter, and the moves that are spared.
    weight: (bool, Option<Outage>, usize),
    /// Under which kind of trouble.
    pub when: &'static str,
    /// How, in words.
    pub how: String,
}

/// What a change does best against what it is meant for. None if it does nothing worth a word, or puts an address on two hosts or out for as long as a
/// fault lasts that was not.
#[must_use]
pub fn gain(now: &Report, then: &Report, against: &[&str]) -> Option<Gain> {
    let both =
        || then.rows.iter().filter_map(|new| Some((now.rows.iter().find(|old| old.kind == new.kind)?, new)));
    let is_twice = |row: &Row| row.twice > Duration::ZERO;
    let lasts = |row: &Row| row.worst.out >= Outage::UntilMended;
    if both().any(|(old, new)| !is_twice(old) && (is_twice(new) || lasts(new) && !lasts(old))) {
        return None;
    }
    let gains = both().filter(|(old, _)| against.contains(&old.kind.name)).filter_map(|(old, new)| {
        let is_shorter = match (old.worst.out, new.worst.out) {
            // Less than a quarter may be the moment at which a fault came.
            (Outage::For(old), Outage::For(new)) => new.0 + 20_000 < old.0 * 3 / 4,
            (old, new) => new < old,
        };
        let (before, after) = (in_words(old.worst.out), in_words(new.worst.out));
        let (weight, how) = if is_twice(old) && !is_twice(new) {
            ((true, Some(Outage::For(old.twice)), 0), format!("never on two hosts, and out {after}"))
        } else if is_shorter {
            ((false, Some(old.worst.out), 0), format!("out {after}, not {before}"))
        } else if matches!(old.kind.name, CABLE | LOOSE_CABLE) && new.moves * 2 < old.moves {
            ((false, None, old.moves - new.moves), format!("moves: {}, not {}", new.moves, old.moves))
        } else {
            return None;
        };
        Some(Gain { weight, when: old.kind.name, how })
    });
    gains.max()
}

impl Cluster {
    /// Another host, with an address that nothing in the cluster has. Answers with its number.
    fn add_host(&mut self) -> u32 {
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
            self.set("addresses", &addresses.join(","));
        }
        number
    }

    fn set(&mut self, name: &str, value: &str) {
        self.setup.settings.retain(|(known, _)| known != name);
        self.setup.settings.push((name.to_owned(), value.to_owned()));
    }
}
