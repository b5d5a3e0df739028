//! What each way to look a node up costs and finds: in joining, at rest, under loss, after deaths.

use standin_core::rng::Rng;
use standin_core::time::Duration;
use standin_sim_engine::kit_helpers::{pass, setup};

use super::seeker::Seeker;
use crate::kit::{Kit, WrongSetting};
use crate::peer::{HostId, PeerKit, PeerMachine};
use crate::world::World;
use crate::world::fault::{Fault, Target};
use crate::world::ids::Net;
use crate::world::network::Weather;

/// Bytes are payload; searches go from one living node to another, a hundred at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Searching {
    /// Seconds from the start until 95 searches succeed; none within five minutes.
    pub joined_s: Option<u64>,
    /// What a node sent until then, the mean.
    pub joining_bytes: u64,
    /// What a node sends in a second at rest: the mean, and the most.
    pub idle_bytes_a_second: [u64; 2],
    /// What all nodes send for one search.
    pub search_bytes: u64,
    /// Searches that succeed: at rest, while a tenth of all datagrams is lost, when every fifth node has just
    /// died (the first among them), and a minute later.
    pub found: [usize; 4],
}

struct Cluster {
    world: World<PeerMachine<Seeker>>,
    rng: Rng,
    searches: u32,
}

impl Cluster {
    fn wait(&mut self, seconds: u64) {
        pass(&mut self.world, Duration::from_secs(seconds));
    }

    /// The bytes that each node has sent so far.
    fn sent(&self, for_searches: bool) -> Vec<u64> {
        PeerKit::peers(&self.world).iter().map(|(_, node)| node.sent[usize::from(for_searches)]).collect()
    }

    /// How many of a hundred searches succeed within a second.
    fn search(&mut self) -> usize {
        let living: Vec<HostId> = self.world.members().filter(|host| self.world.host(*host).runs()).collect();
        let (first, count) = (self.searches + 1, living.len() as u64);
        self.searches += 100;
        for search in first..=self.searches {
            let from = self.rng.below(count);
            let target = (from + 1 + self.rng.below(count - 1)) % count;
            self.world.order(living[from as usize], Some((search, living[target as usize].0)));
        }
        self.wait(1);
        PeerKit::peers(&self.world).iter().map(|(_, node)| node.found.range(first..).count()).sum()
    }
}

/// Measures one of [`WAYS`](super::WAYS) with two nodes or more.
///
/// # Errors
/// If there is no such way.
pub fn search(way: &str, nodes: u32, seed: u64) -> Result<Searching, WrongSetting> {
    let setup = setup(seed, nodes, &[("way", way)]);
    let mut cluster =
        Cluster { world: PeerKit::new(&setup)?.build(&setup), rng: Rng::new(seed, 0), searches: 0 };
    cluster.world.members().for_each(|host| cluster.world.start(host));
    cluster.wait(1);
    let joined_s = (1..300).step_by(10).find(|second| {
        cluster.wait(if *second > 1 { 9 } else { 0 });
        cluster.search() >= 95
    });
    let sum = |bytes: &[u64]| bytes.iter().sum::<u64>();
    let joining_bytes = sum(&cluster.sent(false)) / u64::from(nodes);
    cluster.wait(20);
    let before = [cluster.sent(false), cluster.sent(true)];
    cluster.wait(10);
    let idle: Vec<u64> =
        cluster.sent(false).iter().zip(&before[0]).map(|(now, then)| (now - then) / 10).collect();
    let idle_bytes_a_second = [sum(&idle) / u64::from(nodes), idle.into_iter().max().unwrap_or_default()];
    let at_rest = cluster.search();
    let search_bytes = (sum(&cluster.sent(true)) - sum(&before[1])) / 100;
    // A datagram meets the weather of both ends.
    let lossy = Weather { loss_ppm: 50_000, ..Weather::CALM };
    cluster.world.inject(&Fault::Weather(Net::Private, Target::All, lossy));
    cluster.wait(30);
    let under_loss = cluster.search();
    cluster.world.inject(&Fault::Weather(Net::Private, Target::All, Weather::CALM));
    for host in cluster.world.members().step_by(5) {
        cluster.world.inject(&Fault::PowerOff(Target::One(host)));
    }
    let after_deaths = cluster.search();
    cluster.wait(60);
    let found = [at_rest, under_loss, after_deaths, cluster.search()];
    Ok(Searching { joined_s, joining_bytes, idle_bytes_a_second, search_bytes, found })
}

#[test]
fn every_way_finds_nodes_and_only_the_index_dies_with_one() {
    for way in super::WAYS {
        let [at_rest, .., later] = search(way, 40, 1).unwrap().found;
        assert!(at_rest >= 95 && (later > 50) != (*way == "central index"), "{way}: {at_rest}, {later}");
    }
}
