//! Every set of three lasting faults, on each kind of cluster. Nothing is repaired, and only a lasting outage or a split brain counts.
//!
//! Any [`count`] consecutive numbers have each set once. The number also draws the order of the faults, the time between them,
//! and the file.

mod causes;
#[cfg(test)]
mod tests;

use std::sync::LazyLock;

use standin_base::rng::Rng;
use standin_sim_engine::kit_helpers;
use standin_sim_engine::plan::Setup;
use standin_sim_engine::plan::fault_families::pick;
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

pub(super) use self::causes::explain;
use super::burst::{Burst, Fault};
use super::pairs::{DISTANCES, Layout, NETWORKS};
use super::table::{self, CHECK, CLAIM, ELIGIBILITY, UNIT};
use crate::player::Player;

/// Random streams beyond those of the world.
const ORDER_STREAM: u64 = 20_010;
const FILE_STREAM: u64 = 20_011;
/// So many consecutive triples share the options of their file, and with that a few settled clusters.
const PER_FILE: u64 = 200;
/// A prime. It shuffles the triples, so that any range of numbers is a fair sample.
const STRIDE: u64 = 1_000_003;
const WITNESS: HostId = HostId(2);

/// A kind of cluster, with all that can strike it.
#[derive(Debug)]
struct Cluster {
    layout: Layout,
    networks: &'static str,
    faults: Vec<Fault>,
}

static CLUSTERS: LazyLock<Vec<Cluster>> = LazyLock::new(|| {
    let mut all = Vec::new();
    for layout in [Layout::Pair, Layout::Witness, Layout::Three] {
        for networks in NETWORKS {
            all.push(Cluster { layout, networks, faults: lasting_faults(layout) });
        }
    }
    all
});

/// Each kind on each host or link, and on all hosts if that is common.
fn lasting_faults(layout: Layout) -> Vec<Fault> {
    let hosts = || (0..layout.nodes()).map(HostId);
    let mut all = Vec::new();
    for kind in table::all().filter(|kind| kind.end.is_some()) {
        let fault = |host, peer| Fault { kind, host, peer, begin: Moment::START, end: None };
        for host in hosts() {
            if layout == Layout::Witness && host == WITNESS && kind.takes.contains(&ELIGIBILITY) {
                continue;
            }
            if kind.begin.contains("PEER") {
                let is_one_way = !kind.begin.contains("<->");
                let peers = hosts().filter(|peer| *peer > host || (*peer < host && is_one_way));
                all.extend(peers.map(|peer| fault(Target::One(host), peer)));
            } else {
                all.push(fault(Target::One(host), host));
            }
        }
        if kind.can_strike_all() {
            all.push(fault(Target::All, HostId(0)));
        }
    }
    all
}

/// How many triples there are.
pub(super) fn count() -> u64 {
    CLUSTERS.iter().map(|cluster| choose(cluster.faults.len(), 3)).sum()
}

/// In how many ways `some` of `all` things can be chosen.
fn choose(all: usize, some: usize) -> u64 {
    (0..some).fold(1, |ways, taken| ways * all.saturating_sub(taken) as u64 / (taken as u64 + 1))
}

#[derive(Debug)]
struct Triple {
    cluster: &'static Cluster,
    /// In the order of the table.
    faults: [Fault; 3],
}

impl Triple {
    fn numbered(number: u64) -> Self {
        let mut rest = number % count() * STRIDE % count();
        for cluster in CLUSTERS.iter() {
            let sets = choose(cluster.faults.len(), 3);
            if rest < sets {
                return Self { cluster, faults: nth_set(rest).map(|index| cluster.faults[index]) };
            }
            rest -= sets;
        }
        unreachable!("the count is the sum of these")
    }

    fn needs(&self, setting: (&str, &str)) -> bool {
        self.faults.iter().any(|fault| fault.kind.needs == Some(setting))
    }
}

/// Three different indices, by the combinatorial number system: each set comes before all that have a greater index.
fn nth_set(mut rank: u64) -> [usize; 3] {
    let mut set = [0; 3];
    for size in (1..=3).rev() {
        let mut index = size - 1;
        while choose(index + 1, size) <= rank {
            index += 1;
        }
        rank -= choose(index, size);
        set[size - 1] = index;
    }
    set
}

/// The cluster of a triple. n0 holds its address.
pub(super) fn cluster(number: u64) -> Setup {
    let triple = Triple::numbered(number);
    let Cluster { layout, networks, .. } = *triple.cluster;
    let seed = number / PER_FILE;
    let rng = &mut Rng::new(seed, FILE_STREAM);
    let leader = format!("n{}", rng.below(6) % u64::from(layout.nodes()));
    let mut settings = vec![("vips", "1"), ("networks", networks), ("first-leader", &leader)];
    if layout == Layout::Witness {
        settings.push(("witnesses", "n2"));
    }

    let prefer = ("prefer", "10.1.0.10@n0+n1");
    let priority = ("priority", "10.1.0.10 n0=150 n1=120");
    let placements: [&[_]; 3] = [&[prefer], &[prefer, ("return-home", "true")], &[priority]];
    let placement = pick(rng, &placements);
    settings.extend(placement);

    let check = format!("{}{}", CHECK.1, pick(rng, &["", "", " if-down=serve-last"]));
    if triple.needs(CHECK) {
        settings.push((CHECK.0, &check));
        if placement == [priority] && rng.below(2) == 0 {
            settings.push(("weights", "10.1.0.10 web=-60"));
        }
    }
    if triple.needs(UNIT) {
        settings.push(UNIT);
    }
    if triple.needs(CLAIM) {
        // With the default times, each of these runs would have to last for minutes.
        settings.extend([CLAIM, ("claim-timeout", "5s"), ("claim-verify-every", "5s")]);
    }
    kit_helpers::setup(seed, layout.nodes(), &settings)
}

pub(super) fn play(number: u64, burst: &mut Burst, player: &mut Player) {
    let rng = &mut Rng::new(number, ORDER_STREAM);
    let mut faults = Vec::from(Triple::numbered(number).faults);
    while !faults.is_empty() {
        let fault = faults.remove(rng.below(faults.len() as u64) as usize);
        burst.begin(player, Fault { begin: burst.end, ..fault });
        if !faults.is_empty() {
            burst.wait(player, pick(rng, &DISTANCES));
        }
    }
    burst.wait_for_rest(player);
}
