//! Every ordered pair of faults, in each layout and on each role. Both last for a while, and are then repaired.
//!
//! The first [`COUNT`] numbers have each pair once, at one of three distances in time. The next two rounds have the others.

use standin_base::time::Duration;
use standin_sim_engine::kit_helpers;
use standin_sim_engine::plan::Setup;
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::ids::HostId;

use super::burst::{Burst, Fault};
use super::table::{CHECK, KINDS, Kind, UNIT};
use crate::player::Player;

/// The second fault comes before the cluster has reacted to the first, while it fails over, or afterwards.
pub(super) const DISTANCES: [Duration; 3] =
    [Duration::from_millis(1), Duration::from_millis(400), Duration::from_secs(4)];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    Pair,
    Witness,
    Three,
}

impl Layout {
    pub(super) const fn nodes(self) -> u32 {
        match self {
            Self::Pair => 2,
            Self::Witness | Self::Three => 3,
        }
    }
}

/// The hosts of the two faults. n0 is the holder. Of two standbys, the first fault need only strike the next holder.
const PLACES: [(Layout, [u32; 2]); 19] = {
    use Layout::{Pair, Three, Witness};
    [
        (Pair, [0, 0]),
        (Pair, [0, 1]),
        (Pair, [1, 0]),
        (Pair, [1, 1]),
        (Witness, [0, 0]),
        (Witness, [0, 1]),
        (Witness, [0, 2]),
        (Witness, [1, 0]),
        (Witness, [1, 1]),
        (Witness, [1, 2]),
        (Witness, [2, 0]),
        (Witness, [2, 1]),
        (Witness, [2, 2]),
        (Three, [0, 0]),
        (Three, [0, 1]),
        (Three, [0, 2]),
        (Three, [1, 0]),
        (Three, [1, 1]),
        (Three, [1, 2]),
    ]
};

pub(super) const NETWORKS: [&str; 2] = ["1", "2"];

pub(super) const COUNT: u64 = (KINDS.len() * KINDS.len() * PLACES.len() * NETWORKS.len()) as u64;

/// A prime. It shuffles the pairs, so that any range of numbers is a fair sample.
const STRIDE: u64 = 11_383;

#[derive(Debug)]
pub(super) struct Pair {
    layout: Layout,
    networks: &'static str,
    faults: [(&'static Kind, HostId); 2],
    distance: Duration,
}

impl Pair {
    pub(super) fn numbered(number: u64) -> Self {
        let mut rest = (number % COUNT * STRIDE % COUNT) as usize;
        let mut digit = |base: usize| {
            let digit = rest % base;
            rest /= base;
            digit
        };
        let kinds = [(); 2].map(|()| &KINDS[digit(KINDS.len())]);
        let (layout, hosts) = PLACES[digit(PLACES.len())];
        Self {
            layout,
            networks: NETWORKS[digit(NETWORKS.len())],
            faults: [0, 1].map(|index| (kinds[index], HostId(hosts[index]))),
            distance: DISTANCES[(number % COUNT + number / COUNT) as usize % DISTANCES.len()],
        }
    }
}

pub(super) fn cluster(number: u64) -> Setup {
    let pair = Pair::numbered(number);
    let nodes = pair.layout.nodes();
    // The leaders take turns, independently of the distances.
    let leader = format!("n{}", number / DISTANCES.len() as u64 % u64::from(nodes));
    let mut settings = vec![
        ("vips", "1"),
        ("prefer", "10.1.0.10@n0+n1"),
        ("networks", pair.networks),
        ("first-leader", &leader),
    ];
    if pair.layout == Layout::Witness {
        settings.push(("witnesses", "n2"));
    }
    for setting in [CHECK, UNIT] {
        if pair.faults.iter().any(|(kind, _)| kind.needs == Some(setting)) {
            settings.push(setting);
        }
    }
    kit_helpers::setup(1, nodes, &settings)
}

pub(super) fn play(number: u64, burst: &mut Burst, player: &mut Player) {
    let pair = Pair::numbered(number);
    // The first fault's peer is the next host, and the second's the previous one. So every link fails in each direction.
    let nodes = burst.setup.nodes;
    let fault = |index: usize, offset: u32, begin| {
        let (kind, host) = pair.faults[index];
        Fault { kind, host: Target::One(host), peer: HostId((host.0 + offset) % nodes), begin, end: None }
    };
    burst.begin(player, fault(0, 1, burst.end));
    burst.wait(player, pair.distance);
    burst.begin(player, fault(1, nodes - 1, burst.end));
    burst.observe(player);
    // In reverse, since a host that the second fault has stopped cannot be repaired.
    burst.repair(player, 1);
    burst.wait(player, pair.distance);
    burst.repair(player, 0);
    burst.observe(player);
    burst.end_with_failover(player);
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn one_round_has_every_pair_and_three_have_every_distance() {
        let key = |number| {
            let Pair { layout, networks, faults, distance } = Pair::numbered(number);
            ((layout as u8, networks, faults.map(|(kind, host)| (kind.name, host))), distance)
        };
        assert_eq!(BTreeSet::from_iter((0..COUNT).map(|number| key(number).0)).len() as u64, COUNT);
        assert_eq!(BTreeSet::from_iter((0..3 * COUNT).map(key)).len() as u64, 3 * COUNT);
    }
}
